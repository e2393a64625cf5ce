//! Logs warnings about files and watches. Scans repeat every few seconds, so this remembers what has been logged, and
//! logs each warning only once. A watch is identified by its index.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use crate::config::Watch;
use crate::spool::state::AgentState;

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
                let watch = &watches[*index];
                tracing::warn!(watch = watch.name, "the watch matches no files: {}", unmatched_advice(watch));
            }
        }
    }

    /// Logs how much the files held when their watch began.
    pub(crate) fn log_existing(&mut self, state: &AgentState, watches: &[Watch]) {
        for ((index, skipped), FileTotals { files, bytes }) in std::mem::take(&mut self.existing) {
            let watch = &watches[index];
            let effect = if skipped {
                "this content is not counted"
            } else if state.reported_ms(watch).is_some() {
                "an earlier state directory has reported these files, so only what was written since then counts"
            } else {
                how_existing_counts(watch)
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

const fn unmatched_advice(watch: &Watch) -> &'static str {
    if watch.needs_count_compressed {
        "compressed files only count if their [[watch]] has count_compressed = true; do not set that for rotated logs \
         that another watch has counted"
    } else {
        "check the path and the permissions of its directories; compressed files only count with count_compressed"
    }
}

const fn how_existing_counts(watch: &Watch) -> &'static str {
    if watch.existing.is_none() {
        "this content counts toward the days on which it was written, unless they are final"
    } else if watch.has_own_existing {
        "this content counts as today's usage, because its [[watch]] has existing = \"count\", which overrides \
         --existing; to avoid that, change it to \"skip\" before the first run"
    } else {
        "this content counts as today's usage, because the top-level setting `existing` is count; to avoid that, pass \
         --existing skip on the first run"
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::AgentSettings;

    fn watch(top_level: &str, table: &str) -> Watch {
        let text = format!("state_dir = 'd'\n{top_level}\n[[watch]]\n{table}");
        let settings: AgentSettings = toml::from_str(&text).expect("valid TOML");
        settings.decide().expect("valid settings").watches.remove(0)
    }

    #[test]
    fn the_message_about_existing_content_names_the_setting_that_decided() {
        let own = watch("existing = 'skip'", "path = '/logs'\nexisting = 'count'");
        assert!(how_existing_counts(&own).contains("its [[watch]] has existing"));
        assert!(how_existing_counts(&watch("existing = 'count'", "path = '/logs'")).contains("pass --existing skip"));
    }

    #[test]
    fn the_path_is_not_blamed_if_its_files_are_excluded_by_default() {
        for (table, file) in [
            ("path = '/logs/*.gz'", "/logs/a.gz"),
            ("path = '/logs/*.gz'\ncount_compressed = false", "/logs/a.gz"),
            ("path = '/logs/*.gz'\ncount_compressed = true", "/logs/a.gz"),
            ("path = '/logs/*.gz'\nexclude = []", "/logs/a.gz"),
            ("path = '/logs/*.log'", "/logs/a.log"),
        ] {
            let watch = watch("", table);
            assert_eq!(unmatched_advice(&watch).contains("check the path"), watch.covers(Path::new(file)), "{table}");
        }
    }
}
