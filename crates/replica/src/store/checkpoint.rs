//! Checkpoint files, which are stored in the `state` database's directory. Each is written once and never changed. A
//! file gets its final name only after both the file and all rows up to its sequence number are on disk.
//!
//! With a checkpoint, a restart only replays the later rows. This module treats a checkpoint's content as opaque
//! chunks.
//!
//! Each number in a file has four big-endian bytes:
//!
//! ```text
//! MAGIC | length, CRC-32, bytes | length, CRC-32, bytes | ... | END, number of chunks
//! ```

use std::fs::{self, File};
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::path::{Path, PathBuf};

use crc32fast::hash as crc32;
use quartermaster_system::durable;

use super::error::StoreError;
use super::state_db::StateDb;

const WHAT: &str = "checkpoint";
/// The magic bytes at the start of the file; the digits are the format version. Chunks follow: length, checksum, bytes.
const MAGIC: &[u8; 8] = b"qmckpt01";
/// Name prefix of a finished checkpoint; its sequence number follows.
const FINISHED: &str = "checkpoint-";
/// Name of the checkpoint that is being written.
const UNFINISHED: &str = "unfinished-checkpoint";
/// Marks the end of the file. It takes the place of a chunk length, and is followed by the number of chunks.
const END: u32 = u32::MAX;
/// The file is synced after this many bytes. One large sync at the end would delay the Raft log's syncs to the same
/// disk.
const SYNC_BYTES: usize = 8 << 20;

/// A finished checkpoint.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Checkpoint {
    seq: u64,
    path: PathBuf,
}

/// A checkpoint that is being written.
pub struct CheckpointWriter<'a> {
    db: &'a StateDb,
    seq: u64,
    path: PathBuf,
    file: BufWriter<File>,
    chunks: u32,
    unsynced_bytes: usize,
}

/// The chunks of a checkpoint, in order. A missing chunk is an error, never an early end.
pub struct CheckpointChunks {
    path: PathBuf,
    file: BufReader<File>,
    /// Number of bytes in the file that have not been read yet.
    unread_bytes: u64,
    /// Number of chunks that have been read.
    read: u32,
    ended: bool,
}

impl<'a> CheckpointWriter<'a> {
    pub(super) fn begin(db: &'a StateDb, seq: u64) -> Result<Self, StoreError> {
        let path = db.dir().join(UNFINISHED);
        let create_error = |error: io::Error| StoreError::system(WHAT, &path, "create", &error);
        let mut file = BufWriter::new(File::create(&path).map_err(create_error)?);
        file.write_all(MAGIC).map_err(create_error)?;
        Ok(Self { db, seq, path, file, chunks: 0, unsynced_bytes: 0 })
    }

    /// Writes the next chunk.
    ///
    /// # Errors
    /// Fails if the write fails.
    pub fn put(&mut self, chunk: &[u8]) -> Result<(), StoreError> {
        self.write(chunk).map_err(|error| StoreError::system(WHAT, &self.path, "write", &error))
    }

    fn write(&mut self, chunk: &[u8]) -> io::Result<()> {
        let length = u32::try_from(chunk.len()).ok().filter(|length| *length != END);
        let length = length.ok_or_else(|| io::Error::other("a chunk is too long"))?;

        self.file.write_all(&length.to_be_bytes())?;
        self.file.write_all(&crc32(chunk).to_be_bytes())?;
        self.file.write_all(chunk)?;
        self.chunks += 1;

        self.unsynced_bytes += chunk.len();
        if self.unsynced_bytes >= SYNC_BYTES {
            self.file.flush()?;
            self.file.get_ref().sync_data()?;
            self.unsynced_bytes = 0;
        }
        Ok(())
    }

    /// Makes the checkpoint and every row up to it durable, and gives the file its final name. The rename waits for any
    /// snapshot that is linking to the finished checkpoints.
    ///
    /// # Errors
    /// Fails if a file cannot be written or renamed.
    pub fn finish(mut self) -> Result<(), StoreError> {
        self.write_trailer().map_err(|error| StoreError::system(WHAT, &self.path, "write", &error))?;
        self.db.flush()?;
        let _checkpoint_names = self.db.checkpoint_names.lock();
        let finished = path_of(self.db.dir(), self.seq);
        durable::rename(&self.path, &finished).map_err(|error| StoreError::system(WHAT, &finished, "finish", &error))
    }

    fn write_trailer(&mut self) -> io::Result<()> {
        self.file.write_all(&END.to_be_bytes())?;
        self.file.write_all(&self.chunks.to_be_bytes())?;
        self.file.flush()?;
        self.file.get_ref().sync_all()
    }
}

impl StateDb {
    /// Removes the checkpoint at `seq`, if there is one. Readers that have it open are not affected.
    ///
    /// # Errors
    /// Fails if the file cannot be removed.
    pub fn remove_checkpoint(&self, seq: u64) -> Result<(), StoreError> {
        let _checkpoint_names = self.checkpoint_names.lock();
        remove(&path_of(self.dir(), seq))
    }
}

impl Checkpoint {
    /// Returns the finished checkpoints in a directory, newest first.
    pub(super) fn all(dir: &Path) -> Result<Vec<Self>, StoreError> {
        let files = fs::read_dir(dir).and_then(Iterator::collect::<io::Result<Vec<_>>>);
        let files = files.map_err(|error| StoreError::system(WHAT, dir, "list", &error))?;

        let seq = |file: &fs::DirEntry| file.file_name().to_str()?.strip_prefix(FINISHED)?.parse().ok();
        let mut checkpoints: Vec<_> =
            files.iter().filter_map(|file| Some(Self { seq: seq(file)?, path: file.path() })).collect();
        checkpoints.sort_unstable_by_key(|checkpoint| std::cmp::Reverse(checkpoint.seq));
        Ok(checkpoints)
    }

    /// Removes the unfinished checkpoint that a crash left, if any.
    pub(super) fn clear_unfinished(dir: &Path) -> Result<(), StoreError> {
        remove(&dir.join(UNFINISHED))
    }

    /// Creates hard links to the finished checkpoints in another directory.
    pub(super) fn link_all(from: &Path, to: &Path) -> Result<(), StoreError> {
        for checkpoint in Self::all(from)? {
            let link = path_of(to, checkpoint.seq);
            fs::hard_link(&checkpoint.path, &link).map_err(|error| StoreError::system(WHAT, &link, "link", &error))?;
        }
        Ok(())
    }

    /// Returns the sequence number of the last record that the checkpoint includes.
    #[must_use]
    pub const fn seq(&self) -> u64 {
        self.seq
    }

    /// Returns the checkpoint's file name.
    pub(crate) fn name(&self) -> String {
        self.path.file_name().unwrap_or_default().to_string_lossy().into_owned()
    }

    /// Verifies the checksums of all its chunks.
    pub(super) fn verify(&self) -> Result<(), StoreError> {
        self.chunks()?.try_for_each(|chunk| chunk.map(drop))
    }

    /// Returns the checkpoint's size in bytes.
    ///
    /// # Errors
    /// Fails if the file cannot be read.
    pub fn bytes(&self) -> Result<u64, StoreError> {
        let metadata =
            fs::metadata(&self.path).map_err(|error| StoreError::system(WHAT, &self.path, "read", &error))?;
        Ok(metadata.len())
    }

    /// Opens the checkpoint for reading its chunks.
    ///
    /// # Errors
    /// Fails if the file cannot be read, or is not a checkpoint.
    pub fn chunks(&self) -> Result<CheckpointChunks, StoreError> {
        let read_error = |error: io::Error| StoreError::system(WHAT, &self.path, "read", &error);
        let file = File::open(&self.path).map_err(read_error)?;
        let unread_bytes = file.metadata().map_err(read_error)?.len();

        let path = self.path.clone();
        let mut chunks = CheckpointChunks { path, file: BufReader::new(file), unread_bytes, read: 0, ended: false };
        if chunks.array()? != *MAGIC {
            return Err(chunks.damaged("the file has no checkpoint header"));
        }
        Ok(chunks)
    }
}

impl CheckpointChunks {
    fn damaged(&self, detail: &str) -> StoreError {
        StoreError::Damaged { what: WHAT, path: self.path.clone(), detail: detail.to_owned() }
    }

    /// Reads exactly `bytes.len()` bytes.
    fn fill(&mut self, bytes: &mut [u8]) -> Result<(), StoreError> {
        self.unread_bytes =
            self.unread_bytes.checked_sub(bytes.len() as u64).ok_or_else(|| self.damaged("the file is truncated"))?;
        self.file.read_exact(bytes).map_err(|error| StoreError::system(WHAT, &self.path, "read", &error))
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], StoreError> {
        let mut bytes = [0; N];
        self.fill(&mut bytes)?;
        Ok(bytes)
    }

    fn number(&mut self) -> Result<u32, StoreError> {
        self.array().map(u32::from_be_bytes)
    }

    fn chunk(&mut self) -> Result<Option<Vec<u8>>, StoreError> {
        let length = self.number()?;
        if length == END {
            return if self.number()? == self.read { Ok(None) } else { Err(self.damaged("chunks are missing")) };
        }

        let checksum = self.number()?;
        // Check before allocating, because a corrupt length can be arbitrarily large.
        if u64::from(length) > self.unread_bytes {
            return Err(self.damaged("the file is truncated"));
        }

        let mut chunk = vec![0; length as usize];
        self.fill(&mut chunk)?;
        if crc32(&chunk) != checksum {
            return Err(self.damaged("a chunk does not match its checksum"));
        }

        self.read += 1;
        Ok(Some(chunk))
    }
}

impl Iterator for CheckpointChunks {
    type Item = Result<Vec<u8>, StoreError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.ended {
            return None;
        }
        let next = self.chunk().transpose();
        // Stop iterating after an error.
        self.ended = !matches!(next, Some(Ok(_)));
        next
    }
}

fn remove(path: &Path) -> Result<(), StoreError> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(StoreError::system(WHAT, path, "remove", &error)),
        Ok(()) | Err(_) => Ok(()),
    }
}

fn path_of(dir: &Path, seq: u64) -> PathBuf {
    dir.join(format!("{FINISHED}{seq:020}"))
}
