//! Measures the features of one source on the current day.
//!
//! To *settle* a feature is to add the time since it was last settled, at the figures of the source's last reading. A new
//! reading settles only the features that it changes, so its cost does not depend on the idle ones.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::users::{self, Groups};
use super::{FeatureTime, SourceTime, covered_ms, has_lapsed};
use crate::domain::accounting::shares::add;
use crate::domain::name::{Map, Name};
use crate::domain::source::Source;
use crate::domain::source::survey::{Holding, SurveyChanges, holders_of};
use crate::domain::time::Moment;

/// The measurements of one source.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::domain) struct OpenSource {
    /// All features are settled up to this time, at least.
    since: Moment,
    /// The time of the last reading.
    read: Moment,
    /// False if a failure has ended that reading.
    is_current: bool,
    /// True if the day is whole for no feature.
    has_long_gap: bool,
    features: Map<Name, Arc<OpenFeature>>,
    /// The number of users and levels of all features.
    rows: u64,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct OpenFeature {
    since: Moment,
    has_long_gap: bool,
    full_ms: u64,
    levels: BTreeMap<u64, u64>,
    users: BTreeMap<Name, u64>,
}

impl OpenSource {
    /// Returns the measurements of a source that has no recent reading.
    pub(super) fn first(now: Moment) -> OpenSource {
        OpenSource { read: now, has_long_gap: true, ..OpenSource::default() }
    }

    /// Returns the measurements with which a day begins at `since`, unless the last reading has lapsed by then.
    pub(super) fn continued(&self, since: Moment) -> Option<OpenSource> {
        let OpenSource { read, is_current, .. } = *self;
        (!has_lapsed(read, since)).then(|| OpenSource { since, read, is_current, ..OpenSource::default() })
    }

    pub(super) fn redated(&self, correct: impl Fn(Moment) -> Moment) -> OpenSource {
        OpenSource { read: correct(self.read), ..self.clone() }
    }

    pub(super) const fn rows(&self) -> u64 {
        self.rows
    }

    /// Replaces the reading that `source` has with the next one. Without room, no feature gets further rows.
    pub(super) fn surveyed(&mut self, source: &Source, changes: &SurveyChanges, now: Moment, has_room: bool) {
        if has_lapsed(self.read, now) {
            self.end_reading(source, now, has_room);
            self.has_long_gap = true;
        }

        if self.is_current {
            let holders = changes.holders.iter().map(|((feature, _), _)| feature);
            let changed: BTreeSet<&Name> = changes.values.iter().map(|(feature, _)| feature).chain(holders).collect();
            for feature in changed {
                self.settle(source, feature, now, has_room);
            }
        } else {
            self.since = now;
        }

        // A feature can be missing while the others are read, as when its vendor daemon is down.
        for (feature, _) in changes.values.iter().filter(|(_, used)| used.is_some()) {
            if is_missing(source, feature, now) {
                Arc::make_mut(self.features.entry(feature.clone()).or_default()).has_long_gap = true;
            }
        }

        self.read = now;
        self.is_current = true;
    }

    /// Starts a gap.
    pub(super) fn end_reading(&mut self, source: &Source, at: Moment, has_room: bool) {
        self.settle_all(source, at, has_room);
        self.is_current = false;
    }

    pub(super) fn settle_all(&mut self, source: &Source, at: Moment, has_room: bool) {
        if self.is_current {
            for feature in source.survey.values.keys() {
                self.settle(source, feature, at, has_room);
            }
        }
    }

    fn settle(&mut self, source: &Source, feature: &Name, at: Moment, has_room: bool) {
        let open = Arc::make_mut(self.features.entry(feature.clone()).or_default());
        let ms = covered_ms(self.read, open.since.max(self.since), at);
        open.since = at;

        if ms > 0
            && let Some(&used) = source.survey.values.get(feature)
        {
            self.rows -= open.rows();
            open.add(source, feature, used, ms, has_room);
            self.rows += open.rows();
        }
    }

    /// Returns the day's seat time up to `end`.
    pub(super) fn finish(mut self, source: &Source, end: Moment, groups: &Groups) -> SourceTime {
        // This adds at most the holders of one reading.
        let has_room = true;
        self.settle_all(source, end, has_room);

        let was_read_all_day = !self.has_long_gap && !has_lapsed(self.read, end);
        let mut features = Vec::with_capacity(self.features.len());
        for (feature, open) in &self.features {
            let is_whole = was_read_all_day && !open.has_long_gap && !is_missing(source, feature, end);
            if is_whole || !open.levels.is_empty() {
                features.push((feature.clone(), open.finish(is_whole, groups)));
            }
        }
        SourceTime(features)
    }
}

/// Returns true if the feature's last reading has lapsed by `at`.
fn is_missing(source: &Source, feature: &Name, at: Moment) -> bool {
    source.series.get(feature).is_none_or(|series| has_lapsed(series.at, at))
}

impl OpenFeature {
    fn rows(&self) -> u64 {
        (self.levels.len() + self.users.len()) as u64
    }

    /// Adds a time for which `used` seats were checked out, and the holders were those of the source's last reading.
    fn add(&mut self, source: &Source, feature: &Name, used: u64, ms: u64, has_room: bool) {
        let holders = || holders_of(&source.survey.holders, feature);

        let others = holders().filter(|(holder, _)| holder.holding != Holding::CheckedOut);
        let demand = others.map(|(_, seats)| seats).fold(used, u64::saturating_add);
        self.add_level(demand, ms, has_room);

        let limit = source.description.meter(feature).and_then(|meter| meter.limit);
        if limit.is_some_and(|limit| demand >= limit.max(1)) {
            self.full_ms = self.full_ms.saturating_add(ms);
        }

        let checkouts = holders().filter(|(holder, _)| holder.holding == Holding::CheckedOut);
        for (user, ms) in users::divide(checkouts, used, ms) {
            let user = if has_room || self.users.contains_key(&user) { user } else { Name::default() };
            add(&mut self.users, user, ms);
        }
    }

    /// Without room for a new level, joins two levels at the higher one, so that the demand is never understated.
    fn add_level(&mut self, demand: u64, ms: u64, has_room: bool) {
        if has_room {
            return add(&mut self.levels, demand, ms);
        }

        match self.levels.range(demand..).next() {
            Some((&higher, _)) => add(&mut self.levels, higher, ms),
            None => {
                let lower_ms = self.levels.pop_last().map_or(0, |(_, ms)| ms);
                add(&mut self.levels, demand, ms.saturating_add(lower_ms));
            }
        }
    }

    fn finish(&self, is_whole: bool, groups: &Groups) -> FeatureTime {
        let mut by_groups = BTreeMap::new();
        for (user, ms) in &self.users {
            add(&mut by_groups, groups.get(user), *ms);
        }

        let names = |names: Option<&BTreeSet<Name>>| names.map_or_default(|names| exactly(names.iter().cloned()));
        FeatureTime {
            is_whole,
            full_ms: self.full_ms,
            levels: exactly(self.levels.iter().map(|(demand, ms)| (*demand, *ms))),
            users: exactly(self.users.iter().map(|(user, ms)| (user.clone(), *ms))),
            groups: exactly(by_groups.into_iter().map(|(groups, ms)| (names(groups), ms))),
        }
    }
}

/// Collects items without spare capacity, because an archive keeps millions of short lists.
fn exactly<T>(items: impl Iterator<Item = T>) -> Vec<T> {
    items.collect::<Box<[T]>>().into_vec()
}
