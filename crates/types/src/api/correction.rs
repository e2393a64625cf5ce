//! Corrections of a slave's day.

use serde::{Deserialize, Serialize};

use super::{Date, Timestamp, UsageAdjustment};

/// A request to correct the usage of slaves. It needs `set_bytes`, `move_to` or both, or else `undo` or `drop_estimate`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(deny_unknown_fields)]
pub struct NewCorrection {
    /// The GUIDs of slaves, or patterns such as `web-*`. `set_bytes` requires a single GUID.
    pub slaves: Vec<String>,
    /// The first license day.
    pub from: Date,
    /// The last license day.
    pub to: Date,
    /// Corrects only the usage that was counted in this pool. `undo` also finds what was moved to it.
    /// `set_bytes` requires it if a slave was in several.
    pub pool: Option<String>,
    /// The right figure for each whole day. A range must have the same reported figure on all of its days, or no usage
    /// on any. For a day without usage, or one that has ended with less, the figure is an estimate, which later reports
    /// replace.
    pub set_bytes: Option<u64>,
    /// The index whose total `set_bytes` corrects too.
    pub index: Option<String>,
    /// The pool to bill the usage to.
    pub move_to: Option<String>,
    /// True to remove the corrections.
    #[serde(default)]
    pub undo: bool,
    /// True to remove what is left of estimates, and to keep all other corrections.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub drop_estimate: bool,
}

impl NewCorrection {
    /// Creates a request that selects usage, but does not say yet how to correct it.
    #[must_use]
    pub const fn new(slaves: Vec<String>, from: Date, to: Date) -> NewCorrection {
        NewCorrection {
            slaves,
            from,
            to,
            pool: None,
            set_bytes: None,
            index: None,
            move_to: None,
            undo: false,
            drop_estimate: false,
        }
    }
}

/// The result of a correction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct CorrectedUsage {
    /// The usage that the request has selected, by day and slave.
    pub days: Vec<CorrectedDay>,
    /// The days of pools whose bill changes; empty for a caller who may not view the pools.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pools: Vec<BilledDay>,
    /// The adjustments of the same pools and days, which still apply, and may correct the same mistake.
    pub adjustments: Vec<UsageAdjustment>,
    /// Sentences about other effects, and about what can still change.
    pub notes: Vec<String>,
}

/// The bytes that are billed to a pool for one day, before and after a correction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct BilledDay {
    /// The license day.
    pub day: Date,
    /// The pool; null for the usage of slaves that were in no pool.
    pub pool: Option<String>,
    /// The bytes before.
    pub before_bytes: u64,
    /// The bytes afterwards.
    pub bytes: u64,
}

/// The usage of a slave in one pool on one day, after a correction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct CorrectedDay {
    /// The license day.
    pub day: Date,
    /// The slave's GUID.
    pub slave: String,
    /// The pool that the reports were counted in; null if there was none.
    pub pool: Option<String>,
    /// The pool that is billed instead, if any.
    pub moved_to: Option<String>,
    /// The bytes that were reported, including late usage.
    pub reported_bytes: u64,
    /// The bytes that are billed.
    pub bytes: u64,
    /// The warning of `pool` for this day; absent if its reports did not exceed its quota.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warning: Option<CorrectedWarning>,
}

string_enum! {
    /// What has become of a pool's warning for a corrected day.
    pub enum CorrectedWarning {
        /// The pool is over its quota despite the correction.
        Stands = "stands",
        /// The warning no longer counts.
        Withdrawn = "withdrawn",
        /// The day has not ended. It gets no warning, unless further reports exceed the quota.
        Avoided = "avoided",
    }
}

/// The usage of a slave in one pool on one day, in a journal event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct ReportedDay {
    /// The license day.
    pub day: Date,
    /// The slave's GUID.
    pub slave: String,
    /// The pool that the reports were counted in; null if there was none.
    pub pool: Option<String>,
    /// The bytes that were reported.
    pub bytes: u64,
}

/// The withdrawal of the warning of a pool or a stack, in a journal event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Withdrawal {
    /// The license day of the warning.
    pub day: Date,
    /// The pool; null for a stack's warning.
    pub pool: Option<String>,
    /// The stack; null for a pool's warning.
    pub stack: Option<String>,
    /// The user whose correction has withdrawn the warning.
    pub by: String,
    /// The time of that correction.
    pub at: Timestamp,
    /// False if the warning has returned.
    pub in_force: bool,
}
