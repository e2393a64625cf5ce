//! The verdicts of sources, and the readings that carry them.

use serde::{Deserialize, Serialize};

use super::{
    Date, Severity, SourceHolders, SourceKind, SourceLicense, SourceMeter, SourceProblem, SourceReport, SourceSurvey,
};

/// The data that an agent has read from a source. This is a [`SourceReport`] with a verdict.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema), schema(as = SourceReport))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(deny_unknown_fields)]
pub struct SourceReading {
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
    /// The server's own assessment. If it is absent, a reading with a `problem` keeps the previous verdict, and any
    /// other reading clears it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub verdict: Option<SourceVerdict>,
    /// The interval of the readings. Bound seat types only use readings that have this field and `survey`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub holders: Option<SourceHolders>,
    /// The details of a reading that has `holders`. Its meters then count only the seats that are checked out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub survey: Option<SourceSurvey>,
    /// Present if the agent mirrors the source. Only the kinds `splunk`, `elastic` and `redis` can be mirrored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mirror: Option<SourceMirror>,
}

/// An agent that copies a source's licenses and pools into the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
pub struct SourceMirror {
    /// The id of the key that signs the copies.
    pub key: String,
    /// Why the cluster differs from the source; empty if it does not. In a reading, null keeps the previous problem.
    pub problem: Option<String>,
}

/// What a source says about its own licensing, beyond its licenses and meters.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[serde(default)]
pub struct SourceVerdict {
    /// True if the server has no valid license.
    pub unlicensed: bool,
    /// True if the server is in violation of its license.
    pub violation: bool,
    /// The license warnings that count toward a violation.
    pub warnings: Vec<SourceWarnings>,
    /// Messages from the server, and notes from the agent.
    pub messages: Vec<SourceMessage>,
    /// The meters whose values the agent estimates because the server does not report them.
    pub estimated: Vec<String>,
}

/// The number of license warnings of one meter.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
pub struct SourceWarnings {
    /// The name of the meter.
    pub meter: String,
    /// The number of warnings in the window.
    pub count: u64,
    /// The number of warnings that causes a violation; null if it is unknown.
    pub limit: Option<u64>,
    /// The length of the rolling window, in days; null if it is unknown.
    pub window_days: Option<u64>,
}

/// A message about a source's licensing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
pub struct SourceMessage {
    /// The severity.
    pub severity: Severity,
    /// The text.
    pub text: String,
    /// True if the message reports a problem that the meters and the rest of the verdict do not show.
    #[serde(default)]
    pub needs_attention: bool,
}

impl SourceReading {
    /// Adds a verdict to a report.
    #[must_use]
    pub fn new(report: SourceReport, verdict: Option<SourceVerdict>) -> SourceReading {
        let SourceReport { kind, day, licenses, meters, problem } = report;
        SourceReading { kind, day, licenses, meters, problem, verdict, holders: None, survey: None, mirror: None }
    }
}

impl std::fmt::Display for SourceWarnings {
    /// Writes a text such as `4 of 5 warnings in 30 days`.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let limit = self.limit.map_or_default(|limit| format!(" of {limit}"));
        let plural = if self.limit.unwrap_or(self.count) == 1 { "" } else { "s" };
        let window = self.window_days.map_or_default(|days| format!(" in {days} days"));
        write!(f, "{}{limit} warning{plural}{window}", self.count)
    }
}
