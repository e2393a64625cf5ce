//! Dates and times in queries.

use jiff::Timestamp;
use jiff::civil::{Date, DateTime};
use jiff::tz::TimeZone;

use crate::domain::time::Moment;

/// The length of `2026-11-30`.
const DATE_CHARS: usize = 10;

/// The first and the last moment of a date; of a time, that moment twice.
pub(super) fn span(text: &str, zone: &TimeZone) -> Option<(Moment, Moment)> {
    let moment = |time: Timestamp| Moment(u64::try_from(time.as_millisecond()).unwrap_or(0));
    let local = |time: DateTime| zone.to_timestamp(time).ok().map(moment);
    let (date, time) = text.split_at_checked(DATE_CHARS)?;
    let day: Date = date.parse().ok()?;
    if time.is_empty() {
        return Some((local(day.into())?, local(day.tomorrow().ok()?.into())?.minus_ms(1)));
    }
    // A plus that nobody encoded arrives as a blank.
    let time = time.strip_prefix(['T', 't', ' '])?.replace(' ', "+");
    let text = format!("{date}T{time}");
    // The parser of local times would ignore an offset or a zone's name.
    let is_local = time.chars().all(|letter| letter.is_ascii_digit() || ":.,".contains(letter));
    let at = if is_local { local(text.parse().ok()?)? } else { moment(text.parse().ok()?) };
    Some((at, at))
}
