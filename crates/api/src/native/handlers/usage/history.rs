//! Handlers for usage history: by hour, or by license day and pool, stack, slave, sourcetype, host, source or index.
//!
//! A `Breakdown` reads the history in one of these groupings, optionally for some pools only, and has data from the day
//! `kept_from`. An owner sees only their own pools.
//!
//! The *adjusted* figures include adjustments, corrections and late usage, unlike the *reported* ones. Not every
//! grouping can include them, so responses list the days on which they are left out.
//!
//! A closed day keeps only the largest names of each pool, and combines the rest as "(other)". The list of changes
//! skips any name that may be hidden in that row.

use std::cmp::Reverse;

use quartermaster_core::domain::account::user::Right;
use quartermaster_core::domain::accounting::adjustment::{self, Target};
use quartermaster_core::domain::accounting::late_usage;
use quartermaster_core::domain::accounting::late_usage::RefusedUsage;
use quartermaster_core::domain::accounting::settlement::Days;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::pool::PoolUid;
use quartermaster_core::domain::slave::spelling::known_as;
use quartermaster_core::domain::time::Day;
use quartermaster_core::domain::usage::placement::expected_pool;
use quartermaster_core::projection::accounting::day_state;
use quartermaster_core::projection::select::smallest;
use quartermaster_core::projection::usage::breakdown::{Breakdown, By, Row};
use quartermaster_core::projection::usage::hours::HOURS;
use quartermaster_core::projection::usage::top;
use quartermaster_core::projection::usage::totals;
use quartermaster_replica::needs_upgrade;

use crate::error::{ApiError, BadRequest};
use crate::native::handlers::accounting::period;
use crate::native::handlers::pool::owned;
use crate::native::handlers::{Call, Result, date, missing};
use crate::native::schema;
use crate::native::schema::{DayState, UsageAdjustment};
use crate::native::views::accounting as views;
use crate::native::views::accounting::own_label;
use crate::response::Response;

/// Maximum number of days in a response.
const MAX_DAYS: u32 = 400;
/// The default length of the history, and the distance to the day that a day is compared with.
const WEEK: u32 = 7;
/// Maximum number of names per day.
const MAX_NAMES: u64 = schema::UsageDay::MAX_ROWS as u64;
/// The default number of listed changes or top users.
const DEFAULT_ROWS: u64 = 10;

/// Returns the usage by day.
pub(in crate::native) fn days(call: &Call) -> Result {
    let Days { from, to } = period(call)?;
    let pools = pools(call)?;
    let breakdown = breakdown(call, pools.as_deref())?;
    let limit = limit(call, MAX_NAMES)?;
    let name: Option<Name> = call.head.param("name").map(|name| match breakdown.by {
        By::Stack => name.to_ascii_lowercase().into(),
        By::Slave => known_as(breakdown.state, name),
        By::Pool | By::Dimension(_) => name.into(),
    });

    let slave = name.as_deref().filter(|_| breakdown.by == By::Slave);
    let pool = name.as_deref().filter(|_| breakdown.by == By::Pool).or_else(|| pool_param(call));

    // An entry without bytes stands for further refusals, which may be anybody's.
    let concerns = |refused: &RefusedUsage| {
        let is_in_pool = pool.is_none() || views::name_of(breakdown.state, refused.pool).as_deref() == pool;
        refused.bytes == 0 || (is_in_pool && slave.is_none_or(|slave| refused.slave == slave))
    };
    let kept_from = breakdown.kept_from();
    let state_of =
        |day| if day < kept_from { DayState::Unknown } else { day_state::of_part(breakdown.state, day, concerns) };
    let days = (from.0..=to.0)
        .map(Day)
        .filter_map(|day| usage_day(call, breakdown, day, state_of(day), name.as_deref(), limit));
    let (corrections, adjustments) = changes_of(breakdown, Days { from, to }, slave, pool);
    Ok(Response::ok(&schema::UsageHistory {
        from: from.into(),
        to: to.into(),
        by: breakdown.by.name().into(),
        kept_from: Some(kept_from.into()),
        days: days.collect(),
        states: period::states(breakdown.state, Days { from, to }, state_of),
        unadjusted_days: unadjusted(breakdown, (from.0..=to.0).filter(|day| may_affect(breakdown, slave, Day(*day)))),
        corrections,
        adjustments,
    }))
}

/// Returns false if a request names a slave whose pool has no change that its figure leaves out.
fn may_affect(breakdown: Breakdown<'_>, slave: Option<&str>, day: Day) -> bool {
    let pool = slave.and_then(|slave| expected_pool(breakdown.state, slave, day));
    pool.is_none_or(|pool| Breakdown { pools: Some(&[pool]), ..breakdown }.omits_adjustments(day))
}

/// Returns the corrections of the slave or the pool that a request names, and that pool's adjustments and late usage.
/// Without a name, they would be too many.
fn changes_of(
    breakdown: Breakdown<'_>,
    Days { from, to }: Days,
    slave: Option<&str>,
    pool: Option<&str>,
) -> (Vec<UsageAdjustment>, Vec<UsageAdjustment>) {
    if slave.is_none() && pool.is_none() {
        return (Vec::new(), Vec::new());
    }

    let state = breakdown.state;
    let is_visible = |target: &Target| {
        breakdown.includes(target.pool) && (pool.is_none() || views::name_of(state, target.pool).as_deref() == pool)
    };
    let effects = views::listed_corrections(state, from, to);
    let effects = effects.filter(|one| slave.is_none_or(|slave| one.slave == slave) && is_visible(&one.target));

    let mut adjustments = Vec::new();
    if slave.is_none() {
        let late = late_usage::counted(state, from, to).filter(|one| is_visible(&one.target));
        adjustments.extend(late.map(|one| views::counted_usage(state, one)));
        adjustments.extend(
            adjustment::between(state, from, to).filter(|one| is_visible(&one.target)).map(views::usage_adjustment),
        );
        adjustments.sort_by_key(|one| one.day);
    }
    (effects.map(|effect| views::correction(state, &effect)).collect(), adjustments)
}

/// Returns the largest users of a period.
pub(in crate::native) fn totals(call: &Call) -> Result {
    let Days { from, to } = period(call)?;
    let pools = pools(call)?;
    let breakdown = breakdown(call, pools.as_deref())?;
    let from = from.max(breakdown.kept_from());

    let (bytes, largest) = totals::largest(breakdown, Days { from, to }, limit(call, DEFAULT_ROWS)?);
    let rows = largest.into_iter().map(|(name, used_bytes)| schema::UsageTotal {
        label: label(breakdown, &name),
        name,
        used_bytes,
        share_permille: permille(used_bytes, bytes),
    });

    let by = breakdown.by.name().into();
    Ok(Response::ok(&schema::UsageTotals {
        from: from.into(),
        to: to.into(),
        by,
        bytes,
        rows: rows.collect(),
        unadjusted_days: unadjusted(breakdown, from.0..=to.0),
    }))
}

/// Parses the `from` and `to` parameters, which default to the last week.
fn period(call: &Call) -> Result<Days> {
    let today = call.view().state.calendar.today;
    let (from, to) = period::bounds(call)?;
    let to = to.unwrap_or(today).min(today);
    let from = from.unwrap_or(to.back(WEEK - 1));
    if from > to || to.0 - from.0 >= MAX_DAYS {
        return Err(bad("from", "must be between 0 and 400 days before `to`"));
    }
    Ok(Days { from, to })
}

/// Returns the usage by hour.
pub(in crate::native) fn hours(call: &Call) -> Result {
    let view = call.view();
    let hours = view.usage.hours.last(HOURS, &view.state).into_iter().map(|(start, volume)| schema::UsageHour {
        start: start.into(),
        bytes: volume.bytes,
        stacks: volume.stacks.into_iter().map(|(stack, bytes)| (stack.to_string(), bytes)).collect(),
    });
    Ok(Response::ok(&schema::UsageHours { hours: hours.collect() }))
}

/// Returns the largest changes of a day against the same weekday a week before.
pub(in crate::native) fn changes(call: &Call) -> Result {
    let default_days_ago = 1;
    let day = day(call, default_days_ago)?;
    let pools = pools(call)?;
    let breakdown = breakdown(call, pools.as_deref())?;
    let limit = limit(call, DEFAULT_ROWS)?;

    let against = day.back(WEEK);
    let kept_from = breakdown.kept_from();
    let largest = if against < kept_from { Vec::new() } else { breakdown.largest_changes([day, against], limit) };
    let rows = largest.into_iter().map(|(name, [used_bytes, before_bytes])| schema::UsageChange {
        label: label(breakdown, &name),
        name,
        used_bytes,
        before_bytes,
    });

    let unadjusted_days = unadjusted(breakdown, [against.0, day.0]);
    let [day, against, kept_from] = [day, against, kept_from].map(Into::into);
    Ok(Response::ok(&schema::UsageChanges { day, against, kept_from, rows: rows.collect(), unadjusted_days }))
}

/// Returns the largest users of a day.
pub(in crate::native) fn top(call: &Call) -> Result {
    let default_days_ago = 0;
    let day = day(call, default_days_ago)?;
    let pools = pools(call)?;
    let breakdown = breakdown(call, pools.as_deref())?;

    let totals = breakdown.totals(day).unwrap_or_default();
    let bytes = breakdown.bytes(&totals);
    let (quota_bytes, over) = quota(call, breakdown, day).unzip();
    let rows = top::top(breakdown, day, limit(call, DEFAULT_ROWS)?).into_iter().map(|row| schema::UsageTopRow {
        label: label(breakdown, &row.name),
        used_bytes: row.used_bytes,
        share_permille: permille(row.used_bytes, bytes),
        average_bytes: row.average_bytes(),
        peak_bytes: row.peak().map(|(_, bytes)| bytes),
        peak_day: row.peak().map(|(day, _)| day.into()),
        before_bytes: row.week_before(day),
        reported_bytes: Some(row.reported_bytes).filter(|reported| *reported != row.used_bytes),
        name: row.name,
    });

    let by = breakdown.by.name().into();
    let kept_from = breakdown.kept_from().into();
    Ok(Response::ok(&schema::UsageTop {
        day: day.into(),
        by,
        bytes,
        quota_bytes,
        over,
        kept_from,
        rows: rows.collect(),
        reported_bytes: reported_bytes(breakdown, day, bytes),
        billed_bytes: breakdown.billed_bytes(day),
        unadjusted_days: unadjusted(breakdown, day.back(top::DAYS).0..=day.0),
    }))
}

/// Returns the reported total of a day, unless it equals these `bytes`.
fn reported_bytes(breakdown: Breakdown<'_>, day: Day, bytes: u64) -> Option<u64> {
    let reported = breakdown.is_adjusted(day).then(|| breakdown.reported_totals(day).unwrap_or_default());
    reported.map(|totals| breakdown.bytes(&totals)).filter(|reported| *reported != bytes)
}

fn permille(part: u64, total: u64) -> u64 {
    u64::try_from(u128::from(part) * 1_000 / u128::from(total.max(1))).unwrap_or_default()
}

/// Returns those of the days whose adjustments or late usage the breakdown leaves out.
fn unadjusted(breakdown: Breakdown<'_>, days: impl IntoIterator<Item = u32>) -> Vec<schema::Date> {
    days.into_iter().map(Day).filter(|day| breakdown.omits_adjustments(*day)).map(Into::into).collect()
}

/// Parses the `day` parameter, which defaults to `ago` days before today.
fn day(call: &Call, ago: u32) -> Result<Day> {
    let today = call.view().state.calendar.today;
    let day = date(call, "day")?.unwrap_or(today.back(ago));
    if day > today {
        return Err(bad("day", &format!("must not be later than today, {today}")));
    }
    Ok(day)
}

fn pool_param(call: &Call) -> Option<&str> {
    call.head.param("pool").filter(|name| !name.is_empty())
}

/// Returns the quota of the pool in the `pool` parameter, and whether the pool exceeded it.
fn quota(call: &Call, breakdown: Breakdown<'_>, day: Day) -> Option<(u64, bool)> {
    pool_param(call).and_then(|_| breakdown.quota(day))
}

/// Returns the ids of the pools with the name in the `pool` parameter, including deleted ones unless `current` is set. An
/// owner is limited to their current pools, because an earlier pool of the same name may have belonged to somebody else.
fn pools(call: &Call) -> Result<Option<Vec<PoolUid>>> {
    let state = &call.view().state;
    let name = pool_param(call);
    if let Some(owned) = owned::pools(call) {
        if let Some(name) = name {
            owned::check(call, name)?;
        }
        let requested = owned.iter().filter(|pool| name.is_none_or(|name| *pool == name));
        let mut uids: Vec<PoolUid> = requested.filter_map(|pool| Some(state.pools.by_name.get(pool)?.uid)).collect();
        uids.sort_unstable();
        return Ok(Some(uids));
    }

    let is_current = call.head.flag("current")?;
    if name.is_none() && !is_current {
        return Ok(None);
    }
    if name.is_some() && !state.rules.counts_usage_by_pool() {
        return Err(needs_upgrade("usage within a pool").into());
    }

    let wanted = state.pools.histories.iter().filter(|(uid, pool)| {
        let exists = || state.pools.by_name.get(&pool.name).is_some_and(|current| current.uid == **uid);
        name.is_none_or(|name| pool.name == name) && (!is_current || exists())
    });
    let uids: Vec<PoolUid> = wanted.map(|(uid, _)| *uid).collect();
    match name {
        Some(name) if uids.is_empty() => Err(missing("pool", name)),
        _ => Ok(Some(uids)),
    }
}

fn label(breakdown: Breakdown<'_>, name: &str) -> Option<String> {
    if breakdown.by == By::Slave { own_label(breakdown.state, name) } else { None }
}

/// Parses the `by` parameter. An owner of pools may only choose a grouping that can be limited to those pools.
fn breakdown<'a>(call: &'a Call, pools: Option<&'a [PoolUid]>) -> Result<Breakdown<'a>> {
    let names_pool = pool_param(call).is_some();
    let by = By::parse(call.head.param("by").unwrap_or(if names_pool { "slave" } else { "pool" }))
        .ok_or_else(|| bad("by", "expected pool, stack, slave, sourcetype, host, source or index"))?;
    if by != By::Pool && !by.is_in_pools() {
        call.caller().must(Right::View)?;
    }
    if names_pool && !by.is_in_pools() {
        return Err(bad("by", "within a pool, usage is available only by slave or by sourcetype"));
    }
    Ok(Breakdown { state: &call.view().state, usage: &call.view().usage, by, pools })
}

fn limit(call: &Call, default: u64) -> Result<usize> {
    let limit = match call.head.number("limit")?.unwrap_or(default) {
        0 => MAX_NAMES,
        limit => limit.min(MAX_NAMES),
    };
    Ok(usize::try_from(limit).unwrap_or(usize::MAX))
}

fn bad(name: &'static str, what: &str) -> ApiError {
    BadRequest::BadQuery { name, what: what.to_owned() }.into()
}

fn usage_day(
    call: &Call,
    breakdown: Breakdown<'_>,
    day: Day,
    state: DayState,
    name: Option<&str>,
    limit: usize,
) -> Option<schema::UsageDay> {
    let totals = breakdown.totals(day)?;
    let rows = breakdown.rows(day, &totals).filter(|row| name.is_none_or(|name| row.name == name));
    let (quota_bytes, over) = quota(call, breakdown, day).unzip();

    let bytes = breakdown.bytes(&totals);
    Some(schema::UsageDay {
        state: Some(state),
        reported_bytes: reported_bytes(breakdown, day, bytes),
        billed_bytes: breakdown.billed_bytes(day),
        day: day.into(),
        closed: day < breakdown.state.calendar.today,
        bytes,
        quota_bytes,
        over,
        unpooled_bytes: if breakdown.pools.is_some() { 0 } else { totals.unpooled_bytes },
        reports: if call.caller().may(Right::View) { totals.reports } else { 0 },
        rows: smallest(rows, limit).into_iter().map(|found| row(breakdown, found)).collect(),
    })
}

fn row(breakdown: Breakdown<'_>, row: Row<'_>) -> schema::UsageRow {
    let Row { used_bytes: Reverse(used_bytes), name, quota_bytes, reported_bytes, is_over } = row;
    schema::UsageRow {
        label: label(breakdown, &name),
        name: name.into_owned(),
        used_bytes,
        quota_bytes,
        over: quota_bytes.map(|_| is_over),
        reported_bytes: (reported_bytes != used_bytes).then_some(reported_bytes),
    }
}
