//! One simulated machine, from the start of its node to the disk that the node leaves behind.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;

use parking_lot::Mutex;
use quartermaster_core::domain::rules::Rules;

use crate::host::disk::copy_tree;
use crate::host::{Process, Simulation};
use crate::tests::fixture::{Node, default_options};
use crate::{Cluster, FlushPolicy, Options, Phase, Readers, ignore};

/// The way in which a machine's node is ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Ending {
    /// The process loses its memory, and its peers see its connections close.
    Kill,
    /// The machine also loses unsynced writes, and falls silent.
    PowerCut,
}

/// The release that a node plays, and its setting for upgrades.
#[derive(Debug, Clone, Copy)]
pub(super) struct Release {
    pub newest_rules: Rules,
    pub holds_upgrade: bool,
}

/// What a node reads from its configuration when it starts.
pub(super) struct Settings {
    pub cluster: &'static str,
    pub trusted_cas: Arc<Mutex<String>>,
    pub flush_policy: FlushPolicy,
    pub peer_listen: SocketAddr,
    pub peer_address: BTreeMap<u64, String>,
    pub readers: Readers,
    pub release: Release,
}

#[derive(Clone)]
pub(super) struct Machine {
    /// The latest run of the node. Once it has ended, all requests to it fail.
    pub node: Rc<Node>,
    pub process: Arc<Process>,
    /// The data directory. It moves whenever the node is ended.
    pub disk: PathBuf,
    /// True if the test has ended the node. A node that has stopped itself does not count.
    pub is_down: bool,
}

impl Machine {
    pub(super) fn boot(simulation: &Rc<Simulation>, id: u64, disk: PathBuf, settings: Settings) -> Machine {
        let Settings { cluster, trusted_cas, flush_policy, peer_listen, peer_address, readers, release } = settings;
        let Release { newest_rules, holds_upgrade } = release;
        simulation.network().power_on(id);
        let address = peer_listen.to_string();
        let options = Options {
            cluster: cluster.to_owned(),
            trusted_cas,
            flush_policy,
            peer_address,
            readers,
            newest_rules,
            holds_upgrade,
            ..default_options(id, &disk, &address)
        };
        let (cluster, replica) = Cluster::simulated(options, simulation.network().listen(peer_listen));

        let process = simulation.new_process(id);
        let owner = Rc::clone(simulation);
        let main = async move {
            replica.await;
            owner.kill(&Process::current().expect("the node's process"));
        };
        simulation.spawn(&process, Box::pin(main));
        simulation.spawn(&process, Box::pin(exit_after_failure(Arc::clone(&cluster))));

        Machine { node: Rc::new(Node::new(id, &disk, &address, cluster)), process, disk, is_down: false }
    }

    /// Returns a copy of what the disk would hold if the node ended now.
    pub(super) fn copy_disk(&self, simulation: &Simulation, ending: Ending) -> PathBuf {
        let copy = simulation.new_path();
        copy_tree(&self.disk, &copy).expect("a copy of the disk");
        if ending == Ending::PowerCut && !self.is_down {
            let unsynced = self.process.disk.cut_power(&self.disk, &copy).expect("a writable copy");
            if unsynced > 0 {
                simulation.note(&format!("node {}: the power failed during a sync", self.node.id));
            }
        }
        copy
    }

    pub(super) fn end(&mut self, simulation: &Simulation, ending: Ending) {
        if ending == Ending::PowerCut {
            simulation.network().power_off(self.node.id);
        }
        if self.is_down {
            return;
        }

        // The node's destructors flush and clean up, so only an earlier copy shows what a crash leaves.
        let survivor = self.copy_disk(simulation, ending);
        simulation.kill(&self.process);
        self.is_down = true;
        self.replace_disk(survivor);
    }

    pub(super) fn replace_disk(&mut self, disk: PathBuf) {
        assert!(self.is_down, "node {} is still using its disk", self.node.id);
        // The old directory stays, because RocksDB sleeps in real time if it cannot flush while it closes.
        self.disk = disk;
    }
}

/// Does what the server does when its replica fails.
async fn exit_after_failure(cluster: Arc<Cluster>) {
    ignore(cluster.phase().wait_for(|phase| matches!(phase, Phase::Failed(_))).await);
    cluster.stop().await;
}
