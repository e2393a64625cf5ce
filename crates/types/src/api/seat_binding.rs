//! Seat types that are bound to a feature of another license server.
//!
//! The cluster only queues jobs, and starts one when enough seats are free. For example, if the server has 10 seats,
//! sessions hold 4, people outside the queue use 3, and 1 is kept spare, the queue can grant 2 more.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Timestamp;

/// The feature that provides the seats of a type, and its last reading.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct SeatBinding {
    /// The name of the source.
    pub source: String,
    /// The name of the feature.
    pub feature: String,
    /// Number of seats that the queue leaves free for holders outside it.
    pub spare: u64,
    /// Number of seats that were in use outside the queue; null before the first reading.
    pub outside: Option<u64>,
    /// Number of seats that sessions held, but that the server did not list on their hosts; null before the first
    /// reading.
    pub unmatched: Option<u64>,
    /// The time of the last good reading; null if there was none.
    pub read_at: Option<Timestamp>,
    /// The age of that reading, in milliseconds.
    pub age_ms: Option<u64>,
    /// True if there is no recent reading, in which case no seats are granted.
    pub stale: bool,
    /// The reservations of the server that jobs can use; absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reservations: Vec<String>,
    /// The part of `outside` that the server has reserved for others; absent if it is 0.
    #[serde(default, skip_serializing_if = "super::request::is_default")]
    pub reserved: u64,
    /// The part of `outside` that others have requested in the server's own queue; absent if it is 0.
    #[serde(default, skip_serializing_if = "super::request::is_default")]
    pub queued: u64,
    /// Number of seats that wait for the next reading, because the server may have refused a job; absent if it is 0.
    #[serde(default, skip_serializing_if = "super::request::is_default")]
    pub withheld: u64,
}

/// Marks a reading as one that bound seat types can use. Its `survey` lists the holders.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct SourceHolders {
    /// The time until the next reading, in milliseconds. A reading is stale after three intervals.
    pub interval_ms: u64,
    /// Ignored, so it should be empty.
    pub hosts: BTreeMap<String, BTreeMap<String, u64>>,
}
