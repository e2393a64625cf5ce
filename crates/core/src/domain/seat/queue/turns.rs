//! Tracks whose turn it is in a fair queue. This depends on the past, so it is stored in checkpoints.
//!
//! Among users of the same rank, a fair queue serves the one who holds the fewest tokens. Users who hold equally many
//! are *equals*, and the one with the lowest turn number is next. The numbers come from one counter.
//!
//! A user goes behind their equals whenever they begin to wait, and whenever one of their jobs starts or ends. On a
//! single seat, the user whose job has just ended therefore lets everybody else go first.
//!
//! Users with fewer seats could still pass a user with a long job forever. So each grant out of turn is counted for the
//! user who has waited longest. After [`MAX_PASSES`] of them, that user is *overdue*, and goes first regardless of the
//! seats that they hold. Passes are counted for only one user at a time, because in a queue of hundreds, everybody
//! would otherwise be overdue.

use super::index;
use crate::domain::name::Name;
use crate::domain::seat::sharing::{Order, Turn};
use crate::domain::seat::state::Seats;
use crate::domain::seat::{QueueEntry, Session};

/// How often the user who has waited longest can be passed by users of the same priority.
pub const MAX_PASSES: u32 = 50;

/// Returns true if the queue is collecting free seats for this request, which therefore stays first.
pub(super) fn is_chosen(seats: &Seats, entry: &QueueEntry) -> bool {
    let turn = seats.sharing.turns.get(&(entry.seat_type.clone(), entry.user.clone()));
    turn.is_some_and(|turn| turn.chosen == Some(entry.id))
}

/// Keeps a request first within its priority.
pub(in crate::domain::seat) fn mark_chosen(seats: &mut Seats, entry: &QueueEntry) {
    seats.sharing.turns.entry((entry.seat_type.clone(), entry.user.clone())).or_default().chosen = Some(entry.id);
    index::update_place(seats, &entry.seat_type, &entry.user);
}

/// Counts a grant against the user whom it passes. Call it before the session's entry leaves the queue.
pub(in crate::domain::seat) fn count_pass(seats: &mut Seats, session: &Session) {
    let Session { seat_type, user, .. } = session;
    let Some(line) = seats.index.lines.get(seat_type).filter(|line| !line.passable.is_empty()) else { return };

    let rank = seats.rules_of(seat_type).rank(&seats.index.principals(user));
    // `passable` is sorted by rank and then by the start of the wait, so this finds who has waited longest.
    let Some((passed_rank, passed_since, passed_user)) = line.passable.get_next(&(rank, 0, Name::default())).cloned()
    else {
        return;
    };

    // A user who was not waiting counts as the latest arrival.
    let since = if line.waiters.contains_key(user) {
        seats.sharing.turns.get(&(seat_type.clone(), user.clone())).map_or(0, |turn| turn.since)
    } else {
        u64::MAX
    };

    if passed_rank == rank && (passed_since, &passed_user) < (since, user) {
        seats.sharing.turns.entry((seat_type.clone(), passed_user.clone())).or_default().passes += 1;
        index::update_place(seats, seat_type, &passed_user);
    }
}

/// Gives a new turn to a user who has begun to wait, or has been served.
pub(super) fn restart(seats: &mut Seats, seat_type: &Name, user: &Name) {
    if let Some(turn) = send_back(seats, seat_type, user) {
        *turn = Turn { number: turn.number, since: turn.number, passes: 0, chosen: None };
    }
}

/// Puts a user behind their equals, and returns their turn. Does nothing unless they wait in a fair queue.
pub(super) fn send_back<'a>(seats: &'a mut Seats, seat_type: &Name, user: &Name) -> Option<&'a mut Turn> {
    if seats.sharing.order_of(seat_type) != Order::Fair || seats.index.waiter(seat_type, user).is_none() {
        return None;
    }

    let sharing = &mut seats.sharing;
    sharing.last_turn += 1;
    let turn = sharing.turns.entry((seat_type.clone(), user.clone())).or_default();
    turn.number = sharing.last_turn;
    Some(turn)
}
