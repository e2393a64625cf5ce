//! Test support shared by several crates.
//!
//! | to | use |
//! |---|---|
//! | run a program and check its output | [`Command`] |
//! | wait for a condition | [`wait_for`] |
//! | send an HTTP request | [`exchange`] |
//! | mock an HTTP server | [`MockServer`] |
//! | skip a test whose prerequisite is missing | [`require!`], or [`skip`] |
//! | choose the seeds of a model | [`seeds`], or [`for_each_seed`] |
//! | choose the request threads of a node | [`request_threads`] |
//! | test the domain rules | [`world`], [`history`] and [`invariants`] |
//! | check that a state survives a restart | [`assert_durable`] |
//! | check scenarios and transcripts | [`recording`] |
//!
//! Clusters of real nodes need the product's binary, so they are started by `tests/processes/harness`.

mod command;
mod durability;
mod environment;
pub mod history;
mod http;
pub mod invariants;
mod mock;
mod output;
mod prerequisites;
pub mod recording;
mod seeds;
mod threads;
mod wait;
pub mod wal;
pub mod world;

pub use command::{Command, Process};
pub use durability::assert_durable;
pub use environment::{free_address, noon_zone, temp_dir, unix_seconds};
pub use http::{Response, exchange, exchange_raw, parse_response};
pub use mock::{MockRequest, MockServer, Reaction};
pub use output::{Output, assert_contains};
pub use prerequisites::{Prerequisite, client_library, lint_metrics, skip};
pub use rustix::process::Signal;
pub use seeds::{for_each_seed, is_seed_count_chosen, replay_command, seeds};
pub use threads::request_threads;
pub use wait::{TIMEOUT, wait_for, wait_for_async, wait_for_text};
