//! Rebuilds a past state by replaying the journal's audit records. These are kept forever, so this works for any day in
//! the past.
//!
//! Bulk records are deleted after a while, so whatever depends on them is left out here.

use crate::domain::engine::record::{Outcome, Record};
use crate::domain::event::Event;
use crate::domain::evolve;
use crate::domain::seat::history;
use crate::domain::state::State;

/// The state that can be derived from audit records alone: licenses, pools, users and seat holders. It has no slaves,
/// no usage for the current day, and no lease renewals.
#[derive(Debug, Default)]
pub struct Trail {
    /// The state after the last record.
    pub state: State,
}

impl Trail {
    /// Applies the next audit record. `observe` sees each of its events with the state before that event.
    pub fn apply(&mut self, record: &Record, mut observe: impl FnMut(&State, &Event)) {
        self.state.now = record.at;
        for event in record.outcome.events().iter() {
            observe(&self.state, event);

            // Skip the events that only make sense together with bulk records. Without those, an edited slave would
            // never have been created, and a token or a lockout would never expire.
            let needs_bulk = matches!(
                event,
                Event::SlaveEdited { .. }
                    | Event::SlaveForgotten { .. }
                    | Event::TokenPut { .. }
                    | Event::LockedOut { .. }
            );
            if !needs_bulk {
                evolve(&mut self.state, event);
            }

            // Once an account has had too many refusals in a day, further ones only get bulk records, and this event
            // later gives their number. `evolve` does not add them to the seat statistics, because a node has already
            // counted each one. This replay has not seen them, so it adds them here.
            if let Event::RefusalsCounted(counted) = event {
                history::count_refusals(&mut self.state, counted.kind, &counted.refusal, counted.count);
            }
        }

        if let Outcome::Refused(refusal) = &record.outcome {
            history::count_refusals(&mut self.state, record.kind, refusal, 1);
        }
    }
}
