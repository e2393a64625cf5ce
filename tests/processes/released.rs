//! Programs written against a release go on working.

#[path = "../released/f014c14/client.rs"]
mod first;
#[path = "../released/35f2d7e/client.rs"]
mod second;

use super::harness::{ADMIN, Cluster, PASSWORD};

#[test]
fn the_programs_of_both_releases_run() {
    let cluster = Cluster::licensed(1);
    let nodes = || cluster.nodes.iter().map(super::node::Node::url).collect();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let read = runtime.block_on(first::run(nodes(), ADMIN, PASSWORD)).expect("it works as it did");
    assert!(read > 0);
    runtime.block_on(second::run(nodes(), ADMIN, PASSWORD)).expect("it works as it did");
}
