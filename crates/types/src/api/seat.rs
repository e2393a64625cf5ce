//! Seat types, sessions, queues and reservations.
//!
//! The API uses "token" in two senses. A session's `token` is its credential. In limits and in the order of the queue,
//! `tokens` is an amount.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Date, SeatBinding, Timestamp};

/// A seat type, with its licensed capacity and its current use.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct SeatType {
    /// The name of the seat type.
    #[serde(rename = "type")]
    pub product: String,
    /// A description of the seat type.
    pub description: String,
    /// Number of licensed seats or, for a bound type, the number that its server has issued.
    pub count: u64,
    /// Number of seats in use. This can exceed `count` after a license expires or is removed. A session of a bound type
    /// counts once for each of its workers.
    pub used: u64,
    /// Number of seats that are not in use. For a bound type, this excludes spare seats and is 0 without a recent reading.
    pub free: u64,
    /// Number of seats that a job without a reservation or a priority could get now. Unlike `free`, this excludes seats
    /// that are reserved, lack workers, or go to waiting clients first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub available: Option<u64>,
    /// True if the type's rules allow nobody to take a seat.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub closed: bool,
    /// Number of free seats that are reserved.
    pub kept: u64,
    /// Number of borrowed seats, which are included in `used`.
    pub borrowed: u64,
    /// Number of borrow proofs that are still valid although their sessions have ended. They count against
    /// `borrow_seats`. Absent if there are none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proofs_without_seat: Option<u64>,
    /// Number of clients in the queue.
    pub waiting: u64,
    /// Estimated wait for the next client to join the queue, in milliseconds; null if unknown.
    pub estimate_ms: Option<u64>,
    /// Number of licensed workers.
    pub workers: u64,
    /// Number of workers in use.
    pub used_workers: u64,
    /// Number of workers that are not in use.
    pub free_workers: u64,
    /// True if a checkout can choose its number of workers.
    pub can_choose_workers: bool,
    /// Number of workers per seat, if checkouts cannot choose it.
    pub fixed_workers: Option<u64>,
    /// True if use of the seats is audited.
    pub audited: bool,
    /// The size threshold for auditing, in bytes, if `audited` is true.
    pub audit_threshold_bytes: u64,
    /// The time at which the seat type's last license expires; null if that license is perpetual.
    pub expires: Option<Timestamp>,
    /// The feature of another license server that provides the seats; absent unless the type is bound.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub binding: Option<SeatBinding>,
    /// The rules of the seat type. Omitted in lists.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rules: Option<SeatRules>,
    /// The reservations of the seat type. Omitted in lists.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reservations: Option<Vec<SeatReservation>>,
    /// The seat limits. Omitted in lists, and in a past state from before the upgrade to 0.7.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limits: Option<Vec<SeatLimit>>,
    /// The object's version, as in the `ETag` header. Send it in `If-Match` to make a write conditional. Absent in a
    /// past state from before the upgrade to 0.3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etag: Option<String>,
}

/// The access rules and limits of a seat type. Users and groups are written as `user:NAME` and `group:NAME`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct SeatRules {
    /// The users and groups that may take seats. Null allows everyone with the `take_seats` right.
    pub allow: Option<Vec<String>>,
    /// The users and groups that may not take seats, even if `allow` includes them.
    pub deny: Vec<String>,
    /// Maximum number of seats and queue entries per user; null for no limit.
    pub per_user: Option<u32>,
    /// Maximum number of seats and queue entries per client address; null for no limit.
    pub per_address: Option<u32>,
    /// Queue priorities of users and groups, from 1 to 255. Higher priorities are served first, and the default is 0.
    pub priorities: BTreeMap<String, u8>,
    /// Time after which a session expires without a heartbeat, in milliseconds.
    pub lease_ms: u64,
    /// Time after which a queue entry expires without a heartbeat or a new request, in milliseconds. A seat that is
    /// granted from the queue must be confirmed within the same time.
    pub place_ms: u64,
    /// Maximum number of seats that can be borrowed at the same time; 0 disables borrowing.
    pub borrow_seats: u64,
    /// Maximum duration for which a seat can be borrowed, in milliseconds.
    pub borrow_ms: u64,
    /// The order in which waiting jobs of the same priority are served. Absent in the journal, and in a past state from
    /// before the upgrade to 0.7.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub order: Option<QueueOrder>,
}

/// The maximum number of seats that a user, or the members of a group together, may hold. Every seat of a bound job
/// counts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct SeatLimit {
    /// The user or group, as `user:NAME` or `group:NAME`.
    #[serde(rename = "for")]
    pub principal: String,
    /// Maximum number of seats.
    pub tokens: u64,
    /// Number of seats that are held. This can exceed `tokens` after the limit was lowered or a user joined the group.
    pub used: u64,
}

/// The result of cancelling a user's waiting jobs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct CancelledWaiting {
    /// Number of queue entries that were cancelled.
    pub cancelled: u64,
}

/// Seats that are reserved for a user or group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct SeatReservation {
    /// The user or group, as `user:NAME` or `group:NAME`.
    #[serde(rename = "for")]
    pub principal: String,
    /// Number of reserved seats.
    pub seats: u64,
    /// Number of reserved seats that are in use.
    pub used: u64,
}

/// A session or a queue entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Seat {
    /// The session id. A queue entry keeps its id when it becomes a session.
    pub seat: u64,
    /// The state: `held`, `borrowed` or `waiting`.
    pub state: SeatState,
    /// The seat type.
    #[serde(rename = "type")]
    pub product: String,
    /// The user who holds or waits for the seat.
    pub user: String,
    /// The client's address.
    pub address: String,
    /// The name that the client reported.
    pub client: String,
    /// Number of workers held or, for a queue entry, the maximum number requested.
    pub workers: u64,
    /// The user or group whose reservation the seat counts against.
    pub reservation: Option<String>,
    /// The time at which the session began or the client joined the queue.
    pub since: Timestamp,
    /// Time for which the seat has been held, in milliseconds. Absent for a queue entry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub held_ms: Option<u64>,
    /// Time that the client waited for the seat, in milliseconds.
    pub waited_ms: Option<u64>,
    /// The time of the client's last heartbeat.
    pub last_beat: Option<Timestamp>,
    /// The time at which the lease expires unless it is renewed. For a borrowed seat, the end of the borrowing period.
    pub ends: Option<Timestamp>,
    /// Time until the next heartbeat is due, in milliseconds from this response. Null for a borrowed seat, which needs
    /// no heartbeats.
    pub next_beat_in_ms: Option<u64>,
    /// For a queue entry, its position in the queue, starting at 1. Jobs that wait at a limit do not count for those that
    /// pass them. In a fair queue, this is an estimate.
    pub position: Option<u64>,
    /// For a queue entry, the estimated wait in milliseconds; null if unknown.
    pub estimate_ms: Option<u64>,
    /// Number of seats of this type that are in use but no longer covered by a license. Their holders keep them. Absent
    /// if there are none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unlicensed_seats: Option<u64>,
    /// For a queue entry of a bound type, the source if it has no recent reading. The queue is paused until it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stale_source: Option<String>,
    /// True for a session whose type is bound to another license server, which enforces the license. Absent otherwise.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub bound: bool,
    /// True for a bound session if the last reading leaves too few seats for all sessions, so that a job that has not
    /// started yet may be refused. Absent otherwise.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub overcommitted: bool,
    /// For a queue entry, why it has not started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<WaitReason>,
    /// If the reason is `limit`, whose limit it is: `user:NAME`, `group:NAME` or `address:ADDRESS`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit_of: Option<String>,
}

impl Seat {
    /// Describes why a queue entry has not started, if the node has said so.
    #[must_use]
    pub fn why_waiting(&self) -> Option<String> {
        let source = self.stale_source.as_deref().unwrap_or_default();
        let reason = match self.reason {
            Some(reason) => reason,
            None if self.stale_source.is_some() => WaitReason::NoReading,
            None => return None,
        };

        Some(match reason {
            WaitReason::NotAllowed => format!("{} is not allowed to take these seats", self.user),
            WaitReason::Limit => format!("the limit of {} has no room", self.limit_of.as_deref()?),
            WaitReason::NoLicense => "the seats have no valid license".to_owned(),
            WaitReason::NoReading => format!("source {source} has no recent reading"),
            WaitReason::NotListed => format!("source {source} does not list the feature"),
            WaitReason::TooLarge => "the request would not fit even on an idle server".to_owned(),
            WaitReason::OthersAhead => "others are ahead".to_owned(),
            WaitReason::NextReading => "the free seats are withheld until the next reading".to_owned(),
            WaitReason::Reservation => "the free seats are reserved for others".to_owned(),
            WaitReason::InUse => "too few seats are free".to_owned(),
            WaitReason::Other => return None,
        })
    }
}

/// A new session or queue entry, with its token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct SeatAnswer {
    /// The session's token, if one was requested. It cannot be retrieved again.
    pub token: Option<String>,
    /// The session or queue entry.
    #[serde(flatten)]
    pub seat: Seat,
}

/// A borrowed seat and its proof.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct BorrowAnswer {
    /// The borrowed seat.
    #[serde(flatten)]
    pub seat: Seat,
    /// A signed document that can be verified offline; null if the responding node has no certificate.
    pub proof: Option<BorrowProof>,
    /// True if the borrowing period was shortened because a license expires before the requested end.
    #[serde(default)]
    #[cfg_attr(feature = "server", schema(required = true))]
    pub shortened: bool,
}

/// A signed proof that a seat is borrowed. `quartermaster seat verify` needs only the cluster's CA certificate to
/// verify it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct BorrowProof {
    /// The format identifier, `quartermaster-borrow-1`.
    pub format: String,
    /// The signed statement, as base64-encoded JSON.
    pub payload: String,
    /// The base64-encoded ECDSA P-256 signature of the payload, made with the key of `certificate`.
    pub signature: String,
    /// The signing node's certificate in PEM format, issued by the cluster's CA.
    pub certificate: String,
}

/// The statistics of a seat type for one day.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct SeatDay {
    /// The license day.
    pub day: Date,
    /// Number of licensed seats as of the last change on that day.
    pub count: u64,
    /// Peak number of sessions.
    pub peak_used: u64,
    /// For a bound type, the peak number of the server's seats that sessions held; absent for other types, whose sessions
    /// hold one seat each.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peak_seats: Option<u64>,
    /// Peak number of workers in use.
    pub peak_workers: u64,
    /// Peak number of clients in the queue, other than at times when they all waited at limits.
    pub peak_waiting: u64,
    /// Number of checkouts that got a seat immediately.
    pub granted: u64,
    /// Number of checkouts that joined the queue, other than at a limit.
    pub queued: u64,
    /// Number of queued checkouts that got a seat. These do not count as denials.
    pub served: u64,
    /// Number of queued checkouts that left the queue without a seat. Those that left at a limit, or were
    /// cancelled, count as `by_rule`.
    pub unserved: u64,
    /// Number of refused checkouts by reason: `no_seats`, `no_workers`, `expired` or `by_rule`.
    pub denied: BTreeMap<String, u64>,
    /// Number of checkouts that were refused for lack of a seat, workers or a license, or that gave up waiting for one.
    pub true_denials: u64,
    /// Number of ended sessions by cause: `returned`, `lease_ended` or `taken_away`.
    pub ended: BTreeMap<String, u64>,
    /// Number of seats that were borrowed.
    pub borrowed: u64,
    /// Total duration of the sessions that ended, in milliseconds.
    pub held_ms: u64,
    /// Total waiting time of the queued checkouts that got a seat, in milliseconds, without their waits at limits.
    pub waited_ms: u64,
    /// Whether the figures are complete, and can still change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<super::DayState>,
}

string_enum! {
    /// The state of a session or queue entry.
    pub enum SeatState {
        /// The client holds the seat as long as it sends heartbeats.
        Held = "held",
        /// The client holds the seat until a fixed time.
        Borrowed = "borrowed",
        /// The client is waiting in the queue.
        Waiting = "waiting",
    }
}

string_enum! {
    /// The order in which waiting jobs of the same priority are served.
    pub enum QueueOrder {
        /// First come, first served.
        Arrival = "arrival",
        /// The user who holds the fewest seats is next, and equals take turns.
        Fair = "fair",
    }
}

string_enum! {
    /// The reason for which a queue entry has not started.
    pub enum WaitReason {
        /// The allow or deny list excludes its user.
        NotAllowed = "not_allowed",
        /// A limit has no room for it, or for an earlier job.
        Limit = "limit",
        /// The seat type has no valid license.
        NoLicense = "no_license",
        /// The source of the bound type has no recent reading.
        NoReading = "no_reading",
        /// The source is being read, but does not list the bound feature.
        NotListed = "not_listed",
        /// It would not fit even on an idle server.
        TooLarge = "too_large",
        /// Another job is served first.
        OthersAhead = "others_ahead",
        /// It is first, and the seats that it needs are withheld until the next reading.
        NextReading = "next_reading",
        /// It is first, and the seats that it needs are reserved for others.
        Reservation = "reservation",
        /// It is first, and too few seats are free.
        InUse = "in_use",
    }
}
