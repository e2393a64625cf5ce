//! Tests that a node ends when one of its tasks does.

use std::sync::Arc;

use super::fixture::Fixture;
use crate::apply::maintenance::on_db;
use crate::node::tasks::supervise;

#[tokio::test]
async fn a_panic_in_openraft_ends_the_node() {
    let fixture = Fixture::new();
    let node = fixture.first().await;

    let raft = node.cluster.parts().raft().expect("a running node");
    assert!(raft.with_raft_state::<_, ()>(|_| panic!("an assertion failed")).await.is_err());

    let reason = node.wait_for_failure().await;
    assert!(reason.contains("panic"), "{reason}");
    node.replica.stop().await;
}

#[tokio::test]
async fn a_panic_in_a_task_ends_the_node_with_its_message() {
    let fixture = Fixture::new();
    let node = fixture.first().await;

    supervise(Arc::clone(node.cluster.parts()), "example", async { panic!("index out of bounds") }).await;

    assert_eq!(node.wait_for_failure().await, "the example task panicked: index out of bounds");
    node.replica.stop().await;
}

#[tokio::test]
async fn a_panic_on_the_blocking_thread_of_a_merge_ends_the_node() {
    let fixture = Fixture::new();
    let node = fixture.first().await;
    let shared = node.cluster.parts();

    let merge = async { drop(on_db::<()>(shared, |_| panic!("index out of bounds")).await) };
    supervise(Arc::clone(shared), "maintenance", merge).await;

    assert_eq!(node.wait_for_failure().await, "the maintenance task panicked: index out of bounds");
    node.replica.stop().await;
}
