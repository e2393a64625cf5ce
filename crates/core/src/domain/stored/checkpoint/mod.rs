//! Checkpoints, which serialize the whole state. Equal states always produce equal bytes.
//!
//! A checkpoint is a sequence of chunks, so that a million slaves are never encoded as one value. It is written from a
//! cheap clone of the state, so writes can continue meanwhile.
//!
//! The first chunk is the *frame*: the state without its large collections, and without the fields that serde skips.
//! The following chunks fill those in, and the loader rebuilds derived data at the end. An empty collection produces no
//! chunk, so adding a new kind of chunk does not change the bytes of a state that does not use it.
//!
//! A field that no chunk contains would be lost when a checkpoint is loaded, and would be missing from the [`digest`]. The
//! code that saves a struct in parts therefore destructures it without `..`, so that a new field stops the build until it
//! is either stored or named as rebuilt.

mod load;
mod save;

use std::sync::Arc;

use serde::{Deserialize, Serialize};

pub use self::load::Loader;
use crate::codec;
use crate::codec::sha256::{Hash, Hasher};
use crate::domain::account::derived;
use crate::domain::account::license::AccountLicense;
use crate::domain::account::locks::LockOutStart;
use crate::domain::account::oidc::OidcEvent;
use crate::domain::account::user::Token;
use crate::domain::cluster::backup::Backups;
use crate::domain::cluster::policy::{Choice, Policy};
use crate::domain::cluster::restore::Ancestor;
use crate::domain::command::IntentId;
use crate::domain::engine::replies::KeyReply;
use crate::domain::job::Job;
use crate::domain::job::limits::SeatLimits;
use crate::domain::license::acceptance::{Acceptance, Short};
use crate::domain::license::{Format, License, LicenseId};
use crate::domain::name::{Map, Name, Set, SlaveId};
use crate::domain::pool::PoolUid;
use crate::domain::seat::binding::BoundType;
use crate::domain::seat::history::SeatDay;
use crate::domain::seat::outage::Outage;
use crate::domain::seat::rules::{Principal, SeatRules};
use crate::domain::seat::state::{Reservation, Tally};
use crate::domain::seat::types::SeatType;
use crate::domain::seat::{QueueEntry, Session, cover, evidence, sharing};
use crate::domain::slave::Slave;
use crate::domain::source::Source;
use crate::domain::source::mirror::Mirror;
use crate::domain::source::survey::LastSurvey;
use crate::domain::source::verdict::Verdict;
use crate::domain::state::State;
use crate::domain::time::{Day, Moment};
use crate::domain::usage::late::DayQuotas;
use crate::domain::usage::level::LevelReporter;
use crate::domain::{accounting, fair_use, gate};

/// The format number of a chunk.
const CHUNK_FORMAT: u8 = 1;
/// The format number of a chunk since rules version 6. The encoding is unchanged, but the new number makes release 0.1
/// reject the chunk. That release does not check the rules version when it loads a checkpoint or snapshot, and would
/// otherwise keep running with outdated rules.
const UPGRADED_FORMAT: u8 = 2;

/// One chunk of a checkpoint. New variants go at the end.
#[derive(Debug, Serialize, Deserialize)]
enum Chunk {
    /// Everything except the large collections; always the first chunk.
    Frame(Box<State>),
    Slaves(Vec<Arc<Slave>>),
    /// Each pool with each slave that has usage in it.
    PoolUsers(Vec<(Option<PoolUid>, SlaveId)>),
    ReportIds(Vec<(Moment, u64)>),
    Tokens(Vec<Token>),
    Intents(Vec<(u64, Moment, IntentId)>),
    Keys(Vec<(Name, Name, KeyReply, Moment)>),
    /// Always the last chunk, so that a truncated checkpoint is detected.
    End,
    /// Seat data other than sessions, queue entries and daily statistics. Omitted if there is none.
    Seats(Box<SeatFrame>),
    SeatSessions(Vec<Arc<Session>>),
    SeatQueue(Vec<Arc<QueueEntry>>),
    SeatDays(Vec<(Day, Name, SeatDay)>),
    /// User groups and their roles.
    UserGroups(Vec<(Name, Set<Name>)>),
    /// User group memberships.
    Members(Vec<(Name, Name)>),
    /// Account licenses.
    AccountLicenses(Vec<(LicenseId, AccountLicense)>),
    /// Job data other than the jobs themselves. Omitted if there is none.
    JobState(Box<JobFrame>),
    Jobs(Vec<Arc<Job>>),
    Policies(Vec<(Policy, Choice)>),
    Revoked(Vec<LicenseId>),
    RevokedSeries(Vec<(Format, Name)>),
    /// The newest revision number of each series of licenses.
    Issues(Vec<(Format, Name, u64)>),
    /// The user, address and start time of each lockout.
    LockOuts(Vec<(Name, Name, LockOutStart)>),
    /// The journal position at which each user was last unlocked.
    Unlocked(Vec<(Name, u64)>),
    /// Ids of the administrator resets that have already been performed.
    AdminResets(Vec<Hash>),
    /// [`State::times_set`]. Omitted if it is 0.
    TimesSet(u32),
    /// The backup schedule and recent backup results. Omitted if there are none.
    Backups(Box<Backups>),
    Ancestors(Vec<Ancestor>),
    /// Licenses that expired today and have since been removed.
    RemovedToday(Vec<Arc<License>>),
    /// The quotas of a day that still accepts late reports.
    LateQuotas(Day, Arc<DayQuotas>),
    /// Deleted pools, each with the day of its deletion.
    DeletedPools(Vec<(PoolUid, Day)>),
    /// Borrow proofs that are still valid after their seats have ended.
    Proofs(Vec<((Name, u64), Moment)>),
    /// The most recent outage that affected active leases.
    Outage(Outage),
    /// Sessions and queue entries whose leases were extended after an outage.
    Silent(Vec<u64>),
    /// One source (a monitored license server), with its history.
    Source(Name, Arc<Source>),
    /// The time at which each token was last used.
    TokenUse(Vec<(u64, Moment)>),
    ExpiredTokens(Vec<(Moment, Hash)>),
    ExpiredLogins(Vec<(Moment, Hash)>),
    /// Each account's usage counters for the fair-use limits.
    FairUse(Vec<fair_use::Entry>),
    /// Users who may report on only one source, each with that source.
    UserSources(Vec<(Name, Name)>),
    /// The licenses assigned to each session (since rules version 8).
    Covers(Vec<cover::Entry>),
    /// Pools, and the user groups that own them.
    PoolOwners(Vec<(Name, Name)>),
    /// The volume or seat time of one day (since rules version 8).
    Accounting(accounting::Part),
    /// The verdict of a source in an earlier chunk (since rules version 8). Omitted if it is empty.
    SourceVerdict(Name, Arc<Verdict>),
    /// Trust rules, group links and people (since rules version 8).
    Oidc(Vec<OidcEvent>),
    /// Seat types that are bound to features of sources (since rules version 8).
    BoundTypes(Vec<(Name, BoundType)>),
    /// Seat types that were unbound recently (since rules version 8).
    UnboundTypes(Vec<Name>),
    /// Gates and their agents (since rules version 9).
    Gates(Vec<gate::Entry>),
    /// The logins of CI jobs, and the token with which each seat token was requested (since rules version 9).
    Derived(Vec<derived::Entry>),
    /// What is known about the seats of bound types between two polls of their source (since rules version 9).
    Evidence(Vec<evidence::Entry>),
    /// The last survey of a source (since rules version 9).
    Survey(Name, Arc<LastSurvey>),
    /// Counted and refused usage that arrived after its day's totals had become final (since rules version 10).
    LateUsage(Vec<accounting::late_usage::Entry>),
    /// The idempotency keys of reports (since rules version 10).
    ReportKeys(Vec<(Name, Name, KeyReply, Moment)>),
    /// Agents' notices that a slave's usage may be wrong (since rules version 11).
    Notices(Vec<Arc<accounting::notice::StoredNotice>>),
    /// The orders, limits and turns of seat types (since rules version 11).
    Sharing(Vec<sharing::Entry>),
    /// What is known about the reports of slaves with levels (since rules version 13).
    LevelReporters(Vec<(SlaveId, LevelReporter)>),
    /// The accepted expiries (since rules version 15).
    Acceptances(Vec<(LicenseId, Arc<Acceptance>)>),
    /// Expired licenses that have been removed (since rules version 15).
    Predecessors(Vec<Arc<License>>),
    /// Replaces `Slaves` if any of them has [`EpochBytes`] (since rules version 17).
    SlavesWithBytes(Vec<(Arc<Slave>, EpochBytes)>),
    /// The shortages that acceptances have recorded (since rules version 17). It follows `Acceptances`.
    Shortages(Vec<(LicenseId, Short)>),
    /// The ids of standbys (since rules version 19).
    Standbys(Vec<u64>),
    /// The mirrors of a source in an earlier chunk (since rules version 20).
    Mirror(Name, Arc<Mirror>),
}

/// The `highest_bytes` of a slave's epochs, in their order.
type EpochBytes = Vec<Option<u64>>;

/// Seat data without the large collections.
#[derive(Debug, Serialize, Deserialize)]
struct SeatFrame {
    last: u64,
    types: Map<Name, SeatType>,
    rules: Map<Name, Arc<SeatRules>>,
    reservations: Map<(Name, Principal), Reservation>,
    tallies: Map<Name, Tally>,
}

/// Job data without the jobs themselves.
#[derive(Debug, Serialize, Deserialize)]
struct JobFrame {
    last: u64,
    closing: Map<u64, bool>,
    audited: Map<Name, (Day, u64)>,
    limits: Map<Name, SeatLimits>,
}

/// Returns the state as encoded chunks, each with its format number. Chunks are encoded lazily.
pub fn encode_chunks(state: &State) -> impl Iterator<Item = Vec<u8>> + '_ {
    let format = if state.rules.has_upgraded_checkpoints() { UPGRADED_FORMAT } else { CHUNK_FORMAT };
    save::chunks(state).map(move |chunk| codec::encode(format, &chunk))
}

/// Returns the SHA-256 hash of all chunks, each prefixed with its length.
#[must_use]
pub fn digest(state: &State) -> Hash {
    let mut hasher = Hasher::default();
    for chunk in encode_chunks(state) {
        hasher.update(&(chunk.len() as u64).to_be_bytes());
        hasher.update(&chunk);
    }
    hasher.finish()
}

/// Returns true if an encoded chunk holds slaves or report ids. Only the chunk's variant tag is read.
#[must_use]
pub fn is_about_slaves(chunk: &[u8]) -> bool {
    let kinds = [
        Chunk::Slaves(Vec::new()),
        Chunk::SlavesWithBytes(Vec::new()),
        Chunk::PoolUsers(Vec::new()),
        Chunk::ReportIds(Vec::new()),
        Chunk::LevelReporters(Vec::new()),
    ];
    kinds.iter().any(|kind| codec::encode(CHUNK_FORMAT, kind).get(1) == chunk.get(1))
}
