//! Linearizable reads, which see every write that was acknowledged before they began. Such a read waits for a
//! *barrier*: this node asks the leader for a log index that covers those writes (the *read index*), and applies the
//! log up to it.
//!
//! All waiting requests share one barrier. A request can only join a barrier that has not started yet, because an
//! earlier read index could miss a write that was acknowledged just before the request.

use std::sync::Arc;

use tokio::sync::{mpsc, oneshot};
use tokio::time::{Duration, Instant, timeout, timeout_at};

use super::leadership;
use crate::cluster::clock_sync;
use crate::log::LogHandle;
use crate::node::shared::{Leadership, Shared};
use crate::peers::messages::{PeerCall, PeerReply};
use crate::types::Phase;
use crate::write::gather::wait_to_fill;
use crate::{Unavailable, host, ignore};

/// Delay before a failed barrier is retried. The retry happens immediately if the leader changes.
const RETRY_DELAY: Duration = Duration::from_millis(20);
/// Timeout for this node to apply entries up to a barrier's read index. It is long because retrying would not help: the
/// retry would have to wait for an even later index.
const APPLY_TIMEOUT: Duration = Duration::from_secs(5);

/// The queue of requests that are waiting for the next barrier.
pub(crate) struct Reads {
    waiting: mpsc::UnboundedSender<oneshot::Sender<()>>,
}

/// The receiving end of the queue, for [`run`].
pub(crate) struct ReadQueue(mpsc::UnboundedReceiver<oneshot::Sender<()>>);

/// Creates both ends of the queue.
#[must_use]
#[expect(clippy::disallowed_methods, reason = "bounded by how many callers may wait on a node")]
pub(crate) fn queue() -> (Reads, ReadQueue) {
    let (waiting, readers) = mpsc::unbounded_channel();
    (Reads { waiting }, ReadQueue(readers))
}

impl Reads {
    /// Waits until the published state includes every write that any node acknowledged before this call.
    ///
    /// # Errors
    /// Fails if no quorum confirms the read before `deadline`.
    pub(crate) async fn catch_up(&self, deadline: Instant) -> Result<(), Unavailable> {
        let (ready, wait) = oneshot::channel();
        self.waiting.send(ready).map_err(|_gone| Unavailable::NotServing(Phase::Stopping))?;
        match timeout_at(deadline, wait).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(_)) => Err(Unavailable::NotServing(Phase::Stopping)),
            Err(_) => Err(Unavailable::NoLeader),
        }
    }
}

/// Runs one barrier after another until the node stops.
pub(crate) async fn run(shared: Arc<Shared>, log: LogHandle, ReadQueue(mut readers): ReadQueue) {
    let mut waiting = Vec::new();
    while let Some(first) = readers.recv().await {
        waiting.push(first);
        wait_to_fill(&readers).await;
        while !waiting.is_empty() {
            // Requests that have already arrived join this barrier; later ones wait for the next.
            while let Ok(more) = readers.try_recv() {
                waiting.push(more);
            }

            let started = Instant::now();
            let leadership = *shared.leadership.borrow();
            let is_confirmed = barrier(&shared, &log, leadership).await;
            if is_confirmed {
                shared.published.mark_fresh(started);
                shared.succession.note_confirmation(leadership.term);
            }

            if is_confirmed && clock_sync::allows_reads(&shared) {
                for ready in waiting.drain(..) {
                    // The reader may have been cancelled.
                    ignore(ready.send(()));
                }
                break;
            }

            waiting.retain(|ready| !ready.is_closed());
            let mut changed = shared.leadership.subscribe();
            ignore(timeout(RETRY_DELAY, changed.wait_for(|now| *now != leadership)).await);
        }
    }
}

/// Waits until this node has applied every write acknowledged so far. Returns false if no leader confirms a read index.
async fn barrier(shared: &Shared, log: &LogHandle, leadership: Leadership) -> bool {
    let deadline = Instant::now() + shared.barrier_timeout();
    let request = read_index(shared, log, leadership.leader, deadline);
    let Ok(Some(index)) = timeout_at(deadline, request).await else { return false };
    if shared.published.has_applied(index) {
        return true;
    }

    let mut applied = shared.published.applied();
    let mut changed = shared.leadership.subscribe();
    host::select! {
        biased;
        applied = timeout(APPLY_TIMEOUT, applied.wait_for(|applied| *applied >= index)) => matches!(applied, Ok(Ok(_))),
        // A new leader's log may end before this index, so the index might never be applied.
        _ = changed.wait_for(|now| *now != leadership) => false,
    }
}

/// Gets an index from the leader that covers every write acknowledged so far.
async fn read_index(shared: &Shared, log: &LogHandle, leader: Option<u64>, deadline: Instant) -> Option<u64> {
    let leader = leader?;
    if leader == shared.node {
        return leadership::read_index(shared, None).await;
    }
    match shared.peers.call(leader, PeerCall::ReadIndex { followed_leader: log.voted_leader()? }, deadline).await {
        Ok(PeerReply::ReadIndex { log_index }) => Some(log_index),
        Ok(_) | Err(_) => None,
    }
}
