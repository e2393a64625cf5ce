//! Measures usage by scraping Prometheus counters of bytes.
//!
//! A *series* is one combination of a counter's labels, and a *scrape* reads all of its series once. One label can name
//! a *team*, which is reported as its own slave, `TEAM@HOST`.
//!
//! A series' new value and its increase are written to the spool together, like a file's offset and its growth. Where
//! two scrapes leave it unclear whether bytes were already counted, they are not counted.
//!
//! Not every shipper has a usable counter. Cribl resets its counters every period, and the size metrics of the
//! OpenTelemetry Collector are experimental. syslog-ng 4.8 does not serve its statistics over HTTP, and loses them on a
//! restart, so its recipe uses mtail.

pub(crate) mod check;
pub(crate) mod endpoint;
pub mod exposition;
pub(crate) mod increase;
pub(crate) mod outage;
pub(crate) mod scrape;

use quartermaster_types::api::Timestamp;
use serde::{Deserialize, Serialize};

/// The file in the state directory that holds each counter's [`CounterStatus`].
pub(crate) const STATUS_FILE: &str = "counters";
/// The problem of a counter without series. An idle pipeline has none either, so it is not a failure.
pub(crate) const NO_SERIES: &str = "no series match; check metric and match if the pipeline is not idle";

/// The outcome of a counter's latest scrapes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CounterStatus {
    /// The metric's name.
    pub metric: String,
    /// The URL, without its query.
    pub url: String,
    /// The number of series that the last successful scrape selected.
    pub series: usize,
    /// The time of the last successful scrape.
    pub scraped: Option<Timestamp>,
    /// What was wrong with the latest scrape.
    pub problem: Option<String>,
}

impl CounterStatus {
    /// Returns the problem, if it means that usage is not counted correctly.
    pub(crate) fn failure(&self) -> Option<String> {
        let problem = self.problem.as_ref().filter(|problem| *problem != NO_SERIES)?;
        Some(format!("counter {}: {problem}", self.metric))
    }
}
