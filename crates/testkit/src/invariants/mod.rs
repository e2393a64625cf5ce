//! Invariants of the state: its sums add up, its limits hold, and its indexes match the data.

mod jobs;
mod seats;

use std::collections::{BTreeMap, BTreeSet};

use quartermaster_core::domain::account::tokens::Tokens;
use quartermaster_core::domain::account::user_group::UserGroups;
use quartermaster_core::domain::license::{Format, License, LicenseStatus, Term, in_force, stack, warning};
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::pool::Quota;
use quartermaster_core::domain::slave::pattern::Patterns;
use quartermaster_core::domain::slave::{MAX_MISSING_RANGES, MAX_OPEN_EPOCHS};
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::usage::day;
use quartermaster_core::projection;

pub fn check(state: &State) {
    usage(state);
    pools(state);
    stacks(state);
    indexes(state);
    slaves(state);
    offenders(state);
    licenses(state);
    seats::check(state);
    jobs::check(state);
}

/// The cached offenders, features and active stacks are what a full scan finds.
fn offenders(state: &State) {
    assert_eq!(state.pools.violating, warning::violating_pools(state));
    assert_eq!(state.licensing.features, warning::known_features(state));
    assert_eq!(state.licensing.active_stacks, stack::active(state));
}

/// Before rules 18, one license in force of each product that has one at a time; nothing that was revoked, and no issue below the
/// highest of its license.
fn licenses(state: &State) {
    for seat_type in [Format::Elastic, Format::Redis].into_iter().filter(|_| !state.rules.keeps_superseded_licenses()) {
        let of_product = |license: &&std::sync::Arc<License>| in_force::product_of(license) == Some(seat_type);
        let all = state.licensing.licenses.values().filter(of_product);
        let (waiting, begun): (Vec<_>, Vec<_>) =
            all.partition(|license| state.licensing.deadlines.contains(&(license.starts, license.id)));
        assert!(begun.len() <= 1, "two licenses of {seat_type:?} are in force");
        // If the time is set back to before its start, the license that was in force waits beside its renewal.
        assert!(waiting.len() <= 1 + state.times_set as usize, "two licenses of {seat_type:?} wait");
    }
    for license in state.licensing.licenses.values() {
        let series = (license.format, license.issue.clone());
        assert!(
            !state.licensing.revoked.contains(&license.id) && !state.licensing.revoked_series.contains(&series),
            "revoked and here"
        );
        // A renewal takes over even if the license in force has been given a higher number in the meantime. Since
        // rules 18, it also leaves the lower number installed.
        let was_renewal = in_force::product_of(license).is_some()
            && (license.starts > license.installed || state.rules.keeps_superseded_licenses());
        for term in license.terms.iter().filter(|_| !was_renewal) {
            let Term::Issue(issue) = term else { continue };
            let newest = state.licensing.issues.get(&(license.format, issue.series.clone())).copied();
            assert_eq!(newest, Some(issue.number), "a superseded issue is here");
        }
    }
}

/// A pool's bytes are those of its slaves; the day's are those of its pools and of no pool.
fn usage(state: &State) {
    let today = state.calendar.today;
    let mut by_pool: BTreeMap<_, u64> = BTreeMap::new();
    for slave in state.slaves.values().filter(|slave| slave.used.day == today) {
        assert_eq!(slave.by_pool.iter().map(|(_, bytes)| bytes).sum::<u64>(), slave.used.bytes);
        for (pool, bytes) in &slave.by_pool {
            *by_pool.entry(*pool).or_default() += bytes;
            assert!(
                state.placements.pool_users.contains(&(*pool, slave.id.clone().into())),
                "a slave is found from its pool"
            );
        }
    }
    for pool in state.pools.by_name.values() {
        let shown: u64 = projection::pool::slaves_used(state, pool, None).map(|(_, bytes)| bytes).sum();
        assert_eq!(pool.used.on(today), by_pool.remove(&Some(pool.uid)).unwrap_or(0), "bytes of {}", pool.name);
        assert_eq!(pool.used.on(today), shown, "bytes of {} as they are shown", pool.name);
    }
    let totals = day::totals(state);
    assert_eq!(totals.unpooled_bytes, by_pool.remove(&None).unwrap_or(0));
    for (pool, bytes) in by_pool {
        let pool = pool.expect("no pool was looked at");
        assert_eq!(bytes, totals.pools.get(&pool).map_or(0, |used| used.used_bytes), "bytes of a deleted pool");
    }
    let pooled: u64 = totals.pools.values().map(|used| used.used_bytes).sum();
    assert_eq!(pooled + totals.unpooled_bytes, totals.bytes);
    assert_eq!(totals.stacks.values().map(|used| used.used_bytes).sum::<u64>(), pooled);
}

/// At most one `MAX` and one catch-all pool a stack; a slave is named by at most one pool of a stack.
fn pools(state: &State) {
    let mut named = BTreeSet::new();
    let mut max = BTreeSet::new();
    let mut all = BTreeSet::new();
    for pool in state.pools.by_name.values() {
        assert!(state.licensing.stacks.contains_key(&pool.stack), "pool {} has its stack", pool.name);
        assert!(pool.quota != Quota::Max || max.insert(&pool.stack), "two MAX pools in {}", pool.stack);
        assert!(!pool.members.all || all.insert(&pool.stack), "two pools for all in {}", pool.stack);
        for slave in &pool.members.named {
            assert!(named.insert((&pool.stack, slave)), "{slave} is named twice in {}", pool.stack);
            let listing = state.pools.by_slave.get(slave.as_str()).expect("a named slave is in the index");
            assert_eq!(listing.only_pool(), (listing.names().len() == 1).then_some((pool.uid, &pool.stack)), "{slave}");
        }
        assert_eq!(state.pools.names.get(&pool.uid), Some(&pool.name));
        assert!(state.pools.histories.contains_key(&pool.uid));
    }
    assert_eq!(state.pools.names.len(), state.pools.by_name.len());
    assert_eq!(state.pools.catch_all.len(), all.len());
    assert_eq!(state.pools.patterns, Patterns::of(&state.pools.by_slave));
    assert_eq!(state.pools.by_slave.values().map(|pools| pools.names().len()).sum::<usize>(), named.len());
}

/// Checks that each stack is the sum of its valid licenses. One known group is active.
fn stacks(state: &State) {
    if !state.cluster_id.is_empty() {
        assert_eq!(
            projection::stack::groups::groups(state).iter().filter(|group| group.is_active).count(),
            1,
            "one group is active"
        );
    }
    let mut sums: BTreeMap<&Name, Vec<u64>> = BTreeMap::new();
    for license in
        state.licensing.licenses.values().filter(|license| license.status(state, state.now) == LicenseStatus::Valid)
    {
        assert!(
            license.key.as_ref().is_none_or(|key| state.licensing.keys[key].distrusted.is_none()),
            "its key is trusted"
        );
        assert!(license.starts <= state.now && state.now < license.ends(state), "it has begun and not ended");
        for meter in license.meters() {
            sums.entry(&meter.stack).or_default().push(meter.quota_bytes);
        }
    }
    for stack in state.licensing.stacks.values() {
        let sizes = sums.remove(&stack.id).unwrap_or_default();
        let adds = &*stack.group == "Enterprise";
        let quota = if adds { sizes.iter().sum() } else { sizes.iter().copied().max().unwrap_or(0) };
        // The model checks the days on which a license expires.
        let mut all = state.licensing.licenses.values().chain(state.licensing.removed_today.iter());
        let is_last_day = state.rules.covers_last_day()
            && all.any(|license| (state.calendar.starts[0]..=state.now).contains(&license.expires));
        assert!(is_last_day || stack.quota_bytes == quota, "{stack:?} is the sum of its licenses, {quota}");
    }
    assert!(sums.is_empty(), "every license that counts has its stack");
}

fn indexes(state: &State) {
    let mut rebuilt = Tokens::default();
    state.accounts.tokens.by_id().values().for_each(|token| rebuilt.insert(token.clone()));
    state.accounts.tokens.last_used().iter().for_each(|(id, at)| rebuilt.set_last_used(*id, *at));
    assert_eq!(rebuilt, state.accounts.tokens, "tokens are found by hash, owner and deadline, and are counted");
    assert!(state.accounts.tokens.is_consistent() && state.accounts.locks.is_consistent());
    assert!(state.replies.intents.is_consistent() && state.replies.keys.is_consistent());
    assert!(state.replies.report_keys.is_consistent());
    assert!(state.report_ids.is_consistent() && state.placements.histories.is_consistent());
    assert!(
        state.accounts.tokens.by_id().values().all(|token| state.accounts.users.contains_key(&token.user)),
        "no token without its user"
    );
    let mut rebuilt = UserGroups::default();
    for (name, group) in state.accounts.user_groups.by_name() {
        rebuilt.put_roles(name, &group.roles);
        for user in &group.members {
            assert!(state.accounts.users.contains_key(user), "{user} of {name} is a user");
            rebuilt.join(name, user);
        }
        assert!(group.roles.iter().all(|role| state.accounts.roles.contains_key(role)), "roles of {name} are there");
    }
    assert_eq!(rebuilt, state.accounts.user_groups, "users know their groups");
}

fn slaves(state: &State) {
    let mut placed: BTreeMap<u64, u64> = BTreeMap::new();
    for slave in state.slaves.values() {
        *placed.entry(slave.placement).or_default() += 1;
        assert!(slave.epochs.len() <= MAX_OPEN_EPOCHS);
        assert!(slave.epochs.iter().all(|epoch| epoch.missing.len() <= MAX_MISSING_RANGES));
        assert_eq!(state.placements.orphans.contains(&slave.id), slave.pool.is_none());
        assert_eq!(state.usage.slaves_with_gauges.contains(&slave.id), !slave.levels.is_empty());
    }
    assert!(state.usage.level_reporters.keys().all(|id| state.usage.slaves_with_gauges.contains(id)));
    let counted: BTreeMap<u64, u64> =
        state.placements.histories.by_number().iter().map(|(number, history)| (*number, history.slaves)).collect();
    assert_eq!(placed, counted, "each history knows how many slaves have it");
    let used: usize = state.slaves.values().map(|slave| slave.by_pool.len()).sum();
    assert_eq!(state.placements.pool_users.len(), used, "no leftovers");
}
