//! Pools, slaves and messages.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Date, Timestamp};

/// A pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Pool {
    /// Its name.
    pub name: String,
    /// Its stack.
    pub stack: String,
    /// Whether its stack is in the active group.
    pub active: bool,
    /// How much a day; null for MAX.
    pub quota_bytes: Option<u64>,
    /// How much a day in effect: for MAX, what the stack leaves.
    pub effective_quota_bytes: u64,
    /// What was used today.
    pub used_bytes: u64,
    /// GUIDs of the slaves that it names, and `*` if it takes all others.
    pub slaves: Vec<String>,
    /// What each slave used of it today; whole up to 10,000 slaves, else paged with `?slaves_after=`. Not in lists.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub slaves_used_bytes: Option<BTreeMap<String, u64>>,
    /// Where the next page of `slaves_used_bytes` begins; null when there is none.
    #[serde(default, deserialize_with = "super::nullable", skip_serializing_if = "Option::is_none")]
    pub slaves_next: Option<Option<String>>,
    /// Free text.
    pub description: String,
    /// Whether it can never be edited or deleted.
    pub fixed: bool,
    /// Days within the window on which it was over its quota.
    pub warning_count: u64,
    /// Which days these are.
    pub warning_days: Vec<Date>,
    /// Whether that is too many.
    pub in_violation: bool,
    /// How many slaves are in it by their last report.
    pub slave_count: u64,
    /// How many of them are in violation.
    pub violating_slaves: u64,
    /// When it was made.
    pub created: Timestamp,
    /// The labels of the slaves that it names, by GUID; only of those that have one. Not in lists.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub slave_labels: BTreeMap<String, String>,
    /// Its version, as in the header `ETag`: send it in `If-Match`. Absent before rules 7.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etag: Option<String>,
}

/// A slave.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Slave {
    /// Its GUID.
    pub slave: String,
    /// What people call it.
    pub label: String,
    /// `active`, `silent`, `orphan` or `violating`.
    pub state: SlaveState,
    /// Bytes of the open day, in all pools and in none.
    pub used_bytes: u64,
    /// Warnings that count within its window.
    pub warning_count: u64,
    /// The days that they are for.
    pub warning_days: Vec<Date>,
    /// Whether that is too many.
    pub in_violation: bool,
    /// The pools that it is in, one a stack.
    pub pools: Vec<String>,
    /// The one of them that counts: of the active group.
    pub pool: Option<String>,
    /// Bytes of the open day by pool; the empty name is no pool. A pool that was deleted and made again under its name
    /// on that day has the bytes of both.
    pub used_bytes_by_pool: BTreeMap<String, u64>,
    /// Bytes of the open day of sourcetypes that its stack does not allow.
    pub disallowed_bytes: u64,
    /// Its features, on or off.
    pub features: BTreeMap<String, bool>,
    /// When it first reported.
    pub first_report: Timestamp,
    /// When it last reported.
    pub last_report: Timestamp,
    /// Whether it has been silent for too long.
    pub silent: bool,
    /// Its gauges.
    pub levels: BTreeMap<String, u64>,
}

/// A message that stands now.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Message {
    /// Its id: stays while it stands.
    pub id: String,
    /// What kind of message.
    pub category: String,
    /// `INFO`, `WARN` or `ERROR`.
    pub severity: Severity,
    /// The message.
    pub text: String,
    /// Since when.
    pub created: Timestamp,
    /// The pool that it is about.
    pub pool: Option<String>,
    /// The slave that it is about.
    pub slave: Option<String>,
    /// The stack that it is about.
    pub stack: Option<String>,
    /// The license that it is about.
    pub license: Option<String>,
}

string_enum! {
    /// How a slave is doing.
    pub enum SlaveState {
        /// It reports.
        Active = "active",
        /// It has not reported for too long.
        Silent = "silent",
        /// It is in no pool.
        Orphan = "orphan",
        /// It has too many warnings.
        Violating = "violating",
    }
}

string_enum! {
    /// How serious a message is.
    pub enum Severity {
        /// It can still be fixed before the day ends.
        Info = "INFO",
        /// It needs attention.
        Warn = "WARN",
        /// It has consequences now.
        Error = "ERROR",
    }
}
