//! Says what `put`, or its alias `create`, would remove from an existing role or user group.

use std::collections::BTreeSet;

use quartermaster_client::types::{NewUserGroup, UserGroup};
use quartermaster_client::{Client, ClientError, Request};

use crate::{Context, Failure, warnings};

/// Maximum number of names in a warning.
const MAX_NAMES: usize = 50;

pub(super) async fn confirm_role(
    context: &Context,
    client: &Client,
    name: &str,
    rights: &[String],
    yes: bool,
) -> Result<(), Failure> {
    let object = format!("role {name}");
    // The cluster refuses to replace a built-in role.
    let Some(old) = existing(&object, client.role(name).await)?.filter(|role| !role.builtin) else { return Ok(()) };
    confirm(context, &object, &[removed("permissions", &old.rights, rights)], yes)
}

pub(super) async fn confirm_group(
    context: &Context,
    client: &Client,
    name: &str,
    new: &NewUserGroup,
    yes: bool,
) -> Result<(), Failure> {
    let object = format!("user group {name}");
    let Some(old) = existing(&object, client.user_group(name).await)? else { return Ok(()) };

    // The people whom a link admits stay members, and only the cluster knows who they are.
    let members = if old.links.is_empty() {
        new.members.clone()
    } else {
        let preview = client.clone().with_dry_run().send(Request::put_user_group(name, new)).await?;
        preview.read::<UserGroup>()?.members.unwrap_or_default()
    };

    let old_members = old.members.unwrap_or_default();
    let losses = [removed("roles", &old.roles, &new.roles), removed("members", &old_members, &members)];
    confirm(context, &object, &losses, yes)
}

/// Returns the object that a read has found. Most errors are left for the write to report.
fn existing<T>(object: &str, read: Result<T, ClientError>) -> Result<Option<T>, Failure> {
    match read {
        Ok(found) => Ok(Some(found)),
        Err(ClientError::Refused { status: 404, .. }) => Ok(None),
        // A wrong password must not count twice, and an outage must not take two timeouts.
        Err(error @ ClientError::Refused { status: 401, .. }) => Err(error.into()),
        Err(error) if !error.tried().is_empty() => Err(error.into()),
        Err(_) => {
            warnings::warn(&format!("cannot read {object}; if it exists, this command replaces it"));
            Ok(None)
        }
    }
}

/// Lists the names that only `old` contains, if there are any.
fn removed(what: &str, old: &[String], new: &[String]) -> Option<String> {
    let kept: BTreeSet<&str> = new.iter().map(String::as_str).collect();
    let lost: Vec<&str> = old.iter().map(String::as_str).filter(|name| !kept.contains(name)).collect();
    match lost.len() {
        0 => None,
        1..=MAX_NAMES => Some(format!("{what}: {}", lost.join(", "))),
        count => Some(format!("{what}: {} and {} more", lost[..MAX_NAMES].join(", "), count - MAX_NAMES)),
    }
}

fn confirm(context: &Context, object: &str, losses: &[Option<String>], yes: bool) -> Result<(), Failure> {
    if losses.iter().all(Option::is_none) {
        return Ok(());
    }

    for loss in losses.iter().flatten() {
        warnings::warn(&format!("{object} already exists; replacing it removes these {loss}"));
    }
    context.client.confirm_if_signed_in(&format!("replace {object}?"), yes)
}
