//! Plans the steps by which `config apply` turns the cluster's pools into those of a file.
//!
//! The cluster checks every step on its own. Within a stack, the quotas must fit into the stack's quota, a slave can be
//! listed by only one pool, and only one pool can have the quota `MAX`. So everything is released before anything is
//! taken:
//!
//! 1. Pools are deleted.
//! 2. Each remaining pool releases the quota and the slaves that it loses.
//! 3. A pool that passes `MAX` on to another one gets a fixed size.
//! 4. Pools are created, or take what they gain.
//!
//! For example, in a stack of 100GB, pool `a` has 60GB, and pool `b` has 40GB and the slave `x`. The file gives 30GB
//! and `x` to `a`, and 70GB to `b`. The steps are: `a` shrinks to 30GB, `b` drops `x`, `a` takes `x`, and `b` grows to
//! 70GB.

use std::collections::BTreeMap;

use quartermaster_client::Request;
use quartermaster_client::types::{NewPool, Percent, PoolChanges, QuotaWord};
use quartermaster_core::domain::gate::policy::{GatePolicy, PolicyChange};
use quartermaster_core::domain::name::{self, check_text};
use quartermaster_core::domain::pool::{AUTOMATIC_PREFIX, MAX_DESCRIPTION_CHARS, MAX_NAMED_SLAVES, MAX_POOLS};
use quartermaster_core::domain::slave::spelling::canonical;
use quartermaster_core::domain::stored::words::Word;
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

    fn reserved_bytes(&self) -> u64 {
        self.quota.map_or(0, Quota::reserved_bytes)
    }

    fn is_max(&self) -> bool {
        self.quota == Some(Quota::Max)
    }

    /// Returns the settings of the pool's gate.
    fn policy(&self) -> PolicyChange {
        let [near_at, close_at] = [self.near_at, self.close_at].map(|percent| percent.map(|percent| percent.0));
        PolicyChange { near_at, close_at, warn_only: self.warn_only }
    }

    fn slaves(&self) -> impl Iterator<Item = &String> {
        self.slaves.iter().flatten()
    }
}

pub(super) fn steps(goal: Goal<'_>) -> Result<Vec<Step>, Fault> {
    let current = &goal.current.config.pools;
    let final_pools = pools_after_plan(goal)?;
    check_stacks(goal, &final_pools)?;
    check_slaves(goal, &final_pools)?;

    let stays = |name: &str, pool: &Pool| final_pools.get(name).is_some_and(|target| target.stack == pool.stack);
    let deleted = all(current).filter(|(name, pool)| !stays(name, pool));
    let mut steps: Vec<Step> =
        deleted.map(|(name, _)| Step::new(Action::Delete, Kind::Pools, name, Request::delete_pool(name))).collect();

    let max_stacks: Names =
        final_pools.values().filter(|pool| pool.is_max()).map(|pool| pool.stack().to_owned()).collect();
    let mut leaving_max = Vec::new();
    let mut taking_max = Vec::new();
    let mut taking = Vec::new();
    for (name, target) in &final_pools {
        let before = get(current, name).filter(|pool| stays(name, pool));
        let Some(before) = before.map(|before| with_marked_literals(goal, name, before)) else {
            let phase = if target.is_max() { &mut taking_max } else { &mut taking };
            phase.extend(step(name, None, target));
            continue;
        };

        // If the file does not list the pool's slaves, they must not be written. They are copied from `before`, so that
        // a ` (literal)` suffix there does not look like a change.
        let mut target = target.clone();
        if get(&goal.wanted.pools, name).is_none_or(|pool| pool.slaves.is_none()) {
            target.slaves.clone_from(&before.slaves);
        }

        let passes_max = before.is_max() && !target.is_max() && max_stacks.contains(target.stack());
        let room = passes_max.then(|| room_after_shrinking(goal, &final_pools, target.stack()));
        let shrunk = after_shrinking(&before, &target, room);

        let phase = if passes_max { &mut leaving_max } else { &mut steps };
        phase.extend(step(name, Some(&before), &shrunk));
        let phase = if target.is_max() { &mut taking_max } else { &mut taking };
        phase.extend(step(name, Some(&shrunk), &target));
    }
    steps.extend(leaving_max);

    // The cluster refuses MAX once no quota is left, so a pool gets MAX before the others grow.
    steps.extend(taking_max);
    steps.extend(taking);
    Ok(steps)
}

/// Returns the unallocated quota of a stack once its pools have shrunk. A pool that gets `MAX` in a later step still
/// occupies its old quota at that point.
fn room_after_shrinking(goal: Goal<'_>, final_pools: &Pools<'_>, stack: &str) -> u64 {
    let mut room = goal.current.stacks.get(stack).copied().unwrap_or_default();
    for (name, target) in final_pools.iter().filter(|(_, target)| target.stack() == stack) {
        let before = get(&goal.current.config.pools, name).filter(|before| before.stack == target.stack);
        let size = before.map_or(0, Pool::reserved_bytes);
        room = room.saturating_sub(if target.is_max() { size } else { size.min(target.reserved_bytes()) });
    }
    room
}

/// Appends ` (literal)` to the slave names that end in `*` but were stored before the cluster supported patterns. Such
/// a name then differs from the same one in the file, so it is written again, which makes it a pattern.
fn with_marked_literals(goal: Goal<'_>, name: &str, pool: &Pool) -> Pool {
    let slaves = pool.slaves().map(|slave| goal.current.slave_in_plan(Kind::Pools, name, slave)).collect();
    Pool { slaves: Some(slaves), ..pool.clone() }
}

/// Returns a pool after it has released the quota and slaves that it loses. If it gains nothing, that is its final state.
/// `room` is the quota that is available to it, if it passes `MAX` on to another pool.
fn after_shrinking(before: &Pool, target: &Pool, room: Option<u64>) -> Pool {
    let quota = match (before.is_max(), target.is_max()) {
        // The pool must give up MAX now. It takes its final size if that already fits, and zero for the time being
        // otherwise.
        (true, false) if room.is_some_and(|room| target.reserved_bytes() <= room) => target.quota,
        (true, false) if room.is_some() => Some(Quota::Bytes(0)),
        (false, false) if target.reserved_bytes() < before.reserved_bytes() => target.quota,
        // Any other change of the quota is left to the pool's second step.
        _ => before.quota,
    };

    let slaves = before.slaves.as_ref().zip(target.slaves.as_ref()).map(|(before, target)| before & target);
    let mut shrunk = Pool { quota, slaves, ..before.clone() };

    // A temporary quota of zero would close the gate and stop the team's logs, so the gate only warns until the pool
    // has its final size.
    if before.is_max() && !shrunk.is_max() && before.warn_only.is_some() {
        shrunk.warn_only = if shrunk.quota == target.quota { target.warn_only } else { Some(true) };
    }
    if shrunk.quota == target.quota && shrunk.slaves == target.slaves { target.clone() } else { shrunk }
}

/// Returns the step that creates or edits a pool, or `None` if it already matches `target`.
fn step(name: &str, before: Option<&Pool>, target: &Pool) -> Option<Step> {
    // The plan does not mention the empty fields of a new pool.
    let [description, owner] = [&target.description, &target.owner]
        .map(|text| text.clone().filter(|text| before.is_some() || !text.is_empty()));
    let shown = Pool { description, owner, ..target.clone() };
    Step::towards(Kind::Pools, name, before, &shown, || request(name, before, target))
}

fn request(name: &str, before: Option<&Pool>, target: &Pool) -> Request {
    let quota = if target.is_max() { QuotaWord::max() } else { QuotaWord::Bytes(target.reserved_bytes()) };
    let slaves = target.slaves().cloned().collect();
    let description = target.description.clone();
    let owner = target.owner.clone().filter(|owner| !owner.is_empty());
    let Pool { near_at, close_at, warn_only, .. } = *target;

    if let Some(before) = before {
        let slaves = (before.slaves != target.slaves).then_some(slaves);
        let owner = (before.owner != target.owner).then_some(owner);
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
        ..NewPool::new(name, target.stack(), quota)
    })
}

/// Returns all pools that exist after the plan has run.
fn pools_after_plan(goal: Goal<'_>) -> Result<Pools<'_>, Fault> {
    let current = &goal.current.config.pools;
    let prunes = goal.prune.contains(&Kind::Pools);

    let mut final_pools = Pools::new();
    for (name, wanted) in all(&goal.wanted.pools) {
        let before = get(current, name);
        if goal.current.fixed_pools.contains(name) {
            return Err(fault(
                &["pools", name],
                format!("pool {name} is defined by its license and cannot be changed"),
            ));
        }
        check_name("pools", Word::POOL, name, before)?;

        // The fields that the file omits keep their old values.
        let wanted = wanted.clone();
        let old = before.cloned().unwrap_or_default();
        let gate = gate(name, &wanted, &old)?;
        let stack = wanted.stack.map_or_else(|| old.stack().to_owned(), |stack| stack.to_ascii_lowercase());
        if !goal.current.stacks.contains_key(&stack) && before.is_none_or(|before| before.stack() != stack) {
            return Err(fault(
                &["pools", name, "stack"],
                format!("no license provides a stack {stack} in which pools can be created"),
            ));
        }
        if before.is_some_and(|before| before.stack() != stack) && !prunes {
            let message =
                format!("pool {name} is in stack {}; use --prune pools to delete and recreate it", old.stack());
            return Err(fault(&["pools", name, "stack"], message));
        }

        let quota = wanted.quota.or(old.quota).ok_or_else(|| fault(&["pools", name], "a new pool needs a quota"))?;
        let description = wanted.description.or(old.description).unwrap_or_default();
        check_text(Word::DESCRIPTION, &description, MAX_DESCRIPTION_CHARS).map_err(refused(&[
            "pools",
            name,
            "description",
        ]))?;
        let slaves = Some(wanted.slaves.or(old.slaves).unwrap_or_default());
        let owner = Some(owner(goal, name, wanted.owner, old.owner)?);
        let description = Some(description);
        final_pools.insert(name, Pool { stack: Some(stack), quota: Some(quota), slaves, description, owner, ..gate });
    }

    // Add the existing pools that the file omits, unless they are pruned. The *automatic* pool, which the cluster
    // creates for a new stack, is only pruned if the file gives its MAX or its `*` to another pool.
    let takes_rest = |pool: &&Pool| pool.is_max() || pool.slaves().any(|slave| slave == "*");
    let replaced: Names = final_pools.values().filter(takes_rest).map(|pool| pool.stack().to_owned()).collect();
    for (name, pool) in all(current) {
        let is_replaced = takes_rest(&pool) && replaced.contains(pool.stack());
        if !prunes || (name.starts_with(AUTOMATIC_PREFIX) && !is_replaced) {
            final_pools.entry(name).or_insert_with(|| pool.clone());
        }
    }

    if final_pools.len() + goal.current.fixed_pools.len() > MAX_POOLS {
        return Err(fault(
            &["pools"],
            format!("there would be more than {MAX_POOLS} pools, including those that licenses create"),
        ));
    }
    Ok(final_pools)
}

/// Returns the settings of a pool's gate after the plan has run. They also apply if the pool is recreated.
fn gate(name: &str, wanted: &Pool, old: &Pool) -> Result<Pool, Fault> {
    let at = ["pools", name];
    let policy = GatePolicy::default().with(old.policy()).with(wanted.policy());
    policy.check().map_err(refused(&at))?;
    Ok(Pool {
        // Lowering `close_at` may also lower `near_at`, so it is taken from `policy`. It stays unset if neither the
        // file nor the cluster has a value.
        near_at: wanted.near_at.or(old.near_at).map(|_| Percent(policy.near_at)),
        close_at: wanted.close_at.or(old.close_at),
        warn_only: wanted.warn_only.or(old.warn_only),
        ..Pool::default()
    })
}

/// Returns a pool's owner after the plan has run, or an empty name if it has none.
fn owner(goal: Goal<'_>, pool: &str, wanted: Option<String>, old: Option<String>) -> Result<String, Fault> {
    if let Some(group) = wanted.as_ref().filter(|group| !group.is_empty()) {
        let at = ["pools", pool, "owner"];
        // A caller who cannot read the user groups leaves this check to the cluster.
        if goal.current.config.user_groups.is_some() && !goal.keeps_group(group) {
            return Err(fault(&at, format!("user group {group} would not exist after applying the file")));
        }
    }
    // If the old owner is pruned, the pool remains without an owner.
    let old = old.filter(|group| goal.current.config.user_groups.is_none() || goal.keeps_group(group));
    Ok(wanted.or(old).unwrap_or_default())
}

/// Sorts the pools in the file last, so that a conflict is reported at a line of the file.
fn file_pools_last<'a>(goal: Goal<'_>, final_pools: &'a Pools<'a>) -> Vec<(&'a str, &'a Pool)> {
    let mut pools: Vec<_> = final_pools.iter().map(|(name, pool)| (*name, pool)).collect();
    pools.sort_by_key(|(name, _)| get(&goal.wanted.pools, name).is_some());
    pools
}

/// Checks that each stack has at most one `MAX` pool, and enough quota for the pools that grow.
fn check_stacks(goal: Goal<'_>, final_pools: &Pools<'_>) -> Result<(), Fault> {
    let mut sums = BTreeMap::<&str, u64>::new();
    let mut max_pools = BTreeMap::new();
    for (name, pool) in file_pools_last(goal, final_pools) {
        let sum = sums.entry(pool.stack()).or_default();
        *sum = sum.saturating_add(pool.reserved_bytes());
        if pool.is_max()
            && let Some(other) = max_pools.insert(pool.stack(), name)
        {
            return Err(fault(
                &["pools", name, "quota"],
                format!("pool {other} also has a quota of MAX: edit or prune that pool"),
            ));
        }
    }

    // After a license has expired, the pools may exceed their stack's quota. They may stay that way, but not grow.
    for (name, pool) in final_pools {
        let before = get(&goal.current.config.pools, name).filter(|before| before.stack == pool.stack);
        let grows = before.is_none_or(|before| {
            before.quota != pool.quota && (pool.is_max() || before.reserved_bytes() < pool.reserved_bytes())
        });
        let sum = sums[pool.stack()];
        let stack_quota = goal.current.stacks.get(pool.stack()).copied().unwrap_or_default();
        let exceeds_stack = sum > stack_quota && pool.reserved_bytes() > 0;
        let leaves_nothing_for_max = sum >= stack_quota && pool.is_max();
        if grows && (exceeds_stack || leaves_nothing_for_max) {
            let message = format!(
                "the pool quotas in stack {} would total {}, but the stack's quota is {}",
                pool.stack(),
                volume(sum),
                volume(stack_quota)
            );
            return Err(fault(&["pools", name, "quota"], message));
        }
    }
    Ok(())
}

/// Checks the names and the number of each pool's slaves, and that no two pools of a stack list the same slave.
fn check_slaves(goal: Goal<'_>, final_pools: &Pools<'_>) -> Result<(), Fault> {
    let mut pools_by_slave = BTreeMap::new();
    for (name, pool) in file_pools_last(goal, final_pools) {
        let before = get(&goal.current.config.pools, name).and_then(|before| before.slaves.as_ref());
        if pool.slaves().filter(|slave| *slave != "*").count() > MAX_NAMED_SLAVES {
            return Err(fault(
                &["pools", name, "slaves"],
                format!("a pool can list at most {MAX_NAMED_SLAVES} slaves"),
            ));
        }

        for slave in pool.slaves() {
            let at = ["pools", name, "slaves", slave];
            if before.is_none_or(|before| !before.contains(slave)) {
                name::check_name(Word::SLAVE, slave).map_err(refused(&at))?;
            }
            if let Some(other) =
                pools_by_slave.insert((pool.stack(), canonical(slave)), name).filter(|other| *other != name)
            {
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
    use crate::config::current::ClusterState;
    use crate::config::file::parse;

    #[test]
    fn a_literal_name_changes_only_if_the_file_lists_it() {
        let pool = "[pools.web]\nstack = 'enterprise'\nquota = '2B'\ndescription = ''\nowner = ''\nslaves = ['web-*']";
        let literals = [((Kind::Pools, "web".to_owned()), Names::from(["web-*".to_owned()]))].into();
        let current =
            ClusterState { config: parse(pool).unwrap(), rules: NEWEST_RULES, literals, ..ClusterState::default() };
        let changes = |text| -> Vec<String> {
            let steps = steps(Goal { wanted: &parse(text).unwrap(), current: &current, prune: &[] }).unwrap();
            steps.iter().map(|step| step.words()[3].clone()).collect()
        };
        assert_eq!(changes(pool), ["slaves -web-* (literal)", "slaves +web-*"]);
        assert!(changes("pools.web.quota = '2B'").is_empty());
    }
}
