//! Views of stacks, and of the license groups that they belong to.

pub mod groups;

use std::ops::Bound;

use crate::domain::license::stack::Stack;
use crate::domain::license::{License, LicenseStatus};
use crate::domain::pool::{self, Pool};
use crate::domain::state::State;

/// A stack. Its methods visit all pools or licenses, so only the callers that show those pay for them.
#[derive(Debug, Clone, Copy)]
pub struct StackView<'a> {
    /// As stored in the state, with the combined terms of its licenses.
    pub stack: &'a Stack,
    /// Bytes used today, in any pool.
    pub used_bytes: u64,
    /// True if it is in the active group.
    pub is_active: bool,
    state: &'a State,
}

impl<'a> StackView<'a> {
    /// Returns the part of the quota that no pool with a fixed quota has.
    #[must_use]
    pub fn unallocated_bytes(self) -> u64 {
        pool::unallocated_bytes(self.state, &self.stack.id)
    }

    /// Returns the stack's pools, by name.
    pub fn pools(self) -> impl Iterator<Item = &'a Pool> {
        self.state.pools.by_name.values().filter(move |pool| pool.stack == self.stack.id)
    }

    /// Returns the valid licenses that add to the stack, by id.
    pub fn licenses(self) -> impl Iterator<Item = &'a License> {
        let StackView { stack, state, .. } = self;
        state.licensing.licenses.values().map(AsRef::as_ref).filter(move |license| {
            license.meters().any(|meter| meter.stack == stack.id)
                && license.status(state, state.now) == LicenseStatus::Valid
        })
    }
}

/// Returns the stacks, ordered by id and starting after `after`.
pub fn stacks<'a>(state: &'a State, after: Option<&str>) -> impl Iterator<Item = StackView<'a>> + use<'a> {
    let begin = after.map_or(Bound::Unbounded, Bound::Excluded);
    state.licensing.stacks.range::<_, str>((begin, Bound::Unbounded)).map(|(_, stack)| view(state, stack))
}

/// Returns the stacks of the active group, by id.
pub fn active(state: &State) -> impl Iterator<Item = StackView<'_>> {
    state.licensing.active_stacks.iter().filter_map(|id| stack(state, id))
}

/// Returns the stack with this id, which is in lower case.
#[must_use]
pub fn stack<'a>(state: &'a State, id: &str) -> Option<StackView<'a>> {
    state.licensing.stacks.get(id).map(|stack| view(state, stack))
}

fn view<'a>(state: &'a State, stack: &'a Stack) -> StackView<'a> {
    let used_bytes = stack.used.on(state.calendar.today);
    StackView { stack, used_bytes, is_active: stack.group == state.licensing.active_group, state }
}
