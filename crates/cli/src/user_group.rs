//! `user-group`: groups of users. `group` is about license groups.

use clap::Subcommand;
use quartermaster_api::fields::pointer;
use quartermaster_client::Request;
use quartermaster_client::types::{NewUserGroup, UserGroupChanges};

use super::list::{self, Names};
use super::print::{Field, Kind};
use super::{Context, Failure};

const EXAMPLES: &str = "\
Examples:
  quartermaster user-group put reviewers --role viewer --member ann,bob
  quartermaster user-group edit reviewers --add cid --remove ann";

#[derive(Debug, Subcommand)]
#[command(before_help = EXAMPLES)]
pub(super) enum UserGroupCommand {
    /// List groups
    #[command(visible_alias = "ls")]
    List,
    /// Show a group and who is in it
    Show {
        /// Its name
        name: String,
    },
    /// Create or replace a group
    Put {
        /// Its name
        name: String,
        /// A role that its members have besides their own; may be given several times
        #[arg(long = "role", value_name = "ROLE", value_parser = list::names)]
        roles: Vec<Names>,
        /// A user in it; may be given several times
        #[arg(long = "member", value_name = "USER", value_parser = list::names)]
        members: Vec<Names>,
    },
    /// Add and remove users
    Edit {
        /// Its name
        name: String,
        /// A user to add; may be given several times
        #[arg(long, value_name = "USER", value_parser = list::names, required_unless_present = "remove")]
        add: Vec<Names>,
        /// A user to remove; may be given several times
        #[arg(long, value_name = "USER", value_parser = list::names)]
        remove: Vec<Names>,
    },
    /// Delete a group; its members stay
    #[command(visible_alias = "rm", aliases = ["remove"])]
    Delete {
        /// Its name
        name: String,
        /// Do not ask for confirmation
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
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        let client = context.client.connect()?;
        let out = context.out;
        match self {
            UserGroupCommand::List => {
                out.list(&client.send(Request::get(["user-groups"]).query("all", true)).await?.json()?, &COLUMNS)
            }
            UserGroupCommand::Show { name } => {
                out.one(&client.send(Request::get(["user-groups", &name])).await?.json()?, &FIELDS)
            }
            UserGroupCommand::Put { name, roles, members } => {
                let group = NewUserGroup { roles: list::all(roles), members: list::all(members) };
                let request = Request::put_user_group(&name, &group);
                out.one(&client.send(request).await?.json()?, &FIELDS)
            }
            UserGroupCommand::Edit { name, add, remove } => {
                let changes = UserGroupChanges { add: list::all(add), remove: list::all(remove) };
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
