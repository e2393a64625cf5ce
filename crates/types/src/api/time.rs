//! Timestamps and dates in the API's format.

use std::fmt;
use std::str::FromStr;

use chrono::{DateTime, NaiveDate, ParseError, SecondsFormat, Utc};
#[cfg(feature = "server")]
use utoipa::openapi::{KnownFormat, SchemaFormat};

use crate::duration::DAY_MS;

/// The last millisecond of the year 9999. RFC 3339 allows only four digits for the year.
const LAST_MS: u64 = 253_402_300_799_999;

/// A point in time. It is serialized in RFC 3339 format, in UTC and with milliseconds: `2026-11-22T09:30:00.250Z`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Timestamp(pub DateTime<Utc>);

impl Timestamp {
    /// Creates a timestamp from milliseconds since the Unix epoch, saturating at the end of the year 9999.
    #[must_use]
    pub fn from_millis(ms: u64) -> Timestamp {
        Timestamp(DateTime::from_timestamp_millis(ms.min(LAST_MS).cast_signed()).unwrap_or_default())
    }

    /// Parses the time of a report: RFC 3339 with any offset, which may lack its colon as in `date +%z`.
    ///
    /// # Errors
    /// Fails if the text is not such a time.
    pub fn parse_lenient(text: &str) -> Result<Timestamp, ParseError> {
        text.parse().or_else(|error| {
            let (start, minutes) = text.split_at_checked(text.len().saturating_sub(2)).ok_or(error)?;
            format!("{start}:{minutes}").parse()
        })
    }

    /// Returns the milliseconds since the Unix epoch, or 0 for an earlier time.
    #[must_use]
    pub fn millis(self) -> u64 {
        u64::try_from(self.0.timestamp_millis()).unwrap_or(0)
    }
}

impl fmt::Display for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.to_rfc3339_opts(SecondsFormat::Millis, true))
    }
}

impl FromStr for Timestamp {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Timestamp, ParseError> {
        DateTime::parse_from_rfc3339(text).map(|time| Timestamp(time.to_utc()))
    }
}

as_string!(Timestamp, |schema| schema.format(Some(SchemaFormat::KnownFormat(KnownFormat::DateTime))));

/// A license day: a date in the cluster's time zone, such as `2026-11-22`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Date(pub NaiveDate);

impl Date {
    /// Creates a date from days since 1970-01-01, saturating at the end of the year 9999.
    #[must_use]
    pub fn from_days(days: u32) -> Date {
        Date(Timestamp::from_millis(u64::from(days) * DAY_MS).0.date_naive())
    }
}

impl fmt::Display for Date {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl FromStr for Date {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Date, ParseError> {
        // chrono would read `25-03-01` as the year 25. Its errors cannot be constructed directly.
        if text.trim_start().find('-').is_some_and(|digits| digits < 4) {
            return Err(NaiveDate::parse_from_str("", "%Y").expect_err("the year is missing"));
        }
        text.parse().map(Date)
    }
}

as_string!(Date, |schema| schema.format(Some(SchemaFormat::KnownFormat(KnownFormat::Date))));

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_year_has_at_least_four_digits() {
        for short in ["5-03-01", "25-03-01", " 25-03-01", "025-03-01", "01-03-2025"] {
            assert!(short.parse::<Date>().is_err(), "{short}");
        }
        for (text, date) in [("2025-3-1", "2025-03-01"), ("0001-01-01", "0001-01-01")] {
            assert_eq!(text.parse::<Date>().unwrap().to_string(), date);
        }
    }

    #[test]
    fn a_time_is_read_with_any_offset_and_written_in_utc() {
        let time: Timestamp = "2026-11-22T06:00:00+01:00".parse().unwrap();
        assert_eq!((time.to_string().as_str(), time.millis()), ("2026-11-22T05:00:00.000Z", 1_795_323_600_000));
    }

    #[test]
    fn nothing_is_later_than_the_year_9999() {
        assert_eq!(Timestamp::from_millis(u64::MAX).to_string(), "9999-12-31T23:59:59.999Z");
        assert_eq!([20_779, u32::MAX].map(|days| Date::from_days(days).to_string()), ["2026-11-22", "9999-12-31"]);
    }
}
