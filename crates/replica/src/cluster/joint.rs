//! Changes the voters in two steps (Raft joint consensus), and completes an interrupted change.
//!
//! After the first log entry, a write needs a majority of both the old and the new voters. If the leader then dies or
//! the request times out, a cluster that grew from two voters to three would need both old voters forever.
//!
//! openraft's `change_membership` would add or remove a single voter in one step. But the check for rolled-back disks,
//! also in released versions, takes a final set of several voters as proof that the step before it was committed. It
//! would stop a sole voter that lost power after sending such an entry, but before syncing it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use openraft::alias::StoredMembershipOf;
use openraft::async_runtime::WatchReceiver as _;
use openraft::{EntryPayload, Membership, Precondition};

use super::members::{after_first_step, change_error};
use crate::Unavailable;
use crate::node::shared::{Raft, Shared};
use crate::types::{Member, TypeConfig};

/// The members, with the id of the log entry that contains them.
pub(crate) type Members = StoredMembershipOf<TypeConfig>;

/// Time that a membership change may remain unfinished before the leader completes it.
const TIMEOUT: Duration = Duration::from_secs(1);

/// Replaces the voters, unless the members are no longer `current`. A node that loses its vote leaves the cluster.
pub(crate) async fn change_voters(raft: &Raft, current: &Members, voters: BTreeSet<u64>) -> Result<(), Unavailable> {
    // Another change may have just begun.
    let [before] = current.get_joint_config().as_slice() else { return Err(Unavailable::Busy) };

    let joint = append(raft, current, vec![before.clone(), voters]).await?;
    complete(raft, &joint).await.map_err(after_first_step)
}

/// Commits the second step, after which only the new voters count.
async fn complete(raft: &Raft, joint: &Members) -> Result<(), Unavailable> {
    let voters = joint.get_joint_config().last().cloned().unwrap_or_default();
    append(raft, joint, vec![voters]).await.map(drop)
}

/// Commits one step, and returns the resulting members.
async fn append(raft: &Raft, current: &Members, voter_sets: Vec<BTreeSet<u64>>) -> Result<Members, Unavailable> {
    let mut nodes: BTreeMap<u64, Member> = current.nodes().map(|(&node, member)| (node, member.clone())).collect();
    for voter in current.voter_ids() {
        if !voter_sets.iter().any(|voters| voters.contains(&voter)) {
            nodes.remove(&voter);
        }
    }
    let next = Membership::new(voter_sets, nodes).map_err(|error| Unavailable::Membership(error.to_string()))?;

    let unchanged = Precondition::<TypeConfig>::LastMembershipLogId { last_membership_log_id: *current.log_id() };
    let response = raft.append_membership(next.clone(), EntryPayload::Blank, [unchanged]).await;
    Ok(Members::new(Some(response.map_err(change_error)?.log_id), next))
}

/// Watches for interrupted changes until the task is aborted.
pub(crate) async fn finish(shared: Arc<Shared>, raft: Raft) {
    let mut previous_entry = None;
    loop {
        tokio::time::sleep(TIMEOUT).await;
        let members = Arc::clone(&raft.metrics().borrow_watched().membership_config);
        let is_joint = members.membership().get_joint_config().len() > 1;
        let can_finish = is_joint && shared.leads() && shared.phase.borrow().serves();
        let joint_entry = if can_finish { *members.log_id() } else { None };

        // Every change of voters passes through a joint configuration, so only one that lasts counts as interrupted.
        if joint_entry.is_some() && joint_entry == previous_entry {
            match complete(&raft, &members).await {
                Ok(()) => tracing::info!("completed an interrupted membership change"),
                Err(error) => tracing::debug!(%error, "cannot complete an interrupted membership change yet"),
            }
        }
        previous_entry = joint_entry;
    }
}
