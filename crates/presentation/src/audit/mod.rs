//! Evidence for auditors: signed journal positions and true-up reports. A node signs them, and anyone with the
//! cluster's CA certificate can verify them.
//!
//! A *signed position* is a node's signed statement of the journal's length and hashes. Anyone who keeps it can later
//! detect whether the records up to that point were rewritten. A *true-up report* is a signed summary of a period's
//! licenses and usage, which a customer gives to a vendor.

mod chain;
mod note;
mod position;
pub mod report;

pub use chain::Chain;
pub use position::{JournalHashes, Position};

/// An error in creating or verifying a signed position or a report.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct VerifyError(String);

fn invalid(reason: impl ToString) -> VerifyError {
    VerifyError(reason.to_string())
}

/// Returns the error for a part of a report that has a valid signature, but an unknown format.
fn from_newer_release(part: &str) -> VerifyError {
    invalid(format!(
        "the signature is valid, but this version cannot read {part}, probably because a newer release created the \
         report; upgrade quartermaster on this host to verify it"
    ))
}
