//! Quartermaster: a replicated license master.
//!
//! [`client`] (`quartermaster::client`) is what this crate offers to other programs. It is the crate
//! `quartermaster-client`, which builds much faster on its own. Everything else is internal and may change in any
//! release. `docs/architecture.md` lists which module may import which.

pub mod api;
pub mod audit;
pub mod auth;
pub mod backup;
pub mod bench;
pub mod cli;
pub mod config;
pub mod console;
pub mod csv;
mod fields;
mod health;
pub mod http;
pub mod node;

pub use quartermaster_agent as agent;
pub use quartermaster_client as client;
pub use quartermaster_core::{codec, domain, projection, signing};
pub use quartermaster_replica as replica;
pub use quartermaster_replica::{durable, identity, metrics, store};
pub use quartermaster_types::{duration, quantity, text};
