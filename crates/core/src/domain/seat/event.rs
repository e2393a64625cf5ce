//! Seat events. Like all events, they contain everything needed to apply them.
//!
//! A session's `token` is its credential, whereas the `tokens` of a limit are a number of seats.

use serde::{Deserialize, Serialize};

use super::binding::{Binding, Count};
use super::evidence::{Assessment, Ending};
use super::rules::{Principal, SeatRules};
use super::sharing::Order;
use super::{QueueEntry, Session};
use crate::codec::sha256::Hash;
use crate::domain::name::Name;
use crate::domain::time::Moment;

/// Describes why a session or queue entry ended. New variants go at the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum EndCause {
    /// The holder returned the seat or left the queue.
    Returned,
    /// The client sent no heartbeat for a whole lease, or a borrow ended.
    LeaseEnded,
    /// A user with the right to manage seats released it.
    Released,
    /// The seat's token was revoked, or the holder's password changed.
    CredentialEnded,
    /// The holder's account was deleted.
    HolderGone,
    /// The queue entry can never be served: the type now has fewer workers than it needs.
    Hopeless,
    /// The lease ended before the current day began, usually during an outage. Since rules version 7.
    LeaseEndedEarlier,
    /// The user of the queue entry, or one of their groups, was added to the deny list. Since rules version 11.
    Denied,
}

impl EndCause {
    /// Returns the cause as the API and the metrics name it.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            EndCause::Returned => "returned",
            EndCause::LeaseEnded | EndCause::LeaseEndedEarlier => "lease_ended",
            EndCause::Released => "released",
            EndCause::CredentialEnded => "credential_ended",
            EndCause::HolderGone => "holder_gone",
            EndCause::Hopeless => "hopeless",
            EndCause::Denied => "denied",
        }
    }
}

/// A seat event. New variants go at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum SeatEvent {
    /// A seat was taken: at once or, if its id was a queue entry's, from the queue.
    Taken {
        session: Box<Session>,
        /// The hash of the token [`Session::token`].
        hash: Option<Hash>,
    },
    /// A client waits in the queue.
    Queued { entry: Box<QueueEntry> },
    /// The lease of a session or queue entry was extended.
    Kept {
        id: u64,
        /// The new end time.
        until: Moment,
    },
    /// A session received another token, and its lease was extended.
    Claimed {
        id: u64,
        /// The token's id.
        token: u64,
        /// The token's version.
        version: u32,
        hash: Hash,
        /// The session's new end time.
        until: Moment,
    },
    /// Sessions and queue entries ended, and their tokens with them.
    Ended { ids: Vec<u64>, cause: EndCause },
    /// A session was borrowed until a fixed time.
    Borrowed {
        id: u64,
        /// The end time.
        until: Moment,
    },
    /// The reservation of a user or group was set.
    Reserved {
        seat_type: Name,
        principal: Principal,
        /// Number of reserved seats. 0 removes the reservation.
        seats: u64,
    },
    /// The rules of a type were set.
    RulesSet {
        seat_type: Name,
        /// The complete new rules.
        rules: Box<SeatRules>,
    },
    /// The cluster is available again, and leases that were active will be extended. Since rules version 7.
    OutageEnded { began: Moment, ended: Moment },
    /// Leases were extended after an outage. Since rules version 7.
    Extended {
        /// Sessions and queue entries, and when they end now.
        leases: Vec<(u64, Moment)>,
        /// The id at which to continue, or `None` if all leases have been extended.
        next: Option<u64>,
    },
    /// A type was bound to a feature, or its binding changed. This and all later variants exist since rules version 8.
    Bound { seat_type: Name, binding: Binding },
    /// A type's binding was removed.
    Unbound { seat_type: Name },
    /// The feature of a bound type was read.
    Counted { seat_type: Name, count: Count },
    /// The last reading of a bound type became stale.
    CountExpired { seat_type: Name },
    /// Like `Counted`, but also with the other server's reservations and queue, and the sessions whose programs it
    /// lists as holders. This and all later variants exist since rules version 9.
    Assessed { seat_type: Name, count: Count, assessment: Box<Assessment> },
    /// A client has reported how the job of its session ended. The session ends with the next event.
    Finished { id: u64, ending: Ending },
    /// The jobs of a bound type can use these reservations of its server.
    ReservationsNamed { seat_type: Name, reservations: Vec<Name> },
    /// The session or queue entry of the previous event has asked for a shorter lease than the default, so that a dead
    /// client is noticed sooner. Since rules version 10.
    LeaseShortened { id: u64 },
    /// The order of a type's queue was set. This and all later variants exist since rules version 11.
    OrderSet { seat_type: Name, order: Order },
    /// The limit of a user or group was set; 0 removes it.
    LimitSet { seat_type: Name, principal: Principal, tokens: u64 },
    /// A queue in the fair order has begun to save up free seats for this entry. The entry stays first until enough are
    /// free, or until a rule or limit forbids it to start.
    Chosen { id: u64 },
    /// The waiting jobs of these users were cancelled or denied. Later `Ended` events remove them in batches.
    Dismissed {
        seat_type: Name,
        users: Vec<Name>,
        /// The number of their entries.
        entries: u64,
        cause: EndCause,
    },
}
