//! Formatting of moments and days, and the calendar.

use quartermaster_core::domain::time::{Calendar, Day, Moment, NEVER};

#[test]
fn a_day_prints_as_its_calendar_date() {
    assert_eq!(Day(0).to_string(), "1970-01-01");
    assert_eq!(Day(11_016).to_string(), "2000-02-29");
    assert_eq!(Day(20_779).to_string(), "2026-11-22");
}

#[test]
fn times_after_the_year_9999_are_clamped() {
    assert_eq!(Moment(253_402_300_800_000).to_string(), "9999-12-31T23:59:59.999Z");
    assert_eq!(NEVER.to_string(), "9999-12-31T23:59:59.999Z");
    assert_eq!(
        (NEVER.unless_never(), Moment(0).unless_never().map(|time| time.to_string())),
        (None, Some("1970-01-01T00:00:00.000Z".into()))
    );
}

#[test]
fn a_moment_falls_into_one_of_the_last_days_or_none() {
    let calendar =
        Calendar { today: Day(9), starts: [Moment(90), Moment(80), Moment(70), Moment(60)], ends: Moment(100) };
    assert_eq!(calendar.day_of(Moment(95)), Some(Day(9)));
    assert_eq!(calendar.day_of(Moment(170)), Some(Day(9)));
    assert_eq!(calendar.day_of(Moment(60)), Some(Day(6)));
    assert_eq!(calendar.day_of(Moment(59)), None);
}

#[test]
fn a_recent_change_of_the_clocks_does_not_shift_older_days() {
    let hour = |number: u64| Moment(number * 3_600_000);

    // Day 8 had 23 or 25 hours. Either way, day 5 lasted from hour 120 until hour 144.
    for midnight in [215, 217] {
        let calendar =
            Calendar { today: Day(9), starts: [midnight, 192, 168, 144].map(hour), ends: hour(midnight + 24) };
        let moments = [hour(120).minus_ms(1), hour(120), hour(144).minus_ms(1), hour(144), hour(midnight)];
        assert_eq!(moments.map(|moment| calendar.estimated_day_of(moment)), [4, 5, 5, 6, 9].map(Day));
    }
}
