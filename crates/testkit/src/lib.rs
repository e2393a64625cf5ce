//! What the tests of several crates share: a ledger with a clock, generators of histories, and the state's invariants.

pub mod history;
pub mod http;
pub mod invariants;
pub mod world;
