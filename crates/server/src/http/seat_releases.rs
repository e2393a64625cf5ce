//! Counts ended seat sessions for Prometheus. The state keeps daily totals and drops old days, but a counter must
//! never decrease, so each scrape adds the increase since the previous scrape.

use std::collections::BTreeMap;

use ::metrics::counter;
use parking_lot::Mutex;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::Day;
use quartermaster_replica::metrics;

const CAUSES: [&str; 3] = ["returned", "lease_ended", "taken_away"];

/// The number of ended sessions, by day, seat type and cause.
type Sums = BTreeMap<(Day, Name), [u64; CAUSES.len()]>;

/// The totals from the previous scrape, or `None` before the first scrape.
#[derive(Default)]
pub(super) struct SeatReleases(Mutex<Option<Sums>>);

impl SeatReleases {
    /// Adds the sessions that ended since the last scrape. Only the totals of today and yesterday can still change.
    pub(super) fn record(&self, state: &State) {
        let since = state.calendar.today.back(1);
        let days = state.seats.days.iter().filter(|((day, _), _)| *day >= since);
        let now: Sums = days.map(|(key, day)| (key.clone(), [day.returned, day.lease_ended, day.taken_away])).collect();
        let mut last = self.0.lock();
        let series = |seat_type: &Name, cause| counter!(metrics::SEAT_RELEASES, "product" => seat_type.to_string(), "cause" => cause);
        for (seat_type, cause) in state.seats.types.keys().flat_map(|seat_type| CAUSES.map(|cause| (seat_type, cause)))
        {
            series(seat_type, cause).increment(0);
        }
        let Some(last) = last.as_mut() else {
            *last = Some(now);
            return;
        };
        last.retain(|(day, _), _| *day >= since);
        for (key, counts) in now {
            let known = last.entry(key.clone()).or_default();
            for ((cause, count), known) in CAUSES.into_iter().zip(counts).zip(known) {
                series(&key.1, cause).increment(count.saturating_sub(*known));
                // A concurrent scrape may already have seen a newer state.
                *known = count.max(*known);
            }
        }
    }
}
