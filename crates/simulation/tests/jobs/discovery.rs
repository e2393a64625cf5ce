//! Jobs and clients that know only one address.

use std::assert_matches;
use std::sync::Arc;
use std::time::Duration;

use quartermaster_client::{Client, ClientError, Discovery, PLACE_EXPIRED, Request};
use quartermaster_core::domain::state::NEWEST_RULES;
use quartermaster_simulation::{Cluster, Fault, Path};
use tokio::time::{Instant, sleep};

use crate::plan::{Capacity, Entrance, Episode, Incident, JobPlan, LONG_WAIT, Plan};
use crate::policy::USERS;
use crate::site::Site;

/// The ways in which a node's machine can be lost.
const LOSSES: [Fault; 5] = [
    Fault::ConnectionRefused,
    Fault::ConnectionClosed,
    Fault::ConnectTimeout,
    Fault::Dropped,
    Fault::Proxy { status: 404, after_write: false },
];

/// Runs a job for two leases while another waits for its seat. Their address fails for good after ten seconds.
fn lose_first_address(entrance: Entrance, fault: Fault) -> String {
    let job = |duration| JobPlan {
        user: USERS[0],
        submitted: 0,
        types: &["solver"],
        wait: Some(2_000),
        grace: 0,
        on_loss: None,
        entrance,
        preparation: 1,
        duration,
        hides_exit_code: false,
        ignores_sigterm: false,
    };
    let incident = Incident::Path { job: None, fault, is_total: false };
    let episodes = vec![Episode { from: 10, until: LONG_WAIT, incident }];
    let capacity = Capacity { issued: 1, spare: 0, mesh: 1, solver: 1 };
    let plan = Plan { capacity, fault_percent: 0, jobs: vec![job(1_800), job(20)], episodes };
    Site::new(NEWEST_RULES, plan, &mut fastrand::Rng::with_seed(0)).run().join("\n")
}

#[test]
fn jobs_keep_their_seats_and_places_after_their_only_node_is_lost() {
    for fault in LOSSES {
        let trace = lose_first_address(Entrance::OneNode, fault);
        assert!(!trace.contains("stopping the program") && !trace.contains(PLACE_EXPIRED), "{trace}");
        assert!(trace.contains("node1 starts its program"), "{trace}");
    }
}

#[test]
fn a_job_never_goes_past_its_load_balancer() {
    let trace = lose_first_address(Entrance::LoadBalancer, Fault::ConnectionRefused);
    assert!(trace.contains("stopping the program") && !trace.contains("node1 starts its program"), "{trace}");
}

/// Returns a client with the least privileges that was given the first node, and has learned the others.
async fn informed_client() -> (Arc<Cluster>, Arc<Path>, Client) {
    let cluster = Cluster::new(NEWEST_RULES);
    cluster.create_user("batch", "seat_holder");
    let path = Path::new(&cluster, 0);
    path.announce_addresses();

    let client = path.client(1, &cluster.create_token("batch").1).with_discovery(Discovery::default());
    client.whoami().await.expect("the node is up");
    path.take_trace();
    (cluster, path, client)
}

/// Returns the index of the address that serves a read.
async fn server(client: &Client) -> usize {
    let node = client.send(Request::sessions()).await.expect("a node serves it").node;
    quartermaster_simulation::ADDRESSES.iter().position(|address| *address == node).expect("a known address")
}

#[tokio::test(start_paused = true)]
async fn the_given_address_comes_first_again_once_it_is_back() {
    let (_, path, client) = informed_client().await;
    assert_eq!(server(&client).await, 0);
    assert_eq!(path.take_trace().len(), 1, "members are not probed without a failure");

    path.set_lasting_faults([Some(Fault::Dropped), Some(Fault::ConnectTimeout), None]);
    assert_eq!(server(&client).await, 2);

    path.set_lasting_faults([None; 3]);
    sleep(Duration::from_secs(60)).await;
    assert_eq!(server(&client).await, 0);
}

#[tokio::test(start_paused = true)]
async fn unreachable_members_take_no_time_from_the_given_address() {
    for hidden in [Fault::ConnectTimeout, Fault::Dropped] {
        let (_, path, client) = informed_client().await;
        let unavailable = Fault::Proxy { status: 503, after_write: false };
        path.set_lasting_faults([Some(unavailable), Some(hidden), Some(hidden)]);

        // The default timeout is 15 seconds.
        let recover = async {
            sleep(Duration::from_millis(14_900)).await;
            path.set_lasting_faults([None, Some(hidden), Some(hidden)]);
        };
        let started = Instant::now();
        assert_eq!(tokio::join!(server(&client), recover).0, 0);
        assert!(started.elapsed() <= Duration::from_secs(16));
    }
}

#[tokio::test(start_paused = true)]
async fn a_member_of_another_cluster_gets_no_request() {
    let (cluster, path, client) = informed_client().await;
    cluster.restore(cluster.replica.save());
    path.set_lasting_faults([Some(Fault::ConnectionRefused), None, None]);

    let error = client.send(Request::return_session(1)).await.expect_err("no node serves it");
    assert_matches!(error, ClientError::NoNode { .. });
    assert_eq!(error.tried()[1].why, "it belongs to another cluster");
    assert!(path.take_trace().iter().all(|sent| sent.fault.is_some() || sent.line == "GET /api/v1/whoami"));

    // The given address decides which cluster is meant.
    path.set_lasting_faults([None; 3]);
    assert_eq!(server(&client).await, 0);
    path.set_lasting_faults([Some(Fault::ConnectionRefused), None, None]);
    assert_ne!(server(&client).await, 0);
}

#[tokio::test(start_paused = true)]
async fn a_health_check_stays_with_its_node() {
    let (_, path, client) = informed_client().await;
    path.set_lasting_faults([Some(Fault::ConnectionRefused), None, None]);

    client.send(Request::root(["readyz"])).await.expect_err("the node is down");
    assert!(path.take_trace().iter().all(|sent| sent.fault.is_some()));
}
