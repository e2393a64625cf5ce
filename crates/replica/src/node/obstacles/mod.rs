//! Problems that can occur even when a node has a working disk and a leader: stalled writes, failing DNS lookups, and
//! too many clients.

pub(crate) mod addresses;
pub(crate) mod busy;
pub(crate) mod overload;
