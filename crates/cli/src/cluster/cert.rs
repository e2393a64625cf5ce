//! `cluster cert`: issues new certificates for a node, or creates a new CA. Runs offline, on the machine that has the
//! CA's key.

use std::path::{Path, PathBuf};

use clap::Args;
use quartermaster_replica::identity::{ClusterCa, NodeIdentity};
use quartermaster_server::config::NodeFile;
use quartermaster_server::setup::{api_host, certificate_hosts, certify, is_authority_of, with_loopback};
use serde_json::json;

use crate::print::{Field, Kind};
use crate::{Context, Failure};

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
    /// Create a new CA in this directory instead of issuing certificates; its ca.pem also contains the old CA
    #[arg(long, value_name = "DIR", conflicts_with_all = ["data_dir", "node", "forget_old_ca"])]
    new_ca: Option<PathBuf>,
    /// Remove the old CAs from ca.pem in --operator-dir, instead of issuing certificates
    #[arg(long, conflicts_with_all = ["data_dir", "node"])]
    forget_old_ca: bool,
}

impl Cert {
    /// Writes the certificates, or the authority.
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        let mut authority = ClusterCa::load(&self.operator_dir)?;
        if let Some(dir) = &self.new_ca {
            authority.successor()?.write(dir)?;
            return ca_written(context, dir, "both CAs");
        }
        if self.forget_old_ca {
            authority.forget_old(&self.operator_dir)?;
            context
                .out
                .say("create a backup now, and keep the old ca.pem: you need it to verify older backups and reports");
            return ca_written(context, &self.operator_dir, "only the new CA");
        }
        let (node, dir, hosts) = match (self.data_dir, self.node, self.out_dir) {
            (Some(data_dir), _, _) => {
                let file = NodeFile::read(&data_dir)?;
                if !is_authority_of(&authority, &data_dir, &file) {
                    return Err(Failure::usage("the node and the CA belong to different clusters"));
                }
                let identity = data_dir.join("identity");
                // A missing or damaged certificate is not an error here, because this command replaces it.
                let present = NodeIdentity::load(&identity)
                    .and_then(|old| quartermaster_replica::identity::hosts(&old.api.certificate));
                let present = present.unwrap_or_default();
                let host = api_host(&file.api)?;
                (file.node, identity, certificate_hosts([present, self.hosts, vec![host]].concat(), &file.api)?)
            }
            (None, Some(node), Some(dir)) if !self.hosts.is_empty() => (node, dir, with_loopback(self.hosts)),
            _ => return Err(Failure::usage("--node requires --out-dir and at least one --host")),
        };
        let identity = certify(&authority, node, &hosts)?;
        identity.write(&dir)?;
        let expires = quartermaster_replica::identity::expires(&identity.api.certificate)?;
        let output = json!({ "node": node, "dir": dir, "hosts": hosts, "expires_timestamp_seconds": expires });
        const FIELDS: [Field; 3] =
            [("Node", "/node", Kind::Plain), ("Certificates", "/dir", Kind::Plain), ("Hosts", "/hosts", Kind::Plain)];
        context.out.one(&output, &FIELDS)?;
        context.out.say("no restart is needed: the node loads new certificates within seconds");
        Ok(())
    }
}

fn ca_written(context: &Context, dir: &Path, trusted: &str) -> Result<(), Failure> {
    let file = dir.join("ca.pem");
    const FIELDS: [Field; 1] = [("CA for clients and nodes", "/ca_file", Kind::Plain)];
    context.out.one(&json!({ "ca_file": file }), &FIELDS)?;
    context
        .out
        .say(&format!("clients and nodes that use this file trust {trusted}; next steps: docs/operations.md#a-new-ca"));
    Ok(())
}
