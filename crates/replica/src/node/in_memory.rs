//! A replica without peers or a disk, for API tests. The caller sets the clock, and ids are predictable.
//!
//! The `Ledger` holds the state and decides each intent, as on a real node. The clock is a `Stamp`. Tests can also save
//! checkpoints and drop bulk records, to exercise queries about the past.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quartermaster_core::codec::sha256::Hash;
use quartermaster_core::domain::account::user::Actor;
use quartermaster_core::domain::cluster::time::SetTime;
use quartermaster_core::domain::command::{Class, Command, IdempotencyKey, Intent, IntentId};
use quartermaster_core::domain::engine::deadline::next_deadline;
use quartermaster_core::domain::engine::ledger::{AppliedRecord, Ledger};
use quartermaster_core::domain::engine::origin::Origin;
use quartermaster_core::domain::engine::record::{Outcome, Record, StoredRecord};
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::{Moment, Stamp};
use quartermaster_core::projection::usage::UsageHistory;
use quartermaster_types::api::MemberRole;

use crate::apply::journal::JournalError;
use crate::apply::state::{self, AppliedState};
use crate::read::as_of::{Archive, AsOf, Scope};
use crate::read::published_state::FrozenState;
use crate::read::queue_watch::{Departures, QueueWatch};
use crate::{Consistency, MemberStatus, Page, PageBack, Reply, Status, View};

/// A replica that keeps one ledger in memory.
pub struct InMemory {
    inner: Mutex<Inner>,
    pub(crate) as_of: AsOf,
    pub(crate) queue_watch: QueueWatch,
}

/// A copy of all data of an [`InMemory`] replica, including its clock.
pub struct SavedReplica(Inner);

#[derive(Clone)]
struct Inner {
    ledger: Ledger,
    usage: UsageHistory,
    stamp: Stamp,
    /// The number of the next intent.
    next: u64,
    journal: Vec<StoredRecord>,
    /// The chunks of each checkpoint, by position.
    checkpoints: BTreeMap<u64, Vec<Vec<u8>>>,
    /// The position up to which bulk records were dropped.
    dropped: u64,
    /// What stale reads return, until the next write or linearizable read.
    lagging_view: Option<View>,
}

impl InMemory {
    /// Creates an empty ledger with the clock at `stamp`.
    #[must_use]
    pub fn new(stamp: Stamp) -> InMemory {
        InMemory {
            inner: Mutex::new(Inner {
                ledger: Ledger::new(),
                usage: UsageHistory::default(),
                stamp,
                next: 0,
                journal: Vec::new(),
                checkpoints: BTreeMap::new(),
                dropped: 0,
                lagging_view: None,
            }),
            as_of: AsOf::default(),
            queue_watch: QueueWatch::default(),
        }
    }

    /// Sets the cluster time of the commands that follow.
    pub fn set_time(&self, stamp: Stamp) {
        self.inner.lock().stamp = stamp;
    }

    pub(crate) fn time(&self) -> Moment {
        self.inner.lock().stamp.at
    }

    /// Applies empty batches until nothing more is due, as a leader does.
    pub fn tick(&self) {
        let mut inner = self.inner.lock();
        while inner.stamp.after_outage || next_deadline(&inner.ledger.state) <= inner.stamp.at {
            if inner.apply(None).is_empty() {
                break;
            }
            self.queue_watch.wake(&Departures::ANY);
        }
    }

    /// Decides and applies a command immediately.
    pub fn submit(&self, actor: Actor, key: Option<IdempotencyKey>, command: Command) -> Reply {
        self.decide(None, &actor, key.as_ref(), &command)
    }

    /// Like [`InMemory::submit`], with borrowed arguments and an origin. The command is encoded and decoded, as it
    /// would be when passing through a real log.
    pub(crate) fn decide(
        &self,
        origin: Option<&Origin>,
        actor: &Actor,
        key: Option<&IdempotencyKey>,
        command: &Command,
    ) -> Reply {
        let mut inner = self.inner.lock();
        let id = IntentId { node: 1, run: 1, number: inner.next };
        inner.next += 1;
        let intent = Intent::encode_parts(inner.ledger.state.rules, id, actor, key, command, origin);
        let decoded = Intent::decode(&intent).expect("an intent that was just encoded decodes");
        let applied = inner.apply(Some(decoded));
        self.queue_watch.wake(&Departures::ANY);

        let last = applied.iter().rfind(|applied| applied.record.intent == id);
        let last = last.expect("each intent has a record").record.clone();
        let (record, repeated) = match last.outcome {
            Outcome::Repeated { seq } => (inner.record(seq), true),
            Outcome::Done(_) | Outcome::Refused(_) | Outcome::Counted(_) => (last, false),
        };
        Reply { seq: record.seq, at: record.at, outcome: record.outcome, repeated, view: inner.view(), intent }
    }

    /// Returns the command that sets cluster time to that of the last [`InMemory::set_time`].
    pub fn right_time(&self) -> SetTime {
        let Stamp { at: to, calendar, .. } = self.inner.lock().stamp;
        SetTime { to, calendar }
    }

    /// Stores a checkpoint of the current state, encoded exactly as a real node would.
    pub fn checkpoint(&self) {
        let mut inner = self.inner.lock();
        let View { state, usage, .. } = inner.view();
        let seq = state.heads.seq;

        let mut chunks = Vec::new();
        let Ok(()) = state::chunks::<!>(&FrozenState { state, usage, ..FrozenState::default() }, |chunk| {
            chunks.push(chunk.to_vec());
            Ok(())
        });
        inner.checkpoints.insert(seq, chunks);
    }

    /// Returns a copy for [`InMemory::revert`].
    pub fn save(&self) -> SavedReplica {
        SavedReplica(self.inner.lock().clone())
    }

    /// Discards everything that has happened since the copy was made.
    pub fn revert(&self, saved: SavedReplica) {
        *self.inner.lock() = saved.0;
    }

    /// Changes the state without a record.
    pub fn change_state(&self, change: impl FnOnce(&mut State)) {
        change(&mut self.inner.lock().ledger.state);
    }

    /// Drops the bulk records up to a position, as a node does with old days.
    pub fn drop_bulk(&self, upto: u64) {
        let mut inner = self.inner.lock();
        inner.journal.retain(|stored| stored.seq > upto || stored.class == Class::Audit);
        inner.dropped = upto;
    }

    /// Returns the current state.
    pub fn view(&self) -> View {
        self.inner.lock().view()
    }

    /// Acts as a follower that has only applied the records of an earlier view.
    pub fn lag(&self, view: View) {
        self.inner.lock().lagging_view = Some(view);
    }

    pub(crate) fn read(&self, consistency: Consistency) -> View {
        let mut inner = self.inner.lock();
        inner.lagging_view.take_if(|_| consistency == Consistency::Linearizable);
        inner.lagging_view.clone().unwrap_or_else(|| inner.view())
    }

    /// Returns the journal's records after a position.
    pub fn journal(&self, page: Page) -> Vec<StoredRecord> {
        let journal = &self.inner.lock().journal;
        let start = journal.partition_point(|stored| stored.seq <= page.after);
        journal[start..].iter().take(page.limit).cloned().collect()
    }

    /// Returns the journal's records before a position, newest first.
    pub fn journal_back(&self, page: PageBack) -> Vec<StoredRecord> {
        let is_wanted =
            |stored: &&StoredRecord| stored.seq < page.before && (!page.audit_only || stored.class == Class::Audit);
        self.inner.lock().journal.iter().rev().filter(is_wanted).take(page.limit).cloned().collect()
    }

    /// Returns the audit records after a position, and the journal's end.
    pub fn audit_records(&self, page: Page) -> (Vec<StoredRecord>, u64) {
        let inner = self.inner.lock();
        let audit = inner.journal.iter().filter(|stored| stored.seq > page.after && stored.class == Class::Audit);
        (audit.take(page.limit).cloned().collect(), inner.ledger.state.heads.seq)
    }

    /// Returns the journal's digest at a position.
    pub fn digest_at(&self, seq: u64) -> Option<Hash> {
        self.inner.lock().journal.iter().find(|stored| stored.seq == seq).map(|stored| stored.digest)
    }

    /// Returns the status of a cluster with one node, which is its leader.
    pub fn status(&self) -> Status {
        let inner = self.inner.lock();
        let state = &inner.ledger.state;
        let member = crate::types::Member {
            name: "n1".into(),
            peer: "127.0.0.1:8090".into(),
            api: "http://127.0.0.1:8089".into(),
        };
        Status {
            node: 1,
            leader: Some(1),
            term: 1,
            applied_seq: state.heads.seq,
            digest: state.journal_digest(),
            members: vec![MemberStatus {
                state_differs: false,
                unreachable_peers: Vec::new(),
                round_trip: None,
                report: crate::NodeReport::default(),
                id: 1,
                member,
                role: MemberRole::Leader,
                is_standby: false,
                applied_seq: Some(state.heads.seq),
                last_contact_ms: Some(0),
                down_since: None,
                behind_records: Some(0),
                clock_ahead_ms: Some(0),
            }],
            rejected: std::collections::BTreeMap::new(),
            clocks_ahead_ms: Some(0),
            problem: None,
            ..Status::default()
        }
    }
}

impl Archive for InMemory {
    fn dropped(&self) -> Result<u64, JournalError> {
        Ok(self.inner.lock().dropped)
    }

    fn checkpoints(&self) -> Result<Vec<u64>, JournalError> {
        Ok(self.inner.lock().checkpoints.keys().rev().copied().collect())
    }

    fn load(&self, seq: u64, scope: Scope) -> Option<AppliedState> {
        let chunks = self.inner.lock().checkpoints.get(&seq)?.clone();
        Some(state::from_chunks(seq, chunks.into_iter().map(Ok), scope).expect("what was just encoded decodes"))
    }

    fn records(&self, page: Page) -> Result<Vec<StoredRecord>, JournalError> {
        Ok(self.journal(page))
    }

    fn records_back(&self, page: PageBack) -> Result<Vec<StoredRecord>, JournalError> {
        Ok(self.journal_back(page))
    }
}

impl Inner {
    fn apply(&mut self, intent: Option<Intent>) -> Vec<AppliedRecord> {
        // The ledger ignores a stamp with an outdated count of how often cluster time was set, so use the current
        // count. Only the first batch after an outage reports that outage.
        let stamp = Stamp { times_set: self.ledger.state.times_set, ..self.stamp };
        self.stamp.after_outage = false;
        self.lagging_view = None;

        let mut applied = Vec::new();
        self.ledger.apply(&stamp, intent, |state, result, _| {
            self.usage.fold([&result.record]);
            self.usage.read_counters(&result.record, state);
            applied.push(result);
        });
        self.journal.extend(applied.iter().map(|applied| applied.stored.clone()));
        applied
    }

    fn view(&self) -> View {
        View { state: Arc::new(self.ledger.state.clone()), usage: Arc::new(self.usage.clone()), age: Duration::ZERO }
    }

    fn record(&self, seq: u64) -> Record {
        let stored =
            self.journal.iter().find(|stored| stored.seq == seq).expect("a repeated record was applied before");
        Record::decode(&stored.bytes).expect("the journal holds what was encoded")
    }
}
