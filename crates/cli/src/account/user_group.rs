//! `user-group`: manages groups of users. For license groups, see `group`.

use std::collections::BTreeSet;

use clap::{Args, Subcommand};
use quartermaster_client::types::{NewUserGroup, UserGroup, UserGroupChanges};
use quartermaster_client::{Client, Request};
use quartermaster_core::domain::account::user_group::{MAX_GROUP_MEMBERS, MAX_MEMBER_CHANGES};
use quartermaster_presentation::columns;
use quartermaster_presentation::fields::pointer;

use super::oidc;
use super::user::ROLES;
use crate::list::Names;
use crate::list_edit::{Editor, LISTS, List, ListMode, Syntax, Target};
use crate::print::{Field, Kind, lines};
use crate::warnings::{self, Object};
use crate::{Context, Failure, Response, list};

const EXAMPLES: &str = "\
Examples:
  quartermaster user-group list
  quartermaster user-group show reviewers
  quartermaster user-group put reviewers --role viewer --member ann,bob
  quartermaster user-group put reviewers --role seat_holder --append
  quartermaster user-group edit reviewers --add cid --remove ann
  quartermaster user-group link reviewers --provider corp --group license-reviewers
  quartermaster user-group unlink reviewers --provider corp --group license-reviewers
  quartermaster user-group delete reviewers";

const MEMBERS: List = List { option: "--member", noun: "members", syntax: Syntax::Name };

#[derive(Debug, Subcommand)]
#[command(after_help = EXAMPLES)]
pub(crate) enum UserGroupCommand {
    /// List user groups
    #[command(visible_alias = "ls")]
    List,
    /// Show a user group and its members
    Show {
        /// Group name
        name: String,
    },
    /// Create or replace a user group; the people whom its links admit stay members
    #[command(visible_alias = "create")]
    Put(Put),
    /// Add or remove members
    Edit {
        /// Group name
        name: String,
        /// User to add (repeatable)
        #[arg(long, value_name = "USER", value_parser = list::names, required_unless_present = "remove")]
        add: Vec<Names>,
        /// User to remove (repeatable)
        #[arg(long, value_name = "USER", value_parser = list::names)]
        remove: Vec<Names>,
    },
    /// Let the people in a group of an OpenID Connect provider sign in as members
    Link(oidc::Link),
    /// Remove a link; the people whom no other link admits leave the group
    Unlink(oidc::Link),
    /// Delete a user group, but not its members
    #[command(visible_alias = "rm", aliases = ["remove"])]
    Delete {
        /// Group name
        name: String,
        /// Skip the confirmation prompt
        #[arg(short, long)]
        yes: bool,
    },
}

#[derive(Debug, Args)]
pub(crate) struct Put {
    /// Group name
    name: String,
    /// Role that the members get in addition to their own (repeatable)
    #[arg(long = "role", value_name = "ROLE", value_parser = list::names, group = LISTS)]
    roles: Vec<Names>,
    /// User who belongs to the group (repeatable)
    #[arg(long = "member", value_name = "USER", value_parser = list::names, group = LISTS)]
    members: Vec<Names>,
    #[command(flatten)]
    mode: ListMode,
    /// Skip the confirmation prompt, and empty a list whose option is omitted
    #[arg(short, long)]
    yes: bool,
}

const COLUMNS: [Field; 3] = [
    ("NAME", pointer!(UserGroup.name), Kind::Plain),
    ("ROLES", pointer!(UserGroup.roles), Kind::Plain),
    ("MEMBERS", pointer!(UserGroup.member_count), Kind::Count),
];

const FIELDS: [Field; 3] = [
    ("Name", pointer!(UserGroup.name), Kind::Plain),
    ("Roles", pointer!(UserGroup.roles), Kind::Plain),
    ("Members", pointer!(UserGroup.members), Kind::Plain),
];

impl UserGroupCommand {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let client = context.client.connect()?;
        let out = context.out;
        match self {
            UserGroupCommand::List => out
                .of(columns::USER_GROUPS)
                .if_empty("no user groups found")
                .list(&client.send(Request::user_groups().query("all", true)).await?.json()?, &COLUMNS),
            UserGroupCommand::Show { name } => {
                let group = Response::<UserGroup>::to(Request::user_group(&name), &client).await?;
                if out.is_table() {
                    out.text(&(lines(&group.json, &FIELDS) + &oidc::lines("linked to", &group.links)))
                } else {
                    out.one(&group.json, &FIELDS)
                }
            }
            UserGroupCommand::Link(link) => link.add(context, &client).await,
            UserGroupCommand::Unlink(link) => link.remove(context, &client).await,
            UserGroupCommand::Put(put) => put.run(context, &client).await,
            UserGroupCommand::Edit { name, add, remove } => {
                let changes = UserGroupChanges { add: list::all(add), remove: list::all(remove) };
                // The cluster rejects adding an unknown user, but removing one silently changes nothing.
                for user in &changes.remove {
                    warnings::unknown(&client, Object::User, Some(user)).await;
                }
                let request = Request::edit_user_group(&name, &changes);
                out.one(&client.send(request).await?.json()?, &FIELDS)
            }
            UserGroupCommand::Delete { name, yes } => {
                let question = format!("delete user group {name}?");
                context.client.send_confirmed(&client, Request::delete_user_group(&name), &question, yes).await?;
                out.say(&format!("deleted user group {name}"));
                Ok(())
            }
        }
    }
}

impl Put {
    async fn run(self, context: &Context, client: &Client) -> Result<(), Failure> {
        let name = self.name.as_str();
        let (omits_roles, omits_members) = (self.roles.is_empty(), self.members.is_empty());
        let given = NewUserGroup { roles: list::all(self.roles), members: list::all(self.members) };
        let target = Target { kind: "user group", name, command: "user-group put" };
        let mut editor = Editor::new(context, client, target, self.mode);

        // The edit starts over if someone else changes the group between the read and the write.
        'attempt: loop {
            let mut new = given.clone();
            let mut steps = steps_towards(&NewUserGroup { roles: Vec::new(), members: Vec::new() }, &new);
            if let Some(old) = editor.read::<UserGroup>(Request::user_group(name)).await? {
                let old_members = old.members.unwrap_or_default();
                new.roles = editor.apply(&ROLES, &old.roles, &given.roles);
                let members = if self.mode.replaces() && !old.links.is_empty() {
                    // The people whom a link admits stay members even if the new list omits them. Only the cluster
                    // knows who they are, so a dry run finds out who would really be removed.
                    let preview = client.clone().with_dry_run().send(Request::put_user_group(name, &new)).await?;
                    let members = preview.read::<UserGroup>()?.members.unwrap_or_default();
                    editor.note_change(&MEMBERS, &old_members, &members);
                    members
                } else {
                    new.members = editor.apply(&MEMBERS, &old_members, &given.members);
                    new.members.clone()
                };

                let current = NewUserGroup { roles: old.roles.clone(), members: old_members.clone() };
                steps = steps_towards(&current, &NewUserGroup { roles: new.roles.clone(), members: members.clone() });

                // Keeping the list instead would leave the members their access if a script has none left to pass.
                let loses_roles = omits_roles && new.roles.len() < old.roles.len();
                if !self.yes && (loses_roles || (omits_members && members.len() < old_members.len())) {
                    let List { option, noun, .. } = if loses_roles { ROLES } else { MEMBERS };
                    let message = format!("without {option}, this would remove the {noun} of user group {name}");
                    let hint = "add --append or --remove to change only the given entries, or --yes to empty the list";
                    return Err(Failure::usage(message).hint(hint));
                }
            }

            if !steps.is_empty() {
                check_members(client, &new.members).await?;
            }
            editor.confirm(self.yes)?;
            if let Some(first) = steps.first().filter(|_| context.client.is_dry_run()) {
                // The cluster cannot preview a step that builds on another one.
                editor.remark(format!("this takes {} steps, and only the first is shown", steps.len() + 1));
                new = first.clone();
                steps.clear();
            }

            for step in &steps {
                if !editor.write_step(Request::put_user_group(name, step)).await? {
                    continue 'attempt;
                }
            }
            if let Some(reply) = editor.write(Request::put_user_group(name, &new)).await? {
                return context.out.one(&reply.json()?, &FIELDS);
            }
        }
    }
}

/// Returns the writes that must precede `new`, which are none unless more members change than the cluster accepts at
/// once. Meanwhile, the group has only the roles that it has both before and after.
fn steps_towards(old: &NewUserGroup, new: &NewUserGroup) -> Vec<NewUserGroup> {
    let [before, after] = [old, new].map(|group| group.members.iter().cloned().collect::<BTreeSet<String>>());
    if before.symmetric_difference(&after).count() <= MAX_MEMBER_CHANGES {
        return Vec::new();
    }

    let roles: Vec<String> = old.roles.iter().filter(|role| new.roles.contains(role)).cloned().collect();
    let step = |members| NewUserGroup { roles: roles.clone(), members: Vec::from_iter(members) };
    members_between(&before, &after).into_iter().map(step).collect()
}

/// Returns the lists of members through which a group passes between `old` and `new`, without these two.
///
/// Members join before others leave, so that nobody who moves between two groups is in neither. For example, `[ann]`
/// becomes `[ann, bob]` and then `[bob]`. The order is reversed if the group would get too large. No step changes more
/// members than the cluster accepts at once.
pub(crate) fn members_between(old: &BTreeSet<String>, new: &BTreeSet<String>) -> Vec<BTreeSet<String>> {
    let joining: Vec<&String> = new.difference(old).collect();
    let leaving: Vec<&String> = old.difference(new).collect();
    let has_room = old.len() + joining.len() <= MAX_GROUP_MEMBERS;
    let moves = if has_room { [&joining, &leaving] } else { [&leaving, &joining] };

    let mut members = old.clone();
    let mut stages = Vec::new();
    for chunk in moves.into_iter().flat_map(|users| users.chunks(MAX_MEMBER_CHANGES)) {
        // The symmetric difference adds those who join and removes those who leave.
        members = &members ^ &chunk.iter().copied().cloned().collect();
        stages.push(members.clone());
    }
    stages.pop();
    stages
}

/// Finds the usual mistakes in a list of members before the first of several writes, so that they change nothing.
async fn check_members(client: &Client, members: &[String]) -> Result<(), Failure> {
    let members: BTreeSet<&String> = members.iter().collect();
    if members.len() > MAX_GROUP_MEMBERS {
        return Err(Failure::usage(format!("a user group can have at most {MAX_GROUP_MEMBERS} members")));
    }

    let users: BTreeSet<String> = client.users().await?.into_iter().map(|user| user.name).collect();
    match members.into_iter().find(|member| !users.contains(*member)) {
        Some(unknown) => Err(Failure::not_found(format!("user not found: {unknown}"))),
        None => Ok(()),
    }
}
