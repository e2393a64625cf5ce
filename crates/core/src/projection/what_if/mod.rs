//! What-if analysis, which replays past usage against the pools and licenses as they would be after a change.

pub mod seats;
pub mod volume;
