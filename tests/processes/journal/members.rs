//! The records of who has asked for a change of the cluster.

use serde_json::{Value, json};

use crate::harness::Cluster;

fn requests(cluster: &Cluster) -> Vec<Value> {
    let page = cluster.get(0, "/api/v1/journal?audit=true&actor=admin&outcome=done&limit=0");
    let is_request = |record: &&Value| record["command"].as_str().is_some_and(|kind| kind.starts_with("request_"));
    page["records"].as_array().expect("records").iter().filter(is_request).cloned().collect()
}

#[test]
fn each_change_of_a_member_names_who_asked_from_where_and_why() {
    let cluster = Cluster::licensed(3);
    let promotions: Vec<Value> = requests(&cluster).iter().map(|record| record["events"][0]["node"].clone()).collect();
    assert_eq!(promotions, [2, 3]);

    let api = cluster.nodes[2].url().replace("127.0.0.1", "localhost");
    cluster.run("cluster remove 3 --yes --dry-run").succeeds();
    for change in ["transfer 2", &format!("update 3 --api {api}"), "remove 3 --yes"] {
        cluster.run(&format!("cluster {change} --reason CHG-7")).succeeds().does_not_print("warning");
    }

    let records = &requests(&cluster)[2..];
    let kinds: Vec<&Value> = records.iter().map(|record| &record["command"]).collect();
    assert_eq!(kinds, ["request_transfer", "request_move", "request_removal"]);
    for record in records {
        assert_eq!((&record["origin"]["address"], &record["origin"]["reason"]), (&json!("127.0.0.1"), &json!("CHG-7")));
    }
    let name = &records[1]["about"];
    let moved =
        json!({"event": "node_change_requested", "node": 3, "name": name, "change": "move", "peer": null, "api": api});
    assert_eq!(records[1]["events"], json!([moved]));
    cluster.run("journal tail --kind remove_node").prints("system");
}
