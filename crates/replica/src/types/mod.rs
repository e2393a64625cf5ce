//! Data types that all layers of the replica share.

pub(crate) mod encoding;
mod health;
mod phase;
mod raft;
mod request;

pub use health::{CertificateStatus, FillsUp, LookupProblem, NodeDetails, NodeHealth, Obstacles, Room, ShortPast};
pub use phase::Phase;
pub use raft::{Batch, DeltaBase, DeltaSource, Member, SnapshotFiles, TypeConfig};
pub(crate) use raft::{OwnedDir, remove_snapshot};
pub(crate) use request::SubmitWhen;
pub use request::{Consistency, Page, PageBack, Unavailable};
