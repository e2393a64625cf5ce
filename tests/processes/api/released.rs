//! A program that was written against the latest release keeps working.

#[expect(clippy::field_reassign_with_default, reason = "outside this workspace, the types are non-exhaustive")]
#[expect(clippy::unneeded_wildcard_pattern, reason = "the program names the fields that it relies on")]
#[path = "../../released/0.15/client.rs"]
mod program;

use std::fs;

use serde_json::json;

use crate::harness::node::Node;
use crate::harness::{ADMIN, PASSWORD};
use crate::seat::example_program::{customer, example, license};

#[test]
fn the_program_of_the_latest_release_runs() {
    let cluster = customer(1);
    cluster.install(&cluster.signed_license("10TB"));
    license(&cluster, &json!({}));

    fs::write(cluster.path("stranger.json"), r#"{"quota": "1GB"}"#).unwrap();
    cluster.anonymous("license keygen --out stranger.pem").run().succeeds();
    cluster.anonymous("license sign --key stranger.pem --claims stranger.json --out stranger.lic").run().succeeds();

    let shards = |limit| {
        let claims = json!({
            "owner": "the tests", "ram_shards_limit": limit, "flash_shards_limit": 0,
            "activation_date": "2026-01-01T00:00:00Z", "expiration_date": "2099-01-01T00:00:00Z",
        });
        cluster.signed_as("redis", &claims)
    };
    let lapsing = |expires| {
        let claims = json!({"label": expires, "seats": [{"type": "lapsing", "count": 2}], "expires": expires});
        cluster.signed_as("native", &claims)
    };
    let documents = program::Documents {
        issuer: fs::read_to_string(example("example-issuer.pem.pub")).unwrap(),
        volumes: ["1GB", "2GB"].map(|quota| cluster.signed_license(quota)),
        shards: [24, 48].map(shards),
        lapsing: ["2098-12-31", "2099-12-31"].map(lapsing),
        untrusted: ["stranger.pem.pub", "stranger.lic"].map(|name| fs::read_to_string(cluster.path(name)).unwrap()),
    };

    let nodes = cluster.nodes.iter().map(Node::url).collect();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(program::run(nodes, ADMIN, PASSWORD, documents)).expect("it works as it did");
}
