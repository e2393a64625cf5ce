//! Programs written against earlier releases keep working.

#[path = "../../released/0.8/client.rs"]
mod eighth;
#[path = "../../released/0.11/client.rs"]
mod eleventh;
#[expect(clippy::field_reassign_with_default, reason = "outside this workspace, the types are non-exhaustive")]
#[path = "../../released/0.5/client.rs"]
mod fifth;
#[path = "../../released/0.1/client.rs"]
mod first;
#[expect(clippy::field_reassign_with_default, reason = "outside this workspace, the types are non-exhaustive")]
#[path = "../../released/0.4/client.rs"]
mod fourth;
#[path = "../../released/0.9/client.rs"]
mod ninth;
#[path = "../../released/0.2/client.rs"]
mod second;
#[expect(clippy::field_reassign_with_default, reason = "outside this workspace, the types are non-exhaustive")]
#[path = "../../released/0.7/client.rs"]
mod seventh;
#[expect(clippy::field_reassign_with_default, reason = "outside this workspace, the types are non-exhaustive")]
#[path = "../../released/0.6/client.rs"]
mod sixth;
#[path = "../../released/0.10/client.rs"]
mod tenth;
#[path = "../../released/0.3/client.rs"]
mod third;

use crate::harness::{ADMIN, PASSWORD};
use crate::seat::example_program::{customer, example, license};

#[test]
fn the_programs_of_all_releases_run() {
    let cluster = customer(1);
    cluster.install(&cluster.signed_license("10TB"));
    license(&cluster, &serde_json::json!({}));
    let nodes = || cluster.nodes.iter().map(crate::harness::node::Node::url).collect();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let read = runtime.block_on(first::run(nodes(), ADMIN, PASSWORD)).expect("it works as it did");
    assert!(read > 0);
    runtime.block_on(second::run(nodes(), ADMIN, PASSWORD)).expect("it works as it did");
    let issuer = std::fs::read_to_string(example("example-issuer.pem.pub")).expect("the example's key");
    runtime.block_on(third::run(nodes(), ADMIN, PASSWORD, &issuer)).expect("it works as it did");
    runtime.block_on(fourth::run(nodes(), ADMIN, PASSWORD)).expect("it works as it did");
    let licenses = ["1GB", "2GB"].map(|quota| cluster.signed_license(quota));
    runtime.block_on(fifth::run(nodes(), ADMIN, PASSWORD, licenses)).expect("it works as it did");
    runtime.block_on(sixth::run(nodes(), ADMIN, PASSWORD)).expect("it works as it did");
    runtime.block_on(seventh::run(nodes(), ADMIN, PASSWORD)).expect("it works as it did");

    let mut shards = serde_json::json!({
        "owner": "the tests", "ram_shards_limit": 24, "flash_shards_limit": 0,
        "activation_date": "2026-01-01T00:00:00Z", "expiration_date": "2099-01-01T00:00:00Z",
    });
    cluster.install(cluster.signed_as("redis", &shards).as_bytes());
    runtime.block_on(eighth::run(nodes(), ADMIN, PASSWORD)).expect("it works as it did");

    shards["ram_shards_limit"] = 48.into();
    let renewal = cluster.signed_as("redis", &shards);
    runtime.block_on(ninth::run(nodes(), ADMIN, PASSWORD, renewal)).expect("it works as it did");

    let read_file = |name| std::fs::read_to_string(cluster.path(name)).expect("a file");
    std::fs::write(cluster.path("stranger.json"), r#"{"quota": "1GB"}"#).expect("written");
    cluster.anonymous("license keygen --out stranger.pem").run().succeeds();
    cluster.anonymous("license sign --key stranger.pem --claims stranger.json --out stranger.lic").run().succeeds();
    let (key, untrusted) = (read_file("stranger.pem.pub"), read_file("stranger.lic"));
    runtime.block_on(tenth::run(nodes(), ADMIN, PASSWORD, key, &untrusted)).expect("it works as it did");

    let licenses = ["2098-12-31", "2099-12-31"].map(|expires| {
        let claims =
            serde_json::json!({"label": expires, "seats": [{"type": "lapsing", "count": 2}], "expires": expires});
        cluster.signed_as("native", &claims)
    });
    runtime.block_on(eleventh::run(nodes(), ADMIN, PASSWORD, licenses)).expect("it works as it did");
}
