//! Seat types, sessions, queues and reservations.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Date, Timestamp};

/// A type of seat: what licenses give, and what is in use.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct SeatType {
    /// Its short name.
    #[serde(rename = "type")]
    pub product: String,
    /// What it is.
    pub description: String,
    /// Seats that licenses give.
    pub count: u64,
    /// Seats held; with `free` all there are, unless licenses shrank below use.
    pub used: u64,
    /// Seats that nobody holds.
    pub free: u64,
    /// Free seats that are kept for somebody.
    pub kept: u64,
    /// Held seats that are borrowed.
    pub borrowed: u64,
    /// Borrow proofs that are still valid although their seats have ended. They count against `borrow_seats`. Absent if
    /// there are none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proofs_without_seat: Option<u64>,
    /// Clients in the queue.
    pub waiting: u64,
    /// How long the next one in the queue would wait, in milliseconds; null when that is not known.
    pub estimate_ms: Option<u64>,
    /// Workers that licenses give.
    pub workers: u64,
    /// Workers held.
    pub used_workers: u64,
    /// Workers that nobody holds.
    pub free_workers: u64,
    /// Whether a checkout says how many workers it wants.
    pub can_choose_workers: bool,
    /// How many workers each seat has when it does not.
    pub fixed_workers: Option<u64>,
    /// Whether its use is audited.
    pub audited: bool,
    /// From how many bytes on, if it is.
    pub audit_threshold_bytes: u64,
    /// When the last of its licenses ends, or ended; null for perpetual ones.
    pub expires: Option<Timestamp>,
    /// Its rules. Not in lists.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rules: Option<SeatRules>,
    /// Its reservations. Not in lists.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reservations: Option<Vec<SeatReservation>>,
    /// Its version, as in the header `ETag`: send it in `If-Match`. Absent before rules 7.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etag: Option<String>,
}

/// Who may have how much of a type. Users and groups are written `user:NAME` and `group:NAME`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct SeatRules {
    /// Who may have seats; null: everybody with the right take_seats.
    pub allow: Option<Vec<String>>,
    /// Who may not, whatever `allow` says.
    pub deny: Vec<String>,
    /// Most seats and places of one user; null: no limit.
    pub per_user: Option<u32>,
    /// Most seats and places of one address; null: no limit.
    pub per_address: Option<u32>,
    /// Who waits before others: 1 to 255, the others have 0.
    pub priorities: BTreeMap<String, u8>,
    /// How long a session lives without a beat.
    pub lease_ms: u64,
    /// How long a queue entry lives without a question, and a seat that came up there without an answer.
    pub place_ms: u64,
    /// Most seats that are borrowed at a time; 0: none may be.
    pub borrow_seats: u64,
    /// Longest borrow.
    pub borrow_ms: u64,
}

/// Seats kept for somebody.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct SeatReservation {
    /// For whom: `user:NAME` or `group:NAME`.
    #[serde(rename = "for")]
    pub principal: String,
    /// How many are kept.
    pub seats: u64,
    /// How many of them are held.
    pub used: u64,
}

/// A session, or a queue entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Seat {
    /// Its id: the same from the queue entry to the session's end.
    pub seat: u64,
    /// `held`, `borrowed` or `waiting`.
    pub state: SeatState,
    /// The seat's type.
    #[serde(rename = "type")]
    pub product: String,
    /// Who holds it or waits.
    pub user: String,
    /// From which address.
    pub address: String,
    /// What the client calls itself.
    pub client: String,
    /// Workers held; for a place, the most that are wanted.
    pub workers: u64,
    /// Whose reservation it counts on.
    pub reservation: Option<String>,
    /// Since when.
    pub since: Timestamp,
    /// How long the session was waited for.
    pub waited_ms: Option<u64>,
    /// When its client was last heard of.
    pub last_beat: Option<Timestamp>,
    /// When it ends unless its client is heard of again; for a borrowed one its absolute end.
    pub ends: Option<Timestamp>,
    /// When to beat next, in milliseconds from this answer; null for a borrowed one, which needs none.
    pub next_beat_in_ms: Option<u64>,
    /// For a place: 1 is next.
    pub position: Option<u64>,
    /// For a place: how long it will wait, in milliseconds; null when that is not known.
    pub estimate_ms: Option<u64>,
    /// How many held seats of this type no license covers any more. Their holders keep them. Absent if there are none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unlicensed_seats: Option<u64>,
}

/// A seat that was taken or waited for, with its token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct SeatAnswer {
    /// The session's token, when one was asked for; shown once.
    pub token: Option<String>,
    /// The seat.
    #[serde(flatten)]
    pub seat: Seat,
}

/// A borrowed seat and its proof.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct BorrowAnswer {
    /// The seat.
    #[serde(flatten)]
    pub seat: Seat,
    /// A signed document that can be checked without the cluster; null when the answering node has no certificate.
    pub proof: Option<BorrowProof>,
    /// Whether it ends sooner than was asked for, because licenses do.
    pub shortened: bool,
}

/// A signed document: `quartermaster seat verify` checks it with nothing but the cluster's CA certificate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct BorrowProof {
    /// `quartermaster-borrow-1`.
    pub format: String,
    /// What is proved: JSON, in base64.
    pub payload: String,
    /// ECDSA P-256 over the payload's bytes by the key of `certificate`, in base64.
    pub signature: String,
    /// The certificate of the node that signed, from the cluster's CA, as PEM.
    pub certificate: String,
}

/// What happened to a type on one day.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct SeatDay {
    /// The day.
    pub day: Date,
    /// Seats that licenses gave at its last change.
    pub count: u64,
    /// Most seats held at a time.
    pub peak_used: u64,
    /// Most workers held at a time.
    pub peak_workers: u64,
    /// Most clients in the queue at a time.
    pub peak_waiting: u64,
    /// Checkouts that got a seat at once.
    pub granted: u64,
    /// Checkouts that had to wait.
    pub queued: u64,
    /// Those that waited and got a seat: no denials.
    pub served: u64,
    /// Those that left the queue without one.
    pub unserved: u64,
    /// Checkouts that were refused, by reason: `no_seats`, `no_workers`, `expired`, `by_rule`.
    pub denied: BTreeMap<String, u64>,
    /// Refused for want of a seat, workers or a license, or left the queue without one.
    pub true_denials: u64,
    /// Sessions that ended, by cause: `returned`, `lease_ended`, `taken_away`.
    pub ended: BTreeMap<String, u64>,
    /// Borrows.
    pub borrowed: u64,
    /// How long the sessions that ended were held, together.
    pub held_ms: u64,
    /// How long those that were served had waited, together.
    pub waited_ms: u64,
}

string_enum! {
    /// Whether a client has its seat.
    pub enum SeatState {
        /// It has, while it sends heartbeats.
        Held = "held",
        /// It has, until a fixed time.
        Borrowed = "borrowed",
        /// It is in the queue.
        Waiting = "waiting",
    }
}
