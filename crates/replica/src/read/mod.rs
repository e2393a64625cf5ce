//! The read path: the published state, and linearizable reads, which cover every acknowledged write.

pub(crate) mod leadership;
pub(crate) mod linearizable;
pub(crate) mod published_state;
