//! `node.toml`: the identity of the node that a data directory belongs to.

use std::path::Path;

use quartermaster_replica::durable;
use serde::{Deserialize, Serialize};

use super::{ConfigError, read_bounded, refused};

/// A node's identity. Written by `cluster init` and `cluster join`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeFile {
    /// The cluster's id.
    pub cluster: String,
    /// The node's id; the cluster's first node has id 1.
    pub node: u64,
    /// The node's display name.
    pub name: String,
    /// Host and port where its peers reach it.
    pub peer: String,
    /// URL where clients reach it.
    pub api: String,
    /// The cluster's rules version, if it is newer than the first release's. That release refuses to start if the file
    /// has an unknown key, and prints the key's name, which explains what is missing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub needs_a_quartermaster_that_knows_rules: Option<u32>,
}

impl NodeFile {
    /// The file's name within a data directory.
    pub const NAME: &str = "node.toml";
    /// Marks a data directory that `cluster init` is filling.
    pub const INIT_BEGUN: &str = "init-begun";
    /// The same for `cluster join`.
    pub const JOIN_BEGUN: &str = "join-begun";
    /// The same for `cluster restore`.
    pub const RESTORE_BEGUN: &str = "restore-begun";
    /// These markers, and what has begun. Without [`NodeFile::NAME`] beside one, the next attempt begins anew.
    pub const BEGUN: [(&str, &str); 3] = [
        (NodeFile::INIT_BEGUN, "`cluster init`"),
        (NodeFile::JOIN_BEGUN, "`cluster join`"),
        (NodeFile::RESTORE_BEGUN, "a restore"),
    ];

    /// Reads the file of a data directory.
    ///
    /// # Errors
    /// If the file does not exist or is invalid.
    pub fn read(data_dir: &Path) -> Result<NodeFile, ConfigError> {
        let path = data_dir.join(NodeFile::NAME);
        let dir = data_dir.display();
        let there =
            path.try_exists().map_err(|error| refused(format!("{dir} cannot be read by this user: {error}")))?;
        if !there {
            if let Some((_, what)) = NodeFile::BEGUN.iter().find(|(marker, _)| data_dir.join(marker).exists()) {
                return Err(refused(format!("{what} into {dir} was not finished: repeat it")));
            }
            let help =
                "create one with `quartermaster cluster init`, or join a cluster with `quartermaster cluster join`";
            return Err(refused(format!("{dir} is no node's data directory: {help}")));
        }
        let text = read_bounded(&path)?;
        toml::from_str(&text).map_err(|error| super::not_toml(&path, &text, &error))
    }

    /// Records which rules version a build must know to start in this data directory. It never goes down: after a crash
    /// a node may load a state from before the upgrade.
    ///
    /// # Errors
    /// If the file cannot be read or written.
    pub fn need_rules(data_dir: &Path, rules: u32) -> Result<(), ConfigError> {
        let mut file = NodeFile::read(data_dir)?;
        if file.needs_a_quartermaster_that_knows_rules >= Some(rules) {
            return Ok(());
        }
        file.needs_a_quartermaster_that_knows_rules = Some(rules);
        file.replace(data_dir)
    }

    /// Replaces the file of a data directory: after a crash, the old or the new one is there.
    ///
    /// # Errors
    /// If it cannot be written.
    pub fn replace(&self, data_dir: &Path) -> Result<(), ConfigError> {
        let path = data_dir.join(NodeFile::NAME);
        let written = durable::replace(&path, self.render()?.as_bytes(), durable::PUBLIC);
        written.map_err(|error| ConfigError::File { path, why: error.to_string() })
    }

    /// The file's content.
    ///
    /// # Errors
    /// If a value cannot be represented in TOML.
    pub fn render(&self) -> Result<String, ConfigError> {
        toml::to_string(self).map_err(|error| refused(format!("{}: {error}", NodeFile::NAME)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_a_node_is_survives_its_file() {
        let file = NodeFile {
            cluster: "c".into(),
            node: 2,
            name: "n2".into(),
            peer: "10.0.0.2:8090".into(),
            api: "https://n2:8089".into(),
            needs_a_quartermaster_that_knows_rules: None,
        };
        let dir = tempfile::tempdir().expect("a directory");
        assert!(NodeFile::read(dir.path()).expect_err("empty").to_string().contains("cluster init"));
        std::fs::write(dir.path().join(NodeFile::NAME), file.render().expect("text")).expect("written");
        assert_eq!(NodeFile::read(dir.path()), Ok(file.clone()));
        assert!(!file.render().expect("text").contains("rules"), "the first release reads it");
        for rules in [6, 7, 6] {
            NodeFile::need_rules(dir.path(), rules).expect("noted");
        }
        let noted = NodeFile { needs_a_quartermaster_that_knows_rules: Some(7), ..file };
        assert_eq!(NodeFile::read(dir.path()), Ok(noted));
    }
}
