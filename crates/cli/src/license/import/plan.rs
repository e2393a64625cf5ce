//! Decides which copies to install, and which licenses they replace. Nothing here writes to the cluster.

use std::collections::BTreeSet;

use quartermaster_client::types::{License, LicenseState, Term};
use quartermaster_core::domain::license::Format;
use quartermaster_core::domain::rules::Rules as _;
use quartermaster_core::signing::vendor::product;

use super::Import;
use super::original::{Original, end_ms};
use crate::Failure;
use crate::license::issue::{STACK, check_not_for_program};
use crate::print::{Kind, format_cell};

const SOURCES_HINT: &str = "monitor the other servers as sources (docs/guides/sources.md)";

/// What happens to one original.
pub(super) struct Step<'a> {
    pub(super) original: Original,
    pub(super) copy: Option<&'a License>,
    /// The license to install, or `None` if the copy stays as it is.
    pub(super) new: Option<License>,
    pub(super) replaced: Vec<&'a License>,
}

pub(super) struct Plan<'a> {
    pub(super) steps: Vec<Step<'a>>,
    /// The signed licenses that are neither a copy of an original nor replaced by one.
    unmatched: Vec<&'a License>,
}

impl<'a> Plan<'a> {
    /// Pairs each original with its installed copy, if it has one. `files` has the originals of each input.
    pub(super) fn new(files: Vec<Vec<Original>>, installed: &'a [License]) -> Result<Plan<'a>, Failure> {
        let step = |original| Step { original, copy: None, new: None, replaced: Vec::new() };
        let mut steps: Vec<Step<'a>> = distinct(files, installed)?.into_iter().map(step).collect();
        let mut unmatched: Vec<&License> = installed.iter().filter(|license| license.key.is_some()).collect();

        // The surest matches come first, so that no original takes the copy of another. A license that has not begun
        // cannot replace a valid one, because that would leave a gap.
        let matches: [fn(&Original, &License) -> bool; 3] = [
            |original, other| original.has_copy(other) && original.agrees_with(other),
            |original, other| original.may_have_copy(other) && original.agrees_with(other),
            |original, other| original.has_copy(other) && !leaves_gap(&original.license, other),
        ];
        for is_match in matches {
            for step in steps.iter_mut().filter(|step| step.copy.is_none()) {
                let found = (0..unmatched.len()).filter(|index| is_match(&step.original, unmatched[*index]));
                let best = found.max_by_key(|index| step.original.overlap_ms(unmatched[*index]));
                step.copy = best.map(|index| unmatched.remove(index));
            }
        }

        for step in &mut steps {
            let new = step.original.preview(step.copy)?;
            let is_current = |copy: &License| copy.state != LicenseState::Untrusted && step.original.agrees_with(copy);
            if new.state == LicenseState::Expired {
                step.original.terms.skip = Some("its copy has expired, and the input does not show a later expiry");
            } else if !step.copy.is_some_and(is_current) {
                step.replaced.extend(step.copy);
                step.new = Some(new);
            }
        }
        Ok(Plan { steps, unmatched })
    }

    pub(super) fn changes(&self) -> impl Iterator<Item = &Step<'a>> {
        self.steps.iter().filter(|step| step.new.is_some())
    }

    /// Returns the valid licenses that no input has or replaces.
    pub(super) fn leftovers(&self) -> impl Iterator<Item = &License> {
        let replaced: BTreeSet<&String> =
            self.steps.iter().flat_map(|step| &step.replaced).map(|old| &old.id).collect();
        let valid = self.unmatched.iter().copied().filter(|license| license.state == LicenseState::Valid);
        valid.filter(move |license| !replaced.contains(&license.id))
    }

    /// Lets the most similar new copy replace a license that `--instead-of` names.
    pub(super) fn replace(&mut self, id: &str) -> Result<(), Failure> {
        let Some(index) = self.unmatched.iter().position(|license| license.id == id) else { return Ok(()) };
        let old = self.unmatched.remove(index);

        let fitting = self.steps.iter_mut().filter(|step| step.new.is_some() && step.original.can_replace(old));
        let rank = |step: &&mut Step<'_>| {
            let Step { original, replaced, .. } = &**step;
            (!leaves_gap(&original.license, old), original.resembles(old), replaced.is_empty())
        };
        let Some(step) = fitting.max_by_key(rank) else {
            return Err(Failure::usage(format!("no new license in the input can replace {}", name_and_id(old)))
                .hint(format!("to remove it, run: quartermaster license remove {}", short_id(old))));
        };
        step.replaced.push(old);

        // The user has confirmed a retyped copy, so it provides the hidden terms.
        let is_retyped = old.format == step.original.license.format && step.original.resembles(old);
        if is_retyped && step.copy.is_none() && old.state == LicenseState::Valid {
            step.copy = Some(old);
            step.new = Some(step.original.preview(step.copy)?);
        }
        Ok(())
    }

    /// Returns every problem that the user has to decide or repair before anything is written.
    pub(super) fn check(
        &mut self,
        options: &Import,
        named: &[String],
        installed: &[License],
        rules: u32,
    ) -> Vec<Failure> {
        // People also type in one license for the sum of several.
        let quotas = self.steps.iter().filter_map(|step| current_quota(&step.original.license));
        let total_quota = quotas.fold(0, u64::saturating_add);

        let mut problems = Vec::new();
        for step in &mut self.steps {
            let Some(new) = &step.new else { continue };
            let original = &step.original;

            if original.is_exclusive() {
                step.replaced.extend(self.unmatched.iter().filter(|other| other.format == new.format));
                let unnamed = step.replaced.iter().find(|old| !named.contains(&old.id));
                problems.extend(unnamed.and_then(|old| check_successor(original, new, old).err()));
            } else if !options.add {
                let counting = self.unmatched.iter().filter(|other| other.state != LicenseState::Expired);
                let is_retyped = |other: &License| {
                    original.resembles(other)
                        || (current_quota(new).is_some() && current_quota(other) == Some(total_quota))
                };
                let mut doubles =
                    counting.filter(|other| original.has_copy(other) || (step.copy.is_none() && is_retyped(other)));
                problems.extend(doubles.next().map(|other| possible_double(original, other)));
            }

            problems.extend(step.replaced.iter().filter_map(|old| check_replacement(original, new, old, rules).err()));
            if let Some(Term::Seats { seats, .. }) = new.terms.first() {
                problems.extend(check_not_for_program(seats, installed).err());
            }
        }

        if !options.limit_accounts
            && let Some(step) = self.changes().find(|step| step.original.terms.format == Format::Immuta)
        {
            let message = format!(
                "{} would limit the accounts of this cluster, not Immuta's users. Once it is full or has expired, no \
                 ordinary account can be created, and with hardExpiration, its expiry locks them all out",
                step.original.describe()
            );
            problems
                .push(Failure::refused(message).hint("add --limit-accounts to accept that, or leave out this input"));
        }

        // If several copies take the place of one license, that license goes last, so the total never dips.
        self.steps.sort_by_key(|step| !step.replaced.is_empty());
        problems
    }
}

/// Combines the originals that several inputs describe. The entries of one list are different licenses.
fn distinct(files: Vec<Vec<Original>>, installed: &[License]) -> Result<Vec<Original>, Failure> {
    let mut all: Vec<Original> = Vec::new();
    for originals in files {
        let mut earlier: BTreeSet<usize> = (0..all.len()).collect();
        for mut original in originals {
            original.join_stack(installed.iter().chain(all.iter().map(|other| &other.license)))?;

            if let Some(index) = earlier.iter().copied().find(|index| repeats(&original, &all[*index])) {
                earlier.remove(&index);
            } else if let Some(index) = earlier.iter().copied().find(|index| repeats(&all[*index], &original)) {
                // This input shows terms that the earlier one hides.
                earlier.remove(&index);
                all[index] = original;
            } else {
                check_consistent(&original, &all, &earlier)?;
                if all.iter().all(|other| other.license.id != original.license.id) {
                    all.push(original);
                }
            }
        }
    }
    Ok(all)
}

/// Returns true if `one` is the same license as `other`, and says nothing new about it.
fn repeats(one: &Original, other: &Original) -> bool {
    // Two Redis clusters can have licenses with equal terms.
    let is_other_cluster = one.terms.format == Format::Redis && one.terms.alias != other.terms.alias;
    // A term that equals its default is still new, because it overrides the installed value.
    let shows_more =
        matches!(one.terms.format, Format::Immuta | Format::Nuix) && one.terms.stated.len() > other.terms.stated.len();
    let license = &other.license;
    !is_other_cluster
        && !shows_more
        && (one.has_copy(license) || one.may_have_copy(license))
        && one.agrees_with(license)
}

fn check_consistent(original: &Original, all: &[Original], earlier: &BTreeSet<usize>) -> Result<(), Failure> {
    let format = original.terms.format;
    for (index, other) in all.iter().enumerate().filter(|(_, other)| other.terms.format == format) {
        let both = || format!("{} and {}", other.describe(), original.describe());
        if original.is_exclusive() {
            let message = format!("a cluster holds one {} license, but {} are two", product(format), both());
            return Err(Failure::refused(message).hint(format!("pass one of them, and {SOURCES_HINT}")));
        }
        if earlier.contains(&index)
            && original.has_copy(&other.license)
            && original.license.state == other.license.state
        {
            let message = format!("{} are the same license with different terms", both());
            return Err(Failure::refused(message).hint("pass only the newer one"));
        }
    }
    Ok(())
}

/// Refuses to replace a product's only license with one that may belong to another server.
fn check_successor(original: &Original, new: &License, old: &License) -> Result<(), Failure> {
    let difference = if old.owner != new.owner {
        "has another owner"
    } else if end_ms(old) > end_ms(new) {
        "ends later"
    } else {
        return Ok(());
    };
    Err(Failure::refused(format!("{} would replace {}, which {difference}", original.describe(), name_and_id(old)))
        .hint(format!("add --instead-of {} to replace it, or {SOURCES_HINT}", short_id(old))))
}

fn possible_double(original: &Original, other: &License) -> Failure {
    let message =
        format!("{} may already be installed as {}, and would count twice", original.describe(), name_and_id(other));
    let when = if leaves_gap(&original.license, other) { "once the new one has begun, " } else { "" };
    Failure::refused(message).hint(format!(
        "for a renewal or another purchase, use --add; otherwise, {when}replace it with --instead-of {}",
        short_id(other)
    ))
}

fn check_replacement(original: &Original, new: &License, old: &License, rules: u32) -> Result<(), Failure> {
    let message = format!("{} cannot replace {}", original.describe(), name_and_id(old));
    if leaves_gap(new, old) {
        return Err(Failure::refused(format!("{message} before it has begun")).hint("use --add to keep both"));
    }

    let is_inactive = new.id == old.id || new.state == LicenseState::NotYetValid;
    if !rules.replaces_licenses() || (is_inactive && !rules.replaces_inactive_licenses()) {
        return Err(Failure::refused(format!("{message} until the cluster is upgraded"))
            .hint("see the progress of the upgrade: quartermaster cluster upgrade"));
    }
    Ok(())
}

/// Returns what a license adds to Splunk's main stack now.
fn current_quota(license: &License) -> Option<u64> {
    let Term::Volume { stack, quota_bytes, .. } = license.terms.first()? else { return None };
    (license.state == LicenseState::Valid && stack == STACK).then_some(*quota_bytes)
}

fn leaves_gap(new: &License, old: &License) -> bool {
    new.state == LicenseState::NotYetValid && old.state == LicenseState::Valid
}

pub(super) fn short_id(license: &License) -> String {
    format_cell(&license.id, Kind::Short)
}

pub(super) fn name_and_id(license: &License) -> String {
    format!("{} ({})", license.display_name(), short_id(license))
}
