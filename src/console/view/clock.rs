//! Times for people. All are in the cluster's zone, in which license days begin and end.

use jiff::civil::Date;
use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan as _};

use super::{Cell, sentence};
use crate::domain::time::{Calendar, Moment};
use crate::signing::quantity;
use crate::span::rough_span;

pub(crate) struct Clock {
    /// The moment that the page shows.
    pub(crate) now: Timestamp,
    pub(crate) zone: TimeZone,
    /// The latest license days. After a change of zone, they are not the local dates for a while.
    pub(crate) calendar: Calendar,
}

impl Clock {
    pub(crate) fn format(&self, time: Timestamp, format: &str) -> String {
        time.to_zoned_datetime(self.zone.clone()).strftime(format).to_string()
    }

    /// The license day so many days before the one that is shown.
    pub(crate) fn days_ago(&self, days: u16) -> Date {
        let day = self.calendar.day_of(Moment(self.now.as_millisecond().cast_unsigned()));
        let date = day.and_then(|day| day.to_string().parse::<Date>().ok());
        date.unwrap_or_else(|| self.zone.to_datetime(self.now).date()).saturating_sub(i32::from(days).days())
    }

    /// A time of the API with its date. Any other text stays as it is.
    pub(crate) fn time(&self, text: &str) -> Cell {
        text.parse().map_or_else(|_| Cell::text(text), |time| Cell::time(&self.format(time, "%Y-%m-%d %H:%M:%S"), text))
    }

    /// A time of the API as "in 3d" or "5m ago".
    pub(crate) fn relative(&self, text: &str) -> Cell {
        let Ok(time) = text.parse() else { return Cell::text(text) };
        let seconds = self.now.duration_until(time).as_secs();
        let span = rough_span(seconds.unsigned_abs());
        match seconds {
            0 => Cell::time("now", text),
            1.. => Cell::time(&format!("in {span}"), text),
            _ => Cell::time(&format!("{span} ago"), text),
        }
    }

    /// A message of the API as a sentence, with times in this zone and bytes in units.
    pub(crate) fn retell(&self, message: &str) -> String {
        let mut pieces = message.split_inclusive([' ', '=']).peekable();
        let mut text = String::new();
        while let Some(piece) = pieces.next() {
            let (word, rest) = piece.split_at(piece.trim_end_matches([' ', ':', ';', ',', '.', ')']).len());
            if let Ok(time) = word.parse() {
                text.extend([&self.format(time, "%Y-%m-%d %H:%M"), rest]);
            } else if let Ok(bytes) = word.parse()
                && let Some(unit) = pieces.next_if(|next| next.starts_with("bytes"))
            {
                text.extend([&quantity::human(bytes), unit.trim_start_matches("bytes")]);
            } else {
                text.push_str(piece);
            }
        }
        sentence(&text)
    }

    /// When something ends; the API leaves out an end that never comes.
    pub(crate) fn end(&self, text: &str) -> Cell {
        match text.parse() {
            Ok(time) => self.relative(text).note(self.format(time, "%Y-%m-%d\u{a0}%H:%M")),
            Err(_) => Cell::text(if text.is_empty() { "never" } else { text }),
        }
    }
}
