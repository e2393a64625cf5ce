//! A day's usage by pool, stack, slave or dimension, and comparisons between days.
//!
//! The figures come from two places. Days within the retention period are *retained* with all their details. Older days
//! are *archived*, and can only be grouped by pool, stack or index. Pools and stacks include adjustments, late usage
//! and corrections. Slaves include those changes whose slave is known.
//!
//! In each dimension, only a limited number of names is kept for a day, and the rest share one row, [`OTHER`]. A pool's
//! `uid` is a number that is never reused, so one pool name has several if the pool was deleted and created again.
//!
//! Callers first get a day's [`Breakdown::totals`], and then pass them to [`Breakdown::rows`].

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::slave_usage::COMBINED;
use super::{Dimension, OTHER, UsageHistory, totals_on};
use crate::domain::accounting::adjustment::{self, Target};
use crate::domain::accounting::volume::Volume;
use crate::domain::accounting::withdrawal::Meter;
use crate::domain::accounting::{correction, figure, late_usage};
use crate::domain::event::{DayTotals, DayUse};
use crate::domain::name::Name;
use crate::domain::pool::PoolUid;
use crate::domain::state::State;
use crate::domain::time::Day;
use crate::domain::usage::day::first_kept;
use crate::projection::pool;
use crate::projection::select::smallest;

/// A way to group usage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum By {
    Pool,
    Stack,
    Slave,
    /// A property of the reports' rows.
    Dimension(Dimension),
}

impl By {
    /// Returns the grouping with this name.
    #[must_use]
    pub fn parse(name: &str) -> Option<By> {
        let mut all = [By::Pool, By::Stack, By::Slave].into_iter().chain(Dimension::ALL.map(By::Dimension));
        all.find(|by| by.name() == name)
    }

    /// Returns true if this grouping is available within a pool.
    #[must_use]
    pub const fn is_in_pools(self) -> bool {
        matches!(self, By::Slave | By::Dimension(Dimension::Sourcetype))
    }

    /// Returns the name used in requests.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            By::Pool => "pool",
            By::Stack => "stack",
            By::Slave => "slave",
            By::Dimension(dimension) => dimension.name(),
        }
    }
}

/// The usage under one name. Rows sort by descending size.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Row<'a> {
    pub used_bytes: Reverse<u64>,
    pub name: Cow<'a, str>,
    /// The quota, for pools and stacks.
    pub quota_bytes: Option<u64>,
    /// The bytes without adjustments and corrections.
    pub reported_bytes: u64,
    /// True if the reported bytes exceed the quota, and no correction has withdrawn that.
    pub is_over: bool,
}

/// Usage, grouped in one way.
#[derive(Debug, Clone, Copy)]
pub struct Breakdown<'a> {
    pub state: &'a State,
    /// The history as of the same record.
    pub usage: &'a UsageHistory,
    /// The grouping.
    pub by: By,
    /// Restricts the breakdown to these pools, in ascending order. Requires [`By::is_in_pools`] or [`By::Pool`].
    pub pools: Option<&'a [PoolUid]>,
}

fn row_without_quota(name: &str, bytes: u64) -> Row<'_> {
    Row { used_bytes: Reverse(bytes), name: name.into(), quota_bytes: None, reported_bytes: bytes, is_over: false }
}

/// Replaces the bytes of `totals`, and keeps the quotas of its pools.
fn with_volume(mut totals: DayTotals, volume: Volume) -> DayTotals {
    totals.bytes = volume.bytes();
    totals.unpooled_bytes = volume.unpooled_bytes;
    totals.stacks.extend(volume.stacks);
    for used in volume.pools {
        totals.pools.entry(used.pool).or_default().used_bytes = used.bytes;
    }
    totals
}

impl<'a> Breakdown<'a> {
    /// Returns true if this grouping outlasts the retention period.
    const fn is_archived(self) -> bool {
        matches!(self.by, By::Pool | By::Stack | By::Dimension(Dimension::Index))
    }

    /// Returns true if the breakdown covers the usage of this pool.
    #[must_use]
    pub fn includes(self, pool: Option<PoolUid>) -> bool {
        self.pools.is_none_or(|pools| pool.is_some_and(|pool| pools.binary_search(&pool).is_ok()))
    }

    /// Returns true if this grouping includes those of a day's changes whose slave is known, but no others.
    fn has_changes_by_slave(self, day: Day) -> bool {
        self.by == By::Slave && day >= first_kept(self.state)
    }

    /// Returns the changes to a day's reported usage that this grouping includes.
    fn changes(self, day: Day) -> impl Iterator<Item = (Target, i64)> {
        let all = matches!(self.by, By::Pool | By::Stack).then(|| figure::changes(self.state, day, day));
        let by_slave = self.has_changes_by_slave(day).then(|| figure::changes_by_slave(self.state, day));
        all.into_iter().flatten().chain(by_slave.into_iter().flatten().map(|(_, target, bytes)| (target, bytes)))
    }

    /// Returns true if [`Breakdown::totals`] differs from what was reported for a day.
    #[must_use]
    pub fn is_adjusted(self, day: Day) -> bool {
        self.changes(day).next().is_some()
    }

    /// Returns true if a day has adjustments, late usage or corrections that this grouping leaves out.
    #[must_use]
    pub fn omits_adjustments(self, day: Day) -> bool {
        if matches!(self.by, By::Pool | By::Stack) {
            return false;
        }

        if self.has_changes_by_slave(day) {
            let adjusted = adjustment::between(self.state, day, day).map(|one| one.target.pool);
            return adjusted.chain(late_usage::pools_without_slaves(self.state, day)).any(|pool| self.includes(pool));
        }

        // A move changes only the figures within a pool.
        let mut effects = correction::effects(self.state, day, day).filter(|one| !one.is_move || self.pools.is_some());
        figure::pool_changes(self.state, day, day).any(|(target, _)| self.includes(target.pool))
            || effects.any(|effect| self.includes(effect.target.pool))
    }

    /// Returns all billed bytes of a day, if this grouping leaves out some of its changes.
    #[must_use]
    pub fn billed_bytes(self, day: Day) -> Option<u64> {
        let by_pool = Breakdown { by: By::Pool, ..self };
        self.omits_adjustments(day).then(|| by_pool.bytes(&by_pool.totals(day).unwrap_or_default()))
    }

    /// Returns the reported totals of a day, if they are kept for this grouping.
    #[must_use]
    pub fn reported_totals(self, day: Day) -> Option<DayTotals> {
        let retained = totals_on(self.state, day);
        if retained.is_some() || !self.is_archived() {
            return retained;
        }

        // The day is in the archive. Building a map of thousands of pools for each day of a year is slow, so the pools
        // that get no row are dropped after the total is taken. An adjusted day keeps them all, because `totals` adds
        // them up again.
        let mut volume = figure::reported(self.state, day)?;
        let bytes = volume.bytes();
        if !self.is_adjusted(day) {
            volume.pools.retain(|used| {
                self.by == By::Pool && self.pools.is_none_or(|pools| pools.binary_search(&used.pool).is_ok())
            });
        }
        Some(DayTotals { bytes, ..with_volume(DayTotals::default(), volume) })
    }

    /// Like [`Breakdown::reported_totals`], but with the changes that this grouping includes.
    #[must_use]
    pub fn totals(self, day: Day) -> Option<DayTotals> {
        let reported = self.reported_totals(day);
        if !self.is_adjusted(day) {
            return reported;
        }

        let reported = reported.unwrap_or_default();
        let volume = figure::with_changes(self.state, Volume::from(&reported), self.changes(day));
        Some(with_volume(reported, volume))
    }

    /// Returns all bytes of a day with these totals.
    #[must_use]
    pub fn bytes(self, totals: &DayTotals) -> u64 {
        let Some(pools) = self.pools else { return totals.bytes };
        pools.iter().filter_map(|uid| totals.pools.get(uid)).map(|used| used.used_bytes).fold(0, u64::saturating_add)
    }

    /// Returns the quota of the newest of the pools that had usage on a day, and whether any of them exceeded its quota.
    #[must_use]
    pub fn quota(self, day: Day) -> Option<(u64, bool)> {
        let totals = self.reported_totals(day)?;
        let mut used = self.pools?.iter().filter_map(|uid| Some((*uid, *totals.pools.get(uid)?)));
        let (_, newest) = used.clone().next_back()?;
        Some((newest.quota_bytes, used.any(|(uid, used)| self.is_over(day, Meter::Pool(uid), used))))
    }

    fn is_over(self, day: Day, meter: Meter, reported: DayUse) -> bool {
        reported.is_over() && !figure::is_excused(self.state, day, meter)
    }

    /// Returns the pools whose usage is split by slave or sourcetype.
    fn split_pools(self) -> Option<&'a [PoolUid]> {
        if self.by == By::Pool { None } else { self.pools }
    }

    /// Returns the rows for the given pools. Usage that cannot be attributed to a name goes into [`OTHER`].
    fn rows_in_pools(self, day: Day, totals: &DayTotals, pools: &[PoolUid]) -> impl Iterator<Item = Row<'a>> + use<'a> {
        let closed_day = (day != self.state.calendar.today).then_some(day);
        let mut names: Vec<(&Name, u64)> = Vec::new();
        for &uid in pools.iter().filter(|uid| totals.pools.contains_key(*uid)) {
            match (self.by, closed_day) {
                (By::Slave, None) => names.extend(pool::slaves_used_of(self.state, uid, None)),
                (By::Slave, Some(day)) => names.extend(self.usage.pools.largest_slaves(day, uid)),
                _ => names.extend(self.usage.pools.sourcetypes(closed_day, uid)),
            }
        }

        // A name can occur in several pools, but gets only one row.
        if pools.len() > 1 {
            let mut sums: BTreeMap<&Name, u64> = BTreeMap::new();
            for (name, bytes) in names.drain(..) {
                *sums.entry(name).or_default() += bytes;
            }
            names.extend(sums);
        }

        names.retain(|(name, _)| *name != OTHER);
        let rest = names.iter().fold(self.bytes(totals), |rest, (_, bytes)| rest.saturating_sub(*bytes));
        let rows = names
            .into_iter()
            .map(|(name, bytes)| row_without_quota(name, bytes))
            .chain([row_without_quota(OTHER, rest)]);
        rows.filter(|row| row.used_bytes.0 > 0)
    }

    /// Returns the unsorted rows of a day, given its totals.
    pub fn rows(self, day: Day, totals: &'a DayTotals) -> Box<dyn Iterator<Item = Row<'a>> + 'a> {
        let reported = self.is_adjusted(day).then(|| self.reported_totals(day).unwrap_or_default());
        match (self.by, reported) {
            (By::Pool | By::Stack, reported) => self.rows_with_quotas(day, totals, reported),
            (By::Slave, Some(reported)) => Box::new(self.corrected_slaves(day, &reported)),
            (By::Slave | By::Dimension(_), _) => self.reported_rows(day, totals),
        }
    }

    /// Returns the rows of pools or stacks. `reported` has the reported totals if they differ from `totals`.
    fn rows_with_quotas(
        self,
        day: Day,
        totals: &'a DayTotals,
        reported: Option<DayTotals>,
    ) -> Box<dyn Iterator<Item = Row<'a>> + 'a> {
        // The archive has the quotas of stacks, but not those of pools.
        let has_quotas =
            self.by == By::Stack || day == self.state.calendar.today || self.state.usage.days.contains_key(&day);
        let row = move |name, meter: Meter, used: &DayUse| {
            let reported = reported.as_ref().map_or(*used, |totals| meter.usage_in(totals).unwrap_or_default());
            // A day's quota is stored only for pools and stacks that reported usage.
            let has_quota = has_quotas && (reported.used_bytes > 0 || used.used_bytes == 0);
            Row {
                used_bytes: Reverse(used.used_bytes),
                name,
                quota_bytes: has_quota.then_some(used.quota_bytes),
                reported_bytes: reported.used_bytes,
                is_over: has_quota && self.is_over(day, meter, reported),
            }
        };
        if self.by == By::Stack {
            let stacks = totals.stacks.iter();
            return Box::new(stacks.map(move |(id, used)| row(id.as_str().into(), Meter::Stack(id.clone()), used)));
        }

        // The totals and the histories are both ordered by uid, so one pass over each finds all names.
        let mut histories = self.state.pools.histories.iter().peekable();
        Box::new(totals.pools.iter().filter(move |(uid, _)| self.includes(Some(**uid))).map(move |(uid, used)| {
            while histories.next_if(|(other_uid, _)| *other_uid < uid).is_some() {}
            let name = histories.next_if(|(other_uid, _)| *other_uid == uid).map(|(_, pool)| pool.name.as_str());
            row(name.map_or_else(|| format!("#{uid}").into(), Cow::from), Meter::Pool(*uid), used)
        }))
    }

    /// Returns the rows of slaves or of a dimension, as reported. If a past day had too many slaves to store them
    /// individually, grouping by slave yields a single `OTHER` row.
    fn reported_rows(self, day: Day, totals: &DayTotals) -> Box<dyn Iterator<Item = Row<'a>> + 'a> {
        if let Some(pools) = self.split_pools() {
            return Box::new(self.rows_in_pools(day, totals, pools));
        }
        if let By::Dimension(dimension) = self.by {
            let names = self.usage.names(day, dimension).into_iter().flatten();
            return Box::new(names.map(move |(name, bytes)| row_without_quota(name, *bytes)));
        }
        if day == self.state.calendar.today {
            let all = self.state.slaves.values().map(move |slave| row_without_quota(&slave.id, slave.used.on(day)));
            return Box::new(all.filter(|row| row.used_bytes.0 > 0));
        }

        match self.usage.slaves.on(day) {
            Some(slaves) => Box::new(
                slaves
                    .iter()
                    .map(move |(id, bytes)| row_without_quota(if id == COMBINED { OTHER } else { id }, *bytes)),
            ),
            None => Box::new((totals.bytes > 0).then(|| row_without_quota(OTHER, totals.bytes)).into_iter()),
        }
    }

    /// Returns the rows of slaves on a day that has corrections or late usage.
    fn corrected_slaves(self, day: Day, reported: &DayTotals) -> impl Iterator<Item = Row<'a>> + use<'a> {
        // Each corrected slave has its reported bytes and their change, within the breakdown's pools.
        let mut corrected: BTreeMap<&'a str, (u64, i64)> = BTreeMap::new();
        for one in correction::between(self.state, day, day).filter(|one| self.includes(one.usage.pool)) {
            let (bytes, _) = corrected.entry(&one.usage.slave).or_default();
            *bytes = bytes.saturating_add(one.reported.saturating_sub(late_usage::of_slave(self.state, &one.usage)));
        }
        for (slave, _, bytes) in figure::changes_by_slave(self.state, day).filter(|(_, to, _)| self.includes(to.pool)) {
            let (_, change) = corrected.entry(slave).or_default();
            *change = change.saturating_add(bytes);
        }

        let mut rows: BTreeMap<Cow<'a, str>, Row<'a>> =
            self.reported_rows(day, reported).map(|row| (row.name.clone(), row)).collect();
        let mut unlisted: u64 = 0;
        for (slave, (bytes, change)) in corrected {
            let row = rows.entry(slave.into()).or_insert_with(|| row_without_quota(slave, 0));
            // A slave that is too small to be listed has its bytes among the others.
            unlisted = unlisted.saturating_add(bytes.saturating_sub(row.reported_bytes));
            row.reported_bytes = row.reported_bytes.max(bytes);
            row.used_bytes.0 = row.reported_bytes.saturating_add_signed(change);
        }
        if let Some(others) = rows.get_mut(OTHER) {
            *others = row_without_quota(OTHER, others.reported_bytes.saturating_sub(unlisted));
        }
        rows.into_values().filter(|row| row.used_bytes.0 > 0 || row.reported_bytes > 0)
    }

    /// Returns the first day from which all days are kept in this grouping.
    #[must_use]
    pub fn kept_from(self) -> Day {
        if self.split_pools().is_some() {
            // If counting by pool has not begun, no day is kept, which is expressed as "from tomorrow".
            return self.usage.pools.since().unwrap_or(Day(self.state.calendar.today.0 + 1));
        }

        let has_rows = |day: Day| match self.by {
            By::Pool | By::Stack => true,
            By::Slave => self.usage.slaves.on(day).is_some(),
            By::Dimension(dimension) => self.usage.names(day, dimension).is_some(),
        };

        // Look for the latest day that had usage but has no rows, first among the retained days.
        let days = &self.state.usage.days;
        let last_gap = days.iter().rev().find(|(day, totals)| totals.bytes > 0 && !has_rows(**day));
        if let Some((day, _)) = last_gap {
            return Day(day.0 + 1);
        }

        let first_retained = days.keys().next().copied().unwrap_or(self.state.calendar.today);
        if !self.is_archived() {
            return first_retained;
        }

        // The retained days are complete, so continue with the archive.
        let first = adjustment::first_day(self.state).min(first_retained);
        let was_used = |day: Day| self.state.accounting.volume.on(day).any(|volume| volume.bytes() > 0);
        let last_gap = (first.0..first_retained.0).rfind(|day| !has_rows(Day(*day)) && was_used(Day(*day)));
        last_gap.map_or(first, |day| Day(day + 1))
    }

    /// Returns true if a row [`OTHER`] may stand for names that are not kept.
    pub(super) fn has_other(self) -> bool {
        self.split_pools().is_some()
            || matches!(self.by, By::Dimension(_))
            || (matches!(self.by, By::Slave) && self.usage.slaves.has_combined())
    }

    /// Returns the names whose usage differs most between two retained days, with their bytes on each day. A name is
    /// omitted if it may be part of [`OTHER`] on either day.
    #[must_use]
    pub fn largest_changes(self, days: [Day; 2], limit: usize) -> Vec<(String, [u64; 2])> {
        let totals = days.map(|day| self.totals(day).unwrap_or_default());
        let mut names: BTreeMap<Cow<'_, str>, [u64; 2]> = BTreeMap::new();
        for (nth, (day, totals)) in days.into_iter().zip(&totals).enumerate() {
            for row in self.rows(day, totals) {
                let sum = &mut names.entry(row.name).or_default()[nth];
                *sum = sum.saturating_add(row.used_bytes.0);
            }
        }

        // If a day has a row for other names, a name without bytes on that day may be hidden in it.
        let other = if self.has_other() { names.get(OTHER).copied().unwrap_or_default() } else { [0; 2] };
        let is_known = |bytes: &[u64; 2]| bytes.iter().zip(other).all(|(bytes, other)| *bytes > 0 || other == 0);
        let changed = names.into_iter().filter(|(_, bytes)| bytes[0] != bytes[1] && is_known(bytes));

        let by_difference = changed.map(|(name, bytes)| (Reverse(bytes[0].abs_diff(bytes[1])), name, bytes));
        let largest = smallest(by_difference, limit);
        largest.into_iter().map(|(_, name, bytes)| (name.into_owned(), bytes)).collect()
    }
}
