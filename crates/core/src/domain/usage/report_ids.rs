//! The table of recent report ids, which detects retries of reports that have no sequence number.

use serde::{Deserialize, Serialize};

use crate::domain::name::{Map, Set};
use crate::domain::slave::REPORT_ID_MEMORY_MS;
use crate::domain::time::Moment;

/// The 64-bit hashes of (slave, report id) pairs. Each has a timestamp, and expires [`REPORT_ID_MEMORY_MS`] after it.
/// Checkpoints depend on the order of the fields.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportIds {
    by_id: Map<u64, Moment>,
    by_time: Set<(Moment, u64)>,
}

impl ReportIds {
    pub(in crate::domain) fn len(&self) -> usize {
        self.by_id.len()
    }

    /// Returns true if this id is still remembered at `now`.
    #[must_use]
    pub fn is_known(&self, id: u64, now: Moment) -> bool {
        self.by_id.get(&id).is_some_and(|at| is_alive(*at, now))
    }

    /// Returns true if the oldest id has expired at `now`, which makes room for another one.
    pub(in crate::domain) fn has_stale(&self, now: Moment) -> bool {
        self.by_time.get_min().is_some_and(|(at, _)| !is_alive(*at, now))
    }

    /// Remembers an id, or extends its lifetime if it is already known.
    pub fn insert(&mut self, id: u64, at: Moment) {
        if let Some(before) = self.by_id.insert(id, at) {
            self.by_time.remove(&(before, id));
        }
        self.by_time.insert((at, id));
    }

    /// Removes up to `max` ids that have expired at `now`.
    pub(in crate::domain) fn forget_stale(&mut self, now: Moment, max: usize) {
        for _ in 0..max {
            let Some(&(at, id)) = self.by_time.get_min().filter(|(at, _)| !is_alive(*at, now)) else { break };
            self.by_time.remove(&(at, id));
            self.by_id.remove(&id);
        }
    }

    /// Adjusts all timestamps that are later than `after`. This takes about a second for a million ids.
    pub(in crate::domain) fn redate(&mut self, after: Moment, correct: impl Fn(Moment) -> Moment) {
        let wrong: Vec<(Moment, u64)> = self.by_time.iter().rev().take_while(|(at, _)| *at > after).copied().collect();
        wrong.into_iter().for_each(|(at, id)| self.insert(id, correct(at)));
    }

    /// Returns true if the index has as many entries as there are ids.
    #[must_use]
    pub fn is_consistent(&self) -> bool {
        self.by_time.len() == self.by_id.len()
    }

    /// Returns what a checkpoint stores.
    pub(in crate::domain) fn stored(&self) -> &Set<(Moment, u64)> {
        // The ignored field is rebuilt.
        let ReportIds { by_time, by_id: _ } = self;
        by_time
    }
}

fn is_alive(at: Moment, now: Moment) -> bool {
    at.plus_ms(REPORT_ID_MEMORY_MS) >= now
}
