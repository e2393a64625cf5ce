//! Builds a full snapshot from this node's database and an incremental snapshot.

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
use crate::node::shared::Shared;
use crate::peers::snapshot_progress::SnapshotProgress;
use crate::store::{Retention, StateDb, StoredRow};
use crate::types::{DeltaBase, SnapshotFiles};

/// Returns the position that an incremental snapshot can build on, or `None` if this node has no records.
pub(crate) fn base(shared: &Shared) -> Option<DeltaBase> {
    let published = shared.published.newest();
    let state = &published.state;
    if state.heads.seq == 0 {
        return None;
    }

    // If the leader purged its log during the last transfer, another one follows. Without the fixed cost of a
    // checkpoint, each transfer is shorter than the one before, as long as the link is faster than the writes.
    let wants_checkpoint = shared.snapshots.installed() != Some(published.index());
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
        room::make_room(&shared, &header, &settings)?;

        let mut files = SnapshotFiles::temporary(shared.snapshots.fresh_dir(&shared.dirs.received(), "incoming"));
        std::fs::create_dir_all(shared.dirs.received())?;
        host::block_on(shared.flusher.snapshot(files.dir.clone())).map_err(io::Error::other)?;

        extend(&files.dir, &base, &header, &settings, &mut parts, shared.peers.incoming_snapshot())?;
        files.is_verified = true;
        Ok(files)
    });
    task.await?
}

fn out_of_order() -> io::Error {
    io::Error::other("the parts of the snapshot are out of order")
}

/// Adds the rows and checkpoints to the database in `dir`.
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

    // The retained days must be contiguous. If the sender no longer has all of the missed records, this node's bulk
    // records from before the gap have to go too.
    if header.dropped > base.heads.seq {
        let cause = if header.dropped_for_room { Cause::NoRoom } else { Cause::Expired };
        if !retention::drop_upto(&db, header.dropped, &header.position, settings, cause)? {
            return Err(io::Error::other("the snapshot has no checkpoint after the dropped records"));
        }
    }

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
        append(&receiver, &mut Chains::resume(Heads::default(), 0, 0), rows.collect()).unwrap();
        assert_eq!(blocks(&receiver), blocks(&sender));
    }
}
