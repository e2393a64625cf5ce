//! A leader whose disk hangs, or whose files are damaged, hands over to a voter that is better off. The others would go
//! on following it, but it could not give them a snapshot, and one more failure would stop all writes.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::commits;
use crate::ignore;
use crate::node::shared::{Raft, Shared};
use crate::types::NodeHealth;

/// How often the leader looks at its health.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The pause after a hand-over. It doubles each time, so that sick nodes do not pass leadership around.
const FIRST_PAUSE: Duration = Duration::from_secs(5);
/// The longest pause. After so long without a hand-over, the next pause is the first one again.
const LONGEST_PAUSE: Duration = Duration::from_secs(300);

/// Runs until the task is aborted.
pub(crate) async fn run(shared: Arc<Shared>, raft: Raft) {
    let (mut pause, mut quiet) = (FIRST_PAUSE, Duration::ZERO);
    loop {
        sleep(POLL_INTERVAL).await;
        quiet += POLL_INTERVAL;
        let Some((successor, reason)) = successor(&shared, &raft).await else { continue };
        tracing::warn!(successor, "{reason}: another node takes over");
        ignore(timeout(FIRST_PAUSE, raft.trigger().transfer_leader(successor)).await);
        pause = if std::mem::take(&mut quiet) >= LONGEST_PAUSE { FIRST_PAUSE } else { pause };
        sleep(pause).await;
        pause = (pause * 2).min(LONGEST_PAUSE);
    }
}

/// Why a node should not lead, if so.
fn fault(health: &NodeHealth) -> Option<&'static str> {
    let hangs = health.disk_hangs().map(|_| "this node's disk hangs");
    hangs.or((!health.damaged_files.is_empty()).then_some("this node has damaged files"))
}

/// The voter that should lead instead of this node, and why.
async fn successor(shared: &Shared, raft: &Raft) -> Option<(u64, &'static str)> {
    let reason = shared.leads().then(|| fault(&NodeHealth::own(shared)))??;
    let voters: BTreeSet<u64> = shared.published.newest().membership.voter_ids().collect();
    // What a node does not tell does not count against it.
    let is_fit = |node: u64| {
        let health = shared.peer_statuses.health(node);
        node != shared.node
            && health.is_none_or(|health| fault(&health).is_none() && health.reaches_majority(node, &voters))
    };
    let fit: BTreeSet<u64> = voters.iter().copied().filter(|&node| is_fit(node)).collect();
    if fit.is_empty() {
        return None;
    }
    // An election needs a majority of disks that sync.
    let choose = |synced: &BTreeSet<u64>| {
        let has_majority = voters.intersection(synced).count() * 2 > voters.len();
        fit.intersection(synced).next().copied().filter(|_| has_majority)
    };
    let successor = choose(&commits::probe(raft, |synced| choose(synced).is_some()).await?)?;
    // The disk may have come back meanwhile.
    fault(&NodeHealth::own(shared)).map(|_| (successor, reason))
}
