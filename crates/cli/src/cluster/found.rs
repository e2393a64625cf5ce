//! Creates a cluster and its nodes' certificates. Runs offline, where the key of the cluster's CA is stored.

use std::path::{Path, PathBuf};

use clap::Args;
use quartermaster_api::auth::password;
use quartermaster_core::domain::cluster::InitCluster;
use quartermaster_core::domain::cluster::node::NodeAddress;
use quartermaster_core::domain::name::{Name, is_name};
use quartermaster_replica::identity::{ClusterCa, NodeIdentity};
use quartermaster_server::config::NodeFile;
use quartermaster_server::node;
use serde_json::json;

use super::begun::EmptyDir;
use super::next_step::NewNode;
use super::{check_admin, check_peer, hosts};
use crate::print::{Field, Kind};
use crate::{Context, Failure, ask, files};

/// The first node's id.
const FIRST: u64 = 1;

/// Creates a cluster.
#[derive(Debug, Args)]
pub(crate) struct Init {
    /// The first node's data directory; must not exist yet, or be empty
    #[arg(long, value_name = "DIR")]
    pub(super) data_dir: PathBuf,
    /// Directory for the cluster's CA, whose key certifies new nodes; keep it off the nodes
    #[arg(long, value_name = "DIR")]
    pub(super) operator_dir: PathBuf,
    /// The cluster's name
    #[arg(long)]
    pub(super) name: String,
    /// The time zone whose midnight ends the license day, such as Europe/Berlin
    #[arg(long, default_value = "UTC")]
    pub(super) zone: String,
    /// The first node's name
    #[arg(long, default_value = "n1")]
    pub(super) node_name: String,
    /// The node's address for other nodes
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:8090")]
    pub(super) peer: String,
    /// The node's URL for clients
    #[arg(long, value_name = "URL", default_value = "https://127.0.0.1:8089")]
    pub(crate) api: String,
    /// The first administrator's name
    #[arg(long, default_value = "admin")]
    pub(super) admin: String,
    /// File with the administrator's password, - for standard input; without it you are prompted
    #[arg(long, value_name = "FILE")]
    pub(super) admin_password_file: Option<PathBuf>,
    /// A name or address in the API's certificate, besides loopback's; may be given several times [default: the host of --api]
    #[arg(long = "host", value_name = "HOST", value_delimiter = ',')]
    pub(super) hosts: Vec<String>,
}

impl Init {
    /// A cluster that will never have a second node.
    pub(crate) fn alone(data_dir: &Path, operator_dir: &Path, api: String) -> Init {
        let [name, zone, node_name, peer, admin] = ["dev", "UTC", "n1", "127.0.0.1:8090", "admin"].map(str::to_owned);
        let (data_dir, operator_dir) = (data_dir.to_owned(), operator_dir.to_owned());
        Init {
            data_dir,
            operator_dir,
            name,
            zone,
            node_name,
            peer,
            api,
            admin,
            admin_password_file: None,
            hosts: Vec::new(),
        }
    }

    /// The names in the API's certificate.
    pub(crate) fn certified_hosts(&self) -> Result<Vec<String>, Failure> {
        hosts(self.hosts.clone(), &self.api)
    }

    /// Checks the names, the zone and the peer address.
    pub(super) fn check(&self) -> Result<(), Failure> {
        check_admin(&self.admin)?;
        for (flag, name) in [("--name", &self.name), ("--node-name", &self.node_name)] {
            if !is_name(name) {
                return Err(Failure::usage(format!(
                    "{flag} {name}: 1 to 100 characters, no `/` and no control characters"
                )));
            }
        }
        if !node::is_zone(&self.zone) {
            return Err(
                Failure::usage(format!("--zone {}: no such zone", self.zone)).hint("write for example Europe/Berlin")
            );
        }
        check_peer(&self.peer)
    }

    /// Writes the operator's directory, then the node's.
    pub(crate) fn write(&self, hosts: &[String], password: Name) -> Result<NodeFile, Failure> {
        self.write_with(&new_authority()?, hosts, password)
    }

    fn write_with(&self, authority: &ClusterCa, hosts: &[String], password: Name) -> Result<NodeFile, Failure> {
        let cluster = authority.cluster().to_owned();
        let identity = certify(authority, FIRST, hosts)?;
        authority.write(&self.operator_dir)?;
        let address = NodeAddress {
            name: self.node_name.as_str().into(),
            peer: self.peer.as_str().into(),
            api: self.api.as_str().into(),
        };
        let first = InitCluster {
            cluster_id: cluster.as_str().into(),
            name: self.name.as_str().into(),
            zone: self.zone.as_str().into(),
            node: address,
            admin: self.admin.as_str().into(),
            password,
        };
        node::create(&self.data_dir, Some(&first))?;
        let file = NodeFile {
            cluster,
            node: FIRST,
            name: self.node_name.clone(),
            peer: self.peer.clone(),
            api: self.api.clone(),
            needs_a_quartermaster_that_knows_rules: None,
        };
        write_node(&self.data_dir, &identity, &file)?;
        Ok(file)
    }

    /// Creates the cluster, and says how to go on.
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        self.check()?;
        let hosts = self.certified_hosts()?;
        let password = ask::new_secret(self.admin_password_file.as_deref(), "password", "--admin-password-file FILE")?;
        let password = hash(password.expose())?;
        let remove_ca = |key: &str| Ok(ClusterCa::remove_unused(&self.operator_dir, key)?);
        let dir = EmptyDir::make_undoing(&self.data_dir, remove_ca)?;
        if ClusterCa::is_in(&self.operator_dir) {
            return Err(Failure::usage(format!("{} has a CA already", self.operator_dir.display()))
                .hint("name a new directory for a new cluster"));
        }
        let authority = new_authority()?;
        let file =
            dir.fill(NodeFile::INIT_BEGUN, &authority.key_hash(), || self.write_with(&authority, &hosts, password))?;

        let output = json!({
            "cluster_id": file.cluster,
            "name": self.name,
            "node": FIRST,
            "data_dir": self.data_dir,
            "operator_dir": self.operator_dir,
            "ca_file": self.operator_dir.join("ca.pem"),
            "admin": self.admin,
        });
        const FIELDS: [Field; 5] = [
            ("Cluster", "/name", Kind::Plain),
            ("Id", "/cluster_id", Kind::Plain),
            ("Node's data", "/data_dir", Kind::Plain),
            ("CA for clients", "/ca_file", Kind::Plain),
            ("Administrator", "/admin", Kind::Plain),
        ];
        context.out.one(&output, &FIELDS)?;
        context.out.say(&format!("keep {} safe and off the nodes", self.operator_dir.display()));
        let data_dir = &self.data_dir;
        context.out.say(&NewNode { data_dir, peer: &file.peer, api: &file.api, plain_peers: false }.next_step());
        Ok(())
    }
}

/// The authority of a new cluster, which also names it.
fn new_authority() -> Result<ClusterCa, Failure> {
    Ok(ClusterCa::create(&uuid::Uuid::new_v4().to_string())?)
}

/// Certificates for a node: one for its peers, one for clients.
pub(super) fn certify(authority: &ClusterCa, node: u64, hosts: &[String]) -> Result<NodeIdentity, Failure> {
    Ok(NodeIdentity {
        ca: authority.certificate().to_owned(),
        node: authority.issue_node(node)?,
        api: authority.issue_api(node, hosts)?,
    })
}

/// Writes a node's certificates and settings into its data directory. The node file comes last, because only with it
/// does the directory count as a data directory.
pub(super) fn write_node(data_dir: &Path, identity: &NodeIdentity, file: &NodeFile) -> Result<(), Failure> {
    identity.write(&data_dir.join("identity"))?;
    files::write_whole(&data_dir.join(NodeFile::NAME), file.render()?.as_bytes())?;
    files::sync_dir(data_dir)
}

/// The only form in which a password is ever written.
pub(crate) fn hash(text: &str) -> Result<Name, Failure> {
    password::check(text).map_err(|error| Failure::usage(error.to_string()))?;
    Ok(password::hash(text).map_err(|error| Failure::failed(error.to_string()))?.into())
}
