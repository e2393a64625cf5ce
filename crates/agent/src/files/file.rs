//! Identifies a file and determines how much of it is new. A file is recognized by its device and inode, its creation
//! time, and fingerprints of its first bytes and of the last counted bytes.
//!
//! As long as a file only grows, the agent reads little more than the fingerprinted bytes, and derives the amount of
//! new data from the file's size and holes. A *hole* is a range that was never written and reads as NUL bytes.
//!
//! For example, a file with a mark at 5,000 now has 7,000 bytes. If both fingerprints still match, 2,000 bytes are new.
//! Otherwise, the file was rewritten.

use std::fs::Metadata;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::time::Duration;

use quartermaster_core::codec::sha256::sha256;
use serde::{Deserialize, Serialize};

use crate::files::holes;
use crate::files::tail::{MIN_TAIL_BYTES, read_tail};
use crate::files::watched::File;
use crate::machine::{FileTimes, file_times, millis};

/// Length of the fingerprint of a file's beginning, in bytes: enough for a few log lines with timestamps.
pub(crate) const HEAD_BYTES: u64 = 1_024;
/// Length of a log's prefix that is remembered separately. An older copy of the log that is restored later starts with
/// this prefix, whereas a different log with the same header does not.
pub(crate) const LONG_BYTES: u64 = 64 << 10;
/// The device number under which the content of deleted and truncated files is remembered. No real device has it.
const NO_DEVICE: u64 = u64::MAX;
/// The latest modification time, in the year 9999. A program can set any time, and sums of times must not overflow.
const MAX_TIME_MS: u64 = 253_402_300_799_000;
/// Maximum attempts to compare a file that keeps changing, before it is left to the next scan.
const MAX_COMPARE_ATTEMPTS: usize = 3;

#[cfg(test)]
thread_local! {
    /// How often a test has mounted its disk anew, each time with another device number.
    pub(crate) static REMOUNTS: std::cell::Cell<u64> = const { std::cell::Cell::new(0) };
}

/// Identifies a file independently of its name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct FileId {
    device: u64,
    inode: u64,
}

impl FileId {
    pub(crate) fn from_metadata(metadata: &Metadata) -> FileId {
        #[cfg(test)]
        return FileId { device: metadata.dev() + REMOUNTS.get(), inode: metadata.ino() };
        #[cfg(not(test))]
        FileId { device: metadata.dev(), inode: metadata.ino() }
    }

    /// Returns the id under which counted content is remembered when its file is deleted or truncated. Equal content
    /// has the same id.
    pub(crate) fn of_content(mark: &Mark) -> FileId {
        let hash = sha256(&[&mark.offset.to_le_bytes(), &mark.head.hash, &mark.tail.hash]);
        FileId { device: NO_DEVICE, inode: u64::from_le_bytes(*hash.first_chunk().expect("a SHA-256 has 32 bytes")) }
    }

    /// Returns the id under which the real path of a file behind a symbolic link is stored.
    pub(crate) fn of_link_target(file: FileId) -> FileId {
        let hash = sha256(&[b"link target", &file.device.to_le_bytes(), &file.inode.to_le_bytes()]);
        FileId { device: NO_DEVICE, inode: u64::from_le_bytes(*hash.first_chunk().expect("a SHA-256 has 32 bytes")) }
    }

    /// Returns the id under which it is stored that a copy may still turn out to be a log of its own.
    pub(crate) fn of_probation(file: FileId) -> FileId {
        let hash = sha256(&[b"probation", &file.device.to_le_bytes(), &file.inode.to_le_bytes()]);
        FileId { device: NO_DEVICE, inode: u64::from_le_bytes(*hash.first_chunk().expect("a SHA-256 has 32 bytes")) }
    }

    /// Returns the id under which an archive is remembered once it has been dealt with. Renaming the archive, as from
    /// `app.log.1.gz` to `app.log.2.gz`, does not change the id.
    pub(crate) fn of_archive(file: FileId, stamp: &Stamp) -> FileId {
        let parts = [file.inode, stamp.size, stamp.modified_ns()].map(u64::to_le_bytes);
        let hash = sha256(&[b"archive", parts.as_flattened()]);
        FileId { device: NO_DEVICE, inode: u64::from_le_bytes(*hash.first_chunk().expect("a SHA-256 has 32 bytes")) }
    }

    /// Returns the id of a file that does not exist.
    #[cfg(test)]
    pub(crate) const fn made_up(inode: u64) -> FileId {
        FileId { device: 0, inode }
    }

    /// Returns true if this stands for remembered content, an archive, a link's target or a probation, not for a file.
    pub(crate) const fn is_content(self) -> bool {
        self.device == NO_DEVICE
    }

    pub(crate) const fn device(self) -> u64 {
        self.device
    }

    pub(crate) const fn inode(self) -> u64 {
        self.inode
    }
}

/// A file's metadata that changes when the file is written to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Stamp {
    pub(crate) size: u64,
    created: Option<Duration>,
    modified: Duration,
    changed: Duration,
}

impl Stamp {
    pub(crate) fn from_metadata(metadata: &Metadata) -> Stamp {
        let FileTimes { created, modified, changed } = file_times(metadata);
        Stamp { size: metadata.len(), created, modified, changed }
    }

    pub(crate) fn created_ms(&self) -> Option<u64> {
        self.created.map(millis)
    }

    pub(crate) fn modified_ms(&self) -> u64 {
        millis(self.modified).min(MAX_TIME_MS)
    }

    pub(crate) fn modified_ns(&self) -> u64 {
        nanos(self.modified)
    }

    /// Returns the time of the last change of the content, name or permissions.
    pub(crate) fn changed_ms(&self) -> u64 {
        millis(self.changed)
    }

    /// Returns true if the file has kept the modification time of another one, as it does after `gzip` or `gunzip`.
    pub(crate) fn has_inherited_time(&self) -> bool {
        self.created_ms() > Some(self.modified_ms())
    }

    pub(crate) fn is_written_after(&self, other: &Stamp) -> bool {
        self.modified > other.modified
    }
}

/// The fingerprint of a range of bytes in a file.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Fingerprint {
    /// How many bytes it covers.
    pub(crate) length: u64,
    hash: [u8; 16],
}

impl Fingerprint {
    /// Reads `length` bytes at `from` and hashes them; `None` if the file is shorter.
    pub(crate) fn read(file: &File, from: u64, length: u64) -> io::Result<Option<Fingerprint>> {
        Ok(bytes_at(file, from, length)?.map(|bytes| Fingerprint::of(&bytes)))
    }

    pub(crate) fn of(bytes: &[u8]) -> Fingerprint {
        let hash = *sha256(&[bytes]).first_chunk().expect("a SHA-256 has 32 bytes");
        Fingerprint { length: bytes.len() as u64, hash }
    }

    fn is_at(&self, file: &File, from: u64) -> io::Result<bool> {
        Ok(Fingerprint::read(file, from, self.length)? == Some(*self))
    }
}

/// Reads `length` bytes at `from`; `None` if the file is shorter.
pub(crate) fn bytes_at(file: &File, from: u64, length: u64) -> io::Result<Option<Vec<u8>>> {
    let mut bytes = vec![0; usize::try_from(length).unwrap_or(usize::MAX)];
    Ok((file.fill(&mut bytes, from)? == bytes.len()).then_some(bytes))
}

/// The offset up to which a file is counted, with the fingerprints that recognize the file later.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Mark {
    /// All bytes before it are counted.
    pub(crate) offset: u64,
    /// The file's creation time, in nanoseconds since the Unix epoch; 0 if the file system does not record it.
    pub(crate) created_ns: u64,
    /// Fingerprint of the file's beginning.
    pub(crate) head: Fingerprint,
    /// Fingerprint of the [last record](crate::files::tail) before `offset`. It shows whether a file was appended to or
    /// rewritten.
    pub(crate) tail: Fingerprint,
}

/// The result of comparing a file with what is known about it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Comparison {
    /// The file was appended to, or has not changed.
    Grown(Mark),
    /// The file was truncated or rewritten; its whole content is new.
    Rewritten(Mark),
    /// The file changed while it was read; the next scan compares it again.
    Unstable,
}

/// Compares a file with what is known about it.
pub(crate) fn compare(file: &File, before: Option<&Mark>) -> io::Result<Comparison> {
    for _ in 0..MAX_COMPARE_ATTEMPTS {
        let comparison = compare_once(file, before)?;
        if comparison != Comparison::Unstable {
            return Ok(comparison);
        }
    }
    Ok(Comparison::Unstable)
}

/// Makes one attempt to compare a file. The head is read first and checked again last, which detects a file that was
/// truncated in between.
fn compare_once(file: &File, before: Option<&Mark>) -> io::Result<Comparison> {
    let metadata = file.metadata()?;
    let Some(head) = Fingerprint::read(file, 0, metadata.len().min(HEAD_BYTES))? else {
        return Ok(Comparison::Unstable);
    };
    let created_ns = creation_time(&metadata);
    let is_appended = match before {
        Some(mark) => is_same_time(mark.created_ns, created_ns) && mark.is_prefix_of(file, metadata.len())?,
        None => true,
    };

    let mut offset = metadata.len();
    let Some(mut tail) = read_tail(file, offset)? else { return Ok(Comparison::Unstable) };
    if holes::is_hole(&tail) {
        // The program has reserved space for what it has yet to write.
        let from = if is_appended { before.map_or(0, |mark| mark.offset) } else { 0 };
        offset = holes::end_of_data(file, from, offset)?;
        let Some(bytes) = read_tail(file, offset)? else { return Ok(Comparison::Unstable) };
        tail = bytes;
    }

    if file.metadata()?.len() < metadata.len() || !head.is_at(file, 0)? {
        return Ok(Comparison::Unstable);
    }

    // The head must not cover reserved space, which will still be written to.
    let head = if head.length > offset { Fingerprint::read(file, 0, offset)?.unwrap_or_default() } else { head };
    let mark = Mark { offset, created_ns, head, tail: Fingerprint::of(&tail) };
    Ok(if is_appended { Comparison::Grown(mark) } else { Comparison::Rewritten(mark) })
}

/// The data that was added to a file.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Growth {
    pub(crate) bytes: u64,
    /// The mark of the file's first [`LONG_BYTES`], if it has just reached that length.
    pub(crate) long: Option<Mark>,
    /// The file's metadata while it had these bytes.
    pub(crate) stamp: Stamp,
    /// True if the file still had the content of both marks afterwards. If not, whatever was read from it since the
    /// comparison may be of other content.
    pub(crate) is_stable: bool,
}

/// Measures the data from an offset up to `mark`, in a file that had the mark `before`. It ends by checking that the
/// file was not rewritten, so it must follow all other reads of the file.
pub(crate) fn growth(file: &File, before: &Mark, from: u64, mark: &Mark) -> io::Result<Growth> {
    let bytes = holes::data_bytes(file, from, mark.offset)?;
    let was_already_long = before.is_long() && from == before.offset;
    let long = if was_already_long { None } else { mark.long(file)? };
    let stamp = Stamp::from_metadata(&file.metadata()?);
    let is_stable =
        mark.is_prefix_of(file, stamp.size)? && (before.offset == 0 || before.is_prefix_of(file, stamp.size)?);
    Ok(Growth { bytes, long, stamp, is_stable })
}

/// Returns true if two creation times may be those of one file. A file system that does not record them gives 0.
const fn is_same_time(one: u64, other: u64) -> bool {
    one == 0 || other == 0 || one == other
}

impl Mark {
    /// Returns this mark, flagged to say that its bytes have not been counted. The file looks like the beginning of a
    /// copy, but counts from its first byte if it turns out to be a log of its own. An empty tail encodes the flag.
    pub(crate) fn uncertain(&self) -> Mark {
        Mark { tail: Fingerprint::of(&[]), ..*self }
    }

    /// Returns the mark of the first [`LONG_BYTES`] of this mark's file, or `None` if it is shorter.
    pub(crate) fn long(&self, file: &File) -> io::Result<Option<Mark>> {
        if !self.is_long() {
            return Ok(None);
        }
        let tail = Fingerprint::read(file, LONG_BYTES - MIN_TAIL_BYTES, MIN_TAIL_BYTES)?;
        Ok(tail.map(|tail| Mark { offset: LONG_BYTES, tail, ..*self }))
    }

    /// Returns true if the file has at least [`LONG_BYTES`].
    pub(crate) const fn is_long(&self) -> bool {
        self.offset >= LONG_BYTES
    }

    /// Returns true if the file's bytes do not count yet.
    pub(crate) const fn is_uncertain(&self) -> bool {
        self.offset > 0 && self.tail.length == 0
    }

    /// Returns true if both marks belong to the same file, according to its creation time.
    pub(crate) const fn is_same_file(&self, other: &Mark) -> bool {
        self.created_ns != 0 && self.created_ns == other.created_ns
    }

    /// Returns true unless the creation times show that a file is not this mark's.
    pub(crate) fn may_belong_to(&self, stamp: &Stamp) -> bool {
        is_same_time(self.created_ns, stamp.created.map_or(0, nanos))
    }

    /// Returns true if content with these first bytes begins like the counted content.
    pub(crate) fn has_head(&self, bytes: &[u8]) -> bool {
        bytes.get(..self.head.length as usize).is_some_and(|head| Fingerprint::of(head) == self.head)
    }

    /// Returns true if `file` is the file of this mark and has only been appended to.
    pub(crate) fn matches(&self, file: &File) -> io::Result<bool> {
        let metadata = file.metadata()?;
        Ok(is_same_time(self.created_ns, creation_time(&metadata)) && self.is_prefix_of(file, metadata.len())?)
    }

    /// Returns true if a file of `size` bytes begins with the counted content, according to the fingerprints.
    pub(crate) fn is_prefix_of(&self, file: &File, size: u64) -> io::Result<bool> {
        Ok(size >= self.offset && self.head.is_at(file, 0)? && self.tail.is_at(file, self.offset - self.tail.length)?)
    }

    /// Returns true if the last counted bytes are where they were.
    pub(crate) fn has_tail(&self, file: &File) -> io::Result<bool> {
        self.tail.is_at(file, self.offset - self.tail.length)
    }

    /// Returns true if a file of `size` bytes could be the beginning of the counted content.
    pub(crate) fn shares_head(&self, file: &File, size: u64) -> io::Result<bool> {
        Ok(size >= self.head.length && self.head.is_at(file, 0)?)
    }
}

/// Returns true if `original` begins with the first `size` bytes of `copy`, according to the first and the last of
/// them.
pub(crate) fn is_prefix(copy: &File, original: &File, size: u64) -> io::Result<bool> {
    if size > original.metadata()?.len() {
        return Ok(false);
    }

    let head = size.min(HEAD_BYTES);
    let tail = size.min(MIN_TAIL_BYTES);
    let same = |from, length| -> io::Result<bool> {
        let bytes = bytes_at(copy, from, length)?;
        Ok(bytes.is_some() && bytes == bytes_at(original, from, length)?)
    };
    Ok(same(0, head)? && same(size - tail, tail)?)
}

/// Returns the length of the common prefix of two files, whose first `known_length` bytes are known to be equal.
///
/// This is a binary search for the first block of [`HEAD_BYTES`] that differs. It assumes that all later blocks differ
/// too, as they do in logs that were copied and then continued. For example, if block 2 is the first to differ, and
/// does so at its byte 100, the result is 2 * 1,024 + 100.
pub(crate) fn common_length(one: &File, other: &File, known_length: u64) -> io::Result<u64> {
    let size = one.metadata()?.len().min(other.metadata()?.len());
    let first_difference_in = |index: u64| -> io::Result<Option<usize>> {
        let from = index * HEAD_BYTES;
        let length = HEAD_BYTES.min(size - from);
        let (Some(left), Some(right)) = (bytes_at(one, from, length)?, bytes_at(other, from, length)?) else {
            return Ok(Some(0));
        };
        Ok(left.iter().zip(&right).position(|(left, right)| left != right))
    };

    let mut low = known_length / HEAD_BYTES;
    let mut high = size.div_ceil(HEAD_BYTES);
    // Unrelated logs can have equal blocks, such as the middle of a stack trace, which would mislead the binary search.
    // The first block is therefore checked on its own.
    if low < high && first_difference_in(low)?.is_some() {
        high = low;
    }
    while low < high {
        let middle = low + (high - low) / 2;
        match first_difference_in(middle)? {
            None => low = middle + 1,
            Some(_) => high = middle,
        }
    }

    if low * HEAD_BYTES >= size {
        return Ok(size);
    }
    Ok(low * HEAD_BYTES + first_difference_in(low)?.unwrap_or_default() as u64)
}

/// Returns true if a file's content is older than the file's last change: it was copied or restored with its
/// timestamps.
pub(crate) fn is_restored(metadata: &Metadata) -> bool {
    /// A write sets both the modification and the change time, and a rename only the latter. A difference of up to this
    /// many seconds is taken for a rename after the last write, not for a copy.
    const APART_S: u64 = 60;
    let times = file_times(metadata);
    let modified = times.modified.as_secs();
    modified + 1 < times.created.unwrap_or_default().as_secs() || modified + APART_S < times.changed.as_secs()
}

fn creation_time(metadata: &Metadata) -> u64 {
    file_times(metadata).created.map_or(0, nanos)
}

fn nanos(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::fs;
    use std::io::Write as _;
    use std::os::unix::fs::FileExt as _;

    use super::*;
    use crate::files::watched::open;

    fn grown(seen: Comparison) -> Mark {
        if let Comparison::Grown(mark) = seen { mark } else { panic!("{seen:?}") }
    }

    #[test]
    fn a_file_that_grew_is_distinguished_from_one_that_was_rewritten() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("a");
        let mut file = fs::File::create(&path).expect("a file");
        let reader = open(&path).expect("readable");
        let empty = grown(compare(&reader, None).expect("read"));
        assert_eq!(empty.offset, 0);
        file.write_all(b"one\ntwo\n").expect("written");
        let first = grown(compare(&reader, Some(&empty)).expect("read"));
        assert_eq!(first.offset, 8);
        file.write_all(&[b'x'; 5_000]).expect("written");
        let second = grown(compare(&reader, Some(&first)).expect("read"));
        assert_eq!(second.offset, 5_008);
        assert_eq!(compare(&reader, Some(&second)).expect("read"), Comparison::Grown(second));

        file.set_len(3).expect("cut");
        assert_matches!(compare(&reader, Some(&second)).expect("read"), Comparison::Rewritten(mark) if mark.offset == 3);
        // The file is longer than before, but has another beginning.
        fs::write(&path, vec![b'y'; 6_000]).expect("written");
        let rewritten = compare(&reader, Some(&second)).expect("read");
        assert_matches!(rewritten, Comparison::Rewritten(mark) if mark.offset == 6_000);
        // The file has the same head, but other bytes before the counted end.
        let mut same_head = vec![b'y'; 2_000];
        same_head.extend([b'z'; 8_000]);
        let before = grown(compare(&reader, None).expect("read"));
        fs::write(&path, same_head).expect("written");
        let rewritten = compare(&reader, Some(&before)).expect("read");
        assert_matches!(rewritten, Comparison::Rewritten(mark) if mark.offset == 10_000);
    }

    #[test]
    fn a_replacement_at_the_same_path_is_a_different_file() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("a");
        fs::write(&path, b"the same head and nothing else").expect("written");
        let file = open(&path).expect("readable");
        let mut mark = grown(compare(&file, None).expect("read"));
        mark.created_ns = mark.created_ns.wrapping_sub(1);
        assert_matches!(compare(&file, Some(&mark)).expect("read"), Comparison::Rewritten(_));
    }

    #[test]
    fn a_copy_is_a_prefix_of_its_original() {
        let dir = tempfile::tempdir().expect("a directory");
        let paths = ["long", "short", "other"].map(|name| dir.path().join(name));
        let text = "line\n".repeat(1_000);
        for (path, text) in paths.iter().zip([text.as_str(), &text[..3_000], &"fine\n".repeat(500)]) {
            fs::write(path, text).expect("written");
        }
        let [long, short, other] = paths.map(|path| open(&path).expect("readable"));
        let is_prefix = |copy: &File, original: &File| {
            is_prefix(copy, original, copy.metadata().expect("there").len()).expect("read")
        };
        assert!(is_prefix(&short, &long) && is_prefix(&long, &long));
        assert!(!is_prefix(&long, &short) && !is_prefix(&other, &long));
    }

    #[test]
    fn the_common_prefix_of_two_files_is_found() {
        let one: Vec<u8> = (0..20_000_u32).flat_map(u32::to_le_bytes).collect();
        let write = |bytes: &[u8]| {
            let file = tempfile::tempfile().expect("a file");
            file.write_all_at(bytes, 0).expect("written");
            File::from(file)
        };
        let whole = write(&one);
        for same in [0, 1, 1_023, 1_024, 1_025, 40_000, 79_999] {
            let mut other = one.clone();
            other[same..].iter_mut().for_each(|byte| *byte ^= 1);
            assert_eq!(common_length(&whole, &write(&other), 0).expect("read"), same as u64);
            assert_eq!(common_length(&whole, &write(&one[..same]), same as u64).expect("read"), same as u64);
        }

        let mut other = one.clone();
        other[7] ^= 1;
        assert_eq!(common_length(&whole, &write(&other), 0).expect("read"), 7);
    }
}
