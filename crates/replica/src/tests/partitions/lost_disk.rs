//! Simulates a member that loses its disk. It must not rejoin under its old id, and an operator replaces it.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::testbed::{POLL_INTERVAL, Testbed};
use crate::peers::messages::{PeerReply, Rejected};
use crate::tests::fixture::Node;
use crate::{Phase, Unavailable};

/// How long one node is asked before the next one.
const ATTEMPT: Duration = Duration::from_secs(10);

/// Deletes the files of a node that has ended, and checks that it does not start on the empty directory.
pub(super) async fn empty(testbed: &Testbed, node: &Node) -> Result<(), String> {
    std::fs::remove_dir_all(&node.dir).and_then(|()| std::fs::create_dir(&node.dir)).expect("an empty directory");
    let restarted = testbed.fixture.restart(node);
    let mut phase = restarted.cluster.phase();
    let runs = phase.wait_for(|phase| phase.runs() || matches!(phase, Phase::Failed(_))).await.expect("a phase").runs();
    restarted.cluster.abandon().await;
    if runs { Err(format!("node {} has started on an empty directory", node.id)) } else { Ok(()) }
}

/// Does what the node does on its empty disk: asks to join with its old ticket. Returns once it is refused.
pub(super) async fn come_back(testbed: &Testbed, id: u64) -> Result<(), String> {
    let lost = testbed.node(id);
    at_any_node(testbed, async |node, deadline| {
        match testbed.fixture.ask_to_join(&lost, node.id, &node.address, deadline).await {
            Ok(PeerReply::Joined { .. }) => Some(Err(format!("node {id} has lost its disk, and was taken back"))),
            Ok(PeerReply::Refused(_)) => Some(Ok(())),
            // A node that was removed does not even get a connection.
            Err(error) if error.to_string().ends_with(&Rejected::NoMember.to_string()) => Some(Ok(())),
            Ok(_) | Err(_) => None,
        }
    })
    .await
}

/// Removes the node, and makes a new one a voter in its place. Needs a connected majority.
pub(super) async fn replace(testbed: &Testbed, old: u64) -> Result<(), String> {
    come_back(testbed, old).await?;
    let note = |result: Result<(), Unavailable>| result.inspect_err(|error| testbed.note(&error.to_string())).ok();
    at_any_node(testbed, async |node, deadline| note(node.replica.remove(old, deadline).await)).await;
    testbed.note(&format!("node {old} is removed"));
    come_back(testbed, old).await?;

    let id = at_any_node(testbed, async |node, deadline| node.create_ticket(deadline).await.ok()).await;
    let new = testbed.fixture.start_empty(id);
    at_any_node(testbed, async |node, deadline| {
        let reply = testbed.fixture.ask_to_join(&new, node.id, &node.address, deadline).await;
        matches!(reply, Ok(PeerReply::Joined { .. })).then_some(())
    })
    .await;
    testbed.substitute(old, new);
    at_any_node(testbed, async |node, deadline| note(node.replica.promote(id, deadline).await)).await;
    testbed.note(&format!("node {id} has replaced node {old}"));
    Ok(())
}

/// Asks the running nodes in turn until one gives a result, beginning with those that are ready.
async fn at_any_node<T>(testbed: &Testbed, ask: impl AsyncFn(&Node, Instant) -> Option<T>) -> T {
    loop {
        let mut nodes = testbed.running();
        nodes.sort_by_cached_key(|node| node.replica.status().leader.is_none());
        for node in nodes {
            if let Some(result) = ask(&node, Instant::now() + ATTEMPT).await {
                return result;
            }
        }
        sleep(POLL_INTERVAL).await;
    }
}
