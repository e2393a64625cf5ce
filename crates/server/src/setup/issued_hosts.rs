//! `hosts.toml` in the operator directory: the host names in each node's API certificate.
//!
//! The certificates themselves are stored next to private keys, so operators tend to delete their copies. This record
//! lets a later certificate keep the names that clients use.
//!
//! The operator directory holds the key of the cluster's CA, so every command that issues a certificate has access to
//! it.

use std::collections::BTreeSet;
use std::fs::File;
use std::path::Path;

use quartermaster_system::identity::ClusterCa;
use serde::{Deserialize, Serialize};

use super::{SetupError, dirs};

const FILE: &str = "hosts.toml";
const HEADING: &str = "# The host names in the nodes' API certificates. New certificates keep these names.\n";

/// Identifies a node by whatever is known when its certificate is issued. A node that has been invited to join has an
/// id but no name yet, and one that replaces a lost node has a name but no id yet.
#[derive(Debug, Clone, Copy)]
pub struct NodeRef<'a> {
    pub id: Option<u64>,
    pub name: Option<&'a str>,
}

impl<'a> NodeRef<'a> {
    pub const fn new(id: u64, name: &'a str) -> NodeRef<'a> {
        NodeRef { id: Some(id), name: Some(name) }
    }
}

/// The host names that a CA has certified.
#[derive(Debug, Serialize, Deserialize)]
pub struct IssuedHosts {
    /// The cluster id in the CA's name.
    cluster: String,
    #[serde(default, rename = "node")]
    nodes: Vec<Entry>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Entry {
    name: Option<String>,
    /// Every id that the node has had.
    ids: BTreeSet<u64>,
    hosts: Vec<String>,
}

impl Entry {
    /// Names take precedence, because a cluster that was restored from an old backup assigns some ids again.
    fn is_for(&self, node: NodeRef<'_>) -> bool {
        match (self.name.as_deref(), node.name) {
            (Some(own), Some(name)) => own == name,
            _ => node.id.is_some_and(|id| self.ids.contains(&id)),
        }
    }
}

impl IssuedHosts {
    /// Reads the record. It is empty if the file is missing or was left behind by another cluster.
    pub fn load(operator_dir: &Path, authority: &ClusterCa) -> Result<IssuedHosts, SetupError> {
        let empty = IssuedHosts { cluster: authority.cluster().to_owned(), nodes: Vec::new() };
        let path = operator_dir.join(FILE);
        if !path.exists() {
            return Ok(empty);
        }

        let issued: IssuedHosts = toml::from_str(&dirs::read_text(&path)?).map_err(|error| {
            SetupError::invalid(format!("invalid {}: {}", path.display(), error.message()))
                .hint("correct the file, or delete it and pass --host for each name that clients use")
        })?;
        Ok(if issued.cluster == empty.cluster { issued } else { empty })
    }

    /// Returns the names in the node's latest certificate, or nothing if none is recorded.
    pub fn of(&self, node: NodeRef<'_>) -> Vec<String> {
        self.nodes.iter().filter(|entry| entry.is_for(node)).flat_map(|entry| entry.hosts.clone()).collect()
    }

    /// Records the names in a node's new certificate.
    pub fn record(
        operator_dir: &Path,
        authority: &ClusterCa,
        node: NodeRef<'_>,
        hosts: &[String],
    ) -> Result<(), SetupError> {
        // Nodes may be renewed in parallel. Not every file system can lock a directory, so a failure is ignored.
        let _lock = File::open(operator_dir).and_then(|dir| dir.lock().map(|()| dir));
        let mut issued = IssuedHosts::load(operator_dir, authority)?;

        if !issued.nodes.iter().any(|entry| entry.is_for(node)) {
            let name = node.name.map(str::to_owned);
            issued.nodes.push(Entry { name, ids: node.id.into_iter().collect(), hosts: Vec::new() });
        }

        for entry in issued.nodes.iter_mut().filter(|entry| entry.is_for(node)) {
            entry.name = entry.name.take().or_else(|| node.name.map(str::to_owned));
            entry.ids.extend(node.id);
            entry.hosts = hosts.to_vec();
        }
        issued.write(operator_dir)
    }

    /// Writes the record to an operator directory.
    pub fn write(&self, operator_dir: &Path) -> Result<(), SetupError> {
        let text =
            toml::to_string(self).map_err(|error| SetupError::invalid(format!("cannot write {FILE}: {error}")))?;
        dirs::write_private(&operator_dir.join(FILE), &format!("{HEADING}{text}"))
    }
}
