//! Tests of clusters with one and three nodes, through the interface that callers use.

use std::assert_matches;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use quartermaster_core::domain::engine::record::{Outcome, StoredRecord};

use super::fixture::{Fixture, LONG, long_deadline, usage, wait_until};
use crate::apply::journal::Position;
use crate::peers::messages::LeaderId;
use crate::read::leadership;
use crate::{Consistency, Page, PageBack, Unavailable};

/// How often a short-lived condition is polled: often enough to hit a moment when no other task holds the state.
const MAX_POLLS: usize = 1_000;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_single_node_cluster_survives_a_restart() {
    let fixture = Fixture::new();
    let node = fixture.first().await;
    for sequence in 1..=20 {
        let answer = node.insist(usage("s1", sequence, 100)).await.expect("an answer");
        assert_matches!(answer.outcome, Outcome::Counted(_), "{:?}", answer.outcome);
    }
    assert_eq!(node.used("s1").await, 2_000);
    assert!(!node.dir.join("init.bin").exists());
    let before = node.replica.status();
    node.replica.stop().await;
    let node = fixture.restart(&node);
    node.wait_until_serving().await;
    assert_eq!(node.used("s1").await, 2_000);
    let digest = node.replica.digest_at(before.applied_seq).await.expect("a journal");
    assert_eq!(digest, Some(before.digest));
    node.replica.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn any_node_serves_reads_and_writes_and_the_cluster_survives_its_leader() {
    let fixture = Fixture::new();
    let nodes = fixture.three().await;
    for (index, node) in nodes.iter().enumerate() {
        for sequence in 0..10 {
            node.insist(usage("s1", 1 + index as u64 * 10 + sequence, 7)).await.expect("an answer");
        }
        assert_eq!(node.used("s1").await, 7 * 10 * (index as u64 + 1));
    }
    for node in &nodes {
        assert_eq!(node.used("s1").await, 210);
    }
    let seq = nodes.iter().map(|node| node.applied_seq()).max().expect("nodes");
    let mut digests = Vec::new();
    for node in &nodes {
        node.wait_for_record(seq).await;
        digests.push(node.replica.digest_at(seq).await.expect("a journal").expect("a record"));
    }
    assert!(digests.windows(2).all(|two| two[0] == two[1]), "all nodes have the same journal");

    let leader = nodes[0].replica.status().leader.expect("a leader");
    let [gone, other, third] = {
        let mut nodes = nodes;
        nodes.sort_by_key(|node| node.id != leader);
        nodes
    };
    gone.replica.stop().await;
    for sequence in 31..=40 {
        other.insist(usage("s1", sequence, 7)).await.expect("an answer without the old leader");
    }
    assert_eq!(third.used("s1").await, 280);
    let back = fixture.restart(&gone);
    back.wait_until_serving().await;
    assert_eq!(back.used("s1").await, 280);
    for node in [back, other, third] {
        node.replica.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_journal_supports_paging_and_long_polls() {
    let fixture = Fixture::new();
    let node = fixture.first().await;
    for sequence in 1..=30 {
        node.insist(usage("s1", sequence, 1)).await.expect("an answer");
    }
    let last = node.applied_seq();
    let mut after = 0;
    let mut seqs = Vec::new();
    while after < last {
        let page = node.replica.journal(Page { after, limit: 7 }, Duration::ZERO).await.expect("a page");
        after = page.last().expect("records").seq;
        seqs.extend(page.iter().map(|stored| stored.seq));
    }
    assert_eq!(seqs, (1..=last).collect::<Vec<_>>());
    let waiting = node.replica.journal(Page { after: last, limit: 10 }, LONG);
    let (page, _) = tokio::join!(waiting, node.report("s1", 31, 1));
    assert_eq!(page.expect("a page").first().expect("a record").seq, last + 1);
    node.replica.stop().await;
}

/// Both a batch and a snapshot enter the journal before their state is published.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_see_no_record_before_its_state() {
    let fixture = Fixture::new();
    let node = fixture.first().await;
    let last = node.insist(usage("s1", 1, 1)).await.expect("an answer").seq;

    // The record is far ahead, so that the node's own writes cannot reach its position.
    let shared = node.cluster.parts();
    let ahead = last + 1_000;
    let first = shared.storage.journal.get(1).expect("a journal").expect("a record");
    let position = Position { seq: ahead, ..shared.storage.journal.position() };
    shared.storage.journal.append(
        vec![StoredRecord { seq: ahead, ..first }],
        position,
        shared.published.newest().state.rules,
    );

    let replica = &node.replica;
    let page = Page { after: 0, limit: 10_000 };
    let forward = replica.journal(page, Duration::ZERO).await.expect("a page");
    let back = PageBack { before: u64::MAX, limit: 10_000, audit_only: false };
    let backward = replica.journal_back(back).await.expect("a page");
    let (audit, end) = replica.audit_records(Page { after: last, ..page }).await.expect("a page");

    assert!(forward.iter().any(|stored| stored.seq == last) && backward.iter().any(|stored| stored.seq == last));
    assert!(forward.iter().chain(&backward).chain(&audit).all(|stored| stored.seq < ahead));
    assert!((last..ahead).contains(&end));
    assert_eq!(replica.digest_at(ahead).await.expect("a journal"), None);
    assert!(shared.published.wait_for_record_after(ahead - 1).now_or_never().is_none());
    replica.stop().await;
}

/// A state that is still referenced has to be copied when it changes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_idle_node_holds_no_extra_reference_to_the_state() {
    let fixture = Fixture::new();
    let nodes = fixture.three().await;
    nodes[0].insist(usage("s1", 1, 1)).await.expect("an answer");
    for node in &nodes {
        let shared = node.cluster.parts();
        let peer = nodes.iter().find(|other| other.id != node.id).expect("three nodes").id;
        let last_response = || shared.peer_reports.get(peer).map(|heard| heard.at);
        // After two polls of the peers, the periodic tasks have released the state.
        for _ in 0..2 {
            let before = last_response();
            wait_until("the next poll", || last_response() != before).await;
        }
        let mut looks = 0..MAX_POLLS;
        let is_free = || {
            let newest = shared.published.newest();
            Arc::strong_count(&newest) == 2 && Arc::strong_count(&newest.state) == 1
        };
        assert!(looks.any(|_| is_free()), "node {} keeps a state", node.id);
    }
    for node in nodes {
        node.replica.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_quorum_a_write_is_refused_truthfully_and_only_stale_reads_work() {
    let fixture = Fixture::new();
    let [one, two, three] = fixture.three().await;
    one.insist(usage("s1", 1, 1)).await.expect("an answer");
    two.replica.stop().await;
    three.replica.stop().await;
    let deadline = tokio::time::Instant::now() + Duration::from_secs(3);
    let refused = one.replica.submit(&super::fixture::admin(), None, &usage("s1", 2, 1), deadline).await;
    assert_matches!(refused, Err(Unavailable::NoLeader | Unavailable::Unknown));
    let deadline = tokio::time::Instant::now() + Duration::from_secs(1);
    assert!(one.replica.view(Consistency::Linearizable, deadline).await.is_err());
    let stale = one.replica.view(Consistency::Stale, long_deadline()).await.expect("a view");
    assert!(stale.age > Duration::from_millis(500), "{:?}", stale.age);
    one.replica.stop().await;
}

/// A leader goes on sending heartbeats when it has lost its majority.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_only_hears_a_leader_without_a_majority_takes_no_writes() {
    let fixture = Fixture::new();
    let one = fixture.first().await;
    let two = fixture.join(&one).await;
    one.replica.promote(two.id, long_deadline()).await.expect("a voter");
    let three = fixture.join(&one).await;
    two.replica.stop().await;
    for node in [&one, &three] {
        wait_until("the quorum is lost", || node.replica.status().quorum_lost.is_some()).await;
    }
    let admin = super::fixture::admin();
    let report = usage("s1", 1, 1);
    let written =
        three.replica.submit(&admin, None, &report, tokio::time::Instant::now() + Duration::from_secs(1)).await;
    assert_matches!(written, Err(Unavailable::NoLeader | Unavailable::Unknown | Unavailable::Busy));
    assert!(three.replica.status().leader.is_none());
    three.replica.stop().await;
    one.replica.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_that_asks_for_a_read_counts_towards_the_quorum_of_its_own_leader_alone() {
    let fixture = Fixture::new();
    let [one, two, three] = fixture.three().await;
    let shared = one.cluster.parts();
    let follows = shared.peers.followed_leader(two.id, long_deadline()).await.expect("it runs");
    assert!(leadership::read_index(shared, None).await.is_some());
    two.replica.stop().await;
    three.replica.stop().await;
    assert!(leadership::read_index(shared, Some((two.id, follows))).await.is_some());
    let newer = LeaderId { term: follows.term + 1, node_id: two.id };
    assert_eq!(leadership::read_index(shared, Some((two.id, newer))).await, None);
    assert_eq!(leadership::read_index(shared, None).await, None);
    one.replica.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_quorum_a_queued_write_fails_with_no_leader() {
    let fixture = Fixture::new();
    let [one, two, three] = fixture.three().await;
    two.replica.stop().await;
    three.replica.stop().await;
    let admin = super::fixture::admin();
    let first = usage("s1", 1, 1);
    let second = usage("s1", 2, 1);
    let under_way = one.replica.submit(&admin, None, &first, long_deadline());
    // The second may still join the batch of the first, or an older entry may be applied meanwhile.
    let queued = async {
        loop {
            let deadline = tokio::time::Instant::now() + Duration::from_millis(300);
            match one.replica.submit(&admin, None, &second, deadline).await {
                Err(Unavailable::Unknown | Unavailable::Busy) => {}
                answer => return answer,
            }
        }
    };
    tokio::select! {
        biased;
        refused = queued => assert_eq!(refused.map(|answer| answer.seq), Err(Unavailable::NoLeader)),
        answer = under_way => panic!("{answer:?}"),
    }
    one.replica.stop().await;
}

/// `election` ends openraft's lease early, so another leader may be elected while a lease seems to last. That is safe
/// only as long as no read relies on one.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_read_relies_on_a_lease() {
    for leader_stays in [true, false] {
        let fixture = Fixture::new();
        let mut nodes = fixture.three().await;
        nodes[0].insist(usage("s1", 1, 1)).await.expect("an answer");
        let leader = nodes[0].replica.status().leader;
        nodes.sort_by_key(|node| (Some(node.id) == leader) != leader_stays);
        let [last, second, third] = nodes;
        // It has just heard from a quorum, and a lease lasts two seconds. Nothing is handed over.
        assert_eq!(last.used("s1").await, 1);
        tokio::join!(second.cluster.abandon(), third.cluster.abandon());
        let deadline = tokio::time::Instant::now() + Duration::from_millis(500);
        let read = last.replica.view(Consistency::Linearizable, deadline).await;
        assert!(read.is_err(), "a node that is alone has answered; it leads: {leader_stays}");
        last.cluster.abandon().await;
    }
}
