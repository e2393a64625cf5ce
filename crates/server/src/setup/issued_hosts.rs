//! `hosts.toml` in the operator directory: the host names in each node's API certificate, and the lifetime that the site
//! has chosen for all certificates.
//!
//! The certificates themselves are stored next to private keys, so operators tend to delete their copies. This record
//! lets a later certificate keep the names that clients use.
//!
//! The operator directory holds the key of the cluster's CA, so every command that issues a certificate has access to
//! it.

use std::collections::BTreeSet;
use std::fs::File;
use std::path::Path;
use std::time::Duration;

use quartermaster_system::identity::ClusterCa;
use quartermaster_types::duration::{self, DAY_MS};
use serde::{Deserialize, Serialize};

use super::{SetupError, dirs};

const FILE: &str = "hosts.toml";
const HEADING: &str = "# The lifetime of the nodes' certificates, and their host names. New certificates keep both.\n";
/// A certificate is backdated by up to two days, so a shorter one could be over when it is issued.
const MIN_VALID_FOR_MS: u64 = 3 * DAY_MS;

/// The lifetime of new certificates: a duration, or `max` for that of their CA.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct ValidFor(pub Option<Duration>);

impl TryFrom<String> for ValidFor {
    type Error = String;

    fn try_from(text: String) -> Result<ValidFor, String> {
        if text.trim().eq_ignore_ascii_case("max") {
            return Ok(ValidFor(None));
        }
        match duration::parse(&text) {
            Ok(span) if duration::millis(span) >= MIN_VALID_FOR_MS => Ok(ValidFor(Some(span))),
            _ => Err(format!(
                "expected a lifetime of at least {}, such as 825d, or max",
                duration::format(MIN_VALID_FOR_MS)
            )),
        }
    }
}

impl From<ValidFor> for String {
    fn from(ValidFor(span): ValidFor) -> String {
        span.map_or_else(|| "max".to_owned(), |span| duration::format(duration::millis(span)))
    }
}

/// Loads the CA of an operator directory, for issuing certificates with the lifetime that the directory records.
pub fn load_authority(operator_dir: &Path) -> Result<ClusterCa, SetupError> {
    let authority = ClusterCa::load(operator_dir)?;
    let ValidFor(valid_for) = IssuedHosts::load(operator_dir, &authority)?.valid_for;
    Ok(authority.with_valid_for(valid_for))
}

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
    #[serde(default)]
    valid_for: ValidFor,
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
        let empty =
            IssuedHosts { cluster: authority.cluster().to_owned(), valid_for: ValidFor(None), nodes: Vec::new() };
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

    /// Records the names in a node's new certificate, and its lifetime.
    pub fn record(
        operator_dir: &Path,
        authority: &ClusterCa,
        node: NodeRef<'_>,
        hosts: &[String],
    ) -> Result<(), SetupError> {
        // Nodes may be renewed in parallel. Not every file system can lock a directory, so a failure is ignored.
        let _lock = File::open(operator_dir).and_then(|dir| dir.lock().map(|()| dir));
        let mut issued = IssuedHosts::load(operator_dir, authority)?;
        issued.valid_for = ValidFor(authority.valid_for());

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
