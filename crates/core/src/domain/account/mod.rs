//! Commands and events for users, roles, tokens and lockouts. The types are in `user`, and groups are in `user_group`.
//!
//! A *login* is a token that was issued for signing in, as opposed to an API token or the token of a seat. A *seat
//! token* is issued with a seat, as the credential for that session. A *restricted* token is an API token that cannot
//! create credentials. A token has *lapsed* if it has expired, or the token that it was obtained with has ended, but it
//! is still accepted for its seats (see [`derived`]).
//!
//! A *right* is a permission, and a *role* is a named set of rights, which users get directly or through their groups.
//! An account is *scoped* if it may report only for a certain source or certain slaves.
//!
//! Functions such as `delete_user` check a command and return its events, and those in the past tense, such as
//! `user_deleted`, apply an event.

mod admin_reset;
mod administrators;
pub mod derived;
pub mod expired;
pub mod license;
pub mod locks;
pub mod oidc;
pub mod restricted;
pub mod right;
pub mod scope;
pub mod seat_token;
pub mod state;
pub mod token_use;
pub mod tokens;
pub mod user;
pub mod user_group;

use locks::LockOutStart;
use right::{check_within_own, has_right, rights_of};
use user::{Credential, Right, Role, Token, TokenKind, User, UserCommand};

use super::command::Intent;
use super::engine::deduplication;
use super::event::Event;
use super::limits::Limits;
use super::name::{MAX_NAME_CHARS, Name, Set, SlaveId, check_new_name, check_range, check_text, is_name};
use super::refusal::Refusal;
use super::seat::event::{EndCause, SeatEvent};
use super::seat::rules::Principal;
use super::slave::pattern;
use super::state::{FIRST_RULES, State};
use super::time::Moment;
use super::{evolve, gate, seat};
use crate::codec::sha256::Hash;
use crate::domain::stored::words::Word;

/// Maximum number of users. Any change that could remove the last administrator visits all of them.
pub const MAX_USERS: usize = 10_000;
/// Maximum number of roles.
pub const MAX_ROLES: usize = 1_000;
/// Maximum number of roles per user or group.
pub const MAX_ROLES_PER_USER: usize = 100;
/// Maximum number of tokens in the cluster.
pub const MAX_TOKENS: usize = 1_000_000;
/// Maximum number of tokens of one user, which bounds the cost of deleting a user. At the limit, a new login evicts the
/// oldest.
pub const MAX_TOKENS_PER_USER: usize = 1_000;
/// Maximum lifetime of a token.
const MAX_TOKEN_MS: u64 = 366 * 24 * 3_600_000;
/// Minimum lifetime of a renewing token. Uses are only recorded once an hour, and not during an outage.
const MIN_RENEWING_MS: u64 = 24 * 3_600_000;
/// Maximum number of lockouts, so that an attacker with many addresses cannot exhaust memory.
pub const MAX_LOCKOUTS: usize = 100_000;
/// Maximum duration of a lockout.
const MAX_LOCKOUT_MS: u64 = 24 * 3_600_000;
/// Maximum length of a password hash in PHC format.
const MAX_PHC_CHARS: usize = 512;

pub(super) fn decide(state: &State, intent: &Intent, command: &UserCommand) -> Result<Vec<Event>, Refusal> {
    let events = decide_command(state, intent, command)?;
    if adds_accounts(command) {
        license::check_seats(state, &events)?;
    }
    if state.rules.guards_accounts() {
        administrators::check(state, intent, command, &events)?;
    }
    Ok(events)
}

/// Returns true if a command may increase the number of accounts that count against an account license. Administrators
/// do not count, so taking their rights away through a role or group can increase it too.
fn adds_accounts(command: &UserCommand) -> bool {
    match command {
        UserCommand::CreateUser { .. }
        | UserCommand::EditUser { .. }
        | UserCommand::PutRole { .. }
        | UserCommand::PutUserGroup { .. }
        | UserCommand::EditUserGroup { .. }
        | UserCommand::DeleteUserGroup { .. } => true,
        UserCommand::ChangePassword { .. }
        | UserCommand::DeleteUser { .. }
        | UserCommand::DeleteRole { .. }
        | UserCommand::CreateToken { .. }
        | UserCommand::RevokeToken { .. }
        | UserCommand::RecordTokenUse { .. }
        | UserCommand::LockOut { .. }
        | UserCommand::Oidc(_)
        | UserCommand::UnlockUser { .. }
        | UserCommand::ResetAdmin { .. } => false,
    }
}

fn decide_command(state: &State, intent: &Intent, command: &UserCommand) -> Result<Vec<Event>, Refusal> {
    match command {
        UserCommand::CreateUser { name, password, roles, slave, source } => {
            let mut events = create_user(state, intent, name, password, roles, slave.as_ref())?;
            if let Some(source) = source {
                events.extend(scope::set_source(state, name, Some(source))?);
            }
            Ok(events)
        }
        UserCommand::EditUser { name, roles, disabled, slave, source } => {
            // Changing `source`, the license server that the user may report on, requires all of that user's rights.
            // `edit_user` does not know of this change, and might skip the check.
            if source.is_some() {
                check_not_above(state, intent, name, find_user(state, name)?)?;
            }

            let mut events = edit_user(state, intent, name, roles.as_ref(), *disabled, slave.as_ref())?;
            if let Some(source) = source {
                events.extend(scope::set_source(state, name, source.as_ref())?);
            }
            Ok(events)
        }
        UserCommand::ChangePassword { name, password, ends_tokens } => {
            change_password(state, intent, name, password, *ends_tokens)
        }
        UserCommand::DeleteUser { name } => delete_user(state, name),
        UserCommand::PutRole { name, rights } => put_role(state, intent, name, rights),
        UserCommand::DeleteRole { name } => delete_role(state, name),
        UserCommand::CreateToken { user, hash, kind, label, ttl_ms } => {
            oidc::check_token(state, user, *kind, *ttl_ms)?;
            create_token(state, intent, &TokenRequest { user, hash: *hash, kind: *kind, label, ttl_ms: *ttl_ms })
        }
        UserCommand::RevokeToken { id } => revoke_token(state, *id),
        UserCommand::Oidc(command) => oidc::decide(state, intent, command),
        UserCommand::RecordTokenUse { ids } => token_use::record(state, ids),
        UserCommand::LockOut { user, address, for_ms } => lock_out(state, user, address, *for_ms),
        UserCommand::PutUserGroup { name, roles, members } => user_group::put(state, intent, name, roles, members),
        UserCommand::EditUserGroup { name, add, remove } => user_group::edit(state, intent, name, add, remove),
        UserCommand::DeleteUserGroup { name } => user_group::delete(state, intent, name),
        UserCommand::ResetAdmin { request, name, password } => admin_reset::reset(state, request, name, password),
        UserCommand::UnlockUser { name } => {
            find_user(state, name)?;
            Ok(vec![Event::UserUnlocked { name: name.clone() }])
        }
    }
}

fn find_user<'a>(state: &'a State, name: &Name) -> Result<&'a User, Refusal> {
    state.accounts.users.get(name).ok_or_else(|| Refusal::NoSuchUser { user: name.clone() })
}

pub(super) fn check_password(password: &Name) -> Result<(), Refusal> {
    let is_valid = !password.is_empty() && password.len() <= MAX_PHC_CHARS;
    if is_valid { Ok(()) } else { Err(Refusal::BadName { what: Word::PASSWORD_HASH, name: Name::default() }) }
}

/// Refuses roles that do not exist, and roles with rights that the actor does not have.
pub(super) fn check_roles<'a>(
    state: &State,
    intent: &Intent,
    roles: impl IntoIterator<Item = &'a Name>,
) -> Result<(), Refusal> {
    for name in roles {
        let role = state.accounts.roles.get(name).ok_or_else(|| Refusal::NoSuchRole { role: name.clone() })?;
        check_within_own(state, &intent.actor, &role.rights)?;
    }
    Ok(())
}

/// Refuses to change an account with rights that the actor lacks: the actor could gain those rights through it.
fn check_not_above(state: &State, intent: &Intent, name: &Name, user: &User) -> Result<(), Refusal> {
    check_within_own(state, &intent.actor, &rights_of(state, name, user))
}

fn create_user(
    state: &State,
    intent: &Intent,
    name: &Name,
    password: &Name,
    roles: &Set<Name>,
    slave: Option<&SlaveId>,
) -> Result<Vec<Event>, Refusal> {
    check_new_name(state.rules, Word::USER, name)?;
    check_password(password)?;
    check_not_system(name)?;
    if state.accounts.users.contains_key(name) {
        return Err(Refusal::UserExists { user: name.clone() });
    }
    if state.accounts.users.len() >= MAX_USERS {
        return Err(Refusal::TooMany { what: Word::USERS, limit: MAX_USERS as u64 });
    }

    check_range(Word::ROLES, roles.len() as u64, 0, MAX_ROLES_PER_USER as u64)?;
    check_roles(state, intent, roles)?;
    let slave = slave.map(|slave| slave_scope(state, slave)).transpose()?;

    let user = User {
        password: password.clone(),
        password_version: 1,
        roles: roles.clone(),
        disabled: false,
        slave,
        created: state.now,
    };
    Ok(vec![Event::UserPut { name: name.clone(), user }])
}

/// Refuses the name `system`, which is reserved for the cluster's own actions.
fn check_not_system(name: &Name) -> Result<(), Refusal> {
    if **name == *"system" { Err(Refusal::BadName { what: Word::USER, name: name.clone() }) } else { Ok(()) }
}

/// Returns the stored form of the slave or pattern that a user may report for.
fn slave_scope(state: &State, entered: &str) -> Result<SlaveId, Refusal> {
    let slave = pattern::entered(state, entered)?;
    let is_valid = state.rules.has_slave_patterns() || is_name(&slave);
    if is_valid { Ok(slave) } else { Err(Refusal::BadName { what: Word::SLAVE, name: slave }) }
}

fn edit_user(
    state: &State,
    intent: &Intent,
    name: &Name,
    roles: Option<&Set<Name>>,
    disabled: Option<bool>,
    slave: Option<&Option<SlaveId>>,
) -> Result<Vec<Event>, Refusal> {
    let before = find_user(state, name)?;
    // Deleting an account does not require having all of its rights, so merely disabling it does not either.
    let only_disables = disabled == Some(true) && slave.is_none() && roles.is_none_or(|roles| *roles == before.roles);
    if !(only_disables && state.rules.guards_accounts()) {
        check_not_above(state, intent, name, before)?;
    }

    let mut user = before.clone();
    if let Some(roles) = roles {
        check_range(Word::ROLES, roles.len() as u64, 0, MAX_ROLES_PER_USER as u64)?;
        check_roles(state, intent, roles.iter().filter(|role| !before.roles.contains(*role)))?;
        user.roles = roles.clone();
    }
    user.disabled = disabled.unwrap_or(before.disabled);
    if let Some(slave) = slave {
        user.slave = slave.as_ref().map(|slave| slave_scope(state, slave)).transpose()?;
    }
    if user == *before {
        return Ok(vec![]);
    }

    if user.roles != before.roles || user.disabled != before.disabled {
        // Nodes cache verified passwords by this version, so raising it makes them check the account again.
        user.password_version += 1;
    }

    // Enabling a user also ends their logins, because older rules versions did not end them when the user was disabled,
    // and they must not become valid again.
    let ends_logins = state.rules.ends_logins_of_disabled_users() && user.disabled != before.disabled;
    let mut events = vec![Event::UserPut { name: name.clone(), user }];
    if ends_logins {
        let is_kept = |token: &Token| token.kind.is_api();
        events.extend(end_tokens(state, name, is_kept));
        events.extend(gate::agent::stop_enforcing(state, name));
        if state.rules.tracks_access() {
            let select_all = |_: u64| true;
            events.extend(end_waiting(state, name, select_all));
        }
    }

    check_managed_after(state, &events, name)?;
    Ok(events)
}

/// Refuses a change that leaves no enabled user who may manage users and does not depend on an identity provider.
/// `last_manager` names the last one for the refusal.
pub(super) fn check_managed(after: &State, last_manager: impl FnOnce() -> Name) -> Result<(), Refusal> {
    let mut managers = after.accounts.users.keys().filter(|name| has_right(after, name, Right::ManageUsers)).peekable();
    if managers.peek().is_none() {
        return Err(Refusal::LastAdministrator { user: last_manager() });
    }
    let has_password = managers.any(|name| after.accounts.oidc.person(name).is_none());
    if has_password { Ok(()) } else { Err(oidc::OidcRefusal::LastPassword { user: last_manager() }.into()) }
}

fn check_managed_after(state: &State, events: &[Event], last_manager: &Name) -> Result<(), Refusal> {
    let mut after = state.clone();
    events.iter().for_each(|event| evolve(&mut after, event));
    check_managed(&after, || last_manager.clone())
}

/// Changes a password, and ends what the old one may have obtained: the user's logins, except the one that sent the
/// command, the tokens of their seats and, if `ends_tokens` is true, their other API tokens.
///
/// Users who change their own password keep a seat whose token came from an API token that is still valid. Ending it
/// would protect nothing, because that API token could take another seat. A reset by somebody else ends it anyway.
fn change_password(
    state: &State,
    intent: &Intent,
    name: &Name,
    password: &Name,
    ends_tokens: bool,
) -> Result<Vec<Event>, Refusal> {
    let before = find_user(state, name)?;
    check_password(password)?;
    let is_own = *name == intent.actor.user;
    if !is_own {
        check_not_above(state, intent, name, before)?;
    }
    oidc::check_not_personal(state, name)?;

    let sender = match intent.actor.credential {
        Credential::Token { id, .. } => Some(id),
        Credential::Password { .. } | Credential::System | Credential::IdToken => None,
    };
    let keeps_api_seats = is_own && state.rules.keeps_api_seats();
    let is_kept = |token: &Token| {
        let is_api = token.kind.is_api() || token.kind.is_expired();
        Some(token.id) == sender
            || (is_api && !ends_tokens)
            || (keeps_api_seats && derived::has_valid_api_source(state, token))
    };

    let user = User { password: password.clone(), password_version: before.password_version + 1, ..before.clone() };
    let mut events = vec![Event::UserPut { name: name.clone(), user }];
    events.extend(end_tokens(state, name, is_kept));
    Ok(events)
}

/// Revokes a user's tokens, except those that are kept. Seats end with their tokens.
fn end_tokens(state: &State, name: &Name, is_kept: impl Fn(&Token) -> bool) -> Vec<Event> {
    let ids: Vec<u64> =
        state.accounts.tokens.of_user(name).filter(|token| !is_kept(token)).map(|token| token.id).collect();
    if ids.is_empty() {
        return Vec::new();
    }

    // `TokensEnded` alone ends these seats too, but a reader of the record could not tell which they were.
    let seats: Vec<u64> = ids.iter().filter_map(|id| state.seats.tokens.get(id).copied()).collect();
    let mut events = Vec::new();
    if !seats.is_empty() && state.rules.records_seats_of_ended_logins() {
        events.push(Event::Seat(SeatEvent::Ended { ids: seats, cause: EndCause::CredentialEnded }));
    }
    events.push(Event::TokensEnded { ids });
    events
}

/// Ends the selected queue entries of a user, which would otherwise be granted seats that nobody can claim.
fn end_waiting(state: &State, user: &Name, is_selected: impl Fn(u64) -> bool) -> Option<Event> {
    let is_waiting = |id: &u64| state.seats.queue_entries.contains_key(id) && is_selected(*id);
    let ids: Vec<u64> = state.seats.ids_of_user(user).filter(is_waiting).collect();
    (!ids.is_empty()).then_some(Event::Seat(SeatEvent::Ended { ids, cause: EndCause::CredentialEnded }))
}

fn delete_user(state: &State, name: &Name) -> Result<Vec<Event>, Refusal> {
    find_user(state, name)?;

    let mut events = Vec::from_iter(oidc::people::keep_ban(state, name)?);
    let ids: Vec<u64> = state.accounts.tokens.of_user(name).map(|token| token.id).collect();
    if !ids.is_empty() {
        events.push(Event::TokensEnded { ids });
    }
    events.push(Event::UserDeleted { name: name.clone() });
    events.extend(seat::rules::withdraw_grants(state, &Principal::User(name.clone())));
    events.extend(gate::agent::stop_enforcing(state, name));
    check_managed_after(state, &events, name)?;
    Ok(events)
}

fn put_role(state: &State, intent: &Intent, name: &Name, rights: &Set<Right>) -> Result<Vec<Event>, Refusal> {
    // An existing role keeps its name, even if the current rules would refuse it.
    let naming_rules = if state.accounts.roles.contains_key(name) { FIRST_RULES } else { state.rules };
    check_new_name(naming_rules, Word::ROLE, name)?;
    check_within_own(state, &intent.actor, rights)?;

    match state.accounts.roles.get(name) {
        Some(role) if role.builtin => return Err(Refusal::RoleIsBuiltin { role: name.clone() }),
        Some(role) if role.rights == *rights => return Ok(vec![]),
        Some(role) => {
            check_within_own(state, &intent.actor, &role.rights)?;
            check_still_managed(state, name, rights)?;
        }
        None if state.accounts.roles.len() >= MAX_ROLES => {
            return Err(Refusal::TooMany { what: Word::ROLES, limit: MAX_ROLES as u64 });
        }
        None => {}
    }
    Ok(vec![Event::RolePut { name: name.clone(), rights: rights.clone(), builtin: false }])
}

/// Refuses a change of a role that leaves nobody who may manage users.
fn check_still_managed(state: &State, role: &Name, rights: &Set<Right>) -> Result<(), Refusal> {
    let mut after = state.clone();
    let builtin = false;
    role_put(&mut after, role, rights, builtin);
    let holder =
        || state.accounts.users.iter().find(|(_, user)| user.roles.contains(role)).map(|(name, _)| name.clone());
    check_managed(&after, || holder().unwrap_or_default())
}

fn delete_role(state: &State, name: &Name) -> Result<Vec<Event>, Refusal> {
    let role = state.accounts.roles.get(name).ok_or_else(|| Refusal::NoSuchRole { role: name.clone() })?;
    if role.builtin {
        return Err(Refusal::RoleIsBuiltin { role: name.clone() });
    }
    if let Some((user, _)) = state.accounts.users.iter().find(|(_, user)| user.roles.contains(name)) {
        return Err(Refusal::RoleInUse { role: name.clone(), user: user.clone() });
    }
    if let Some((group, _)) = state.accounts.user_groups.by_name().iter().find(|(_, group)| group.roles.contains(name))
    {
        return Err(Refusal::RoleInGroup { role: name.clone(), group: group.clone() });
    }
    Ok(vec![Event::RoleDeleted { name: name.clone() }])
}

/// The parameters of a new token.
struct TokenRequest<'a> {
    user: &'a Name,
    hash: Hash,
    kind: TokenKind,
    label: &'a Name,
    ttl_ms: u64,
}

fn create_token(state: &State, intent: &Intent, request: &TokenRequest<'_>) -> Result<Vec<Event>, Refusal> {
    let user = find_user(state, request.user)?;
    if *request.user != intent.actor.user {
        check_not_above(state, intent, request.user, user)?;
    }
    check_text(Word::LABEL, request.label, MAX_NAME_CHARS)?;
    check_range(Word::TTL_MS, request.ttl_ms, 1_000, MAX_TOKEN_MS)?;
    if let Some(ttl_ms) = request.kind.renews_for_ms() {
        check_range(Word::TTL_MS, ttl_ms, MIN_RENEWING_MS, MAX_TOKEN_MS)?;
    }
    if state.accounts.tokens.with_hash(&request.hash).is_some() {
        return Err(Refusal::BadName { what: Word::TOKEN_HASH, name: Name::default() });
    }

    // A retry with the same idempotency key gives the earlier token a new secret, and creates no second one.
    let expires = state.now.plus_ms(request.ttl_ms);
    let before = deduplication::token_of_key(state, intent).and_then(|id| state.accounts.tokens.get(id));
    if let Some(before) = before.filter(|before| before.user == *request.user && before.expires > state.now) {
        let created = if state.rules.keeps_lifetime_of_repeated_tokens() { state.now } else { before.created };
        let token = Token { version: before.version + 1, hash: request.hash, created, expires, ..before.clone() };
        return Ok(vec![Event::TokenPut { token }]);
    }

    if state.accounts.tokens.len() >= MAX_TOKENS {
        return Err(Refusal::TooMany { what: Word::TOKENS, limit: MAX_TOKENS as u64 });
    }
    let mut events = Vec::from_iter(make_room_for_token(state, request)?);

    let token = Token {
        id: state.accounts.next_token,
        version: 1,
        user: request.user.clone(),
        hash: request.hash,
        kind: request.kind,
        label: request.label.clone(),
        created: state.now,
        expires,
    };
    events.push(Event::TokenPut { token });
    Ok(events)
}

/// Returns the event that evicts a user's oldest login, if the user has reached the limit on tokens.
fn make_room_for_token(state: &State, request: &TokenRequest<'_>) -> Result<Option<Event>, Refusal> {
    // Seat tokens are not counted here: they end with their seat, and seats have a limit of their own.
    if state.accounts.tokens.count_of(request.user) < MAX_TOKENS_PER_USER {
        return Ok(None);
    }

    let oldest = state.accounts.tokens.of_user(request.user).find(|token| token.kind == TokenKind::Session);
    let may_evict = request.kind == TokenKind::Session || state.rules.evicts_logins_for_api_tokens();
    if may_evict && let Some(oldest) = oldest {
        return Ok(Some(Event::TokensEnded { ids: vec![oldest.id] }));
    }
    Err(Refusal::TooMany { what: Word::TOKENS_OF_USER, limit: MAX_TOKENS_PER_USER as u64 })
}

fn revoke_token(state: &State, id: u64) -> Result<Vec<Event>, Refusal> {
    if state.accounts.tokens.get(id).is_none() {
        return Err(Refusal::NoSuchToken { id });
    }
    Ok(vec![Event::TokensEnded { ids: vec![id] }])
}

fn lock_out(state: &State, user: &Name, address: &Name, for_ms: u64) -> Result<Vec<Event>, Refusal> {
    check_text(Word::USER, user, MAX_NAME_CHARS)?;
    check_text(Word::ADDRESS, address, MAX_NAME_CHARS)?;
    check_range(Word::FOR_MS, for_ms, 1, MAX_LOCKOUT_MS)?;

    let is_locked = state.accounts.locks.get(user, address).is_some();
    // Anybody can trigger lockouts for nonexistent users, so leave room for those that protect real accounts.
    let max = if state.accounts.users.contains_key(user) {
        MAX_LOCKOUTS
    } else {
        Limits::of(state.rules).lockouts_for_unknown_users
    };
    if !is_locked && state.accounts.locks.len() >= max {
        return Err(Refusal::TooMany { what: Word::LOCKOUTS, limit: max as u64 });
    }
    Ok(vec![Event::LockedOut { user: user.clone(), address: address.clone(), until: state.now.plus_ms(for_ms) }])
}

/// Returns the end of a user's lockout from an address, or `None` if they are not locked out.
#[must_use]
pub fn locked_until(state: &State, user: &Name, address: &Name) -> Option<Moment> {
    state.accounts.locks.get(user, address).filter(|until| *until > state.now)
}

pub(super) fn user_put(state: &mut State, name: &Name, user: &User) {
    // A lockout protects one password against guessing, so it ends when that password is replaced or first set.
    let has_new_password = state.accounts.users.get(name).is_none_or(|before| before.password != user.password);
    if state.rules.can_unlock_users() && has_new_password {
        state.accounts.locks.unlock(name, state.heads.seq);
    }
    license::recount(state, std::slice::from_ref(name), |state| {
        state.accounts.users.insert(name.clone(), user.clone());
    });
}

pub(super) fn user_deleted(state: &mut State, name: &Name) {
    license::recount(state, std::slice::from_ref(name), |state| {
        state.accounts.users.remove(name);
    });
    super::accounting::seats::keep_groups(state, name);
    state.accounts.user_groups.remove_user(name);
    state.accounts.locks.forget_user(name);
    state.accounts.sources.remove(name);
    state.accounts.oidc.remove_user(name);
    seat::user_gone(state, name);
    // This only refreshes the queues' copy of the memberships. The user has no jobs left that would need reordering.
    seat::memberships_changed(state, &[]);
}

pub(super) fn token_put(state: &mut State, token: Token) {
    let accounts = &mut state.accounts;
    accounts.next_token = accounts.next_token.max(token.id + 1);
    accounts.tokens.insert(token);
    debug_assert!(accounts.tokens.is_consistent(), "no two tokens have the same hash");
}

pub(super) fn tokens_ended(state: &mut State, ids: &[u64]) {
    for id in ids {
        state.accounts.derived.token_ended(*id);
        let Some(token) = state.accounts.tokens.remove(*id) else { continue };
        if state.rules.remembers_expired_tokens() && token.end() <= state.now {
            state.accounts.remember_expired(&token);
        }
    }
    debug_assert!(state.accounts.tokens.is_consistent(), "nothing is left of a token that ended");
}

/// Stores a role. Any account may have an existing role, so changing one recounts the accounts that need a license.
pub(super) fn role_put(state: &mut State, name: &Name, rights: &Set<Right>, builtin: bool) {
    let before = state.accounts.roles.insert(name.clone(), Role { rights: rights.clone(), builtin });
    if before.is_some() {
        state.accounts.seats_taken = license::count_taken_seats(state);
    }
}

pub(super) fn locked_out(state: &mut State, user: &Name, address: &Name, until: Moment) {
    let was_locked = locked_until(state, user, address).is_some();
    state.accounts.locks.insert(user, address, until);
    if state.rules.can_unlock_users() && !was_locked {
        state.accounts.locks.begin(user, address, LockOutStart { at: state.now, after: state.heads.seq });
    }
    debug_assert!(state.accounts.locks.is_consistent(), "each lock-out has one deadline");
}

pub(super) fn locks_ended(state: &mut State, locks: &[(Name, Name)]) {
    locks.iter().for_each(|lock| state.accounts.locks.remove(lock));
    debug_assert!(state.accounts.locks.is_consistent(), "nothing is left of a lock-out that ended");
}
