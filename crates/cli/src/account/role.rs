//! `role`: manages roles, which are named sets of permissions.

use clap::Subcommand;
use quartermaster_client::Request;
use quartermaster_client::types::{Role, RoleRights};
use quartermaster_core::domain::account::user::Right;
use quartermaster_presentation::columns;
use quartermaster_presentation::fields::pointer;

use crate::list_edit::{Editor, LISTS, List, ListMode, Syntax, Target};
use crate::print::{Field, Kind};
use crate::{Context, Failure};

const EXAMPLES: &str = "\
Examples:
  quartermaster role list
  quartermaster role show operator
  quartermaster role put pool-admin --right view,edit_pools
  quartermaster role put pool-admin --right read_journal --append
  quartermaster role delete pool-admin";

const RIGHTS: List = List { option: "--right", noun: "permissions", syntax: Syntax::Name };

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
    /// Create or replace a role, or add or remove permissions
    #[command(visible_alias = "create")]
    Put {
        /// Role name
        name: String,
        /// Permission to grant (repeatable); `user rights` lists them all
        #[arg(long = "right", value_name = "RIGHT", required = true, value_delimiter = ',', value_parser = right, group = LISTS)]
        rights: Vec<String>,
        #[command(flatten)]
        mode: ListMode,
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
                let roles = client.send(Request::roles().query("all", true)).await?.json()?;
                context.out.of(columns::ROLES).list(&roles, &COLUMNS)
            }
            RoleCommand::Show { name } => context.out.one(&client.send(Request::role(&name)).await?.json()?, &COLUMNS),
            RoleCommand::Put { name, rights, mode, yes } => {
                let target = Target { kind: "role", name: &name, command: "role put" };
                let mut editor = Editor::new(context, &client, target, mode);

                // The edit starts over if someone else changes the role between the read and the write.
                loop {
                    // A built-in role is treated as empty. The cluster will refuse to change it, so the user should not
                    // be asked to confirm the loss of its permissions first.
                    let role: Option<Role> = editor.read(Request::role(&name)).await?;
                    let current = role.filter(|role| !role.builtin).map_or_default(|role| role.rights);
                    let new = RoleRights { rights: editor.apply(&RIGHTS, &current, &rights) };

                    editor.confirm(yes)?;
                    if let Some(reply) = editor.write(Request::put_role(&name, &new)).await? {
                        return context.out.one(&reply.json()?, &COLUMNS);
                    }
                }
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

/// Parses the name of a permission, which the API calls a right.
pub(crate) fn right(text: &str) -> Result<String, String> {
    let names = Right::ALL.map(Right::name);
    if !names.contains(&text) {
        return Err(format!("unknown permission; expected one of: {}", names.join(", ")));
    }
    Ok(text.to_owned())
}
