//! The state of all seats, with its indexes.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::binding::Bindings;
use super::cover::Covers;
use super::evidence::Evidence;
use super::history::SeatDay;
use super::outage::Outages;
use super::rules::{Principal, SeatRules};
use super::sharing::Sharing;
use super::types::SeatType;
use super::{QueueEntry, Session, queue};
use crate::domain::name::{Map, Name, Set};
use crate::domain::time::{Day, Moment};

/// The current use of a seat type.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    /// Seats held.
    pub held: u64,
    /// Workers held.
    pub workers: u64,
    /// Borrowed seats; also counted in `held`.
    pub borrowed: u64,
    /// Free seats that are reserved.
    pub held_back: u64,
    /// Clients in the queue.
    pub waiting: u64,
    /// Time at which a seat was last freed.
    pub last_freed: Moment,
    /// The average time between two returned seats, in milliseconds, over the most recent ones; 0: not known yet.
    pub pace_ms: u64,
}

/// Seats reserved for a user or a group.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reservation {
    /// Number of reserved seats.
    pub seats: u64,
    /// Number of reserved seats that are held.
    pub used: u64,
}

impl Reservation {
    /// Returns how many reserved seats are not held yet, and so not available to others.
    #[must_use]
    pub const fn left(self) -> u64 {
        self.seats.saturating_sub(self.used)
    }
}

/// The state of all seats. Empty until a seat type is licensed, or bound to another license server.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Seats {
    /// The last id given to a session or queue entry.
    pub last: u64,
    /// Seat types: the sums of their licenses.
    pub types: Map<Name, SeatType>,
    /// The rules of each seat type for which an operator has set any.
    pub rules: Map<Name, Arc<SeatRules>>,
    /// Reservations by type and principal.
    pub reservations: Map<(Name, Principal), Reservation>,
    /// The current use of each type.
    pub tallies: Map<Name, Tally>,
    /// Held seats.
    pub sessions: Map<u64, Arc<Session>>,
    /// Waiting clients.
    pub queue_entries: Map<u64, Arc<QueueEntry>>,
    /// Daily statistics by day and type.
    pub days: Map<(Day, Name), SeatDay>,
    /// When the signed proofs for offline use expire, if they outlast their sessions. The key is the type and session.
    pub proofs: Map<(Name, u64), Moment>,
    /// The licenses that cover each session.
    pub covers: Covers,
    pub outages: Outages,
    /// The types whose seats belong to other license servers.
    pub bindings: Bindings,
    /// What is known about those servers' seats between two polls.
    pub evidence: Evidence,
    /// The orders of the queues, and the limits of users and groups.
    pub sharing: Sharing,

    /// The sorted index of all waiting jobs. This field and those below are derived from the ones above, and from the
    /// user groups.
    pub index: queue::Index,
    pub(in crate::domain) legacy_index: queue::legacy::Index,
    /// The queue entries by type, number of needed workers, rank (inverted priority) on joining the queue, and id.
    pub queue_by_size: Set<(Name, u64, u8, u64)>,
    /// Sessions and queue entries by user.
    pub by_user: Set<(Name, u64)>,
    /// Number of sessions and queue entries by user and type.
    pub per_user: Map<(Name, Name), u32>,
    /// Number of users with sessions or queue entries, by type.
    pub user_counts: Map<Name, u64>,
    /// Number of sessions and queue entries by type and address.
    pub per_address: Map<(Name, Name), u32>,
    /// The end times of sessions and queue entries.
    pub deadlines: Set<(Moment, u64)>,
    /// Sessions by the id of their token.
    pub tokens: Map<u64, u64>,
    /// Types whose queue can advance now.
    pub ready: Set<Name>,
    /// A copy of `Rules::gives_workers_to_waiting_clients` for the active rules version. The code that computes `ready`
    /// needs it, and sees only this struct.
    pub gives_workers_to_waiting_clients: bool,
}

impl Seats {
    /// Returns a type's rules, or the defaults.
    #[must_use]
    pub fn rules_of(&self, seat_type: &str) -> Arc<SeatRules> {
        self.rules.get(seat_type).cloned().unwrap_or_default()
    }

    /// Returns how long a session lives without a heartbeat.
    #[must_use]
    pub fn lease_ms(&self, session: &Session) -> u64 {
        let rules = self.rules_of(&session.seat_type);
        if self.evidence.short_leases.contains(&session.id) { rules.short_lease_ms() } else { rules.lease_ms }
    }

    /// Returns the delay before a client's next heartbeat, in milliseconds. It is a third of the lease, minus up to a
    /// tenth of the lease depending on the id, so that clients that started together do not send heartbeats together.
    #[must_use]
    pub fn next_heartbeat_ms(&self, session: &Session) -> u64 {
        let lease_ms = self.lease_ms(session);
        let id_hash = session.id.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 32;
        lease_ms / 3 - id_hash % (lease_ms / 10 + 1)
    }

    /// Returns how much of a type is in use.
    #[must_use]
    pub fn tally(&self, seat_type: &str) -> Tally {
        self.tallies.get(seat_type).copied().unwrap_or_default()
    }

    /// Returns true if there was never any seat data, in which case checkpoints omit the chunk.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.last == 0 && self.types.is_empty() && self.rules.is_empty() && self.days.is_empty()
    }

    /// Returns the user of a session or queue entry.
    #[must_use]
    pub fn holder_of(&self, id: u64) -> Option<&Name> {
        let session = self.sessions.get(&id).map(|session| &session.user);
        session.or_else(|| self.queue_entries.get(&id).map(|entry| &entry.user))
    }

    /// Returns how many sessions and queue entries a user has of all types.
    #[must_use]
    pub fn count_of_user(&self, user: &Name) -> usize {
        let from_user = self.per_user.range((user.clone(), Name::default())..);
        from_user.take_while(|((name, _), _)| name == user).map(|(_, count)| *count as usize).sum()
    }

    /// Returns the types of which a user has sessions or queue entries.
    pub(super) fn types_of_user<'a>(&'a self, user: &'a Name) -> impl Iterator<Item = &'a Name> {
        let from_user = self.per_user.range((user.clone(), Name::default())..).map(|(key, _)| key);
        from_user.take_while(move |(name, _)| name == user).map(|(_, seat_type)| seat_type)
    }

    /// Returns the user and the groups whose rules and reservations apply to a queue entry: the current ones, or before
    /// rules version 11 those of when it began to wait.
    #[must_use]
    pub fn principals_of(&self, entry: &QueueEntry) -> Vec<Principal> {
        if self.index.is_active { self.index.principals(&entry.user) } else { entry.principals.clone() }
    }

    /// Returns the ids of a user's sessions and queue entries.
    pub fn ids_of_user<'a>(&'a self, user: &Name) -> impl Iterator<Item = u64> + 'a {
        self.by_user.range((user.clone(), 0)..=(user.clone(), u64::MAX)).map(|(_, id)| *id)
    }

    /// Reservations of a type.
    pub fn reservations_of<'a>(&'a self, seat_type: &Name) -> impl Iterator<Item = (&'a Principal, Reservation)> + 'a {
        let seat_type = seat_type.clone();
        self.reservations
            .range((seat_type.clone(), Principal::first())..)
            .take_while(move |((name, _), _)| *name == seat_type)
            .map(|((_, principal), reservation)| (principal, *reservation))
    }
}
