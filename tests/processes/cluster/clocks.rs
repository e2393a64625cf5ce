//! The procedure for recovering from a wrong clock.

use quartermaster_testkit::{require, wait_for};
use serde_json::json;

use crate::harness::Cluster;

/// Restarts the only node with its clock set ahead.
pub(crate) fn restart_days_ahead(cluster: &mut Cluster, days: u32) {
    cluster.nodes[0].days_ahead = days;
    cluster.restart(0);
}

#[test]
fn cluster_time_recovers_from_a_wrong_clock() {
    require!(Faketime);

    let mut cluster = Cluster::start(1);
    let claims = json!({"label": "year", "stack": "enterprise", "quota": "1TB", "expires": "2099-01-01T00:00:00Z"});
    cluster.install(&cluster.signed(&claims));
    let license = |cluster: &Cluster| cluster.run("license list").succeeds().text();
    let unhealthy = |cluster: &Cluster, what: &str| {
        wait_for(what, || {
            let status = cluster.run("status");
            let fits = status.code() == Some(5) && status.text().contains(what);
            if fits { Ok(()) } else { Err(status.text()) }
        });
    };

    restart_days_ahead(&mut cluster, 36_500);
    unhealthy(&cluster, "behind the nodes' clocks: if the clocks are correct, run quartermaster cluster time --accept");
    assert!(!license(&cluster).contains("expired"), "a large step waits for an administrator");

    cluster.run("cluster time --accept --yes").succeeds();
    assert!(license(&cluster).contains("expired"));
    assert_eq!(cluster.run("journal tail --kind set_time -o json").json()["actor"], "admin");
    restart_days_ahead(&mut cluster, 0);
    unhealthy(&cluster, "ahead of the nodes' clocks");
    cluster.run("cluster time --accept --yes").succeeds();
    assert!(!license(&cluster).contains("expired"));
    cluster.run("status").succeeds();
    restart_days_ahead(&mut cluster, 0);
    cluster.run("status").succeeds();
    assert!(!license(&cluster).contains("expired"), "a restart reads the same");
}
