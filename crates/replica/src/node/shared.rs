//! The state that all tasks of a running replica share.

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use openraft::alias::StoredMembershipOf;
use parking_lot::Mutex;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::state::OLDEST_SERVED_RULES;
use tokio::sync::watch;

use super::counters::Counters;
use super::health::commits::Commits;
use super::health::succession::Succession;
use super::obstacles::busy::BusyFlag;
use super::obstacles::overload::Overload;
use super::running_time::RunningTime;
use super::stats;
use crate::apply::backup::BackupLimit;
use crate::apply::flusher::Flusher;
use crate::apply::journal::Journal;
use crate::apply::maintenance::Maintenance;
use crate::apply::snapshot::Snapshots;
use crate::apply::state_digests::StateDigests;
use crate::apply::state_machine::Machine;
use crate::cluster::clock::Clock;
use crate::cluster::outages::Outages;
use crate::cluster::peer_reports::PeerReports;
use crate::cluster::rescue_notice::RescueNoticeCheck;
use crate::cluster::timing::{Delays, Timing};
use crate::cluster::zone::ZoneCache;
use crate::log::SyncTimes;
use crate::peers::{Conflict, Peers};
use crate::read::as_of::AsOf;
use crate::read::leadership::Followers;
use crate::read::linearizable::Reads;
use crate::read::published_state::PublishedState;
use crate::read::queue_watch::QueueWatch;
use crate::types::{CertificateStatus, Disk, Member, Phase, TypeConfig};
use crate::write::batcher::Proposals;
use crate::write::pending::PendingProposals;
use crate::{Options, Unavailable};

/// openraft with this crate's types and state machine.
pub(crate) type Raft = openraft::Raft<TypeConfig, Machine>;

/// The current leader and term, as seen by this node.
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
    /// Returns the directory of the log database.
    #[must_use]
    pub(crate) fn log(&self) -> PathBuf {
        self.root.join("log")
    }

    /// Returns the directory of the state database.
    #[must_use]
    pub(crate) fn state(&self) -> PathBuf {
        self.root.join("state")
    }

    /// Returns the path of the write-ahead log (WAL). The file name dates from the first release.
    #[must_use]
    pub(crate) fn wal(&self) -> PathBuf {
        self.root.join("promise")
    }

    /// Returns the directory of this node's own snapshots, which is cleared at startup.
    #[must_use]
    pub(crate) fn snapshots(&self) -> PathBuf {
        self.root.join("snapshots/own")
    }

    /// Returns the directory for snapshots that are being received.
    #[must_use]
    pub(crate) fn received(&self) -> PathBuf {
        self.root.join("snapshots/received")
    }

    /// Returns the file that holds a new cluster's first command until it is applied.
    #[must_use]
    pub(crate) fn init(&self) -> PathBuf {
        self.root.join("init.bin")
    }

    /// Returns the file that holds a restored or rescued cluster's first command until it is applied.
    #[must_use]
    pub(crate) fn restore(&self) -> PathBuf {
        self.root.join("restore.bin")
    }

    /// Returns the file that records why peers rejected this data directory. The node does not start while it exists.
    #[must_use]
    pub(crate) fn conflict(&self) -> PathBuf {
        self.root.join("conflict")
    }
}

/// The parts of a replica that write, expire and copy the data on its disk.
pub(crate) struct Storage {
    /// The paths of this node's data.
    pub dirs: Dirs,
    /// All records that this node has.
    pub journal: Arc<Journal>,
    /// The thread that writes applied records to disk.
    pub flusher: Flusher,
    /// Snapshots for peers.
    pub snapshots: Snapshots,
    /// The results of compaction and checksum verification.
    pub maintenance: Maintenance,
    /// Limits the node to one backup at a time.
    pub backups: BackupLimit,
    /// See [`FlushPolicy::drop_when_full`](crate::FlushPolicy::drop_when_full).
    pub drop_when_full: bool,
}

impl Storage {
    pub(crate) fn new(options: &Options, journal: Journal, flusher: Flusher) -> Storage {
        Storage {
            dirs: Dirs { root: options.dir.clone() },
            journal: Arc::new(journal),
            flusher,
            snapshots: Snapshots::default(),
            maintenance: Maintenance::default(),
            backups: BackupLimit::default(),
            drop_when_full: options.flush_policy.drop_when_full,
        }
    }
}

/// The parts of a replica, through which its tasks reach each other.
pub(crate) struct Shared {
    /// This node's id.
    pub node: u64,
    /// This node's name and addresses.
    pub member: Member,
    pub storage: Storage,
    /// Election timers.
    pub timing: Timing,
    /// The queue and cache of queries about an earlier state.
    pub as_of: AsOf,
    /// The state that readers see.
    pub published: PublishedState,
    pub queue_watch: QueueWatch,
    pub overload: Overload,
    /// Cluster time.
    pub clock: Clock,
    /// The callers that are waiting for a write to be applied.
    pub waiters: PendingProposals,
    /// The queue of intents (submitted commands) to propose.
    pub proposals: Proposals,
    /// The queue of linearizable reads.
    pub reads: Reads,
    /// The peers that last confirmed this node as the leader.
    pub followers: Followers,
    /// The connections to the other nodes.
    pub peers: Peers,
    /// The last report of each peer.
    pub peer_reports: PeerReports,
    /// Digests of the whole state, for comparison with other nodes.
    pub state_digests: StateDigests,
    /// The sync latency of the log's disk.
    pub sync_times: Arc<SyncTimes>,
    /// Detects stalled commits.
    pub commits: Commits,
    /// Detects that the leader has changed, but that this node's disk or connections keep it from following the new
    /// one.
    pub succession: Succession,
    /// Set while this node has a leader but cannot get writes committed.
    pub busy: BusyFlag,
    /// The size of this node's file system, as it was last measured.
    pub disk: Mutex<Option<Disk>>,
    /// True if this node can make scheduled backups.
    pub has_backup_folder: bool,
    /// The name of the machine that this node runs on, if known.
    pub machine: Option<String>,
    /// See [`Options::newest_rules`].
    pub newest_rules: Rules,
    /// See [`Options::holds_upgrade`].
    pub holds_upgrade: bool,
    pub running_time: RunningTime,
    /// True once this process has caught up with a leader that a majority confirmed.
    pub has_served: AtomicBool,
    /// Held while the journal is read for a comparison with a peer.
    pub history_reads: Arc<tokio::sync::Mutex<()>>,
    pub outages: Outages,
    pub rescue_notice: RescueNoticeCheck,
    /// Counters and histograms.
    pub counters: Counters,
    /// The current leader and term.
    pub leadership: watch::Sender<Leadership>,
    /// True if the last periodic confirmation of the leader failed. While it is false, requests can skip the quorum
    /// check.
    pub is_unconfirmed: AtomicBool,
    /// This node's phase.
    pub phase: Arc<watch::Sender<Phase>>,
    /// The time zone of a new cluster before its first command is applied; `None` on all nodes but the first.
    pub first_zone: Option<String>,
    /// openraft, once it is running.
    pub raft: OnceLock<Raft>,
    /// The cluster's time zone.
    pub zone_cache: ZoneCache,
    /// The state of this node's certificates; see [`crate::Options`].
    pub certificates: Arc<Mutex<CertificateStatus>>,
    /// The transfers of leadership that a simulation has yet to check.
    #[cfg(test)]
    pub transfers: Mutex<Vec<crate::cluster::successor::Transfer>>,
}

impl Shared {
    /// Returns openraft's handle, or `None` during startup.
    #[must_use]
    pub(crate) fn raft(&self) -> Option<&Raft> {
        self.raft.get()
    }

    /// Returns true if this node believes that it is the leader.
    #[must_use]
    pub(crate) fn leads(&self) -> bool {
        self.leadership.borrow().leader == Some(self.node)
    }

    /// Returns true until this node has applied the adoption of its newest rules.
    #[must_use]
    pub(crate) fn is_upgrading(&self) -> bool {
        self.published.newest().state.rules < self.newest_rules
    }

    /// Returns the oldest rules under which this node accepts its clients' writes.
    #[must_use]
    pub(crate) fn oldest_served_rules(&self) -> Rules {
        OLDEST_SERVED_RULES.min(self.newest_rules)
    }

    /// Fails fast while this node is cut off from the majority, so that the client can try another node.
    pub(crate) fn check_quorum(&self) -> Result<(), Unavailable> {
        let is_cut_off = self.is_unconfirmed.load(Ordering::Relaxed) && stats::quorum_lost(self).is_some();
        if is_cut_off { Err(Unavailable::NoLeader) } else { Ok(()) }
    }

    /// Returns true if the journal or the state of `node` is known to differ from this node's.
    #[must_use]
    pub(crate) fn differs_from(&self, node: u64) -> bool {
        let conflict = self.peers.history().rejected(|_| true).remove(&node);
        matches!(conflict, Some(Conflict::Diverged | Conflict::OtherBootstrap)) || self.state_digests.differs_from(node)
    }

    /// Returns the measured network latency, excluding disk latency.
    #[must_use]
    pub(crate) fn network_delays(&self) -> Delays {
        Delays::new(self.peers.longest_round_trip(), Duration::ZERO)
    }

    /// Returns the timeout for getting a read index. It allows two round trips: follower to leader, and leader to
    /// quorum.
    #[must_use]
    pub(crate) fn barrier_timeout(&self) -> Duration {
        self.timing.barrier() + 2 * self.network_delays().round_trip()
    }

    /// Returns the time zone whose midnight ends the license day. `None` on a node that has not applied the first
    /// command yet.
    #[must_use]
    pub(crate) fn zone(&self) -> Option<String> {
        let published = self.published.newest();
        let is_initialized = !published.state.cluster_id.is_empty();
        if is_initialized { Some(published.state.settings.zone.to_string()) } else { self.first_zone.clone() }
    }

    /// Updates the connections to match a changed membership.
    pub(crate) fn members_changed(&self, membership: &StoredMembershipOf<TypeConfig>) {
        let members = membership.nodes().map(|(&node, member)| (node, member.clone())).collect();
        self.peers.set_members(&members);
    }

    /// Marks the node as failed after an unrecoverable error. It serves no further requests.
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

    /// Proposes the pending intents again after a snapshot is installed. This node never applies the entries that the
    /// snapshot covers, so it would not learn the outcome of an intent in one of them.
    pub(crate) fn propose_again(self: &Arc<Self>) {
        for number in self.waiters.proposed_numbers() {
            self.proposals.propose(number);
        }
    }
}
