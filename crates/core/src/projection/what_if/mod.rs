//! What if: holds the use of past days against the pools and licenses as they would be after a change.

pub mod seats;
pub mod volume;
