//! Divides the state into the chunks of a checkpoint.
//!
//! Each pattern here names every field of its struct. If a new field stops the build, do not add `..`: store the field in a
//! new kind of chunk, or rebuild it in `load.rs` and list it here as rebuilt.

use std::iter::{once, once_with};
use std::sync::Arc;

use super::{Chunk, JobFrame, SeatFrame};
use crate::domain::account::state::Accounts;
use crate::domain::account::tokens::Tokens;
use crate::domain::account::user_group::{UserGroup, UserGroups};
use crate::domain::cluster::backup::Backups;
use crate::domain::cluster::node::Nodes;
use crate::domain::engine::replies::{IdempotencyKeys, KeyReply, Replies};
use crate::domain::job::state::Jobs;
use crate::domain::license::state::Licensing;
use crate::domain::name::{Name, Set};
use crate::domain::pool::Pools;
use crate::domain::seat::outage::Outages;
use crate::domain::seat::state::Seats;
use crate::domain::slave::Slave;
use crate::domain::slave::table::Slaves;
use crate::domain::source::Source;
use crate::domain::source::survey::LastSurvey;
use crate::domain::source::verdict::Verdict;
use crate::domain::state::State;
use crate::domain::time::Moment;
use crate::domain::usage::day::Usage;
use crate::domain::usage::placement::Placements;
use crate::domain::usage::report_ids::ReportIds;

/// Maximum number of entries in one chunk. A full chunk of slaves is about a megabyte.
const MAX_ENTRIES_PER_CHUNK: usize = 4_096;

/// A run of consecutive chunks, which are built lazily.
type Chunks<'a> = Box<dyn Iterator<Item = Chunk> + 'a>;

/// Returns all chunks. The digest depends on their order, so it must never change, even though some related chunks are far
/// apart.
pub(super) fn chunks(state: &State) -> Chunks<'_> {
    let State {
        // These are in the frame.
        heads: _,
        now: _,
        calendar: _,
        cluster_id: _,
        cluster_name: _,
        rules: _,
        settings: _,
        // These have chunks, at least for some of their fields.
        nodes,
        licensing,
        pools,
        slaves,
        placements,
        report_ids,
        usage,
        accounts,
        replies,
        seats,
        accounting,
        jobs,
        policies,
        times_set,
        backups,
        ancestors,
        sources,
        fair_use,
        gates,
    } = state;

    let [revocations, removed_today, expiries] = license_chunks(licensing);
    let [deleted_pools, pool_owners] = pool_chunks(pools);
    let [late_quotas, level_reporters] = usage_chunks(usage);
    let [tokens, groups, lockouts, credentials, user_sources] = account_chunks(accounts);
    let [sessions, leases, sharing] = seat_chunks(seats);
    let (parts, late_usage, notices) = accounting.stored();

    concat([
        Box::new(once_with(|| Chunk::Frame(Box::new(frame(state))))),
        chunked(slaves.stored().cloned(), slave_chunk),
        placement_chunks(placements),
        chunked(report_ids.stored().iter().copied(), Chunk::ReportIds),
        tokens,
        reply_chunks(replies),
        sessions,
        groups,
        job_chunks(jobs),
        chunked(policies.clone(), Chunk::Policies),
        revocations,
        lockouts,
        optional((*times_set > 0).then_some(Chunk::TimesSet(*times_set))),
        optional((**backups != Backups::default()).then(|| Chunk::Backups(Box::new(Backups::clone(backups))))),
        chunked(ancestors.iter().cloned(), Chunk::Ancestors),
        removed_today,
        late_quotas,
        deleted_pools,
        Box::new(parts.map(Chunk::Accounting)),
        leases,
        Box::new(sources.iter().flat_map(|(name, source)| source_chunks(name, source))),
        credentials,
        chunked(fair_use.entries(), Chunk::FairUse),
        user_sources,
        pool_owners,
        chunked(gates.entries(), Chunk::Gates),
        chunked(late_usage.entries(), Chunk::LateUsage),
        chunked(notices.entries(), Chunk::Notices),
        sharing,
        level_reporters,
        expiries,
        node_chunks(nodes),
        Box::new(once(Chunk::End)),
    ])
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

fn node_chunks(nodes: &Nodes) -> Chunks<'_> {
    // The ignored fields are in the frame.
    let Nodes { by_id: _, tickets: _, next: _, standbys } = nodes;
    chunked(standbys.iter().copied(), Chunk::Standbys)
}

fn slave_chunk(slaves: Vec<Arc<Slave>>) -> Chunk {
    if slaves.iter().flat_map(|slave| &slave.epochs).all(|epoch| epoch.highest_bytes.is_none()) {
        return Chunk::Slaves(slaves);
    }

    let with_bytes = |slave: Arc<Slave>| {
        let bytes = slave.epochs.iter().map(|epoch| epoch.highest_bytes).collect();
        (slave, bytes)
    };
    Chunk::SlavesWithBytes(slaves.into_iter().map(with_bytes).collect())
}

/// Returns the chunks for revocations, for the licenses that were removed today, and for expiries.
fn license_chunks(licensing: &Licensing) -> [Chunks<'_>; 3] {
    let Licensing {
        // These are in the frame.
        keys: _,
        licenses: _,
        deadlines: _,
        grants_used: _,
        trial_was_left: _,
        active_group: _,
        stacks: _,
        // These have chunks.
        revoked,
        revoked_series,
        issues,
        removed_today,
        acceptances,
        predecessors,
        // These are rebuilt.
        features: _,
        active_stacks: _,
    } = licensing;

    let issues = issues.iter().map(|((format, series), number)| (*format, series.clone(), *number));
    let revocations = concat([
        chunked(revoked.iter().copied(), Chunk::Revoked),
        chunked(revoked_series.iter().cloned(), Chunk::RevokedSeries),
        chunked(issues, Chunk::Issues),
    ]);
    let shortages = acceptances.iter().filter_map(|(id, acceptance)| Some((*id, acceptance.short.clone()?)));
    let expiries = concat([
        chunked(acceptances.clone(), Chunk::Acceptances),
        chunked(shortages, Chunk::Shortages),
        chunked(predecessors.iter().cloned(), Chunk::Predecessors),
    ]);
    [revocations, chunked(removed_today.iter().cloned(), Chunk::RemovedToday), expiries]
}

/// Returns the chunks for deleted pools, and for the owners of pools.
fn pool_chunks(pools: &Pools) -> [Chunks<'_>; 2] {
    let Pools {
        // These are in the frame.
        by_name: _,
        names: _,
        histories: _,
        stack_over_days: _,
        next: _,
        by_slave: _,
        catch_all: _,
        // These have chunks.
        deleted_on,
        owners,
        // These are rebuilt.
        violating: _,
        has_warnings: _,
        patterns: _,
    } = pools;
    [chunked(deleted_on.clone(), Chunk::DeletedPools), chunked(owners.clone(), Chunk::PoolOwners)]
}

fn placement_chunks(placements: &Placements) -> Chunks<'_> {
    // The histories are in the frame, and the orphans are rebuilt.
    let Placements { histories: _, pool_users, orphans: _ } = placements;
    chunked(pool_users.iter().map(|(pool, slave)| (*pool, slave.id().clone())), Chunk::PoolUsers)
}

/// Returns the chunks for past quotas, and for the slaves that report levels.
fn usage_chunks(usage: &Usage) -> [Chunks<'_>; 2] {
    // The totals are in the frame, and the slaves with gauges are rebuilt.
    let Usage { today: _, days: _, late_quotas, level_reporters, slaves_with_gauges: _ } = usage;
    let quotas = late_quotas.iter().map(|(day, quotas)| Chunk::LateQuotas(*day, Arc::clone(quotas)));
    [Box::new(quotas), chunked(level_reporters.clone(), Chunk::LevelReporters)]
}

/// Returns the chunks for tokens, for groups and licenses, for lockouts, for other data on credentials, and for the users that
/// are bound to sources.
fn account_chunks(accounts: &Accounts) -> [Chunks<'_>; 5] {
    let Accounts {
        // These are in the frame.
        users: _,
        roles: _,
        next_token: _,
        // These have chunks.
        tokens,
        locks,
        user_groups,
        licenses,
        admin_resets,
        expired_tokens,
        expired_logins,
        sources,
        oidc,
        derived,
        // This is rebuilt.
        seats_taken: _,
    } = accounts;
    let (tokens, last_used) = tokens.stored();
    let (begun, unlocked) = locks.stored();

    let groups = concat([group_chunks(user_groups), chunked(licenses.stored().clone(), Chunk::AccountLicenses)]);
    let lockouts = concat([
        chunked(begun.iter().map(|((user, address), start)| (user.clone(), address.clone(), *start)), Chunk::LockOuts),
        chunked(unlocked.clone(), Chunk::Unlocked),
        chunked(admin_resets.iter().copied(), Chunk::AdminResets),
    ]);
    let credentials = concat([
        chunked(last_used.clone(), Chunk::TokenUse),
        chunked(expired_tokens.stored().iter().copied(), Chunk::ExpiredTokens),
        chunked(expired_logins.stored().iter().copied(), Chunk::ExpiredLogins),
        chunked(oidc.events(), Chunk::Oidc),
        chunked(derived.entries(), Chunk::Derived),
    ]);
    let tokens = chunked(tokens.values().cloned(), Chunk::Tokens);
    [tokens, groups, lockouts, credentials, chunked(sources.clone(), Chunk::UserSources)]
}

fn group_chunks(groups: &UserGroups) -> Chunks<'_> {
    let groups = groups.stored();
    let roles = groups.iter().map(|(name, UserGroup { roles, members: _ })| (name.clone(), roles.clone()));
    let members = groups.iter().flat_map(|(name, group)| group.members.iter().map(|user| (name.clone(), user.clone())));
    concat([chunked(roles, Chunk::UserGroups), chunked(members, Chunk::Members)])
}

/// Returns the chunks for remembered intents and idempotency keys.
fn reply_chunks(replies: &Replies) -> Chunks<'_> {
    fn entries(keys: &IdempotencyKeys) -> impl Iterator<Item = (Name, Name, KeyReply, Moment)> {
        keys.iter().map(|((user, key), reply, at)| (user.clone(), key.clone(), reply, at))
    }

    let Replies { intents, keys, report_keys } = replies;
    concat([
        chunked(intents.stored().iter().map(|(seq, (at, id))| (*seq, *at, *id)), Chunk::Intents),
        chunked(entries(keys), Chunk::Keys),
        chunked(entries(report_keys), Chunk::ReportKeys),
    ])
}

/// Returns the chunks for sessions and queues, for leases and bindings, and for sharing. `Chunk::Seats` comes first, because
/// loading it replaces all seat data.
fn seat_chunks(seats: &Seats) -> [Chunks<'_>; 3] {
    let Seats {
        // These are in `Chunk::Seats`.
        last,
        types,
        rules,
        reservations,
        tallies,
        // These have other chunks.
        sessions,
        queue_entries,
        days,
        proofs,
        covers,
        outages: Outages { last: last_outage, silent },
        bindings,
        evidence,
        sharing,
        // These are rebuilt.
        index: _,
        legacy_index: _,
        queue_by_size: _,
        by_user: _,
        per_user: _,
        user_counts: _,
        per_address: _,
        deadlines: _,
        tokens: _,
        ready: _,
        gives_workers_to_waiting_clients: _,
    } = seats;
    let (bound, unbound) = bindings.stored();

    let frame = SeatFrame {
        last: *last,
        types: types.clone(),
        rules: rules.clone(),
        reservations: reservations.clone(),
        tallies: tallies.clone(),
    };
    let sessions = concat([
        optional((!seats.is_empty()).then(|| Chunk::Seats(Box::new(frame)))),
        chunked(sessions.values().cloned(), Chunk::SeatSessions),
        chunked(queue_entries.values().cloned(), Chunk::SeatQueue),
        chunked(days.iter().map(|((day, seat_type), figures)| (*day, seat_type.clone(), *figures)), Chunk::SeatDays),
    ]);
    let leases = concat([
        chunked(proofs.clone(), Chunk::Proofs),
        optional(last_outage.map(Chunk::Outage)),
        chunked(silent.iter().copied(), Chunk::Silent),
        chunked(covers.entries(), Chunk::Covers),
        chunked(bound.clone(), Chunk::BoundTypes),
        chunked(unbound.iter().cloned(), Chunk::UnboundTypes),
        chunked(evidence.entries(), Chunk::Evidence),
    ]);
    [sessions, leases, chunked(sharing.entries(), Chunk::Sharing)]
}

/// Returns the chunks for jobs. `Chunk::JobState` comes first, because loading it replaces all job data.
fn job_chunks(all: &Jobs) -> Chunks<'_> {
    // The ignored fields are rebuilt.
    let Jobs { last, closing, audited, limits, jobs, keys: _, by_session: _, deadlines: _, holds: _, per_user: _ } =
        all;
    let frame = JobFrame { last: *last, closing: closing.clone(), audited: audited.clone(), limits: limits.clone() };
    concat([
        optional((!all.is_empty()).then(|| Chunk::JobState(Box::new(frame)))),
        chunked(jobs.values().cloned(), Chunk::Jobs),
    ])
}

fn source_chunks(name: &Name, source: &Arc<Source>) -> impl Iterator<Item = Chunk> {
    // The ignored fields are in `Chunk::Source`.
    let Source { kind: _, description: _, tried: _, problem: _, read: _, series: _, verdict, mirror, survey } =
        &**source;
    let verdict = (**verdict != Verdict::default()).then(|| Chunk::SourceVerdict(name.clone(), Arc::clone(verdict)));
    let survey = (**survey != LastSurvey::default()).then(|| Chunk::Survey(name.clone(), Arc::clone(survey)));
    let mirror = (!mirror.signers.is_empty()).then(|| Chunk::Mirror(name.clone(), Arc::clone(mirror)));
    once(Chunk::Source(name.clone(), Arc::clone(source))).chain(verdict).chain(survey).chain(mirror)
}

/// Splits entries into chunks of at most [`MAX_ENTRIES_PER_CHUNK`].
fn chunked<'a, T: 'a>(entries: impl IntoIterator<Item = T, IntoIter: 'a>, chunk: fn(Vec<T>) -> Chunk) -> Chunks<'a> {
    let mut entries = entries.into_iter().fuse();
    Box::new(std::iter::from_fn(move || {
        let part: Vec<T> = entries.by_ref().take(MAX_ENTRIES_PER_CHUNK).collect();
        (!part.is_empty()).then(|| chunk(part))
    }))
}

fn optional<'a>(chunk: Option<Chunk>) -> Chunks<'a> {
    Box::new(chunk.into_iter())
}

fn concat<const N: usize>(runs: [Chunks<'_>; N]) -> Chunks<'_> {
    Box::new(runs.into_iter().flatten())
}
