//! Sources: license servers of other products that an agent reads.

use serde::{Deserialize, Serialize};

use super::{Date, Timestamp};

string_enum! {
    /// The product of a source.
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
    /// Whether a source is read.
    pub enum SourceState {
        /// It is.
        Ok = "ok",
        /// The last attempt failed, or read only a part.
        Failing = "failing",
        /// No agent has reported on it for ten minutes.
        Silent = "silent",
    }
}

string_enum! {
    /// Why a source was not read. The agent's log has the details.
    pub enum SourceProblem {
        /// No connection, or no trusted certificate.
        Unreachable = "unreachable",
        /// It did not respond in time.
        Timeout = "timeout",
        /// The credential is missing or wrong.
        Unauthorized = "unauthorized",
        /// The credential lacks a right.
        Forbidden = "forbidden",
        /// It responded with another error.
        Error = "error",
        /// Its response is empty, cut off, or not what its product sends.
        Unreadable = "unreadable",
        /// Its response is beyond a limit.
        TooLarge = "too_large",
    }
}

/// What an agent has read of a source.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct SourceReport {
    /// Its product.
    pub kind: SourceKind,
    /// Its license day; absent: the cluster's.
    pub day: Option<Date>,
    /// All its licenses. Absent, like `meters`, if it could not be read: what is known of it stays.
    pub licenses: Option<Vec<SourceLicense>>,
    /// All its meters.
    pub meters: Option<Vec<SourceMeter>>,
    /// Why it was not read, or only in part.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problem: Option<SourceProblem>,
}

/// A license that a source has. Nobody has verified it here, and it grants nothing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
pub struct SourceLicense {
    /// The same on all sources that have it.
    pub id: String,
    /// What people call it.
    pub label: String,
    /// Its type, in the vendor's words.
    pub kind: String,
    /// When it starts; null if that is unknown.
    pub starts: Option<Timestamp>,
    /// When it expires; null if never.
    pub expires: Option<Timestamp>,
    /// The meter whose limit it gives.
    pub meter: String,
    /// How much it gives; null if that is unlimited or unknown.
    pub amount: Option<u64>,
    /// The unit of `amount`, such as `bytes` or `nodes`.
    pub unit: String,
}

/// Something that a source counts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
pub struct SourceMeter {
    /// Its name, such as `pool web`.
    pub name: String,
    /// Its unit, such as `bytes` or `nodes`.
    pub unit: String,
    /// Whether it begins at 0 each day. Otherwise it is a gauge.
    pub daily: bool,
    /// Its limit; null if there is none.
    pub limit: Option<u64>,
    /// Its last value; null if it was not read.
    pub used: Option<u64>,
    /// When that value came. The cluster sets it.
    pub read_at: Option<Timestamp>,
}

/// A source, as it was last read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Source {
    /// Its name.
    pub name: String,
    /// Its product.
    pub kind: SourceKind,
    /// Whether it is read.
    pub state: SourceState,
    /// Why the last attempt failed; absent if it did not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problem: Option<SourceProblem>,
    /// When an agent last reported on it.
    pub tried_at: Timestamp,
    /// When it was last read whole; null if never.
    pub read_at: Option<Timestamp>,
    /// The first expiry that lowers a limit; null if there is none.
    pub next_expiry: Option<Timestamp>,
    /// Its licenses.
    pub licenses: Vec<SourceLicense>,
    /// Its meters.
    pub meters: Vec<SourceMeter>,
}

/// A license of one or more sources, and its use.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct WatchedLicense {
    /// The license.
    #[serde(flatten)]
    pub license: SourceLicense,
    /// The sources that have it.
    pub sources: Vec<String>,
    /// The current values of its meter on all of them, added up; null if one is missing.
    pub used: Option<u64>,
    /// That meter's limit, to which other licenses may add.
    pub limit: Option<u64>,
}

/// A meter's value of one day. A day on which it was never read has none.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct SourceDay {
    /// The source's license day.
    pub day: Date,
    /// The meter.
    pub meter: String,
    /// Its unit; empty if the source no longer has the meter.
    pub unit: String,
    /// A gauge's highest value, or a daily meter's last: at least so much was used.
    pub used: u64,
    /// Its limit then.
    pub limit: Option<u64>,
}

/// An amount in a meter's unit, for people.
#[must_use]
pub fn amount_text(amount: u64, unit: &str) -> String {
    if unit == "bytes" { crate::quantity::human(amount) } else { format!("{amount} {unit}").trim_end().to_owned() }
}
