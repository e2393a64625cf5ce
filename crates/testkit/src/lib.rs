//! Test support shared by several crates: a ledger with a clock, history generators, and the state's invariants.

pub mod history;
pub mod http;
pub mod invariants;
pub mod world;
