//! Converts references to pools to their API form.

use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::pool::PoolUid;
use quartermaster_core::domain::state::State;

/// A pool's name, even if the pool was deleted.
pub(in crate::native) fn pool_name(state: &State, uid: PoolUid) -> Option<&Name> {
    state.pools.names.get(&uid).or_else(|| Some(&state.pools.histories.get(&uid)?.name))
}
