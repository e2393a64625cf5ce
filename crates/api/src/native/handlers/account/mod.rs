//! Handlers for logins, users, roles and tokens.

mod ended_seats;
pub(crate) mod oidc;
pub(crate) mod password;
mod seat_rules;
pub(super) mod token_attention;
pub(crate) mod user_group;

use hyper::StatusCode;
use quartermaster_core::domain::account::oidc::MAX_PERSONAL_TOKEN_MS;
use quartermaster_core::domain::account::user::{
    Credential, NO_PASSWORD, Right, Role, Token, TokenKind, User, UserCommand,
};
use quartermaster_core::domain::account::{license, seat_token, token_use};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::name::{Name, Set};
use quartermaster_core::domain::pool::owner;
use quartermaster_core::domain::seat::rules::Principal;
use quartermaster_core::domain::slave::pattern;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::Moment;
use quartermaster_core::domain::version::VersionedObject;
use quartermaster_core::projection::seat;
use quartermaster_presentation::convert::name_list;
use quartermaster_replica::Consistency;

use super::list::{self, Rows};
use super::{Call, Result, bad_body, done, missing};
use crate::condition::etag;
use crate::login;
use crate::login::TokenRequest;
use crate::native::views::account::{credential, token_kind};
use crate::native::{schema, views};
use crate::response::Response;

/// The default lifetime of an API token: one year.
const DEFAULT_TOKEN_TTL_MS: u64 = 365 * 24 * 3_600_000;

pub(in crate::native) fn list_users(call: &Call) -> Result {
    let search = list::search(call);
    let total = search.is_empty().then(|| call.view().state.accounts.users.len());
    list::response(call, total, move |view, after, limit| {
        let users = view.state.accounts.users.range::<_, str>(list_after(after));
        Rows::collect(
            users.map(|(name, user)| (name, search.is_in(name).then(|| self::user(&view.state, name, user)))),
            limit,
        )
    })
}

pub(in crate::native) fn get_user(call: &Call) -> Result {
    require_self_or(call, call.path_param(0), Right::ManageUsers)?;
    let state = &call.view().state;
    let name = call.path_param(0);
    let mut user = user(state, name, state.accounts.users.get(name).ok_or_else(|| missing("user", name))?);
    if call.caller().may(Right::ManageUsers) {
        let mentions = seat::mentions(state, &Principal::User(name.into()));
        user.named_in = mentions.into_iter().map(|(seat_type, kind)| format!("{seat_type}: {kind}")).collect();
    } else {
        // The trust rules say which jobs may sign in as this user. They are hidden, because unrelated jobs may share a
        // user, and need not learn about each other.
        user.trust.clear();
        user.broad_trust.clear();
        user.intended_trust.clear();
    }
    Ok(Response::ok(&user).with_etag(user.etag.as_ref()))
}

pub(in crate::native) async fn delete_user(call: &mut Call) -> Result {
    call.no_body().await?;
    let name = Name::from(call.path_param(0));
    let reply = call.submit(Command::User(UserCommand::DeleteUser { name: name.clone() }), b"").await?;
    Ok(seat_rules::warn(done(), &reply, &Principal::User(name)))
}

pub(in crate::native) fn list_roles(call: &Call) -> Result {
    list::response(call, Some(call.view().state.accounts.roles.len()), |view, after, limit| {
        let roles = view.state.accounts.roles.range::<_, str>(list_after(after));
        Rows::collect(roles.map(|(name, role)| (name, Some(self::role(&view.state, name, role)))), limit)
    })
}

pub(in crate::native) fn get_role(call: &Call) -> Result {
    one_role(&call.view().state, call.path_param(0))
}

pub(in crate::native) async fn delete_role(call: &mut Call) -> Result {
    call.no_body().await?;
    let command = UserCommand::DeleteRole { name: call.path_param(0).into() };
    call.submit(Command::User(command), b"").await.map(|_| done())
}

pub(in crate::native) async fn delete_token(call: &mut Call) -> Result {
    let id = call.number()?;
    call.no_body().await?;
    call.submit(Command::User(UserCommand::RevokeToken { id }), b"").await.map(|_| done())
}

/// Returns the range of keys after a cursor.
pub(super) fn list_after(after: Option<&str>) -> (std::ops::Bound<&str>, std::ops::Bound<&str>) {
    let begin = after.map_or(std::ops::Bound::Unbounded, std::ops::Bound::Excluded);
    (begin, std::ops::Bound::Unbounded)
}

/// Fails unless the caller is the named user or has the right.
pub(super) fn require_self_or(call: &Call, name: &str, right: Right) -> Result<()> {
    if &*call.caller().actor.user == name { Ok(()) } else { call.caller().must(right).map_err(Into::into) }
}

pub(in crate::native) async fn login(call: &mut Call) -> Result {
    let body = call.body.read(&call.head, call.cx.limits.login_bytes).await?;
    let request: schema::LoginRequest = schema::read(&body)?;
    let (caller, max_ttl_ms) =
        login::check_password(&call.cx, &call.head, request.username, request.password.0).await?;

    let token_request = TokenRequest {
        user: caller.actor.user.clone(),
        kind: TokenKind::Session,
        label: request.label.into(),
        ttl_ms: request.ttl_ms.map_or(max_ttl_ms, |ttl_ms| ttl_ms.min(max_ttl_ms)),
    };
    let (token, created) = login::make_token(&call.cx, &call.head, caller.actor, &token_request).await?;
    logged_in(call, token, &created).await
}

/// Returns the response to a successful login.
pub(super) async fn logged_in(call: &Call, token: String, created: &Token) -> Result {
    let expires = created.expires.unless_never();
    let view = call.cx.replica.view(Consistency::Stale, call.head.deadline).await?;
    let notices = login_notices(&view.state);
    let reply =
        schema::LoginAnswer { token, token_id: created.id, username: created.user.to_string(), expires, notices };
    Ok(Response::ok(&reply).with("cache-control", "no-store"))
}

/// Returns the license notices to show at login.
fn login_notices(state: &State) -> Vec<String> {
    license::notices(state).iter().map(ToString::to_string).collect()
}

pub(in crate::native) async fn logout(call: &mut Call) -> Result {
    call.no_body().await?;
    let Credential::Token { id, .. } = call.caller().actor.credential else {
        return Err(bad_body("logging out requires a token, but this request used a password"));
    };
    call.submit(Command::User(UserCommand::RevokeToken { id }), b"").await.map(|_| done())
}

pub(in crate::native) fn who_am_i(call: &Call) -> Result {
    let caller = call.caller();
    let (credential, token_id) = credential(&caller.actor.credential);
    let roles = call.view().state.accounts.users.get(&caller.actor.user).map_or_default(|user| name_list(&user.roles));
    Ok(Response::ok(&schema::Identity {
        username: caller.actor.user.to_string(),
        credential,
        token_id,
        seat: seat_token::seat_of(&call.view().state, caller.actor.credential).map(|seat| seat.id),
        roles,
        groups: groups_of(&call.view().state, &caller.actor.user),
        rights: caller.rights.iter().map(|right| right.name().into()).collect(),
        slave: caller.slave.as_deref().map(pattern::written),
        source: call.view().state.accounts.sources.get(&caller.actor.user).map(ToString::to_string),
        pools: owner::owned_by(&call.view().state, &caller.actor.user).map(ToString::to_string).collect(),
        provider: call.view().state.accounts.oidc.person(&caller.actor.user).map(|person| person.provider.to_string()),
        notices: login_notices(&call.view().state),
    }))
}

pub(in crate::native) fn user(state: &State, name: &str, user: &User) -> schema::User {
    schema::User {
        name: name.to_owned(),
        roles: name_list(&user.roles),
        groups: groups_of(state, name),
        disabled: user.disabled,
        slave: user.slave.as_deref().map(pattern::written),
        literal_slave: user.slave.as_deref().is_some_and(pattern::is_literal),
        source: state.accounts.sources.get(name).map(ToString::to_string),
        trust: state.accounts.oidc.rules_of(name).iter().map(views::account::rule).collect(),
        broad_trust: state.accounts.oidc.unintended_of(name).map(views::account::rule).collect(),
        intended_trust: state.accounts.oidc.intended_of(name).iter().map(views::account::rule).collect(),
        vouched: state.accounts.oidc.vouched_at(name).map(Into::into),
        named_in: Vec::new(),
        person: state.accounts.oidc.person(name).map(views::account::identity),
        created: user.created.into(),
        lock_outs: lock_outs(state, name),
        etag: etag(state, VersionedObject::User(name)),
    }
}

/// Returns the addresses from which a user is locked out.
fn lock_outs(state: &State, name: &str) -> Vec<schema::LockOut> {
    let name = name.into();
    let locks = state.accounts.locks.of_user(&name, state.now).take(schema::LockOut::MAX_LISTED);
    let locks = locks.map(|lock| schema::LockOut {
        address: lock.address.to_string(),
        since: lock.since.map(Into::into),
        until: lock.until.into(),
    });
    locks.collect()
}

/// Returns the groups that a user belongs to.
pub(super) fn groups_of(state: &State, name: &str) -> Vec<String> {
    state.accounts.user_groups.of_user(name).map(ToString::to_string).collect()
}

pub(super) fn one_user(state: &State, name: &str, status: StatusCode) -> Result {
    let user = state.accounts.users.get(name).ok_or_else(|| missing("user", name))?;
    let user = self::user(state, name, user);
    Ok(Response::json(status, &user).with_etag(user.etag.as_ref()))
}

pub(super) fn names(texts: Vec<String>) -> Set<Name> {
    texts.into_iter().map(Name::from).collect()
}

fn check_password(password: &str) -> Result<()> {
    quartermaster_presentation::credentials::check_password(password).map_err(|error| bad_body(error.to_string()))
}

pub(in crate::native) async fn create_user(call: &mut Call) -> Result {
    let (request, _) = call.json::<schema::NewUser>().await?;
    check_password(&request.password.0)?;
    let source = request.source.map(Name::from);

    // A retry is recognized by these fields instead of the body, so that no fast hash of the password is stored.
    let name = &request.name;
    let roles = &request.roles;
    let slave = &request.slave;
    let idempotency_text = format!("user {name} {roles:?} {slave:?}{}", source.as_deref().unwrap_or_default());

    // To ask for an account without a password, the command line sends a random one with this prefix.
    let is_passwordless = request.password.0.starts_with(quartermaster_presentation::credentials::DISCARDED);
    let password = if is_passwordless { NO_PASSWORD.into() } else { call.cx.access.hash(request.password.0).await? };

    let name = request.name.trim().to_owned();
    let user = Name::from(&name);
    let roles = names(request.roles);
    let slave = request.slave.map(Name::from);
    let command = UserCommand::CreateUser { name: user, password, roles, slave, source };
    let reply = call.submit(Command::User(command), idempotency_text.as_bytes()).await?;
    one_user(&reply.view.state, &name, StatusCode::CREATED)
}

pub(in crate::native) async fn edit_user(call: &mut Call) -> Result {
    let name = call.path_param(0).to_owned();
    let (request, body) = call.json::<schema::UserChanges>().await?;
    let user = Name::from(&name);
    let roles = request.roles.map(names);
    let disabled = request.disabled;
    let slave = request.slave.map(|slave| slave.map(Name::from));
    let source = request.source.map(|source| source.map(Name::from));

    let command = UserCommand::EditUser { name: user, roles, disabled, slave, source };
    let reply = call.submit(Command::User(command), &body).await?;
    Ok(ended_seats::warn(one_user(&reply.view.state, &name, StatusCode::OK)?, &reply.outcome))
}

pub(in crate::native) async fn unlock_user(call: &mut Call) -> Result {
    let name = call.path_param(0).to_owned();
    call.no_body().await?;
    let command = UserCommand::UnlockUser { name: name.as_str().into() };
    let reply = call.submit(Command::User(command), b"").await?;
    one_user(&reply.view.state, &name, StatusCode::OK)
}

fn role(state: &State, name: &str, role: &Role) -> schema::Role {
    schema::Role {
        name: name.to_owned(),
        rights: role.rights.iter().map(|right| right.name().into()).collect(),
        builtin: role.builtin,
        etag: etag(state, VersionedObject::Role(name)),
    }
}

fn one_role(state: &State, name: &str) -> Result {
    let role = state.accounts.roles.get(name).ok_or_else(|| missing("role", name))?;
    let role = self::role(state, name, role);
    Ok(Response::ok(&role).with_etag(role.etag.as_ref()))
}

pub(in crate::native) async fn put_role(call: &mut Call) -> Result {
    let name = call.path_param(0).to_owned();
    let (request, body) = call.json::<schema::RoleRights>().await?;
    let rights = request.rights.iter().map(|name| {
        let right = Right::ALL.into_iter().find(|right| right.name() == name);
        right.ok_or_else(|| {
            bad_body(format!("unknown permission: {}", quartermaster_presentation::refusal_messages::truncate(name)))
        })
    });

    let command = UserCommand::PutRole { name: name.as_str().into(), rights: rights.collect::<Result<_>>()? };
    let reply = call.submit(Command::User(command), &body).await?;
    one_role(&reply.view.state, &name)
}

/// Returns a token's id, followed by its label if it has one.
fn token_name(Token { id, label, .. }: &Token) -> String {
    if label.is_empty() { id.to_string() } else { format!("{id} ({label})") }
}

fn token(token: &Token, last_used: Option<Moment>) -> schema::Token {
    schema::Token {
        id: token.id,
        user: token.user.to_string(),
        kind: token_kind(token.kind),
        label: token.label.to_string(),
        created: token.created.into(),
        expires: token.end().unless_never(),
        restricted: token.kind.is_restricted(),
        renews_for_ms: token.kind.renews_for_ms(),
        last_used: last_used.map(Into::into),
    }
}

pub(in crate::native) fn list_tokens(call: &Call) -> Result {
    let sees_all = call.caller().may(Right::ManageUsers);
    let owner = match call.head.param("user") {
        Some(user) => {
            require_self_or(call, user, Right::ManageUsers)?;
            Some(Name::from(user))
        }
        None => (!sees_all).then(|| call.caller().actor.user.clone()),
    };

    let search = list::search(call);
    let total = (owner.is_none() && search.is_empty()).then(|| call.view().state.accounts.tokens.len());
    list::response(call, total, move |view, after, limit| {
        let first_id = after.and_then(|after| after.parse().ok()).map_or(0, |after: u64| after.saturating_add(1));
        let tokens = view.state.accounts.tokens.by_id().range(first_id..);
        let visible = |candidate: &Token| {
            let matches_owner = owner.as_ref().is_none_or(|user| *user == candidate.user);
            (matches_owner && (search.is_in(&candidate.label) || search.is_in(&candidate.user)))
                .then(|| token(candidate, token_use::last_used(&view.state, candidate)))
        };
        Rows::collect(tokens.map(|(id, token)| (*id, visible(token))), limit)
    })
}

/// The field `renewing` of a [`schema::NewToken`], which cannot tell `false` from an absent value.
#[derive(serde::Deserialize)]
struct Renewal {
    renewing: Option<bool>,
}

/// Returns true for the account of a program: it has neither a password nor an identity at a provider.
fn is_program(state: &State, name: &Name) -> bool {
    state.accounts.users.get(name).is_some_and(|user| user.password == NO_PASSWORD)
        && state.accounts.oidc.person(name).is_none()
}

pub(in crate::native) async fn create_token(call: &mut Call) -> Result {
    let (request, body) = call.json::<schema::NewToken>().await?;
    let actor = call.caller().actor.clone();
    let user = request.user.map_or_else(|| actor.user.clone(), Name::from);
    require_self_or(call, &user, Right::ManageUsers)?;

    // The tokens of a person who signs in through an identity provider have a shorter lifetime, and are always
    // restricted.
    let person = call.view().state.accounts.oidc.person(&user);
    let is_person = person.is_some();
    let max_days = person.and_then(|person| call.cx.oidc.named(&person.provider)?.settings.max_token_days);
    let personal_ttl_ms = max_days.map_or(MAX_PERSONAL_TOKEN_MS, |days| days * 24 * 3_600_000);
    if let Some(days) = max_days
        && request.ttl_ms.is_some_and(|ttl_ms| ttl_ms > personal_ttl_ms)
    {
        return Err(bad_body(format!("the tokens of this provider's people are valid for at most {days}d")));
    }

    let default_ttl_ms = if is_person { personal_ttl_ms } else { DEFAULT_TOKEN_TTL_MS };
    let label = request.label.into();
    let ttl_ms = request.ttl_ms.unwrap_or(default_ttl_ms);

    // Nobody is there to replace a program's token, so it renews unless the request says otherwise.
    let renews_by_default = request.restricted && request.ttl_ms.is_none() && is_program(&call.view().state, &user);
    let is_renewing = schema::read::<Renewal>(&body)?.renewing.unwrap_or(renews_by_default);
    let kind = match (is_renewing, request.restricted) {
        (true, _) if is_person => {
            return Err(bad_body(format!("user {user} signs in through a provider, and cannot have a renewing token")));
        }
        (true, false) => return Err(bad_body("a renewing token must be restricted".to_owned())),
        (true, true) => TokenKind::Renewing { ttl_ms },
        (false, is_restricted) if is_restricted || is_person => TokenKind::Restricted,
        (false, _) => TokenKind::Api,
    };

    let is_disabled = call.view().state.accounts.users.get(&user).is_some_and(|user| user.disabled);
    let warning = is_disabled.then(|| format!("user {user} is disabled, so the token does not work"));

    let token_request = TokenRequest { user, kind, label, ttl_ms };
    let (token, created) = login::make_token(&call.cx, &call.head, actor, &token_request).await?;
    let reply = schema::TokenAnswer { token, facts: self::token(&created, None) };
    let response = Response::json(StatusCode::CREATED, &reply).with("cache-control", "no-store");
    Ok(warning.iter().fold(response, |response, text| response.with_warning(text)))
}
