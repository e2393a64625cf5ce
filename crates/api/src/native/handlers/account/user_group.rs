//! Handlers for user groups and user permissions.

use std::collections::BTreeMap;

use hyper::StatusCode;
use quartermaster_core::domain::account::user::{Right, UserCommand};
use quartermaster_core::domain::account::user_group::UserGroup;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::seat::rules::Principal;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::version::VersionedObject;
use quartermaster_presentation::convert::name_list;

use super::{groups_of, list_after, names, require_self_or, seat_rules};
use crate::auth::rights_of;
use crate::condition::etag;
use crate::native::handlers::list::Rows;
use crate::native::handlers::{Call, Result, bad_body, done, list, missing};
use crate::native::{schema, views};
use crate::response::Response;
use crate::rights::{VOCABULARIES, names_of};

pub(in crate::native) fn list(call: &Call) -> Result {
    let search = list::search(call);
    let total = search.is_empty().then(|| call.view().state.accounts.user_groups.by_name().len());
    list::response(call, total, move |view, after, limit| {
        let groups = view.state.accounts.user_groups.by_name().range::<_, str>(list_after(after));
        Rows::collect(
            groups
                .map(|(name, group)| (name, search.is_in(name).then(|| self::group(&view.state, name, group, false)))),
            limit,
        )
    })
}

pub(in crate::native) fn get(call: &Call) -> Result {
    one_group(&call.view().state, call.path_param(0), StatusCode::OK)
}

pub(in crate::native) async fn delete(call: &mut Call) -> Result {
    call.no_body().await?;
    let name = Name::from(call.path_param(0));
    let reply = call.submit(Command::User(UserCommand::DeleteUserGroup { name: name.clone() }), b"").await?;
    Ok(seat_rules::warn(done(), &reply, &Principal::Group(name)))
}

pub(in crate::native) fn list_rights(call: &Call) -> Result {
    Ok(list::whole(Right::known(call.view().state.rules).map(known_right).collect()))
}

pub(in crate::native) fn group(state: &State, name: &str, group: &UserGroup, with_members: bool) -> schema::UserGroup {
    schema::UserGroup {
        name: name.to_owned(),
        roles: name_list(&group.roles),
        member_count: group.members.len(),
        members: with_members.then(|| name_list(&group.members)),
        links: state.accounts.oidc.links_of(name).iter().map(views::account::link).collect(),
        left: Vec::new(),
        etag: etag(state, VersionedObject::UserGroup(name)),
    }
}

fn one_group(state: &State, name: &str, status: StatusCode) -> Result {
    let group = state.accounts.user_groups.get(name).ok_or_else(|| missing("user group", name))?;
    let group = self::group(state, name, group, true);
    Ok(Response::json(status, &group).with_etag(group.etag.as_ref()))
}

pub(in crate::native) async fn put(call: &mut Call) -> Result {
    let name = call.path_param(0).to_owned();
    let (request, body) = call.json::<schema::NewUserGroup>().await?;
    let roles = names(request.roles);
    let members = names(request.members);
    let command = UserCommand::PutUserGroup { name: name.as_str().into(), roles, members };
    let reply = call.submit(Command::User(command), &body).await?;
    one_group(&reply.view.state, &name, StatusCode::OK)
}

pub(in crate::native) async fn edit(call: &mut Call) -> Result {
    let name = call.path_param(0).to_owned();
    let (request, body) = call.json::<schema::UserGroupChanges>().await?;
    if let Some(both) = request.add.iter().find(|user| request.remove.contains(user)) {
        return Err(bad_body(format!(
            "{} is listed in both add and remove",
            quartermaster_presentation::refusal_messages::truncate(both)
        )));
    }

    let add = names(request.add);
    let remove = names(request.remove);
    let command = UserCommand::EditUserGroup { name: name.as_str().into(), add, remove };
    let reply = call.submit(Command::User(command), &body).await?;
    one_group(&reply.view.state, &name, StatusCode::OK)
}

/// Describes a permission, with each vendor's privileges that require it.
fn known_right(right: Right) -> schema::KnownRight {
    let names = |privileges: &[crate::rights::ProductName]| -> Vec<String> {
        let needing = privileges.iter().filter(|privilege| privilege.needs.contains(&right));
        needing.map(|privilege| privilege.name.to_owned()).collect()
    };
    let dialects = VOCABULARIES.iter().map(|vocabulary| (vocabulary.dialect.to_owned(), names(vocabulary.privileges)));
    schema::KnownRight {
        name: right.name().into(),
        dialects: dialects.filter(|(_, names)| !names.is_empty()).collect(),
    }
}

pub(in crate::native) fn user_rights(call: &Call) -> Result {
    let name = call.path_param(0).to_owned();
    require_self_or(call, &name, Right::ManageUsers)?;
    let state = &call.view().state;
    let user = state.accounts.users.get(name.as_str()).ok_or_else(|| missing("user", &name))?;
    let rights = rights_of(state, &name);

    let dialects: BTreeMap<_, _> = VOCABULARIES
        .iter()
        .map(|vocabulary| {
            let [privileges, roles] = [vocabulary.privileges, vocabulary.roles]
                .map(|names| names_of(names, &rights).into_iter().map(str::to_owned).collect());
            (vocabulary.dialect.to_owned(), schema::ProductRights { privileges, roles })
        })
        .collect();

    Ok(Response::ok(&schema::Rights {
        roles: name_list(&user.roles),
        groups: groups_of(state, &name),
        rights: rights.iter().map(|right| right.name().into()).collect(),
        dialects,
        name,
    }))
}
