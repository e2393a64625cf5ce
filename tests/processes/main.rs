//! Tests of real processes: nodes on loopback that are killed, damaged, joined and sent hostile input. Each test ends
//! the processes that it started.

mod account;
mod api;
mod cli;
mod cluster;
mod guides;
mod harness;
mod journal;
mod license;
mod load;
mod oidc;
mod seat;
mod storage;
mod usage;
mod vendors;
