//! Decides which pools list each indexer, so that its usage is billed as in Splunk.
//!
//! Splunk has a pool for an indexer in each stack, and chooses among them line by line. The cluster bills all of a slave's
//! usage to one pool, and prefers one that lists it to one with `*`. So an indexer that an *ordinary* pool takes, which is
//! one outside the fixed-sourcetype stacks, must not be listed in a fixed-sourcetype pool.

use std::collections::{BTreeMap, BTreeSet};

use quartermaster_core::domain::slave::spelling::canonical;
use quartermaster_signing::is_fixed_sourcetype_stack;

use super::input::{Splunk, SplunkPool};
use crate::config::file::{Pool, all};
use crate::config::values::Names;

pub(super) const ALL: &str = "*";

/// Splunk's pools that are imported, by name.
pub(super) type Imported<'a> = BTreeMap<&'a str, SplunkPool>;

/// Where the input places one indexer.
#[derive(Default)]
struct Placement<'a> {
    /// The GUID as the input spells it.
    guid: &'a str,
    /// The name of the indexer's pool, by stack id.
    pools: BTreeMap<&'a str, &'a str>,
    /// True if the list of indexers has it, so that it is known to be in no other stack.
    is_complete: bool,
}

/// The members of all pools after the import.
pub(super) struct Members {
    pub(super) by_pool: BTreeMap<String, Names>,
    /// The fixed-sourcetype pools that leave out an indexer which Splunk has in them.
    pub(super) shortened: BTreeSet<String>,
}

fn is_ordinary(stack: &str) -> bool {
    !is_fixed_sourcetype_stack(stack)
}

pub(super) fn members(imported: &Imported<'_>, splunk: &Splunk, current: &Option<BTreeMap<String, Pool>>) -> Members {
    let has_all = |name: &str| imported[name].members.contains(ALL);
    let stacks_with_all: BTreeSet<&str> =
        imported.iter().filter(|(name, _)| has_all(name)).map(|(_, pool)| pool.stack.as_str()).collect();
    let placements = placements(imported, splunk);
    let is_ordinarily_taken = |placement: &Placement<'_>| {
        let mut stacks = placement.pools.keys().chain(stacks_with_all.iter().filter(|_| !placement.is_complete));
        stacks.any(|stack| is_ordinary(stack))
    };

    // Each pool keeps the members that the input does not place elsewhere, such as patterns and other hosts.
    let mut by_pool: BTreeMap<String, Names> = BTreeMap::new();
    let mut listed = BTreeSet::new();
    let mut catches_all = false;
    for (name, pool) in all(current) {
        let stack = pool.stack.as_deref().unwrap_or_default();
        let stays = |member: &&String| match placements.get(&canonical(member)) {
            _ if *member == ALL => !imported.contains_key(name.as_str()) && !stacks_with_all.contains(stack),
            Some(placement) if !is_ordinary(stack) && is_ordinarily_taken(placement) => false,
            Some(placement) => match placement.pools.get(stack) {
                Some(pool) => pool == name,
                None => !placement.is_complete && !placement.pools.keys().any(|stack| is_ordinary(stack)),
            },
            None => true,
        };
        let kept: Names = pool.slaves.iter().flatten().filter(stays).cloned().collect();
        catches_all |= is_ordinary(stack) && kept.contains(ALL);
        listed.extend(kept.iter().map(|member| (name.as_str(), canonical(member))));
        by_pool.insert(name.clone(), kept);
    }

    for name in imported.keys() {
        by_pool.entry((*name).to_owned()).or_default().extend(has_all(name).then(|| ALL.to_owned()));
    }

    let mut shortened = BTreeSet::new();
    for (id, placement) in &placements {
        for (stack, name) in &placement.pools {
            // `*` is enough, unless a pool that Splunk lacks would catch the indexer first.
            let is_named = imported[name].members.contains(placement.guid);
            let needs_listing = is_named || !has_all(name) || (catches_all && !is_ordinary(stack));

            if !is_ordinary(stack) && is_ordinarily_taken(placement) {
                shortened.insert((*name).to_owned());
            } else if needs_listing && !listed.contains(&(*name, id.clone())) {
                by_pool.entry((*name).to_owned()).or_default().insert(placement.guid.to_owned());
            }
        }
    }
    Members { by_pool, shortened }
}

/// Returns the placement of each indexer that is in an imported pool, by the canonical spelling of its GUID.
fn placements<'a>(imported: &'a Imported<'_>, splunk: &'a Splunk) -> BTreeMap<String, Placement<'a>> {
    let mut placements: BTreeMap<String, Placement<'a>> = BTreeMap::new();
    for (guid, indexer) in &splunk.indexers {
        for (name, pool) in indexer.pools.iter().filter_map(|name| imported.get_key_value(name.as_str())) {
            let placement = placements.entry(canonical(guid)).or_default();
            (placement.guid, placement.is_complete) = (guid, true);
            placement.pools.insert(&pool.stack, name);
        }
    }

    // A pool's own list wins, as in Splunk. The two only differ if an indexer was moved between the requests.
    for (name, pool) in imported {
        for guid in pool.members.iter().filter(|member| *member != ALL) {
            let placement = placements.entry(canonical(guid)).or_default();
            placement.guid = guid;
            placement.pools.insert(&pool.stack, name);
        }
    }

    // An indexer whose ordinary pool is left out keeps its listings. Otherwise it would seem to be only in a
    // fixed-sourcetype pool, and all of its usage would be billed there.
    let is_left_out = |name: &str, pool: &SplunkPool| is_ordinary(&pool.stack) && !imported.contains_key(name);
    for (_, pool) in splunk.pools.iter().filter(|(name, pool)| is_left_out(name, pool)) {
        for guid in &pool.members {
            placements.remove(&canonical(guid));
        }
        if pool.members.contains(ALL) {
            placements
                .retain(|_, placement| placement.is_complete || placement.pools.contains_key(pool.stack.as_str()));
        }
    }
    for (guid, indexer) in &splunk.indexers {
        if indexer.pools.iter().any(|name| splunk.pools.get(name).is_some_and(|pool| is_left_out(name, pool))) {
            placements.remove(&canonical(guid));
        }
    }
    placements
}
