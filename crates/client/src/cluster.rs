//! Which cluster answered an agent, and what its backups cover. A cluster that was restored has a new id, and its
//! records end where the backup did.

use std::sync::atomic::{AtomicBool, Ordering};

use reqwest::header::HeaderMap;

/// Most ids that are read from a response, and remembered.
#[doc(hidden)]
pub const CLUSTERS: usize = 32;
/// The longest id, in bytes.
const ID_BYTES: usize = 400;
/// What an operator can do about a node of a cluster that was left.
const WHAT_TO_DO: &str = "stop this node; or, to go back to its cluster, stop the agent, delete the file `cluster` in \
                          its state_dir, and start it";

/// The cluster that answered, as the response's headers say.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[doc(hidden)]
pub struct AnsweringCluster {
    pub id: String,
    /// The clusters that it was restored from, newest first.
    pub restored_from: Vec<String>,
    /// The journal position that covers the response; the greatest number if none was named.
    pub record: u64,
    /// The journal position that the last verified backup covers.
    pub backup: Option<u64>,
}

impl AnsweringCluster {
    /// `None` from an older node, which does not send these headers.
    pub(crate) fn read(headers: &HeaderMap) -> Option<AnsweringCluster> {
        let text = |name: &str| headers.get(name).and_then(|value| value.to_str().ok()).map(str::trim);
        let position = |name: &str| text(name).and_then(|position| position.parse().ok());
        let ids = text("quartermaster-restored-from").unwrap_or_default().split_ascii_whitespace();
        Some(AnsweringCluster {
            id: text("quartermaster-cluster").filter(|id| (1..=ID_BYTES).contains(&id.len()))?.to_owned(),
            restored_from: ids.filter(|id| id.len() <= ID_BYTES).take(CLUSTERS).map(str::to_owned).collect(),
            record: position("quartermaster-record").unwrap_or(u64::MAX),
            backup: position("quartermaster-backup"),
        })
    }
}

/// Clusters that were restored under another id. A node of theirs that still runs must not take reports.
#[derive(Debug, Default)]
#[doc(hidden)]
pub struct LeftClusters {
    ids: Vec<String>,
    logged: AtomicBool,
}

impl LeftClusters {
    pub const fn new(ids: Vec<String>) -> LeftClusters {
        LeftClusters { ids, logged: AtomicBool::new(false) }
    }

    pub fn ids(&self) -> &[String] {
        &self.ids
    }

    pub fn contains(&self, id: &str) -> bool {
        self.ids.iter().any(|left| left == id)
    }

    /// Why an answer of this cluster does not count, if it was left. The first time, the log says so, too.
    pub(crate) fn refuse(&self, cluster: &AnsweringCluster, node: &str) -> Option<String> {
        if !self.contains(&cluster.id) {
            return None;
        }
        if !self.logged.swap(true, Ordering::Relaxed) {
            tracing::error!(
                node,
                cluster = cluster.id,
                "this node belongs to a cluster that has been restored under another id, and takes no reports from \
                 here any more: {WHAT_TO_DO}"
            );
        }
        Some(format!("it belongs to cluster {}, which has been restored under another id: {WHAT_TO_DO}", cluster.id))
    }
}
