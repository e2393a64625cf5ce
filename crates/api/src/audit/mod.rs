//! Evidence for people outside of the cluster: signed positions of the journal, and true-up reports. A node signs them,
//! and the certificate of the cluster's CA is all that it takes to verify them.

mod chain;
mod note;
mod position;
pub mod report;

pub use chain::Chain;
pub use position::{Found, Position};

/// Why something is no evidence, or none can be made.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct VerifyError(String);

fn invalid(why: impl ToString) -> VerifyError {
    VerifyError(why.to_string())
}
