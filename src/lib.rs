//! Quartermaster: a replicated license master.
//!
//! [`client`] (`quartermaster::client`) is what this crate offers to other programs. It is the crate
//! `quartermaster-client`, which builds much faster on its own. Everything else is internal and may change in any
//! release. `docs/architecture.md` describes the crates.

pub use quartermaster_agent as agent;
pub use quartermaster_api::{api, audit, auth, backup, csv};
pub use quartermaster_cli as cli;
pub use quartermaster_client as client;
pub use quartermaster_console as console;
pub use quartermaster_core::{codec, domain, projection, signing};
pub use quartermaster_replica as replica;
pub use quartermaster_replica::{durable, identity, metrics, store};
pub use quartermaster_server::{config, http, node};
pub use quartermaster_types::{duration, quantity, text};
