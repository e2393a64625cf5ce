//! The data that all parts of a running replica share.

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use openraft::alias::StoredMembershipOf;
use tokio::sync::watch;

use super::counters::Counters;
use super::health::commits::Commits;
use super::obstacles::PeerObstacles;
use super::obstacles::busy::Busy;
use super::start::RulesObserver;
use super::stats;
use crate::Unavailable;
use crate::apply::backup::Turns;
use crate::apply::flusher::Flusher;
use crate::apply::journal::Journal;
use crate::apply::maintenance::Maintenance;
use crate::apply::snapshot::Snapshots;
use crate::apply::state_digests::StateDigests;
use crate::apply::state_machine::Machine;
use crate::cluster::clock::Clock;
use crate::cluster::outages::Outages;
use crate::cluster::peer_status::PeerStatuses;
use crate::cluster::timing::{Delays, Timing};
use crate::log::SyncTimes;
use crate::peers::Peers;
use crate::peers::messages::Build;
use crate::read::as_of::AsOf;
use crate::read::leadership::Followers;
use crate::read::linearizable::Reads;
use crate::read::published_state::PublishedState;
use crate::types::{Member, Phase, TypeConfig};
use crate::write::batcher::Proposals;
use crate::write::pending::PendingProposals;

/// openraft with this crate's types and state machine.
pub(crate) type Raft = openraft::Raft<TypeConfig, Machine>;

/// The current leader and term, as this node knows them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Leadership {
    /// The leader's id, if one is known.
    pub leader: Option<u64>,
    pub term: u64,
}

/// The paths of a node's data.
#[derive(Debug, Clone)]
pub(crate) struct Dirs {
    /// The data directory; only the paths below it belong to the replica.
    pub root: PathBuf,
}

impl Dirs {
    /// The log database.
    #[must_use]
    pub(crate) fn log(&self) -> PathBuf {
        self.root.join("log")
    }

    /// The state database.
    #[must_use]
    pub(crate) fn state(&self) -> PathBuf {
        self.root.join("state")
    }

    /// The write-ahead log (WAL).
    #[must_use]
    pub(crate) fn wal(&self) -> PathBuf {
        self.root.join("promise")
    }

    /// This node's own snapshots; removed at each start.
    #[must_use]
    pub(crate) fn snapshots(&self) -> PathBuf {
        self.root.join("snapshots/own")
    }

    /// Snapshots from other nodes, while they are received.
    #[must_use]
    pub(crate) fn received(&self) -> PathBuf {
        self.root.join("snapshots/received")
    }

    /// The first command of a new cluster, until it is applied.
    #[must_use]
    pub(crate) fn init(&self) -> PathBuf {
        self.root.join("init.bin")
    }

    /// The first command of a cluster that goes on from a backup or from this disk, until it is applied.
    #[must_use]
    pub(crate) fn restore(&self) -> PathBuf {
        self.root.join("restore.bin")
    }

    /// The reason why the peers have rejected this data directory. While the file exists, the node does not start.
    #[must_use]
    pub(crate) fn conflict(&self) -> PathBuf {
        self.root.join("conflict")
    }
}

/// The shared parts of one replica.
pub(crate) struct Shared {
    /// This node's id.
    pub node: u64,
    /// This node's name and addresses.
    pub member: Member,
    /// The paths of its data.
    pub dirs: Dirs,
    /// Election timers.
    pub timing: Timing,
    /// All records that this node has.
    pub journal: Arc<Journal>,
    /// Questions about earlier states.
    pub as_of: AsOf,
    /// The state that readers see.
    pub published: PublishedState,
    /// Cluster time.
    pub clock: Clock,
    /// The callers that wait for a record.
    pub waiters: PendingProposals,
    /// The queue of intents to propose.
    pub proposals: Proposals,
    /// The queue of linearizable reads.
    pub reads: Reads,
    /// The peers that last confirmed this node as the leader.
    pub followers: Followers,
    /// The connections to the other nodes.
    pub peers: Peers,
    /// The last known status of the other nodes.
    pub peer_statuses: PeerStatuses,
    /// Snapshots for peers.
    pub snapshots: Snapshots,
    /// Backups, one after the other.
    pub backups: Turns,
    /// Digests of the whole state, for comparison with other nodes.
    pub state_digests: StateDigests,
    /// The thread that writes applied records to disk.
    pub flusher: Flusher,
    /// What is known of the state database's files.
    pub maintenance: Maintenance,
    /// How long the log's disk takes.
    pub sync_times: Arc<SyncTimes>,
    /// Whether this node waits for a commit.
    pub commits: Commits,
    /// Whether this node gets no writes through.
    pub busy: Busy,
    /// What hinders the other nodes.
    pub peer_obstacles: PeerObstacles,
    pub outages: Outages,
    /// Counters and histograms.
    pub counters: Counters,
    /// The current leader and term.
    pub leadership: watch::Sender<Leadership>,
    /// Whether the last regular confirmation of the leader has failed. Only then can this node be cut off.
    pub is_unconfirmed: AtomicBool,
    /// This node's phase.
    pub phase: Arc<watch::Sender<Phase>>,
    /// The time zone of a new cluster before its first command is applied; `None` on all nodes but the first.
    pub first_zone: Option<String>,
    /// openraft, once it is running.
    pub raft: OnceLock<Raft>,
    /// Notified of the number of the rules in use.
    pub on_rules: Option<RulesObserver>,
    /// When the first of this node's certificates ends; see [`crate::Options`].
    pub certificates_end: Arc<AtomicU64>,
}

impl Shared {
    /// openraft, once it is built.
    #[must_use]
    pub(crate) fn raft(&self) -> Option<&Raft> {
        self.raft.get()
    }

    /// What this node tells about itself.
    #[must_use]
    pub(crate) fn build(&self) -> Build {
        Build {
            certificates_end: self.certificates_end.load(Ordering::Relaxed),
            disk: self.peer_statuses.own_disk(),
            ..Build::own()
        }
    }

    /// Whether this node leads, as far as it knows.
    #[must_use]
    pub(crate) fn leads(&self) -> bool {
        self.leadership.borrow().leader == Some(self.node)
    }

    /// Refuses a request that needs a majority while this node is cut off, so that its client can try another node.
    pub(crate) fn check_quorum(&self) -> Result<(), Unavailable> {
        let is_cut_off = self.is_unconfirmed.load(Ordering::Relaxed) && stats::quorum_lost(self).is_some();
        if is_cut_off { Err(Unavailable::NoLeader) } else { Ok(()) }
    }

    /// The measured delays of the network alone.
    #[must_use]
    pub(crate) fn network_delays(&self) -> Delays {
        Delays::new(self.peers.longest_round_trip(), Duration::ZERO)
    }

    /// How long it may take to get a read index: a follower asks the leader, and that asks the others.
    #[must_use]
    pub(crate) fn barrier_timeout(&self) -> Duration {
        self.timing.barrier() + 2 * self.network_delays().round_trip()
    }

    /// The time zone whose midnight ends the license day. `None` on a node that has not applied the first command yet.
    #[must_use]
    pub(crate) fn zone(&self) -> Option<String> {
        let published = self.published.newest();
        let begun = !published.state.cluster_id.is_empty();
        if begun { Some(published.state.settings.zone.to_string()) } else { self.first_zone.clone() }
    }

    /// Updates the connections to match a changed membership.
    pub(crate) fn members_changed(&self, membership: &StoredMembershipOf<TypeConfig>) {
        let members = membership.nodes().map(|(&node, member)| (node, member.clone())).collect();
        self.peers.set_members(&members);
    }

    /// Reports an unrecoverable failure at run time; this node answers no more requests.
    pub(crate) fn fail(&self, reason: &str) {
        tracing::error!("{reason}");
        self.phase.send_if_modified(|phase| {
            let first = !matches!(phase, Phase::Failed(_));
            if first {
                *phase = Phase::Failed(reason.to_owned());
            }
            first
        });
    }

    /// Proposes again the intents that may have been in entries that this node skipped by installing a snapshot.
    pub(crate) fn propose_again(self: &Arc<Self>) {
        self.waiters.proposed_numbers().into_iter().for_each(|number| self.proposals.propose(number));
    }
}
