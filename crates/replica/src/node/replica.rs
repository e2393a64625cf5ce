//! The interface through which the rest of the product reads and writes the replicated state.

use std::collections::BTreeMap;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::Either;
use quartermaster_core::codec::sha256::Hash;
use quartermaster_core::domain::account::user::Actor;
use quartermaster_core::domain::cluster::time::SetTime;
use quartermaster_core::domain::command::{Command, IdempotencyKey};
use quartermaster_core::domain::engine::origin::Origin;
use quartermaster_core::domain::engine::record::StoredRecord;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::state::State;
use tokio::sync::watch;
use tokio::time::Instant;

use super::in_memory::InMemory;
use super::stats;
use crate::cluster::upgrade;
use crate::peers::messages::MembersCall;
use crate::store::{Damage, ScrubProgress};
use crate::{
    BackupFiles, Cluster, Consistency, Page, PageBack, Phase, Reply, Stats, Status, Unavailable, View,
    check_rules_version,
};

/// A handle to the replicated state. Cheap to clone.
#[derive(Clone)]
pub enum Replica {
    /// A single in-memory ledger with a manual clock, for API tests.
    InMemory(Arc<InMemory>),
    /// A node of a cluster, of any size.
    Cluster(Arc<Cluster>),
}

impl Replica {
    /// Proposes the command and waits until this node has applied it. The node retries the proposal until `deadline`;
    /// the command is never applied twice. It is proposed immediately, so the arguments need not outlive this call.
    ///
    /// # Errors
    /// Fails if this node cannot apply the command. A refusal by the rules is not an error, but an `Outcome::Refused`.
    pub fn submit(
        &self,
        actor: &Actor,
        key: Option<&IdempotencyKey>,
        command: &Command,
        deadline: Instant,
    ) -> impl Future<Output = Result<Reply, Unavailable>> + use<'_> {
        self.submit_from(None, actor, key, command, deadline)
    }

    /// Like [`Replica::submit`], and records the origin of the request.
    ///
    /// # Errors
    /// See [`Replica::submit`].
    pub fn submit_from(
        &self,
        origin: Option<&Origin>,
        actor: &Actor,
        key: Option<&IdempotencyKey>,
        command: &Command,
        deadline: Instant,
    ) -> impl Future<Output = Result<Reply, Unavailable>> + use<'_> {
        match self {
            Replica::InMemory(in_memory) => {
                let allowed = check_rules_version(in_memory.view().state.rules, command);
                Either::Left(ready(allowed.map(|()| in_memory.decide(origin, actor, key, command))))
            }
            Replica::Cluster(cluster) => Either::Right(cluster.submit(origin, actor, key, command, deadline)),
        }
    }

    /// Returns a snapshot of the state with the requested consistency.
    ///
    /// # Errors
    /// Fails if a linearizable read finds no quorum before `deadline`.
    pub async fn view(&self, consistency: Consistency, deadline: Instant) -> Result<View, Unavailable> {
        match self {
            Replica::InMemory(in_memory) => Ok(in_memory.read(consistency)),
            Replica::Cluster(cluster) => cluster.view(consistency, deadline).await,
        }
    }

    /// Waits until this node's state no longer has this queue entry, because it got a seat or has ended.
    pub async fn wait_while_queued(&self, id: u64) {
        let is_queued = |state: &State| state.seats.queue_entries.contains_key(&id);
        match self {
            Replica::InMemory(in_memory) => in_memory.queue_watch.wait(id, || is_queued(&in_memory.view().state)).await,
            Replica::Cluster(cluster) => {
                let Ok(shared) = cluster.readable() else { return };
                shared.queue_watch.wait(id, || is_queued(&shared.published.newest().state)).await;
            }
        }
    }

    /// Marks this node as overloaded in the status, and logs the `effect` on clients at most once a minute.
    pub fn record_overload(&self, effect: std::fmt::Arguments<'_>) {
        if let Replica::Cluster(cluster) = self
            && let Ok(shared) = cluster.readable()
        {
            shared.overload.record(effect);
        }
    }

    /// Returns the status of this node and its cluster.
    #[must_use]
    pub fn status(&self) -> Status {
        match self {
            Replica::InMemory(in_memory) => in_memory.status(),
            Replica::Cluster(cluster) => cluster.status(),
        }
    }

    /// Returns the newest rules version that all members support, after asking each of them.
    ///
    /// # Errors
    /// See [`Status::newest_common_rules`].
    pub async fn newest_common_rules(&self, current: Rules) -> Result<Rules, Unavailable> {
        let mut status = self.status();
        if let Replica::Cluster(cluster) = self {
            status.members = upgrade::polled_members(cluster.shared()?).await;
        }
        status.newest_common_rules(current)
    }

    /// Returns journal records in order. If there are none yet, waits up to `wait` for the first one.
    ///
    /// # Errors
    /// Fails if this node is not serving requests, or the records cannot be read.
    pub async fn journal(&self, page: Page, wait: Duration) -> Result<Vec<StoredRecord>, Unavailable> {
        match self {
            Replica::InMemory(in_memory) => Ok(in_memory.journal(page)),
            Replica::Cluster(cluster) => cluster.journal(page, wait).await,
        }
    }

    /// Returns journal records before a position, newest first. The page may be short; to continue, request the records
    /// before the last one returned.
    ///
    /// # Errors
    /// Fails if this node is not serving requests, or the records cannot be read.
    pub async fn journal_back(&self, page: PageBack) -> Result<Vec<StoredRecord>, Unavailable> {
        match self {
            Replica::InMemory(in_memory) => Ok(in_memory.journal_back(page)),
            Replica::Cluster(cluster) => cluster.journal_back(page).await,
        }
    }

    /// Returns the next audit records after a position, and the position of the journal's end. Audit records are all
    /// but the high-volume ones, such as usage reports and heartbeats. An empty page means that there are none up to
    /// that end.
    ///
    /// # Errors
    /// Fails if this node is not serving requests, or the records cannot be read.
    pub async fn audit_records(&self, page: Page) -> Result<(Vec<StoredRecord>, u64), Unavailable> {
        match self {
            Replica::InMemory(in_memory) => Ok(in_memory.audit_records(page)),
            Replica::Cluster(cluster) => cluster.audit_records(page).await,
        }
    }

    /// Returns the journal's digest at a position, or `None` if this node has not applied that record yet, or has
    /// dropped it.
    ///
    /// # Errors
    /// Fails if the journal cannot be read.
    pub async fn digest_at(&self, seq: u64) -> Result<Option<Hash>, Unavailable> {
        match self {
            Replica::InMemory(in_memory) => Ok(in_memory.digest_at(seq)),
            Replica::Cluster(cluster) => cluster.digest_at(seq).await,
        }
    }

    /// Verifies the checksums of the next few files, starting at a journal position. Also returns all damage that this
    /// node knows of.
    ///
    /// # Errors
    /// Fails if the files cannot be read for a reason other than damage.
    pub async fn scrub(&self, from: u64) -> Result<(ScrubProgress, Damage), Unavailable> {
        match self {
            Replica::InMemory(_) => Ok((ScrubProgress { bytes: 0, next: None }, Damage::new())),
            Replica::Cluster(cluster) => cluster.scrub(from).await,
        }
    }

    /// Returns a copy of the database files that includes everything this node has applied.
    ///
    /// # Errors
    /// Fails if the files cannot be copied or another backup is in progress.
    pub async fn backup(&self) -> Result<BackupFiles, Unavailable> {
        match self {
            Replica::InMemory(_) => Err(Unavailable::Membership("an in-memory node cannot be backed up".to_owned())),
            Replica::Cluster(cluster) => cluster.backup().await,
        }
    }

    /// Promotes a caught-up learner to a voter.
    ///
    /// # Errors
    /// Fails if there is no such learner, or no quorum.
    pub async fn promote(&self, node: u64, deadline: Instant) -> Result<(), Unavailable> {
        match self {
            Replica::InMemory(_) => Err(Unavailable::Membership(format!("node {node} is not a learner"))),
            Replica::Cluster(cluster) => cluster.change(MembersCall::Promote(node), deadline).await,
        }
    }

    /// Removes a node from the members; its id is never used again.
    ///
    /// # Errors
    /// Fails if there is no such member, or the remaining members would have no quorum.
    pub async fn remove(&self, node: u64, deadline: Instant) -> Result<(), Unavailable> {
        match self {
            Replica::InMemory(_) => Err(Unavailable::Membership(format!("node {node} is not a member"))),
            Replica::Cluster(cluster) => cluster.change(MembersCall::Remove(node), deadline).await,
        }
    }

    /// Changes the addresses of a member. An address given as `None` is left unchanged.
    ///
    /// # Errors
    /// Fails if there is no such member, another member already uses the peer address, or there is no quorum.
    pub async fn update(
        &self,
        node: u64,
        peer: Option<String>,
        api: Option<String>,
        deadline: Instant,
    ) -> Result<(), Unavailable> {
        match self {
            Replica::InMemory(_) => Err(Unavailable::Membership(format!("node {node} is not a member"))),
            Replica::Cluster(cluster) => cluster.change(MembersCall::Update { node, peer, api }, deadline).await,
        }
    }

    /// Returns the command that sets cluster time to the wall clock time of a majority.
    ///
    /// # Errors
    /// Fails if no majority agrees.
    pub fn right_time(&self) -> Result<SetTime, Unavailable> {
        match self {
            Replica::InMemory(in_memory) => Ok(in_memory.right_time()),
            Replica::Cluster(cluster) => cluster.right_time(),
        }
    }

    /// Transfers leadership to a voter.
    ///
    /// # Errors
    /// Fails if the node is not a voter or does not take over before `deadline`.
    pub async fn transfer(&self, node: u64, deadline: Instant) -> Result<(), Unavailable> {
        match self {
            Replica::InMemory(_) => Err(Unavailable::Membership(format!("node {node} is not a voter"))),
            Replica::Cluster(cluster) => cluster.change(MembersCall::Transfer(node), deadline).await,
        }
    }

    /// Subscribes to this node's lifecycle phase.
    #[must_use]
    pub fn phase(&self) -> watch::Receiver<Phase> {
        match self {
            Replica::InMemory(_) => watch::Sender::new(Phase::Serving).subscribe(),
            Replica::Cluster(cluster) => cluster.phase(),
        }
    }

    /// Returns the values for the metrics, or `None` if they are not available yet. This can block on the databases.
    #[must_use]
    pub fn stats(&self) -> Option<Stats> {
        match self {
            Replica::InMemory(_) => None,
            Replica::Cluster(cluster) => cluster.stats(),
        }
    }

    /// On the leader, returns the number of log entries by which each peer lags.
    #[must_use]
    pub fn peer_lag(&self) -> BTreeMap<u64, u64> {
        match self {
            Replica::InMemory(_) => BTreeMap::new(),
            Replica::Cluster(cluster) => cluster.shared().map_or_default(|shared| stats::peer_lag(shared)),
        }
    }

    /// Stops this node: transfers leadership, then flushes and closes the databases.
    pub async fn stop(&self) {
        match self {
            Replica::InMemory(_) => {}
            Replica::Cluster(cluster) => cluster.stop().await,
        }
    }
}
