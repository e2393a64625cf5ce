//! Views of license groups. Every cluster has the same groups.

use crate::domain::license::stack::{GROUPS, find_group};
use crate::domain::name::Name;
use crate::domain::state::State;

/// A group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupView {
    pub name: &'static str,
    /// True if it is the active one.
    pub is_active: bool,
    /// Ids of the group's stacks, in order.
    pub stacks: Vec<Name>,
}

/// Returns all groups, in order.
#[must_use]
pub fn groups(state: &State) -> Vec<GroupView> {
    GROUPS.into_iter().map(|name| view(state, name)).collect()
}

/// Returns the group with this name, ignoring case.
#[must_use]
pub fn group(state: &State, name: &str) -> Option<GroupView> {
    find_group(name).map(|name| view(state, name))
}

fn view(state: &State, name: &'static str) -> GroupView {
    let stacks =
        state.licensing.stacks.values().filter(|stack| *stack.group == *name).map(|stack| stack.id.clone()).collect();
    GroupView { name, is_active: *state.licensing.active_group == *name, stacks }
}
