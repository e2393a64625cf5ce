//! Maintenance of the state database. After each flush, small tables are merged and a few files are scrubbed (read in
//! full to verify their checksums).
//!
//! Tables are RocksDB's data files, and each flush adds some. A full scrub is spread over many flushes.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};

use super::journal::JournalError;
use crate::host;
use crate::node::shared::Shared;
use crate::store::{Damage, ScrubProgress, StateDb, StoreError};
use crate::types::{Room, ShortPast};

/// Bytes scrubbed after each flush. At this rate, scrubbing 64 GB takes six hours.
const SCRUB_BYTES: u64 = 16 << 20;
/// Bytes scrubbed for one API request.
const REQUEST_BYTES: u64 = 32 << 20;
/// Time between the end of one full scrub and the start of the next.
const SCRUB_PAUSE: Duration = Duration::from_secs(24 * 3_600);
/// Delay before retrying after an error.
const RETRY: Duration = Duration::from_secs(60);

/// The results of maintenance and retention. They are cached so that status requests never wait for the disk.
#[derive(Debug, Clone, Default)]
pub(crate) struct Findings {
    /// The damaged files.
    pub damage: Damage,
    /// Set if fewer days are retained than configured.
    pub short_past: Option<ShortPast>,
    /// The status of free disk space.
    pub room: Room,
}

/// The maintenance state that other tasks can access.
pub(crate) struct Maintenance {
    findings: Mutex<Findings>,
    dropping: Mutex<()>,
    is_scrub_requested: AtomicBool,
    /// Allows only one scrub request to read the disk at a time.
    requests: Arc<Semaphore>,
}

impl Default for Maintenance {
    fn default() -> Maintenance {
        Maintenance {
            findings: Mutex::default(),
            dropping: Mutex::default(),
            is_scrub_requested: AtomicBool::new(false),
            requests: Arc::new(Semaphore::new(1)),
        }
    }
}

impl Maintenance {
    /// Locks and returns the latest results.
    pub(crate) fn findings(&self) -> MutexGuard<'_, Findings> {
        self.findings.lock()
    }

    /// Returns the lock that must be held while days are dropped, so that two deletions never overlap.
    pub(crate) fn lock_dropping(&self) -> MutexGuard<'_, ()> {
        self.dropping.lock()
    }

    /// Schedules a full scrub, unless one is in progress.
    pub(crate) fn scrub_soon(&self) {
        self.is_scrub_requested.store(true, Ordering::Relaxed);
    }
}

/// Runs maintenance until the task is aborted. The first scrub begins at startup.
pub(crate) async fn run(shared: Arc<Shared>) {
    let mut flushed = shared.storage.flusher.flushed.subscribe();
    // The journal position at which the scrub continues, or `None` between two full scrubs.
    let mut scrub_from = Some(0);
    let mut last_scrub = Instant::now();

    while flushed.changed().await.is_ok() {
        if shared.storage.maintenance.is_scrub_requested.swap(false, Ordering::Relaxed)
            || last_scrub.elapsed() >= SCRUB_PAUSE
        {
            scrub_from = scrub_from.or(Some(0));
        }

        let round = async {
            // Scrub before merging, so that the scrub makes progress even if merging fails.
            if let Some(from) = scrub_from {
                scrub_from = on_db(&shared, move |db| db.scrub(from, SCRUB_BYTES)).await?.next;
                last_scrub = Instant::now();
            }
            // Repeat until there is nothing left to merge.
            while on_db(&shared, StateDb::compact).await? {}
            Ok(())
        };
        let result = round.await;

        let lacks_room = matches!(result, Err(JournalError::Store(StoreError::NoRoom { .. })));
        let lacked_room_before =
            std::mem::replace(&mut shared.storage.maintenance.findings().room.skips_merges, lacks_room);
        match result {
            Ok(()) | Err(JournalError::Closed) => {}
            // A lack of space is logged only when it begins, and causes no delay: smaller merges can still succeed,
            // including the one that frees dropped rows.
            Err(_) if lacks_room && lacked_room_before => {}
            Err(error) if lacks_room => tracing::warn!(%error, "not enough disk space to merge the journal's files"),
            Err(error) => {
                tracing::warn!(%error, "cannot check or merge the journal's files; will retry");
                sleep(RETRY).await;
            }
        }
    }
}

/// Scrubs the next few files on behalf of an API request. Also returns all known damage.
///
/// # Errors
/// Fails on an I/O error other than corruption.
pub(crate) async fn scrub(shared: &Arc<Shared>, from: u64) -> Result<(ScrubProgress, Damage), JournalError> {
    // Move the permit into the blocking work, which continues even if the request is cancelled.
    let permit = Arc::clone(&shared.storage.maintenance.requests).acquire_owned().await;
    let (scrubbed, _permit) = on_db(shared, move |db| Ok((db.scrub(from, REQUEST_BYTES)?, permit))).await?;
    Ok((scrubbed, shared.storage.maintenance.findings().damage.clone()))
}

/// Runs `work` on the database on a blocking thread, then records any damage that the database has found.
pub(crate) async fn on_db<T: Send + 'static>(
    shared: &Arc<Shared>,
    work: impl FnOnce(&StateDb) -> Result<T, StoreError> + Send + 'static,
) -> Result<T, JournalError> {
    let shared = Arc::clone(shared);
    let task = host::spawn_blocking(move || {
        shared.storage.journal.with_db(|db| {
            let result = work(db);
            let damage = db.damage();
            shared.storage.maintenance.findings().damage = damage;
            result
        })
    });
    task.await.map_err(host::resume_panic).unwrap_or(Err(JournalError::Closed))
}
