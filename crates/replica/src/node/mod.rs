//! A running replica: startup and shutdown, the state that its tasks share, its status, and its public interface.

pub(crate) mod background;
pub(crate) mod counters;
pub(crate) mod handle;
pub(crate) mod health;
pub mod in_memory;
mod known_addresses;
pub(crate) mod obstacles;
pub mod offline;
mod open;
mod peer_requests;
pub(crate) mod purge;
pub(crate) mod replica;
pub(crate) mod report;
mod running_time;
pub(crate) mod shared;
pub(crate) mod start;
pub(crate) mod stats;
pub(crate) mod status;
pub(crate) mod tasks;
