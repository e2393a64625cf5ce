//! Checks that two nodes share the same history, and keeps Raft messages from those that do not.
//!
//! A *history* is the sequence of log entries that a node has applied, and of the journal records that they produced.
//! The type `History` describes its beginning (the *bootstrap mark*, a digest of the first record) and the voters, and
//! a `Summary` describes its end.
//!
//! Raft assumes that a node never loses what it has stored, and that log entries with the same id have the same
//! content. A copied or rolled-back disk breaks both assumptions. Peers therefore exchange a [`History`] and a
//! [`Summary`] in the greeting, and a new summary every second. A conflict has one of two consequences:
//!
//! - If it is clear which node has lost data, that node stops, and the connection is closed.
//! - If the nodes have applied different entries, either may be wrong. They exchange no more Raft messages, but keep
//!   comparing, so that `cluster::history` can find out which side has a majority. Each comparison replaces the
//!   previous verdict, because a snapshot can remove a difference in entries that hold no writes.
//!
//! These are the ways in which two histories could share an identity, and what prevents each:
//!
//! - A prepared file is bootstrapped twice, or a directory is copied before its first start: the marks differ.
//! - A disk is rolled back to when its node was the only voter: a peer knows of a later membership change.
//! - A voter's disk is rolled back to before its first start: a voter with an empty log is rejected.
//! - Any other rollback, or a clone: a running leader or former leader remembers what the node has acknowledged.
//! - A rollback that no running node remembers: the summaries contradict each other.
//! - A ticket or prepared file is reused: the leader rejects a join that uses a voter's id.
//! - A cluster is formed, restored or rescued again: each run creates a new cluster id.
//!
//! Once a process has caught up with a leader that a majority confirms, an old acknowledgement no longer stops it.
//! Otherwise a single returning node could stop a majority that has already continued.
//!
//! A node that crashes before its first flush after joining has not stored its mark, and cannot notice a second bootstrap.

mod founding;
mod summary;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::OnceLock;
use std::time::Duration;

pub(crate) use founding::History;
use openraft::base::BoxFuture;
use parking_lot::Mutex;
pub(crate) use summary::index;
pub use summary::{AppliedPosition, Summary};
use tokio::sync::watch;
use tokio::time::Instant;

use super::framing::{Link, LinkError};
use super::messages::{Acknowledgement, LogId, WIRE_FORMAT};

/// How long a suspended peer gets no Raft messages. This is longer than the time between two comparisons.
const SUSPEND_FOR: Duration = Duration::from_secs(3);
/// How long a suspended peer is listed. This leaves time to find the conflict again after the suspension.
const REPORT_SUSPENDED_FOR: Duration = Duration::from_secs(5);
/// How long a peer's applied position counts. This spans two comparisons, even if they wait for a peer that is down.
const REMEMBER_APPLIED_FOR: Duration = Duration::from_secs(5);
/// The maximum number of rejected peers that are remembered.
const MAX_REJECTED: usize = 64;
/// How long a rejected non-member remains listed in the status after its last connection attempt.
const REPORT_STRANGER_FOR: Duration = Duration::from_secs(10);

/// Evidence that a node cannot be the member that it claims to be.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Conflict {
    /// The bootstrap marks differ.
    #[error("it belongs to another cluster that was created with the same id")]
    OtherBootstrap,
    /// The node has lost its votes and the entries that it acknowledged.
    #[error("it is a voter, but its log is empty")]
    Emptied,
    /// The node has lost membership changes, and may have committed writes on its own since.
    #[error("its data is an old copy from when it was the only voter")]
    RolledBack,
    /// The node's log ends before an entry that it has acknowledged.
    #[error("its disk was rolled back, and lacks entries that it had acknowledged")]
    LostEntries,
    /// The two nodes have applied different entries. This does not show which of them is wrong.
    #[error("its history differs from this node's")]
    Diverged,
}

/// This node's data, as far as the check needs it.
pub(crate) trait LocalData: Send + Sync {
    fn history(&self) -> History;

    /// Returns a summary, or `None` during shutdown. Its `diverged_from` is set if this data conflicts with `theirs`.
    fn summarize(&self, theirs: Option<Summary>) -> BoxFuture<'_, Option<Summary>>;

    /// Stops this node permanently, because `peer` has shown that it lost data.
    fn stop(&self, peer: u64, reason: &str);
}

/// The conflict that was last found with a peer.
#[derive(Clone, Copy)]
struct Verdict {
    conflict: Conflict,
    scope: Scope,
    at: Instant,
}

/// What a verdict applies to. It is never the node id, because the node may return with its correct disk.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Scope {
    /// The connection that was rejected. It may have come from a clone of a healthy member.
    Connection,
    /// The time until both nodes have compared their data again, and neither has found a difference.
    Comparison,
    /// The next [`SUSPEND_FOR`].
    Suspension,
}

/// The two ends of a connection that is being opened, and what was known before the peer described its data.
pub(super) struct Greeting {
    pub node: u64,
    pub peer: u64,
    /// This node's history from before the peer described its own.
    pub before: History,
    /// The last entry that the peer has acknowledged to this node.
    pub acknowledged: Option<Acknowledgement>,
}

/// Compares this node's history with those of its peers, and remembers the results.
#[derive(Default)]
pub(crate) struct HistoryCheck {
    data: OnceLock<Box<dyn LocalData>>,
    verdicts: Mutex<BTreeMap<u64, Verdict>>,
    /// The last entry that each peer has recently reported as applied, and the time of that report.
    applied: Mutex<BTreeMap<u64, (Option<LogId>, Instant)>>,
    /// The [`Summary::run`] of each node in the majority that has outvoted this node, which is about to stop.
    outvoted_by: OnceLock<BTreeMap<u64, u64>>,
    /// The last peer whose [`History`] suggested that this node has lost data.
    evidence: watch::Sender<Option<(u64, History)>>,
}

impl HistoryCheck {
    /// Supplies this node's data. Until then, its history is empty and it has no summary.
    pub(crate) fn set_data(&self, data: impl LocalData + 'static) {
        self.data.get_or_init(|| Box::new(data));
    }

    /// Returns this node's current history.
    pub(super) fn own(&self) -> History {
        self.data.get().map_or_default(|data| data.history())
    }

    /// Subscribes to peer histories that suggest that this node has lost data.
    pub(crate) fn evidence(&self) -> watch::Receiver<Option<(u64, History)>> {
        self.evidence.subscribe()
    }

    /// Returns the rejected peers. A member is listed until it is accepted, even if it has stopped in the meantime.
    pub(crate) fn rejected(&self, is_member: impl Fn(u64) -> bool) -> BTreeMap<u64, Conflict> {
        let mut verdicts = self.verdicts.lock();
        verdicts.retain(|&node, verdict| match verdict.scope {
            Scope::Suspension => verdict.at.elapsed() < REPORT_SUSPENDED_FOR,
            Scope::Connection | Scope::Comparison => is_member(node) || verdict.at.elapsed() < REPORT_STRANGER_FOR,
        });
        verdicts.iter().map(|(&node, verdict)| (node, verdict.conflict)).collect()
    }

    /// Fails if this node must not exchange Raft messages, reads or writes with `peer`.
    pub(crate) fn allows_raft(&self, peer: u64) -> Result<(), LinkError> {
        let Some(verdict) = self.verdicts.lock().get(&peer).copied() else { return Ok(()) };
        match verdict.scope {
            Scope::Connection => Ok(()),
            Scope::Suspension if verdict.at.elapsed() >= SUSPEND_FOR => Ok(()),
            Scope::Comparison | Scope::Suspension => Err(LinkError::Conflict(verdict.conflict)),
        }
    }

    /// Returns true if a comparison of summaries has shown that `peer` has another history.
    pub(crate) fn has_diverged(&self, peer: u64) -> bool {
        self.verdicts.lock().get(&peer).is_some_and(|verdict| verdict.scope == Scope::Comparison)
    }

    /// Returns the last entry that `peer` has applied, unless the peer has gone silent or has another history.
    pub(crate) fn applied_by(&self, peer: u64) -> Option<LogId> {
        let (entry, at) = self.applied.lock().get(&peer).copied()?;
        if at.elapsed() < REMEMBER_APPLIED_FOR && !self.has_diverged(peer) { entry } else { None }
    }

    fn remember_applied(&self, peer: u64, entry: Option<LogId>) {
        let mut applied = self.applied.lock();
        applied.retain(|_, (_, at)| at.elapsed() < REMEMBER_APPLIED_FOR);
        applied.insert(peer, (entry, Instant::now()));
    }

    /// Records the majority that has outvoted this node, with the [`Summary::run`] of each of its nodes. Every later
    /// summary reports the conflict to them, because some of them cannot see it themselves.
    pub(crate) fn mark_outvoted(&self, runs: BTreeMap<u64, u64>) {
        self.outvoted_by.get_or_init(|| runs);
    }

    fn opposing_run(&self, peer: u64) -> Option<u64> {
        self.outvoted_by.get()?.get(&peer).copied()
    }

    /// Stops exchanging Raft messages with `peer` for a few seconds, after a conflict was found without a summary.
    pub(crate) fn suspend(&self, peer: u64, conflict: Conflict) {
        if !self.has_diverged(peer) {
            self.record(peer, conflict, Scope::Suspension);
        }
    }

    /// Returns this node's summary for `peer`.
    pub(crate) async fn summary(&self, peer: u64, acknowledged: Option<Acknowledgement>) -> Option<Summary> {
        let own = self.data.get()?.summarize(None).await?;
        Some(Summary { acknowledged, diverged_from: self.opposing_run(peer), ..own })
    }

    /// Compares a peer's summary with this node's data, and returns the summary to respond with.
    pub(crate) async fn compare(&self, peer: u64, theirs: &Summary) -> Option<Summary> {
        let mut own = self.data.get()?.summarize(Some(theirs.clone())).await?;
        self.remember_applied(peer, theirs.applied.log);

        // The response reports a difference only if this node found it or was outvoted. If it echoed the peer's
        // finding, the two nodes would keep confirming a conflict to each other after it has ended.
        own.diverged_from = own.diverged_from.or(self.opposing_run(peer));

        if own.conflicts_with(theirs) {
            self.record(peer, Conflict::Diverged, Scope::Comparison);
        } else if !self.has_diverged(peer) {
            self.verdicts.lock().remove(&peer);
        }
        Some(own)
    }

    /// Like [`HistoryCheck::compare`], for a peer's response to this node's summary. Often only one side can see a
    /// difference, so only a response can show that there is none.
    pub(crate) async fn finish_comparison(&self, peer: u64, theirs: &Summary) -> Option<Summary> {
        let own = self.compare(peer, theirs).await?;
        if !own.conflicts_with(theirs) && self.verdicts.lock().remove(&peer).is_some() {
            tracing::warn!("accepted node {peer} again: its history no longer differs from this node's");
        }
        Some(own)
    }

    /// Stops this node if its log lacks an entry that it had acknowledged to `peer` before `own` was taken.
    fn check_own_log(&self, peer: u64, own: &Summary, entry: &Acknowledgement) -> Result<(), LinkError> {
        if !own.has_lost(entry) {
            return Ok(());
        }

        let end = own.last_log.map_or_else(|| "is empty".to_owned(), |last| format!("ends at entry {}", last.index));
        let reason = format!(
            "the disk was rolled back, so the node must not vote: its log {end}, but it had acknowledged entry {}",
            entry.last.index
        );
        if let Some(data) = self.data.get() {
            data.stop(peer, &reason);
        }
        Err(LinkError::OwnConflict(Conflict::LostEntries))
    }

    /// Runs the check on the connecting side.
    ///
    /// The other side describes its data with its welcome. This side does not wait for a verdict, because the other
    /// side enforces it, so the check costs no round trip.
    pub(super) async fn as_client(&self, link: &mut Link, greeting: &Greeting) -> Result<(), LinkError> {
        let Greeting { node, peer, .. } = *greeting;
        let theirs: History = link.reader.expect().await?;
        let own = self.own();
        link.writer.send(WIRE_FORMAT, &own).await?;
        self.check_founding(node, peer, [&greeting.before, &theirs, &own])?;

        let Some(theirs) = link.reader.expect::<Option<Summary>>().await? else {
            return link.writer.send(WIRE_FORMAT, &None::<Summary>).await;
        };
        let own = self.compare(peer, &theirs).await;
        let own = own.map(|own| Summary { acknowledged: greeting.acknowledged.clone(), ..own });

        // Respond even after a conflict, so that the peer learns of it too.
        let checked = self.check_logs(greeting, own.as_ref(), &theirs);
        checked.and(link.writer.send(WIRE_FORMAT, &own).await)
    }

    /// Runs the check on the accepting side, after it has sent its welcome.
    pub(super) async fn as_server(&self, link: &mut Link, greeting: &Greeting) -> Result<(), LinkError> {
        let Greeting { node, peer, .. } = *greeting;
        link.writer.feed(WIRE_FORMAT, &greeting.before).await?;
        link.writer.send(WIRE_FORMAT, &self.summary(peer, greeting.acknowledged.clone()).await).await?;

        let theirs: History = link.reader.expect().await?;
        self.check_founding(node, peer, [&greeting.before, &theirs, &self.own()])?;

        let Some(theirs) = link.reader.expect::<Option<Summary>>().await? else { return Ok(()) };
        let own = self.finish_comparison(peer, &theirs).await;
        self.check_logs(greeting, own.as_ref(), &theirs)
    }

    /// Checks that both nodes still have what they acknowledged to each other.
    fn check_logs(&self, greeting: &Greeting, own: Option<&Summary>, theirs: &Summary) -> Result<(), LinkError> {
        if let Some(own) = own
            && let Some(entry) = &theirs.acknowledged
        {
            self.check_own_log(greeting.peer, own, entry)?;
        }
        if greeting.acknowledged.as_ref().is_some_and(|entry| theirs.has_lost(entry)) {
            return self.reject(greeting.peer, Conflict::LostEntries);
        }
        Ok(())
    }

    /// Compares the peer's history with this node's from `before` and `after` it was taken. Only an earlier history can
    /// prove that a later one has lost data.
    fn check_founding(&self, node: u64, peer: u64, [before, theirs, after]: [&History; 3]) -> Result<(), LinkError> {
        if let Some(conflict) = after.has_lost(node, theirs) {
            self.evidence.send_replace(Some((peer, theirs.clone())));
            return Err(LinkError::OwnConflict(conflict));
        }

        match theirs.has_lost(peer, before).or_else(|| theirs.other_bootstrap(after)) {
            Some(conflict) => self.reject(peer, conflict),
            None => Ok(()),
        }
    }

    fn reject(&self, peer: u64, conflict: Conflict) -> Result<(), LinkError> {
        self.record(peer, conflict, Scope::Connection);
        Err(LinkError::Conflict(conflict))
    }

    fn record(&self, peer: u64, conflict: Conflict, scope: Scope) {
        let mut verdicts = self.verdicts.lock();
        if verdicts.len() >= MAX_REJECTED && !verdicts.contains_key(&peer) {
            return;
        }

        // Log only changes, because the peer retries several times a second.
        let previous = verdicts.insert(peer, Verdict { conflict, scope, at: Instant::now() });
        if previous.is_none_or(|previous| previous.conflict != conflict) {
            tracing::error!("rejected node {peer}: {conflict}; `quartermaster status` shows the next step");
        }
    }
}
