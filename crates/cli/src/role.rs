//! `role`: named sets of rights.

use clap::Subcommand;
use quartermaster_api::fields::pointer;
use quartermaster_client::Request;
use quartermaster_client::types::RoleRights;
use quartermaster_core::domain::account::user::Right;

use super::print::{Field, Kind};
use super::{Context, Failure};

#[derive(Debug, Subcommand)]
pub(super) enum RoleCommand {
    /// List roles and what they allow
    #[command(visible_alias = "ls")]
    List,
    /// Show a role
    Show {
        /// Its name
        name: String,
    },
    /// Create or replace a role
    Put {
        /// Its name
        name: String,
        /// A right; may be given several times
        #[arg(long = "right", value_name = "RIGHT", required = true, value_delimiter = ',', value_parser = right)]
        rights: Vec<String>,
    },
    /// Delete a role that nobody has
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
    ("NAME", pointer!(Role.name), Kind::Plain),
    ("BUILT IN", pointer!(Role.builtin), Kind::Plain),
    ("RIGHTS", pointer!(Role.rights), Kind::Plain),
];

impl RoleCommand {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        let client = context.client.connect()?;
        match self {
            RoleCommand::List => {
                context.out.list(&client.send(Request::get(["roles"]).query("all", true)).await?.json()?, &COLUMNS)
            }
            RoleCommand::Show { name } => {
                context.out.one(&client.send(Request::get(["roles", &name])).await?.json()?, &COLUMNS)
            }
            RoleCommand::Put { name, rights } => {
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

pub(super) fn right(text: &str) -> Result<String, String> {
    let known = Right::ALL.iter().map(|right| right.name()).find(|name| *name == text);
    known
        .map(str::to_owned)
        .ok_or_else(|| format!("no such right; there are {}", Right::ALL.map(Right::name).join(", ")))
}
