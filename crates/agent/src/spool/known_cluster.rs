//! Persists the id of the cluster that the agent reports to, and the ids of the clusters it was restored from. After a
//! restore, the agent resends its retained reports and never reports to the old cluster again, unless an operator
//! deletes the `cluster` file.

use std::io;
use std::sync::Arc;

use quartermaster_client::{AnsweringCluster, CLUSTERS, LeftClusters};
use serde::{Deserialize, Serialize};

use crate::spool::disk::Disk;

/// The file in the state directory.
const NAME: &str = "cluster";

#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct Stored {
    id: String,
    /// Newest first.
    left: Vec<String>,
    /// The last segment whose reports were counted by the previous cluster.
    resend_to: u64,
}

/// The agent's record of its cluster.
#[derive(Debug)]
pub(crate) struct KnownCluster {
    disk: Disk,
    stored: Stored,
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
        let stored: Stored = bytes.map_or_else(Stored::default, |bytes| {
            serde_json::from_slice(&bytes).unwrap_or_else(|error| {
                tracing::warn!(%error, "the file {NAME} is damaged; the agent will rediscover its cluster");
                Stored::default()
            })
        });
        let left = Arc::new(LeftClusters::new(stored.left.clone()));
        KnownCluster { disk, stored, left }
    }

    /// Empty if it is not known.
    pub(crate) fn id(&self) -> &str {
        &self.stored.id
    }

    /// Clusters whose answers do not count.
    pub(crate) const fn left(&self) -> &Arc<LeftClusters> {
        &self.left
    }

    /// Returns the last segment whose reports may be missing in this cluster.
    pub(crate) const fn resend_to(&self) -> u64 {
        self.stored.resend_to
    }

    pub(crate) fn relation(&self, to: &AnsweringCluster) -> Relation {
        let is_known = |id: &String| *id == self.stored.id || self.left.contains(id);
        if to.id == self.stored.id {
            Relation::Same
        } else if !self.stored.id.is_empty() && to.restored_from.iter().any(is_known) {
            Relation::Restored
        } else {
            Relation::Other
        }
    }

    /// Goes on with another cluster. The clusters that it was restored from are left forever.
    pub(crate) fn follow(&mut self, to: &AnsweringCluster, resend_to: u64) -> io::Result<()> {
        let restored = self.relation(to) == Relation::Restored;
        let before = restored.then(|| self.stored.id.clone());
        let mut left: Vec<String> = Vec::new();
        for id in before.iter().chain(&to.restored_from).chain(self.left.ids()) {
            if *id != to.id && !left.contains(id) && left.len() < CLUSTERS {
                left.push(id.clone());
            }
        }
        let stored = Stored { id: to.id.clone(), left, resend_to };
        self.disk.replace(NAME, &serde_json::to_vec(&stored)?)?;
        self.left = Arc::new(LeftClusters::new(stored.left.clone()));
        self.stored = stored;
        Ok(())
    }
}
