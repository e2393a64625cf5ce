//! Heartbeats, election timeouts and leases.
//!
//! A *lease* here is the short time after contact between a leader and its followers during which they vote for nobody
//! else. A *pre-vote* asks whether a node would win an election, without starting a new term.
//!
//! openraft derives all of these from three fixed timeouts, which also limit the time for a response. Timeouts short
//! enough to detect a dead leader quickly would stall a cluster with distant nodes or slow disks. openraft is therefore
//! configured with generous timeouts, and this module tells it when to send heartbeats and when to campaign. Safety
//! does not depend on these timers: openraft still decides every vote by term and log position.

mod state;

use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::Fatal;
use openraft::{Instant as _, RaftState, ServerState};
use state::{ElectionState, Role, TURN};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

use super::history::may_elect;
use super::timing::Delays;
use crate::host;
use crate::log::LogHandle;
use crate::node::health::commits;
use crate::node::report;
use crate::node::shared::{Raft, Shared};
use crate::peers::messages::{VoteRequest, VoteResponse};
use crate::types::{TypeConfig, undocumented};

/// The error returned once openraft has stopped.
type RaftShutdown = Fatal<TypeConfig>;

/// Drives this node's elections and handles vote requests from peers.
#[derive(Clone, Copy)]
pub(crate) struct Elections<'a> {
    pub shared: &'a Shared,
    pub raft: &'a Raft,
    pub log: &'a LogHandle,
}

/// Runs the timers until openraft stops.
pub(crate) async fn run(shared: Arc<Shared>, raft: Raft, log: LogHandle) {
    if let Err(ended) = (Elections { shared: &shared, raft: &raft, log: &log }).run().await {
        tracing::debug!(%ended, "election timers stopped");
    }
}

/// Returns true if a majority has responded to this leader recently. Otherwise a write would probably end with an
/// unknown outcome, so it is better not to propose it. Recent commits also count, because with slow disks an
/// acknowledgement is already old when it arrives.
pub(crate) fn has_lease(shared: &Shared, raft: &Raft) -> bool {
    let is_recent = |ago| ago < shared.timing.lease() || ago < shared.timing.leader_lease(shared.network_delays());
    let has_recent_commit = || shared.commits.overdue().is_some_and(is_recent);
    acknowledged_ago(shared, raft).is_some_and(|ago| is_recent(ago) || has_recent_commit())
}

/// Waits until a new leader has its first response from a majority. Writes often arrive a moment before that.
pub(crate) async fn wait_for_first_response(shared: &Shared, raft: &Raft) {
    let mut metrics = raft.metrics();
    while acknowledged_ago(shared, raft).is_none() && metrics.changed().await.is_ok() {}
}

/// Returns the age of the newest message that a majority has acknowledged, or `None` if there is none yet.
fn acknowledged_ago(shared: &Shared, raft: &Raft) -> Option<Duration> {
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    if metrics.membership_config.membership().get_joint_config().iter().flatten().all(|&voter| voter == shared.node) {
        return Some(Duration::ZERO);
    }
    metrics.last_quorum_acked.map(|acked| acked.elapsed())
}

/// Returns true if a stalled commit can still succeed: this leader's disk works, and a majority of voters have working
/// disks, can be sent entries, and have responded within the given time.
fn can_commit(shared: &Shared, within: Duration) -> bool {
    // A healthy follower may be waiting for a snapshot, which a leader with a hanging disk cannot make.
    if report::own(shared).disk_hangs().is_some() {
        return false;
    }

    has_majority_with(shared, |node| {
        let last = shared.peer_reports.get(node);
        let works = last.is_some_and(|last| last.at.elapsed() < within && last.report.disk_hangs().is_none());
        works && !shared.peers.is_blocked(node)
    })
}

/// Returns true if this node and the peers that satisfy `counts` are a majority of the voters.
fn has_majority_with(shared: &Shared, counts: impl Fn(u64) -> bool) -> bool {
    let voters: Vec<u64> = shared.published.newest().membership.voter_ids().collect();
    voters.iter().filter(|&&node| node == shared.node || counts(node)).count() * 2 > voters.len()
}

/// Returns true if this node would be a useless leader, because it cannot send entries to a majority. Votes use other
/// connections, so it could still win an election.
fn is_blocked_from_majority(shared: &Shared) -> bool {
    let peers = &shared.peers;
    let has_blocked_voter = shared.published.newest().membership.voter_ids().any(|node| peers.is_blocked(node));
    has_blocked_voter && !has_majority_with(shared, |node| peers.is_connected(node) && !peers.is_blocked(node))
}

impl Elections<'_> {
    async fn run(self) -> Result<(), RaftShutdown> {
        // A sole voter has no leader to wait for.
        let node = self.shared.node;
        let is_alone = move |state: &RaftState<TypeConfig>| {
            state.server_state == ServerState::Follower && state.membership_state.effective().voter_ids().eq([node])
        };
        if self.raft.with_raft_state(is_alone).await? {
            let with_pre_vote = false;
            self.raft.trigger().elect(with_pre_vote).await?;
        }

        let mut leadership = self.shared.leadership.subscribe();
        loop {
            let leads = leadership.borrow_and_update().leader == Some(node);
            // openraft's own election timer is enabled only on the leader, where it has no effect except during a
            // leadership transfer. The leader then accepts no writes and ignores requests to campaign, and if the
            // transfer fails, only that timer can end this state.
            self.raft.runtime_config().elect(leads);
            host::select! {
                _ = leadership.changed() => {}
                ended = self.send_heartbeats(), if leads => return ended,
                ended = self.campaign_after_silence(), if !leads => return ended,
            }
        }
    }

    /// Sends heartbeats while this node is the leader. A leader without a majority mostly stays silent, because
    /// followers that receive its heartbeats will not vote for another candidate, which could block an election. It
    /// still sends an occasional heartbeat to detect a newer term.
    async fn send_heartbeats(self) -> Result<(), RaftShutdown> {
        let Elections { shared, raft, .. } = self;
        let mut ticks = interval(Duration::from_millis(shared.timing.heartbeat_ms));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let elected = Instant::now();
        let mut sent = Instant::now();

        loop {
            ticks.tick().await;
            // A majority also confirms the leader for each linearizable read. That counts as a response too, and does
            // not wait for the followers' disks.
            let since_read = shared.published.age().min(elected.elapsed());
            let since_majority = acknowledged_ago(shared, raft).map_or(since_read, |ago| ago.min(since_read));
            let limit = shared.timing.quorum_loss(self.delays());
            let has_majority =
                since_majority < limit && (commits::stalled(shared) < limit || can_commit(shared, limit));

            if has_majority || sent.elapsed() >= limit {
                sent = Instant::now();
                shared.peers.repeat_heartbeats();
                raft.trigger().heartbeat().await?;
            }
        }
    }

    /// Campaigns when this node has not heard from a leader for too long. A pre-vote comes first, so that a node
    /// returning from a partition cannot depose a healthy leader. openraft ignores a learner's campaign.
    async fn campaign_after_silence(self) -> Result<(), RaftShutdown> {
        let timing = self.shared.timing;
        let mut random = host::random();
        loop {
            let state = self.state().await?;
            let remaining = state.until_campaign(random);
            let vote = state.vote;
            if !remaining.is_zero() {
                host::select! {
                    () = sleep(remaining) => {}
                    () = self.shared.peers.wait_until_gone(vote.leader_id.node_id), if state.role == Role::Follower => {}
                }
                continue;
            }

            if matches!(state.role, Role::Follower | Role::Leaderless { .. }) {
                // openraft does not campaign during its own lease, which is longer than ours and begins anew after a
                // restart, so end it.
                undocumented::end_lease(self.raft, vote).await?;
            }
            // Until it has caught up once, this node's disk may be a rolled-back one. It must then not campaign without
            // an entry that another voter has applied.
            if may_elect(self.shared, state.last_log) && !is_blocked_from_majority(self.shared) {
                let with_pre_vote = true;
                self.raft.trigger().elect(with_pre_vote).await?;
            }

            random = host::random();
            let pause = match state.role {
                // The other nodes may notice the leader's exit slightly later, so retry soon. `TURN` is the delay
                // between the campaigns of two nodes.
                Role::Leaderless { since, .. } if since < timing.lease() => 3 * TURN + state.delays.election(),
                _ => timing.election_timeout(random, 0),
            };
            sleep(state.delays.round_trip() + pause).await;
        }
    }

    /// Handles a pre-vote request: reports whether the candidate would get this node's vote.
    pub(crate) async fn pre_vote(self, request: VoteRequest) -> Result<VoteResponse, RaftShutdown> {
        let state = self.state().await?;
        let is_granted = state.would_vote_for(&request) && may_elect(self.shared, request.last_log_id);
        Ok(VoteResponse::new(state.vote, state.last_log, is_granted))
    }

    /// Handles a vote request.
    pub(crate) async fn vote(self, request: VoteRequest) -> Result<VoteResponse, RaftShutdown> {
        let VoteRequest { vote, last_log_id, leadership_transfer } = request;
        let state = self.state().await?;
        if !may_elect(self.shared, last_log_id) || (state.has_leader() && !leadership_transfer) {
            return Ok(VoteResponse::new(state.vote, state.last_log, false));
        }

        let request = openraft::raft::VoteRequest::new(vote, last_log_id);
        undocumented::vote_despite_lease(self.raft, state.vote, request).await
    }

    fn delays(self) -> Delays {
        let vote = self.log.vote_sync().map_or(Duration::ZERO, |sync| sync.took);
        Delays::new(self.shared.peers.longest_round_trip(), vote)
    }

    /// Returns the role of a node that has accepted `leader`, which depends on whether that leader's process has
    /// exited.
    fn following(self, leader: u64) -> Role {
        let Some(since) = self.shared.peers.gone_for(leader) else { return Role::Follower };
        let published = self.shared.published.newest();
        let earlier_voters = published.membership.voter_ids().filter(|&node| node != leader && node < self.shared.node);
        Role::Leaderless { since, rank: u32::try_from(earlier_voters.count()).unwrap_or(0) }
    }

    async fn state(self) -> Result<ElectionState, RaftShutdown> {
        let read = |state: &RaftState<TypeConfig>| {
            let last_contact = state.last_leader_contact().or(state.vote_last_modified());
            (*state.vote_ref(), state.log_ids.last().copied(), last_contact, state.server_state)
        };
        let (vote, last_log, last_contact, server_state) = self.raft.with_raft_state(read).await?;

        let role = match server_state {
            ServerState::Leader => Role::Leader { acknowledged_ago: acknowledged_ago(self.shared, self.raft) },
            _ if vote.committed && vote.leader_id.node_id != self.shared.node => self.following(vote.leader_id.node_id),
            _ => Role::Undecided,
        };

        // openraft processes no heartbeats while it saves a vote, so that time does not count as silence.
        let since_vote_sync = self.log.vote_sync().map_or(Duration::MAX, |sync| sync.ended.elapsed());
        let silence = last_contact.map_or(since_vote_sync, |last_contact| last_contact.elapsed().min(since_vote_sync));
        Ok(ElectionState { role, vote, last_log, silence, timing: self.shared.timing, delays: self.delays() })
    }
}
