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
    /// The kind of an entry of a statement.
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

/// Some days of a slave whose usage is in doubt, and what can be done about that.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct OpenEntry {
    /// The slave's id.
    pub slave: String,
    /// The pool whose bill may be wrong; null if the slave had none.
    pub pool: Option<String>,
    /// The first day.
    pub from: Date,
    /// The last day.
    pub to: Date,
    /// The kind of entry.
    pub kind: LossKind,
    /// The reason for the doubt. The wording is for people, and may change.
    pub cause: String,
    /// The remedies, beginning with the repairs.
    pub remedies: Vec<EntryRemedy>,
}

/// One way to settle an entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct EntryRemedy {
    /// What to do.
    pub action: RemedyAction,
    /// The amount for that, if it is known. A figure or an addition is for the entry's first day.
    pub bytes: Option<u64>,
}

string_enum! {
    /// What a remedy does.
    pub enum RemedyAction {
        /// Forgets a slave that has been retired.
        Forget = "forget",
        /// Reports the missed days as late usage.
        ReportLate = "report_late",
        /// Sets the slave's figure for a whole day in the entry's pool.
        SetDay = "set_day",
        /// Adds to the pool's day, on top of any earlier adjustment.
        AddToPool = "add_to_pool",
        /// Subtracts from the pool's day, on top of any earlier adjustment.
        SubtractFromPool = "subtract_from_pool",
        /// Removes what is left of the estimates.
        DropEstimate = "drop_estimate",
        /// Accepts the entry, and changes no amount.
        Accept = "accept",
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
