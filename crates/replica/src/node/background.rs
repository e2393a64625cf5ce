//! A node's background tasks, which track the leader, advance cluster time and give up leadership.
//!
//! Cluster time only advances with log entries. When a deadline such as the end of a lease passes in an idle cluster,
//! the leader therefore proposes a tick. The first entry after an outage also extends the seats' leases, which clients
//! could not renew meanwhile.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::deadline::next_deadline;
use tokio::time::{Instant, sleep, timeout};

use super::health::succession::is_reached_by_majority;
use super::shared::{Leadership, Raft, Shared};
use super::{report, stats};
use crate::cluster::clock::TimeStatus;
use crate::cluster::members::system;
use crate::cluster::successor::{self, Reason};
use crate::cluster::{election, rescue_notice};
use crate::ignore;
use crate::types::{Phase, SubmitWhen};
use crate::write::submit;

/// Time to wait for a majority to confirm the leader.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(1);
/// Interval at which a majority is asked to confirm the leader.
const CONFIRM_INTERVAL: Duration = Duration::from_millis(500);
/// Delay after a failed confirmation. It is short, because requests may be rejected until a confirmation succeeds.
const CONFIRM_RETRY_DELAY: Duration = Duration::from_millis(10);
/// Interval at which the leader checks that a majority can connect to it.
const REACH_CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// Interval between checks that openraft is still running. If it has stopped, requests hang until the next check.
const FAILURE_CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// Maximum time between two checks for due work. If a deadline comes sooner, the task wakes up exactly then.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Time to wait for a proposed tick to be applied before proposing another.
const EFFECT_TIMEOUT: Duration = Duration::from_millis(200);
/// Interval at which all nodes compute the digest of their state for comparison.
const DIGEST_INTERVAL: Duration = Duration::from_secs(3_600);
/// Time that a stopping node waits for pending writes, and then for its successor (plus the time of an election).
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(2);

/// Keeps [`Shared::leadership`] up to date.
pub(crate) async fn track_leadership(shared: Arc<Shared>, raft: Raft) {
    let mut metrics = raft.server_metrics();
    loop {
        let leadership = {
            let metrics = metrics.borrow_watched();
            Leadership { leader: metrics.current_leader, term: metrics.vote.leader_id.term }
        };

        let changed = shared.leadership.send_if_modified(|before| std::mem::replace(before, leadership) != leadership);
        if changed && leadership.leader == Some(shared.node) {
            shared.clock.leadership_began();
            tracing::info!(term = leadership.term, "this node is now the leader");
        }

        if metrics.changed().await.is_err() {
            return;
        }
    }
}

/// Periodically asks a majority to confirm this node's leader, and logs when the quorum is lost or restored.
pub(crate) async fn confirm_leader(shared: Arc<Shared>) {
    let mut was_lost = false;
    loop {
        let has_failed = shared.reads.catch_up(Instant::now() + CONFIRM_TIMEOUT).await.is_err();
        let lost = stats::quorum_lost(&shared);
        shared.is_unconfirmed.store(has_failed || lost.is_some(), Ordering::Relaxed);
        let is_confirmed = !has_failed && lost.is_none();
        shared.outages.follows(is_confirmed && !shared.leads());
        if is_confirmed {
            rescue_notice::note_majority(&shared);
        }

        match lost {
            Some(age) if !was_lost && shared.peers.is_removed() => {
                tracing::warn!(?age, "this node was removed from the cluster: stop it, and never start it again");
            }
            Some(age) if !was_lost => tracing::warn!(?age, "quorum lost: this node is not accepting writes"),
            None if was_lost => tracing::warn!("quorum restored: this node is accepting writes again"),
            Some(_) | None => {}
        }
        was_lost = lost.is_some();
        sleep(if has_failed { CONFIRM_RETRY_DELAY } else { CONFIRM_INTERVAL }).await;
    }
}

/// Shuts openraft down when the node fails, so that it neither votes nor acknowledges entries. Conversely, marks the
/// node as failed if openraft stops on its own.
pub(crate) async fn watch_failure(shared: Arc<Shared>, raft: Raft) {
    let mut phase = shared.phase.subscribe();
    let metrics = raft.metrics();
    loop {
        let running = metrics.borrow_watched().running_state.clone();
        let stopping = matches!(*phase.borrow(), Phase::Stopping);
        if !stopping && let Err(fatal) = running {
            shared.fail(&format!("the replica has stopped: {fatal}"));
        }

        if matches!(*phase.borrow(), Phase::Failed(_)) {
            if raft.shutdown().await.is_err() {
                tracing::error!("openraft did not shut down cleanly");
            }
            shared.waiters.clear();
            return;
        }

        // Poll instead of subscribing, because openraft's metrics change several times with every batch.
        if let Ok(Err(_gone)) = timeout(FAILURE_CHECK_INTERVAL, phase.changed()).await {
            return;
        }
    }
}

/// Prepares for shutdown: waits for pending writes, then transfers leadership to a live voter.
pub(crate) async fn hand_over(shared: &Arc<Shared>, raft: &Raft) {
    // openraft has already stopped, so a transfer could only time out.
    if matches!(*shared.phase.borrow(), Phase::Failed(_)) {
        return;
    }

    shared.phase.send_if_modified(|phase| {
        let runs = phase.runs();
        if runs {
            *phase = Phase::Stopping;
        }
        runs
    });

    let answered = async {
        while shared.waiters.count() > 0 {
            sleep(Duration::from_millis(5)).await;
        }
    };
    ignore(timeout(HANDOVER_TIMEOUT, answered).await);

    if let Some(successor) = successor::choose_for_shutdown(shared, raft) {
        // If the transfer takes too long, the other nodes elect a leader.
        let moved = async {
            successor::transfer(shared, raft, successor).await;
            ignore(shared.leadership.subscribe().wait_for(|lead| lead.leader != Some(shared.node)).await);
        };
        ignore(timeout(HANDOVER_TIMEOUT + shared.network_delays().election(), moved).await);
    }
}

/// On the leader, proposes an empty batch whenever a deadline is due or the end of an outage must be recorded.
pub(crate) async fn advance_time(shared: Arc<Shared>) {
    let mut applied = shared.published.applied();
    loop {
        let (due, has_leases_to_extend) = {
            let state = &shared.published.newest().state;
            (next_deadline(state), state.rules.extends_leases_after_outage() && !state.seats.deadlines.is_empty())
        };
        let now = shared.clock.now();

        // If cluster time is so far off that an administrator has to set it, no lease can be renewed until then. No
        // ticks are proposed meanwhile, because each would record another outage and extend the leases again.
        let awaits_admin = has_leases_to_extend && shared.clock.status(shared.leads()) == TimeStatus::MustBeSet;
        let must_record_outage = || has_leases_to_extend && shared.outages.unrecorded().is_some();
        if shared.leads() && !awaits_admin && (due <= now || must_record_outage()) {
            applied.borrow_and_update();
            shared.proposals.tick();
            ignore(timeout(EFFECT_TIMEOUT, applied.changed()).await);
            continue;
        }

        let wait = Duration::from_millis(due.0.saturating_sub(now.0).clamp(1, POLL_INTERVAL.as_millis() as u64));
        sleep(if awaits_admin { POLL_INTERVAL } else { wait }).await;
    }
}

/// On the leader, proposes `Command::Mark` every hour, which makes all nodes compute a digest of their state.
pub(crate) async fn request_state_digests(shared: Arc<Shared>) {
    loop {
        sleep(DIGEST_INTERVAL).await;
        if shared.leads() {
            let deadline = Instant::now() + Duration::from_secs(10);
            let marked = submit::submit(&shared, &system(), None, &Command::Mark, deadline, SubmitWhen::Serving).await;
            if let Err(error) = marked {
                tracing::info!(%error, "cannot request the hourly state digest");
            }
        }
    }
}

/// Transfers leadership if this node can connect to a majority but a majority cannot connect to it. Its heartbeats
/// still arrive, so no election would start, yet it would never receive forwarded requests. If no other voter can win
/// an election, this node stays the leader and serves its own clients.
pub(crate) async fn give_up_unreachable_leadership(shared: Arc<Shared>, raft: Raft) {
    let is_unreachable = || shared.leads() && election::has_lease(&shared, &raft) && !is_reached_by_majority(&shared);
    let mut unreachable_since = Instant::now();
    loop {
        sleep(REACH_CHECK_INTERVAL).await;
        if !is_unreachable() {
            unreachable_since = Instant::now();
        }
        // After a partition, the others need time to connect again.
        if unreachable_since.elapsed() < report::POLL_INTERVAL + shared.network_delays().election() {
            continue;
        }

        unreachable_since = Instant::now();
        if let Some(successor) = successor::find(&shared, &raft, Reason::Unreachable).await
            && is_unreachable()
        {
            let address = announced_address(&shared);
            tracing::warn!(%address, successor, "other nodes cannot connect to this node's peer address; transferring leadership");
            successor::transfer(&shared, &raft, successor).await;
        }
    }
}

/// Returns the address at which the other nodes expect this one.
fn announced_address(shared: &Shared) -> String {
    shared.published.newest().membership.get_node(&shared.node).unwrap_or(&shared.member).peer.clone()
}
