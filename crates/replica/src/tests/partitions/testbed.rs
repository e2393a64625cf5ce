//! A cluster with the default timers whose links, disks and nodes can fail.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, sleep, timeout};

use super::lost_disk;
use super::network::Network;
use super::plan::{Conditions, Fault};
use crate::node::purge::renew_snapshot;
use crate::store::slow_disk::set_sync_time;
use crate::tests::fixture::{Fixture, Node, long_deadline};
use crate::{FlushPolicy, ignore};

/// The pause between two polls.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// How long a purge is waited for: it does not end on a disk that hangs.
const PURGE_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) struct Testbed {
    pub fixture: Fixture,
    pub network: Arc<Network>,
    nodes: RefCell<BTreeMap<u64, Rc<Node>>>,
    crashed: RefCell<BTreeSet<u64>>,
    /// The member that has lost its disk, until it is replaced.
    emptied: Cell<Option<u64>>,
    /// The new ids of the nodes that were replaced.
    successors: RefCell<BTreeMap<u64, u64>>,
    begun: Instant,
    timeline: RefCell<String>,
}

impl Testbed {
    /// Forms a cluster of so many voters.
    pub(super) async fn start(size: usize, flush_policy: FlushPolicy) -> Testbed {
        let network = Arc::<Network>::default();
        let fixture = Fixture::on(Arc::clone(&network), flush_policy);
        let mut nodes = vec![fixture.first().await];
        while nodes.len() < size {
            let node = fixture.join(&nodes[0]).await;
            let deadline = long_deadline();
            // On a busy machine, a learner may seem to be down for a moment.
            while let Err(error) = nodes[0].replica.promote(node.id, deadline).await {
                assert!(Instant::now() < deadline, "node {} is not promoted: {error}", node.id);
                sleep(POLL_INTERVAL).await;
            }
            nodes.push(node);
        }
        let nodes = RefCell::new(nodes.into_iter().map(|node| (node.id, Rc::new(node))).collect());
        Testbed {
            fixture,
            network,
            nodes,
            crashed: RefCell::default(),
            emptied: Cell::default(),
            successors: RefCell::default(),
            begun: Instant::now(),
            timeline: RefCell::default(),
        }
    }

    /// The time since the cluster was formed.
    pub(super) fn elapsed(&self) -> Duration {
        self.begun.elapsed()
    }

    pub(super) fn ids(&self) -> Vec<u64> {
        self.nodes.borrow().keys().copied().collect()
    }

    /// A node, or the one that has replaced it. One that has crashed refuses all requests.
    pub(super) fn node(&self, id: u64) -> Rc<Node> {
        Rc::clone(&self.nodes.borrow()[self.successors.borrow().get(&id).unwrap_or(&id)])
    }

    /// The nodes that have not crashed or lost their disk.
    pub(super) fn running(&self) -> Vec<Rc<Node>> {
        let runs = |id: &u64| !self.crashed.borrow().contains(id) && self.emptied.get() != Some(*id);
        self.ids().into_iter().filter(runs).map(|id| self.node(id)).collect()
    }

    /// The member that has lost its disk and is not replaced yet.
    pub(super) const fn emptied(&self) -> Option<u64> {
        self.emptied.get()
    }

    /// Puts a new node in the place of the one that has lost its disk.
    pub(super) fn substitute(&self, old: u64, new: Node) {
        self.emptied.set(None);
        self.crashed.borrow_mut().remove(&old);
        self.successors.borrow_mut().insert(old, new.id);
        let mut nodes = self.nodes.borrow_mut();
        nodes.remove(&old);
        nodes.insert(new.id, Rc::new(new));
    }

    /// The ids of all nodes, beginning with the leader of the latest term.
    pub(super) fn ids_by_rank(&self) -> Vec<u64> {
        let known = self.running().into_iter().map(|node| node.replica.status());
        let leader = known.filter_map(|status| Some((status.term, status.leader?))).max().map(|(_, leader)| leader);
        let mut ids = self.ids();
        ids.sort_by_key(|&id| Some(id) != leader);
        ids
    }

    /// Transfers leadership to a node, once that is possible.
    pub(super) async fn make_leader(&self, id: u64) {
        let node = self.node(id);
        let deadline = long_deadline();
        node.wait_until_serving().await;
        while let Err(error) = node.replica.transfer(id, deadline).await {
            assert!(Instant::now() < deadline, "node {id} does not become the leader: {error}");
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Like [`Testbed::impose`], for faults that rank the nodes by id.
    pub(super) async fn set_faults(&self, faults: &[Fault]) {
        self.note(&format!("{faults:?}"));
        self.impose(&Conditions::new(faults, &self.ids())).await.expect("only an empty disk can fail");
    }

    /// Replaces the faults.
    pub(super) async fn impose(&self, conditions: &Conditions) -> Result<(), String> {
        // This also cuts off the nodes that crash, so that they say nothing more while they end.
        self.network.set(conditions.links.clone());
        let is_down = |id: u64| conditions.crashed.contains(&id) || conditions.emptied == Some(id);
        let crashing = self.running().into_iter().filter(|node| is_down(node.id));
        for id in self.ids() {
            set_sync_time(&self.node(id).dir, conditions.sync_time(id));
        }
        let before = self.crashed.replace(conditions.crashed.iter().copied().collect());
        for id in before.into_iter().filter(|&id| !is_down(id)) {
            let restarted = self.fixture.restart(&self.node(id));
            self.nodes.borrow_mut().insert(id, Rc::new(restarted));
        }
        let was_emptied = self.emptied.replace(conditions.emptied);
        join_all(crashing.map(crash)).await;

        if was_emptied.is_some() {
            return Ok(());
        }
        let Some(id) = conditions.emptied else { return Ok(()) };
        let node = self.node(id);
        set_sync_time(&node.dir, Duration::ZERO);
        lost_disk::empty(self, &node).await
    }

    /// Purges the nodes' logs, so that those that lag need a snapshot.
    pub(super) async fn purge(&self) {
        async fn purge(node: Rc<Node>) {
            let Ok(shared) = node.cluster.shared() else { return };
            let applied = *shared.published.applied().borrow();
            if let Some(raft) = shared.raft()
                && shared.snapshots.index() < Some(applied)
                && renew_snapshot(shared, raft).await
            {
                // openraft purges no more than the snapshot has.
                ignore(raft.trigger().purge_log(applied).await);
            }
        }
        ignore(timeout(PURGE_TIMEOUT, join_all(self.running().into_iter().map(purge))).await);
    }

    /// Ends all nodes.
    pub(super) async fn stop(&self) {
        join_all(self.ids().into_iter().map(|id| crash(self.node(id)))).await;
    }

    /// Adds a line to the timeline.
    pub(super) fn note(&self, what: &str) {
        let line = format!("\n  {:5.1} s  {what}", self.elapsed().as_secs_f64());
        self.timeline.borrow_mut().push_str(&line);
    }

    /// What has happened so far, for the message of a failure.
    pub(super) fn timeline(&self) -> String {
        self.timeline.borrow().clone()
    }
}

async fn crash(node: Rc<Node>) {
    // Threads cannot be killed, so their syncs must return.
    set_sync_time(&node.dir, Duration::ZERO);
    node.cluster.abandon().await;
}
