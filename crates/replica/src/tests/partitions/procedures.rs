//! The procedures of `docs/operate/nodes.md`, with the mistakes that an operator can make in them. Each one checks that
//! a command is refused or takes effect, and that all running members accept writes afterwards.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use fastrand::Rng;
use futures_util::future::join;
use tokio::time::{Instant, sleep, timeout};

use super::conditions::Conditions;
use super::limits::{self, REQUEST_TIMEOUT, eventually};
use super::machine::Ending;
use super::operator;
use super::plan::{self, Fault};
use super::testbed::{POLL_INTERVAL, Testbed};
use crate::host::{self, network};
use crate::peers::messages::MembersCall;
use crate::{Unavailable, ignore};

/// The usual duration of a command. A fault that interrupts the command begins within this time.
const COMMAND_TIME: Duration = Duration::from_millis(50);
/// On slow links and disks, a command takes about this many more round trips and syncs.
const SLOW_COMMAND_ROUNDS: u32 = 4;
/// The duration of such a fault, in milliseconds.
const FAULT_MS: std::ops::Range<u64> = 200..2_500;
/// The time until the operator notices that a node is not at its announced address, in milliseconds.
const NOTICED_MS: std::ops::Range<u64> = 1_000..4_000;
/// How long the operator repeats `cluster update` without a majority before resorting to `peer_address`.
const PATIENCE: Duration = Duration::from_secs(3);

/// What the cluster was last told about a node that has not moved yet.
#[derive(Debug, Clone, Copy)]
enum Announcement {
    Correct(SocketAddr),
    Mistyped,
}

/// How a node is taken down.
#[derive(Debug, Clone, Copy)]
pub(super) enum Shutdown {
    Graceful,
    Kill,
}

/// An operator, with what they believe about the cluster. The members of the testbed include the learners.
pub(super) struct Operator<'a> {
    testbed: &'a Testbed,
    pub rng: Rng,
    /// True if a random fault interrupts some of the commands.
    pub meets_faults: bool,
    /// The round trip of all links, in milliseconds.
    pub round_trip_ms: u64,
    /// The duration of all syncs, in milliseconds.
    pub sync_ms: u64,
    pub voters: BTreeSet<u64>,
    pub stopped: BTreeSet<u64>,
    announcements: BTreeMap<u64, Announcement>,
    last_subnet: u8,
}

impl<'a> Operator<'a> {
    pub(super) fn new(testbed: &'a Testbed) -> Operator<'a> {
        Operator {
            testbed,
            rng: Rng::with_seed(host::random()),
            meets_faults: false,
            round_trip_ms: 0,
            sync_ms: 0,
            voters: testbed.ids().into_iter().collect(),
            stopped: BTreeSet::new(),
            announcements: BTreeMap::new(),
            last_subnet: 0,
        }
    }

    /// Adds a learner, and returns its id.
    pub(super) async fn add(&mut self) -> u64 {
        let id = eventually("a new node joins", operator::join(self.testbed)).await;
        self.testbed.note(&format!("node {id} has joined"));
        self.testbed.members.borrow_mut().insert(id);
        self.start(id).await;
        id
    }

    pub(super) async fn promote(&mut self, id: u64) {
        if self.command(MembersCall::Promote(id)).await {
            self.voters.insert(id);
        }
        self.expect_writes().await;
    }

    pub(super) async fn transfer(&mut self, id: u64) {
        self.command(MembersCall::Transfer(id)).await;
        self.expect_writes().await;
    }

    /// Removes a node, and only then stops it. Returns false if that is refused.
    pub(super) async fn remove(&mut self, id: u64) -> bool {
        if !self.command(MembersCall::Remove(id)).await {
            self.expect_writes().await;
            return false;
        }

        self.testbed.members.borrow_mut().remove(&id);
        self.voters.remove(&id);
        self.stopped.remove(&id);
        self.announcements.remove(&id);
        self.testbed.successors.borrow_mut().insert(id, *self.voters.first().expect("a voter remains"));
        self.expect_writes().await;
        self.testbed.end(id, Ending::Kill);
        true
    }

    /// Replaces a voter with a new node. If the cluster can spare the old one, that is killed first.
    pub(super) async fn replace(&mut self, id: u64) {
        if self.has_majority_without(id) {
            self.stop(id, Shutdown::Kill).await;
        }
        if self.remove(id).await {
            let new = self.add().await;
            self.promote(new).await;
        }
    }

    /// Tells the cluster where a node is going to be.
    pub(super) async fn announce(&mut self, id: u64) {
        let address = self.new_address(id);
        self.update(id, address).await;
        self.announcements.insert(id, Announcement::Correct(address));
    }

    /// Announces an address at which the node will never be. It may be that of another member.
    pub(super) async fn mistype(&mut self, id: u64) {
        let other = self.rng.choice(self.testbed.ids()).expect("there are members");
        let address = if other != id && self.rng.bool() { self.testbed.address(other) } else { self.new_address(id) };
        if self.command(update_call(id, address)).await {
            self.announcements.insert(id, Announcement::Mistyped);
        }
        self.expect_writes().await;
    }

    /// Moves a node as the manual says. If its address was mistyped, the operator only notices afterwards.
    pub(super) async fn relocate(&mut self, id: u64, shutdown: Shutdown) {
        if !self.announcements.contains_key(&id) {
            self.announce(id).await;
        }
        let Some(&Announcement::Correct(address)) = self.announcements.get(&id) else {
            return self.relocate_unannounced(id, shutdown).await;
        };

        self.stop(id, shutdown).await;
        self.announcements.remove(&id);
        self.testbed.set_address(id, address);
        self.start(id).await;
    }

    /// Moves a node first, and tells the cluster afterwards.
    pub(super) async fn relocate_unannounced(&mut self, id: u64, shutdown: Shutdown) {
        let address = self.restart_elsewhere(id, shutdown).await;
        let has_majority = self.has_majority_without(id);
        if has_majority {
            self.expect_writes().await;
        }
        sleep(Duration::from_millis(self.rng.u64(NOTICED_MS))).await;
        self.testbed.unannounced.set(None);

        // Without a majority at known addresses, only the node that has moved can lead, and its log may be too short.
        if has_majority || timeout(PATIENCE, self.request(&update_call(id, address))).await.is_ok() {
            return self.update(id, address).await;
        }

        self.testbed.note("setting peer_address");
        let running: Vec<u64> = self.testbed.running().iter().map(|node| node.id).collect();
        self.testbed.peer_address.borrow_mut().insert(id, address.to_string());
        self.testbed.stop(&running).await;
        self.impose(None);
        self.update(id, address).await;

        self.testbed.peer_address.borrow_mut().clear();
        for id in running {
            self.restart(id).await;
        }
    }

    /// Restarts a node at an address that the cluster does not know, and returns that address.
    pub(super) async fn restart_elsewhere(&mut self, id: u64, shutdown: Shutdown) -> SocketAddr {
        let address = self.new_address(id);
        self.stop(id, shutdown).await;
        self.announcements.remove(&id);
        self.testbed.set_address(id, address);
        self.testbed.unannounced.set(Some(id));

        self.stopped.remove(&id);
        self.impose(None);
        address
    }

    /// Gives every node the address that was announced for it, or a correct one instead of a mistyped one.
    pub(super) async fn finish_moves(&mut self) {
        for id in self.announcements.keys().copied().collect::<Vec<_>>() {
            self.relocate(id, Shutdown::Graceful).await;
        }
    }

    /// Changes a node's address, which must be allowed.
    pub(super) async fn update(&mut self, id: u64, address: SocketAddr) {
        assert!(self.command(update_call(id, address)).await, "the address of node {id} cannot be changed");
        self.expect_writes().await;
    }

    pub(super) async fn restart(&mut self, id: u64) {
        self.stop(id, Shutdown::Graceful).await;
        self.start(id).await;
    }

    pub(super) async fn stop(&mut self, id: u64, shutdown: Shutdown) {
        if !self.stopped.insert(id) {
            return;
        }

        self.testbed.note(&format!("stopping node {id}: {shutdown:?}"));
        match shutdown {
            Shutdown::Graceful => self.testbed.stop(&[id]).await,
            Shutdown::Kill => self.testbed.end(id, Ending::Kill),
        }
        if self.has_majority_without(id) {
            self.expect_writes().await;
        }
    }

    pub(super) async fn start(&mut self, id: u64) {
        self.testbed.note(&format!("starting node {id}"));
        self.stopped.remove(&id);
        self.impose(None);
        self.testbed.node(id).wait_until_serving().await;
        self.expect_writes().await;
    }

    /// Returns true if the other running voters are a majority.
    pub(super) fn has_majority_without(&self, id: u64) -> bool {
        self.voters.difference(&self.stopped).filter(|&&voter| voter != id).count() * 2 > self.voters.len()
    }

    /// Replaces the current fault, and starts the nodes that neither the fault nor the operator keeps down.
    pub(super) fn impose(&self, fault: Option<Fault>) {
        let ids = self.testbed.ids_by_rank();
        if let Some(fault) = &fault {
            self.testbed.note(&format!("{fault:?}, with nodes {ids:?} by rank"));
        }

        let all: Vec<usize> = (0..ids.len()).collect();
        let mut faults = vec![Fault::RoundTrip(all.clone(), self.round_trip_ms), Fault::SlowSyncs(all, self.sync_ms)];
        faults.extend(fault);
        let mut conditions = Conditions::new(&faults, &ids, None);
        for &id in &self.stopped {
            conditions.down.entry(id).or_insert(Ending::Kill);
        }
        self.testbed.impose(&conditions);
    }

    fn new_address(&mut self, id: u64) -> SocketAddr {
        // The subnet decides whether an unused address refuses connections or stays silent.
        self.last_subnet += self.rng.u8(1..=2);
        network::address_in(self.last_subnet, id)
    }

    /// Runs a command, possibly after an attempt that a fault interrupts, and possibly twice. Returns false if it is
    /// refused.
    async fn command(&mut self, call: MembersCall) -> bool {
        self.testbed.note(&format!("command: {call:?}"));
        if self.meets_faults && self.rng.u8(..3) == 0 {
            Box::pin(self.attempt_during_fault(&call)).await;
        }

        let mut is_done = eventually("the command is done or refused", self.request(&call)).await;
        if self.rng.u8(..4) == 0 {
            is_done |= eventually("the repeated command is done or refused", self.request(&call)).await;
        }
        is_done
    }

    async fn attempt_during_fault(&mut self, call: &MembersCall) {
        let testbed = self.testbed;
        let asked = self.rng.choice(testbed.running()).expect("a node is running").id;
        let fault = plan::outage(&mut self.rng, testbed.ids().len());
        let delay = (COMMAND_TIME + SLOW_COMMAND_ROUNDS * testbed.slowest_round()).mul_f64(self.rng.f64());
        let duration = Duration::from_millis(self.rng.u64(FAULT_MS));

        let attempt = testbed.change(asked, call.clone(), Instant::now() + delay + duration);
        let interruption = async {
            sleep(delay).await;
            self.impose(Some(fault));
            sleep(duration).await;
            self.impose(None);
        };
        // The result does not matter, because the operator repeats the command.
        ignore(join(attempt, interruption).await.0);
        eventually("a node accepts writes after healing", limits::take_writes(testbed, 1)).await;
    }

    /// Asks random members until one gives a definite response. Returns false if that is a refusal.
    async fn request(&self, call: &MembersCall) -> bool {
        let testbed = self.testbed;
        let mut rng = Rng::with_seed(host::random());
        loop {
            let asked = rng.choice(testbed.running()).expect("a node is running").id;
            match testbed.change(asked, call.clone(), Instant::now() + REQUEST_TIMEOUT).await {
                Ok(()) => {
                    testbed.note(&format!("done: {call:?}"));
                    return true;
                }
                Err(Unavailable::Membership(why)) => {
                    testbed.note(&format!("refused: {why}"));
                    return false;
                }
                Err(_) => sleep(POLL_INTERVAL).await,
            }
        }
    }

    /// Checks that every running member whose address is known accepts a write in time, and has the expected voters.
    async fn expect_writes(&self) {
        let mut nodes = self.testbed.running();
        nodes.retain(|node| self.testbed.unannounced.get() != Some(node.id));
        limits::check_all_serve(self.testbed, &nodes).await;

        for node in nodes {
            let voters: BTreeSet<u64> = node.cluster.parts().published.newest().membership.voter_ids().collect();
            assert_eq!(voters, self.voters, "the voters of node {}", node.id);
        }
    }
}

fn update_call(node: u64, address: SocketAddr) -> MembersCall {
    MembersCall::Update { node, peer: Some(address.to_string()), api: None }
}
