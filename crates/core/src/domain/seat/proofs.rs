//! Tracks the proofs of borrowed seats. Each is valid until a fixed time. A proof cannot be revoked, so it counts
//! against the limit on borrowed seats until it expires, even if its seat has ended or was borrowed again for a shorter
//! time.

use std::sync::Arc;

use super::event::SeatEvent;
use crate::domain::name::Name;
use crate::domain::state::State;
use crate::domain::time::Moment;

/// Returns how many proofs of a type are valid although their seats have ended.
#[must_use]
pub fn without_seat(state: &State, seat_type: &Name) -> u64 {
    let of_type = state.seats.proofs.range((seat_type.clone(), 0)..=(seat_type.clone(), u64::MAX));
    of_type.filter(|((_, id), until)| **until > state.now && !state.seats.sessions.contains_key(id)).count() as u64
}

/// Returns the end of a proof that outlasts its seat, if it is still valid.
#[must_use]
pub fn valid_until(state: &State, id: u64) -> Option<Moment> {
    let mut valid = state.seats.proofs.iter().filter(|(_, until)| **until > state.now);
    valid.find_map(|((_, session), until)| (*session == id).then_some(*until))
}

/// Remembers the proofs that would outlast their seats after this event. Call it before the event is applied.
pub(super) fn remember(state: &mut State, event: &SeatEvent) {
    if !state.rules.counts_borrow_proofs() {
        return;
    }

    let (ids, ends) = if let SeatEvent::Ended { ids, .. } = event {
        (ids.as_slice(), state.now)
    } else if let SeatEvent::Borrowed { id, until } = event {
        (std::slice::from_ref(id), *until)
    } else {
        return;
    };

    for id in ids {
        let outlasting = state.seats.sessions.get(id).filter(|session| session.borrowed && session.ends > ends);
        let Some(session) = outlasting.cloned() else { continue };
        let until = Arc::make_mut(&mut state.seats).proofs.entry((session.seat_type.clone(), *id)).or_default();
        *until = session.ends.max(*until);
    }
}

/// Removes expired proofs.
pub(super) fn forget_ended(state: &mut State) {
    for (key, _) in state.seats.proofs.clone().into_iter().filter(|(_, until)| *until <= state.now) {
        Arc::make_mut(&mut state.seats).proofs.remove(&key);
    }
}
