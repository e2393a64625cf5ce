//! Usage history.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Date, Timestamp};

/// Usage by license day.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct UsageHistory {
    /// The first day.
    pub from: Date,
    /// The last day.
    pub to: Date,
    /// The dimension.
    pub by: String,
    /// From this day on, all days are kept by this dimension. Before it, a missing day or row does not mean 0.
    /// Version 0.1 does not tell.
    #[cfg_attr(feature = "server", schema(value_type = Date, required = true))]
    pub kept_from: Option<Date>,
    /// Day by day.
    pub days: Vec<UsageDay>,
}

/// One license day.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct UsageDay {
    /// The day.
    pub day: Date,
    /// Whether it has ended.
    pub closed: bool,
    /// All bytes.
    pub bytes: u64,
    /// Bytes of slaves that were in no pool.
    pub unpooled_bytes: u64,
    /// Reports counted.
    pub reports: u64,
    /// By the dimension, the largest first.
    pub rows: Vec<UsageRow>,
}

/// One value of the dimension.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct UsageRow {
    /// The pool, stack, slave, sourcetype, host, source or index; the empty name for what had none.
    pub name: String,
    /// Bytes.
    pub used_bytes: u64,
    /// What was allowed; for pools and stacks.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub quota_bytes: Option<u64>,
    /// Whether more was used than allowed; for pools and stacks.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub over: Option<bool>,
}

/// Usage of the last 48 hours, by when it was reported.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct UsageHours {
    /// The open hour comes last. Hours before the cluster adopted rules 6 are left out.
    pub hours: Vec<UsageHour>,
}

/// One hour.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct UsageHour {
    /// When it began.
    pub start: Timestamp,
    /// All bytes, also those of slaves in no pool.
    pub bytes: u64,
    /// Bytes by stack, for those that have any.
    pub stacks: BTreeMap<String, u64>,
}

/// How a day's usage differs from that of a week before.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct UsageChanges {
    /// The day.
    pub day: Date,
    /// The same weekday a week before.
    pub against: Date,
    /// From this day on, all days are kept by this dimension. If `against` is earlier, there are no rows.
    pub kept_from: Date,
    /// The largest difference first, up or down.
    pub rows: Vec<UsageChange>,
}

/// One value of the dimension on both days.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct UsageChange {
    /// The pool, stack, slave, sourcetype, host, source or index.
    pub name: String,
    /// Bytes on the day.
    pub used_bytes: u64,
    /// Bytes a week before.
    pub before_bytes: u64,
}
