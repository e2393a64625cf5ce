//! Which days would have been over quota.

use std::collections::{BTreeMap, BTreeSet};

use crate::domain::event::{DayTotals, DayUse};
use crate::domain::name::Name;
use crate::domain::pool::{self, Pool};
use crate::domain::state::State;
use crate::domain::time::Day;
use crate::domain::usage::placement::{pool_for_all, pool_of};
use crate::projection::slave_usage::SlaveDays;
use crate::projection::usage::totals_on;

/// What has a quota.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Meter {
    /// A stack.
    Stack(Name),
    /// A pool.
    Pool(Name),
}

/// A day that was over quota, or would have been.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OverDay {
    /// The day.
    pub day: Day,
    /// Use and quota after the change.
    pub used: DayUse,
    /// Whether it really was over, with the quota and the slaves of then.
    pub was_over: bool,
}

/// The past days under a change.
#[derive(Debug, Default)]
pub struct Replayed {
    /// The pools and stacks whose quota or use it changes, with their days in order.
    pub meters: BTreeMap<Meter, Vec<OverDay>>,
    /// How many more bytes would have been in no pool.
    pub unpooled_bytes: u64,
    /// Days whose bytes are not known by slave. These stay in the pool that they were counted in, if it remains.
    pub days_without_slaves: u32,
}

/// Replays the days from `from` to the open one.
#[must_use]
pub fn replay(before: &State, after: &State, slaves: &SlaveDays, from: Day) -> Replayed {
    let (old_quotas, quotas) = (quotas_of(before), quotas_of(after));
    let mut changed: BTreeSet<Meter> = differing(&old_quotas, &quotas).collect();
    let (mut replayed, mut days) = (Replayed::default(), BTreeMap::<Meter, Vec<OverDay>>::new());
    for day in (from.0..=before.calendar.today.0).map(Day) {
        let Some(totals) = totals_on(before, day) else { continue };
        let slaves = by_slave(before, slaves, day);
        let is_whole = slaves.iter().map(|(_, bytes)| u128::from(*bytes)).sum::<u128>() == u128::from(totals.bytes);
        replayed.days_without_slaves += u32::from(!is_whole);
        let [old, new] = [before, after].map(|state| Sums::of(state, &totals, is_whole.then_some(&slaves)));
        changed.extend(differing(&old.bytes, &new.bytes));
        replayed.unpooled_bytes = replayed.unpooled_bytes.saturating_add(new.unpooled.saturating_sub(old.unpooled));
        for (meter, quota_bytes) in &quotas {
            let really = match meter {
                Meter::Stack(stack) => totals.stacks.get(stack),
                Meter::Pool(pool) => after.pools.by_name.get(pool).and_then(|pool| totals.pools.get(&pool.uid)),
            };
            let used = DayUse { used_bytes: new.bytes.get(meter).copied().unwrap_or(0), quota_bytes: *quota_bytes };
            let was_over = really.is_some_and(|used| used.is_over());
            if was_over || used.is_over() {
                days.entry(meter.clone()).or_default().push(OverDay { day, used, was_over });
            }
        }
    }
    for meter in changed.into_iter().filter(|meter| quotas.contains_key(meter)) {
        let over = days.remove(&meter).unwrap_or_default();
        replayed.meters.insert(meter, over);
    }
    replayed
}

/// The first of a pool's days on which its warnings would have been enough for a violation.
#[must_use]
pub fn violation(state: &State, pool: &str, days: &[OverDay]) -> Option<Day> {
    let stack = state.licensing.stacks.get(&state.pools.by_name.get(pool)?.stack)?;
    let warned = days.iter().filter(|over| over.used.is_over() && Some(over.day) > stack.reset);
    let warned: Vec<Day> = warned.map(|over| over.day).collect();
    let more = (stack.max_violations as usize).checked_sub(1)?;
    let mut runs = warned.iter().zip(warned.iter().skip(more));
    runs.find(|(first, last)| last.0 - first.0 < stack.window_days).map(|(_, last)| *last)
}

fn quotas_of(state: &State) -> BTreeMap<Meter, u64> {
    let sized = pool::sized_sums(state);
    let stacks = state.licensing.stacks.values().map(|stack| (Meter::Stack(stack.id.clone()), stack.quota_bytes));
    let quota = |pool: &Pool| (Meter::Pool(pool.name.clone()), pool::effective_quota(state, pool, &sized));
    stacks.chain(state.pools.by_name.values().map(quota)).collect()
}

fn differing<'a>(one: &'a BTreeMap<Meter, u64>, other: &'a BTreeMap<Meter, u64>) -> impl Iterator<Item = Meter> {
    one.keys().chain(other.keys()).filter(|meter| one.get(meter) != other.get(meter)).cloned()
}

fn by_slave<'a>(state: &'a State, closed: &'a SlaveDays, day: Day) -> Vec<(&'a Name, u64)> {
    if day == state.calendar.today {
        let all = state.slaves.values().map(|slave| (&slave.id, slave.used.on(day)));
        return all.filter(|(_, bytes)| *bytes > 0).collect();
    }
    closed.on(day).into_iter().flatten().map(|(slave, bytes)| (slave, *bytes)).collect()
}

/// A day's bytes as the pools of some state would have counted them.
#[derive(Default)]
struct Sums {
    bytes: BTreeMap<Meter, u64>,
    unpooled: u64,
}

impl Sums {
    fn of(state: &State, totals: &DayTotals, slaves: Option<&[(&Name, u64)]>) -> Sums {
        let mut sums = Sums::default();
        if let Some(slaves) = slaves {
            for (slave, bytes) in slaves {
                let requested = state.slaves.get(slave).map_or("", |slave| &slave.requested_pool);
                sums.add(pool_of(state, slave, requested), *bytes);
            }
            return sums;
        }
        sums.add(pool_for_all(state), totals.unpooled_bytes);
        for (uid, used) in &totals.pools {
            let pool = state.pools.names.get(uid).and_then(|name| state.pools.by_name.get(name));
            let pool = pool.filter(|pool| state.licensing.active_stacks.contains(&pool.stack));
            sums.add(pool.or_else(|| pool_for_all(state)), used.used_bytes);
        }
        sums
    }

    fn add(&mut self, pool: Option<&Pool>, bytes: u64) {
        let Some(pool) = pool.filter(|_| bytes > 0) else {
            self.unpooled = self.unpooled.saturating_add(bytes);
            return;
        };
        for meter in [Meter::Pool(pool.name.clone()), Meter::Stack(pool.stack.clone())] {
            let sum = self.bytes.entry(meter).or_default();
            *sum = sum.saturating_add(bytes);
        }
    }
}
