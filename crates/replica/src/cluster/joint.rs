//! Finishes a change of the voters that was interrupted.
//!
//! Such a change takes two log entries. After the first, a write needs a majority of the old voters and one of the new.
//! openraft leaves the second entry to whoever asked for the change. If that leader dies or the request times out,
//! three voters would forever need both of the two old ones.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use openraft::ChangeMembers;
use openraft::async_runtime::WatchReceiver as _;

use crate::node::shared::{Raft, Shared};

/// How long a change may stay half done before the leader takes it over.
const TIMEOUT: Duration = Duration::from_secs(1);

/// Runs until the task is aborted.
pub(crate) async fn finish(shared: Arc<Shared>, raft: Raft) {
    let mut before = None;
    loop {
        tokio::time::sleep(TIMEOUT).await;
        let members = Arc::clone(&raft.metrics().borrow_watched().membership_config);
        let is_joint = members.membership().get_joint_config().len() > 1;
        let half_done = members.log_id().filter(|_| is_joint && shared.leads() && shared.phase.borrow().serves());
        if half_done.is_some() && half_done == before {
            // An empty change leads to the new voters alone.
            match raft.change_membership(ChangeMembers::AddVoterIds(BTreeSet::new()), false).await {
                Ok(_) => tracing::info!("an interrupted change of the voters is finished"),
                Err(error) => tracing::debug!(%error, "an interrupted change of the voters waits"),
            }
        }
        before = half_done;
    }
}
