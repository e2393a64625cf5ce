//! The period of a request, and how much of it the cluster has data for.
//!
//! A period's coverage lists which days are unknown, provisional or final, so that the reader of a bill knows how far
//! to rely on it.

use quartermaster_core::domain::accounting::late_usage;
use quartermaster_core::domain::accounting::seats::Unit;
use quartermaster_core::domain::accounting::settlement::Days;
use quartermaster_core::domain::pool::PoolUid;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::Day;
use quartermaster_core::projection::accounting::day_state;
use quartermaster_core::projection::accounting::entries::Entry;
use quartermaster_core::projection::accounting::features::FeatureHistory;
use quartermaster_core::projection::accounting::statement::SeatDays;

use crate::error::{ApiError, BadRequest};
use crate::native::handlers::{Call, Result, date};
use crate::native::schema::{Date, DayRange, DayState, PeriodCoverage, PeriodPreset, days_text};

pub(in crate::native) fn bad(name: &'static str, problem: impl Into<String>) -> ApiError {
    BadRequest::BadQuery { name, what: problem.into() }.into()
}

/// Returns the first and the last day that a request selects with `period`, or with `from` and `to`.
pub(in crate::native) fn bounds(call: &Call) -> Result<(Option<Day>, Option<Day>)> {
    let dates = (date(call, "from")?, date(call, "to")?);
    let Some(word) = call.head.param("period") else { return Ok(dates) };
    if dates != (None, None) {
        return Err(bad("period", "cannot be combined with `from` or `to`"));
    }

    let Days { from, to } = of_preset(word.into(), &call.view().state)?;
    Ok((Some(from), Some(to)))
}

/// Returns the period that a request selects, or `default` if it selects none.
pub(in crate::native) fn requested(call: &Call, default: PeriodPreset) -> Result<Days> {
    selected(call)?.map_or_else(|| of_preset(default, &call.view().state), Ok)
}

/// Returns the period that a request selects, if any. `to` defaults to today, and is only allowed together with `from`.
pub(in crate::native) fn selected(call: &Call) -> Result<Option<Days>> {
    let today = call.view().state.calendar.today;
    match bounds(call)? {
        (None, None) => Ok(None),
        (None, Some(_)) => Err(bad("from", "is required if `to` is given")),
        (Some(from), _) if from > today => Err(bad("from", format!("must not be later than today, {today}"))),
        (Some(from), Some(to)) if from > to => Err(bad("from", "must not be later than `to`")),
        (Some(from), to) => Ok(Some(Days { from, to: to.unwrap_or(today) })),
    }
}

fn of_preset(preset: PeriodPreset, state: &State) -> Result<Days> {
    if preset == PeriodPreset::Observed {
        return Ok(Days::observed(state));
    }

    match preset.days(state.calendar.today.into()) {
        Some((from, to)) => Ok(Days { from: day_of(from), to: day_of(to) }),
        None => Err(bad("period", "expected a period such as last-month, this-quarter or last-90-days")),
    }
}

/// Dates before 1970 become the first possible day.
pub(in crate::native) fn day_of(date: Date) -> Day {
    Day(u32::try_from(date.0.to_epoch_days()).unwrap_or(0))
}

/// Returns the states of a period's days up to today. Consecutive days with the same state form one range.
pub(in crate::native) fn states(state: &State, period: Days, state_of: impl Fn(Day) -> DayState) -> Vec<DayRange> {
    let last = period.to.min(state.calendar.today);
    let mut ranges: Vec<DayRange> = Vec::new();
    for day in (period.from.0..=last.0).map(Day) {
        let day_state = state_of(day);
        match ranges.last_mut() {
            Some(range) if range.state == day_state => range.to = day.into(),
            _ => ranges.push(DayRange { from: day.into(), to: day.into(), state: day_state }),
        }
    }
    ranges
}

/// Returns a note if some of a period's days still accept reports.
pub(in crate::native) fn provisional_note(state: &State, period: Days) -> Option<String> {
    let first = state.calendar.oldest().max(period.from);
    (first <= period.to).then(|| format!("Reports can still add volume to the days from {first}."))
}

pub(in crate::native) fn count(items: usize) -> u32 {
    u32::try_from(items).unwrap_or(u32::MAX)
}

/// Determines the coverage of a period, and collects the notes that explain any gaps.
pub(in crate::native) struct CoverageNotes<'a> {
    state: &'a State,
    period: Days,
    pub(in crate::native) notes: Vec<String>,
}

impl<'a> CoverageNotes<'a> {
    pub(in crate::native) fn new(state: &'a State, period: Days) -> CoverageNotes<'a> {
        let today = state.calendar.today;
        let open = (period.to >= today).then(|| format!("The period has not ended. Today, {today}, is incomplete."));
        CoverageNotes { state, period, notes: open.into_iter().collect() }
    }

    /// Returns the coverage of the volume, which is not final while one of the `entries` holds it. Days before `kept_from`
    /// count as unknown, because the requested grouping, such as by index, is not retained for them. Notes mention only
    /// the pools that the caller `may_see`.
    pub(in crate::native) fn of_volume(
        &mut self,
        kept_from: Day,
        entries: &[Entry<'_>],
        may_see: impl Fn(Option<PoolUid>) -> bool,
    ) -> PeriodCoverage {
        let state = self.state;
        let days: Vec<Day> = self.period.volume_days(state).filter(|day| *day >= kept_from).collect();

        let refusals = || late_usage::refused(state, self.period.from, self.period.to);
        let mut refused: Vec<Date> = refusals().map(|one| one.day.into()).collect();
        let mut visible: Vec<Date> = refusals().filter(|one| may_see(one.pool)).map(|one| one.day.into()).collect();
        refused.dedup();
        visible.dedup();
        if !visible.is_empty() {
            self.notes
                .push(format!("Volume may be missing for {}, because late usage was refused.", days_text(&visible)));
        }

        let mut coverage = self.coverage("Volume", &days, &refused, |day| day_state::of_volume(state, day));
        coverage.is_final &= !entries.iter().any(|entry| entry.holds_final);
        coverage
    }

    /// Returns the coverage of the time for which seats, or their workers, were held. The days in `unknown`, which
    /// are sorted, lack some of that time for a reason that already has a note.
    pub(in crate::native) fn of_seats(&mut self, measured: &SeatDays, unit: Unit, unknown: &[Date]) -> PeriodCoverage {
        let state = self.state;
        let (measure, is_measured, required_version) = match unit {
            Unit::Seats => ("Seat time", state.rules.keeps_accounting(), 8),
            Unit::Workers => ("Worker time", state.rules.records_demand(), 9),
        };

        let partial = measured.partial_day();
        let was_measured_all_day = |day: Day| Some(day) != partial && unknown.binary_search(&day.into()).is_err();
        let coverage = self.coverage(measure, &measured.days(), unknown, |day| {
            day_state::of_measured(state, day, was_measured_all_day(day))
        });
        if !is_measured {
            let remedy = "Run `quartermaster cluster upgrade`.";
            self.notes.push(format!(
                "{measure} is only measured once the cluster has adopted rules version {required_version}. {remedy}"
            ));
        }
        coverage
    }

    /// Returns the coverage of a feature's seat time.
    pub(in crate::native) fn of_feature(&mut self, history: &FeatureHistory<'_>) -> PeriodCoverage {
        let state = self.state;
        let days = history.days();
        let measured = days.first().map(|first| Days { from: *first, ..self.period }.recent_days(state));
        let unknown = measured.into_iter().flatten().filter(|day| history.state(state, *day) == DayState::Unknown);
        let unknown: Vec<Date> = unknown.map(Date::from).collect();

        let coverage = self.coverage("Seat time", &days, &unknown, |day| history.state(state, day));
        if !unknown.is_empty() {
            self.notes.push(format!(
                "Some or all readings of the feature are missing for {}, so only the hours that were measured count.",
                days_text(&unknown)
            ));
        }
        if !state.rules.measures_features() {
            let note = "Seat time is only measured once the upgrade is finalized. See `quartermaster cluster upgrade`.";
            self.notes.push(note.to_owned());
        }
        coverage
    }

    /// Returns the coverage of one measure, such as "Volume", and adds notes about its gaps.
    ///
    /// `days` are the days with any data, in ascending order. `state_of` gives their states, and all other days are
    /// unknown. The `explained` days already have a note, and get no second one.
    fn coverage(
        &mut self,
        measure: &str,
        days: &[Day],
        explained: &[Date],
        state_of: impl Fn(Day) -> DayState,
    ) -> PeriodCoverage {
        let CoverageNotes { state, period, .. } = *self;
        let state_of = |day| if days.binary_search(&day).is_ok() { state_of(day) } else { DayState::Unknown };
        let covered = count(days.len());

        if let Some(&first) = days.first() {
            if first > period.from {
                let length = period.length(state);
                self.notes.push(format!("{measure} is only available from {first}, for {covered} of {length} days."));
            }

            let since_first = Days { from: first, ..period };
            let unknown = since_first.recent_days(state).filter(|day| state_of(*day) == DayState::Unknown);
            let unexplained: Vec<Date> = unknown.map(Date::from).filter(|day| !explained.contains(day)).collect();
            let dates = days_text(&unexplained);
            if !dates.is_empty() {
                self.notes.push(format!(
                    "{measure} is incomplete or missing for {dates}, because of an outage, a restore or an upgrade."
                ));
            }
        } else {
            self.notes.push(format!("{measure} is not available for this period."));
        }

        let states = states(state, period, state_of);
        let complete = period.to < state.calendar.today && states.iter().all(|range| range.state != DayState::Unknown);
        let is_final = states.iter().all(|range| range.state == DayState::Final);
        PeriodCoverage { from: days.first().map(|day| (*day).into()), days: covered, complete, is_final, states }
    }
}
