//! Compares a slave's id with the name of its host, which differ after the host has been cloned or renamed.

use quartermaster_types::api::HostMatch;

use crate::domain::account::scope;
use crate::domain::pool::Pool;
use crate::domain::slave::spelling::known_as;
use crate::domain::state::State;
use crate::domain::usage::placement::{chosen_pool, pool_of};

/// Returns the pool that lists a host's name or a pattern for it, unless the slave is already counted in that pool.
#[must_use]
pub fn other_pool<'a>(state: &'a State, slave: &str, host: &str) -> Option<&'a Pool> {
    let requested = state.slaves.get(slave).map_or("", |slave| &slave.requested_pool);
    let current = pool_of(state, slave, requested).map(|pool| pool.uid);
    chosen_pool(state, &known_as(state, host), "").filter(|pool| Some(pool.uid) != current)
}

/// Decides whether a slave that `user` reports for may take the name of its host as its id.
#[must_use]
pub fn compare(state: &State, user: &str, slave: &str, host: &str) -> HostMatch {
    // This comes first, so that an account learns nothing about the pools of other names.
    if !scope::may_report_for(state, user, host) {
        return HostMatch::Conflict;
    }
    if other_pool(state, slave, host).is_none() {
        return HostMatch::Keep;
    }

    // An operator who lists an id has chosen the pool of that very slave.
    if state.pools.by_slave.contains_key(slave) { HostMatch::Conflict } else { HostMatch::Follow }
}
