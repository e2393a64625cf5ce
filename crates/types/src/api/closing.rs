//! What an operator still has to do before a statement is final, and what they have accepted.

use serde::{Deserialize, Serialize};

use super::Date;

/// Estimates that still add to some days of a slave, although it has reported since. A statement is not final until they
/// are dropped or accepted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct OpenEstimate {
    /// The slave's id.
    pub slave: String,
    /// The slave's label, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
    /// The pool that is billed; null if there is none.
    pub pool: Option<String>,
    /// The first day.
    pub from: Date,
    /// The last day.
    pub to: Date,
    /// The bytes that are billed in addition to the reported ones.
    pub bytes: u64,
    /// The command that removes those bytes from the bill, and keeps any move.
    pub drop_with: String,
    /// The command that accepts them.
    pub settle_with: String,
}

string_enum! {
    /// The kind of entry that was accepted.
    pub enum LossKind {
        /// The slave had stopped reporting.
        Silent = "silent",
        /// Its daily script had skipped these days.
        Missed = "missed",
        /// Its agent could not read something.
        Unreadable = "unreadable",
        /// A part of a log or of a counter could not be counted.
        Gap = "gap",
        /// Its usage may have been counted twice.
        Overlap = "overlap",
        /// Its late usage was refused.
        Refused = "refused",
        /// An estimate was higher than its reports.
        Estimate = "estimate",
    }
}

/// An entry of one slave that an operator has accepted, so that it no longer holds `final`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct AcceptedLoss {
    /// The slave's id.
    pub slave: String,
    /// The slave's label, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
    /// The pool that is billed; null if there is none.
    pub pool: Option<String>,
    /// The first day.
    pub from: Date,
    /// The last day.
    pub to: Date,
    /// The kind of the entry.
    pub kind: LossKind,
    /// A description of the entry.
    pub cause: String,
    /// The operator's reason.
    pub reason: String,
}

/// Something that keeps a statement from being final, and the ways to settle it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct ClosingTask {
    /// A sentence that says what is wrong.
    pub problem: String,
    /// The steps that the caller may take. A repair comes before the acceptance.
    pub steps: Vec<ClosingStep>,
}

impl ClosingTask {
    /// Maximum number of tasks besides that for the silent slaves. The next statement has the following ones.
    pub const MAX_LISTED: usize = 20;
}

/// A step of a [`ClosingTask`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct ClosingStep {
    /// A sentence that says what to do.
    pub text: String,
    /// The command for it, if there is one. Words in capitals stand for values to fill in.
    pub command: Option<String>,
}
