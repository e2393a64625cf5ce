//! Plans the changes to trust rules and group links, for `config apply`.
//!
//! The accounts of people, and their membership of linked groups, come from their provider. A file neither lists nor
//! removes them.
//!
//! The `order` module sorts the steps by their `Effect`, grants before revocations, and simulates their commands on a
//! copy of the accounts.

use std::collections::BTreeSet;

use quartermaster_client::Request;
use quartermaster_client::types::{GroupLink, GroupLinks, TrustRule, TrustRules};
use quartermaster_core::domain::account::oidc::{Identity, OidcCommand, OidcEvent};
use quartermaster_core::domain::account::user::UserCommand;
use quartermaster_core::domain::name::Name;
use quartermaster_presentation::convert::{group_link, trust_rule};

use super::current::ClusterState;
use super::file::{Config, Fault, User, UserGroup, all, fault, get};
use super::order::{AccountStep, Effect};
use super::plan::{Goal, refused};
use super::step::{Kind, Step};

/// Returns all trust rules in a configuration.
pub(super) fn rules(config: &Config) -> impl Iterator<Item = &TrustRule> {
    all(&config.users).flat_map(|(_, user)| user.trust.iter().flatten())
}

/// Returns all group links in a configuration.
pub(super) fn links(config: &Config) -> impl Iterator<Item = &GroupLink> {
    all(&config.user_groups).flat_map(|(_, group)| group.links.iter().flatten())
}

fn is_linked(group: &UserGroup) -> bool {
    group.links.as_ref().is_some_and(|links| !links.is_empty())
}

/// Returns the configuration to export.
pub(super) fn without_people(current: &ClusterState) -> Config {
    let mut config = current.config.clone();
    if let Some(users) = &mut config.users {
        users.retain(|name, _| !current.people.contains_key(name));
    }
    for (_, group) in config.user_groups.iter_mut().flatten().filter(|(_, group)| is_linked(group)) {
        if let Some(members) = &mut group.members {
            members.retain(|name| !current.people.contains_key(name));
        }
    }
    config
}

/// Adds the people who are in a linked group to the members that the file lists for it.
pub(super) fn keep_people(wanted: &mut Config, current: &ClusterState) {
    for (name, group) in wanted.user_groups.iter_mut().flatten() {
        let before = get(&current.config.user_groups, name).filter(|before| is_linked(before));
        if let (Some(members), Some(before)) = (&mut group.members, before) {
            members.extend(before.members.iter().flatten().filter(|name| current.people.contains_key(*name)).cloned());
        }
    }
}

/// Returns the events that give a simulated state the cluster's rules, links and people.
pub(super) fn events(current: &ClusterState) -> impl Iterator<Item = OidcEvent> {
    let trust = all(&current.config.users).map(|(user, entry)| OidcEvent::TrustSet {
        user: Name::from(user),
        rules: entry.trust.iter().flatten().map(trust_rule).collect(),
    });
    let links = all(&current.config.user_groups).map(|(group, entry)| OidcEvent::LinksSet {
        group: Name::from(group),
        links: entry.links.iter().flatten().map(group_link).collect(),
    });
    let people = current.people.iter().map(|(user, person)| {
        let [provider, issuer, subject] = [&person.provider, &person.issuer, &person.subject].map(Name::from);
        OidcEvent::PersonSet { user: Name::from(user), identity: Some(Identity { provider, issuer, subject }) }
    });
    trust.chain(links).chain(people)
}

/// Appends the steps for rules and links. Each runs after the other steps on its user or group.
pub(super) fn add_steps(goal: Goal<'_>, steps: &mut Vec<AccountStep>) -> Result<(), Fault> {
    add_trust_steps(goal, steps)?;
    add_link_steps(goal, steps)
}

fn add_trust_steps(goal: Goal<'_>, steps: &mut Vec<AccountStep>) -> Result<(), Fault> {
    for (name, user) in all(&goal.wanted.users) {
        let existing = get(&goal.current.config.users, name);
        let before = existing.and_then(|user| user.trust.clone()).unwrap_or_default();
        let intended_before = existing.and_then(|user| user.intended_trust.clone()).unwrap_or_default();
        let after = user.trust.as_ref().unwrap_or(&before);

        // `intended_trust` lists the rules that may admit strangers on purpose, and so cause no warning. If the file
        // omits the list, the cluster's list is used, without the rules that the file removes.
        let intended = user.intended_trust.clone().unwrap_or_else(|| &intended_before & after);
        if !intended.is_subset(after) {
            return Err(fault(&["users", name, "intended_trust"], "each of these rules must also be listed in trust"));
        }
        crate::account::oidc::warn_if_broad(
            user.trust.iter().flatten(),
            &Vec::from_iter(intended.clone()),
            "also list it in intended_trust",
        );
        if *after == before && intended == intended_before {
            continue;
        }

        let at = ["users", name, "trust"];
        let rules = Vec::from_iter(after.iter().map(trust_rule));
        rules.iter().try_for_each(|rule| rule.check()).map_err(refused(&at))?;

        let old = User { trust: Some(before.clone()), intended_trust: Some(intended_before), ..User::default() };
        let new = User { trust: Some(after.clone()), intended_trust: Some(intended), ..User::default() };
        let body = TrustRules {
            rules: Vec::from_iter(after.clone()),
            intended: user.intended_trust.clone().map(Vec::from_iter),
        };
        let request = || Request::set_trust(name, &body);
        let step = Step::towards(Kind::Users, name, Some(&old), &new, request);
        let command = OidcCommand::SetTrust { user: Name::from(name), rules, intended: None };
        add(steps, step, command, effect(&before, after));
    }
    Ok(())
}

fn add_link_steps(goal: Goal<'_>, steps: &mut Vec<AccountStep>) -> Result<(), Fault> {
    for (name, group) in all(&goal.wanted.user_groups) {
        let existing = get(&goal.current.config.user_groups, name);
        let before = existing.and_then(|group| group.links.clone()).unwrap_or_default();
        let Some(after) = group.links.as_ref().filter(|after| **after != before) else { continue };

        let at = ["user_groups", name, "links"];
        let links = Vec::from_iter(after.iter().map(group_link));
        links.iter().try_for_each(|link| link.check()).map_err(refused(&at))?;

        let [old, new] = [&before, after].map(|links| UserGroup { links: Some(links.clone()), ..UserGroup::default() });
        let request = || Request::set_links(name, &GroupLinks { links: Vec::from_iter(after.clone()) });
        let step = Step::towards(Kind::UserGroups, name, Some(&old), &new, request);
        add(steps, step, OidcCommand::SetLinks { group: Name::from(name), links }, effect(&before, after));
    }
    Ok(())
}

fn effect<T: Ord>(before: &BTreeSet<T>, after: &BTreeSet<T>) -> Effect {
    Effect::new(!after.is_subset(before), !before.is_subset(after))
}

fn add(steps: &mut Vec<AccountStep>, step: Option<Step>, command: OidcCommand, effect: Effect) {
    let Some(step) = step else { return };

    // This step must follow the others on the same object, such as its creation. Steps are later sorted by effect, so
    // its effect is raised to the greatest of theirs.
    let earlier = steps.iter().filter(|other| other.step.kind == step.kind && other.step.name == step.name);
    let effect = earlier.map(|other| other.effect).fold(effect, Effect::max);
    steps.push(AccountStep { step, command: UserCommand::Oidc(command), effect });
}
