//! Bounds the memory of all large request bodies and unread results of a node.
//!
//! A request that holds more than `SMALL_BYTES` pays for them with a *share* of the node's *allowance*. If there is no
//! room, it waits its turn without reading, and is then told to come back later. Smaller requests never wait.
//!
//! A share also counts toward a *part* of the allowance: that of its account and, if it can last for minutes, that of all
//! such requests. So neither one account nor the streams of many can leave the others without room.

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

/// Maximum number of bytes that a request holds without a share.
pub(super) const SMALL_BYTES: usize = 64 << 10;
/// Size of the allowance.
const TOTAL_BYTES: usize = 192 << 20;
/// Size of a part. It fits the results of the longest stream, and leaves room for the largest body.
const PART_BYTES: usize = 144 << 20;
/// Maximum number of requests that wait for room, because each one keeps its connection's buffers full.
const MAX_WAITING: usize = 256;

/// The memory that is left for large requests, in bytes.
pub struct Allowance {
    total: Arc<Semaphore>,
    lasting: Arc<Semaphore>,
    accounts: Mutex<HashMap<Name, Arc<Semaphore>>>,
    /// The free places for requests that wait.
    waiting: Semaphore,
}

impl Default for Allowance {
    fn default() -> Allowance {
        Allowance {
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

/// The bytes that a request has paid for. Dropping the share returns them.
pub struct Share {
    cx: Arc<Context>,
    /// The same number of bytes from each part, and then from the total. All shares acquire them in this order.
    permits: Vec<OwnedSemaphorePermit>,
}

impl Share {
    /// Returns an empty share of an account whose credentials have been checked.
    ///
    /// # Panics
    /// Panics if a semaphore is closed, which never happens.
    #[must_use]
    pub fn new(cx: &Arc<Context>, account: &str, is_lasting: bool) -> Share {
        let Allowance { total, lasting, accounts, .. } = &cx.allowance;
        let mut accounts = accounts.lock();
        accounts.retain(|_, part| Arc::strong_count(part) > 1);

        let own = &*accounts.entry(account.into()).or_insert_with(part);
        let semaphores = [Some(own), is_lasting.then_some(lasting), Some(total)].into_iter().flatten();
        let empty =
            |semaphore: &Arc<Semaphore>| Arc::clone(semaphore).try_acquire_many_owned(0).expect("it is never closed");
        Share { cx: Arc::clone(cx), permits: semaphores.map(empty).collect() }
    }

    /// Makes the share this large. Fails if it must grow, and there is no room by the deadline.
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

            let _place = self.cx.allowance.waiting.try_acquire().map_err(|_full| overloaded())?;
            let Ok(Ok(more)) = timeout_at(deadline, semaphore.acquire_many_owned(missing)).await else {
                return Err(overloaded());
            };
            held.merge(more);
        }
        Ok(())
    }

    /// Moves up to this many bytes into a new share.
    pub(super) fn split(&mut self, bytes: usize) -> Share {
        let permits = self.permits.iter_mut().filter_map(|held| held.split(bytes.min(held.num_permits())));
        Share { cx: Arc::clone(&self.cx), permits: permits.collect() }
    }
}
