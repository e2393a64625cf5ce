//! A vendor's license, and how it relates to an installed one.

use hex::FromHex as _;
use quartermaster_core::domain::license::{Format, LicenseId};
use quartermaster_core::domain::time::Moment;
use quartermaster_signing::is_fixed_sourcetype_stack;
use quartermaster_types::api::{License, Term, Timestamp};

use super::terms::Terms;
use super::{Obstacle, ObstacleKind, UnsignedLicense};

pub struct Original {
    /// The name of the input.
    pub file: String,
    pub(super) terms: Terms,
    /// The copy as it would be in an empty cluster.
    pub(super) license: License,
    now: Moment,
}

impl Original {
    pub(super) fn new(file: &str, terms: Terms, now: Moment) -> Result<Original, Obstacle> {
        let mut original = Original { file: file.to_owned(), terms, license: License::default(), now };
        original.license = original.preview(None)?;
        Ok(original)
    }

    pub fn name(&self) -> &str {
        &self.terms.name
    }

    pub const fn format(&self) -> Format {
        self.terms.format
    }

    /// Returns true if only one license of this product is in force at a time.
    pub(super) const fn is_exclusive(&self) -> bool {
        matches!(self.terms.format, Format::Redis | Format::Elastic)
    }

    /// Returns true if both licenses have begun, or if both wait and this one would remove the other.
    pub(super) fn is_concurrent_with(&self, other: &License) -> bool {
        let own = &self.license;
        match [own, other].map(|license| license.starts.millis() <= self.now.0) {
            [true, true] => true,
            [false, false] => own.starts <= other.starts && end_ms(other) <= end_ms(own),
            _ => false,
        }
    }

    pub fn describe(&self) -> String {
        format!("{} in {}", self.terms.name, self.file)
    }

    /// Returns a new copy, whose hidden terms are those of `copy`.
    pub(super) fn unsigned(&self, copy: Option<&License>) -> UnsignedLicense {
        let claims = self.terms.claims(copy);
        UnsignedLicense { format: self.terms.format, claims, now: self.now, replaced: Vec::new() }
    }

    /// Returns the new copy as a cluster would list it.
    pub(super) fn preview(&self, copy: Option<&License>) -> Result<License, Obstacle> {
        let license = self.unsigned(copy).preview();
        license.map_err(|error| Obstacle::new(ObstacleKind::InvalidTerms, format!("{}: {error}", self.describe())))
    }

    /// Returns true if `other` is a copy of this license, with the same or other terms.
    pub(super) fn has_copy(&self, other: &License) -> bool {
        let own = &self.license;
        let mut ids = std::iter::once(&own.issue).chain(&self.terms.alias);
        own.format == other.format
            && match self.terms.format {
                Format::Redis => (own.starts, own.expires) == (other.starts, other.expires),
                // The next year's license can have the same id. It starts later than the one that it follows, and ends later.
                Format::Elastic => {
                    let follows =
                        own.starts.millis() > self.now.0.max(other.starts.millis()) && end_ms(own) > end_ms(other);
                    own.issue == other.issue && !follows
                }
                Format::Nuix => own.issue == other.issue,
                // A renewal can have the same id.
                Format::Splunk | Format::Immuta | Format::Native | Format::Builtin => {
                    ids.any(|id| id.eq_ignore_ascii_case(&other.issue)) && self.overlap_ms(other) > 0
                }
            }
    }

    /// Returns true if only the terms can tell whether `other` is a copy. A Splunk file has only a `guid`, and the
    /// response of an older Splunk has only a hash.
    pub(super) fn may_have_copy(&self, other: &License) -> bool {
        let is_hash = |license: &License| LicenseId::from_hex(license.issue.as_str()).is_ok();
        self.terms.format == Format::Splunk
            && self.terms.alias.is_none()
            && (&self.license.format, self.license.created) == (&other.format, other.created)
            && is_hash(&self.license) != is_hash(other)
    }

    /// Returns true if `other` is a copy of this license, judging by its id or else by its terms.
    pub(super) fn is_original_of(&self, other: &License) -> bool {
        self.has_copy(other) || (self.may_have_copy(other) && self.describes(other))
    }

    /// Returns true if the copy already has all terms that the input states.
    pub(super) fn agrees_with(&self, copy: &License) -> bool {
        let may_add_features = false;
        self.has_terms_of(copy, may_add_features)
    }

    /// Like [`Original::agrees_with`], but also true for the copy of a file, which lacks features that a response lists.
    pub(super) fn describes(&self, copy: &License) -> bool {
        let may_add_features = true;
        self.has_terms_of(copy, may_add_features)
    }

    fn has_terms_of(&self, copy: &License, may_add_features: bool) -> bool {
        let Ok(new) = self.preview(Some(copy)) else { return false };
        // The API does not list Immuta's features, but the id is a hash of all claims.
        if self.terms.format == Format::Immuta {
            return new.id == copy.id;
        }

        // Splunk's server replaces `+` in a label with a space. Redis's label is not a term.
        let has_same_label =
            self.terms.format == Format::Redis || new.label.replace('+', " ") == copy.label.replace('+', " ");
        let mut old_terms = copy.terms.clone();
        old_terms.retain(|term| !matches!(term, Term::Cluster { .. } | Term::Issue { .. }));

        // Splunk's server also lists features that a file only implies.
        if let ([Term::Volume { features: new, .. }], [Term::Volume { features: old, .. }]) =
            (&*new.terms, &mut *old_terms)
        {
            let is_subset = |fewer: &[String], more: &[String]| fewer.iter().all(|feature| more.contains(feature));
            let is_implied =
                if self.terms.is_response { may_add_features && is_subset(old, new) } else { is_subset(new, old) };
            if is_implied {
                old.clone_from(new);
            }
        }

        has_same_label
            && new.terms == old_terms
            && (&new.owner, &new.kind, new.starts, new.expires) == (&copy.owner, &copy.kind, copy.starts, copy.expires)
    }

    /// Returns true if `other` may be this license, typed in by hand, so that the two would count twice.
    pub(super) fn resembles(&self, other: &License) -> bool {
        let is_alike = |term: &Term| match (&self.license.terms[0], term) {
            (Term::Volume { quota_bytes: own, .. }, Term::Volume { quota_bytes, .. }) => own == quota_bytes,
            (Term::Accounts { accounts: own, .. }, Term::Accounts { accounts, .. }) => own == accounts,
            (Term::Seats { seats: own, .. }, Term::Seats { seats, .. }) => own == seats,
            _ => false,
        };
        self.overlap_ms(other) > 0 && other.terms.iter().any(is_alike)
    }

    /// Returns true if both licenses grant the same kind of thing, so that this one can take the place of `other`.
    pub(super) fn can_replace(&self, other: &License) -> bool {
        if self.is_exclusive() {
            return self.license.format == other.format;
        }
        let kind = std::mem::discriminant(&self.license.terms[0]);
        other.terms.iter().any(|term| std::mem::discriminant(term) == kind)
    }

    /// Returns true if this license can be the renewal of `other`, which may be built in.
    pub fn can_renew(&self, other: &License) -> bool {
        self.can_replace(other) || (other.key.is_none() && can_renew(&self.license, other))
    }

    pub(super) fn overlap_ms(&self, other: &License) -> u64 {
        let starts = self.license.starts.max(other.starts).millis();
        end_ms(&self.license).min(end_ms(other)).saturating_sub(starts)
    }

    /// Joins the stack of another license for the same sourcetypes. A file does not name such a stack, and the name
    /// that we derive is not Splunk's, so files and responses would otherwise fill two stacks.
    pub(super) fn join_stack<'a>(&mut self, others: impl Iterator<Item = &'a License>) -> Result<(), Obstacle> {
        let Some((own_stack, own_types)) = derived_stack(&self.license) else { return Ok(()) };
        let stacks = others.filter_map(derived_stack).filter(|(_, types)| *types == own_types);
        if let Some((stack, _)) = stacks.min_by_key(|(stack, _)| *stack != own_stack) {
            self.terms.stated.insert("stack_id".to_owned(), stack.into());
            self.license = self.preview(None)?;
        }
        Ok(())
    }
}

/// Returns true if two installable licenses grant the same kind of thing, so that `new` can be the renewal of `old`.
pub fn can_renew(new: &License, old: &License) -> bool {
    let is_alike = |terms: (&Term, &Term)| match terms {
        (Term::Level { level, .. }, Term::Level { level: other, .. }) => {
            level == other || new.format == old.format || old.key.is_none()
        }
        (Term::Seats { seats, .. }, Term::Seats { seats: other, .. }) => seats == other,
        (Term::Volume { .. } | Term::Accounts { .. } | Term::Features { .. }, other) => {
            std::mem::discriminant(terms.0) == std::mem::discriminant(other)
        }
        _ => false,
    };
    new.terms.iter().any(|term| old.terms.iter().any(|other| is_alike((term, other))))
}

/// Returns a license's stack and sourcetypes, if the name of the stack is derived from them.
fn derived_stack(license: &License) -> Option<(&str, &[String])> {
    let Term::Volume { stack, sourcetypes, .. } = license.terms.first()? else { return None };
    is_fixed_sourcetype_stack(stack).then_some((stack, sourcetypes))
}

pub(super) fn end_ms(license: &License) -> u64 {
    license.expires.map_or(u64::MAX, Timestamp::millis)
}
