//! Sources, which are license servers of other products that an agent monitors.

use serde::{Deserialize, Serialize};

use super::{Date, Timestamp};

string_enum! {
    /// The product that a source runs.
    pub enum SourceKind {
        /// A Splunk license manager.
        Splunk = "splunk",
        /// An Elasticsearch cluster.
        Elastic = "elastic",
        /// A Redis Enterprise cluster.
        Redis = "redis",
    }
}

string_enum! {
    /// The monitoring state of a source.
    pub enum SourceState {
        /// The last read succeeded.
        Ok = "ok",
        /// The last read failed or was incomplete.
        Failing = "failing",
        /// No agent has reported on the source for ten minutes.
        Silent = "silent",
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
    }
}

/// The data that an agent has read from a source.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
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
    /// The time at which the license expires; null if it never does.
    pub expires: Option<Timestamp>,
    /// The meter whose limit the license contributes to.
    pub meter: String,
    /// The licensed amount; null if it is unlimited or unknown.
    pub amount: Option<u64>,
    /// The unit of `amount`, such as `bytes` or `nodes`.
    pub unit: String,
}

/// A quantity that a source measures.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
pub struct SourceMeter {
    /// The name of the meter, such as `pool web`.
    pub name: String,
    /// The unit, such as `bytes` or `nodes`.
    pub unit: String,
    /// True if the meter is reset to 0 every day, false if it is a gauge.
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
}

/// A license that is installed on one or more sources, with its usage.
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
    /// The highest value of a gauge, or the last value of a daily meter. Actual usage may have been higher.
    pub used: u64,
    /// The meter's limit on that day.
    pub limit: Option<u64>,
}

/// Formats an amount in a meter's unit for display.
#[must_use]
pub fn amount_text(amount: u64, unit: &str) -> String {
    if unit == "bytes" { crate::quantity::human(amount) } else { format!("{amount} {unit}").trim_end().to_owned() }
}
