//! Finds the usage logs that were rotated away before the agent could read them.
//!
//! A pause between two lines proves nothing, because the master may have been idle or off. Lines are lost if, in
//! addition, the log that the agent was reading is gone, and a later log has been both begun and rotated unseen.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use super::line::{Line, series};
use super::log_file::LogFile;
use crate::spool::state::{AgentState, LogId};

/// The longest pause between two consecutive logs. A master writes its lines once a minute.
const MAX_PAUSE_MS: u64 = 2 * 60_000;
/// Maximum number of bytes in which a log's first usage line is searched for.
const MAX_HEAD_BYTES: u64 = 256 << 10;

/// A time whose lines are lost.
#[derive(Debug)]
pub(crate) struct LostLines {
    pub(crate) path: PathBuf,
    pub(crate) indexers: BTreeSet<String>,
    pub(crate) times_ms: RangeInclusive<u64>,
}

/// The first usage line of a log that has not been read before.
struct NewLog {
    path: PathBuf,
    at_ms: u64,
    indexer: String,
}

#[derive(Default)]
struct Directory {
    /// The time of the last line that has been read from the logs that are still there.
    known_ms: u64,
    new_logs: BTreeMap<LogId, NewLog>,
}

/// The logs that a pass has found. Each directory can belong to another master.
#[derive(Default)]
pub(super) struct Inventory(BTreeMap<PathBuf, Directory>);

impl Inventory {
    pub(super) fn add(&mut self, state: &AgentState, path: &Path, file: &LogFile) {
        let directory = self.0.entry(path.parent().unwrap_or(path).to_owned()).or_default();
        if let Some(seen) = state.seen.get(&file.id) {
            directory.known_ms = directory.known_ms.max(seen.last_ms());
        } else if let Some(log) = NewLog::read(path, file) {
            directory.new_logs.insert(file.id, log);
        }
    }

    pub(super) fn lost_lines(&self, state: &AgentState) -> Vec<LostLines> {
        self.0.values().filter_map(|directory| directory.lost_lines(state)).collect()
    }
}

impl NewLog {
    fn read(path: &Path, file: &LogFile) -> Option<NewLog> {
        let head = file.read(0, MAX_HEAD_BYTES.min(file.length)).ok()??;
        head.split(|byte| *byte == b'\n').find_map(|line| {
            let Line::Usage { at_ms, series: fields, .. } = Line::parse(line) else { return None };
            Some(NewLog { path: path.to_owned(), at_ms: at_ms?, indexer: series(fields)?.0 })
        })
    }
}

impl Directory {
    fn lost_lines(&self, state: &AgentState) -> Option<LostLines> {
        let mut new_logs: Vec<&NewLog> = self.new_logs.values().collect();
        new_logs.sort_by_key(|log| log.at_ms);
        let [oldest, .., newest] = new_logs[..] else { return None };

        // The stored summaries have no paths, so those of the same master are recognized by their indexers.
        let of_master = state.seen.values().filter(|seen| new_logs.iter().any(|log| seen.has_indexer(&log.indexer)));
        let previous = of_master.max_by_key(|seen| seen.last_ms())?;
        if self.known_ms >= previous.last_ms() || oldest.at_ms <= previous.last_ms() + MAX_PAUSE_MS {
            return None;
        }

        let indexers = state.others.keys().filter(|name| previous.has_indexer(name)).chain([&oldest.indexer]);
        let times_ms = previous.last_ms()..=oldest.at_ms;
        Some(LostLines { path: newest.path.clone(), indexers: indexers.cloned().collect(), times_ms })
    }
}
