//! The sourcetypes and slaves with the most usage in each pool, by day (since rules version 7). The state machine never
//! reads this data.
//!
//! Small entries are dropped to limit memory use. Their combined usage can still be computed by subtracting the
//! remaining entries from the pool's total.
//!
//! A *name* here is a sourcetype or a slave's id. The open day sums up sourcetypes as reports arrive. When it is
//! closed, the largest sourcetypes are kept, and the slaves are copied from their own counters. Corrections need those
//! figures, so only a day with too many slaves is reduced to the largest. Late reports can add to a closed day for three
//! more days.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::MAX_NAMES_PER_DAY;
use crate::domain::event::Event;
use crate::domain::name::{MAX_NAME_CHARS, Map, Name};
use crate::domain::pool::PoolUid;
use crate::domain::state::State;
use crate::domain::time::Day;
use crate::projection::select::smallest;

/// Maximum number of closed days that are kept.
pub const MAX_CLOSED_DAYS: usize = 35;
/// Maximum number of sourcetypes of all pools on the current day. One pool has at most [`MAX_NAMES_PER_DAY`].
const MAX_OPEN_NAMES: usize = 20_000;
/// Maximum number of names that a closed day shows of one pool. It keeps no more than that, except for slaves.
const MAX_NAMES_PER_POOL: usize = 100;
/// Maximum number of sourcetypes, and of slaves, that a closed day keeps of all pools. With many pools, each keeps fewer names.
const MAX_NAMES_OF_ALL_POOLS: usize = 20_000;
/// With more slaves than this, a closed day keeps none, because finding the largest would delay the end of the day.
/// Before rules version 18, the slaves that have not reported on that day count too.
const MAX_SEARCHED_SLAVES: usize = 250_000;

/// Bytes by pool and name.
type Bytes = Map<(PoolUid, Name), u64>;

/// The largest names of one kind on a closed day.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct TopNames {
    bytes: Bytes,
    /// Maximum number of names per pool. If a pool has fewer, none were dropped.
    room: usize,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct ClosedDay {
    sourcetypes: TopNames,
    slaves: TopNames,
}

/// Usage by day, pool and name. Cloning is cheap.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolUsage {
    /// The first day that was counted from its start; `None` until counting begins.
    since: Option<Day>,
    /// The sourcetypes of the current day. That day's usage by slave is read from the slaves' own counters.
    open: Bytes,
    /// Number of those sourcetypes in each pool.
    counts: Map<PoolUid, usize>,
    closed: Map<Day, ClosedDay>,
}

fn names_in_pool(bytes: &Bytes, pool: PoolUid) -> impl Iterator<Item = (&Name, u64)> {
    let from = bytes.range((pool, Name::default())..);
    from.take_while(move |((other, _), _)| *other == pool).map(|((_, name), bytes)| (name, *bytes))
}

impl TopNames {
    /// Keeps the `room` names with the most bytes in each pool.
    fn select<'a>(all: impl Iterator<Item = (PoolUid, &'a Name, u64)>, room: usize) -> TopNames {
        let mut pools: BTreeMap<PoolUid, Vec<_>> = BTreeMap::new();
        for (pool, name, bytes) in all {
            pools.entry(pool).or_default().push((Reverse(bytes), name));
        }

        let kept = pools.into_iter().flat_map(|(pool, names)| {
            smallest(names, room).into_iter().map(move |(Reverse(bytes), name)| ((pool, name.clone()), bytes))
        });
        TopNames { bytes: kept.collect(), room }
    }

    /// Selects the slaves of a day that has just ended, unless there are too many to consider.
    fn of_slaves(state: &State, day: Day) -> Option<TopNames> {
        if state.slaves.len() > MAX_SEARCHED_SLAVES && !state.rules.counts_reporting_slaves_only() {
            return None;
        }
        let active = state.slaves.values().filter(|slave| slave.used.day == day);
        let active: Vec<_> = active.take(MAX_SEARCHED_SLAVES + 1).collect();
        if active.len() > MAX_SEARCHED_SLAVES {
            return None;
        }

        let entries = active.into_iter().flat_map(|slave| {
            let used = slave.by_pool.iter().filter(|(_, bytes)| *bytes > 0);
            used.filter_map(|(pool, bytes)| Some(((*pool)?, &slave.id, *bytes)))
        });
        let entries: Vec<_> = entries.collect();
        let room = room_for_slaves(state, entries.len());
        Some(TopNames::select(entries.into_iter(), room))
    }

    /// Adds late usage. An unknown name is only added if its pool has room. In a full pool, the name may have been
    /// dropped earlier, and the late bytes alone would be mistaken for its total.
    fn add_late(&mut self, pool: PoolUid, name: &str, bytes: u64) {
        let key = (pool, Name::from(name));
        if let Some(sum) = self.bytes.get_mut(&key) {
            *sum = sum.saturating_add(bytes);
        } else if is_short(name) && self.has_room(pool) {
            self.bytes.insert(key, bytes);
        }
    }

    fn has_room(&self, pool: PoolUid) -> bool {
        // Counting the names of a large pool for each new one would take quadratic time.
        let count = self.bytes.len();
        count < MAX_NAMES_OF_ALL_POOLS && (count < self.room || names_in_pool(&self.bytes, pool).count() < self.room)
    }
}

impl ClosedDay {
    fn empty(state: &State) -> ClosedDay {
        let empty = |room| TopNames { room, ..TopNames::default() };
        ClosedDay { sourcetypes: empty(room(state)), slaves: empty(room_for_slaves(state, 0)) }
    }
}

/// Like [`room`], for a day with this many combinations of pool and slave.
fn room_for_slaves(state: &State, count: usize) -> usize {
    let keeps_all = state.rules.keeps_all_slaves_by_pool() && count <= MAX_NAMES_OF_ALL_POOLS;
    if keeps_all { MAX_NAMES_OF_ALL_POOLS } else { room(state) }
}

/// Returns the number of names that a closed day keeps of each pool.
fn room(state: &State) -> usize {
    (MAX_NAMES_OF_ALL_POOLS / state.pools.by_name.len().max(1)).min(MAX_NAMES_PER_POOL)
}

/// Returns true if a name is short enough to be kept.
fn is_short(name: &str) -> bool {
    name.chars().count() <= MAX_NAME_CHARS
}

impl PoolUsage {
    /// Returns true if counting has begun.
    #[must_use]
    pub const fn is_counted(&self) -> bool {
        self.since.is_some()
    }

    /// Returns the first day that was counted in full.
    pub(super) const fn since(&self) -> Option<Day> {
        self.since
    }

    /// Adds bytes of the current day.
    pub(super) fn add(&mut self, pool: PoolUid, sourcetype: &Name, bytes: u64) {
        let key = (pool, sourcetype.clone());
        if let Some(sum) = self.open.get_mut(&key) {
            *sum = sum.saturating_add(bytes);
        } else if self.open.len() < MAX_OPEN_NAMES && is_short(sourcetype) {
            let count = self.counts.entry(pool).or_default();
            if *count < MAX_NAMES_PER_DAY {
                *count += 1;
                self.open.insert(key, bytes);
            }
        }
    }

    /// Adds a row of a late report.
    pub(super) fn add_late(&mut self, day: Day, pool: PoolUid, slave: &str, sourcetype: &str, bytes: u64) {
        if let Some(closed) = self.closed.get_mut(&day) {
            closed.slaves.add_late(pool, slave, bytes);
            closed.sourcetypes.add_late(pool, sourcetype, bytes);
        }
    }

    /// Processes a record's events. `state` is the state after the record.
    pub(super) fn follow(&mut self, events: &[Event], state: &State) {
        let today = state.calendar.today;
        for event in events {
            match event {
                Event::RulesAdopted { .. } if state.rules.counts_usage_by_pool() => self.begin(state),
                Event::DayClosed(closed) if self.is_counted() => self.close(closed.day, state),
                Event::TimeSet { wrong: Some(_), .. } if self.is_counted() => {
                    // The time was set back, so some days were closed under wrong dates. Start again instead of moving
                    // them.
                    *self = PoolUsage { since: Some(today), ..PoolUsage::default() };
                }
                _other => {}
            }
        }
    }

    /// Begins counting, unless that has happened under earlier rules.
    fn begin(&mut self, state: &State) {
        // If today already has usage, tomorrow is the first day that is counted in full.
        let today = state.calendar.today;
        self.since.get_or_insert(if state.usage.today.bytes > 0 { Day(today.0 + 1) } else { today });

        // A new cluster accepts reports for the days before it existed, and correcting those needs their slaves.
        if state.rules.corrects_slaves() {
            for (day, ..) in state.calendar.late_days().filter(|(day, ..)| !state.usage.days.contains_key(day)) {
                self.closed.insert(day, ClosedDay::empty(state));
            }
        }
    }

    /// Stores the largest names of the day that has ended, and drops the oldest days.
    fn close(&mut self, day: Day, state: &State) {
        let room = room(state);
        let open = std::mem::take(&mut self.open);
        self.counts.clear();
        let sourcetypes = TopNames::select(open.iter().map(|((pool, name), bytes)| (*pool, name, *bytes)), room);

        let slaves = TopNames::of_slaves(state, day).unwrap_or_default();
        self.closed.insert(day, ClosedDay { sourcetypes, slaves });

        // If the cluster was down for whole days, those are never closed. They get empty entries for their late
        // reports.
        for (skipped, ..) in state.calendar.late_days().filter(|(late, ..)| *late > day) {
            self.closed.insert(skipped, ClosedDay::empty(state));
        }

        while self.closed.len() > MAX_CLOSED_DAYS
            && let Some(&(oldest, _)) = self.closed.get_min()
        {
            self.closed.remove(&oldest);
            self.since = self.since.max(Some(Day(oldest.0 + 1)));
        }
    }

    /// Returns a pool's known sourcetypes on a closed day, or on the current day if `closed` is `None`.
    pub(super) fn sourcetypes(&self, closed: Option<Day>, pool: PoolUid) -> impl Iterator<Item = (&Name, u64)> {
        let bytes = match closed {
            Some(day) => self.closed.get(&day).map(|closed| &closed.sourcetypes.bytes),
            None => Some(&self.open),
        };
        bytes.into_iter().flat_map(move |bytes| names_in_pool(bytes, pool))
    }

    /// Returns the slaves that a closed day shows of a pool.
    pub(super) fn largest_slaves(&self, day: Day, pool: PoolUid) -> impl Iterator<Item = (&Name, u64)> {
        let all = self.slaves(day, pool).map(|(name, bytes)| (Reverse(bytes), name));
        smallest(all, MAX_NAMES_PER_POOL).into_iter().map(|(Reverse(bytes), name)| (name, bytes))
    }

    /// Returns a pool's known slaves on a closed day.
    pub(super) fn slaves(&self, day: Day, pool: PoolUid) -> impl Iterator<Item = (&Name, u64)> {
        self.closed.get(&day).into_iter().flat_map(move |closed| names_in_pool(&closed.slaves.bytes, pool))
    }
}
