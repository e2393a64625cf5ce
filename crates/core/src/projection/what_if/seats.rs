//! Finds the past checkouts that would have been refused if fewer seats or workers had been licensed.
//!
//! The simulation uses each session's actual start and end times. A client that would have been refused holds no seat,
//! and is assumed not to retry.

use std::collections::{BTreeMap, VecDeque};

use crate::domain::engine::record::Record;
use crate::domain::event::Event;
use crate::domain::name::Name;
use crate::domain::seat::Session;
use crate::domain::seat::event::SeatEvent;
use crate::domain::seat::state::Tally;
use crate::domain::state::State;
use crate::domain::time::Day;
use crate::projection::trail::Trail;

/// Maximum number of refused checkouts that are listed. Only the latest are listed, but all are counted.
pub const MAX_LISTED_REFUSALS: usize = 1_000;

/// A seat that would have been refused.
#[derive(Debug, Clone)]
pub struct Refused {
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
pub struct Shrunk {
    /// Number of seats after the change.
    pub seats: u64,
    /// Number of seats that were granted in the replayed days.
    pub granted: u64,
    /// Number of those seats that would have been refused.
    pub refused: u64,
    /// Number of workers after the change. `None` if the type has none, or each seat has a fixed share.
    workers: Option<u64>,
    /// The workers of the refused sessions that are really held now, by id.
    absent: BTreeMap<u64, u64>,
    absent_workers: u64,
}

impl Shrunk {
    /// Decides a seat again. If it is refused, returns whether only workers were lacking.
    fn refuse(&mut self, session: &Session, really: Tally) -> Option<bool> {
        self.granted += 1;
        let reserved = if session.reservation.is_some() { 0 } else { really.held_back };
        let has_seat = really.held - self.absent.len() as u64 + reserved < self.seats;
        let workers = really.workers - self.absent_workers + session.workers;
        if has_seat && self.workers.is_none_or(|most| workers <= most) {
            return None;
        }
        self.refused += 1;
        self.absent.insert(session.id, session.workers);
        self.absent_workers += session.workers;
        Some(has_seat)
    }
}

/// Replays checkouts. It must be given every audit record, starting with the first.
#[derive(Debug, Default)]
pub struct SeatReplay {
    /// The types that shrink. Without any there is nothing to replay.
    pub types: BTreeMap<Name, Shrunk>,
    /// The seats that would have been refused, in order.
    pub refused: VecDeque<Refused>,
    from: Day,
    trail: Trail,
}

impl SeatReplay {
    /// Replays the days from `from` on. Seats that were held before stay held, as they do when licenses shrink.
    #[must_use]
    pub fn new(before: &State, after: &State, from: Day) -> SeatReplay {
        let shrunk = before.seats.types.values().filter_map(|old| {
            let new = after.seats.types.get(&old.name);
            let (seats, workers) = new.map_or((0, 0), |new| (new.count, new.workers));
            let shared = Some(workers).filter(|_| workers > 0 && new.is_some_and(|new| new.can_choose_workers));
            let shrunk = Shrunk { seats, workers: shared, ..Shrunk::default() };
            (seats < old.count || workers < old.workers).then(|| (old.name.clone(), shrunk))
        });
        SeatReplay { types: shrunk.collect(), from, ..SeatReplay::default() }
    }

    /// Processes the next audit record.
    pub fn add(&mut self, record: &Record) {
        let mut expected = self.trail.state.seats.sessions.len();
        self.trail.apply(record, |state, event| match event {
            Event::Seat(SeatEvent::Taken { session, .. }) => {
                expected += 1;
                let (day, really) = (state.calendar.today, state.seats.tally(&session.seat_type));
                let shrunk = self.types.get_mut(&session.seat_type).filter(|_| day >= self.from);
                if let Some(lacks_workers) = shrunk.and_then(|shrunk| shrunk.refuse(session, really)) {
                    self.refused.push_back(Refused {
                        seq: record.seq,
                        day,
                        session: (**session).clone(),
                        lacks_workers,
                    });
                }
            }
            Event::Seat(SeatEvent::Ended { ids, .. }) => {
                for session in ids.iter().filter_map(|id| state.seats.sessions.get(id)) {
                    expected -= 1;
                    if let Some(shrunk) = self.types.get_mut(&session.seat_type) {
                        shrunk.absent_workers -= shrunk.absent.remove(&session.id).unwrap_or(0);
                    }
                }
            }
            _other => {}
        });
        self.refused.drain(..self.refused.len().saturating_sub(MAX_LISTED_REFUSALS));
        // A session also ends with its token or its user, and no event names it then.
        let sessions = &self.trail.state.seats.sessions;
        if sessions.len() != expected {
            for shrunk in self.types.values_mut() {
                shrunk.absent.retain(|id, _| sessions.contains_key(id));
                shrunk.absent_workers = shrunk.absent.values().sum();
            }
        }
    }
}
