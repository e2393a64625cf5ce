//! A running node: its configuration, its HTTP listeners, and the code that starts and stops them with the replica.
//!
//! The terms that this crate borrows are defined in [`quartermaster_replica`] and [`quartermaster_system::identity`].

pub mod config;
pub mod http;
pub mod node;
pub mod setup;
