//! Dry runs, replays and forecasts.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{Date, Timestamp};

/// The fields that `changes=true` adds to the response of a dry run. Requires the `view` right.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct DryRunChanges {
    /// The fields that would change.
    pub changes: Vec<Change>,
    /// The number of further changes that are not listed.
    pub more_changes: usize,
}

/// A field that would change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Change {
    /// The kind of object: `group`, `license`, `stack`, `seats`, `limit`, `feature` or `pool`.
    pub kind: String,
    /// The object's name, or the label of a license.
    pub name: String,
    /// The license's name with its product. Absent if it equals `name`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub display_name: Option<String>,
    /// The license id, if the object is a license.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub license: Option<String>,
    /// The field name. Names that end in `_bytes` are sizes.
    ///
    /// A group has `active`, a license `state`, a limit `limit`, and a feature `enabled`. Seats have `seats`,
    /// `workers`, `held` and `waiting`. Stacks and pools have `quota_bytes`, which is the effective quota, and `over`,
    /// which is true if today's quota is exceeded. A stack also has `max_violations` and `window_days`, and a pool
    /// `slaves` and `in_violation`.
    pub field: String,
    /// The current value; null if the object does not exist.
    pub before: Value,
    /// The value after the write; null if the object would be deleted.
    pub after: Value,
    /// The time at which the change takes effect, if it depends on a license that is not valid yet. Absent if the
    /// change is immediate.
    ///
    /// For an added license, `before` and `after` are the values just before and after this time. For a removed one,
    /// they are the values without and with the write.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<Timestamp>,
}

/// A forecast of the resources that will run out if current trends continue.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Forecast {
    /// The time at which the current license day ends and daily usage is reset.
    pub day_ends_at: Timestamp,
    /// The predictions, soonest first, with at most 20 of each kind.
    pub items: Vec<ForecastItem>,
}

/// A resource that is predicted to run out.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct ForecastItem {
    /// The kind of resource: `stack`, `pool`, `warnings`, `seats` or `license`.
    pub kind: ForecastKind,
    /// The name of the stack, pool or seat type, or the label of the license.
    pub name: String,
    /// The license id, if the object is a license.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub license: Option<String>,
    /// The time at which the resource is predicted to run out.
    pub runs_out_at: Timestamp,
    /// A sentence that states the prediction and the numbers behind it.
    pub text: String,
}

/// The field that `replay` adds to the response of a dry run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct DryRunReplay {
    /// The result of the replay.
    pub replay: Replay,
}

/// Past usage, evaluated against the pools and licenses as they would be after a change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Replay {
    /// The first license day that was replayed.
    pub from: Date,
    /// The last license day that was replayed, which is the current, incomplete day.
    pub to: Date,
    /// For each affected pool and stack, the days on which it exceeded or would have exceeded its quota.
    pub days: Vec<ReplayedDay>,
    /// Seats that were granted but would have been refused. Empty unless the caller has the `read_journal` right.
    pub seats: Vec<ReplayedSeat>,
    /// A human-readable summary of the result and its limitations.
    pub notes: Vec<String>,
}

/// One replayed day of a pool or stack.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct ReplayedDay {
    /// The license day.
    pub day: Date,
    /// The kind of object: `pool` or `stack`.
    pub kind: String,
    /// The name of the pool or stack.
    pub name: String,
    /// The bytes that the pool or stack would have used.
    pub used_bytes: u64,
    /// The quota after the change.
    pub quota_bytes: u64,
    /// True if the quota was actually exceeded.
    pub was_over: bool,
    /// True if the quota would have been exceeded after the change.
    pub over: bool,
}

/// A seat that would have been refused.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct ReplayedSeat {
    /// The license day.
    pub day: Date,
    /// The time at which the seat was granted.
    pub time: Timestamp,
    /// The seat type.
    #[serde(rename = "type")]
    pub product: String,
    /// The user who took the seat.
    pub user: String,
    /// The resource that would have been exhausted: `seats` or `workers`.
    pub lacking: String,
    /// The journal record that granted the seat.
    pub record: u64,
}

string_enum! {
    /// The kind of resource that runs out.
    pub enum ForecastKind {
        /// A stack's quota for the current day.
        Stack = "stack",
        /// A pool's quota for the current day.
        Pool = "pool",
        /// The number of warnings that a pool can receive before it is in violation.
        Warnings = "warnings",
        /// The seats of a type.
        Seats = "seats",
        /// A license's validity period.
        License = "license",
    }
}
