//! Request bodies for seat types and sessions.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::api::QueueOrder;

/// Changes to the rules of a seat type. Omitted fields are left unchanged, and null removes a limit.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(deny_unknown_fields)]
pub struct SeatRulesChanges {
    /// The users and groups that may take seats. Null allows everyone with the `take_seats` right.
    #[serde(default, deserialize_with = "crate::api::nullable", skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "server", schema(value_type = Option<Vec<String>>))]
    pub allow: Option<Option<Vec<String>>>,
    /// The users and groups that may not take seats.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deny: Option<Vec<String>>,
    /// Maximum number of seats and queue entries per user; null for no limit.
    #[serde(default, deserialize_with = "crate::api::nullable", skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "server", schema(value_type = Option<u32>))]
    pub per_user: Option<Option<u32>>,
    /// Maximum number of seats and queue entries per client address; null for no limit.
    #[serde(default, deserialize_with = "crate::api::nullable", skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "server", schema(value_type = Option<u32>))]
    pub per_address: Option<Option<u32>>,
    /// Queue priorities of users and groups, from 1 to 255. Higher priorities are served first.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub priorities: Option<BTreeMap<String, u8>>,
    /// Time after which a session expires without a heartbeat, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lease_ms: Option<u64>,
    /// Time after which a queue entry expires without a heartbeat or a new request, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub place_ms: Option<u64>,
    /// Maximum number of seats that can be borrowed at the same time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub borrow_seats: Option<u64>,
    /// Maximum duration for which a seat can be borrowed, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub borrow_ms: Option<u64>,
    /// The order in which waiting jobs of the same priority are served.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub order: Option<QueueOrder>,
}

/// A request to limit the seats of a user or group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(deny_unknown_fields)]
pub struct NewSeatLimit {
    /// The maximum number of seats; 0 removes the limit.
    pub tokens: u64,
}

impl NewSeatLimit {
    /// Creates the request body.
    #[must_use]
    pub fn new(tokens: u64) -> NewSeatLimit {
        NewSeatLimit { tokens }
    }
}

/// A request to cancel a user's waiting jobs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(deny_unknown_fields)]
pub struct CancelWaitingRequest {
    /// The seat type whose queue entries are cancelled. Defaults to all types.
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    pub seat_type: Option<String>,
}

/// A request to reserve seats for a user or group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(deny_unknown_fields)]
pub struct NewReservation {
    /// The number of seats; 0 removes the reservation.
    pub seats: u64,
}

impl NewReservation {
    /// Creates the request body.
    #[must_use]
    pub fn new(seats: u64) -> NewReservation {
        NewReservation { seats }
    }
}

/// A request to bind a seat type to a feature of another license server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(deny_unknown_fields)]
pub struct NewSeatBinding {
    /// The name of the source. It need not have been read yet.
    pub source: String,
    /// The name of the feature, as the source lists it.
    pub feature: String,
    /// Number of seats that the queue leaves free for holders outside it; defaults to 0.
    #[serde(default)]
    pub spare: u64,
    /// The reservations of the server that all jobs of the type can use, such as `HOST_GROUP cluster`. If absent, they
    /// stay as they are.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reservations: Option<Vec<String>>,
}

impl NewSeatBinding {
    /// Creates the request body, without spare seats.
    #[must_use]
    pub fn new(source: impl Into<String>, feature: impl Into<String>) -> NewSeatBinding {
        NewSeatBinding { source: source.into(), feature: feature.into(), spare: 0, reservations: None }
    }
}

/// A request to check out a seat and its workers.
///
/// A request that is larger than a seat limit fails with `no_workers_left`. One that finds too little room in the limit
/// and does not queue fails with `seats_per_user`. Both errors include `limit_of`.
///
/// A waiting request gets a 401 if its token is revoked. It keeps its place, so repeat it with a new token and the same
/// idempotency key. Otherwise, wait with heartbeats, because the journal keeps every repeated checkout forever.
///
/// If the job of a bound type keeps running after its lease has ended, send the header `Quartermaster-Lease: short`
/// with the checkout. The seats of a dead job are then freed sooner.
///
/// If the license server has refused the job, return the seat with the header `Quartermaster-Job: refused`. The next
/// checkout with the same user and client name then gets the same place in the queue. The value `succeeded` is
/// accepted, but has no effect.
///
/// If the job has not started and will ask again, return the seat with the header `Quartermaster-Seat: unused`. The job
/// then keeps its place for a day, and no seats are withheld. When a queue entry is returned, the header only prevents
/// a true denial.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(deny_unknown_fields)]
pub struct CheckoutRequest {
    /// The seat type. Defaults to the first type, ordered by name, that has a free seat for the caller.
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    pub seat_type: Option<String>,
    /// The number of workers. Defaults to the seat type's fixed number of workers if it has one, and otherwise to 1 if
    /// the type has any workers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub workers: Option<u64>,
    /// What to do if too few workers are free: `clamp` (the default) takes the free ones, and `refuse` fails.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub over: Option<String>,
    /// If true, the response includes a token that is valid on every node until the session ends.
    #[serde(default, skip_serializing_if = "super::is_default")]
    pub token: bool,
    /// If true, the caller joins the queue when no seat is free.
    #[serde(default, skip_serializing_if = "super::is_default")]
    pub queue: bool,
    /// Maximum time to wait for a seat, in milliseconds. The caller remains in the queue if the wait times out.
    #[serde(default, skip_serializing_if = "super::is_default")]
    pub wait_ms: u64,
    /// A name that identifies the client, such as a host name or a job id.
    #[serde(default, skip_serializing_if = "super::is_default")]
    pub client: String,
}

/// A heartbeat, which keeps a session or a queue entry alive.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(deny_unknown_fields)]
pub struct BeatRequest {
    /// For a queue entry, the maximum time to wait for a seat, in milliseconds.
    #[serde(default, skip_serializing_if = "super::is_default")]
    pub wait_ms: u64,
}

/// A request to borrow a seat for offline use.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(deny_unknown_fields)]
pub struct BorrowRequest {
    /// How long to borrow the seat, in milliseconds. A seat of a site-bound license stays borrowed for all of this time,
    /// even if it is returned or borrowed again for less.
    pub for_ms: u64,
}

impl BorrowRequest {
    /// Creates the request body.
    #[must_use]
    pub fn new(for_ms: u64) -> BorrowRequest {
        BorrowRequest { for_ms }
    }
}

/// A request to end any user's session or queue entry.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(deny_unknown_fields)]
pub struct ReleaseRequest {
    /// If true, the seat is released even if it is borrowed and may be in use offline. A borrowed seat of a site-bound
    /// license cannot be released.
    #[serde(default, skip_serializing_if = "super::is_default")]
    pub even_borrowed: bool,
}
