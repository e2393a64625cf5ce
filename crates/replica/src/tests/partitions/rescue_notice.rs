//! A site with three voters, whose cluster is given up for one that is rescued from the standby, node 4.
//!
//! The testbed fails a scenario in which a node stops although that was not expected.

use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::join_all;
use quartermaster_core::domain::cluster::node::NodeAddress;
use quartermaster_core::domain::cluster::restore::RestoreCluster;
use quartermaster_core::domain::time::Moment;
use quartermaster_system::identity::{ClusterCa, RescueNotice};
use tokio::time::{Instant, sleep};

use super::machine::Ending;
use super::operator::join;
use super::plan::Fault::{self, Cut, PowerCut, RoundTrip};
use super::plan::MAX_ROUND_TRIP_MS;
use super::testbed::{Setup, Testbed};
use crate::offline::{add_rescue_notice, ignore_rescue, write_first_command};
use crate::tests::fixture::{CLUSTER, usage, wait_until};
use crate::types::TwoClusters;

const VOTERS: [u64; 3] = [1, 2, 3];
const STANDBY: u64 = 4;
const RESCUED: &str = "0190a0e2-0000-7000-8000-000000000002";
/// Within this time, a node has heard a notice, asked the voters, and acted.
const ACTED: Duration = Duration::from_secs(8);

fn cut_link() -> Fault {
    Cut(vec![0, 1, 2], vec![3])
}

fn power_failure() -> Fault {
    PowerCut(vec![0, 1, 2])
}

/// Runs a scenario with a standby, and passes it the notice that a rescue with the cluster's CA would sign.
fn check(scenario: impl AsyncFnOnce(&Testbed, RescueNotice) + 'static) {
    Setup::voters(3).check(async move |testbed: &Testbed| {
        let authority = ClusterCa::create(CLUSTER).expect("an authority");
        authority.certificate().clone_into(&mut testbed.trusted_cas.lock());

        assert_eq!(join(testbed).await, STANDBY);
        testbed.members.borrow_mut().insert(STANDBY);
        testbed.node(STANDBY).wait_until_serving().await;
        sleep(Duration::from_secs(1)).await;

        scenario(testbed, RescueNotice::sign(&authority, CLUSTER, RESCUED).expect("signed")).await;
    });
}

/// Does what `cluster rescue` does to the standby, and starts it.
async fn rescue(testbed: &Testbed, notice: Option<RescueNotice>) {
    let node = testbed.node(STANDBY);
    let member = node.cluster.parts().member.clone();
    let address = NodeAddress { name: member.name.into(), peer: member.peer.into(), api: member.api.into() };
    let first = RestoreCluster {
        from: CLUSTER.into(),
        seq: node.applied_seq(),
        cluster_id: RESCUED.into(),
        node: STANDBY,
        address,
        end_tokens: false,
        now: Moment(0),
    };
    testbed.stop(&[STANDBY]).await;

    let disk = testbed.machine(STANDBY).disk;
    write_first_command(&disk, &first).expect("a writable disk");
    if let Some(notice) = notice {
        add_rescue_notice(&disk, notice).expect("a writable disk");
    }
    testbed.clusters.borrow_mut().insert(STANDBY, RESCUED);
    testbed.start(STANDBY);
    testbed.node(STANDBY).wait_until_serving().await;
}

/// Lets the cluster's majority have worked for this long, without simulating all that time.
async fn age(testbed: &Testbed, time: Duration) {
    testbed.node(1).cluster.parts().rescue_notice.majority_time.extend(time);
    sleep(Duration::from_secs(2)).await;
}

async fn wait_until_stopped(testbed: &Testbed) {
    testbed.expects_rescue_notice.set(true);
    let nodes = VOTERS.map(|id| testbed.node(id));
    for reason in join_all(nodes.iter().map(|node| node.wait_for_failure())).await {
        assert!(reason.contains(&format!("was given up, and cluster {RESCUED} has replaced it")), "{reason}");
    }
    testbed.stop(&VOTERS).await;
}

async fn assert_old_cluster_serves(testbed: &Testbed) {
    sleep(ACTED).await;
    for id in VOTERS {
        testbed.node(id).insist(usage(&format!("s{id}"), 1, 1)).await.expect("a response");
    }
}

fn two_clusters(testbed: &Testbed, id: u64) -> Option<TwoClusters> {
    testbed.node(id).report_of(id).two_clusters
}

fn override_rescue(testbed: &Testbed, new_cluster: &str) {
    for id in VOTERS {
        ignore_rescue(&testbed.machine(id).disk, new_cluster).expect("a writable disk");
    }
}

#[test]
fn a_site_that_returns_never_serves_until_the_rescue_is_overridden() {
    check(async |testbed, notice| {
        age(testbed, Duration::from_hours(24)).await;
        testbed.set_faults(&[power_failure()]);
        rescue(testbed, Some(notice)).await;

        testbed.set_faults(&[RoundTrip(vec![3], MAX_ROUND_TRIP_MS)]);
        wait_until_stopped(testbed).await;
        for id in VOTERS {
            assert!(!testbed.node(id).cluster.parts().has_served.load(Ordering::Relaxed), "node {id}");
        }
        assert_eq!(two_clusters(testbed, STANDBY), None);

        // The nodes remember why they have stopped, and only the right id overrides that.
        override_rescue(testbed, "0190a0e2-0000-7000-8000-000000000003");
        testbed.set_faults(&[cut_link()]);
        wait_until_stopped(testbed).await;

        override_rescue(testbed, RESCUED);
        testbed.expects_rescue_notice.set(false);
        testbed.set_faults(&[]);
        assert_old_cluster_serves(testbed).await;
    });
}

#[test]
fn a_site_that_returns_behind_a_cut_link_stops_if_it_hears_within_ten_minutes() {
    check(async |testbed, notice| {
        testbed.set_faults(&[power_failure()]);
        rescue(testbed, Some(notice)).await;

        let started = Instant::now();
        testbed.set_faults(&[cut_link()]);
        wait_until("a node takes part", || testbed.node(1).cluster.phase().borrow().runs()).await;
        assert!(started.elapsed() <= Duration::from_secs(2), "it waited {:?} for the standby", started.elapsed());
        assert_old_cluster_serves(testbed).await;

        age(testbed, Duration::from_secs(9 * 60 + 45)).await;
        testbed.set_faults(&[]);
        wait_until_stopped(testbed).await;
    });
}

#[test]
fn a_cluster_behind_a_cut_link_keeps_serving_until_all_its_voters_restart_together() {
    check(async |testbed, notice| {
        age(testbed, Duration::from_secs(9 * 60 + 50)).await;
        testbed.set_faults(&[cut_link()]);
        rescue(testbed, Some(notice)).await;

        // The gap is too short to be a break.
        testbed.set_faults(&[cut_link(), Cut(vec![0], vec![1, 2]), Cut(vec![1], vec![2])]);
        sleep(Duration::from_secs(15)).await;
        testbed.set_faults(&[cut_link()]);
        assert_old_cluster_serves(testbed).await;

        testbed.set_faults(&[]);
        let both = Some(TwoClusters { old_cluster: CLUSTER.to_owned(), new_cluster: RESCUED.to_owned() });
        wait_until("all nodes report both clusters", || (1..=4).all(|id| two_clusters(testbed, id) == both)).await;

        for id in VOTERS {
            testbed.stop(&[id]).await;
            testbed.start(id);
            testbed.node(id).wait_until_serving().await;
        }
        assert_old_cluster_serves(testbed).await;

        testbed.stop(&VOTERS).await;
        testbed.set_faults(&[]);
        wait_until_stopped(testbed).await;
        wait_until("the problem ends", || two_clusters(testbed, STANDBY).is_none()).await;
    });
}

#[test]
fn a_voter_that_has_lost_its_majority_for_30_seconds_stops() {
    check(async |testbed, notice| {
        age(testbed, Duration::from_hours(24)).await;
        testbed.set_faults(&[PowerCut(vec![1, 2])]);
        rescue(testbed, Some(notice)).await;
        sleep(Duration::from_secs(20)).await;

        testbed.expects_rescue_notice.set(true);
        assert!(testbed.node(1).wait_for_failure().await.contains("was given up"));
    });
}

#[test]
fn the_override_applies_to_serving_nodes_and_outlasts_their_restart() {
    check(async |testbed, notice| {
        age(testbed, Duration::from_mins(10)).await;
        rescue(testbed, Some(notice)).await;
        wait_until("the problem begins", || VOTERS.iter().all(|&id| two_clusters(testbed, id).is_some())).await;

        override_rescue(testbed, RESCUED);
        wait_until("the problem ends", || VOTERS.iter().all(|&id| two_clusters(testbed, id).is_none())).await;

        testbed.stop(&VOTERS).await;
        testbed.set_faults(&[]);
        assert_old_cluster_serves(testbed).await;
    });
}

#[test]
fn a_cluster_without_a_notice_at_the_address_of_the_standby_stops_nothing() {
    check(async |testbed, _notice| {
        for id in VOTERS {
            testbed.end(id, Ending::Kill);
        }
        rescue(testbed, None).await;

        testbed.set_faults(&[]);
        assert_old_cluster_serves(testbed).await;
    });
}
