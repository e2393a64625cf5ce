//! Forecasts when the journal will fill its disk, given its recent growth and the retention settings.

use std::collections::VecDeque;

/// Minimum number of days to forecast, even if the retention period is shorter. Audit records are never dropped, so the
/// journal keeps growing.
const MIN_DAYS: u32 = 30;

/// The size and growth of the journal and its older checkpoints, in bytes.
#[derive(Debug, Clone, Default)]
pub(super) struct Growth {
    /// Size of the usage records and checkpoints for each retained closed day, oldest first.
    pub closed: VecDeque<u64>,
    /// Size of the usage records and checkpoints for the current day.
    pub open: u64,
    /// Size of all audit records.
    pub audit: u64,
    pub usage_per_day: u64,
    pub audit_per_day: u64,
    /// Number of hours until the current day closes.
    pub open_hours: u32,
}

impl Growth {
    /// Returns the number of hours until the journal grows by more than `room`, or `None` if that does not happen
    /// within the forecast. At most `max_days` closed days and `max_bytes` bytes are retained. A negative `room` means
    /// that the journal is already too large by that much.
    ///
    /// The journal is simulated hour by hour. For example, an empty journal that grows by 24 MB a day fills 60 MB in 60
    /// hours. If only one closed day is retained, it peaks at 48 MB and never fills them.
    pub(super) fn hours_until_full(&self, room: i128, max_days: u32, max_bytes: u64) -> Option<u32> {
        let mut closed = self.closed.clone();
        let mut open = self.open;
        let initial_size = closed.iter().sum::<u64>() + open + self.audit;
        let mut size = initial_size;

        for hour in 0..=(max_days.max(MIN_DAYS) + 1) * 24 {
            while (closed.len() > max_days as usize || size > max_bytes)
                && let Some(oldest) = closed.pop_front()
            {
                size -= oldest;
            }

            // Hour 0 is the present, so nothing has been added yet.
            if hour > 0 {
                open += self.usage_per_day / 24;
                size += self.usage_per_day / 24 + self.audit_per_day / 24;
            }
            if i128::from(size) - i128::from(initial_size) > room {
                return Some(hour.saturating_sub(1));
            }

            let is_end_of_day = hour >= self.open_hours && (hour - self.open_hours).is_multiple_of(24);
            if is_end_of_day {
                closed.push_back(std::mem::take(&mut open));
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MB: u64 = 1 << 20;
    const GB: u64 = 1 << 30;

    /// Returns the growth at midnight after `days` days of 768 MB each, which is about what 10,000 slaves report.
    fn after(days: usize) -> Growth {
        Growth { closed: vec![768 * MB; days].into(), usage_per_day: 768 * MB, open_hours: 24, ..Growth::default() }
    }

    fn days_left(growth: &Growth, room: u64, days: u32, bytes: u64) -> Option<u32> {
        growth.hours_until_full(room.into(), days, bytes).map(|hours| hours / 24)
    }

    #[test]
    fn ten_gigabytes_last_thirteen_days_unless_less_is_kept() {
        assert_eq!(days_left(&after(0), 10 * GB, 35, 64 * GB), Some(13));
        assert_eq!(days_left(&after(12), GB, 35, 64 * GB), Some(1));
        assert_eq!(days_left(&after(0), 10 * GB, 13, 64 * GB), Some(13), "the open day needs room, too");
        assert_eq!(days_left(&after(0), 10 * GB, 12, 64 * GB), None);
        assert_eq!(days_left(&after(0), 10 * GB, 35, 9 * GB), None);
        assert_eq!(days_left(&after(0), 70 * GB, 35, 64 * GB), None);
    }

    #[test]
    fn a_journal_at_its_retention_needs_room_for_one_day() {
        assert_eq!(days_left(&after(35), 768 * MB, 35, 64 * GB), None);
        assert_eq!(after(35).hours_until_full((384 * MB).into(), 35, 64 * GB), Some(12));
    }

    #[test]
    fn audit_records_grow_beyond_the_retention() {
        let growth = Growth { audit_per_day: 96 * MB, ..Growth::default() };
        assert_eq!(days_left(&growth, 1_000 * MB, 4, 64 * MB), Some(10));
        assert_eq!(days_left(&Growth::default(), 0, 400, 64 * GB), None, "nothing grows");
    }

    #[test]
    fn days_that_are_dropped_at_once_make_room() {
        let lacking = -i128::from(GB);
        assert_eq!(after(10).hours_until_full(lacking, 35, 64 * GB), Some(0));
        assert_eq!(after(10).hours_until_full(lacking, 4, 64 * GB), None);
        assert_eq!(after(6).hours_until_full(lacking, 4, 64 * GB), Some(16));
    }
}
