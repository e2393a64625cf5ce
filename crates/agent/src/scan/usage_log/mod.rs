//! Reads the usage that a Splunk license master logs for its indexers, and reports each indexer as a slave.
//!
//! A log is identified by its first line rather than its name, because Splunk renames full logs and people copy them.
//! For each log, the spool stores the read offset and [which lines](crate::spool::seen) it contained. An edited file is
//! read again, but lines seen in any log are skipped. This state is written together with the reports, so each line
//! counts exactly once.
//!
//! A line's *series* is the text before its number of bytes, which names its indexer and label.
//!
//! A watch has up to two stored times. Lines before its *start* are existing content, which follows the `existing`
//! setting. With `existing = "recent"`, it also has a *cutoff* three days earlier, before which lines are skipped.

mod line;
mod log_file;
mod lost;
mod reading;
mod sums;
#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use log_file::LogFile;
use lost::{Inventory, LostLines};
use reading::{CountingRules, Reading};

use crate::config::{Existing, Watch};
use crate::files::watched;
use crate::scan::walk::{FoundFile, Walk, walk};
use crate::spool::origin::Origin;
use crate::spool::state::{AgentState, LogId, Step};

/// A master writes a summary at midnight even if it is idle, so a log that is unchanged for longer is no sign of life.
const MAX_UNCHANGED_MS: u64 = 26 * 3_600_000;

/// Lines up to this age can always be assigned to their own day, because the cluster accepts reports for three days
/// back.
const RECENT_MS: u64 = 3 * 24 * 3_600_000;
/// Maximum number of deleted logs that are remembered.
const MAX_DELETED_LOGS: usize = 1_000;

/// The result of reading the logs.
#[derive(Debug, Default)]
pub(crate) struct Outcome {
    pub(crate) steps: Vec<Step>,
    /// True if there is more to read at once.
    pub(crate) more: bool,
    pub(crate) lost: Vec<LostLines>,
    /// The paths that could not be read, and why.
    pub(super) unreadable: BTreeMap<PathBuf, String>,
    /// Those of them that keep a watch from matching any file.
    pub(super) blocking: BTreeSet<PathBuf>,
    /// The names of the watches that match no file.
    pub(crate) unmatched: Vec<String>,
}

/// The watched logs of Splunk license masters.
#[derive(Debug, Default)]
pub(crate) struct UsageLogs {
    watches: Vec<Watch>,
    /// The problems of the previous pass, so that each is logged only once.
    problems: BTreeMap<PathBuf, String>,
    /// True if there are watches, and the previous pass could open a recently written log of each.
    pub(crate) are_live: bool,
}

/// Returns true if this is a watch's first scan, and what its logs hold does not count.
fn skips_existing(state: &AgentState, watch: &Watch) -> bool {
    (state.after_loss || watch.existing == Some(Existing::Skip)) && !state.scanned_watches.contains(&watch.key())
}

impl UsageLogs {
    pub(crate) fn new(watches: Vec<Watch>) -> UsageLogs {
        UsageLogs { watches, ..UsageLogs::default() }
    }

    /// Reads new lines until the rows reach about `budget` bytes.
    pub(crate) fn read(&mut self, state: &AgentState, now_ms: u64, budget: u64) -> Outcome {
        if self.watches.is_empty() {
            return Outcome::default();
        }

        let first_walk = walk(&self.watches);
        let unmatched = first_walk.unmatched_names(&self.watches);
        let Walk { files, mut problems, blocking, .. } = first_walk;
        let mut unreadable = problems.clone();
        for name in &unmatched {
            problems.insert(name.into(), "no files match: check the path".to_owned());
        }

        // Walk twice, because rotation may move content that must be skipped to a name that the first walk missed. The
        // second walk is lazy, and happens only after the files of the first have been read.
        let extra_walks = usize::from(self.watches.iter().any(|watch| skips_existing(state, watch)));
        let second_walk = (0..extra_walks).flat_map(|_| walk(&self.watches).files);

        let mut reading = Reading::new(state, now_ms, budget);
        let mut present = BTreeSet::new();
        let mut inventory = Inventory::default();
        let mut live_watches = BTreeSet::new();
        for found in self.ordered(files).into_iter().chain(second_walk) {
            let result = LogFile::open(&found.path).and_then(|file| {
                if found.stamp.modified_ms().saturating_add(MAX_UNCHANGED_MS) >= now_ms {
                    live_watches.insert(found.watch);
                }
                let Some(file) = file else { return Ok(None) };
                inventory.add(state, &found.path, &file);
                if reading.is_full() {
                    return Ok(None);
                }

                // Any further file with the same first line is a copy.
                let is_main = present.insert(file.id);
                reading.read(&file, counting_rules(state, &self.watches[found.watch], is_main, now_ms))
            });
            match result {
                Ok(None) => {}
                Ok(Some(warning)) => {
                    problems.insert(found.path, warning.to_owned());
                }
                Err(error) => {
                    unreadable.insert(found.path.clone(), error.to_string());
                    problems.insert(found.path, error.to_string());
                }
            }
        }
        self.log_new_problems(problems);
        self.are_live = live_watches.len() == self.watches.len();
        // Lines that seem to be lost may be in a file that cannot be read yet.
        let lost = if unreadable.is_empty() { inventory.lost_lines(state) } else { Vec::new() };

        let more = reading.is_full();
        let mut steps = reading.finish();
        steps.extend(self.save_watch_times(state, now_ms));
        // A watch's first scan lasts until everything has been read.
        if !more {
            let keys = self.watches.iter().map(Watch::key);
            steps.extend(keys.filter(|key| !state.scanned_watches.contains(key)).map(Step::Begun));
            steps.extend(forget_oldest(state, &present));
        }
        Outcome { steps, more, lost, unreadable, blocking, unmatched }
    }

    fn log_new_problems(&mut self, problems: BTreeMap<PathBuf, String>) {
        for (path, problem) in &problems {
            if self.problems.get(path) != Some(problem) {
                tracing::warn!(path = %path.display(), why = problem, "cannot fully read this license usage log");
            }
        }
        self.problems = problems;
    }

    /// Returns the steps that store the cutoff and the start of each new watch.
    fn save_watch_times(&self, state: &AgentState, now_ms: u64) -> Vec<Step> {
        let mut steps = Vec::new();
        for watch in &self.watches {
            if !state.cutoffs.contains_key(&watch.key())
                && let Some(cutoff_ms) = cutoff(state, watch, now_ms)
            {
                steps.push(Step::Cutoff(watch.key(), cutoff_ms));
            }
        }
        for watch in &self.watches {
            if !state.cutoffs.contains_key(&start_key(watch))
                && let Some(started_ms) = start(state, watch, now_ms)
            {
                steps.push(Step::Cutoff(start_key(watch), started_ms));
            }
        }
        steps
    }

    /// Sorts originals before copies and excerpts: first the file that Splunk writes to, and then the largest.
    fn ordered(&self, mut files: Vec<FoundFile>) -> Vec<FoundFile> {
        files.sort_by_cached_key(|found| {
            let length = watched::metadata(&found.path).map_or(0, |metadata| metadata.len());
            Reverse((self.watches[found.watch].unrotated.covers(&found.path), length))
        });
        files
    }
}

fn counting_rules(state: &AgentState, watch: &Watch, is_main: bool, now_ms: u64) -> CountingRules {
    CountingRules {
        skips_existing: skips_existing(state, watch),
        cutoff_ms: cutoff(state, watch, now_ms).unwrap_or(0),
        reported_ms: state.reported_ms(watch),
        started_ms: start(state, watch, now_ms).unwrap_or(0),
        existing: if watch.existing.is_some() { Origin::Requested } else { Origin::Existing },
        is_main,
    }
}

/// Returns the time before which lines are skipped. It is fixed when the watch starts, so a later backlog still counts.
fn cutoff(state: &AgentState, watch: &Watch, now_ms: u64) -> Option<u64> {
    let needs_cutoff = watch.existing == Some(Existing::Recent) && !state.scanned_watches.contains(&watch.key());
    state.cutoffs.get(&watch.key()).copied().or_else(|| needs_cutoff.then(|| now_ms.saturating_sub(RECENT_MS)))
}

fn start_key(watch: &Watch) -> String {
    format!("start of {}", watch.key())
}

/// Returns the time at which a watch started, unless that was under an older version.
fn start(state: &AgentState, watch: &Watch, now_ms: u64) -> Option<u64> {
    let is_new = !state.scanned_watches.contains(&watch.key());
    state.cutoffs.get(&start_key(watch)).copied().or(is_new.then_some(now_ms))
}

/// Forgets the oldest logs that no longer exist, if there are too many.
fn forget_oldest(state: &AgentState, present: &BTreeSet<LogId>) -> Vec<Step> {
    let gone = state.logs.iter().filter(|(log, _)| !present.contains(*log));
    let mut gone: Vec<(u64, LogId)> = gone.map(|(log, position)| (position.read_ms, *log)).collect();
    gone.sort_unstable();
    gone.truncate(gone.len().saturating_sub(MAX_DELETED_LOGS));
    gone.into_iter().map(|(_, log)| Step::ForgottenLog(log)).collect()
}
