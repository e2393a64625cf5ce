//! A running node: its configuration, its HTTP listeners, and the code that starts and stops them with the replica.

pub mod config;
pub mod http;
pub mod node;
pub mod setup;
