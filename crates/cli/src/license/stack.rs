//! `stack`: shows stacks, which combine the quotas of licenses of the same kind.

use clap::Subcommand;
use quartermaster_client::Request;
use quartermaster_client::types::Stack;
use quartermaster_presentation::fields::pointer;
use quartermaster_presentation::vendors;

use crate::accounting::adjustment::with_billed;
use crate::print::{Field, Kind};
use crate::{Context, Failure, Response};

const EXAMPLES: &str = "\
Examples:
  quartermaster stack list
  quartermaster stack show enterprise";

#[derive(Debug, Subcommand)]
#[command(after_help = EXAMPLES)]
pub(crate) enum StackCommand {
    /// List stacks
    #[command(visible_alias = "ls")]
    List,
    /// Show a stack
    Show {
        /// Stack ID, such as enterprise
        id: String,
    },
}

const COLUMNS: [Field; 6] = [
    ("ID", pointer!(Stack.id), Kind::Plain),
    ("GROUP", pointer!(Stack.group), Kind::Plain),
    ("ACTIVE", pointer!(Stack.active), Kind::Plain),
    ("QUOTA", pointer!(Stack.quota_bytes), Kind::ExactBytes),
    ("USED TODAY", pointer!(Stack.used_bytes), Kind::Bytes),
    ("POOLS", pointer!(Stack.pools), Kind::Few),
];

const FIELDS: [Field; 13] = [
    ("Id", pointer!(Stack.id), Kind::Plain),
    ("Label", pointer!(Stack.label), Kind::Plain),
    ("Kind", pointer!(Stack.kind), Kind::Plain),
    ("Group", pointer!(Stack.group), Kind::Plain),
    ("Active", pointer!(Stack.active), Kind::Plain),
    ("Daily quota", pointer!(Stack.quota_bytes), Kind::ExactBytes),
    ("Used today", pointer!(Stack.used_bytes), Kind::Bytes),
    ("Max violations", pointer!(Stack.max_violations), Kind::Plain),
    ("Window in days", pointer!(Stack.window_days), Kind::Plain),
    ("Features", pointer!(Stack.features), Kind::Plain),
    ("Sourcetypes", pointer!(Stack.sourcetypes), Kind::Plain),
    ("Pools", pointer!(Stack.pools), Kind::Plain),
    ("Licenses", pointer!(Stack.licenses), Kind::Short),
];

impl StackCommand {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let client = context.client.connect()?;
        let for_output = |value| if context.out.is_table() { with_billed(value) } else { value };
        match self {
            StackCommand::List => {
                let stacks = client.send(Request::stacks().query("all", true)).await?.json()?;
                context.out.if_empty("no stacks found").list(&for_output(stacks), &COLUMNS)
            }
            StackCommand::Show { id } => {
                let stack = Response::<Stack>::to(Request::stack(&id), &client).await?;
                let mut fields = FIELDS.to_vec();
                // The default features are Splunk's, and mean nothing to a site that does not use it.
                if context.out.is_table()
                    && vendors::are_default_features(&stack.features)
                    && client.licenses().await.is_ok_and(|licenses| !vendors::is_used("splunk", &licenses))
                {
                    fields.retain(|(_, at, _)| *at != pointer!(Stack.features));
                }
                context.out.one(&for_output(stack.json.clone()), &fields)
            }
        }
    }
}
