//! The maintenance of the state database: after each flush, small tables are merged and some files are scrubbed, that is,
//! read to verify their checksums.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};

use super::journal::Unreadable;
use crate::node::shared::Shared;
use crate::store::{Damage, Scrubbed, StateDb, StoreError};
use crate::types::{Room, ShortPast};

/// How much is scrubbed after a flush: 64 GB take six hours.
const SCRUB_BYTES: u64 = 16 << 20;
/// How much is scrubbed for one request.
const REQUEST_BYTES: u64 = 32 << 20;
/// The time from the end of one scrub of all files to the next.
const SCRUB_PAUSE: Duration = Duration::from_secs(24 * 3_600);
/// The pause after an error.
const RETRY: Duration = Duration::from_secs(60);

/// What maintenance and retention found. It is kept here, so that nobody who asks for it has to wait for the disk.
#[derive(Debug, Clone, Default)]
pub(crate) struct Findings {
    /// The damaged files.
    pub damage: Damage,
    /// Whether fewer days are kept than is set.
    pub short_past: Option<ShortPast>,
    /// Whether the disk has room for the journal.
    pub room: Room,
}

/// What the maintenance shares with others.
pub(crate) struct Maintenance {
    findings: Mutex<Findings>,
    is_scrub_asked: AtomicBool,
    /// One request at a time reads the disk.
    requests: Arc<Semaphore>,
}

impl Default for Maintenance {
    fn default() -> Maintenance {
        Maintenance {
            findings: Mutex::default(),
            is_scrub_asked: AtomicBool::new(false),
            requests: Arc::new(Semaphore::new(1)),
        }
    }
}

impl Maintenance {
    /// What was found.
    pub(crate) fn findings(&self) -> MutexGuard<'_, Findings> {
        self.findings.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Begins a scrub of all files, unless one is under way.
    pub(crate) fn scrub_soon(&self) {
        self.is_scrub_asked.store(true, Ordering::Relaxed);
    }
}

/// Runs until the task is aborted. The first scrub begins with the node.
pub(crate) async fn run(shared: Arc<Shared>) {
    let mut flushed = shared.flusher.flushed.subscribe();
    let (mut next, mut ended) = (Some(0), Instant::now());
    while flushed.changed().await.is_ok() {
        if shared.maintenance.is_scrub_asked.swap(false, Ordering::Relaxed) || ended.elapsed() >= SCRUB_PAUSE {
            next = next.or(Some(0));
        }
        let round = async {
            // First, because it goes on when merging fails.
            if let Some(from) = next {
                next = on_db(&shared, move |db| db.scrub(from, SCRUB_BYTES)).await?.next;
                ended = Instant::now();
            }
            while on_db(&shared, StateDb::compact).await? {}
            Ok(())
        };
        let done = round.await;
        let lacks_room = matches!(done, Err(Unreadable::Store(StoreError::NoRoom { .. })));
        let lacked_room = std::mem::replace(&mut shared.maintenance.findings().room.skips_merges, lacks_room);
        match done {
            Ok(()) | Err(Unreadable::Closed) => {}
            // No pause: smaller merges go on, and so does the one that frees dropped rows.
            Err(_) if lacks_room && lacked_room => {}
            Err(error) if lacks_room => tracing::warn!(%error, "a merge of the journal's files waits for room"),
            Err(error) => {
                tracing::warn!(%error, "the journal's files could not be checked or merged; will retry");
                sleep(RETRY).await;
            }
        }
    }
}

/// Scrubs the next files for a request. Also returns all damage that is known.
///
/// # Errors
/// On an I/O error that is no damage.
pub(crate) async fn scrub(shared: &Arc<Shared>, from: u64) -> Result<(Scrubbed, Damage), Unreadable> {
    // The turn goes with the work, which continues if the request is cancelled.
    let turn = Arc::clone(&shared.maintenance.requests).acquire_owned().await;
    let (scrubbed, _turn) = on_db(shared, move |db| Ok((db.scrub(from, REQUEST_BYTES)?, turn))).await?;
    Ok((scrubbed, shared.maintenance.findings().damage.clone()))
}

/// Works on the database in another thread, and takes note of the damage that is known afterwards.
async fn on_db<T: Send + 'static>(
    shared: &Arc<Shared>,
    work: impl FnOnce(&StateDb) -> Result<T, StoreError> + Send + 'static,
) -> Result<T, Unreadable> {
    let shared = Arc::clone(shared);
    let done = tokio::task::spawn_blocking(move || {
        shared.journal.with_db(|db| {
            let (done, damage) = (work(db), db.damage());
            shared.maintenance.findings().damage = damage;
            done
        })
    });
    done.await.unwrap_or(Err(Unreadable::Closed))
}
