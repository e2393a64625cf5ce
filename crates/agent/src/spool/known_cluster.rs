//! Persists the id of the cluster that the agent reports to, and the ids of the clusters it was restored from. After a
//! restore, the agent resends its retained reports and never reports to the old cluster again, unless an operator
//! deletes the `cluster` file.
//!
//! A cluster gets a new id when it is restored from a backup. The retained reports are acknowledged ones that the
//! backup may lack. They are stored in segments; see `kept.rs`.

use std::io;
use std::sync::Arc;

use quartermaster_client::{AnsweringCluster, CLUSTERS, LeftClusters};
use serde::{Deserialize, Serialize};

use crate::spool::disk::Disk;

/// The file in the state directory.
const NAME: &str = "cluster";

#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct ClusterFile {
    id: String,
    /// The ids of the clusters that the agent has left, newest first.
    left: Vec<String>,
    /// The last segment whose reports were counted by the previous cluster.
    resend_to: u64,
}

/// The agent's record of its cluster.
#[derive(Debug)]
pub(crate) struct KnownCluster {
    disk: Disk,
    stored: ClusterFile,
    left: Arc<LeftClusters>,
}

/// The relation between the cluster that responded and the known one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Relation {
    Same,
    /// The cluster was restored from the known one, or from one of its predecessors.
    Restored,
    Other,
}

impl KnownCluster {
    pub(crate) fn open(disk: Disk) -> KnownCluster {
        let bytes = disk.read(NAME).unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot read the id of the cluster that this agent reports to");
            None
        });
        let stored: ClusterFile = bytes.map_or_else(ClusterFile::default, |bytes| {
            serde_json::from_slice(&bytes).unwrap_or_else(|error| {
                tracing::warn!(%error, "the file {NAME} is damaged; the agent will rediscover its cluster");
                ClusterFile::default()
            })
        });
        let left = Arc::new(LeftClusters::new(stored.left.clone()));
        KnownCluster { disk, stored, left }
    }

    /// Returns the cluster's id, which is empty if it is not known.
    pub(crate) fn id(&self) -> &str {
        &self.stored.id
    }

    /// Returns the clusters that the agent has left, and whose responses it ignores.
    pub(crate) const fn left(&self) -> &Arc<LeftClusters> {
        &self.left
    }

    /// Returns the last segment whose reports may be missing in this cluster.
    pub(crate) const fn resend_to(&self) -> u64 {
        self.stored.resend_to
    }

    pub(crate) fn relation(&self, cluster: &AnsweringCluster) -> Relation {
        let is_known = |id: &String| *id == self.stored.id || self.left.contains(id);
        if cluster.id == self.stored.id {
            Relation::Same
        } else if !self.stored.id.is_empty() && cluster.restored_from.iter().any(is_known) {
            Relation::Restored
        } else {
            Relation::Other
        }
    }

    /// Switches to another cluster. The clusters that it was restored from are left forever.
    pub(crate) fn follow(&mut self, cluster: &AnsweringCluster, resend_to: u64) -> io::Result<()> {
        let is_restored = self.relation(cluster) == Relation::Restored;
        let predecessor = is_restored.then(|| self.stored.id.clone());
        let mut left: Vec<String> = Vec::new();
        for id in predecessor.iter().chain(&cluster.restored_from).chain(self.left.ids()) {
            if *id != cluster.id && !left.contains(id) && left.len() < CLUSTERS {
                left.push(id.clone());
            }
        }

        let stored = ClusterFile { id: cluster.id.clone(), left, resend_to };
        self.disk.replace(NAME, &serde_json::to_vec(&stored)?)?;
        self.left = Arc::new(LeftClusters::new(stored.left.clone()));
        self.stored = stored;
        Ok(())
    }
}
