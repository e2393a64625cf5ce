//! Finds the pools whose main slaves have stopped, while a small one keeps reporting.
//!
//! Hosts are retired all the time, so silence alone means little. It matters if the pool's volume has fallen with it. For
//! example, one host reports 12 GB a day and another 1 GB, and the first stops on a Wednesday. It supplied over half of the
//! week through Tuesday. On Friday, the pool's 1 GB of yesterday is compared with the 13 GB of that week's Thursday.

use std::collections::{BTreeMap, BTreeSet};

use crate::domain::accounting::silence::{self, PoolDays, is_established};
use crate::domain::pool::{Pool, PoolUid};
use crate::domain::slave::Slave;
use crate::domain::slave::transient::DEAD_POOL_MS;
use crate::domain::state::State;
use crate::domain::time::Day;
use crate::projection::usage::UsageHistory;

const WEEK: u32 = 7;

/// The silent slaves that used to supply most of a pool's volume.
pub struct SilentGroup<'a> {
    pub pool: &'a Pool,
    /// The largest one comes first.
    pub slaves: Vec<&'a Slave>,
    /// The pool's volume on its latest closed day.
    pub bytes: u64,
    /// The pool's volume on the same weekday of the group's last week.
    pub usual_bytes: u64,
}

/// Returns the groups by the name of their pool.
#[must_use]
pub fn all<'a>(state: &'a State, usage: &UsageHistory) -> Vec<SilentGroup<'a>> {
    // Each slave comes with its last whole day. The day of its last report may have only a few minutes.
    let mut by_pool: BTreeMap<PoolUid, Vec<(Day, &Slave)>> = BTreeMap::new();
    for (since, id) in silence::current(state) {
        if since.plus_ms(DEAD_POOL_MS) >= state.now
            && is_established(state, id)
            && let Some(slave) = state.slaves.get(id)
            && let Some(pool) = state.placements.histories.get(slave.placement).and_then(|history| history.last())
        {
            by_pool.entry(pool).or_default().push((state.calendar.estimated_day_of(slave.last_report).back(1), slave));
        }
    }

    let mut days = PoolDays::new(state);
    let active = state.pools.by_name.values().filter(|pool| state.licensing.active_stacks.contains(&pool.stack));
    let groups = active.filter_map(|pool| {
        let silent = by_pool.get(&pool.uid)?;
        let last_days: BTreeSet<Day> = silent.iter().map(|(day, _)| *day).collect();
        last_days.into_iter().find_map(|last| of_week(usage, &mut days, pool, silent, last, state.calendar.today))
    });
    groups.collect()
}

/// Returns the group that has stopped after the week through `last`, if the pool has not made up for it.
fn of_week<'a>(
    usage: &UsageHistory,
    days: &mut PoolDays<'_>,
    pool: &'a Pool,
    silent: &[(Day, &'a Slave)],
    last: Day,
    today: Day,
) -> Option<SilentGroup<'a>> {
    let week = |last: Day| (0..WEEK).map(move |back| last.back(back));
    let mut sum = |period: &[Day]| period.iter().map(|day| days.bytes(pool.uid, *day)).fold(0, u64::saturating_add);

    // A nightly script may not have reported yesterday yet.
    let latest = today.back(if sum(&[today.back(1)]) > 0 { 1 } else { 2 });
    let same_weekday = week(last).find(|day| day.0 % WEEK == latest.0 % WEEK)?;
    let (bytes, usual_bytes) = (sum(&[latest]), sum(&[same_weekday]));
    if !is_below_half(bytes, usual_bytes) {
        return None;
    }

    // If the following week was an ordinary one, the group has been replaced, and a holiday is not its fault.
    let next = Day(last.0 + 1 + WEEK);
    if next < today && !is_below_half(sum(&Vec::from_iter(week(next))), sum(&Vec::from_iter(week(last)))) {
        return None;
    }

    // The start of the week may have left the retention period.
    let (kept, by_slave): (Vec<Day>, Vec<_>) = week(last).filter_map(|day| Some((day, usage.slaves.on(day)?))).unzip();
    let daily = silent.iter().filter_map(|&(_, slave)| {
        let total = by_slave.iter().try_fold(0_u64, |total, day| Some(total.saturating_add(*day.get(&slave.id)?)));
        Some((total?, slave))
    });
    let mut daily: Vec<(u64, &Slave)> = daily.collect();
    daily.sort_by_key(|(total, _)| std::cmp::Reverse(*total));

    let supplied = daily.iter().map(|(total, _)| *total).fold(0, u64::saturating_add);
    let slaves = daily.into_iter().map(|(_, slave)| slave).collect();
    (supplied > sum(&kept) / 2).then_some(SilentGroup { pool, slaves, bytes, usual_bytes })
}

const fn is_below_half(part: u64, whole: u64) -> bool {
    part < whole.div_ceil(2)
}
