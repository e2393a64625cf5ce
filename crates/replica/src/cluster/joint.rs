//! Completes an interrupted membership change (Raft joint consensus).
//!
//! Changing the voters takes two log entries. After the first, a write needs a majority of both the old and the new
//! voters. openraft leaves the second entry to the caller that requested the change. If that leader dies or the request
//! times out, a cluster that grew from two voters to three would need both old voters forever.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use openraft::ChangeMembers;
use openraft::async_runtime::WatchReceiver as _;

use crate::node::shared::{Raft, Shared};

/// Time that a membership change may remain unfinished before the leader completes it.
const TIMEOUT: Duration = Duration::from_secs(1);

/// Watches for interrupted changes until the task is aborted.
pub(crate) async fn finish(shared: Arc<Shared>, raft: Raft) {
    let mut before = None;
    loop {
        tokio::time::sleep(TIMEOUT).await;
        let members = Arc::clone(&raft.metrics().borrow_watched().membership_config);
        let is_joint = members.membership().get_joint_config().len() > 1;
        let can_finish = is_joint && shared.leads() && shared.phase.borrow().serves();
        let half_done = if can_finish { *members.log_id() } else { None };

        // Every change of voters passes through a joint configuration, so only one that lasts counts as interrupted.
        if half_done.is_some() && half_done == before {
            // An empty change moves from the joint configuration to the new one.
            match raft.change_membership(ChangeMembers::AddVoterIds(BTreeSet::new()), false).await {
                Ok(_) => tracing::info!("completed an interrupted membership change"),
                Err(error) => tracing::debug!(%error, "cannot complete an interrupted membership change yet"),
            }
        }
        before = half_done;
    }
}
