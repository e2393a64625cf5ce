//! Submits one command: assigns it an id, proposes it, and waits until this node has applied it.
//!
//! The command's intent is queued for the batcher, which gets it into the Raft log, and the caller is registered as a
//! *waiter*. Applying the intent produces a journal record, which is sent to that waiter.

use std::time::Duration;

use ::metrics::counter;
use quartermaster_core::domain::account::user::Actor;
use quartermaster_core::domain::command::{Command, IdempotencyKey, Intent, IntentId};
use quartermaster_core::domain::engine::origin::Origin;
use quartermaster_core::domain::engine::record::{Outcome, Record};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

use super::batcher::MAX_INTENT_BYTES;
use super::pending::{ProposalProgress, ProposalResult};
use super::rules_version::check_rules_version;
use crate::apply::journal::MAX_TAIL_BYTES;
use crate::cluster::upgrade;
use crate::node::shared::Shared;
use crate::types::SubmitWhen;
use crate::{Reply, Unavailable, View, metrics};

/// Unregisters a pending proposal on drop, so that a cancelled caller does not leak it.
struct WaiterGuard<'a> {
    shared: &'a Shared,
    id: IntentId,
}

impl WaiterGuard<'_> {
    /// Stops waiting. Returns the intent's progress, or `None` if it has already completed.
    fn give_up(&self) -> Option<ProposalProgress> {
        let progress = self.shared.waiters.give_up(self.id.number)?;
        counter!(metrics::RAFT_PROPOSALS, "result" => "timed_out").increment(1);
        Some(progress)
    }
}

impl Drop for WaiterGuard<'_> {
    fn drop(&mut self) {
        self.give_up();
    }
}

/// A proposed intent whose caller is waiting for its record.
struct Proposal<'a> {
    guard: WaiterGuard<'a>,
    receiver: oneshot::Receiver<Result<ProposalResult, Unavailable>>,
    started: Instant,
    /// The number of log bytes that this node had applied when the intent was proposed.
    applied_bytes: u64,
}

/// Like [`submit`], but for a client's request: requires a serving node and records the request's origin.
///
/// # Errors
/// See [`submit`].
pub(crate) fn submit_request<'a>(
    shared: &'a Shared,
    origin: Option<&Origin>,
    actor: &Actor,
    key: Option<&IdempotencyKey>,
    command: &Command,
    deadline: Instant,
) -> impl Future<Output = Result<Reply, Unavailable>> + use<'a> {
    // Propose outside the future, so that it does not borrow the command.
    let proposed = propose(shared, origin, actor, key, command, SubmitWhen::Serving);
    async move { proposed?.wait(deadline).await }
}

/// Proposes the command immediately and returns a future that resolves once this node has applied it.
///
/// # Errors
/// Fails if this node cannot apply the command. [`Unavailable::surely_not_done`] is false if the command may have
/// been applied anyway.
pub(crate) fn submit<'a>(
    shared: &'a Shared,
    actor: &Actor,
    key: Option<&IdempotencyKey>,
    command: &Command,
    deadline: Instant,
    when: SubmitWhen,
) -> impl Future<Output = Result<Reply, Unavailable>> + use<'a> {
    let proposed = propose(shared, None, actor, key, command, when);
    async move { proposed?.wait(deadline).await }
}

fn propose<'a>(
    shared: &'a Shared,
    origin: Option<&Origin>,
    actor: &Actor,
    key: Option<&IdempotencyKey>,
    command: &Command,
    when: SubmitWhen,
) -> Result<Proposal<'a>, Unavailable> {
    let rules = shared.published.newest().state.rules;
    if when == SubmitWhen::Serving {
        upgrade::check_served(shared, rules)?;
    }
    check_phase(shared, when)?;
    check_rules_version(rules, command)?;
    if when == SubmitWhen::Serving {
        shared.check_quorum()?;
    }

    // The intent is encoded once. Retries and the log entry reuse these bytes.
    let id = shared.waiters.next_id();
    let intent = Intent::encode_parts(rules, id, actor, key, command, origin);
    if intent.len() > MAX_INTENT_BYTES {
        return Err(Unavailable::TooLarge { bytes: intent.len(), most: MAX_INTENT_BYTES });
    }

    // Reject the write if too many applied records are still waiting in memory to be written to disk. A client's write
    // is also rejected while the node is busy, which means that it has a leader but gets nothing committed.
    if shared.storage.journal.tail_bytes() > MAX_TAIL_BYTES || (when == SubmitWhen::Serving && shared.busy.get()) {
        return Err(Unavailable::Busy);
    }

    let started = Instant::now();
    let applied_bytes = shared.counters.log_bytes();
    // Register the waiter before queueing the intent: the batcher skips numbers that have no waiter.
    let receiver = shared.waiters.register(id, intent).ok_or(Unavailable::Busy)?;
    let guard = WaiterGuard { shared, id };
    shared.proposals.propose(id.number);
    Ok(Proposal { guard, receiver, started, applied_bytes })
}

impl Proposal<'_> {
    async fn wait(self, deadline: Instant) -> Result<Reply, Unavailable> {
        let Proposal { guard, mut receiver, started, applied_bytes } = self;
        let shared = guard.shared;

        let result = match timeout_at(deadline, &mut receiver).await {
            Ok(Ok(result)) => result,
            // All waiters are dropped when the node stops.
            Ok(Err(_)) => return Err(Unavailable::Unknown),
            Err(_) => match guard.give_up() {
                Some(ProposalProgress::NotProposed) if shared.busy.get() => return Err(Unavailable::Busy),
                Some(progress) => {
                    let others_done = shared.counters.log_bytes() > applied_bytes;
                    return Err(timeout_error(progress, others_done));
                }
                // The waiter was removed just as the deadline passed, so its result may have arrived after all.
                None => receiver.try_recv().map_err(|_gone| Unavailable::Unknown)?,
            },
        };

        drop(guard);
        shared.counters.waited.record(started.elapsed());
        let (seq, intent) = match result? {
            // The command was applied before, so its outcome is in an earlier record.
            ProposalResult { record: Record { outcome: Outcome::Repeated { seq }, .. }, intent, .. } => (seq, intent),
            ProposalResult { record: Record { seq, at, outcome, .. }, intent, published } => {
                let view = View::new(&published, Duration::ZERO);
                return Ok(Reply { seq, at, outcome, repeated: false, view, intent });
            }
        };

        // Repeats are rare, so boxing keeps the future of every other write small.
        let original = Box::pin(original_record(shared, seq, deadline)).await?;
        let view = View::new(&shared.published.newest(), Duration::ZERO);
        Ok(Reply { seq: original.seq, at: original.at, outcome: original.outcome, repeated: true, view, intent })
    }
}

/// Returns the error for an expired deadline. `others_done` is true if this node applied other entries in the meantime.
fn timeout_error(progress: ProposalProgress, others_done: bool) -> Unavailable {
    match progress {
        // Other entries were applied, so there is a leader and the queue was simply too long.
        ProposalProgress::Queued if others_done => Unavailable::Busy,
        ProposalProgress::Queued | ProposalProgress::NotProposed => Unavailable::NoLeader,
        ProposalProgress::MaybeProposed => Unavailable::Unknown,
    }
}

fn check_phase(shared: &Shared, when: SubmitWhen) -> Result<(), Unavailable> {
    let phase = shared.phase.borrow();
    if phase.serves() || (when == SubmitWhen::CatchingUpOrServing && phase.runs()) {
        return Ok(());
    }
    Err(Unavailable::NotServing(phase.clone()))
}

/// Returns the record of an earlier application of the same command.
async fn original_record(shared: &Shared, seq: u64, deadline: Instant) -> Result<Record, Unavailable> {
    let stored =
        timeout_at(deadline, shared.storage.journal.fetch(seq)).await.map_err(|_elapsed| Unavailable::Unknown)?;
    let stored = stored.map_err(|error| Unavailable::ResultLost(error.to_string()))?;
    let original = stored.and_then(|stored| Record::decode(&stored.bytes).ok());
    original.ok_or_else(|| {
        Unavailable::ResultLost(format!("record {seq}, the original result of this request, is no longer stored"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_queued_request_fails_as_busy_only_if_others_were_applied() {
        assert_eq!(timeout_error(ProposalProgress::Queued, true), Unavailable::Busy);
        assert_eq!(timeout_error(ProposalProgress::Queued, false), Unavailable::NoLeader);
        for others_done in [false, true] {
            assert_eq!(timeout_error(ProposalProgress::NotProposed, others_done), Unavailable::NoLeader);
            assert_eq!(timeout_error(ProposalProgress::MaybeProposed, others_done), Unavailable::Unknown);
        }
    }
}
