//! The People screen and the page of a single user: users, groups, roles and tokens.
//!
//! Besides passwords, there are two ways to sign in, both through an OpenID Connect provider: as a person, or as a job
//! that matches one of a user's trust rules.

use quartermaster_core::domain::account::user::Right;
use quartermaster_presentation::vendors;
use quartermaster_types::api::{OidcProvider, OidcStatus, Rights, Role, Slave, Token, TokenKind, User, UserGroup};

use super::{licenses, own_items};
use crate::api::Result;
use crate::forms::ActionId;
use crate::list::{List, SEARCH};
use crate::url::Url;
use crate::view::{Block, Cell, Page, Section, Table, Tone, glossary, joined, sentence, words};
use crate::visit::Visit;

pub(super) async fn screen(visit: &Visit) -> Result<Page> {
    let page = Page::new("people", "People").actions(visit.actions(&[ActionId::CreateUser], ""));
    let page = if visit.may(Right::ManageUsers) {
        page.section(users(visit).await).section(groups(visit).await).section(providers(visit).await)
    } else {
        page.lead("Viewing other users and their groups requires the manage_users permission.")
    };
    let roles = if visit.may(Right::View) { Some(roles(visit).await) } else { None };
    Ok(page.section(roles).section(tokens(visit, "").await))
}

async fn users(visit: &Visit) -> Section {
    let heads = &["User", "State", "Roles", "Groups", "Actions"];
    let list = List { title: "Users", name: "users", filters: &[SEARCH], heads, ..List::default() };

    let row = |user: &User| {
        let name = &user.name;
        let actions = visit.actions(
            if is_locked(user) { &[ActionId::UnlockUser, ActionId::EditUser] } else { &[ActionId::EditUser] },
            name,
        );
        vec![
            visit.named("user", name).note(provider_note(user)),
            state(user),
            Cell::names(&user.roles),
            Cell::names(&user.groups),
            Cell::links(actions),
        ]
    };
    list.section(visit, row).await
}

async fn groups(visit: &Visit) -> Section {
    let heads = &["Group", "Roles", "Members", "Actions"];
    let empty = "No groups yet. A group gives roles and reserved seats to several users at once.";
    let list = List { title: "Groups", name: "user-groups", filters: &[SEARCH], heads, empty, ..List::default() };

    let row = |group: &UserGroup| {
        let actions =
            visit.actions(&[ActionId::EditUserGroup, ActionId::EditLinks, ActionId::DeleteUserGroup], &group.name);
        // A link makes the people in one of a provider's groups members of this group.
        let links_note =
            if group.links.is_empty() { String::new() } else { format!("Linked to {}", joined(&group.links)) };
        vec![
            Cell::text(&group.name).note(links_note),
            Cell::names(&group.roles),
            Cell::number(group.member_count as u64),
            Cell::links(actions),
        ]
    };
    list.section(visit, row).await.links(visit.actions(&[ActionId::CreateUserGroup], ""))
}

/// Lists this node's OpenID Connect providers, if it has any.
async fn providers(visit: &Visit) -> Option<Section> {
    let status: OidcStatus = visit.api.get(Url::api("oidc")).await.ok()?;
    if visit.is_historical() || (status.providers.is_empty() && status.problems.is_empty()) {
        return None;
    }

    let row = |provider: &OidcProvider| {
        let state = match &provider.problem {
            Some(problem) => Cell::badge(Tone::Bad, "unavailable").note(sentence(problem)),
            None => Cell::badge(Tone::Good, "available"),
        };
        vec![Cell::text(&provider.name), Cell::text(provider.kind.as_str()), Cell::text(&provider.issuer), state]
    };

    let table = Table::new(&["Provider", "For", "Issuer", "State"], status.providers.iter().map(row));
    let problems = status.problems.iter().chain(&status.warnings).map(|problem| Block::text(sentence(problem)));
    let section = Section::new("OpenID Connect providers").block(Block::Table(table)).blocks(problems);
    Some(section.links(visit.actions(&[ActionId::MovePeople], "")))
}

fn provider_note(user: &User) -> String {
    match &user.person {
        Some(person) => format!("Signs in through {}", person.provider),
        None if user.trust.is_empty() => String::new(),
        None => "Trusts ID tokens".to_owned(),
    }
}

/// Shows who can sign in as a user with OpenID Connect.
fn sign_in_section(visit: &Visit, user: &User) -> Option<Section> {
    if let Some(person) = &user.person {
        let facts = [
            ("Provider", Cell::text(&person.provider)),
            ("Issuer", Cell::text(&person.issuer)),
            ("Subject", Cell::text(&person.subject)),
            ("Last vouched for", user.vouched.map_or(Cell::text("unknown"), |at| visit.clock.time(at))),
        ];
        return Some(Section::new("Identity").block(Block::facts(facts)));
    }

    let rules = user.trust.iter().map(|rule| {
        let warning = if user.broad_trust.contains(rule) { "May admit strangers" } else { "" };
        vec![
            Cell::text(&rule.provider).note(warning),
            Cell::names(rule.claims.iter().map(|(name, value)| format!("{name}={value}"))),
        ]
    });
    let table = Block::Table(Table::new(&["Provider", "Required claims"], rules));
    (!user.trust.is_empty()).then(|| Section::new("Trusted ID tokens").block(table))
}

async fn roles(visit: &Visit) -> Section {
    let list = List { title: "Roles", name: "roles", heads: &["Role", "Allows", "Actions"], ..List::default() };
    let row = |role: &Role| {
        let actions =
            visit.actions(if role.builtin { &[] } else { &[ActionId::EditRole, ActionId::DeleteRole] }, &role.name);
        vec![Cell::text(&role.name), Cell::text(sentence(&glossary::role(role))), Cell::links(actions)]
    };
    list.section(visit, row).await.links(visit.actions(&[ActionId::CreateRole], ""))
}

/// Lists the tokens of one user, or all visible tokens if `user` is empty.
async fn tokens(visit: &Visit, user: &str) -> Section {
    let list = List {
        title: "Tokens",
        name: "tokens",
        fixed_params: &[("user", user)],
        filters: &[SEARCH],
        heads: &["Token", "User", "Label", "Kind", "Created", "Last used", "Expires", "Actions"],
        empty: "No tokens.",
        ..List::default()
    };

    let row = |token: &Token| {
        let is_current = Some(token.id) == visit.identity.token_id;
        vec![
            Cell::text(token.id.to_string()).amount(token.id).note(if is_current { "This session" } else { "" }),
            visit.named("user", &token.user).note(if visit.is_disabled(&token.user) {
                "Disabled, so the token does not work"
            } else {
                ""
            }),
            Cell::text(&token.label),
            Cell::text(if token.kind == TokenKind::Session { "sign-in" } else { token.kind.as_str() })
                .note(if token.restricted { "Restricted" } else { "" }),
            visit.clock.relative(token.created),
            visit.clock.relative(token.last_used),
            visit.clock.relative(token.expires).further_note(if token.renews_for_ms.is_some() {
                "Renews with each use"
            } else {
                ""
            }),
            Cell::links(visit.actions(&[ActionId::RevokeToken], &token.id.to_string())),
        ]
    };
    list.section(visit, row).await.links(visit.actions(&[ActionId::CreateToken], user))
}

pub(super) async fn user(visit: &Visit) -> Result<Page> {
    let name = visit.name()?;
    let url = Url::api("users").join(name);
    let user: User = visit.api.get(url.clone()).await?;
    let rights: Rights = visit.api.get(url.join("rights")).await?;

    let slave = match &user.slave {
        None => Cell::text(""),
        Some(id) => visit
            .api
            .get(Url::api("slaves").join(id))
            .await
            .map_or(Cell::text(id), |slave: Slave| visit.slave(id, Some(&slave.label))),
    };
    let facts = [
        ("State", state(&user)),
        ("Roles", Cell::names(&user.roles)),
        ("Groups", Cell::names(&user.groups)),
        ("Permissions", Cell::names(&rights.rights)),
        ("Reports only for", slave),
        ("Monitors only", Cell::text(user.source.as_deref().unwrap_or_default())),
        ("Created", visit.clock.time(user.created)),
    ];
    let lock_outs = is_locked(&user).then(|| {
        let table = Block::Table(Table::of_objects(&visit.clock, &user.lock_outs));
        Section::new("Locked out").links(visit.actions(&[ActionId::UnlockUser], name)).block(table)
    });

    // A person signs in through a provider, and therefore has neither a password nor trust rules.
    let actions: &[ActionId] = if user.person.is_some() {
        &[ActionId::EditUser, ActionId::AttachIdentity, ActionId::DeleteUser]
    } else {
        &[ActionId::EditUser, ActionId::EditTrust, ActionId::AttachIdentity, ActionId::DeleteUser]
    };
    let set_password = visit.actions(if user.person.is_some() { &[] } else { &[ActionId::SetPassword] }, name);

    Ok(Page::new("people", name)
        .links(visit.history(name))
        .actions(visit.actions(actions, name))
        .section(own_items::of_user(visit, name).await)
        .section(lock_outs)
        .section(Section::new("Account").half().links(set_password).block(Block::facts(facts)))
        .section(vendor_permissions(visit, &rights).await)
        .section(sign_in_section(visit, &user))
        .section(tokens(visit, name).await))
}

/// Shows what a user's permissions are called at the vendors whose licenses are in use.
async fn vendor_permissions(visit: &Visit, rights: &Rights) -> Option<Section> {
    let installed = licenses::installed(visit).await.ok()?;
    let used = rights.dialects.iter().filter(|(product, _)| vendors::is_used(product, &installed));
    let rows: Vec<Vec<Cell>> = used
        .map(|(product, equivalent)| {
            vec![Cell::text(words(product)), Cell::names(&equivalent.roles), Cell::names(&equivalent.privileges)]
        })
        .collect();
    if rows.is_empty() {
        return None;
    }

    let table = Table::new(&["Product", "Roles", "Privileges"], rows);
    Some(Section::new("Equivalent vendor permissions").block(Block::Table(table)))
}

const fn is_locked(user: &User) -> bool {
    !user.lock_outs.is_empty()
}

fn state(user: &User) -> Cell {
    if user.disabled {
        Cell::badge(Tone::Info, "disabled")
    } else if is_locked(user) {
        Cell::badge(Tone::Warning, "locked out")
    } else {
        Cell::badge(Tone::Good, "enabled")
    }
}
