//! Distinguishes a file's data from its holes. A hole appears when a program writes beyond the end of a file, for
//! example when its log is truncated and was not opened in append mode. The bytes in a hole were never written, so they
//! are not counted.
//!
//! The file system reports data ranges in whole blocks. Within the first and last block, and on file systems without
//! hole support, a long run of NUL bytes next to the data is treated as a hole.
//!
//! For example, a log is truncated at 10,000 bytes, and its program writes 50 more at the old offset. With blocks of 4
//! KiB, the file system reports data from 8,192 to 10,050. Trimming the 1,808 leading NUL bytes leaves the 50.

use std::io;
use std::os::unix::fs::MetadataExt as _;

use rustix::fs::SeekFrom;
use rustix::io::Errno;

use crate::files::watched::File;

/// Shortest run of NUL bytes that is a hole; shorter ones occur in binary records.
pub(crate) const MIN_HOLE_BYTES: u64 = 32;
/// Number of bytes read at a time.
const CHUNK: u64 = 64 << 10;
/// Maximum number of NUL bytes that are read to find where data begins or ends.
const MAX_SEARCHED_BYTES: u64 = 256 << 20;
/// Bytes read at the end of a file that ends with a hole, because some file systems report unflushed data as a hole.
const UNWRITTEN: u64 = 4 << 20;

/// Counts the data bytes between two offsets. The caller must check that the file was not truncated in the meantime.
pub(crate) fn data_bytes(file: &File, from: u64, to: u64) -> io::Result<u64> {
    let mut at = from;
    let mut sum = 0;
    while at < to {
        let (begin, end) = next_data(file, at, to)?;
        if begin == to {
            // Only a hole follows, but its end may be data that has not been flushed.
            let (first, last) =
                trim(file, at.max(to.saturating_sub(UNWRITTEN)), to, MIN_HOLE_BYTES, Some(MIN_HOLE_BYTES))?;
            return Ok(sum + (last - first));
        }

        let follows_hole = begin > at;
        let min_leading = min_hole_bytes(follows_hole);
        let precedes_hole = end < to;
        let min_trailing = if precedes_hole { Some(1) } else { None };
        let (first, last) = trim(file, begin, end, min_leading, min_trailing)?;
        sum += last - first;
        at = end;
    }
    Ok(sum)
}

/// Returns the end of the data after `from` in a file of `size` bytes, or `from` if only a hole or preallocation
/// follows.
pub(crate) fn end_of_data(file: &File, from: u64, size: u64) -> io::Result<u64> {
    let mut at = from;
    let mut data_end = from;
    while at < size {
        let (begin, end) = next_data(file, at, size)?;
        let follows_hole = begin > at && begin < size;
        let precedes_hole = end < size;
        let min_leading = min_hole_bytes(follows_hole);
        // If only a hole follows, its end may be data that has not been flushed.
        let begin = if begin == size { at.max(size.saturating_sub(UNWRITTEN)) } else { begin };
        let (first, last) = trim(file, begin, end, min_leading, Some(min_hole_bytes(precedes_hole)))?;
        if last > first {
            data_end = last;
        }
        at = end;
    }
    Ok(data_end)
}

/// Returns true if these bytes belong to a hole.
pub(crate) fn is_hole(bytes: &[u8]) -> bool {
    bytes.len() as u64 >= MIN_HOLE_BYTES && bytes.iter().all(|byte| *byte == 0)
}

/// Returns the next range of data at or after `at`; an empty one at `to` if only a hole follows.
fn next_data(file: &File, at: u64, to: u64) -> io::Result<(u64, u64)> {
    let begin = match file.seek(SeekFrom::Data(at)) {
        Ok(begin) => begin.min(to),
        Err(Errno::NXIO) => to,
        // The file system does not support holes.
        Err(Errno::INVAL | Errno::OPNOTSUPP) => return Ok((at, to)),
        Err(error) => return Err(error.into()),
    };
    if begin == to {
        return Ok((to, to));
    }
    match file.seek(SeekFrom::Hole(begin)) {
        Ok(end) => Ok((begin, end.clamp(begin + 1, to))),
        Err(Errno::NXIO | Errno::INVAL | Errno::OPNOTSUPP) => Ok((begin, to)),
        Err(error) => Err(error.into()),
    }
}

/// Returns the shortest run of NUL bytes that belongs to a hole: any, if the file system reports a hole right beside
/// it.
const fn min_hole_bytes(is_beside_hole: bool) -> u64 {
    if is_beside_hole { 1 } else { MIN_HOLE_BYTES }
}

/// Trims NUL bytes from both ends of a range, and returns the new range. A leading run is removed if it has at least
/// `min_leading` bytes, and a trailing run if it has at least `min_trailing`. With `None`, the end stays as it is.
fn trim(file: &File, from: u64, to: u64, min_leading: u64, min_trailing: Option<u64>) -> io::Result<(u64, u64)> {
    // Find the first byte that is not NUL.
    let mut first = from;
    loop {
        if first >= to {
            return Ok(if to - from < min_leading { (from, to) } else { (to, to) });
        }
        if first - from >= MAX_SEARCHED_BYTES {
            // The range is too large to read, so bound the data by the space that the file occupies on disk.
            let allocated_bytes = file.metadata()?.blocks().saturating_mul(512);
            return Ok((to - (to - first).min(allocated_bytes), to));
        }

        let chunk = read(file, first, to.min(first + chunk_length(first - from)))?;
        if chunk.is_empty() {
            // The file was truncated concurrently.
            return Ok((to, to));
        }
        if let Some(at) = chunk.iter().position(|byte| *byte != 0) {
            first += at as u64;
            break;
        }
        first += chunk.len() as u64;
    }

    let start = if first - from < min_leading { from } else { first };
    let Some(min_trailing) = min_trailing else { return Ok((start, to)) };

    let last = start_of_trailing_nuls(file, first, to)?;
    let end = if to - last < min_trailing { to } else { last };
    Ok((start, end))
}

/// Returns the offset after the last byte in a range that is not NUL.
fn start_of_trailing_nuls(file: &File, from: u64, to: u64) -> io::Result<u64> {
    let mut last = to;
    while last > from && to - last < MAX_SEARCHED_BYTES {
        let chunk = read(file, from.max(last.saturating_sub(chunk_length(to - last))), last)?;
        if chunk.is_empty() {
            break;
        }
        if let Some(at) = chunk.iter().rposition(|byte| *byte != 0) {
            last -= (chunk.len() - at - 1) as u64;
            break;
        }
        last -= chunk.len() as u64;
    }
    Ok(last)
}

/// Returns the size of the next read. The first is small, because a log rarely begins or ends with NUL bytes.
const fn chunk_length(searched: u64) -> u64 {
    if searched == 0 { MIN_HOLE_BYTES } else { CHUNK }
}

/// Returns the bytes between two offsets; fewer if the file was truncated meanwhile.
fn read(file: &File, from: u64, to: u64) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; usize::try_from(to - from).unwrap_or(0)];
    let filled = file.fill(&mut bytes, from)?;
    bytes.truncate(filled);
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::FileExt as _;

    use super::*;

    /// A file with `text` at each offset, and nothing between them.
    fn sparse(texts: &[(u64, &str)], size: u64) -> File {
        let file = tempfile::tempfile().expect("a file");
        for (at, text) in texts {
            file.write_all_at(text.as_bytes(), *at).expect("written");
        }
        file.set_len(size).expect("resized");
        file.into()
    }

    #[test]
    fn holes_are_not_counted_as_data() {
        let line = "a line of a log\n".repeat(100);
        let length = line.len() as u64;
        for begin in [0, 1_000, 4_096, 5_000, 1 << 20, 500 << 30] {
            let file = sparse(&[(begin, &line)], begin + length);
            assert_eq!(data_bytes(&file, 0, begin + length).expect("read"), length, "data begins at {begin}");
            assert_eq!(data_bytes(&file, begin + 5, begin + length).expect("read"), length - 5);
        }
        let file = sparse(&[(0, &line), (100_000, &line), (300 << 30, &line)], 584 << 30);
        assert_eq!(data_bytes(&file, 0, 584 << 30).expect("read"), 3 * length);
        assert_eq!(end_of_data(&file, 0, 584 << 30).expect("read"), (300 << 30) + length);
        assert_eq!(end_of_data(&file, (300 << 30) + length, 584 << 30).expect("read"), (300 << 30) + length);
    }

    #[test]
    fn bytes_of_binary_records_count_also_if_they_are_zero() {
        let record = [&[7_u8, 0, 0, 0][..], &[0; 20], b"pts/0", &[0; 40]].concat();
        let file = tempfile::tempfile().expect("a file");
        file.write_all_at(&record.repeat(3), 0).expect("written");
        let file = File::from(file);
        let size = 3 * record.len() as u64;
        assert_eq!(data_bytes(&file, 0, size).expect("read"), size);
        assert_eq!(data_bytes(&file, size / 3, size).expect("read"), 2 * size / 3);
    }

    #[test]
    fn a_file_system_that_does_not_know_holes_is_read() {
        let line = "a line of a log\n";
        let file = tempfile::tempfile().expect("a file");
        // On such a file system, written NUL bytes look like a hole.
        file.write_all_at(&vec![0; 300_000], 0).expect("written");
        file.write_all_at(line.as_bytes(), 300_000).expect("written");
        assert_eq!(data_bytes(&file.into(), 0, 300_016).expect("read"), 16);
    }
}
