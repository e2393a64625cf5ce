//! Plans an import. The plan depends only on the input and the cluster, and is empty if the two agree.

use std::collections::{BTreeMap, BTreeSet};

use quartermaster_client::Request;
use quartermaster_client::types::SlaveChanges;
use quartermaster_core::domain::name::{MAX_NAME_CHARS, check_text};
use quartermaster_core::domain::slave::spelling::canonical;
use quartermaster_core::domain::stored::words::Word;
use quartermaster_types::quantity::{counted, volume};

use super::input::Splunk;
use super::members::{Imported, Members, members};
use crate::Failure;
use crate::config::current::ClusterState;
use crate::config::file::{Config, Pool, all, get};
use crate::config::plan::Goal;
use crate::config::pools;
use crate::config::step::{Action, Kind, Step};
use crate::config::values::Quota;

#[derive(Default)]
pub(super) struct Plan {
    pub(super) steps: Vec<Step>,
    pub(super) notes: Vec<String>,
    /// What cannot be imported. It fails the run, after the steps.
    pub(super) problems: Vec<String>,
}

/// The labels of the slaves that have reported, by their ids.
type Labels = BTreeMap<String, String>;

pub(super) fn plan(splunk: &Splunk, current: &ClusterState, labels: &Labels) -> Result<Plan, Failure> {
    let mut plan = Plan::default();
    if !splunk.built_in_stacks.is_empty() {
        plan.notes.push(format!("left out the pools of Splunk's built-in stacks: {}", list(&splunk.built_in_stacks)));
    }
    if !splunk.pools.is_empty() {
        plan.add_pools(splunk, current)?;
    }
    plan.add_labels(splunk, labels);
    Ok(plan)
}

fn list<'a>(names: impl IntoIterator<Item = &'a String>) -> String {
    Vec::from_iter(names.into_iter().map(String::as_str)).join(", ")
}

impl Plan {
    fn add_pools(&mut self, splunk: &Splunk, current: &ClusterState) -> Result<(), Failure> {
        let existing = &current.config.pools;
        let mut possible = Imported::new();
        for (name, pool) in &splunk.pools {
            let stack = &pool.stack;
            match get(existing, name).and_then(|before| before.stack.as_ref()) {
                Some(other) if other != stack => {
                    self.leave_out(name, &format!("it is in stack {other} here, not in {stack}"))
                }
                None if !current.stacks.contains_key(stack) => {
                    self.leave_out(name, &format!("no license provides its stack {stack}"))
                }
                _ => _ = possible.insert(name, pool.clone()),
            }
        }

        // The planner stops at its first objection, such as an invalid name. That pool is left out of the next attempt.
        let (members, misfits) = loop {
            let mut imported = possible.clone();
            let misfits = fit_quotas(&mut imported, current);
            let members = members(&imported, &splunk.indexers, existing);
            let wanted = Config { pools: Some(wanted_pools(&imported, &members, current)), ..Config::default() };

            match pools::steps(Goal { wanted: &wanted, current, prune: &[] }) {
                Ok(steps) => {
                    self.steps = steps;
                    break (members, misfits);
                }
                Err(fault) => match fault.at.get(1).and_then(|name| possible.remove_entry(name.as_str())) {
                    Some((name, _)) => self.leave_out(name, &fault.message),
                    None => return Err(Failure::refused(fault.message).hint("nothing was changed")),
                },
            }
        };
        self.problems.extend(misfits);

        let own: Vec<&String> =
            all(existing).map(|(name, _)| name).filter(|name| !splunk.pools.contains_key(*name)).collect();
        if !own.is_empty() {
            self.notes.push(format!("these pools are not in Splunk, and stay: {}", list(own)));
        }
        if !members.shortened.is_empty() {
            self.notes.push(format!(
                "an indexer is billed to one pool, so these list only the indexers that no enterprise pool takes: {}",
                list(&members.shortened)
            ));
        }
        let moves =
            |step: &Step| step.action == Action::Change && step.changes.iter().any(|change| change.field == "slaves");
        if self.steps.iter().any(moves) {
            self.notes
                .push("Splunk decides the pool of each indexer, so an import undoes a `slave move` of one".to_owned());
        }
        Ok(())
    }

    fn leave_out(&mut self, pool: &str, reason: &str) {
        self.problems.push(format!("pool {pool} is left out: {reason}"));
    }

    fn add_labels(&mut self, splunk: &Splunk, labels: &Labels) {
        let reported: BTreeMap<String, &String> = labels.keys().map(|id| (canonical(id), id)).collect();
        let mut waiting = 0;
        for (guid, indexer) in splunk.indexers.iter().filter(|(_, indexer)| !indexer.label.is_empty()) {
            let Some(&id) = reported.get(&canonical(guid)) else {
                waiting += 1;
                continue;
            };
            if check_text(Word::LABEL, &indexer.label, MAX_NAME_CHARS).is_err() {
                self.problems.push(format!("the label of indexer {guid} is too long, or has control characters"));
                continue;
            }

            let [before, after] =
                [&labels[id], &indexer.label].map(|label| SlaveChanges { label: Some(label.clone()) });
            let request = || Request::edit_slave(id, &after);
            self.steps.extend(Step::towards(Kind::Slaves, id, Some(&before), &after, request));
        }

        if waiting > 0 {
            let indexers = counted(waiting, "indexer");
            self.notes.push(format!("a later run sets the labels of those that have not reported yet: {indexers}"));
        }
    }
}

/// Gives each pool whose quota does not fit its current one, or leaves it out if it is new. Returns these problems.
fn fit_quotas(imported: &mut Imported<'_>, current: &ClusterState) -> Vec<String> {
    let existing = &current.config.pools;
    let old_quota = |name: &str| get(existing, name).and_then(|pool| pool.quota);
    let old_bytes = |name: &str| old_quota(name).map_or(0, Quota::reserved_bytes);

    // The unallocated quota of each stack once the pools have shrunk. It is negative after an expiry.
    let mut room: BTreeMap<String, i128> =
        current.stacks.iter().map(|(id, bytes)| (id.clone(), (*bytes).into())).collect();
    for (name, pool) in all(existing) {
        let bytes =
            imported.get(name.as_str()).map_or(u64::MAX, |pool| pool.quota.reserved_bytes()).min(old_bytes(name));
        *room.entry(pool.stack.clone().unwrap_or_default()).or_default() -= i128::from(bytes);
    }

    // Small growth comes first, so that one pool that is too large does not keep out the others. `MAX` needs what is left.
    let mut growing: Vec<(bool, u64, &str)> = (imported.iter())
        .filter(|(name, pool)| old_quota(name) != Some(pool.quota))
        .map(|(name, pool)| {
            (pool.quota == Quota::Max, pool.quota.reserved_bytes().saturating_sub(old_bytes(name)), *name)
        })
        .collect();
    growing.sort_unstable();

    let mut problems = Vec::new();
    let mut stacks_keeping_max = BTreeSet::new();
    for (is_max, growth, name) in growing {
        let Some(pool) = imported.get_mut(name) else { continue };
        let room = room.entry(pool.stack.clone()).or_default();
        let fits = if is_max {
            *room > 0 && !stacks_keeping_max.contains(&pool.stack)
        } else {
            growth == 0 || i128::from(growth) <= *room
        };
        if fits {
            *room -= i128::from(growth);
            continue;
        }

        let available = u64::try_from(*room).unwrap_or(0).saturating_add(old_bytes(name));
        let reason = format!(
            "Splunk's quota of {} does not fit into stack {}, which has {} left for it",
            String::from(pool.quota),
            pool.stack,
            volume(available)
        );
        if let Some(old) = old_quota(name) {
            problems.push(format!("pool {name} keeps its quota: {reason}"));
            pool.quota = old;
            stacks_keeping_max.extend((old == Quota::Max).then(|| pool.stack.clone()));
        } else {
            problems.push(format!("pool {name} is left out: {reason}"));
            imported.remove(name);
        }
    }
    problems
}

/// Returns the pools as a configuration file would have them. It omits owners and gates, which therefore stay.
fn wanted_pools(imported: &Imported<'_>, members: &Members, current: &ClusterState) -> BTreeMap<String, Pool> {
    let stacks_with_max: BTreeSet<&String> =
        imported.values().filter(|pool| pool.quota == Quota::Max).map(|pool| &pool.stack).collect();

    let mut wanted = BTreeMap::new();
    for (name, slaves) in &members.by_pool {
        let before = get(&current.config.pools, name);
        let slaves = Some(slaves).filter(|slaves| before.is_none_or(|before| before.slaves.as_ref() != Some(slaves)));
        let mut pool = Pool { slaves: slaves.cloned(), ..Pool::default() };

        if let Some(splunk) = imported.get(name.as_str()) {
            pool.stack = Some(splunk.stack.clone());
            pool.quota = Some(splunk.quota);
            pool.description = Some(splunk.description.clone());
        } else if let Some(Pool { quota: Some(Quota::Max), stack: Some(stack), .. }) = before
            && stacks_with_max.contains(stack)
        {
            pool.quota = Some(Quota::Bytes(0));
        }
        wanted.insert(name.clone(), pool);
    }
    wanted
}
