//! The owners of pools, since rules version 8. The members of the user group that owns a pool may see the pool and its
//! slaves without the `view` right.

use crate::domain::account::right::check_within_own;
use crate::domain::account::user::{Actor, Right};
use crate::domain::event::Event;
use crate::domain::name::{Name, shortened};
use crate::domain::refusal::Refusal;
use crate::domain::state::State;

/// Returns true if a user is a member of the group that owns a pool.
#[must_use]
pub fn owns(state: &State, user: &str, pool: &str) -> bool {
    let group = state.pools.owners.get(pool).and_then(|group| state.accounts.user_groups.get(group));
    group.is_some_and(|group| group.members.contains(user))
}

/// Returns the names of the pools that a user's groups own, in order.
pub fn owned_by<'a>(state: &'a State, user: &str) -> impl Iterator<Item = &'a Name> + use<'a> {
    let groups: Vec<&Name> = state.accounts.user_groups.of_user(user).collect();
    // Most reporters are in no group, and should not pay for a scan of all owners.
    let owners = (!groups.is_empty()).then_some(&state.pools.owners).into_iter().flatten();
    owners.filter(move |(_, group)| groups.binary_search(group).is_ok()).map(|(pool, _)| pool)
}

/// Returns the event that changes a pool's owner, or `None` if it is unchanged.
pub(in crate::domain) fn assign(
    state: &State,
    actor: &Actor,
    pool: &Name,
    owner: Option<&Name>,
) -> Result<Option<Event>, Refusal> {
    if state.pools.owners.get(pool) == owner {
        return Ok(None);
    }
    if let Some(group) = owner {
        // Owning a pool grants a part of this right.
        check_within_own(state, actor, &[Right::View])?;
        if state.accounts.user_groups.get(group).is_none() {
            return Err(Refusal::NoSuchUserGroup { group: shortened(group) });
        }
    }
    Ok(Some(Event::PoolOwnerSet { pool: pool.clone(), owner: owner.cloned() }))
}

/// Returns the events that leave a group's pools without an owner. A later group of the same name must not inherit them.
pub(in crate::domain) fn disown<'a>(state: &'a State, group: &'a Name) -> impl Iterator<Item = Event> + 'a {
    let owned = state.pools.owners.iter().filter(move |(_, owner)| *owner == group);
    owned.map(|(pool, _)| Event::PoolOwnerSet { pool: pool.clone(), owner: None })
}

pub(in crate::domain) fn assigned(state: &mut State, pool: &Name, owner: Option<&Name>) {
    match owner {
        Some(owner) => state.pools.owners.insert(pool.clone(), owner.clone()),
        None => state.pools.owners.remove(pool),
    };
}
