//! `role`: manages roles, which are named sets of permissions.

use clap::Subcommand;
use quartermaster_client::Request;
use quartermaster_client::types::RoleRights;
use quartermaster_core::domain::account::user::Right;
use quartermaster_presentation::fields::pointer;

use super::replacement;
use crate::print::{Field, Kind};
use crate::{Context, Failure};

const EXAMPLES: &str = "\
Examples:
  quartermaster role list
  quartermaster role show operator
  quartermaster role put pool-admin --right view,edit_pools
  quartermaster role delete pool-admin";

#[derive(Debug, Subcommand)]
#[command(after_help = EXAMPLES)]
pub(crate) enum RoleCommand {
    /// List roles and their permissions
    #[command(visible_alias = "ls")]
    List,
    /// Show a role
    Show {
        /// Role name
        name: String,
    },
    /// Create or replace a role
    #[command(visible_alias = "create")]
    Put {
        /// Role name
        name: String,
        /// Permission to grant (repeatable); `user rights` lists them all
        #[arg(long = "right", value_name = "RIGHT", required = true, value_delimiter = ',', value_parser = right)]
        rights: Vec<String>,
        /// Skip the confirmation prompt
        #[arg(short, long)]
        yes: bool,
    },
    /// Delete a role that is not in use
    #[command(visible_alias = "rm", aliases = ["remove"])]
    Delete {
        /// Role name
        name: String,
        /// Skip the confirmation prompt
        #[arg(short, long)]
        yes: bool,
    },
}

const COLUMNS: [Field; 3] = [
    ("NAME", pointer!(Role.name), Kind::Plain),
    ("BUILT IN", pointer!(Role.builtin), Kind::Plain),
    ("PERMISSIONS", pointer!(Role.rights), Kind::Plain),
];

impl RoleCommand {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let client = context.client.connect()?;
        match self {
            RoleCommand::List => {
                context.out.list(&client.send(Request::roles().query("all", true)).await?.json()?, &COLUMNS)
            }
            RoleCommand::Show { name } => context.out.one(&client.send(Request::role(&name)).await?.json()?, &COLUMNS),
            RoleCommand::Put { name, rights, yes } => {
                replacement::confirm_role(context, &client, &name, &rights, yes).await?;
                let request = Request::put_role(&name, &RoleRights { rights });
                context.out.one(&client.send(request).await?.json()?, &COLUMNS)
            }
            RoleCommand::Delete { name, yes } => {
                context.client.confirm_if_signed_in(&format!("delete role {name}?"), yes)?;
                client.delete_role(&name).await?;
                context.out.say(&format!("deleted role {name}"));
                Ok(())
            }
        }
    }
}

pub(crate) fn right(text: &str) -> Result<String, String> {
    let known = Right::ALL.iter().map(|right| right.name()).find(|name| *name == text);
    known
        .map(str::to_owned)
        .ok_or_else(|| format!("unknown permission; expected one of: {}", Right::ALL.map(Right::name).join(", ")))
}
