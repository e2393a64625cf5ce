//! Counts how long this node has run its release, until the cluster has adopted that release's rules.
//!
//! The count uses the monotonic clock, so a wrong date cannot finalize an upgrade. It is saved in a file, and so
//! continues after a restart. It begins again after a rollback, so that a second attempt can be rolled back too.

use std::io::{self, ErrorKind};
use std::path::Path;
use std::time::Duration;

use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::time::Moment;
use quartermaster_system::durable;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use super::shared::Shared;
use crate::host;

/// The name of the file in the data directory.
const FILE: &str = "running-time";
/// Interval at which the count is saved. A restart loses at most this much.
const SAVE_INTERVAL: Duration = Duration::from_secs(60);
/// If the journal has a record from this long after the last save, a release that does not count has run since.
const MAX_UNSAVED_MS: u64 = 15 * 60_000;

/// The content of the file.
#[derive(Serialize, Deserialize)]
struct Saved {
    /// The newest rules version of the release that was counted.
    rules: Rules,
    seconds: u64,
    /// Cluster time when the file was written.
    saved_at_ms: u64,
}

/// The time for which this node has run its release.
pub(crate) struct RunningTime {
    /// The total of the earlier processes.
    earlier: Duration,
    started: Instant,
}

impl RunningTime {
    /// Continues the count in `dir` for the release with these newest `rules`. `last_record` is the time of the last
    /// record on this node's disk. This function blocks.
    pub(super) fn recall(dir: &Path, rules: Rules, last_record: Moment) -> RunningTime {
        let seconds = match read(dir) {
            Ok(saved) if saved.rules == rules && last_record.0 <= saved.saved_at_ms.saturating_add(MAX_UNSAVED_MS) => {
                saved.seconds
            }
            Ok(_) => 0,
            Err(error) if error.kind() == ErrorKind::NotFound => 0,
            Err(error) => {
                tracing::warn!(%error, "ignoring {FILE}");
                0
            }
        };
        RunningTime { earlier: Duration::from_secs(seconds), started: Instant::now() }
    }

    pub(super) fn get(&self) -> Duration {
        self.earlier.saturating_add(self.started.elapsed())
    }
}

/// Saves the count periodically. Returns once this node's newest rules are active.
pub(super) async fn save(shared: &Shared) {
    while shared.is_upgrading() {
        let dir = shared.storage.dirs.root.clone();
        let seconds = shared.running_time.get().as_secs();
        let saved = Saved { rules: shared.newest_rules, seconds, saved_at_ms: shared.clock.now().0 };
        if let Err(error) = host::file_io(move || write(&dir, &saved)).await {
            tracing::warn!(%error, "cannot write {FILE}; will retry");
        }
        sleep(SAVE_INTERVAL).await;
    }
}

fn read(dir: &Path) -> io::Result<Saved> {
    toml::from_str(&quartermaster_types::text::read(&dir.join(FILE))?).map_err(io::Error::other)
}

fn write(dir: &Path, saved: &Saved) -> io::Result<()> {
    durable::replace(&dir.join(FILE), toml::to_string(saved).map_err(io::Error::other)?.as_bytes(), durable::PUBLIC)
}

#[cfg(test)]
mod tests {
    use quartermaster_core::domain::state::{RULES_16, RULES_17};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_count_only_continues_if_no_other_release_has_run_since() {
        let dir = tempfile::tempdir().unwrap();
        let recall = |rules, last_record| RunningTime::recall(dir.path(), rules, Moment(last_record)).get().as_secs();
        assert_eq!(recall(RULES_17, 0), 0);

        write(dir.path(), &Saved { rules: RULES_16, seconds: 500, saved_at_ms: 1_000_000 }).unwrap();
        assert_eq!(recall(RULES_16, 0), 500, "an idle cluster");
        assert_eq!(recall(RULES_16, 1_059_000), 500, "killed just before the next save");
        assert_eq!(recall(RULES_16, 4_600_000), 0, "rolled back for an hour");
        assert_eq!(recall(RULES_17, 0), 0, "the next release");

        std::fs::write(dir.path().join(FILE), "seconds = ").unwrap();
        assert_eq!(recall(RULES_16, 0), 0);
    }
}
