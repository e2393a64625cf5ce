//! Decides whether an amount would have been enough for the demand of a period.
//!
//! Granted use is only a lower bound of demand. One day above the amount therefore proves that it is short, but it is
//! enough only if every day was observed, and nothing suggests that demand was held back.

use quartermaster_types::api::{DayState, Sufficiency, Verdict, hours_text, needed_text};
use quartermaster_types::quantity::{at_least, counted};

use super::allowance::Allowance;
use super::demand::Past;
use super::expiry::{Coverage, Loss};
use crate::domain::license::License;
use crate::domain::name::Name;
use crate::domain::seat::history::SeatDay;
use crate::domain::source::survey::{Holding, holders_of};
use crate::domain::source::{Source, SourceLicense};
use crate::domain::time::Day;

/// What the days of a period show.
#[derive(Default)]
struct Findings {
    observed_days: u32,
    short_days: u64,
    /// The highest demand that was seen, as a sentence without its period.
    peak: String,
    /// Why the demand may have been higher.
    doubt: Option<String>,
}

impl Findings {
    fn verdict(self, past: &Past<'_>) -> Verdict {
        let Findings { observed_days, short_days, peak, doubt } = self;
        let days = past.period.length(past.state);

        let (result, reason) = if short_days > 0 {
            let doubt = doubt.map(|doubt| format!(" {doubt}.")).unwrap_or_default();
            (Sufficiency::Short, format!("Too little on {}. {peak}.{doubt}", counted(short_days, "day")))
        } else if let Some(doubt) = doubt {
            (Sufficiency::Unknown, format!("{peak}. {doubt}."))
        } else if observed_days == 0 {
            (Sufficiency::Unknown, "No day of this period was fully observed.".to_owned())
        } else if observed_days < days {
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
    past: &Past<'_>,
    coverage: &Coverage<'a>,
    license: &License,
    loss: Loss<'a>,
    current: Option<u64>,
) -> Verdict {
    match loss.of {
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
pub fn of_quota(past: &Past<'_>, stack: &str, quota: u64) -> Verdict {
    let days = past.stacks.get(stack).map_or(&[][..], Vec::as_slice);
    let mut findings = Findings::default();
    for day in days {
        findings.observed_days += u32::from(day.is_known);
        findings.short_days += u64::from(day.needed > quota);
    }

    let peak = days.iter().max_by_key(|day| day.needed).copied().unwrap_or_default();
    findings.peak = format!("The busiest day needed {}", at_least(peak.needed));
    if peak.needed > peak.bytes {
        findings.peak += ", including the unused quota of fixed-size pools";
    }

    let gated = days.iter().rfind(|one| past.records.on(one.day).iter().any(|record| record.gated.contains(stack)));
    findings.doubt = gated.map(|one| format!("A gate was closed on {}, so demand may have been higher", one.day));

    let with_unpooled = days.iter().map(|day| day.needed.saturating_add(day.unpooled)).max().unwrap_or(0);
    if with_unpooled > quota.max(peak.needed) {
        findings.doubt = Some(format!("With the slaves that were in no pool, {} was needed", at_least(with_unpooled)));
    } else if with_unpooled > peak.needed {
        findings.peak += &format!(", or {} with the slaves that were in no pool", at_least(with_unpooled));
    }
    findings.verdict(past)
}

/// Returns true if a checkout was not served at once.
#[must_use]
pub const fn has_unmet_demand(day: &SeatDay) -> bool {
    day.true_denials() > 0 || day.queued > 0 || day.peak_waiting > 0
}

/// Judges a number of seats and workers for a seat type. Days are counted instead of requests, so that retries do not
/// change the result.
#[must_use]
pub fn of_seats(past: &Past<'_>, seat_type: &Name, seats: u64, workers: u64) -> Verdict {
    let state = past.state;
    let is_bound = state.seats.bindings.is_external(seat_type);
    let mut findings = Findings::default();
    let mut peak_seats = 0;
    let mut peak_workers = 0;
    let mut unmet: Vec<Day> = Vec::new();
    let mut last_full = None;

    for day in past.period.recent_days(state) {
        let day_state =
            past.records.state(state, day, |record| record.types.get(seat_type).is_some_and(|it| it.is_whole));
        findings.observed_days += u32::from(day_state != DayState::Unknown);

        let used = state.seats.days.get(&(day, seat_type.clone())).copied().unwrap_or_default();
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
    findings.verdict(past)
}

fn seat_doubt(past: &Past<'_>, seat_type: &Name, unmet: &[Day], last_full: Option<Day>) -> Option<String> {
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

/// Judges a limit for the meter of a source's license. `is_shared` is true if other sources use the same license.
#[must_use]
pub fn of_meter(
    past: &Past<'_>,
    (name, source, license): (&Name, &Source, &SourceLicense),
    limit: u64,
    is_shared: bool,
) -> Verdict {
    let state = past.state;
    let mut findings = Findings::default();
    let mut peak = 0;

    let days = source.series.get(&license.meter).into_iter().flat_map(|series| series.days.iter());
    for one in days.filter(|one| (past.period.from..=past.period.to).contains(&one.day)) {
        let day_state = past.records.state(state, one.day, |record| record.watched.contains(name));
        findings.observed_days += u32::from(day_state != DayState::Unknown);
        findings.short_days += u64::from(one.used > limit);
        peak = peak.max(one.used);
        if one.used > 0 && one.limit == Some(one.used) {
            findings.doubt = Some(format!("The limit was reached on {}, so demand may have been higher", one.day));
        }
    }
    findings.peak = format!("The highest reading was {}", needed_text(peak, &license.unit));

    let reserved = holders_of(&source.survey.holders, &license.meter).filter(|(it, _)| it.holding == Holding::Reserved);
    let with_reserved = reserved.map(|(_, seats)| seats).fold(peak, u64::saturating_add);
    let bound = state.seats.bindings.of_source(name).filter(|(_, bound)| bound.binding.feature == license.meter);
    let mut bound_days = bound.filter_map(|(seat_type, _)| past.seats.get(seat_type)).flatten();
    let doubts = [
        (bound_days.any(|day| has_unmet_demand(day)), "Jobs were refused or had to wait"),
        (with_reserved > limit.max(peak), "The server also keeps seats reserved"),
        (source.verdict.estimated.contains(&license.meter), "The readings are estimates"),
        (is_shared, "Other sources use the same license"),
    ];
    if let Some((_, doubt)) = doubts.into_iter().find(|(applies, _)| *applies) {
        findings.doubt = Some(doubt.to_owned());
    }
    findings.verdict(past)
}
