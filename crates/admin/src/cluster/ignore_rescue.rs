//! `cluster ignore-rescue`: keeps a node of the old cluster in service after a rescue that was a mistake.
//!
//! The command only writes a file in the node's data directory, so it needs no majority. A stopped node reads the file
//! when it starts, and a running one within seconds.

use std::path::PathBuf;

use clap::Args;
use quartermaster_replica::offline::{ignore_rescue, obeyed_rescue_notice};
use quartermaster_server::config::NodeFile;
use serde_json::json;
use uuid::Uuid;

use crate::exit::failure;
use crate::owner::give_to_owner_of;
use crate::print::{Field, Kind};
use crate::{Context, Failure, ServerCommand};

const EXAMPLES: &str = "\
Examples:
  quartermaster cluster ignore-rescue 7a2f7c7d-6e9b-404b-80b6-545194180c8e \\
      --data-dir /var/lib/quartermaster

Stop the rescued cluster first, and then run this on each node of the old one, whether it is running
or has stopped.";

const NEXT_STEPS: &str = "\
repeat this on each old node, and start those that have stopped. Never start the rescued cluster again.
agents that have reported to it do not return by themselves: stop each, delete the file `cluster` in its state_dir, and \
start it again. The usage that they have reported to the rescued cluster is not counted in this one";

const FIELDS: [Field; 2] = [("Cluster", "/cluster_id", Kind::Plain), ("Ignores", "/ignored_cluster_id", Kind::Plain)];

/// Makes a node ignore a cluster that was rescued from its own.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct IgnoreRescue {
    /// The id of the rescued cluster, as the node's log or `status` shows it
    #[arg(value_name = "NEW_ID")]
    new_cluster: Uuid,
    /// Data directory of a node of the old cluster
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
}

impl ServerCommand for IgnoreRescue {
    async fn run(self, context: &Context) -> Result<(), Failure> {
        let file = NodeFile::read(&self.data_dir).map_err(failure)?;
        let new_cluster = self.new_cluster.to_string();
        if new_cluster == file.cluster {
            return Err(Failure::usage(format!("node {} belongs to cluster {new_cluster}", file.name))
                .hint("run this on the nodes of the old cluster, with the id of the rescued one"));
        }

        let failed = |error: std::io::Error| Failure::failed(error.to_string());
        if let Some(notice) = obeyed_rescue_notice(&self.data_dir, &file.cluster).map_err(failed)?
            && notice.new_cluster != new_cluster
        {
            let message =
                format!("node {} has stopped for cluster {}, not {new_cluster}", file.name, notice.new_cluster);
            return Err(Failure::usage(message));
        }

        let question = format!(
            "let node {} serve, and ignore cluster {new_cluster} permanently? Unless that cluster is stopped, both \
             grant the same seats",
            file.name
        );
        context.client.confirm(&question, self.yes)?;

        let path = ignore_rescue(&self.data_dir, &new_cluster).map_err(failed)?;
        give_to_owner_of(&self.data_dir, &path)?;

        context.out.one(&json!({ "cluster_id": file.cluster, "ignored_cluster_id": new_cluster }), &FIELDS)?;
        context.out.say(NEXT_STEPS);
        Ok(())
    }
}
