//! Writes the databases, certificates and `node.toml` of a new node.

use std::path::{Path, PathBuf};

use quartermaster_api::auth::password;
use quartermaster_core::domain::cluster::InitCluster;
use quartermaster_core::domain::cluster::node::NodeAddress;
use quartermaster_core::domain::name::Name;
use quartermaster_replica::types::Member;
use quartermaster_system::identity::{ClusterCa, NodeIdentity, Ticket};

use super::{IssuedHosts, NodeRef, SetupError, check_admin, check_name, check_peer, check_zone, dirs};
use crate::config::NodeFile;
use crate::node;

/// The id of a cluster's first node.
const FIRST_NODE: u64 = 1;

/// A new cluster and its first node.
#[derive(Debug)]
pub struct NewCluster {
    pub data_dir: PathBuf,
    /// The directory that receives the CA.
    pub operator_dir: PathBuf,
    pub name: String,
    pub zone: String,
    /// The first administrator's name.
    pub admin: String,
    pub node: Member,
    /// The names in the node's API certificate.
    pub hosts: Vec<String>,
}

impl NewCluster {
    /// Checks the names, the zone and the peer address.
    pub fn check(&self) -> Result<(), SetupError> {
        check_admin(&self.admin)?;
        check_name("--name", &self.name)?;
        check_name("--node-name", &self.node.name)?;
        check_zone(&self.zone)?;
        check_peer(&self.node.peer)
    }

    /// Writes the operator directory, then the data directory. `password` is the result of [`hash_password`].
    pub fn write(&self, authority: &ClusterCa, password: Name) -> Result<NodeFile, SetupError> {
        let identity = certify(authority, FIRST_NODE, &self.hosts)?;
        authority.write(&self.operator_dir)?;
        IssuedHosts::record(&self.operator_dir, authority, NodeRef::new(FIRST_NODE, &self.node.name), &self.hosts)?;

        let first = InitCluster {
            cluster_id: authority.cluster().into(),
            name: self.name.as_str().into(),
            zone: self.zone.as_str().into(),
            node: self.address(),
            admin: self.admin.as_str().into(),
            password,
        };
        node::create(&self.data_dir, Some(&first))?;
        write_node(&self.data_dir, &identity, authority.cluster(), FIRST_NODE, &first.node)
    }

    pub(super) fn address(&self) -> NodeAddress {
        let Member { name, peer, api } = &self.node;
        NodeAddress { name: name.as_str().into(), peer: peer.as_str().into(), api: api.as_str().into() }
    }
}

/// Creates the CA of a new cluster, with a random cluster id.
pub fn new_authority() -> Result<ClusterCa, SetupError> {
    Ok(ClusterCa::create(&uuid::Uuid::new_v4().to_string())?)
}

/// Returns true if `authority` is the CA of the node's cluster. A restore changes the cluster id in `node.toml` but not
/// the one in the certificates, so either may match.
pub fn is_authority_of(authority: &ClusterCa, data_dir: &Path, file: &NodeFile) -> bool {
    let certified = NodeIdentity::load(&data_dir.join("identity")).and_then(|identity| identity.name());
    authority.is_of(&file.cluster) || certified.is_ok_and(|name| authority.is_of(&name.cluster))
}

/// Issues a node's two certificates: one for its peers and one for clients.
pub fn certify(authority: &ClusterCa, node: u64, hosts: &[String]) -> Result<NodeIdentity, SetupError> {
    Ok(NodeIdentity {
        ca: authority.certificate().to_owned(),
        node: authority.issue_node(node)?,
        api: authority.issue_api(node, hosts)?,
    })
}

/// Validates and hashes a password.
pub fn hash_password(text: &str) -> Result<Name, SetupError> {
    quartermaster_presentation::credentials::check_password(text).map_err(password::PasswordError::Length)?;
    Ok(password::hash(text)?.into())
}

/// Fills the data directory of a node that has joined with `ticket`.
pub fn write_joined(data_dir: &Path, ticket: &Ticket, address: &NodeAddress) -> Result<NodeFile, SetupError> {
    node::create(data_dir, None)?;
    write_node(data_dir, &ticket.identity, &ticket.cluster, ticket.node, address)
}

/// Writes a node's certificates, then its `node.toml`, which marks the data directory as complete.
pub fn write_node(
    data_dir: &Path,
    identity: &NodeIdentity,
    cluster: &str,
    node: u64,
    address: &NodeAddress,
) -> Result<NodeFile, SetupError> {
    let file = NodeFile {
        cluster: cluster.to_owned(),
        node,
        name: address.name.to_string(),
        peer: address.peer.to_string(),
        api: address.api.to_string(),
        needs_a_quartermaster_that_knows_rules: None,
    };

    identity.write(&data_dir.join("identity"))?;
    dirs::write_private(&data_dir.join(NodeFile::NAME), &file.render()?)?;
    dirs::sync(data_dir)?;
    Ok(file)
}
