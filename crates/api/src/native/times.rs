//! Parses dates and times in queries, accepting the common forms of ISO 8601.

use chrono::{DateTime, NaiveDate, NaiveDateTime};
use quartermaster_core::domain::time::Moment;
use quartermaster_system::zone::Zone;

/// The length of `2026-11-30`.
const DATE_CHARS: usize = 10;

/// Returns the first and last moment of a date. For a time, both are that moment.
pub(super) fn span(text: &str, zone: &Zone) -> Option<(Moment, Moment)> {
    let local = |time: NaiveDateTime| zone.moment(time).map(|at| Moment(at.millis()));
    let (date, time) = text.split_at_checked(DATE_CHARS)?;
    let day: NaiveDate = date.parse().ok()?;
    if time.is_empty() {
        return Some((local(day.into())?, local(day.succ_opt()?.into())?.minus_ms(1)));
    }

    // An unencoded `+` arrives as a space.
    let time = time.strip_prefix(['T', 't', ' '])?.replace(' ', "+").replace(',', ".");
    let (clock, offset) = time.split_at(time.find(['Z', 'z', '+', '-']).unwrap_or(time.len()));

    // Minutes, seconds and a fraction are optional. The digits are padded below, so `23:59` becomes `235900`.
    let digits = clock.replace(':', "");
    if !matches!(digits.len(), 2 | 4 | 6..) {
        return None;
    }

    let at = if offset.is_empty() {
        local(NaiveDateTime::parse_from_str(&format!("{day} {digits:0<6}"), "%F %H%M%S%.f").ok()?)?
    } else {
        // A zone name in brackets is redundant after an offset.
        let text = format!("{day} {digits:0<6}{}", offset.split('[').next()?);
        let time = DateTime::parse_from_str(&text, "%F %H%M%S%.f%#z").ok()?;
        Moment(u64::try_from(time.timestamp_millis()).unwrap_or(0))
    };
    Some((at, at))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn first(text: &str) -> Option<String> {
        span(text, &Zone::named("Europe/Berlin")).map(|(first, _)| first.to_string())
    }

    #[test]
    fn a_time_is_local_unless_it_has_an_offset() {
        for (text, utc) in [
            ("2026-11-30", "2026-11-29T23:00:00.000Z"),
            ("2026-11-30T23", "2026-11-30T22:00:00.000Z"),
            ("2026-11-30 2359", "2026-11-30T22:59:00.000Z"),
            ("2026-11-30t23:59:58,25", "2026-11-30T22:59:58.250Z"),
            ("2026-11-30T23:59z", "2026-11-30T23:59:00.000Z"),
            ("2026-11-30T23:59 02", "2026-11-30T21:59:00.000Z"),
            ("2026-11-30T23:59:00-0130", "2026-12-01T01:29:00.000Z"),
            ("2026-11-30T23:59+01:00[Europe/Berlin]", "2026-11-30T22:59:00.000Z"),
            // Clocks skip this time, and show the next one twice.
            ("2026-03-29T02:30", "2026-03-29T01:30:00.000Z"),
            ("2026-10-25T02:30", "2026-10-25T00:30:00.000Z"),
        ] {
            assert_eq!(first(text).as_deref(), Some(utc), "{text}");
        }
        for wrong in ["2026-11-31", "2026-11-30T", "2026-11-30T8:00", "2026-11-30T24:00", "2026-11-30T08:00[UTC]"] {
            assert_eq!(first(wrong), None, "{wrong}");
        }
    }
}
