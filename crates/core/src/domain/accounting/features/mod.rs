//! The seat time of other license servers' features, as their readings show it (since rules version 20).
//!
//! A reading lasts until the next one, until a failure, or for [`MAX_READING_GAP_MS`]. The time that no reading covers
//! is a *gap*. It is billed to nobody, and is not idle time either. A day is *whole* if no two readings of the feature
//! are further apart than that limit.
//!
//! Users and groups are charged for *checkouts*. Levels measure *demand*, which adds the server's idle reservations and
//! the requests in its queue.
//!
//! Forgetting a source keeps its seat time, so that it changes no bill.

mod open;
mod users;

use std::sync::Arc;

pub(super) use open::OpenSource;
use serde::{Deserialize, Serialize};

use super::demand::MAX_READING_GAP_MS;
use super::{Archive, MAX_ROWS, outside, seats};
use crate::domain::name::Name;
use crate::domain::source::SourceEvent;
use crate::domain::state::State;
use crate::domain::time::{Day, Moment, WrongDays};

/// Maximum number of users and levels that the current day has for the features of one source.
pub const MAX_ROWS_PER_SOURCE: u64 = 100_000;
/// Like [`MAX_ROWS_PER_SOURCE`], for all sources together.
const MAX_OPEN_ROWS: u64 = 1_000_000;

/// The seat time of one source on one day. The features are sorted by name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceTime(Vec<(Name, FeatureTime)>);

/// The seat time of one feature on one day. All times are in milliseconds.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeatureTime {
    pub is_whole: bool,
    /// The time for which the demand was at or above the seats that were issued then.
    pub full_ms: u64,
    /// Each demand, including 0, with the time for which it lasted. Sorted by demand.
    pub levels: Vec<(u64, u64)>,
    /// The empty name stands for the checkouts whose user is unknown. The list is emptied when the names expire.
    pub users: Vec<(Name, u64)>,
    /// The time of all users who were in exactly these groups.
    pub groups: Vec<(Vec<Name>, u64)>,
}

impl FeatureTime {
    /// Returns the seat time of all checkouts.
    #[must_use]
    pub fn held_ms(&self) -> u64 {
        self.groups.iter().map(|(_, ms)| *ms).fold(0, u64::saturating_add)
    }

    /// Returns true if the day had names of users, which have since been dropped.
    #[must_use]
    pub const fn lacks_names(&self) -> bool {
        self.users.is_empty() && !self.groups.is_empty()
    }

    fn has_names(&self) -> bool {
        self.users.iter().any(|(user, _)| !user.is_empty())
    }
}

impl SourceTime {
    /// Returns the time of a feature, unless it was not measured.
    #[must_use]
    pub fn of(&self, feature: &str) -> Option<&FeatureTime> {
        self.0.binary_search_by(|(name, _)| name.as_str().cmp(feature)).ok().map(|at| &self.0[at].1)
    }

    fn rows(&self) -> usize {
        let rows = |time: &FeatureTime| 1 + time.levels.len() + time.users.len() + seats::group_rows(&time.groups);
        1 + self.0.iter().map(|(_, time)| rows(time)).sum::<usize>()
    }

    /// Drops the names of users, and returns the number of rows that this frees.
    fn drop_names(self: &mut Arc<Self>) -> usize {
        if !self.0.iter().any(|(_, time)| time.has_names()) {
            return 0;
        }

        let named = Arc::make_mut(self).0.iter_mut().filter(|(_, time)| time.has_names());
        named.map(|(_, time)| std::mem::take(&mut time.users).len()).sum()
    }
}

/// Returns true if a reading from `read` is too old to say anything about the time `at`.
pub(super) fn has_lapsed(read: Moment, at: Moment) -> bool {
    read.plus_ms(MAX_READING_GAP_MS) < at
}

/// Returns the part of the time from `from` to `to` that a reading from `read` covers.
pub(super) fn covered_ms(read: Moment, from: Moment, to: Moment) -> u64 {
    to.min(read.plus_ms(MAX_READING_GAP_MS)).0.saturating_sub(from.0)
}

/// Measures the time up to an event. Must be called before the event is applied to its source.
pub(in crate::domain) fn measure(state: &mut State, event: &SourceEvent) {
    if !state.rules.measures_features() {
        return;
    }

    let name = event.source();
    let now = state.now;
    let all_rows: u64 = state.accounting.open_features.values().map(OpenSource::rows).sum();
    let mut open = match (state.accounting.open_features.get(name), event) {
        (Some(open), _) => open.clone(),
        (None, SourceEvent::Surveyed { .. }) => OpenSource::first(now),
        (None, _) => return,
    };

    let source = state.sources.get(name).cloned().unwrap_or_default();
    let has_room = open.rows() < MAX_ROWS_PER_SOURCE && all_rows < MAX_OPEN_ROWS;
    match event {
        SourceEvent::Surveyed { changes, .. } => open.surveyed(&source, changes, now, has_room),
        // The old limits apply up to now.
        SourceEvent::Described { .. } | SourceEvent::Amended { .. } => open.settle_all(&source, now, has_room),
        // A reading without a survey has failed, or says nothing about the holders.
        SourceEvent::Read { .. } | SourceEvent::Forgotten { .. } => open.end_reading(&source, now, has_room),
        SourceEvent::Assessed { .. } | SourceEvent::Marked { .. } => return,
    }
    state.accounting.open_features.insert(name.clone(), open);

    if !matches!(event, SourceEvent::Described { .. } | SourceEvent::Amended { .. }) {
        outside::reading_ended(state, name);
    }
}

/// Returns the time of the current day so far, for one source or for all.
#[must_use]
pub fn today(state: &State, only: Option<&str>) -> Vec<(Name, SourceTime)> {
    let all = state.accounting.open_features.iter();
    let wanted: Vec<_> = all.filter(|(name, _)| only.is_none_or(|only| only == *name)).collect();
    if wanted.is_empty() {
        return Vec::new();
    }

    let groups = users::groups(state);
    let end = state.now.min(state.calendar.ends);
    let finish = |(name, open): (&Name, &OpenSource)| {
        let source = state.sources.get(name).cloned().unwrap_or_default();
        (name.clone(), open.clone().finish(&source, end, &groups))
    };
    wanted.into_iter().map(finish).filter(|(_, time)| !time.0.is_empty()).collect()
}

/// Returns the day on which the cluster began to measure, or the oldest day that it keeps.
#[must_use]
pub fn first_day(state: &State) -> Day {
    // That archive gets an entry every day, whether or not there is a source.
    state.accounting.outside.first().unwrap_or(state.calendar.today)
}

/// Archives what has been measured today. Must be followed by [`restart`].
pub(super) fn archive(state: &mut State) {
    for (name, time) in today(state, None) {
        state.accounting.features.entry(name).or_default().insert(state.calendar.today, Arc::new(time));
    }
}

/// Discards the current measurements, and starts new ones at `since`.
pub(super) fn restart(state: &mut State, since: Moment) {
    let all = &mut state.accounting.open_features;
    *all = all.iter().filter_map(|(name, open)| Some((name.clone(), open.continued(since)?))).collect();
}

/// Corrects the times of the last readings after cluster time was set back.
pub(in crate::domain) fn time_back(state: &mut State, correct: impl Fn(Moment) -> Moment) {
    let all = &mut state.accounting.open_features;
    *all = all.iter().map(|(name, open)| (name.clone(), open.redated(&correct))).collect();
    outside::time_back(state, correct);
}

pub(super) fn redate(accounting: &mut super::Accounting, wrong: WrongDays) {
    for (name, mut archive) in accounting.features.clone() {
        archive.redate(wrong);
        accounting.features.insert(name, archive);
    }
}

/// Drops the days and the names that have expired, and then whatever exceeds [`MAX_ROWS`].
///
/// Both ages come from other archives that count their days, so that a clock that jumps ahead deletes nothing.
pub(in crate::domain) fn forget_old(state: &mut State) {
    let first = first_day(state);
    let first_with_names = state.usage.days.get_min().map_or(first, |(day, _)| *day);

    let mut all = Vec::new();
    for (name, mut archive) in std::mem::take(&mut state.accounting.features) {
        let days = Arc::make_mut(&mut archive.0);
        days.retain(|(day, _)| *day >= first);
        for (_, time) in days.iter_mut().take_while(|(day, _)| *day < first_with_names) {
            time.drop_names();
        }
        let rows: usize = days.iter().map(|(_, time)| time.rows()).sum();
        all.push((rows, name, archive));
    }

    // The largest source makes room, so that it cannot displace the history of the others.
    while all.iter().map(|(rows, ..)| rows).sum::<usize>() > MAX_ROWS
        && let Some((rows, _, archive)) = all.iter_mut().max_by_key(|(rows, ..)| *rows)
    {
        *rows -= shed(archive);
    }

    let kept = all.into_iter().filter(|(rows, ..)| *rows > 0);
    state.accounting.features = kept.map(|(_, name, archive)| (name, archive)).collect();
}

/// Drops the oldest names or, if there are none, the oldest day. Returns the number of rows that this frees.
fn shed(archive: &mut Archive<SourceTime>) -> usize {
    let days = Arc::make_mut(&mut archive.0);
    if let Some(freed) = days.iter_mut().map(|(_, time)| time.drop_names()).find(|freed| *freed > 0) {
        return freed;
    }

    let oldest = days.partition_point(|(day, _)| *day == days[0].0);
    days.drain(..oldest).map(|(_, time)| time.rows()).sum()
}
