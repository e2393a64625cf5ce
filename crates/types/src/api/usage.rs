//! Usage history.
//!
//! Usage is grouped by pool, stack, slave, or a dimension of the usage reports. Adjustments and late usage are stored
//! beside the reported totals, and not every grouping includes them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Date, DayRange, DayState, Timestamp, days_text};

/// Usage by license day.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct UsageHistory {
    /// The first day of the range.
    pub from: Date,
    /// The last day of the range.
    pub to: Date,
    /// The dimension that usage is grouped by.
    pub by: String,
    /// The first day from which the history for this dimension is complete. Before that day, a missing day or row does
    /// not imply zero usage.
    #[cfg_attr(feature = "server", schema(value_type = Date, required = true))]
    pub kept_from: Option<Date>,
    /// The usage for each day.
    pub days: Vec<UsageDay>,
    /// The state of every day up to today, in order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub states: Vec<DayRange>,
    /// The days whose adjustments or late usage these figures leave out. Figures by pool or stack include them all,
    /// and those by slave include corrections, and late usage whose slave is known.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unadjusted_days: Vec<Date>,
    /// The corrections of the slave or the pool that the request names, whether or not these figures include them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub corrections: Vec<UsageAdjustment>,
    /// The adjustments and the late usage of the pool that the request names.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub adjustments: Vec<UsageAdjustment>,
}

/// Returns the sentence that explains the `unadjusted_days` of a response, unless there are none.
#[must_use]
pub fn unadjusted_note(days: &[Date]) -> Option<String> {
    if days.is_empty() {
        return None;
    }
    Some(format!("These figures leave out the adjustments and late usage of {}; see the statement.", days_text(days)))
}

/// The usage for one license day.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct UsageDay {
    /// The license day.
    pub day: Date,
    /// True if the day has ended.
    pub closed: bool,
    /// Total bytes used, or the total of one pool if the request specifies `pool`.
    pub bytes: u64,
    /// The pool's quota, if the request specifies `pool` and that pool had usage on the day.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quota_bytes: Option<u64>,
    /// True if that pool exceeded its quota. Present whenever `quota_bytes` is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub over: Option<bool>,
    /// Bytes used by slaves outside any pool.
    pub unpooled_bytes: u64,
    /// Number of reports that were counted, across all pools; 0 for a caller who can see only the pools they own,
    /// and for a day beyond the retention period.
    pub reports: u64,
    /// The usage for each value of the dimension, largest first.
    pub rows: Vec<UsageRow>,
    /// Whether the figures are complete, and can still change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<DayState>,
    /// The bytes that were reported; absent unless an adjustment has changed them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reported_bytes: Option<u64>,
    /// What statements bill in place of `bytes`; absent unless this grouping leaves out an adjustment of the day.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub billed_bytes: Option<u64>,
}

impl UsageDay {
    /// Maximum number of `rows`.
    pub const MAX_ROWS: usize = 10_000;
}

/// The usage for one value of the dimension.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct UsageRow {
    /// The pool, stack, slave, sourcetype, host, source or index. An empty name stands for usage without a value for
    /// this dimension.
    pub name: String,
    /// Bytes used.
    pub used_bytes: u64,
    /// The quota, for stacks, and for pools within the retention period.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub quota_bytes: Option<u64>,
    /// For pools and stacks, true if the quota was exceeded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub over: Option<bool>,
    /// The slave's label, if the row is for a slave that has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
    /// The bytes that were reported; absent unless an adjustment has changed them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reported_bytes: Option<u64>,
}

/// Usage over the last 48 hours, grouped by the hour in which it was reported.
/// Hours are in UTC. A report for a day that has already ended does not count toward any hour.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct UsageHours {
    /// The hours in order, ending with the current one. Hours before the upgrade to 0.2 are omitted.
    pub hours: Vec<UsageHour>,
}

/// The usage for one hour.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct UsageHour {
    /// The start of the hour.
    pub start: Timestamp,
    /// Total bytes used, including those of slaves outside any pool.
    pub bytes: u64,
    /// Bytes used by each stack. Stacks without usage are omitted.
    pub stacks: BTreeMap<String, u64>,
}

/// A comparison of a day's usage with the usage one week earlier.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct UsageChanges {
    /// The license day.
    pub day: Date,
    /// The day being compared against, one week earlier.
    pub against: Date,
    /// The first day from which the history for this dimension is complete. If `against` is earlier, `rows` is empty.
    pub kept_from: Date,
    /// The rows, ordered by absolute difference, largest first.
    pub rows: Vec<UsageChange>,
    /// The days whose adjustments or late usage these figures leave out. Figures by pool or stack include them all,
    /// and those by slave include corrections, and late usage whose slave is known.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unadjusted_days: Vec<Date>,
}

/// The usage for one value of the dimension on both days.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct UsageChange {
    /// The pool, stack, slave, sourcetype, host, source or index.
    pub name: String,
    /// Bytes used on the day.
    pub used_bytes: u64,
    /// Bytes used one week earlier.
    pub before_bytes: u64,
    /// The slave's label, if the row is for a slave that has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
}

/// The top consumers of a license day.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct UsageTop {
    /// The license day.
    pub day: Date,
    /// The dimension that usage is grouped by.
    pub by: String,
    /// Total bytes used on the day, or the total of one pool if the request specifies `pool`.
    pub bytes: u64,
    /// The pool's quota, if the request specifies `pool` and that pool had usage on the day.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quota_bytes: Option<u64>,
    /// True if that pool exceeded its quota. Present whenever `quota_bytes` is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub over: Option<bool>,
    /// The first day from which the history for this dimension is complete.
    pub kept_from: Date,
    /// The top consumers, largest first.
    pub rows: Vec<UsageTopRow>,
    /// The bytes that were reported; absent unless an adjustment has changed them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reported_bytes: Option<u64>,
    /// What statements bill in place of `bytes`; absent unless this grouping leaves out an adjustment of the day.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub billed_bytes: Option<u64>,
    /// The days whose adjustments or late usage these figures leave out. Figures by pool or stack include them all,
    /// and those by slave include corrections, and late usage whose slave is known.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unadjusted_days: Vec<Date>,
}

/// The usage for one value of the dimension on a day, compared with the previous 30 days. Days without usage
/// count as zero, and those whose figure is not kept are ignored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct UsageTopRow {
    /// The pool, stack, slave, sourcetype, host, source or index. `(other)` stands for usage whose names were not
    /// stored individually.
    pub name: String,
    /// The slave's label, if the row is for a slave that has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
    /// Bytes used on the day.
    pub used_bytes: u64,
    /// The share of the day's total, in thousandths.
    pub share_permille: u64,
    /// Average bytes per day; null if there is no data for earlier days.
    pub average_bytes: Option<u64>,
    /// Peak bytes on a single day; null if there was no earlier usage.
    pub peak_bytes: Option<u64>,
    /// The day of the peak.
    pub peak_day: Option<Date>,
    /// Bytes used one week earlier; null if unknown.
    pub before_bytes: Option<u64>,
    /// The bytes that were reported on the day; absent unless an adjustment has changed them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reported_bytes: Option<u64>,
}

/// A correction of the usage that was reported for a pool on a day.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct UsageAdjustment {
    /// The license day.
    pub day: Date,
    /// The pool; null for the usage of slaves that were in no pool.
    pub pool: Option<String>,
    /// The index whose total is corrected too, if any.
    pub index: Option<String>,
    /// The bytes that are added to the reported ones; 0 if the adjustment was removed.
    pub bytes: i64,
    /// The reason that was given.
    pub reason: String,
    /// True for usage that arrived after the day had become final, and false for an operator's adjustment.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub late: bool,
    /// The slave whose usage was corrected or refused; absent for an adjustment of a whole pool.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub slave: Option<String>,
    /// True if the slave's usage was moved from this pool or to it, which changes no index.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub moved: bool,
    /// That slave's label, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
    /// For late usage that was refused, the command that settles it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub settle_with: Option<String>,
}

impl UsageAdjustment {
    /// Formats the bytes with their sign.
    #[must_use]
    pub fn change(&self) -> String {
        format!("{}{}", if self.bytes < 0 { '-' } else { '+' }, crate::quantity::volume(self.bytes.unsigned_abs()))
    }

    /// Returns the reason, after the slave and the kind of correction if there is one.
    #[must_use]
    pub fn explanation(&self) -> String {
        match self.label.as_ref().or(self.slave.as_ref()) {
            Some(slave) => format!("slave {slave} {}: {}", if self.moved { "moved" } else { "corrected" }, self.reason),
            None => self.reason.clone(),
        }
    }
}

/// A request to correct usage. It replaces the adjustment that has the same day, pool and index.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(deny_unknown_fields)]
pub struct NewAdjustment {
    /// The license day.
    pub day: Date,
    /// The pool, which may have been deleted since; null for the usage of slaves that were in no pool.
    pub pool: Option<String>,
    /// The index whose total is corrected too.
    pub index: Option<String>,
    /// The bytes to add to the reported ones. A negative number subtracts, and 0 removes the adjustment.
    pub bytes: i64,
    /// Says what 0 bytes mean. If true, the request changes no amount, and settles the pool's missing data and overlaps.
    /// If false, it only removes the adjustment. If absent, it does both.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub settle: Option<bool>,
    /// The last day of a range that begins with `day`. This requires `settle` or `reopen` to be true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<Date>,
    /// If true, the request is refused instead of replacing an adjustment of another amount. While the pool's day has
    /// refused usage, an equal amount is refused too, because it would settle that usage without billing it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keep_earlier: bool,
    /// Limits `settle` to the entries of this slave, which then stay listed as accepted. It takes the place of `pool`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub slave: Option<String>,
    /// If true, the request takes back what was accepted for `slave` on these days, instead of settling them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub reopen: bool,
}

impl NewAdjustment {
    /// Creates a request that names no index.
    #[must_use]
    pub const fn new(day: Date, pool: Option<String>, bytes: i64) -> NewAdjustment {
        NewAdjustment {
            day,
            pool,
            index: None,
            bytes,
            settle: None,
            to: None,
            keep_earlier: false,
            slave: None,
            reopen: false,
        }
    }
}
