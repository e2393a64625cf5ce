//! Programs written against earlier releases keep working.

#[path = "../released/f014c14/client.rs"]
mod first;
#[expect(clippy::field_reassign_with_default, reason = "outside this workspace, the types are non-exhaustive")]
#[path = "../released/1158ab4/client.rs"]
mod fourth;
#[path = "../released/35f2d7e/client.rs"]
mod second;
#[path = "../released/7a7d9ae/client.rs"]
mod third;

use super::harness::{ADMIN, PASSWORD};
use super::licensed::{customer, example, license};

#[test]
fn the_programs_of_all_releases_run() {
    let cluster = customer(1);
    cluster.install(&cluster.signed_license("10TB"));
    license(&cluster, &serde_json::json!({}));
    let nodes = || cluster.nodes.iter().map(super::node::Node::url).collect();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let read = runtime.block_on(first::run(nodes(), ADMIN, PASSWORD)).expect("it works as it did");
    assert!(read > 0);
    runtime.block_on(second::run(nodes(), ADMIN, PASSWORD)).expect("it works as it did");
    let issuer = std::fs::read_to_string(example("example-issuer.pem.pub")).expect("the example's key");
    runtime.block_on(third::run(nodes(), ADMIN, PASSWORD, &issuer)).expect("it works as it did");
    runtime.block_on(fourth::run(nodes(), ADMIN, PASSWORD)).expect("it works as it did");
}
