//! Headroom: how much of their pools' daily quotas a reporter's slaves have left.
//!
//! A *reporter* is an account that sends usage reports, usually an agent's. It may be limited to one slave, or to a
//! pattern such as `web-*`. Agents use the headroom to decide when to close a pool's gate.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Date, PoolGate, Timestamp};

/// Maximum number of slaves in one request for headroom.
pub const MAX_HEADROOM_SLAVES: usize = 2_000;

/// The share of its quota, in percent, from which a pool is [`QuotaState::Near`].
pub const NEAR_QUOTA_PERCENT: u64 = 90;

/// The response to `POST /api/v1/headroom`, which is a read and needs only the `report_usage` right.
///
/// A user who is bound to a slave or a pattern sees only the slaves that it may report for, and only their pools.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Headroom {
    /// The current cluster time. A caller whose clock may be wrong should wait for `day_ends` minus `now`.
    pub now: Timestamp,
    /// The license day that the usage belongs to.
    pub day: Date,
    /// The time at which the day ends and the usage of all pools returns to zero. It can be slightly earlier than `now`
    /// while the cluster is closing the day.
    pub day_ends: Timestamp,
    /// The pools that `slaves` and `patterns` refer to, by name.
    pub pools: BTreeMap<String, PoolHeadroom>,
    /// The pool in which a report from each requested slave would be counted now, or null if there is none. The keys
    /// are spelled as in the request, and a slave does not need to have reported before. If the user is bound to a
    /// single slave, that slave is always included.
    pub slaves: BTreeMap<String, Option<String>>,
    /// The pool for each slave pattern that the user may report for, such as `web@*`, or `*` for the catch-all pool.
    /// The longest matching pattern applies, unless a pool lists the slave by name, so `slaves` takes precedence. If
    /// the user is bound to a pattern, this contains that pattern and the longer ones within it. If the user is bound
    /// to a single slave, it is empty.
    pub patterns: BTreeMap<String, String>,
    /// The requested slaves that the user may not report for. They are omitted from `slaves`.
    pub denied: Vec<String>,
    /// Present if the cluster accepts `POST /api/v1/usage/late`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub late_usage: Option<LateUsageTerms>,
    /// The keys of `slaves` that have never reported, or were forgotten.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unknown_slaves: Option<Vec<String>>,
}

/// What a reporter needs to know in order to date its usage and to report it late.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct LateUsageTerms {
    /// The IANA name of the time zone at whose midnight license days begin.
    pub zone: String,
    /// The start of the oldest day that accepts ordinary reports. Earlier usage belongs to a final day.
    pub final_before: Timestamp,
    /// The value of `unsent_at` for every report that has not been sent when this response arrives.
    pub unsent_at: Timestamp,
}

/// The usage and quota of a pool on the current license day.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct PoolHeadroom {
    /// Bytes used by all slaves of the pool.
    pub used_bytes: u64,
    /// The effective quota in bytes per day. It is 0 if the pool's stack has no valid license.
    pub quota_bytes: u64,
    /// The state that follows from these two numbers. The usage of other pools and of the stack does not affect it.
    pub state: QuotaState,
    /// The settings and state of the pool's gate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gate: Option<PoolGate>,
}

string_enum! {
    /// How a pool's usage on the current day compares with its quota.
    pub enum QuotaState {
        /// The pool has used less than 90% of its quota, or nothing at all.
        Ok = "ok",
        /// The pool has used at least 90% of its quota, but has not exceeded it.
        Near = "near",
        /// The pool has exceeded its quota.
        Over = "over",
    }
}

impl QuotaState {
    /// Returns the state of a pool with this usage and quota.
    #[must_use]
    pub fn of(used_bytes: u64, quota_bytes: u64) -> QuotaState {
        let is_near = u128::from(used_bytes) * 100 >= u128::from(quota_bytes) * u128::from(NEAR_QUOTA_PERCENT);
        if used_bytes > quota_bytes {
            QuotaState::Over
        } else if used_bytes > 0 && is_near {
            QuotaState::Near
        } else {
            QuotaState::Ok
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pool_is_near_from_ninety_percent_and_over_beyond_its_quota() {
        let states = [(0, 0), (1, 0), (899, 1_000), (900, 1_000), (1_000, 1_000), (1_001, 1_000), (u64::MAX, u64::MAX)]
            .map(|(used, quota)| QuotaState::of(used, quota).as_str());
        assert_eq!(states, ["ok", "over", "ok", "near", "near", "over", "near"]);
    }
}
