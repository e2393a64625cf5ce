//! Finds the slaves whose reports have stopped, and remembers those that were forgotten in that state.
//!
//! Forgetting a silent slave *closes* its silence (since rules version 17). Statements keep listing the days, but no
//! longer wait for them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::settlement::Days;
use super::volume::Volume;
use super::{adjustment, figure};
use crate::domain::gate::agent::{Agent, AgentKey, silent_hosts};
use crate::domain::name::SlaveId;
use crate::domain::pool::PoolUid;
use crate::domain::slave::Slave;
use crate::domain::slave::transient::{host_of, is_transient};
use crate::domain::state::State;
use crate::domain::time::{Day, Moment};
use crate::domain::usage::is_silent;
use crate::domain::usage::level::sends_only_levels;
use crate::domain::usage::placement::expected_pool;

/// The shortest silence that matters. A script that runs daily is healthy, even on a day of 25 hours.
pub const MIN_SILENCE_MS: u64 = 26 * 3_600_000;
/// The number of days of reports after which a slave is expected to stay. Autoscaled hosts come and go sooner.
const ESTABLISHED_DAYS: u32 = 7;
/// A pool is used every day if it had usage on this many consecutive days before it fell silent.
const STEADY_DAYS: u32 = 7;
/// Maximum number of slaves with a closed silence.
const MAX_CLOSED: usize = 100_000;

/// The silent days of a slave that has been forgotten.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClosedSilence {
    pub days: Days,
    /// The slave's last pool.
    pub pool: Option<PoolUid>,
}

/// The reported volumes of pools. Each day is read only once.
pub struct PoolDays<'a> {
    state: &'a State,
    volumes: BTreeMap<Day, Volume>,
}

impl<'a> PoolDays<'a> {
    #[must_use]
    pub const fn new(state: &'a State) -> PoolDays<'a> {
        PoolDays { state, volumes: BTreeMap::new() }
    }

    pub fn bytes(&mut self, pool: PoolUid, day: Day) -> u64 {
        self.volumes
            .entry(day)
            .or_insert_with(|| figure::reported(self.state, day).unwrap_or_default())
            .bytes_of(Some(pool))
    }

    /// Returns true if a pool was used every day until its newest report.
    pub fn was_steady(&mut self, pool: PoolUid, newest: Moment) -> bool {
        // A nightly script reports the day before.
        let reported = self.state.calendar.estimated_day_of(newest);
        let last = if self.bytes(pool, reported) > 0 { reported } else { reported.back(1) };
        (0..STEADY_DAYS).all(|back| self.bytes(pool, last.back(back)) > 0)
    }
}

/// Returns the slaves that have been silent for at least [`MIN_SILENCE_MS`] and since when, the newest first. A silent
/// agent that has no slaves appears under the name of its host.
#[must_use]
pub fn current(state: &State) -> Vec<(Moment, &str)> {
    let hosts = silent_hosts(state);
    let stopped = stopped_hosts(state);
    let mut hosts_without_slaves = hosts.clone();
    hosts_without_slaves.retain(|host, since| stopped.contains(host) && is_long(state, *since));

    let mut silences = Vec::new();
    for slave in metered(state, state.slaves.values().map(AsRef::as_ref)) {
        hosts_without_slaves.remove(host_of(&slave.id).unwrap_or(&slave.id));
        silences.extend(since(state, slave, &hosts).map(|since| (since, slave.id.as_str())));
    }
    silences.extend(hosts_without_slaves.into_iter().map(|(host, since)| (since, host)));

    silences.sort_by_key(|(since, _)| Reverse(*since));
    silences
}

/// Returns the part of [`current`] that has these names, in any order.
pub(super) fn current_of<'a>(state: &'a State, ids: &BTreeSet<&str>) -> Vec<(Moment, &'a str)> {
    let hosts = silent_hosts(state);
    let find = |id: &str| metered(state, state.slaves.get(id).map(AsRef::as_ref).into_iter()).next();

    // Only a search of all slaves shows that a silent host has none.
    if ids.iter().any(|id| hosts.contains_key(id) && (host_of(id).is_some() || find(id).is_none())) {
        return current(state).into_iter().filter(|(_, id)| ids.contains(id)).collect();
    }
    let slaves = ids.iter().filter_map(|id| find(id));
    slaves.filter_map(|slave| Some((since(state, slave, &hosts)?, slave.id.as_str()))).collect()
}

/// Leaves out the slaves that send only levels, because they lack no volume.
fn metered<'a>(state: &State, slaves: impl Iterator<Item = &'a Slave>) -> impl Iterator<Item = &'a Slave> {
    slaves.filter(|slave| !sends_only_levels(state, slave))
}

fn is_long(state: &State, since: Moment) -> bool {
    since.plus_ms(MIN_SILENCE_MS) < state.now
}

/// Returns the beginning of a slave's long silence, given the hosts of silent agents.
fn since(state: &State, slave: &Slave, hosts: &BTreeMap<&str, Moment>) -> Option<Moment> {
    // An idle team sends no reports, so it is only silent if its agent is. It is listed even if its host seems to have
    // been renamed, because a new clone of a dead host looks the same.
    let since = if is_silent(state, slave) {
        slave.last_report
    } else {
        slave.last_report.max(*hosts.get(host_of(&slave.id)?)?)
    };
    is_long(state, since).then_some(since)
}

/// Returns the beginning of one slave's long silence.
pub(super) fn of_slave(state: &State, id: &str) -> Option<Moment> {
    let slave = metered(state, state.slaves.get(id).map(AsRef::as_ref).into_iter()).next()?;
    let hosts = if host_of(id).is_some() { silent_hosts(state) } else { BTreeMap::new() };
    since(state, slave, &hosts)
}

/// Returns the hosts that have a silent agent, unless that agent has since appeared under a new host name.
fn stopped_hosts(state: &State) -> BTreeSet<&str> {
    let agents = state.gates.agents.by_key();
    let mut appeared = BTreeMap::new();
    for (key, agent) in agents {
        let latest = appeared.entry((&key.user, &key.id)).or_insert(agent.first_seen);
        *latest = agent.first_seen.max(*latest);
    }

    let is_renamed = |key: &AgentKey, agent: &Agent| appeared[&(&key.user, &key.id)] > agent.last_seen;
    let stopped = agents.iter().filter(|(key, agent)| agent.is_silent(state) && !is_renamed(key, agent));
    stopped.map(|(key, _)| key.host.as_str()).collect()
}

/// Returns true if a slave has reported for so long that its silence is taken for a loss.
#[must_use]
pub fn is_established(state: &State, slave: &str) -> bool {
    let day_of = |time| state.calendar.estimated_day_of(time).0;
    state
        .slaves
        .get(slave)
        .is_some_and(|slave| day_of(slave.last_report) + 1 >= day_of(slave.first_report) + ESTABLISHED_DAYS)
}

/// Returns the closed silences, in the order of their slaves.
pub fn closed(state: &State) -> impl Iterator<Item = (&SlaveId, &ClosedSilence)> {
    state.accounting.closed_silences.iter().flat_map(|(slave, all)| all.iter().map(move |one| (slave, one)))
}

pub(super) fn closed_of<'a>(state: &'a State, slave: &str) -> impl Iterator<Item = &'a ClosedSilence> + use<'a> {
    state.accounting.closed_silences.get(slave).into_iter().flatten()
}

/// Returns the closed silence of a slave that includes a day.
#[must_use]
pub fn closed_on<'a>(state: &'a State, slave: &str, day: Day) -> Option<&'a ClosedSilence> {
    closed_of(state, slave).find(|one| one.days.contains(day))
}

/// Closes the silence of a slave that is about to be forgotten. It ends yesterday, because the slave is now retired.
pub(in crate::domain) fn close(state: &mut State, id: &SlaveId) {
    if let Some(since) = of_slave(state, id).filter(|_| state.rules.closes_silences()) {
        store(state, id, since);
    }
}

/// Closes the silence of the teams on the host of an agent that is about to be forgotten. Without the agent, they would
/// look idle, and their days would leave the statement.
pub(in crate::domain) fn close_teams(state: &mut State, key: &AgentKey) {
    let agents = state.gates.agents.by_key();
    let is_dead = |agent: &&Agent| is_long(state, agent.last_seen) && !agent.is_ephemeral();
    let Some(agent) = agents.get(key).filter(is_dead).filter(|_| state.rules.closes_silences_of_teams()) else {
        return;
    };
    if state.gates.agents.count_on(&key.host) > 1 {
        return;
    }

    let hosts = BTreeMap::from([(key.host.as_str(), agent.last_seen)]);
    let on_host = state.slaves.teams_on(&key.host).map(AsRef::as_ref);
    let teams = metered(state, on_host).filter(|slave| is_transient(state, slave));
    let silent: Vec<_> = teams.filter_map(|team| Some((team.id.clone(), since(state, team, &hosts)?))).collect();
    for (id, since) in silent {
        store(state, &id, since);
    }
}

fn store(state: &mut State, id: &SlaveId, since: Moment) {
    if state.accounting.closed_silences.len() >= MAX_CLOSED {
        return;
    }

    let to = state.calendar.today.back(1);
    let days = Days { from: state.calendar.estimated_day_of(since).min(to), to };
    let closed = ClosedSilence { days, pool: expected_pool(state, id, to) };
    state.accounting.closed_silences.entry(id.clone()).or_default().push(closed);
}

/// Ends a closed silence before a day for which its slave has reported after all.
pub(super) fn reported(state: &mut State, slave: &str, day: Day) {
    if closed_on(state, slave, day).is_none() {
        return;
    }

    let closed = &mut state.accounting.closed_silences;
    let Some(mut all) = closed.remove(slave) else { return };
    all.retain(|one| one.days.from != day);
    all.iter_mut().filter(|one| one.days.contains(day)).for_each(|one| one.days.to = day.back(1));
    if !all.is_empty() {
        closed.insert(slave.into(), all);
    }
}

/// Drops the closed silences whose days are no longer kept.
pub(in crate::domain) fn forget_old(state: &mut State) {
    let first_day = adjustment::first_day(state);
    super::retain_by_slave(&mut state.accounting.closed_silences, |one| one.days.to >= first_day);
}
