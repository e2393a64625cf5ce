//! The replicated log. Any node accepts intents, and every node applies the committed ones, which produces records.
//! This is the only crate that uses openraft and RocksDB. `store`, `identity` and `metrics` lie below the rest.

pub mod apply;
mod audit_records;
mod background;
mod backup;
mod cluster;
mod counters;
pub mod durable;
mod election;
mod encoding;
mod founding;
mod handle;
mod health;
pub mod identity;
pub mod in_memory;
mod joint;
pub mod log;
pub mod metrics;
mod obstacles;
pub mod offline;
pub mod past;
mod peer_requests;
pub mod peers;
mod phase;
mod read;
mod shared;
mod start;
mod stats;
mod status;
pub mod store;
mod timing;
pub mod types;
mod write;

#[cfg(test)]
mod age_test;
#[cfg(test)]
mod cluster_test;
#[cfg(test)]
mod durability_test;
#[cfg(test)]
mod fixture_test;
#[cfg(test)]
mod health_test;
#[cfg(test)]
mod partition_test;
#[cfg(test)]
mod released_test;

use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

pub use apply::flusher::FlushPolicy;
pub use backup::BackupFiles;
use bytes::Bytes;
pub use cluster::calendar::next_calendar;
pub use cluster::zone::{Zone, is_zone};
use futures_util::future::Either;
pub use handle::Cluster;
pub use health::{NodeHealth, ShortPast};
pub use obstacles::Obstacles;
pub use obstacles::addresses::recall_addresses;
pub use peers::messages::Build;
use peers::messages::MembersCall;
pub use phase::Phase;
use quartermaster_core::codec::Malformed;
use quartermaster_core::domain::account::user::Actor;
use quartermaster_core::domain::cluster::time::SetTime;
use quartermaster_core::domain::command::{Command, IdempotencyKey, Intent, IntentId};
use quartermaster_core::domain::ledger::Ledger;
use quartermaster_core::domain::name::Hash;
use quartermaster_core::domain::origin::Origin;
use quartermaster_core::domain::record::{Outcome, Record, Stored};
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::{Moment, Stamp};
use quartermaster_core::projection::usage::UsageHistory;
pub use read::published_state::Readers;
pub use start::{Options, RulesObserver, StartError, create};
pub use stats::Stats;
pub use status::{MemberStatus, Status};
pub use timing::Timing;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::store::{Damage, Scrubbed};

/// The result of a submitted command. This node has applied it.
#[derive(Debug, Clone)]
pub struct Reply {
    /// The record's position; for a repeated request, the position of the original record.
    pub seq: u64,
    /// Cluster time of that record.
    pub at: Moment,
    /// What was decided; never [`Outcome::Repeated`].
    pub outcome: Outcome,
    /// Whether the request was already answered before (by its idempotency key, or because of a retry).
    pub repeated: bool,
    /// The state right after the record, or a later one.
    pub view: View,
    intent: Bytes,
}

impl Reply {
    /// The command, decoded from the proposed intent.
    ///
    /// # Errors
    /// Never, unless memory is damaged.
    pub fn command(&self) -> Result<Command, Malformed> {
        Ok(Intent::decode(&self.intent)?.command)
    }
}

/// How far the state that is shown may be behind the running clock.
const SHOWN_MS: u64 = 1_000;

/// An immutable snapshot of the state.
#[derive(Debug, Clone)]
pub struct View {
    /// The replicated state as of `state.heads.seq`.
    pub state: Arc<State>,
    /// Usage by day and dimension, as of the same record.
    pub usage: Arc<UsageHistory>,
    /// How long ago this node last knew that it was up to date; zero for a linearizable read.
    pub age: Duration,
}

impl View {
    /// The same state at a later moment. When nothing is written, the last record's time is an old one, and what is shown, such as
    /// silent slaves or licenses that have ended, goes by the running clock.
    fn at(self, now: Moment) -> View {
        if now <= self.state.now.plus_ms(SHOWN_MS) {
            return self;
        }
        let state = State { now, ..State::clone(&self.state) };
        View { state: Arc::new(state), ..self }
    }

    fn new(published: &read::published_state::FrozenState, age: Duration) -> View {
        View { state: Arc::clone(&published.state), usage: Arc::clone(&published.usage), age }
    }

    /// What a command would become now, and the state after it. Nothing is proposed or recorded.
    ///
    /// # Panics
    /// Never: each intent has a record.
    #[must_use]
    pub fn preview(&self, actor: &Actor, command: Command) -> Reply {
        let mut ledger = Ledger { state: State::clone(&self.state) };
        let stamp = Stamp {
            at: ledger.state.now,
            calendar: ledger.state.calendar,
            times_set: ledger.state.times_set,
            after_outage: false,
        };
        let id = IntentId { node: 0, run: 0, number: u64::MAX };
        let intent = Intent { id, actor: actor.clone(), key: None, command, origin: None };
        let mut record = None;
        ledger.apply(&stamp, [intent], |_state, applied, _reports| {
            if applied.record.intent == id {
                record = Some(applied.record);
            }
        });
        let Record { seq, at, outcome, .. } = record.expect("each intent has a record");
        let view = View { state: Arc::new(ledger.state), ..self.clone() };
        Reply { seq, at, outcome, repeated: false, view, intent: Bytes::new() }
    }
}

/// In which phase of this node a command may be submitted: requests need a serving node, its own commands do not.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SubmitWhen {
    Serving,
    CatchingUpOrServing,
}

/// How fresh a read must be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Consistency {
    /// Sees every write that was acknowledged anywhere before the read began.
    Linearizable,
    /// This node's current state, together with its age.
    Stale,
}

/// Why this node could not carry out a request. This is never recorded; the caller may retry here or on another node.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Unavailable {
    /// No leader is known, or it cannot be reached; nothing was proposed.
    #[error("no leader is known: the cluster has no quorum, or an election is under way")]
    NoLeader,
    /// The deadline passed after the command was proposed.
    #[error("no answer before the deadline; the write may or may not have happened")]
    Unknown,
    /// This node accepts no more requests for now; nothing was proposed.
    #[error("this node is busy: too many requests wait here or at the leader")]
    Busy,
    /// The request is larger than a log entry may be; nothing was proposed.
    #[error("the request is too large: {bytes} bytes, at most {most}")]
    TooLarge {
        /// Its size.
        bytes: usize,
        /// The limit.
        most: usize,
    },
    /// The node is starting, stopping, or has failed; nothing was proposed.
    #[error("this node does not serve: {0}")]
    NotServing(String),
    /// A step of cluster time waits for an administrator; nothing was proposed.
    #[error("cluster time is far behind the nodes' clocks, and waits for an administrator to set it")]
    TimeNotSet,
    /// The requested change of the members is not possible.
    #[error("{0}")]
    Membership(String),
}

impl Unavailable {
    /// Whether the write surely did not happen. Only then is it safe to send it again without an idempotency key.
    #[must_use]
    pub const fn surely_not_done(&self) -> bool {
        !matches!(self, Unavailable::Unknown)
    }
}

/// Which journal records a reader wants.
#[derive(Debug, Clone, Copy)]
pub struct Page {
    /// Records after this position.
    pub after: u64,
    /// The maximum number of records.
    pub limit: usize,
}

/// Which journal records a reader wants who begins with the newest.
#[derive(Debug, Clone, Copy)]
pub struct PageBack {
    /// Records before this position.
    pub before: u64,
    /// The maximum number of records.
    pub limit: usize,
    /// Whether to leave out the records of usage, heartbeats and deadlines, which are most of them.
    pub audit_only: bool,
}

/// A node's handle on the replicated state. Cheap to clone.
#[derive(Clone)]
pub enum Replica {
    /// One ledger in memory, with a clock that tests set: for API transcripts.
    InMemory(Arc<in_memory::InMemory>),
    /// A node of a cluster, of any size.
    Cluster(Arc<Cluster>),
}

impl Replica {
    /// Proposes the command and waits until this node has applied it. The node retries the proposal until `deadline`;
    /// the command is never carried out twice. It is proposed at once, so the arguments need not outlive this call.
    ///
    /// # Errors
    /// When this node cannot carry it out. A refusal by the rules is no error, but an [`Outcome::Refused`].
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
    /// As [`Replica::submit`].
    pub fn submit_from(
        &self,
        origin: Option<&Origin>,
        actor: &Actor,
        key: Option<&IdempotencyKey>,
        command: &Command,
        deadline: Instant,
    ) -> impl Future<Output = Result<Reply, Unavailable>> + use<'_> {
        match self {
            Replica::InMemory(in_memory) => Either::Left(ready(Ok(in_memory.decide(origin, actor, key, command)))),
            Replica::Cluster(cluster) => Either::Right(cluster.submit(origin, actor, key, command, deadline)),
        }
    }

    /// A snapshot of the state with the requested consistency.
    ///
    /// # Errors
    /// When a linearizable read finds no quorum before `deadline`.
    pub async fn view(&self, consistency: Consistency, deadline: Instant) -> Result<View, Unavailable> {
        match self {
            Replica::InMemory(in_memory) => Ok(in_memory.view()),
            Replica::Cluster(cluster) => cluster.view(consistency, deadline).await,
        }
    }

    /// The status of this node and its cluster.
    #[must_use]
    pub fn status(&self) -> Status {
        match self {
            Replica::InMemory(in_memory) => in_memory.status(),
            Replica::Cluster(cluster) => cluster.status(),
        }
    }

    /// Records of the journal, in order; waits up to `wait` for the first one when there is none yet.
    ///
    /// # Errors
    /// When this node does not serve, or the records cannot be read.
    pub async fn journal(&self, page: Page, wait: Duration) -> Result<Vec<Stored>, Unavailable> {
        match self {
            Replica::InMemory(in_memory) => Ok(in_memory.journal(page)),
            Replica::Cluster(cluster) => cluster.journal(page, wait).await,
        }
    }

    /// Records of the journal before a position, the newest first. Only the first of them is sure to be there: ask again
    /// for what is before the last one.
    ///
    /// # Errors
    /// When this node does not serve, or the records cannot be read.
    pub async fn journal_back(&self, page: PageBack) -> Result<Vec<Stored>, Unavailable> {
        match self {
            Replica::InMemory(in_memory) => Ok(in_memory.journal_back(page)),
            Replica::Cluster(cluster) => cluster.journal_back(page).await,
        }
    }

    /// The next audit records after a position, and the journal's end. If there are none, none is up to there. Bulk
    /// records are not read.
    ///
    /// # Errors
    /// When this node does not serve, or the records cannot be read.
    pub async fn audit_records(&self, page: Page) -> Result<(Vec<Stored>, u64), Unavailable> {
        match self {
            Replica::InMemory(in_memory) => Ok(in_memory.audit_records(page)),
            Replica::Cluster(cluster) => cluster.audit_records(page).await,
        }
    }

    /// The journal's digest at a position; `None` if this node has not applied that record yet, or has dropped it.
    ///
    /// # Errors
    /// When the journal cannot be read.
    pub async fn digest_at(&self, seq: u64) -> Result<Option<Hash>, Unavailable> {
        match self {
            Replica::InMemory(in_memory) => Ok(in_memory.digest_at(seq)),
            Replica::Cluster(cluster) => cluster.digest_at(seq).await,
        }
    }

    /// Verifies the checksums of this node's next files, from a position of the journal on. Also returns all damage
    /// that the node knows of.
    ///
    /// # Errors
    /// When the files cannot be read for another reason than damage.
    pub async fn scrub(&self, from: u64) -> Result<(Scrubbed, Damage), Unavailable> {
        match self {
            Replica::InMemory(_) => Ok((Scrubbed { bytes: 0, next: None }, Damage::new())),
            Replica::Cluster(cluster) => cluster.scrub(from).await,
        }
    }

    /// A copy of the files with everything that this node has applied.
    ///
    /// # Errors
    /// When they cannot be copied, or another backup is being made.
    pub async fn backup(&self) -> Result<BackupFiles, Unavailable> {
        match self {
            Replica::InMemory(_) => Err(Unavailable::Membership("this node has no files".to_owned())),
            Replica::Cluster(cluster) => cluster.backup().await,
        }
    }

    /// Promotes a learner that has caught up to a voter.
    ///
    /// # Errors
    /// When there is no such learner, or no quorum.
    pub async fn promote(&self, node: u64, deadline: Instant) -> Result<(), Unavailable> {
        match self {
            Replica::InMemory(_) => Err(Unavailable::Membership(format!("node {node} is no learner"))),
            Replica::Cluster(cluster) => cluster.change(MembersCall::Promote(node), deadline).await,
        }
    }

    /// Removes a node from the members; its id is never used again.
    ///
    /// # Errors
    /// When there is no such member, or the remaining members would have no quorum.
    pub async fn remove(&self, node: u64, deadline: Instant) -> Result<(), Unavailable> {
        match self {
            Replica::InMemory(_) => Err(Unavailable::Membership(format!("node {node} is no member"))),
            Replica::Cluster(cluster) => cluster.change(MembersCall::Remove(node), deadline).await,
        }
    }

    /// Changes the addresses of a member; absent ones stay.
    ///
    /// # Errors
    /// When there is no such member, another one has the peer address, or there is no quorum.
    pub async fn update(
        &self,
        node: u64,
        peer: Option<String>,
        api: Option<String>,
        deadline: Instant,
    ) -> Result<(), Unavailable> {
        match self {
            Replica::InMemory(_) => Err(Unavailable::Membership(format!("node {node} is no member"))),
            Replica::Cluster(cluster) => cluster.change(MembersCall::Update { node, peer, api }, deadline).await,
        }
    }

    /// The command that sets cluster time by the wall clocks of a majority.
    ///
    /// # Errors
    /// When no majority agrees.
    pub fn right_time(&self) -> Result<SetTime, Unavailable> {
        match self {
            Replica::InMemory(in_memory) => Ok(in_memory.right_time()),
            Replica::Cluster(cluster) => cluster.right_time(),
        }
    }

    /// Hands leadership to a voter.
    ///
    /// # Errors
    /// When it is no voter, or does not take over before `deadline`.
    pub async fn transfer(&self, node: u64, deadline: Instant) -> Result<(), Unavailable> {
        match self {
            Replica::InMemory(_) => Err(Unavailable::Membership(format!("node {node} is no voter"))),
            Replica::Cluster(cluster) => cluster.change(MembersCall::Transfer(node), deadline).await,
        }
    }

    /// The phase of this node, from its start to its end, and notice of its changes.
    #[must_use]
    pub fn phase(&self) -> watch::Receiver<Phase> {
        match self {
            Replica::InMemory(_) => watch::Sender::new(Phase::Serving).subscribe(),
            Replica::Cluster(cluster) => cluster.phase(),
        }
    }

    /// The numbers behind the metrics; `None` before there are any.
    #[must_use]
    pub fn stats(&self) -> Option<Stats> {
        match self {
            Replica::InMemory(_) => None,
            Replica::Cluster(cluster) => cluster.stats(),
        }
    }

    /// Stops this node: hands over leadership, flushes and closes the databases. Returns when all is closed.
    pub async fn stop(&self) {
        match self {
            Replica::InMemory(_) => {}
            Replica::Cluster(cluster) => cluster.stop().await,
        }
    }
}

/// Discards a result that does not matter: of a send whose receiver may be gone, or of a wait that may time out.
fn ignore<T>(_done: T) {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_shown_goes_by_the_running_clock_when_nothing_is_written() {
        let state = State { now: Moment(1_000_000), ..State::default() };
        let view = View { state: Arc::new(state), usage: Arc::default(), age: Duration::ZERO };
        let shown = |now: u64| view.clone().at(Moment(now)).state.now.0;
        assert_eq!(
            [0, 1_000_000, 1_000_000 + SHOWN_MS, 9_000_000].map(shown),
            [1_000_000, 1_000_000, 1_000_000, 9_000_000]
        );
    }
}
