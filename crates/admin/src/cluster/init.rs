//! `cluster init`: creates a new cluster's CA and the data directory of its first node. Runs offline.

use std::path::PathBuf;

use clap::Args;
use quartermaster_replica::types::Member;
use quartermaster_server::config::NodeFile;
use quartermaster_server::setup::{EmptyDir, NewCluster, certificate_hosts, hash_password, new_authority};
use quartermaster_system::identity::ClusterCa;
use serde_json::json;

use super::lifetime::Lifetime;
use super::next_step::NewNode;
use crate::exit::failure;
use crate::print::{Field, Kind};
use crate::{Context, Failure, ServerCommand, prompt};

const EXAMPLES: &str = "\
Examples:
  quartermaster cluster init --name eu-1 --data-dir n1 --operator-dir operator \\
      --peer 10.0.0.11:8090 --api https://10.0.0.11:8089

This always creates a new cluster without data; `cluster prepare` is the usual way to do that.
If a node has lost its disk, use `cluster prepare --replace` instead. If all nodes have, use
`cluster restore`.";

/// Creates a cluster.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Init {
    /// The first node's data directory; must be empty or not exist
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// Directory for the cluster's CA, whose key signs the certificates of new nodes; do not store it on a node
    #[arg(long, value_name = "DIR")]
    operator_dir: PathBuf,
    /// The cluster's name
    #[arg(long)]
    name: String,
    /// Time zone, such as Europe/Berlin; each license day ends at midnight in this zone
    #[arg(long, default_value = "UTC")]
    zone: String,
    /// The first node's name
    #[arg(long, default_value = "n1")]
    node_name: String,
    /// Address at which other nodes reach this node
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:8090")]
    peer: String,
    /// URL at which clients reach this node
    #[arg(long, value_name = "URL", default_value = "https://127.0.0.1:8089")]
    api: String,
    /// The first administrator's name
    #[arg(long, default_value = "admin")]
    admin: String,
    /// File with the administrator's password, or - for standard input [default: prompt]
    #[arg(long, value_name = "FILE")]
    admin_password_file: Option<PathBuf>,
    /// Host name or address for the API certificate, in addition to loopback; may be given several times [default: the host of --api]
    #[arg(long = "host", value_name = "HOST", value_delimiter = ',')]
    hosts: Vec<String>,
    #[command(flatten)]
    lifetime: Lifetime,
}

impl ServerCommand for Init {
    /// Creates the cluster and prints the next step.
    async fn run(self, context: &Context) -> Result<(), Failure> {
        let cluster = NewCluster {
            data_dir: self.data_dir.clone(),
            operator_dir: self.operator_dir.clone(),
            name: self.name,
            zone: self.zone,
            admin: self.admin,
            hosts: certificate_hosts(self.hosts, &self.api).map_err(failure)?,
            node: Member { name: self.node_name, peer: self.peer, api: self.api },
        };
        cluster.check().map_err(failure)?;

        let password =
            prompt::new_secret(self.admin_password_file.as_deref(), "password", "--admin-password-file FILE")?;
        let password = hash_password(password.expose()).map_err(failure)?;

        // While `fill` below writes the files, the data directory has a marker file with the hash of the new CA's key.
        // If an interrupted run has left that marker, its files and its CA are removed here, so that the command can be
        // repeated.
        let remove_ca = |key: &str| Ok(ClusterCa::remove_unused(&self.operator_dir, key)?);
        let dir = EmptyDir::create_with_undo(&self.data_dir, remove_ca).map_err(failure)?;
        if ClusterCa::is_in(&self.operator_dir) {
            return Err(Failure::usage(format!("{} already contains a CA", self.operator_dir.display()))
                .hint("to replace a node that lost its disk, run `quartermaster cluster prepare --replace HOST`; for a separate cluster, choose a new directory"));
        }

        let authority = self.lifetime.apply(new_authority().map_err(failure)?);
        let file = dir.fill(NodeFile::INIT_BEGUN, &authority.key_hash(), failure, || {
            cluster.write(&authority, password).map_err(failure)
        })?;

        let output = json!({
            "cluster_id": file.cluster,
            "name": cluster.name,
            "node": file.node,
            "data_dir": self.data_dir,
            "operator_dir": self.operator_dir,
            "ca_file": self.operator_dir.join("ca.pem"),
            "admin": cluster.admin,
        });
        const FIELDS: [Field; 5] = [
            ("Cluster", "/name", Kind::Plain),
            ("Id", "/cluster_id", Kind::Plain),
            ("Node's data", "/data_dir", Kind::Plain),
            ("CA for clients", "/ca_file", Kind::Plain),
            ("Administrator", "/admin", Kind::Plain),
        ];
        context.out.one(&output, &FIELDS)?;

        context.out.say(&format!("keep {} in a safe place, not on the nodes", self.operator_dir.display()));
        let data_dir = &self.data_dir;
        context.out.say(&NewNode { data_dir, peer: &file.peer, api: &file.api, plain_peers: false }.next_step());
        Ok(())
    }
}
