//! Dates usage. Bytes are spread evenly over the time in which they can have been written, so that each license day gets
//! its share.
//!
//! For example, 900 bytes were written between 22:00 and 01:00. The first day has two of the three hours, and gets 600
//! bytes dated 23:00. The second day gets 300 bytes dated 00:30.
//!
//! The cluster accepts no ordinary reports for a final day. Bytes that were written while the agent watched their file
//! (`Origin::Watched`) can still be added for as long as the cluster keeps the day, but older content cannot. Time
//! before that *horizon* is not divided. Each share becomes one row of a usage report.

use quartermaster_core::domain::accounting::MAX_DAYS;
use quartermaster_system::zone::Zone;
use quartermaster_types::api::Timestamp;
use quartermaster_types::duration::DAY_MS;

use crate::spool::origin::Origin;
use crate::spool::state::Label;

/// A license day may begin at any quarter of an hour, but never within one.
pub(crate) const SLOT_MS: u64 = 15 * 60_000;
/// The age from which usage belongs to a final day in every time zone.
pub(crate) const FINAL_AGE_MS: u64 = 5 * DAY_MS;
/// Maximum size of the rows that dividing one measurement into days adds, in bytes. Beyond it, days are combined.
const MAX_BYTES_FOR_DAYS: u64 = 64 << 20;
/// The same for quarters of an hour.
const MAX_BYTES_FOR_SLOTS: u64 = 2 << 20;

/// Measured bytes, with the earliest and the latest time at which they can have been written.
#[derive(Debug)]
pub(crate) struct Usage {
    /// The slave; `None` is the agent itself.
    pub(crate) owner: Option<String>,
    pub(crate) origin: Origin,
    pub(crate) label: Label,
    pub(crate) bytes: u64,
    pub(crate) from_ms: u64,
    pub(crate) to_ms: u64,
    /// True if an earlier state directory may have reported some of the bytes, although their origin is `Watched`.
    pub(crate) may_overlap: bool,
}

/// Estimates how many bytes were written until `at_ms`, if all of them were written evenly from `from_ms` to `to_ms`.
pub(crate) fn bytes_until(bytes: u64, from_ms: u64, to_ms: u64, at_ms: u64) -> u64 {
    (u128::from(bytes) * u128::from(at_ms - from_ms) / u128::from(to_ms - from_ms)) as u64
}

impl Usage {
    /// Returns the time before which the cluster counts none of these bytes on their day, so that dates do not matter.
    fn horizon_ms(&self, now_ms: u64) -> u64 {
        let max_age_ms = if self.origin == Origin::Watched { u64::from(MAX_DAYS + 2) * DAY_MS } else { FINAL_AGE_MS };
        now_ms.saturating_sub(max_age_ms)
    }

    /// Returns the length of the time that is divided.
    pub(crate) fn divided_ms(&self, now_ms: u64) -> u64 {
        self.to_ms.saturating_sub(self.from_ms.max(self.horizon_ms(now_ms)))
    }
}

/// Divides the usage of one measurement at the cluster's midnights, or at every quarter of an hour if its time zone is
/// unknown.
pub(crate) struct Divider<'a> {
    zone: Option<&'a Zone>,
    now_ms: u64,
    /// The number of days or quarters of an hour in a period. It is 1 unless that would make too many rows.
    units_per_period: usize,
}

impl<'a> Divider<'a> {
    /// Chooses the shortest period for which the rows stay within their size limit. `weight` returns the size of a row.
    pub(crate) fn new(zone: Option<&'a Zone>, usages: &[Usage], weight: fn(&Label) -> u64, now_ms: u64) -> Divider<'a> {
        let (unit_ms, max_bytes) =
            if zone.is_some() { (DAY_MS, MAX_BYTES_FOR_DAYS) } else { (SLOT_MS, MAX_BYTES_FOR_SLOTS) };
        let divisible = usages.iter().filter(|usage| usage.divided_ms(now_ms) >= unit_ms);
        let added_bytes: u64 = divisible.map(|usage| usage.divided_ms(now_ms) / unit_ms * weight(&usage.label)).sum();
        Divider { zone, now_ms, units_per_period: added_bytes.div_ceil(max_bytes).max(1) as usize }
    }

    /// Returns a time and a share for each period. The shares add up to exactly the measured bytes.
    pub(crate) fn shares(&self, usage: &Usage) -> Vec<(u64, u64)> {
        let Usage { bytes, from_ms, to_ms, .. } = *usage;
        let horizon_ms = usage.horizon_ms(self.now_ms);

        // Collect the bounds of the periods, from the newest to the oldest.
        let unit_starts = std::iter::successors(self.start_of(to_ms), |start| self.start_of(start.checked_sub(1)?));
        let inner_starts = unit_starts.take_while(|start| *start > from_ms.max(horizon_ms));
        let mut bounds = vec![to_ms];
        bounds.extend(inner_starts.step_by(self.units_per_period));
        if bounds.len() == 1 {
            return vec![(to_ms.max(horizon_ms), bytes)];
        }
        bounds.push(from_ms);

        // Each share is the difference between two running totals, so rounding loses no byte.
        let bytes_until = |at_ms: u64| bytes_until(bytes, from_ms, to_ms, at_ms);
        let share = |&[end, start]: &[u64; 2]| {
            // The middle of a day keeps its date if the time zone is changed. Without a zone, a period can include a
            // midnight, and its start keeps old bytes away from today's budget.
            let at_ms = if self.zone.is_some() { start.midpoint(end) } else { start };
            (at_ms.max(horizon_ms), bytes_until(end) - bytes_until(start))
        };
        bounds.array_windows().map(share).filter(|(_, bytes)| *bytes > 0).collect()
    }

    /// Returns the start of the day or quarter of an hour that includes a time.
    fn start_of(&self, at_ms: u64) -> Option<u64> {
        self.zone.map_or(Some(at_ms - at_ms % SLOT_MS), |zone| midnight_ms(zone, at_ms))
    }
}

/// Returns the start of the day that includes a time. Without a zone, this is a day in UTC.
pub(crate) fn day_start_ms(zone: Option<&Zone>, at_ms: u64) -> u64 {
    zone.and_then(|zone| midnight_ms(zone, at_ms)).unwrap_or(at_ms - at_ms % DAY_MS)
}

fn midnight_ms(zone: &Zone, at_ms: u64) -> Option<u64> {
    let midnight = zone.moment(zone.local(Timestamp::from_millis(at_ms)).date().into())?;
    Some(midnight.millis().min(at_ms))
}

#[cfg(test)]
mod tests {
    use chrono::Datelike as _;

    use super::*;

    /// Divides 1,000 bytes an hour in New York, where March 8, 2026 has 23 hours. Returns the bytes by day of the month.
    fn days(weight: fn(&Label) -> u64) -> Vec<(u32, u64)> {
        let zone = Zone::named("America/New_York");
        let [from_ms, to_ms] = ["2026-03-06T18:00:00-05:00", "2026-03-10T02:00:00-04:00"]
            .map(|text| Timestamp(text.parse().unwrap()).millis());
        let all = [Usage {
            owner: None,
            origin: Origin::Watched,
            label: Label::default(),
            bytes: 79_000,
            from_ms,
            to_ms,
            may_overlap: false,
        }];

        let day = |at_ms: u64| zone.local(Timestamp::from_millis(at_ms)).day();
        let shares = Divider::new(Some(&zone), &all, weight, to_ms).shares(&all[0]);
        shares.into_iter().rev().map(|(at_ms, bytes)| (day(at_ms), bytes)).collect()
    }

    #[test]
    fn each_local_day_gets_the_share_of_its_hours() {
        assert_eq!(days(|_| 100), [(6, 6_000), (7, 24_000), (8, 23_000), (9, 24_000), (10, 2_000)]);
    }

    #[test]
    fn today_stays_exact_if_days_must_be_combined() {
        assert_eq!(days(|_| MAX_BYTES_FOR_DAYS), [(6, 6_000), (8, 71_000), (10, 2_000)]);
    }
}
