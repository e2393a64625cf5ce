//! Commands that must not repeat a misleading response of an older node.

use quartermaster_client::types::{Cluster, Member};
use quartermaster_testkit::{MockServer, Reaction};

use crate::harness::node::quartermaster;

/// Returns a cluster of `n1` and `n2` with these active rules, and the newest ones that each node supports.
fn cluster(rules: u32, supported: [u32; 2]) -> Reaction {
    let member = |(id, rules)| Member { id, name: format!("n{id}"), newest_rules: Some(rules), ..Member::default() };
    let cluster = Cluster { rules, members: (1..).zip(supported).map(member).collect(), ..Cluster::default() };
    Reaction::respond(200, serde_json::to_string(&cluster).expect("a cluster is valid JSON"))
}

#[test]
fn an_update_prints_the_new_address_although_the_follower_lags() {
    let node = MockServer::scripted([cluster(11, [11, 11])]);
    let update = format!("cluster update 2 --peer n2.new.example:8090 -o json --addr {}", node.url);
    let output = quartermaster(&update).run().succeeds().json();
    assert_eq!(output["items"][0]["peer"], "");
    assert_eq!(output["items"][1]["peer"], "n2.new.example:8090");
}
