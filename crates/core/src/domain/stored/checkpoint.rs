//! Checkpoints, which serialize the whole state. Equal states always produce equal bytes.
//!
//! A checkpoint is a sequence of chunks, so that a million slaves are never encoded as one value. It is written from a
//! cheap clone of the state, so writes can continue meanwhile.
//!
//! The first chunk is the *frame*: the state without its large collections, and without the fields that serde skips.
//! The following chunks fill those in, and the loader rebuilds derived data at the end. An empty collection produces no
//! chunk, so adding a new kind of chunk does not change the bytes of a state that does not use it.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::codec::sha256::{Hash, Hasher};
use crate::codec::{self, Malformed};
use crate::domain::account::license::AccountLicense;
use crate::domain::account::locks::LockOutStart;
use crate::domain::account::oidc::OidcEvent;
use crate::domain::account::state::Accounts;
use crate::domain::account::tokens::Tokens;
use crate::domain::account::user::Token;
use crate::domain::account::{derived, license};
use crate::domain::cluster::backup::Backups;
use crate::domain::cluster::policy::{Choice, Policy};
use crate::domain::cluster::restore::Ancestor;
use crate::domain::command::IntentId;
use crate::domain::engine::ledger::known_rules;
use crate::domain::engine::replies::{KeyReply, Replies};
use crate::domain::job::Job;
use crate::domain::job::limits::SeatLimits;
use crate::domain::job::state::Jobs;
use crate::domain::license::acceptance::Acceptance;
use crate::domain::license::{Format, License, LicenseId, stack, warning};
use crate::domain::name::{Map, Name, Set, SlaveId};
use crate::domain::pool::PoolUid;
use crate::domain::rules::Rules;
use crate::domain::seat::binding::BoundType;
use crate::domain::seat::history::SeatDay;
use crate::domain::seat::outage::Outage;
use crate::domain::seat::rules::{Principal, SeatRules};
use crate::domain::seat::state::{Reservation, Seats, Tally};
use crate::domain::seat::types::SeatType;
use crate::domain::seat::{QueueEntry, Session, cover, evidence, sharing};
use crate::domain::slave::Slave;
use crate::domain::slave::pattern::Patterns;
use crate::domain::slave::table::Slaves;
use crate::domain::source::Source;
use crate::domain::source::survey::LastSurvey;
use crate::domain::source::verdict::Verdict;
use crate::domain::state::State;
use crate::domain::time::{Day, Moment};
use crate::domain::usage::late::DayQuotas;
use crate::domain::usage::level::LevelReporter;
use crate::domain::usage::report_ids::ReportIds;
use crate::domain::{accounting, fair_use, gate, job, seat};

/// The format number of a chunk.
const CHUNK_FORMAT: u8 = 1;
/// The format number of a chunk since rules version 6. The encoding is unchanged, but the new number makes release 0.1
/// reject the chunk. That release does not check the rules version when it loads a checkpoint or snapshot, and would
/// otherwise keep running with outdated rules.
const UPGRADED_FORMAT: u8 = 2;
/// Maximum number of entries in one chunk. A full chunk of slaves is about a megabyte.
const MAX_ENTRIES_PER_CHUNK: usize = 4_096;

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
}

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
    chunks(state).map(move |chunk| codec::encode(format, &chunk))
}

/// Returns all chunks. The [`digest`] depends on their order, so it must never change, even though some related chunks
/// are far apart.
fn chunks(state: &State) -> impl Iterator<Item = Chunk> + '_ {
    let tokens = chunked(state.accounts.tokens.by_id().values(), |part| Chunk::Tokens(part.cloned().collect()));
    let policies = chunked(state.policies.iter(), |part| {
        Chunk::Policies(part.map(|(policy, choice)| (*policy, *choice)).collect())
    });
    let gates = chunked(state.gates.entries(), |part| Chunk::Gates(part.collect()));
    let late_usage = chunked(state.accounting.late_usage.entries(), |part| Chunk::LateUsage(part.collect()));
    let notices = chunked(state.accounting.notices.entries(), |part| Chunk::Notices(part.collect()));

    std::iter::once_with(|| Chunk::Frame(Box::new(frame(state))))
        .chain(slave_chunks(state))
        .chain(tokens)
        .chain(reply_chunks(state))
        .chain(seat_chunks(state))
        .chain(account_chunks(state))
        .chain(job_chunks(state))
        .chain(policies)
        .chain(revocation_chunks(state))
        .chain(lockout_chunks(state))
        .chain(cluster_chunks(state))
        .chain(day_chunks(state))
        .chain(state.accounting.parts().map(Chunk::Accounting))
        .chain(lease_chunks(&state.seats))
        .chain(source_chunks(state))
        .chain(token_chunks(&state.accounts))
        .chain(limit_chunks(state))
        .chain(gates)
        .chain(late_usage)
        .chain(notices)
        .chain(chunked(state.seats.sharing.entries(), |part| Chunk::Sharing(part.collect())))
        .chain(chunked(state.usage.level_reporters.clone().into_iter(), |part| Chunk::LevelReporters(part.collect())))
        .chain(expiry_chunks(state))
        .chain(std::iter::once(Chunk::End))
}

/// Returns the chunks for slaves, the pools that they use, and the ids of their reports.
fn slave_chunks(state: &State) -> impl Iterator<Item = Chunk> + '_ {
    let slaves = chunked(state.slaves.values(), |part| Chunk::Slaves(part.cloned().collect()));
    let users = chunked(state.placements.pool_users.iter(), |part| {
        Chunk::PoolUsers(part.map(|(pool, slave)| (*pool, slave.id().clone())).collect())
    });
    let ids = chunked(state.report_ids.by_time().iter(), |part| Chunk::ReportIds(part.copied().collect()));
    slaves.chain(users).chain(ids)
}

/// Returns the chunks for remembered intents and idempotency keys.
fn reply_chunks(state: &State) -> impl Iterator<Item = Chunk> + '_ {
    let intents = chunked(state.replies.intents.by_seq().iter(), |part| {
        Chunk::Intents(part.map(|(seq, (at, id))| (*seq, *at, *id)).collect())
    });
    let keys = chunked(state.replies.keys.iter(), |part| {
        Chunk::Keys(part.map(|((user, key), reply, at)| (user.clone(), key.clone(), reply, at)).collect())
    });
    let report_keys = chunked(state.replies.report_keys.iter(), |part| {
        Chunk::ReportKeys(part.map(|((user, key), reply, at)| (user.clone(), key.clone(), reply, at)).collect())
    });
    intents.chain(keys).chain(report_keys)
}

/// Returns the chunks for seats. `Chunk::Seats` comes first, because loading it replaces all seat data.
fn seat_chunks(state: &State) -> impl Iterator<Item = Chunk> + '_ {
    let seats = (!state.seats.is_empty()).then(|| Chunk::Seats(Box::new(seat_frame(&state.seats))));
    let sessions = chunked(state.seats.sessions.values(), |part| Chunk::SeatSessions(part.cloned().collect()));
    let queue = chunked(state.seats.queue_entries.values(), |part| Chunk::SeatQueue(part.cloned().collect()));
    let days = chunked(state.seats.days.iter(), |part| {
        Chunk::SeatDays(part.map(|((day, seat_type), seat_day)| (*day, seat_type.clone(), *seat_day)).collect())
    });
    seats.into_iter().chain(sessions).chain(queue).chain(days)
}

/// Returns the chunks for user groups, their members and account licenses.
fn account_chunks(state: &State) -> impl Iterator<Item = Chunk> + '_ {
    let groups = chunked(state.accounts.user_groups.by_name().iter(), |part| {
        Chunk::UserGroups(part.map(|(name, group)| (name.clone(), group.roles.clone())).collect())
    });
    let members = state
        .accounts
        .user_groups
        .by_name()
        .iter()
        .flat_map(|(name, group)| group.members.iter().map(move |user| (name, user)));
    let members =
        chunked(members, |part| Chunk::Members(part.map(|(name, user)| (name.clone(), user.clone())).collect()));
    let accounts = chunked(state.accounts.licenses.by_id().iter(), |part| {
        Chunk::AccountLicenses(part.map(|(id, remembered)| (*id, *remembered)).collect())
    });
    groups.chain(members).chain(accounts)
}

/// Returns the chunks for jobs. `Chunk::JobState` comes first, because loading it replaces all job data.
fn job_chunks(state: &State) -> impl Iterator<Item = Chunk> + '_ {
    let job_state = (!state.jobs.is_empty()).then(|| Chunk::JobState(Box::new(job_frame(&state.jobs))));
    let jobs = chunked(state.jobs.jobs.values(), |part| Chunk::Jobs(part.cloned().collect()));
    job_state.into_iter().chain(jobs)
}

/// Returns the chunks for revoked and superseded licenses.
fn revocation_chunks(state: &State) -> impl Iterator<Item = Chunk> + '_ {
    let revoked = chunked(state.licensing.revoked.iter(), |part| Chunk::Revoked(part.copied().collect()));
    let series = chunked(state.licensing.revoked_series.iter(), |part| Chunk::RevokedSeries(part.cloned().collect()));
    let issues = chunked(state.licensing.issues.iter(), |part| {
        Chunk::Issues(part.map(|((format, series), number)| (*format, series.clone(), *number)).collect())
    });
    revoked.chain(series).chain(issues)
}

/// Returns the chunks for lockouts, unlocked users and administrator resets.
fn lockout_chunks(state: &State) -> impl Iterator<Item = Chunk> + '_ {
    let locks = chunked(state.accounts.locks.begun().iter(), |part| {
        Chunk::LockOuts(part.map(|((user, address), begun)| (user.clone(), address.clone(), *begun)).collect())
    });
    let unlocked = chunked(state.accounts.locks.unlocked().iter(), |part| {
        Chunk::Unlocked(part.map(|(user, after)| (user.clone(), *after)).collect())
    });
    let resets = chunked(state.accounts.admin_resets.iter(), |part| Chunk::AdminResets(part.copied().collect()));
    locks.chain(unlocked).chain(resets)
}

/// Returns the chunks for changes of cluster time, backups and restores.
fn cluster_chunks(state: &State) -> impl Iterator<Item = Chunk> + '_ {
    let times_set = (state.times_set > 0).then_some(Chunk::TimesSet(state.times_set));
    let backups = (*state.backups != Backups::default()).then(|| Chunk::Backups(Box::new((*state.backups).clone())));
    let ancestors = chunked(state.ancestors.iter(), |part| Chunk::Ancestors(part.cloned().collect()));
    times_set.into_iter().chain(backups).chain(ancestors)
}

/// Returns the chunks for removed licenses, past quotas and deleted pools, all of which are needed to compute the
/// usage and quotas of recent days. These chunks do not exist before rules version 7.
fn day_chunks(state: &State) -> impl Iterator<Item = Chunk> + '_ {
    let removed = chunked(state.licensing.removed_today.iter(), |part| Chunk::RemovedToday(part.cloned().collect()));
    let quotas = state.usage.late_quotas.iter().map(|(day, quotas)| Chunk::LateQuotas(*day, Arc::clone(quotas)));
    let deleted = chunked(state.pools.deleted_on.clone().into_iter(), |part| Chunk::DeletedPools(part.collect()));
    removed.chain(quotas).chain(deleted)
}

/// Returns the chunks for borrow proofs, outages, license assignments and bindings. There are none before rules
/// version 7.
fn lease_chunks(seats: &Seats) -> impl Iterator<Item = Chunk> + '_ {
    let proofs = chunked(seats.proofs.clone().into_iter(), |part| Chunk::Proofs(part.collect()));
    let silent = chunked(seats.outages.silent.iter(), |part| Chunk::Silent(part.copied().collect()));
    let covers = chunked(seats.covers.entries(), |part| Chunk::Covers(part.collect()));
    let bound = chunked(seats.bindings.types.clone().into_iter(), |part| Chunk::BoundTypes(part.collect()));
    let unbound = chunked(seats.bindings.former.iter(), |part| Chunk::UnboundTypes(part.cloned().collect()));
    let evidence = chunked(seats.evidence.entries(), |part| Chunk::Evidence(part.collect()));
    proofs
        .chain(seats.outages.last.map(Chunk::Outage))
        .chain(silent)
        .chain(covers)
        .chain(bound)
        .chain(unbound)
        .chain(evidence)
}

/// Returns the chunks for sources. There are no verdicts before rules version 8, and no surveys before version 9.
fn source_chunks(state: &State) -> impl Iterator<Item = Chunk> + '_ {
    state.sources.iter().flat_map(|(name, source)| {
        let has_verdict = *source.verdict != Verdict::default();
        let verdict = has_verdict.then(|| Chunk::SourceVerdict(name.clone(), Arc::clone(&source.verdict)));
        let has_survey = *source.survey != LastSurvey::default();
        let survey = has_survey.then(|| Chunk::Survey(name.clone(), Arc::clone(&source.survey)));
        std::iter::once(Chunk::Source(name.clone(), Arc::clone(source))).chain(verdict).chain(survey)
    })
}

/// Returns the chunks for token use, expired tokens and OpenID Connect. There are none before rules version 8.
fn token_chunks(accounts: &Accounts) -> impl Iterator<Item = Chunk> + '_ {
    let used = chunked(accounts.tokens.last_used().clone().into_iter(), |part| Chunk::TokenUse(part.collect()));
    let api = chunked(accounts.expired_tokens.by_time().iter().copied(), |part| Chunk::ExpiredTokens(part.collect()));
    let logins = accounts.expired_logins.by_time().iter().copied();
    let oidc = chunked(accounts.oidc.events(), |part| Chunk::Oidc(part.collect()));
    let derived = chunked(accounts.derived.entries(), |part| Chunk::Derived(part.collect()));
    used.chain(api).chain(chunked(logins, |part| Chunk::ExpiredLogins(part.collect()))).chain(oidc).chain(derived)
}

/// Returns the chunks for account limits, source bindings and pool owners. There are none before rules version 8.
fn limit_chunks(state: &State) -> impl Iterator<Item = Chunk> + '_ {
    let bindings = chunked(state.accounts.sources.clone().into_iter(), |part| Chunk::UserSources(part.collect()));
    let owners = chunked(state.pools.owners.clone().into_iter(), |part| Chunk::PoolOwners(part.collect()));
    chunked(state.fair_use.entries(), |part| Chunk::FairUse(part.collect())).chain(bindings).chain(owners)
}

/// Returns the chunks for accepted expiries and removed licenses. There are none before rules version 15.
fn expiry_chunks(state: &State) -> impl Iterator<Item = Chunk> + '_ {
    let accepted = chunked(state.licensing.acceptances.clone().into_iter(), |part| Chunk::Acceptances(part.collect()));
    accepted.chain(chunked(state.licensing.predecessors.iter(), |part| Chunk::Predecessors(part.cloned().collect())))
}

/// Returns true if an encoded chunk holds slaves or report ids. Only the chunk's variant tag is read.
#[must_use]
pub fn is_about_slaves(chunk: &[u8]) -> bool {
    let kinds = [
        Chunk::Slaves(Vec::new()),
        Chunk::PoolUsers(Vec::new()),
        Chunk::ReportIds(Vec::new()),
        Chunk::LevelReporters(Vec::new()),
    ];
    kinds.iter().any(|kind| codec::encode(CHUNK_FORMAT, kind).get(1) == chunk.get(1))
}

/// Splits entries into chunks of at most [`MAX_ENTRIES_PER_CHUNK`].
fn chunked<I: Iterator>(
    mut entries: I,
    chunk: impl Fn(&mut dyn Iterator<Item = I::Item>) -> Chunk,
) -> impl Iterator<Item = Chunk> {
    std::iter::from_fn(move || {
        let first = entries.next()?;
        let mut part = std::iter::once(first).chain(entries.by_ref().take(MAX_ENTRIES_PER_CHUNK - 1));
        Some(chunk(&mut part))
    })
}

/// Returns the state without its large collections, and without the indexes derived from them.
fn frame(state: &State) -> State {
    let mut frame = state.clone();
    frame.slaves = Slaves::new();
    frame.placements.pool_users = Set::new();
    frame.placements.orphans = Set::new();
    frame.report_ids = ReportIds::default();
    frame.usage.slaves_with_gauges = Set::new();
    frame.accounts.tokens = Tokens::default();
    frame.replies = Replies::default();
    frame
}

fn seat_frame(seats: &Seats) -> SeatFrame {
    SeatFrame {
        last: seats.last,
        types: seats.types.clone(),
        rules: seats.rules.clone(),
        reservations: seats.reservations.clone(),
        tallies: seats.tallies.clone(),
    }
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

/// Rebuilds a state from its chunks, in order.
#[derive(Debug, Default)]
pub struct Loader {
    state: Option<State>,
    ended: bool,
}

impl Loader {
    /// Loads the next chunk.
    ///
    /// # Errors
    /// Returns an error if the chunk is malformed or out of order, or if the cluster has adopted rules that this build
    /// does not support.
    pub fn take(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        let format = if bytes.first() == Some(&UPGRADED_FORMAT) { UPGRADED_FORMAT } else { CHUNK_FORMAT };
        let chunk = codec::decode(format, bytes)?;

        match (chunk, &mut self.state) {
            (Chunk::Frame(frame), empty @ None) => {
                known_rules(frame.rules)?;
                *empty = Some(*frame);
            }
            (Chunk::End, Some(state)) if !self.ended => {
                rebuild_derived_data(state);
                self.ended = true;
            }
            (Chunk::Frame(_), Some(_)) | (_, None) => return Err(out_of_order()),
            (_, Some(_)) if self.ended => return Err(out_of_order()),
            (chunk, Some(state)) => load(state, chunk),
        }
        Ok(())
    }

    /// Returns the loaded state.
    ///
    /// # Errors
    /// Returns an error if the last chunk is missing.
    pub fn finish(self) -> Result<State, Malformed> {
        match self.state {
            Some(state) if self.ended => Ok(state),
            Some(_) | None => Err(Malformed::Value("the checkpoint is truncated".to_owned())),
        }
    }
}

fn out_of_order() -> Malformed {
    Malformed::Value("checkpoint chunk is out of order".to_owned())
}

/// Rebuilds the data that is not stored. It depends on several chunks, so this must follow the last one.
fn rebuild_derived_data(state: &mut State) {
    seat::finish_loading(state);
    state.accounts.seats_taken = license::count_taken_seats(state);
    state.pools.patterns = Patterns::of(&state.pools.by_slave);
    state.pools.violating = warning::violating_pools(state);
    state.pools.has_warnings = warning::has_warnings(state);
    state.licensing.features = warning::known_features(state);
    state.licensing.active_stacks = stack::active(state);
}

/// Loads a chunk's entries, and rebuilds the indexes derived from them.
#[expect(clippy::too_many_lines, reason = "one arm for each kind of chunk")]
fn load(state: &mut State, chunk: Chunk) {
    match chunk {
        Chunk::Frame(_) | Chunk::End => {}
        Chunk::Slaves(slaves) => slaves.into_iter().for_each(|slave| put_slave(state, slave)),
        Chunk::PoolUsers(users) => {
            for (pool, id) in users {
                // Use the slave's own copy of the id, so that both share one allocation.
                let id = state.slaves.get(&id).map_or(id, |slave| slave.id.clone());
                state.placements.pool_users.insert((pool, id.into()));
            }
        }
        Chunk::LevelReporters(reporters) => state.usage.level_reporters.extend(reporters),
        Chunk::ReportIds(ids) => ids.into_iter().for_each(|(at, id)| state.report_ids.insert(id, at)),
        Chunk::Tokens(tokens) => tokens.into_iter().for_each(|token| state.accounts.tokens.insert(token)),
        Chunk::TokenUse(uses) => uses.into_iter().for_each(|(id, at)| state.accounts.tokens.set_last_used(id, at)),
        Chunk::ExpiredTokens(tokens) => {
            tokens.into_iter().for_each(|(at, hash)| state.accounts.expired_tokens.insert(at, hash));
        }
        Chunk::ExpiredLogins(logins) => {
            logins.into_iter().for_each(|(at, hash)| state.accounts.expired_logins.insert(at, hash));
        }
        Chunk::Intents(intents) => {
            intents.into_iter().for_each(|(seq, at, id)| state.replies.intents.insert(seq, at, id));
        }
        Chunk::Policies(policies) => state.policies.extend(policies),
        Chunk::TimesSet(times) => state.times_set = times,
        Chunk::Backups(backups) => state.backups = Arc::new(*backups),
        Chunk::Ancestors(ancestors) => Arc::make_mut(&mut state.ancestors).extend(ancestors),
        Chunk::RemovedToday(licenses) => Arc::make_mut(&mut state.licensing.removed_today).extend(licenses),
        Chunk::Acceptances(acceptances) => state.licensing.acceptances.extend(acceptances),
        Chunk::Predecessors(licenses) => Arc::make_mut(&mut state.licensing.predecessors).extend(licenses),
        Chunk::LateQuotas(day, quotas) => _ = state.usage.late_quotas.insert(day, quotas),
        Chunk::DeletedPools(pools) => state.pools.deleted_on.extend(pools),
        Chunk::PoolOwners(owners) => state.pools.owners.extend(owners),
        Chunk::Gates(entries) => Arc::make_mut(&mut state.gates).load(entries),
        Chunk::Accounting(part) => state.accounting.load(part),
        Chunk::LateUsage(entries) => entries.into_iter().for_each(|entry| state.accounting.late_usage.load(entry)),
        Chunk::Notices(notices) => notices.into_iter().for_each(|notice| state.accounting.notices.insert(notice)),
        Chunk::Source(name, source) => drop(state.sources.insert(name, source)),
        Chunk::SourceVerdict(name, verdict) => Arc::make_mut(state.sources.entry(name).or_default()).verdict = verdict,
        Chunk::UserSources(sources) => state.accounts.sources.extend(sources),
        Chunk::Oidc(events) => events.iter().for_each(|event| state.accounts.oidc.apply(event)),
        Chunk::Survey(name, survey) => Arc::make_mut(state.sources.entry(name).or_default()).survey = survey,
        Chunk::Derived(entries) => entries.into_iter().for_each(|entry| state.accounts.derived.load(entry)),
        Chunk::FairUse(entries) => entries.into_iter().for_each(|entry| state.fair_use.load(entry)),
        Chunk::Revoked(revoked) => state.licensing.revoked.extend(revoked),
        Chunk::RevokedSeries(series) => state.licensing.revoked_series.extend(series),
        Chunk::Issues(issues) => {
            let issues = issues.into_iter().map(|(format, series, number)| ((format, series), number));
            state.licensing.issues.extend(issues);
        }
        Chunk::AdminResets(requests) => state.accounts.admin_resets.extend(requests),
        Chunk::LockOuts(locks) => {
            locks.iter().for_each(|(user, address, begun)| state.accounts.locks.begin(user, address, *begun));
        }
        Chunk::Unlocked(users) => users.iter().for_each(|(user, after)| state.accounts.locks.unlock(user, *after)),
        Chunk::Keys(keys) => {
            keys.into_iter().for_each(|(user, key, reply, at)| state.replies.keys.insert((user, key), reply, at));
        }
        Chunk::ReportKeys(keys) => {
            for (user, key, reply, at) in keys {
                state.replies.report_keys.insert((user, key), reply, at);
            }
        }
        Chunk::UserGroups(groups) => {
            groups.iter().for_each(|(name, roles)| state.accounts.user_groups.put_roles(name, roles));
        }
        Chunk::AccountLicenses(licenses) => {
            licenses.into_iter().for_each(|(id, entry)| state.accounts.licenses.insert(id, entry));
        }
        Chunk::Members(members) => {
            members.iter().for_each(|(name, user)| state.accounts.user_groups.join(name, user));
        }
        Chunk::JobState(frame) => state.jobs = Arc::new(jobs_of(*frame)),
        Chunk::Jobs(all) => all.into_iter().for_each(|job| job::put(Arc::make_mut(&mut state.jobs), (*job).clone())),
        Chunk::Seats(frame) => state.seats = Arc::new(seats_of(*frame)),
        Chunk::SeatSessions(all) => all.into_iter().for_each(|session| seats_mut(state).load_session(session)),
        Chunk::SeatQueue(entries) => entries.into_iter().for_each(|entry| seats_mut(state).insert_queue_entry(entry)),
        Chunk::SeatDays(days) => {
            let days = days.into_iter().map(|(day, seat_type, seat_day)| ((day, seat_type), seat_day));
            seats_mut(state).days.extend(days);
        }
        Chunk::Proofs(proofs) => seats_mut(state).proofs.extend(proofs),
        Chunk::Outage(outage) => seats_mut(state).outages.last = Some(outage),
        Chunk::Silent(ids) => seats_mut(state).outages.silent.extend(ids),
        Chunk::Covers(entries) => seats_mut(state).covers.load(entries),
        Chunk::BoundTypes(types) => {
            types.into_iter().for_each(|(name, bound)| seats_mut(state).bindings.insert(&name, bound));
        }
        Chunk::UnboundTypes(names) => seats_mut(state).bindings.former.extend(names),
        Chunk::Sharing(entries) => entries.into_iter().for_each(|entry| seats_mut(state).sharing.load(entry)),
        Chunk::Evidence(entries) => entries.into_iter().for_each(|entry| seats_mut(state).evidence.load(entry)),
    }
}

fn job_frame(jobs: &Jobs) -> JobFrame {
    let Jobs { last, closing, audited, limits, .. } = jobs.clone();
    JobFrame { last, closing, audited, limits }
}

fn jobs_of(JobFrame { last, closing, audited, limits }: JobFrame) -> Jobs {
    Jobs { last, closing, audited, limits, ..Jobs::default() }
}

fn seats_of(SeatFrame { last, types, rules, reservations, tallies }: SeatFrame) -> Seats {
    Seats { last, types, rules, reservations, tallies, ..Seats::default() }
}

fn seats_mut(state: &mut State) -> &mut Seats {
    Arc::make_mut(&mut state.seats)
}

/// Loads a slave, and rebuilds the indexes derived from it.
fn put_slave(state: &mut State, mut slave: Arc<Slave>) {
    // If the label equals the GUID, share one allocation between them, as was the case before the checkpoint.
    if slave.label == slave.id {
        let id = slave.id.clone();
        Arc::make_mut(&mut slave).label = id;
    }
    if slave.pool.is_none() {
        state.placements.orphans.insert(slave.id.clone());
    }
    if !slave.levels.is_empty() {
        state.usage.slaves_with_gauges.insert(slave.id.clone());
    }
    state.slaves.insert(slave.id.clone(), slave);
}
