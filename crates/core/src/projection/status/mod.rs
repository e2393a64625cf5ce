//! The problems that follow from the replicated state: current ones in [`messages`], and coming ones in [`forecast`].
//!
//! A *forecast* extends current trends into the future.

pub mod dead_slaves;
pub mod forecast;
pub mod messages;
pub mod overage;
pub mod silence;
pub mod silent_group;
