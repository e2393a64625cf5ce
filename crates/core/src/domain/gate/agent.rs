//! Tracks the agents that enforce log budgets. Such an agent has counters or a gate.
//!
//! A team without data sends no usage reports, so those cannot show whether its agent is alive. The agent therefore
//! checks in once a minute. If it stops, it is *silent*, and is later forgotten. That happens sooner if it has declared
//! itself *ephemeral*.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::GateEvent;
use super::enforcement::GateState;
use crate::domain::account::scope;
use crate::domain::event::Event;
use crate::domain::name::{Map, Name, Set, SlaveId, check_name, check_new_name, check_range, check_text};
use crate::domain::pool::{PoolUid, Quota};
use crate::domain::refusal::Refusal;
use crate::domain::rules::Rules;
use crate::domain::slave::spelling::known_as;
use crate::domain::state::State;
use crate::domain::stored::words::Word;
use crate::domain::time::Moment;
use crate::domain::usage::placement::pool_of;

/// Maximum number of gates in a check-in.
pub const MAX_GATES: usize = 1_000;
/// Maximum length of a problem's description.
pub const MAX_PROBLEM_CHARS: usize = 300;
/// Maximum number of agents of an account that reports for many slaves.
const MAX_FLEET_AGENTS: usize = 10_000;
/// Maximum number of agents of any other account.
const MAX_SINGLE_SLAVE_AGENTS: usize = 10;
/// The shortest time after which an agent is silent, which is three check-ins.
const MIN_SILENCE_MS: u64 = 3 * 60_000;
/// How long a silent agent is remembered.
const KEPT_MS: u64 = 30 * 86_400_000;
/// How long a silent ephemeral agent is remembered.
const EPHEMERAL_KEPT_MS: u64 = 3_600_000;

/// Identifies an agent. It includes the user, so that no account can speak for another one's agents.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct AgentKey {
    pub user: Name,
    pub host: Name,
    pub id: Name,
}

/// What is wrong with an agent.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Problems {
    pub counter: Option<Name>,
    pub gate: Option<Name>,
}

/// An agent, as of its latest check-in.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Agent {
    pub first_seen: Moment,
    pub last_seen: Moment,
    /// The time at which the agent is forgotten, unless it checks in again.
    pub expires: Moment,
    pub problems: Problems,
}

/// An agent's report about itself.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckIn {
    pub host: Name,
    pub id: Name,
    pub is_ephemeral: bool,
    pub is_leaving: bool,
    pub problems: Problems,
    pub gates: Vec<ReportedGate>,
}

/// The state that an agent claims to enforce for a pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportedGate {
    pub pool: Name,
    /// A slave of the pool. The gate is ignored unless the agent's account may report usage for this slave.
    pub slave: SlaveId,
    pub state: GateState,
    pub until: Moment,
}

/// All agents.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Agents {
    by_key: Map<AgentKey, Agent>,
    by_expiry: Set<(Moment, AgentKey)>,
    /// The number of agents on each host that has any.
    by_host: Map<Name, usize>,
}

impl Agent {
    /// Returns true if the agent has stopped checking in.
    #[must_use]
    pub fn is_silent(&self, state: &State) -> bool {
        self.last_seen.plus_ms(silence_ms(state)) < state.now
    }

    /// Returns true if the agent has declared that its host is short-lived.
    #[must_use]
    pub fn is_ephemeral(&self) -> bool {
        self.expires < self.last_seen.plus_ms(KEPT_MS)
    }

    /// Returns the kind and description of each problem. Those that a silent agent reported are out of date.
    #[must_use]
    pub fn current_problems(&self, state: &State) -> Vec<(&'static str, &str)> {
        if self.is_silent(state) {
            return vec![("silent", "it has stopped checking in")];
        }
        let problems = [("counter", &self.problems.counter), ("gate", &self.problems.gate)];
        problems.into_iter().filter_map(|(kind, problem)| Some((kind, problem.as_deref()?))).collect()
    }
}

impl CheckIn {
    /// Validates names and sizes.
    ///
    /// # Errors
    /// Fails if a name is invalid or a limit is exceeded.
    pub fn check(&self, rules: Rules) -> Result<(), Refusal> {
        check_new_name(rules, Word::HOST, &self.host)?;
        check_name(Word::AGENT, &self.id)?;
        for problem in self.problems.counter.iter().chain(&self.problems.gate) {
            check_text(Word::PROBLEM, problem, MAX_PROBLEM_CHARS)?;
        }

        check_range(Word::GATES, self.gates.len() as u64, 0, MAX_GATES as u64)?;
        self.gates
            .iter()
            .try_for_each(|gate| check_name(Word::POOL, &gate.pool).and(check_name(Word::SLAVE, &gate.slave)))
    }
}

impl Agents {
    #[must_use]
    pub const fn by_key(&self) -> &Map<AgentKey, Agent> {
        &self.by_key
    }

    /// Returns the number of agents on a host, of all accounts.
    #[must_use]
    pub fn count_on(&self, host: &Name) -> usize {
        self.by_host.get(host).copied().unwrap_or(0)
    }

    pub(super) fn insert(&mut self, key: AgentKey, agent: Agent) {
        let expires = agent.expires;
        match self.by_key.insert(key.clone(), agent) {
            Some(old) => _ = self.by_expiry.remove(&(old.expires, key.clone())),
            None => *self.by_host.entry(key.host.clone()).or_default() += 1,
        }
        self.by_expiry.insert((expires, key));
    }

    pub(super) fn remove(&mut self, key: &AgentKey) {
        let Some(agent) = self.by_key.remove(key) else { return };
        self.by_expiry.remove(&(agent.expires, key.clone()));
        if let Some(count) = self.by_host.remove(&key.host).filter(|count| *count > 1) {
            self.by_host.insert(key.host.clone(), count - 1);
        }
    }

    pub(super) fn next_expiry(&self) -> Option<Moment> {
        self.by_expiry.get_min().map(|(expires, _)| *expires)
    }

    pub(super) fn time_back(&mut self, now: Moment, ms: u64) {
        for (key, mut agent) in self.by_key.clone().into_iter().filter(|(_, agent)| agent.last_seen > now) {
            agent.last_seen = agent.last_seen.minus_ms(ms);
            agent.first_seen = agent.first_seen.min(agent.last_seen);
            agent.expires = agent.expires.minus_ms(ms);
            self.insert(key, agent);
        }
    }

    /// Returns a user's agents ordered by host, skipping the hosts that sort before `host`. An empty `host` skips none.
    fn of_user<'a>(&'a self, user: &'a Name, host: Name) -> impl Iterator<Item = (&'a AgentKey, &'a Agent)> {
        let first = AgentKey { user: user.clone(), host, id: Name::default() };
        self.by_key.range(first..).take_while(move |(key, _)| key.user == *user)
    }

    /// Returns what a checkpoint stores.
    pub(in crate::domain) fn stored(&self) -> &Map<AgentKey, Agent> {
        // The ignored fields are rebuilt.
        let Agents { by_key, by_expiry: _, by_host: _ } = self;
        by_key
    }
}

/// Returns the hosts that have a silent agent, each with the time since which one has been silent.
#[must_use]
pub fn silent_hosts(state: &State) -> BTreeMap<&str, Moment> {
    let mut hosts = BTreeMap::new();
    for (key, agent) in state.gates.agents.by_key.iter().filter(|(_, agent)| agent.is_silent(state)) {
        let since = hosts.entry(key.host.as_str()).or_insert(agent.last_seen);
        *since = agent.last_seen.min(*since);
    }
    hosts
}

fn silence_ms(state: &State) -> u64 {
    state.settings.silent_after_ms.max(MIN_SILENCE_MS)
}

fn forgotten(key: &AgentKey) -> Event {
    GateEvent::AgentForgotten { key: key.clone() }.into()
}

pub(super) fn check_in(state: &State, user: &Name, check_in: &CheckIn) -> Result<Vec<Event>, Refusal> {
    check_in.check(state.rules)?;
    let key = AgentKey { user: user.clone(), host: check_in.host.clone(), id: check_in.id.clone() };
    let existing = state.gates.agents.by_key.get(&key);
    if check_in.is_leaving {
        return Ok(existing.map(|_| forgotten(&key)).into_iter().collect());
    }

    let first_seen = existing.map_or(state.now, |agent| agent.first_seen);
    let kept_ms = if check_in.is_ephemeral { EPHEMERAL_KEPT_MS } else { KEPT_MS };
    let expires = state.now.plus_ms(silence_ms(state) + kept_ms);
    let agent = Agent { first_seen, last_seen: state.now, expires, problems: check_in.problems.clone() };
    let mut events = vec![GateEvent::AgentSeen { key: key.clone(), agent }.into()];

    let pools = enforced(state, user, &check_in.gates);
    if pools != state.gates.today.of_agent(&key) {
        events.push(GateEvent::Enforced { key: key.clone(), pools: Arc::new(pools) }.into());
    }

    if let Some(predecessor) = predecessor(state, &key, first_seen) {
        events.push(forgotten(predecessor));
    } else if existing.is_none() {
        events.extend(make_room(state, user)?);
    }
    Ok(events)
}

/// Returns the reported gates that are current, and whose pools have a budget that the user can report against.
fn enforced(state: &State, user: &str, gates: &[ReportedGate]) -> Vec<(PoolUid, GateState)> {
    let slave_scope = scope::own_slave(state, user);
    let mut pools = BTreeMap::new();
    for gate in gates.iter().filter(|gate| gate.state != GateState::Open && gate.until > state.now) {
        let slave = known_as(state, &gate.slave);
        if slave_scope.as_ref().is_some_and(|slave_scope| !scope::allows(state, slave_scope, &slave)) {
            continue;
        }

        let requested = state.slaves.get(&slave).map_or("", |slave| &slave.requested_pool);
        if let Some(pool) = pool_of(state, &slave, requested)
            && pool.name == gate.pool
            && pool.quota != Quota::Max
        {
            pools.insert(pool.uid, gate.state);
        }
    }
    pools.into_iter().collect()
}

/// Returns an agent that this one has replaced: it was on the same host, and has not been seen since this one started.
fn predecessor<'a>(state: &'a State, key: &'a AgentKey, first_seen: Moment) -> Option<&'a AgentKey> {
    let is_gone = |agent: &Agent| agent.last_seen <= first_seen && agent.last_seen.plus_ms(MIN_SILENCE_MS) < state.now;
    let agents = state.gates.agents.of_user(&key.user, key.host.clone());
    let mut on_host = agents.take_while(|(other, _)| other.host == key.host);
    on_host.find(|(other, agent)| other.id != key.id && is_gone(agent)).map(|(other, _)| other)
}

/// If an account is at its limit, forgets the agent that has been silent for longest.
fn make_room(state: &State, user: &Name) -> Result<Option<Event>, Refusal> {
    let is_fleet = scope::is_fleet(scope::own_slave(state, user).as_ref());
    let limit = if is_fleet { MAX_FLEET_AGENTS } else { MAX_SINGLE_SLAVE_AGENTS };
    let agents = || state.gates.agents.of_user(user, Name::default());
    if agents().count() < limit {
        return Ok(None);
    }

    match agents().filter(|(_, agent)| agent.is_silent(state)).min_by_key(|(_, agent)| agent.last_seen) {
        Some((key, _)) => Ok(Some(forgotten(key))),
        None => Err(Refusal::TooMany { what: Word::AGENTS_OF_USER, limit: limit as u64 }),
    }
}

/// Withdraws the gates that a user's agents have reported, because they can no longer report that one has opened.
pub(in crate::domain) fn stop_enforcing(state: &State, user: &Name) -> Vec<Event> {
    let keys = state.gates.agents.of_user(user, Name::default()).map(|(key, _)| key);
    let enforcing =
        keys.filter(|key| state.rules.cleans_up_after_accounts() && !state.gates.today.of_agent(key).is_empty());
    enforcing.map(|key| GateEvent::Enforced { key: key.clone(), pools: Arc::default() }.into()).collect()
}

pub(super) fn forget(state: &State, host: &Name) -> Vec<Event> {
    state.gates.agents.by_key.keys().filter(|key| key.host == *host).map(forgotten).collect()
}

pub(super) fn expired(state: &State, at: Moment, limit: usize) -> Vec<Event> {
    let due = state.gates.agents.by_expiry.iter().take_while(|(expires, _)| *expires <= at);
    due.take(limit).map(|(_, key)| forgotten(key)).collect()
}
