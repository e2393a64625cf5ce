//! Finds the days that would have been over quota after a change.
//!
//! Each past day's usage is assigned to pools twice: with the configuration before the change, and with the one after
//! it. A pool or stack is affected if its quota differs, or its bytes on any day. For example, if a slave that used 30
//! GB on Monday moves to a pool that used 80 of 100 GB, both pools are affected, and Monday becomes a day over quota.
//!
//! Today's usage stays where it was counted, as it really will.

use std::collections::{BTreeMap, BTreeSet};

use crate::domain::accounting::{correction, figure, withdrawal};
use crate::domain::event::{DayTotals, DayUse};
use crate::domain::name::Name;
use crate::domain::pool::{self, Pool, PoolUid};
use crate::domain::state::State;
use crate::domain::time::Day;
use crate::domain::usage::placement::{pool_for_all, pool_of};
use crate::projection::usage::slave_usage::COMBINED;
use crate::projection::usage::slave_usage::SlaveDays;
use crate::projection::usage::totals_on;

/// A stack or pool with a quota.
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
    pub day: Day,
    /// Use and quota after the change.
    pub used: DayUse,
    /// True if the day was actually over quota, given the quota and slaves at the time.
    pub was_over: bool,
}

/// The past days under a change.
#[derive(Debug, Default)]
pub struct VolumeReplay {
    /// The pools and stacks whose quota or use the change affects, with their days in order.
    pub meters: BTreeMap<Meter, Vec<OverDay>>,
    /// For each of those, on how many days it would have been over its quota without the change. That can differ from what
    /// happened, because quotas and slaves may have changed since.
    pub days_over_unchanged: BTreeMap<Meter, usize>,
    /// The additional bytes that would not have been in any pool.
    pub unpooled_bytes: u64,
    /// Days whose bytes are not known by slave. These stay in the pool that they were counted in, or in a later pool
    /// of the same name.
    pub days_without_slaves: u32,
}

struct ReplayedDay {
    day: Day,
    actually_over: BTreeSet<Meter>,
    /// The bytes after the change, in the order of [`Counter::meters`].
    bytes: Vec<u64>,
    /// The same without the change.
    old_bytes: Vec<u64>,
}

/// Replays the days from `from` to today.
#[must_use]
pub fn replay(before: &State, after: &State, slaves: &SlaveDays, from: Day) -> VolumeReplay {
    // Meters are identified by their index in `meters`.
    let old_quotas = quotas_of(before);
    let quotas = quotas_of(after);
    let meters: Vec<&Meter> = quotas.keys().collect();
    let mut changed: BTreeSet<usize> =
        (0..meters.len()).filter(|&index| old_quotas.get(meters[index]) != quotas.get(meters[index])).collect();

    let mut counter = Counter { states: [before, after], meters: &meters, places: BTreeMap::new() };
    let mut replayed = VolumeReplay::default();
    let mut days = Vec::new();
    for day in (from.0..=before.calendar.today.0).map(Day) {
        let Some(totals) = totals_on(before, day) else { continue };
        let actually_over = over_on(before, day, &totals);
        if day == before.calendar.today {
            let bytes: Vec<u64> = meters.iter().map(|meter| counted_today(before, meter, &totals)).collect();
            days.push(ReplayedDay { day, actually_over, old_bytes: bytes.clone(), bytes });
            continue;
        }

        // Usage can only follow a slave to another pool if all of the day's bytes are known by slave.
        let is_combined = slaves.on(day).is_some_and(|slaves| slaves.contains_key(COMBINED));
        let slaves = by_slave(slaves, day);
        let is_whole = !is_combined
            && slaves.iter().map(|(_, bytes)| u128::from(*bytes)).sum::<u128>() == u128::from(totals.bytes);
        replayed.days_without_slaves += u32::from(!is_whole);

        let used = if is_whole { slaves } else { by_pool(&totals) };
        let amended = amended(before, day, &used, is_whole);
        let [mut old, mut new] = counter.sums(used);
        if let Some(amended) = amended {
            let [amended_old, amended_new] = counter.sums(amended);
            old.lower_to(&amended_old);
            new.lower_to(&amended_new);
        }
        changed.extend((0..meters.len()).filter(|&index| old.bytes[index] != new.bytes[index]));
        replayed.unpooled_bytes = replayed.unpooled_bytes.saturating_add(new.unpooled.saturating_sub(old.unpooled));
        days.push(ReplayedDay { day, actually_over, bytes: new.bytes, old_bytes: old.bytes });
    }

    for index in changed {
        let meter = meters[index];
        let over = days.iter().filter_map(|ReplayedDay { day, actually_over, bytes, .. }| {
            let used = DayUse { used_bytes: bytes[index], quota_bytes: quotas[meter] };
            let was_over = actually_over.contains(meter);
            (was_over || used.is_over()).then_some(OverDay { day: *day, used, was_over })
        });
        replayed.meters.insert(meter.clone(), over.collect());

        let was_over = |day: &&ReplayedDay| old_quotas.get(meter).is_some_and(|quota| day.old_bytes[index] > *quota);
        replayed.days_over_unchanged.insert(meter.clone(), days.iter().filter(was_over).count());
    }
    replayed
}

/// Returns the first day on which a pool would have been in violation, which takes `max_violations` warnings within
/// `window_days`. Warnings up to `stack.reset`, the day on which they were last cleared, do not count.
#[must_use]
pub fn violation(state: &State, pool: &str, days: &[OverDay]) -> Option<Day> {
    let stack = state.licensing.stacks.get(&state.pools.by_name.get(pool)?.stack)?;
    let warned = days.iter().filter(|over| over.used.is_over() && Some(over.day) > stack.reset);
    let warned: Vec<Day> = warned.map(|over| over.day).collect();

    // Pair the first and the last day of each run of `max_violations` warnings. A limit of 0 is never enforced.
    let distance = (stack.max_violations as usize).checked_sub(1)?;
    let mut runs = warned.iter().zip(warned.iter().skip(distance));
    runs.find(|(first, last)| last.0 - first.0 < stack.window_days).map(|(_, last)| *last)
}

/// Returns the stacks and pools that were over their quota on a day. A pool is identified by its name, as in the usage
/// history, so it includes deleted pools of that name.
fn over_on(state: &State, day: Day, totals: &DayTotals) -> BTreeSet<Meter> {
    let is_over = |meter, used: &DayUse| figure::counted(state, day, &meter, *used).is_over();
    let stacks = totals.stacks.iter().filter(|(id, used)| is_over(withdrawal::Meter::Stack(Name::clone(id)), used));
    let pools = totals.pools.iter().filter(|(uid, used)| is_over(withdrawal::Meter::Pool(**uid), used));

    let pools = pools.filter_map(|(uid, _)| name_of(state, *uid)).cloned().map(Meter::Pool);
    stacks.map(|(id, _)| Meter::Stack(id.clone())).chain(pools).collect()
}

fn name_of(state: &State, pool: PoolUid) -> Option<&Name> {
    state.pools.histories.get(&pool).map(|history| &history.name)
}

fn quotas_of(state: &State) -> BTreeMap<Meter, u64> {
    let sized = pool::sized_sums(state);
    let stacks = state.licensing.stacks.values().map(|stack| (Meter::Stack(stack.id.clone()), stack.quota_bytes));
    let quota = |pool: &Pool| (Meter::Pool(pool.name.clone()), pool::effective_quota(state, pool, &sized));
    stacks.chain(state.pools.by_name.values().map(quota)).collect()
}

/// The origin of some usage, as far as it is still known.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Origin<'a> {
    Slave(&'a Name),
    Pool(PoolUid),
    Unpooled,
}

impl Origin<'_> {
    /// Returns the pool in this state that would have counted the usage.
    fn pool(self, state: &State) -> Option<&Pool> {
        match self {
            Origin::Slave(id) => pool_of(state, id, state.slaves.get(id).map_or("", |slave| &slave.requested_pool)),
            Origin::Pool(uid) => {
                let pool = name_of(state, uid).and_then(|name| state.pools.by_name.get(name));
                pool.filter(|pool| state.licensing.active_stacks.contains(&pool.stack)).or_else(|| pool_for_all(state))
            }
            Origin::Unpooled => pool_for_all(state),
        }
    }
}

/// Returns the bytes that count against a quota today. A pool that the change creates has none.
fn counted_today(state: &State, meter: &Meter, totals: &DayTotals) -> u64 {
    let meter = match meter {
        Meter::Stack(id) => Some(withdrawal::Meter::Stack(id.clone())),
        Meter::Pool(name) => state.pools.by_name.get(name).map(|pool| withdrawal::Meter::Pool(pool.uid)),
    };
    let counted =
        |meter: withdrawal::Meter| Some(figure::counted(state, state.calendar.today, &meter, meter.usage_in(totals)?));
    meter.and_then(counted).map_or(0, |used| used.used_bytes)
}

fn by_slave(closed: &SlaveDays, day: Day) -> Vec<(Origin<'_>, u64)> {
    closed.on(day).into_iter().flatten().map(|(slave, bytes)| (Origin::Slave(slave), *bytes)).collect()
}

fn by_pool(totals: &DayTotals) -> Vec<(Origin<'static>, u64)> {
    let pools = totals.pools.iter().map(|(uid, used)| (Origin::Pool(*uid), used.used_bytes));
    pools.chain([(Origin::Unpooled, totals.unpooled_bytes)]).collect()
}

/// Returns a day's usage with the figures that operators have set, or `None` if there are none.
fn amended<'a>(
    state: &'a State,
    day: Day,
    used: &[(Origin<'a>, u64)],
    is_by_slave: bool,
) -> Option<Vec<(Origin<'a>, u64)>> {
    let mut amendments = correction::effects(state, day, day).filter(|effect| effect.counted != 0).peekable();
    amendments.peek()?;

    let mut sums: BTreeMap<Origin<'a>, u64> = used.iter().copied().collect();
    for effect in amendments {
        let pool = effect.target.pool.map_or(Origin::Unpooled, Origin::Pool);
        let sum = sums.entry(if is_by_slave { Origin::Slave(effect.slave) } else { pool }).or_default();
        *sum = sum.saturating_add_signed(effect.counted);
    }
    Some(sums.into_iter().collect())
}

/// A day's bytes as the pools of some state would have counted them.
struct Sums {
    /// In the order of [`Counter::meters`].
    bytes: Vec<u64>,
    unpooled: u64,
}

impl Sums {
    /// Takes the amended sums where they are lower, because a correction never adds a warning.
    fn lower_to(&mut self, amended: &Sums) {
        for (bytes, amended) in self.bytes.iter_mut().zip(&amended.bytes) {
            *bytes = (*bytes).min(*amended);
        }
        self.unpooled = self.unpooled.min(amended.unpooled);
    }
}

/// The indexes of a pool and its stack among the meters; `None` for one that the change removes.
type MeterIndexes = [Option<usize>; 2];

/// Counts bytes before and after the change. `states`, each value of `places` and the result of `sums` are all
/// `[before, after]`.
struct Counter<'a> {
    states: [&'a State; 2],
    /// The stacks and pools after the change, sorted.
    meters: &'a [&'a Meter],
    /// Caches where each origin is counted, because that is the same on every day. `None` means in no pool.
    places: BTreeMap<Origin<'a>, [Option<MeterIndexes>; 2]>,
}

impl<'a> Counter<'a> {
    /// Adds each origin's bytes of one day to its pool and its stack, in both states.
    fn sums(&mut self, used: Vec<(Origin<'a>, u64)>) -> [Sums; 2] {
        let Counter { states, meters, places } = self;
        let place = |pool: &Pool| {
            [Meter::Pool(pool.name.clone()), Meter::Stack(pool.stack.clone())]
                .map(|meter| meters.binary_search(&&meter).ok())
        };

        let mut both = states.map(|_| Sums { bytes: vec![0; meters.len()], unpooled: 0 });
        for (origin, bytes) in used {
            let placed = places.entry(origin).or_insert_with(|| states.map(|state| origin.pool(state).map(place)));
            for (sums, place) in both.iter_mut().zip(*placed) {
                let Some(place) = place else {
                    sums.unpooled = sums.unpooled.saturating_add(bytes);
                    continue;
                };
                for index in place.into_iter().flatten() {
                    sums.bytes[index] = sums.bytes[index].saturating_add(bytes);
                }
            }
        }
        both
    }
}
