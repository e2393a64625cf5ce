//! Parses and formats durations such as `15s` and `30d`.

use std::time::Duration;

/// The number of milliseconds in 24 hours. A license day is shorter or longer when the clocks change.
pub const DAY_MS: u64 = 86_400_000;

/// Each unit's length in milliseconds and its accepted names. The first name is used for formatting.
const UNITS: [(u64, &[&str]); 6] = [
    (604_800_000, &["w", "week", "weeks"]),
    (DAY_MS, &["d", "day", "days"]),
    (3_600_000, &["h", "hr", "hour", "hours"]),
    (60_000, &["m", "min", "mins", "minute", "minutes"]),
    (1_000, &["s", "sec", "secs", "second", "seconds", ""]),
    (1, &["ms", "millisecond", "milliseconds"]),
];

/// An error from parsing a duration.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid duration `{0}`: expected a value such as 500ms, 15s, 2m, 12h or 30d")]
pub struct DurationError(String);

/// Parses a duration such as `15s`, `2 min` or `12 hours`.
///
/// # Errors
/// Fails if the unit is unknown, or if the duration is zero or too long.
pub fn parse(text: &str) -> Result<Duration, DurationError> {
    let invalid = || DurationError(text.to_owned());
    let lower = text.trim().to_lowercase();
    let split = lower.find(|c: char| !c.is_ascii_digit()).unwrap_or(lower.len());
    let (number, unit) = lower.split_at(split);

    let number: u64 = number.parse().map_err(|_unspecified| invalid())?;
    let (ms, _) = UNITS.iter().find(|(_, names)| names.contains(&unit.trim())).ok_or_else(invalid)?;
    number.checked_mul(*ms).filter(|ms| *ms > 0).map(Duration::from_millis).ok_or_else(invalid)
}

/// Returns a warning if `text` is a nonzero number without a unit. [`parse`] reads it as seconds, which may not be what
/// the user meant.
#[must_use]
pub fn missing_unit_warning(text: &str) -> Option<String> {
    let number = text.trim().parse::<u64>().ok().filter(|number| *number > 0)?;
    Some(format!("{number} has no unit and is read as seconds; write {number}s, {number}m, {number}h or {number}d"))
}

/// Formats milliseconds in the largest unit that divides them evenly, so that [`parse`] returns the same duration.
#[must_use]
pub fn format(ms: u64) -> String {
    // Weeks are accepted as input, but are written as days.
    let whole = UNITS.iter().skip(1).find(|(unit, _)| ms.is_multiple_of(*unit));
    whole.map_or_else(|| format!("{ms}ms"), |(unit, names)| format!("{}{}", ms / unit, names[0]))
}

/// Converts a duration to whole milliseconds, which is the unit of the API.
#[must_use]
pub fn millis(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}

/// Formats seconds as whole seconds, minutes, hours or days.
#[must_use]
pub fn rough(seconds: u64) -> String {
    match seconds {
        0..60 => format!("{seconds}s"),
        60..3_600 => format!("{}m", seconds / 60),
        3_600..172_800 => format!("{}h", seconds / 3_600),
        _ => format!("{}d", seconds / 86_400),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_parse_and_round_trip() {
        assert_eq!(parse("500ms"), Ok(Duration::from_millis(500)));
        assert_eq!(parse("15"), Ok(Duration::from_secs(15)));
        assert_eq!(parse("30d"), Ok(Duration::from_secs(30 * 86_400)));
        assert_eq!(parse("2 Min"), Ok(Duration::from_secs(120)));
        assert_eq!(parse("1 week"), parse("7 days"));
        for (ms, text) in [(3_600_000, "1h"), (5_400_000, "90m"), (1_500, "1500ms"), (604_800_000, "7d")] {
            assert_eq!((format(ms).as_str(), parse(text)), (text, Ok(Duration::from_millis(ms))));
        }
        for bad in ["", "s", "0s", "-1s", "1.5h", "1y", "99999999999999999999d", "18446744073709551615d"] {
            assert!(parse(bad).is_err(), "{bad}");
        }
    }
}
