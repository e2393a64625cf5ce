//! Plans an import. The plan depends only on the input and the cluster, and is empty if the two agree.

use std::collections::{BTreeMap, BTreeSet};

use quartermaster_client::Request;
use quartermaster_client::types::SlaveChanges;
use quartermaster_core::domain::name::{MAX_NAME_CHARS, check_text};
use quartermaster_core::domain::slave::spelling::canonical;
use quartermaster_core::domain::stored::words::Word;
use quartermaster_types::quantity::counted;

use super::activity::Activity;
use super::input::Splunk;
use super::members::{Imported, Members, members};
use super::quotas::{self, Released};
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

pub(super) fn plan(splunk: &Splunk, current: &ClusterState, activity: &Activity) -> Result<Plan, Failure> {
    let mut plan = Plan::default();
    if !splunk.built_in_stacks.is_empty() {
        plan.notes.push(format!("left out the pools of Splunk's built-in stacks: {}", list(&splunk.built_in_stacks)));
    }
    if !splunk.pools.is_empty() {
        plan.add_pools(splunk, current, activity)?;
    }
    plan.add_labels(splunk, activity);
    Ok(plan)
}

fn list<'a>(names: impl IntoIterator<Item = &'a String>) -> String {
    Vec::from_iter(names.into_iter().map(String::as_str)).join(", ")
}

impl Plan {
    fn add_pools(&mut self, splunk: &Splunk, current: &ClusterState, activity: &Activity) -> Result<(), Failure> {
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
        let Layout { members, problems, .. } = loop {
            let layout = Layout::new(possible.clone(), splunk, current, activity);
            let wanted = Config { pools: Some(wanted_pools(&layout, current)), ..Config::default() };

            match pools::steps(Goal { wanted: &wanted, current, prune: &[] }) {
                Ok(steps) => {
                    self.steps = steps;
                    break layout;
                }
                Err(fault) => match fault.at.get(1).and_then(|name| possible.remove_entry(name.as_str())) {
                    Some((name, _)) => self.leave_out(name, &fault.message),
                    None => return Err(Failure::refused(fault.message).hint("nothing was changed")),
                },
            }
        };
        self.problems.extend(problems);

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
        self.problems.push(left_out(pool, reason));
    }

    fn add_labels(&mut self, splunk: &Splunk, activity: &Activity) {
        let mut waiting = 0;
        for (guid, indexer) in splunk.indexers.iter().filter(|(_, indexer)| !indexer.label.is_empty()) {
            let Some(slave) = activity.slaves.get(&canonical(guid)) else {
                waiting += 1;
                continue;
            };
            if check_text(Word::LABEL, &indexer.label, MAX_NAME_CHARS).is_err() {
                self.problems.push(format!("the label of indexer {guid} is too long, or has control characters"));
                continue;
            }

            let [before, after] =
                [&slave.label, &indexer.label].map(|label| SlaveChanges { label: Some(label.clone()) });
            let request = || Request::edit_slave(&slave.id, &after);
            self.steps.extend(Step::towards(Kind::Slaves, &slave.id, Some(&before), &after, request));
        }

        if waiting > 0 {
            let indexers = counted(waiting, "indexer");
            self.notes.push(format!("a later run sets the labels of those that have not reported yet: {indexers}"));
        }
    }
}

/// The pools after an import.
struct Layout<'a> {
    imported: Imported<'a>,
    released: Released<'a>,
    members: Members,
    problems: Vec<String>,
}

impl<'a> Layout<'a> {
    /// Decides the members and quotas of the `possible` pools, without the new ones that do not fit.
    ///
    /// The indexers of such a pool stay where they are, which can keep their old pool from being released. The other
    /// pools then have less room, so everything is decided again.
    fn new(mut possible: Imported<'a>, splunk: &Splunk, current: &'a ClusterState, activity: &Activity) -> Layout<'a> {
        let mut problems = Vec::new();
        loop {
            let mut imported = possible.clone();
            let members = members(&imported, splunk, &current.config.pools);
            let mut released = quotas::released(splunk, &members, current, activity);
            quotas::deduct(&mut imported, &released, &members, current, activity);
            let misfits = quotas::fit(&mut imported, &mut released, current);

            if misfits.new.is_empty() {
                let keeps = |(name, reason)| format!("pool {name} keeps its quota: {reason}");
                problems.extend(misfits.existing.into_iter().map(keeps));
                return Layout { imported, released, members, problems };
            }
            for (name, reason) in misfits.new {
                possible.remove(name);
                problems.push(left_out(name, &reason));
            }
        }
    }
}

fn left_out(pool: &str, reason: &str) -> String {
    format!("pool {pool} is left out: {reason}")
}

/// Returns the pools as a configuration file would have them. It omits owners and gates, which therefore stay.
fn wanted_pools(layout: &Layout<'_>, current: &ClusterState) -> BTreeMap<String, Pool> {
    let Layout { imported, released, members, .. } = layout;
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
        } else if let Some(kept) = released.get(name.as_str()) {
            pool.quota = Some(Quota::Bytes(*kept));
        } else if let Some(Pool { quota: Some(Quota::Max), stack: Some(stack), .. }) = before
            && stacks_with_max.contains(stack)
        {
            pool.quota = Some(Quota::Bytes(0));
        }
        wanted.insert(name.clone(), pool);
    }
    wanted
}
