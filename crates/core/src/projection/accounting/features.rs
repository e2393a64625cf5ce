//! How much the features of other license servers were used in a period, and by whom.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quartermaster_types::api::DayState;

use super::day_state;
use super::demand::percentile;
use super::statement::SeatDays;
use crate::domain::accounting::features::{self, FeatureTime, SourceTime};
use crate::domain::accounting::outside::{self, OutsideDay};
use crate::domain::accounting::seats::{SeatTime, TypeTime};
use crate::domain::accounting::settlement::Days;
use crate::domain::accounting::shares::add;
use crate::domain::name::Name;
use crate::domain::source::Source;
use crate::domain::state::State;
use crate::domain::time::Day;

/// The seat time of a period by source, in order of days. A day can have several entries if the time was set back.
pub struct FeatureDays {
    period: Days,
    sources: BTreeMap<Name, Vec<(Day, Arc<SourceTime>)>>,
}

/// The entries of one feature. They are `None` if only other features of its source were measured.
pub struct FeatureHistory<'a>(Vec<(Day, Option<&'a FeatureTime>)>);

/// What a renewal depends on. A figure is `None` if the period has no data for it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FeatureSummary {
    /// The most seats that a reading showed as checked out.
    pub peak: Option<u64>,
    /// The demand that was not exceeded for 99% of the measured time.
    pub p99: Option<u64>,
    pub full_ms: Option<u64>,
    pub held_ms: Option<u64>,
    /// The last day with a checkout. It can be after the period, because a feature that is in use now must not look idle.
    pub last_used: Option<Day>,
    pub unknown_days: u32,
}

impl FeatureDays {
    /// Collects the days of a period, for one source or for all.
    #[must_use]
    pub fn new(state: &State, period: Days, only: Option<&str>) -> FeatureDays {
        let mut sources: BTreeMap<Name, Vec<_>> = BTreeMap::new();
        let archives = state.accounting.features.iter();
        for (name, archive) in archives.filter(|(name, _)| only.is_none_or(|only| only == *name)) {
            let entries = |day| archive.on(day).map(move |time| (day, Arc::clone(time)));
            sources.insert(name.clone(), period.recent_days(state).flat_map(entries).collect());
        }

        let today = state.calendar.today;
        if (period.from..=period.to).contains(&today) {
            for (name, time) in features::today(state, only) {
                sources.entry(name).or_default().push((today, Arc::new(time)));
            }
        }
        FeatureDays { period, sources }
    }

    /// Returns the entries of one feature.
    #[must_use]
    pub fn of(&self, source: &str, feature: &str) -> FeatureHistory<'_> {
        let entries = self.sources.get(source).into_iter().flatten();
        FeatureHistory(entries.map(|(day, time)| (*day, time.of(feature))).collect())
    }

    /// Sums up one feature.
    #[must_use]
    pub fn summary(&self, state: &State, (name, source): (&str, &Source), feature: &str) -> FeatureSummary {
        let history = self.of(name, feature);
        let sum = |figure: fn(&FeatureTime) -> u64| history.times().map(figure).reduce(u64::saturating_add);

        // The daily peaks also cover the days before the cluster measured seat time.
        let peaks = source.series.get(feature).map_or(&[][..], |series| &series.days[..]);
        let in_period = peaks.iter().filter(|peak| (self.period.from..=self.period.to).contains(&peak.day));

        let is_known = |day: &Day| history.state(state, *day) != DayState::Unknown;
        let known_days = self.period.recent_days(state).filter(is_known).fold(0, |count, _| count + 1);
        FeatureSummary {
            peak: in_period.map(|peak| peak.used).max(),
            p99: percentile(&history.levels(), 99),
            full_ms: sum(|time| time.full_ms),
            held_ms: sum(FeatureTime::held_ms),
            last_used: peaks.iter().rfind(|peak| peak.used > 0).map(|peak| peak.day),
            unknown_days: self.period.length(state) - known_days,
        }
    }
}

impl<'a> FeatureHistory<'a> {
    fn times(&self) -> impl Iterator<Item = &'a FeatureTime> {
        self.0.iter().filter_map(|(_, time)| *time)
    }

    fn entries_on(&self, day: Day) -> &[(Day, Option<&'a FeatureTime>)] {
        let later = &self.0[self.0.partition_point(|(other, _)| *other < day)..];
        &later[..later.partition_point(|(other, _)| *other == day)]
    }

    /// Returns the entries of a day on which the feature was measured.
    pub fn on(&self, day: Day) -> impl Iterator<Item = &'a FeatureTime> {
        self.entries_on(day).iter().filter_map(|(_, time)| *time)
    }

    /// Returns the days with any data, in order.
    #[must_use]
    pub fn days(&self) -> Vec<Day> {
        let mut days: Vec<Day> = self.0.iter().filter(|(_, time)| time.is_some()).map(|(day, _)| *day).collect();
        days.dedup();
        days
    }

    /// Returns whether a day's seat time is unknown, provisional or final.
    #[must_use]
    pub fn state(&self, state: &State, day: Day) -> DayState {
        let entries = self.entries_on(day);
        let is_whole = !entries.is_empty() && entries.iter().all(|(_, time)| time.is_some_and(|time| time.is_whole));
        day_state::of_measured(state, day, is_whole)
    }

    /// Returns the highest demand of a day, unless it was not measured.
    #[must_use]
    pub fn highest_demand(&self, day: Day) -> Option<u64> {
        self.on(day).filter_map(|time| time.levels.last()).map(|(demand, _)| *demand).max()
    }

    /// Returns each demand with the milliseconds for which it lasted, in ascending order.
    #[must_use]
    pub fn levels(&self) -> Vec<(u64, u64)> {
        let mut levels = BTreeMap::new();
        for (demand, ms) in self.times().flat_map(|time| &time.levels) {
            add(&mut levels, *demand, *ms);
        }
        levels.into_iter().collect()
    }

    /// Returns the last day whose names of users have been dropped.
    #[must_use]
    pub fn last_day_without_names(&self) -> Option<Day> {
        self.0.iter().rfind(|(_, time)| time.is_some_and(FeatureTime::lacks_names)).map(|(day, _)| *day)
    }

    /// Returns the users and groups as those of a seat type called `name`.
    #[must_use]
    pub fn as_seats(&self, name: &Name) -> SeatDays {
        let seats = |time: &FeatureTime| {
            let users = if time.lacks_names() { vec![(Name::default(), time.held_ms())] } else { time.users.clone() };
            let time = TypeTime { users, groups: time.groups.clone(), ..TypeTime::default() };
            Arc::new(SeatTime { types: [(name.clone(), time)].into(), ..SeatTime::default() })
        };
        SeatDays(self.0.iter().filter_map(|(day, time)| Some((*day, seats((*time)?)))).collect())
    }
}

/// The use of bound types outside the queue in a period, in order of days.
pub struct OutsideDays(Vec<(Day, Arc<OutsideDay>)>);

/// The use of one type outside the queue.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct OutsideUse {
    /// The seat time that was measured, if any.
    pub ms: Option<u64>,
    /// The days on which some or all of that use was not measured.
    pub unknown_days: BTreeSet<Day>,
}

impl OutsideDays {
    /// Collects the days of a period.
    #[must_use]
    pub fn new(state: &State, period: Days) -> OutsideDays {
        let mut all = Vec::new();
        for day in period.recent_days(state) {
            all.extend(state.accounting.outside.on(day).map(|types| (day, Arc::clone(types))));
            if day == state.calendar.today {
                all.push((day, Arc::new(outside::today(state))));
            }
        }
        OutsideDays(all)
    }

    /// Returns the use of a type, or `None` if it was bound on no day of the period. `jobs` is that period's seat time.
    #[must_use]
    pub fn of(&self, state: &State, jobs: &SeatDays, seat_type: &Name) -> Option<OutsideUse> {
        // Before and after a binding, the server's seats can be in use too. Only a license of this cluster rules that out.
        let mut unknown_days: BTreeSet<Day> = jobs.unlicensed_days(seat_type).collect();
        let mut was_bound = unknown_days.iter().any(|day| SeatDays::had_seats(state, seat_type, *day));

        let mut ms = None;
        for entries in self.0.chunk_by(|one, other| one.0 == other.0) {
            let day = entries[0].0;
            let times: Vec<_> = entries.iter().filter_map(|(_, types)| types.get(seat_type)).collect();
            if times.is_empty() {
                continue;
            }

            was_bound = true;
            ms = times.iter().filter_map(|time| time.ms).chain(ms).reduce(u64::saturating_add);
            if times.len() == entries.len() && times.iter().all(|time| time.is_whole) {
                unknown_days.remove(&day);
            } else {
                unknown_days.insert(day);
            }
        }
        was_bound.then_some(OutsideUse { ms, unknown_days })
    }
}
