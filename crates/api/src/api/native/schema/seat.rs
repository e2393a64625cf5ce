//! Requests about seat types and sessions.

use std::collections::BTreeMap;

use serde::Deserialize;
use utoipa::ToSchema;

/// Changes to a type's rules; absent fields stay, null lifts a limit.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SeatRulesChanges {
    /// Who may have seats; null: everybody with the right take_seats.
    #[serde(default, deserialize_with = "super::nullable")]
    #[schema(value_type = Option<Vec<String>>)]
    pub allow: Option<Option<Vec<String>>>,
    /// Who may not.
    pub deny: Option<Vec<String>>,
    /// Most seats and places of one user; null: no limit.
    #[serde(default, deserialize_with = "super::nullable")]
    #[schema(value_type = Option<u32>)]
    pub per_user: Option<Option<u32>>,
    /// Most seats and places of one address; null: no limit.
    #[serde(default, deserialize_with = "super::nullable")]
    #[schema(value_type = Option<u32>)]
    pub per_address: Option<Option<u32>>,
    /// Who waits before others: 1 to 255.
    pub priorities: Option<BTreeMap<String, u8>>,
    /// How long a session lives without a beat.
    pub lease_ms: Option<u64>,
    /// How long a queue entry lives without a question.
    pub place_ms: Option<u64>,
    /// Most seats that are borrowed at a time.
    pub borrow_seats: Option<u64>,
    /// Longest borrow.
    pub borrow_ms: Option<u64>,
}

/// Asks to keep seats for somebody.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewReservation {
    /// How many; 0 ends it.
    pub seats: u64,
}

/// Asks for a seat and workers.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CheckoutRequest {
    /// Which type; absent: the first one, by name, that has a free seat for the caller.
    #[serde(rename = "type")]
    pub product: Option<String>,
    /// How many workers; absent: one if the type has workers, or its fixed number.
    pub workers: Option<u64>,
    /// When fewer workers are free: `clamp` (the default) takes those, `refuse` takes none.
    pub over: Option<String>,
    /// Whether a token is wanted that is good on every node exactly as long as the session lives.
    #[serde(default)]
    pub token: bool,
    /// Whether to wait in the queue when none is free.
    #[serde(default)]
    pub queue: bool,
    /// How long this request may wait for its turn, in milliseconds; the place is kept when it ends before.
    #[serde(default)]
    pub wait_ms: u64,
    /// What the client calls itself, such as a host or a job.
    #[serde(default)]
    pub client: String,
}

/// Keeps a session, or a queue entry.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct BeatRequest {
    /// For a place: how long this request may wait for its turn, in milliseconds.
    #[serde(default)]
    pub wait_ms: u64,
}

/// Takes a seat along for offline use.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct BorrowRequest {
    /// For how long, in milliseconds.
    pub for_ms: u64,
}

/// Takes somebody's seat or place away.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ReleaseRequest {
    /// Also a borrowed one, whose holder works offline.
    #[serde(default)]
    pub even_borrowed: bool,
}
