//! Problems that can occur even when a node has a working disk and a leader: stalled writes, failing DNS lookups, and a
//! disk that is too small.

pub(crate) mod addresses;
pub(crate) mod busy;
pub(crate) mod overload;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, sleep};

use crate::node::shared::Shared;
use crate::peers::CallFailed;
use crate::peers::messages::{PeerCall, PeerReply};
use crate::types::{NodeDetails, Obstacles};

/// Interval at which peers are asked for their obstacles; also the timeout of such a request.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

impl Obstacles {
    /// Returns the obstacles of this node, or those that a peer has recently reported.
    pub(crate) fn of(shared: &Shared, node: u64) -> Obstacles {
        if node == shared.node {
            let room = shared.maintenance.findings().room;
            return Obstacles {
                is_busy: shared.busy.get(),
                lookups: addresses::problems(shared),
                room,
                lacks_backup_folder: !shared.has_backup_folder,
                details: NodeDetails::own(shared),
            };
        }
        shared.peer_obstacles.lock().get(&node).cloned().unwrap_or_default()
    }
}

impl NodeDetails {
    /// Returns the details of this node.
    pub(crate) fn own(shared: &Shared) -> NodeDetails {
        NodeDetails {
            is_overloaded: shared.overload.is_current(),
            machine: shared.machine.clone(),
            certificates: shared.certificates(),
        }
    }
}

/// The obstacles that each reachable peer last reported.
#[derive(Default)]
pub(crate) struct PeerObstacles(Mutex<BTreeMap<u64, Obstacles>>);

impl PeerObstacles {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Obstacles>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Monitors this node and polls its peers until the task is aborted.
pub(crate) async fn run(shared: Arc<Shared>) {
    tokio::join!(busy::watch(&shared), addresses::watch(&shared), poll_peers(&shared));
}

async fn poll_peers(shared: &Shared) {
    loop {
        sleep(POLL_INTERVAL).await;
        let live = shared.peer_statuses.live();
        shared.peer_obstacles.lock().retain(|node, _| live.contains(node));
        join_all(live.into_iter().map(|node| poll_peer(shared, node))).await;
    }
}

async fn poll_peer(shared: &Shared, node: u64) {
    let call = |call| shared.peers.call(node, call, Instant::now() + POLL_INTERVAL);
    let (obstacles, details) = tokio::join!(call(PeerCall::Obstacles), call(PeerCall::Details));

    if let Some(obstacles) = combine(obstacles, details) {
        shared.peer_obstacles.lock().insert(node, obstacles);
    }
}

/// Combines a peer's two replies. Returns `None` if one is missing, so that a late reply does not clear a warning.
fn combine(obstacles: Result<PeerReply, CallFailed>, details: Result<PeerReply, CallFailed>) -> Option<Obstacles> {
    let Ok(PeerReply::Obstacles(obstacles)) = obstacles else { return None };

    match details {
        Ok(PeerReply::Details(details)) => Some(Obstacles { details, ..obstacles }),
        // The call is never sent to a peer whose build does not support it.
        Err(CallFailed::Unreachable { .. }) => Some(obstacles),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn combine_with_busy(details: Result<PeerReply, CallFailed>) -> Option<(bool, bool)> {
        let busy = PeerReply::Obstacles(Obstacles { is_busy: true, ..Obstacles::default() });
        combine(Ok(busy), details).map(|obstacles| (obstacles.is_busy, obstacles.details.is_overloaded))
    }

    #[test]
    fn details_are_optional_only_if_the_call_was_not_sent() {
        let overloaded = PeerReply::Details(NodeDetails { is_overloaded: true, ..NodeDetails::default() });
        assert_eq!(combine_with_busy(Ok(overloaded)), Some((true, true)));

        let not_sent = CallFailed::Unreachable { node: 2, reason: String::new() };
        assert_eq!(combine_with_busy(Err(not_sent)), Some((true, false)));

        assert_eq!(combine_with_busy(Err(CallFailed::Deadline { node: 2 })), None);
        assert_eq!(combine_with_busy(Err(CallFailed::Lost { node: 2, reason: String::new() })), None);
    }
}
