//! `cluster upgrade`: shows which version each node runs, and finalizes an upgrade. After that, older versions can no
//! longer be members.
//!
//! A new binary keeps using the cluster's active rules version, so that old and new nodes agree. Finalizing activates
//! the latest version, and happens by itself after a week.

use clap::Args;
use quartermaster_client::types::Cluster;
use quartermaster_client::{Client, Request};
use quartermaster_presentation::fields::pointer;
use quartermaster_presentation::health::next_upgrade_step;
use serde_json::json;

use crate::print::{self, Field, Kind};
use crate::{Context, Failure, Response, status, times};

const EXAMPLES: &str = "\
Examples:
  quartermaster cluster upgrade
  quartermaster cluster upgrade --finalize";

/// Shows the progress of an upgrade, or finalizes it.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Upgrade {
    /// Activate the new version's rules now, instead of after seven days; older versions cannot use this cluster's data afterwards
    #[arg(long)]
    finalize: bool,
    /// Skip the confirmation prompt
    #[arg(short, long, requires = "finalize")]
    yes: bool,
}

const NODES: [Field; 5] = [
    ("ID", pointer!(Member.id), Kind::Plain),
    ("NAME", pointer!(Member.name), Kind::Plain),
    ("ROLE", pointer!(Member.role), Kind::Plain),
    ("VERSION", pointer!(Member.version), Kind::Plain),
    ("KNOWS RULES", pointer!(Member.newest_rules), Kind::Plain),
];

impl Upgrade {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        let client = context.client.connect()?;
        if self.finalize {
            let question = "activate the latest rules? Older versions cannot use this cluster's data afterwards";
            context.client.confirm(question, self.yes)?;
            return finalize(context, &client).await;
        }

        let cluster = status::cluster(&client).await?;
        let next_step = next_upgrade_step(&cluster, times::minutes);
        let members = cluster.rows(pointer!(Cluster.members));
        let output = json!({ "rules": cluster.rules, "open": next_step, "members": members });
        if context.out.is_csv() {
            return context.out.text(&context.out.table(members, &NODES));
        }
        context.out.either(&output, || {
            let next = next_step.unwrap_or_else(|| "no further action is needed".to_owned());
            format!("{}rules version {} is active; {next}\n", print::table(members, &NODES), cluster.rules)
        })
    }
}

/// Activates the newest rules that all members support.
async fn finalize(context: &Context, client: &Client) -> Result<(), Failure> {
    let cluster = Response::<Cluster>::to(Request::finalize_upgrade(), client).await?;
    let rules = cluster.rules;

    if let Some(next_step) = next_upgrade_step(&cluster, times::minutes) {
        context.out.say(&format!("note: some nodes support newer rules; {next_step}"));
    }
    context.out.either(&cluster.json, || format!("rules version {rules} is now active\n"))
}
