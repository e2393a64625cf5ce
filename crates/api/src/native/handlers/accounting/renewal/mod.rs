//! `GET /renewals`: the licenses that expire soon, and how many seats and how much volume were needed.
//!
//! Each seat type and stack gets a verdict on its amount. A seat type's `levels` are pairs of a number of seats and the
//! milliseconds for which exactly that many were in use.

mod csv;
pub(in crate::native) mod feature;
pub(in crate::native) mod licenses;

use std::collections::BTreeSet;

use quartermaster_core::domain::accounting::figure;
use quartermaster_core::domain::accounting::seats::Unit;
use quartermaster_core::domain::accounting::settlement::Days;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::seat::history::SeatDay;
use quartermaster_core::domain::state::State;
use quartermaster_core::projection::accounting::demand::{PastDemand, StackDay, percentile};
use quartermaster_core::projection::accounting::entries;
use quartermaster_core::projection::accounting::verdict::{self, has_unmet_demand};

use super::period::{self, CoverageNotes, bad, count};
use super::{missing_data, sheet};
use crate::native::handlers::{Call, Result};
use crate::native::schema::{
    Percentiles, PeriodPreset, Renewals, SeatDemand, SeatLevel, Sufficiency, VolumeDemand, WHOLE_PPM,
};
use crate::response::Response;

const DEFAULT_WITHIN_DAYS: u64 = 90;
/// Maximum number of days to look ahead, which is about ten years.
const MAX_WITHIN_DAYS: u32 = 3_660;

pub(in crate::native) fn get(call: &Call) -> Result {
    let state = &*call.view().state;
    let period = period::requested(call, PeriodPreset::Last365Days)?;
    let is_csv = sheet::is_requested(call)?;
    let within_days = u32::try_from(call.head.number("within")?.unwrap_or(DEFAULT_WITHIN_DAYS)).unwrap_or(u32::MAX);
    if within_days > MAX_WITHIN_DAYS {
        return Err(bad("within", format!("must be at most {MAX_WITHIN_DAYS} days")));
    }
    let feature = feature::requested(call)?;

    let past = PastDemand::new(state, &call.view().usage, period);
    let mut renewals = Renewals {
        within_days,
        from: period.from.into(),
        to: period.to.into(),
        volume_coverage: None,
        seat_coverage: None,
        notes: Vec::new(),
        licenses: licenses::expiring(&past, state.now.plus_ms(u64::from(within_days) * 86_400_000)),
        contracts: Vec::new(),
        seat_types: Vec::new(),
        stacks: Vec::new(),
        missing_data: Vec::new(),
        feature: None,
    };
    match feature {
        Some((source, feature)) => feature::add(&mut renewals, &past, source, feature)?,
        None => add_all(&mut renewals, &past),
    }
    Ok(if is_csv { csv::response(&renewals) } else { Response::ok(&renewals) })
}

/// Adds the contracts, and the demand for all stacks and seat types.
fn add_all(renewals: &mut Renewals, past: &PastDemand<'_>) {
    let PastDemand { state, period, .. } = *past;
    let types: BTreeSet<Name> = past.seats.keys().copied().cloned().chain(past.seat_time.types(state)).collect();
    renewals.contracts = licenses::contracts(past, &renewals.licenses);
    renewals.seat_types = types.iter().map(|name| seat_demand(past, name, &past.levels(name))).collect();
    renewals.stacks = past.stacks.iter().map(|(id, days)| volume_demand(past, id, days)).collect();

    let entries: Vec<_> = entries::in_period(state, period).collect();
    let mut gaps = CoverageNotes::new(state, period);
    renewals.volume_coverage = (!past.stacks.is_empty()).then(|| gaps.of_volume(period.from, &entries, |_pool| true));
    renewals.seat_coverage = (!types.is_empty()).then(|| gaps.of_seats(&past.seat_time, Unit::Seats, &[]));
    renewals.notes = gaps.notes;
    renewals.missing_data = missing_data::list(state, &past.missing_data, &mut renewals.notes);

    if !past.stacks.is_empty() {
        renewals.notes.extend(period::provisional_note(state, period));
    }
    if figure::pool_changes(state, period.from, period.to).next().is_some() {
        renewals.notes.push("The volume includes adjustments or late usage, which warnings do not follow.".to_owned());
    }
    if figure::slave_changes(state, period.from, period.to).next().is_some() {
        renewals
            .notes
            .push("The volume includes corrections of slaves. True-up reports show it as reported.".to_owned());
    }
    renewals.notes.extend(observed_period_note(state, period));
}

/// Returns a note if the default period begins before the cluster's observations do. The verdict "enough" requires data
/// for every day, so it is only possible for the shorter period that the note suggests.
fn observed_period_note(state: &State, period: Days) -> Option<String> {
    let is_default =
        PeriodPreset::Last365Days.days(state.calendar.today.into()) == Some((period.from.into(), period.to.into()));
    let observed = Days::observed(state);
    (is_default && observed.from > period.from).then(|| {
        "To judge only the days that were observed, run `quartermaster renewals --period observed`.".to_owned()
    })
}

/// Returns the percentiles of sorted pairs of a value and its weight, or `None` if there is no data.
fn percentiles(weighted: &[(u64, u64)]) -> Option<Percentiles> {
    let at = |percent| percentile(weighted, percent);
    Some(Percentiles { p50: at(50)?, p90: at(90)?, p95: at(95)?, p99: at(99)? })
}

fn daily_percentiles(values: &[u64]) -> Option<Percentiles> {
    let mut weighted: Vec<(u64, u64)> = values.iter().map(|value| (*value, 1)).collect();
    weighted.sort_unstable();
    percentiles(&weighted)
}

/// Returns the volume of each day on which the stack existed and its usage is known.
fn known_bytes(days: &[StackDay]) -> Vec<u64> {
    days.iter().filter(|day| day.is_known && !day.predates_stack).map(|day| day.bytes).collect()
}

fn volume_demand(past: &PastDemand<'_>, id: &Name, days: &[StackDay]) -> VolumeDemand {
    let quota_bytes = past.state.licensing.stacks.get(id).map_or(0, |stack| stack.quota_bytes);
    let known = known_bytes(days);
    VolumeDemand {
        stack: id.to_string(),
        quota_bytes,
        percentiles: daily_percentiles(&known),
        peak_bytes: days.iter().map(|day| day.bytes).max().unwrap_or(0),
        idle_days: count(known.iter().filter(|bytes| **bytes == 0).count()),
        days_over: count(days.iter().filter(|day| day.is_over).count()),
        verdict: Some(verdict::of_quota(past, id, quota_bytes)),
    }
}

/// Takes the time for which each number of seats was in use, in ascending order of seats, and adds the share of the
/// time for which that number was enough. If 1 seat was in use for 3 hours and 2 seats for 1 hour, then 1 seat covers
/// 75% and 2 seats cover 100%.
fn cumulative_levels(levels: &[(u64, u64)]) -> Vec<SeatLevel> {
    let total_ms: u128 = levels.iter().map(|(_, ms)| u128::from(*ms)).sum();
    let mut covered_ms = 0;
    let mut cumulative = Vec::with_capacity(levels.len());
    for &(seats, ms) in levels {
        covered_ms += u128::from(ms);
        let covered_ppm = u64::try_from(covered_ms * u128::from(WHOLE_PPM) / total_ms).unwrap_or(WHOLE_PPM);
        cumulative.push(SeatLevel { seats, ms, covered_ppm });
    }
    cumulative
}

fn seat_demand(past: &PastDemand<'_>, name: &Name, levels: &[(u64, u64)]) -> SeatDemand {
    let days = past.seats.get(name).map_or(&[][..], Vec::as_slice);
    let sum = |field: fn(&SeatDay) -> u64| days.iter().map(|day| field(day)).fold(0, u64::saturating_add);
    let (count, workers) =
        past.state.seats.types.get(name).map_or((0, 0), |seat_type| (seat_type.count, seat_type.workers));
    let verdict = verdict::of_seats(past, name, count, workers);

    // A job of a bound type may need several of the source's seats, and their number is stored as the session's
    // workers.
    let is_bound = past.state.seats.bindings.is_external(name);
    let peak = past.peaks(name, if is_bound { |day| day.peak_workers } else { |day| day.peak_held }).into_iter().max();
    let peak_used = peak.unwrap_or(0);
    let never_used = count.saturating_sub(peak_used);
    let percentiles = percentiles(levels);

    let peak_text = match never_used {
        0 => format!("the peak was {peak_used}, and {count} {} licensed", if count == 1 { "is" } else { "are" }),
        1 => format!("1 of {count} was never used"),
        _ => format!("{never_used} of {count} were never used"),
    };
    let text = match percentiles.as_ref().map(|percentiles| percentiles.p99) {
        // The queue sees only a part of the demand, so it cannot say that any seats are unused.
        _ if is_bound && peak.is_some() => {
            format!("Jobs held at most {peak_used} of {count}. Use outside the queue is not included.")
        }
        _ if is_bound => "No job was recorded in this period.".to_owned(),
        // If demand went unserved, the percentiles understate it, because use cannot exceed the licensed seats. Show
        // the verdict's reason instead.
        _ if verdict.result == Sufficiency::Short || days.iter().any(|day| has_unmet_demand(day)) => {
            verdict.reason.clone()
        }
        None if peak.is_none() => "No use was recorded in this period.".to_owned(),
        None => format!("Seat time was not measured; {peak_text}."),
        Some(0) => format!("All seats were idle for at least 99% of the time; {peak_text}."),
        Some(1) => format!("1 seat covers 99% of the time; {peak_text}."),
        Some(seats) => format!("{seats} seats cover 99% of the time; {peak_text}."),
    };

    SeatDemand {
        product: name.to_string(),
        count,
        peak_used,
        never_used: (peak.is_some() && !is_bound).then_some(never_used),
        percentiles,
        levels: cumulative_levels(levels),
        true_denials: sum(SeatDay::true_denials),
        served: sum(|day| day.served),
        waited_ms: sum(|day| day.waited_ms),
        text,
        denied_users: past.records.denied_users(name),
        verdict: Some(verdict),
    }
}
