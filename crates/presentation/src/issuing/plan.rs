//! Decides which copies to install, and which licenses they replace. Nothing here writes to the cluster.

use std::collections::BTreeSet;

use quartermaster_core::domain::license::Format;
use quartermaster_core::domain::license::issuer_key::Algorithm;
use quartermaster_core::domain::time::Moment;
use quartermaster_signing::format_name;
use quartermaster_signing::vendor::product;
use quartermaster_types::api::{License, LicenseState, Term};

use super::original::{Original, end_ms};
use super::own::{STACK, check_not_for_program};
use super::terms::RESET;
use super::{Input, Obstacle, ObstacleKind, Outcome, Skipped, UnsignedLicense, name_and_id};

/// The user's decisions about the obstacles of a plan.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Choices {
    /// True to keep installed licenses that look like the new ones, so that both count.
    pub add: bool,
    /// The ids of the installed licenses to replace.
    pub instead_of: Vec<String>,
    /// True to accept that an Immuta license limits the accounts of this cluster.
    pub limit_accounts: bool,
}

/// What happens to one original.
pub struct Step<'a> {
    pub original: Original,
    pub copy: Option<&'a License>,
    /// The license to install, or `None` if the copy stays as it is.
    pub new: Option<License>,
    pub replaced: Vec<&'a License>,
    /// The installed license that ends later, for whose sake this one is left out.
    pub(super) outlasted_by: Option<&'a License>,
    /// True if [`Plan::decide`] has found an obstacle to this step.
    pub(super) has_obstacle: bool,
}

pub struct Plan<'a> {
    pub steps: Vec<Step<'a>>,
    /// The signed licenses that are neither a copy of an original nor replaced by one.
    pub(super) unmatched: Vec<&'a License>,
    /// The originals that get no step, but may have a copy: those that have expired, and reset licenses.
    pub(super) dormant: Vec<Original>,
    /// The formats for which an input lists all licenses of a server.
    listed_formats: Vec<&'static str>,
}

impl<'a> Step<'a> {
    pub fn outcome(&self) -> Outcome {
        match (&self.new, &*self.replaced) {
            (None, _) if self.original.terms.skip.is_some() => Outcome::Skipped,
            (None, _) => Outcome::Unchanged,
            (Some(_), []) => Outcome::Created,
            (Some(_), _) => Outcome::Replaced,
        }
    }

    pub fn skipped(&self) -> Option<Skipped> {
        let Original { file, terms, .. } = &self.original;
        let outlasted_by = self.outlasted_by.map(|old| old.id.clone());
        let is_warning = outlasted_by.is_some();
        terms.skip.map(|reason| Skipped { outlasted_by, is_warning, ..Skipped::new(file, terms, reason) })
    }

    pub(super) fn skip(&mut self, reason: &'static str) {
        self.original.terms.skip = Some(reason);
        self.new = None;
        self.replaced.clear();
    }

    /// Adds the installed licenses that a product's new license replaces, unless they outlast it. Returns an obstacle if it
    /// may belong to another server.
    fn succeed(&mut self, installed: &[&'a License], choices: &Choices) -> Option<Obstacle> {
        let (original, new) = (&self.original, self.new.as_ref()?);
        let mut ended = self.replaced.clone();
        for &old in installed.iter().filter(|old| old.format == new.format && old.superseded_by.is_none()) {
            let is_waiting = new.state == LicenseState::NotYetValid;
            if original.is_concurrent_with(old) || (!is_waiting && end_ms(old) <= end_ms(new)) {
                self.replaced.push(old);
                ended.push(old);
            } else if is_waiting && old.starts <= new.starts {
                // It gives way when the renewal starts.
                ended.push(old);
            }
        }

        ended.retain(|old| !choices.instead_of.contains(&old.id));
        let obstacle = ended.iter().find_map(|old| check_successor(original, new, old).err());
        self.outlasted_by = ended.into_iter().find(|old| obstacle.is_none() && outlasts(old, new));
        obstacle
    }

    pub fn unsigned(&self) -> UnsignedLicense {
        let replaced = self.replaced.iter().map(|old| old.id.clone()).collect();
        UnsignedLicense { replaced, ..self.original.unsigned(self.copy) }
    }

    /// Returns the ways in which the copy may differ from its original.
    pub fn notes(&self) -> Vec<String> {
        let terms = &self.original.terms;
        let mut notes = Vec::new();
        if let Some(license) = self.new.as_ref().or(self.copy)
            && terms.hides_expiry()
        {
            let effect = match (license.expires, self.copy) {
                (None, _) => "never expires",
                (Some(_), Some(_)) => "keeps its own",
                (Some(_), None) => "counts the period from today",
            };
            let advice =
                if terms.format == Format::Nuix { "; Nuix shows it only to a request with a token" } else { "" };
            notes.push(format!("the expiry of {} is unknown, so the copy {effect}{advice}", terms.name));
        }
        notes.extend(terms.notes.iter().map(|note| format!("{}: {note}", terms.name)));
        notes
    }
}

impl<'a> Plan<'a> {
    /// Pairs each original with its installed copy, if it has one. Adds the licenses that get no step to `skipped`.
    pub fn new(
        inputs: &[Input],
        installed: &'a [License],
        now: Moment,
        skipped: &mut Vec<Skipped>,
    ) -> Result<Plan<'a>, Obstacle> {
        let mut files = Vec::new();
        let mut dormant = Vec::new();
        let mut listed_formats = Vec::new();
        for input in inputs {
            files.push(input.originals(now, skipped, &mut dormant)?);
            listed_formats.extend(input.document.lists_all.map(format_name));
        }

        let step = |original| Step {
            original,
            copy: None,
            new: None,
            replaced: Vec::new(),
            outlasted_by: None,
            has_obstacle: false,
        };
        let mut steps: Vec<Step<'a>> = distinct(files, installed)?.into_iter().map(step).collect();
        let mut unmatched: Vec<&License> = installed.iter().filter(|license| license.key.is_some()).collect();

        // The surest matches come first, so that no original takes the copy of another. A license that has not begun
        // cannot replace a valid one, because that would leave a gap.
        let matches: [fn(&Original, &License) -> bool; 3] = [
            |original, other| original.has_copy(other) && original.describes(other),
            |original, other| original.may_have_copy(other) && original.describes(other),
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
            // A product's installed license is either replaced, or still needed.
            listed_formats.retain(|format| !step.original.is_exclusive() || *format != step.original.license.format);

            let new = step.original.preview(step.copy)?;
            let is_current = |copy: &License| copy.state != LicenseState::Untrusted && step.original.agrees_with(copy);
            if new.state == LicenseState::Expired {
                step.original.terms.skip = Some("its copy has expired, and the input does not show a later expiry");
            } else if !step.copy.is_some_and(is_current) {
                step.replaced.extend(step.copy);
                step.new = Some(new);
            }
        }
        Ok(Plan { steps, unmatched, dormant, listed_formats })
    }

    pub fn changes(&self) -> impl Iterator<Item = &Step<'a>> {
        self.steps.iter().filter(|step| step.new.is_some())
    }

    /// Returns the licenses that a server's list lacks, whatever their state, and the valid copies of expired originals.
    /// They are not removed, because they may belong to another server.
    pub fn leftovers(&self) -> impl Iterator<Item = &License> {
        let replaced: BTreeSet<&String> =
            self.steps.iter().flat_map(|step| &step.replaced).map(|old| &old.id).collect();
        self.unmatched.iter().copied().filter(move |license| {
            !replaced.contains(&license.id)
                && self.listed_formats.contains(&license.format.as_str())
                && !self.is_rightly_dormant(license)
        })
    }

    /// Returns true for the copy of a listed reset license, or one that has expired along with its listed original.
    pub(super) fn is_rightly_dormant(&self, copy: &License) -> bool {
        let mut originals = self.dormant.iter().filter(|original| original.is_original_of(copy));
        originals.any(|original| original.terms.skip == Some(RESET) || copy.state != LicenseState::Valid)
    }

    /// Returns true if the plan installs something, but keeps this license. Asking to replace it has no effect if the input
    /// still has it, because the next import would bring it back.
    pub fn keeps(&self, license: &License) -> bool {
        let is_replaced = |step: &Step<'_>| {
            // A built-in license gives way by itself, and so does the one from which a renewal takes over.
            let gives_way = step.original.is_exclusive() && step.original.can_renew(license);
            gives_way || step.replaced.iter().any(|old| old.id == license.id)
        };
        self.changes().next().is_some() && !self.changes().any(is_replaced)
    }

    /// Returns the installed copies that stay as they are, with the algorithm of their keys.
    pub fn unchanged_copies(&self) -> impl Iterator<Item = (&'a License, Algorithm)> {
        let unchanged = self.steps.iter().filter(|step| step.outcome() == Outcome::Unchanged);
        unchanged.filter_map(|step| Some((step.copy?, step.unsigned().algorithm())))
    }

    /// Replaces these unchanged copies with themselves, so that they get a new signature. Call this after
    /// [`Plan::decide`], because the same terms need no decision, and must replace no other license.
    pub fn sign_again(&mut self, copies: &[&License]) -> Result<(), Obstacle> {
        for step in &mut self.steps {
            if let Some(copy) = step.copy.filter(|copy| copies.iter().any(|other| other.id == copy.id)) {
                step.new = Some(step.original.preview(step.copy)?);
                step.replaced = vec![copy];
            }
        }
        Ok(())
    }

    /// Lets the most similar new copy replace a license that the user has named.
    fn replace(&mut self, id: &str) -> Result<(), Obstacle> {
        let Some(index) = self.unmatched.iter().position(|license| license.id == id) else { return Ok(()) };
        let old = self.unmatched.remove(index);

        let fitting = self.steps.iter_mut().filter(|step| step.new.is_some() && step.original.can_replace(old));
        let rank = |step: &&mut Step<'_>| {
            let Step { original, replaced, .. } = &**step;
            (!leaves_gap(&original.license, old), original.resembles(old), replaced.is_empty())
        };
        let Some(step) = fitting.max_by_key(rank) else {
            let message = format!("no new license in the input can replace {}", name_and_id(old));
            return Err(Obstacle::new(ObstacleKind::NoSuccessor { id: old.id.clone() }, message));
        };
        if step.original.is_exclusive() && leaves_gap(&step.original.license, old) {
            // The renewal replaces it at its start.
            return Ok(());
        }
        step.replaced.push(old);

        // The user has confirmed a retyped copy, so it provides the hidden terms.
        let is_retyped = old.format == step.original.license.format && step.original.resembles(old);
        if is_retyped && step.copy.is_none() && old.state == LicenseState::Valid {
            step.copy = Some(old);
            step.new = Some(step.original.preview(step.copy)?);
        }
        Ok(())
    }

    /// Applies the user's choices, and returns the obstacles that remain. The plan can be carried out if there are none.
    pub fn decide(&mut self, choices: &Choices, installed: &[License]) -> Result<Vec<Obstacle>, Obstacle> {
        for id in &choices.instead_of {
            self.replace(id)?;
        }

        // People also type in one license for the sum of several.
        let quotas = self.steps.iter().filter_map(|step| current_quota(&step.original.license));
        let total_quota = quotas.fold(0, u64::saturating_add);

        let mut obstacles = Vec::new();
        for step in &mut self.steps {
            let earlier_obstacles = obstacles.len();
            if step.original.is_exclusive() {
                obstacles.extend(step.succeed(&self.unmatched, choices));
            } else if let Some(new) = &step.new {
                step.outlasted_by =
                    step.copy.filter(|copy| !choices.instead_of.contains(&copy.id) && outlasts(copy, new));
            }
            if step.outlasted_by.is_some() {
                step.skip("the installed license ends later");
            }

            let Some(new) = &step.new else { continue };
            let original = &step.original;
            if !original.is_exclusive() && !choices.add {
                let counting = self.unmatched.iter().filter(|other| other.state != LicenseState::Expired);
                let is_retyped = |other: &License| {
                    original.resembles(other)
                        || (current_quota(new).is_some() && current_quota(other) == Some(total_quota))
                };
                let mut doubles =
                    counting.filter(|other| original.has_copy(other) || (step.copy.is_none() && is_retyped(other)));
                obstacles.extend(doubles.next().map(|other| possible_double(original, other)));
            }

            obstacles.extend(step.replaced.iter().filter_map(|old| gap(original, new, old)));
            if let Some(Term::Seats { seats, .. }) = new.terms.first() {
                obstacles.extend(check_not_for_program(seats, installed).err());
            }
            step.has_obstacle = obstacles.len() > earlier_obstacles;
        }

        if !choices.limit_accounts
            && let Some(step) = self.changes().find(|step| step.original.terms.format == Format::Immuta)
        {
            let message = format!(
                "{} would limit the accounts of this cluster, not Immuta's users. Once it is full or has expired, no \
                 ordinary account can be created, and with hardExpiration, its expiry locks them all out",
                step.original.describe()
            );
            obstacles.push(Obstacle::new(ObstacleKind::AccountLimit, message));
        }

        // If several copies take the place of one license, that license goes last, so the total never dips.
        self.steps.sort_by_key(|step| !step.replaced.is_empty());
        Ok(obstacles)
    }
}

/// Combines the originals that several inputs describe. The entries of one list are different licenses.
fn distinct(files: Vec<Vec<Original>>, installed: &[License]) -> Result<Vec<Original>, Obstacle> {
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

fn check_consistent(original: &Original, all: &[Original], earlier: &BTreeSet<usize>) -> Result<(), Obstacle> {
    let format = original.terms.format;
    for (index, other) in all.iter().enumerate().filter(|(_, other)| other.terms.format == format) {
        let both = || format!("{} and {}", other.describe(), original.describe());
        if original.is_exclusive() {
            if !original.is_concurrent_with(&other.license) && !other.is_concurrent_with(&original.license) {
                continue;
            }
            let message = format!("a cluster holds one {} license, but {} are two", product(format), both());
            return Err(Obstacle::new(ObstacleKind::TwoServers, message));
        }
        if earlier.contains(&index)
            && original.has_copy(&other.license)
            && original.license.state == other.license.state
        {
            let message = format!("{} are the same license with different terms", both());
            return Err(Obstacle::new(ObstacleKind::Contradiction, message));
        }
    }
    Ok(())
}

/// Refuses to replace a product's only license with one that may belong to another server.
fn check_successor(original: &Original, new: &License, old: &License) -> Result<(), Obstacle> {
    let difference = if old.owner != new.owner {
        "has another owner"
    } else if old.expires.is_none() && new.expires.is_some() && !original.has_copy(old) {
        "never expires"
    } else {
        return Ok(());
    };
    let message = format!("{} would replace {}, which {difference}", original.describe(), name_and_id(old));
    Err(Obstacle::new(ObstacleKind::OtherServer { id: old.id.clone() }, message))
}

/// Returns true if an installed license ends later than a new one, which is then probably outdated. A copy without an expiry
/// may only lack it because its input has hidden it, and the date of a distrusted one proves nothing.
fn outlasts(old: &License, new: &License) -> bool {
    old.expires.is_some() && old.state != LicenseState::Untrusted && end_ms(old) > end_ms(new)
}

fn possible_double(original: &Original, other: &License) -> Obstacle {
    let message =
        format!("{} may already be installed as {}, and would count twice", original.describe(), name_and_id(other));
    let can_replace_now = !leaves_gap(&original.license, other);
    Obstacle::new(ObstacleKind::PossibleDouble { id: other.id.clone(), can_replace_now }, message)
}

/// Returns an obstacle if there would be a time without a license.
fn gap(original: &Original, new: &License, old: &License) -> Option<Obstacle> {
    if !leaves_gap(new, old) {
        return None;
    }
    let message = format!("{} cannot replace {} before it has begun", original.describe(), name_and_id(old));
    Some(Obstacle::new(ObstacleKind::Gap, message))
}

/// Returns what a license adds to Splunk's main stack now.
fn current_quota(license: &License) -> Option<u64> {
    let Term::Volume { stack, quota_bytes, .. } = license.terms.first()? else { return None };
    (license.state == LicenseState::Valid && stack == STACK).then_some(*quota_bytes)
}

fn leaves_gap(new: &License, old: &License) -> bool {
    new.state == LicenseState::NotYetValid && old.state == LicenseState::Valid
}
