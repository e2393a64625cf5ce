//! Conversions from the domain's types to the API's, which the handlers share with the journal's view and explanations.
//! The handlers call those two modules, so neither of them, nor this one, may import the handlers.

#![deny(clippy::wildcard_enum_match_arm)]

pub(super) mod account;
pub(super) mod accounting;
pub(super) mod cluster;
pub(super) mod license;
pub(super) mod pool;
pub(super) mod seat;
pub(super) mod source;
pub(super) mod usage;

/// The query parameter that requests texts formatted for people.
pub(super) const PLAIN: &str = "plain";
