//! The slave agent: measures what is appended to files and reports each byte exactly once, even after a crash.
//!
//! A scan yields the new offset of every file and report rows for the data appended since the previous scan. Both are
//! written to the `spool` in one synced write. A report keeps its epoch and sequence number until the cluster
//! acknowledges it, and is resent after a crash, a timeout or an ambiguous response. The agent reads only as much of a
//! file as it needs to recognize it and to find its holes, and never sends a file's content. Only license usage logs
//! (`usage_log`) are read line by line.
//!
//! The agent also scrapes Prometheus counters of bytes (`counter`), tells log pipelines which pools have used up their
//! quota (`budget`), and reads other license servers (`source`) to report their licenses and usage.
//!
//! A *watch* is a configured path or pattern of files to measure, and a *scan* is one pass over the files that the
//! watches select. The agent remembers what it has counted in its *state directory*. Missing data is either an
//! *unreadable* input, whose bytes may still be counted, or a *gap*, a time whose usage is lost for good. The agent's
//! other terms are defined in `files`, `spool`, `scan`, `counter`, `meter` and `budget`, and the cluster's in
//! [`quartermaster_core::domain`].
//!
//! Each module may only import the modules listed before it: `files`, `spool`, `config`, `dating`, `scan`, `send`,
//! `http`, `program`, `source`, `counter`, `meter`, `budget`, `agent`.

mod agent;
mod budget;
mod config;
mod counter;
mod dating;
mod error;
mod files;
mod http;
#[doc(hidden)]
pub mod machine;
mod meter;
mod program;
mod scan;
mod send;
mod source;
mod spool;
mod status;
#[cfg(test)]
mod tests;

pub use agent::Agent;
pub use budget::record::GateState;
pub use config::counter::{CounterConfig, CounterSettings, LabelMatch};
pub use config::endpoint::OneOrMany;
pub use config::gate::{GateConfig, GateFormat, GateSettings};
pub use config::source::{SourceConfig, SourceSettings};
pub use config::{AgentConfig, AgentSettings, Existing, Watch, WatchFormat, WatchSettings};
pub use counter::check::{CheckedCounters, CheckedSeries, check_counters};
pub use counter::{CounterStatus, exposition};
pub use error::AgentError;
pub use scan::missing::{MissingData, MissingKind};
pub use source::mirror::{MirroredSource, Responses};
#[doc(hidden)]
pub use source::schedule::Schedule;
pub use source::status::{flexnet, output as status_output, rlm};
pub use source::{CheckedSource, check_sources};
pub use status::{AgentStatus, GateStatus, IgnoredFile, MissingPath, PoolStatus, status};
