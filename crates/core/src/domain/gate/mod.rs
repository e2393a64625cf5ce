//! Gates, which tell log pipelines that a pool has spent its budget (since rules version 9).
//!
//! As usage grows, a pool's *gate* changes from open to *near* and then to *closed*, which tells the pipeline to stop
//! the pool's data until the license day ends. In *warn-only* mode it never closes. An operator can also keep it open
//! until a given time, which is an *opening*.
//!
//! An agent measures the volume in a pipeline with *counters*, which are Prometheus metrics that count bytes. Its
//! *check-in* tells the cluster that it is alive, what its problems are, and which states its gates have.
//!
//! A pool has a [`policy`], from which each [`agent`] derives the state of its own gate. The agents report what they
//! enforce, and the strictest report is the pool's state ([`enforcement`]). The cluster never derives that state from
//! usage, because it could then show a gate as closed while every pipeline still lets the data through.

pub mod agent;
pub mod enforcement;
pub mod policy;

use std::sync::Arc;

use agent::{Agent, AgentKey, Agents, CheckIn};
use enforcement::{EnforcedGates, Enforcement, GateState, RecordedChange};
use policy::GatePolicy;
use serde::{Deserialize, Serialize};

use super::account::user::Actor;
use super::command::CommandKind;
use super::event::Event;
use super::name::{Map, Name, SlaveId};
use super::pool::PoolUid;
use super::refusal::Refusal;
use super::slave::transient;
use super::state::State;
use super::time::Moment;

/// The position from which the daily sweeps start. It sorts before every id, but is not empty.
const SWEEP_START: &str = "\0";

/// Everything about gates and their agents. Empty before rules version 9.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Gates {
    /// The policies that differ from the default, by pool.
    pub policies: Map<Name, GatePolicy>,
    /// The time until which an operator has forced each pool's gate open. It may have passed.
    openings: Map<Name, Moment>,
    pub agents: Agents,
    pub today: Enforcement,
    /// The last slave that was checked for expiry, or empty once the sweeps have reached the end.
    swept_to: SlaveId,
}

/// A command about gates.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum GateCommand {
    /// Keeps a gate open until a given time, or cancels that.
    Open { pool: Name, until: Option<Moment> },
    /// Records an agent's report about itself.
    CheckIn(CheckIn),
    /// Forgets all agents on a host.
    ForgetAgents { host: Name },
}

/// An event about gates. New variants go at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum GateEvent {
    Configured {
        pool: Name,
        policy: GatePolicy,
    },
    Opened {
        pool: Name,
        until: Option<Moment>,
    },
    /// The strictest state that any agent enforces has changed.
    Changed {
        pool: Name,
        state: GateState,
        until: Moment,
    },
    AgentSeen {
        key: AgentKey,
        agent: Agent,
    },
    /// The states that one agent enforces have changed.
    Enforced {
        key: AgentKey,
        pools: EnforcedGates,
    },
    AgentForgotten {
        key: AgentKey,
    },
    /// The slaves up to `to` were checked for expiry.
    Swept {
        expired: Vec<SlaveId>,
        to: SlaveId,
    },
}

/// A part of [`Gates`] in a checkpoint. New variants go at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Entry {
    Policy(Name, GatePolicy),
    Opening(Name, Moment),
    Agent(AgentKey, Agent),
    Enforced(AgentKey, EnforcedGates),
    Recorded(PoolUid, RecordedChange),
    SweptTo(SlaveId),
}

impl GateCommand {
    /// Returns the pool or host that the command is about.
    pub(super) const fn object(&self) -> &Name {
        match self {
            GateCommand::Open { pool, .. } => pool,
            GateCommand::CheckIn(CheckIn { host, .. }) | GateCommand::ForgetAgents { host } => host,
        }
    }
}

impl From<GateEvent> for Event {
    fn from(event: GateEvent) -> Event {
        Event::Gate(Box::new(event))
    }
}

impl Gates {
    /// Returns everything that a checkpoint stores.
    pub(super) fn entries(&self) -> impl Iterator<Item = Entry> {
        let Gates { policies, openings, agents, today, swept_to } = self;

        let policies = policies.iter().map(|(pool, policy)| Entry::Policy(pool.clone(), *policy));
        let openings = openings.iter().map(|(pool, until)| Entry::Opening(pool.clone(), *until));
        let agents = agents.stored().iter().map(|(key, agent)| Entry::Agent(key.clone(), agent.clone()));
        let swept_to = (!swept_to.is_empty()).then(|| Entry::SweptTo(swept_to.clone()));
        policies.chain(openings).chain(agents).chain(today.entries()).chain(swept_to)
    }

    pub(super) fn load(&mut self, entries: Vec<Entry>) {
        for entry in entries {
            match entry {
                Entry::Policy(pool, policy) => _ = self.policies.insert(pool, policy),
                Entry::Opening(pool, until) => _ = self.openings.insert(pool, until),
                Entry::Agent(key, agent) => self.agents.insert(key, agent),
                Entry::Enforced(key, pools) => self.today.set(&key, pools),
                Entry::Recorded(pool, recorded) => self.today.set_recorded(pool, recorded),
                Entry::SweptTo(slave) => self.swept_to = slave,
            }
        }
    }
}

pub(super) fn decide(state: &State, actor: &Actor, command: &GateCommand) -> Result<Vec<Event>, Refusal> {
    match command {
        GateCommand::Open { pool, until } => policy::open(state, pool, *until),
        GateCommand::CheckIn(check_in) => {
            let mut events = agent::check_in(state, &actor.user, check_in)?;
            if !state.rules.sweeps_slaves_daily() {
                events.extend(sweep(state, state.now));
            }
            Ok(events)
        }
        GateCommand::ForgetAgents { host } => Ok(agent::forget(state, host)),
    }
}

/// Returns the event of the next sweep for expired [`transient`] slaves, unless it changes nothing.
fn sweep(state: &State, at: Moment) -> Option<Event> {
    let (expired, to) = transient::sweep(state, &state.gates.swept_to, at);
    if expired.is_empty() && to == state.gates.swept_to {
        return None;
    }
    Some(GateEvent::Swept { expired, to }.into())
}

/// Returns true if the day's sweeps have not reached the last slave yet.
fn is_sweeping(state: &State) -> bool {
    state.rules.sweeps_slaves_daily() && !state.gates.swept_to.is_empty()
}

pub(super) fn evolve(state: &mut State, event: &GateEvent) {
    if let GateEvent::Changed { pool, state: GateState::Closed, .. } = event {
        super::accounting::demand::gate_closed(state, pool);
    }
    if let GateEvent::AgentForgotten { key } = event {
        super::accounting::silence::close_teams(state, key);
    }

    let gates = Arc::make_mut(&mut state.gates);
    match event.clone() {
        GateEvent::Configured { pool, policy } if policy == GatePolicy::default() => _ = gates.policies.remove(&pool),
        GateEvent::Configured { pool, policy } => _ = gates.policies.insert(pool, policy),
        GateEvent::Opened { pool, until: Some(until) } => _ = gates.openings.insert(pool, until),
        GateEvent::Opened { pool, until: None } => _ = gates.openings.remove(&pool),
        GateEvent::Changed { pool, state: new, .. } => {
            gates.today.record(state.pools.by_name[&pool].uid, new, state.now)
        }
        GateEvent::AgentSeen { key, agent } => gates.agents.insert(key, agent),
        GateEvent::Enforced { key, pools } => gates.today.set(&key, pools),
        GateEvent::AgentForgotten { key } => {
            gates.agents.remove(&key);
            gates.today.set(&key, EnforcedGates::default());
        }
        GateEvent::Swept { expired, to } => {
            gates.swept_to = to;
            transient::expired(state, &expired);
        }
    }
}

pub(super) fn pool_deleted(state: &mut State, name: &Name, uid: PoolUid) {
    let gates = Arc::make_mut(&mut state.gates);
    gates.policies.remove(name);
    gates.openings.remove(name);
    gates.today.remove_pool(uid);
}

pub(super) fn day_closed(state: &mut State) {
    Arc::make_mut(&mut state.gates).today = Enforcement::default();

    // The sweeps get bulk records of their own. The record that closes a day is kept forever and appears in true-up
    // reports, so it must not name slaves.
    if state.rules.sweeps_slaves_daily() && sweep(state, state.calendar.ends).is_some() {
        Arc::make_mut(&mut state.gates).swept_to = SWEEP_START.into();
    }
}

/// Corrects the times that were recorded before cluster time was set back by `ms`.
pub(super) fn time_back(state: &mut State, ms: u64) {
    let gates = Arc::make_mut(&mut state.gates);
    gates.agents.time_back(state.now, ms);

    let latest = state.now.plus_ms(policy::MAX_OPENING_MS);
    gates.openings = gates.openings.iter().map(|(pool, until)| (pool.clone(), latest.min(*until))).collect();
}

/// Returns the next record that is due at `at`: expired agents, a change in a pool's state, or a sweep.
pub(super) fn due(state: &State, at: Moment, budget: usize) -> Option<(CommandKind, Vec<Event>)> {
    if budget == 0 || next_deadline(state).is_none_or(|deadline| deadline > at) {
        return None;
    }

    let expired = agent::expired(state, at, budget);
    if !expired.is_empty() {
        return Some((CommandKind::PassTime, expired));
    }
    if is_sweeping(state) && !state.gates.today.has_unrecorded() {
        return Some((CommandKind::PassTime, vec![sweep(state, at)?]));
    }
    enforcement::next_change(state)
}

pub(super) fn next_deadline(state: &State) -> Option<Moment> {
    if state.gates.today.has_unrecorded() || is_sweeping(state) {
        Some(state.now)
    } else {
        state.gates.agents.next_expiry()
    }
}
