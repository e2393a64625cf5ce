//! `group`: lists license groups and chooses the active one.

use clap::Subcommand;
use quartermaster_client::Request;
use quartermaster_client::types::{Group, Page};
use quartermaster_presentation::fields::pointer;
use quartermaster_presentation::vendors;
use serde_json::json;

use crate::print::{Field, Kind};
use crate::{Context, Failure, Response};

const EXAMPLES: &str = "\
Examples:
  quartermaster group list
  quartermaster group activate Enterprise";

#[derive(Debug, Subcommand)]
#[command(after_help = EXAMPLES)]
pub(crate) enum GroupCommand {
    /// List the license groups that are active or have a license; JSON and CSV include all groups
    #[command(visible_alias = "ls")]
    List,
    /// Activate a license group
    Activate {
        /// Group name, such as Enterprise, Free or Trial
        name: String,
    },
}

const COLUMNS: [Field; 3] = [
    ("NAME", pointer!(Group.name), Kind::Plain),
    ("ACTIVE", pointer!(Group.active), Kind::Plain),
    ("STACKS", pointer!(Group.stacks), Kind::Plain),
];

impl GroupCommand {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let client = context.client.connect()?;
        match self {
            GroupCommand::List => {
                let groups = Response::<Page<Group>>::to(Request::license_groups(), &client).await?;
                if !context.out.is_table() {
                    return context.out.list(&groups.json, &COLUMNS);
                }
                let used: Vec<&Group> = groups.items.iter().filter(|group| vendors::is_group_used(group)).collect();
                context.out.list(&json!({ "items": used }), &COLUMNS)
            }
            GroupCommand::Activate { name } => {
                let reply = client.send(Request::activate_group(&name)).await?.json()?;
                context.out.either(&reply, || format!("group {name} is active\n"))
            }
        }
    }
}
