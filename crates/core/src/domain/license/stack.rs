//! Stacks and groups. Licenses of the same kind are combined into a stack, and stacks that can be used together form a
//! group.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::entitlement::Entitlement;
use super::{License, LicenseStatus, Meter};
use crate::domain::event::Event;
use crate::domain::name::{Name, Set};
use crate::domain::refusal::Refusal;
use crate::domain::state::State;
use crate::domain::time::Day;

/// The license groups, by the names that clients use. Exactly one is active.
pub const GROUPS: [&str; 6] = ["Enterprise", "Forwarder", "Free", "Lite", "Lite_Free", "Trial"];

/// Bytes counted on one license day; any other day reads as 0 (nothing is reset at midnight).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DayCounter {
    /// The day of `bytes`.
    pub day: Day,
    /// Bytes of that day.
    pub bytes: u64,
}

impl DayCounter {
    /// Returns the bytes counted on `day`.
    #[must_use]
    pub fn on(self, day: Day) -> u64 {
        if self.day == day { self.bytes } else { 0 }
    }

    /// Counts `bytes` on `day`. The sum was checked by `decide`.
    pub fn add(&mut self, day: Day, bytes: u64) {
        *self = DayCounter { day, bytes: self.on(day) + bytes };
    }
}

/// The sum of one stack's licenses. It depends only on the installed licenses and cluster time, and is recomputed
/// whenever one of them changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stack {
    /// Lower-case id, such as `enterprise`.
    pub id: Name,
    /// The stack's group.
    pub group: Name,
    /// The label of the stack's first valid license.
    pub label: Name,
    /// The kind of the stack's licenses.
    pub kind: Name,
    /// The current day's quota so far, in bytes. Since rules version 7, a license that expired today still counts for
    /// it.
    pub quota_bytes: u64,
    /// The largest `max_violations` of the licenses that count.
    pub max_violations: u32,
    /// The largest `window_days` of the licenses that count.
    pub window_days: u32,
    /// Features of all licenses that count.
    pub features: Set<Name>,
    /// Allowed sourcetypes. `None` means all.
    pub sourcetypes: Option<Set<Name>>,
    /// Bytes counted against the stack today, whatever the pool.
    pub used: DayCounter,
    /// Warnings up to and including this day no longer count (a reset license was installed).
    pub reset: Option<Day>,
}

/// The only group whose licenses add up and whose stacks can be divided into custom pools. In the other groups, the
/// largest license counts and the pools are fixed.
pub const POOLABLE_GROUP: &str = "Enterprise";
/// The trial's group. Once the cluster has switched from it to another group, it cannot be activated again.
pub const TRIAL_GROUP: &str = "Trial";

/// Returns the group with this name, ignoring case, in its official spelling.
#[must_use]
pub fn find_group(group: &str) -> Option<&'static str> {
    GROUPS.into_iter().find(|name| name.eq_ignore_ascii_case(group))
}

/// Returns the group of a stack with a well-known name.
#[must_use]
pub fn group_of_stack(stack: &str) -> Option<&'static str> {
    match stack {
        "enterprise" => Some("Enterprise"),
        "forwarder" => Some("Forwarder"),
        "free" => Some("Free"),
        "lite" => Some("Lite"),
        "lite_free" => Some("Lite_Free"),
        "download-trial" => Some("Trial"),
        _other => None,
    }
}

/// Activates a group. If the group has no stack yet and a built-in license exists for it, installs that license too.
pub(in crate::domain) fn activate(state: &State, group: &Name) -> Result<Vec<Event>, Refusal> {
    let Some(name) = find_group(group) else { return Err(Refusal::NoSuchGroup { group: group.clone() }) };
    if *state.licensing.active_group == *name {
        return Ok(vec![]);
    }

    let activated = Event::GroupActivated { group: name.into() };
    if state.licensing.stacks.values().any(|stack| *stack.group == *name) {
        let was_left = name == TRIAL_GROUP && state.licensing.trial_was_left;
        return if was_left { Err(Refusal::GroupUnavailable { group: name.into() }) } else { Ok(vec![activated]) };
    }

    let Some(grant) = super::free_grant(name) else {
        return Err(Refusal::GroupUnavailable { group: name.into() });
    };
    let mut events = super::grant(state, grant)?;
    if !events.contains(&activated) {
        events.push(activated);
    }
    Ok(events)
}

/// Computes `Licensing::active_stacks`, the stacks of the active group, lowest id first. Visits all stacks.
#[must_use]
pub fn active(state: &State) -> Arc<[Name]> {
    state
        .licensing
        .stacks
        .values()
        .filter(|stack| stack.group == state.licensing.active_group)
        .map(|stack| stack.id.clone())
        .collect()
}

pub(in crate::domain) fn activated(state: &mut State, group: &Name) {
    let leaves_trial = *state.licensing.active_group == *TRIAL_GROUP && **group != *TRIAL_GROUP;
    state.licensing.trial_was_left |= leaves_trial;
    state.licensing.active_group = group.clone();
    state.licensing.active_stacks = active(state);
}

pub(in crate::domain) fn warnings_reset(state: &mut State, stack: &Name, through: Day) {
    if let Some(stack) = state.licensing.stacks.get_mut(stack) {
        stack.reset = stack.reset.max(Some(through));
    }
}

/// Returns true if this group has a valid license. A license that expires at 23:59:59 is still valid during that
/// second, but does not count here, so that a renewal that starts then can activate another group.
pub(in crate::domain) fn group_counts(state: &State, group: &str) -> bool {
    state.licensing.licenses.values().filter(|license| license.expires > state.now).any(|license| {
        license.meters().any(|meter| *meter.group == *group) && license.status(state, state.now) == LicenseStatus::Valid
    })
}

/// Recomputes the stacks that licenses of this key add to.
pub(in crate::domain) fn refresh_of_key(state: &mut State, key: &Name) {
    let of_key = state.licensing.licenses.values().filter(|license| license.key.as_ref() == Some(key));
    let stacks: Set<Name> = of_key.flat_map(|license| license.meters().map(|meter| meter.stack.clone())).collect();
    for stack in &stacks {
        refresh(state, stack);
    }
}

/// Recomputes a stack from the installed licenses and the current time. A stack with neither licenses nor pools is
/// removed, but its usage stays in today's totals.
pub(in crate::domain) fn refresh(state: &mut State, id: &Name) {
    recompute(state, id);
    state.licensing.active_stacks = active(state);
}

/// Recomputes the current day's quota of all stacks, including licenses that expired today (since rules version 7).
pub(in crate::domain) fn refresh_quotas(state: &mut State) {
    let quotas = Entitlement::today(state).quotas();
    for id in state.licensing.stacks.keys().cloned().collect::<Vec<_>>() {
        if let Some(stack) = state.licensing.stacks.get_mut(&id) {
            stack.quota_bytes = quotas.get(&id).copied().unwrap_or(0);
        }
    }
}

/// A license's contribution to a stack.
struct Contribution<'a> {
    license: &'a License,
    meter: &'a Meter,
    is_valid: bool,
}

/// Returns the contributions to a stack: first the valid ones and then the others, each in the order of installation.
fn contributions<'a>(state: &'a State, id: &Name) -> Vec<Contribution<'a>> {
    let mut contributions = Vec::new();
    for license in state.licensing.licenses.values() {
        let is_valid = license.status(state, state.now) == LicenseStatus::Valid;
        for meter in license.meters().filter(|meter| meter.stack == *id) {
            contributions.push(Contribution { license, meter, is_valid });
        }
    }
    contributions.sort_by_key(|one| (!one.is_valid, one.license.installed, one.license.id));
    contributions
}

fn recompute(state: &mut State, id: &Name) {
    let installed = contributions(state, id);
    let quota_today = state.rules.covers_last_day().then(|| Entitlement::today(state).quota(id));
    let Some(first) = installed.first() else {
        return clear(state, id, quota_today.unwrap_or(0));
    };

    // If no license is valid, the others still provide the terms for warnings.
    let valid: Vec<&Meter> = installed.iter().filter(|one| one.is_valid).map(|one| one.meter).collect();
    let terms: Vec<&Meter> =
        if valid.is_empty() { installed.iter().map(|one| one.meter).collect() } else { valid.clone() };

    let group = first.meter.group.clone();
    let sizes = valid.iter().map(|meter| meter.quota_bytes);
    let quota_now =
        if *group == *POOLABLE_GROUP { sizes.fold(0, u64::saturating_add) } else { sizes.max().unwrap_or_default() };
    let allows_all = valid.iter().any(|meter| meter.sourcetypes.is_empty()) || valid.is_empty();

    let before = state.licensing.stacks.get(id);
    let stack = Stack {
        id: id.clone(),
        group,
        label: first.license.label.clone(),
        kind: first.license.kind.clone(),
        quota_bytes: quota_today.unwrap_or(quota_now),
        max_violations: terms.iter().map(|meter| meter.max_violations).max().unwrap_or_default(),
        window_days: terms.iter().map(|meter| meter.window_days).max().unwrap_or_default(),
        features: valid.iter().flat_map(|meter| meter.features.iter().cloned()).collect(),
        sourcetypes: (!allows_all).then(|| valid.iter().flat_map(|meter| meter.sourcetypes.iter().cloned()).collect()),
        used: before.map_or_else(|| used_before(state, id), |stack| stack.used),
        reset: before.and_then(|stack| stack.reset),
    };
    state.usage.today.stacks.remove(id);
    state.licensing.stacks.insert(id.clone(), stack);
}

/// Removes a stack that has no licenses. If it still has pools, it is kept without features. `quota_bytes` is the quota
/// that removed licenses still contribute today.
fn clear(state: &mut State, id: &Name, quota_bytes: u64) {
    let today = state.calendar.today;
    if state.pools.by_name.values().any(|pool| pool.stack == *id) {
        if let Some(stack) = state.licensing.stacks.get_mut(id) {
            stack.quota_bytes = quota_bytes;
            stack.features = Set::new();
            stack.sourcetypes = None;
        }
    } else if let Some(stack) = state.licensing.stacks.remove(id)
        && stack.used.on(today) > 0
    {
        let used = crate::domain::event::DayUse { used_bytes: stack.used.on(today), quota_bytes };
        state.usage.today.stacks.insert(id.clone(), used);
    }
}

/// Returns today's earlier usage of a stack that was removed and is being added again.
fn used_before(state: &State, id: &Name) -> DayCounter {
    let bytes = state.usage.today.stacks.get(id).map_or(0, |used| used.used_bytes);
    DayCounter { day: state.calendar.today, bytes }
}
