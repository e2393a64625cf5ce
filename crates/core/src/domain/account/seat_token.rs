//! Restrictions on seat tokens.
//!
//! A seat token is exposed to the job that runs on the seat, so it must be good for nothing but that seat.

use super::user::{Credential, Right, Token, UserCommand};
use crate::domain::command::{Command, Intent};
use crate::domain::job::{JobCommand, session_of};
use crate::domain::refusal::Refusal;
use crate::domain::seat::{SeatCommand, Session};
use crate::domain::state::State;

/// Returns true if a seat's token has a right, provided that its user does.
#[must_use]
pub fn has_right(state: &State, right: Right) -> bool {
    if state.rules.limits_seat_tokens_to_seats() {
        return right == Right::TakeSeats;
    }
    !matches!(
        right,
        Right::ManageUsers | Right::ManageTrust | Right::ManageCluster | Right::ManageSeats | Right::SaveBackups
    )
}

/// Returns the seat to which a credential is limited. Always `None` before rules version 7.
#[must_use]
pub fn seat_of(state: &State, credential: Credential) -> Option<&Session> {
    if !state.rules.limits_seat_tokens() {
        return None;
    }

    let id = session_of(state, credential)?;
    state.seats.sessions.get(&id).map(AsRef::as_ref)
}

impl Token {
    /// Returns true if the token has not expired. A seat's token lives as long as the seat, and a job's login may
    /// live on [for its seats](super::derived).
    #[must_use]
    pub fn is_alive(&self, state: &State) -> bool {
        let credential = Credential::Token { id: self.id, version: self.version };
        (self.expires > state.now && !self.kind.is_expired())
            || state.accounts.derived.survives_expiry(self.id)
            || seat_of(state, credential).is_some_and(|seat| seat.is_alive(state))
    }
}

/// Refuses commands from a seat's token that affect credentials or other seats.
#[expect(clippy::wildcard_enum_match_arm, reason = "rights decide about all other commands")]
pub(super) fn check(state: &State, intent: &Intent) -> Result<(), Refusal> {
    let Some(seat) = seat_of(state, intent.actor.credential) else { return Ok(()) };
    let is_allowed = match &intent.command {
        Command::User(UserCommand::RevokeToken { id }) => seat.token == Some(*id),
        Command::User(UserCommand::CreateToken { .. } | UserCommand::ChangePassword { .. })
        | Command::Seat(SeatCommand::Checkout { .. } | SeatCommand::CancelWaiting { .. }) => false,
        Command::Seat(
            SeatCommand::Heartbeat { id }
            | SeatCommand::Claim { id, .. }
            | SeatCommand::Return { id, .. }
            | SeatCommand::Borrow { id, .. },
        )
        | Command::Job(JobCommand::Close { session: id, .. }) => *id == seat.id,
        Command::Job(JobCommand::Submit(job)) => job.session == seat.id,
        _other => true,
    };
    if is_allowed { Ok(()) } else { Err(Refusal::SeatTokenOnly { id: seat.id }) }
}
