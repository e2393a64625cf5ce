//! Sends snapshots: the files of a directory, in chunks, over a dedicated connection. The transfer has no overall time
//! limit, but fails if it stalls.

use std::future::poll_fn;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quartermaster_core::codec::sha256::Hasher;
use tokio::fs::File;
use tokio::io::AsyncReadExt as _;
use tokio::sync::Notify;
use tokio::time::timeout;

use super::client::{Peer, Peers, lock};
use super::framing::{Link, LinkError, Reader, Writer};
use super::messages::{
    FileHead, Purpose, SnapshotAnswer, SnapshotMeta, SnapshotPart, SnapshotResponse, Vote, WIRE_FORMAT,
};

/// Maximum size of a file chunk in one frame.
pub(crate) const CHUNK_BYTES: usize = 512 << 10;
/// A transfer fails if it makes no progress for this long.
pub(super) const SNAPSHOT_STALL: Duration = Duration::from_secs(30);
/// Time to wait for the rejection reason after the peer stops accepting data.
const REJECTION_TIMEOUT: Duration = Duration::from_millis(100);

/// An error that prevented a snapshot from being installed on the peer.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SendError {
    /// This node cannot read its own files.
    #[error("cannot read the snapshot: {0}")]
    Files(std::io::Error),
    /// The peer cannot be reached, or rejected the connection.
    #[error(transparent)]
    Connect(LinkError),
    /// The connection broke.
    #[error(transparent)]
    Link(#[from] LinkError),
    /// The peer rejected the snapshot.
    #[error("the peer rejected the snapshot: {0}")]
    Refused(String),
    /// See [`Peers::cancel_snapshots`].
    #[error("the transfer was cancelled to free disk space on the sender")]
    Cancelled,
}

impl Peers {
    /// Sends the files in `dir` to the peer, and waits until it has installed them.
    pub(crate) async fn send_snapshot(
        &self,
        peer: &Arc<Peer>,
        vote: Vote,
        meta: SnapshotMeta,
        dir: &Path,
    ) -> Result<SnapshotResponse, SendError> {
        let files = list_files(dir).await.map_err(SendError::Files)?;
        let Link { mut reader, writer, messages: _ } =
            peer.connect(self.local().clone(), Purpose::Snapshot).await.map_err(SendError::Connect)?;
        let last = meta.last_log_id;
        let begin = SnapshotPart::Begin { vote, meta, files: files.clone() };
        let progress = Notify::new();
        let mut sender = PartSender { writer, progress: &progress };
        // The peer may reject the snapshot at any time, which ends the transfer early.
        let response = tokio::select! {
            answer = read_result(&mut reader, &progress) => answer?,
            // A peer that rejects the snapshot closes the connection, but its reason may already have arrived.
            Err(error) = sender.send_all(&begin, dir, &files) => {
                return Err(match timeout(REJECTION_TIMEOUT, read_result(&mut reader, &progress)).await {
                    Ok(Err(refused @ SendError::Refused(_))) => refused,
                    Ok(_) | Err(_) => error,
                });
            }
            () = self.snapshots_cancelled() => return Err(SendError::Cancelled),
            () = stalled(&progress) => return Err(LinkError::Slow("sending a snapshot").into()),
        };
        if let Some(last) = last.filter(|_| response.vote.leader_id <= vote.leader_id) {
            lock(&peer.rollback_guard).record_stored(&vote, last);
        }
        Ok(response)
    }
}

async fn list_files(dir: &Path) -> std::io::Result<Vec<FileHead>> {
    let mut files = Vec::new();
    let mut entries = tokio::fs::read_dir(dir).await?;
    while let Some(entry) = entries.next_entry().await? {
        let metadata = entry.metadata().await?;
        let name =
            entry.file_name().into_string().map_err(|_name| std::io::Error::other("a file name is not UTF-8"))?;
        if !metadata.is_file() {
            return Err(std::io::Error::other(format!("{name} is not a regular file")));
        }
        files.push(FileHead { name, length: metadata.len() });
    }
    files.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(files)
}

/// Resolves once the transfer has stalled.
async fn stalled(progress: &Notify) {
    while timeout(SNAPSHOT_STALL, progress.notified()).await.is_ok() {}
}

/// Waits for the result. The peer's progress messages count as progress, because on a slow link the network buffers
/// can hold minutes of data.
async fn read_result(reader: &mut Reader, progress: &Notify) -> Result<SnapshotResponse, SendError> {
    loop {
        match reader.expect().await? {
            SnapshotAnswer::Working => progress.notify_one(),
            SnapshotAnswer::Installed(response) => return Ok(response),
            SnapshotAnswer::Refused(reason) => return Err(SendError::Refused(reason)),
        }
    }
}

/// Sends the parts of a snapshot. Each part that is sent counts as progress.
struct PartSender<'a> {
    writer: Writer,
    progress: &'a Notify,
}

impl PartSender<'_> {
    async fn send_all(&mut self, begin: &SnapshotPart, dir: &Path, files: &[FileHead]) -> Result<(), SendError> {
        self.send(begin).await?;
        for file in files {
            self.send_file(&dir.join(&file.name), file.length).await?;
        }
        Ok(poll_fn(|context| self.writer.poll_flush(context)).await?)
    }

    async fn send_file(&mut self, path: &Path, length: u64) -> Result<(), SendError> {
        let mut file = File::open(path).await.map_err(SendError::Files)?.take(length);
        let mut digest = Hasher::default();
        loop {
            let mut chunk = Vec::with_capacity(CHUNK_BYTES);
            let full = CHUNK_BYTES as u64;
            let read = (&mut file).take(full).read_to_end(&mut chunk).await.map_err(SendError::Files)?;
            if read == 0 {
                break;
            }
            digest.update(&chunk);
            self.send(&SnapshotPart::Chunk(Bytes::from(chunk))).await?;
        }
        if file.limit() != 0 {
            return Err(SendError::Files(std::io::Error::other("a file shrank while it was being sent")));
        }
        Ok(self.send(&SnapshotPart::End { digest: digest.finish() }).await?)
    }

    async fn send(&mut self, part: &SnapshotPart) -> Result<(), LinkError> {
        poll_fn(|context| self.writer.poll_ready(context)).await?;
        self.progress.notify_one();
        self.writer.put(WIRE_FORMAT, part).map(drop)
    }
}
