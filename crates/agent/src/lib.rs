//! The slave agent: measures what is appended to files and reports each byte exactly once, even after a crash.
//!
//! A scan yields the new offset of every file and report rows for the data appended since the previous scan. Both are
//! written to the `spool` in one synced write. A report keeps its epoch and sequence number until the cluster
//! acknowledges it, and is resent after a crash, a timeout or an ambiguous response. The agent reads only as much of a
//! file as it needs to recognize it and to find its holes, and never sends a file's content. Only license usage logs
//! (`usage_log`) are read line by line.
//!
//! The agent also reads other license servers (`source`) and reports their licenses and usage.
//!
//! Each module may only import the modules listed before it: `files`, `spool`, `config`, `scan`, `meter`, `send`,
//! `http`, `source`, `agent`.

mod agent;
mod clock;
mod config;
mod error;
mod files;
mod http;
mod meter;
mod scan;
mod send;
mod source;
mod spool;
mod status;
#[cfg(test)]
mod tests;

pub use agent::Agent;
pub use config::endpoint::OneOrMany;
pub use config::source::{SourceConfig, SourceSettings};
pub use config::{AgentConfig, AgentSettings, Existing, Watch, WatchFormat, WatchSettings};
pub use error::AgentError;
pub use source::{Checked, check_sources};
pub use status::{AgentStatus, status};
