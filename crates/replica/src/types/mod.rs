//! Data types that all layers of the replica share.

pub(crate) mod encoding;
mod phase;
mod raft;
mod report;
mod request;
pub(crate) mod undocumented;

pub use phase::Phase;
pub use raft::{Batch, DeltaBase, DeltaSource, Member, SnapshotFiles, TypeConfig};
pub(crate) use raft::{OwnedDir, remove_snapshot};
pub(crate) use report::HANGS_AFTER;
pub use report::{
    CertificateStatus, Disk, FillsUp, LookupProblem, NodeReport, PeerStatus, Room, ShortPast, SnapshotTransfer,
    TwoClusters, Validity,
};
pub(crate) use request::SubmitWhen;
pub use request::{Consistency, Page, PageBack, Unavailable};
