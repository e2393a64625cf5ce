//! Synchronizes cluster time with the voters' wall clocks before requests depend on it. Every node polls the clocks
//! itself, because its leader may run an earlier release that serves requests before it corrects cluster time.
//!
//! If cluster time is far behind a majority's clocks, as after a long shutdown, requests wait for a step. Only a new
//! stamp can make one, so a leader proposes a tick, and a follower asks the leader to write a record.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use quartermaster_core::domain::command::{Command, Intent};
use tokio::time::{Instant, sleep, timeout};

use super::clock::{self, Clocks, FREE_STEP_MS, Reading, TimeStatus};
use super::members::system;
use super::time::{majority, must_be_set};
use crate::host::FuturesUnordered;
use crate::ignore;
use crate::node::shared::Shared;
use crate::node::stats;
use crate::peers::messages::{PeerCall, PeerReply};

/// Interval between polls of the clocks, and the minimum interval between a follower's requests for a stamp.
const INTERVAL: Duration = Duration::from_secs(1);
/// Interval between polls while requests are waiting.
const RETRY: Duration = Duration::from_millis(20);
/// Timeout for a peer's response.
const TIMEOUT: Duration = Duration::from_secs(2);
/// Time that a node with a known leader waits for outstanding responses that could still complete a majority.
const MAJORITY_TIMEOUT: Duration = Duration::from_secs(5);
/// Interval between repeated warnings that cluster time is wrong.
const WARN_AGAIN: Duration = Duration::from_secs(3_600);

/// Returns the status of cluster time. If a request would have to wait, this also triggers an immediate sync.
pub(crate) fn status(shared: &Shared) -> TimeStatus {
    let status = shared.clock.status(shared.leads());
    if matches!(status, TimeStatus::Unpolled | TimeStatus::Behind) {
        shared.clock.awaited.notify_one();
    }
    status
}

/// Returns true if cluster time is reliable enough to serve linearizable reads.
pub(crate) fn allows_reads(shared: &Shared) -> bool {
    matches!(status(shared), TimeStatus::InSync | TimeStatus::MustBeSet)
}

/// Returns true if the encoded intent must be rejected until cluster time is set, because it would be counted toward
/// the wrong day.
pub(crate) fn needs_correct_time(intent: &[u8]) -> bool {
    // The cluster's own commands are exempt, because a new cluster grants itself its built-in licenses before anybody
    // can set its time.
    Intent::decode(intent).is_ok_and(|intent| intent.command.spec().needs_correct_time && intent.actor != system())
}

/// Polls the peers' clocks and steps cluster time when needed.
pub(crate) async fn run(shared: Arc<Shared>) {
    let started = Instant::now();
    let mut waiting_since = started;
    let mut last_stamp_request = None;
    let mut last_warning = None;
    loop {
        let reading = Reading::now();
        let (clocks, is_final) = poll_clocks(&shared, reading).await;
        let previous = shared.clock.clocks();
        // `MAJORITY_TIMEOUT` runs only while this node has a quorum but no earlier result, so restart it otherwise.
        if previous.is_some() || stats::quorum_lost(&shared).is_some() {
            waiting_since = Instant::now();
        }

        if is_final || accepts_incomplete_poll(previous, waiting_since) {
            shared.clock.note(clocks, reading);
        }

        // A follower that is still applying old records would not see a new stamp, and each request for one makes every
        // node compute a digest of its whole state.
        let has_caught_up = shared.published.was_fresh_after(last_stamp_request.unwrap_or(started));
        let leader = shared.leadership.borrow().leader;
        match (shared.clock.status(shared.leads()), leader) {
            (TimeStatus::Behind, Some(leader)) if leader == shared.node => shared.proposals.tick(),
            (TimeStatus::Behind, Some(leader)) if has_caught_up && is_due(&mut last_stamp_request, INTERVAL) => {
                shared.clock.abandon_step(&shared.published.newest().state);
                ask_for_stamp(&shared, leader).await;
            }
            _ => {}
        }

        // `is_due` restarts the interval, so it must be the last condition.
        if let Some(problem) = problem(&shared)
            && shared.leads()
            && is_due(&mut last_warning, WARN_AGAIN)
        {
            tracing::warn!(cluster = %shared.clock.now(), clock = %clock::wall(), "{problem}");
        }

        sleep(RETRY).await;
        ignore(timeout(INTERVAL, shared.clock.awaited.notified()).await);
    }
}

/// Returns true if a poll that lacks some responses may replace the `previous` result.
fn accepts_incomplete_poll(previous: Option<Clocks>, waiting_since: Instant) -> bool {
    let has_timed_out = waiting_since.elapsed() > MAJORITY_TIMEOUT;
    match previous {
        // Keep an earlier agreement while the nodes that agreed are unreachable.
        Some(Clocks::Agree(_)) => false,
        Some(Clocks::NoEarlier | Clocks::Disagree) => true,
        None => has_timed_out,
    }
}

/// Returns true at most once per `interval`.
fn is_due(last: &mut Option<Instant>, interval: Duration) -> bool {
    let is_due = last.is_none_or(|last| last.elapsed() >= interval);
    if is_due {
        *last = Some(Instant::now());
    }
    is_due
}

/// Polls the voters' clocks until a majority agrees. The returned flag is true if further responses cannot change the
/// result.
async fn poll_clocks(shared: &Shared, reading: Reading) -> (Clocks, bool) {
    let voters: Vec<u64> = shared.published.newest().membership.voter_ids().collect();
    let mut responses: FuturesUnordered<_> = voters.iter().map(|&node| clock_ahead_ms(shared, node, reading)).collect();

    let mut clocks = vec![None; voters.len()];
    while let Some(clock) = responses.next().await {
        // Fill the list from the back. The order of the clocks does not matter.
        clocks[responses.len()] = clock;
        if let Some(ahead) = majority(&clocks) {
            return (Clocks::Agree(ahead), true);
        }
    }

    let no_earlier = clocks.iter().flatten().filter(|ahead| **ahead >= -FREE_STEP_MS.cast_signed()).count();
    let result = if no_earlier * 2 > clocks.len() { Clocks::NoEarlier } else { Clocks::Disagree };
    let have_all_responded = !clocks.is_empty() && !clocks.contains(&None);
    (result, have_all_responded)
}

/// Returns how far a node's wall clock is ahead of this node's `reading`. The result is stored with that reading, so it
/// must not include a jump of this node's clock in the meantime.
async fn clock_ahead_ms(shared: &Shared, node: u64, reading: Reading) -> Option<i64> {
    if node == shared.node {
        return Some(0);
    }

    let deadline = Instant::now() + TIMEOUT;
    let Ok(PeerReply::Status(status)) = shared.peers.call(node, PeerCall::Status, deadline).await else { return None };
    // A process that was suspended may find an outdated response when it resumes.
    (Instant::now() <= deadline).then(|| status.wall_ms.saturating_sub_unsigned(reading.extrapolated().0))
}

/// Makes the leader write a record, which reveals its time. An idle cluster would otherwise write none for an hour.
async fn ask_for_stamp(shared: &Shared, leader: u64) {
    let rules = shared.published.newest().state.rules;
    // `Command::Mark` serves as a harmless write: it only makes the nodes compute a digest of their state.
    let mark = Intent::encode_parts(rules, shared.waiters.next_id(), &system(), None, &Command::Mark, None);
    ignore(shared.peers.call(leader, PeerCall::Propose { intents: vec![mark] }, Instant::now() + TIMEOUT).await);
}

/// Returns a warning for the operator if the clocks need attention.
fn problem(shared: &Shared) -> Option<&'static str> {
    let Clocks::Agree(ahead) = shared.clock.clocks()? else {
        return Some(
            "the nodes' clocks disagree and no majority has the same time, so cluster time may be wrong: \
            correct the clocks",
        );
    };

    if must_be_set(shared.clock.behind_ms().saturating_add(ahead), shared.published.newest().state.rules) {
        return Some(
            "cluster time is far from the nodes' clocks: correct the clocks, or run `quartermaster cluster time \
             --accept`",
        );
    }
    (ahead.unsigned_abs() > FREE_STEP_MS).then_some("this node's clock is far from that of most nodes: correct it")
}
