//! Quartermaster: a replicated license master.
//!
//! [`client`] (`quartermaster::client`) is what this crate offers to other programs. It is the crate
//! `quartermaster-client`, which builds much faster on its own. All other crates are internal and may change in
//! any release. `docs/contributing/architecture.md` describes them.

pub use quartermaster_client as client;
