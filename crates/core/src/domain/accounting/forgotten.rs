//! Remembers up to which time the cluster has discarded sequence numbers (since rules version 10). A report that was
//! sent before that time may have been counted already, although it no longer looks like a duplicate.
//!
//! The cluster recognizes a duplicate by its epoch and sequence number. It discards them when a slave is removed, or
//! has had too many epochs. For example, a slave last reported on Monday and was then removed. `remembers` is false for
//! a late report that was first sent on Sunday, and true for one from Tuesday.
//!
//! Only reports for final days can be refused because of such doubt. To recognize duplicates among ordinary reports,
//! the numbers of a removed slave are kept until all of its days are final. `calendar.starts[MAX_LATE_DAYS]` is the
//! start of the oldest day that is not.
//!
//! A restore needs no entry, because it takes the totals and the sequence numbers back to the same point.

use quartermaster_types::duration::DAY_MS;
use serde::{Deserialize, Serialize};

use super::{Accounting, Part, adjustment};
use crate::domain::name::Map;
use crate::domain::slave::spelling::canonical;
use crate::domain::slave::{Epoch, Epochs, MAX_CLOSED_EPOCHS, Slave};
use crate::domain::state::State;
use crate::domain::time::{MAX_LATE_DAYS, Moment};
use crate::domain::usage::report::ReportRef;
use crate::domain::usage::sequence::{self, SequenceStatus, epoch_hash};

/// Maximum number of removed slaves whose sequence numbers are kept.
const MAX_REMOVED_SLAVES: usize = 10_000;
/// Maximum number of [`Removals`]. This is enough for 500 a day.
const MAX_REMOVALS: usize = 200_000;
/// The number of removals in one part of a checkpoint.
const REMOVALS_PER_PART: usize = 1_000;

/// The time of each removed slave's last report, by a hash of its id that is too long for collisions (since rules version
/// 18). Further removals go into [`DiscardedSequences::by_hash`].
pub(super) type Removals = Map<u64, Moment>;

pub(super) fn removal_parts(removals: &Removals) -> impl Iterator<Item = Part> {
    let mut entries = removals.iter().map(|(hash, at)| (*hash, *at));
    let parts = std::iter::repeat_with(move || Vec::from_iter(entries.by_ref().take(REMOVALS_PER_PART)));
    parts.take_while(|entries| !entries.is_empty()).map(Part::Removals)
}

/// The latest times at which discarded sequence numbers can have been counted.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::domain) struct DiscardedSequences {
    /// The time that applies to all slaves, because older rules did not record which ones they removed.
    all: Moment,
    /// The times by a short hash of the slave or epoch, which bounds their number. A collision can cause a refusal, but
    /// cannot count a report twice.
    by_hash: Map<u16, Moment>,
    /// The recent removals, by the slave's canonical id and the time of its first report.
    removed: Map<(String, Moment), RemovedSlave>,
}

/// The sequence numbers of a removed slave.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct RemovedSlave {
    /// The start of the day of the removal. The slave had no usage from then on.
    used_before: Moment,
    epochs: Epochs,
}

impl DiscardedSequences {
    fn get(&self, key: u16) -> Moment {
        self.by_hash.get(&key).copied().unwrap_or_default().max(self.all)
    }
}

fn slave_hash(slave: &str) -> u64 {
    epoch_hash(&canonical(slave))
}

fn epoch_key(slave: &str, hash: u64) -> u16 {
    (slave_hash(slave) ^ hash) as u16
}

/// Records that sequence numbers which were counted up to `at` have been discarded.
fn note_discarded(state: &mut State, key: u16, at: Moment) {
    if state.rules.has_late_usage() {
        let latest = state.accounting.forgotten.by_hash.entry(key).or_default();
        *latest = at.max(*latest);
    }
}

/// Begins tracking discarded numbers. Earlier removals were not recorded, so if the cluster has ever had slaves, any
/// number up to now may have been discarded.
pub(in crate::domain) fn start(state: &mut State) {
    if state.placements.histories.has_had_slaves() {
        state.accounting.forgotten.all = state.now;
    }
}

pub(in crate::domain) fn slave_removed(state: &mut State, slave: &Slave) {
    let hash = slave_hash(&slave.id);
    let removals = &mut state.accounting.removals;
    if state.rules.tells_removed_slaves_apart() && removals.len() < MAX_REMOVALS {
        let latest = removals.entry(hash).or_default();
        *latest = slave.last_report.max(*latest);
    } else {
        note_discarded(state, hash as u16, slave.last_report);
    }

    let removed = &mut state.accounting.forgotten.removed;
    let has_open_days = slave.last_report >= state.calendar.starts[MAX_LATE_DAYS];
    if state.rules.has_late_usage() && has_open_days && removed.len() < MAX_REMOVED_SLAVES {
        // A checkpoint stores the bytes only for existing slaves.
        let epochs = slave.epochs.iter().map(|epoch| Epoch { highest_bytes: None, ..epoch.clone() }).collect();
        let entry = RemovedSlave { used_before: state.calendar.starts[0], epochs };
        removed.insert((canonical(&slave.id), slave.first_report), entry);
    }
}

/// Returns true if a report for a day that is not final was counted before its slave was removed. Usage from the day of
/// the removal or later never matches, so a new machine can reuse the id and its sequence numbers.
#[inline]
pub(in crate::domain) fn was_counted(state: &State, report: &ReportRef<'_>, sequence: u64) -> bool {
    let Some(time) = report.time else { return false };
    if !(state.calendar.starts[MAX_LATE_DAYS]..state.calendar.starts[0]).contains(&time) {
        return false;
    }

    let id = canonical(report.slave);
    let mut removals = state.accounting.forgotten.removed.range((id.clone(), Moment(0))..=(id, Moment(u64::MAX)));
    removals.any(|(_, removed)| {
        time < removed.used_before
            && sequence::status(&removed.epochs, &[], &report.epoch, sequence) == SequenceStatus::Counted
    })
}

/// Discards the sequence numbers of removed slaves whose days have all become final, and the removals whose days can no
/// longer be reported.
pub(in crate::domain) fn forget_old(state: &mut State) {
    let final_before = state.calendar.starts[MAX_LATE_DAYS];
    let removed = &mut state.accounting.forgotten.removed;
    *removed = std::mem::take(removed).into_iter().filter(|(_, one)| one.used_before > final_before).collect();

    // The margin covers time zones and clocks that are ahead. A report can still claim an earlier attempt, so the times
    // go on to apply to all slaves.
    let oldest = Moment(u64::from(adjustment::first_day(state).back(2).0) * DAY_MS);
    let Accounting { removals, forgotten, .. } = &mut state.accounting;
    for (hash, at) in removals.clone().iter().filter(|(_, at)| **at < oldest) {
        removals.remove(hash);
        forgotten.all = forgotten.all.max(*at);
    }
}

/// Must be called before a slave closes an epoch. If its list of closed epochs is full, records that the oldest one is
/// discarded.
pub(in crate::domain) fn epoch_closing(state: &mut State, id: &str) {
    let Some(slave) = state.slaves.get(id) else { return };
    if slave.closed_epochs.len() >= MAX_CLOSED_EPOCHS {
        let key = epoch_key(id, slave.closed_epochs[0]);
        let now = state.now;
        note_discarded(state, key, now);
    }
}

/// Limits all times to the present, after cluster time was set back.
pub(in crate::domain) fn time_back(state: &mut State) {
    let now = state.now;
    let forgotten = &mut state.accounting.forgotten;
    forgotten.all = forgotten.all.min(now);
    forgotten.by_hash = forgotten.by_hash.iter().map(|(key, at)| (*key, now.min(*at))).collect();

    let removals = &mut state.accounting.removals;
    *removals = removals.iter().map(|(hash, at)| (*hash, now.min(*at))).collect();
}

/// Returns true if the cluster would recognize every report of this epoch that it has counted at `since` or later.
pub(in crate::domain) fn remembers(state: &State, id: &str, epoch: &str, since: Moment) -> bool {
    let forgotten = &state.accounting.forgotten;
    let slave_hash = slave_hash(id);
    let removed = state.accounting.removals.get(&slave_hash).copied().unwrap_or_default();
    let no_removal_since = forgotten.get(slave_hash as u16).max(removed) < since;
    let Some(slave) = state.slaves.get(id) else { return no_removal_since };

    // A slave keeps the hashes of a limited number of closed epochs, so this epoch may have been dropped from a full
    // list. An epoch that is still listed is not safe either, because an earlier report of the same batch can drop it.
    let hash = epoch_hash(epoch);
    let not_dropped_since = slave.closed_epochs.len() < MAX_CLOSED_EPOCHS || forgotten.get(epoch_key(id, hash)) < since;
    let remembers_epoch = not_dropped_since && !slave.closed_epochs.contains(&hash);

    let remembers_slave = no_removal_since || slave.first_report < since;
    remembers_epoch && remembers_slave
}
