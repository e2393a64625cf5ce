//! What an operator does to a cluster. Like a person, these functions repeat a request until it succeeds, so they need
//! a connected majority to finish.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::machine::Ending;
use super::testbed::{POLL_INTERVAL, Testbed};
use crate::host::network;
use crate::peers::Security;
use crate::peers::messages::{MembersCall, PeerReply, Rejection};
use crate::tests::fixture::{Node, first_command, wait_until};

/// How long one node is asked before the next one.
const ATTEMPT: Duration = Duration::from_secs(10);

/// Creates a cluster, and waits until all of its nodes know that they are voters.
pub(super) async fn form(testbed: &Testbed, voters: usize) {
    testbed.create_node(1, Some(&first_command(&network::address(1).to_string(), "UTC")));
    testbed.members.borrow_mut().insert(1);
    testbed.node(1).wait_until_serving().await;

    for _ in 1..voters {
        let id = join(testbed).await;
        testbed.node(id).wait_until_serving().await;
        change(testbed, MembersCall::Promote(id)).await;
        testbed.members.borrow_mut().insert(id);
    }

    let index = testbed.node(1).cluster.parts().published.newest().index();
    for node in testbed.running() {
        wait_until("all nodes know the voters", || node.cluster.parts().published.has_applied(index)).await;
    }
}

/// Adds a new node as a learner, and returns its id.
pub(super) async fn join(testbed: &Testbed) -> u64 {
    let id = at_any_node(testbed, async |node, deadline| node.create_ticket(deadline).await.ok()).await;
    testbed.create_node(id, None);

    let new = testbed.node(id);
    at_any_node(testbed, async |node, deadline| {
        let reply = new.ask_to_join(Security::PlainLoopback, node.id, &node.address, deadline).await;
        matches!(reply, Ok(PeerReply::Joined { .. })).then_some(())
    })
    .await;
    id
}

pub(super) async fn change(testbed: &Testbed, call: MembersCall) {
    at_any_node(testbed, async |node, deadline| testbed.change(node.id, call.clone(), deadline).await.ok()).await;
    testbed.note(&format!("done: {call:?}"));
}

pub(super) async fn make_leader(testbed: &Testbed, id: u64) {
    testbed.node(id).wait_until_serving().await;
    change(testbed, MembersCall::Transfer(id)).await;
}

/// Adds a voter that no fault affects, and removes it again. A majority of an odd number of members remains a majority
/// with this node.
pub(super) async fn host_visitor(testbed: &Testbed, pause: Duration) {
    sleep(pause).await;
    let id = join(testbed).await;
    for call in [MembersCall::Promote(id), MembersCall::Remove(id)] {
        sleep(pause).await;
        change(testbed, call).await;
    }
    testbed.end(id, Ending::Kill);
}

/// Does what a node does after it has lost its disk: it asks to join with its old ticket. Returns once it is refused.
pub(super) async fn come_back(testbed: &Testbed, id: u64) {
    let lost = testbed.node(id);
    at_any_node(testbed, async |node, deadline| {
        match lost.ask_to_join(Security::PlainLoopback, node.id, &node.address, deadline).await {
            Ok(PeerReply::Joined { .. }) => panic!("node {id} has lost its disk, and was taken back"),
            Ok(PeerReply::Refused(_)) => Some(()),
            // A node that was removed does not even get a connection.
            Err(error) if error.to_string().ends_with(&Rejection::NoMember.to_string()) => Some(()),
            Ok(_) | Err(_) => None,
        }
    })
    .await;
}

/// Replaces the member that has lost its disk, if there is one.
pub(super) async fn replace_emptied(testbed: &Testbed) {
    let Some(old) = testbed.emptied.get() else { return };
    come_back(testbed, old).await;
    change(testbed, MembersCall::Remove(old)).await;
    come_back(testbed, old).await;

    let new = join(testbed).await;
    change(testbed, MembersCall::Promote(new)).await;
    testbed.emptied.set(None);
    testbed.successors.borrow_mut().insert(old, new);
    testbed.members.borrow_mut().remove(&old);
    testbed.members.borrow_mut().insert(new);
}

/// Asks the running members in turn until one gives a result, beginning with those that have a leader.
pub(super) async fn at_any_node<T>(testbed: &Testbed, ask: impl AsyncFn(&Node, Instant) -> Option<T>) -> T {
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
