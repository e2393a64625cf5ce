//! Sends snapshots: the files of a directory, in chunks, over a connection of their own. The whole transfer has no time
//! limit, but it fails when it makes no progress for too long.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::fs::File;
use tokio::io::AsyncReadExt as _;
use tokio::time::timeout;

use super::client::{Peer, Peers, lock};
use super::framing::{Link, LinkError, Reader, Writer};
use super::messages::{
    FileHead, Purpose, SnapshotAnswer, SnapshotMeta, SnapshotPart, SnapshotResponse, Vote, WIRE_FORMAT,
};
use crate::codec::sha256::Hasher;

/// Largest chunk of a file in one frame, in bytes.
pub(super) const CHUNK_BYTES: usize = 512 << 10;
/// A transfer that makes no progress for so long has failed.
pub(super) const SNAPSHOT_STALL: Duration = Duration::from_secs(30);
/// How long to wait for the reason of a peer that accepts no more data.
const LAST_WORDS: Duration = Duration::from_millis(100);

/// Why a snapshot was not installed on the peer.
#[derive(Debug, thiserror::Error)]
pub(in crate::replica) enum SendError {
    /// This node cannot read its own files.
    #[error("cannot read the snapshot: {0}")]
    Files(std::io::Error),
    /// The peer cannot be reached, or rejected the connection.
    #[error(transparent)]
    Connect(LinkError),
    /// The connection broke.
    #[error(transparent)]
    Link(#[from] LinkError),
    /// The peer refused the snapshot.
    #[error("the peer refuses the snapshot: {0}")]
    Refused(String),
}

impl Peers {
    /// Sends the files in `dir` to the peer, and waits until it has installed them.
    pub(in crate::replica) async fn send_snapshot(
        &self,
        peer: &Arc<Peer>,
        vote: Vote,
        meta: SnapshotMeta,
        dir: &Path,
    ) -> Result<SnapshotResponse, SendError> {
        let files = list_files(dir).await.map_err(SendError::Files)?;
        let Link { mut reader, mut writer, messages: _ } =
            peer.connect(self.local().clone(), Purpose::Snapshot).await.map_err(SendError::Connect)?;
        let last = meta.last_log_id;
        let begin = SnapshotPart::Begin { vote, meta, files: files.clone() };
        // The peer may refuse at any time: then nothing more needs to be sent.
        let response = tokio::select! {
            answer = read_result(&mut reader, false) => answer?,
            sent = send_all(&mut writer, &begin, dir, &files) => match sent {
                Ok(()) => read_result(&mut reader, true).await?,
                // A peer that refuses closes the connection, and its reason may have arrived.
                Err(error) => return Err(match timeout(LAST_WORDS, read_result(&mut reader, false)).await {
                    Ok(Err(refused @ SendError::Refused(_))) => refused,
                    Ok(_) | Err(_) => error,
                }),
            }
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

/// Waits for the result. Once everything was sent, the peer reports that it is still working, and each report restarts
/// the timeout.
async fn read_result(reader: &mut Reader, sent: bool) -> Result<SnapshotResponse, SendError> {
    loop {
        let answer = if sent {
            let answer = timeout(SNAPSHOT_STALL, reader.expect()).await;
            answer.unwrap_or(Err(LinkError::Slow("installing a snapshot")))?
        } else {
            reader.expect().await?
        };
        match answer {
            SnapshotAnswer::Working => {}
            SnapshotAnswer::Installed(response) => return Ok(response),
            SnapshotAnswer::Refused(reason) => return Err(SendError::Refused(reason)),
        }
    }
}

async fn send_all(writer: &mut Writer, begin: &SnapshotPart, dir: &Path, files: &[FileHead]) -> Result<(), SendError> {
    writer.feed(WIRE_FORMAT, begin).await?;
    for file in files {
        send_file(writer, &dir.join(&file.name), file.length).await?;
    }
    Ok(writer.flush().await?)
}

async fn send_file(writer: &mut Writer, path: &Path, length: u64) -> Result<(), SendError> {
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
        writer.feed(WIRE_FORMAT, &SnapshotPart::Chunk(Bytes::from(chunk))).await?;
    }
    if file.limit() != 0 {
        return Err(SendError::Files(std::io::Error::other("a file became shorter while it was sent")));
    }
    Ok(writer.feed(WIRE_FORMAT, &SnapshotPart::End { digest: digest.finish() }).await?)
}
