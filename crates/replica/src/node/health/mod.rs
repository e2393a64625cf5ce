//! Checks that the cluster can commit writes, and replaces a leader whose disk or files are faulty.

pub(crate) mod commits;
pub(crate) mod handover;
pub(crate) mod succession;
