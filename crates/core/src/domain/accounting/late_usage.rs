//! Stores late usage (since rules version 10).
//!
//! It is summed by day, pool and index, and within the retention period also by slave. The memory for each entry is
//! charged to the account that sent it. A report's *fingerprint* is a hash of its slave, time and rows.
//!
//! Like an [adjustment](super::adjustment), late usage is stored beside the reported totals, but it accumulates. A
//! refused report is kept until it is counted or an operator settles it, so that the day does not look
//! complete.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::acceptance::{self, Cause};
use super::adjustment::Target;
use super::correction::SlaveDay;
use super::settlement::Days;
use super::volume;
use crate::domain::name::{Map, Name, SlaveId};
use crate::domain::pool::PoolUid;
use crate::domain::slave::{ReportRefusal, ReportStatus};
use crate::domain::state::State;
use crate::domain::time::{Day, Moment, WrongDays};
use crate::domain::usage::backlog::LateUsageReported;
use crate::domain::usage::day::first_kept;

/// Maximum size of an account's entries, which is enough for about 200,000 combinations of day, pool and index. Further
/// usage is still counted, but for [`OTHER_INDEX`].
pub const MAX_STORED_BYTES: usize = 16 << 20;
/// The size of an account's entries from which further refusals share one placeholder entry for each day. This leaves
/// room for counted usage.
const MAX_STORED_BYTES_FOR_REFUSALS: usize = MAX_STORED_BYTES / 2;
/// Maximum number of sums by slave, such as a month of 10,000 slaves. Further usage is only known by pool.
const MAX_SLAVE_DAYS: usize = 350_000;
/// The size that an entry is charged in addition to its names.
const ENTRY_BYTES: usize = 64;
/// The index that stands for those which were not stored individually.
pub const OTHER_INDEX: &str = "(other)";
/// The fingerprint of the entry that stands for a day's refusals that were not stored individually. No report has it.
const OTHER_REFUSALS: u64 = 0;

/// The late usage of a pool and an index on one day.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CountedUsage {
    /// The target always has an index, which is empty for rows that named none.
    pub target: Target,
    pub bytes: i64,
    /// The time of the latest addition.
    pub at: Moment,
    /// The account that created the entry, and is charged for it.
    account: Name,
}

impl CountedUsage {
    fn size(&self) -> usize {
        ENTRY_BYTES + self.target.index.as_deref().map_or(0, str::len)
    }
}

/// A report for a final day that was refused.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RefusedUsage {
    pub day: Day,
    /// The pool in which the report would have been counted.
    pub pool: Option<PoolUid>,
    pub slave: SlaveId,
    pub reason: ReportRefusal,
    /// The size of the report, or 0 if this entry marks refusals that were not stored individually.
    pub bytes: u64,
    /// The time of the first refusal.
    pub at: Moment,
    fingerprint: u64,
    epoch: Name,
    sequence: Option<u64>,
    account: Name,
}

impl RefusedUsage {
    /// Returns true if an acceptance of this report's slave and day with this cause covers it.
    #[must_use]
    pub fn has_cause(&self, cause: &Cause) -> bool {
        matches!(cause, Cause::Refusals(until) if self.at <= *until)
    }

    fn size(&self) -> usize {
        ENTRY_BYTES + self.slave.len() + self.epoch.len()
    }
}

/// A part of [`LateUsage`] in a checkpoint. New variants go at the end.
#[derive(Debug, Serialize, Deserialize)]
pub(in crate::domain) enum Entry {
    Counted(CountedUsage),
    Refused(RefusedUsage),
    OfSlave(SlaveDay, u64),
}

/// The late usage of the days that are kept.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(in crate::domain) struct LateUsage {
    counted: Map<Target, CountedUsage>,
    /// The part of `counted` whose slave is known. It is empty before rules version 17.
    by_slave: Map<SlaveDay, u64>,
    /// Refusals by day and fingerprint, so that a repeated report has only one entry.
    refused: Map<(Day, u64), RefusedUsage>,
    /// The size of each account's entries.
    stored_bytes: Map<Name, usize>,
}

impl LateUsage {
    pub(in crate::domain) fn entries(&self) -> impl Iterator<Item = Entry> {
        // The ignored field is rebuilt.
        let LateUsage { counted, by_slave, refused, stored_bytes: _ } = self;
        let by_slave = by_slave.iter().map(|(usage, bytes)| Entry::OfSlave(usage.clone(), *bytes));
        counted
            .values()
            .cloned()
            .map(Entry::Counted)
            .chain(refused.values().cloned().map(Entry::Refused))
            .chain(by_slave)
    }

    pub(in crate::domain) fn load(&mut self, entry: Entry) {
        match entry {
            Entry::Counted(counted) => self.add(counted),
            Entry::Refused(refused) => self.add_refusal(refused),
            Entry::OfSlave(usage, bytes) => self.add_to_slave(usage, bytes),
        }
    }

    /// Corrects the dates of entries for days that were closed under a wrong clock.
    pub(super) fn redate(&mut self, wrong: WrongDays) {
        let old = std::mem::take(self);
        for (_, mut counted) in old.counted {
            counted.target.day = wrong.right_date(counted.target.day);
            self.add(counted);
        }
        for (usage, bytes) in old.by_slave {
            self.add_to_slave(SlaveDay { day: wrong.right_date(usage.day), ..usage }, bytes);
        }
        for (_, mut refused) in old.refused {
            refused.day = wrong.right_date(refused.day);
            self.add_refusal(refused);
        }
    }

    fn stored_by(&self, account: &Name) -> usize {
        self.stored_bytes.get(account).copied().unwrap_or(0)
    }

    fn add(&mut self, counted: CountedUsage) {
        if let Some(existing) = self.counted.get_mut(&counted.target) {
            existing.bytes = existing.bytes.saturating_add(counted.bytes);
            existing.at = counted.at;
            return;
        }

        *self.stored_bytes.entry(counted.account.clone()).or_default() += counted.size();
        self.counted.insert(counted.target.clone(), counted);
    }

    fn add_to_slave(&mut self, usage: SlaveDay, bytes: u64) {
        if bytes > 0 && (self.by_slave.len() < MAX_SLAVE_DAYS || self.by_slave.contains_key(&usage)) {
            let sum = self.by_slave.entry(usage).or_default();
            *sum = sum.saturating_add(bytes);
        }
    }

    fn add_refusal(&mut self, refused: RefusedUsage) {
        let key = (refused.day, refused.fingerprint);
        if self.refused.contains_key(&key) {
            return;
        }

        *self.stored_bytes.entry(refused.account.clone()).or_default() += refused.size();
        self.refused.insert(key, refused);
    }

    fn remove_refusal(&mut self, key: (Day, u64)) {
        if let Some(refused) = self.refused.remove(&key) {
            self.refund(&refused.account, refused.size());
        }
    }

    fn refund(&mut self, account: &Name, size: usize) {
        let left = self.stored_by(account).saturating_sub(size);
        if left == 0 {
            self.stored_bytes.remove(account);
        } else {
            self.stored_bytes.insert(account.clone(), left);
        }
    }

    fn count(&mut self, event: &LateUsageReported, at: Moment) {
        let report = &event.report;

        // If this is a retry of a refused report, drop the refusal. A retry has the same sequence number, or was
        // renumbered in a new epoch. Another number in the same epoch is a different report that happens to have the
        // same content.
        let key = (event.day, event.fingerprint);
        if self.refused.get(&key).is_some_and(|old| old.epoch != report.epoch || old.sequence == report.sequence) {
            self.remove_refusal(key);
        }

        for row in report.rows.iter().filter(|row| row.bytes > 0) {
            let mut target = Target { day: event.day, pool: report.pool, index: Some(row.index.clone()) };
            if self.stored_by(&event.account) >= MAX_STORED_BYTES && !self.counted.contains_key(&target) {
                target.index = Some(OTHER_INDEX.into());
            }
            let bytes = i64::try_from(row.bytes).unwrap_or(i64::MAX);
            self.add(CountedUsage { target, bytes, at, account: event.account.clone() });
        }
    }

    fn refuse(&mut self, event: &LateUsageReported, reason: &ReportRefusal, at: Moment) {
        if event.bytes == 0 || self.refused.contains_key(&(event.day, event.fingerprint)) {
            return;
        }

        let has_room = self.stored_by(&event.account) < MAX_STORED_BYTES_FOR_REFUSALS;
        self.add_refusal(RefusedUsage {
            day: event.day,
            pool: event.pool,
            slave: event.report.slave.clone(),
            reason: reason.clone(),
            bytes: if has_room { event.bytes } else { 0 },
            at,
            fingerprint: if has_room { event.fingerprint } else { OTHER_REFUSALS },
            epoch: event.report.epoch.clone(),
            sequence: event.report.sequence,
            account: event.account.clone(),
        });
    }
}

/// Returns the late usage of a range of days, in order.
pub fn counted(state: &State, from: Day, to: Day) -> impl Iterator<Item = &CountedUsage> {
    let later = state.accounting.late_usage.counted.range(Target { day: from, pool: None, index: None }..);
    later.map(|(_, counted)| counted).take_while(move |counted| counted.target.day <= to)
}

/// Returns the sum of a pool's late usage on a day.
#[must_use]
pub fn of_pool(state: &State, day: Day, pool: Option<PoolUid>) -> u64 {
    let later = state.accounting.late_usage.counted.range(Target { day, pool, index: None }..);
    let of_pool = later.take_while(|(target, _)| target.day == day && target.pool == pool);
    of_pool.map(|(_, counted)| counted.bytes.unsigned_abs()).fold(0, u64::saturating_add)
}

/// Returns the late usage of a day whose slave is known.
pub fn of_slaves(state: &State, day: Day) -> impl Iterator<Item = (&SlaveDay, u64)> {
    let later = state.accounting.late_usage.by_slave.range(SlaveDay { day, slave: SlaveId::default(), pool: None }..);
    later.take_while(move |(usage, _)| usage.day == day).map(|(usage, bytes)| (usage, *bytes))
}

/// Returns a slave's known late usage.
#[must_use]
pub fn of_slave(state: &State, usage: &SlaveDay) -> u64 {
    state.accounting.late_usage.by_slave.get(usage).copied().unwrap_or(0)
}

/// Returns the pools that have late usage of unknown slaves on a day.
#[must_use]
pub fn pools_without_slaves(state: &State, day: Day) -> BTreeSet<Option<PoolUid>> {
    let mut rests: BTreeMap<Option<PoolUid>, i128> = BTreeMap::new();
    for late in counted(state, day, day) {
        *rests.entry(late.target.pool).or_default() += i128::from(late.bytes);
    }
    for (usage, bytes) in of_slaves(state, day) {
        *rests.entry(usage.pool).or_default() -= i128::from(bytes);
    }
    rests.into_iter().filter(|(_, rest)| *rest > 0).map(|(pool, _)| pool).collect()
}

/// Returns the refused reports of a range of days that nobody has accepted, in the order of the days.
pub fn refused(state: &State, from: Day, to: Day) -> impl Iterator<Item = &RefusedUsage> {
    all_refused(state, from, to)
        .filter(|one| !acceptance::covers(state, &one.slave, one.day, |cause| one.has_cause(cause)))
}

/// Like [`refused`], including the accepted ones.
pub fn all_refused(state: &State, from: Day, to: Day) -> impl Iterator<Item = &RefusedUsage> {
    let later = state.accounting.late_usage.refused.range((from, 0_u64)..);
    later.map(|(_, refused)| refused).take_while(move |refused| refused.day <= to)
}

pub(in crate::domain) fn reported(state: &mut State, event: &LateUsageReported) {
    let now = state.now;
    match &event.report.status {
        ReportStatus::Late(_) => {
            let usage = SlaveDay { day: event.day, slave: event.report.slave.clone(), pool: event.report.pool };
            state.accounting.late_usage.count(event, now);
            super::earlier_day_reported(state, usage.day, &usage.slave, usage.pool, event.report.bytes);
            if state.rules.keeps_late_usage_by_slave() && usage.day >= first_kept(state) {
                state.accounting.late_usage.add_to_slave(usage, event.report.bytes);
            }
        }
        // A refusal marks its day as incomplete, which is pointless for a day whose totals are no longer stored.
        ReportStatus::Refused(reason) if event.day >= volume::first_day(state) => {
            state.accounting.late_usage.refuse(event, reason, now);
        }
        ReportStatus::Refused(_) | ReportStatus::Accepted | ReportStatus::Duplicate => {}
    }
}

/// Drops some refusals, which an operator has settled. Otherwise, one refused report would leave its day incomplete
/// forever.
pub(super) fn settle(state: &mut State, days: Days, is_settled: impl Fn(&RefusedUsage) -> bool) {
    let settled = all_refused(state, days.from, days.to).filter(|refused| is_settled(refused));
    let keys: Vec<(Day, u64)> = settled.map(|refused| (refused.day, refused.fingerprint)).collect();
    for key in keys {
        state.accounting.late_usage.remove_refusal(key);
    }
}

/// Drops the entries of days that have left the archive.
pub(in crate::domain) fn forget_old(state: &mut State) {
    let first = volume::first_day(state);
    let first_by_slave = first_kept(state).max(first);
    let late = &mut state.accounting.late_usage;
    while late.by_slave.get_min().is_some_and(|(usage, _)| usage.day < first_by_slave) {
        late.by_slave = late.by_slave.without_min().1;
    }
    while let Some((target, counted)) = late.counted.get_min().filter(|(target, _)| target.day < first).cloned() {
        late.counted.remove(&target);
        late.refund(&counted.account, counted.size());
    }
    while let Some(key) = late.refused.get_min().map(|(key, _)| *key).filter(|(day, _)| *day < first) {
        late.remove_refusal(key);
    }
}
