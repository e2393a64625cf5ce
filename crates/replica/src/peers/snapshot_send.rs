//! Sends snapshots in chunks over a dedicated connection: only what the peer lacks if it has data, and otherwise all
//! files. The transfer has no overall time limit, but fails if it stalls.
//!
//! The peer first sends its base, and gets a delta (see `apply::delta`).

use std::fs::{self, File};
use std::future::poll_fn;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quartermaster_core::codec::sha256::Hasher;
use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, timeout};

use super::client::{Peer, Peers};
use super::framing::{Link, LinkError, Reader, Writer};
use super::messages::{
    FileHead, Purpose, SnapshotAnswer, SnapshotMeta, SnapshotPart, SnapshotResponse, Vote, WIRE_FORMAT,
};
use crate::host;
use crate::types::{DeltaBase, DeltaSource, Disk, SnapshotFiles};

/// Maximum number of chunks that wait between the connection and the thread that reads or writes the database.
pub(super) const MAX_QUEUED_CHUNKS: usize = 4;
/// Space that a snapshot leaves free on the receiver. A small disk keeps a sixteenth of its size instead.
const MIN_FREE_BYTES: u64 = 64 << 20;
/// Maximum size of a file chunk in one frame.
pub(crate) const CHUNK_BYTES: usize = 512 << 10;
/// A transfer fails if it makes no progress for this long.
pub(super) const SNAPSHOT_STALL: Duration = Duration::from_secs(30);
/// A peer that is still working after this long has accepted the transfer, so an earlier error no longer applies.
const ACCEPTED_AFTER: Duration = Duration::from_millis(1_500);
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
    /// Sends a snapshot to the peer, and waits until the peer has installed it.
    pub(crate) async fn send_snapshot(
        &self,
        peer: &Arc<Peer>,
        vote: Vote,
        meta: SnapshotMeta,
        snapshot: &SnapshotFiles,
    ) -> Result<SnapshotResponse, SendError> {
        let dir = &snapshot.dir;
        let listed = dir.clone();
        let files = host::file_io(move || list_files(&listed)).await.map_err(SendError::Files)?;
        let Link { mut reader, writer } =
            peer.connect(self.local().clone(), Purpose::Snapshot).await.map_err(SendError::Connect)?;

        // The peer will need the log entries that follow the snapshot. Purges of the log try to keep them for as long
        // as `in_flight` exists, which is until this function returns.
        let last = meta.last_log_id;
        let in_flight = Arc::new(last.map_or(0, |last| last.index));
        *peer.snapshot_in_flight.lock() = Arc::downgrade(&in_flight);

        let base = read_base(&mut reader).await?;
        let progress = Notify::new();
        let mut sender = PartSender { writer, progress: &progress };
        let sending = async {
            match snapshot.delta.zip(base) {
                Some((read_delta, base)) => {
                    sender.send_delta(&SnapshotPart::BeginDelta { vote, meta }, dir, read_delta, base).await
                }
                None => sender.send_all(&SnapshotPart::Begin { vote, meta, files: files.clone() }, dir, &files).await,
            }
        };

        // The peer may reject the snapshot at any time, which ends the transfer early.
        let response = host::select! {
            answer = read_result(peer, &mut reader, &progress) => answer?,
            // A peer that rejects the snapshot closes the connection, but its reason may already have arrived.
            Err(error) = sending => {
                return Err(match timeout(REJECTION_TIMEOUT, read_result(peer, &mut reader, &progress)).await {
                    Ok(Err(refused @ SendError::Refused(_))) => refused,
                    Ok(_) | Err(_) => error,
                });
            }
            () = self.snapshots_cancelled() => return Err(SendError::Cancelled),
            () = stalled(&progress) => return Err(LinkError::Slow("sending a snapshot").into()),
        };

        // Remember what the peer now has, so that a later loss can be detected. The exception is a peer that has seen a
        // newer leader, which responds without installing the snapshot.
        if response.vote.leader_id <= vote.leader_id
            && let Some(last) = last
        {
            peer.rollback_guard.lock().record_stored(&vote, last);
        }
        Ok(response)
    }
}

/// Returns the size of a full snapshot.
pub(super) fn total_bytes(files: &[FileHead]) -> u64 {
    files.iter().fold(0, |total, file| total.saturating_add(file.length))
}

/// Fails unless a disk has room for a snapshot of this size.
pub(crate) fn check_space(disk: Disk, bytes: u64) -> std::io::Result<()> {
    // The reserve does not grow with the snapshot, because a new node must be able to join with a disk of the same size
    // as those of its peers.
    let needed = bytes.saturating_add(MIN_FREE_BYTES.min(disk.total_bytes / 16));
    if needed <= disk.free_bytes {
        return Ok(());
    }

    Err(std::io::Error::other(format!(
        "catching up needs {} MB of free disk space, but the node has {} MB; free some space or enlarge its disk",
        needed.div_ceil(1 << 20),
        disk.free_bytes >> 20,
    )))
}

/// Waits until the peer is ready for a snapshot, and returns what it already has.
async fn read_base(reader: &mut Reader) -> Result<Option<DeltaBase>, LinkError> {
    loop {
        match timeout(SNAPSHOT_STALL, reader.expect()).await.unwrap_or(Err(LinkError::Slow("starting a snapshot")))? {
            SnapshotAnswer::Working => {}
            SnapshotAnswer::Base(base) => return Ok(base),
            SnapshotAnswer::Installed(_) | SnapshotAnswer::Refused(_) => return Err(LinkError::Unexpected),
        }
    }
}

fn list_files(dir: &Path) -> std::io::Result<Vec<FileHead>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let metadata = entry.metadata()?;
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

/// Reads the next chunk of a file that should have `remaining` more bytes.
fn read_chunk(mut file: &File, remaining: u64) -> std::io::Result<Vec<u8>> {
    let mut chunk = vec![0; usize::try_from(remaining).unwrap_or(CHUNK_BYTES).min(CHUNK_BYTES)];
    match file.read_exact(&mut chunk) {
        Ok(()) => Ok(chunk),
        Err(error) if error.kind() == std::io::ErrorKind::UnexpectedEof => {
            Err(std::io::Error::other("a file shrank while it was being sent"))
        }
        Err(error) => Err(error),
    }
}

/// Resolves once the transfer has stalled.
async fn stalled(progress: &Notify) {
    while timeout(SNAPSHOT_STALL, progress.notified()).await.is_ok() {}
}

/// Waits for the result. The peer's progress messages count as progress, because on a slow link the network buffers
/// can hold minutes of data.
async fn read_result(peer: &Peer, reader: &mut Reader, progress: &Notify) -> Result<SnapshotResponse, SendError> {
    let started = Instant::now();
    loop {
        match reader.expect().await? {
            SnapshotAnswer::Working => {
                progress.notify_one();
                if started.elapsed() >= ACCEPTED_AFTER {
                    *peer.snapshot_error.lock() = None;
                }
            }
            SnapshotAnswer::Installed(response) => return Ok(response),
            SnapshotAnswer::Refused(reason) => return Err(SendError::Refused(reason)),
            SnapshotAnswer::Base(_) => return Err(LinkError::Unexpected.into()),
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
            self.send_file(dir.join(&file.name), file.length).await?;
        }
        Ok(poll_fn(|context| self.writer.poll_flush(context)).await?)
    }

    async fn send_delta(
        &mut self,
        begin: &SnapshotPart,
        dir: &Path,
        read_delta: DeltaSource,
        base: DeltaBase,
    ) -> Result<(), SendError> {
        self.send(begin).await?;

        // If this future is dropped, the channel closes and the thread ends.
        let (stream, mut chunks) = mpsc::channel(MAX_QUEUED_CHUNKS);
        let dir = dir.to_owned();
        let reading = host::spawn_blocking(move || read_delta(&dir, &base, &stream));
        while let Some(chunk) = chunks.recv().await {
            self.send(&SnapshotPart::Chunk(chunk)).await?;
        }
        reading.await.unwrap_or_else(|panic| Err(panic.into())).map_err(SendError::Files)?;

        Ok(poll_fn(|context| self.writer.poll_flush(context)).await?)
    }

    async fn send_file(&mut self, path: PathBuf, length: u64) -> Result<(), SendError> {
        let file = Arc::new(host::file_io(move || File::open(path)).await.map_err(SendError::Files)?);
        let mut digest = Hasher::default();
        let mut remaining = length;
        while remaining > 0 {
            let file = Arc::clone(&file);
            let chunk = host::file_io(move || read_chunk(&file, remaining)).await.map_err(SendError::Files)?;
            remaining -= chunk.len() as u64;
            digest.update(&chunk);
            self.send(&SnapshotPart::Chunk(Bytes::from(chunk))).await?;
        }
        Ok(self.send(&SnapshotPart::End { digest: digest.finish() }).await?)
    }

    async fn send(&mut self, part: &SnapshotPart) -> Result<(), LinkError> {
        poll_fn(|context| self.writer.poll_ready(context)).await?;
        self.progress.notify_one();
        self.writer.put(WIRE_FORMAT, part).map(drop)
    }
}
