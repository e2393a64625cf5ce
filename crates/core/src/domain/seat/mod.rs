//! Floating seats: their types, commands and limits. The cluster never grants more seats than are licensed.
//!
//! A session holds one seat, and possibly workers, until it is returned or its lease ends. If no seat is free, a client
//! may wait in a queue. No function here loops over all sessions, because every query uses an index.
//!
//! A seat type is either *licensed*, which means that its seats come from the cluster's licenses, or *bound* to a
//! feature of a [source](super::source). The source then still grants the seats, and the *binding* only queues jobs for
//! them. *Workers* are the parallel tasks that a licensed seat may run or, for a bound type, the seats that a job needs
//! from the source.
//!
//! Some of the source's seats are not available to the queue. *Outside* seats are those that no session has and no job
//! can get, for example because a desktop uses them. *Spare* seats are those that the operator leaves free for such
//! users. *Withheld* seats were free at the last reading, but may have been taken since. The modules `binding` and
//! `evidence` have the details, and say when a session is confirmed.
//!
//! A *principal* is a user or a user group. A *reservation* keeps seats free for a principal, and a limit caps the
//! *tokens* that it holds. These are an amount, and not credentials: a session holds one token or, if its type is
//! bound, one for each worker, and at least one.
//!
//! A client *claims* a seat to get a new seat token for it, for example after it was granted from the queue. It
//! *borrows* a seat to use it offline until a fixed time, without heartbeats. A holder *returns* their own seat,
//! whereas an operator *releases* somebody else's.

mod apply;
pub mod assessment;
pub mod binding;
pub mod bound_queue;
mod checkout;
pub mod cover;
pub mod event;
pub mod evidence;
pub mod history;
mod lease;
pub(super) mod legacy;
pub mod outage;
pub mod proofs;
pub mod queue;
pub mod rules;
pub mod sharing;
pub mod state;
pub mod types;
pub mod weight;

pub(super) use apply::{adopt_rules, day_closed, evolve, finish_loading, tokens_ended, user_gone};
use binding::Binding;
pub use checkout::available;
pub(super) use lease::due;
pub use lease::own_session;
pub(super) use queue::grants;
pub(super) use queue::index::memberships_changed;
use rules::{ChangeSeatRules, Principal};
use serde::{Deserialize, Serialize};
use sharing::Order;

use super::command::Intent;
use super::event::Event;
use super::name::{Name, Set};
use super::refusal::Refusal;
use super::state::State;
use super::time::{Moment, Stamp};
use crate::codec::sha256::Hash;
use crate::domain::stored::seat::StoredSeatCommand;

/// Maximum number of sessions at a time in the cluster: a quarter of a million are about 150 MB.
pub const MAX_SESSIONS: usize = 250_000;
/// Maximum number of sessions and queue entries of one user. Deleting a user ends them all at once.
pub const MAX_SEATS_PER_USER: usize = 30_000;
/// Maximum number of clients that wait for one seat type. It exceeds `MAX_SEATS_PER_USER`, so that one user cannot fill
/// a queue.
pub const MAX_QUEUE_LENGTH: u64 = 50_000;
/// Maximum number of seat types: each license change recomputes those that it names.
pub const MAX_SEAT_TYPES: usize = 1_000;
/// Maximum number of seats, and of workers, that one license grants of a type: sums over all licenses stay far within
/// 64 bits.
pub const MAX_SEATS_PER_TERM: u64 = 1_000_000_000;

/// The handling of a checkout that requests more workers than are free.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum OverflowPolicy {
    /// Take the free ones, at least one.
    Clamp,
    /// Refuse the checkout.
    Refuse,
}

/// A request for a seat and workers: either both are granted, or neither.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checkout {
    /// The seat type. `None` selects the first type, by name, that has a free seat for the actor.
    pub seat_type: Option<Name>,
    /// Number of workers. `None` means one, or the type's fixed number.
    pub workers: Option<u64>,
    pub overflow_policy: OverflowPolicy,
    /// SHA-256 of a new token that is valid as long as the session lives. `None` means no token is needed.
    pub hash: Option<Hash>,
    /// Whether to wait in the queue when no seat is free.
    pub queue: bool,
    /// The client's address.
    pub address: Name,
    /// The client's self-reported name, such as a host or a job. May be empty.
    pub client: Name,
}

/// Commands about seats.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredSeatCommand", into = "StoredSeatCommand")]
pub enum SeatCommand {
    /// Takes a seat, or a queue entry. Repeated with the same idempotency key, it returns the same seat, and the new
    /// token replaces the first.
    Checkout {
        request: Checkout,
        /// Asks for `SHORT_LEASE_MS` instead of the default lease, so that a dead client is noticed sooner. This suits
        /// a client whose job keeps running if the lease ends. It is ignored unless the type is bound.
        short_lease: bool,
    },
    /// Extends the actor's own session or queue entry by another lease.
    Heartbeat {
        /// [`Session::id`] or [`QueueEntry::id`]
        id: u64,
    },
    /// Replaces the token of the actor's own session. This is how a client receives a seat that was granted from the
    /// queue.
    Claim {
        /// [`Session::id`]
        id: u64,
        /// SHA-256 of the token.
        hash: Hash,
    },
    /// Returns the actor's own seat, or leaves the queue.
    Return {
        /// [`Session::id`] or [`QueueEntry::id`]
        id: u64,
        /// How the job has ended. For a licensed type, only [`evidence::Ending::Unused`] has an effect: the job never
        /// started, and keeps its position in the queue when it asks again.
        ending: Option<evidence::Ending>,
    },
    /// Ends any user's session or queue entry ([`super::account::user::Right::ManageSeats`]).
    Release {
        /// [`Session::id`] or [`QueueEntry::id`]
        id: u64,
        /// Whether to release a borrowed seat too. Its holder works offline, and can continue until the borrow proof
        /// ends. This does not apply to a seat that [stays borrowed](cover::stays_borrowed_until).
        even_borrowed: bool,
    },
    /// Borrows the actor's own seat for offline use until a fixed time.
    Borrow {
        /// [`Session::id`]
        id: u64,
        /// The duration of the borrow.
        for_ms: u64,
    },
    /// Reserves seats of a type for a user or a group; 0 removes the reservation.
    Reserve {
        seat_type: Name,
        principal: Principal,
        /// The number of seats.
        seats: u64,
    },
    /// Changes the rules of a type. Absent fields are left unchanged.
    SetRules { seat_type: Name, changes: Box<ChangeSeatRules>, order: Option<Order> },
    /// Binds a type to a feature of a source, or changes its binding.
    Bind {
        seat_type: Name,
        binding: Binding,
        /// The server's reservations that jobs can use. If this is absent, they are left unchanged.
        reservations: Option<Vec<Name>>,
    },
    /// Removes a type's binding. Its sessions continue.
    Unbind { seat_type: Name },
    /// Limits what a user, or the members of a group together, may hold; 0 removes the limit. These `tokens` are not
    /// credentials, but licensed seats or the workers of a bound type.
    Limit { seat_type: Name, principal: Principal, tokens: u64 },
    /// Ends the queue entries of a user, for one type or for all.
    CancelWaiting { seat_type: Option<Name>, user: Name },
}

/// A held seat.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Session {
    /// A sequential id. Sessions and queue entries share one sequence.
    pub id: u64,
    /// The seat's type.
    pub seat_type: Name,
    /// The holder.
    pub user: Name,
    /// The client's address.
    pub address: Name,
    /// The client's self-reported name.
    pub client: Name,
    /// Number of workers that the session holds.
    pub workers: u64,
    /// The user or group whose reservation it uses, if any.
    pub reservation: Option<Principal>,
    /// The time at which the seat was granted.
    pub since: Moment,
    /// Time spent in the queue.
    pub waited_ms: u64,
    /// Time of the client's last heartbeat.
    pub last_heartbeat: Moment,
    /// The end of the lease, or the fixed end of a borrow.
    pub ends: Moment,
    /// True if it is borrowed for offline use.
    pub borrowed: bool,
    /// The id of the session's token.
    pub token: Option<u64>,
}

/// The range of workers that a checkout accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Need {
    /// The minimum.
    pub least: u64,
    /// The maximum.
    pub most: u64,
}

/// A client that waits in the queue of a seat type.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueEntry {
    /// A sequential id. The session that it becomes has the same id.
    pub id: u64,
    /// The requested seat type.
    pub seat_type: Name,
    /// The waiting user.
    pub user: Name,
    /// The client's address.
    pub address: Name,
    /// The client's self-reported name.
    pub client: Name,
    /// The acceptable number of workers.
    pub need: Need,
    /// The inverse of its priority when it began to wait. Since rules version 11, the current priority counts instead.
    pub rank: u8,
    /// The user and groups whose reservations it may use, as of when it began to wait. See
    /// [`Seats::principals_of`](state::Seats::principals_of) for the ones that apply now.
    pub principals: Vec<Principal>,
    /// The start time.
    pub since: Moment,
    /// Time at which the entry expires unless the client renews it.
    pub ends: Moment,
}

/// Decides a command about seats.
pub(super) fn decide(
    state: &State,
    stamp: &Stamp,
    intent: &Intent,
    command: &SeatCommand,
) -> Result<Vec<Event>, Refusal> {
    legacy::check_supported(state.rules, command)?;

    let actor = &intent.actor;
    let event = match command {
        SeatCommand::Checkout { request, short_lease } => {
            let granted = checkout::decide(state, intent, request)?;
            if *short_lease {
                return Ok(lease::shorten(state, granted));
            }
            granted
        }
        SeatCommand::Heartbeat { id } => match lease::heartbeat(state, actor, *id)? {
            Some(event) => event,
            None => return Ok(vec![]),
        },
        SeatCommand::Claim { id, hash } => lease::claim(state, actor, *id, *hash)?,
        SeatCommand::Return { id, ending } => {
            let Some(ended) = lease::return_seat(state, actor, *id)? else { return Ok(vec![]) };
            if let Some(ending) = *ending
                && ending.has_effect(state, *id)
            {
                return Ok(vec![Event::Seat(event::SeatEvent::Finished { id: *id, ending }), Event::Seat(ended)]);
            }
            ended
        }
        SeatCommand::Release { id, even_borrowed } => lease::release(state, *id, *even_borrowed)?,
        SeatCommand::Borrow { id, for_ms } => lease::borrow(state, stamp, actor, *id, *for_ms)?,
        SeatCommand::Reserve { seat_type, principal, seats } => {
            return rules::reserve(state, seat_type, principal, *seats);
        }
        SeatCommand::SetRules { seat_type, changes, order } => return rules::change(state, seat_type, changes, *order),
        SeatCommand::Limit { seat_type, principal, tokens } => {
            return sharing::limit(state, seat_type, principal, *tokens);
        }
        SeatCommand::CancelWaiting { seat_type, user } => {
            return sharing::cancel_waiting(state, seat_type.as_ref(), user);
        }
        SeatCommand::Bind { seat_type, binding, reservations } => {
            return binding::bind(state, seat_type, binding, reservations.as_deref());
        }
        SeatCommand::Unbind { seat_type } => return binding::unbind(state, seat_type),
    };
    Ok(vec![Event::Seat(event)])
}

/// Returns the principals whose lists, priorities and reservations apply to a user: the user, and their groups.
#[must_use]
pub fn principals(state: &State, user: &Name) -> Vec<Principal> {
    let groups = state.accounts.user_groups.of_user(user).cloned().map(Principal::Group);
    std::iter::once(Principal::User(user.clone())).chain(groups).collect()
}

/// Returns true if the set contains any of these principals.
fn any_of(set: &Set<Principal>, who: &[Principal]) -> bool {
    who.iter().any(|principal| set.contains(principal))
}
