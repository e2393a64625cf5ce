//! Plans the changes to pools. All pools shrink before any pool grows, so that no step exceeds the stack's quota.

use std::collections::BTreeMap;

use quartermaster_client::Request;
use quartermaster_client::types::{NewPool, Percent, PoolChanges, QuotaWord};
use quartermaster_core::domain::gate::policy::{GatePolicy, PolicyChange};
use quartermaster_core::domain::name::{self, check_text};
use quartermaster_core::domain::pool::{AUTOMATIC_PREFIX, MAX_DESCRIPTION_CHARS, MAX_NAMED_SLAVES, MAX_POOLS};
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::slave::spelling::canonical;
use quartermaster_types::quantity::volume;

use super::accounts::check_name;
use super::file::{Fault, Pool, all, fault, get};
use super::plan::{Goal, refused};
use super::step::{Action, Kind, Step};
use super::values::{Names, Quota};

/// The default stack of a new pool, as in `pool create`.
const DEFAULT_STACK: &str = "enterprise";

/// Pools with all their fields, by name.
type Pools<'a> = BTreeMap<&'a str, Pool>;

impl Pool {
    fn stack(&self) -> &str {
        self.stack.as_deref().unwrap_or(DEFAULT_STACK)
    }

    fn sized(&self) -> u64 {
        self.quota.map_or(0, Quota::sized)
    }

    fn is_max(&self) -> bool {
        self.quota == Some(Quota::Max)
    }

    fn policy(&self) -> PolicyChange {
        let [near_at, close_at] = [self.near_at, self.close_at].map(|percent| percent.map(|percent| percent.0));
        PolicyChange { near_at, close_at, warn_only: self.warn_only }
    }

    fn slaves(&self) -> impl Iterator<Item = &String> {
        self.slaves.iter().flatten()
    }
}

pub(super) fn steps(goal: Goal<'_>) -> Result<Vec<Step>, Fault> {
    let found = &goal.found.config.pools;
    let end = at_the_end(goal)?;
    check_stacks(goal, &end)?;
    check_slaves(goal, &end)?;
    let stays = |name: &str, pool: &Pool| end.get(name).is_some_and(|later| later.stack == pool.stack);
    let deleted = all(found).filter(|(name, pool)| !stays(name, pool));
    let mut steps: Vec<Step> =
        deleted.map(|(name, _)| Step::new(Action::Delete, Kind::Pools, name, Request::delete_pool(name))).collect();
    let max_stacks: Names = end.values().filter(|pool| pool.is_max()).map(|pool| pool.stack().to_owned()).collect();
    let mut leaving_max = Vec::new();
    let mut taking = Vec::new();
    for (name, later) in &end {
        let before = get(found, name).filter(|pool| stays(name, pool));
        let before = before.map(|before| with_marked_literals(goal, name, before));
        let before = before.as_ref();
        // If the file does not list the pool's slaves, their names are not entered again.
        let lists_slaves = get(&goal.wanted.pools, name).is_some_and(|pool| pool.slaves.is_some());
        let slaves = before.filter(|_| !lists_slaves).map_or(&later.slaves, |before| &before.slaves).clone();
        let later = &Pool { slaves, ..later.clone() };
        let passes_max = before.is_some_and(Pool::is_max) && !later.is_max() && max_stacks.contains(later.stack());
        let room = passes_max.then(|| room_after_shrinking(goal, &end, later.stack()));
        let between = before.map(|before| least(before, later, room));
        let phase = if passes_max { &mut leaving_max } else { &mut steps };
        phase.extend(between.as_ref().and_then(|between| step(name, before, between)));
        taking.extend(step(name, between.as_ref(), later).map(|step| (!later.is_max(), step)));
    }
    steps.extend(leaving_max);

    // The cluster refuses MAX once no quota is left, so that pool goes first.
    taking.sort_by_key(|(is_sized, _)| *is_sized);
    steps.extend(taking.into_iter().map(|(_, step)| step));
    Ok(steps)
}

/// Returns the unallocated quota of a stack once its pools have shrunk. A pool that is to get `MAX` still has its size.
fn room_after_shrinking(goal: Goal<'_>, end: &Pools<'_>, stack: &str) -> u64 {
    let mut room = goal.found.stacks.get(stack).copied().unwrap_or_default();
    for (name, later) in end.iter().filter(|(_, later)| later.stack() == stack) {
        let before = get(&goal.found.config.pools, name).filter(|before| before.stack == later.stack);
        let size = before.map_or(0, Pool::sized);
        room = room.saturating_sub(if later.is_max() { size } else { size.min(later.sized()) });
    }
    room
}

fn with_marked_literals(goal: Goal<'_>, name: &str, pool: &Pool) -> Pool {
    let slaves = pool.slaves().map(|slave| goal.found.shown(Kind::Pools, name, slave)).collect();
    Pool { slaves: Some(slaves), ..pool.clone() }
}

/// Returns a pool after it has released the quota and slaves that it loses. If it gains nothing, that is its final state.
/// `room` is the quota that is available to it, if it passes `MAX` on to another pool.
fn least(before: &Pool, later: &Pool, room: Option<u64>) -> Pool {
    let quota = match (before.is_max(), later.is_max()) {
        (true, false) if room.is_some_and(|room| later.sized() <= room) => later.quota,
        (true, false) if room.is_some() => Some(Quota::Bytes(0)),
        (false, false) if later.sized() < before.sized() => later.quota,
        // The pools that grow need what it releases, and their steps come later.
        _ => before.quota,
    };
    let slaves = before.slaves.as_ref().zip(later.slaves.as_ref()).map(|(before, later)| before & later);
    let mut least = Pool { quota, slaves, ..before.clone() };

    // The temporary quota of zero is not a budget, so it must not close the pool's gate.
    if before.is_max() && !least.is_max() && before.warn_only.is_some() {
        least.warn_only = if least.quota == later.quota { later.warn_only } else { Some(true) };
    }
    if (&least.quota, &least.slaves) == (&later.quota, &later.slaves) { later.clone() } else { least }
}

fn step(name: &str, before: Option<&Pool>, later: &Pool) -> Option<Step> {
    // The plan does not mention the empty fields of a new pool.
    let [description, owner] =
        [&later.description, &later.owner].map(|text| text.clone().filter(|text| before.is_some() || !text.is_empty()));
    Step::towards((Kind::Pools, name), (before, &Pool { description, owner, ..later.clone() }), || {
        let quota = if later.is_max() { QuotaWord::max() } else { QuotaWord::Bytes(later.sized()) };
        let slaves = later.slaves().cloned().collect();
        let description = later.description.clone();
        let owner = later.owner.clone().filter(|owner| !owner.is_empty());
        let Pool { near_at, close_at, warn_only, .. } = *later;
        if let Some(before) = before {
            let slaves = (before.slaves != later.slaves).then_some(slaves);
            // Older nodes reject `owner`, so it is only sent when it changes.
            let owner = (before.owner != later.owner).then_some(owner);
            let changes = PoolChanges {
                quota: Some(quota),
                slaves,
                append_slaves: false,
                description,
                owner,
                near_at,
                close_at,
                warn_only,
            };
            return Request::edit_pool(name, &changes);
        }
        let description = description.unwrap_or_default();
        Request::create_pool(&NewPool {
            slaves,
            description,
            owner,
            near_at,
            close_at,
            warn_only,
            ..NewPool::new(name, later.stack(), quota)
        })
    })
}

/// Returns all pools that exist after the plan has run.
fn at_the_end(goal: Goal<'_>) -> Result<Pools<'_>, Fault> {
    let (found, prunes, mut end) = (&goal.found.config.pools, goal.prune.contains(&Kind::Pools), Pools::new());
    for (name, wanted) in all(&goal.wanted.pools) {
        let before = get(found, name);
        if goal.found.fixed_pools.contains(name) {
            return Err(fault(
                &["pools", name],
                format!("pool {name} is defined by its license and cannot be changed"),
            ));
        }
        check_name("pools", "pool", name, before)?;
        let (wanted, old) = (wanted.clone(), before.cloned().unwrap_or_default());
        let gate = gate(goal, name, &wanted, &old)?;
        let stack = wanted.stack.map_or_else(|| old.stack().to_owned(), |stack| stack.to_ascii_lowercase());
        if !goal.found.stacks.contains_key(&stack) && before.is_none_or(|before| before.stack() != stack) {
            return Err(fault(
                &["pools", name, "stack"],
                format!("no license provides a stack {stack} in which pools can be created"),
            ));
        }
        if before.is_some_and(|before| before.stack() != stack) && !prunes {
            let what = format!("pool {name} is in stack {}; use --prune pools to delete and recreate it", old.stack());
            return Err(fault(&["pools", name, "stack"], what));
        }
        let quota = wanted.quota.or(old.quota).ok_or_else(|| fault(&["pools", name], "a new pool needs a quota"))?;
        let description = wanted.description.or(old.description).unwrap_or_default();
        check_text("description", &description, MAX_DESCRIPTION_CHARS).map_err(refused(&[
            "pools",
            name,
            "description",
        ]))?;
        let slaves = Some(wanted.slaves.or(old.slaves).unwrap_or_default());
        let owner = owner(goal, name, wanted.owner, old.owner)?;
        let description = Some(description);
        end.insert(name, Pool { stack: Some(stack), quota: Some(quota), slaves, description, owner, ..gate });
    }
    // An automatic pool is only pruned if the file gives its MAX or its `*` to another pool.
    let takes_rest = |pool: &&Pool| pool.is_max() || pool.slaves().any(|slave| slave == "*");
    let replaced: Names = end.values().filter(takes_rest).map(|pool| pool.stack().to_owned()).collect();
    for (name, pool) in all(found) {
        if !prunes || (name.starts_with(AUTOMATIC_PREFIX) && !(takes_rest(&pool) && replaced.contains(pool.stack()))) {
            end.entry(name).or_insert_with(|| pool.clone());
        }
    }
    if end.len() + goal.found.fixed_pools.len() > MAX_POOLS {
        return Err(fault(
            &["pools"],
            format!("there would be more than {MAX_POOLS} pools, including those that licenses create"),
        ));
    }
    Ok(end)
}

/// Returns the settings of a pool's gate after the plan has run. They also apply if the pool is recreated.
fn gate(goal: Goal<'_>, name: &str, wanted: &Pool, old: &Pool) -> Result<Pool, Fault> {
    let at = ["pools", name];
    if wanted.policy() != PolicyChange::default() && !goal.found.rules.has_gates() {
        return Err(fault(&at, "a gate's settings require a cluster upgrade: run quartermaster cluster upgrade"));
    }

    let policy = GatePolicy::default().with(old.policy()).with(wanted.policy());
    policy.check().map_err(refused(&at))?;
    Ok(Pool {
        near_at: wanted.near_at.or(old.near_at).map(|_| Percent(policy.near_at)),
        close_at: wanted.close_at.or(old.close_at),
        warn_only: wanted.warn_only.or(old.warn_only),
        ..Pool::default()
    })
}

/// Returns a pool's owner after the plan has run, or `None` if the cluster does not support owners.
fn owner(goal: Goal<'_>, pool: &str, wanted: Option<String>, old: Option<String>) -> Result<Option<String>, Fault> {
    let has_owners = goal.found.rules.has_pool_owners();
    if let Some(group) = wanted.as_ref().filter(|group| !group.is_empty()) {
        let at = ["pools", pool, "owner"];
        if !has_owners {
            return Err(fault(&at, "a pool's owner requires a cluster upgrade: run quartermaster cluster upgrade"));
        }
        // A caller who cannot read the user groups leaves this check to the cluster.
        if goal.found.config.user_groups.is_some() && !goal.keeps_group(group) {
            return Err(fault(&at, format!("user group {group} would not exist after applying the file")));
        }
    }
    // A group that is pruned loses its pools.
    let old = old.filter(|group| goal.found.config.user_groups.is_none() || goal.keeps_group(group));
    Ok(has_owners.then(|| wanted.or(old).unwrap_or_default()))
}

/// Sorts the pools in the file last, so that a conflict is reported at a line of the file.
fn in_order<'a>(goal: Goal<'_>, end: &'a Pools<'a>) -> Vec<(&'a str, &'a Pool)> {
    let mut pools: Vec<_> = end.iter().map(|(name, pool)| (*name, pool)).collect();
    pools.sort_by_key(|(name, _)| get(&goal.wanted.pools, name).is_some());
    pools
}

fn check_stacks(goal: Goal<'_>, end: &Pools<'_>) -> Result<(), Fault> {
    let (mut sums, mut max) = (BTreeMap::<&str, u64>::new(), BTreeMap::new());
    for (name, pool) in in_order(goal, end) {
        let sum = sums.entry(pool.stack()).or_default();
        *sum = sum.saturating_add(pool.sized());
        if let Some(other) = pool.is_max().then(|| max.insert(pool.stack(), name)).flatten() {
            return Err(fault(
                &["pools", name, "quota"],
                format!("pool {other} also has a quota of MAX: edit or prune that pool"),
            ));
        }
    }
    // After a license has expired, the pools may exceed their stack's quota. They may stay that way, but not grow.
    for (name, pool) in end {
        let before = get(&goal.found.config.pools, name).filter(|before| before.stack == pool.stack);
        let grows =
            before.is_none_or(|before| before.quota != pool.quota && (pool.is_max() || before.sized() < pool.sized()));
        let (sum, stack) = (sums[pool.stack()], goal.found.stacks.get(pool.stack()).copied().unwrap_or_default());
        if grows && ((sum > stack && pool.sized() > 0) || (sum >= stack && pool.is_max())) {
            let what = format!(
                "the pool quotas in stack {} would total {}, but the stack's quota is {}",
                pool.stack(),
                volume(sum),
                volume(stack)
            );
            return Err(fault(&["pools", name, "quota"], what));
        }
    }
    Ok(())
}

fn check_slaves(goal: Goal<'_>, end: &Pools<'_>) -> Result<(), Fault> {
    let mut named = BTreeMap::new();
    for (name, pool) in in_order(goal, end) {
        let before = get(&goal.found.config.pools, name).and_then(|before| before.slaves.as_ref());
        if pool.slaves().filter(|slave| *slave != "*").count() > MAX_NAMED_SLAVES {
            return Err(fault(
                &["pools", name, "slaves"],
                format!("a pool can list at most {MAX_NAMED_SLAVES} slaves"),
            ));
        }
        for slave in pool.slaves() {
            let at = ["pools", name, "slaves", slave];
            if before.is_none_or(|before| !before.contains(slave)) {
                name::check_name("slave", slave).map_err(refused(&at))?;
            }
            if let Some(other) = named.insert((pool.stack(), canonical(slave)), name).filter(|other| *other != name) {
                return Err(fault(&at, format!("pool {other} also lists {slave}: edit or prune that pool")));
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use quartermaster_core::domain::state::NEWEST_RULES;

    use super::*;
    use crate::config::current::Current;
    use crate::config::file::parse;

    #[test]
    fn a_literal_name_changes_only_if_the_file_lists_it() {
        let pool = "[pools.web]\nstack = 'enterprise'\nquota = 2\ndescription = ''\nowner = ''\nslaves = ['web-*']";
        let literals = [((Kind::Pools, "web".to_owned()), Names::from(["web-*".to_owned()]))].into();
        let found = Current { config: parse(pool).unwrap(), rules: NEWEST_RULES, literals, ..Current::default() };
        let changes = |text| -> Vec<String> {
            let steps = steps(Goal { wanted: &parse(text).unwrap(), found: &found, prune: &[] }).unwrap();
            steps.iter().map(|step| step.words()[3].clone()).collect()
        };
        assert_eq!(changes(pool), ["slaves -web-* (literal)", "slaves +web-*"]);
        assert!(changes("pools.web.quota = 2").is_empty());
    }
}
