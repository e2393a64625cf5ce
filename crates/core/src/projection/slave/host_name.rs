//! Compares a slave's id with the name of its host, which differ after the host has been cloned or renamed.
//!
//! Pools select slaves by id, so such a host may be counted in the wrong pool. For example, a clone of `web-1` is named
//! `db-7`, but still reports as `web-1`. If another pool lists `db-*`, the slave should take the new name (`Follow`).
//! If no other pool matches the name, the id can stay (`Keep`). It is a `Conflict` if the account may not report for
//! `db-7`, or if the slave should move although a pool lists exactly `web-1`.

use quartermaster_types::api::HostMatch;

use crate::domain::account::scope;
use crate::domain::pool::Pool;
use crate::domain::slave::spelling::known_as;
use crate::domain::state::State;
use crate::domain::usage::placement::{chosen_pool, pool_of};

/// Returns the pool that lists a host's name or a pattern for it, unless the slave is already counted in that pool.
#[must_use]
pub fn other_pool<'a>(state: &'a State, slave: &str, host: &str) -> Option<&'a Pool> {
    // A slave can ask for a pool in its reports. The empty string means that no pool is requested.
    let requested = state.slaves.get(slave).map_or("", |slave| &slave.requested_pool);
    let current = pool_of(state, slave, requested).map(|pool| pool.uid);
    chosen_pool(state, &known_as(state, host), "").filter(|pool| Some(pool.uid) != current)
}

/// Decides whether a slave that `user` reports for may take the name of its host as its id.
#[must_use]
pub fn compare(state: &State, user: &str, slave: &str, host: &str) -> HostMatch {
    // The permission is checked first, so that the result reveals nothing about the pools of other accounts' slaves.
    if !scope::may_report_for(state, user, host) {
        return HostMatch::Conflict;
    }
    if other_pool(state, slave, host).is_none() {
        return HostMatch::Keep;
    }

    // If a pool lists this exact id, an operator has put the slave there on purpose, and a new id would undo that.
    if state.pools.by_slave.contains_key(slave) { HostMatch::Conflict } else { HostMatch::Follow }
}
