//! A node's write-ahead log (WAL): a single file that is synced before anything is acknowledged.
//!
//! We need our own WAL because RocksDB opens a database without an error even if its log was truncated or removed.
//!
//! A *record* is the data of one append, and records are numbered by their log sequence number (LSN). A record's
//! payload holds any number of Raft log *entries*, which are numbered by their index.
//!
//! Only the `log` module can decode a payload, so it passes `end` with each record. This is always the index after the
//! last entry of the Raft log, and never an LSN or a file offset. It tells when a segment (a fixed part of the file)
//! can be reused. For example, if a segment's last record has the LSN 7 and holds the entries 20 to 24, its `end` is
//! 25, so `release(25)` frees that segment and all older ones, but `release(24)` keeps it.
//!
//! - **Sync**: [`Wal::append`] writes one record and syncs the file before it returns.
//! - **Recovery**: [`Wal::open`] scans the file for the live records, and [`Wal::replay`] reads them in order.
//! - **Reuse**: [`Wal::release`] frees segments whose entries are no longer needed.
//!
//! # File format
//! The file has a fixed length and is a ring of equal segments ([`Shape`]). Records follow one another in the newest
//! segment. A record that does not fit starts a new segment, which must be released or unused. Each record begins at a
//! multiple of 4,096 bytes and is padded with zeros. Numbers are big-endian:
//!
//! | Bytes | Field |
//! |---|---|
//! | 8 | the file's mark: magic bytes that are the same in all of its records |
//! | 8 | sequence number (LSN), one higher than that of the record before |
//! | 4 | length of the payload |
//! | any | payload |
//! | 4 | CRC-32 of all of the above |
//!
//! The mark is random, so that data sent by a client can never be mistaken for a record. Earlier releases created the
//! file with the mark `qmprom01`, which [`Wal::marked`] replaces.
//!
//! If the sequence numbers have a gap, the segments before it have been released. A record that a crash left half
//! written was never acknowledged and is ignored. It cannot damage another record, because no two records share a page.
//!
//! The file is sparse, because prefilling segments with zeros would stall all nodes that share a disk.

use std::collections::VecDeque;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use aws_lc_rs::rand;
use crc32fast::hash as crc32;
use rustix::fs::{SeekFrom, seek};
use rustix::io::Errno;

use super::error::StoreError;
use crate::host;

const WHAT: &str = "write-ahead log";
/// Extension of the copy that [`Wal::marked`] writes.
const COPY_EXTENSION: &str = "new";
/// The magic bytes at the start of each record.
type Mark = [u8; 8];
/// The mark with which releases before 0.14 created the file.
const FIRST_MARK: Mark = *b"qmprom01";
/// Records are padded to a multiple of this, so that writing one never touches another on disk.
const PAGE_BYTES: usize = 4096;
/// Disk space is allocated in steps of this size, because a sync takes longer when it has to allocate.
const ALLOCATION_BYTES: usize = 64 << 10;
/// Size of a record's length field.
const LENGTH_BYTES: usize = 4;
/// Size of a record's header: mark, LSN and length.
const HEAD_BYTES: usize = 8 + 8 + LENGTH_BYTES;
/// Size of the checksum after the payload.
const SUM_BYTES: usize = 4;
/// Space is low when at most one in this many segments is free.
const LOW_SPACE_DIVISOR: usize = 8;

/// The number and size of a WAL file's segments.
#[derive(Debug, Clone, Copy)]
pub struct Shape {
    pub(super) segment_bytes: usize,
    pub(super) segments: usize,
}

impl Shape {
    /// The production shape. The file holds twice the size at which the log is purged (see `FlushPolicy`).
    pub const USUAL: Self = Self { segment_bytes: 4 << 20, segments: 64 };
    /// A shape that tests can fill quickly.
    #[cfg(test)]
    pub(crate) const SMALL: Self = Self { segment_bytes: 4 * PAGE_BYTES, segments: 8 };

    const fn file_bytes(self) -> u64 {
        (self.segment_bytes * self.segments) as u64
    }

    /// Returns the file offset of each segment.
    fn segment_offsets(self) -> impl DoubleEndedIterator<Item = u64> {
        (0..self.segments).map(move |nth| (nth * self.segment_bytes) as u64)
    }
}

/// The write-ahead log of one node.
#[derive(Debug)]
pub struct Wal {
    file: File,
    path: PathBuf,
    shape: Shape,
    mark: Mark,
    /// Segments with records that are still needed, oldest first. The last one is written to.
    live: VecDeque<Segment>,
    /// Reusable segments; the last one is used next. Segments that were never written are used last, because they take
    /// no disk space yet.
    free: Vec<Segment>,
    /// Log sequence number of the last record.
    lsn: u64,
    /// Buffer for one record. It is reused, because allocating that much memory costs more than filling it.
    pages: Vec<u8>,
}

#[derive(Debug)]
struct Segment {
    offset: u64,
    /// Number of bytes that hold records.
    used: usize,
    /// Number of bytes that are allocated on disk.
    allocated: usize,
    /// All Raft log entries in this segment that have not been truncated have an index below this one.
    end: u64,
}

impl Wal {
    /// Creates the file with `payload` as its first record, and syncs it.
    ///
    /// # Errors
    /// Fails if the file exists already, or cannot be written.
    pub fn create(path: &Path, shape: Shape, payload: &[u8]) -> Result<Self, StoreError> {
        let mut wal = Self::empty(path, shape)?;
        wal.append(0, |pages| pages.extend_from_slice(payload))?;
        wal.sync_new()?;
        Ok(wal)
    }

    /// Creates a file with a random mark, and without a record.
    fn empty(path: &Path, shape: Shape) -> Result<Self, StoreError> {
        let error = |error: io::Error| match error.kind() {
            io::ErrorKind::AlreadyExists => StoreError::Exists { what: WHAT, path: path.to_owned() },
            _ => StoreError::system(WHAT, path, "create", &error),
        };
        let mut mark = Mark::default();
        rand::fill(&mut mark).map_err(|failed| error(io::Error::other(failed)))?;
        let file = OpenOptions::new().read(true).write(true).create_new(true).open(path).map_err(error)?;
        file.set_len(shape.file_bytes()).map_err(error)?;

        let free =
            shape.segment_offsets().rev().map(|offset| Segment { offset, used: 0, allocated: 0, end: 0 }).collect();
        let live = VecDeque::new();
        let pages = Vec::new();
        Ok(Self { file, path: path.to_owned(), shape, mark, live, free, lsn: 0, pages })
    }

    /// Syncs a new file and its directory entry.
    fn sync_new(&self) -> Result<(), StoreError> {
        let synced = self.file.sync_all().and_then(|()| File::open(parent_dir(&self.path))?.sync_all());
        synced.map_err(|error| StoreError::system(WHAT, &self.path, "sync", &error))
    }

    /// Gives the file a random mark if it still has the original one, by copying the live records to a new file that
    /// replaces it. Call this before the file is [replayed](Wal::replay).
    ///
    /// If the disk has no room for the copy, the file keeps its mark until a later start.
    ///
    /// # Errors
    /// Fails if a file cannot be read or written. The old file is then unchanged.
    pub fn marked(self) -> Result<Self, StoreError> {
        if self.mark != FIRST_MARK {
            return Ok(self);
        }

        let original = self.path.as_path();
        let path = self.path.with_extension(COPY_EXTENSION);
        let error = |doing| move |error: io::Error| StoreError::system(WHAT, original, doing, &error);
        Wal::remove_leftovers(original)?;

        let space = host::space(original).map_err(error("measure the free space for"))?;
        if space.needed_for(self.live.iter().map(|segment| segment.used as u64).sum()) > space.free {
            tracing::warn!("not enough disk space to convert the write-ahead log; will retry at the next start");
            return Ok(self);
        }

        let mut copy = Self::empty(&path, self.shape)?;

        let mut bytes = vec![0; self.shape.segment_bytes];
        for segment in &self.live {
            self.file.read_exact_at(&mut bytes[..segment.used], segment.offset).map_err(error("read"))?;
            let mut rest = &bytes[..segment.used];
            while !rest.is_empty() {
                let (lsn, payload) = self.record(rest)?;
                // The record must keep its LSN. `write` uses `copy.lsn + 1` but does not advance the field, so it is
                // set both before and after the call.
                copy.lsn = lsn - 1;
                copy.write(|pages| pages.extend_from_slice(payload)).map_err(error("copy"))?;
                copy.lsn = lsn;
                rest = &rest[framed_bytes(payload.len())..];
            }
        }

        copy.file.sync_all().map_err(error("sync"))?;
        fs::rename(&path, original).map_err(error("replace"))?;
        original.clone_into(&mut copy.path);
        copy.sync_new()?;
        Ok(copy)
    }

    /// Removes the copy that an interrupted call of [`Wal::marked`] left next to the file at `path`.
    ///
    /// # Errors
    /// Fails if the copy cannot be removed.
    pub(crate) fn remove_leftovers(path: &Path) -> Result<(), StoreError> {
        match fs::remove_file(path.with_extension(COPY_EXTENSION)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed.map_err(|error| StoreError::system(WHAT, path, "clean up", &error)),
        }
    }

    /// Opens an existing file. No segment can be released before the file is [replayed](Wal::replay).
    ///
    /// # Errors
    /// Fails if the file is missing or a live record cannot be read.
    pub fn open(path: &Path, shape: Shape) -> Result<Self, StoreError> {
        let file = OpenOptions::new().read(true).write(true).open(path).map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => StoreError::Missing { what: WHAT, path: path.to_owned() },
            _ => StoreError::system(WHAT, path, "open", &error),
        })?;
        let error = |error: io::Error| StoreError::system(WHAT, path, "read", &error);
        let damaged = |detail: String| StoreError::Damaged { what: WHAT, path: path.to_owned(), detail };

        let length = file.metadata().map_err(error)?.len();
        if length != shape.file_bytes() {
            return Err(damaged(format!("unexpected file size of {length} bytes")));
        }

        // Recovery must only see what is on disk. After a process crash the page cache may hold more, and after a
        // failed sync it holds pages that will never be written.
        file.sync_data().map_err(|error| StoreError::system(WHAT, path, "sync", &error))?;
        uncache(&file).map_err(error)?;

        let Some(mark) = find_mark(&file, shape).map_err(error)? else {
            return Err(damaged("none of its segments begins with a complete record".to_owned()));
        };
        let mut found = scan(&file, shape, mark).map_err(error)?;
        uncache(&file).map_err(error)?;

        let highest = found.iter().map(|scan| scan.highest).max().unwrap_or_default();
        found.sort_by_key(|scan| scan.last);
        let Some(newest) = found.last().filter(|newest| newest.used > 0) else {
            return Err(damaged("none of its segments begins with a complete record".to_owned()));
        };
        let lsn = newest.last;
        // Each record is synced before the next one is written, so a crash can only damage the last one. An intact
        // record beyond an unreadable one therefore means that acknowledged data was damaged.
        if highest > lsn {
            return Err(damaged(format!("the data after record {lsn} is corrupt, but later records are intact")));
        }

        // The live segments are those after the last gap in the sequence numbers. For example, of segments with the
        // records 1-3, 7-9 and 10-12, the last two are live: records 4-6 were overwritten, so 1-3 were released too.
        let gap = found.windows(2).rposition(|pair| pair[0].used == 0 || pair[0].last + 1 != pair[1].first);
        let live = found.split_off(gap.map_or(0, |before| before + 1));
        // `end` is unknown until `replay` has run. `u64::MAX` keeps a segment from being released before then.
        let segment = |SegmentScan { offset, used, .. }| Segment { offset, used, allocated: used, end: u64::MAX };
        let live = live.into_iter().map(segment).collect();
        let free = found.into_iter().map(segment).collect();
        Ok(Self { file, path: path.to_owned(), shape, mark, live, free, lsn, pages: Vec::new() })
    }

    /// Opens the file so that every write fails.
    #[cfg(test)]
    pub(crate) fn open_unwritable(path: &Path, shape: Shape) -> Result<Self, StoreError> {
        let file = File::open(path).map_err(|error| StoreError::system(WHAT, path, "open", &error))?;
        Ok(Self { file, ..Self::open(path, shape)? })
    }

    /// Passes the payload of each live record to `visit`, in order. `visit` must return the `end` that was passed
    /// to [`Wal::append`] with that record, because the record's header does not store it.
    ///
    /// # Errors
    /// Fails if `visit` fails or the file cannot be read.
    pub fn replay(&mut self, mut visit: impl FnMut(&[u8]) -> Result<u64, StoreError>) -> Result<(), StoreError> {
        let mut bytes = vec![0; self.shape.segment_bytes];
        for nth in 0..self.live.len() {
            let Segment { offset, used, .. } = self.live[nth];
            let read = self.file.read_exact_at(&mut bytes[..used], offset);
            read.map_err(|error| StoreError::system(WHAT, &self.path, "read", &error))?;

            let mut rest = &bytes[..used];
            while !rest.is_empty() {
                let (_, payload) = self.record(rest)?;
                let end = visit(payload)?;
                self.set_end(nth, end);
                rest = &rest[framed_bytes(payload.len())..];
            }
        }
        uncache(&self.file).map_err(|error| StoreError::system(WHAT, &self.path, "read", &error))
    }

    /// Parses the record at the start of `pages`, which the scan has already validated.
    fn record<'a>(&self, pages: &'a [u8]) -> Result<(u64, &'a [u8]), StoreError> {
        unframe(self.mark, pages).ok_or_else(|| StoreError::Damaged {
            what: WHAT,
            path: self.path.clone(),
            detail: "it changed while it was read".to_owned(),
        })
    }

    /// Returns the path of the file.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the log sequence number of the last record.
    #[must_use]
    pub const fn lsn(&self) -> u64 {
        self.lsn
    }

    /// Returns the maximum size of a payload.
    #[must_use]
    pub const fn payload_bytes(&self) -> usize {
        self.shape.segment_bytes - HEAD_BYTES - SUM_BYTES
    }

    /// Returns true if few segments are free.
    #[must_use]
    pub fn is_filling(&self) -> bool {
        self.free.len() * LOW_SPACE_DIVISOR <= self.shape.segments
    }

    /// Returns true if no segment is free.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.free.is_empty()
    }

    /// Appends a record and syncs the file, so the record is durable on return. `payload` must append its bytes to the
    /// buffer without changing earlier ones. `end` is the index after the last entry of the Raft log. If earlier
    /// records hold entries from that index on, those count as truncated.
    ///
    /// # Errors
    /// Fails if the WAL is full or the write fails. It is then unknown whether the record is durable.
    pub fn append(&mut self, end: u64, payload: impl FnOnce(&mut Vec<u8>)) -> Result<(), StoreError> {
        // `O_DIRECT` with `O_DSYNC` was no faster.
        let written = self.write(payload).and_then(|()| host::sync_data(&self.file, &self.path));
        written.map_err(|error| StoreError::system(WHAT, &self.path, "write", &error))?;

        self.lsn += 1;
        self.set_end(self.live.len() - 1, end);
        Ok(())
    }

    /// Writes a record with the LSN `self.lsn + 1`. The caller must sync the file and advance `self.lsn`.
    fn write(&mut self, payload: impl FnOnce(&mut Vec<u8>)) -> io::Result<()> {
        frame(&mut self.pages, self.mark, self.lsn + 1, payload)?;
        let bytes = self.pages.len();
        let segment_bytes = self.shape.segment_bytes;
        if bytes > segment_bytes {
            return Err(io::Error::other(format!("no segment has room for {bytes} bytes")));
        }

        if self.live.back().is_none_or(|newest| newest.used + bytes > segment_bytes) {
            let next = self.free.pop().ok_or_else(|| io::Error::other("no segment is free"))?;
            self.live.push_back(Segment { used: 0, ..next });
        }

        let newest = self.live.back_mut().expect("a segment has been started");
        if newest.used + bytes > newest.allocated {
            // Write extra zeros, so that the next few syncs do not have to allocate disk space.
            newest.allocated = (newest.used + bytes).next_multiple_of(ALLOCATION_BYTES).min(segment_bytes);
            self.pages.resize(newest.allocated - newest.used, 0);
        }

        host::write_at(&self.file, &self.path, &self.pages, newest.offset + newest.used as u64)?;
        newest.used += bytes;
        Ok(())
    }

    /// Frees the oldest segments that hold only log entries before `end`. The newest segment is never freed.
    pub fn release(&mut self, end: u64) {
        while self.live.len() > 1
            && let Some(oldest) = self.live.pop_front_if(|oldest| oldest.end <= end)
        {
            self.free.push(oldest);
        }
    }

    /// Stores the `end` of a record in the nth live segment. The record may have truncated entries of earlier
    /// segments, so their values are lowered too.
    fn set_end(&mut self, nth: usize, end: u64) {
        for earlier in self.live.range_mut(..nth) {
            earlier.end = earlier.end.min(end);
        }
        self.live[nth].end = end;
    }
}

/// Returns the directory of a file.
fn parent_dir(path: &Path) -> &Path {
    path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Drops the file from the page cache. After a large read, the kernel caches megabytes as one unit, and scans all of it
/// whenever a few of its pages are synced. That would take about 10 µs of a 50 µs sync.
#[cfg(target_os = "linux")]
fn uncache(file: &File) -> io::Result<()> {
    Ok(rustix::fs::fadvise(file, 0, None, rustix::fs::Advice::DontNeed)?)
}

#[cfg(not(target_os = "linux"))]
const fn uncache(_file: &File) -> io::Result<()> {
    Ok(())
}

/// Returns the space that a payload takes in the file.
const fn framed_bytes(payload_bytes: usize) -> usize {
    (HEAD_BYTES + payload_bytes + SUM_BYTES).next_multiple_of(PAGE_BYTES)
}

/// Replaces the contents of `pages` with one record, including its header, checksum and padding.
fn frame(pages: &mut Vec<u8>, mark: Mark, lsn: u64, payload: impl FnOnce(&mut Vec<u8>)) -> io::Result<()> {
    pages.clear();
    pages.extend_from_slice(&mark);
    pages.extend_from_slice(&lsn.to_be_bytes());
    pages.extend_from_slice(&[0; LENGTH_BYTES]);
    payload(pages);

    // The payload is written directly into the buffer, so its length is only known now.
    let length = pages.len() - HEAD_BYTES;
    let field = u32::try_from(length).map_err(io::Error::other)?;
    pages[HEAD_BYTES - LENGTH_BYTES..HEAD_BYTES].copy_from_slice(&field.to_be_bytes());

    pages.extend_from_slice(&crc32(pages).to_be_bytes());
    pages.resize(framed_bytes(length), 0);
    Ok(())
}

/// Returns the LSN and payload of the record at the start of `pages`, or `None` if it is incomplete.
fn unframe(mark: Mark, pages: &[u8]) -> Option<(u64, &[u8])> {
    let rest = pages.strip_prefix(&mark)?;
    let (lsn, rest) = rest.split_first_chunk::<8>()?;
    let (length, rest) = rest.split_first_chunk::<4>()?;
    let length = usize::try_from(u32::from_be_bytes(*length)).ok()?;
    let (payload, rest) = rest.split_at_checked(length)?;

    let sum = u32::from_be_bytes(*rest.first_chunk::<SUM_BYTES>()?);
    if crc32(&pages[..HEAD_BYTES + length]) != sum {
        return None;
    }
    Some((u64::from_be_bytes(*lsn), payload))
}

/// The result of scanning one segment.
#[derive(Default)]
struct SegmentScan {
    offset: u64,
    /// LSN of the first record. All records from `first` to `last` are complete, and contiguous from the start of the
    /// segment.
    first: u64,
    /// LSN of the last of these records. Any data after it is left over from an earlier use of the segment, or half
    /// written.
    last: u64,
    /// Total size of these records.
    used: usize,
    /// The highest LSN of all complete records in the segment.
    highest: u64,
}

/// Returns the mark of the first segment that begins with a complete record. Client data is never at the start of a
/// segment, so it cannot forge the mark.
fn find_mark(file: &File, shape: Shape) -> io::Result<Option<Mark>> {
    let mut bytes = vec![0; shape.segment_bytes];
    for offset in shape.segment_offsets() {
        if !is_written(file, offset..offset + shape.segment_bytes as u64)? {
            continue;
        }

        file.read_exact_at(&mut bytes, offset)?;
        if let Some(&mark) = bytes.first_chunk()
            && unframe(mark, &bytes).is_some()
        {
            return Ok(Some(mark));
        }
    }
    Ok(None)
}

fn scan(file: &File, shape: Shape, mark: Mark) -> io::Result<Vec<SegmentScan>> {
    let mut bytes = vec![0; shape.segment_bytes];
    let mut scans = Vec::new();
    for offset in shape.segment_offsets() {
        if is_written(file, offset..offset + shape.segment_bytes as u64)? {
            file.read_exact_at(&mut bytes, offset)?;
            scans.push(SegmentScan::new(offset, mark, &bytes));
        } else {
            scans.push(SegmentScan { offset, ..SegmentScan::default() });
        }
    }
    Ok(scans)
}

/// Returns true if a segment was ever written, so that a scan can skip the others. Some file systems have reported
/// holes where there was data, so the first page is checked too.
fn is_written(file: &File, part: Range<u64>) -> io::Result<bool> {
    let mut page = [0; PAGE_BYTES];
    file.read_exact_at(&mut page, part.start)?;
    if page != [0; PAGE_BYTES] {
        return Ok(true);
    }

    match seek(file, SeekFrom::Data(part.start)) {
        Ok(data) => Ok(data < part.end),
        Err(Errno::NXIO) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

impl SegmentScan {
    fn new(offset: u64, mark: Mark, segment: &[u8]) -> Self {
        let mut found = Self { offset, ..Self::default() };
        let mut offset_in_segment = 0;
        while offset_in_segment < segment.len() {
            let Some((lsn, payload)) = unframe(mark, &segment[offset_in_segment..]) else {
                offset_in_segment += PAGE_BYTES;
                continue;
            };

            let follows = offset_in_segment == found.used && (offset_in_segment == 0 || lsn == found.last + 1);
            offset_in_segment += framed_bytes(payload.len());
            if follows {
                if found.first == 0 {
                    found.first = lsn;
                }
                found.last = lsn;
                found.used = offset_in_segment;
            }
            found.highest = found.highest.max(lsn);
        }
        found
    }
}
