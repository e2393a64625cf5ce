//! Turns a verified ID token into a login. The actor of the command is the account to sign in to, so that the account's
//! limits apply.
//!
//! A CI job signs in to an existing account, which must have a trust rule that matches the token's claims. A person
//! gets an account of their own, if one of their groups at the identity provider is linked to a user group. The groups
//! that the provider has named are stored as the person's voucher.

use serde::{Deserialize, Serialize};

use super::{Fingerprint, GroupLink, Identity, OidcEvent, OidcRefusal, TrustRule, Voucher, check_claim, people};
use crate::codec::sha256::Hash;
use crate::domain::account::right::live_user;
use crate::domain::account::user::{Token, TokenKind, User};
use crate::domain::account::user_group::{MAX_GROUP_MEMBERS, MAX_GROUPS_PER_USER};
use crate::domain::account::{MAX_TOKENS, MAX_USERS, TokenRequest, check_not_system, create_token, license};
use crate::domain::command::Intent;
use crate::domain::event::Event;
use crate::domain::evolve;
use crate::domain::name::{MAX_NAME_CHARS, Name, Set, check_new_name, check_range, check_text};
use crate::domain::refusal::Refusal;
use crate::domain::state::State;
use crate::domain::stored::words::Word;

/// Maximum number of job logins of one user. A whole fleet may share a user. At the limit, a new login evicts the oldest
/// one that has no seat.
pub const MAX_JOB_LOGINS_PER_USER: usize = 50_000;
/// Jobs can sign in only while the cluster has fewer tokens than this, so that there is always room for other logins.
const MAX_TOKENS_FOR_JOBS: usize = MAX_TOKENS / 2;
/// Maximum number of seat types that a job announces when it signs in.
const MAX_ANNOUNCED_TYPES: u64 = 100;

/// A sign-in with an ID token that the accepting node has verified.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignIn {
    pub identity: Identity,
    pub holder: Holder,
    /// SHA-256 of the new login's token.
    pub hash: Hash,
}

/// What the node has found in the ID token. New variants go at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Holder {
    /// A job whose token has the claims of this rule.
    Job(TrustRule),
    /// A person in these groups of the provider. Groups that no link names may be left out.
    Person(Vec<Name>),
    /// Like `Job`, with all claims of the token, and the seat types that the job will ask for (since rules version 9).
    DescribedJob { rule: TrustRule, claims: Vec<Fingerprint>, seat_types: Vec<Name> },
}

pub(super) fn decide(state: &State, intent: &Intent, request: &SignIn) -> Result<Vec<Event>, Refusal> {
    check_claim(Word::SUBJECT, Word::LENGTH_OF_SUBJECT, &request.identity.subject)?;
    match &request.holder {
        Holder::Job(rule) => sign_in_job(state, &intent.actor.user, request, rule),
        Holder::Person(groups) => sign_in_person(state, intent, request, groups),
        Holder::DescribedJob { rule, claims, seat_types } => {
            check_range(Word::SEAT_TYPES, seat_types.len() as u64, 0, MAX_ANNOUNCED_TYPES)?;
            seat_types.iter().try_for_each(|name| check_text(Word::SEAT_TYPE, name, MAX_NAME_CHARS))?;

            let user = intent.actor.user.clone();
            let mut events = sign_in_job(state, &user, request, rule)?;
            if state.rules.tracks_access() {
                let claims = Vec::from_iter(claims.iter().copied().collect::<Set<Fingerprint>>());
                // This is the id that `sign_in_job` has given to the new token. The event goes right after `SignedIn`.
                let token = state.accounts.next_token;
                events.insert(1, OidcEvent::JobAdmitted { user, token, claims, seat_types: seat_types.clone() }.into());
            }
            Ok(events)
        }
    }
}

fn signed_in(user: &Name, request: &SignIn) -> Event {
    OidcEvent::SignedIn { user: user.clone(), identity: request.identity.clone() }.into()
}

fn sign_in_job(state: &State, user: &Name, request: &SignIn, rule: &TrustRule) -> Result<Vec<Event>, Refusal> {
    let is_trusted = rule.provider == request.identity.provider && state.accounts.oidc.rules_of(user).contains(rule);
    if !is_trusted || live_user(state, user).is_none() {
        return Err(OidcRefusal::NotTrusted { user: user.clone() }.into());
    }

    let tokens = &state.accounts.tokens;
    if tokens.with_hash(&request.hash).is_some() {
        return Err(Refusal::BadName { what: Word::TOKEN_HASH, name: Name::default() });
    }

    let mut events = vec![signed_in(user, request)];
    if tokens.job_logins_of(user) >= MAX_JOB_LOGINS_PER_USER {
        let oldest = tokens
            .of_user(user)
            .find(|token| token.kind == TokenKind::Job && !state.accounts.derived.has_seats(token.id));
        events.extend(oldest.map(|oldest| Event::TokensEnded { ids: vec![oldest.id] }));
    } else if tokens.len() >= MAX_TOKENS_FOR_JOBS {
        return Err(Refusal::TooMany { what: Word::TOKENS, limit: MAX_TOKENS_FOR_JOBS as u64 });
    }

    let token = Token {
        id: state.accounts.next_token,
        version: 1,
        user: user.clone(),
        hash: request.hash,
        kind: TokenKind::Job,
        label: rule.label(),
        created: state.now,
        expires: state.now.plus_ms(state.settings.session_ms),
    };
    events.push(Event::TokenPut { token });
    Ok(events)
}

/// Signs a person in, creating their account if necessary, and sets their membership of all linked groups. A person who
/// is no longer in any of them gets no login, and loses their tokens.
fn sign_in_person(state: &State, intent: &Intent, request: &SignIn, groups: &[Name]) -> Result<Vec<Event>, Refusal> {
    let oidc = &state.accounts.oidc;
    let user = &intent.actor.user;
    let identity = &request.identity;

    let groups: Set<Name> = groups.iter().cloned().collect();
    let admits = |link: &GroupLink| link.provider == identity.provider && groups.contains(&link.group);
    let linked = oidc.links.iter().filter(|(_, links)| links.iter().any(admits));
    let linked: Set<Name> = linked.map(|(group, _)| group.clone()).collect();

    let mut events = match oidc.account_of(identity) {
        Some(account) if account == user => Vec::new(),
        Some(_) => return Err(OidcRefusal::NotTrusted { user: user.clone() }.into()),
        None if linked.is_empty() => return Err(OidcRefusal::NoLinkedGroup.into()),
        None => {
            people::check_not_banned(state, identity)?;
            vec![new_account(state, user)?]
        }
    };
    if oidc.person(user) != Some(identity) {
        events.push(OidcEvent::PersonSet { user: user.clone(), identity: Some(identity.clone()) }.into());
    }
    events.extend(memberships(state, user, &linked)?);

    if linked.is_empty() {
        events.extend(revoke_access(state, user));
        // A refusal cannot change the state. If there is access to revoke, the command succeeds without a login.
        return if events.is_empty() { Err(OidcRefusal::NoLinkedGroup.into()) } else { Ok(events) };
    }

    license::check_seats(state, &events)?;
    let mut after = state.clone();
    events.iter().for_each(|event| evolve(&mut after, event));
    if live_user(&after, user).is_none() {
        return Err(OidcRefusal::NotTrusted { user: user.clone() }.into());
    }

    if state.rules.tracks_access() {
        let voucher = Voucher { at: state.now, groups: groups.iter().map(|group| Fingerprint::of(&[group])).collect() };
        events.push(OidcEvent::Vouched { user: user.clone(), voucher }.into());
    }

    let group_count = after.accounts.user_groups.of_user(user).count();
    check_range(Word::GROUPS_OF_USER, group_count as u64, 0, MAX_GROUPS_PER_USER as u64)?;

    let label = &identity.provider;
    let ttl_ms = state.settings.session_ms;
    let login = TokenRequest { user, hash: request.hash, kind: TokenKind::Session, label, ttl_ms };
    events.push(signed_in(user, request));
    events.extend(create_token(&after, intent, &login)?);
    Ok(events)
}

/// Returns the events that revoke a person's tokens, and clear the groups that their provider has vouched for.
fn revoke_access(state: &State, user: &Name) -> Vec<Event> {
    let mut events = Vec::new();
    let ids: Vec<u64> = state.accounts.tokens.of_user(user).map(|token| token.id).collect();
    if !ids.is_empty() {
        events.push(Event::TokensEnded { ids });
    }

    if let Some(last) = state.accounts.oidc.vouchers.get(user).filter(|last| !last.groups.is_empty()) {
        let voucher = Voucher { at: last.at, groups: Vec::new() };
        events.push(OidcEvent::Vouched { user: user.clone(), voucher }.into());
    }
    events
}

/// Returns an account without a password or roles. An existing account of that name is never reused, because a provider
/// can give a name to somebody else.
fn new_account(state: &State, name: &Name) -> Result<Event, Refusal> {
    check_new_name(state.rules, Word::USER, name)?;
    check_not_system(name)?;
    if state.accounts.users.contains_key(name) {
        return Err(OidcRefusal::NameInUse { user: name.clone() }.into());
    }
    if state.accounts.users.len() >= MAX_USERS {
        return Err(Refusal::TooMany { what: Word::USERS, limit: MAX_USERS as u64 });
    }

    let user = User {
        password: Name::default(),
        password_version: 1,
        roles: Set::new(),
        disabled: false,
        slave: None,
        created: state.now,
    };
    Ok(Event::UserPut { name: name.clone(), user })
}

/// Returns the events that add a user to the `wanted` groups, and remove them from all other groups that have links.
fn memberships(state: &State, user: &Name, wanted: &Set<Name>) -> Result<Vec<Event>, Refusal> {
    let mut events = Vec::new();
    for name in state.accounts.oidc.links.keys() {
        let Some(group) = state.accounts.user_groups.get(name) else { continue };
        let (joined, left) = match (group.members.contains(user), wanted.contains(name)) {
            (false, true) => {
                check_range(Word::MEMBERS, group.members.len() as u64 + 1, 0, MAX_GROUP_MEMBERS as u64)?;
                (vec![user.clone()], Vec::new())
            }
            (true, false) => (Vec::new(), vec![user.clone()]),
            (true, true) | (false, false) => continue,
        };
        events.push(Event::UserGroupMembers { name: name.clone(), joined, left });
    }
    Ok(events)
}
