//! Counts ended sessions and denied checkouts for Prometheus. The state keeps daily totals and drops old days, but a
//! counter must never decrease, so each scrape adds the increase since the previous scrape.
//!
//! For example, if today's total of returned seats was 7 at the previous scrape and is 10 now, the counter grows by 3.

use std::collections::BTreeMap;

use ::metrics::counter;
use parking_lot::Mutex;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::seat::history::SeatDay;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::Day;
use quartermaster_replica::metrics;

/// A metric, the name and value of the label that follows `product`, and the daily total that it counts.
type Series = (&'static str, &'static str, &'static str, fn(&SeatDay) -> u64);

const SERIES: [Series; 8] = [
    (metrics::SEAT_RELEASES, "cause", "returned", |day| day.returned),
    (metrics::SEAT_RELEASES, "cause", "lease_ended", |day| day.lease_ended),
    (metrics::SEAT_RELEASES, "cause", "taken_away", |day| day.taken_away),
    (metrics::SEAT_DENIALS, "reason", "no_seats", |day| day.no_seats),
    (metrics::SEAT_DENIALS, "reason", "no_workers", |day| day.no_workers),
    (metrics::SEAT_DENIALS, "reason", "expired", |day| day.expired),
    (metrics::SEAT_DENIALS, "reason", "rules", |day| day.by_rule),
    (metrics::SEAT_DENIALS, "reason", "unserved", |day| day.unserved),
];

/// The total of each series, by day and seat type.
type DailyTotals = BTreeMap<(Day, Name), [u64; SERIES.len()]>;

/// The totals from the previous scrape, or `None` before the first scrape.
#[derive(Default)]
pub(super) struct SeatCounters(Mutex<Option<DailyTotals>>);

impl SeatCounters {
    /// Adds what has happened since the last scrape. Only the totals of today and yesterday can still change.
    pub(super) fn record(&self, state: &State) {
        let yesterday = state.calendar.today.back(1);
        let days = state.seats.days.iter().filter(|((day, _), _)| *day >= yesterday);
        let current: DailyTotals = days.map(|(key, day)| (key.clone(), SERIES.map(|(.., total)| total(day)))).collect();
        let mut previous = self.0.lock();

        // Start every series at zero, so that `rate` sees its first increase.
        for seat_type in state.seats.types.keys() {
            for series in SERIES {
                increment(series, seat_type, 0);
            }
        }

        // The first scrape only sets the baseline.
        let Some(previous) = previous.as_mut() else {
            *previous = Some(current);
            return;
        };

        previous.retain(|(day, _), _| *day >= yesterday);
        for (key, counts) in current {
            let (_, seat_type) = &key;
            let recorded = previous.entry(key.clone()).or_default();
            for ((series, count), recorded) in SERIES.into_iter().zip(counts).zip(recorded) {
                increment(series, seat_type, count.saturating_sub(*recorded));
                // A concurrent scrape may already have seen a newer state.
                *recorded = count.max(*recorded);
            }
        }
    }
}

fn increment((metric, label, value, _): Series, seat_type: &Name, count: u64) {
    counter!(metric, "product" => metrics::label(seat_type), label => value).increment(count);
}
