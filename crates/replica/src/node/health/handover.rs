//! Transfers leadership to a healthier voter if the leader's disk hangs or its files are damaged. Otherwise the other
//! nodes would keep following a leader that cannot send them a snapshot, and one more failure would stop all writes.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{sleep, timeout};

use crate::cluster::successor::{self, Reason};
use crate::ignore;
use crate::node::report;
use crate::node::shared::{Raft, Shared};

/// Interval at which the leader checks its health.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Delay after a transfer. It doubles each time, so that unhealthy nodes do not keep passing leadership around.
const FIRST_PAUSE: Duration = Duration::from_secs(5);
/// Maximum delay. After this long without a transfer, the delay is reset.
const MAX_PAUSE: Duration = Duration::from_secs(300);

/// Watches the leader's health until the task is aborted.
pub(crate) async fn run(shared: Arc<Shared>, raft: Raft) {
    let mut pause = FIRST_PAUSE;
    let mut since_transfer = Duration::ZERO;
    loop {
        sleep(POLL_INTERVAL).await;
        since_transfer += POLL_INTERVAL;
        let Some((successor, reason)) = plan(&shared, &raft).await else { continue };
        tracing::warn!(successor, "{reason}; transferring leadership");
        ignore(timeout(FIRST_PAUSE, successor::transfer(&shared, &raft, successor)).await);

        if since_transfer >= MAX_PAUSE {
            pause = FIRST_PAUSE;
        }
        since_transfer = Duration::ZERO;
        sleep(pause).await;
        pause = (pause * 2).min(MAX_PAUSE);
    }
}

/// Returns the reason why this node should not be the leader, if any.
fn fault(shared: &Shared) -> Option<&'static str> {
    let own = report::own(shared);
    if own.disk_hangs().is_some() {
        Some("this node's disk is unresponsive")
    } else if !own.damaged_files.is_empty() {
        Some("this node has damaged files")
    } else {
        None
    }
}

/// Returns the voter that should replace this node as the leader, and the reason.
async fn plan(shared: &Shared, raft: &Raft) -> Option<(u64, &'static str)> {
    if !shared.leads() {
        return None;
    }

    let reason = fault(shared)?;
    let successor = successor::find(shared, raft, Reason::Faulty).await?;

    // The disk may have recovered in the meantime.
    fault(shared).map(|_| (successor, reason))
}
