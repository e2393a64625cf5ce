//! Converts the events about gates and agents to their API form.

use quartermaster_core::domain::gate::GateEvent;
use quartermaster_core::domain::state::State;

use crate::native::schema::{Event, Percent};
use crate::native::views::pool::pool_name;

pub(super) fn event(event: GateEvent, state: &State) -> Event {
    match event {
        GateEvent::Configured { pool, policy } => Event::GateConfigured {
            pool: pool.into(),
            near_at: Percent(policy.near_at),
            close_at: Percent(policy.close_at),
            warn_only: policy.warn_only,
        },
        GateEvent::Opened { pool, until } => Event::GateOpened { pool: pool.into(), until: until.map(Into::into) },
        GateEvent::Changed { pool, state, until } => {
            Event::GateChanged { pool: pool.into(), state: state.name().into(), until: until.into() }
        }
        GateEvent::AgentSeen { key, agent } => Event::AgentSeen {
            host: key.host.into(),
            counter_problem: agent.problems.counter.map(Into::into),
            gate_problem: agent.problems.gate.map(Into::into),
        },
        GateEvent::Enforced { key, pools } => {
            let pools = pools
                .iter()
                .filter_map(|(pool, gate)| Some((pool_name(state, *pool)?.to_string(), gate.name().into())));
            Event::GatesEnforced { host: key.host.into(), pools: pools.collect() }
        }
        GateEvent::AgentForgotten { key } => Event::AgentForgotten { host: key.host.into() },
        GateEvent::Swept { expired, .. } => {
            Event::SlavesExpired { slaves: expired.into_iter().map(Into::into).collect() }
        }
    }
}
