//! Commands that must not repeat a misleading response of an older node.

use quartermaster_client::types::{Cluster, Member};
use quartermaster_testkit::{MockServer, Output, Reaction};

use crate::harness::node::quartermaster;

/// Returns a cluster of `n1` and `n2` with these active rules, and the newest ones that each node supports.
fn cluster(rules: u32, supported: [u32; 2]) -> Reaction {
    let member = |(id, rules)| Member { id, name: format!("n{id}"), newest_rules: Some(rules), ..Member::default() };
    let cluster = Cluster { rules, members: (1..).zip(supported).map(member).collect(), ..Cluster::default() };
    Reaction::respond(200, serde_json::to_string(&cluster).expect("a cluster is valid JSON"))
}

fn finalize(before: u32, after: u32, supported: [u32; 2]) -> Output {
    let node = MockServer::scripted([cluster(before, supported), cluster(after, supported)]);
    quartermaster(&format!("cluster upgrade --finalize --yes --addr {}", node.url)).run()
}

#[test]
fn finalizing_fails_only_if_an_old_node_has_prevented_it() {
    finalize(11, 11, [11, 12]).exits(6).prints("upgrade the remaining nodes: n1").does_not_print("is now active");
    finalize(10, 11, [11, 12]).succeeds().prints("11 is now active").prints("upgrade the remaining nodes: n1");
    finalize(11, 11, [11, 11]).succeeds().prints("11 is now active").does_not_print("remaining");
}

#[test]
fn an_update_prints_the_new_address_although_the_follower_lags() {
    let node = MockServer::scripted([cluster(11, [11, 11])]);
    let update = format!("cluster update 2 --peer n2.new.example:8090 -o json --addr {}", node.url);
    let output = quartermaster(&update).run().succeeds().json();
    assert_eq!(output["items"][0]["peer"], "");
    assert_eq!(output["items"][1]["peer"], "n2.new.example:8090");
}
