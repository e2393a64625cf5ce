//! Identifies the cluster that responded to an agent, and the last record that its backups contain. A restored cluster
//! has a new id, and lacks the records that came after its backup.
//!
//! An agent sends its usage reports only to the current cluster. It has *left* the clusters that this one was restored
//! from, although some of their nodes may still be running.

use std::sync::atomic::{AtomicBool, Ordering};

use reqwest::header::HeaderMap;

/// Maximum number of cluster ids that are read from a response and remembered.
#[doc(hidden)]
pub const CLUSTERS: usize = 32;
/// Maximum length of a cluster id in bytes.
const MAX_ID_BYTES: usize = 400;
/// Advice for an operator whose agent reaches a node of a superseded cluster.
const ADVICE: &str = "stop this node or, to return to its cluster, stop the agent, delete the file `cluster` in \
                      its state_dir, and restart the agent";

/// The responding cluster, according to the response headers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[doc(hidden)]
pub struct AnsweringCluster {
    pub id: String,
    /// The clusters that this one was restored from, newest first.
    pub restored_from: Vec<String>,
    /// The journal position that includes the request's effects. If the node did not send one, this is `u64::MAX`, so
    /// that no backup appears to contain the request.
    pub record: u64,
    /// The journal position that the last verified backup covers.
    pub backup: Option<u64>,
}

impl AnsweringCluster {
    /// Returns `None` if the response does not name a cluster.
    pub(crate) fn read(headers: &HeaderMap) -> Option<AnsweringCluster> {
        let text = |name: &str| headers.get(name).and_then(|value| value.to_str().ok()).map(str::trim);
        let position = |name: &str| text(name).and_then(|position| position.parse().ok());
        let ids = text("quartermaster-restored-from").unwrap_or_default().split_ascii_whitespace();
        Some(AnsweringCluster {
            id: text("quartermaster-cluster").filter(|id| (1..=MAX_ID_BYTES).contains(&id.len()))?.to_owned(),
            restored_from: ids.filter(|id| id.len() <= MAX_ID_BYTES).take(CLUSTERS).map(str::to_owned).collect(),
            record: position("quartermaster-record").unwrap_or(u64::MAX),
            backup: position("quartermaster-backup"),
        })
    }
}

/// Clusters that have been superseded by a restore under a new id. If one of their nodes is still running, its responses
/// to reports are ignored.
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

    /// If the cluster has been superseded, returns the reason for ignoring its response. Logs an error the first time.
    pub(crate) fn refuse(&self, cluster: &AnsweringCluster, node: &str) -> Option<String> {
        if !self.contains(&cluster.id) {
            return None;
        }
        if !self.logged.swap(true, Ordering::Relaxed) {
            tracing::error!(
                node,
                cluster = cluster.id,
                "this node belongs to a cluster that has been restored under another id, so its responses are \
                 ignored, although it may count the reports that reach it: {ADVICE}"
            );
        }
        Some(format!("it belongs to cluster {}, which has been restored under another id: {ADVICE}", cluster.id))
    }
}
