//! `cluster rescue`: recovers from one surviving disk when the majority is permanently lost. The result is a cluster
//! with one voter, a new cluster id and the same CA. Runs offline.
//!
//! The command does not change the node's state itself. It saves a *first command*, which the node applies at its next
//! start, and which sets the new cluster id and makes the node the only member.

use std::path::PathBuf;

use clap::Args;
use quartermaster_core::domain::cluster::node::NodeAddress;
use quartermaster_core::domain::cluster::restore::RestoreCluster;
use quartermaster_core::domain::time::Moment;
use quartermaster_replica::StartError;
use quartermaster_replica::offline::{load_survivor, write_first_command};
use quartermaster_replica::types::Member;
use quartermaster_server::config::NodeFile;
use quartermaster_server::node;
use quartermaster_server::setup::is_authority_of;
use quartermaster_system::identity::ClusterCa;
use serde_json::json;
use tokio::runtime::Handle;

use super::restore::warn_of_lost_usage;
use crate::exit::failure;
use crate::owner::give_to_owner_of;
use crate::print::{Field, Kind};
use crate::{Context, Failure, ServerCommand, blocking};

const EXAMPLES: &str = "\
Examples:
  quartermaster cluster rescue --data-dir /var/lib/quartermaster --operator-dir operator";

/// Recovers a cluster from one surviving disk.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Rescue {
    /// The surviving node's data directory
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// Directory of the cluster's CA
    #[arg(long, value_name = "DIR")]
    operator_dir: PathBuf,
    /// Treat this member as lost even though something responds at its address; may be given several times
    #[arg(long, value_name = "NODE")]
    gone: Vec<String>,
    /// Revoke all tokens and logins
    #[arg(long)]
    end_tokens: bool,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
}

const FIELDS: [Field; 6] = [
    ("Cluster", "/cluster_id", Kind::Plain),
    ("Rescued from", "/restored_from", Kind::Plain),
    ("Last record", "/seq", Kind::Plain),
    ("Node", "/node", Kind::Plain),
    ("Peer", "/peer", Kind::Plain),
    ("API", "/api", Kind::Plain),
];

impl ServerCommand for Rescue {
    async fn run(self, context: &Context) -> Result<(), Failure> {
        let mut file = NodeFile::read(&self.data_dir).map_err(failure)?;
        let _lock = node::lock(&self.data_dir).map_err(failure)?;
        let mut authority = ClusterCa::load(&self.operator_dir)?;
        if !is_authority_of(&authority, &self.data_dir, &file) {
            return Err(Failure::usage("the node and the CA belong to different clusters"));
        }

        let failed = |error: StartError| Failure::failed(error.to_string());
        let dir = self.data_dir.clone();
        let runtime = Handle::current();
        let survivor = blocking(move || runtime.block_on(load_survivor(&dir)).map_err(failed)).await;
        // Opening the log creates files. If root runs this, their owner must be changed to that of the data directory,
        // even if loading has failed.
        give_to_owner_of(&self.data_dir, &self.data_dir)?;
        let survivor = survivor?;
        let state = survivor.state;

        // The ids differ if an earlier restore or rescue has written node.toml, but its first command has not run yet.
        if state.cluster_id != file.cluster {
            return Err(Failure::usage(
                "this node was restored and has not started yet: start it instead of rescuing it",
            ));
        }

        // `cluster update` changes the membership but not node.toml, so the membership has the current addresses.
        if let Some((_, own)) = survivor.members.iter().find(|(id, _)| *id == file.node) {
            file.peer.clone_from(&own.peer);
            file.api.clone_from(&own.api);
        }

        refuse_if_others_respond(&self, file.node, survivor.members).await?;

        let seq = state.heads.seq;
        let time = state.now;
        context.out.say(&format!(
            "{} has records up to {seq}, the last of which was written at {time}. Later writes may be lost, even if \
             they were acknowledged. If another disk also survived, rescue the one with more records",
            self.data_dir.display()
        ));
        warn_of_lost_usage(context, crate::now().seconds().saturating_sub(time.seconds()) / 86_400);
        let question =
            format!("create a new cluster from node {} alone? The other nodes must never be restarted", file.name);
        context.client.confirm(&question, self.yes)?;

        let cluster = uuid::Uuid::new_v4().to_string();
        let first_command = RestoreCluster {
            from: state.cluster_id.clone(),
            seq,
            cluster_id: cluster.as_str().into(),
            node: file.node,
            address: NodeAddress {
                name: file.name.as_str().into(),
                peer: file.peer.as_str().into(),
                api: file.api.as_str().into(),
            },
            end_tokens: self.end_tokens,
            // The node fills in the time when it applies the command.
            now: Moment(0),
        };
        write_first_command(&self.data_dir, &first_command).map_err(failed)?;
        authority.add_cluster(&self.operator_dir, &cluster)?;

        // This write commits the rescue: from now on the node belongs to the new cluster.
        let file = NodeFile { cluster, ..file };
        file.replace(&self.data_dir).map_err(failure)?;
        give_to_owner_of(&self.data_dir, &self.data_dir)?;

        let output = json!({
            "cluster_id": file.cluster, "restored_from": state.cluster_id, "seq": seq, "time": time.to_string(),
            "node": file.node, "peer": file.peer, "api": file.api,
        });
        context.out.one(&output, &FIELDS)?;
        context.out.say("now start this node again; then add new nodes with `quartermaster cluster prepare HOST…` and empty data directories");
        Ok(())
    }
}

/// Fails if another member still responds, because the old and the new cluster must never run side by side.
async fn refuse_if_others_respond(
    options: &Rescue,
    survivor_id: u64,
    members: impl IntoIterator<Item = (u64, Member)>,
) -> Result<(), Failure> {
    let others = members.into_iter().filter(|(id, member)| {
        let is_gone = options.gone.iter().any(|gone| *gone == member.name || *gone == id.to_string());
        *id != survivor_id && !is_gone
    });

    // Load the IP addresses that the node has saved for its peers, in case their names no longer resolve.
    quartermaster_replica::recall_addresses(&options.data_dir);
    let responding = node::answering(others.map(|(_, member)| member)).await;
    let Some(Member { name, peer, .. }) = responding.first() else { return Ok(()) };
    Err(Failure::refused(format!("node {name} is still responding at {peer}")).hint(format!(
        "if a majority of the nodes can run, start them instead. Otherwise stop {name} permanently. If another \
         program uses that address, add --gone {name}"
    )))
}
