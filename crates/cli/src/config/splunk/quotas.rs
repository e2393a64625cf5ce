//! Decides the quota of each pool after an import.
//!
//! A pool that Splunk has deleted or renamed is *released*: it stays for its history, but gives up its quota. A quota below
//! today's usage would cause a warning, so the pool keeps that much until tomorrow, and the pools that take its indexers
//! wait for it. For example, `old` has used 4 of its 10 GB when Splunk renames it to `new`. The two then have 4 and 6 GB
//! today, and 0 and 10 GB tomorrow.

use std::collections::{BTreeMap, BTreeSet};

use quartermaster_core::domain::slave::spelling::{canonical, is_uuid};
use quartermaster_types::quantity::volume;

use super::activity::Activity;
use super::input::Splunk;
use super::members::{ALL, Imported, Members};
use crate::config::current::ClusterState;
use crate::config::file::{all, get};
use crate::config::values::Quota;

/// The released pools, each with the bytes that it keeps.
pub(super) type Released<'a> = BTreeMap<&'a str, u64>;

/// The pools whose quotas do not fit into their stacks, each with the reason.
#[derive(Default)]
pub(super) struct Misfits<'a> {
    /// The new pools, which cannot be created.
    pub(super) new: Vec<(&'a str, String)>,
    /// The existing pools, which keep their quotas.
    pub(super) existing: Vec<(&'a str, String)>,
}

/// Returns the pools that Splunk lacks and that nobody else needs. A pool that somebody has prepared for later is not
/// among them, because it has neither an indexer nor any usage.
pub(super) fn released<'a>(
    splunk: &Splunk,
    members: &Members,
    current: &'a ClusterState,
    activity: &Activity,
) -> Released<'a> {
    let stacks: BTreeSet<&String> = splunk.pools.values().map(|pool| &pool.stack).collect();
    let is_retired = |member: &String| {
        is_uuid(member) && activity.slaves.get(&canonical(member)).is_none_or(|slave| !slave.is_active)
    };

    let mut released = Released::new();
    for (name, pool) in all(&current.config.pools) {
        let is_lacking = !splunk.pools.contains_key(name) && pool.stack.as_ref().is_some_and(|id| stacks.contains(id));
        let used_today = current.used_pools.get(name).copied().unwrap_or(0);
        let was_in_use = used_today > 0
            || activity.used_pools.contains(name)
            || pool.slaves.iter().flatten().any(|member| is_uuid(member));
        if is_lacking && was_in_use && members.by_pool[name].iter().all(is_retired) {
            released.insert(name, used_today);
        }
    }
    released
}

/// Lowers the quota of each imported pool by what its indexers have used in released pools today.
pub(super) fn deduct(
    imported: &mut Imported<'_>,
    released: &Released<'_>,
    members: &Members,
    current: &ClusterState,
    activity: &Activity,
) {
    let mut pool_of: BTreeMap<(&str, String), &str> = BTreeMap::new();
    for (name, pool) in imported.iter() {
        pool_of.extend(members.by_pool[*name].iter().map(|member| ((pool.stack.as_str(), canonical(member)), *name)));
    }

    let mut moved: BTreeMap<String, u64> = BTreeMap::new();
    for (id, slave) in &activity.slaves {
        for (old, bytes) in slave.used_bytes_by_pool.iter().filter(|(old, _)| released.contains_key(old.as_str())) {
            let stack = get(&current.config.pools, old).and_then(|pool| pool.stack.as_deref()).unwrap_or_default();
            if let Some(new) = pool_of.get(&(stack, id.clone())).or_else(|| pool_of.get(&(stack, ALL.to_owned()))) {
                let sum = moved.entry((*new).to_owned()).or_default();
                *sum = sum.saturating_add(*bytes);
            }
        }
    }

    for (name, pool) in imported.iter_mut() {
        // A pool that has already used more would get a warning that Splunk does not give.
        if let (Quota::Bytes(quota), Some(moved)) = (pool.quota, moved.get(*name))
            && current.used_pools.get(*name).is_none_or(|used| *used <= quota.saturating_sub(*moved))
        {
            pool.quota = Quota::Bytes(quota.saturating_sub(*moved));
        }
    }
}

/// Fits the quotas into their stacks. An existing pool whose quota does not fit gets its current one.
pub(super) fn fit<'a>(imported: &mut Imported<'a>, released: &mut Released<'_>, current: &ClusterState) -> Misfits<'a> {
    let existing = &current.config.pools;
    let old_quota = |name: &str| get(existing, name).and_then(|pool| pool.quota);
    let old_bytes = |name: &str| old_quota(name).map_or(0, Quota::reserved_bytes);
    let mut rooms = rooms(imported, released, current);

    // Small growth comes first, so that one pool that is too large does not keep out the others. `MAX` needs what is left.
    let mut growing: Vec<(bool, u64, &str)> = (imported.iter())
        .filter(|(name, pool)| old_quota(name) != Some(pool.quota))
        .map(|(name, pool)| {
            (pool.quota == Quota::Max, pool.quota.reserved_bytes().saturating_sub(old_bytes(name)), *name)
        })
        .collect();
    growing.sort_unstable();

    let mut misfits = Misfits::default();
    let mut stacks_keeping_max = BTreeSet::new();
    for (is_max, growth, name) in growing {
        let Some(pool) = imported.get_mut(name) else { continue };
        let room = rooms.entry(pool.stack.clone()).or_default();
        let fits = if is_max {
            room.free > 0 && !stacks_keeping_max.contains(&pool.stack)
        } else {
            growth == 0 || i128::from(growth) <= room.free + i128::from(room.kept)
        };
        if fits {
            // What is missing arrives tomorrow, when the released pools give up the rest.
            let missing = growth - room.take(growth);
            if missing > 0 {
                room.kept = room.kept.saturating_sub(missing);
                pool.quota = Quota::Bytes(pool.quota.reserved_bytes() - missing);
            }
            continue;
        }

        let available = u64::try_from(room.free).unwrap_or(0).saturating_add(old_bytes(name));
        let reason = format!(
            "Splunk's quota of {} does not fit into stack {}, which has {} left for it",
            String::from(pool.quota),
            pool.stack,
            volume(available)
        );
        if let Some(old) = old_quota(name) {
            misfits.existing.push((name, reason));
            pool.quota = old;
            stacks_keeping_max.extend((old == Quota::Max).then(|| pool.stack.clone()));
        } else {
            misfits.new.push((name, reason));
        }
    }
    misfits
}

/// The quota of a stack that growing pools can get.
#[derive(Default)]
struct Room {
    /// The unallocated bytes. They are negative after an expiry.
    free: i128,
    /// The bytes that released pools keep until tomorrow.
    kept: u64,
}

impl Room {
    /// Allocates as many of these bytes as are free, and returns their number.
    fn take(&mut self, bytes: u64) -> u64 {
        let taken = bytes.min(u64::try_from(self.free).unwrap_or(0));
        self.free -= i128::from(taken);
        taken
    }
}

/// Returns the room of each stack once its pools have shrunk, and its released pools have what they keep.
fn rooms(imported: &Imported<'_>, released: &mut Released<'_>, current: &ClusterState) -> BTreeMap<String, Room> {
    let existing = &current.config.pools;
    let whole = |(id, bytes): (&String, &u64)| (id.clone(), Room { free: (*bytes).into(), kept: 0 });
    let mut rooms: BTreeMap<String, Room> = current.stacks.iter().map(whole).collect();
    for (name, pool) in all(existing) {
        let in_splunk = imported.get(name.as_str()).map(|pool| pool.quota.reserved_bytes());
        let wanted = in_splunk.or_else(|| released.get(name.as_str()).copied()).unwrap_or(u64::MAX);
        let bytes = wanted.min(pool.quota.map_or(0, Quota::reserved_bytes));
        rooms.entry(pool.stack.clone().unwrap_or_default()).or_default().free -= i128::from(bytes);
    }

    // A released pool grows if it had `MAX`, or if a report arrived while its indexers were being moved.
    for (name, kept) in released.iter_mut() {
        let Some(pool) = get(existing, name) else { continue };
        let room = rooms.entry(pool.stack.clone().unwrap_or_default()).or_default();
        let growth = kept.saturating_sub(pool.quota.map_or(0, Quota::reserved_bytes));
        *kept -= growth - room.take(growth);
        room.kept = room.kept.saturating_add(*kept);
    }
    rooms
}
