//! Logs warnings about files and watches. Scans repeat every few seconds, so this remembers what has been logged, and
//! logs each warning only once. A watch is identified by its index.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use crate::config::Watch;

#[derive(Debug, Default)]
struct FileTotals {
    files: u64,
    bytes: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Notices {
    problems: BTreeMap<PathBuf, String>,
    /// The watches that were reported to match no file.
    unmatched: BTreeSet<usize>,
    /// Count and size of the files that existed when a watch started, by watch and by whether they are skipped.
    existing: BTreeMap<(usize, bool), FileTotals>,
}

impl Notices {
    /// Returns true if the last scan could not read this path.
    pub(crate) fn has_problem(&self, path: &Path) -> bool {
        self.problems.contains_key(path)
    }

    /// Records a file that had content when its watch began.
    pub(crate) fn add_existing(&mut self, watch: usize, skipped: bool, bytes: u64) {
        let totals = self.existing.entry((watch, skipped)).or_default();
        totals.files += 1;
        totals.bytes += bytes;
    }

    /// Logs once that a watch matches no file.
    pub(crate) fn log_unmatched(&mut self, watches: &[Watch], unmatched: &[usize]) {
        for index in unmatched {
            if self.unmatched.insert(*index) {
                let watch = &watches[*index].name;
                tracing::warn!(
                    watch,
                    "the watch matches no files: check the path and the permissions of its directories"
                );
            }
        }
    }

    /// Logs how much the files held when their watch began.
    pub(crate) fn log_existing(&mut self, watches: &[Watch]) {
        for ((index, skipped), FileTotals { files, bytes }) in std::mem::take(&mut self.existing) {
            let watch = &watches[index];
            let effect = if skipped {
                "this content is not counted"
            } else if watch.existing.is_none() {
                "this content counts toward the days on which it was written, unless they are final"
            } else {
                "this content counts as today's usage; to avoid that, pass --existing skip on the first run"
            };
            tracing::warn!(
                watch = watch.name,
                files,
                bytes,
                "the files already had content when the watch started: {effect}"
            );
        }
    }

    /// Logs once when a path cannot be read, and once when it can be read again.
    pub(crate) fn log_problems(&mut self, problems: BTreeMap<PathBuf, String>) {
        for (path, why) in problems.iter().filter(|(path, why)| self.problems.get(*path) != Some(why)) {
            tracing::warn!(path = %path.display(), why, "cannot measure this path");
        }
        for path in self.problems.keys().filter(|path| !problems.contains_key(*path)) {
            tracing::info!(path = %path.display(), "this path is readable again or no longer exists");
        }
        self.problems = problems;
    }
}
