//! The accounts that OpenID Connect tokens give access to (since rules version 8).
//!
//! A *provider*, such as a CI platform, signs *ID tokens*, whose *claims* describe a job or a person (the *subject*). A
//! *trust rule* lets a job sign in as an existing user if its ID token has certain claims. A *person* is a user who
//! signs in through a provider. A *group link* gives the people in one of the provider's groups an account of their
//! own, and a place in a user group. A *voucher* lists the groups that a person was in at their last sign-in.
//!
//! The accepting node verifies the ID token; the token itself never reaches the log.
//!
//! A trust rule is *broad* if none of its claims is known to identify the holder, so that strangers might match it. An
//! administrator can *mark* such a rule as intended.

mod legacy;
pub mod people;
pub mod sign_in;
mod trust;

use serde::{Deserialize, Serialize};

use self::sign_in::SignIn;
pub use self::trust::TrustRule;
use super::right::check_within_own;
use super::user::{Right, TokenKind};
use super::{check_roles, derived, user_group};
use crate::codec::blake3::blake3;
use crate::domain::command::Intent;
use crate::domain::event::Event;
use crate::domain::name::{Map, Name, Set, check_name, check_range, check_text};
use crate::domain::refusal::Refusal;
use crate::domain::state::State;
use crate::domain::stored::oidc::StoredOidcCommand;
use crate::domain::stored::words::Word;
use crate::domain::time::Moment;

/// Maximum number of trust rules of one user, and of links of one user group.
pub const MAX_RULES_PER_OBJECT: usize = 1_000;
/// Maximum number of trust rules in the cluster, and of links. A sign-in visits all of them.
const MAX_RULES: usize = 20_000;
/// Maximum length of a claim's name or value, in characters.
pub const MAX_CLAIM_CHARS: usize = 500;
/// Maximum lifetime of a person's API token. Nobody tells the cluster that a person has left, so this bounds how long
/// they keep access.
pub const MAX_PERSONAL_TOKEN_MS: u64 = 30 * 24 * 3_600_000;

/// A hash of a claim or a group. It lets a later rule or link be matched, without storing what the provider has said.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Fingerprint([u8; 8]);

impl Fingerprint {
    fn of(parts: &[&str]) -> Fingerprint {
        let hash = blake3(&[parts.join("\0").as_bytes()]);
        Fingerprint(std::array::from_fn(|at| hash[at]))
    }

    #[must_use]
    pub fn of_claim(provider: &str, name: &str, value: &str) -> Fingerprint {
        Fingerprint::of(&[provider, &trust::canonical(name), value])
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
        check_name(Word::PROVIDER, &self.provider).and(check_claim(
            Word::PROVIDER_GROUP,
            Word::LENGTH_OF_PROVIDER_GROUP,
            &self.group,
        ))
    }
}

/// The holder of an ID token. The issuer and the subject identify them. `provider` is only the name that the nodes'
/// configuration gives to the issuer.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Identity {
    pub provider: Name,
    pub issuer: Name,
    pub subject: Name,
}

/// What a provider said when a person last signed in.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Voucher {
    pub at: Moment,
    pub groups: Vec<Fingerprint>,
}

/// Commands about OpenID Connect.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredOidcCommand", into = "StoredOidcCommand")]
pub enum OidcCommand {
    /// Replaces a user's trust rules.
    SetTrust {
        user: Name,
        rules: Vec<TrustRule>,
        /// The rules that are broad on purpose. If this is absent, each rule that stays is still marked as intended if
        /// it was before.
        intended: Option<Vec<TrustRule>>,
    },
    /// Replaces a user group's links.
    SetLinks { group: Name, links: Vec<GroupLink> },
    /// Creates a login for the actor.
    SignIn(Box<SignIn>),
    /// Ties an existing account to an identity, whose holder then signs in to it through the provider.
    Attach { user: Name, identity: Box<Identity> },
    /// Moves all people of the issuer `from` to another one.
    MovePeople { from: Name, provider: Name, issuer: Name },
}

impl OidcCommand {
    /// Returns true if the command adds a rule, a link or an identity, which is as good as creating a credential.
    #[must_use]
    pub fn grants_access(&self, state: &State) -> bool {
        let oidc = &state.accounts.oidc;
        match self {
            OidcCommand::SetLinks { group, links } => !is_subset(links, &oidc.links_of(group)),
            OidcCommand::SetTrust { user, rules, intended } => {
                !is_subset(rules, &oidc.rules_of(user))
                    || !is_subset(intended.as_deref().unwrap_or_default(), &oidc.intended_of(user))
            }
            OidcCommand::Attach { .. } | OidcCommand::MovePeople { .. } => true,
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
    /// These of a user's rules are broad on purpose. This and all later variants exist since rules version 9.
    TrustMarked { user: Name, rules: Vec<TrustRule> },
    /// The groups that the provider has named for a person were recorded.
    Vouched { user: Name, voucher: Voucher },
    /// A disabled person has lost their account, and gets no new one.
    Banned { user: Name, identity: Identity },
    /// All people and bans of the issuer `from` were moved to another one.
    PeopleMoved { from: Name, provider: Name, issuer: Name },
    /// A job's login has these sorted claims, and has announced that it needs a seat of each of these types.
    JobAdmitted { user: Name, token: u64, claims: Vec<Fingerprint>, seat_types: Vec<Name> },
    /// A job's login has expired, and is kept for its seats.
    LoginLapsed { user: Name, token: u64, until: Moment },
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
    /// The change would leave nobody who has all rights and needs no provider.
    LastFullAdministrator { user: Name },
    /// The person's earlier account was disabled.
    Banned,
    /// The identity already belongs to this account.
    IdentityInUse { user: Name },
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
    /// The rules that are broad on purpose, by user.
    intended: Map<Name, Set<TrustRule>>,
    vouchers: Map<Name, Voucher>,
    /// The disabled people who no longer have an account, and the name that it had.
    bans: Map<Identity, Name>,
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

    /// Returns the rules of a user that are marked as broad on purpose.
    #[must_use]
    pub fn intended_of(&self, user: &str) -> Set<TrustRule> {
        self.intended.get(user).cloned().unwrap_or_default()
    }

    /// Returns the broad rules of a user that nobody has marked as intended.
    pub fn unintended_of(&self, user: &str) -> impl Iterator<Item = &TrustRule> + use<'_> {
        let intended = self.intended_of(user);
        self.trust.get(user).into_iter().flatten().filter(move |rule| rule.is_broad() && !intended.contains(*rule))
    }

    /// Returns when a person last signed in, unless that was before rules version 9.
    #[must_use]
    pub fn vouched_at(&self, user: &str) -> Option<Moment> {
        self.vouchers.get(user).map(|voucher| voucher.at)
    }

    /// Returns the identities of all people, including the banned ones.
    pub fn identities(&self) -> impl Iterator<Item = &Identity> {
        self.people.values().chain(self.bans.keys())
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
        // The ignored field is rebuilt.
        let Oidc { trust, links, people, intended, vouchers, bans, by_subject: _ } = self;

        let trust = trust.clone().into_iter();
        let trust = trust.map(|(user, rules)| OidcEvent::TrustSet { user, rules: Vec::from_iter(rules) });
        let links = links.clone().into_iter();
        let links = links.map(|(group, links)| OidcEvent::LinksSet { group, links: Vec::from_iter(links) });
        let people = people.clone().into_iter();
        let people = people.map(|(user, identity)| OidcEvent::PersonSet { user, identity: Some(identity) });

        let marks = intended.clone().into_iter();
        let marks = marks.map(|(user, rules)| OidcEvent::TrustMarked { user, rules: Vec::from_iter(rules) });
        let vouchers = vouchers.clone().into_iter().map(|(user, voucher)| OidcEvent::Vouched { user, voucher });
        let bans = bans.clone().into_iter().map(|(identity, user)| OidcEvent::Banned { user, identity });
        trust.chain(links).chain(people).chain(marks).chain(vouchers).chain(bans)
    }

    pub(in crate::domain) fn apply(&mut self, event: &OidcEvent) {
        match event {
            OidcEvent::TrustSet { user, rules } => {
                replace(&mut self.trust, user, rules);
                let marked = Vec::from_iter(self.intended_of(user).intersection(self.rules_of(user)));
                replace(&mut self.intended, user, &marked);
            }
            OidcEvent::LinksSet { group, links } => replace(&mut self.links, group, links),
            OidcEvent::PersonSet { user, identity } => {
                self.vouchers.remove(user);
                self.set_person(user, identity.as_ref());
                if let Some(identity) = identity {
                    self.bans.remove(identity);
                }
            }
            OidcEvent::TrustMarked { user, rules } => replace(&mut self.intended, user, rules),
            OidcEvent::Vouched { user, voucher } => _ = self.vouchers.insert(user.clone(), voucher.clone()),
            OidcEvent::Banned { user, identity } => _ = self.bans.insert(identity.clone(), user.clone()),
            OidcEvent::PeopleMoved { from, provider, issuer } => self.move_people(from, provider, issuer),
            OidcEvent::SignedIn { .. } | OidcEvent::JobAdmitted { .. } | OidcEvent::LoginLapsed { .. } => {}
        }
    }

    fn move_people(&mut self, from: &Name, provider: &Name, issuer: &Name) {
        let moved = |old: Identity| Identity { provider: provider.clone(), issuer: issuer.clone(), ..old };
        for (user, identity) in self.people.clone().into_iter().filter(|(_, identity)| identity.issuer == *from) {
            self.set_person(&user, Some(&moved(identity)));
        }
        for (identity, user) in self.bans.clone().into_iter().filter(|(identity, _)| identity.issuer == *from) {
            self.bans.remove(&identity);
            self.bans.insert(moved(identity), user);
        }
    }

    pub(super) fn remove_user(&mut self, user: &Name) {
        self.trust.remove(user);
        self.intended.remove(user);
        self.vouchers.remove(user);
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

pub(in crate::domain) fn evolve(state: &mut State, event: &OidcEvent) {
    state.accounts.oidc.apply(event);
    if let OidcEvent::JobAdmitted { token, claims, seat_types, .. } = event {
        derived::job_admitted(state, *token, claims, seat_types);
    } else if let OidcEvent::LoginLapsed { token, until, .. } = event {
        derived::login_lapsed(state, *token, *until);
    }
}

fn replace<T: Ord + Clone>(all: &mut Map<Name, Set<T>>, name: &Name, items: &[T]) {
    if items.is_empty() {
        all.remove(name);
    } else {
        all.insert(name.clone(), items.iter().cloned().collect());
    }
}

fn is_subset<T: Ord + Clone>(items: &[T], superset: &Set<T>) -> bool {
    items.iter().all(|item| superset.contains(item))
}

fn check_claim(what: Word, its_length: Word, text: &str) -> Result<(), Refusal> {
    check_range(its_length, text.chars().count() as u64, 1, MAX_CLAIM_CHARS as u64)?;
    check_text(what, text, MAX_CLAIM_CHARS)
}

/// Checks the limits for giving one object `count` rules or links.
fn check_count<T: Ord + Clone>(what: Word, all: &Map<Name, Set<T>>, name: &Name, count: usize) -> Result<(), Refusal> {
    check_range(what.clone(), count as u64, 0, MAX_RULES_PER_OBJECT as u64)?;
    let others: usize = all.iter().filter(|(other, _)| *other != name).map(|(_, items)| items.len()).sum();
    if others + count > MAX_RULES { Err(Refusal::TooMany { what, limit: MAX_RULES as u64 }) } else { Ok(()) }
}

pub(super) fn decide(state: &State, intent: &Intent, command: &OidcCommand) -> Result<Vec<Event>, Refusal> {
    legacy::check_supported(state.rules, command)?;

    match command {
        OidcCommand::SetLinks { group, links } => set_links(state, intent, group, links),
        OidcCommand::SignIn(request) => sign_in::decide(state, intent, request),
        OidcCommand::SetTrust { user, rules, intended } => trust::set(state, intent, user, rules, intended.as_deref()),
        OidcCommand::Attach { user, identity } => people::attach(state, intent, user, identity),
        OidcCommand::MovePeople { from, provider, issuer } => people::move_all(state, intent, from, provider, issuer),
    }
}

/// Replaces a group's links. If one is removed, the people of its provider leave the group, unless another link is
/// known to admit them.
fn set_links(state: &State, intent: &Intent, name: &Name, links: &[GroupLink]) -> Result<Vec<Event>, Refusal> {
    let oidc = &state.accounts.oidc;
    let group = user_group::find_group(state, name)?;
    check_roles(state, intent, &group.roles)?;
    // The members of a group can view the pools that it owns, and the actor must have any right that they give away.
    if state.pools.owners.values().any(|owner| owner == name) {
        check_within_own(state, &intent.actor, &[Right::View])?;
    }
    check_count(Word::GROUP_LINKS, &oidc.links, name, links.len())?;
    links.iter().try_for_each(GroupLink::check)?;

    let before = oidc.links_of(name);
    let after: Set<GroupLink> = links.iter().cloned().collect();
    if before == after {
        return Ok(Vec::new());
    }

    let providers_of_removed_links: Set<Name> =
        before.iter().filter(|link| !after.contains(*link)).map(|link| link.provider.clone()).collect();
    let remaining = people::Links::new(&after);
    let leaves = |user: &&Name| {
        oidc.person(user).is_some_and(|person| providers_of_removed_links.contains(&person.provider))
            && remaining.admit(state, user) != Some(true)
    };
    let left: Vec<Name> = group.members.iter().filter(leaves).cloned().collect();

    let mut events = vec![OidcEvent::LinksSet { group: name.clone(), links: after.iter().cloned().collect() }.into()];
    if !left.is_empty() {
        events.push(Event::UserGroupMembers { name: name.clone(), joined: Vec::new(), left });
    }
    events.extend(people::end_unlinked(state, name, &after));
    Ok(events)
}

/// Refuses if the account belongs to a person. A password, trust rule or unrestricted token would let them in even
/// after their provider has withdrawn their access.
pub(super) fn check_not_personal(state: &State, user: &Name) -> Result<(), Refusal> {
    match state.accounts.oidc.person(user) {
        Some(_) => Err(OidcRefusal::PersonalAccount { user: user.clone() }.into()),
        None => Ok(()),
    }
}

/// Allows a person only tokens that expire soon and cannot be used to create further tokens.
pub(super) fn check_token(state: &State, user: &Name, kind: TokenKind, ttl_ms: u64) -> Result<(), Refusal> {
    if kind != TokenKind::Restricted {
        return check_not_personal(state, user);
    }
    if state.accounts.oidc.person(user).is_none() {
        return Ok(());
    }
    check_range(Word::TTL_MS, ttl_ms, 1_000, MAX_PERSONAL_TOKEN_MS)
}
