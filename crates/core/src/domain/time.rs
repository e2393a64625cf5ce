//! Time as the rules see it: timestamps from the log, and license days.
//!
//! Nothing here reads a clock or deals with time zones. Instead, the leader stamps every batch with the current time
//! and the boundaries of the surrounding license days.

use std::fmt;

use quartermaster_types::api::{Date, Timestamp};
use quartermaster_types::duration::DAY_MS;
use serde::{Deserialize, Serialize};

/// Maximum number of closed days for which a late report is still counted.
pub const MAX_LATE_DAYS: usize = 3;

/// A moment of cluster time: milliseconds since 1970-01-01T00:00:00Z. It only goes back if cluster time is explicitly
/// set.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Moment(pub u64);

/// The latest representable moment, which stands for "never".
pub const NEVER: Moment = Moment(u64::MAX);

/// The last moment of the year 9999.
const MAX_FORMATTED: Moment = Moment(253_402_300_799_999);

impl Moment {
    /// Adds `ms` milliseconds, saturating at [`NEVER`].
    #[must_use]
    pub const fn plus_ms(self, ms: u64) -> Moment {
        Moment(self.0.saturating_add(ms))
    }

    /// Subtracts `ms` milliseconds, saturating at the Unix epoch.
    #[must_use]
    pub const fn minus_ms(self, ms: u64) -> Moment {
        Moment(self.0.saturating_sub(ms))
    }

    /// Whole seconds since 1970, as most of the vendors' APIs write times.
    #[must_use]
    pub const fn seconds(self) -> u64 {
        self.0 / 1000
    }

    /// Converts to an API timestamp, or returns `None` for [`NEVER`].
    #[must_use]
    pub fn unless_never(self) -> Option<Timestamp> {
        (self != NEVER).then(|| self.into())
    }
}

impl From<Moment> for Timestamp {
    fn from(moment: Moment) -> Timestamp {
        Timestamp::from_millis(moment.0)
    }
}

impl From<Day> for Date {
    fn from(day: Day) -> Date {
        Date::from_days(day.0)
    }
}

impl fmt::Display for Moment {
    /// Writes RFC 3339 in UTC with milliseconds, `2026-11-22T09:30:00.250Z`. Years have four digits: a moment after the
    /// year 9999, such as [`NEVER`], is written as the end of that year.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ms = self.0.min(MAX_FORMATTED.0);
        let (year, month, day) = date(ms / DAY_MS);
        let hour = ms / 3_600_000 % 24;
        let minute = ms / 60_000 % 60;
        let second = ms / 1_000 % 60;

        // Each read request writes two moments, so this avoids the formatting machinery. It writes each number
        // backward into a template, from the offset at which its field ends.
        let mut text = *b"0000-00-00T00:00:00.000Z";
        let fields = [(4, year), (7, month), (10, day), (13, hour), (16, minute), (19, second), (23, ms % 1_000)];
        for (end, mut number) in fields {
            for digit in text[..end].iter_mut().rev() {
                if number == 0 {
                    break;
                }
                *digit = b'0' + (number % 10) as u8;
                number /= 10;
            }
        }
        f.write_str(std::str::from_utf8(&text).map_err(|_not_text| fmt::Error)?)
    }
}

/// A license day: the calendar date in the cluster's zone, as days since 1970-01-01.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Day(pub u32);

impl Day {
    /// Returns the day `days` before this one.
    #[must_use]
    pub const fn back(self, days: u32) -> Day {
        Day(self.0.saturating_sub(days))
    }
}

/// Days that were closed under wrong dates, because cluster time followed a wrong clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct WrongDays {
    /// The actual current day. All closed days with this date or a later one are wrongly dated.
    pub from: Day,
    /// Number of days by which the dates are too late.
    pub by: u32,
}

impl WrongDays {
    /// Returns the correct date of a closed day. It is yesterday at the latest, because the day has ended.
    #[must_use]
    pub fn right_date(self, day: Day) -> Day {
        if day < self.from { day } else { day.back(self.by).min(self.from.back(1)) }
    }
}

impl fmt::Display for Day {
    /// Writes the calendar date, `2026-11-22` (proleptic Gregorian).
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (year, month, day) = date(u64::from(self.0));
        write!(f, "{year:04}-{month:02}-{day:02}")
    }
}

/// Returns the year, month and day that are this many days after 1970-01-01.
///
/// This is the `civil_from_days` algorithm. It counts from 0000-03-01, so that a leap day is the last day of its year,
/// and in *eras* of 400 years, each of which has 146,097 days.
const fn date(days: u64) -> (u64, u64, u64) {
    let days = days + 719_468;
    let era = days / 146_097;
    let day_of_era = days % 146_097;
    let year_of_era = (day_of_era - day_of_era / 1_460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let months_since_march = (5 * day_of_year + 2) / 153;
    let day = day_of_year - (153 * months_since_march + 2) / 5 + 1;
    let month = if months_since_march < 10 { months_since_march + 3 } else { months_since_march - 9 };
    let year = year_of_era + era * 400 + if month <= 2 { 1 } else { 0 };
    (year, month, day)
}

/// The license days around a batch, as its leader computed them from the cluster's zone.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Calendar {
    /// The day that holds the batch's moment.
    pub today: Day,
    /// The start times of `today` and the preceding days, most recent first.
    pub starts: [Moment; MAX_LATE_DAYS + 1],
    /// The end of `today`, which is the cluster's next midnight.
    pub ends: Moment,
}

impl Calendar {
    /// Returns the oldest day that still accepts late reports.
    #[must_use]
    pub const fn oldest(&self) -> Day {
        self.today.back(MAX_LATE_DAYS as u32)
    }

    /// Returns the closed days that accept late reports, each with its start and its end.
    pub fn late_days(&self) -> impl Iterator<Item = (Day, Moment, Moment)> {
        self.starts.windows(2).zip(1..).map(|(pair, back)| (self.today.back(back), pair[1], pair[0]))
    }

    /// Advances this calendar to the time `at`. `next` is the leader's calendar for that time, and may use another time
    /// zone. Days that have already begun keep their boundaries, so the following day begins at `self.ends`.
    #[must_use]
    pub fn continued(&self, at: Moment, next: &Calendar) -> Calendar {
        if at < self.ends || next.today <= self.today {
            return *self;
        }

        // `starts[back]` is the start of the day that is `back` days before the new one. The three arms handle a day up
        // to `self.today`, the day right after it, and any later day.
        let days_passed = (next.today.0 - self.today.0) as usize;
        let starts = std::array::from_fn(|back| match back.checked_sub(days_passed) {
            Some(old_index) => self.starts[old_index],
            None if back + 1 == days_passed => self.ends,
            None => next.starts[back].max(self.ends),
        });
        Calendar { starts, ..*next }
    }

    /// Returns the day that holds `moment`: today or one of the last [`MAX_LATE_DAYS`], or `None` if older. A moment
    /// after `ends` (a slave's clock runs ahead) counts as today.
    #[must_use]
    pub fn day_of(&self, moment: Moment) -> Option<Day> {
        let back = self.starts.iter().position(|start| moment >= *start)?;
        Some(self.today.back(u32::try_from(back).ok()?))
    }

    /// Like [`Calendar::day_of`], but also for older moments. The days before [`Calendar::oldest`] are assumed to have
    /// lasted 24 hours.
    #[must_use]
    pub fn estimated_day_of(&self, moment: Moment) -> Day {
        self.day_of(moment).unwrap_or_else(|| {
            let [.., oldest_start] = self.starts;
            let days = oldest_start.0.saturating_sub(moment.0).div_ceil(DAY_MS);
            self.oldest().back(u32::try_from(days).unwrap_or(u32::MAX))
        })
    }
}

/// The time that the leader puts on each batch.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stamp {
    /// Cluster time of the batch; `apply` uses the later of this and the last one.
    pub at: Moment,
    /// The license days around `at`.
    pub calendar: Calendar,
    /// Number of times that cluster time had been set when the leader made the stamp. A stamp with an outdated count
    /// is ignored. It is encoded separately from the other fields, and only if it is not 0.
    #[serde(skip)]
    pub times_set: u32,
    /// True if this is the first batch after an outage. It is encoded separately from the other fields, and only if it
    /// is true.
    #[serde(skip)]
    pub after_outage: bool,
}
