//! How much of what is licensed was needed in a period, as a basis for renewals.
//!
//! [`PastDemand`] gathers the daily volume of each stack and the daily use of each seat type, from which the `verdict`
//! module decides whether an amount would have been enough. Use alone understates demand, so the cluster also stores a
//! `DayDemand` for each day, with facts such as reserved seats and denied users. [`Records`] holds those.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quartermaster_types::api::DayState;

use super::day_state;
use super::features::FeatureDays;
use super::missing_data::{self, Shortfall};
use super::statement::SeatDays;
use super::unreported::{self, Unreported};
use crate::domain::accounting::demand::{self, DayDemand};
use crate::domain::accounting::seats::Unit;
use crate::domain::accounting::settlement::Days;
use crate::domain::accounting::withdrawal::Meter;
use crate::domain::accounting::{figure, volume};
use crate::domain::name::Name;
use crate::domain::pool::{Pool, Quota};
use crate::domain::seat::history::SeatDay;
use crate::domain::state::State;
use crate::domain::time::Day;
use crate::projection::usage::UsageHistory;

/// The recorded demand of a period, by day.
pub struct Records(BTreeMap<Day, Vec<Arc<DayDemand>>>);

impl Records {
    #[must_use]
    pub fn new(state: &State, period: Days) -> Records {
        let archived = period.recent_days(state).map(|day| (day, state.accounting.demand.on(day).cloned().collect()));
        let mut days: BTreeMap<Day, Vec<_>> = archived.collect();
        if let Some(today) = days.get_mut(&state.calendar.today) {
            today.extend(demand::today(state).map(Arc::new));
        }
        Records(days)
    }

    /// Returns a day's entries. There are several if cluster time was set back, and none before rules version 9.
    #[must_use]
    pub fn on(&self, day: Day) -> &[Arc<DayDemand>] {
        self.0.get(&day).map_or(&[], Vec::as_slice)
    }

    /// Returns whether a day's figures for one subject, such as a seat type, are unknown, provisional or final.
    /// `is_whole` must return true if the subject was measured for all of the time that an entry covers.
    pub fn state(&self, state: &State, day: Day, is_whole: impl Fn(&DayDemand) -> bool) -> DayState {
        let entries = self.on(day);
        day_state::of_measured(state, day, !entries.is_empty() && entries.iter().all(|entry| is_whole(entry)))
    }

    /// Returns the number of users who were denied a type, each counted once a day, or `None` if nothing was recorded.
    #[must_use]
    pub fn denied_users(&self, seat_type: &str) -> Option<u64> {
        let days = self.0.values().flatten().filter_map(|day| day.types.get(seat_type));
        days.map(|demand| demand.denied_users).reduce(u64::saturating_add)
    }
}

/// The volume of a stack on one day, including adjustments.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct StackDay {
    pub day: Day,
    /// If this is false, the amounts are only lower bounds.
    pub is_known: bool,
    pub bytes: u64,
    /// The part of `bytes` in the pool whose quota is `MAX` today.
    pub max_pool_bytes: u64,
    /// The volume of slaves that were in no pool, which may belong to any stack of the active group.
    pub unpooled: u64,
    /// True if the reported volume exceeded that day's quota, and no correction has withdrawn that.
    pub is_over: bool,
    /// True if the stack did not exist yet, so the day says nothing about its demand.
    pub predates_stack: bool,
}

/// The daily usage in a period.
pub struct PastDemand<'a> {
    pub state: &'a State,
    pub period: Days,
    pub records: Records,
    /// The days with any data, for the stacks that exist or were used.
    pub stacks: BTreeMap<Name, Vec<StackDay>>,
    /// The statistics of each seat type, for the days on which it had any activity.
    pub seats: BTreeMap<&'a Name, Vec<&'a SeatDay>>,
    pub seat_time: SeatDays,
    pub features: FeatureDays,
    pub missing_data: Vec<Shortfall<'a>>,
    pub(super) unreported: BTreeMap<Name, Unreported>,
    /// The stacks that have no usage at all, and a silent slave.
    pub(super) silent_stacks: BTreeSet<&'a str>,
}

impl<'a> PastDemand<'a> {
    #[must_use]
    pub fn new(state: &'a State, usage: &UsageHistory, period: Days) -> PastDemand<'a> {
        let records = Records::new(state, period);
        let stacks = stacks(state, period);
        let seat_time = SeatDays::new(state, period, Unit::Seats);
        let features = FeatureDays::new(state, period, None);
        let missing_data: Vec<_> = missing_data::in_period(state, period).collect();
        let unreported = unreported::by_stack(state, usage, stacks.keys(), &missing_data);
        let seats = seat_days(state, period);

        let has_usage = |stack: &str| stacks.get(stack).into_iter().flatten().any(|day| day.bytes > 0);
        let mut silent_stacks = BTreeSet::new();
        // This takes a pass over all slaves, which most sites do not need.
        if !state.pools.histories.values().all(|pool| has_usage(&pool.stack)) {
            silent_stacks = missing_data::stacks_with_silence(state, period);
            silent_stacks.retain(|stack| !has_usage(stack));
        }
        PastDemand {
            state,
            period,
            records,
            stacks,
            seats,
            seat_time,
            features,
            missing_data,
            unreported,
            silent_stacks,
        }
    }

    /// Returns pairs of a number of seats and the milliseconds for which exactly that many were held. Days that lost
    /// data in a restore or an outage are left out.
    #[must_use]
    pub fn levels(&self, seat_type: &str) -> Vec<(u64, u64)> {
        self.seat_time.without_lost(self.state).levels(seat_type)
    }

    /// Returns a type's peak on each day with activity, followed by a single 0 that stands for all idle days. Returns
    /// an empty list if the type was neither held nor measured, because a 0 would claim that no seats were needed.
    #[must_use]
    pub fn peaks(&self, seat_type: &str, peak: fn(&SeatDay) -> u64) -> Vec<u64> {
        let days = self.seats.get(&Name::from(seat_type)).map_or(&[][..], Vec::as_slice);
        if days.iter().all(|day| day.peak_held == 0) && self.levels(seat_type).is_empty() {
            return Vec::new();
        }
        days.iter().map(|day| peak(day)).chain([0]).collect()
    }
}

/// Returns the daily volume of each stack. All lists have the same days, so one index addresses a day in each of them.
pub(in crate::projection) fn stacks(state: &State, period: Days) -> BTreeMap<Name, Vec<StackDay>> {
    // Every stack starts out with an idle entry for each day that has data.
    let has_data = |day: &Day| volume::exists(state, *day) || figure::changes(state, *day, *day).next().is_some();
    let idle_day =
        |day| StackDay { day, is_known: day_state::of_volume(state, day) != DayState::Unknown, ..StackDay::default() };
    let idle: Vec<StackDay> = period.recent_days(state).filter(has_data).map(idle_day).collect();
    let mut stacks: BTreeMap<_, _> = state.licensing.stacks.keys().map(|id| (id.clone(), idle.clone())).collect();
    let max_pools: Vec<&Pool> = state.pools.by_name.values().filter(|pool| pool.quota == Quota::Max).collect();

    for (index, &StackDay { day, .. }) in idle.iter().enumerate() {
        // Whether a day was over quota depends on what was reported, so it is decided before the adjustments.
        let reported = figure::reported(state, day).unwrap_or_default();
        for (id, used) in &reported.stacks {
            stacks.entry(id.clone()).or_insert_with(|| idle.clone())[index].is_over =
                used.is_over() && !figure::is_excused(state, day, Meter::Stack(id.clone()));
        }

        let volume = figure::billed(state, day, reported);
        for (id, used) in &volume.stacks {
            stacks.entry(id.clone()).or_insert_with(|| idle.clone())[index].bytes = used.used_bytes;
        }

        for pool in &max_pools {
            if let Some(days) = stacks.get_mut(&pool.stack) {
                days[index].max_pool_bytes = volume.bytes_of(Some(pool.uid));
            }
        }

        for (id, days) in &mut stacks {
            if state.licensing.stacks.get(id).is_some_and(|stack| stack.group == state.licensing.active_group) {
                days[index].unpooled = volume.unpooled_bytes;
            }
        }
    }

    for (id, days) in &mut stacks {
        let created = creation_day(state, id);
        let before =
            days.iter_mut().take_while(|day| day.bytes == 0 && created.is_none_or(|created| day.day < created));
        for day in before {
            day.predates_stack = true;
        }
    }
    stacks
}

/// Estimates when a stack was created, as the day on which the oldest of its current licenses and pools was added. The
/// estimate is too late if all of them have been replaced, so the caller also looks for earlier usage.
fn creation_day(state: &State, stack: &Name) -> Option<Day> {
    let licenses =
        state.licensing.licenses.values().filter(|license| license.meters().any(|meter| meter.stack == *stack));
    let pools = state.pools.by_name.values().filter(|pool| pool.stack == *stack);
    let created = licenses.map(|license| license.installed).chain(pools.map(|pool| pool.created)).min()?;
    Some(state.calendar.estimated_day_of(created))
}

fn seat_days(state: &State, period: Days) -> BTreeMap<&Name, Vec<&SeatDay>> {
    let mut types: BTreeMap<_, Vec<_>> = BTreeMap::new();
    let Some(first) = period.recent_days(state).next() else { return types };
    let later = state.seats.days.range((first, Name::default())..);
    for ((_, seat_type), statistics) in later.take_while(|((day, _), _)| *day <= period.to) {
        types.entry(seat_type).or_default().push(statistics);
    }
    types
}

/// Returns the smallest value such that it and all smaller values have at least `percent` of the total weight. This is
/// the nearest-rank percentile. `weighted` holds values with their weights, in ascending order of value.
#[must_use]
pub fn percentile(weighted: &[(u64, u64)], percent: u8) -> Option<u64> {
    let total: u128 = weighted.iter().map(|(_, weight)| u128::from(*weight)).sum();

    let mut covered: u128 = 0;
    for &(value, weight) in weighted {
        covered += u128::from(weight);
        if covered * 100 >= total * u128::from(percent) {
            return Some(value);
        }
    }
    None
}
