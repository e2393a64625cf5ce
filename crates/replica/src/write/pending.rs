//! Tracks the callers on this node that are waiting for their intents to be applied, so that the state machine can wake
//! them.
//!
//! It may take several *attempts* to get an intent into the Raft log. These are counted, so that a caller who times out
//! learns whether the write definitely failed or may still be applied.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use quartermaster_core::domain::command::IntentId;
use quartermaster_core::domain::engine::record::Record;
use tokio::sync::oneshot;

use crate::read::published_state::FrozenState;
use crate::{Unavailable, ignore};

/// Maximum number of waiting requests. Further requests are rejected immediately, because the node is overloaded.
pub(crate) const MAX_WAITING: usize = 65_536;
/// Maximum total size of the waiting intents.
pub(crate) const MAX_WAITING_BYTES: usize = 256 << 20;

/// The result of an intent that this node has applied.
#[derive(Debug)]
pub(crate) struct ProposalResult {
    /// The record that the intent produced.
    pub record: Record,
    /// The encoded intent.
    pub intent: Bytes,
    /// The state right after the record, or a later one.
    pub published: Arc<FrozenState>,
}

/// The progress of an intent at the time its caller gave up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ProposalProgress {
    /// The intent was still queued and was never proposed.
    Queued,
    /// The intent was proposed, but definitely not appended to any log.
    NotProposed,
    /// The intent was handed to the log or the leader, and may have been applied.
    MaybeProposed,
}

struct Waiter {
    intent: Bytes,
    /// True if the intent was proposed at least once.
    tried: bool,
    /// Number of attempts that may have appended, or may still append, the intent to the log: those in flight and those
    /// with an unknown outcome.
    open_attempts: u32,
    sender: oneshot::Sender<Result<ProposalResult, Unavailable>>,
}

/// The pending proposals, keyed by intent number.
#[derive(Default)]
struct WaiterTable {
    by_number: HashMap<u64, Waiter>,
    /// Total size of the pending intents.
    bytes: usize,
}

impl WaiterTable {
    fn remove(&mut self, number: u64) -> Option<Waiter> {
        let waiter = self.by_number.remove(&number)?;
        self.bytes -= waiter.intent.len();
        Some(waiter)
    }
}

/// All proposals that this process is waiting for.
pub(crate) struct PendingProposals {
    node: u64,
    run: u64,
    next: AtomicU64,
    waiting: Mutex<WaiterTable>,
}

impl PendingProposals {
    /// Creates an empty set. `run` must differ on every start of the node, so that intent ids are never reused.
    #[must_use]
    pub(crate) fn new(node: u64, run: u64) -> PendingProposals {
        PendingProposals { node, run, next: AtomicU64::new(0), waiting: Mutex::default() }
    }

    /// Allocates an intent id.
    pub(crate) fn next_id(&self) -> IntentId {
        IntentId { node: self.node, run: self.run, number: self.next.fetch_add(1, Ordering::Relaxed) }
    }

    /// Returns the number of pending proposals.
    #[must_use]
    pub(crate) fn count(&self) -> usize {
        self.waiting.lock().by_number.len()
    }

    /// Returns the total size of the pending proposals.
    #[cfg(test)]
    pub(crate) fn bytes(&self) -> usize {
        self.waiting.lock().bytes
    }

    /// Registers an intent and returns the receiver for its result, or `None` if too many are already waiting.
    pub(crate) fn register(
        &self,
        id: IntentId,
        intent: Bytes,
    ) -> Option<oneshot::Receiver<Result<ProposalResult, Unavailable>>> {
        let (sender, receiver) = oneshot::channel();
        let mut waiting = self.waiting.lock();
        if waiting.by_number.len() >= MAX_WAITING || waiting.bytes + intent.len() > MAX_WAITING_BYTES {
            return None;
        }

        waiting.bytes += intent.len();
        waiting.by_number.insert(id.number, Waiter { intent, tried: false, open_attempts: 0, sender });
        Some(receiver)
    }

    /// Starts an attempt and returns the intent to propose, or `None` if its caller is no longer waiting.
    pub(crate) fn start_attempt(&self, number: u64) -> Option<Bytes> {
        let mut waiting = self.waiting.lock();
        let waiter = waiting.by_number.get_mut(&number)?;
        waiter.tried = true;
        waiter.open_attempts += 1;
        Some(waiter.intent.clone())
    }

    /// Records that an attempt definitely did not append these intents to any log.
    pub(crate) fn attempt_failed(&self, numbers: &[u64]) {
        let mut waiting = self.waiting.lock();
        for number in numbers {
            if let Some(waiter) = waiting.by_number.get_mut(number) {
                waiter.open_attempts -= 1;
            }
        }
    }

    /// Rejects an intent that was just taken for an attempt but will not be proposed. If an earlier attempt may still
    /// succeed, the caller gets [`Unavailable::Unknown`] instead of `reason`.
    pub(crate) fn reject(&self, number: u64, reason: Unavailable) {
        if let Some(waiter) = self.waiting.lock().remove(number) {
            // One of the open attempts is the one that is being rejected.
            let error = if waiter.open_attempts > 1 { Unavailable::Unknown } else { reason };
            ignore(waiter.sender.send(Err(error)));
        }
    }

    /// Removes an intent whose caller gave up. Returns the intent's progress, or `None` if it has already completed.
    pub(crate) fn give_up(&self, number: u64) -> Option<ProposalProgress> {
        let waiter = self.waiting.lock().remove(number)?;
        Some(match waiter.open_attempts {
            0 if waiter.tried => ProposalProgress::NotProposed,
            0 => ProposalProgress::Queued,
            _ => ProposalProgress::MaybeProposed,
        })
    }

    /// Returns true if the intent was submitted by this process.
    #[must_use]
    pub(crate) fn is_own(&self, id: &IntentId) -> bool {
        id.node == self.node && id.run == self.run
    }

    /// Sends each record to the caller that is waiting for it.
    pub(crate) fn complete(&self, records: Vec<Record>, published: &Arc<FrozenState>) {
        // Take the lock once for all records, and release it before any caller is woken.
        let waiters: Vec<Option<Waiter>> = {
            let mut waiting = self.waiting.lock();
            records.iter().map(|record| waiting.remove(record.intent.number)).collect()
        };

        for (waiter, record) in waiters.into_iter().zip(records) {
            let Some(Waiter { intent, sender, .. }) = waiter else { continue };
            // The caller may have been cancelled.
            ignore(sender.send(Ok(ProposalResult { record, intent, published: Arc::clone(published) })));
        }
    }

    /// Returns the numbers of all pending intents that may be in the log. They are proposed again after a snapshot is
    /// installed, because the skipped entries may have contained them.
    #[must_use]
    pub(crate) fn proposed_numbers(&self) -> Vec<u64> {
        let mut numbers: Vec<u64> = self
            .waiting
            .lock()
            .by_number
            .iter()
            .filter(|(_, waiter)| waiter.open_attempts > 0)
            .map(|(&number, _)| number)
            .collect();
        numbers.sort_unstable();
        numbers
    }

    /// Drops all pending proposals when the node stops.
    pub(crate) fn clear(&self) {
        *self.waiting.lock() = WaiterTable::default();
    }
}

#[cfg(test)]
mod tests {
    use quartermaster_core::domain::command::CommandKind;
    use quartermaster_core::domain::engine::record::Outcome;
    use quartermaster_core::domain::time::Moment;

    use super::*;

    fn waiting() -> (PendingProposals, IntentId, oneshot::Receiver<Result<ProposalResult, Unavailable>>) {
        let waiters = PendingProposals::new(1, 7);
        let id = waiters.next_id();
        let receiver = waiters.register(id, Bytes::from_static(b"intent")).expect("there is room");
        (waiters, id, receiver)
    }

    #[test]
    fn giving_up_before_any_attempt_reports_queued() {
        let (waiters, id, _receiver) = waiting();
        assert_eq!(waiters.give_up(id.number), Some(ProposalProgress::Queued));
        assert_eq!(waiters.give_up(id.number), None);
    }

    #[test]
    fn giving_up_after_a_failed_attempt_reports_not_proposed() {
        let (waiters, id, _receiver) = waiting();
        assert!(waiters.start_attempt(id.number).is_some());
        waiters.attempt_failed(&[id.number]);
        assert_eq!(waiters.give_up(id.number), Some(ProposalProgress::NotProposed));
    }

    #[test]
    fn a_failed_attempt_does_not_cancel_an_earlier_unknown_one() {
        let (waiters, id, _receiver) = waiting();
        assert!(waiters.start_attempt(id.number).is_some());
        assert!(waiters.start_attempt(id.number).is_some());
        waiters.attempt_failed(&[id.number]);
        assert_eq!(waiters.give_up(id.number), Some(ProposalProgress::MaybeProposed));
    }

    #[test]
    fn a_record_is_delivered_to_its_waiting_caller() {
        let (waiters, id, mut receiver) = waiting();
        let kind = CommandKind::Mark;
        let outcome = Outcome::Done(Vec::new());
        let record = Record {
            seq: 4,
            at: Moment(9),
            actor: crate::cluster::members::system(),
            intent: id,
            key: None,
            kind,
            outcome,
            details: None,
            is_demoted: false,
        };
        assert!(waiters.is_own(&record.intent));
        waiters.complete(vec![record.clone()], &Arc::default());
        assert_eq!(receiver.try_recv().expect("a result").expect("a record").record, record);
        assert_eq!(waiters.count(), 0);
    }
}
