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
    /// All bytes; with `pool`, all of that pool.
    pub bytes: u64,
    /// Bytes of slaves that were in no pool.
    pub unpooled_bytes: u64,
    /// Reports counted, in all pools.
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
    /// A slave's label, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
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
    /// A slave's label, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
}

/// The largest users of a license day.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct UsageTop {
    /// The day.
    pub day: Date,
    /// The dimension.
    pub by: String,
    /// All bytes of the day; with `pool`, all of that pool.
    pub bytes: u64,
    /// From this day on, all days are kept by this dimension.
    pub kept_from: Date,
    /// The largest first.
    pub rows: Vec<UsageTopRow>,
}

/// One value of the dimension on a day, beside the 30 days before. Days on which it is not known are left out.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct UsageTopRow {
    /// The pool, stack, slave, sourcetype, host, source or index; `(other)` for what is not kept by name.
    pub name: String,
    /// A slave's label, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
    /// Bytes on the day.
    pub used_bytes: u64,
    /// Its share of the day's bytes, in thousandths.
    pub share_permille: u64,
    /// Its average a day; null if no earlier day is known.
    pub average_bytes: Option<u64>,
    /// Its most on one day; null if it has used nothing before.
    pub peak_bytes: Option<u64>,
    /// That day.
    pub peak_day: Option<Date>,
    /// Bytes on the same weekday a week before; null if they are not known.
    pub before_bytes: Option<u64>,
}
