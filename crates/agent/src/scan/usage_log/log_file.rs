//! Reads a license usage log, and checks after each read that the file is still the same log.
//!
//! Such a log has a line for each amount that an indexer has used. It is identified by the hash of its first line,
//! which survives a rename, and changes if rotation truncates the file and the next log begins in it.

use std::io;
use std::path::Path;

use memchr::{memchr, memmem};
use quartermaster_core::codec::sha256::sha256;

use crate::files::compressed::is_compressed;
use crate::files::watched::{self, File};
use crate::spool::seen::hash;
use crate::spool::state::LogId;

/// Maximum number of bytes in one read. No line is longer.
pub(super) const CHUNK_BYTES: usize = 4 << 20;
/// The number of bytes before the read position whose hash shows that a file has not been edited. They cover several
/// lines.
const TAIL_BYTES: u64 = 1_024;
/// Maximum distance over which an earlier line is searched for. Splunk rotates its log at 25 MB.
pub(super) const SEARCH_BYTES: u64 = 32 << 20;

pub(super) struct LogFile {
    file: File,
    /// The hash of its first line.
    pub(super) id: LogId,
    pub(super) length: u64,
}

pub(super) fn id_of(first_line: &[u8]) -> LogId {
    sha256(&[first_line]).first_chunk().copied().unwrap_or_default()
}

fn read_id(file: &File) -> io::Result<Option<LogId>> {
    let mut buffer = vec![0; 64 << 10];
    let length = file.fill(&mut buffer, 0)?;
    Ok(memchr(b'\n', &buffer[..length]).map(|end| id_of(&buffer[..end])))
}

impl LogFile {
    /// Returns `None` if the file is empty or compressed.
    pub(super) fn open(path: &Path) -> io::Result<Option<LogFile>> {
        let file = watched::open(path)?;
        if is_compressed(&file)? {
            return Ok(None);
        }
        let length = file.metadata()?.len();
        let id = read_id(&file)?;
        match id {
            Some(id) => Ok(Some(LogFile { file, id, length })),
            None if length == 0 => Ok(None),
            None => Err(io::Error::other("the file contains no complete line")),
        }
    }

    /// Returns the bytes from an offset on, or `None` if the file was truncated meanwhile, so that they may be the next
    /// log's.
    pub(super) fn read(&self, offset: u64, max_bytes: u64) -> io::Result<Option<Vec<u8>>> {
        let mut buffer = vec![0; usize::try_from(max_bytes).unwrap_or(CHUNK_BYTES).min(CHUNK_BYTES)];
        let length = self.file.fill(&mut buffer, offset)?;
        buffer.truncate(length);
        Ok((read_id(&self.file)? == Some(self.id)).then_some(buffer))
    }

    /// Returns up to [`TAIL_BYTES`] that end at an offset, or `None` if the file is no longer the same log.
    pub(super) fn before(&self, offset: u64) -> io::Result<Option<Vec<u8>>> {
        self.read(offset.saturating_sub(TAIL_BYTES), offset.min(TAIL_BYTES))
    }

    /// Returns true if the file has this line before an offset.
    pub(super) fn has_before(&self, line: &[u8], offset: u64) -> bool {
        // The chunks overlap, so that a line on the boundary of one is whole in the next.
        let starts = (offset.saturating_sub(SEARCH_BYTES)..offset).step_by(CHUNK_BYTES / 2);
        starts
            .filter_map(|start| self.read(start, offset - start).ok().flatten())
            .any(|part| memmem::find(&part, line).is_some())
    }
}

/// Shortens the bytes to their last [`TAIL_BYTES`], and returns the hash of those.
pub(super) fn trim_to_tail(bytes: &mut Vec<u8>) -> u64 {
    bytes.drain(..bytes.len().saturating_sub(usize::try_from(TAIL_BYTES).unwrap_or_default()));
    hash(bytes)
}
