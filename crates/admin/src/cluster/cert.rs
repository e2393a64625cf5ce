//! `cluster cert`: issues new certificates for a node, or creates a new CA. Runs offline, on the machine that has the
//! CA's key.

use std::path::{Path, PathBuf};

use clap::Args;
use quartermaster_client::types::Timestamp;
use quartermaster_server::config::NodeFile;
use quartermaster_server::setup::{IssuedHosts, NodeRef, api_host, certify, is_authority_of};
use quartermaster_system::identity::{ClusterCa, NodeIdentity};
use serde_json::json;

use super::hosts;
use super::lifetime::Lifetime;
use crate::exit::failure;
use crate::print::{Field, Kind};
use crate::{Context, Failure, ServerCommand};

const EXAMPLES: &str = "\
Examples:
  quartermaster cluster cert --operator-dir operator --data-dir /var/lib/quartermaster
  quartermaster cluster cert --operator-dir operator --node 2 --out-dir n2 --host n2.example
  quartermaster cluster cert --operator-dir operator --new-ca operator-2";

/// Creates new certificates for a node.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Cert {
    /// Directory of the cluster's CA
    #[arg(long, value_name = "DIR")]
    operator_dir: PathBuf,
    /// Data directory of the node whose certificates should be replaced
    #[arg(long, value_name = "DIR", conflicts_with_all = ["node", "out_dir"],
          required_unless_present_any = ["node", "new_ca", "forget_old_ca"])]
    data_dir: Option<PathBuf>,
    /// Node id
    #[arg(long, requires = "out_dir")]
    node: Option<u64>,
    /// Directory for the certificates, to be copied to identity/ in the node's data directory
    #[arg(long, value_name = "DIR")]
    out_dir: Option<PathBuf>,
    /// Host name or address to add to the API certificate; may be given several times
    #[arg(long = "host", value_name = "HOST", value_delimiter = ',')]
    hosts: Vec<String>,
    /// Host name or address to drop from the API certificate, which otherwise keeps all of its names
    #[arg(long = "remove-host", value_name = "HOST", value_delimiter = ',', conflicts_with_all = ["new_ca", "forget_old_ca"])]
    removed_hosts: Vec<String>,
    #[command(flatten)]
    lifetime: Lifetime,
    /// Create a new CA in this directory instead of issuing certificates; its ca.pem also contains the old CA
    #[arg(long, value_name = "DIR", conflicts_with_all = ["data_dir", "node", "forget_old_ca", "valid_for"])]
    new_ca: Option<PathBuf>,
    /// Remove the old CAs from ca.pem in --operator-dir, instead of issuing certificates
    #[arg(long, conflicts_with_all = ["data_dir", "node", "valid_for"])]
    forget_old_ca: bool,
}

impl ServerCommand for Cert {
    /// Writes the certificates, or the authority.
    async fn run(self, context: &Context) -> Result<(), Failure> {
        let mut authority = self.lifetime.load(&self.operator_dir)?;
        if let Some(dir) = &self.new_ca {
            let issued = IssuedHosts::load(&self.operator_dir, &authority).map_err(failure)?;
            authority.successor()?.write(dir)?;
            issued.write(dir).map_err(failure)?;
            return print_ca_file(context, dir, "both CAs");
        }

        if self.forget_old_ca {
            authority.forget_old(&self.operator_dir)?;
            context
                .out
                .say("create a backup now, and keep the old ca.pem: you need it to verify older backups and reports");
            return print_ca_file(context, &self.operator_dir, "only the new CA");
        }

        let (node, node_file, dir) = match (&self.data_dir, self.node, &self.out_dir) {
            (Some(data_dir), _, _) => {
                let node_file = NodeFile::read(data_dir).map_err(failure)?;
                if !is_authority_of(&authority, data_dir, &node_file) {
                    return Err(Failure::usage("the node and the CA belong to different clusters"));
                }
                (node_file.node, Some(node_file), data_dir.join("identity"))
            }
            (None, Some(node), Some(dir)) => (node, None, dir.clone()),
            _ => return Err(Failure::usage("--node requires --out-dir")),
        };

        // The new certificate keeps the names of the previous ones, because clients may still use them.
        let node_ref = NodeRef { id: Some(node), name: node_file.as_ref().map(|node_file| node_file.name.as_str()) };
        let mut earlier_hosts = IssuedHosts::load(&self.operator_dir, &authority).map_err(failure)?.of(node_ref);
        earlier_hosts.extend(hosts_in(&dir, &authority, node).unwrap_or_default());
        let mut required_hosts = self.hosts;
        if let Some(node_file) = &node_file {
            required_hosts.push(api_host(&node_file.api).map_err(failure)?);
        }
        if earlier_hosts.is_empty() && required_hosts.is_empty() {
            return Err(Failure::usage(format!("no host names are recorded for node {node}"))
                .hint("pass --host for each name that clients use"));
        }
        if earlier_hosts.is_empty() {
            hosts::warn_of_unknown(&node.to_string());
        }
        let hosts = hosts::choose(required_hosts, earlier_hosts, &self.removed_hosts)?;

        let identity = certify(&authority, node, &hosts).map_err(failure)?;
        identity.write(&dir)?;
        hosts::record(&self.operator_dir, &authority, node_ref, &hosts);

        let expires = quartermaster_system::identity::expires(&identity.api.certificate)?;
        let output = json!({
            "node": node, "dir": dir, "hosts": hosts, "expires_timestamp_seconds": expires,
            "expires": Timestamp::from_millis(expires.unsigned_abs() * 1_000),
        });
        const FIELDS: [Field; 4] = [
            ("Node", "/node", Kind::Plain),
            ("Certificates", "/dir", Kind::Plain),
            ("Hosts", "/hosts", Kind::Plain),
            ("Expires", "/expires", Kind::Time),
        ];
        context.out.one(&output, &FIELDS)?;
        context.out.say(
            "no restart is needed: the node loads new certificates within seconds, once they are in its identity/",
        );
        Ok(())
    }
}

/// Returns the hosts of the node's API certificate in `dir`. A missing or damaged certificate is not an error, because
/// the command replaces it.
fn hosts_in(dir: &Path, authority: &ClusterCa, node: u64) -> Option<Vec<String>> {
    let old = NodeIdentity::load(dir).ok()?;
    let name = old.name().ok()?;
    if name.node != node || !authority.is_of(&name.cluster) {
        return None;
    }
    quartermaster_system::identity::hosts(&old.api.certificate).ok()
}

fn print_ca_file(context: &Context, dir: &Path, trusted: &str) -> Result<(), Failure> {
    let file = dir.join("ca.pem");
    const FIELDS: [Field; 1] = [("CA for clients and nodes", "/ca_file", Kind::Plain)];
    context.out.one(&json!({ "ca_file": file }), &FIELDS)?;
    context.out.say(&format!(
        "clients and nodes that use this file trust {trusted}; next steps: docs/operate/certificates.md#a-new-ca"
    ));
    Ok(())
}
