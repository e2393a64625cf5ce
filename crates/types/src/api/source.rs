//! Sources, with their licenses, meters and readings.

use serde::{Deserialize, Serialize};

use super::{Date, SourceVerdict, Timestamp};

string_enum! {
    /// The product that a source runs.
    pub enum SourceKind {
        /// A Splunk license manager.
        Splunk = "splunk",
        /// An Elasticsearch cluster.
        Elastic = "elastic",
        /// A Redis Enterprise cluster.
        Redis = "redis",
        /// A FlexNet Publisher server, read with `lmstat`.
        Flexnet = "flexnet",
        /// A Reprise License Manager server, read with `rlmstat`.
        Rlm = "rlm",
        /// Any other server, read with a program that prints JSON.
        Command = "command",
    }
}

impl SourceKind {
    /// Returns true if the vendor sells licenses of this type for several servers together. Other licenses apply to
    /// each server separately even if their ids are equal, as the ids of Splunk's trial licenses are.
    #[must_use]
    pub fn shares_licenses(self, license_type: &str) -> bool {
        self == SourceKind::Elastic && !matches!(license_type, "basic" | "trial")
    }
}

string_enum! {
    /// The monitoring state of a source.
    pub enum SourceState {
        /// The last read succeeded, and the server has a valid license and is not in violation.
        Ok = "ok",
        /// The last read failed or was incomplete.
        Failing = "failing",
        /// No agent has reported on the source for ten minutes.
        Silent = "silent",
        /// The server has no valid license.
        Unlicensed = "unlicensed",
        /// The server is in violation of its license.
        Violation = "violation",
    }
}

string_enum! {
    /// The reason why a source could not be read. The agent's log has the details.
    pub enum SourceProblem {
        /// The connection failed, or the source's certificate is not trusted.
        Unreachable = "unreachable",
        /// The source did not respond in time.
        Timeout = "timeout",
        /// The credential is missing or wrong.
        Unauthorized = "unauthorized",
        /// The credential lacks a required permission.
        Forbidden = "forbidden",
        /// The source responded with another error.
        Error = "error",
        /// The response was empty, truncated or malformed.
        Unreadable = "unreadable",
        /// The response exceeded a size limit.
        TooLarge = "too_large",
        /// The server is a client of another license server, which must be monitored instead.
        NotManager = "not_manager",
        /// The server has no valid license. Only used before rules version 8, which stores verdicts.
        Unlicensed = "unlicensed",
        /// The server is in violation of its license. Only used before rules version 8.
        Violation = "violation",
    }
}

/// The data that an agent has read from a source. To add a verdict, use [`SourceReading`](super::SourceReading).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SourceReport {
    /// The product that the source runs.
    pub kind: SourceKind,
    /// The source's license day; defaults to the cluster's.
    pub day: Option<Date>,
    /// All of the source's licenses. If the source could not be read, this field and `meters` are absent, and the
    /// cluster keeps the previous values.
    pub licenses: Option<Vec<SourceLicense>>,
    /// All of the source's meters.
    pub meters: Option<Vec<SourceMeter>>,
    /// The reason why the read failed or was incomplete.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problem: Option<SourceProblem>,
}

/// A license that is installed on a source. The cluster does not verify the license or derive any entitlements from it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
pub struct SourceLicense {
    /// The license id, which is the same on every source that has the license.
    pub id: String,
    /// A human-readable name for the license.
    pub label: String,
    /// The license type, in the vendor's terms.
    pub kind: String,
    /// The time at which the license becomes valid; null if unknown.
    pub starts: Option<Timestamp>,
    /// The time at which the license expires; null if it never does, or if `kind` is `expiry unknown`.
    pub expires: Option<Timestamp>,
    /// The meter whose limit the license contributes to.
    pub meter: String,
    /// The licensed amount; null if it is unlimited or unknown.
    pub amount: Option<u64>,
    /// The unit of `amount`, such as `bytes` or `nodes`.
    pub unit: String,
}

impl SourceLicense {
    /// The kind of a license whose server does not report when it expires.
    pub const UNKNOWN_EXPIRY: &str = "expiry unknown";
}

/// A quantity that a source measures.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
pub struct SourceMeter {
    /// The name of the meter, such as `pool web`.
    pub name: String,
    /// The unit, such as `bytes` or `nodes`.
    pub unit: String,
    /// True if the meter is reset to 0 every day, false if it is a current count.
    pub daily: bool,
    /// The limit; null if there is none.
    pub limit: Option<u64>,
    /// The latest value; null if it has not been read.
    pub used: Option<u64>,
    /// The time at which the cluster received the latest value. Set by the cluster.
    pub read_at: Option<Timestamp>,
}

/// The last known state of a source.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Source {
    /// The source name.
    pub name: String,
    /// The product that the source runs.
    pub kind: SourceKind,
    /// The monitoring state.
    pub state: SourceState,
    /// The reason why the last read failed; absent if it succeeded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problem: Option<SourceProblem>,
    /// The time at which an agent last reported on the source.
    pub tried_at: Timestamp,
    /// The time of the last complete read; null if there was none.
    pub read_at: Option<Timestamp>,
    /// The time of the next license expiry that lowers a limit; null if there is none.
    pub next_expiry: Option<Timestamp>,
    /// The licenses that are installed on the source.
    pub licenses: Vec<SourceLicense>,
    /// The source's meters.
    pub meters: Vec<SourceMeter>,
    /// The server's own assessment; absent if there is nothing to report.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub verdict: Option<SourceVerdict>,
    /// The id of the key with which an agent mirrors the source; absent unless this is the mirrored source of its kind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mirror_key: Option<String>,
}

/// A license of one source, or one that several sources share, with its usage.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct WatchedLicense {
    /// The license.
    #[serde(flatten)]
    pub license: SourceLicense,
    /// The sources on which the license is installed.
    pub sources: Vec<String>,
    /// The sum of the meter's current values across `sources`; null if a value is missing.
    pub used: Option<u64>,
    /// The meter's limit, which other licenses may also contribute to.
    pub limit: Option<u64>,
    /// True if `used` is an estimate; otherwise absent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub estimated: bool,
}

/// The value of a meter on one day. Days on which the meter was not read have no entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct SourceDay {
    /// The source's license day.
    pub day: Date,
    /// The name of the meter.
    pub meter: String,
    /// The unit; empty if the source no longer has the meter.
    pub unit: String,
    /// The highest value that was read on that day. Actual usage may have been higher.
    pub used: u64,
    /// The meter's last limit on that day, or its highest if the meter is not daily.
    pub limit: Option<u64>,
    /// For a feature, the most seats that were checked out, reserved or requested at once; absent if it is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub demand: Option<u64>,
    /// True if the meter's values are estimates; otherwise absent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub estimated: bool,
    /// Whether the figures are complete, and can still change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<super::DayState>,
}

/// Formats an amount in a meter's unit for display.
#[must_use]
pub fn amount_text(amount: u64, unit: &str) -> String {
    match unit {
        "bytes" => crate::quantity::human(amount),
        "seats" | "nodes" | "shards" | "resource units" => crate::quantity::counted(amount, unit.trim_end_matches('s')),
        _ => format!("{amount} {unit}").trim_end().to_owned(),
    }
}

/// Formats a limit or a licensed amount in a meter's unit, without rounding.
#[must_use]
pub fn limit_text(limit: u64, unit: &str) -> String {
    if unit == "bytes" { crate::quantity::exact(limit) } else { amount_text(limit, unit) }
}

/// Formats usage against a limit, such as `40 GB of 100 GB`.
#[must_use]
pub fn usage_text(used: u64, limit: u64, unit: &str) -> String {
    if unit == "bytes" {
        return crate::quantity::used_of(used, limit);
    }
    format!("{} of {}", amount_text(used, unit), limit_text(limit, unit))
}

#[cfg(test)]
mod tests {
    use super::amount_text;

    #[test]
    fn an_amount_of_one_has_a_singular_unit() {
        assert_eq!([0, 1, 2].map(|amount| amount_text(amount, "seats")), ["0 seats", "1 seat", "2 seats"]);
    }
}
