//! Findings about licensed volume that slaves cannot use.

use quartermaster_core::domain::pool::Pool;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::usage::is_silent;
use quartermaster_core::domain::usage::placement::{chosen_pool, pool_for_all};
use quartermaster_core::projection::slave::needs_pool;
use quartermaster_presentation::health::{Advice, Fact, Finding, kinds, with_name};
use quartermaster_types::quantity::exact;

use crate::native::schema::Topic;

/// Returns a warning if slaves that no pool lists are counted in a stack without quota, while another stack has some.
pub(super) fn unlisted_slaves(state: &State) -> Option<Finding<'_>> {
    let pool = pool_for_all(state)?;
    if state.licensing.stacks.get(&pool.stack)?.quota_bytes > 0 {
        return None;
    }
    let mut stacks = state.licensing.active_stacks.iter().filter_map(|id| state.licensing.stacks.get(id));
    let other = stacks.find(|stack| stack.quota_bytes > 0)?;

    let mut reporting = state.slaves.values().filter(|slave| needs_pool(slave) && !is_silent(state, slave));
    if reporting.all(|slave| chosen_pool(state, &slave.id, &slave.requested_pool).is_some()) {
        return None;
    }

    // The deadline ranks this before the exceeded quotas that it causes.
    let warning = Fact::new(kinds::UNLISTED_WITHOUT_QUOTA, Topic::Pool).about(&pool.name).due(state.calendar.ends);
    Some(warning.worded(move || {
        let Pool { name, stack, .. } = pool;
        let text = format!(
            "the slaves that no pool lists use stack {stack}, which has no quota, while stack {} has {}",
            other.id,
            exact(other.quota_bytes)
        );
        let step = format!("remove `*` from the slaves of pool {name}, and give it to a pool of stack {}", other.id);
        (text, Advice::new(&step, &with_name("pool show", name, "")))
    }))
}
