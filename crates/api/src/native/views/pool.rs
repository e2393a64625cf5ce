//! Converts references to pools, and the settings of their gates, to their API form.

use quartermaster_core::domain::gate::policy::GatePolicy;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::pool::PoolUid;
use quartermaster_core::domain::state::State;

use crate::native::schema::Percent;

/// Returns the label and the value of each setting of a gate, as people read them.
pub(in crate::native) fn gate_settings(policy: GatePolicy) -> [(&'static str, String); 3] {
    [
        ("warning threshold", Percent(policy.near_at).to_string()),
        ("closing threshold", Percent(policy.close_at).to_string()),
        ("warn-only mode", String::from(if policy.warn_only { "on" } else { "off" })),
    ]
}

/// Returns a pool's name, even if the pool was deleted.
pub(in crate::native) fn pool_name(state: &State, uid: PoolUid) -> Option<&Name> {
    state.pools.names.get(&uid).or_else(|| Some(&state.pools.histories.get(&uid)?.name))
}
