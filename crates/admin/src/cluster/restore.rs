//! `cluster restore`: creates a cluster from a backup, with one voter, a new cluster id and the same CA. Runs offline.

use std::fs::File;
use std::path::PathBuf;

use clap::Args;
use quartermaster_api::backup::Contents;
use quartermaster_core::domain::cluster::node::NodeAddress;
use quartermaster_core::domain::cluster::restore::RestoreCluster;
use quartermaster_core::domain::time::{MAX_LATE_DAYS, Moment};
use quartermaster_replica::StartError;
use quartermaster_replica::offline::{make_log, write_first_command};
use quartermaster_replica::types::Member;
use quartermaster_server::config::NodeFile;
use quartermaster_server::node;
use quartermaster_server::setup::{
    EmptyDir, IssuedHosts, NodeRef, certificate_hosts, certify, check_name, check_peer, with_loopback, write_node,
};
use quartermaster_system::identity::ClusterCa;
use quartermaster_system::room::Keep;
use serde_json::{Value, json};
use tokio::runtime::Handle;

use super::lifetime::Lifetime;
use super::next_step::NewNode;
use super::{hosts, latest_backup};
use crate::exit::failure;
use crate::print::{self, Field, Kind};
use crate::{Context, Failure, ServerCommand, backup, blocking, files};

/// A restored cluster's time resumes from that of the backup. It catches up with the nodes' clocks by itself only if it
/// is behind by less than this many days.
const MAX_STEP_DAYS: u64 = 40;

const EXAMPLES: &str = "\
Examples:
  quartermaster cluster restore eu-1.backup --data-dir n1 --operator-dir operator \\
      --node-name n1 --peer n1.example:8090 --api https://n1.example:8089";

/// Creates a cluster from a backup.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Restore {
    /// Backup file, or a directory from which to take the latest one
    file: PathBuf,
    /// The node's data directory; must be empty or not exist
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// Directory of the cluster's CA
    #[arg(long, value_name = "DIR")]
    operator_dir: PathBuf,
    /// The node's name
    #[arg(long)]
    node_name: String,
    /// Address at which other nodes reach this node
    #[arg(long, value_name = "HOST:PORT")]
    peer: String,
    /// URL at which clients reach this node
    #[arg(long, value_name = "URL")]
    api: String,
    /// Host name or address to add to those of the node's previous API certificate; may be given several times [default: the host of --api]
    #[arg(long = "host", value_name = "HOST", value_delimiter = ',')]
    hosts: Vec<String>,
    #[command(flatten)]
    lifetime: Lifetime,
    /// Revoke all tokens and logins; otherwise those that were revoked after the backup become valid again
    #[arg(long)]
    end_tokens: bool,
    /// Restore this file although a later backup of its cluster lies beside it
    #[arg(long)]
    older: bool,
}

const FIELDS: [Field; 8] = [
    ("Cluster", "/cluster_id", Kind::Plain),
    ("Restored from", "/restored_from", Kind::Plain),
    ("Last record", "/seq", Kind::Plain),
    ("Backup", "/file", Kind::Plain),
    ("Backup time", "/time", Kind::ExactTime),
    ("Node", "/node", Kind::Plain),
    ("Data", "/data_dir", Kind::Plain),
    ("Hosts", "/hosts", Kind::Plain),
];

impl ServerCommand for Restore {
    async fn run(mut self, context: &Context) -> Result<(), Failure> {
        check_name("--node-name", &self.node_name).map_err(failure)?;
        check_peer(&self.peer).map_err(failure)?;
        let hosts = certificate_hosts(self.hosts.clone(), &self.api).map_err(failure)?;
        let authority = self.lifetime.load(&self.operator_dir)?;
        // A backup from before the CA was replaced is verified with the old CA, given with --ca.
        let trusted = authority.certificate().to_owned() + &context.client.ca_text()?.unwrap_or_default();

        self.file = latest_backup::choose(&self.file, self.older, &trusted).await?;

        let end_tokens = self.end_tokens;
        let data_dir = self.data_dir.clone();
        let peer = self.peer.clone();
        let api = self.api.clone();
        let output = blocking(move || {
            let file = files::open(&self.file)?;
            let dir = EmptyDir::create(&self.data_dir).map_err(failure)?;
            // An empty marker file exists while the directory is filled, so that the next run can clean up after an
            // interrupted one.
            dir.fill(NodeFile::RESTORE_BEGUN, "", failure, || self.restore(file, authority, &trusted, &hosts))
        })
        .await?;

        context.out.one(&output, &FIELDS)?;
        let node = NewNode { data_dir: &data_dir, peer: &peer, api: &api, plain_peers: false };
        context.out.say(&format!(
            "{}\nthen add the other nodes with `quartermaster cluster prepare HOST…` and empty data directories",
            node.next_step()
        ));

        for old in output["answering"].as_array().into_iter().flatten().filter_map(Value::as_str) {
            context.out.say(&format!(
                "node {old} of the old cluster is still responding: stop it, unless this restore is a test"
            ));
        }
        warn_of_lost_usage(context, output["days_old"].as_u64().unwrap_or_default());
        if output["days_old"].as_u64().is_some_and(|days| days >= MAX_STEP_DAYS) {
            context.out.say(
                "the backup is old: once the node is running, set the time with `quartermaster cluster time --accept`",
            );
        }
        let tokens = if end_tokens { "" } else { "revoked tokens, " };
        context.out.say(&format!(
            "every change since the backup is undone, so {tokens}old passwords, disabled or deleted users, revoked \
                licenses and distrusted keys work again: repeat those changes before you let others connect"
        ));
        Ok(())
    }
}

impl Restore {
    /// Fills the empty data directory from the backup, which must be signed under one of the `trusted` CAs. Returns the
    /// command's JSON output.
    fn restore(self, file: File, mut authority: ClusterCa, trusted: &str, hosts: &[String]) -> Result<Value, Failure> {
        let dir = &self.data_dir;
        let invalid = |error| backup::invalid(&self.file, error);
        let state_dir = dir.join("state");
        let Contents { head, signer, is_exact } =
            backup::unpack(file, &state_dir, Some(trusted), Keep::Reserve).map_err(invalid)?;
        if signer.is_none_or(|node| !authority.is_of(&node.cluster)) {
            let cluster = &head.cluster;
            return Err(Failure::refused("the CA in --operator-dir does not belong to the backup's cluster")
                .hint(format!("use the operator directory of cluster {cluster}")));
        }
        let state = backup::load(&state_dir, &head).map_err(invalid)?;
        if !is_exact {
            print::say(&format!("warning: {}: {}", self.file.display(), backup::NOT_EXACT));
        }

        // The new log starts with a command that gives the restored state its new cluster id and its only member.
        let cluster = uuid::Uuid::new_v4().to_string();
        let node_id = state.nodes.next;
        let first_command = RestoreCluster {
            from: state.cluster_id.clone(),
            seq: head.seq,
            cluster_id: cluster.as_str().into(),
            node: node_id,
            address: NodeAddress {
                name: self.node_name.as_str().into(),
                peer: self.peer.as_str().into(),
                api: self.api.as_str().into(),
            },
            end_tokens: self.end_tokens,
            // The node fills in the time when it applies the command.
            now: Moment(0),
        };

        let failed = |error: StartError| Failure::failed(error.to_string());
        Handle::current().block_on(make_log(dir, node_id)).map_err(failed)?;
        write_first_command(dir, &first_command).map_err(failed)?;

        // Old nodes that still respond only cause a warning, because the restore may be a test.
        let members = state.nodes.by_id.iter().filter(|(_, old)| old.removed.is_none());
        let members = members.map(|(_, old)| Member {
            name: old.address.name.to_string(),
            peer: old.address.peer.to_string(),
            api: old.address.api.to_string(),
        });
        let answering = Handle::current().block_on(node::answering(members));
        let answering: Vec<String> = answering.into_iter().map(|old| format!("{} at {}", old.name, old.peer)).collect();

        // The certificate keeps the host names of the latest node that had the same name.
        let namesakes = state.nodes.by_id.iter().filter(|(_, old)| *old.address.name == *self.node_name);
        let former = NodeRef { id: namesakes.map(|(id, _)| *id).max(), name: Some(&self.node_name) };
        let earlier = IssuedHosts::load(&self.operator_dir, &authority).map_err(failure)?.of(former);
        if earlier.is_empty() {
            hosts::warn_of_unknown(&self.node_name);
        }
        let hosts = with_loopback([hosts.to_vec(), earlier].concat());
        let identity = certify(&authority, node_id, &hosts).map_err(failure)?;
        authority.add_cluster(&self.operator_dir, &cluster)?;
        hosts::record(&self.operator_dir, &authority, NodeRef::new(node_id, &self.node_name), &hosts);
        let node_file = write_node(dir, &identity, &cluster, node_id, &first_command.address).map_err(failure)?;

        Ok(json!({
            "cluster_id": node_file.cluster, "restored_from": head.cluster_id, "seq": head.seq, "digest": head.digest,
            "time": head.time, "days_old": crate::now().seconds().saturating_sub(head.made) / 86_400, "node": node_id,
            "data_dir": dir, "answering": answering, "hosts": hosts, "file": self.file.to_string_lossy(),
        }))
    }
}

/// Warns if the last record is older than the oldest reports that agents resend.
pub(super) fn warn_of_lost_usage(context: &Context, days_old: u64) {
    if days_old >= MAX_LATE_DAYS as u64 {
        context.out.say(&format!(
            "warning: the data is {days_old} days old. Agents may resend only the usage of today and the previous \
             {MAX_LATE_DAYS} days; older usage that is missing from the data is lost"
        ));
    }
}
