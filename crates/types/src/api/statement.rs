//! Statements, which show who used how much in a period.
//!
//! Volume is listed by pool and by index, and includes adjustments. A cost can be split in proportion to the use.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::{
    AcceptedLoss, ClosingTask, Date, MissingData, OpenEstimate, PeriodCoverage, PossibleOverlap, UsageAdjustment,
};

/// The share that stands for the whole, in parts per million.
pub const WHOLE_PPM: u64 = 1_000_000;
/// Maximum number of digits before the decimal point of a cost. Spreadsheets preserve 15 digits.
const MAX_COST_DIGITS: usize = 13;

/// An amount of money in any currency, which is written with two decimal places, such as `1200.50`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cents(pub u64);

/// An error from parsing [`Cents`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("expected an amount such as 1200 or 1200.50, with at most {MAX_COST_DIGITS} digits before the point")]
#[non_exhaustive]
pub struct CentsError;

impl FromStr for Cents {
    type Err = CentsError;

    fn from_str(text: &str) -> Result<Cents, CentsError> {
        let (units, cents) = text.trim().split_once('.').unwrap_or((text.trim(), "0"));

        // Commas are only accepted as thousands separators if there is also a decimal point, as in `1,200.50`. In
        // `1,200`, the comma could itself be the decimal separator, so it stays and is rejected below.
        let is_grouped =
            text.contains('.') && !units.starts_with(',') && units.split(',').skip(1).all(|group| group.len() == 3);
        let units = if is_grouped { &units.replace(',', "") } else { units };

        let fits = |digits: &str, max_digits| {
            (1..=max_digits).contains(&digits.len()) && digits.bytes().all(|b| b.is_ascii_digit())
        };
        if !fits(units, MAX_COST_DIGITS) || !fits(cents, 2) {
            return Err(CentsError);
        }
        format!("{units}{cents:0<2}").parse().map(Cents).map_err(|_too_large| CentsError)
    }
}

impl fmt::Display for Cents {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{:02}", self.0 / 100, self.0 % 100)
    }
}

/// Formats a share in parts per million as a percentage with one decimal place.
#[must_use]
pub fn percent_text(ppm: u64) -> String {
    let tenths = ppm.saturating_add(500) / 1_000;
    format!("{}.{}%", tenths / 10, tenths % 10)
}

/// Formats milliseconds as a number of hours with two decimal places.
#[must_use]
pub fn hours_text(ms: u64) -> String {
    let hundredths = ms.saturating_add(18_000) / 36_000;
    format!("{}.{:02}", hundredths / 100, hundredths % 100)
}

/// The volume of each pool and the seat time of each user and user group in a period.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Statement {
    /// The first license day of the period.
    pub from: Date,
    /// The last license day of the period.
    pub to: Date,
    /// The days that `pools` covers; null if the statement is only about seats.
    pub volume_coverage: Option<PeriodCoverage>,
    /// The days that `seat_types` covers; null if the statement includes no seat types.
    pub seat_coverage: Option<PeriodCoverage>,
    /// Sentences that explain what is missing or may still change.
    pub notes: Vec<String>,
    /// The total cost from the request, in cents.
    pub cost_cents: Option<u64>,
    /// The total volume of `pools` or `indexes`.
    pub used_bytes: u64,
    /// The pools that exist or were used in the period, largest first.
    pub pools: Vec<StatementPool>,
    /// The seat types that exist, or were licensed or used in the period.
    pub seat_types: Vec<StatementSeatType>,
    /// `index` or `workers`, if the request asked for that split.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
    /// The groups that the request chose; absent if all groups pay.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub paying_groups: Vec<String>,
    /// The indexes, largest first. They take the place of `pools` if `by` is `index`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub indexes: Vec<StatementIndex>,
    /// The adjustments and late usage that the volume includes, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub adjustments: Vec<UsageAdjustment>,
    /// What the volume leaves out, oldest first: late usage that was refused and, in a statement by index, the
    /// adjustments that name no index.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub excluded_adjustments: Vec<UsageAdjustment>,
    /// The slaves that lack data in the period. Those with `holds_final` keep `final` false.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_data: Vec<MissingData>,
    /// The bytes that an agent may have counted twice after it lost its state, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub possible_overlaps: Vec<PossibleOverlap>,
    /// The estimates that outlast the reports of their slaves.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub open_estimates: Vec<OpenEstimate>,
    /// The entries of the lists above that can still be settled, each with its remedies. There are at most 10,000, and
    /// those that hold `final` come first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub entries: Vec<super::OpenEntry>,
    /// The entries that were accepted for a single slave.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accepted_losses: Vec<AcceptedLoss>,
    /// Every reason why the volume or the seat time is not final; absent if both are.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub not_final_because: Vec<String>,
    /// How the caller can settle the first of the entries that hold `final`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tasks: Vec<ClosingTask>,
    /// The pools whose cost the request has spread over the others.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub shared_pools: Vec<String>,
    /// The stack that the request chose, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stack: Option<String>,
    /// The seat type that the request chose, if any.
    #[serde(default, rename = "type", skip_serializing_if = "Option::is_none")]
    pub seat_type: Option<String>,
    /// The source that the request chose, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// The feature of that source. It takes the place of a seat type in `seat_types`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub feature: Option<String>,
    /// True if the caller may only see their own pools.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub owned_only: bool,
    /// The cluster's id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
    /// The ids of the clusters from which this one was restored.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub restored_from: Vec<String>,
}

/// The volume of a pool in a period.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct StatementPool {
    /// The pool's name; null for the volume of slaves that were in no pool.
    pub name: Option<String>,
    /// The pool's stack; empty if there is none.
    pub stack: String,
    /// True if the pool has been deleted.
    pub deleted: bool,
    /// Bytes used in the period.
    pub used_bytes: u64,
    /// The share of the statement's volume, in parts per million.
    pub share_ppm: u64,
    /// The pool's part of the cost, if a cost was split by volume.
    pub cost_cents: Option<u64>,
    /// The first day with the highest volume; null if the pool was not used.
    pub peak_day: Option<Date>,
    /// Bytes used on that day.
    pub peak_bytes: u64,
    /// The number of days on which the pool exceeded its quota.
    pub days_over: u32,
    /// The bytes that were reported; absent unless an adjustment has changed them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reported_bytes: Option<u64>,
    /// The user group that owns the pool now, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// True if the other pools pay for this one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub shared: bool,
    /// The numbers of the pools in this row. A pool keeps its number when it is deleted, and a new one with its name gets
    /// another.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ids: Vec<u32>,
}

/// The volume of an index in a period.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct StatementIndex {
    /// The name; empty for usage without an index, and `(other)` for indexes that were not recorded individually.
    pub name: String,
    /// Bytes used in the period.
    pub used_bytes: u64,
    /// The share of the statement's volume, in parts per million.
    pub share_ppm: u64,
    /// The index's part of the cost, if a cost was split.
    pub cost_cents: Option<u64>,
    /// The bytes that were reported; absent unless an adjustment has changed them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reported_bytes: Option<u64>,
}

impl StatementIndex {
    /// Returns the name for display.
    #[must_use]
    pub fn label(&self) -> &str {
        if self.name.is_empty() { "(no index)" } else { &self.name }
    }
}

/// The seat time of a seat type in a period. The users and the groups each add up to the total.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct StatementSeatType {
    /// The seat type, or the feature that the request chose.
    #[serde(rename = "type")]
    pub product: String,
    /// The total time for which seats were held, in milliseconds. For a bound type, it includes the use outside the queue.
    pub held_ms: u64,
    /// The users, largest first.
    pub users: Vec<StatementHolder>,
    /// The user groups, largest first. A user's time is divided equally among their groups.
    pub groups: Vec<StatementHolder>,
    /// For a bound type, the number of sessions whose lease expired in the period. If their jobs kept running, the
    /// later time is missing from `held_ms`. Absent for a licensed type.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expired_sessions: Option<u64>,
    /// True if the names of a feature's users are no longer kept for some days. No cost is then split among `users`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_names: bool,
}

impl StatementSeatType {
    /// Returns the seat-hours for display, with the number of expired sessions if there are any.
    #[must_use]
    pub fn summary(&self) -> String {
        let hours = format!("{} seat-hours", hours_text(self.held_ms));
        match self.expired_sessions {
            None | Some(0) => hours,
            Some(expired) => format!("{hours}, {}", crate::quantity::counted(expired, "expired session")),
        }
    }
}

/// The seat time of a user or a user group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct StatementHolder {
    /// The name; null for the users in no group, or for users who were not recorded individually.
    pub name: Option<String>,
    /// The time for which seats were held, in milliseconds.
    pub held_ms: u64,
    /// The share of the seat type's time, in parts per million.
    pub share_ppm: u64,
    /// The part of the cost, if a cost was split by the time of this seat type. Groups get none if a user was in several,
    /// unless the request names those that pay.
    pub cost_cents: Option<u64>,
    /// The time for which workers were held, if `by` is `workers`. The share and the cost then follow this time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub worker_ms: Option<u64>,
    /// True for the row `(outside the queue)`, which has the checkouts of a bound type's feature that no job held.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub outside: bool,
}

impl Statement {
    /// Returns true if both its volume and its seat time are final.
    #[must_use]
    pub fn is_final(&self) -> bool {
        self.volume_coverage.iter().chain(&self.seat_coverage).all(|coverage| coverage.is_final)
    }

    /// Returns "final" or "not final".
    #[must_use]
    pub fn finality(&self) -> &'static str {
        if self.is_final() { "final" } else { "not final" }
    }

    /// The label of a pool without a name.
    pub const NO_POOL: &str = "(no pool)";
    /// The label of a group without a name.
    pub const NO_GROUP: &str = "(no group)";
    /// The label of a user without a name.
    pub const OTHER_USERS: &str = "(other users)";
    /// The name of the row for a bound type's use by others than the queue's jobs.
    pub const OUTSIDE: &str = "(outside the queue)";
}

/// The largest consumers of a period.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct UsageTotals {
    /// The first day that is included. It is later than requested if earlier days are not kept for this dimension.
    pub from: Date,
    /// The last day that is included.
    pub to: Date,
    /// The dimension that usage is grouped by.
    pub by: String,
    /// Total bytes used on these days, or the total of one pool if the request specifies `pool`.
    pub bytes: u64,
    /// The top consumers, largest first.
    pub rows: Vec<UsageTotal>,
    /// The days whose adjustments or late usage these figures omit. Only figures by pool or stack include them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unadjusted_days: Vec<Date>,
}

/// The usage for one value of a dimension in a period.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct UsageTotal {
    /// The pool, stack, slave, sourcetype, host, source or index. `(other)` stands for usage whose names were not
    /// stored individually.
    pub name: String,
    /// The slave's label, if the row is for a slave that has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
    /// Bytes used in the period.
    pub used_bytes: u64,
    /// The share of the period's total, in thousandths.
    pub share_permille: u64,
}
