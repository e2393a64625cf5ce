//! Stores the surveys of sources (since rules version 9).
//!
//! A command has the whole reading, but its event has only the changes since the last one. The event may contain user
//! names, so it is never among the journal records that are kept forever.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{Reading, SourceEvent, check_count};
use crate::domain::event::Event;
use crate::domain::name::{MAX_NAME_CHARS, Name, check_range, check_text};
use crate::domain::refusal::Refusal;
use crate::domain::seat::assessment;
use crate::domain::seat::binding::{MAX_INTERVAL_MS, MIN_INTERVAL_MS};
use crate::domain::state::State;
use crate::domain::stored::words::Word;
use crate::domain::time::Moment;

/// Maximum number of holders in one reading.
pub const MAX_HOLDERS_PER_SOURCE: usize = 20_000;
/// Maximum number of holders that are stored for all sources together. Further holders are not stored, but their seats
/// still count as in use.
const MAX_HOLDERS: usize = 200_000;

/// The way in which a holder takes seats. New variants go at the end.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Holding {
    #[default]
    CheckedOut,
    /// Set aside by the server, and idle.
    Reserved,
    /// Requested in the server's own queue.
    Queued,
}

/// A checkout, reservation or queued request. Texts that are not known are empty.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Holder {
    pub holding: Holding,
    /// The host or, for a reservation, whom it is for.
    pub name: Name,
    pub user: Name,
    /// The start time, as the server prints it.
    pub since: Name,
}

/// Numbers of seats by feature and holder.
pub type Holders = BTreeMap<(Name, Holder), u64>;

/// Returns the holders of one feature, with their seats.
pub fn holders_of<'a>(all: &'a Holders, feature: &'a Name) -> impl Iterator<Item = (&'a Holder, u64)> {
    let later = all.range((feature.clone(), Holder::default())..);
    later.take_while(move |((name, _), _)| name == feature).map(|((_, holder), seats)| (holder, *seats))
}

/// What a status program reports beyond the numbers of seats that are checked out.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Survey {
    /// The time until the agent's next reading.
    pub interval_ms: u64,
    /// How long ago the program was started.
    pub age_ms: u64,
    /// The total seats of each feature that a seat type queues jobs for. The source's description has totals too, but
    /// those may come from another agent's reading.
    pub issued: BTreeMap<Name, u64>,
    pub holders: Holders,
}

/// The last survey of a source.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastSurvey {
    pub began: Moment,
    pub values: BTreeMap<Name, u64>,
    pub holders: Holders,
}

/// The difference between two surveys. `None` removes an item.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SurveyChanges {
    pub began: Moment,
    /// The reading, without its values.
    pub reading: Reading,
    pub values: Vec<(Name, Option<u64>)>,
    pub holders: Vec<((Name, Holder), Option<u64>)>,
}

fn changes<K: Ord + Clone>(old: &BTreeMap<K, u64>, new: &BTreeMap<K, u64>) -> Vec<(K, Option<u64>)> {
    let removed = old.keys().filter(|key| !new.contains_key(key)).map(|key| (key.clone(), None));
    let put = new.iter().filter(|(key, value)| old.get(key) != Some(value));
    removed.chain(put.map(|(key, value)| (key.clone(), Some(*value)))).collect()
}

fn patch<K: Ord + Clone>(all: &mut BTreeMap<K, u64>, changes: &[(K, Option<u64>)]) {
    for (key, value) in changes {
        match value {
            Some(value) => all.insert(key.clone(), *value),
            None => all.remove(key),
        };
    }
}

impl Survey {
    /// Refuses values beyond the limits.
    ///
    /// # Errors
    /// Returns an error if the interval is out of range, or if there are too many holders or a text is invalid.
    pub fn check(&self) -> Result<(), Refusal> {
        check_range(Word::INTERVAL_MS, self.interval_ms, MIN_INTERVAL_MS, MAX_INTERVAL_MS)?;
        check_count(Word::HOLDERS_IN_READING, self.holders.len(), MAX_HOLDERS_PER_SOURCE)?;
        let mut texts = self.holders.keys().flat_map(|(_, holder)| [&holder.name, &holder.user, &holder.since]);
        texts.try_for_each(|text| check_text(Word::HOST, text, MAX_NAME_CHARS))
    }

    /// Returns true if the source has a reading that began later, as happens when one of two agents is slow.
    #[must_use]
    pub fn is_outdated(&self, state: &State, source: &Name) -> bool {
        state.sources.get(source).is_some_and(|stored| stored.survey.began > state.now.minus_ms(self.age_ms))
    }
}

pub(in crate::domain) fn decide(state: &State, source: &Name, reading: &Reading, survey: &Survey) -> Vec<Event> {
    let stored = state.sources.get(source).cloned().unwrap_or_default();
    let began = state.now.minus_ms(survey.age_ms);
    let mut values: BTreeMap<Name, u64> = reading.values.iter().cloned().collect();
    // The types that are bound to this source get their new counts from the complete reading.
    let counts = assessment::assess(state, source, &values, survey);

    // Store only the features in the source's description. Its size is limited, which also limits what is stored here.
    let described: BTreeSet<&Name> = stored.description.meters.iter().map(|meter| &meter.name).collect();
    values.retain(|name, _| described.contains(name));

    let all_holders: usize = state.sources.values().map(|other| other.survey.holders.len()).sum();
    let room = MAX_HOLDERS.saturating_sub(all_holders - stored.survey.holders.len());
    let holders = survey.holders.iter().filter(|((feature, _), _)| values.contains_key(feature)).take(room);
    let holders = holders.map(|(key, seats)| (key.clone(), *seats)).collect();

    let changes = SurveyChanges {
        began,
        reading: Reading { values: Vec::new(), ..reading.clone() },
        values: changes(&stored.survey.values, &values),
        holders: changes(&stored.survey.holders, &holders),
    };
    let surveyed = Event::Source(SourceEvent::Surveyed { source: source.clone(), changes: Box::new(changes) });
    [surveyed].into_iter().chain(counts).collect()
}

impl LastSurvey {
    /// Applies the changes, and returns the whole reading that they stand for.
    pub(in crate::domain) fn apply(self: &mut Arc<Self>, changes: &SurveyChanges) -> Reading {
        let last = Arc::make_mut(self);
        last.began = changes.began;
        patch(&mut last.values, &changes.values);
        patch(&mut last.holders, &changes.holders);
        Reading { values: last.values.clone().into_iter().collect(), ..changes.reading.clone() }
    }
}
