//! Pools, which divide a stack's volume among slaves.
//!
//! A *sized* pool has a quota in bytes, and a `MAX` pool gets the rest of its stack. A pool lists its slaves by GUID,
//! or by a *pattern* such as `web-*`, which matches all GUIDs that start that way. A *catch-all* pool (`members.all`)
//! takes the slaves that no other pool of its stack lists. A slave that is in no pool of an active stack is an
//! *orphan*.
//!
//! Patterns are stored in a different form than users write them, because under older rules `web-*` was an ordinary id,
//! and pools may still list such ids.

pub mod listing;
pub mod owner;

use std::collections::BTreeMap;
use std::ops::Bound;

use listing::Listing;
use serde::{Deserialize, Serialize};

use super::account::user::Actor;
use super::event::{DayUse, Event};
use super::gate::policy::{self, PolicyChange};
use super::license::stack::{DayCounter, POOLABLE_GROUP, group_of_stack};
use super::name::{Map, Name, Set, SlaveId, check_name, check_new_name, check_range, check_text, shortened};
use super::refusal::Refusal;
use super::slave::pattern::{self, Patterns};
use super::slave::table::SlaveKey;
use super::state::State;
use super::time::{Day, Moment};
use super::usage::placement;
use crate::domain::stored::words::Word;

/// A pool's number: never reused within a cluster, so that history survives a deleted name.
pub type PoolUid = u32;

/// A pool's daily quota.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Quota {
    /// The volume that the stack's sized pools leave over. At most one pool per stack has this quota.
    Max,
    /// This many bytes.
    Bytes(u64),
}

/// The membership of a pool.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Members {
    /// True for a catch-all pool (`*`), which contains every slave that no other pool of the stack lists.
    pub all: bool,
    /// The GUIDs of slaves, and [patterns](pattern).
    #[serde(deserialize_with = "crate::codec::collections::set")]
    pub named: Set<SlaveId>,
}

/// A pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pool {
    pub uid: PoolUid,
    /// The pool's name, which is unique in the cluster.
    pub name: Name,
    /// The stack whose volume it uses.
    pub stack: Name,
    pub quota: Quota,
    pub members: Members,
    pub description: Name,
    /// Pools of the free, forwarder and trial stacks can be neither edited nor deleted.
    pub fixed: bool,
    /// Bytes counted today.
    pub used: DayCounter,
    /// The creation time.
    pub created: Moment,
}

/// All pools, with their indexes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pools {
    /// Pools by name.
    pub by_name: Map<Name, Pool>,
    /// Names of existing pools by number.
    pub names: Map<PoolUid, Name>,
    /// The histories of all pools, including deleted ones, by number.
    pub histories: Map<PoolUid, PoolHistory>,
    /// By stack: the closed days on which it exceeded its quota, oldest first. Nothing reads them, but checkpoints and
    /// state digests contain them.
    pub stack_over_days: Map<Name, Vec<Day>>,
    /// The next pool's number.
    pub next: PoolUid,
    /// Maps each listed slave or pattern to the pools that list it.
    pub by_slave: Map<SlaveKey, Listing>,
    /// Maps each stack to its catch-all pool.
    pub catch_all: Map<Name, Name>,
    /// The days on which pools were deleted, since rules version 7. A deleted pool's history stays for as long as the
    /// stored usage of some day may refer to it.
    #[serde(skip)]
    pub deleted_on: Map<PoolUid, Day>,
    /// Existing pools with enough warnings for a violation, and their stacks. Derived from pools, stacks and days.
    #[serde(skip)]
    pub violating: Map<PoolUid, Name>,
    /// True if any pool exceeded its quota on a day that is remembered. If not, no slave has a warning. Derived from
    /// days.
    #[serde(skip)]
    pub has_warnings: bool,
    /// The patterns in `by_slave`, from which this index is derived.
    #[serde(skip)]
    pub patterns: Patterns,
    /// The user group that owns each pool, by the pool's name (since rules version 8).
    #[serde(skip)]
    pub owners: Map<Name, Name>,
}

/// The data that outlives a pool: its name, and the days on which it exceeded its quota.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolHistory {
    /// The pool's last name.
    pub name: Name,
    pub stack: Name,
    /// The closed days on which it exceeded its quota, oldest first, as far back as any window of warnings reaches.
    pub over_days: Vec<Day>,
}

/// Creates a pool.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreatePool {
    pub pool: Name,
    /// The stack's name, compared case-insensitively.
    pub stack: Name,
    pub quota: Quota,
    pub members: Members,
    pub description: Name,
    /// The user group that owns the pool.
    pub owner: Option<Name>,
    /// The settings of the pool's gate that differ from the default.
    pub policy: Option<PolicyChange>,
}

/// Edits a pool. Absent fields are left unchanged.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EditPool {
    pub pool: Name,
    pub quota: Option<Quota>,
    pub members: Option<Members>,
    /// True if `members` is added to the current members, or false if it replaces them.
    pub append: bool,
    pub description: Option<Name>,
    /// The user group that owns the pool; `Some(None)` removes the owner.
    pub owner: Option<Option<Name>>,
    /// Changes to the settings of the pool's gate.
    pub policy: Option<PolicyChange>,
}

/// Moves slaves into a pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MoveSlaves {
    pub pool: Name,
    pub slaves: Vec<SlaveId>,
}

/// Maximum number of pools in the cluster, because closing a day visits all of them.
pub const MAX_POOLS: usize = 10_000;
/// Maximum number of slaves listed in one pool. The limit exists because each edit contains the whole list.
pub const MAX_NAMED_SLAVES: usize = 10_000;
/// Maximum number of distinct patterns in the cluster, because a request for headroom may list all of them.
pub const MAX_PATTERNS: usize = 10 * MAX_POOLS;
/// Maximum total number of members in the pools that one move takes slaves from. The move's record lists them all.
const MAX_NAMES_PER_MOVE: usize = 10 * MAX_NAMED_SLAVES;
/// Maximum length of a description, in characters.
pub const MAX_DESCRIPTION_CHARS: usize = 1_000;

impl Pools {
    /// Changes the set of pools that list a slave or pattern.
    fn relist(&mut self, member: &SlaveId, change: impl FnOnce(Set<Name>) -> Set<Name>) {
        let before = self.by_slave.remove(member.as_str());
        let names = change(before.map_or_default(|listing| listing.names().clone()));
        self.patterns.set(member, Some(&names).filter(|names| !names.is_empty()));
        if !names.is_empty() {
            self.by_slave.insert(member.clone().into(), Listing::new(names, &self.by_name));
        }
    }

    /// Rebuilds the parts of the indexes from slaves to pools that are not stored.
    pub(super) fn finish_loading(&mut self) {
        let complete = |(member, listing): (&SlaveKey, &Listing)| {
            (member.clone(), Listing::new(listing.names().clone(), &self.by_name))
        };
        self.by_slave = self.by_slave.iter().map(complete).collect();
        self.patterns = Patterns::of(&self.by_slave);
    }
}

impl Members {
    /// Returns the members as users write them, in order. `*` comes first.
    #[must_use]
    pub fn written(&self) -> Vec<String> {
        let mut named: Vec<String> = self.named.iter().map(|member| pattern::written(member)).collect();
        named.sort_unstable();
        self.all.then(|| "*".to_owned()).into_iter().chain(named).collect()
    }

    /// Adds a GUID or a pattern. A pattern replaces the GUID that is written the same way.
    fn add(&mut self, state: &State, member: SlaveId) {
        if state.rules.has_slave_patterns()
            && let Some(literal) = pattern::literal_of(&member)
        {
            self.named.remove(&literal);
        }
        self.named.insert(member);
    }
}

impl Pool {
    pub(super) fn new(
        uid: PoolUid,
        name: &Name,
        stack: &Name,
        quota: Quota,
        members: &Members,
        description: &Name,
        created: Moment,
    ) -> Pool {
        let [name, stack, description] = [name, stack, description].map(Name::clone);
        let used = DayCounter::default();
        Pool { uid, name, stack, quota, members: members.clone(), description, fixed: false, used, created }
    }

    /// Returns the pool's share of a stack with this quota. A `MAX` pool gets what the [sized pools](sized_sums) leave
    /// over, and no pool gets more than its stack has.
    #[must_use]
    pub fn share_of(&self, stack_bytes: u64, sized: &Map<Name, u64>) -> u64 {
        match self.quota {
            Quota::Max => stack_bytes.saturating_sub(sized.get(&self.stack).copied().unwrap_or_default()),
            Quota::Bytes(bytes) => bytes.min(stack_bytes),
        }
    }

    /// Returns true if the pool cannot be edited, or still has the name and settings of an automatic pool: no listed
    /// slaves, and a `MAX` quota.
    pub(super) fn is_untouched(&self, rules: super::rules::Rules) -> bool {
        let automatic = *self.name == *format!("{AUTOMATIC_PREFIX}{}", self.stack);
        let has_first_members = self.members.named.is_empty() && (self.members.all || rules.spares_licensed_slaves());
        self.fixed || (automatic && self.quota == Quota::Max && has_first_members)
    }
}

/// Name prefix of the pools that are created with a stack's first license.
pub const AUTOMATIC_PREFIX: &str = "auto_generated_pool_";

/// Returns true if the stack's pools can be neither edited nor deleted.
pub(super) fn is_fixed_stack(stack: &str) -> bool {
    group_of_stack(stack).is_some_and(|group| group != POOLABLE_GROUP)
}

/// Returns an unused name for a stack's automatic pool, adding a number if the plain name is taken. Returns `None` if
/// all candidates are taken.
pub(super) fn automatic_name(state: &State, stack: &str) -> Option<Name> {
    let plain = format!("{AUTOMATIC_PREFIX}{stack}");
    let others = (2..10).map(|number| format!("{plain}_{number}"));
    std::iter::once(plain.clone())
        .chain(others)
        .find(|name| !state.pools.by_name.contains_key(name.as_str()))
        .map(Name::from)
}

/// Creates the pool that comes with a stack's first license.
pub(super) fn automatic(uid: PoolUid, name: Name, stack: &Name, members: Members) -> Event {
    let fixed = is_fixed_stack(stack);
    let description = name.clone();
    Event::PoolCreated { uid, name, stack: stack.clone(), quota: Quota::Max, members, description, fixed }
}

/// Creates a pool in a stack that allows custom pools.
pub(super) fn create(state: &State, actor: &Actor, create: &CreatePool) -> Result<Vec<Event>, Refusal> {
    check_new_name(state.rules, Word::POOL, &create.pool)?;
    check_text(Word::DESCRIPTION, &create.description, MAX_DESCRIPTION_CHARS)?;

    let stack: Name = create.stack.to_ascii_lowercase().into();
    let Some(definition) = state.licensing.stacks.get(&stack) else {
        return Err(Refusal::NoSuchStack { stack: create.stack.clone() });
    };
    if *definition.group != *POOLABLE_GROUP {
        return Err(Refusal::StackNotPoolable { stack });
    }

    if state.pools.by_name.contains_key(&create.pool) {
        return Err(Refusal::PoolExists { pool: create.pool.clone() });
    }
    if state.pools.by_name.len() >= MAX_POOLS {
        return Err(Refusal::TooMany { what: Word::POOLS, limit: MAX_POOLS as u64 });
    }
    check_quota(state, &stack, &create.pool, create.quota, None)?;
    let members = entered(state, &create.members)?;
    check_members(state, &stack, &create.pool, &members, &Members::default())?;

    let mut events = vec![Event::PoolCreated {
        uid: state.pools.next,
        name: create.pool.clone(),
        stack,
        quota: create.quota,
        members,
        description: create.description.clone(),
        fixed: false,
    }];

    if let Some(group) = &create.owner {
        events.extend(owner::assign(state, actor, &create.pool, Some(group))?);
    }
    if let Some(change) = create.policy {
        events.extend(policy::configure(state, &create.pool, change)?);
    }
    Ok(events)
}

/// Edits a pool: applies all changes of the edit, or none.
pub(super) fn edit(state: &State, actor: &Actor, edit: &EditPool) -> Result<Vec<Event>, Refusal> {
    let pool = editable(state, &edit.pool)?;
    let quota = edit.quota.unwrap_or(pool.quota);
    let description = edit.description.clone().unwrap_or_else(|| pool.description.clone());
    check_text(Word::DESCRIPTION, &description, MAX_DESCRIPTION_CHARS)?;
    if quota != pool.quota {
        check_quota(state, &pool.stack, &pool.name, quota, Some(pool.quota))?;
    }

    let wanted = edit.members.as_ref().map(|wanted| entered(state, wanted)).transpose()?;
    let members = match wanted {
        None => pool.members.clone(),
        Some(wanted) if edit.append => {
            let mut members = Members { all: pool.members.all || wanted.all, ..pool.members.clone() };
            wanted.named.into_iter().for_each(|member| members.add(state, member));
            members
        }
        Some(wanted) => wanted,
    };
    check_members(state, &pool.stack, &pool.name, &members, &pool.members)?;

    let mut events = Vec::new();
    if quota != pool.quota || description != pool.description || members != pool.members {
        events.push(Event::PoolEdited { name: pool.name.clone(), quota, members, description });
    }

    if let Some(group) = &edit.owner {
        events.extend(owner::assign(state, actor, &edit.pool, group.as_ref())?);
    }
    if let Some(change) = edit.policy {
        events.extend(policy::configure(state, &edit.pool, change)?);
    }
    Ok(events)
}

/// Returns the stored form of the members in a command.
fn entered(state: &State, members: &Members) -> Result<Members, Refusal> {
    let mut stored = Members { all: members.all, named: Set::new() };
    for name in &members.named {
        let member = pattern::entered(state, name)?;
        if state.rules.has_slave_patterns() && pattern::prefix(&member) == Some("") {
            stored.all = true;
        } else {
            stored.named.insert(member);
        }
    }
    Ok(stored)
}

/// Removes slaves or patterns from all pools that list them, and adds them to the target pool. The catch-all pool lists
/// a slave only if the slave would otherwise end up elsewhere.
pub(super) fn move_slaves(state: &State, request: &MoveSlaves) -> Result<Vec<Event>, Refusal> {
    let target = editable(state, &request.pool)?;
    check_range(Word::SLAVES, request.slaves.len() as u64, 1, MAX_NAMED_SLAVES as u64)?;

    let is_default_pool = placement::pool_for_all(state).is_some_and(|pool| pool.uid == target.uid);
    let mut old_pools = BTreeMap::<&Name, Members>::new();
    let mut members = target.members.clone();
    for requested in &request.slaves {
        let id = pattern::entered(state, requested).ok().filter(|id| is_movable(state, id));
        let id = id.ok_or_else(|| Refusal::NoSuchSlave { slave: shortened(requested) })?;
        for (listed, name) in listings(state, &id).filter(|(_, name)| **name != target.name) {
            old_pools.entry(name).or_insert_with(|| state.pools.by_name[name].members.clone()).named.remove(listed);
        }

        let needs_listing = !is_default_pool
            || pattern::prefix(&id).is_some()
            || state.pools.patterns.matching(&id).next().is_some()
            || state.slaves.get(&id).is_some_and(|slave| !slave.requested_pool.is_empty());
        if needs_listing {
            members.add(state, id);
        }
    }

    check_size(state, &members)?;
    let remaining: usize = old_pools.values().map(|members| members.named.len()).sum();
    check_range(Word::REMAINING_SLAVES, remaining as u64, 0, MAX_NAMES_PER_MOVE as u64)?;

    let joined = (members != target.members).then_some((&target.name, members));
    let edits = old_pools.into_iter().chain(joined).map(|(name, members)| {
        let Pool { quota, description, .. } = &state.pools.by_name[name];
        Event::PoolEdited { name: name.clone(), quota: *quota, members, description: description.clone() }
    });
    Ok(edits.collect())
}

/// Returns each pool that lists a stored name, along with the name that it lists. For a pattern, this includes the pools
/// that list a GUID that is written the same way.
fn listings<'a>(state: &'a State, member: &SlaveId) -> impl Iterator<Item = (&'a SlaveId, &'a Name)> + use<'a> {
    let names = std::iter::once(member.clone()).chain(pattern::literal_of(member));
    let found = names.filter_map(|name| state.pools.by_slave.get_key_value(name.as_str()));
    found.flat_map(|(listed, pools)| pools.names().iter().map(move |pool| (listed.id(), pool)))
}

/// Returns true if a pool lists a stored name, or if it matches a slave that has reported. `*` cannot be moved.
fn is_movable(state: &State, member: &SlaveId) -> bool {
    if state.rules.has_slave_patterns()
        && let Some(prefix) = pattern::prefix(member)
    {
        let first = state.slaves.range(Bound::Included(prefix), Bound::Unbounded).next();
        let has_reported = first.is_some_and(|slave| slave.id.starts_with(prefix));
        return !prefix.is_empty() && (has_reported || listings(state, member).next().is_some());
    }

    state.slaves.contains_key(member) || state.pools.by_slave.contains_key(member.as_str())
}

/// Deletes a pool; its usage stays in the totals of the days.
pub(super) fn delete(state: &State, name: &Name) -> Result<Vec<Event>, Refusal> {
    let pool = editable(state, name)?;
    Ok(vec![Event::PoolDeleted { name: pool.name.clone() }])
}

fn editable<'a>(state: &'a State, name: &Name) -> Result<&'a Pool, Refusal> {
    let pool = state.pools.by_name.get(name).ok_or_else(|| Refusal::NoSuchPool { pool: name.clone() })?;
    if pool.fixed {
        return Err(Refusal::PoolIsFixed { pool: name.clone(), stack: pool.stack.clone() });
    }
    Ok(pool)
}

/// Allows at most one `MAX` pool per stack, and sized pools only within the stack's volume. A sized pool may always
/// shrink.
fn check_quota(state: &State, stack: &Name, pool: &Name, quota: Quota, before: Option<Quota>) -> Result<(), Refusal> {
    let others = || state.pools.by_name.values().filter(|other| other.stack == *stack && other.name != *pool);
    let taken = others().map(|other| other.quota.bytes()).fold(0, u64::saturating_add);
    let free_bytes = state.licensing.stacks.get(stack).map_or(0, |stack| stack.quota_bytes).saturating_sub(taken);

    match quota {
        Quota::Max => {
            if let Some(other) = others().find(|other| other.quota == Quota::Max) {
                return Err(Refusal::MaxPoolExists { pool: other.name.clone() });
            }
            if free_bytes == 0 {
                // A `MAX` pool asks for no particular size, but needs at least one byte.
                return Err(Refusal::QuotaBeyondStack { asked_bytes: 1, free_bytes });
            }
        }
        Quota::Bytes(asked_bytes) => {
            let shrinks = matches!(before, Some(Quota::Bytes(before)) if asked_bytes <= before);
            if asked_bytes > free_bytes && !shrinks {
                return Err(Refusal::QuotaBeyondStack { asked_bytes, free_bytes });
            }
        }
    }
    Ok(())
}

/// Checks that a stack has at most one catch-all pool, and that no slave is listed in two of its pools.
fn check_members(state: &State, stack: &Name, pool: &Name, after: &Members, before: &Members) -> Result<(), Refusal> {
    check_size(state, after)?;
    if let Some(other) = state.pools.catch_all.get(stack).filter(|other| after.all && *other != pool) {
        return Err(Refusal::CatchAllExists { pool: other.clone() });
    }

    for slave in after.named.iter().filter(|slave| !before.named.contains(*slave)) {
        let written = pattern::written(slave);
        // Under older rules, a name may have been entered in the stored form of a pattern, which is not valid.
        check_name(Word::SLAVE, if state.rules.has_slave_patterns() { &written } else { slave })?;

        let is_in_stack = |other: &Name| state.pools.by_name.get(other).is_some_and(|other| other.stack == *stack);
        let mut listing_pools = listings(state, slave).map(|(_, other)| other);
        if let Some(other) = listing_pools.find(|other| *other != pool && is_in_stack(other)) {
            return Err(Refusal::SlaveInOtherPool { slave: written.into(), pool: other.clone() });
        }
    }
    Ok(())
}

fn check_size(state: &State, members: &Members) -> Result<(), Refusal> {
    if members.named.len() > MAX_NAMED_SLAVES {
        return Err(Refusal::TooMany { what: Word::SLAVES_NAMED_BY_POOL, limit: MAX_NAMED_SLAVES as u64 });
    }
    let is_new =
        |member: &&SlaveId| pattern::prefix(member).is_some() && !state.pools.by_slave.contains_key(member.as_str());
    if state.pools.patterns.len() + members.named.iter().filter(is_new).count() > MAX_PATTERNS {
        return Err(Refusal::TooMany { what: Word::SLAVE_PATTERNS, limit: MAX_PATTERNS as u64 });
    }
    Ok(())
}

impl Quota {
    /// Returns the bytes allocated from the stack's volume. This is 0 for `MAX`, which gets the remainder.
    const fn bytes(self) -> u64 {
        match self {
            Quota::Max => 0,
            Quota::Bytes(bytes) => bytes,
        }
    }
}

/// Returns the sum of the sized pools' quotas, by stack.
#[must_use]
pub fn sized_sums(state: &State) -> Map<Name, u64> {
    let mut sums: Map<Name, u64> = Map::new();
    for pool in state.pools.by_name.values() {
        let sum = sums.entry(pool.stack.clone()).or_default();
        *sum = sum.saturating_add(pool.quota.bytes());
    }
    sums
}

/// Returns the part of a stack's quota that its sized pools leave over.
#[must_use]
pub fn unallocated_bytes(state: &State, stack: &Name) -> u64 {
    let pools = state.pools.by_name.values().filter(|pool| pool.stack == *stack);
    let taken = pools.map(|pool| pool.quota.bytes()).fold(0, u64::saturating_add);
    state.licensing.stacks.get(stack).map_or(0, |stack| stack.quota_bytes).saturating_sub(taken)
}

/// Returns a pool's quota for today, in bytes.
#[must_use]
pub fn effective_quota(state: &State, pool: &Pool, sized: &Map<Name, u64>) -> u64 {
    pool.share_of(state.licensing.stacks.get(&pool.stack).map_or(0, |stack| stack.quota_bytes), sized)
}

pub(super) fn created(state: &mut State, pool: Pool) {
    let history = PoolHistory { name: pool.name.clone(), stack: pool.stack.clone(), over_days: Vec::new() };
    state.pools.next = pool.uid + 1;
    state.pools.names.insert(pool.uid, pool.name.clone());
    state.pools.histories.insert(pool.uid, history);
    state.pools.by_name.insert(pool.name.clone(), pool.clone());
    update_indexes(state, &pool.name, &pool.stack, &Members::default(), &pool.members);
    placement::members_changed(state, &Members::default(), &pool.members);
}

pub(super) fn edited(state: &mut State, name: &Name, quota: Quota, members: &Members, description: &Name) {
    let pool = state.pools.by_name.get_mut(name).expect("an edited pool was created before");
    pool.quota = quota;
    pool.description = description.clone();
    let before = std::mem::replace(&mut pool.members, members.clone());
    let stack = pool.stack.clone();
    update_indexes(state, name, &stack, &before, members);
    placement::members_changed(state, &before, members);
}

pub(super) fn deleted(state: &mut State, name: &Name) {
    super::accounting::demand::pool_ending(state, name);

    // The pool's usage still counts for today, so it moves into the day's totals.
    let sized = sized_sums(state);
    let quota_bytes = state.pools.by_name.get(name).map_or(0, |pool| effective_quota(state, pool, &sized));
    let pool = state.pools.by_name.remove(name).expect("a deleted pool was created before");
    let used_bytes = pool.used.on(state.calendar.today);
    if used_bytes > 0 {
        state.usage.today.pools.insert(pool.uid, DayUse { used_bytes, quota_bytes });
    }

    if state.rules.keeps_deleted_pools() {
        state.pools.deleted_on.insert(pool.uid, state.calendar.today);
    }
    state.pools.names.remove(&pool.uid);
    state.pools.violating.remove(&pool.uid);
    state.pools.owners.remove(name);
    super::gate::pool_deleted(state, name, pool.uid);
    update_indexes(state, name, &pool.stack, &pool.members, &Members::default());

    if !state.licensing.licenses.values().any(|license| license.meters().any(|meter| meter.stack == pool.stack)) {
        super::license::stack::refresh(state, &pool.stack);
    }
}

/// Updates the indexes from slaves to pools after a pool's members changed.
fn update_indexes(state: &mut State, name: &Name, stack: &Name, before: &Members, after: &Members) {
    for slave in before.named.iter().filter(|slave| !after.named.contains(*slave)) {
        state.pools.relist(slave, |names| names.without(name));
    }
    for slave in after.named.iter().filter(|slave| !before.named.contains(*slave)) {
        state.pools.relist(slave, |names| names.update(name.clone()));
    }

    if before.all && !after.all {
        state.pools.catch_all.remove(stack);
    }
    if after.all && !before.all {
        state.pools.catch_all.insert(stack.clone(), name.clone());
    }
}
