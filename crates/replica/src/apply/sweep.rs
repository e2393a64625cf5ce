//! The task that frees disk space.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinError;
use tokio::time::{Instant, sleep};

use super::room::Watch;
use crate::host;
use crate::node::shared::Shared;

/// Interval between checks for expired bulk records.
const SWEEP_INTERVAL: Duration = Duration::from_secs(60);
/// Interval between checks of free disk space. Under full load, the reserve lasts only a few seconds.
const DISK_CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Drops whole days of bulk records that are too old or take too much space, and frees unused as-of states and
/// snapshots. Also watches free disk space.
pub(crate) async fn run(shared: Arc<Shared>, drop_when_full: bool) {
    let mut watch = Watch::new(drop_when_full);
    let mut swept = Instant::now();
    loop {
        sleep(DISK_CHECK_INTERVAL).await;
        let is_due = swept.elapsed() >= SWEEP_INTERVAL;
        if is_due {
            swept = Instant::now();
        }
        let shared = Arc::clone(&shared);
        let mut next = watch.clone();
        let done = host::spawn_blocking(move || {
            let _dropping = shared.maintenance.lock_dropping();
            let expired = if is_due {
                shared.as_of.free_unused();
                shared.snapshots.release();
                crate::apply::retention::sweep(&shared)
            } else {
                Ok(())
            };
            (expired.and(next.look(&shared)), next)
        });
        let (done, next) = match done.await.map_err(JoinError::try_into_panic) {
            Ok(result) => result,
            // The node must not keep running without watching its disk.
            Err(Ok(panic)) => std::panic::resume_unwind(panic),
            Err(Err(_cancelled)) => continue,
        };
        watch = next;

        if is_due && let Err(error) = done {
            tracing::warn!(%error, "cannot drop expired bulk records or measure free disk space; will retry");
        }
    }
}
