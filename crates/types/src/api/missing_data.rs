//! Usage that is missing, may have been counted twice, or is counted under the wrong name.
//!
//! Agents report these problems in notices. An agent remembers what it has counted in its state directory, so with a
//! new one it may count the same logs again. A host that was cloned or renamed may still report under its old slave id,
//! and so be counted in the wrong pool.

use serde::{Deserialize, Serialize};

use super::{Date, range_text};

/// The beginning of the subject of every notice about a counter.
pub const COUNTER_SUBJECT_PREFIX: &str = "counter ";
/// The subject of the `unreadable` notice of an agent whose watches match no file.
pub const UNMATCHED_WATCHES_SUBJECT: &str = "its watches";
/// The beginning of the subject of an `unreadable` notice about a slave that the agent's user may not report for.
pub const DENIED_SUBJECT_PREFIX: &str = "the usage of ";
/// The beginning of the subject of an `unreadable` notice about a growing file that only looks like a rotated log.
pub const UNCOUNTED_SUBJECT_PREFIX: &str = "uncounted file ";

/// What a notice is about. Agents express that in the first words of its subject.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NoticeSubject {
    /// A log file, or a directory of them.
    Path,
    /// A counter of a log shipper.
    Counter,
    /// Watches that match no file.
    UnmatchedWatches,
    /// A slave that the agent's user may not report for.
    DeniedSlave,
    /// A growing file that only looks like a rotated log.
    UncountedFile,
}

impl NoticeSubject {
    /// Classifies the subject of a notice.
    #[must_use]
    pub fn of(subject: &str) -> NoticeSubject {
        match subject {
            UNMATCHED_WATCHES_SUBJECT => NoticeSubject::UnmatchedWatches,
            _ if subject.starts_with(COUNTER_SUBJECT_PREFIX) => NoticeSubject::Counter,
            _ if subject.starts_with(DENIED_SUBJECT_PREFIX) => NoticeSubject::DeniedSlave,
            _ if subject.starts_with(UNCOUNTED_SUBJECT_PREFIX) => NoticeSubject::UncountedFile,
            _ => NoticeSubject::Path,
        }
    }
}

string_enum! {
    /// The reason why a slave lacks data.
    pub enum MissingReason {
        /// The slave or its agent has not reported for more than a day, so data may be missing. It can still arrive.
        Silent = "silent",
        /// The agent cannot read a counter or a watched path that is written to, its watches miss a file or match
        /// none, or its user may not report for its slave.
        Unreadable = "unreadable",
        /// A part of a log or of a counter can no longer be counted.
        Gap = "gap",
        /// A script that numbers its reports by day has skipped these days.
        Missed = "missed",
        /// The slave was silent on these days, and has since been forgotten. The entry needs no further action.
        Forgotten = "forgotten",
    }
}

impl MissingReason {
    /// Returns true if data of this subject is known to be missing, and false if it only may be. A shipper that was
    /// stopped looks like one whose counter could not be reached, a spare host looks like one with a misspelled path,
    /// and another program's log looks like one that was meant to be watched.
    #[must_use]
    pub fn is_loss(self, subject: &str) -> bool {
        let subject = NoticeSubject::of(subject);
        match self {
            MissingReason::Silent | MissingReason::Forgotten => false,
            MissingReason::Unreadable => {
                !matches!(subject, NoticeSubject::UnmatchedWatches | NoticeSubject::UncountedFile)
            }
            MissingReason::Gap => subject != NoticeSubject::Counter,
            MissingReason::Missed | MissingReason::Other => true,
        }
    }
}

/// Consecutive days on which a slave lacks data for one reason.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct MissingData {
    /// The slave's id, or the host of a silent agent that has no slaves. If an agent's user may not report for its
    /// slave, this is the slave or pattern that the user may report for.
    pub slave: String,
    /// The slave's pool on the last of the days; null if it had none.
    pub pool: Option<String>,
    /// The reason.
    pub reason: MissingReason,
    /// The first day.
    pub from: Date,
    /// The last day.
    pub to: Date,
    /// The first path or the counter that is affected, or `its watches` if none matches a file; null if no agent has sent it.
    pub path: Option<String>,
    /// The agent's description of the problem and its remedy; null if no agent has sent it.
    pub detail: Option<String>,
    /// True if a statement is not final until this entry is settled.
    #[serde(default)]
    pub holds_final: bool,
    /// The command that settles the entry without changing an amount; absent for a forgotten slave.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub settle_with: Option<String>,
    /// The slave's label, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
}

impl MissingData {
    /// Returns true if data is known to be missing, and false if it only may be.
    #[must_use]
    pub fn is_loss(&self) -> bool {
        self.reason.is_loss(self.path.as_deref().unwrap_or_default())
    }

    /// Describes the cause, as in `cannot read /var/log/app.log: permission denied`.
    #[must_use]
    pub fn cause(&self) -> String {
        let path = self.path.as_deref().unwrap_or_default();
        let detail = self.detail.as_deref().unwrap_or_default();
        match self.reason {
            MissingReason::Silent => "it has stopped reporting, so data may be missing".to_owned(),
            MissingReason::Unreadable if NoticeSubject::of(path) == NoticeSubject::DeniedSlave => {
                format!("{path} is refused: {detail}")
            }
            MissingReason::Unreadable if self.is_loss() => format!("cannot read {path}: {detail}"),
            MissingReason::Unreadable => format!("{detail}, so data may be missing"),
            MissingReason::Gap if self.is_loss() => format!("a part of {path} was not counted: {detail}"),
            MissingReason::Gap => format!("a part of {path} may be missing: {detail}"),
            MissingReason::Missed => "its daily reports skip these days".to_owned(),
            MissingReason::Forgotten => "it had stopped reporting, and was then forgotten".to_owned(),
            MissingReason::Other => detail.to_owned(),
        }
    }

    /// Formats the days, as in `2026-11-02 to 2026-11-04`.
    #[must_use]
    pub fn days(&self) -> String {
        range_text(self.from, self.to)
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
    /// The command that accepts the figure as it is. A statement is not final until the overlap is settled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub settle_with: Option<String>,
    /// The slave's label, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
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
    /// Milliseconds since the slave's last report in an epoch that has the hash in `watches`; absent if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub watches_idle_ms: Option<u64>,
}
