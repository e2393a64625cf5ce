//! Limits a caller who lacks the `view` right to the pools that their user groups own.

use std::collections::BTreeSet;

use quartermaster_core::domain::account::user::Right;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::pool::owner;

use crate::native::handlers::{Call, Result};

/// Returns the only pools that the caller may see, or `None` if they may see all.
pub(in crate::native) fn pools(call: &Call) -> Option<BTreeSet<Name>> {
    let caller = call.caller();
    (!caller.may(Right::View)).then(|| owner::owned_by(&call.view().state, &caller.actor.user).cloned().collect())
}

/// Checks that the caller may see a pool. The error does not reveal whether the pool exists.
pub(in crate::native) fn check(call: &Call, pool: &str) -> Result<()> {
    let caller = call.caller();
    if !owner::owns(&call.view().state, &caller.actor.user, pool) {
        caller.must(Right::View)?;
    }
    Ok(())
}
