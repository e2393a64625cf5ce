//! The file of `journal tail --cursor-file`, which holds the position up to which records have been printed.
//!
//! A position is only meaningful in one cluster. A restore or a rescue starts a new cluster, which inherits the records
//! up to some position, and then uses the following numbers again. The file therefore names the cluster and its
//! ancestors. For example, if record 90 of cluster A was printed, and B is restored from a backup that ends at record
//! 70, reading resumes after record 70 of B.

use std::path::{Path, PathBuf};

use quartermaster_client::types::{Event, JournalRecord};
use quartermaster_client::{Client, ClientError};
use quartermaster_core::domain::command::CommandKind;
use quartermaster_system::durable;
use serde::{Deserialize, Serialize};

use crate::{Failure, files};

/// This is enough for thousands of ancestors.
const MAX_FILE_BYTES: usize = 1 << 20;

/// The last record that is known of a cluster's journal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Position {
    pub(super) cluster_id: String,
    pub(super) seq: u64,
}

/// A position, and the last inherited record of each earlier cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Lineage {
    #[serde(flatten)]
    pub(super) position: Position,
    ancestors: Vec<Position>,
}

impl Lineage {
    /// Reads the ancestors from the records of the restores. The cluster's status would need another permission.
    pub(super) async fn read(client: &Client) -> Result<Lineage, ClientError> {
        let (cluster_id, seq) = client.journal_end().await?;
        let mut restores = client.journal(0, 100).only("kind", Some(CommandKind::RestoreCluster.name()));
        restores.seek(&cluster_id, 0);
        restores.end_at(seq);

        let mut ancestors = Vec::new();
        while let records = restores.page().await?
            && !records.is_empty()
        {
            let records = records.into_iter().filter_map(|record| serde_json::from_value::<JournalRecord>(record).ok());
            for event in records.flat_map(|record| record.events) {
                if let Event::ClusterRestored { from, seq, .. } = event {
                    ancestors.push(Position { cluster_id: from, seq });
                }
            }
        }
        Ok(Lineage { position: Position { cluster_id, seq }, ancestors })
    }

    /// Returns the last position that both have in common, or `None` if the clusters are unrelated.
    fn shared_with(&self, other: &Lineage) -> Option<u64> {
        let in_both = self.positions().filter_map(|ours| {
            let theirs = other.positions().find(|theirs| theirs.cluster_id == ours.cluster_id)?;
            Some(ours.seq.min(theirs.seq))
        });
        in_both.max().map(|shared| shared.min(self.position.seq))
    }

    fn positions(&self) -> impl Iterator<Item = &Position> {
        self.ancestors.iter().chain([&self.position])
    }
}

/// A cursor file and its contents.
pub(super) struct Cursor {
    path: PathBuf,
    /// A dry run reads the file, but leaves it as it is.
    is_dry_run: bool,
    saved: Lineage,
}

impl Cursor {
    /// Reads the file. If it is missing or empty, creates one that is before the first record.
    pub(super) async fn open(path: &Path, client: &Client, is_dry_run: bool) -> Result<Cursor, Failure> {
        let is_missing = matches!(path.try_exists(), Ok(false));
        let bytes = if is_missing { Vec::new() } else { files::read(path, MAX_FILE_BYTES)? };
        let saved = if bytes.trim_ascii().is_empty() {
            let mut lineage = Lineage::read(client).await?;
            lineage.position.seq = 0;
            lineage
        } else {
            serde_json::from_slice(&bytes)
                .map_err(|error| Failure::usage(format!("{} is not a cursor file: {error}", path.display())))?
        };

        // If the file cannot be written, fail before anything is printed. Every run would repeat it.
        let cursor = Cursor { path: path.to_owned(), is_dry_run, saved };
        cursor.save()?;
        Ok(cursor)
    }

    pub(super) const fn position(&self) -> &Position {
        &self.saved.position
    }

    /// Saves that all records up to `seq` have been printed.
    pub(super) fn advance(&mut self, seq: u64) -> Result<(), Failure> {
        if seq == self.saved.position.seq {
            return Ok(());
        }
        // If the output is a file, a loss of power must not leave it behind the cursor.
        durable::sync_foreign(Path::new("/dev/stdout"));
        self.saved.position.seq = seq;
        self.save()
    }

    /// Moves to the last position that another cluster shares with this one, and returns a note about that.
    pub(super) fn switch_to(&mut self, mut other: Lineage) -> Result<String, Failure> {
        let Position { cluster_id: old, seq: printed } = &self.saved.position;
        let new = &other.position.cluster_id;
        let Some(shared) = self.saved.shared_with(&other) else {
            let message =
                format!("{} belongs to cluster {old}, which is unrelated to cluster {new}", self.path.display());
            return Err(Failure::failed(message).hint("check the address, or use another cursor file for this cluster"));
        };

        let mut note = format!(
            "note: after a restore or a rescue, this is cluster {new} instead of {old}; resuming after record {shared}"
        );
        if *printed > shared {
            note += &format!(", because it lacks the later ones that were printed, up to {printed}");
        }
        other.position.seq = shared;
        self.saved = other;
        self.save()?;
        Ok(note)
    }

    fn save(&self) -> Result<(), Failure> {
        if self.is_dry_run {
            return Ok(());
        }
        let json = format!("{}\n", serde_json::json!(self.saved));
        durable::replace(&self.path, json.as_bytes(), 0o644)
            .map_err(|error| Failure::failed(format!("cannot write {}: {error}", self.path.display())))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds a lineage from its clusters, oldest first.
    fn lineage(clusters: &[(&str, u64)]) -> Lineage {
        let mut ancestors: Vec<_> = clusters.iter().map(|&(id, seq)| Position { cluster_id: id.into(), seq }).collect();
        Lineage { position: ancestors.pop().unwrap(), ancestors }
    }

    #[test]
    fn reading_resumes_at_the_last_shared_record() {
        let shared = |read: &[_], cluster: &[_]| lineage(read).shared_with(&lineage(cluster));

        // A restore, from a backup that is older or newer than the cursor, and two restores in a row.
        assert_eq!(shared(&[("a", 90)], &[("a", 70), ("b", 200)]), Some(70));
        assert_eq!(shared(&[("a", 50)], &[("a", 70), ("b", 200)]), Some(50));
        assert_eq!(shared(&[("a", 90)], &[("a", 70), ("b", 80), ("c", 200)]), Some(70));
        assert_eq!(shared(&[("a", 70), ("b", 95)], &[("a", 70), ("b", 80), ("c", 200)]), Some(80));

        // A second restore of the first cluster, from an older or a newer backup.
        assert_eq!(shared(&[("a", 70), ("b", 95)], &[("a", 60), ("c", 200)]), Some(60));
        assert_eq!(shared(&[("a", 70), ("b", 95)], &[("a", 85), ("c", 200)]), Some(70));
        // The cursor was still among the inherited records.
        assert_eq!(shared(&[("a", 70), ("b", 30)], &[("a", 60), ("c", 200)]), Some(30));

        // A return to the first cluster, and an unrelated one.
        assert_eq!(shared(&[("a", 70), ("b", 95)], &[("a", 200)]), Some(70));
        assert_eq!(shared(&[("a", 70), ("b", 95)], &[("x", 70), ("y", 200)]), None);
    }
}
