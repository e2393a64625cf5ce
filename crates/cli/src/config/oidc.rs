//! Plans the changes to trust rules and group links.
//!
//! The accounts of people, and their membership of linked groups, come from their provider. A file neither lists nor
//! removes them.

use std::collections::BTreeSet;

use quartermaster_client::Request;
use quartermaster_client::types::{GroupLink, GroupLinks, TrustRule, TrustRules};
use quartermaster_core::domain::account::oidc::{Identity, OidcCommand, OidcEvent};
use quartermaster_core::domain::account::user::UserCommand;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::rules::Rules as _;
use quartermaster_presentation::convert::{group_link, trust_rule};

use super::current::Current;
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
pub(super) fn without_people(found: &Current) -> Config {
    let mut config = found.config.clone();
    config.users.iter_mut().for_each(|users| users.retain(|name, _| !found.people.contains_key(name)));
    for (_, group) in config.user_groups.iter_mut().flatten().filter(|(_, group)| is_linked(group)) {
        group.members.iter_mut().for_each(|members| members.retain(|name| !found.people.contains_key(name)));
    }
    config
}

/// Adds the people who are in a linked group to the members that the file lists for it.
pub(super) fn keep_people(wanted: &mut Config, found: &Current) {
    for (name, group) in wanted.user_groups.iter_mut().flatten() {
        let before = get(&found.config.user_groups, name).filter(|before| is_linked(before));
        if let (Some(members), Some(before)) = (&mut group.members, before) {
            members.extend(before.members.iter().flatten().filter(|name| found.people.contains_key(*name)).cloned());
        }
    }
}

/// Returns the events that give a simulated state the cluster's rules, links and people.
pub(super) fn events(found: &Current) -> impl Iterator<Item = OidcEvent> {
    let trust = all(&found.config.users).map(|(user, its)| OidcEvent::TrustSet {
        user: Name::from(user),
        rules: its.trust.iter().flatten().map(trust_rule).collect(),
    });
    let links = all(&found.config.user_groups).map(|(group, its)| OidcEvent::LinksSet {
        group: Name::from(group),
        links: its.links.iter().flatten().map(group_link).collect(),
    });
    let people = found.people.iter().map(|(user, person)| {
        let [provider, issuer, subject] = [&person.provider, &person.issuer, &person.subject].map(Name::from);
        OidcEvent::PersonSet { user: Name::from(user), identity: Some(Identity { provider, issuer, subject }) }
    });
    trust.chain(links).chain(people)
}

/// Appends the steps for rules and links. Each runs after the other steps on its user or group.
pub(super) fn add_steps(goal: Goal<'_>, steps: &mut Vec<AccountStep>) -> Result<(), Fault> {
    let (wanted, found) = (goal.wanted, &goal.found.config);
    for (name, user) in all(&wanted.users) {
        let current = get(&found.users, name);
        let before = current.and_then(|user| user.trust.clone()).unwrap_or_default();
        let marked = current.and_then(|user| user.intended_trust.clone()).unwrap_or_default();
        let after = user.trust.as_ref().unwrap_or(&before);
        let intended = user.intended_trust.clone().unwrap_or_else(|| &marked & after);
        if !intended.is_subset(after) {
            return Err(fault(&["users", name, "intended_trust"], "each of these rules must also be listed in trust"));
        }
        crate::account::oidc::warn_if_broad(
            user.trust.iter().flatten(),
            &Vec::from_iter(intended.clone()),
            "also list it in intended_trust",
        );
        if *after == before && (intended == marked || !goal.found.rules.tracks_access()) {
            continue;
        }

        let (at, rules) = (["users", name, "trust"], Vec::from_iter(after.iter().map(trust_rule)));
        rules.iter().try_for_each(|rule| rule.check()).map_err(refused(&at))?;
        let [old, new] = [(&before, marked), (after, intended)].map(|(rules, marks)| User {
            trust: Some(rules.clone()),
            intended_trust: Some(marks),
            ..User::default()
        });
        let body = TrustRules {
            rules: Vec::from_iter(after.clone()),
            intended: user.intended_trust.clone().map(Vec::from_iter),
        };
        let request = || Request::set_trust(name, &body);
        let step = Step::towards((Kind::Users, name), (Some(&old), &new), request);
        add(
            goal,
            &at,
            steps,
            step,
            OidcCommand::SetTrust { user: Name::from(name), rules, intended: None },
            effect(&before, after),
        )?;
    }
    for (name, group) in all(&wanted.user_groups) {
        let before = get(&found.user_groups, name).and_then(|group| group.links.clone()).unwrap_or_default();
        let Some(after) = group.links.as_ref().filter(|after| **after != before) else { continue };
        let (at, links) = (["user_groups", name, "links"], Vec::from_iter(after.iter().map(group_link)));
        links.iter().try_for_each(|link| link.check()).map_err(refused(&at))?;
        let [old, new] = [&before, after].map(|links| UserGroup { links: Some(links.clone()), ..UserGroup::default() });
        let request = || Request::set_links(name, &GroupLinks { links: Vec::from_iter(after.clone()) });
        let step = Step::towards((Kind::UserGroups, name), (Some(&old), &new), request);
        add(goal, &at, steps, step, OidcCommand::SetLinks { group: Name::from(name), links }, effect(&before, after))?;
    }
    Ok(())
}

fn effect<T: Ord>(before: &BTreeSet<T>, after: &BTreeSet<T>) -> Effect {
    Effect::of(!after.is_subset(before), !before.is_subset(after))
}

fn add(
    goal: Goal<'_>,
    at: &[&str],
    steps: &mut Vec<AccountStep>,
    step: Option<Step>,
    command: OidcCommand,
    effect: Effect,
) -> Result<(), Fault> {
    if !goal.found.rules.has_oidc() {
        return Err(fault(at, "OpenID Connect requires a cluster upgrade: run quartermaster cluster upgrade"));
    }
    let Some(step) = step else { return Ok(()) };
    let earlier = steps.iter().filter(|other| other.step.kind == step.kind && other.step.name == step.name);
    let effect = earlier.map(|other| other.effect).fold(effect, Effect::max);
    steps.push(AccountStep { step, command: UserCommand::Oidc(command), effect });
    Ok(())
}
