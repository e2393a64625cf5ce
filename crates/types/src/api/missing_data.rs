//! Usage that is missing, may have been counted twice, or is counted under the wrong name.
//!
//! Agents report these problems in notices. An agent remembers what it has counted in its state directory, so with a
//! new one it may count the same logs again. A host that was cloned or renamed may still report under its old slave id,
//! and so be counted in the wrong pool.

use serde::{Deserialize, Serialize};

use super::Date;

string_enum! {
    /// The reason why a slave lacks data.
    pub enum MissingReason {
        /// The slave or its agent has not reported for more than a day, so data may be missing. It can still arrive.
        Silent = "silent",
        /// The agent cannot read a counter, or a watched path that is written to. It is billed once it can be read.
        Unreadable = "unreadable",
        /// A part of a log or of a counter can no longer be counted.
        Gap = "gap",
    }
}

/// Consecutive days on which a slave lacks data for one reason.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct MissingData {
    /// The slave's id, or the host of a silent agent that has no slaves.
    pub slave: String,
    /// The slave's pool on the last of the days; null if it had none.
    pub pool: Option<String>,
    /// The reason.
    pub reason: MissingReason,
    /// The first day.
    pub from: Date,
    /// The last day.
    pub to: Date,
    /// The first path or the counter that is affected; null for a silent slave.
    pub path: Option<String>,
    /// The agent's description of the problem and its remedy; null for a silent slave.
    pub detail: Option<String>,
}

impl MissingData {
    /// Describes the cause, as in `cannot read /var/log/app.log: permission denied`.
    #[must_use]
    pub fn cause(&self) -> String {
        let path = self.path.as_deref().unwrap_or_default();
        let detail = self.detail.as_deref().unwrap_or_default();
        match self.reason {
            MissingReason::Silent => "it has stopped reporting, so data may be missing".to_owned(),
            MissingReason::Unreadable => format!("cannot read {path}: {detail}"),
            MissingReason::Gap => format!("a part of {path} was not counted: {detail}"),
            MissingReason::Other => detail.to_owned(),
        }
    }

    /// Formats the days, as in `2026-11-02 to 2026-11-04`.
    #[must_use]
    pub fn days(&self) -> String {
        if self.from == self.to { self.from.to_string() } else { format!("{} to {}", self.from, self.to) }
    }
}

/// Existing content that an agent counted with a new state directory, although its slave had reported after that content
/// was written.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct PossibleOverlap {
    /// The slave's id.
    pub slave: String,
    /// The slave's pool on that day; null if it had none.
    pub pool: Option<String>,
    /// The day on which the content was billed.
    pub day: Date,
    /// Upper limit for the bytes that were counted twice.
    pub bytes: u64,
}

/// The response to `POST /api/v1/notices`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct NoticeReceipt {
    /// The slaves that the user may not report for. Their notices were ignored.
    pub denied: Vec<String>,
}

string_enum! {
    /// What the pools imply for a slave whose id differs from the name of its host.
    pub enum HostMatch {
        /// No other pool matches the host name.
        Keep = "keep",
        /// Another pool matches the host name, and the slave may take that name as its id.
        Follow = "follow",
        /// The slave must keep its id, because a pool lists it or the user may not report for the host name.
        Conflict = "conflict",
    }
}

/// What an agent needs to know about its own slave.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct SlaveIdentity {
    /// Milliseconds since the slave's last report; null if it is unknown, or if the user may not report for it.
    pub idle_ms: Option<u64>,
    /// The result of comparing the id with `host`; `keep` if the request named no host.
    pub host_match: HostMatch,
}
