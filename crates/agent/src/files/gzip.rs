//! Measures the content of a gzip file in one pass, with constant memory.
//!
//! An archive often holds a log that was partly counted before it was compressed. Such counted content is recognized by
//! its [`Mark`]. For example, if an archive unpacks to 7,000 bytes, and a mark's tail is found to end at byte 5,000,
//! only 2,000 bytes are new. Long runs of NUL bytes were holes in the log, and do not count.

use std::cmp::Reverse;
use std::io::{self, Read};

use flate2::read::MultiGzDecoder;

use crate::files::file::{Fingerprint, HEAD_BYTES, Mark, bytes_at};
use crate::files::holes::MIN_HOLE_BYTES;
use crate::files::tail::{MAX_TAIL_BYTES, tail_of};
use crate::files::watched::File;

/// The number of bytes that are unpacked at a time.
const CHUNK_BYTES: u64 = 256 << 10;
/// The shortest run of NUL bytes that counts as a hole, unless it starts the file. This is one file system block.
const MIN_INNER_HOLE_BYTES: u64 = 4 << 10;

/// Reads a watched file from its beginning.
#[derive(Debug)]
struct Stream {
    file: File,
    offset: u64,
}

impl Read for Stream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.file.fill(buffer, self.offset)?;
        self.offset += length as u64;
        Ok(length)
    }
}

fn decoder(file: &File) -> MultiGzDecoder<Stream> {
    MultiGzDecoder::new(Stream { file: file.clone(), offset: 0 })
}

/// Returns true if a file begins like a gzip file, as far as it has been written.
pub(crate) fn is_gzip(file: &File) -> io::Result<bool> {
    let mut magic = [0; 2];
    let length = file.fill(&mut magic, 0)?;
    Ok([0x1f, 0x8b].starts_with(&magic[..length]))
}

/// Returns up to [`HEAD_BYTES`] of a gzip file's content.
pub(crate) fn unpacked_head(file: &File) -> io::Result<Vec<u8>> {
    let mut head = Vec::new();
    decoder(file).take(HEAD_BYTES).read_to_end(&mut head)?;
    Ok(head)
}

/// Returns true if a gzip file ends with this size of its content. The format stores only the lowest 32 bits.
pub(crate) fn has_unpacked_size(file: &File, size: u64) -> io::Result<bool> {
    let trailer = bytes_at(file, file.metadata()?.len().saturating_sub(4), 4)?;
    Ok(trailer.is_some_and(|bytes| bytes == size.to_le_bytes()[..4]))
}

/// An offset in the unpacked content.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Position {
    pub(crate) offset: u64,
    /// The number of bytes before it that are not in a hole.
    pub(crate) data_bytes: u64,
}

/// Unpacks a file piece by piece, and compares it with marks to find how much of it has already been counted.
#[derive(Debug)]
pub(crate) struct Unpacker {
    decoder: MultiGzDecoder<Stream>,
    head: Fingerprint,
    /// The last bytes so far, which are enough for any tail.
    recent: Vec<u8>,
    offset: u64,
    /// The number of bytes in the holes that have ended.
    hole_bytes: u64,
    /// The length of the run of NUL bytes before `offset`.
    nul_bytes: u64,
    /// The marks that are yet to be compared, by descending offset.
    marks: Vec<Mark>,
    /// The end of the longest content that has matched.
    pub(crate) counted: Position,
}

impl Unpacker {
    /// `head` is the content's beginning, which the `marks` must share.
    pub(crate) fn new(file: &File, head: &[u8], mut marks: Vec<Mark>) -> Unpacker {
        marks.sort_by_key(|mark| Reverse(mark.offset));
        Unpacker {
            decoder: decoder(file),
            head: Fingerprint::of(head),
            recent: Vec::new(),
            offset: 0,
            hole_bytes: 0,
            nul_bytes: 0,
            marks,
            counted: Position::default(),
        }
    }

    /// Unpacks the next piece, and returns its length, which is zero at the end. Fails if the file is incomplete or
    /// damaged.
    pub(crate) fn unpack_piece(&mut self) -> io::Result<u64> {
        let surplus = self.recent.len().saturating_sub(MAX_TAIL_BYTES as usize);
        self.recent.drain(..surplus);

        // A piece ends at the next mark, so that the mark's tail is at the end of the recent bytes.
        let limit = self.marks.last().map_or(CHUNK_BYTES, |mark| (mark.offset - self.offset).clamp(1, CHUNK_BYTES));
        let start = self.recent.len();
        let length = self.decoder.by_ref().take(limit).read_to_end(&mut self.recent)?;
        self.advance_offset(start);

        let offset = self.offset;
        while let Some(mark) = self.marks.pop_if(|mark| mark.offset <= offset) {
            let tail = &self.recent[self.recent.len().saturating_sub(mark.tail.length as usize)..];
            if mark.offset == offset && Fingerprint::of(tail) == mark.tail {
                self.counted = self.position();
            }
        }
        Ok(length as u64)
    }

    /// Moves the offset past the recent bytes from `start`, and adds up their holes.
    fn advance_offset(&mut self, mut start: usize) {
        while start < self.recent.len() {
            let rest = &self.recent[start..];
            let nul_length = rest.iter().take_while(|byte| **byte == 0).count();
            let data_length = memchr::memchr(0, &rest[nul_length..]).unwrap_or(rest.len() - nul_length);

            self.offset += nul_length as u64;
            self.nul_bytes += nul_length as u64;
            if data_length > 0 {
                self.hole_bytes += self.trailing_hole_bytes();
                self.nul_bytes = 0;
                self.offset += data_length as u64;
            }
            start += nul_length + data_length;
        }
    }

    /// Returns the length of the hole that ends at the current offset.
    const fn trailing_hole_bytes(&self) -> u64 {
        let min_bytes = if self.nul_bytes == self.offset { MIN_HOLE_BYTES } else { MIN_INNER_HOLE_BYTES };
        if self.nul_bytes >= min_bytes { self.nul_bytes } else { 0 }
    }

    pub(crate) const fn position(&self) -> Position {
        Position { offset: self.offset, data_bytes: self.offset - self.hole_bytes - self.trailing_hole_bytes() }
    }

    /// Returns the mark of everything that has been unpacked.
    pub(crate) fn mark(&self) -> Mark {
        let tail = Fingerprint::of(tail_of(&self.recent, self.offset));
        Mark { offset: self.offset, created_ns: 0, head: self.head, tail }
    }
}
