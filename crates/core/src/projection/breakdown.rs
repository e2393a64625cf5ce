//! A day's usage by pool, stack, slave or dimension, and how it differs from another day's.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::select::smallest;
use super::usage::{Dimension, OTHER, UsageHistory, totals_on};
use crate::domain::event::{DayTotals, DayUse};
use crate::domain::state::State;
use crate::domain::time::Day;

/// What usage is grouped by.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum By {
    /// Pools.
    Pool,
    /// Stacks.
    Stack,
    /// Slaves.
    Slave,
    /// A property of the reports' rows.
    Dimension(Dimension),
}

impl By {
    /// The one with this name.
    #[must_use]
    pub fn parse(name: &str) -> Option<By> {
        let mut all = [By::Pool, By::Stack, By::Slave].into_iter().chain(Dimension::ALL.map(By::Dimension));
        all.find(|by| by.name() == name)
    }

    /// Its name in requests.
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

/// What was used under one name. The largest comes first in their order.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Row<'a> {
    /// Bytes.
    pub used_bytes: Reverse<u64>,
    pub name: Cow<'a, str>,
    /// What was allowed; for pools and stacks.
    pub quota_bytes: Option<u64>,
}

/// Usage, grouped in one way.
#[derive(Debug, Clone, Copy)]
pub struct Breakdown<'a> {
    pub state: &'a State,
    /// The history as of the same record.
    pub usage: &'a UsageHistory,
    /// The grouping.
    pub by: By,
}

impl<'a> Breakdown<'a> {
    /// The rows of a day with these totals, in no order. A closed day with too many slaves has one row for all.
    #[must_use]
    pub fn rows(self, day: Day, totals: &'a DayTotals) -> Box<dyn Iterator<Item = Row<'a>> + 'a> {
        let bare = |name: &'a str, bytes| Row { used_bytes: Reverse(bytes), name: name.into(), quota_bytes: None };
        let with_quota = |name, used: &DayUse| Row {
            used_bytes: Reverse(used.used_bytes),
            name,
            quota_bytes: Some(used.quota_bytes),
        };
        match self.by {
            By::Pool => {
                // both are ordered by number
                let mut known = self.state.pools.histories.iter().peekable();
                Box::new(totals.pools.iter().map(move |(uid, used)| {
                    while known.next_if(|(number, _)| *number < uid).is_some() {}
                    let name = known.next_if(|(number, _)| *number == uid).map(|(_, pool)| pool.name.as_str());
                    with_quota(name.map_or_else(|| format!("#{uid}").into(), Cow::from), used)
                }))
            }
            By::Stack => Box::new(totals.stacks.iter().map(move |(id, used)| with_quota(id.as_str().into(), used))),
            By::Slave if day == self.state.calendar.today => {
                let all = self.state.slaves.values().map(move |slave| bare(&slave.id, slave.used.on(day)));
                Box::new(all.filter(|row| row.used_bytes.0 > 0))
            }
            By::Slave => match self.usage.slaves.on(day) {
                Some(slaves) => Box::new(slaves.iter().map(move |(id, bytes)| bare(id, *bytes))),
                None => Box::new((totals.bytes > 0).then(|| bare(OTHER, totals.bytes)).into_iter()),
            },
            By::Dimension(dimension) => {
                let names = self.usage.names(day, dimension).into_iter().flatten();
                Box::new(names.map(move |(name, bytes)| bare(name, *bytes)))
            }
        }
    }

    /// The day from which on all days are kept in this grouping: one of them without rows had no usage.
    #[must_use]
    pub fn kept_from(self) -> Day {
        let has_rows = |day: Day| match self.by {
            By::Pool | By::Stack => true,
            By::Slave => self.usage.slaves.on(day).is_some(),
            By::Dimension(dimension) => self.usage.names(day, dimension).is_some(),
        };
        let days = &self.state.usage.days;
        let lost = days.iter().rev().find(|(day, totals)| totals.bytes > 0 && !has_rows(**day));
        let first = lost.map(|(day, _)| Day(day.0 + 1)).or_else(|| days.keys().next().copied());
        first.unwrap_or(self.state.calendar.today)
    }

    /// The names whose usage differs most between two kept days, each with its bytes on both. A name is left out if one
    /// of the days may have it among [`OTHER`].
    #[must_use]
    pub fn largest_changes(self, days: [Day; 2], most: usize) -> Vec<(String, [u64; 2])> {
        let totals = days.map(|day| totals_on(self.state, day).unwrap_or_default());
        let mut names: BTreeMap<Cow<'_, str>, [u64; 2]> = BTreeMap::new();
        for (nth, (day, totals)) in days.into_iter().zip(&totals).enumerate() {
            for row in self.rows(day, totals) {
                let sum = &mut names.entry(row.name).or_default()[nth];
                *sum = sum.saturating_add(row.used_bytes.0);
            }
        }
        let other = names.get(OTHER).copied().filter(|_| matches!(self.by, By::Dimension(_))).unwrap_or_default();
        let is_known = |bytes: &[u64; 2]| bytes.iter().zip(other).all(|(bytes, other)| *bytes > 0 || other == 0);
        let changed = names.into_iter().filter(|(_, bytes)| bytes[0] != bytes[1] && is_known(bytes));
        let largest = smallest(changed.map(|(name, bytes)| (Reverse(bytes[0].abs_diff(bytes[1])), name, bytes)), most);
        largest.into_iter().map(|(_, name, bytes)| (name.into_owned(), bytes)).collect()
    }
}
