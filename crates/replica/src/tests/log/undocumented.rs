//! Tests each assumption of `types::undocumented` against openraft itself, on the real log store.

use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::sync::Arc;

use futures_util::FutureExt as _;
use openraft::alias::SnapshotOf;
use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::{ReplicationClosed, StreamingError};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::VoteRequest;
use openraft::storage::{RaftLogStorage as _, RaftLogStorageExt as _};
use openraft::{Entry, EntryPayload, Membership, OptionalSend};
use tokio::sync::Notify;

use super::fixture::Disk;
use super::suite::Memory;
use crate::Timing;
use crate::peers::messages::{
    AppendRequest, AppendResult, LeaderId, LogId, RpcError, SnapshotResponse, Vote, VoteResponse,
};
use crate::tests::fixture::wait_until;
use crate::types::undocumented::{PanicAlarm, end_lease, must_be_durable, vote_despite_lease, wait_for_triggers};
use crate::types::{Member, TypeConfig};

type Raft = openraft::Raft<TypeConfig, Memory>;

const LEADER: Vote = Vote { leader_id: LeaderId { term: 1, node_id: 1 }, committed: true };
const FIRST: LogId = LogId { leader_id: LEADER.leader_id, index: 0 };

/// Peers that grant every request. If there is an alarm, sending entries to them panics.
struct MockPeers(Option<Arc<Notify>>);

struct MockClient(Option<PanicAlarm>);

impl RaftNetworkFactory<TypeConfig> for MockPeers {
    type Network = MockClient;

    async fn new_client(&mut self, _target: u64, _node: &Member) -> MockClient {
        MockClient(self.0.clone().map(PanicAlarm))
    }
}

impl RaftNetworkV2<TypeConfig> for MockClient {
    type SnapshotData = ();

    async fn append_entries(&mut self, request: AppendRequest, _option: RPCOption) -> Result<AppendResult, RpcError> {
        assert!(self.0.is_none(), "a deliberate panic");
        Ok(Ok(request.entries.last().map(|entry| entry.log_id).or(request.prev_log_id)))
    }

    async fn vote(&mut self, request: VoteRequest<TypeConfig>, _option: RPCOption) -> Result<VoteResponse, RpcError> {
        Ok(VoteResponse::new(request.vote, None, true))
    }

    async fn full_snapshot(
        &mut self,
        _vote: Vote,
        _snapshot: SnapshotOf<TypeConfig, ()>,
        _cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse, StreamingError<TypeConfig>> {
        pending().await
    }
}

/// Starts node 2 of three voters with a stored vote. Its leases last an hour, so none expires during a test.
async fn start(disk: &Disk, vote: Vote, alarm: Option<Arc<Notify>>) -> Raft {
    let nodes: BTreeMap<u64, Member> = (1..=3).map(|node| (node, Member::default())).collect();
    let members = Membership::new(vec![BTreeSet::from([1, 2, 3])], nodes).expect("valid members");
    let mut store = disk.store();
    store.save_vote(&vote).await.expect("a saved vote");
    store
        .blocking_append([Entry { log_id: FIRST, payload: EntryPayload::Membership(members) }])
        .await
        .expect("an entry");

    let config = Timing { election_max_ms: 3_600_000, ..Timing::default() }.config("test").expect("valid timers");
    Box::pin(Raft::new(2, config, MockPeers(alarm), store, Memory::default())).await.expect("a running node")
}

async fn current_vote(raft: &Raft) -> Vote {
    raft.with_raft_state(|state| *state.vote_ref()).await.expect("a running node")
}

async fn wait_until_confirmed(raft: &Raft) {
    wait_until("a majority follows node 2", || raft.metrics().borrow_watched().last_quorum_acked.is_some()).await;
}

/// Returns the request of a candidate with a newer term and log than any other node.
fn candidate() -> VoteRequest<TypeConfig> {
    VoteRequest::new(Vote::new(9, 3), Some(LogId { leader_id: LeaderId { term: 8, node_id: 3 }, index: 9 }))
}

#[tokio::test]
async fn a_transfer_to_the_leader_itself_ends_the_lease_and_elects_nobody() {
    let disk = Disk::new();
    let raft = start(&disk, LEADER, None).await;
    assert!(!raft.pre_vote(candidate()).await.unwrap().vote_granted, "the lease is valid");

    end_lease(&raft, LEADER).await.unwrap();
    assert_eq!(current_vote(&raft).await, LEADER);
    raft.trigger().elect(true).await.unwrap();
    wait_until_confirmed(&raft).await;
    raft.shutdown().await.unwrap();
}

#[tokio::test]
async fn a_claimed_transfer_skips_the_lease_but_not_the_checks_of_term_and_log() {
    for leads in [false, true] {
        let disk = Disk::new();
        let raft = start(&disk, LEADER, None).await;
        if leads {
            raft.trigger().elect(false).await.unwrap();
            wait_until_confirmed(&raft).await;
        }
        assert!(!raft.vote(candidate()).await.unwrap().vote_granted, "the lease is valid");

        let current = current_vote(&raft).await;
        for (request, is_granted) in [
            (VoteRequest { last_log_id: None, ..candidate() }, false),
            (VoteRequest { vote: Vote::new(0, 3), ..candidate() }, false),
            (candidate(), true),
        ] {
            assert_eq!(vote_despite_lease(&raft, current, request).await.unwrap().vote_granted, is_granted);
        }
        raft.shutdown().await.unwrap();
    }
}

#[tokio::test]
async fn a_read_of_the_state_never_overtakes_a_trigger() {
    let disk = Disk::new();
    let raft = start(&disk, LEADER, None).await;
    wait_for_triggers(&raft).await.unwrap();

    raft.trigger().elect(false).await.unwrap();
    assert_eq!(current_vote(&raft).await.leader_id, LeaderId { term: 2, node_id: 2 });
    raft.shutdown().await.unwrap();
}

#[tokio::test]
async fn a_node_that_has_not_stored_the_result_of_an_election_follows_the_winner() {
    let granted = Vote { committed: false, ..LEADER };
    assert!(must_be_durable(granted, None) && must_be_durable(LEADER, None) && !must_be_durable(LEADER, Some(granted)));
    let disk = Disk::new();
    let raft = start(&disk, granted, None).await;

    let heartbeat = AppendRequest { vote: LEADER, prev_log_id: Some(FIRST), entries: Vec::new(), leader_commit: None };
    assert_eq!(raft.append_entries(heartbeat).await.unwrap(), Ok(Some(FIRST)));
    assert_eq!(current_vote(&raft).await, LEADER);
    raft.shutdown().await.unwrap();
}

#[tokio::test]
async fn a_panic_in_a_replication_task_raises_the_alarm_of_its_client() {
    let disk = Disk::new();
    let alarm = Arc::new(Notify::new());
    let raft = start(&disk, LEADER, Some(Arc::clone(&alarm))).await;

    raft.trigger().elect(false).await.unwrap();
    wait_until("the alarm is raised", || alarm.notified().now_or_never().is_some()).await;
    raft.shutdown().await.unwrap();
}
