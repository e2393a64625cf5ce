//! Periods of license days, and how much is known about their days.

use chrono::{Datelike as _, Days, Months};
use serde::{Deserialize, Serialize};

use super::Date;

string_enum! {
    /// A period of license days, relative to today.
    pub enum PeriodPreset {
        /// The previous calendar month.
        LastMonth = "last-month",
        /// The current calendar month, up to and including today.
        ThisMonth = "this-month",
        /// The previous calendar quarter.
        LastQuarter = "last-quarter",
        /// The current calendar quarter, up to and including today.
        ThisQuarter = "this-quarter",
        /// The previous calendar year.
        LastYear = "last-year",
        /// The current calendar year, up to and including today.
        ThisYear = "this-year",
        /// The 30 days before today.
        Last30Days = "last-30-days",
        /// The 90 days before today.
        Last90Days = "last-90-days",
        /// The 365 days before today.
        Last365Days = "last-365-days",
        /// The 7 days before today.
        Last7Days = "last-7-days",
        /// The 30 days up to and including today.
        Recent = "recent",
        /// The 365 days before today, without those before the cluster's first observed day.
        Observed = "observed",
    }
}

impl PeriodPreset {
    /// Returns the first and the last day, or `None` for a period that is unrecognized or that only the cluster knows.
    #[must_use]
    pub fn days(self, Date(today): Date) -> Option<(Date, Date)> {
        let ago = |days| today.checked_sub_days(Days::new(days));
        // The year is divided into periods of 1, 3 or 12 months. On May 20, `start(3)` is April 1, and `previous(3)` is
        // January 1 to March 31.
        let start = |months: u32| today.with_day(1)?.with_month0(today.month0() / months * months);
        let previous = |months: u32| {
            let current = start(months)?;
            Some((current.checked_sub_months(Months::new(months))?, current.pred_opt()?))
        };

        let (from, to) = match self {
            PeriodPreset::LastMonth => previous(1)?,
            PeriodPreset::ThisMonth => (start(1)?, today),
            PeriodPreset::LastQuarter => previous(3)?,
            PeriodPreset::ThisQuarter => (start(3)?, today),
            PeriodPreset::LastYear => previous(12)?,
            PeriodPreset::ThisYear => (start(12)?, today),
            PeriodPreset::Last7Days => (ago(7)?, ago(1)?),
            PeriodPreset::Last30Days => (ago(30)?, ago(1)?),
            PeriodPreset::Last90Days => (ago(90)?, ago(1)?),
            PeriodPreset::Last365Days => (ago(365)?, ago(1)?),
            PeriodPreset::Recent => (ago(29)?, today),
            PeriodPreset::Observed | PeriodPreset::Other => return None,
        };
        Some((Date(from), Date(to)))
    }
}

string_enum! {
    /// How far the figures of a day can be relied on.
    pub enum DayState {
        /// Some or all of the day is missing.
        Unknown = "unknown",
        /// The day has not ended, or still accepts reports.
        Provisional = "provisional",
        /// Only an adjustment or late usage can change the figures.
        Final = "final",
    }
}

/// Consecutive days that have the same state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct DayRange {
    /// The first day.
    pub from: Date,
    /// The last day.
    pub to: Date,
    /// The state of each of these days.
    pub state: DayState,
}

impl DayState {
    /// Lists the days that have this state, such as `2026-03-02, 2026-03-29 to 2026-03-31`.
    #[must_use]
    pub fn days_in(self, ranges: &[DayRange]) -> String {
        let text = |range: &DayRange| range_text(range.from, range.to);
        ranges.iter().filter(|range| range.state == self).map(text).collect::<Vec<_>>().join(", ")
    }
}

/// Formats a range of days, as in `2026-11-02 to 2026-11-04`, or as a single date.
#[must_use]
pub fn range_text(from: Date, to: Date) -> String {
    if from == to { from.to_string() } else { format!("{from} to {to}") }
}

/// Lists days that are in ascending order, in the form of [`DayState::days_in`].
#[must_use]
pub fn days_text(days: &[Date]) -> String {
    let text = |run: &[Date]| match run {
        [first, .., last] => format!("{first} to {last}"),
        _ => run[0].to_string(),
    };
    days.chunk_by(|one, next| one.0.succ_opt() == Some(next.0)).map(text).collect::<Vec<_>>().join(", ")
}

/// The part of a period for which the cluster has data.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct PeriodCoverage {
    /// The first day with data; null if there is none.
    pub from: Option<Date>,
    /// The number of days with data, including days without usage.
    pub days: u32,
    /// True if the period has ended and all of it is covered.
    pub complete: bool,
    /// True if the period is complete, all of its days are final, no adjustment is left out, and no known loss,
    /// overlap or estimate is open.
    #[serde(default, rename = "final")]
    pub is_final: bool,
    /// The state of every day up to today, in order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub states: Vec<DayRange>,
}
