//! `node.toml`: the identity of the node that a data directory belongs to.
//!
//! The file is written last when a directory is set up. Until then, a marker file says which command is at work. Later,
//! the file also records the rules version, so that an older binary refuses to start on data that it does not
//! understand.

use std::path::Path;

use quartermaster_core::domain::rules::Rules;
use quartermaster_system::durable;
use serde::{Deserialize, Serialize};

use super::{ConfigError, invalid, read_bounded};

/// A node's identity, written when its data directory is created.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeFile {
    /// The cluster's id.
    pub cluster: String,
    /// The node's id; the cluster's first node has id 1.
    pub node: u64,
    /// The node's display name.
    pub name: String,
    /// The host and port at which other nodes reach this node.
    pub peer: String,
    /// The URL at which clients reach this node.
    pub api: String,
    /// The cluster's rules version, if it is newer than that of the first release. That release rejects unknown keys
    /// and prints their names, so the name of this field serves as its error message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub needs_a_quartermaster_that_knows_rules: Option<Rules>,
}

impl NodeFile {
    /// The file's name within a data directory.
    pub const NAME: &str = "node.toml";
    /// Marks a data directory that `cluster init` is filling.
    pub const INIT_BEGUN: &str = "init-begun";
    /// Marks a data directory that `cluster join` is filling.
    pub const JOIN_BEGUN: &str = "join-begun";
    /// Marks a data directory that `cluster restore` is filling.
    pub const RESTORE_BEGUN: &str = "restore-begun";
    /// The markers and the operations that write them. If [`NodeFile::NAME`] is missing, a retry starts from scratch.
    pub const BEGUN: [(&str, &str); 3] = [
        (NodeFile::INIT_BEGUN, "`cluster init`"),
        (NodeFile::JOIN_BEGUN, "`cluster join`"),
        (NodeFile::RESTORE_BEGUN, "a restore"),
    ];

    /// Reads the file of a data directory.
    ///
    /// # Errors
    /// Fails if the file does not exist or is invalid.
    pub fn read(data_dir: &Path) -> Result<NodeFile, ConfigError> {
        let path = data_dir.join(NodeFile::NAME);
        let dir = data_dir.display();
        if let Err(error) = std::fs::File::open(&path) {
            if error.kind() != std::io::ErrorKind::NotFound {
                return Err(invalid(format!("cannot read {dir} as this user: {error}")));
            }
            if let Some((_, operation)) = NodeFile::BEGUN.iter().find(|(marker, _)| data_dir.join(marker).exists()) {
                return Err(invalid(format!("{operation} into {dir} was interrupted: run the command again")));
            }
            return Err(ConfigError::NotDataDir(data_dir.to_owned()));
        }

        let text = read_bounded(&path)?;
        toml::from_str(&text).map_err(|error| super::not_toml(&path, &text, &error))
    }

    /// Records the rules version that a build must support to start in this data directory. A lower version is ignored:
    /// after a crash, a node may load a state from before an upgrade, but its log still contains that upgrade.
    ///
    /// # Errors
    /// Fails if the file cannot be read or written.
    pub fn need_rules(data_dir: &Path, rules: Rules) -> Result<(), ConfigError> {
        let mut file = NodeFile::read(data_dir)?;
        if file.needs_a_quartermaster_that_knows_rules >= Some(rules) {
            return Ok(());
        }
        file.needs_a_quartermaster_that_knows_rules = Some(rules);
        file.replace(data_dir)
    }

    /// Atomically replaces the file of a data directory.
    ///
    /// # Errors
    /// Fails if it cannot be written.
    pub fn replace(&self, data_dir: &Path) -> Result<(), ConfigError> {
        let path = data_dir.join(NodeFile::NAME);
        let written = durable::replace(&path, self.render()?.as_bytes(), durable::PUBLIC);
        written.map_err(|error| ConfigError::File { path, why: error.to_string() })
    }

    /// Returns the file's content.
    ///
    /// # Errors
    /// Fails if a value cannot be represented in TOML.
    pub fn render(&self) -> Result<String, ConfigError> {
        toml::to_string(self).map_err(|error| invalid(format!("{}: {error}", NodeFile::NAME)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_file_round_trips() {
        let file = NodeFile {
            cluster: "c".into(),
            node: 2,
            name: "n2".into(),
            peer: "10.0.0.2:8090".into(),
            api: "https://n2:8089".into(),
            needs_a_quartermaster_that_knows_rules: None,
        };
        let dir = tempfile::tempdir().expect("a directory");
        assert_eq!(NodeFile::read(dir.path()), Err(ConfigError::NotDataDir(dir.path().to_owned())));
        std::fs::write(dir.path().join(NodeFile::NAME), file.render().expect("text")).expect("written");
        assert_eq!(NodeFile::read(dir.path()), Ok(file.clone()));
        assert!(!file.render().expect("text").contains("rules"), "the first release reads it");
        for rules in [6, 7, 6] {
            NodeFile::need_rules(dir.path(), Rules::new(rules)).expect("noted");
        }
        let noted = NodeFile { needs_a_quartermaster_that_knows_rules: Some(Rules::new(7)), ..file };
        assert_eq!(NodeFile::read(dir.path()), Ok(noted));
    }
}
