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
use crate::peers::messages::{PeerCall, PeerReply};
use crate::types::Obstacles;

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
                is_overloaded: shared.overload.is_current(),
                machine: shared.machine.clone(),
                certificates: shared.certificates(),
            };
        }
        shared.peer_obstacles.lock().get(&node).cloned().unwrap_or_default()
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
    let ask = |node: u64| async move {
        let call = |call| shared.peers.call(node, call, Instant::now() + POLL_INTERVAL);
        let (obstacles, overload, machine, certificates) = tokio::join!(
            call(PeerCall::Obstacles),
            call(PeerCall::IsOverloaded),
            call(PeerCall::Machine),
            call(PeerCall::Certificates)
        );
        let Ok(PeerReply::Obstacles(mut obstacles)) = obstacles else { return };

        // Older peers support only the first call.
        obstacles.is_overloaded = matches!(overload, Ok(PeerReply::IsOverloaded(true)));
        if let Ok(PeerReply::Machine(machine)) = machine {
            obstacles.machine = machine;
        }
        if let Ok(PeerReply::Certificates(certificates)) = certificates {
            obstacles.certificates = certificates;
        }

        shared.peer_obstacles.lock().insert(node, obstacles);
    };
    loop {
        sleep(POLL_INTERVAL).await;
        let live = shared.peer_statuses.live();
        shared.peer_obstacles.lock().retain(|node, _| live.contains(node));
        join_all(live.into_iter().map(ask)).await;
    }
}
