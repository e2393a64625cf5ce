//! The metrics about log budgets, which are computed for each scrape.
//!
//! One gauge lists the gates that are closed or nearly so. Its value is the end of the license day, when the budget
//! starts over. The other gauge lists the problems of agents by host.

use std::collections::{BTreeMap, BTreeSet};

use quartermaster_core::domain::gate::enforcement::{GateState, state_of};
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::state::State;
use quartermaster_core::projection::accounting::missing_data::troubled_agents;
use quartermaster_replica::metrics::{self, Exposition, value};

/// Maximum number of hosts per user and kind of problem. With one overall limit, the many agents of a single user, or
/// many agents with the same problem, could crowd out all others.
const MAX_HOSTS: usize = 100;

pub(super) fn write(text: &mut Exposition, state: &State) {
    let gates = state.pools.by_name.values().filter_map(|pool| {
        let gate = state_of(state, pool);
        if gate == GateState::Open {
            return None;
        }
        let owner = state.pools.owners.get(&pool.name).map_or("", Name::as_str);
        Some((vec![pool.stack.as_str(), pool.name.as_str(), owner, gate.name()], value(state.calendar.ends.seconds())))
    });
    text.gauge(metrics::POOL_GATE, gates);

    let mut problems = BTreeSet::new();
    let mut counts = BTreeMap::new();
    for (key, agent) in troubled_agents(state) {
        for (problem, _) in agent.current_problems(state) {
            let count = counts.entry((&key.user, problem)).or_insert(0);
            *count += 1;
            if *count <= MAX_HOSTS {
                problems.insert(vec![key.host.as_str(), problem]);
            }
        }
    }
    text.gauge(metrics::AGENT_PROBLEM, problems.into_iter().map(|labels| (labels, 1.0)));
}
