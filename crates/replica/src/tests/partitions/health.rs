//! Tests of health reports and membership changes when disks hang or nodes are down.

use std::assert_matches;
use std::sync::Arc;
use std::time::Duration;

use quartermaster_types::api::MemberRole;
use tokio::time::Instant;

use super::machine::Ending;
use super::operator;
use super::plan::Fault::SlowSyncs;
use super::testbed::{Setup, Testbed};
use crate::cluster::joint;
use crate::host::disk::HANGS;
use crate::peers::messages::MembersCall::{self, Promote, Remove, Transfer};
use crate::tests::durability::reports;
use crate::tests::fixture::{Node, long_deadline, wait_until};
use crate::{Unavailable, host};

fn hang(testbed: &Testbed, id: u64, hangs: bool) {
    testbed.machine(id).process.disk.set_sync_time(if hangs { HANGS } else { Duration::ZERO });
}

fn voters(node: &Node) -> Vec<u64> {
    let members = node.replica.status().members;
    members.iter().filter(|member| member.role != MemberRole::Learner).map(|member| member.id).collect()
}

async fn assert_refused(testbed: &Testbed, at: u64, change: MembersCall, words: &str) {
    let result = testbed.change(at, change, long_deadline()).await;
    assert_matches!(&result, Err(Unavailable::Membership(why)) if why.contains(words));
}

async fn add_learner(testbed: &Testbed) {
    let id = operator::join(testbed).await;
    testbed.node(id).wait_until_serving().await;
}

#[test]
fn an_idle_cluster_commits_without_records_and_notices_that_most_disks_hang() {
    Setup::voters(3).check(async |testbed: &Testbed| {
        let one = testbed.node(1);
        let applied = || one.cluster.parts().published.newest().index();
        let index = applied();
        let seq = one.applied_seq();
        wait_until("it commits", || applied() >= index + 3).await;
        assert_eq!(one.applied_seq(), seq);
        assert!(one.report_of(2).sync.is_some() && one.replica.status().members[1].round_trip.is_some());

        hang(testbed, 2, true);
        hang(testbed, 3, true);
        let nodes = testbed.running();
        wait_until("no node is ready", || nodes.iter().all(|node| node.replica.status().quorum_lost.is_some())).await;
        wait_until("both disks show", || (2..=3).all(|id| one.report_of(id).disk_hangs().is_some())).await;
        assert_eq!(one.report_of(1).disk_hangs(), None);

        testbed.set_faults(&[]);
        wait_until("all are ready", || (1..=3).all(|id| one.report_of(id).takes_writes == Some(true))).await;
        reports(&nodes[1], 1..=1).await;
    });
}

#[test]
fn a_leader_whose_disk_hangs_hands_over_and_can_be_removed() {
    Setup::voters(3).check(async |testbed: &Testbed| {
        let two = testbed.node(2);
        hang(testbed, 1, true);
        wait_until("another node leads", || two.replica.status().leader.is_some_and(|leader| leader != 1)).await;
        reports(&two, 1..=3).await;

        assert_refused(testbed, 2, Transfer(1), "unresponsive").await;
        assert_refused(testbed, 2, Remove(3), "only 1 of 2 voters would be live").await;
        testbed.change(2, Remove(1), long_deadline()).await.unwrap();
        reports(&testbed.node(3), 4..=5).await;
        assert_eq!((two.used("s1").await, voters(&two)), (50, vec![2, 3]));
    });
}

#[test]
fn a_learner_that_is_down_or_hangs_is_not_promoted_and_writes_go_on() {
    Setup::voters(1).check(async |testbed: &Testbed| {
        add_learner(testbed).await;
        hang(testbed, 2, true);
        assert_refused(testbed, 1, Promote(2), "node 2 is not acknowledging").await;
        testbed.end(2, Ending::Kill);
        assert_refused(testbed, 1, Promote(2), "node 2 is not acknowledging").await;

        reports(&testbed.node(1), 1..=1).await;
        assert_eq!(voters(&testbed.node(1)), [1]);
        testbed.change(1, Remove(2), long_deadline()).await.unwrap();
    });
}

#[test]
fn a_transfer_to_a_node_that_is_down_is_refused_without_an_election() {
    Setup::voters(3).check(async |testbed: &Testbed| {
        let status = || testbed.node(1).replica.status();
        let term = status().term;
        testbed.end(3, Ending::Kill);

        assert_refused(testbed, 2, Transfer(3), "down").await;
        assert_eq!((status().term, status().leader), (term, Some(1)));
        testbed.change(2, Remove(3), long_deadline()).await.unwrap();
    });
}

#[test]
fn a_half_done_promotion_is_not_reported_as_done_and_is_finished_after_its_leader_died() {
    Setup::voters(1).check(async |testbed: &Testbed| {
        add_learner(testbed).await;
        // The learner fails right after the leader has checked it.
        hang(testbed, 2, true);
        let one = testbed.node(1);
        let members = Arc::clone(&one.cluster.parts().published.newest().membership);
        let raft = one.cluster.parts().raft().unwrap();
        host::select! {
            done = joint::change_voters(raft, &members, [1, 2].into()) => panic!("{done:?}"),
            () = wait_until("it is proposed", || voters(&one) == [1, 2]) => {}
        }
        let proposed = raft.with_raft_state(|state| state.membership_state.effective().get_joint_config().len());
        assert_eq!(proposed.await.unwrap(), 2, "even a single voter is added through a joint configuration");
        let soon = Instant::now() + Duration::from_secs(1);
        assert_eq!(testbed.change(1, Promote(2), soon).await, Err(Unavailable::Unknown));

        testbed.end(1, Ending::Kill);
        testbed.set_faults(&[]);
        hang(testbed, 2, false);
        let one = testbed.node(1);
        one.wait_until_serving().await;
        let voter_sets = || one.cluster.parts().published.newest().membership.membership().get_joint_config().clone();
        wait_until("the second half is committed", || voter_sets() == [[1, 2].into()]).await;
        testbed.change(1, Promote(2), long_deadline()).await.unwrap();
    });
}

#[test]
fn a_stopping_leader_passes_over_a_voter_that_lags() {
    Setup::voters(3).check(async |testbed: &Testbed| {
        let one = testbed.node(1);
        let reaches_all = |id| one.report_of(id).reaches.is_some_and(|peers| peers.len() == 2);
        wait_until("the followers reach each other", || reaches_all(2) && reaches_all(3)).await;
        testbed.set_faults(&[SlowSyncs(vec![1], 500)]);
        reports(&one, 1..=3).await;
        let term = one.replica.status().term;

        testbed.stop(&[1]).await;
        let status = || testbed.node(3).replica.status();
        wait_until("another node leads", || status().leader.is_some_and(|leader| leader != 1)).await;
        assert_eq!((status().leader, status().term), (Some(3), term + 1));
    });
}

#[test]
fn a_silent_node_keeps_its_version_but_its_condition_becomes_unknown() {
    Setup::voters(3).check(async |testbed: &Testbed| {
        let report = || testbed.node(1).report_of(3);
        wait_until("it has reported", || report().takes_writes == Some(true) && report().disk.is_some()).await;

        testbed.end(3, Ending::PowerCut);
        wait_until("its report is outdated", || report().takes_writes.is_none()).await;
        assert_eq!(report().version.as_deref(), Some(env!("CARGO_PKG_VERSION")));
        assert!(report().disk.is_some() && report().reaches.is_none());
    });
}
