//! Handlers for the agents that enforce log budgets.

use std::ops::Bound;

use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::gate::GateCommand;
use quartermaster_core::domain::gate::agent::{Agent, AgentKey, CheckIn, Problems, ReportedGate};
use quartermaster_core::domain::gate::enforcement::GateState;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::Moment;
use quartermaster_core::projection::accounting::missing_data::troubled_agents;
use quartermaster_core::projection::source::one_line;
use quartermaster_presentation::health::{Advice, Fact, Finding, kinds};

use crate::native::handlers::list::Rows;
use crate::native::handlers::{Call, Result, bad_body, done, list, missing};
use crate::native::schema;
use crate::native::schema::Topic;

pub(in crate::native) async fn check_in(call: &mut Call) -> Result {
    let (request, body) = call.json::<schema::AgentCheckIn>().await?;
    let check_in = CheckIn {
        host: request.host.into(),
        id: request.id.into(),
        is_ephemeral: request.ephemeral,
        is_leaving: request.leaving,
        problems: Problems {
            counter: request.counter_problem.map(Name::from),
            gate: request.gate_problem.map(Name::from),
        },
        gates: request.gates.into_iter().map(reported_gate).collect::<Result<_>>()?,
    };
    // Validate the request before submitting it, so that an oversized one never reaches the Raft log.
    check_in.check(call.view().state.rules)?;

    let command = Command::Gate(GateCommand::CheckIn(check_in));
    call.submit(command, &body).await.map(|_| done())
}

fn reported_gate(gate: schema::EnforcedGate) -> Result<ReportedGate> {
    let state = match gate.state {
        schema::GateState::Near => GateState::Near,
        schema::GateState::Closed => GateState::Closed,
        _ => return Err(bad_body("a gate's state must be near or closed")),
    };
    Ok(ReportedGate { pool: gate.pool.into(), slave: gate.slave.into(), state, until: Moment(gate.until.millis()) })
}

pub(in crate::native) async fn forget(call: &mut Call) -> Result {
    call.no_body().await?;
    let host = Name::from(call.path_param(0));
    let command = Command::Gate(GateCommand::ForgetAgents { host: host.clone() });

    let reply = call.submit(command, b"").await?;
    if reply.outcome.events().is_empty() {
        return Err(missing("agent", &host));
    }
    Ok(done())
}

pub(in crate::native) fn list(call: &Call) -> Result {
    let search = list::search(call);
    let total = search.is_empty().then(|| call.view().state.gates.agents.by_key().len());
    list::response(call, total, move |view, after, limit| {
        // No name contains a slash, so it can separate the parts of a key.
        let mut parts = after.unwrap_or_default().split('/').map(Name::from);
        let user = parts.next().unwrap_or_default();
        let host = parts.next().unwrap_or_default();
        let id = parts.next().unwrap_or_default();
        let later =
            view.state.gates.agents.by_key().range((Bound::Excluded(AgentKey { user, host, id }), Bound::Unbounded));

        let row = |(key, stored): (&AgentKey, &Agent)| {
            let position = format!("{}/{}/{}", key.user, key.host, key.id);
            (position, search.is_in(&key.host).then(|| agent(&view.state, key, stored)))
        };
        Rows::collect(later.map(row), limit)
    })
}

fn agent(state: &State, key: &AgentKey, agent: &Agent) -> schema::Agent {
    let closed = state.gates.today.of_agent(key).iter().filter(|(_, gate)| *gate == GateState::Closed);
    schema::Agent {
        host: key.host.to_string(),
        id: key.id.to_string(),
        user: key.user.to_string(),
        last_seen: agent.last_seen.into(),
        silent: agent.is_silent(state),
        counter_problem: agent.problems.counter.clone().map(Into::into),
        gate_problem: agent.problems.gate.clone().map(Into::into),
        closed_pools: closed.filter_map(|(pool, _)| state.pools.names.get(pool)).map(Name::to_string).collect(),
    }
}

/// Returns a warning for each problem of an agent, the worst first.
pub(in crate::native) fn findings(state: &State) -> impl Iterator<Item = Finding<'_>> {
    troubled_agents(state).into_iter().flat_map(move |(AgentKey { host, .. }, agent)| {
        agent.current_problems(state).into_iter().map(move |(_, problem)| {
            Fact::new(kinds::AGENT_PROBLEM, Topic::Agent).about(host).worded(move || {
                let text = format!("the agent on {host} has a problem: {}", one_line(problem));
                (text, Advice::new("check the agent on that host, or forget it if the host is gone", "agent list"))
            })
        })
    })
}
