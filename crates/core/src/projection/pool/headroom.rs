//! The pools that a reporter's usage is counted in, and how much of their quota is used today.
//!
//! A reporter is an account that sends usage reports. Its scope may limit it to one slave, or to a pattern such as
//! `web-*`. It learns nothing about the pools of slaves outside that scope.

use std::collections::BTreeMap;

use crate::domain::account::scope;
use crate::domain::accounting::figure;
use crate::domain::event::DayUse;
use crate::domain::name::{Map, Name};
use crate::domain::pool::{self, Pool, Quota};
use crate::domain::slave::pattern;
use crate::domain::slave::spelling::known_as;
use crate::domain::state::State;
use crate::domain::usage::placement::{pool_by_pattern, pool_for_all, pool_of};

/// The pools of a reporter's slaves.
#[derive(Debug, Default)]
pub struct Headroom<'a> {
    /// The pool of each slave that the reporter may report for.
    pub slaves: BTreeMap<String, Option<&'a Pool>>,
    /// The pool of each pattern that the reporter may report for, by the pattern as users write it.
    pub patterns: BTreeMap<String, &'a Pool>,
    /// The slaves that the reporter may not report for.
    pub denied: Vec<String>,
}

impl<'a> Headroom<'a> {
    /// Returns the pools of these slaves and of all patterns, as far as the user's scope allows.
    #[must_use]
    pub fn of(state: &'a State, user: &str, slaves: Vec<String>) -> Headroom<'a> {
        // `scope_prefix` is `web-` for the scope `web-*`, empty for an unrestricted account, and `None` if the scope is
        // not a pattern.
        let user_scope = scope::own_slave(state, user);
        let scope_prefix = user_scope.as_deref().map_or(Some(""), pattern::prefix);
        // An account that is limited to one slave gets that slave's pool without asking for it. An empty id means that
        // the account may report for no slave at all.
        let only_slave = user_scope.as_ref().filter(|id| scope_prefix.is_none() && !id.is_empty());

        let mut headroom = Headroom::default();
        for name in slaves.into_iter().chain(only_slave.map(ToString::to_string)) {
            let id = known_as(state, &name);
            if user_scope.as_ref().is_some_and(|user_scope| !scope::allows(state, user_scope, &id)) {
                headroom.denied.push(name);
                continue;
            }
            let requested = state.slaves.get(&id).map_or("", |slave| &slave.requested_pool);
            headroom.slaves.insert(name, pool_of(state, &id, requested));
        }

        // Add the pool of the scope's own pattern, and of each narrower one that a pool lists, such as `web-eu-*`. If
        // no pool matches a pattern, its slaves fall to the pool that accepts all slaves.
        if let Some(scope_prefix) = scope_prefix {
            let narrower = state.pools.patterns.within(scope_prefix).map(Name::as_str);
            for prefix in std::iter::once(scope_prefix).chain(narrower) {
                if let Some(pool) = pool_by_pattern(state, prefix).or_else(|| pool_for_all(state)) {
                    headroom.patterns.insert(format!("{prefix}*"), pool);
                }
            }
        }
        headroom
    }

    /// Returns today's adjusted usage and quota of each pool that a slave or pattern refers to.
    #[must_use]
    pub fn pools(&self, state: &State) -> BTreeMap<&'a Name, DayUse> {
        let pools = || self.slaves.values().flatten().chain(self.patterns.values()).copied();
        // Only a `MAX` pool needs these sums, and computing them scans all pools.
        let sized = if pools().any(|pool| pool.quota == Quota::Max) { pool::sized_sums(state) } else { Map::new() };

        let today = state.calendar.today;
        let used = |pool: &Pool| DayUse {
            used_bytes: figure::billed_to_pool(state, today, Some(pool.uid), pool.used.on(today)),
            quota_bytes: pool::effective_quota(state, pool, &sized),
        };
        pools().map(|pool| (&pool.name, used(pool))).collect()
    }
}
