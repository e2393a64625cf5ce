//! Tests of durability: crashes, log purges, snapshots, duplicate proposals and disks that were rolled back.

use std::time::Duration;

use openraft::storage::RaftLogStorage as _;
use quartermaster_core::domain::cluster::node::{CreateTicket, TicketCommand};
use quartermaster_core::domain::command::{Command, Intent};
use quartermaster_core::domain::engine::record::{Outcome, Record};
use quartermaster_core::domain::state::FIRST_RULES;
use tokio::time::{Instant, sleep};

use super::fixture::{Fixture, Node, admin, copy, long_deadline, usage, wait_until};
use crate::apply::flusher::Order;
use crate::log::{LogOptions, LogStore, Vote};
use crate::node::shared::Dirs;
use crate::{FlushPolicy, Unavailable};

/// The flusher writes only on request, so the disk has exactly what the test asked for.
pub(crate) fn manual_flush() -> FlushPolicy {
    let never = Duration::from_secs(1_000_000);
    FlushPolicy {
        write: never,
        flush: never,
        checkpoint: never,
        checkpoint_bytes: u64::MAX,
        keep_log_bytes: u64::MAX,
        ..FlushPolicy::default()
    }
}

pub(crate) async fn reports(node: &Node, sequences: std::ops::RangeInclusive<u64>) {
    for sequence in sequences {
        node.insist(usage("s1", sequence, 10)).await.expect("an answer");
    }
}

pub(crate) async fn checkpoint(node: &Node) {
    let shared = node.cluster.parts();
    let seq = node.applied_seq();
    shared.storage.flusher.order(Order::Checkpoint);
    let newest = || shared.storage.journal.with_db(|db| db.newest_checkpoint()).expect("a journal");
    wait_until("the checkpoint is written", || newest().is_some_and(|newest| newest.seq() >= seq)).await;
}

/// Reports from sequence `first` to 45. Then the log has only the last five of them, and a snapshot has the others.
pub(crate) async fn reports_and_purge(node: &Node, first: u64) {
    reports(node, first..=40).await;
    checkpoint(node).await;
    let checkpointed = *node.cluster.parts().published.applied().borrow();
    reports(node, 41..=45).await;
    wait_until("the log is purged", || node.replica.stats().expect("statistics").purged > Some(checkpointed)).await;
}

/// Waits until `follower` has acknowledged to `leader` that it stored everything that `leader` has applied. Only the
/// loss of an acknowledged entry can be detected, and a follower can apply an entry before its acknowledgement arrives.
pub(crate) async fn wait_until_acknowledged(leader: &Node, follower: &Node) {
    let shared = leader.cluster.parts();
    let applied = *shared.published.applied().borrow();
    wait_until("the acknowledgement", || {
        shared.peers.acknowledged(follower.id).is_some_and(|entry| entry.last.index >= applied)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_crash_before_any_flush_loses_nothing_acknowledged() {
    let fixture = Fixture::with(manual_flush());
    let node = fixture.first().await;
    // A copy of the state database before anything was flushed: this is what a crash leaves.
    copy(&node.dir.join("state"), &fixture.path("before"));
    reports(&node, 1..=50).await;
    let before = node.replica.status();
    node.cluster.abandon().await;
    std::fs::remove_dir_all(node.dir.join("state")).expect("removed");
    copy(&fixture.path("before"), &node.dir.join("state"));
    let node = fixture.restart(&node);
    node.wait_until_serving().await;
    assert_eq!(node.used("s1").await, 500);
    assert_eq!(node.replica.digest_at(before.applied_seq).await.expect("a journal"), Some(before.digest));
    assert_eq!(node.replica.stats().expect("numbers").replayed, 0, "all of it came from the log");
    node.replica.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restart_replays_only_what_came_after_the_checkpoint() {
    let fixture = Fixture::with(manual_flush());
    let node = fixture.first().await;
    reports(&node, 1..=30).await;
    checkpoint(&node).await;
    reports(&node, 31..=40).await;
    let before = node.replica.status();
    node.replica.stop().await;
    let node = fixture.restart(&node);
    node.wait_until_serving().await;
    assert_eq!(node.replica.stats().expect("numbers").replayed, 10);
    assert_eq!(node.used("s1").await, 400);
    assert_eq!(node.replica.digest_at(before.applied_seq).await.expect("a journal"), Some(before.digest));
    node.replica.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_joins_after_a_purge_gets_a_snapshot() {
    let fixture = Fixture::with(FlushPolicy { keep_log_bytes: 0, ..manual_flush() });
    let one = fixture.first().await;
    reports_and_purge(&one, 1).await;
    reports(&one, 46..=50).await;
    let two = fixture.join(&one).await;
    assert_eq!(two.used("s1").await, 500);
    let seq = one.applied_seq();
    two.wait_for_record(seq).await;
    let digests = (one.replica.digest_at(seq).await, two.replica.digest_at(seq).await);
    assert_eq!(digests.0.expect("a journal"), digests.1.expect("a journal"));
    // The records from before the snapshot are there too, and the node can restart from the installed snapshot.
    assert!(two.replica.digest_at(1).await.expect("a journal").is_some());
    two.replica.stop().await;
    let two = fixture.restart(&two);
    two.wait_until_serving().await;
    assert_eq!(two.used("s1").await, 500);
    let hours = one.linearizable_view().await.usage.hours.clone();
    assert!(hours.since().is_some() && hours == two.linearizable_view().await.usage.hours);
    two.replica.stop().await;
    one.replica.stop().await;
}

/// The leader learns only with the next polls that a new member reaches the others. Until then it has no successor.
async fn remove_leader(asked: &Node, leader: u64) -> Result<(), Unavailable> {
    let deadline = long_deadline();
    loop {
        match asked.replica.remove(leader, deadline).await {
            Err(Unavailable::Membership(why))
                if why.contains("can take over as leader") && Instant::now() < deadline =>
            {
                sleep(Duration::from_millis(100)).await;
            }
            result => return result,
        }
    }
}

/// Replaces the node `one` by `two`, which then hands the state of 45 reports to a third node.
async fn pass_on(fixture: &Fixture, one: &Node, two: &Node) {
    one.replica.promote(two.id, long_deadline()).await.expect("a voter");
    remove_leader(one, one.id).await.expect("it leaves");
    one.replica.stop().await;
    let three = fixture.join(two).await;
    assert_eq!(three.used("s1").await, 450);
    two.replica.stop().await;
    three.replica.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_came_by_snapshot_passes_the_state_on_when_it_leads() {
    let fixture = Fixture::with(FlushPolicy { keep_log_bytes: 0, ..manual_flush() });
    let one = fixture.first().await;
    reports_and_purge(&one, 1).await;
    let two = fixture.join(&one).await;
    pass_on(&fixture, &one, &two).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_whose_own_snapshot_is_older_than_its_log_passes_on_a_new_one() {
    let fixture = Fixture::with(FlushPolicy { keep_log_bytes: 0, ..manual_flush() });
    let one = fixture.first().await;
    reports(&one, 1..=10).await;
    let two = fixture.join(&one).await;
    checkpoint(&two).await;
    // Node 2 takes a snapshot only if it has an entry to purge, and the leader may have purged all before it joined.
    reports(&two, 10..=10).await;
    wait_until("node 2 has a snapshot", || two.replica.stats().expect("statistics").snapshot.is_some()).await;
    two.replica.stop().await;
    reports_and_purge(&one, 11).await;
    let two = fixture.restart(&two);
    two.wait_until_serving().await;
    pass_on(&fixture, &one, &two).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_intent_that_is_proposed_twice_is_done_once() {
    let fixture = Fixture::new();
    let node = fixture.first().await;
    let shared = node.cluster.parts();
    let command = Command::Ticket(TicketCommand::Create(CreateTicket { hash: [7; 32], ttl_ms: 60_000 }));
    let intent =
        Intent { id: shared.waiters.next_id(), actor: admin(), key: None, command, origin: None }.encode(FIRST_RULES);
    let twice = vec![intent.clone(), intent.clone()];
    assert!(shared.proposals.forwarded(twice).await.is_some());
    assert!(shared.proposals.forwarded(vec![intent]).await.is_some());
    let view = node.linearizable_view().await;
    assert_eq!(view.state.nodes.tickets.len(), 1);
    let last = shared.storage.journal.get(view.state.heads.seq).expect("a journal").expect("a record");
    let outcome = Record::decode(&last.bytes).expect("a record").outcome;
    assert_eq!(outcome, Outcome::Repeated { seq: view.state.heads.seq - 2 });
    node.replica.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_with_a_rolled_back_disk_refuses_to_start() {
    let fixture = Fixture::new();
    let [one, two, three] = fixture.three().await;
    reports(&one, 1..=5).await;
    two.wait_for_record(one.applied_seq()).await;
    two.replica.stop().await;
    copy(&two.dir, &fixture.path("older"));
    let two = fixture.restart(&two);
    two.wait_until_serving().await;
    reports(&one, 6..=20).await;
    wait_until_acknowledged(&one, &two).await;
    two.replica.stop().await;
    std::fs::remove_dir_all(&two.dir).expect("removed");
    copy(&fixture.path("older"), &two.dir);
    let two = fixture.restart(&two);
    let reason = two.wait_for_failure().await;
    assert!(reason.contains("rolled back"), "{reason}");
    // The others go on, and the node is replaced under a new id.
    reports(&three, 21..=22).await;
    one.replica.remove(two.id, long_deadline()).await.expect("it is out");
    let four = fixture.join(&one).await;
    one.replica.promote(four.id, long_deadline()).await.expect("a voter");
    assert_eq!(four.used("s1").await, 220);
    for node in [one, two, three, four] {
        node.replica.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn any_node_can_transfer_leadership_and_remove_a_member() {
    let fixture = Fixture::new();
    let [one, two, three] = fixture.three().await;
    three.replica.transfer(two.id, long_deadline()).await.expect("two leads");
    assert_eq!(two.replica.status().leader, Some(two.id));
    remove_leader(&one, two.id).await.expect("the leader itself can go");
    reports(&one, 1..=3).await;
    assert_eq!(three.used("s1").await, 30);
    let members = three.replica.status().members;
    assert!(members.iter().all(|member| member.id != two.id), "{members:?}");
    assert!(one.linearizable_view().await.state.nodes.by_id[&two.id].removed.is_some());
    for node in [one, two, three] {
        node.replica.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_nodes_compute_the_same_state_digest_at_a_mark() {
    let fixture = Fixture::new();
    let nodes = fixture.three().await;
    reports(&nodes[1], 1..=9).await;
    nodes[0].insist(Command::Mark).await.expect("an answer");
    let mut all = Vec::new();
    for node in &nodes {
        let shared = node.cluster.parts();
        wait_until("the digest is computed", || !shared.state_digests.digests().is_empty()).await;
        all.push(shared.state_digests.digests());
    }
    assert!(all.windows(2).all(|two| two[0] == two[1]), "{all:?}");
    for node in &nodes {
        node.replica.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_first_node_that_crashed_between_its_vote_and_its_first_entry_forms_the_cluster() {
    let save_vote = async |root| {
        let dirs = Dirs { root };
        let mut log = LogStore::open(&dirs.log(), &dirs.wal(), LogOptions::default()).expect("the log opens");
        log.save_vote(&Vote::new(1, 1)).await.expect("the vote is saved");
    };
    let fixture = Fixture::new();
    let first = fixture.first_after(save_vote).await;

    let second = fixture.join(&first).await;
    reports(&first, 1..=2).await;
    assert_eq!(second.used("s1").await, 20);
}
