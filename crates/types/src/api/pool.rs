//! Pools, slaves and messages.
//!
//! A pool lists its slaves by GUID, by a pattern such as `web-*`, or as `*` for all others.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Date, GateState, PoolGate, QuotaState, Timestamp};

/// A pool, which assigns part of a stack's volume to a set of slaves.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Pool {
    /// The pool name.
    pub name: String,
    /// The stack that the pool takes its volume from.
    pub stack: String,
    /// True if the pool's stack belongs to the active group.
    pub active: bool,
    /// The configured quota in bytes per day; null for `MAX`.
    pub quota_bytes: Option<u64>,
    /// The effective quota in bytes per day. For `MAX`, this is the part of the stack's volume that is not allocated to
    /// other pools.
    pub effective_quota_bytes: u64,
    /// Bytes used on the current license day.
    pub used_bytes: u64,
    /// How today's usage compares with the effective quota: `ok`, `near` or `over`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<QuotaState>,
    /// The settings and state of the pool's gate. Absent in a past state from before the upgrade to 0.5.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gate: Option<PoolGate>,
    /// The GUIDs of the pool's slaves, and patterns such as `web-*`. `*` matches every slave that no other pool of the
    /// stack matches.
    pub slaves: Vec<String>,
    /// The entries of `slaves` that end in `*` but are not patterns, because they were entered before the cluster was
    /// upgraded to 0.4. Omitted if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub literal_slaves: Vec<String>,
    /// The user group whose members can see the pool and its slaves without the `view` right. Omitted if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// Bytes used on the current day, by slave. If there are more than 10,000 slaves, use `slaves_after` to get further
    /// pages. Omitted in lists.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub slaves_used_bytes: Option<BTreeMap<String, u64>>,
    /// The value to pass as `slaves_after` to get the next page of `slaves_used_bytes`; null on the last page.
    #[serde(default, deserialize_with = "super::nullable", skip_serializing_if = "Option::is_none")]
    pub slaves_next: Option<Option<String>>,
    /// A free-form description.
    pub description: String,
    /// True if the pool cannot be edited or deleted.
    pub fixed: bool,
    /// Number of days within the window on which the pool exceeded its quota.
    pub warning_count: u64,
    /// The days within the window on which the pool exceeded its quota.
    pub warning_days: Vec<Date>,
    /// True if the pool has enough warnings to be in violation.
    pub in_violation: bool,
    /// Number of slaves whose last report was counted in this pool, or that have been moved here since.
    pub slave_count: u64,
    /// Number of the pool's slaves that are in violation.
    pub violating_slaves: u64,
    /// The time at which the pool was created.
    pub created: Timestamp,
    /// The labels of the slaves in `slaves`, keyed by GUID. Slaves without a label are left out. Omitted in lists.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub slave_labels: BTreeMap<String, String>,
    /// The object's version, as in the `ETag` header. Send it in `If-Match` to make a write conditional. Absent in a
    /// past state from before the upgrade to 0.3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etag: Option<String>,
    /// Today's usage after adjustments, which its gate follows; absent if there are none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub adjusted_bytes: Option<u64>,
    /// The part of today's usage that counts against the quota; absent unless corrections of slaves have lowered it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub counted_bytes: Option<u64>,
}

string_enum! {
    /// A state by which pools can be selected. A pool can be in several.
    pub enum PoolFilter {
        /// The pool has used less than 90% of today's quota.
        Ok = "ok",
        /// The pool has used at least 90% of today's quota, but has not exceeded it.
        Near = "near",
        /// The pool has exceeded today's quota.
        Over = "over",
        /// The pool has enough warnings to be in violation.
        Violating = "violating",
        /// The pool's gate is closed.
        Closed = "closed",
    }
}

impl PoolFilter {
    /// Returns true if the pool is in this state.
    #[must_use]
    pub fn matches(self, pool: &Pool) -> bool {
        let usage = QuotaState::of(pool.used_bytes, pool.effective_quota_bytes);
        match self {
            PoolFilter::Ok => usage == QuotaState::Ok,
            PoolFilter::Near => usage == QuotaState::Near,
            PoolFilter::Over => usage == QuotaState::Over,
            PoolFilter::Violating => pool.in_violation,
            PoolFilter::Closed => pool.gate.is_some_and(|gate| gate.state == Some(GateState::Closed)),
            PoolFilter::Other => false,
        }
    }
}

/// A slave, which is an instance that reports usage.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Slave {
    /// The slave's GUID.
    pub slave: String,
    /// A human-readable name for the slave.
    pub label: String,
    /// The state of the slave: `active`, `silent`, `orphan` or `violating`.
    pub state: SlaveState,
    /// Bytes used on the current license day, including usage outside any pool.
    pub used_bytes: u64,
    /// Number of warnings within the window.
    pub warning_count: u64,
    /// The days for which the warnings were issued.
    pub warning_days: Vec<Date>,
    /// True if the slave has enough warnings to be in violation.
    pub in_violation: bool,
    /// The pools that the slave belongs to, at most one per stack.
    pub pools: Vec<String>,
    /// The slave's pool in the active group, in which its usage is counted.
    pub pool: Option<String>,
    /// Bytes used on the current license day, by pool. The empty name stands for usage outside any pool. If a pool was
    /// deleted and recreated on the same day, its entry includes the usage of both.
    pub used_bytes_by_pool: BTreeMap<String, u64>,
    /// Bytes used on the current license day by sourcetypes that the slave's stack does not allow.
    pub disallowed_bytes: u64,
    /// Maps each of the slave's features to whether it is enabled.
    pub features: BTreeMap<String, bool>,
    /// The time of the slave's first report.
    pub first_report: Timestamp,
    /// The time of the slave's latest report.
    pub last_report: Timestamp,
    /// True if the slave has not reported for longer than `silent_after_ms`.
    pub silent: bool,
    /// The slave's latest levels.
    pub levels: BTreeMap<String, u64>,
    /// Today's usage after corrections, which is what statements bill; absent if it equals `used_bytes`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub adjusted_bytes: Option<u64>,
}

impl Slave {
    /// The code of the error for removing a slave whose daily script has missed days that are not settled.
    pub const HAS_MISSED_DAYS: &str = "slave_has_missed_days";
}

/// An active message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Message {
    /// The message id, which is stable while the message is active.
    pub id: String,
    /// The category of the message.
    pub category: String,
    /// The severity: `INFO`, `WARN` or `ERROR`.
    pub severity: Severity,
    /// The message text.
    pub text: String,
    /// The time at which the message became active.
    pub created: Timestamp,
    /// The affected pool, if any.
    pub pool: Option<String>,
    /// The affected slave, if any.
    pub slave: Option<String>,
    /// The affected stack, if any.
    pub stack: Option<String>,
    /// The affected license, if any.
    pub license: Option<String>,
}

string_enum! {
    /// The state of a slave.
    pub enum SlaveState {
        /// The slave reports normally.
        Active = "active",
        /// The slave has not reported for too long.
        Silent = "silent",
        /// The slave does not belong to any pool.
        Orphan = "orphan",
        /// The slave has too many warnings.
        Violating = "violating",
    }
}

string_enum! {
    /// The severity of a message.
    pub enum Severity {
        /// The problem can still be fixed before the license day ends.
        Info = "INFO",
        /// The problem needs attention.
        Warn = "WARN",
        /// The problem already has an impact.
        Error = "ERROR",
    }
}
