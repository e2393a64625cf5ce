//! Builds a full snapshot from this node's database and an incremental snapshot.
//!
//! The follower gets only what follows its base: a header, the missing records, and some checkpoints. It adds these to
//! a hard-linked copy of its own database, which the caller then installs. Each record carries a digest that depends on
//! all earlier ones, so recomputing the digests proves that the records continue this node's journal.
//!
//! The sender may already have dropped old bulk records.

use std::io;
use std::path::Path;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use quartermaster_core::domain::cluster::settings::Settings;
use tokio::sync::mpsc;

use super::{Header, Part, PartReader, SentRow, room};
use crate::apply::journal::{self, POSITION_KEY};
use crate::apply::retention::{self, Cause};
use crate::apply::verify::Chains;
use crate::host;
use crate::node::shared::{Shared, Storage};
use crate::peers::snapshot_progress::SnapshotProgress;
use crate::read::published_state::PublishedState;
use crate::store::{Retention, StateDb, StoredRow};
use crate::types::{DeltaBase, SnapshotFiles};

/// Returns the position that an incremental snapshot can build on, or `None` if this node has no records.
pub(crate) fn base(storage: &Storage, published: &PublishedState) -> Option<DeltaBase> {
    let published = published.newest();
    let state = &published.state;
    if state.heads.seq == 0 {
        return None;
    }

    // The sender's newest checkpoint is normally requested, so that this node need not replay the records. But if it
    // has applied nothing since it installed the last snapshot, that transfer probably took so long that the leader
    // purged the following log entries. Without the checkpoint, each further transfer is shorter than the one before,
    // so the node catches up as long as the link is faster than the writes.
    let wants_checkpoint = storage.snapshots.installed() != Some(published.index());
    Some(DeltaBase { heads: state.heads, rules: state.rules, wants_checkpoint })
}

/// Verifies the stream against the hash chains, and returns the resulting snapshot.
///
/// # Errors
/// Fails if the stream is incomplete, does not continue this node's journal, or does not fit on the disk.
pub(crate) async fn receive(
    shared: Arc<Shared>,
    base: DeltaBase,
    stream: mpsc::Receiver<Bytes>,
) -> io::Result<SnapshotFiles> {
    // The blocking task owns the directory, so that it is removed even if this future is dropped.
    let task = host::spawn_blocking(move || {
        let mut parts = PartReader { stream, buffer: BytesMut::new() };
        let Part::Header(header) = parts.read()? else { return Err(out_of_order()) };
        let settings = Settings::clone(&shared.published.newest().state.settings);
        room::make_room(&shared.storage, &shared.published, &header, &settings)?;

        // Copy this node's database, and add the stream to the copy.
        let mut files =
            SnapshotFiles::temporary(shared.storage.snapshots.fresh_dir(&shared.storage.dirs.received(), "incoming"));
        std::fs::create_dir_all(shared.storage.dirs.received())?;
        host::block_on(shared.storage.flusher.snapshot(files.dir.clone())).map_err(io::Error::other)?;

        extend(&files.dir, &base, &header, &settings, &mut parts, shared.peers.incoming_snapshot())?;
        // `extend` has checked each record, so the caller can skip the verification that a full snapshot needs.
        files.is_verified = true;
        Ok(files)
    });
    task.await?
}

fn out_of_order() -> io::Error {
    io::Error::other("the parts of the snapshot are out of order")
}

/// Adds the rest of the stream to the database in `dir`: first the rows (stored records), then the checkpoints.
fn extend(
    dir: &Path,
    base: &DeltaBase,
    header: &Header,
    settings: &Settings,
    parts: &mut PartReader,
    progress: &SnapshotProgress,
) -> io::Result<()> {
    let records = header.position.seq.saturating_sub(base.heads.seq);
    tracing::info!(records, bytes_on_disk = header.bytes, "receiving an incremental snapshot");
    let db = StateDb::open(dir)?;
    let mut chains = Chains::resume(base.heads, base.rules, header.dropped);

    // A section ends where a part of another kind arrives, so each loop leaves that part in `part` for the next step.
    let mut part = parts.read()?;
    while let Part::Rows(rows) = part {
        append(&db, &mut chains, rows)?;
        progress.set_share(chains.seq().saturating_sub(base.heads.seq), records);
        part = parts.read()?;
    }
    if chains.seq() != header.position.seq {
        let expected = header.position.seq;
        return Err(io::Error::other(format!("the records end at {}, not at {expected}", chains.seq())));
    }

    while let Part::Checkpoint(seq) = part {
        let mut writer = db.begin_checkpoint(seq)?;
        part = parts.read()?;
        while let Part::CheckpointChunk(chunk) = &part {
            writer.put(chunk)?;
            part = parts.read()?;
        }
        writer.finish()?;
    }
    if !matches!(part, Part::End) {
        return Err(out_of_order());
    }

    // Bulk records may only be missing from the start of the journal. For example, if this node's journal ended at 100
    // and the sender has dropped its bulk records up to 150, this node must drop its own up to 100 as well.
    if header.dropped > base.heads.seq {
        let cause = if header.dropped_for_room { Cause::NoRoom } else { Cause::Expired };
        if !retention::drop_upto(&db, header.dropped, &header.position, settings, cause)? {
            return Err(io::Error::other("the snapshot has no checkpoint after the dropped records"));
        }
    }

    // Store the journal's new end. This write has no rows.
    db.append([], &[(POSITION_KEY, &header.position.encode())])?;
    Ok(db.flush()?)
}

/// Verifies that `rows` continue the hash chains, and writes them to the database.
fn append(db: &StateDb, chains: &mut Chains, rows: Vec<SentRow>) -> io::Result<()> {
    let mut records = Vec::with_capacity(rows.len());
    for SentRow { seq, is_audit, bytes } in rows {
        let retention = if is_audit { Retention::Audit } else { Retention::Bulk };
        let mut record =
            journal::stored(StoredRow { seq, retention, bytes: bytes.into() }).map_err(io::Error::other)?;
        // Given the preceding hashes, the database can recompute a bulk record's digest instead of storing all of it.
        record.follows = chains.heads_before(seq);
        if let Err(error) = chains.take(&record) {
            return Err(io::Error::other(format!("the records do not continue this node's journal: {error}")));
        }
        records.push(record);
    }

    Ok(db.append(records.iter().map(journal::row), &[])?)
}

#[cfg(test)]
mod tests {
    use quartermaster_core::domain::rules::Rules;
    use quartermaster_core::domain::state::Heads;

    use super::*;
    use crate::tests::mixed_records::{blocks, history, write};

    #[test]
    fn old_and_new_records_are_stored_as_the_sender_stores_them() {
        let dir = tempfile::tempdir().unwrap();
        let sender = StateDb::create(&dir.path().join("sender")).unwrap();
        write(&sender, &history().journal);
        let rows = sender.range(0, usize::MAX, usize::MAX).unwrap().into_iter().map(|row| SentRow {
            seq: row.seq,
            is_audit: row.retention == Retention::Audit,
            bytes: row.bytes.into(),
        });

        let receiver = StateDb::create(&dir.path().join("receiver")).unwrap();
        append(&receiver, &mut Chains::resume(Heads::default(), Rules::default(), 0), rows.collect()).unwrap();
        assert_eq!(blocks(&receiver), blocks(&sender));
    }
}
