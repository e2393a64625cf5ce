//! Tests that start no node: the APIs in-process, audits, proofs and the reference model.

mod api;
mod audit;
mod model;
mod proofs;
