//! Bounds the memory of all large request bodies and unread results of a node.
//!
//! A request that holds more than `SMALL_BYTES` counts them toward the node's [`MemoryLimit`], as [`HeldBytes`]. If
//! there is no room, it waits its turn without reading, and is then told to come back later. Smaller requests never wait.
//!
//! The bytes also count toward a *part* of the limit: that of the request's account and, if it can last for minutes, that
//! of all such requests. So neither one account nor the streams of many can leave the others without room.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use quartermaster_core::domain::name::Name;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout_at};

use super::Context;
use super::error::ApiError;
use super::request::Head;
use super::shedding::{self, RETRY_SECONDS, Work};

/// Maximum number of bytes that a request holds without counting them.
pub(super) const SMALL_BYTES: usize = 64 << 10;
/// Size of the limit.
const TOTAL_BYTES: usize = 192 << 20;
/// Size of a part. It fits the results of the longest stream, and leaves room for the largest body.
const PART_BYTES: usize = 144 << 20;
/// Maximum number of requests that wait for room, because each one keeps its connection's buffers full.
const MAX_WAITING: usize = 256;

/// The memory that is left for large requests, in bytes.
pub struct MemoryLimit {
    total: Arc<Semaphore>,
    lasting: Arc<Semaphore>,
    accounts: Mutex<HashMap<Name, Arc<Semaphore>>>,
    /// The free places for requests that wait.
    waiting: Semaphore,
}

impl Default for MemoryLimit {
    fn default() -> MemoryLimit {
        MemoryLimit {
            total: Arc::new(Semaphore::new(TOTAL_BYTES)),
            lasting: part(),
            accounts: Mutex::default(),
            waiting: Semaphore::new(MAX_WAITING),
        }
    }
}

fn part() -> Arc<Semaphore> {
    Arc::new(Semaphore::new(PART_BYTES))
}

/// The bytes that a request has paid for. Dropping this returns them.
pub struct HeldBytes {
    cx: Arc<Context>,
    /// The same number of bytes from each part, and then from the total. All requests acquire them in this order.
    permits: Vec<OwnedSemaphorePermit>,
}

impl HeldBytes {
    /// Starts with no bytes, for an account whose credentials have been checked.
    ///
    /// # Panics
    /// Panics if a semaphore is closed, which never happens.
    #[must_use]
    pub fn new(cx: &Arc<Context>, account: &str, is_lasting: bool) -> HeldBytes {
        let MemoryLimit { total, lasting, accounts, .. } = &cx.memory_limit;
        let mut accounts = accounts.lock();
        accounts.retain(|_, part| Arc::strong_count(part) > 1);

        let own = &*accounts.entry(account.into()).or_insert_with(part);
        let semaphores = [Some(own), is_lasting.then_some(lasting), Some(total)].into_iter().flatten();
        let empty =
            |semaphore: &Arc<Semaphore>| Arc::clone(semaphore).try_acquire_many_owned(0).expect("it is never closed");
        HeldBytes { cx: Arc::clone(cx), permits: semaphores.map(empty).collect() }
    }

    /// Holds exactly this many bytes. Fails if that is more than before, and there is no room by the deadline.
    pub(super) async fn resize(&mut self, bytes: usize, head: &Head, deadline: Instant) -> Result<(), ApiError> {
        let overloaded = || shedding::turn_away(&self.cx, head, Work::Large, RETRY_SECONDS);
        for held in &mut self.permits {
            drop(held.split(held.num_permits().saturating_sub(bytes)));
            let missing = u32::try_from(bytes - held.num_permits()).unwrap_or(u32::MAX);

            let semaphore = Arc::clone(held.semaphore());
            if let Ok(more) = Arc::clone(&semaphore).try_acquire_many_owned(missing) {
                held.merge(more);
                continue;
            }

            let _place = self.cx.memory_limit.waiting.try_acquire().map_err(|_full| overloaded())?;
            let Ok(Ok(more)) = timeout_at(deadline, semaphore.acquire_many_owned(missing)).await else {
                return Err(overloaded());
            };
            held.merge(more);
        }
        Ok(())
    }

    /// Moves up to this many bytes into a new value.
    pub(super) fn split(&mut self, bytes: usize) -> HeldBytes {
        let permits = self.permits.iter_mut().filter_map(|held| held.split(bytes.min(held.num_permits())));
        HeldBytes { cx: Arc::clone(&self.cx), permits: permits.collect() }
    }
}
