//! `user-group`: manages groups of users. For license groups, see `group`.

use clap::Subcommand;
use quartermaster_client::Request;
use quartermaster_client::types::{NewUserGroup, UserGroup, UserGroupChanges};
use quartermaster_presentation::fields::pointer;

use super::{oidc, replacement};
use crate::list::Names;
use crate::print::{Field, Kind, lines};
use crate::warnings::{self, Object};
use crate::{Context, Failure, Response, list};

const EXAMPLES: &str = "\
Examples:
  quartermaster user-group list
  quartermaster user-group show reviewers
  quartermaster user-group put reviewers --role viewer --member ann,bob
  quartermaster user-group edit reviewers --add cid --remove ann
  quartermaster user-group link reviewers --provider corp --group license-reviewers
  quartermaster user-group unlink reviewers --provider corp --group license-reviewers
  quartermaster user-group delete reviewers";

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
    Put {
        /// Group name
        name: String,
        /// Role that the members get in addition to their own (repeatable)
        #[arg(long = "role", value_name = "ROLE", value_parser = list::names)]
        roles: Vec<Names>,
        /// User who belongs to the group (repeatable)
        #[arg(long = "member", value_name = "USER", value_parser = list::names)]
        members: Vec<Names>,
        /// Skip the confirmation prompt
        #[arg(short, long)]
        yes: bool,
    },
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
            UserGroupCommand::Link(link) => link.run(context, &client, true).await,
            UserGroupCommand::Unlink(link) => link.run(context, &client, false).await,
            UserGroupCommand::Put { name, roles, members, yes } => {
                let group = NewUserGroup { roles: list::all(roles), members: list::all(members) };
                replacement::confirm_group(context, &client, &name, &group, yes).await?;
                let request = Request::put_user_group(&name, &group);
                out.one(&client.send(request).await?.json()?, &FIELDS)
            }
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
                context.client.confirm_if_signed_in(&format!("delete user group {name}?"), yes)?;
                client.delete_user_group(&name).await?;
                out.say(&format!("deleted user group {name}"));
                Ok(())
            }
        }
    }
}
