//! Membership changes: adding a learner, promoting it to a voter, removing a node, and transferring leadership.
//! Any node accepts such a request, and the leader carries it out.
//!
//! A new node joins as a learner, with the secret of the ticket that was issued for its id. Members are recorded twice:
//! in openraft's membership, and in the replicated state, which also remembers tickets and removed ids.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use openraft::ChangeMembers;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use quartermaster_core::codec::sha256::sha256;
use quartermaster_core::domain::account::user::{Actor, Credential};
use quartermaster_core::domain::cluster::node::{JoinNode, NodeAddress, NodeCommand};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::refusal::Refusal;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::joint::{self, Members};
use super::successor::{self, Reason};
use crate::node::health::commits;
use crate::node::shared::{Raft, Shared};
use crate::peers::messages::{MembersCall, PeerCall, PeerReply};
use crate::types::{Member, SubmitWhen, TypeConfig};
use crate::write::submit;
use crate::{Unavailable, host};

/// A learner that lags by more log entries than this is not promoted, because writes might wait for it.
const MAX_PROMOTE_LAG: u64 = 1_000;
/// Maximum time that the leader spends on a change. The caller's deadline may be earlier.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum age of a peer's status for it to count as current.
const MAX_STATUS_AGE: Duration = Duration::from_secs(3);
/// Delay before a request is retried.
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// Returns the actor for commands that the cluster issues itself.
#[must_use]
pub(crate) fn system() -> Actor {
    Actor { user: "system".into(), credential: Credential::System }
}

/// Performs a membership change, forwarding it to the leader if necessary.
///
/// # Errors
/// Fails if the change is not possible, or no leader carries it out before `deadline`.
pub(crate) async fn change(shared: &Arc<Shared>, change: MembersCall, deadline: Instant) -> Result<(), Unavailable> {
    // True if any attempt may have taken effect. It decides which error a timeout returns.
    let mut may_be_applied = false;
    let mut leadership = shared.leadership.subscribe();
    let work = async {
        loop {
            // Copy the value first. Borrowing in the match would hold the lock across an await and block the Raft
            // thread.
            let leader = shared.leadership.borrow().leader;
            let attempt = async {
                match leader {
                    Some(leader) if leader == shared.node => change_as_leader(shared, change.clone()).await,
                    Some(leader) => ask_leader(shared, leader, change.clone(), deadline).await,
                    None => Err(Unavailable::NoLeader),
                }
            };

            // The deadline can cancel this attempt at any point, so set the flag first. It gets its earlier value back
            // if the attempt definitely did nothing.
            let earlier_may_be_applied = std::mem::replace(&mut may_be_applied, true);
            let result = host::select! {
                result = attempt => result,
                // A leader whose disk hangs may never respond.
                Ok(_) = leadership.wait_for(|now| now.leader.is_some() && now.leader != leader) => Err(Unavailable::Unknown),
            };

            match result {
                Err(Unavailable::NoLeader | Unavailable::Busy) => may_be_applied = earlier_may_be_applied,
                // All of the changes are idempotent, so they can be requested again.
                Err(Unavailable::Unknown) => {}
                // A change has several steps, and the node may have stopped between them.
                Err(Unavailable::NotServing(phase)) => return Err(Unavailable::ResultLost(phase.to_string())),
                result => return result,
            }
            sleep(RETRY_DELAY).await;
        }
    };

    match timeout_at(deadline, work).await {
        Ok(result) => result,
        Err(_) if may_be_applied => Err(Unavailable::Unknown),
        Err(_) => Err(Unavailable::NoLeader),
    }
}

async fn ask_leader(shared: &Shared, leader: u64, change: MembersCall, deadline: Instant) -> Result<(), Unavailable> {
    match shared.peers.call(leader, PeerCall::Members(change), deadline).await {
        Ok(PeerReply::Done) => Ok(()),
        Ok(PeerReply::Refused(reason)) => Err(Unavailable::Membership(reason)),
        Ok(PeerReply::NotLeader { .. } | PeerReply::Busy) => Err(Unavailable::NoLeader),
        Err(failed) if failed.surely_not_sent() => Err(Unavailable::NoLeader),
        Ok(_) | Err(_) => Err(Unavailable::Unknown),
    }
}

/// Changes the membership as the leader.
///
/// # Errors
/// Fails if the change is not possible or this node is not the leader.
pub(crate) async fn change_as_leader(shared: &Arc<Shared>, change: MembersCall) -> Result<(), Unavailable> {
    let raft = shared.raft().ok_or(Unavailable::NoLeader)?;
    let work = async {
        wait_for_earlier_change(shared, raft).await?;
        match change {
            MembersCall::Promote(node) => {
                promote(raft, node).await?;
                end_standby(shared, node).await.map_err(after_first_step)
            }
            MembersCall::Remove(node) => remove(shared, raft, node).await,
            MembersCall::Transfer(node) => transfer(shared, raft, node).await,
            MembersCall::Update { node, peer, api } => update(shared, raft, node, peer, api).await,
        }
    };
    timeout_at(Instant::now() + CHANGE_TIMEOUT, work).await.unwrap_or(Err(Unavailable::Unknown))
}

/// Waits until an earlier change is committed and complete. Until then, the members in the log are only a proposal.
async fn wait_for_earlier_change(shared: &Shared, raft: &Raft) -> Result<(), Unavailable> {
    while shared.leads() {
        let newest = Arc::clone(&raft.metrics().borrow_watched().membership_config);
        let is_joint = newest.membership().get_joint_config().len() > 1;
        if !is_joint && shared.published.newest().membership.log_id() >= newest.log_id() {
            return Ok(());
        }
        sleep(RETRY_DELAY).await;
    }
    Err(Unavailable::NoLeader)
}

/// The voters, the learners, and each node's lag in log entries, as seen by the leader.
struct MemberRoles {
    members: Arc<Members>,
    voters: BTreeSet<u64>,
    learners: BTreeSet<u64>,
    lag: BTreeMap<u64, u64>,
}

fn member_roles(raft: &Raft) -> MemberRoles {
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    let membership = metrics.membership_config.membership();
    let log_length = metrics.last_log_index.map_or(0, |index| index + 1);
    let lag = |matched: &Option<openraft::alias::LogIdOf<TypeConfig>>| {
        log_length - matched.map_or(0, |log| log.index + 1).min(log_length)
    };
    let replication = metrics.replication.iter().flatten();
    MemberRoles {
        members: Arc::clone(&metrics.membership_config),
        voters: membership.voter_ids().collect(),
        learners: membership.non_write_voter_ids().collect(),
        lag: replication.map(|(&node, matched)| (node, lag(matched))).collect(),
    }
}

async fn promote(raft: &Raft, node: u64) -> Result<(), Unavailable> {
    let roles = member_roles(raft);
    if roles.voters.contains(&node) {
        return Ok(());
    }
    if !roles.learners.contains(&node) {
        return Err(refused(format!("node {node} is not a learner; it must join the cluster first")));
    }

    let lag = roles.lag.get(&node).copied().unwrap_or(u64::MAX);
    if lag > MAX_PROMOTE_LAG {
        return Err(refused(format!("node {node} lags by {lag} log entries; wait until it has caught up")));
    }

    let mut after = roles.voters.clone();
    after.insert(node);
    check_quorum_survives(raft, Some(node), &roles.voters, &after).await?;
    joint::change_voters(raft, &roles.members, after).await
}

/// Clears the mark of a standby that has become a voter. This comes last, because a standby whose promotion is refused
/// must not promote itself at its next start.
async fn end_standby(shared: &Shared, node: u64) -> Result<(), Unavailable> {
    if !shared.published.newest().state.nodes.standbys.contains(&node) {
        return Ok(());
    }

    let command = Command::Node(NodeCommand::EndStandby { node });
    let deadline = Instant::now() + CHANGE_TIMEOUT;
    submit::submit(shared, &system(), None, &command, deadline, SubmitWhen::CatchingUpOrServing).await.map(drop)
}

async fn remove(shared: &Arc<Shared>, raft: &Raft, node: u64) -> Result<(), Unavailable> {
    let roles = member_roles(raft);
    let mut rest = roles.voters.clone();
    rest.remove(&node);
    if rest.is_empty() {
        return Err(refused(format!("node {node} is the only voter; promote another node first")));
    }

    if roles.voters.contains(&node) {
        check_quorum_survives(raft, None, &roles.voters, &rest).await?;
        if node == shared.node {
            // A leader does not remove itself. The caller repeats the request with the successor.
            let next = wait_for_successor(shared, || successor::find(shared, raft, Reason::Removed)).await?;
            let next = next.ok_or_else(|| refused("no other live voter can take over as leader".to_owned()))?;
            return hand_over(shared, raft, next).await;
        }
        joint::change_voters(raft, &roles.members, rest).await?;
    } else if roles.learners.contains(&node) {
        let keep_as_learner = false;
        let removal = ChangeMembers::RemoveNodes(BTreeSet::from([node]));
        change_result(raft.change_membership(removal, keep_as_learner).await)?;
    } else {
        return record_removal(shared, node).await;
    }
    record_removal(shared, node).await.map_err(after_first_step)
}

/// Checks that the cluster can commit during and after a change of voters, and that the node `needed` takes part. The
/// only reliable test is to write a log entry.
async fn check_quorum_survives(
    raft: &Raft,
    needed: Option<u64>,
    before: &BTreeSet<u64>,
    after: &BTreeSet<u64>,
) -> Result<(), Unavailable> {
    let problem = |synced: &BTreeSet<u64>| {
        if let Some(node) = needed
            && !synced.contains(&node)
        {
            return Some(format!(
                "node {node} is not acknowledging writes: it is down or lagging, or its disk is unresponsive"
            ));
        }

        for (voters, verb) in [(before, "are"), (after, "would be")] {
            let live = voters.intersection(synced).count();
            let count = voters.len();
            if live * 2 <= count {
                return Some(format!(
                    "only {live} of {count} voters {verb} live, which is not a quorum; start another voter first"
                ));
            }
        }
        None
    };

    let synced = commits::probe(raft, |synced| problem(synced).is_none()).await.ok_or(Unavailable::NoLeader)?;
    match problem(&synced) {
        Some(reason) => Err(refused(reason)),
        None => Ok(()),
    }
}

/// Records the removal in the replicated state, so that the id is never used again.
pub(super) async fn record_removal(shared: &Shared, node: u64) -> Result<(), Unavailable> {
    let is_removed = shared.published.newest().state.nodes.by_id.get(&node).map(|node| node.removed.is_some());
    match is_removed {
        None => Err(refused(format!("node {node} is not a member"))),
        Some(true) => Ok(()),
        Some(false) => {
            let command = Command::Node(NodeCommand::Remove { node });
            let deadline = Instant::now() + CHANGE_TIMEOUT;
            submit::submit(shared, &system(), None, &command, deadline, SubmitWhen::CatchingUpOrServing).await.map(drop)
        }
    }
}

async fn transfer(shared: &Arc<Shared>, raft: &Raft, node: u64) -> Result<(), Unavailable> {
    let voters = member_roles(raft).voters;
    if !voters.contains(&node) {
        return Err(refused(format!("node {node} is not a voter")));
    }
    if node == shared.node {
        // This node already believes it is the leader. Commit an entry to confirm that.
        return change_result(raft.write_blank().await);
    }

    if !successor::is_live(shared, raft, node) {
        return Err(refused(format!("node {node} is down, or its disk is unresponsive")));
    }
    check_quorum_survives(raft, Some(node), &voters, &voters).await?;

    let can_win = || async { successor::reaches_majority(shared, node).await.then_some(node) };
    match wait_for_successor(shared, can_win).await? {
        Some(node) => hand_over(shared, raft, node).await,
        None => Err(refused(format!("node {node} cannot reach a majority of the voters"))),
    }
}

/// Repeats the search for a successor for a moment, because a node that has just started may not have reached its peers
/// yet. Fails if this node is no longer the leader.
async fn wait_for_successor<F: Future<Output = Option<u64>>>(
    shared: &Shared,
    find: impl Fn() -> F,
) -> Result<Option<u64>, Unavailable> {
    let until = Instant::now() + MAX_STATUS_AGE;
    loop {
        let found = find().await;
        if !shared.leads() {
            return Err(Unavailable::NoLeader);
        }
        if found.is_some() || Instant::now() >= until {
            return Ok(found);
        }
        sleep(RETRY_DELAY).await;
    }
}

/// Transfers leadership to a voter. Always returns an error, so that the caller repeats the request and its checks
/// with the next leader, which is this node again if the transfer has failed.
async fn hand_over(shared: &Shared, raft: &Raft, node: u64) -> Result<(), Unavailable> {
    let mut leadership = shared.leadership.subscribe();
    let before = *leadership.borrow();
    successor::transfer(shared, raft, node).await;

    // openraft sends the request only once, and it is lost if the connection breaks.
    let interval = Duration::from_millis(2 * shared.timing.election_max_ms);
    while timeout(interval, leadership.wait_for(|now| *now != before)).await.is_err() {
        raft.trigger().transfer_leader(node).await.map_err(|_gone| Unavailable::NoLeader)?;
    }
    Err(Unavailable::Unknown)
}

/// Changes a member's addresses. This needs no check of the new peer address, because the other nodes also try the
/// earlier one until the member has moved.
async fn update(
    shared: &Arc<Shared>,
    raft: &Raft,
    node: u64,
    peer: Option<String>,
    api: Option<String>,
) -> Result<(), Unavailable> {
    let members: BTreeMap<u64, Member> = {
        let metrics = raft.metrics();
        let metrics = metrics.borrow_watched();
        let members = metrics.membership_config.membership().nodes();
        members.map(|(&node, member)| (node, member.clone())).collect()
    };
    let current = members.get(&node).ok_or_else(|| refused(format!("node {node} is not a member")))?;
    if let Some((other, _)) = members.iter().find(|(id, member)| **id != node && Some(&member.peer) == peer.as_ref()) {
        return Err(refused(format!("node {other} already uses that peer address")));
    }

    let member = Member {
        name: current.name.clone(),
        peer: peer.unwrap_or_else(|| current.peer.clone()),
        api: api.unwrap_or_else(|| current.api.clone()),
    };

    let command = Command::Node(NodeCommand::Update { node, address: address_of(&member) });
    let is_new = member != *current;
    if is_new {
        let keep_removed_voters = true;
        let new_addresses = ChangeMembers::SetNodes(BTreeMap::from([(node, member)]));
        change_result(raft.change_membership(new_addresses, keep_removed_voters).await)?;
    }

    if !shared.published.newest().state.rules.records_address_changes() {
        return Ok(());
    }
    // As-of queries and restores only see the addresses that are recorded in the journal.
    let deadline = Instant::now() + CHANGE_TIMEOUT;
    match submit::submit(shared, &system(), None, &command, deadline, SubmitWhen::CatchingUpOrServing).await {
        Err(error) if is_new => Err(after_first_step(error)),
        result => result.map(drop),
    }
}

fn address_of(member: &Member) -> NodeAddress {
    NodeAddress {
        name: member.name.as_str().into(),
        peer: member.peer.as_str().into(),
        api: member.api.as_str().into(),
    }
}

/// Forwards a join request to the leader, which might not be listed in the ticket.
pub(crate) async fn join(shared: &Arc<Shared>, node: u64, secret: String, member: Member) -> PeerReply {
    let leader = shared.leadership.borrow().leader;
    let Some(other) = leader.filter(|&leader| leader != shared.node) else {
        return join_as_leader(shared, node, &secret, member).await;
    };
    match shared.peers.call(other, PeerCall::Join { node, secret, member }, Instant::now() + CHANGE_TIMEOUT).await {
        Ok(reply) => reply,
        Err(_not_now) => PeerReply::NotLeader { leader },
    }
}

/// Adds a node that has a valid ticket as a learner.
pub(crate) async fn join_as_leader(shared: &Arc<Shared>, node: u64, secret: &str, member: Member) -> PeerReply {
    let raft = match shared.raft() {
        Some(raft) if shared.leads() => raft,
        Some(_) | None => return PeerReply::NotLeader { leader: shared.leadership.borrow().leader },
    };

    // A node only asks to join while it has no data. If a voter asks, it has therefore lost its disk, including the
    // record of its votes, and could vote twice in one term.
    if member_roles(raft).voters.contains(&node) {
        return PeerReply::Refused(format!("node {node} is already a voter, and node ids are never reused"));
    }

    let address = address_of(&member);
    let join = JoinNode { node, hash: sha256(&[secret.as_bytes()]), address };
    let command = Command::Node(NodeCommand::Join(join.clone()));
    let deadline = Instant::now() + CHANGE_TIMEOUT;
    let answer = submit::submit(shared, &system(), None, &command, deadline, SubmitWhen::CatchingUpOrServing).await;
    match answer.map(|answer| answer.outcome) {
        Ok(Outcome::Done(_) | Outcome::Counted(_) | Outcome::Repeated { .. }) => {}
        // The rules accept a repeated join request only for a short time, and a reboot can take longer.
        Ok(Outcome::Refused(Refusal::NoSuchTicket { .. })) if resumes_interrupted_join(shared, raft, &join) => {
            if !member_roles(raft).learners.contains(&node) && !all_voters_know_the_members(raft) {
                return PeerReply::Busy;
            }
        }
        Ok(Outcome::Refused(refusal)) => return PeerReply::Refused(format!("invalid ticket: {refusal:?}")),
        Err(_not_now) => return PeerReply::NotLeader { leader: shared.leadership.borrow().leader },
    }

    // Only one membership change can be in progress, and the nodes of a new cluster all join at once.
    let added = async {
        wait_for_earlier_change(shared, raft).await?;
        add_or_update_learner(raft, node, member).await
    };
    match timeout_at(deadline, added).await.unwrap_or(Err(Unavailable::Unknown)) {
        Ok(()) => {
            let metrics = raft.metrics();
            let metrics = metrics.borrow_watched();
            let members = metrics.membership_config.membership().nodes();
            PeerReply::Joined { members: members.map(|(&node, member)| (node, member.clone())).collect() }
        }
        Err(Unavailable::NoLeader | Unavailable::Unknown) => {
            PeerReply::NotLeader { leader: shared.leadership.borrow().leader }
        }
        Err(_another_change_came_first) => PeerReply::Busy,
    }
}

/// Returns true if a node is repeating an accepted join and has neither voted nor stored anything for this leader. Such
/// a node has not acknowledged anything, so it can safely rejoin with an empty disk.
fn resumes_interrupted_join(shared: &Shared, raft: &Raft, join: &JoinNode) -> bool {
    let published = shared.published.newest();
    let nodes = &published.state.nodes;
    nodes.tickets.get(&join.node).is_some_and(|ticket| ticket.hash == join.hash)
        && nodes.by_id.get(&join.node).is_some_and(|known| known.removed.is_none() && known.address == join.address)
        && !member_roles(raft).voters.contains(&join.node)
        && shared.peers.acknowledged(join.node).is_none()
}

/// Returns true if every voter has stored the newest membership. Until then, a node that has joined before but is
/// missing from that membership must not rejoin with an empty disk. It could be a former voter whose removal was
/// interrupted, and a voter with an older membership would still count its vote.
fn all_voters_know_the_members(raft: &Raft) -> bool {
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    let members = &metrics.membership_config;
    let stored = |voter| metrics.replication.as_ref().and_then(|matched| *matched.get(&voter)?);
    members.membership().voter_ids().all(|voter| stored(voter) >= *members.log_id())
}

/// Adds a new learner, or updates the address of a node that joins again.
async fn add_or_update_learner(raft: &Raft, node: u64, member: Member) -> Result<(), Unavailable> {
    let roles = member_roles(raft);
    if roles.voters.contains(&node) || roles.learners.contains(&node) {
        let keep_removed_voters = true;
        let new_addresses = ChangeMembers::SetNodes(BTreeMap::from([(node, member)]));
        return change_result(raft.change_membership(new_addresses, keep_removed_voters).await);
    }
    let wait_until_caught_up = false;
    change_result(raft.add_learner(node, member, wait_until_caught_up).await)
}

fn change_result<T>(result: Result<T, RaftError<TypeConfig, ClientWriteError<TypeConfig>>>) -> Result<(), Unavailable> {
    result.map(drop).map_err(change_error)
}

/// Converts openraft's error. [`change`] retries after `NoLeader` and `Unknown`.
pub(super) fn change_error(error: RaftError<TypeConfig, ClientWriteError<TypeConfig>>) -> Unavailable {
    let error = match error {
        RaftError::APIError(error) => error,
        RaftError::Fatal(fatal) => return Unavailable::ResultLost(fatal.to_string()),
    };

    match error {
        // A new leader must commit an entry of its own before it can change the members.
        ClientWriteError::ForwardToLeader(_)
        | ClientWriteError::ChangeMembershipError(ChangeMembershipError::UncommittedLeaderLog(_)) => {
            Unavailable::NoLeader
        }
        // Another change came in between, possibly after the first step of this one.
        ClientWriteError::LogEntryDiscarded(_) | ClientWriteError::PreconditionFailed(_) => Unavailable::Unknown,
        error => refused(error.to_string()),
    }
}

/// Converts the error of a later step. It must not claim that nothing was done, because the first step is committed.
pub(super) fn after_first_step(error: Unavailable) -> Unavailable {
    if error.surely_not_done() { Unavailable::Unknown } else { error }
}

fn refused(reason: String) -> Unavailable {
    Unavailable::Membership(reason)
}
