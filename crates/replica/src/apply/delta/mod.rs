//! Incremental snapshots, or *deltas*. A follower that is too far behind for the log tells the leader where its journal
//! ends (the *base*), and receives only the records that it lacks, and a few checkpoints. It adds them to a hard-linked
//! copy of its own database, which is then installed like a full snapshot. Its own database therefore stays usable if
//! the transfer is interrupted.
//!
//! The transport sees only a stream of bytes. It consists of [`Part`]s, each preceded by its length.
//!
//! An interrupted transfer starts again from the beginning.

mod receive;
mod room;
mod send;

use std::io;

use bytes::{Buf as _, Bytes, BytesMut};
use quartermaster_core::codec;
pub(crate) use receive::{base, receive};
pub(crate) use room::check_room;
pub(crate) use send::send;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;

use super::journal::Position;
use crate::host;
use crate::peers::framing::MAX_FRAME_BYTES;
use crate::peers::snapshot_send::CHUNK_BYTES;

/// The format number of a [`Part`].
const FORMAT: u8 = 1;

/// The parts of the stream, in the order in which they are sent.
#[derive(Debug, Serialize, Deserialize)]
enum Part {
    Header(Header),
    Rows(Vec<SentRow>),
    /// Begins the checkpoint at this record.
    Checkpoint(u64),
    CheckpointChunk(Bytes),
    End,
}

#[derive(Debug, Serialize, Deserialize)]
struct Header {
    /// The end of the snapshot.
    position: Position,
    /// The record up to which the sender has dropped its bulk records.
    dropped: u64,
    /// True if it dropped them because its disk was full, and not because they had expired.
    dropped_for_room: bool,
    /// The estimated size of the rows and checkpoints on disk.
    bytes: u64,
}

/// A row of the journal: a digest, followed by the record.
#[derive(Debug, Serialize, Deserialize)]
struct SentRow {
    seq: u64,
    is_audit: bool,
    bytes: Bytes,
}

fn interrupted() -> io::Error {
    io::Error::other("the transfer was interrupted")
}

/// Adds a part to the stream. Blocks while the link is busy.
fn write_part(stream: &mpsc::Sender<Bytes>, part: &Part) -> io::Result<()> {
    let encoded = codec::encode(FORMAT, part);
    let length = u32::try_from(encoded.len()).map_err(io::Error::other)?;
    let mut rest = Bytes::from([&length.to_be_bytes()[..], &encoded].concat());

    while !rest.is_empty() {
        let chunk = rest.split_to(rest.len().min(CHUNK_BYTES));
        host::block_on(stream.send(chunk)).map_err(|_closed| interrupted())?;
    }
    Ok(())
}

/// Reassembles parts from the chunks of the stream.
struct PartReader {
    stream: mpsc::Receiver<Bytes>,
    buffer: BytesMut,
}

impl PartReader {
    /// Blocks until the next part has arrived.
    fn read(&mut self) -> io::Result<Part> {
        let length = self.read_bytes(size_of::<u32>())?.get_u32() as usize;
        if length > MAX_FRAME_BYTES {
            return Err(io::Error::other(format!("a part of {length} bytes is too large")));
        }
        codec::decode(FORMAT, &self.read_bytes(length)?).map_err(io::Error::other)
    }

    fn read_bytes(&mut self, count: usize) -> io::Result<BytesMut> {
        while self.buffer.len() < count {
            self.buffer.extend_from_slice(&host::block_on(self.stream.recv()).ok_or_else(interrupted)?);
        }
        Ok(self.buffer.split_to(count))
    }
}
