//! `cluster rescue`: recovers from one surviving disk when the majority is permanently lost. The result is a cluster
//! with one voter, a new cluster id and the same CA. Runs offline.
//!
//! The command does not change the node's state itself. It saves a *first command*, which the node applies at its next
//! start, and which sets the new cluster id and makes the node the only member. It also signs a notice, with which the
//! node stops the old cluster's nodes if they return.

use std::path::{Path, PathBuf};

use clap::Args;
use quartermaster_core::domain::cluster::node::NodeAddress;
use quartermaster_core::domain::cluster::restore::RestoreCluster;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::Moment;
use quartermaster_replica::StartError;
use quartermaster_replica::offline::{add_rescue_notice, load_survivor, obeyed_rescue_notice, write_first_command};
use quartermaster_replica::types::Member;
use quartermaster_server::config::NodeFile;
use quartermaster_server::node;
use quartermaster_server::setup::is_authority_of;
use quartermaster_system::identity::{ClusterCa, NodeIdentity, RescueNotice};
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

        refuse_if_stopped_by_notice(&self.data_dir, &file)?;

        let failed = |error: StartError| Failure::failed(error.to_string());
        let dir = self.data_dir.clone();
        let runtime = Handle::current();
        let survivor = blocking(move || runtime.block_on(load_survivor(&dir)).map_err(failed)).await;
        // Opening the log creates files. If root runs this, their owner must be changed to that of the data directory,
        // even if loading has failed.
        give_to_owner_of(&self.data_dir, &self.data_dir)?;
        let survivor = survivor?;
        let state = survivor.state;
        check_has_started(&state, &file)?;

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

        let cluster = uuid::Uuid::new_v4().to_string();
        let notice = sign_notice(&authority, &state, &cluster)?;

        // This is only a warning, because an outdated copy of the operator directory may be the only one left.
        if let Some(reason) = why_unheeded(notice.as_ref(), &self.data_dir) {
            context.out.say(&format!("warning: {reason}, so the other nodes will serve again if they start"));
        }

        let question =
            format!("create a new cluster from node {} alone? The other nodes must never be restarted", file.name);
        context.client.confirm(&question, self.yes)?;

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
        if let Some(notice) = notice {
            add_rescue_notice(&self.data_dir, notice).map_err(|error| Failure::failed(error.to_string()))?;
        }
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

/// Fails unless the node has records of its own cluster.
fn check_has_started(state: &State, file: &NodeFile) -> Result<(), Failure> {
    if state.cluster_id.is_empty() {
        return Err(Failure::usage("this node has no records yet").hint("rescue another node, or restore a backup"));
    }

    // The ids differ if an earlier restore or rescue has written node.toml, but its first command has not run yet.
    if state.cluster_id != file.cluster {
        return Err(Failure::usage("this node was restored and has not started yet: start it instead of rescuing it"));
    }
    Ok(())
}

/// Fails if the node has stopped because of another rescue. Agents would leave that cluster for this one, with older data.
fn refuse_if_stopped_by_notice(data_dir: &Path, file: &NodeFile) -> Result<(), Failure> {
    let notice = obeyed_rescue_notice(data_dir, &file.cluster).map_err(|error| Failure::failed(error.to_string()))?;
    let Some(RescueNotice { new_cluster, .. }) = notice else { return Ok(()) };
    Err(Failure::refused(format!("cluster {new_cluster} has already been rescued from this node's cluster")).hint(
        format!(
            "follow \"The way back\" in docs/operate/site-loss.md. If that cluster is lost or was a mistake, first run \
         `quartermaster cluster ignore-rescue {new_cluster} --data-dir {}`",
            data_dir.display()
        ),
    ))
}

/// Returns why the old cluster's nodes will not obey a notice, if the survivor's `data_dir` shows a reason.
fn why_unheeded(notice: Option<&RescueNotice>, data_dir: &Path) -> Option<&'static str> {
    let Some(notice) = notice else { return Some("the cluster's upgrade to this version was not finalized") };
    let is_distrusted =
        NodeIdentity::load(&data_dir.join("identity")).is_ok_and(|node| notice.verify(&node.ca).is_err());
    is_distrusted.then_some("the node does not trust the CA in --operator-dir")
}

/// Signs the notice for the old cluster's nodes, unless they may run a release that does not know it.
fn sign_notice(authority: &ClusterCa, old: &State, new_cluster: &str) -> Result<Option<RescueNotice>, Failure> {
    if !old.rules.announces_rescues() {
        return Ok(None);
    }
    Ok(Some(RescueNotice::sign(authority, &old.cluster_id, new_cluster)?))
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

#[cfg(test)]
mod tests {
    use quartermaster_core::domain::state::{RULES_18, RULES_19};

    use super::*;

    #[test]
    fn a_rescue_is_announced_only_under_rules_19_and_says_so_otherwise() {
        let authority = ClusterCa::create("old").unwrap();
        let data_dir = tempfile::tempdir().unwrap();
        for (rules, is_announced) in [(RULES_18, false), (RULES_19, true)] {
            let old = State { rules, cluster_id: "old".into(), ..State::default() };
            let notice = sign_notice(&authority, &old, "new").unwrap();

            assert_eq!(notice.is_some(), is_announced);
            assert_eq!(why_unheeded(notice.as_ref(), data_dir.path()).is_none(), is_announced);
        }
    }
}
