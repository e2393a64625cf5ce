//! Formats times for display, always in the cluster's time zone, which defines the license day.

use chrono::Days;
use quartermaster_core::domain::time::{Calendar, Moment};
use quartermaster_presentation::times::replace_times;
use quartermaster_system::zone::Zone;
use quartermaster_types::api::{Date, Timestamp};
use quartermaster_types::duration;

use super::Cell;

pub(crate) struct Clock {
    /// The moment that the page shows.
    pub(crate) now: Timestamp,
    pub(crate) zone: Zone,
    /// The boundaries of the latest license days. Just after the cluster's time zone has changed, they differ from
    /// midnight in `zone`, so they take precedence.
    pub(crate) calendar: Calendar,
}

impl Clock {
    /// Returns the license day this many days before the one being shown.
    pub(crate) fn days_ago(&self, days: u16) -> Date {
        let today = match self.calendar.day_of(Moment(self.now.millis())) {
            Some(day) => Date::from(day).0,
            None => self.zone.local(self.now).date(),
        };
        Date(today - Days::new(days.into()))
    }

    /// Formats a time to the minute, for use in a sentence.
    pub(crate) fn minute(&self, time: Timestamp) -> String {
        self.zone.format(time, "%F %R")
    }

    /// Rewrites the RFC 3339 times in an API message, which are in UTC, as local times.
    pub(crate) fn localize(&self, message: &str) -> String {
        replace_times(message, |time| self.minute(time))
    }

    /// Shows a time with its date.
    pub(crate) fn time(&self, time: Timestamp) -> Cell {
        Cell::time(&self.zone.format(time, "%F %T"), time)
    }

    /// Shows a time as "in 3d" or "5m ago".
    pub(crate) fn relative(&self, time: impl Into<Option<Timestamp>>) -> Cell {
        let Some(time) = time.into() else { return Cell::text("") };
        let seconds = (time.0 - self.now.0).num_seconds();
        let span = duration::rough(seconds.unsigned_abs());
        match seconds {
            0 => Cell::time("now", time),
            1.. => Cell::time(&format!("in {span}"), time),
            _ => Cell::time(&format!("{span} ago"), time),
        }
    }

    /// Formats an optional expiry time. "never" gets the highest sort key, so that it comes after all dates.
    pub(crate) fn end(&self, time: Option<Timestamp>) -> Cell {
        time.map_or(Cell::text("never").amount(u64::MAX), |time| {
            self.relative(time).note(self.zone.format(time, "%F\u{a0}%R"))
        })
    }
}
