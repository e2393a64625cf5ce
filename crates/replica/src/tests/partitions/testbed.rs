//! A simulated cluster with the default timers, whose links, disks, clocks and nodes can fail.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use quartermaster_core::domain::cluster::InitCluster;
use quartermaster_core::domain::state::NEWEST_RULES;
use tokio::time::{Instant, sleep, timeout};

use super::conditions::Conditions;
use super::machine::{Ending, Machine, Release, Settings};
use super::plan::Fault;
use super::{invariants, operator};
use crate::host::disk::copy_tree;
use crate::host::{self, Outcome, Simulation, network};
use crate::node::purge::renew_snapshot;
use crate::peers::messages::MembersCall;
use crate::tests::fixture::{CLUSTER, Node, init_logging, readers, wait_until};
use crate::{FlushPolicy, Unavailable, create, ignore};

/// The pause between two polls.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Time to wait for a purge, which does not end on a disk that hangs.
const PURGE_TIMEOUT: Duration = Duration::from_secs(3);
/// Within this time, nodes notice a fault that closes no connection, and their peers hear of it.
const SILENCE_NOTICED: Duration = Duration::from_secs(5);
/// Within this time, nodes notice that a process has ended, if their links are fast.
const EXIT_NOTICED: Duration = Duration::from_millis(500);

/// What a scenario starts with.
#[derive(Debug, Clone, Copy)]
pub(super) struct Setup {
    pub seed: u64,
    pub voters: usize,
    /// A smaller limit for the log than the default, so that nodes that lag need snapshots.
    pub keep_log_bytes: Option<u64>,
    /// The release that forms the cluster.
    pub release: Release,
    /// Maximum duration of the scenario, in simulated time.
    pub max_duration: Duration,
}

impl Setup {
    pub(super) const fn voters(voters: usize) -> Setup {
        let release = Release { newest_rules: NEWEST_RULES, holds_upgrade: false };
        Setup { seed: 0, voters, keep_log_bytes: None, release, max_duration: Duration::from_secs(600) }
    }

    /// Forms the cluster, and runs the scenario while watching the invariants.
    pub(super) fn simulate(self, scenario: impl AsyncFnOnce(&Testbed) + 'static) -> Outcome {
        init_logging();
        Simulation::run(self.seed, move |simulation| async move {
            let testbed = Testbed::new(simulation, self);
            testbed.note(&format!("{self:?}"));
            let run = async {
                Box::pin(operator::form(&testbed, self.voters)).await;
                Box::pin(scenario(&testbed)).await;
            };

            host::select! {
                () = run => {}
                broken = invariants::watch(&testbed) => panic!("{broken}"),
                () = sleep(self.max_duration) => panic!("the scenario has not ended after {:?}", self.max_duration),
            }
        })
    }

    /// Like [`Setup::simulate`], but fails the test if the scenario fails.
    pub(super) fn check(self, scenario: impl AsyncFnOnce(&Testbed) + 'static) {
        assert_passed(&self.simulate(scenario));
    }
}

pub(super) fn assert_passed(outcome: &Outcome) {
    assert!(outcome.has_passed, "{}\nreplay: {}", outcome.trace.join("\n"), test_command());
}

/// Returns the command that runs the current test.
pub(super) fn test_command() -> String {
    format!("scripts/cargo test --lib {}", std::thread::current().name().unwrap_or("partitions"))
}

pub(super) struct Testbed {
    pub simulation: Rc<Simulation>,
    pub flush_policy: FlushPolicy,
    /// The nodes that faults and clients address. A node that is only joining or visiting is not among them.
    pub members: RefCell<BTreeSet<u64>>,
    /// The member that has lost its disk, until it is replaced.
    pub emptied: Cell<Option<u64>>,
    /// True once a disk has been rolled back. From then on, nodes may stop because of conflicts.
    pub has_rolled_back: Cell<bool>,
    /// True while nodes may stop because of a rescue notice.
    pub expects_rescue_notice: Cell<bool>,
    /// The cluster id of each node that was rescued.
    pub clusters: RefCell<BTreeMap<u64, &'static str>>,
    /// The CAs that all nodes trust.
    pub trusted_cas: Arc<Mutex<String>>,
    /// The nodes that have taken over the clients of those that were replaced or removed.
    pub successors: RefCell<BTreeMap<u64, u64>>,
    /// The node that listens at an address which the others cannot know.
    pub unannounced: Cell<Option<u64>>,
    /// The setting of this name, which each node reads when it starts.
    pub peer_address: RefCell<BTreeMap<u64, String>>,
    /// The nodes that start on another release than the one that has formed the cluster.
    pub releases: RefCell<BTreeMap<u64, Release>>,
    /// The current faults.
    pub conditions: RefCell<Conditions>,
    /// The time from which the nodes can know of all faults so far.
    pub noticed_at: Cell<Instant>,
    /// The time of the last transfer of leadership by a leader that was not stopping.
    pub transferred_at: Cell<Option<Instant>>,
    seed: u64,
    first_release: Release,
    /// The addresses of the nodes that have moved.
    addresses: RefCell<BTreeMap<u64, SocketAddr>>,
    machines: RefCell<BTreeMap<u64, Machine>>,
}

impl Testbed {
    fn new(simulation: Rc<Simulation>, setup: Setup) -> Testbed {
        let Setup { seed, keep_log_bytes, .. } = setup;
        let default = FlushPolicy::default();
        Testbed {
            simulation,
            flush_policy: FlushPolicy { keep_log_bytes: keep_log_bytes.unwrap_or(default.keep_log_bytes), ..default },
            members: RefCell::default(),
            emptied: Cell::default(),
            has_rolled_back: Cell::default(),
            expects_rescue_notice: Cell::default(),
            clusters: RefCell::default(),
            trusted_cas: Arc::default(),
            successors: RefCell::default(),
            unannounced: Cell::default(),
            peer_address: RefCell::default(),
            releases: RefCell::default(),
            conditions: RefCell::default(),
            noticed_at: Cell::new(Instant::now()),
            transferred_at: Cell::default(),
            seed,
            first_release: setup.release,
            addresses: RefCell::default(),
            machines: RefCell::default(),
        }
    }

    pub(super) fn elapsed(&self) -> Duration {
        self.simulation.elapsed()
    }

    pub(super) fn note(&self, text: &str) {
        self.simulation.note(text);
    }

    pub(super) fn ids(&self) -> Vec<u64> {
        self.members.borrow().iter().copied().collect()
    }

    /// Returns the ids of the members, beginning with the leader of the latest term.
    pub(super) fn ids_by_rank(&self) -> Vec<u64> {
        let known = self.running().into_iter().map(|node| node.replica.status());
        let leader = known.filter_map(|status| Some((status.term, status.leader?))).max().map(|(_, leader)| leader);
        let mut ids = self.ids();
        ids.sort_by_key(|&id| Some(id) != leader);
        ids
    }

    pub(super) fn machine(&self, id: u64) -> Machine {
        self.machines.borrow()[&id].clone()
    }

    /// Returns a node, or the one that has replaced it.
    pub(super) fn node(&self, id: u64) -> Rc<Node> {
        match self.successors.borrow().get(&id) {
            Some(&successor) => self.node(successor),
            None => self.machine(id).node,
        }
    }

    /// Returns the address at which a node listens.
    pub(super) fn address(&self, id: u64) -> SocketAddr {
        self.addresses.borrow().get(&id).copied().unwrap_or_else(|| network::address(id))
    }

    /// Makes a node listen at another address from its next start.
    pub(super) fn set_address(&self, id: u64, address: SocketAddr) {
        self.note(&format!("node {id} moves to {address}"));
        self.addresses.borrow_mut().insert(id, address);
    }

    pub(super) fn slowest_round(&self) -> Duration {
        self.conditions.borrow().slowest_round()
    }

    /// Returns the nodes that the test has not ended, whether or not they are members.
    pub(super) fn all_running(&self) -> Vec<Rc<Node>> {
        self.machines
            .borrow()
            .values()
            .filter(|machine| !machine.is_down)
            .map(|machine| Rc::clone(&machine.node))
            .collect()
    }

    /// Returns the members that the test has not ended.
    pub(super) fn running(&self) -> Vec<Rc<Node>> {
        self.all_running().into_iter().filter(|node| self.members.borrow().contains(&node.id)).collect()
    }

    /// Sets up a node on a new disk, and starts it.
    pub(super) fn create_node(&self, id: u64, first: Option<&InitCluster>) {
        let disk = self.simulation.new_path();
        create(&disk, first).expect("a new node");
        self.boot(id, disk);
    }

    /// Starts a node that is down.
    pub(super) fn start(&self, id: u64) {
        self.boot(id, self.machine(id).disk);
    }

    fn boot(&self, id: u64, disk: PathBuf) {
        let machine = Machine::boot(&self.simulation, id, disk, self.settings(id));
        self.machines.borrow_mut().insert(id, machine);
    }

    fn settings(&self, id: u64) -> Settings {
        let peer_address = self.peer_address.borrow().clone();
        // A random draw would change the seed's faults. The parity alone would give some scenarios only one kind of
        // readers, because the seed's remainder also selects the scenario.
        let readers = readers(self.seed % 2 + id);
        let release = self.releases.borrow().get(&id).copied().unwrap_or(self.first_release);
        let cluster = self.clusters.borrow().get(&id).copied().unwrap_or(CLUSTER);
        Settings {
            cluster,
            trusted_cas: Arc::clone(&self.trusted_cas),
            flush_policy: self.flush_policy,
            peer_listen: self.address(id),
            peer_address,
            readers,
            release,
        }
    }

    fn expect_notice_within(&self, time: Duration) {
        self.noticed_at.set(self.noticed_at.get().max(Instant::now() + time + 2 * self.slowest_round()));
    }

    pub(super) fn end(&self, id: u64, ending: Ending) {
        if !self.machine(id).is_down {
            self.expect_notice_within(if ending == Ending::Kill { EXIT_NOTICED } else { SILENCE_NOTICED });
        }
        self.machines.borrow_mut().get_mut(&id).expect("a machine").end(&self.simulation, ending);
    }

    /// Stops nodes as a service manager does. Members start again with the next faults that do not end them.
    pub(super) async fn stop(&self, ids: &[u64]) {
        let stop = async |id: u64| {
            let machine = self.machine(id);
            machine.node.cluster.stop().await;
            wait_until("the process exits", || machine.process.has_ended()).await;
            self.end(id, Ending::Kill);
        };
        join_all(ids.iter().map(|&id| stop(id))).await;
    }

    /// Takes a machine snapshot, which holds what a power cut would leave of the disk.
    pub(super) fn copy_disk(&self, id: u64) -> PathBuf {
        self.machine(id).copy_disk(&self.simulation, Ending::PowerCut)
    }

    /// Gives a node that is down the content of an earlier copy.
    pub(super) fn roll_back(&self, id: u64, copy: &Path) {
        let disk = self.simulation.new_path();
        copy_tree(copy, &disk).expect("a copy of the disk");
        self.machines.borrow_mut().get_mut(&id).expect("a machine").replace_disk(disk);
        self.has_rolled_back.set(true);
    }

    /// Takes the disk from a node that is down, and checks that the node does not start on an empty directory.
    pub(super) async fn wipe(&self, id: u64) {
        let disk = self.simulation.new_path();
        std::fs::create_dir(&disk).expect("an empty directory");
        let mut machine = Machine::boot(&self.simulation, id, disk, self.settings(id));
        machine.node.wait_for_failure().await;
        machine.end(&self.simulation, Ending::Kill);

        self.machines.borrow_mut().insert(id, machine);
        self.emptied.set(Some(id));
    }

    /// Asks the node `at` for a membership change.
    pub(super) async fn change(&self, at: u64, change: MembersCall, deadline: Instant) -> Result<(), Unavailable> {
        let machine = self.machine(at);
        machine.process.run(Box::pin(machine.node.cluster.change(change, deadline))).await
    }

    /// Like [`Testbed::impose`], for faults that rank the members by id.
    pub(super) fn set_faults(&self, faults: &[Fault]) {
        self.note(&format!("faults, with ranks by id: {faults:?}"));
        self.impose(&Conditions::new(faults, &self.ids(), self.emptied.get()));
    }

    /// Replaces the faults.
    pub(super) fn impose(&self, conditions: &Conditions) {
        self.conditions.replace(conditions.clone());
        if conditions.has_obstacles() {
            self.expect_notice_within(SILENCE_NOTICED);
        }

        self.simulation.network().set_links(conditions.links.clone());
        for id in self.ids() {
            if let Some(&ending) = conditions.down.get(&id) {
                self.end(id, ending);
                continue;
            }

            // A node whose disk was full has to be restarted.
            if self.machine(id).process.disk.has_refused_a_write() {
                self.end(id, Ending::Kill);
            }
            if self.machine(id).is_down {
                self.start(id);
            }

            let process = self.machine(id).process;
            process.disk.set_sync_time(conditions.sync_time(id));
            process.disk.set_free_bytes(conditions.free_bytes.get(&id).copied());
            process.set_clock_error(conditions.clock_error_ms(id));
        }
    }

    /// Purges all that these nodes have applied from their logs.
    pub(super) async fn purge(&self, nodes: Vec<Rc<Node>>) {
        async fn purge(node: Rc<Node>) {
            let Ok(shared) = node.cluster.shared() else { return };
            let applied = *shared.published.applied().borrow();
            if let Some(raft) = shared.raft()
                && renew_snapshot(shared, raft).await
            {
                ignore(raft.trigger().purge_log(applied).await);
                sleep(POLL_INTERVAL).await;
            }
        }

        self.note("purging logs");
        ignore(timeout(PURGE_TIMEOUT, join_all(nodes.into_iter().map(purge))).await);
    }
}
