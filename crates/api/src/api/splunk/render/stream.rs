//! Where a feed is written to: a short one to memory, a long one in pieces to its reader. The writer waits for a slow
//! reader, so that a list of any length takes the memory of a few pieces.

use bytes::Bytes;
use tokio::sync::mpsc;

/// How many bytes make a piece.
const CHUNK_BYTES: usize = 64 << 10;
/// How many pieces wait for a slow reader.
pub(in crate::api::splunk) const CHUNKS_WAITING: usize = 2;

/// The reader has disconnected.
#[derive(Debug)]
pub(in crate::api::splunk) struct Gone;

/// Collects the text of a reply, and sends it in pieces if there is a reader.
#[derive(Debug, Default)]
pub(in crate::api::splunk) struct ChunkWriter {
    /// What was written and not sent yet.
    pub(in crate::api::splunk) text: String,
    reader: Option<mpsc::Sender<std::io::Result<Bytes>>>,
}

impl ChunkWriter {
    /// Sends pieces to a reader.
    pub(in crate::api::splunk) fn to(reader: mpsc::Sender<std::io::Result<Bytes>>) -> ChunkWriter {
        ChunkWriter { text: String::new(), reader: Some(reader) }
    }

    /// Sends what was written if it is long enough for a piece, and waits for a slow reader.
    pub(in crate::api::splunk) async fn flush_if_full(&mut self) -> Result<(), Gone> {
        if self.text.len() < CHUNK_BYTES { Ok(()) } else { self.flush().await }
    }

    /// Sends what was written.
    pub(in crate::api::splunk) async fn flush(&mut self) -> Result<(), Gone> {
        let Some(reader) = &self.reader else { return Ok(()) };
        let chunk = std::mem::take(&mut self.text);
        reader.send(Ok(chunk.into())).await.map_err(|_closed| Gone)
    }
}
