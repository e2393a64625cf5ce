//! The read path: the published state, and linearizable reads, which cover every acknowledged write.

pub mod as_of;
mod audit_records;
pub(crate) mod journal;
pub(crate) mod leadership;
pub(crate) mod linearizable;
pub(crate) mod published_state;
pub(crate) mod queue_watch;
pub(crate) mod view;
