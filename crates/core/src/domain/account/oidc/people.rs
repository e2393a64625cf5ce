//! The life cycle of a person's identity: what admits it, and how it is attached, moved and banned (since rules version 9).

use super::{Fingerprint, GroupLink, Identity, MAX_PERSONAL_TOKEN_MS, OidcEvent, OidcRefusal, check_claim};
use crate::domain::account::find_user;
use crate::domain::account::right::check_within_own;
use crate::domain::account::user::{Right, Token, TokenKind, User};
use crate::domain::command::Intent;
use crate::domain::event::Event;
use crate::domain::name::{Name, Set, check_name};
use crate::domain::refusal::Refusal;
use crate::domain::state::State;
use crate::domain::stored::words::Word;

/// Maximum number of people who stay banned after their accounts were deleted.
pub const MAX_BANS: usize = 100_000;

/// A set of links, each as its provider and the hash of its group, because vouchers store only such hashes.
pub(in crate::domain::account) struct Links(Set<(Name, Fingerprint)>);

impl Links {
    pub(in crate::domain::account) fn new<'a>(links: impl IntoIterator<Item = &'a GroupLink>) -> Links {
        Links(links.into_iter().map(|link| (link.provider.clone(), Fingerprint::of(&[&link.group]))).collect())
    }

    /// Returns whether one of the links admits a user. Returns `None` if the person's provider is linked, but they have
    /// no voucher because they last signed in before rules version 9.
    pub(in crate::domain::account) fn admit(&self, state: &State, user: &str) -> Option<bool> {
        let Some(Identity { provider, .. }) = state.accounts.oidc.person(user) else { return Some(false) };
        match state.accounts.oidc.vouchers.get(user) {
            Some(voucher) => Some(voucher.groups.iter().any(|group| self.0.contains(&(provider.clone(), *group)))),
            None if self.0.iter().any(|(linked, _)| linked == provider) => None,
            None => Some(false),
        }
    }
}

/// Revokes the tokens of the people whom no link of any group admits once this group has only the `remaining` links.
pub(in crate::domain::account) fn end_unlinked(
    state: &State,
    group: &Name,
    remaining: &Set<GroupLink>,
) -> Option<Event> {
    let oidc = &state.accounts.oidc;
    let before = Links::new(oidc.links.get(group)?);
    let of_others = oidc.links.iter().filter(|(other, _)| *other != group).flat_map(|(_, links)| links);
    let after = Links::new(of_others.chain(remaining));

    let is_unlinked = |user: &&Name| before.admit(state, user) == Some(true) && after.admit(state, user) == Some(false);
    let tokens = oidc.vouchers.keys().filter(is_unlinked).flat_map(|user| state.accounts.tokens.of_user(user));
    let ids: Vec<u64> = tokens.map(|token| token.id).collect();
    (!ids.is_empty()).then_some(Event::TokensEnded { ids })
}

/// Returns the event that keeps a disabled person out once the account no longer belongs to them.
pub(in crate::domain::account) fn keep_ban(state: &State, user: &Name) -> Result<Option<Event>, Refusal> {
    let Some(identity) = state.accounts.oidc.person(user) else { return Ok(None) };
    if !state.rules.guards_accounts() || !find_user(state, user)?.disabled {
        return Ok(None);
    }
    if state.accounts.oidc.bans.len() >= MAX_BANS {
        return Err(Refusal::TooMany { what: Word::BANNED_PEOPLE, limit: MAX_BANS as u64 });
    }
    Ok(Some(OidcEvent::Banned { user: user.clone(), identity: identity.clone() }.into()))
}

/// Refuses a new account for a person who was disabled, also if their provider's issuer has changed since.
pub(super) fn check_not_banned(state: &State, identity: &Identity) -> Result<(), Refusal> {
    if !state.rules.guards_accounts() {
        return Ok(());
    }

    let oidc = &state.accounts.oidc;
    let is_same = |other: &Identity| {
        other.subject == identity.subject && (other.issuer == identity.issuer || other.provider == identity.provider)
    };
    let is_disabled = |user: &Name| state.accounts.users.get(user).is_some_and(|user| user.disabled);

    if oidc.bans.keys().any(is_same) || oidc.people.iter().any(|(user, other)| is_same(other) && is_disabled(user)) {
        return Err(OidcRefusal::Banned.into());
    }
    Ok(())
}

/// Makes an existing account a person's. It keeps its roles, groups and seats, and loses its password.
pub(super) fn attach(state: &State, intent: &Intent, name: &Name, identity: &Identity) -> Result<Vec<Event>, Refusal> {
    let oidc = &state.accounts.oidc;
    check_within_own(state, &intent.actor, &Right::ALL)?;
    let before = find_user(state, name)?;
    check_name(Word::PROVIDER, &identity.provider)?;
    check_claim(Word::ISSUER, Word::LENGTH_OF_ISSUER, &identity.issuer)?;
    check_claim(Word::SUBJECT, Word::LENGTH_OF_SUBJECT, &identity.subject)?;

    match oidc.account_of(identity) {
        Some(user) if user == name => return Ok(Vec::new()),
        Some(user) => return Err(OidcRefusal::IdentityInUse { user: user.clone() }.into()),
        None if oidc.trust.contains_key(name) => return Err(OidcRefusal::PersonalAccount { user: name.clone() }.into()),
        None => {}
    }

    let user = User { password: Name::default(), password_version: before.password_version + 1, ..before.clone() };
    let mut events = Vec::from_iter(keep_ban(state, name)?);
    events.push(Event::UserPut { name: name.clone(), user });
    events.push(OidcEvent::PersonSet { user: name.clone(), identity: Some(identity.clone()) }.into());

    // API tokens become restricted and get the shorter lifetime that people are allowed. If the account belonged to
    // another person, they are revoked instead. Logins are always revoked.
    let mut ids = Vec::new();
    for token in state.accounts.tokens.of_user(name).filter(|token| token.kind != TokenKind::Seat) {
        if token.kind.is_api() && oidc.person(name).is_none() {
            let expires = token.expires.min(state.now.plus_ms(MAX_PERSONAL_TOKEN_MS));
            events.push(Event::TokenPut { token: Token { kind: TokenKind::Restricted, expires, ..token.clone() } });
        } else {
            ids.push(token.id);
        }
    }
    if !ids.is_empty() {
        events.push(Event::TokensEnded { ids });
    }
    Ok(events)
}

/// Moves all people and bans of the issuer `from` to another issuer that uses the same subjects.
pub(super) fn move_all(
    state: &State,
    intent: &Intent,
    from: &Name,
    provider: &Name,
    issuer: &Name,
) -> Result<Vec<Event>, Refusal> {
    let oidc = &state.accounts.oidc;
    check_within_own(state, &intent.actor, &Right::ALL)?;
    check_name(Word::PROVIDER, provider)?;
    check_claim(Word::ISSUER, Word::LENGTH_OF_ISSUER, from)?;
    check_claim(Word::ISSUER, Word::LENGTH_OF_ISSUER, issuer)?;

    for (user, person) in oidc.people.iter().filter(|(_, person)| person.issuer == *from) {
        if let Some(other) = oidc.account_of(&Identity { issuer: issuer.clone(), ..person.clone() })
            && other != user
        {
            return Err(OidcRefusal::IdentityInUse { user: other.clone() }.into());
        }
    }
    Ok(vec![OidcEvent::PeopleMoved { from: from.clone(), provider: provider.clone(), issuer: issuer.clone() }.into()])
}
