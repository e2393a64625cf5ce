//! The period of a statement or of the renewal view, and how much of it the cluster has data for.

use chrono::{Datelike as _, Months, NaiveDate};
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::Day;
use quartermaster_core::projection::statement::{Period, SeatDays};

use super::{Call, Result, date};
use crate::api::error::{ApiError, BadRequest};
use crate::api::native::schema::{Date, PeriodCoverage, PeriodPreset};

pub(super) fn bad(name: &'static str, what: impl Into<String>) -> ApiError {
    BadRequest::BadQuery { name, what: what.into() }.into()
}

/// Returns the period that a request selects with `period`, or with `from` and `to`.
pub(super) fn requested(call: &Call, default: PeriodPreset) -> Result<Period> {
    let today = call.view().state.calendar.today;
    match (call.head.param("period"), date(call, "from")?, date(call, "to")?) {
        (word, None, None) => of_preset(word.map_or(default, PeriodPreset::from), today)
            .ok_or_else(|| bad("period", "expected a period such as last-month, this-quarter or last-90-days")),
        (Some(_), ..) => Err(bad("period", "cannot be combined with `from` or `to`")),
        (None, None, Some(_)) => Err(bad("from", "is required if `to` is given")),
        (None, Some(from), _) if from > today => Err(bad("from", format!("must not be later than today, {today}"))),
        (None, Some(from), Some(to)) if from > to => Err(bad("from", "must not be later than `to`")),
        (None, Some(from), to) => Ok(Period { from, to: to.unwrap_or(today) }),
    }
}

fn of_preset(preset: PeriodPreset, today: Day) -> Option<Period> {
    let date = Date::from(today).0;
    let day = |date: NaiveDate| u32::try_from(date.to_epoch_days()).ok().map(Day);
    let start = |months: u32| date.with_day(1)?.with_month0(date.month0() / months * months);
    let current = |months| Some(Period { from: day(start(months)?)?, to: today });
    let previous = |months| {
        let from = day(start(months)?.checked_sub_months(Months::new(months))?)?;
        Some(Period { from, to: day(start(months)?)?.back(1) })
    };
    let last = |days| Some(Period { from: today.back(days), to: today.back(1) });
    match preset {
        PeriodPreset::LastMonth => previous(1),
        PeriodPreset::ThisMonth => current(1),
        PeriodPreset::LastQuarter => previous(3),
        PeriodPreset::ThisQuarter => current(3),
        PeriodPreset::LastYear => previous(12),
        PeriodPreset::ThisYear => current(12),
        PeriodPreset::Last30Days => last(30),
        PeriodPreset::Last90Days => last(90),
        PeriodPreset::Last365Days => last(365),
        PeriodPreset::Other => None,
    }
}

pub(super) fn count(items: usize) -> u32 {
    u32::try_from(items).unwrap_or(u32::MAX)
}

/// Determines the coverage of a period, and collects the notes that explain any gaps.
pub(super) struct Gaps<'a> {
    state: &'a State,
    period: Period,
    pub(super) notes: Vec<String>,
}

impl<'a> Gaps<'a> {
    pub(super) fn new(state: &'a State, period: Period) -> Gaps<'a> {
        let today = state.calendar.today;
        let open = (period.to >= today).then(|| format!("The period has not ended. Today, {today}, is incomplete."));
        Gaps { state, period, notes: open.into_iter().collect() }
    }

    pub(super) fn of_volume(&mut self) -> PeriodCoverage {
        self.coverage("Volume", &self.period.volume_days(self.state).collect::<Vec<_>>())
    }

    pub(super) fn of_seats(&mut self, measured: &SeatDays) -> PeriodCoverage {
        let days = measured.days();
        let mut coverage = self.coverage("Seat time", &days);
        if !self.state.rules.keeps_accounting() {
            let how = "Run `quartermaster cluster upgrade`.";
            self.notes.push(format!("Seat time is only measured once the cluster has adopted rules version 8. {how}"));
        }
        if let Some(day) = measured.partial_day() {
            coverage.complete = false;
            self.notes.push(format!("Seat time has only been measured since the cluster was upgraded on {day}."));
        }
        let missed = days.first().map_or(0, |first| self.length_from(*first) - coverage.days);
        if missed > 0 {
            self.notes.push(format!("The cluster was not running on {missed} of the days, which have no seat time."));
        }
        coverage
    }

    /// Returns the number of days from `first` to the end of the period, or to today if that is earlier.
    fn length_from(&self, first: Day) -> u32 {
        self.period.to.min(self.state.calendar.today).0 - first.0 + 1
    }

    fn coverage(&mut self, what: &str, days: &[Day]) -> PeriodCoverage {
        let (length, covered) = (self.length_from(self.period.from), count(days.len()));
        match days.first() {
            None => self.notes.push(format!("{what} is not available for this period.")),
            Some(first) if *first > self.period.from => {
                self.notes.push(format!("{what} is only available from {first}, for {covered} of {length} days."));
            }
            Some(_) => {}
        }
        let complete = covered == length && self.period.to < self.state.calendar.today;
        PeriodCoverage { from: days.first().map(|day| (*day).into()), days: covered, complete }
    }
}
