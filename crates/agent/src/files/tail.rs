//! Chooses the last bytes of a log that its fingerprint covers.
//!
//! A fixed number of bytes does not identify a log: JSON lines often end in the same fields, and a stack trace recurs.
//! What differs is the beginning of a record, with its time or number, so the tail reaches back to that.

use std::io;

use crate::files::file::bytes_at;
use crate::files::watched::File;

/// Minimum length of a tail, unless the file is shorter.
pub(crate) const MIN_TAIL_BYTES: u64 = 256;
/// Maximum length of a tail.
pub(crate) const MAX_TAIL_BYTES: u64 = 32 << 10;
/// The number of bytes that are read first. They contain the last record of most logs.
const USUAL_RECORD_BYTES: u64 = 2 << 10;

/// The tail that was found in the last bytes of a log.
#[derive(Debug, PartialEq, Eq)]
struct Tail {
    length: usize,
    /// False if earlier bytes may contain a better beginning.
    is_final: bool,
}

/// Reads the tail before `offset`. Returns `None` if the file is shorter.
pub(crate) fn read_tail(file: &File, offset: u64) -> io::Result<Option<Vec<u8>>> {
    let mut length = offset.min(USUAL_RECORD_BYTES);
    loop {
        let Some(mut bytes) = bytes_at(file, offset - length, length)? else { return Ok(None) };
        let tail = find_tail(&bytes, length == offset);
        if tail.is_final || length == MAX_TAIL_BYTES {
            return Ok(Some(bytes.split_off(bytes.len() - tail.length)));
        }
        length = offset.min(MAX_TAIL_BYTES);
    }
}

/// Returns the tail of a log of `size` bytes, given at least [`MAX_TAIL_BYTES`] of its end.
pub(crate) fn tail_of(end: &[u8], size: u64) -> &[u8] {
    let end = &end[end.len().saturating_sub(MAX_TAIL_BYTES as usize)..];
    &end[end.len() - find_tail(end, end.len() as u64 == size).length..]
}

/// Finds the start of the last record in the last `bytes` of a log, by walking back over the lines.
///
/// A line with a time of day begins a record. Failing that, the last unindented line with any digit does. The search
/// for a time ends early once such a line is known and [`MIN_TAIL_BYTES`] are covered, unless those bytes include
/// indented lines. They suggest a stack trace, whose message often has a number too:
///
/// ```text
/// 23:59:07 request failed      <- the tail begins here
/// IOException: error 104
///     at Socket.read           (and 20 more such lines)
/// ```
fn find_tail(bytes: &[u8], is_whole_file: bool) -> Tail {
    let min_length = bytes.len().min(MIN_TAIL_BYTES as usize);
    // Text begins after the last NUL byte, so the tail of a binary file stays short.
    let text = &bytes[memchr::memrchr(0, bytes).map_or(0, |at| at + 1)..];
    let has_first_line = is_whole_file || text.len() < bytes.len();
    let line_starts = memchr::memrchr_iter(b'\n', text).map(|at| at + 1).chain(has_first_line.then_some(0));

    let mut end = text.len();
    let mut ends_in_trace = false;
    // This is the tail's length if it begins at the last unindented line with a digit.
    let mut numbered_length = None;
    for start in line_starts {
        let line = &text[start..end];
        let length = min_length.max(text.len() - start);
        if has_time_of_day(line) {
            return Tail { length, is_final: true };
        }

        if matches!(line.first(), Some(b' ' | b'\t')) {
            ends_in_trace |= text.len() - end < min_length;
        } else if numbered_length.is_none() && line.iter().any(u8::is_ascii_digit) {
            numbered_length = Some(length);
        }
        if numbered_length.is_some() && !ends_in_trace && text.len() - start >= min_length {
            return Tail { length: numbered_length.unwrap_or(length), is_final: true };
        }
        end = start;
    }
    Tail { length: numbered_length.unwrap_or(min_length), is_final: has_first_line }
}

/// Returns true if a line contains text such as `23:59:07`.
fn has_time_of_day(line: &[u8]) -> bool {
    memchr::memchr_iter(b':', line).any(|at| {
        let around = at.checked_sub(1).and_then(|from| line.get(from..at + 5));
        matches!(around, Some([b'0'..=b'9', b':', b'0'..=b'5', b'0'..=b'9', b':', b'0'..=b'5']))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tail_reaches_back_to_the_beginning_of_the_last_record() {
        let earlier = "10:00:00 an earlier line\n".repeat(200);
        let frames = "\tat shop.Cart.add(Cart.java:17)\n".repeat(100);
        for record in [
            format!("{{\"time\":\"2026-11-25T10:00:01Z\",\"service\":\"{}\"}}\n", "x".repeat(400)),
            format!("10:00:01 request failed\njava.io.IOException: status 503\n{frames}"),
            format!("10:00:01 request failed\nTraceback:\n{frames}ValueError: status 503\n"),
            format!("17 {}\n", "x".repeat(400)),
        ] {
            let log = format!("{earlier}{record}");
            assert_eq!(tail_of(log.as_bytes(), log.len() as u64), record.as_bytes());
        }
    }

    #[test]
    fn short_records_and_binary_files_have_the_shortest_tail() {
        let binary = [&b"10:00:00 "[..], &[7; 500], &[0], &[7; 100]].concat();
        for log in [b"10:00:00 a line\n".repeat(100), b"no number\n".repeat(10_000), binary] {
            assert_eq!(tail_of(&log, log.len() as u64).len(), 256);
        }
        assert_eq!(tail_of(b"short", 5), b"short");
    }
}
