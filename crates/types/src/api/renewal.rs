//! The renewal view, which compares expiring licenses with past usage.
//!
//! The view includes the licenses of sources. A source's features are summarized by contract.

use serde::{Deserialize, Serialize};

use super::{Date, PeriodCoverage, Timestamp, amount_text};
use crate::quantity;

string_enum! {
    /// Whether an amount would have served the demand of a period.
    pub enum Sufficiency {
        /// All demand would have been served at once.
        Enough = "enough",
        /// Some demand would not have been served at once.
        Short = "short",
        /// Days are missing, or demand may have been higher than the recorded use.
        Unknown = "unknown",
    }
}

/// The cluster's judgment of an amount.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Verdict {
    /// The result.
    pub result: Sufficiency,
    /// Sentences that explain the result.
    pub reason: String,
    /// The number of the period's days that were fully observed.
    pub observed_days: u32,
}

impl Verdict {
    /// Creates a verdict.
    #[must_use]
    pub const fn new(result: Sufficiency, reason: String, observed_days: u32) -> Verdict {
        Verdict { result, reason, observed_days }
    }

    /// Returns the reason, followed by the number of observed days unless the result does not depend on it.
    #[must_use]
    pub fn explanation(&self) -> String {
        // Even a day that was only partly observed proves a shortage. Without any day, the reason already says so.
        if self.result == Sufficiency::Short || self.observed_days == 0 {
            return self.reason.clone();
        }
        format!("{} ({} fully observed)", self.reason, quantity::counted(self.observed_days.into(), "day"))
    }
}

/// Like [`amount_text`], but rounds up, so that a license of the amount shown is sufficient.
#[must_use]
pub fn needed_text(amount: u64, unit: &str) -> String {
    if unit == "bytes" { quantity::at_least(amount) } else { amount_text(amount, unit) }
}

/// The licenses that expire soon, and the demand for seats and volume in a period.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Renewals {
    /// The number of days from now within which the licenses expire.
    pub within_days: u32,
    /// The first license day of the period.
    pub from: Date,
    /// The last license day of the period.
    pub to: Date,
    /// The days that the volume of `stacks` covers; null if there are no stacks.
    pub volume_coverage: Option<PeriodCoverage>,
    /// The days that the `levels` of `seat_types` or of `feature` cover; null if there are none.
    pub seat_coverage: Option<PeriodCoverage>,
    /// Sentences that explain what is missing.
    pub notes: Vec<String>,
    /// The licenses that expire within `within_days`, or have expired without being replaced, soonest first.
    pub licenses: Vec<ExpiringLicense>,
    /// The features among `licenses`, summarized by source and date; absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub contracts: Vec<ExpiringContract>,
    /// The demand for each seat type.
    pub seat_types: Vec<SeatDemand>,
    /// The demand for each stack's volume.
    pub stacks: Vec<VolumeDemand>,
    /// The slaves that lack data in the period.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_data: Vec<super::MissingData>,
    /// The feature that the request chose, if any. The response is then only about that feature.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub feature: Option<super::FeatureDemand>,
}

/// A license of the cluster or of a source that is due for renewal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct ExpiringLicense {
    /// The license id.
    pub id: String,
    /// A human-readable name for the license.
    pub label: String,
    /// The license's name with its product. Absent if it equals `label`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub display_name: Option<String>,
    /// The sources on which the license is installed; empty if it is installed on this cluster.
    pub sources: Vec<String>,
    /// The time at which the license expires, or gives way to `next` before that.
    pub expires: Timestamp,
    /// The installed license of Elasticsearch or Redis Enterprise that is in force next, possibly after a gap.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<NextLicense>,
    /// The limits that drop at that time; empty if other licenses make up for it.
    pub losses: Vec<ExpiryLoss>,
    /// The worst verdict among `losses`; absent if there are none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verdict: Option<Verdict>,
    /// The acceptance of the expiry; absent if there is none that holds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub acceptance: Option<super::Acceptance>,
}

impl ExpiringLicense {
    /// Returns the name to show for the license.
    #[must_use]
    pub fn name(&self) -> &str {
        self.display_name.as_deref().unwrap_or(&self.label)
    }
}

/// A license that follows another.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct NextLicense {
    /// The license id.
    pub id: String,
    /// The time from which it is in force.
    pub from: Timestamp,
}

/// The features of a source that expire at the same time.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct ExpiringContract {
    /// The name of the source.
    pub source: String,
    /// The time at which the features expire.
    pub expires: Timestamp,
    /// The number of features.
    pub features: u64,
    /// The number of features that lose seats.
    pub reduced: u64,
    /// The number of those that were not read in the period, so that their use is unknown.
    pub unobserved: u64,
    /// The losses of the features whose peak use exceeds what remains, the largest shortfall first.
    pub short: Vec<ExpiryLoss>,
    /// The total time that jobs have waited for these features in the period; null if none of them is bound.
    pub waited_ms: Option<u64>,
    /// The worst verdict among the features; absent if none loses seats.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verdict: Option<Verdict>,
}

impl ExpiringContract {
    /// Describes the largest shortfalls.
    #[must_use]
    pub fn shortfalls(&self) -> String {
        const MAX_NAMED: usize = 3;

        if self.short.is_empty() {
            return match self.unobserved {
                0 => "none seen".to_owned(),
                count => format!("unknown: {count} not read in this period"),
            };
        }

        let describe =
            |loss: &ExpiryLoss| format!("{} (peak {}, {} left)", loss.name, loss.peak.unwrap_or(0), loss.after);
        let named = self.short.iter().take(MAX_NAMED).map(describe).collect::<Vec<_>>().join(", ");
        match self.short.len().saturating_sub(MAX_NAMED) {
            0 => named,
            more => format!("{named} and {more} more"),
        }
    }
}

impl Renewals {
    /// Returns the licenses that are not part of one of the contracts.
    #[must_use]
    pub fn separate_licenses(&self) -> Vec<ExpiringLicense> {
        let summarized: std::collections::BTreeSet<&String> = self.contracts.iter().map(|one| &one.source).collect();
        let is_separate =
            |license: &&ExpiringLicense| !license.sources.iter().any(|source| summarized.contains(source));
        self.licenses.iter().filter(is_separate).cloned().collect()
    }
}

/// A limit that drops when a license expires, and how much of it was used.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct ExpiryLoss {
    /// The kind of limit: `quota_bytes`, `seats`, `workers`, `accounts`, `level`, `feature` or `meter`.
    pub kind: String,
    /// The name of the stack, seat type, level, feature or meter; empty for accounts.
    pub name: String,
    /// The source, if the limit is that of a meter.
    pub source: Option<String>,
    /// A human-readable name for the limit.
    pub what: String,
    /// The unit of the amounts, such as `bytes`; empty for a plain number.
    pub unit: String,
    /// The limit just before the expiry; null if it is unlimited or unknown.
    pub before: Option<u64>,
    /// The limit after the expiry.
    pub after: u64,
    /// The amount in use now, for accounts and levels, which have no history.
    pub current: Option<u64>,
    /// The highest use in the period; null if there is no data.
    pub peak: Option<u64>,
    /// The number of days in the period on which the use was higher than `after`; null if there is no data.
    pub days_above: Option<u32>,
    /// The percentiles of the daily values, for the quota of a stack and for a meter.
    pub daily: Option<Percentiles>,
    /// The verdict on `after`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verdict: Option<Verdict>,
}

impl ExpiryLoss {
    /// Formats an amount of this limit for display.
    #[must_use]
    pub fn amount(&self, amount: u64) -> String {
        super::limit_text(amount, &self.unit)
    }

    /// Formats a use of this limit for display, rounded up.
    #[must_use]
    pub fn needed(&self, amount: u64) -> String {
        needed_text(amount, &self.unit)
    }

    /// Formats the change of this limit for display, such as `10 to 4`.
    #[must_use]
    pub fn change(&self) -> String {
        match self.before {
            _ if self.kind == "feature" => "ends".to_owned(),
            Some(before) => format!("{} to {}", self.amount(before), self.amount(self.after)),
            None => format!("unlimited to {}", self.amount(self.after)),
        }
    }
}

/// Nearest-rank percentiles. Each is the smallest amount that was enough for that share of the time or of the days.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Percentiles {
    /// The median.
    pub p50: u64,
    /// The 90th percentile.
    pub p90: u64,
    /// The 95th percentile.
    pub p95: u64,
    /// The 99th percentile.
    pub p99: u64,
}

/// The demand for a seat type in a period.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct SeatDemand {
    /// The seat type.
    #[serde(rename = "type")]
    pub product: String,
    /// The number of seats that are licensed now.
    pub count: u64,
    /// The highest number of seats that were held at once.
    pub peak_used: u64,
    /// The number of licensed seats beyond the peak; null if the type was neither held nor measured in the period.
    pub never_used: Option<u64>,
    /// The percentiles of the number of held seats over time; null if no time was measured.
    pub percentiles: Option<Percentiles>,
    /// The time at each number of held seats, in ascending order. Numbers without any time are omitted.
    pub levels: Vec<SeatLevel>,
    /// Checkouts that never got a seat, for lack of a seat, workers or a license, or because they left the queue.
    pub true_denials: u64,
    /// Checkouts that got a seat after waiting.
    pub served: u64,
    /// The total waiting time of those checkouts, in milliseconds.
    pub waited_ms: u64,
    /// A sentence that summarizes the demand.
    pub text: String,
    /// The users behind `true_denials`, each counted once a day; absent if no day has recorded them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub denied_users: Option<u64>,
    /// The verdict on the seats and workers that are licensed now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verdict: Option<Verdict>,
}

/// The time for which exactly this many seats were held.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct SeatLevel {
    /// The number of seats.
    pub seats: u64,
    /// The time in milliseconds.
    pub ms: u64,
    /// The share of the time for which at most this many seats were held, in parts per million, rounded down.
    pub covered_ppm: u64,
}

/// The demand for a stack's volume in a period.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct VolumeDemand {
    /// The stack.
    pub stack: String,
    /// Today's quota.
    pub quota_bytes: u64,
    /// The percentiles of the daily volume in bytes; null if there is no data. Idle days count as 0. Unknown
    /// days, and those before the stack existed, are left out.
    pub percentiles: Option<Percentiles>,
    /// The highest daily volume.
    pub peak_bytes: u64,
    /// The number of days without any usage since the stack was created.
    pub idle_days: u32,
    /// The number of days on which the stack exceeded that day's quota.
    pub days_over: u32,
    /// The verdict on today's quota.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verdict: Option<Verdict>,
}
