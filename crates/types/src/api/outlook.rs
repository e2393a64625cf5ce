//! What would or will happen: dry runs, replays and the forecast.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{Date, Timestamp};

/// What `changes=true` adds to the answer to a dry run, for callers with the right `view`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct DryRunChanges {
    /// The fields that would change.
    pub changes: Vec<Change>,
    /// How many more there are.
    pub more_changes: usize,
}

/// A field that would change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Change {
    /// `group`, `license`, `stack`, `seats`, `limit`, `feature` or `pool`.
    pub kind: String,
    /// The object's name; a license's label.
    pub name: String,
    /// A license's id.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub license: Option<String>,
    /// The field. One that ends in `_bytes` is a volume.
    pub field: String,
    /// Its value now; null if there is no such object.
    pub before: Value,
    /// Its value after the write; null if the object would be gone.
    pub after: Value,
    /// The start of a license that is not valid yet: `after` is the value from then on. Absent if it changes at once.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<Timestamp>,
}

/// What runs out, if things go on as they have.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Forecast {
    /// When the open license day ends, and quotas begin anew.
    pub day_ends_at: Timestamp,
    /// The soonest first; at most 20 of a kind.
    pub items: Vec<ForecastItem>,
}

/// Something that runs out.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct ForecastItem {
    /// `stack`, `pool`, `warnings`, `seats` or `license`.
    pub kind: ForecastKind,
    /// The stack, pool or seat type; a license's label.
    pub name: String,
    /// A license's id.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub license: Option<String>,
    /// When.
    pub runs_out_at: Timestamp,
    /// One sentence with the numbers that it follows from.
    pub text: String,
}

/// What `replay` adds to the answer to a dry run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct DryRunReplay {
    /// The replay.
    pub replay: Replay,
}

/// The use of past days, held against the pools and licenses after a change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Replay {
    /// The first license day.
    pub from: Date,
    /// The last one: today, so far.
    pub to: Date,
    /// The days that were over or would have been, of each pool and stack that the change touches.
    pub days: Vec<ReplayedDay>,
    /// Seats that were granted and would have been refused. Empty without the right read_journal.
    pub seats: Vec<ReplayedSeat>,
    /// The result in sentences, and what it leaves out.
    pub notes: Vec<String>,
}

/// A day of a pool or a stack.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct ReplayedDay {
    /// The license day.
    pub day: Date,
    /// `pool` or `stack`.
    pub kind: String,
    /// Its name.
    pub name: String,
    /// What it would have used.
    pub used_bytes: u64,
    /// Its quota after the change.
    pub quota_bytes: u64,
    /// Whether it really was over.
    pub was_over: bool,
    /// Whether it would have been.
    pub over: bool,
}

/// A seat that would have been refused.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct ReplayedSeat {
    /// The license day.
    pub day: Date,
    /// When it was granted.
    pub time: Timestamp,
    /// Its type.
    #[serde(rename = "type")]
    pub product: String,
    /// Who got it.
    pub user: String,
    /// What would have been lacking: `seats` or `workers`.
    pub lacking: String,
    /// The journal record that granted it.
    pub record: u64,
}

string_enum! {
    /// What runs out.
    pub enum ForecastKind {
        /// A stack's quota for today.
        Stack = "stack",
        /// A pool's quota for today.
        Pool = "pool",
        /// The warnings that a pool may have.
        Warnings = "warnings",
        /// The seats of a type.
        Seats = "seats",
        /// A license's time.
        License = "license",
    }
}
