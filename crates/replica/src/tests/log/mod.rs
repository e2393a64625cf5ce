//! Tests of the Raft log: ordering, crashes, power cuts and disk faults.

mod crash;
mod fault;
mod fixture;
mod order;
mod power;
mod suite;
mod undocumented;
