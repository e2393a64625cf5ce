//! Counts ended seat sessions for Prometheus. The state keeps daily totals and drops old days, but a counter must
//! never decrease, so each scrape adds the increase since the previous scrape.
//!
//! For example, if today's total of returned seats was 7 at the previous scrape and is 10 now, the counter grows by 3.

use std::collections::BTreeMap;

use ::metrics::counter;
use parking_lot::Mutex;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::Day;
use quartermaster_replica::metrics;

const CAUSES: [&str; 3] = ["returned", "lease_ended", "taken_away"];

/// The number of ended sessions, by day, seat type and cause.
type DailyTotals = BTreeMap<(Day, Name), [u64; CAUSES.len()]>;

/// The totals from the previous scrape, or `None` before the first scrape.
#[derive(Default)]
pub(super) struct SeatReleases(Mutex<Option<DailyTotals>>);

impl SeatReleases {
    /// Adds the sessions that ended since the last scrape. Only the totals of today and yesterday can still change.
    pub(super) fn record(&self, state: &State) {
        let yesterday = state.calendar.today.back(1);
        let days = state.seats.days.iter().filter(|((day, _), _)| *day >= yesterday);
        let current: DailyTotals =
            days.map(|(key, day)| (key.clone(), [day.returned, day.lease_ended, day.taken_away])).collect();
        let mut previous = self.0.lock();

        // Start every series at zero, so that `rate` sees its first increase.
        let series = |seat_type: &Name, cause| counter!(metrics::SEAT_RELEASES, "product" => seat_type.to_string(), "cause" => cause);
        for seat_type in state.seats.types.keys() {
            for cause in CAUSES {
                series(seat_type, cause).increment(0);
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
            for ((cause, count), recorded) in CAUSES.into_iter().zip(counts).zip(recorded) {
                series(seat_type, cause).increment(count.saturating_sub(*recorded));
                // A concurrent scrape may already have seen a newer state.
                *recorded = count.max(*recorded);
            }
        }
    }
}
