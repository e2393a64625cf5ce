//! The accounts that OpenID Connect tokens give access to (since rules version 8).
//!
//! A trust rule lets a job sign in as an existing user. A group link gives people an account of their own, and a place
//! in a user group. The accepting node verifies the ID token; the token itself never reaches the log.

pub mod sign_in;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use self::sign_in::SignIn;
use super::right::check_within_own;
use super::user::{Right, TokenKind};
use super::{check_not_above, check_roles, find_user, user_group};
use crate::domain::command::{CommandKind, Intent};
use crate::domain::event::Event;
use crate::domain::name::{Map, Name, Set, check_name, check_range, check_text, shortened};
use crate::domain::pool_owner;
use crate::domain::refusal::Refusal;
use crate::domain::state::State;

/// Maximum number of trust rules of one user, and of links of one user group.
pub const MAX_RULES_PER_OBJECT: usize = 1_000;
/// Maximum number of trust rules in the cluster, and of links. A sign-in visits all of them.
const MAX_RULES: usize = 20_000;
/// Maximum number of claims in a trust rule.
const MAX_CLAIMS: usize = 20;
/// Maximum length of a claim's name or value, in characters.
pub const MAX_CLAIM_CHARS: usize = 500;
/// Maximum lifetime of a person's API token. Nobody tells the cluster that a person has left, so this bounds how long
/// they keep access.
pub const MAX_PERSONAL_TOKEN_MS: u64 = 30 * 24 * 3_600_000;
/// Claims that say nothing about who holds a token.
const COMMON_CLAIMS: [&str; 5] = ["iss", "aud", "exp", "nbf", "iat"];

/// Admits the ID tokens of a provider that have all of these claims, with exactly these values.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TrustRule {
    pub provider: Name,
    pub claims: BTreeMap<Name, Name>,
}

impl TrustRule {
    /// Returns the label of the logins that this rule admits, which identifies them when the rule is removed.
    #[must_use]
    pub fn label(&self) -> Name {
        let claims: String = self.claims.iter().map(|(name, value)| format!(" {name}={value}")).collect();
        shortened(&format!("{}{claims}", self.provider))
    }

    /// Validates the rule.
    ///
    /// # Errors
    /// Fails if a name or value is invalid, or if the rule would admit every token of its provider.
    pub fn check(&self) -> Result<(), Refusal> {
        check_name("provider", &self.provider)?;
        if self.claims.keys().all(|name| COMMON_CLAIMS.contains(&name.trim_start_matches('/'))) {
            return Err(OidcRefusal::NoClaims.into());
        }
        check_range("claims", self.claims.len() as u64, 1, MAX_CLAIMS as u64)?;
        self.claims
            .iter()
            .try_for_each(|(name, value)| check_claim("claim", name).and(check_claim("claim value", value)))
    }
}

/// Makes the people in a group of a provider members of a user group.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct GroupLink {
    pub provider: Name,
    pub group: Name,
}

impl GroupLink {
    /// Validates the link.
    ///
    /// # Errors
    /// Fails if a name is invalid.
    pub fn check(&self) -> Result<(), Refusal> {
        check_name("provider", &self.provider).and(check_claim("provider group", &self.group))
    }
}

/// The holder of an ID token. The issuer and the subject identify them; the provider is only the nodes' name for it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    pub provider: Name,
    pub issuer: Name,
    pub subject: Name,
}

/// Commands about OpenID Connect. New variants go at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum OidcCommand {
    /// Replaces a user's trust rules.
    SetTrust { user: Name, rules: Vec<TrustRule> },
    /// Replaces a user group's links.
    SetLinks { group: Name, links: Vec<GroupLink> },
    /// Creates a login for the actor.
    SignIn(Box<SignIn>),
}

impl OidcCommand {
    pub(super) const fn kind(&self) -> CommandKind {
        match self {
            OidcCommand::SetTrust { .. } => CommandKind::SetTrust,
            OidcCommand::SetLinks { .. } => CommandKind::SetLinks,
            OidcCommand::SignIn(_) => CommandKind::SignIn,
        }
    }

    /// Returns true if the command adds a rule or a link, which is as good as creating a credential.
    #[must_use]
    pub fn grants_access(&self, state: &State) -> bool {
        let oidc = &state.accounts.oidc;
        match self {
            OidcCommand::SetTrust { user, rules } => !is_subset(rules, &oidc.rules_of(user)),
            OidcCommand::SetLinks { group, links } => !is_subset(links, &oidc.links_of(group)),
            OidcCommand::SignIn(_) => false,
        }
    }
}

/// Events about OpenID Connect. New variants go at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum OidcEvent {
    /// A user's trust rules were replaced.
    TrustSet { user: Name, rules: Vec<TrustRule> },
    /// A user group's links were replaced.
    LinksSet { group: Name, links: Vec<GroupLink> },
    /// An account now belongs to this person, or has become an ordinary account.
    PersonSet { user: Name, identity: Option<Identity> },
    /// An ID token was exchanged for a login. This changes nothing; it tells an auditor who signed in.
    SignedIn { user: Name, identity: Identity },
}

impl OidcEvent {
    /// Returns the user or user group that the event is about.
    #[must_use]
    pub const fn object(&self) -> &Name {
        match self {
            OidcEvent::TrustSet { user: name, .. }
            | OidcEvent::LinksSet { group: name, .. }
            | OidcEvent::PersonSet { user: name, .. }
            | OidcEvent::SignedIn { user: name, .. } => name,
        }
    }
}

impl From<OidcEvent> for Event {
    fn from(event: OidcEvent) -> Event {
        Event::Oidc(Box::new(event))
    }
}

/// Refusals about OpenID Connect. New variants go at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum OidcRefusal {
    /// A trust rule has no claim that tells one holder from another.
    NoClaims,
    /// The user is disabled, or does not trust this holder.
    NotTrusted { user: Name },
    /// The person is in no linked group.
    NoLinkedGroup,
    /// A new person's name is that of another account.
    NameInUse { user: Name },
    /// A person's account cannot have a password, a trust rule or an unrestricted token.
    PersonalAccount { user: Name },
    /// The change would leave only administrators who depend on a provider.
    LastPassword { user: Name },
}

impl From<OidcRefusal> for Refusal {
    fn from(refusal: OidcRefusal) -> Refusal {
        Refusal::Oidc(refusal)
    }
}

/// Trust rules, group links and people. Empty before rules version 8.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Oidc {
    /// The rules of each user who has any.
    pub trust: Map<Name, Set<TrustRule>>,
    /// The links of each user group that has any.
    pub links: Map<Name, Set<GroupLink>>,
    people: Map<Name, Identity>,
    /// User names by issuer and subject.
    by_subject: Map<(Name, Name), Name>,
}

impl Oidc {
    #[must_use]
    pub fn rules_of(&self, user: &str) -> Set<TrustRule> {
        self.trust.get(user).cloned().unwrap_or_default()
    }

    #[must_use]
    pub fn links_of(&self, group: &str) -> Set<GroupLink> {
        self.links.get(group).cloned().unwrap_or_default()
    }

    /// Returns the person that an account belongs to, or `None` for an ordinary account.
    #[must_use]
    pub fn person(&self, user: &str) -> Option<&Identity> {
        self.people.get(user)
    }

    /// Returns the name of a person's account, if they have one.
    #[must_use]
    pub fn account_of(&self, identity: &Identity) -> Option<&Name> {
        self.by_subject.get(&(identity.issuer.clone(), identity.subject.clone()))
    }

    /// Returns the events that rebuild this state, for a checkpoint.
    pub(in crate::domain) fn events(&self) -> impl Iterator<Item = OidcEvent> {
        let trust = self.trust.clone().into_iter();
        let trust = trust.map(|(user, rules)| OidcEvent::TrustSet { user, rules: Vec::from_iter(rules) });
        let links = self.links.clone().into_iter();
        let links = links.map(|(group, links)| OidcEvent::LinksSet { group, links: Vec::from_iter(links) });
        let people = self.people.clone().into_iter();
        trust.chain(links).chain(people.map(|(user, identity)| OidcEvent::PersonSet { user, identity: Some(identity) }))
    }

    pub(in crate::domain) fn apply(&mut self, event: &OidcEvent) {
        match event {
            OidcEvent::TrustSet { user, rules } => replace(&mut self.trust, user, rules),
            OidcEvent::LinksSet { group, links } => replace(&mut self.links, group, links),
            OidcEvent::PersonSet { user, identity } => self.set_person(user, identity.as_ref()),
            OidcEvent::SignedIn { .. } => {}
        }
    }

    pub(super) fn remove_user(&mut self, user: &Name) {
        self.trust.remove(user);
        self.set_person(user, None);
    }

    fn set_person(&mut self, user: &Name, identity: Option<&Identity>) {
        if let Some(Identity { issuer, subject, .. }) = self.people.remove(user) {
            self.by_subject.remove(&(issuer, subject));
        }
        if let Some(identity) = identity {
            self.by_subject.insert((identity.issuer.clone(), identity.subject.clone()), user.clone());
            self.people.insert(user.clone(), identity.clone());
        }
    }
}

fn replace<T: Ord + Clone>(all: &mut Map<Name, Set<T>>, name: &Name, items: &[T]) {
    if items.is_empty() {
        all.remove(name);
    } else {
        all.insert(name.clone(), items.iter().cloned().collect());
    }
}

fn is_subset<T: Ord + Clone>(items: &[T], of: &Set<T>) -> bool {
    items.iter().all(|item| of.contains(item))
}

fn check_claim(what: &str, text: &str) -> Result<(), Refusal> {
    check_range(&format!("the length of a {what}"), text.chars().count() as u64, 1, MAX_CLAIM_CHARS as u64)?;
    check_text(what, text, MAX_CLAIM_CHARS)
}

/// Checks the limits for giving one object `count` rules or links.
fn check_count<T: Ord + Clone>(what: &str, all: &Map<Name, Set<T>>, name: &Name, count: usize) -> Result<(), Refusal> {
    check_range(what, count as u64, 0, MAX_RULES_PER_OBJECT as u64)?;
    let others: usize = all.iter().filter(|(other, _)| *other != name).map(|(_, items)| items.len()).sum();
    if others + count > MAX_RULES {
        Err(Refusal::TooMany { what: what.into(), limit: MAX_RULES as u64 })
    } else {
        Ok(())
    }
}

pub(super) fn decide(state: &State, intent: &Intent, command: &OidcCommand) -> Result<Vec<Event>, Refusal> {
    match command {
        OidcCommand::SetTrust { user, rules } => set_trust(state, intent, user, rules),
        OidcCommand::SetLinks { group, links } => set_links(state, intent, group, links),
        OidcCommand::SignIn(request) => sign_in::decide(state, intent, request),
    }
}

/// Replaces a user's rules, and ends the logins that the removed ones admitted.
fn set_trust(state: &State, intent: &Intent, user: &Name, rules: &[TrustRule]) -> Result<Vec<Event>, Refusal> {
    check_not_above(state, intent, user, find_user(state, user)?)?;
    if pool_owner::owned_by(state, user).next().is_some() {
        check_within_own(state, &intent.actor, &[Right::View])?;
    }
    check_count("trust rules", &state.accounts.oidc.trust, user, rules.len())?;
    rules.iter().try_for_each(TrustRule::check)?;
    let (before, after): (_, Set<TrustRule>) = (state.accounts.oidc.rules_of(user), rules.iter().cloned().collect());
    if before == after {
        return Ok(Vec::new());
    }
    check_not_personal(state, user)?;
    let removed: Set<Name> = before.iter().filter(|rule| !after.contains(*rule)).map(TrustRule::label).collect();
    let logins = state.accounts.tokens.of_user(user).filter(|token| token.kind == TokenKind::Job);
    let ids: Vec<u64> = logins.filter(|token| removed.contains(&token.label)).map(|token| token.id).collect();
    let mut events = vec![OidcEvent::TrustSet { user: user.clone(), rules: Vec::from_iter(after) }.into()];
    events.extend((!ids.is_empty()).then_some(Event::TokensEnded { ids }));
    Ok(events)
}

/// Replaces a group's links. If one is removed, the people of its provider leave the group. Those whom another link
/// admits rejoin at their next sign-in.
fn set_links(state: &State, intent: &Intent, name: &Name, links: &[GroupLink]) -> Result<Vec<Event>, Refusal> {
    let oidc = &state.accounts.oidc;
    let group = user_group::find_group(state, name)?;
    check_roles(state, intent, &group.roles)?;
    if state.pools.owners.values().any(|owner| owner == name) {
        check_within_own(state, &intent.actor, &[Right::View])?;
    }
    check_count("group links", &oidc.links, name, links.len())?;
    links.iter().try_for_each(GroupLink::check)?;
    let (before, after): (_, Set<GroupLink>) = (oidc.links_of(name), links.iter().cloned().collect());
    if before == after {
        return Ok(Vec::new());
    }
    let removed: Set<Name> =
        before.iter().filter(|link| !after.contains(*link)).map(|link| link.provider.clone()).collect();
    let leaves = |user: &&Name| oidc.person(user).is_some_and(|person| removed.contains(&person.provider));
    let left: Vec<Name> = group.members.iter().filter(leaves).cloned().collect();
    let mut events = vec![OidcEvent::LinksSet { group: name.clone(), links: Vec::from_iter(after) }.into()];
    events.extend((!left.is_empty()).then(|| Event::UserGroupMembers { name: name.clone(), joined: Vec::new(), left }));
    Ok(events)
}

/// Refuses a credential that would let a person in without their provider, and for longer than it allows.
pub(super) fn check_not_personal(state: &State, user: &Name) -> Result<(), Refusal> {
    match state.accounts.oidc.person(user) {
        Some(_) => Err(OidcRefusal::PersonalAccount { user: user.clone() }.into()),
        None => Ok(()),
    }
}

/// Allows a person only tokens that expire soon and cannot create their own successors.
pub(super) fn check_token(state: &State, user: &Name, kind: TokenKind, ttl_ms: u64) -> Result<(), Refusal> {
    if kind != TokenKind::Restricted {
        return check_not_personal(state, user);
    }
    state.accounts.oidc.person(user).map_or(Ok(()), |_| check_range("ttl_ms", ttl_ms, 1_000, MAX_PERSONAL_TOKEN_MS))
}
