//! Handlers that stream a backup and record that it was saved.

use std::io::{self, Write};

use bytes::{Bytes, BytesMut};
use futures_util::stream;
use quartermaster_core::domain::cluster::backup::{Backup, BackupCommand};
use quartermaster_core::domain::command::Command;
use tokio::sync::mpsc;

use crate::backup::{Head, write};
use crate::native::handlers::journal::audit::{failed, signer};
use crate::native::handlers::{Call, Result, done};
use crate::native::schema;
use crate::native::schema::moment;
use crate::response::Response;

/// Size of a chunk of the response.
const CHUNK_BYTES: usize = 256 << 10;
/// Maximum number of chunks that are buffered for a slow client.
const MAX_BUFFERED_CHUNKS: usize = 4;
/// The header with the approximate size of the backup, for the client's progress bar.
const BYTES: &str = "quartermaster-backup-bytes";

/// A writer that sends its data as the chunks of a response.
struct ChunkWriter {
    chunks: mpsc::Sender<std::io::Result<Bytes>>,
    buffer: BytesMut,
}

impl ChunkWriter {
    fn send(&mut self) -> io::Result<()> {
        let chunk = self.buffer.split().freeze();
        let disconnected = |_gone| io::Error::new(io::ErrorKind::BrokenPipe, "the client disconnected");
        if chunk.is_empty() { Ok(()) } else { self.chunks.blocking_send(Ok(chunk)).map_err(disconnected) }
    }
}

impl Write for ChunkWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.buffer.extend_from_slice(bytes);
        if self.buffer.len() >= CHUNK_BYTES {
            self.send()?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.send()
    }
}

/// Streams a backup with everything that this node has applied.
pub(in crate::native) async fn get(call: &mut Call) -> Result {
    call.no_body().await?;
    let state = &call.view().state;
    let head = Head::new(state, call.cx.replica.status().node);
    let signer = signer(&call.cx, head.made)?;

    // Holding the view during the copy would force the state machine to copy whatever it modifies.
    call.view = None;
    let files = call.cx.replica.backup().await?;
    let head = head.at(files.seq, &files.digest);
    let measured = tokio::task::spawn_blocking(move || size_of(files.dir()).map(|bytes| (files, bytes)));
    let (files, bytes) = measured.await.map_err(failed)?.map_err(failed)?;

    // A blocking task writes the archive. The bounded channel holds it to the client's pace.
    let (chunks, receiver) = mpsc::channel(MAX_BUFFERED_CHUNKS);
    tokio::task::spawn_blocking(move || {
        let writer = ChunkWriter { chunks: chunks.clone(), buffer: BytesMut::with_capacity(2 * CHUNK_BYTES) };
        if let Err(error) = write(&head, files.dir(), &signer, writer) {
            tracing::warn!(%error, "failed to finish sending the backup");
            // The error closes the connection, so that the client knows that the backup is incomplete.
            drop(chunks.blocking_send(Err(error)));
        }
    });

    let chunks =
        stream::unfold(receiver, |mut receiver| async move { receiver.recv().await.map(|chunk| (chunk, receiver)) });
    Ok(Response::stream("application/x-tar", Box::pin(chunks)).with(BYTES, &bytes.to_string()))
}

fn size_of(dir: &std::path::Path) -> io::Result<u64> {
    std::fs::read_dir(dir)?.map(|file| Ok(file?.metadata()?.len())).sum()
}

/// Records a backup that the client has saved and verified.
pub(in crate::native) async fn saved(call: &mut Call) -> Result {
    let (request, body) = call.json::<schema::SavedBackup>().await?;
    let schema::SavedBackup { node, began, seq, bytes } = request;
    let began = moment(&began).map_err(|error| crate::native::handlers::bad_body(error.to_string()))?;
    // `ended` is a placeholder, which the cluster replaces with its own time.
    let backup = Backup { node, began, ended: began, seq, bytes, error: "".into(), scheduled: false };
    call.submit(Command::Backup(BackupCommand::End(backup)), &body).await.map(|_| done())
}
