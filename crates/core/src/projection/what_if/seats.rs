//! Finds the past checkouts that would have been refused if fewer seats or workers had been licensed.
//!
//! The simulation uses each session's actual start and end times. A client that would have been refused holds no seat,
//! and is assumed not to retry.
//!
//! The replay follows the actual history, and subtracts the sessions that it has refused. For example, A, B and C take
//! a seat in turn, A returns its seat, and D takes one. With only two seats, C is refused. D is not, because of the two
//! seats that are actually held by then, only that of B counts.
//!
//! The history comes from the journal's audit records, which are kept forever and include every checkout. `Trail`
//! rebuilds the actual state from them. Licenses limit workers separately from seats.

use std::collections::{BTreeMap, VecDeque};

use crate::domain::engine::record::Record;
use crate::domain::event::Event;
use crate::domain::name::Name;
use crate::domain::seat::Session;
use crate::domain::seat::event::SeatEvent;
use crate::domain::seat::state::Tally;
use crate::domain::state::State;
use crate::domain::time::Day;
use crate::projection::journal::trail::Trail;

/// Maximum number of refused checkouts that are listed. Only the latest are listed, but all are counted.
pub const MAX_LISTED_REFUSALS: usize = 1_000;

/// A seat that would have been refused.
#[derive(Debug, Clone)]
pub struct RefusedCheckout {
    /// The record that granted the seat.
    pub seq: u64,
    /// The license day of the checkout.
    pub day: Day,
    pub session: Session,
    /// True if a seat would have been free, but not its workers.
    pub lacks_workers: bool,
}

/// A seat type that shrinks.
#[derive(Debug, Default)]
pub struct ReducedType {
    /// Number of seats after the change.
    pub seats: u64,
    /// Number of seats that were granted in the replayed days.
    pub granted: u64,
    /// Number of those seats that would have been refused.
    pub refused: u64,
    /// Number of workers after the change. `None` if the type has none, or each seat has a fixed share.
    workers: Option<u64>,
    /// The workers of each session that would have been refused, but actually holds a seat at this point, by id.
    refused_sessions: BTreeMap<u64, u64>,
    /// The sum of those workers.
    refused_workers: u64,
}

/// The resource that a checkout would have lacked.
#[derive(PartialEq, Eq)]
enum Shortage {
    Seats,
    Workers,
}

impl ReducedType {
    /// Decides a checkout again, given the actual use before it. Returns `None` if it would still have been granted.
    fn replay_checkout(&mut self, session: &Session, actual: Tally) -> Option<Shortage> {
        self.granted += 1;

        let held = actual.held - self.refused_sessions.len() as u64;
        let reserved_for_others = if session.reservation.is_some() { 0 } else { actual.held_back };
        let has_seat = held + reserved_for_others < self.seats;
        let workers = actual.workers - self.refused_workers + session.workers;
        if has_seat && self.workers.is_none_or(|limit| workers <= limit) {
            return None;
        }

        self.refused += 1;
        self.refused_sessions.insert(session.id, session.workers);
        self.refused_workers += session.workers;
        Some(if has_seat { Shortage::Workers } else { Shortage::Seats })
    }
}

/// Replays checkouts. It must be given every audit record, starting with the first.
#[derive(Debug, Default)]
pub struct SeatReplay {
    /// The types that shrink. Without any there is nothing to replay.
    pub types: BTreeMap<Name, ReducedType>,
    /// The seats that would have been refused, in order.
    pub refused: VecDeque<RefusedCheckout>,
    from: Day,
    trail: Trail,
}

impl SeatReplay {
    /// Replays the days from `from` on. Seats that were held before stay held, as they do when licenses shrink.
    #[must_use]
    pub fn new(before: &State, after: &State, from: Day) -> SeatReplay {
        let mut types = BTreeMap::new();
        for old in before.seats.types.values() {
            let new = after.seats.types.get(&old.name);
            let seats = new.map_or(0, |new| new.count);
            let workers = new.map_or(0, |new| new.workers);
            if seats < old.count || workers < old.workers {
                let limits_workers = workers > 0 && new.is_some_and(|new| new.can_choose_workers);
                let workers = limits_workers.then_some(workers);
                types.insert(old.name.clone(), ReducedType { seats, workers, ..ReducedType::default() });
            }
        }

        SeatReplay { types, from, ..SeatReplay::default() }
    }

    /// Processes the next audit record.
    pub fn add(&mut self, record: &Record) {
        let mut expected_sessions = self.trail.state.seats.sessions.len();
        self.trail.apply(record, |state, event| match event {
            Event::Seat(SeatEvent::Taken { session, .. }) => {
                expected_sessions += 1;
                let day = state.calendar.today;
                if day >= self.from
                    && let Some(reduced) = self.types.get_mut(&session.seat_type)
                    && let Some(shortage) = reduced.replay_checkout(session, state.seats.tally(&session.seat_type))
                {
                    self.refused.push_back(RefusedCheckout {
                        seq: record.seq,
                        day,
                        session: (**session).clone(),
                        lacks_workers: shortage == Shortage::Workers,
                    });
                }
            }
            Event::Seat(SeatEvent::Ended { ids, .. }) => {
                for session in ids.iter().filter_map(|id| state.seats.sessions.get(id)) {
                    expected_sessions -= 1;
                    if let Some(reduced) = self.types.get_mut(&session.seat_type) {
                        reduced.refused_workers -= reduced.refused_sessions.remove(&session.id).unwrap_or(0);
                    }
                }
            }
            _other => {}
        });

        self.refused.drain(..self.refused.len().saturating_sub(MAX_LISTED_REFUSALS));

        // Revoking a token or deleting a user ends sessions without an `Ended` event. If the number of sessions is not
        // what the events explain, that has happened, so forget the refused sessions that no longer exist.
        let sessions = &self.trail.state.seats.sessions;
        if sessions.len() != expected_sessions {
            for reduced in self.types.values_mut() {
                reduced.refused_sessions.retain(|id, _| sessions.contains_key(id));
                reduced.refused_workers = reduced.refused_sessions.values().sum();
            }
        }
    }
}
