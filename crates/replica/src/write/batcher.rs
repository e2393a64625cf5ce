//! Groups waiting intents into log entries and proposes them, retrying until they are committed. There is no batching
//! timer: a batch contains whatever was queued while the previous one was in flight.
//!
//! Every node batches the intents of its own callers. A follower forwards its batches to the leader, which combines
//! them with its own intents and adds a stamp. If cluster time is far behind the clocks, the next stamp makes a step.
//! `TimeStatus` says whether such a step is due, needs an administrator, or is unknown because the clocks were not
//! polled yet.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use openraft::errors::{ClientWriteError, RaftError};
use quartermaster_core::domain::stored::batch::encode_batch;
use quartermaster_core::domain::time::Calendar;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::time::{Instant, timeout};

use super::gather::wait_to_fill;
use super::window::Window;
use crate::cluster::calendar::next_calendar;
use crate::cluster::clock::TimeStatus;
use crate::cluster::outages::OUTAGE;
use crate::cluster::{clock_sync, election};
use crate::node::shared::Shared;
use crate::peers::messages::{PeerCall, PeerReply};
use crate::types::Batch;
use crate::{Unavailable, host, ignore};

/// Maximum number of intents in one log entry. Large enough that many writes share a disk sync, and small enough that
/// applying the entry takes well under 20 ms.
pub(crate) const MAX_BATCH_INTENTS: usize = 2_048;
/// Maximum size of a log entry (about 2,500 small reports). A single large intent may exceed it.
pub(crate) const MAX_BATCH_BYTES: usize = 256 << 10;
/// Maximum size of one intent. This covers the largest usage request or any realistic license.
pub(crate) const MAX_INTENT_BYTES: usize = 8 << 20;
/// Timeout for one proposal attempt. A leader change ends the attempt earlier, so this only matters if the leader
/// hangs.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);
/// Delay before a failed attempt is retried. The retry happens immediately if the leader changes.
const RETRY_DELAY: Duration = Duration::from_millis(50);
/// Maximum number of batches forwarded by other nodes that may be queued here.
const MAX_FORWARDED: usize = 256;

/// The result of an attempt to propose a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Attempt {
    /// The batch is committed.
    Committed,
    /// This attempt definitely did not append the batch to any log.
    NotProposed,
    /// The outcome is unknown: the batch may still be committed.
    Unclear,
}

/// An item in the proposal queue.
enum Item {
    /// An intent that was submitted on this node, identified by its number.
    Own(u64),
    /// A batch that a follower forwarded to this node.
    Forwarded(Vec<Bytes>, Forwarder),
    /// An empty batch, whose stamp advances cluster time.
    Tick,
}

/// The reply channel of a forwarded batch.
struct Forwarder {
    sender: oneshot::Sender<Attempt>,
    /// The batch holds the permit rather than the RPC, because the RPC may be cancelled while the batch is still
    /// queued.
    _permit: OwnedSemaphorePermit,
}

impl Forwarder {
    fn reply(self, attempt: Attempt) {
        ignore(self.sender.send(attempt));
    }
}

/// The queue of items to propose. The number of this node's own intents is bounded by the number of waiting callers
/// ([`super::pending::MAX_WAITING`]).
pub(crate) struct Proposals {
    items: mpsc::UnboundedSender<Item>,
    forwarded: Arc<Semaphore>,
}

/// The receiving end of the queue, for [`run`].
pub(crate) struct Queue(mpsc::UnboundedReceiver<Item>);

/// Creates both ends of the queue.
#[must_use]
#[expect(clippy::disallowed_methods, reason = "bounded by how many callers may wait on a node")]
pub(crate) fn queue() -> (Proposals, Queue) {
    let (items, queue) = mpsc::unbounded_channel();
    (Proposals { items, forwarded: Arc::new(Semaphore::new(MAX_FORWARDED)) }, Queue(queue))
}

impl Proposals {
    /// Queues the pending intent with the given number.
    pub(crate) fn propose(&self, number: u64) {
        // The receiver is only dropped when the node stops; all callers get an error then.
        ignore(self.items.send(Item::Own(number)));
    }

    /// Queues an empty batch to advance cluster time. Has no effect unless this node is the leader.
    pub(crate) fn tick(&self) {
        ignore(self.items.send(Item::Tick));
    }

    /// Proposes a batch that another node forwarded. Returns `None` if the queue is full.
    pub(crate) async fn forwarded(&self, intents: Vec<Bytes>) -> Option<Attempt> {
        let permit = Arc::clone(&self.forwarded).try_acquire_owned().ok()?;
        if intents.is_empty() {
            // A follower sends an empty batch to check whether the queue has room.
            return Some(Attempt::NotProposed);
        }

        let (sender, result) = oneshot::channel();
        if self.items.send(Item::Forwarded(intents, Forwarder { sender, _permit: permit })).is_err() {
            return Some(Attempt::NotProposed);
        }
        Some(result.await.unwrap_or(Attempt::Unclear))
    }

    /// Takes all permits for forwarded batches, and holds them until the returned value is dropped.
    #[cfg(test)]
    pub(crate) fn take_all_places(&self) -> Vec<OwnedSemaphorePermit> {
        // A follower that checks for room in the queue (by sending an empty batch) may briefly hold a permit.
        std::iter::repeat_with(|| Arc::clone(&self.forwarded).try_acquire_owned().ok())
            .flatten()
            .take(MAX_FORWARDED)
            .collect()
    }

    /// Returns the number of forwarded batches that are queued or in flight.
    #[cfg(test)]
    pub(crate) fn forwarded_count(&self) -> usize {
        MAX_FORWARDED - self.forwarded.available_permits()
    }
}

/// The content of the next log entry.
#[derive(Default)]
struct PendingBatch {
    /// The numbers of the intents that were submitted on this node.
    numbers: Vec<u64>,
    intents: Vec<Bytes>,
    bytes: usize,
    tick: bool,
    forwarded: Vec<Forwarder>,
}

impl PendingBatch {
    /// Adds an item to the batch, or gives the item back if it does not fit. `None` means that the item was consumed:
    /// added, rejected, or skipped.
    fn add(&mut self, item: Item, shared: &Shared, time: TimeStatus) -> Option<Item> {
        // Until an administrator has approved a step of cluster time, commands that depend on the time are rejected.
        let is_rejected = |intent: &Bytes| time == TimeStatus::MustBeSet && clock_sync::needs_correct_time(intent);
        match item {
            Item::Own(number) => {
                // Skip the intent if its caller is no longer waiting.
                let intent = shared.waiters.start_attempt(number)?;
                if is_rejected(&intent) {
                    shared.waiters.reject(number, Unavailable::TimeNotSet);
                    return None;
                }

                self.bytes += intent.len();
                self.numbers.push(number);
                self.intents.push(intent);
            }
            Item::Forwarded(mut intents, forwarder) => {
                let bytes: usize = intents.iter().map(Bytes::len).sum();
                let has_room =
                    self.bytes + bytes <= MAX_BATCH_BYTES && self.intents.len() + intents.len() <= MAX_BATCH_INTENTS;
                // An empty batch accepts any size, or an oversized item would never be proposed.
                if !has_room && !self.intents.is_empty() {
                    return Some(Item::Forwarded(intents, forwarder));
                }

                // A follower may not know yet that cluster time must be set. Drop only the intents that depend on it, so
                // that a login in the same batch still succeeds.
                let count = intents.len();
                intents.retain(|intent| !is_rejected(intent));
                match intents.len() {
                    0 => forwarder.reply(Attempt::NotProposed),
                    // The reply covers the whole batch, and only a part of it may be committed.
                    accepted if accepted < count => forwarder.reply(Attempt::Unclear),
                    _all => self.forwarded.push(forwarder),
                }

                self.bytes += bytes;
                self.intents.extend(intents);
            }
            Item::Tick => self.tick = true,
        }
        None
    }

    fn is_full(&self) -> bool {
        self.intents.len() >= MAX_BATCH_INTENTS || self.bytes >= MAX_BATCH_BYTES
    }

    fn is_empty(&self) -> bool {
        self.intents.is_empty() && !self.tick
    }
}

/// Batches and proposes queued items until the node stops.
pub(crate) async fn run(shared: Arc<Shared>, Queue(mut queue): Queue) {
    let mut window = Window::default();
    // An item that did not fit into the last batch, and begins the next one.
    let mut left_over = None;
    // A step of cluster time or the end of an outage must be recorded by exactly one batch, so batches must not overlap
    // while either is pending.
    let may_overlap = || clock_sync::status(&shared) == TimeStatus::InSync && shared.outages.unrecorded().is_none();

    loop {
        let first = match left_over.take() {
            Some(item) => Some(item),
            None => window.meanwhile(queue.recv()).await,
        };
        let Some(first) = first else { return };

        // The batches in flight are futures of this task, so every wait goes through `window`, which polls them.
        window.wait_for_room(may_overlap).await;
        window.meanwhile(wait_to_fill(&queue)).await;

        let mut pending = PendingBatch::default();
        let time = clock_sync::status(&shared);
        left_over = pending.add(first, &shared, time);
        while left_over.is_none()
            && !pending.is_full()
            && let Ok(item) = queue.try_recv()
        {
            left_over = pending.add(item, &shared, time);
        }

        if !pending.is_empty() {
            window.push(pending.bytes, propose(&shared, pending, time));
        }
    }
}

/// Makes one attempt to propose a batch. Returns true if the batch is known to be committed; otherwise requeues its
/// intents.
async fn propose(shared: &Shared, pending: PendingBatch, time: TimeStatus) -> bool {
    let PendingBatch { numbers, intents, forwarded, tick, .. } = pending;
    let mut leadership = shared.leadership.subscribe();
    let leader = leadership.borrow_and_update().leader;
    let count = intents.len();

    let attempt = match leader {
        Some(_) if time == TimeStatus::Unpolled => Attempt::NotProposed,
        // The leader proposes even if cluster time is behind, because this batch's stamp applies the pending time step.
        Some(leader) if leader == shared.node => propose_as_leader(shared, &intents, time).await,
        Some(_) if time == TimeStatus::Behind => Attempt::NotProposed,
        // Ticks and batches from other nodes are never forwarded: their senders retry with the new leader.
        Some(leader) if forwarded.is_empty() && !numbers.is_empty() => {
            let sent = forward_to_leader(shared, leader, intents);
            host::select! {
                attempt = sent => attempt,
                Ok(_) = leadership.wait_for(|lead| lead.leader.is_some_and(|now| now != leader)) => Attempt::Unclear,
            }
        }
        Some(_) | None => Attempt::NotProposed,
    };

    shared.counters.proposed(count, attempt);
    for forwarder in forwarded {
        forwarder.reply(attempt);
    }
    if attempt == Attempt::Committed || numbers.is_empty() {
        if tick && attempt == Attempt::Unclear {
            tracing::debug!("the outcome of a cluster time tick is unknown; will retry if it is still due");
        }
        return attempt == Attempt::Committed;
    }

    if attempt == Attempt::NotProposed {
        shared.waiters.attempt_failed(&numbers);
    }
    let new_leader = leadership.wait_for(|lead| lead.leader.is_some() && lead.leader != leader);
    ignore(timeout(RETRY_DELAY, new_leader).await);

    // Retrying after an unknown outcome is safe, because the ledger recognizes an intent id that it has already
    // applied.
    for number in numbers {
        shared.proposals.propose(number);
    }
    false
}

/// Stamps the batch with cluster time and appends it to the log as one entry. Runs on the leader.
async fn propose_as_leader(shared: &Shared, intents: &[Bytes], time: TimeStatus) -> Attempt {
    let Some(raft) = shared.raft() else { return Attempt::NotProposed };
    let Some(zone_name) = shared.zone() else { return Attempt::NotProposed };
    let Some(zone) = shared.zone_cache.get(&zone_name).await else { return Attempt::NotProposed };
    // Propose only if a majority has responded recently. A new leader may have to wait a moment for that.
    if !election::has_lease(shared, raft) {
        // This is rare, so boxing keeps the future of every other batch small.
        ignore(Box::pin(timeout(RETRY_DELAY, election::wait_for_first_response(shared, raft))).await);
        if !election::has_lease(shared, raft) {
            return Attempt::NotProposed;
        }
    }

    // The time is part of the entry, so that every node decides with the same timestamp, whatever its clock says.
    let Calendar { today, ends, .. } = shared.published.newest().state.calendar;
    let before = shared.clock.now();
    let mut stamp = shared.clock.stamp(&zone_name, &zone, today);

    // Clients cannot renew their seats during an outage, so the stamp tells the ledger to extend their leases.
    let time_step = Duration::from_millis(stamp.at.0.saturating_sub(before.0));
    if time == TimeStatus::MustBeSet || time_step >= OUTAGE {
        shared.outages.note();
    }
    let outage = shared.outages.unrecorded();
    stamp.after_outage = outage.is_some() && shared.published.newest().state.rules.extends_leases_after_outage();

    // If the license day has ended, the stamp carries the calendar of the next one.
    if stamp.at >= ends {
        stamp.calendar = next_calendar(&shared.published.newest().state, &zone, stamp.at).unwrap_or(stamp.calendar);
    }

    let batch = encode_batch(&stamp, intents);
    let started = Instant::now();
    match timeout(ATTEMPT_TIMEOUT, raft.client_write(Batch(batch))).await {
        Ok(Ok(_)) => {
            shared.commits.note(started.elapsed());
            shared.clock.stamp_applied(&stamp);
            if let Some(outage) = outage {
                shared.outages.recorded(outage);
            }
            Attempt::Committed
        }
        Ok(Err(RaftError::APIError(ClientWriteError::ForwardToLeader(_)))) => Attempt::NotProposed,
        Ok(Err(_)) | Err(_) => Attempt::Unclear,
    }
}

/// Forwards the batch to the leader. Runs on a follower.
async fn forward_to_leader(shared: &Shared, leader: u64, intents: Vec<Bytes>) -> Attempt {
    let call = PeerCall::Propose { intents };
    match shared.peers.call(leader, call, Instant::now() + ATTEMPT_TIMEOUT).await {
        Ok(PeerReply::Proposed) => Attempt::Committed,
        Ok(PeerReply::NotLeader { .. } | PeerReply::Busy | PeerReply::Refused(_)) => Attempt::NotProposed,
        Err(failed) if failed.surely_not_sent() => Attempt::NotProposed,
        Ok(_) | Err(_) => Attempt::Unclear,
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn a_cancelled_call_keeps_its_permit_while_its_batch_is_queued() {
        let (proposals, Queue(mut queued)) = queue();
        let call_and_cancel = || proposals.forwarded(vec![Bytes::from_static(b"intent")]).now_or_never();
        for _ in 0..2 {
            assert!((0..MAX_FORWARDED).all(|_| call_and_cancel().is_none()), "there is room, so they wait");
            assert_eq!(call_and_cancel(), Some(None), "the queue is full");
            while queued.try_recv().is_ok() {}
        }
    }
}
