//! What the simulations in `tests/` share: a [`Cluster`] with the real API and rules on a simulated clock, and an
//! unreliable [`Path`] over which the real client reaches it.

mod cluster;
mod path;

pub use cluster::{Cluster, Message};
pub use path::{ADDRESSES, Fault, Path, Sent};
