//! Formats a range error with readable names and units.
//!
//! The refusal names a field of the API, and counts in that field's unit, such as milliseconds. It is stored in the
//! journal and read by programs, so only its display changes.
//!
//! For example, a write that was refused because `lease_ms` was 7200000 is shown as "the lease must be between …, not
//! 2h". The command line says `--lease` instead of "the lease".

use quartermaster_core::domain::stored::words::Word;
use quartermaster_types::api::Percent;
use quartermaster_types::{duration, quantity};

use crate::settings::{SETTINGS, Setting};

/// The unit of a refusal's numbers.
#[derive(Clone, Copy)]
enum Unit {
    Count,
    Milliseconds,
    Hours,
    Bytes,
    HundredthsOfPercent,
}

/// A value whose range is checked.
struct Quantity {
    /// The name in the refusal.
    field: Word,
    /// The name in the console, in configuration files and in the journal.
    label: &'static str,
    /// The name on the command line.
    flag: &'static str,
    unit: Unit,
}

const fn quantity(field: Word, label: &'static str, flag: &'static str, unit: Unit) -> Quantity {
    Quantity { field, label, flag, unit }
}

/// The values that people enter, other than the cluster's settings.
const QUANTITIES: &[Quantity] = &[
    quantity(Word::LEASE_MS, "the lease", "--lease", Unit::Milliseconds),
    quantity(Word::PLACE_MS, "the queue lease", "--place", Unit::Milliseconds),
    quantity(Word::BORROW_MS, "the longest borrow period", "--borrow-for", Unit::Milliseconds),
    quantity(Word::FOR_MS, "the duration", "--for", Unit::Milliseconds),
    quantity(Word::TTL_MS, "the lifetime", "--ttl", Unit::Milliseconds),
    quantity(Word::SPARE, "the number of spare seats", "--spare", Unit::Count),
    quantity(Word::CLOSE_AT, "the closing threshold", "--close-at", Unit::HundredthsOfPercent),
    quantity(
        Word::NEAR_AT,
        "the warning threshold, which is below the closing threshold,",
        "--near-at, which is below --close-at,",
        Unit::HundredthsOfPercent,
    ),
    quantity(Word::OPENING_HOURS, "the time until the opening ends", "the time from now to --until", Unit::Hours),
    quantity(
        Word::SUBTRACTED_BYTES,
        "the total that is subtracted from this pool and day",
        "--subtract, together with the other adjustments of this pool and day,",
        Unit::Bytes,
    ),
];

/// The numbers of [`quartermaster_types::api::Refusal::OutOfRange`].
pub struct RangeError<'a> {
    pub field: &'a str,
    pub value: u64,
    pub min: u64,
    pub max: u64,
}

impl RangeError<'_> {
    /// Returns the condition under which the value would have been accepted.
    #[must_use]
    pub fn condition(&self) -> String {
        format!("if {} had been between {} and {}.", self.label(), self.format(self.min), self.format(self.max))
    }

    /// Returns the message with a name in words.
    pub(super) fn with_label(&self) -> String {
        self.message(&self.label())
    }

    /// Returns the message for a configuration file, which names a setting by its key.
    #[must_use]
    pub fn with_key(&self) -> String {
        self.setting().map_or_else(|| self.with_label(), |setting| self.message(setting.key()))
    }

    /// Returns the message with the name of the flag, if the value has one.
    pub(super) fn with_flag(&self) -> String {
        if let Some(setting) = self.setting() {
            return self.message(&format!("--{}", setting.key().replace('_', "-")));
        }
        self.quantity().map_or_else(|| self.with_label(), |quantity| self.message(quantity.flag))
    }

    fn label(&self) -> String {
        let words = || self.field.trim_end_matches("_ms").replace('_', " ");
        self.quantity().map_or_else(words, |quantity| quantity.label.to_owned())
    }

    fn message(&self, name: &str) -> String {
        let [min, max, value] = [self.min, self.max, self.value].map(|number| self.format(number));
        format!("{name} must be between {min} and {max}, not {value}")
    }

    fn format(&self, number: u64) -> String {
        match self.unit() {
            Unit::Milliseconds if number > 0 => duration::format(number),
            Unit::Hours if number > 0 => duration::format(number.saturating_mul(3_600_000)),
            Unit::Count | Unit::Milliseconds | Unit::Hours => number.to_string(),
            Unit::Bytes => quantity::volume(number),
            Unit::HundredthsOfPercent => Percent(number).to_string(),
        }
    }

    fn unit(&self) -> Unit {
        match self.quantity() {
            Some(quantity) => quantity.unit,
            None if self.field.ends_with("_ms") => Unit::Milliseconds,
            None if self.field.ends_with("bytes") => Unit::Bytes,
            None => Unit::Count,
        }
    }

    fn setting(&self) -> Option<&'static Setting> {
        SETTINGS.iter().find(|setting| setting.field() == self.field)
    }

    fn quantity(&self) -> Option<&'static Quantity> {
        QUANTITIES.iter().find(|quantity| quantity.field.as_str() == self.field)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_setting_is_found_by_a_stored_word() {
        for setting in SETTINGS {
            assert!(Word::TABLE.iter().any(|(_, text)| *text == setting.field()), "{setting:?}");
        }
    }

    #[test]
    fn a_field_without_a_flag_still_gets_words_and_units() {
        let error = RangeError { field: "check_interval_ms", value: 0, min: 250, max: 180_000 };
        assert_eq!(error.with_flag(), "check interval must be between 250ms and 3m, not 0");

        let error = RangeError { field: "roles", value: 40, min: 0, max: 32 };
        assert_eq!(error.with_flag(), "roles must be between 0 and 32, not 40");
    }
}
