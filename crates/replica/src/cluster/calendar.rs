//! Computes the boundaries of license days in the cluster's time zone. The leader writes them into each log entry along
//! with the time, so the code that applies entries never deals with time zones.
//!
//! A `Calendar` has the open day, its end, and the starts of that day and of the few earlier ones for which late
//! reports are accepted. The open day can be ahead of the local date. For example, if the zone changes from Tokyo to
//! New York early on Tuesday, it is Monday again, but Tuesday stays open until it ends in New York.

use jiff::civil::Date;
use jiff::tz::{AmbiguousOffset, TimeZone};
use jiff::{SignedDuration, Timestamp};
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::{Calendar, Day, MAX_LATE_DAYS, Moment};

/// Maximum number of minutes to search for the start of a day whose midnight was skipped. This is longer than any gap
/// in any zone's history (Apia skipped a whole day in 2011).
const MAX_GAP_MINUTES: i64 = 26 * 60;
/// Maximum number of days by which the current license day may be ahead of the local date. The limit ensures that
/// reports sent before that day begins are still counted.
const MAX_DAYS_AHEAD: u32 = MAX_LATE_DAYS as u32;

/// Returns the calendar at `moment`, given the current license day. That day lasts until its own end even if it has not
/// begun yet, which happens after the zone is changed or cluster time is set back.
#[must_use]
pub(crate) fn calendar(zone: &TimeZone, moment: Moment, open: Day) -> Calendar {
    let today = day_of(zone, moment);
    let ahead = open.0.saturating_sub(day_number(today));
    around(zone, add_days(today, if ahead <= MAX_DAYS_AHEAD { ahead } else { 0 }))
}

/// Returns the calendar at `moment` if the state's current day has ended. Since rules version 7, the next day opens
/// even if a new zone further west is still on the previous date.
#[must_use]
pub fn next_calendar(state: &State, zone: &TimeZone, moment: Moment) -> Option<Calendar> {
    let open = Day(state.calendar.today.0 + u32::from(state.rules.defers_zone_changes()));
    let has_ended = !state.cluster_id.is_empty() && moment >= state.calendar.ends;
    has_ended.then(|| calendar(zone, moment, open))
}

/// Returns the calendar after cluster time is set back to `moment`. A day that was closed early by a forward jump
/// stays closed. Later days were closed under wrong dates and are ignored.
#[must_use]
pub(crate) fn calendar_back(zone: &TimeZone, moment: Moment, closed: impl Fn(Day) -> bool) -> Calendar {
    let today = day_number(day_of(zone, moment));
    let first = (today..=today + MAX_DAYS_AHEAD).map(Day).find(|day| !closed(*day));
    calendar(zone, moment, first.unwrap_or(Day(today)))
}

/// Returns the calendar in which `today` is the current day.
fn around(zone: &TimeZone, today: Date) -> Calendar {
    let mut starts = [Moment(0); MAX_LATE_DAYS + 1];
    let mut day = today;
    for start in &mut starts {
        *start = start_of(zone, day);
        day = day.yesterday().unwrap_or(day);
    }
    Calendar { today: Day(day_number(today)), starts, ends: start_of(zone, add_days(today, 1)) }
}

/// Returns the last day that has begun at `moment`. This is not always the local date: if clocks are set back across
/// midnight, the old date recurs, but the license day that has begun continues.
fn day_of(zone: &TimeZone, moment: Moment) -> Date {
    let ms = i64::try_from(moment.0).unwrap_or(i64::MAX);
    let local = zone.to_datetime(Timestamp::from_millisecond(ms).unwrap_or(Timestamp::MAX)).date();
    let next = add_days(local, 1);
    if start_of(zone, next) <= moment { next } else { local }
}

/// Returns the first moment of a day: midnight, the earlier of two midnights, or the end of the gap if there is none.
fn start_of(zone: &TimeZone, day: Date) -> Moment {
    let midnight = day.at(0, 0, 0, 0);
    let start = (0..=MAX_GAP_MINUTES).find_map(|minute| {
        let local = midnight.checked_add(SignedDuration::from_mins(minute)).ok()?;
        match zone.to_ambiguous_timestamp(local).offset() {
            AmbiguousOffset::Unambiguous { offset } | AmbiguousOffset::Fold { before: offset, .. } => {
                offset.to_timestamp(local).ok()
            }
            AmbiguousOffset::Gap { .. } => None,
        }
    });
    Moment(start.and_then(|at| u64::try_from(at.as_millisecond()).ok()).unwrap_or(0))
}

/// Adds `days` to a date, saturating at the maximum date.
fn add_days(day: Date, days: u32) -> Date {
    day.checked_add(SignedDuration::from_hours(24 * i64::from(days))).unwrap_or(day)
}

/// Returns the number of days since 1970-01-01.
fn day_number(day: Date) -> u32 {
    u32::try_from(day.duration_since(Date::constant(1970, 1, 1)).as_hours() / 24).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use quartermaster_system::zone::zone;

    use super::*;

    fn at(text: &str) -> Moment {
        let at: Timestamp = text.parse().expect("a moment");
        Moment(u64::try_from(at.as_millisecond()).expect("after 1970"))
    }

    fn around(name: &str, text: &str) -> (String, Moment, Moment) {
        let calendar = calendar(&zone(name).expect("a zone"), at(text), Day(0));
        (calendar.today.to_string(), calendar.starts[0], calendar.ends)
    }

    #[test]
    fn a_day_runs_from_local_midnight_to_the_next() {
        let (today, start, ends) = around("Europe/Berlin", "2026-11-22T23:30:00Z");
        assert_eq!(today, "2026-11-23");
        assert_eq!(start, at("2026-11-23T00:00:00+01:00"));
        assert_eq!(ends, at("2026-11-24T00:00:00+01:00"));
    }

    #[test]
    fn setting_time_back_does_not_reopen_a_closed_day() {
        let zone = TimeZone::UTC;
        let noon = at("2026-12-21T12:00:00Z");
        let today = day_number(Date::constant(2026, 12, 21));
        let open = |closed: &[u32]| {
            let calendar = calendar_back(&zone, noon, |day| closed.contains(&(day.0 - today)));
            assert!(calendar.day_of(noon).is_some(), "a report of now is not too old");
            calendar.today.0 - today
        };
        assert_eq!(open(&[]), 0);
        assert_eq!(open(&[0, 1798, 1799]), 1, "today was closed when time jumped");
        assert_eq!(open(&[2, 3]), 0, "a jump of four days, two days ago: those were closed under wrong dates");
        assert_eq!(open(&[0, 1, 10, 11]), 2);
        assert_eq!(open(&[0, 1, 2, 3]), 0);
    }

    #[test]
    fn the_open_day_of_a_zone_further_east_ends_when_it_does_in_the_new_zone() {
        let tokyo = zone("Asia/Tokyo").expect("a zone");
        let lima = zone("America/Lima").expect("a zone");
        let now = at("2026-12-21T20:00:00Z");
        let open = calendar(&tokyo, now, Day(0)).today;
        let calendar = calendar(&lima, now, open);
        assert_eq!((calendar.today.to_string().as_str(), calendar.ends), ("2026-12-22", at("2026-12-23T05:00:00Z")));
    }

    #[test]
    fn days_of_a_clock_change_have_23_and_25_hours() {
        let (_, start, ends) = around("Europe/Berlin", "2026-03-29T12:00:00Z");
        assert_eq!(ends.0 - start.0, 23 * 3_600_000);
        let (_, start, ends) = around("Europe/Berlin", "2026-10-25T12:00:00Z");
        assert_eq!(ends.0 - start.0, 25 * 3_600_000);
    }

    #[test]
    fn a_day_without_midnight_starts_at_its_first_moment() {
        let (today, start, _) = around("America/Sao_Paulo", "2018-11-04T12:00:00Z");
        assert_eq!((today.as_str(), start), ("2018-11-04", at("2018-11-04T01:00:00-02:00")));
        let (today, start, ends) = around("Africa/Cairo", "2026-04-24T08:00:00Z");
        assert_eq!((today.as_str(), start), ("2026-04-24", at("2026-04-24T01:00:00+03:00")));
        assert_eq!(ends, at("2026-04-25T00:00:00+03:00"));
    }

    #[test]
    fn a_midnight_that_comes_twice_counts_once_and_the_day_never_goes_back() {
        // St. John's put its clocks back at 00:01, so that 23:01 to 24:00 of the day before came again.
        let zone = zone("America/St_Johns").expect("a zone");
        let first = at("2010-11-07T00:00:00-02:30");
        let mut last = (Day(0), Moment(0));
        for minute in 0..180 {
            let moment = Moment(first.0 - 3_600_000 + minute * 60_000);
            let calendar = calendar(&zone, moment, Day(0));
            assert!(calendar.starts[0] <= moment && moment < calendar.ends, "minute {minute}");
            assert!((calendar.today, calendar.starts[0]) >= last, "minute {minute} goes back");
            assert_eq!(calendar.today.to_string(), if moment < first { "2010-11-06" } else { "2010-11-07" });
            last = (calendar.today, calendar.starts[0]);
        }
    }

    #[test]
    fn a_day_that_a_zone_skipped_holds_no_moment() {
        let zone = zone("Pacific/Apia").expect("a zone");
        let calendar = calendar(&zone, at("2011-12-31T12:00:00+14:00"), Day(0));
        assert_eq!(calendar.today.to_string(), "2011-12-31");
        assert_eq!(calendar.starts[0], calendar.starts[1]);
        assert_eq!(calendar.day_of(at("2011-12-29T12:00:00-10:00")).expect("two days back").to_string(), "2011-12-29");
    }

    #[test]
    fn every_moment_of_ten_years_lies_in_its_day_in_awkward_zones() {
        for name in ["Africa/Cairo", "America/Havana", "Asia/Beirut", "Australia/Lord_Howe", "Asia/Gaza", "Asia/Tehran"]
        {
            let zone = zone(name).expect("a zone");
            let mut moment = at("2020-01-01T00:00:00Z");
            while moment < at("2030-01-01T00:00:00Z") {
                let calendar = calendar(&zone, moment, Day(0));
                assert!(calendar.starts[0] <= moment && moment < calendar.ends, "{name} at {moment:?}");
                let next = super::calendar(&zone, calendar.ends, calendar.today);
                assert_eq!(next.today.0, calendar.today.0 + 1, "{name} at {moment:?}");
                assert_eq!(next.starts[0], calendar.ends, "{name} at {moment:?}");
                moment = calendar.ends.plus_ms(35 * 60_000);
            }
        }
    }
}
