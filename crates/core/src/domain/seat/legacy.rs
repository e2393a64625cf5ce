//! The seat behavior of older rules versions, which is kept because old log entries must always be decided the same
//! way.

use std::sync::Arc;

use super::{SeatCommand, Session, apply, lease};
use crate::domain::license::validity::end_of;
use crate::domain::refusal::Refusal;
use crate::domain::rules::Rules;
use crate::domain::state::State;
use crate::domain::stored::words::Word;
use crate::domain::time::Moment;

/// Refuses a command that has reached the log although these rules do not have it. Since version 0.6, nodes keep such
/// commands out of the log, so those of later rules need no check.
pub(super) fn check_supported(rules: Rules, command: &SeatCommand) -> Result<(), Refusal> {
    let uses_evidence = matches!(
        command,
        SeatCommand::Return { ending: Some(_), .. } | SeatCommand::Bind { reservations: Some(_), .. }
    );
    if uses_evidence && !rules.needs_seat_evidence() {
        return Err(Refusal::RuleBroken { what: Word::NEEDS_RULES_9 });
    }

    if matches!(command, SeatCommand::Bind { .. } | SeatCommand::Unbind { .. }) && !rules.has_seat_bindings() {
        return Err(Refusal::RuleBroken { what: Word::BINDINGS_NEED_RULES_8 });
    }
    Ok(())
}

/// Returns true if a job's success counts as evidence that it had its seats, as under rules version 9.
pub(super) fn trusts_exit_codes(rules: Rules) -> bool {
    !rules.frees_only_listed_and_returned_seats()
}

/// Returns how long a borrow is licensed before rules version 8. `expires` is the expiry of the seat type.
pub(super) fn licensed_until(state: &State, session: &Session, expires: Moment, wanted: Moment) -> Moment {
    if !state.rules.borrows_across_renewals() {
        return expires;
    }

    // Rules version 7 ignores workers, and licenses that expire before the seat type does.
    let without_workers = Session { workers: 0, ..session.clone() };
    lease::licensed_until(state, &without_workers, end_of(expires), wanted)
}

/// Starts collecting evidence for the existing bindings, when rules version 9 is adopted.
pub(in crate::domain) fn start_collecting_evidence(state: &mut State) {
    for seat_type in state.seats.bindings.types.clone().keys() {
        let seats = Arc::make_mut(&mut state.seats);
        seats.evidence.types.entry(seat_type.clone()).or_default();
        apply::update_ready(seats, seat_type);
    }
}
