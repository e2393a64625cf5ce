//! Finds the future states to compare in order to judge a change of licenses.
//!
//! A new license is judged at each time at which a related license starts or ends, from now through the day after its
//! own start. These times are grouped into *handovers*. A handover covers the end of some licenses and the start of
//! those that follow them, in either order. For example, 10 seats end on 30 June:
//!
//! | renewal | seats during the handover | compared with its beginning |
//! |---|---|---|
//! | 4 from 8 July | 10, 0, 4 | a drop to 0 until 8 July, and to 4 from then on |
//! | 4 from 30 June | 10, 14, 4 | a drop to 4 from 1 July |
//! | 10 from 30 June | 10, 20, 10 | no drop |

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;

use super::changes::only_in;
use super::expiry::Coverage;
use super::licensed_use::main_allowances;
use crate::domain::license::License;
use crate::domain::license::outlook::as_of;
use crate::domain::license::validity::end_of;
use crate::domain::state::State;
use crate::domain::time::{Moment, NEVER};

/// Maximum number of times at which related licenses are judged, because each needs two projected states. The last ones
/// are kept, which are closest to the new license's start.
const MAX_TIMES: usize = 16;
/// A license that ends this long before a new one starts is not obviously the one that is being renewed.
const DISTANT_MS: u64 = 30 * 86_400_000;

/// Two states as of the same future time, so that the expiries of unrelated licenses cancel out.
pub struct Comparison {
    pub from: Moment,
    pub before: State,
    pub after: State,
}

/// What the licenses at each time of a handover are compared with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Baseline {
    /// Those just before that time.
    PreviousTime,
    /// Those before the whole handover.
    Handover,
}

/// A change of licenses, whose later effects are wanted.
pub struct Timeline<'a> {
    pub before: &'a State,
    pub after: &'a State,
    /// The licenses to judge, which are installed in `after`.
    pub added: Vec<&'a License>,
    /// Returns the midnight that ends the day after a moment, in the cluster's time zone.
    pub end_of_next_day: &'a dyn Fn(Moment) -> Moment,
}

impl<'a> Timeline<'a> {
    /// Returns a list of comparisons for the removed licenses and one for each handover, each in the order of time.
    #[must_use]
    pub fn comparisons(&self, baseline: Baseline) -> Vec<Vec<Comparison>> {
        let mut all = vec![self.removals()];
        let coverage = Coverage::new(self.after);

        // The period of the license that starts last includes those of the new licenses that are related to it.
        let mut pending = self.added.clone();
        pending.sort_by_key(|license| self.times(license));
        while let Some(last) = pending.pop() {
            let [starts, ends] = self.times(last);
            let until = (self.end_of_next_day)(starts).min(ends);
            let related = self.related(last, until);
            pending.retain(|license| related.iter().all(|other| other.id != license.id));

            // An earlier handover is only of interest if something is lost in it.
            let losing =
                related.iter().filter(|license| license.expires < until && !coverage.warned_losses(license).is_empty());
            let mut notable: BTreeSet<Moment> = losing.map(|license| end_of(license.expires)).collect();
            notable.extend(self.added.iter().map(|license| self.times(license)[0]));
            let mut handovers = self.handovers(&related, until);
            handovers.retain(|times| times.iter().any(|at| notable.contains(at)));

            all.extend(self.compare(&related, &handovers, baseline));
        }
        all
    }

    /// Compares the states with and without the change when a removed license would have started, and when a new one
    /// starts after that.
    fn removals(&self) -> Vec<Comparison> {
        let removed = only_in(self.before, self.after).map(|license| license.starts);
        let mut times: BTreeSet<Moment> = removed.filter(|starts| *starts > self.after.now).collect();
        let Some(&first) = times.first() else { return Vec::new() };
        times.extend(self.added.iter().map(|license| license.starts).filter(|starts| *starts > first));

        let compare = |from| Comparison { from, before: as_of(self.before, from), after: as_of(self.after, from) };
        times.into_iter().take(MAX_TIMES).map(compare).collect()
    }

    /// Returns a license's start, or now if it has begun, and its end. A start at 23:59:59 counts as midnight, like an
    /// expiry.
    fn times(&self, license: &License) -> [Moment; 2] {
        let now = self.after.now;
        [if license.starts > now { end_of(license.starts) } else { now }, end_of(license.expires)]
    }

    fn is_added(&self, license: &License) -> bool {
        self.added.iter().any(|added| added.id == license.id)
    }

    /// Returns the licenses that start or end before `until`, and add to the allowances of `new` or to each other's. For
    /// example, one license for volume and seats may be followed by one for each.
    fn related(&self, new: &'a License, until: Moment) -> Vec<&'a License> {
        let is_due = |license: &License| self.times(license).iter().any(|at| self.after.now < *at && *at < until);
        let all = self.after.licensing.licenses.values();
        let trusted = all.filter(|license| license.id != new.id && license.is_trusted(self.after));
        let due = trusted.filter(|license| is_due(license) || self.is_added(license));
        let mut others: Vec<_> = due.map(|license| (&**license, main_allowances(license))).collect();

        let mut affected = main_allowances(new);
        let mut related = vec![new];
        while let Some(index) = others.iter().position(|(_, allowances)| !allowances.is_disjoint(&affected)) {
            let (license, allowances) = others.swap_remove(index);
            affected.extend(allowances);
            related.push(license);
        }
        related
    }

    /// Returns the times of each handover before `until`.
    fn handovers(&self, related: &[&License], until: Moment) -> Vec<Vec<Moment>> {
        let now = self.after.now;
        let starting = related.iter().filter(|license| license.starts > now || self.is_added(license));
        let starts: BTreeSet<Moment> = starting.map(|license| self.times(license)[0]).collect();
        let ends: BTreeSet<Moment> = related.iter().map(|license| end_of(license.expires)).collect();

        let mut handovers = Vec::new();
        let mut current = Vec::new();
        // A handover takes in expiries through the day after its first start. A later start still belongs to it, as the
        // rest of a renewal, unless it comes with the next expiry.
        let mut closes = NEVER;
        for &at in starts.union(&ends).take_while(|at| **at < until) {
            let end_of_next_day = (self.end_of_next_day)(at);
            if at >= closes && ends.range(at..).next().is_some_and(|ends| *ends < end_of_next_day) {
                handovers.push(std::mem::take(&mut current));
                closes = NEVER;
            }
            if starts.contains(&at) {
                closes = closes.min(end_of_next_day);
            }
            current.push(at);
        }
        handovers.push(current);
        handovers
    }

    /// Returns the comparisons of each handover. Every state is projected from the previous one, because each expiry on
    /// the way visits all licenses.
    fn compare(&self, related: &[&License], handovers: &[Vec<Moment>], baseline: Baseline) -> Vec<Vec<Comparison>> {
        let now = self.after.now;
        let first_kept = handovers.iter().flatten().rev().nth(MAX_TIMES - 1);
        let mut after = self.after.clone();
        let mut all = Vec::new();
        for times in handovers.iter().filter(|times| times.last() >= first_kept) {
            // A handover that begins now includes the change itself.
            let origin = if times[0] == now { self.before } else { &after };
            let mut before = self.postponed(origin, related, &(times[0]..=times[times.len() - 1]));

            let mut comparisons = Vec::new();
            for &at in times.iter().filter(|at| **at > now && Some(*at) >= first_kept) {
                if baseline == Baseline::PreviousTime {
                    before = self.postponed(&after, related, &(at..=at));
                }
                before = as_of(&before, at);
                after = as_of(&after, at);

                let stated_start = self.added.iter().map(|license| license.starts).find(|starts| end_of(*starts) == at);
                comparisons.push(Comparison {
                    from: stated_start.unwrap_or(at),
                    before: before.clone(),
                    after: after.clone(),
                });
            }
            all.push(comparisons);
        }
        all
    }

    /// Returns a state in which no related license starts or ends during a period.
    fn postponed(&self, state: &State, related: &[&License], period: &RangeInclusive<Moment>) -> State {
        let now = self.after.now;
        let mut postponed = state.clone();
        for license in related {
            let Some(kept) = postponed.licensing.licenses.get_mut(&license.id) else { continue };
            let [starts, ends] = self.times(license);
            if period.contains(&ends) {
                postponed.licensing.deadlines.remove(&(license.ends(self.after), license.id));
                Arc::make_mut(kept).expires = NEVER;
            }
            if starts > now && period.contains(&starts) {
                postponed.licensing.deadlines.remove(&(license.starts, license.id));
                Arc::make_mut(kept).starts = NEVER;
            }
        }
        postponed
    }
}

/// Returns an installed license that ends at this time, long before a related new one starts. A warning names it, so that
/// its drop is not blamed on the new license.
#[must_use]
pub fn distant_expiry<'a>(before: &'a State, after: &'a State, at: Moment) -> Option<&'a License> {
    let distant = only_in(after, before).filter(|new| new.starts > at.plus_ms(DISTANT_MS));
    let allowances: BTreeSet<_> = distant.flat_map(main_allowances).collect();

    let all = after.licensing.licenses.values().map(Arc::as_ref);
    let mut kept = all.filter(|old| before.licensing.licenses.contains_key(&old.id) && old.is_trusted(after));
    kept.find(|old| end_of(old.expires) == at && !main_allowances(old).is_disjoint(&allowances))
}
