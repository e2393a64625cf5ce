//! Describes corrected usage, and what else an operator should know about it.

use std::collections::BTreeSet;

use quartermaster_core::domain::accounting::correction::{self, SlaveDay};
use quartermaster_core::domain::accounting::withdrawal::{self, Meter};
use quartermaster_core::domain::accounting::{adjustment, figure};
use quartermaster_core::domain::event::DayTotals;
use quartermaster_core::domain::gate::policy::GatePolicy;
use quartermaster_core::domain::pool::{PoolUid, Quota};
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::Day;
use quartermaster_core::domain::usage::day;
use quartermaster_types::quantity::used_of;

use crate::native::schema::{
    BilledDay, CorrectedDay, CorrectedUsage, CorrectedWarning, Date, NewCorrection, days_text,
};
use crate::native::views::accounting::{name_of, usage_adjustment};

/// A gate's thresholds are in hundredths of a percent.
const WHOLE_BUDGET: u128 = 10_000;

/// Describes the selected usage in the state after a request. `notes` come from the selection.
pub(super) fn describe(
    state: &State,
    request: &NewCorrection,
    usage: &[(SlaveDay, u64)],
    mut notes: Vec<String>,
) -> CorrectedUsage {
    let today = day::totals(state);
    let mut days = Vec::new();
    let mut pools: BTreeSet<(Day, Option<PoolUid>)> = BTreeSet::new();
    for (one, reported_bytes) in usage {
        let stored = correction::get(state, one);
        let moved_to = stored.and_then(|stored| stored.moved.as_ref()).map(|moved| moved.to);
        pools.insert((one.day, one.pool));
        pools.extend(moved_to.map(|to| (one.day, Some(to))));
        days.push(CorrectedDay {
            day: one.day.into(),
            slave: one.slave.to_string(),
            pool: name_of(state, one.pool),
            moved_to: name_of(state, moved_to),
            reported_bytes: *reported_bytes,
            bytes: stored.map_or(*reported_bytes, correction::Correction::bytes),
            warning: one.pool.and_then(|pool| warning(state, one.day, pool, &today)),
        });
    }

    notes.extend(further_reports(state, request, usage));
    if request.move_to.is_some() && days.iter().any(|day| day.warning == Some(CorrectedWarning::Stands)) {
        notes.push("A move changes the bill, but neither withdraws nor adds a warning.".to_owned());
    }
    let of_today = pools.iter().filter(|(day, _)| *day == state.calendar.today);
    notes.extend(of_today.filter_map(|(_, pool)| closing_gate(state, (*pool)?)));

    let of_pools = pools.iter().flat_map(|(day, pool)| adjustment::of_pool(state, *day, *pool));
    CorrectedUsage { days, pools: Vec::new(), adjustments: of_pools.map(usage_adjustment).collect(), notes }
}

/// Returns the days of pools whose bill differs between two states. `usage` is in the order of its days.
pub(super) fn billed_days(before: &State, after: &State, usage: &[(SlaveDay, u64)]) -> Vec<BilledDay> {
    let mut rows = Vec::new();
    for of_day in usage.chunk_by(|(one, _), (next, _)| one.day == next.day) {
        let day = of_day[0].0.day;
        let receiver = |state, one| correction::get(state, one)?.moved.as_ref().map(|moved| Some(moved.to));
        let pools = of_day.iter().flat_map(|(one, _)| [Some(one.pool), receiver(before, one), receiver(after, one)]);

        // Both figures rest on the same reports, of which more may have arrived in between.
        let reported = figure::reported(after, day).unwrap_or_default();
        for pool in pools.flatten().collect::<BTreeSet<_>>() {
            let [before_bytes, bytes] =
                [before, after].map(|state| figure::billed_to_pool(state, day, pool, reported.bytes_of(pool)));
            if before_bytes != bytes {
                rows.push(BilledDay { day: day.into(), pool: name_of(after, pool), before_bytes, bytes });
            }
        }
    }
    rows
}

/// Says how reports that may still arrive will count.
fn further_reports(state: &State, request: &NewCorrection, usage: &[(SlaveDay, u64)]) -> Option<String> {
    let estimate = |one: &SlaveDay| correction::get(state, one)?.set.as_ref().filter(|set| set.is_estimate());
    if request.set_bytes.is_some() && usage.iter().all(|(one, _)| estimate(one).is_some()) {
        return Some("This is an estimate. If reports arrive, the day is billed the greater of the two.".to_owned());
    }

    let days: BTreeSet<Day> = usage.iter().map(|(one, _)| one.day).collect();
    let open_days: Vec<Date> = days.range(state.calendar.oldest()..).copied().map(Date::from).collect();
    let moves_back = request.set_bytes.is_none() && request.move_to == request.pool;
    if request.undo || request.drop_estimate || moves_back || open_days.is_empty() {
        return None;
    }
    let open_days = days_text(&open_days);
    Some(match request.set_bytes {
        Some(_) => format!("Further reports for {open_days} count on top of this figure."),
        None => format!("Further reports for {open_days} stay in their own pool. If any arrive, repeat this move."),
    })
}

/// Returns what has become of a pool's warning, if its reports have exceeded its quota.
fn warning(state: &State, day: Day, pool: PoolUid, today: &DayTotals) -> Option<CorrectedWarning> {
    let meter = Meter::Pool(pool);
    if day == state.calendar.today {
        let reported = meter.usage_in(today).filter(|usage| usage.is_over())?;
        let is_over = figure::counted(state, day, &meter, reported).is_over();
        return Some(if is_over { CorrectedWarning::Stands } else { CorrectedWarning::Avoided });
    }

    if withdrawal::is_withdrawn(state, day, meter) {
        return Some(CorrectedWarning::Withdrawn);
    }
    state.pools.histories.get(&pool)?.over_days.contains(&day).then_some(CorrectedWarning::Stands)
}

/// Returns a note if a pool reaches the closing threshold of its gate today only because its usage was changed.
fn closing_gate(state: &State, pool: PoolUid) -> Option<String> {
    let pool = state.pools.by_name.get(state.pools.names.get(&pool)?)?;
    let Quota::Bytes(budget) = pool.quota else { return None };
    let policy = GatePolicy::of(state, &pool.name);

    let reported = pool.used.on(state.calendar.today);
    let corrected = figure::billed_to_pool(state, state.calendar.today, Some(pool.uid), reported);
    let closes = |bytes: u64| u128::from(bytes) * WHOLE_BUDGET >= u128::from(budget) * u128::from(policy.close_at);
    if policy.warn_only || closes(reported) || !closes(corrected) {
        return None;
    }
    Some(format!(
        "Pool {} now has {} today, so agents that enforce its gate close it.",
        pool.name,
        used_of(corrected, budget)
    ))
}
