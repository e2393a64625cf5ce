//! Forecasts of when quotas, warnings, seats and licenses run out if current trends continue. See
//! `docs/reference/forecast.md` for the definitions.
//!
//! A quota runs out when the rate of the current and the previous hour would use up the rest of it before midnight. For
//! example, with 70 of 100 GB used at 10 GB an hour, it runs out in three hours. A pool runs out of warnings when it
//! gets enough of them to be in violation. Seats run out when their weekly peak grows to the licensed number, and a
//! license when it expires without a replacement.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use quartermaster_types::duration::DAY_MS;

use crate::domain::accounting::figure;
use crate::domain::accounting::withdrawal::Meter;
use crate::domain::event::DayUse;
use crate::domain::gate::enforcement::{GateState, state_of};
use crate::domain::license::stack::Stack;
use crate::domain::license::{License, LicenseStatus, warning};
use crate::domain::name::Name;
use crate::domain::pool::{self, Pool};
use crate::domain::seat::available;
use crate::domain::slave::pattern;
use crate::domain::state::State;
use crate::domain::time::{Day, Moment};
use crate::projection::license::expiry::{Coverage, expiry};
use crate::projection::seat::{IdleSeats, idle_seats};
use crate::projection::select::fullness;
use crate::projection::usage::UsageHistory;
use crate::projection::usage::hours::{HOUR_MS, Hours};

/// Maximum number of items of one kind, so that thousands of pools do not hide a license.
pub const MAX_ITEMS_PER_KIND: usize = 20;
/// Number of days ahead for which warnings and seats are projected.
const HORIZON_DAYS: u32 = 90;
const WEEK: u32 = 7;
/// The share of a quota from which it is nearly used up.
const NEAR_PERCENT: u128 = 90;

/// Something that is forecast to run out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Item<'a> {
    pub at: Moment,
    /// The stack, pool or seat type; a license's label.
    pub name: &'a str,
    /// The resource, and the numbers behind the forecast.
    pub basis: Basis<'a>,
}

impl Item<'_> {
    /// Returns a measure of the harm, which orders the items of one kind that run out at the same time.
    fn size(&self) -> u128 {
        match self.basis {
            Basis::Stack(quota) | Basis::Pool(quota) | Basis::Warnings { quota, .. } => {
                fullness(quota.used_bytes, quota.quota_bytes)
            }
            Basis::NoSeats { waiting, .. } => waiting.into(),
            Basis::Seats { count, peak, .. } => fullness(peak, count),
            Basis::License(_) => 0,
        }
    }
}

/// A resource that runs out, and the numbers behind the forecast.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Basis<'a> {
    /// A stack's quota of today.
    Stack(Quota),
    /// A pool's quota of today.
    Pool(Quota),
    /// The warnings that a pool may get.
    Warnings {
        /// The current number of warnings.
        count: usize,
        /// The number of warnings that constitutes a violation.
        limit: u32,
        /// The days on which the pool is assumed to exceed its quota.
        trend: Trend,
        /// The day whose warning reaches `limit`.
        last_day: Day,
        /// The pool's quota of today.
        quota: Quota,
    },
    /// No seat of a type is available.
    NoSeats {
        /// Number of licensed seats.
        count: u64,
        /// Number of waiting clients.
        waiting: u64,
        /// The seats that nobody holds, if there are any.
        idle: Option<IdleSeats<'a>>,
    },
    /// The peak of a seat type grows.
    Seats {
        /// Number of licensed seats.
        count: u64,
        /// The peak number of seats held in the last seven days.
        peak: u64,
        /// The peak in the seven days before that.
        peak_before: u64,
    },
    /// A license expires, which reduces an allowance.
    License(&'a License),
}

/// The days on which a pool is assumed to exceed its quota.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trend {
    /// Every further day, because the pool is over its quota yesterday and today.
    Daily,
    /// The same weekdays as in the last seven days, including today.
    Weekly {
        /// The number of those days.
        days_over: usize,
    },
}

/// Today's quota, and how fast it is used.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Quota {
    /// Bytes a day.
    pub quota_bytes: u64,
    /// Bytes so far.
    pub used_bytes: u64,
    /// The rate of use.
    pub bytes_per_hour: u64,
    /// True if an agent reports that the pool's gate is about to close.
    pub is_gate_near: bool,
}

impl Quota {
    /// Returns true if little of the quota is left. Before that, the rate proves nothing, because one nightly batch makes
    /// it look as if the quota would run out.
    #[must_use]
    pub fn is_near(self) -> bool {
        self.is_gate_near || u128::from(self.used_bytes) * 100 >= u128::from(self.quota_bytes) * NEAR_PERCENT
    }

    /// Returns when the quota will be used up, if that happens later today.
    fn runs_out(self, state: &State) -> Option<Moment> {
        let left = self.quota_bytes.checked_sub(self.used_bytes)?;
        let at = state.now.plus_ms(scaled(left, HOUR_MS, self.bytes_per_hour)?);
        (at < state.calendar.ends).then_some(at)
    }
}

/// Returns `value * by / per`, or `None` if `per` is 0 or the result is too large.
fn scaled(value: u64, by: u64, per: u64) -> Option<u64> {
    (u128::from(value) * u128::from(by)).checked_div(per.into())?.try_into().ok()
}

/// Returns the rate in bytes per hour. Less than an hour counts as a full hour, because a single report does not
/// establish a rate.
fn pace(bytes: u64, since: Moment, state: &State) -> u64 {
    scaled(bytes, HOUR_MS, state.now.0.saturating_sub(since.0).max(HOUR_MS)).unwrap_or_default()
}

/// Returns the most urgent items of each kind, soonest first.
#[must_use]
pub fn forecast<'a>(state: &'a State, usage: &UsageHistory) -> Vec<Item<'a>> {
    let kinds = by_kind(state, usage).into_iter();
    let mut items: Vec<_> = kinds.flat_map(|kind| kind.into_iter().take(MAX_ITEMS_PER_KIND)).collect();
    items.sort_by_key(|item| item.at);
    items
}

/// Returns everything that is forecast to run out, in a list for each kind, most urgent first.
#[must_use]
pub fn by_kind<'a>(state: &'a State, usage: &UsageHistory) -> [Vec<Item<'a>>; 5] {
    let stacks = stack_quotas(state, &usage.hours);
    let fixed_quota_sums = pool::sized_sums(state);
    let pools = state.pools.by_name.values().filter_map(|pool| {
        let (stack, stack_quota) = stacks.get(&pool.stack)?;
        let used_bytes = pool.used.on(state.calendar.today);
        let quota_bytes = pool::effective_quota(state, pool, &fixed_quota_sums);
        let gate = state_of(state, pool);
        let bytes_per_hour = match usage.pool_hours.recent(pool, state) {
            // A closed gate means that agents have stopped the pool's logs, so its usage no longer grows.
            _ if gate == GateState::Closed => 0,
            // An import cuts a pool that Splunk has deleted to the usage that its former slaves have left behind.
            _ if used_bytes == quota_bytes && is_deserted(state, pool) => 0,
            Some((bytes, since)) => pace(bytes, since, state),
            // Without hourly data, the pool gets its share of the stack's rate.
            None => scaled(stack_quota.bytes_per_hour, used_bytes, stack_quota.used_bytes).unwrap_or_default(),
        };
        Some((pool, *stack, Quota { quota_bytes, used_bytes, bytes_per_hour, is_gate_near: gate == GateState::Near }))
    });
    let pools: Vec<_> = pools.collect();

    let stack_items = stacks.values().filter_map(|&(stack, quota)| {
        Some(Item { at: quota.runs_out(state)?, name: &stack.id, basis: Basis::Stack(quota) })
    });
    let pool_items = pools.iter().filter_map(|&(pool, _, quota)| {
        Some(Item { at: quota.runs_out(state)?, name: &pool.name, basis: Basis::Pool(quota) })
    });
    let warning_items = pools.iter().filter_map(|&(pool, stack, quota)| warnings(state, pool, stack, quota));

    let mut kinds: [Vec<Item<'a>>; 5] = [
        stack_items.collect(),
        pool_items.collect(),
        warning_items.collect(),
        seats(state).collect(),
        licenses(state).collect(),
    ];
    for items in &mut kinds {
        items.sort_by_cached_key(|item| (item.at, Reverse(item.size()), item.name));
    }
    kinds
}

/// Returns true if none of the slaves that have usage today can add to this pool.
fn is_deserted(state: &State, pool: &Pool) -> bool {
    let is_idle = |member: &str| {
        pattern::prefix(member).is_none()
            && state.slaves.get(member).is_none_or(|slave| slave.used.on(state.calendar.today) == 0)
    };
    !pool.members.all && pool.members.named.iter().all(|member| is_idle(member))
}

/// Returns the active stacks with their usage rate over the current and previous hour, or over today if hourly data is
/// unavailable.
fn stack_quotas<'a>(state: &'a State, hours: &Hours) -> BTreeMap<&'a Name, (&'a Stack, Quota)> {
    let recent = hours.last(2, state);
    let start_of_recent = recent.first().map(|(start, _)| *start);
    let start_of_today = state.calendar.starts[0];
    // Hourly counting may have begun partway through these hours.
    let since = start_of_recent.max(hours.since()).unwrap_or(start_of_today);

    let active = state.licensing.active_stacks.iter().filter_map(|id| state.licensing.stacks.get(id));
    let quotas = active.map(|stack| {
        let used_bytes = stack.used.on(state.calendar.today);
        let recent_bytes = recent.iter().map(|(_, volume)| volume.stacks.get(&stack.id).copied().unwrap_or_default());
        let recent_bytes = recent_bytes.reduce(u64::saturating_add).unwrap_or(used_bytes);
        let bytes_per_hour = pace(recent_bytes, since, state);
        (&stack.id, (stack, Quota { quota_bytes: stack.quota_bytes, used_bytes, bytes_per_hour, is_gate_near: false }))
    });
    quotas.collect()
}

/// Returns the end of the day that puts a pool in violation, if its trend continues.
///
/// The days with a warning are extended into the future according to the [`Trend`], and then searched for the first
/// window that holds too many. For example, with a limit of 5 warnings in 30 days, a pool that was first over its quota
/// yesterday and is over it again today gets its fifth warning three days from today.
fn warnings<'a>(state: &State, pool: &'a Pool, stack: &Stack, quota: Quota) -> Option<Item<'a>> {
    let today = state.calendar.today;
    let mut over = warning::pool_days(state, pool.uid);
    let count = over.len();
    if stack.max_violations == 0 || warning::is_violation(stack, count) {
        return None;
    }

    // A figure that has been corrected today will cause no warning.
    let meter = Meter::Pool(pool.uid);
    let reported = DayUse { used_bytes: quota.used_bytes, quota_bytes: quota.quota_bytes };
    let used_bytes = figure::counted(state, today, &meter, reported).used_bytes;
    let quota = Quota { used_bytes, ..quota };

    // A day that the pool's present quota would have served is not expected to repeat.
    let would_exceed = |day: Day| {
        let usage = state.usage.days.get(&day).and_then(|totals| meter.usage_in(totals));
        usage.is_none_or(|usage| figure::counted(state, day, &meter, usage).used_bytes > quota.quota_bytes)
    };

    let is_over_today = quota.used_bytes > quota.quota_bytes || (quota.is_near() && quota.runs_out(state).is_some());
    let trend = if is_over_today && was_over_yesterday(state, pool) && would_exceed(today.back(1)) {
        // Assume a warning on every day from today on. Days up to and including `stack.reset`, the day on which the
        // stack's warnings were last cleared, do not count.
        let further_days = (today.0..=today.0 + HORIZON_DAYS).map(Day);
        over.extend(further_days.filter(|day| Some(*day) > stack.reset));
        Trend::Daily
    } else {
        let mut last_week = over.clone();
        last_week.retain(|day| *day > today.back(WEEK) && would_exceed(*day));
        if is_over_today {
            over.push(today);
            last_week.push(today);
        }
        // Without any warning, one day over the quota is not a trend.
        if count > 0 {
            over.extend(repeat_weekly(&last_week, Day(today.0 + HORIZON_DAYS)));
        }
        Trend::Weekly { days_over: last_week.len() }
    };

    let last_day = first_violation(stack, &over, today)?;
    let at = state.calendar.ends.plus_ms(u64::from(last_day.0 - today.0) * DAY_MS);
    let basis = Basis::Warnings { count, limit: stack.max_violations, trend, last_day, quota };
    Some(Item { at, name: &pool.name, basis })
}

/// Returns true if a pool exceeded its quota yesterday, even if that warning has been reset.
fn was_over_yesterday(state: &State, pool: &Pool) -> bool {
    let history = state.pools.histories.get(&pool.uid);
    history.is_some_and(|history| history.over_days.binary_search(&state.calendar.today.back(1)).is_ok())
}

/// Returns the same weekdays in each of the following weeks, up to `horizon`.
fn repeat_weekly(days: &[Day], horizon: Day) -> impl Iterator<Item = Day> {
    let weeks = 1..=HORIZON_DAYS.div_ceil(WEEK) + 1;
    weeks
        .flat_map(move |week| days.iter().map(move |day| Day(day.0 + week * WEEK)))
        .take_while(move |day| *day <= horizon)
}

/// Returns the first of the days over quota, from today on, at whose end the stack's window holds too many of them.
fn first_violation(stack: &Stack, over: &[Day], today: Day) -> Option<Day> {
    for (position, &day) in over.iter().enumerate() {
        let expired = over.partition_point(|earlier| *earlier <= day.back(stack.window_days));
        if day >= today && warning::is_violation(stack, (position + 1).saturating_sub(expired)) {
            return Some(day);
        }
    }
    None
}

/// The highest number of held seats in each of the last two weeks. It is `None` for a week without any activity.
#[derive(Default)]
struct WeeklyPeaks {
    last_week: Option<u64>,
    week_before: Option<u64>,
}

fn weekly_peaks(state: &State) -> BTreeMap<&Name, WeeklyPeaks> {
    let today = state.calendar.today;
    let mut by_type: BTreeMap<&Name, WeeklyPeaks> = BTreeMap::new();
    for ((day, name), statistics) in state.seats.days.range((today.back(2 * WEEK - 1), Name::default())..) {
        let peaks = by_type.entry(name).or_default();
        let peak = if *day > today.back(WEEK) { &mut peaks.last_week } else { &mut peaks.week_before };
        *peak = Some(statistics.peak_held).max(*peak);
    }
    by_type
}

/// Returns the seat types that have no available seats, or whose weekly peak is growing toward the licensed count.
///
/// Growth is taken to be linear. If the peak rose from 10 to 14 of 20 seats, the other 6 last for 6 * 7 / 4 = 10 days.
fn seats(state: &State) -> impl Iterator<Item = Item<'_>> {
    let peaks_by_type = weekly_peaks(state);
    let licensed = state.seats.types.values().filter(|seat_type| seat_type.licensed && seat_type.count > 0);
    licensed.filter_map(move |seat_type| {
        let name = &seat_type.name;
        let count = seat_type.count;
        let tally = state.seats.tally(name);

        // If all idle seats are reserved (`held_back`), none is available. The operator intended that, so it only
        // counts as a shortage if somebody is waiting.
        let idle = count.saturating_sub(tally.held);
        let is_set_aside = idle > 0 && tally.held_back >= idle && tally.waiting == 0;
        if available(&state.seats, seat_type, state.now) == 0 && !is_set_aside {
            let basis = Basis::NoSeats { count, waiting: tally.waiting, idle: idle_seats(state, seat_type) };
            return Some(Item { at: state.now, name, basis });
        }

        let peaks = peaks_by_type.get(name)?;
        let peak = peaks.last_week?;
        let peak_before = peaks.week_before?;
        let weekly_growth = peak.checked_sub(peak_before)?;
        let days = scaled(count.saturating_sub(peak), WEEK.into(), weekly_growth)?;

        let basis = Basis::Seats { count, peak, peak_before };
        (days <= HORIZON_DAYS.into()).then(|| Item { at: state.calendar.ends.plus_ms(days * DAY_MS), name, basis })
    })
}

fn licenses(state: &State) -> impl Iterator<Item = Item<'_>> {
    let coverage = Coverage::new(state);
    let unexpired =
        state.licensing.licenses.values().filter(|license| license.status(state, state.now) != LicenseStatus::Expired);
    let ending = unexpired.filter(move |license| !coverage.warned_losses(license).is_empty());
    ending.map(|license| Item { at: expiry(state, license), name: &license.label, basis: Basis::License(license) })
}
