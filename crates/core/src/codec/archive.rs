//! A strict reader for the tar archives that Quartermaster writes: regular files with short names. Unlike the `tar`
//! crate, it checks every byte and rejects extended headers, whose size is unbounded.
//!
//! Backups and signed reports are such archives. Each file is a 512-byte header, its content, and zeros up to the next
//! multiple of 512. Unexpected padding, or a header that differs from what the caller expects, does not stop the
//! reading. It is remembered, and [`Reader::finish`] reports it.

use std::io::{self, ErrorKind, Read};

use tar::{EntryType, Header};

/// The size of a header. Files are padded to a multiple of this size.
const BLOCK: usize = 512;
/// The end-of-archive marker.
pub const END: [u8; 2 * BLOCK] = [0; 2 * BLOCK];

/// Returns the padding that follows a file of this size.
pub fn padding(bytes: u64) -> &'static [u8] {
    // Negating the size gives its distance to the next multiple of `BLOCK`. `END` only serves as a source of zeros.
    &END[..(bytes.wrapping_neg() % BLOCK as u64) as usize]
}

/// A file in an archive.
pub struct Entry {
    pub name: String,
    pub bytes: u64,
    /// Offset of the file's content in the archive.
    pub start: u64,
    header: Header,
}

/// Reads an archive sequentially. [`Read`] yields the content of the current entry.
pub struct Reader<R> {
    from: R,
    /// Offset at which the current entry ends.
    end: u64,
    /// Number of unread bytes in the current entry.
    remaining: u64,
    /// True while all padding and all compared headers have been as expected.
    is_exact: bool,
}

impl<R: Read> Reader<R> {
    pub const fn new(from: R) -> Reader<R> {
        Reader { from, end: 0, remaining: 0, is_exact: true }
    }

    /// Advances to the next entry. The previous entry must have been read completely. Fails with `InvalidData` or
    /// `UnexpectedEof` if there is no further entry.
    pub fn entry(&mut self) -> io::Result<Entry> {
        let padding = padding(self.end);
        let actual_padding = &mut [0; BLOCK][..padding.len()];
        self.from.read_exact(actual_padding)?;
        self.is_exact &= actual_padding == padding;

        let mut header = Header::new_old();
        self.from.read_exact(header.as_mut_bytes())?;
        let mut recomputed = header.clone();
        recomputed.set_cksum();
        if header.entry_type() != EntryType::Regular || header.cksum().ok() != recomputed.cksum().ok() {
            return Err(ErrorKind::InvalidData.into());
        }
        let Ok(bytes) = header.entry_size() else { return Err(ErrorKind::InvalidData.into()) };

        let start = self.end + (padding.len() + BLOCK) as u64;
        self.end = start.saturating_add(bytes);
        self.remaining = bytes;
        Ok(Entry { name: String::from_utf8_lossy(&header.path_bytes()).into_owned(), bytes, start, header })
    }

    /// Reads the content of the current entry. Fails with `InvalidData` if it is longer than `max_bytes` bytes.
    pub fn whole(&mut self, max_bytes: u64) -> io::Result<Vec<u8>> {
        if self.remaining > max_bytes {
            return Err(ErrorKind::InvalidData.into());
        }
        let mut bytes = Vec::new();
        self.read_to_end(&mut bytes).map(|_| bytes)
    }

    /// Compares an entry's header with the expected one. [`Reader::finish`] reports the result.
    pub fn compare(&mut self, entry: &Entry, expected: io::Result<Header>) {
        self.is_exact &= expected.is_ok_and(|expected| expected.as_bytes() == entry.header.as_bytes());
    }

    /// Reads the rest of the archive. Returns true if all headers, the padding and the end marker were exactly as
    /// expected.
    pub fn finish(self) -> io::Result<bool> {
        let expected = [padding(self.end), &END].concat();
        let mut rest = Vec::new();
        self.from.take(expected.len() as u64 + 1).read_to_end(&mut rest)?;
        Ok(self.is_exact && rest == expected)
    }
}

impl<R: Read> Read for Reader<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let count = (&mut self.from).take(self.remaining).read(into)?;
        if count == 0 && self.remaining > 0 && !into.is_empty() {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        self.remaining -= count as u64;
        Ok(count)
    }
}
