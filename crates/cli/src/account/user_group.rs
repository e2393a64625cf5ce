//! `user-group`: manages groups of users. For license groups, see `group`.

use clap::{Args, Subcommand};
use quartermaster_client::types::{NewUserGroup, UserGroup, UserGroupChanges};
use quartermaster_client::{Client, Request};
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
        loop {
            let mut new = given.clone();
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

                // Keeping the list instead would leave the members their access if a script has none left to pass.
                let loses_roles = omits_roles && new.roles.len() < old.roles.len();
                if !self.yes && (loses_roles || (omits_members && members.len() < old_members.len())) {
                    let List { option, noun, .. } = if loses_roles { ROLES } else { MEMBERS };
                    let message = format!("without {option}, this would remove the {noun} of user group {name}");
                    let hint = "add --append or --remove to change only the given entries, or --yes to empty the list";
                    return Err(Failure::usage(message).hint(hint));
                }
            }

            editor.confirm(self.yes)?;
            if let Some(reply) = editor.write(Request::put_user_group(name, &new)).await? {
                return context.out.one(&reply.json()?, &FIELDS);
            }
        }
    }
}
