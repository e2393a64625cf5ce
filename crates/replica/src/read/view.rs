//! The result of a read: an immutable snapshot of the state.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quartermaster_core::domain::account::user::Actor;
use quartermaster_core::domain::command::{Command, Intent, IntentId};
use quartermaster_core::domain::engine::ledger::Ledger;
use quartermaster_core::domain::engine::record::Record;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::{Moment, Stamp};
use quartermaster_core::projection::usage::UsageHistory;

use super::published_state::FrozenState;
use crate::Reply;

/// Maximum time by which a view may lag behind the clock. Tolerating some lag avoids a clone on most reads.
const MAX_LAG_MS: u64 = 1_000;

/// An immutable snapshot of the state.
#[derive(Debug, Clone)]
pub struct View {
    /// The replicated state as of `state.heads.seq`.
    pub state: Arc<State>,
    /// Usage by day and dimension, as of the same record.
    pub usage: Arc<UsageHistory>,
    /// Time since this node's state was last known to be up to date, or zero for a linearizable read.
    pub age: Duration,
}

impl View {
    /// Returns false if the view's time must be advanced to `now`. In an idle cluster the last record is old, but silent
    /// slaves and expired licenses must still be reported as of the current time.
    pub(crate) fn is_current(&self, now: Moment) -> bool {
        now <= self.state.now.plus_ms(MAX_LAG_MS)
    }

    /// Advances the view's time to `now`. The time never goes backward.
    #[must_use]
    pub fn exactly_at(self, now: Moment) -> View {
        let state = State { now: now.max(self.state.now), ..State::clone(&self.state) };
        View { state: Arc::new(state), ..self }
    }

    pub(crate) fn new(published: &FrozenState, age: Duration) -> View {
        View { state: Arc::clone(&published.state), usage: Arc::clone(&published.usage), age }
    }

    /// Performs a dry run: returns the command's outcome and the resulting state without proposing or recording it.
    ///
    /// # Panics
    /// Panics if the ledger produces no record for the intent, which would be a bug.
    #[must_use]
    pub fn preview(&self, actor: &Actor, command: Command) -> Reply {
        let mut ledger = Ledger { state: State::clone(&self.state) };
        let stamp = Stamp {
            at: ledger.state.now,
            calendar: ledger.state.calendar,
            times_set: ledger.state.times_set,
            after_outage: false,
        };

        // Neither a real request nor a dry run that led to this view has this id, so the ledger cannot mistake it for a
        // retry. The id also tells the command's record from those of any deadlines that are due.
        let id = IntentId { node: 0, run: 0, number: u64::MAX - ledger.state.heads.seq };
        let intent = Intent { id, actor: actor.clone(), key: None, command, origin: None };
        let mut record = None;
        ledger.apply(&stamp, [intent], |_state, applied, _reports| {
            if applied.record.intent == id {
                record = Some(applied.record);
            }
        });

        let Record { seq, at, outcome, .. } = record.expect("each intent has a record");
        let view = View { state: Arc::new(ledger.state), ..self.clone() };
        Reply { seq, at, outcome, repeated: false, view, intent: Bytes::new() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_idle_view_follows_the_running_clock() {
        let state = State { now: Moment(1_000_000), ..State::default() };
        let view = View { state: Arc::new(state), usage: Arc::default(), age: Duration::ZERO };
        let is_current = |now: u64| view.is_current(Moment(now));
        assert_eq!([0, 1_000_000, 1_000_000 + MAX_LAG_MS, 9_000_000].map(is_current), [true, true, true, false]);
        assert_eq!([0, 1_000_001].map(|now| view.clone().exactly_at(Moment(now)).state.now.0), [1_000_000, 1_000_001]);
    }
}
