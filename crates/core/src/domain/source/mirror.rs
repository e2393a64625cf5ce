//! Records which sources are mirrored, and with which keys (since rules version 20).
//!
//! A *mirror* is an agent that copies a source's licenses and pools into the cluster. Its readings carry a *mark*, with
//! the key that signs the copies. Two mirrors of one kind would undo each other's changes, so the cluster keeps the order
//! in which they came, and only the first one writes.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{Source, SourceEvent};
use crate::domain::event::Event;
use crate::domain::name::{MAX_NAME_CHARS, Name, check_text};
use crate::domain::refusal::Refusal;
use crate::domain::state::State;
use crate::domain::stored::words::Word;
use crate::domain::time::{Day, Moment};

/// Maximum length of a mirror's problem, in characters.
pub const MAX_PROBLEM_CHARS: usize = 1_000;
/// Maximum number of keys that are kept for one source. The second one already causes a warning.
const MAX_SIGNERS: usize = 4;
/// A key loses its place once the source has been read without it for this long. A source that nobody reads keeps its
/// keys, so that an outage of its agent never hands the cluster to another server.
const LAPSE_MS: u64 = 10 * 60_000;
/// A reading this close to midnight has nearly all of the day's usage.
const END_OF_DAY_MS: u64 = 10 * 60_000;

/// What a mirror says about itself in a reading.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mark {
    /// The id of the key that signs the copies.
    pub key: Name,
    /// Why the cluster differs from the source; empty if it does not. `None` keeps the previous problem, because an
    /// agent that has just started does not know yet.
    pub problem: Option<Name>,
}

/// The mirrors of one source. The default is that of a source without any.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mirror {
    /// Orders the mirrored sources. The lowest came first.
    pub rank: u64,
    /// The keys in the order of their first readings.
    pub signers: Vec<Signer>,
    /// The last day on which the source's meters were read shortly before midnight.
    pub read_to_end: Option<Day>,
}

/// The agents that mirror a source with one key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Signer {
    pub key: Name,
    /// Empty if there is no problem.
    pub problem: Name,
    /// The time of the first reading without this key since the last one with it.
    pub missed_since: Option<Moment>,
}

pub(super) fn decide(state: &State, name: &Name, mark: Option<&Mark>) -> Result<Vec<Event>, Refusal> {
    if let Some(Mark { key, problem }) = mark {
        check_text(Word::KEY, key, MAX_NAME_CHARS)?;
        check_text(Word::PROBLEM, problem.as_deref().unwrap_or_default(), MAX_PROBLEM_CHARS)?;
    }

    let Some(source) = state.sources.get(name) else { return Ok(Vec::new()) };
    let mirror = after_reading(state, source, mark);
    if mirror == *source.mirror {
        return Ok(Vec::new());
    }
    Ok(vec![Event::Source(SourceEvent::Marked { source: name.clone(), mirror: Arc::new(mirror) })])
}

/// Returns a source's mirrors after a reading with this mark, or without one.
#[must_use]
pub fn after_reading(state: &State, source: &Source, mark: Option<&Mark>) -> Mirror {
    let mut mirror = Mirror::clone(&source.mirror);
    if let Some(Mark { key, .. }) = mark {
        if mirror.signers.is_empty() {
            mirror.rank = state.sources.values().map(|other| other.mirror.rank).max().unwrap_or(0) + 1;
        }
        if mirror.signers.len() < MAX_SIGNERS && mirror.signers.iter().all(|signer| signer.key != *key) {
            mirror.signers.push(Signer { key: key.clone(), problem: Name::default(), missed_since: None });
        }
    }

    for signer in &mut mirror.signers {
        if let Some(mark) = mark.filter(|mark| mark.key == signer.key) {
            signer.problem = mark.problem.as_ref().unwrap_or(&signer.problem).clone();
            signer.missed_since = None;
        } else {
            signer.missed_since.get_or_insert(state.now);
        }
    }

    // The difference is absolute, because cluster time may have been set back.
    mirror.signers.retain(|signer| signer.missed_since.is_none_or(|since| since.0.abs_diff(state.now.0) < LAPSE_MS));
    if mirror.signers.is_empty() {
        return Mirror::default();
    }

    if source.series.values().any(|series| series.at.plus_ms(END_OF_DAY_MS) >= state.calendar.ends) {
        mirror.read_to_end = Some(state.calendar.today);
    }
    mirror
}
