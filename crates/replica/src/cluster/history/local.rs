//! Describes this node's data to the peer transport, and compares it with that of a peer.
//!
//! A copied or rolled-back disk can give two nodes different histories. To detect that, peers exchange a `History` in
//! the greeting, and a `Summary` then and every second. A record's digest covers all earlier records, so equal digests
//! at one position prove that the journals agree up to it. Old records are dropped, except for audit records.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

use openraft::alias::StoredMembershipOf;
use openraft::async_runtime::WatchReceiver as _;
use openraft::base::BoxFuture;
use quartermaster_core::codec::sha256::Hash;

use crate::log::WeakLog;
use crate::node::shared::Shared;
use crate::peers::history::{AppliedPosition, History, LocalData, Summary, index};
use crate::types::TypeConfig;
use crate::{PageBack, host};

/// The data of a running replica. The references are weak, because [`Shared`] owns this value.
pub(super) struct Data {
    pub shared: Weak<Shared>,
    pub log: WeakLog,
    /// The number that identifies this process.
    pub run: u64,
}

impl LocalData for Data {
    fn history(&self) -> History {
        let Some(shared) = self.shared.upgrade() else { return History::default() };

        // Use the metrics, because openraft does not respond while it saves a vote. They are empty right after startup.
        let newest = shared.raft().map(|raft| Arc::clone(&raft.server_metrics().borrow_watched().membership_config));
        let applied = Arc::clone(&shared.published.newest().membership);
        let newest = newest.filter(|newest| newest.log_id() >= applied.log_id()).unwrap_or(applied);

        let has_entries = self.log.end().is_some_and(|end| end.last.is_some());
        history(&shared, has_entries, &newest)
    }

    fn summarize(&self, theirs: Option<Summary>) -> BoxFuture<'_, Option<Summary>> {
        Box::pin(async move {
            let shared = self.shared.upgrade()?;
            let applied = applied(&shared);
            let end = self.log.end()?;
            let leads = end.elected == Some(shared.node);

            let mut own = Summary {
                run: self.run,
                applied,
                vote: end.vote,
                last_log: end.last,
                leads,
                has_served: shared.has_served.load(Ordering::Relaxed),
                acknowledged: None,
                diverged_from: None,
            };

            let log = self.log.clone();
            read_journal(&shared, move |shared| {
                own.applied.audit = last_audit_record(shared, applied.seq);
                if let Some(theirs) = theirs
                    && has_diverged(shared, &log, &own, &theirs)
                {
                    own.diverged_from = Some(theirs.run);
                }
                own
            })
            .await
        })
    }

    fn stop(&self, peer: u64, reason: &str) {
        if let Some(shared) = self.shared.upgrade() {
            super::stop_for_lost_data(&shared, peer, reason);
        }
    }
}

/// Runs `read` on a blocking thread. Only one such read runs at a time, so that a hung disk cannot use up the threads.
pub(super) async fn read_journal<T: Send + 'static>(
    shared: &Arc<Shared>,
    read: impl FnOnce(&Shared) -> T + Send + 'static,
) -> Option<T> {
    let guard = Arc::clone(&shared.history_reads).lock_owned().await;
    let shared = Arc::clone(shared);
    let task = host::spawn_blocking(move || {
        let _guard = guard;
        read(&shared)
    });
    task.await.map_err(host::resume_panic).ok()
}

/// Returns the end of what this node has applied. The field `audit` is left empty, because it may need a disk read.
pub(super) fn applied(shared: &Shared) -> AppliedPosition {
    let published = shared.published.newest();
    let heads = published.state.heads;
    AppliedPosition { log: published.log, seq: heads.seq, digest: heads.digest(), audit: None }
}

fn last_audit_record(shared: &Shared, upto: u64) -> Option<(u64, Hash)> {
    let page = shared.storage.journal.page_back(PageBack { before: upto + 1, limit: 1, audit_only: true }).ok()?;
    page.first().map(|record| (record.seq, record.digest))
}

/// Returns true if it is certain that the two nodes have different histories. `own` must have been created after
/// `theirs`.
fn has_diverged(shared: &Shared, log: &WeakLog, own: &Summary, theirs: &Summary) -> bool {
    // A leader must have every entry that the peer has applied. If it lacks the last one, it would overwrite it.
    if own.must_hold_entries_of(theirs)
        && (index(own.last_log) < index(theirs.applied.log) || log.holds(theirs.applied.log) == Some(false))
    {
        return true;
    }

    includes(shared, log, &own.applied, &theirs.applied) == Some(false)
}

/// Returns whether this node's history, which ends at `own`, passes through `theirs`. Returns `None` if it cannot tell,
/// because it is behind, has dropped the record, or cannot read it.
pub(super) fn includes(
    shared: &Shared,
    log: &WeakLog,
    own: &AppliedPosition,
    theirs: &AppliedPosition,
) -> Option<bool> {
    if own.contradicts(theirs) {
        return Some(false);
    }
    if own.log < theirs.log {
        return None;
    }

    // Another entry at the peer's index proves a conflict, but only if the log agrees with this node's own position.
    // Right after a snapshot is installed, it may still hold entries that were never committed.
    if log.holds(own.log) == Some(true) && log.holds(theirs.log) == Some(false) {
        return Some(false);
    }

    if own.seq == theirs.seq {
        return Some(true);
    }
    if let Some(record) = shared.storage.journal.get(theirs.seq).ok()? {
        return Some(record.digest == theirs.digest);
    }

    // The peer's last record was dropped here. Its last audit record can prove a conflict, but not an agreement.
    let (seq, digest) = theirs.audit?;
    let record = shared.storage.journal.get(seq).ok()?;
    if record.is_some_and(|record| record.digest == digest) { None } else { Some(false) }
}

/// Describes this node's data for a greeting. `newest` is the last membership in the log, committed or not.
pub(super) fn history(shared: &Shared, has_entries: bool, newest: &StoredMembershipOf<TypeConfig>) -> History {
    let published = shared.published.newest();
    let index = |membership: &StoredMembershipOf<TypeConfig>| membership.log_id().map(|id| id.index);

    // Peers take `membership` as proof that a change was committed, so it is normally the applied one. That can fall
    // back after a crash, so `newest` is used if it is proof too. Voters change in two log entries: the first has both
    // the old and the new set, and the second only the new one. An entry with one set of several voters therefore
    // proves that the first entry was committed.
    let has_several_voters = matches!(&newest.membership().get_joint_config()[..], [voters] if voters.len() > 1);
    History {
        bootstrap: shared.storage.journal.first_digest(),
        has_log: has_entries || published.log.is_some(),
        is_strict: published.state.rules.requires_founding_mark(),
        voters: newest.voter_ids().collect(),
        membership: index(if has_several_voters { newest } else { &published.membership }),
        only_voter_at: if newest.voter_ids().eq([shared.node]) { index(newest) } else { None },
    }
}
