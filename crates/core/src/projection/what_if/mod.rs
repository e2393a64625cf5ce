//! What-if analysis. A *replay* shows how past usage would have fared with the pools and licenses after a change.

pub mod seats;
pub mod volume;
