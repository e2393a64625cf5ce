//! Compares this node's history with that of every peer, and stops the node if a majority agrees on another one.
//!
//! Histories can diverge after a disk is rolled back, and two nodes alone cannot tell which is right. For each peer
//! that differs (an *opponent*), this node therefore asks all peers whether their history includes the opponent's
//! position. If a majority of the voters is on the opponent's side, this node is *outvoted*.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, sleep};

use super::local;
use crate::cluster::rescue_notice;
use crate::node::shared::Shared;
use crate::peers::history::Summary;
use crate::peers::messages::{PeerCall, PeerReply};

/// Pause between two rounds of comparisons.
const INTERVAL: Duration = Duration::from_secs(1);
/// Time to wait for a peer. A running peer responds within four round trips, even over a new connection. This
/// also limits how long a starting node waits for a standby that may have been rescued.
const TIMEOUT: Duration = Duration::from_millis(1_500);

/// Compares histories until the task is aborted or this node is outvoted.
pub(crate) async fn run(shared: Arc<Shared>) {
    loop {
        sleep(INTERVAL).await;
        // This comes first, because it may wait for voters, and the summaries must be fresh.
        rescue_notice::check(&shared).await;

        let summaries = compare_with_peers(&shared).await;
        let Some(majority) = opposing_majority(&shared, &summaries).await else { continue };

        // Tell all of them, so that their `status` shows the conflict instead of a node that is merely down.
        shared.peers.history().mark_outvoted(majority.iter().map(|node| (*node, summaries[node].run)).collect());
        compare_with_peers(&shared).await;

        return super::stop_for_majority(&shared, &majority);
    }
}

/// Exchanges summaries with all peers, and returns those that arrived.
pub(crate) async fn compare_with_peers(shared: &Arc<Shared>) -> BTreeMap<u64, Summary> {
    let membership = Arc::clone(&shared.published.newest().membership);
    let peers = membership.nodes().map(|(&node, _)| node).filter(|&node| node != shared.node);
    let comparisons = peers.map(|node| async move { Some((node, compare(shared, node).await?)) });
    join_all(comparisons).await.into_iter().flatten().collect()
}

/// Exchanges summaries with one peer, and returns the peer's summary if it sent one.
async fn compare(shared: &Arc<Shared>, node: u64) -> Option<Summary> {
    let check = shared.peers.history();
    let own = check.summary(node, None).await?;
    let deadline = Instant::now() + TIMEOUT;

    let reply = shared.peers.call(node, PeerCall::Compare(Box::new(own)), deadline).await;
    let Ok(PeerReply::Compared(theirs)) = reply else { return None };
    check.finish_comparison(node, &theirs).await;
    Some(*theirs)
}

/// Returns a majority of the voters that share a history which conflicts with this node's, if there is one.
async fn opposing_majority(shared: &Shared, summaries: &BTreeMap<u64, Summary>) -> Option<BTreeSet<u64>> {
    let check = shared.peers.history();
    let membership = Arc::clone(&shared.published.newest().membership);
    let own = local::applied(shared);

    for (&node, opponent) in summaries {
        if !check.has_diverged(node) {
            continue;
        }

        // Nodes that all differ from this one need not agree with each other, so ask them.
        let requests = summaries.iter().map(|(&node, summary)| async move {
            let call = PeerCall::Includes(Box::new(opponent.applied));
            let reply = shared.peers.call(node, call, Instant::now() + TIMEOUT).await;

            // The opponent's position may precede the point of divergence, so including it is not enough. The peer must
            // also differ from this node, or follow the opponent or its leader.
            let is_opposed = reply == Ok(PeerReply::Includes(true))
                && (check.has_diverged(node)
                    || summary.sides_with(opponent, &own)
                    || summary.has_followed(opponent, &own));
            is_opposed.then_some(node)
        });
        let opponents: BTreeSet<u64> = join_all(requests).await.into_iter().flatten().collect();

        let is_majority = |voters: &BTreeSet<u64>| voters.intersection(&opponents).count() * 2 > voters.len();
        if membership.membership().get_joint_config().iter().all(is_majority) {
            return Some(opponents);
        }
    }
    None
}
