//! Receives snapshots. Each snapshot is written to a new directory, which is verified and synced before use, or removed
//! if the transfer does not complete.
//!
//! A full snapshot consists of all files of the leader's state database. `apply::delta` explains the incremental ones.
//! The receiver sends its base, receives either kind, installs it, and sends the result. Meanwhile it sends `Working`
//! every second, so that the sender does not time out.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quartermaster_core::codec::sha256::Hasher;
use quartermaster_system::durable;
use tokio::sync::{Mutex, Notify, mpsc};
use tokio::time::{interval, timeout};

use super::framing::{Link, LinkError, Reader, Writer};
use super::messages::{FileHead, SnapshotAnswer, SnapshotMeta, SnapshotPart, Vote, WIRE_FORMAT};
use super::snapshot_progress::SnapshotProgress;
use super::snapshot_send::{CHUNK_BYTES, MAX_QUEUED_CHUNKS, total_bytes};
use super::{HandlerError, RequestHandler};
use crate::host;
use crate::types::{DeltaBase, SnapshotFiles, remove_snapshot};

/// Prefix of the directories of snapshots that are being received.
const INCOMING: &str = "incoming-";
/// Interval between progress messages to the sender.
const WORKING_EVERY: Duration = Duration::from_secs(1);
/// Time to wait for the sender of a rejected snapshot to close the connection.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum length of a file name.
const MAX_NAME_BYTES: usize = 255;

/// The reason why a snapshot was rejected.
#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error("{0}")]
    Invalid(String),
    #[error("cannot write the snapshot: {0}")]
    Disk(#[from] std::io::Error),
    #[error(transparent)]
    /// A full snapshot would not fit on the disk, or an incremental one could not be built.
    Unusable(std::io::Error),
    #[error(transparent)]
    Link(#[from] LinkError),
}

fn invalid(reason: impl Into<String>) -> Refusal {
    Refusal::Invalid(reason.into())
}

/// Removes the snapshots that an earlier run of this node did not finish receiving.
pub(crate) async fn remove_unfinished(snapshots: &Path) {
    let snapshots = snapshots.to_owned();
    let remove = move || {
        for entry in fs::read_dir(snapshots).into_iter().flatten().flatten() {
            if entry.file_name().to_string_lossy().starts_with(INCOMING) {
                remove_snapshot(&entry.path());
            }
        }
    };
    crate::ignore(host::spawn_blocking(remove).await.map_err(host::resume_panic));
}

/// Allows one incoming snapshot at a time. A new transfer cancels one that is still arriving, whose sender may no
/// longer be the leader, but waits for one that is being installed.
#[derive(Default)]
pub(super) struct TransferLock {
    held: Mutex<()>,
    /// Notified when a newer transfer wants the lock.
    wanted: Notify,
}

/// A complete snapshot that has yet to be installed.
struct ReceivedSnapshot {
    /// The sender's vote.
    vote: Vote,
    meta: SnapshotMeta,
    files: SnapshotFiles,
}

/// Receives snapshots into a directory, with a timeout for each part.
pub(super) struct SnapshotReceiver<'a> {
    /// The directory in which each snapshot gets a directory of its own.
    pub snapshots: &'a Path,
    /// Shared by all connections.
    pub turn: &'a TransferLock,
    pub progress: &'a SnapshotProgress,
    /// Receiving fails when the next part does not arrive within this time.
    pub timeout: Duration,
}

impl SnapshotReceiver<'_> {
    /// Receives one snapshot over `link` and installs it.
    pub(super) async fn receive<I: RequestHandler>(
        &self,
        link: &mut Link,
        handler: &I,
        from: u64,
    ) -> Result<(), LinkError> {
        // Cancel any older transfer before subscribing, so that this one does not cancel itself.
        self.turn.wanted.notify_waiters();
        let replaced = self.turn.wanted.notified();
        let _held = with_keepalive(&mut link.writer, self.turn.held.lock()).await?;
        let _transfer = self.progress.begin();

        let base = handler.delta_base();
        link.writer.send(WIRE_FORMAT, &SnapshotAnswer::Base(base)).await?;

        let received = async {
            host::select! {
                biased;
                () = replaced => Err(invalid("a newer snapshot transfer has started")),
                received = self.receive_snapshot(&mut link.reader, handler, base) => received,
            }
        };

        let answer = match with_keepalive(&mut link.writer, received).await? {
            Ok(ReceivedSnapshot { vote, meta, files }) => {
                // Only an incremental snapshot is already verified at this point.
                tracing::info!(from, %meta, incremental = files.is_verified, "received a snapshot");
                install(link, handler, vote, meta, files).await?
            }
            Err(refusal) => {
                tracing::warn!(from, %refusal, "cannot receive a snapshot");
                return refuse(link, &refusal).await;
            }
        };
        link.writer.send(WIRE_FORMAT, &answer).await
    }

    async fn next(&self, reader: &mut Reader) -> Result<SnapshotPart, Refusal> {
        let part = timeout(self.timeout, reader.expect()).await;
        Ok(part.unwrap_or(Err(LinkError::Slow("receiving a snapshot")))?)
    }

    async fn receive_snapshot<I: RequestHandler>(
        &self,
        reader: &mut Reader,
        handler: &I,
        base: Option<DeltaBase>,
    ) -> Result<ReceivedSnapshot, Refusal> {
        match (self.next(reader).await?, base) {
            (SnapshotPart::Begin { vote, meta, files }, _) => {
                check_names(&files)?;
                handler.check_room(total_bytes(&files)).await.map_err(Refusal::Unusable)?;
                let files = self.receive_files(reader, &files).await?;
                Ok(ReceivedSnapshot { vote, meta, files })
            }
            (SnapshotPart::BeginDelta { vote, meta }, Some(base)) => {
                let files = self.receive_delta(reader, handler, base).await?;
                Ok(ReceivedSnapshot { vote, meta, files })
            }
            _ => Err(invalid("the snapshot header is missing")),
        }
    }

    async fn receive_delta<I: RequestHandler>(
        &self,
        reader: &mut Reader,
        handler: &I,
        base: DeltaBase,
    ) -> Result<SnapshotFiles, Refusal> {
        let (stream, chunks) = mpsc::channel(MAX_QUEUED_CHUNKS);
        let forward = async move {
            // Errors can be ignored here. They close the channel, and the handler then fails because the end marker
            // within the data is missing.
            while let Ok(SnapshotPart::Chunk(chunk)) = self.next(reader).await {
                self.progress.add_bytes(chunk.len());
                if stream.send(chunk).await.is_err() {
                    return;
                }
            }
        };

        let mut building = std::pin::pin!(handler.receive_delta(base, chunks));
        let built = host::select! {
            built = &mut building => built,
            () = forward => building.await,
        };
        built.map_err(Refusal::Unusable)
    }

    async fn receive_files(&self, reader: &mut Reader, files: &[FileHead]) -> Result<SnapshotFiles, Refusal> {
        let dir = self.snapshots.join(format!("{INCOMING}{:016x}", host::random()));
        // The blocking task owns the directory, so that it is removed even if this future is dropped.
        let snapshot = SnapshotFiles::temporary(dir.clone());
        let snapshot = host::file_io(move || fs::create_dir_all(&snapshot.dir).map(|()| snapshot)).await?;

        let bytes = total_bytes(files);
        tracing::info!(bytes, "receiving a full snapshot");
        for file in files {
            self.receive_file(reader, dir.join(&file.name), file, bytes).await?;
        }
        for changed in [dir, self.snapshots.to_owned()] {
            host::file_io(move || durable::sync_dir(&changed)).await?;
        }

        Ok(snapshot)
    }

    async fn receive_file(
        &self,
        reader: &mut Reader,
        path: PathBuf,
        head: &FileHead,
        total: u64,
    ) -> Result<(), Refusal> {
        let mut file = host::file_io(move || File::create_new(path)).await?;
        let mut digest = Hasher::default();
        let mut remaining = head.length;
        let name = &head.name;

        loop {
            match self.next(reader).await? {
                SnapshotPart::Chunk(bytes) if bytes.len() > CHUNK_BYTES => return Err(invalid("a chunk is too large")),
                SnapshotPart::Chunk(bytes) => {
                    remaining = remaining
                        .checked_sub(bytes.len() as u64)
                        .ok_or_else(|| invalid(format!("{name} is longer than announced")))?;
                    digest.update(&bytes);

                    let received = self.progress.add_bytes(bytes.len());
                    self.progress.set_share(received, total);
                    file = host::file_io(move || file.write_all(&bytes).map(|()| file)).await?;
                }
                SnapshotPart::End { digest: expected } => {
                    if remaining != 0 || expected != digest.finish() {
                        return Err(invalid(format!("{name} was corrupted in transit")));
                    }
                    return Ok(host::file_io(move || file.sync_all()).await?);
                }
                SnapshotPart::Begin { .. } | SnapshotPart::BeginDelta { .. } => {
                    return Err(invalid("duplicate snapshot header"));
                }
            }
        }
    }
}

/// Tells the sender why its snapshot was rejected.
async fn refuse(link: &mut Link, refusal: &Refusal) -> Result<(), LinkError> {
    link.writer.send(WIRE_FORMAT, &SnapshotAnswer::Refused(refusal.to_string())).await?;
    link.writer.close().await?;

    // Closing a socket with unread data resets the connection, which can discard the reason before it is read.
    let drain = async { while link.reader.expect::<SnapshotPart>().await.is_ok() {} };
    crate::ignore(timeout(DRAIN_TIMEOUT, drain).await);
    Ok(())
}

/// Installs the snapshot while sending progress messages.
async fn install<I: RequestHandler>(
    link: &mut Link,
    handler: &I,
    vote: Vote,
    meta: SnapshotMeta,
    files: SnapshotFiles,
) -> Result<SnapshotAnswer, LinkError> {
    let installing = handler.install_snapshot(vote, meta, files);
    Ok(match with_keepalive(&mut link.writer, installing).await? {
        Ok(response) => SnapshotAnswer::Installed(response),
        Err(HandlerError(reason)) => SnapshotAnswer::Refused(reason),
    })
}

/// Runs `work` while sending progress messages.
async fn with_keepalive<T>(writer: &mut Writer, work: impl Future<Output = T>) -> Result<T, LinkError> {
    let mut work = std::pin::pin!(work);
    let mut working = interval(WORKING_EVERY);
    let mut sent = Ok(());
    loop {
        host::select! {
            // An install must not stop halfway if the sender disconnects, so a send error is only returned now.
            done = &mut work => return sent.map(|()| done),
            _ = working.tick(), if sent.is_ok() => sent = writer.send(WIRE_FORMAT, &SnapshotAnswer::Working).await,
        }
    }
}

/// Checks that the file names are unique and cannot refer to another directory. There is no limit on their number other
/// than the frame size, because version 0.2 adds a file to its database every few seconds.
fn check_names(files: &[FileHead]) -> Result<(), Refusal> {
    let mut seen = BTreeSet::new();
    for FileHead { name, .. } in files {
        let plain = !name.is_empty() && name.len() <= MAX_NAME_BYTES && name != "." && name != "..";
        if !plain || name.contains(['/', '\\', '\0']) {
            return Err(invalid("invalid file name"));
        }
        if !seen.insert(name) {
            return Err(invalid("duplicate file name"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn head(name: &str) -> FileHead {
        FileHead { name: name.to_owned(), length: 1 }
    }

    #[test]
    fn path_traversal_in_file_names_is_rejected() {
        assert!(check_names(&[head("000012.sst"), head("CURRENT"), head("..data")]).is_ok());
        for name in ["", ".", "..", "../x", "/etc/passwd", "a/b", "a\\b", "a\0b", &"x".repeat(256)] {
            assert!(check_names(&[head(name)]).is_err(), "{name:?}");
        }
        assert!(check_names(&[head("a"), head("a")]).is_err());
    }
}
