//! Remembers the watches that match no file, for `agent status` and for the cluster.
//!
//! Many kinds of host can share one configuration, so a single unused watch is normal. The cluster is only told about an
//! agent that has had nothing at all to measure for more than a day.

use serde::{Deserialize, Serialize};

use crate::config::Watch;

/// The time without any match after which the cluster is told. The log of a daily job appears sooner, even on a day of 25
/// hours.
const MIN_UNMATCHED_MS: u64 = 26 * 3_600_000;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct UnmatchedWatches {
    /// The watches that matched no file in the latest scan.
    pub(super) names: Vec<String>,
    /// The time since which the agent has had no other input.
    since_ms: Option<u64>,
}

impl UnmatchedWatches {
    /// Records a scan. `inputs` is the number of all watches and counters.
    pub(super) fn update(&mut self, names: Vec<String>, inputs: usize, now_ms: u64) {
        let has_no_input = !names.is_empty() && names.len() == inputs;
        self.since_ms = has_no_input.then(|| self.since_ms.unwrap_or(now_ms).min(now_ms));
        self.names = names;
    }

    /// Returns true if some of the `configured` watches match now, and all of those are new. If an old watch matches
    /// instead, the host has merely written its first log.
    pub(super) fn are_corrected(&self, configured: &[Watch], unmatched: &[String]) -> bool {
        let mut matching =
            configured.iter().map(|watch| &watch.name).filter(|name| !unmatched.contains(name)).peekable();
        matching.peek().is_some() && matching.all(|name| !self.names.contains(name))
    }

    /// Returns the time since which nothing has matched, if that is long enough to tell the cluster.
    pub(super) fn overdue_since_ms(&self, now_ms: u64) -> Option<u64> {
        self.since_ms.filter(|since_ms| now_ms.saturating_sub(*since_ms) >= MIN_UNMATCHED_MS)
    }
}
