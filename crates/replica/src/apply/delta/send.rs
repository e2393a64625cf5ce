//! Produces an incremental snapshot from the files of a full one.
//!
//! It contains the journal's rows after `base`, and some checkpoints. Bulk rows only exist after the position
//! `dropped`.

use std::io;
use std::path::Path;

use bytes::Bytes;
use tokio::sync::mpsc;

use super::{Header, Part, SentRow, write_part};
use crate::apply::journal::{POSITION_KEY, Position};
use crate::apply::retention::{self, Cause};
use crate::store::{Checkpoint, Retention, StateDb};
use crate::types::DeltaBase;

/// Size of the rows that are read and sent at a time.
const PAGE_BYTES: usize = 1 << 20;

/// Writes to `stream` the parts of the snapshot in `dir` that a follower at `base` is missing. This function blocks.
pub(crate) fn send(dir: &Path, base: &DeltaBase, stream: &mpsc::Sender<Bytes>) -> io::Result<()> {
    let db = StateDb::open_read_only(dir)?;
    let position = Position::decode(&db.meta(POSITION_KEY)?.unwrap_or_default()).map_err(io::Error::other)?;
    let end = position.seq;
    let dropped = retention::dropped(&db)?;
    let checkpoints = choose_checkpoints(db.checkpoints()?, base, &position, dropped);

    // Estimate the size from `first` to the journal's end, so that the follower can check its free space.
    let first = base.heads.seq + 1;
    let mut bytes = db.bytes_within(Retention::Audit, first, u64::MAX);
    bytes += db.bytes_within(Retention::Bulk, first.max(dropped), u64::MAX);
    for checkpoint in &checkpoints {
        bytes += checkpoint.bytes()?;
    }
    let dropped_for_room = retention::last_cause(&db)? == Cause::NoRoom;
    write_part(stream, &Part::Header(Header { position, dropped, dropped_for_room, bytes }))?;

    let mut sent = base.heads.seq;
    while sent < end {
        let mut rows = db.range(sent, usize::MAX, PAGE_BYTES)?;
        // A crash may have left rows beyond the journal's end.
        rows.retain(|row| row.seq <= end);
        sent = rows.last().ok_or_else(|| io::Error::other(format!("the journal has no row after {sent}")))?.seq;

        let rows = rows.into_iter().map(|row| SentRow {
            seq: row.seq,
            is_audit: row.retention == Retention::Audit,
            bytes: row.bytes.into(),
        });
        write_part(stream, &Part::Rows(rows.collect()))?;
    }

    for checkpoint in checkpoints {
        write_part(stream, &Part::Checkpoint(checkpoint.seq()))?;
        for chunk in checkpoint.chunks()? {
            write_part(stream, &Part::CheckpointChunk(chunk?.into()))?;
        }
    }
    write_part(stream, &Part::End)
}

/// Returns the first checkpoint of each day that the follower has missed. Queries about the past start from it once the
/// records of the day before are dropped. Also returns the newest one if the follower wants it. `candidates` is sorted
/// newest first.
fn choose_checkpoints(
    mut candidates: Vec<Checkpoint>,
    base: &DeltaBase,
    position: &Position,
    dropped: u64,
) -> Vec<Checkpoint> {
    let usable = dropped.max(base.heads.seq + 1)..=position.seq;
    candidates.retain(|checkpoint| usable.contains(&checkpoint.seq()));

    // Days are numbered by how many were closed up to a position. `pop` visits the oldest checkpoint first.
    let day_of = |seq: u64| position.days.partition_point(|(_, closed)| *closed <= seq);
    let mut covered_day = day_of(base.heads.seq);
    let mut chosen = Vec::new();
    while let Some(checkpoint) = candidates.pop() {
        let day = day_of(checkpoint.seq());
        let is_newest = candidates.is_empty();
        if day > covered_day || (is_newest && base.wants_checkpoint) {
            covered_day = day;
            chosen.push(checkpoint);
        }
    }
    chosen
}
