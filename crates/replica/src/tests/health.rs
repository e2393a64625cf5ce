//! Tests of health reports and membership changes when disks hang or nodes are down.

use std::time::Duration;

use quartermaster_types::api::MemberRole;

use super::durability::reports;
use super::fixture::{Fixture, Node, long_deadline, wait_until};
use crate::Unavailable;
use crate::store::slow_disk::{HANGS, set_sync_time};
use crate::types::NodeHealth;

/// What `at` knows of a member's health.
pub(crate) fn health(at: &Node, of: u64) -> NodeHealth {
    let member = at.replica.status().members.into_iter().find(|member| member.id == of);
    member.and_then(|member| member.health).unwrap_or_default()
}

fn hang(node: &Node, hangs: bool) {
    set_sync_time(&node.dir, if hangs { HANGS } else { Duration::ZERO });
}

fn voters(node: &Node) -> Vec<u64> {
    node.replica
        .status()
        .members
        .iter()
        .filter(|member| member.role != MemberRole::Learner)
        .map(|member| member.id)
        .collect()
}

fn is_refused(result: &Result<(), Unavailable>, words: &str) -> bool {
    matches!(result, Err(Unavailable::Membership(why)) if why.contains(words))
}

async fn stop(nodes: impl IntoIterator<Item = Node>) {
    for node in nodes {
        hang(&node, false);
        node.replica.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_idle_cluster_commits_without_records_and_notices_that_most_disks_hang() {
    let fixture = Fixture::new();
    let nodes = fixture.three().await;
    let applied = || nodes[0].replica.stats().unwrap().applied.unwrap();
    let index = applied();
    let seq = nodes[0].applied_seq();
    wait_until("it commits", || applied() >= index + 3).await;
    assert_eq!(nodes[0].applied_seq(), seq);
    wait_until("times are known", || {
        health(&nodes[0], 2).sync.is_some() && nodes[0].replica.status().members[1].round_trip.is_some()
    })
    .await;

    nodes[1..].iter().for_each(|node| hang(node, true));
    wait_until("no node is ready", || nodes.iter().all(|node| node.replica.status().quorum_lost.is_some())).await;
    wait_until("both disks show", || [2, 3].iter().all(|of| health(&nodes[0], *of).disk_hangs().is_some())).await;
    assert_eq!(health(&nodes[0], 1).disk_hangs(), None);

    nodes.iter().for_each(|node| hang(node, false));
    wait_until("all are ready", || (1..=3).all(|of| health(&nodes[0], of).takes_writes)).await;
    reports(&nodes[1], 1..=1).await;
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_disk_hangs_hands_over_and_can_be_removed() {
    let fixture = Fixture::new();
    let [one, two, three] = fixture.three().await;
    hang(&one, true);
    wait_until("another node leads", || two.replica.status().leader.is_some_and(|leader| leader != one.id)).await;
    reports(&two, 1..=3).await;
    assert!(is_refused(&two.replica.transfer(one.id, long_deadline()).await, "unresponsive"));
    assert!(is_refused(&two.replica.remove(three.id, long_deadline()).await, "only 1 of 2 voters would be live"));
    two.replica.remove(one.id, long_deadline()).await.unwrap();
    reports(&three, 4..=5).await;
    assert_eq!((two.used("s1").await, voters(&two)), (50, vec![2, 3]));
    stop([one, two, three]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_learner_that_is_down_or_hangs_is_not_promoted_and_writes_go_on() {
    let fixture = Fixture::new();
    let one = fixture.first().await;
    let two = fixture.join(&one).await;
    hang(&two, true);
    assert!(is_refused(&one.replica.promote(two.id, long_deadline()).await, "node 2 is not acknowledging"));
    hang(&two, false);
    two.cluster.abandon().await;
    assert!(is_refused(&one.replica.promote(two.id, long_deadline()).await, "node 2 is not acknowledging"));
    reports(&one, 1..=1).await;
    assert_eq!(voters(&one), [1]);
    one.replica.remove(two.id, long_deadline()).await.unwrap();
    one.replica.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transfer_to_a_node_that_is_down_is_refused_without_an_election() {
    let fixture = Fixture::new();
    let [one, two, three] = fixture.three().await;
    let term = one.replica.status().term;
    three.cluster.abandon().await;
    assert!(is_refused(&two.replica.transfer(three.id, long_deadline()).await, "down"));
    assert_eq!((one.replica.status().term, one.replica.status().leader), (term, Some(one.id)));
    two.replica.remove(three.id, long_deadline()).await.unwrap();
    stop([one, two]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_half_done_promotion_is_not_reported_as_done_and_is_finished_after_its_leader_died() {
    let fixture = Fixture::new();
    let one = fixture.first().await;
    let two = fixture.join(&one).await;
    // The learner fails right after the leader has checked it.
    hang(&two, true);
    let change = openraft::ChangeMembers::AddVoterIds([two.id].into());
    let raft = one.cluster.parts().raft().unwrap();
    tokio::select! {
        done = raft.change_membership(change, true) => panic!("{done:?}"),
        () = wait_until("it is proposed", || voters(&one) == [1, 2]) => {}
    }
    let soon = tokio::time::Instant::now() + Duration::from_secs(1);
    assert_eq!(one.replica.promote(two.id, soon).await, Err(Unavailable::Unknown));
    one.cluster.abandon().await;
    let one = fixture.restart(&one);
    hang(&two, false);
    one.wait_until_serving().await;
    let voter_sets = || one.cluster.parts().published.newest().membership.membership().get_joint_config().clone();
    wait_until("the second half is committed", || voter_sets() == [[1, 2].into()]).await;
    one.replica.promote(two.id, long_deadline()).await.unwrap();
    stop([one, two]).await;
}
