//! Tests that start no node: the APIs in-process, audits, proofs, the model and the architecture.

mod api;
mod architecture;
mod audit;
mod model;
mod proofs;
