//! The output of a feed: a short feed is buffered in memory, and a long one is streamed in chunks. The writer waits for a
//! slow reader, so a list of any length needs only a few chunks of memory.

use bytes::Bytes;
use tokio::sync::mpsc;

/// Size of a chunk.
const CHUNK_BYTES: usize = 64 << 10;
/// Maximum number of chunks that are buffered for a slow reader.
pub(in crate::splunk) const CHUNKS_WAITING: usize = 2;

/// The reader has disconnected.
#[derive(Debug)]
pub(in crate::splunk) struct ReaderGone;

/// Collects the text of a response, and sends it in chunks if there is a reader.
#[derive(Debug, Default)]
pub(in crate::splunk) struct ChunkWriter {
    /// Text that has been written but not sent.
    pub(in crate::splunk) text: String,
    reader: Option<mpsc::Sender<std::io::Result<Bytes>>>,
}

impl ChunkWriter {
    /// Sends chunks to a reader.
    pub(in crate::splunk) fn to(reader: mpsc::Sender<std::io::Result<Bytes>>) -> ChunkWriter {
        ChunkWriter { text: String::new(), reader: Some(reader) }
    }

    /// Sends what was written if it is long enough for a chunk, and waits for a slow reader.
    pub(in crate::splunk) async fn flush_if_full(&mut self) -> Result<(), ReaderGone> {
        if self.text.len() < CHUNK_BYTES { Ok(()) } else { self.flush().await }
    }

    /// Sends what was written.
    pub(in crate::splunk) async fn flush(&mut self) -> Result<(), ReaderGone> {
        let Some(reader) = &self.reader else { return Ok(()) };
        let chunk = std::mem::take(&mut self.text);
        reader.send(Ok(chunk.into())).await.map_err(|_closed| ReaderGone)
    }
}
