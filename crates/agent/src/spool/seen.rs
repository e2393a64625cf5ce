//! Summarizes the lines of a license usage log, so that they are recognized in a copy, an excerpt or an edited file.
//!
//! A license master writes its lines in time order. It is therefore enough to store the indexers, the time span, and
//! the hashes of the lines in the first and last millisecond.
//!
//! For example, a log spans 10:00:00.000 to 11:00:00.000. Any line of its indexers from 10:30 is taken to be in it. A
//! line from exactly 11:00:00.000 may also be the first of the next log, so its hash decides.

use std::collections::BTreeSet;

use quartermaster_core::codec::sha256::sha256;
use serde::{Deserialize, Serialize};

/// Maximum number of distinct lines remembered for one millisecond.
const MAX_EDGE_LINES: usize = 10_000;

/// A summary of the lines that have been read from one log.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LineSummary {
    /// The hash of the last bytes that were read.
    pub(crate) tail: u64,
    /// The hashes of the indexers' GUIDs; empty if it had no line about usage.
    indexers: BTreeSet<u64>,
    first: Edge,
    last: Edge,
}

/// The lines of one millisecond.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Edge {
    at_ms: u64,
    lines: BTreeSet<u64>,
}

/// A line about usage.
#[derive(Debug, Clone, Copy)]
pub(crate) struct UsageLine<'a> {
    pub(crate) at_ms: u64,
    /// The hash of the indexer's GUID.
    pub(crate) indexer: u64,
    pub(crate) text: &'a [u8],
}

pub(crate) fn hash(bytes: &[u8]) -> u64 {
    sha256(&[bytes]).first_chunk().copied().map_or(0, u64::from_le_bytes)
}

impl Edge {
    fn add(&mut self, at_ms: u64, line: u64) {
        if self.at_ms != at_ms {
            *self = Edge { at_ms, lines: BTreeSet::new() };
        }
        if self.lines.len() < MAX_EDGE_LINES {
            self.lines.insert(line);
        }
    }

    fn has(&self, line: UsageLine<'_>) -> bool {
        self.at_ms == line.at_ms && self.lines.contains(&hash(line.text))
    }
}

impl LineSummary {
    pub(crate) fn is_empty(&self) -> bool {
        self.indexers.is_empty()
    }

    /// Returns the time of the latest line.
    pub(crate) const fn last_ms(&self) -> u64 {
        self.last.at_ms
    }

    pub(crate) fn has_indexer(&self, guid: &str) -> bool {
        self.indexers.contains(&hash(guid.as_bytes()))
    }

    /// Returns true if the log has contained this line.
    pub(crate) fn has(&self, line: UsageLine<'_>) -> bool {
        let is_within = self.first.at_ms < line.at_ms && line.at_ms < self.last.at_ms;
        (is_within || self.first.has(line) || self.last.has(line)) && self.indexers.contains(&line.indexer)
    }

    pub(crate) fn add(&mut self, line: UsageLine<'_>) {
        // A time of 0 means that no line has had a readable time yet.
        if self.first.at_ms == 0 || line.at_ms <= self.first.at_ms {
            self.first.add(line.at_ms, hash(line.text));
        }
        if line.at_ms >= self.last.at_ms {
            self.last.add(line.at_ms, hash(line.text));
        }
        self.indexers.insert(line.indexer);
    }

    /// Moves the end of the time span back to this line, because its master's clock was set back and the later times
    /// will occur again. Returns false, and does nothing, if the span ends earlier or the log lacks the line's indexer.
    pub(crate) fn turn_back(&mut self, line: UsageLine<'_>) -> bool {
        let is_affected = self.last.at_ms >= line.at_ms && self.indexers.contains(&line.indexer);
        if is_affected {
            self.last = Edge { at_ms: line.at_ms, lines: BTreeSet::new() };
        }
        is_affected
    }
}
