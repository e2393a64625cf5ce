//! Rebuilds the state from the chunks of a checkpoint.

use std::sync::Arc;

use super::{CHUNK_FORMAT, Chunk, JobFrame, SeatFrame, UPGRADED_FORMAT};
use crate::codec::{self, Malformed};
use crate::domain::account::license;
use crate::domain::engine::ledger::known_rules;
use crate::domain::job::state::Jobs;
use crate::domain::license::{stack, warning};
use crate::domain::seat::state::Seats;
use crate::domain::slave::Slave;
use crate::domain::state::State;
use crate::domain::{job, seat};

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
    state.pools.finish_loading();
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
        Chunk::SlavesWithBytes(slaves) => {
            for (mut slave, bytes) in slaves {
                for (epoch, bytes) in Arc::make_mut(&mut slave).epochs.iter_mut().zip(bytes) {
                    epoch.highest_bytes = bytes;
                }
                put_slave(state, slave);
            }
        }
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
        Chunk::Standbys(nodes) => state.nodes.standbys.extend(nodes),
        Chunk::Ancestors(ancestors) => Arc::make_mut(&mut state.ancestors).extend(ancestors),
        Chunk::RemovedToday(licenses) => Arc::make_mut(&mut state.licensing.removed_today).extend(licenses),
        Chunk::Acceptances(acceptances) => state.licensing.acceptances.extend(acceptances),
        Chunk::Shortages(all) => {
            all.into_iter()
                .for_each(|(id, short)| crate::domain::license::acceptance::shortages_recorded(state, &id, short));
        }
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
        Chunk::Mirror(name, mirror) => Arc::make_mut(state.sources.entry(name).or_default()).mirror = mirror,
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
