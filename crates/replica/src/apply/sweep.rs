//! The task that frees disk space. It checks the free space every two seconds. Once a minute it also *sweeps*: it
//! deletes expired bulk records, the files of the last Raft snapshot, and unused states that were cached for queries
//! about the past (as-of queries).

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::journal::JournalError;
use super::retention;
use super::room::DiskWatcher;
use crate::host;
use crate::node::shared::Shared;

/// Interval between checks for expired bulk records.
const SWEEP_INTERVAL: Duration = Duration::from_secs(60);
/// Interval between checks of free disk space. Under full load, the reserve lasts only a few seconds.
const DISK_CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Drops whole days of bulk records that are too old or take too much space, and frees unused as-of states and
/// snapshots. Also watches free disk space.
pub(crate) async fn run(shared: Arc<Shared>, drop_when_full: bool) {
    let mut watch = DiskWatcher::new(drop_when_full);
    let mut last_sweep = Instant::now();
    loop {
        sleep(DISK_CHECK_INTERVAL).await;
        let is_due = last_sweep.elapsed() >= SWEEP_INTERVAL;
        if is_due {
            last_sweep = Instant::now();
        }

        // The blocking task works on a copy, so that `watch` is not lost if the task is cancelled.
        let shared = Arc::clone(&shared);
        let mut updated_watch = watch.clone();
        let task = host::spawn_blocking(move || {
            let _dropping = shared.storage.maintenance.lock_dropping();
            let swept = if is_due { sweep(&shared) } else { Ok(()) };
            let checked = updated_watch.check(&shared.storage, &shared.published, &shared.peers);
            (swept.and(checked), updated_watch)
        });

        let Ok((result, updated_watch)) = task.await.map_err(host::resume_panic) else { continue };
        watch = updated_watch;

        // Errors are only logged with a sweep, which limits the warning to once a minute.
        if is_due && let Err(error) = result {
            tracing::warn!(%error, "cannot drop expired bulk records or measure free disk space; will retry");
        }
    }
}

fn sweep(shared: &Shared) -> Result<(), JournalError> {
    shared.as_of.free_unused();
    shared.storage.snapshots.release();
    retention::sweep(&shared.storage, &shared.published)
}
