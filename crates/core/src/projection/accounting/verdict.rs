//! Decides whether an amount would have been enough for the demand of a period.
//!
//! Recorded use is only a lower bound of demand. One day above the amount proves it too small (*short*). The amount is
//! *enough* only if every day was observed, and nothing suggests that demand was held back.
//!
//! Anything that does suggest it is called a *doubt*, and turns "enough" into "unknown". Examples are a job that had to
//! wait, or a closed gate. With a peak of 80 GB, a quota of 70 GB is short. One of 100 GB is enough, unless there is a
//! doubt or a day lacks data.
//!
//! Three kinds of amounts are judged: a stack's quota, a type's seats and workers, and the limit of a source's meter.

use std::cmp::Reverse;

use quartermaster_types::api::{DayState, Sufficiency, Verdict, hours_text, needed_text};
use quartermaster_types::quantity::{at_least, counted, human};

use super::demand::{PastDemand, StackDay};
use super::unreported::Unreported;
use crate::domain::accounting::{features, late_usage};
use crate::domain::license::allowance::Allowance;
use crate::domain::license::{Format, License};
use crate::domain::name::Name;
use crate::domain::pool::Quota;
use crate::domain::seat::history::SeatDay;
use crate::domain::source::Source;
use crate::domain::source::survey::{Holding, holders_of};
use crate::domain::time::Day;
use crate::projection::license::expiry::{Coverage, Loss};

/// Maximum number of pools that a reason names.
const MAX_NAMED_POOLS: usize = 5;

/// What the days of a period show.
#[derive(Default)]
struct Findings {
    observed_days: u32,
    /// The days that were observed before the stack existed. They say nothing about demand, but are not missing data.
    earlier_days: u32,
    short_days: u64,
    /// The highest demand that was seen, as a sentence without final punctuation.
    peak: String,
    /// Why the demand may have been higher.
    doubt: Option<String>,
}

impl Findings {
    fn verdict(self, past: &PastDemand<'_>) -> Verdict {
        let Findings { observed_days, earlier_days, short_days, peak, doubt } = self;
        let days = past.period.length(past.state);

        let (result, reason) = if short_days > 0 {
            let doubt = doubt.map_or_default(|doubt| format!(" {doubt}."));
            (Sufficiency::Short, format!("Too little on {}. {peak}.{doubt}", counted(short_days, "day")))
        } else if let Some(doubt) = doubt {
            (Sufficiency::Unknown, format!("{peak}. {doubt}."))
        } else if observed_days == 0 {
            (Sufficiency::Unknown, "No day of this period was fully observed.".to_owned())
        } else if observed_days + earlier_days < days {
            let reason = format!("{peak}, which fits, but that covers only {observed_days} of {days} days.");
            (Sufficiency::Unknown, reason)
        } else {
            (Sufficiency::Enough, format!("{peak}."))
        };
        Verdict::new(result, reason, observed_days)
    }
}

/// Judges what remains of an allowance after a license has expired. `current` is its use now, if that is measured.
#[must_use]
pub fn of_loss<'a>(
    past: &PastDemand<'_>,
    coverage: &Coverage<'a>,
    license: &License,
    loss: Loss<'a>,
    current: Option<u64>,
) -> Verdict {
    match loss.allowance {
        Allowance::Quota(stack) => of_quota(past, stack, loss.after),
        // A checkout needs both, so neither is enough without the other.
        Allowance::Seats(name) | Allowance::Workers(name) => {
            let seats = coverage.after(license, Allowance::Seats(name));
            of_seats(past, &name.into(), seats, coverage.after(license, Allowance::Workers(name)))
        }
        _ if current > Some(loss.after) => Verdict::new(Sufficiency::Short, "More is in use now.".to_owned(), 0),
        _ => Verdict::new(Sufficiency::Unknown, "Its past use is not recorded.".to_owned(), 0),
    }
}

/// Judges a daily quota for a stack.
#[must_use]
pub fn of_quota(past: &PastDemand<'_>, stack: &str, quota: u64) -> Verdict {
    let days = past.stacks.get(stack).map_or(&[][..], Vec::as_slice);
    let mut findings = Findings::default();
    for day in days {
        findings.observed_days += u32::from(day.is_known && !day.predates_stack);
        findings.earlier_days += u32::from(day.is_known && day.predates_stack);
        findings.short_days += u64::from(day.bytes > quota);
    }

    let peak = days.iter().map(|day| day.bytes).max().unwrap_or(0);
    findings.peak = format!("The busiest day needed {}", at_least(peak));

    let mut doubts = Vec::new();
    // Usage outside any pool may belong to this stack. It is a doubt if it would not have fit, and is otherwise
    // mentioned if it changes the rounded figure (`at_least` formats a size, rounding up).
    let with_unpooled = days.iter().map(|day| day.bytes.saturating_add(day.unpooled)).max().unwrap_or(0);
    if with_unpooled > quota.max(peak) {
        doubts.push(format!("With the slaves that were in no pool, {} was needed", at_least(with_unpooled)));
    } else if at_least(with_unpooled) != at_least(peak) {
        findings.peak += &format!(", or {} with the slaves that were in no pool", at_least(with_unpooled));
    }

    let gated = days.iter().rfind(|usage| past.records.on(usage.day).iter().any(|record| record.gated.contains(stack)));
    if let Some(usage) = gated {
        doubts.push(format!("A gate was closed on {}, so demand may have been higher", usage.day));
    }
    if let Some(refused) = late_usage::refused(past.state, past.period.from, past.period.to).next() {
        doubts.push(format!("Late usage for {} was refused, so demand may have been higher", refused.day));
    }
    let nothing = Unreported::default();
    let unreported = past.unreported.get(stack).unwrap_or(&nothing);
    if let Some(slaves) = &unreported.losses {
        doubts.push(format!("Data of {slaves} is missing, so demand may have been higher"));
    }
    if unreported.has_long_gap {
        doubts.push("A counter's gap spans a whole day, so demand may have been higher".to_owned());
    }
    let with_unreported = with_unpooled.max(peak).saturating_add(unreported.bytes);
    if unreported.bytes > 0 && with_unreported > quota {
        let needed = at_least(with_unreported);
        doubts.push(format!("With the highest usage of the slaves that may lack data, {needed} would be needed"));
    }
    if findings.short_days == 0 {
        doubts.extend(fixed_pools_doubt(past, stack, days, quota));
    }

    findings.doubt = (!doubts.is_empty()).then(|| doubts.join(". "));
    let mut verdict = findings.verdict(past);

    // Silence that would have fit is no doubt beside other usage, because every fleet has hosts that are retired or switched off.
    if verdict.result == Sufficiency::Enough && past.silent_stacks.contains(stack) {
        let reason = "No usage was reported, but a slave is silent, so the demand is unknown.";
        verdict = Verdict::new(Sufficiency::Unknown, reason.to_owned(), verdict.observed_days);
    }
    if peak == 0 {
        verdict = unless_copy(past, verdict, |license| license.meters().any(|meter| meter.stack == stack));
    }
    for note in &unreported.notes {
        verdict.reason += &format!(" {note}");
    }
    verdict
}

/// Doubts the verdict on an amount without any use, if a license in a vendor's format grants it. A site may only serve a
/// copy of that license, while the vendor's own server sees the use.
fn unless_copy(past: &PastDemand<'_>, verdict: Verdict, grants: impl Fn(&License) -> bool) -> Verdict {
    let mut licenses = past.state.licensing.licenses.values();
    let is_copy =
        licenses.any(|license| !matches!(license.format, Format::Native | Format::Builtin) && grants(license));
    if !is_copy || verdict.result != Sufficiency::Enough {
        return verdict;
    }

    let reason = "No use was reported to this cluster, but the vendor's own server may have some.";
    Verdict::new(Sufficiency::Unknown, reason.to_owned(), verdict.observed_days)
}

/// Names today's fixed-size pools if they leave the `MAX` pool less than it has used. That does not prove a shortage,
/// because the slaves that caused the usage may since have moved into those very pools.
fn fixed_pools_doubt(past: &PastDemand<'_>, stack: &str, days: &[StackDay], quota: u64) -> Option<String> {
    let mut fixed: Vec<(Reverse<u64>, &str)> = Vec::new();
    let mut left = quota;
    for pool in past.state.pools.by_name.values().filter(|pool| pool.stack == stack) {
        if let Quota::Bytes(bytes @ 1..) = pool.quota {
            fixed.push((Reverse(bytes), pool.name.as_str()));
            left = left.saturating_sub(bytes);
        }
    }

    let used = days.iter().map(|day| day.max_pool_bytes).max()?;
    if used <= left {
        return None;
    }

    fixed.sort_unstable();
    let mut names = fixed.iter().take(MAX_NAMED_POOLS).map(|(_, name)| *name).collect::<Vec<_>>().join(", ");
    if fixed.len() > MAX_NAMED_POOLS {
        names += &format!(" and {} more", fixed.len() - MAX_NAMED_POOLS);
    }
    Some(format!(
        "Today's fixed-size pools ({names}) leave {} for the MAX pool, which used up to {}",
        human(left),
        at_least(used)
    ))
}

/// Returns true if a checkout was not served at once.
#[must_use]
pub const fn has_unmet_demand(day: &SeatDay) -> bool {
    day.true_denials() > 0 || day.queued > 0 || day.peak_waiting > 0
}

/// Judges a number of seats and workers for a seat type. Days are counted instead of requests, so that retries do not
/// change the result.
#[must_use]
pub fn of_seats(past: &PastDemand<'_>, seat_type: &Name, seats: u64, workers: u64) -> Verdict {
    let state = past.state;
    let is_bound = state.seats.bindings.is_external(seat_type);
    let mut findings = Findings::default();
    let mut peak_seats = 0;
    let mut peak_workers = 0;
    let mut unmet: Vec<Day> = Vec::new();
    let mut last_full = None;

    for day in past.period.recent_days(state) {
        let day_state =
            past.records.state(state, day, |record| record.types.get(seat_type).is_some_and(|demand| demand.is_whole));
        findings.observed_days += u32::from(day_state != DayState::Unknown);

        let used = state.seats.days.get(&(day, seat_type.clone())).copied().unwrap_or_default();
        // A bound type queues jobs for another license server, and counts that server's seats as workers.
        let mut needed = if is_bound { used.peak_workers } else { used.peak_held };
        for demand in past.records.on(day).iter().filter_map(|record| record.types.get(seat_type)) {
            needed = needed.max(demand.seats);
            if demand.was_full {
                last_full = Some(day);
            }
        }

        // If a type has workers at all, every seat takes one.
        let needed_workers = if workers > 0 { used.peak_workers.max(used.peak_held) } else { used.peak_workers };
        peak_seats = peak_seats.max(needed);
        peak_workers = peak_workers.max(needed_workers);

        // A day is short if it needed more than the amount, or all of it while further requests were refused or waited.
        // `max(1)` keeps a type without workers from always counting as exhausted.
        let is_exhausted = needed >= seats || needed_workers >= workers.max(1);
        if needed > seats || needed_workers > workers || (is_exhausted && has_unmet_demand(&used)) {
            findings.short_days += 1;
        }
        if has_unmet_demand(&used) {
            unmet.push(day);
        }
    }

    findings.peak = format!("The peak was {} held or reserved", counted(peak_seats, "seat"));
    if peak_workers > 0 && !is_bound {
        findings.peak += &format!(", and {}", counted(peak_workers, "worker"));
    }
    findings.doubt = seat_doubt(past, seat_type, &unmet, last_full);

    let verdict = findings.verdict(past);
    if past.peaks(seat_type, |day| day.peak_held).iter().any(|peak| *peak > 0) {
        return verdict;
    }
    unless_copy(past, verdict, |license| license.seat_grants().any(|grant| grant.seat_type == *seat_type))
}

/// Returns the strongest reason why the demand for seats may have been higher than the recorded peak.
fn seat_doubt(past: &PastDemand<'_>, seat_type: &Name, unmet: &[Day], last_full: Option<Day>) -> Option<String> {
    if let Some(last) = unmet.last() {
        let days = counted(unmet.len() as u64, "day");
        let refused = format!("were refused or had to wait on {days}, most recently on {last}");
        return Some(match past.seat_time.without_lost(past.state).full_ms(seat_type) {
            0 => format!("Requests {refused}"),
            ms => format!("All seats were taken for {} hours, and requests {refused}", hours_text(ms)),
        });
    }
    if past.state.seats.bindings.is_external(seat_type) {
        return Some("Use outside the queue is not included".to_owned());
    }
    last_full.map(|day| format!("No seat or no worker was left on {day}, so demand may have been higher"))
}

/// Judges a limit for a source's meter, which counts in `unit`. `is_shared` is true if other sources use the same license.
#[must_use]
pub fn of_meter(
    past: &PastDemand<'_>,
    (name, source): (&Name, &Source),
    (meter, unit): (&Name, &str),
    limit: u64,
    is_shared: bool,
) -> Verdict {
    let state = past.state;
    let history = past.features.of(name, meter);
    let mut findings = Findings::default();
    let mut peak = 0;
    let mut highest_demand = 0;
    let mut unmeasured_peak = None;

    let days = source.series.get(meter).into_iter().flat_map(|series| series.days.iter());
    for usage in days.filter(|usage| (past.period.from..=past.period.to).contains(&usage.day)) {
        // Some days have only a peak: those of a source without features, and those up to the cluster's upgrade.
        let measured = history.highest_demand(usage.day);
        let day_state = if measured.is_some() && usage.day > features::first_day(state) {
            history.state(state, usage.day)
        } else {
            unmeasured_peak = unmeasured_peak.max(Some(usage.used));
            past.records.state(state, usage.day, |record| record.watched.contains(name))
        };

        let demand = usage.used.max(measured.unwrap_or(0));
        findings.observed_days += u32::from(day_state != DayState::Unknown);
        findings.short_days += u64::from(demand > limit);
        peak = peak.max(usage.used);
        highest_demand = highest_demand.max(demand);

        let was_full = history.on(usage.day).any(|time| time.full_ms > 0);
        if was_full || (usage.used > 0 && usage.limit == Some(usage.used)) {
            findings.doubt = Some(format!("The limit was reached on {}, so demand may have been higher", usage.day));
        }
    }

    findings.peak = format!("The highest reading was {}", needed_text(peak, unit));
    if highest_demand > peak {
        findings.peak += &format!(", or {highest_demand} with those that were reserved or requested");
    }

    // A peak leaves out the seats that the server reserves, and no reading shows the jobs in this cluster's queue.
    let reserved = holders_of(&source.survey.holders, meter).filter(|(holder, _)| holder.holding == Holding::Reserved);
    let reserved = reserved.map(|(_, seats)| seats).fold(0, u64::saturating_add);
    let lacks_room_for_reserved =
        unmeasured_peak.is_some_and(|peak| peak.saturating_add(reserved) > limit.max(highest_demand));

    let bound = state.seats.bindings.of_source(name).filter(|(_, bound)| bound.binding.feature == *meter);
    let mut bound_days = bound.filter_map(|(seat_type, _)| past.seats.get(seat_type)).flatten();

    let doubts = [
        (bound_days.any(|day| has_unmet_demand(day)), "Jobs were refused or had to wait"),
        (lacks_room_for_reserved, "The server also keeps seats reserved"),
        (source.verdict.estimated.contains(meter), "The readings are estimates"),
        (is_shared, "Other sources use the same license"),
    ];
    if let Some((_, doubt)) = doubts.into_iter().find(|(applies, _)| *applies) {
        findings.doubt = Some(doubt.to_owned());
    }
    findings.verdict(past)
}
