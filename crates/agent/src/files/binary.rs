//! Tells binary files, such as the systemd journal, from logs. Only the beginning decides, because a crash can leave NUL
//! bytes anywhere else in a log. A NUL in the first line is not enough, because some devices end each line with one.

use std::io;

use rustix::fs::SeekFrom;

use crate::files::file::HEAD_BYTES;
use crate::files::watched::File;

/// Maximum number of NUL bytes that are read to find the end of a leading hole. A file with more is taken for a log.
const MAX_SKIPPED_BYTES: u64 = 8 << 10;

/// Returns true if the first `size` bytes of a file are binary data.
pub(crate) fn is_binary(file: &File, size: u64) -> io::Result<bool> {
    let read = |from: u64, length: u64| -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; size.saturating_sub(from).min(length) as usize];
        let filled = file.fill(&mut bytes, from)?;
        bytes.truncate(filled);
        Ok(bytes)
    };

    let mut from = 0;
    let mut head = read(from, HEAD_BYTES)?;
    if head.iter().all(|byte| *byte == 0) {
        from = file.seek(SeekFrom::Data(0)).unwrap_or(0);
        head = read(from, MAX_SKIPPED_BYTES)?;
    }
    let hole = (head.len() - after_hole(&head).len()) as u64;
    Ok(has_early_nul(&head) && has_many_controls(&read(from + hole, HEAD_BYTES)?))
}

/// Like [`is_binary`], for the beginning of an archive's content.
pub(crate) fn has_binary_start(bytes: &[u8]) -> bool {
    has_early_nul(bytes) && has_many_controls(after_hole(bytes))
}

/// Returns true if the first line after any hole has a NUL byte, and is not UTF-16.
pub(crate) fn has_early_nul(bytes: &[u8]) -> bool {
    let text = after_hole(bytes);
    let line = &text[..memchr::memchr(b'\n', text).unwrap_or(text.len())];
    line.contains(&0) && !is_utf16(line)
}

/// Returns true if over a twentieth of the bytes are control characters other than whitespace and the ESC of colors.
fn has_many_controls(bytes: &[u8]) -> bool {
    let controls = bytes.iter().filter(|byte| byte.is_ascii_control() && !matches!(byte, b'\t'..=b'\r' | 0x1b));
    controls.count() * 20 > bytes.len()
}

fn after_hole(bytes: &[u8]) -> &[u8] {
    &bytes[bytes.iter().take_while(|byte| **byte == 0).count()..]
}

/// Returns true if a line has a byte order mark, or its NUL bytes are mostly the upper halves of ASCII characters.
fn is_utf16(line: &[u8]) -> bool {
    if line.starts_with(b"\xff\xfe") || line.starts_with(b"\xfe\xff") {
        return true;
    }

    let nuls = |parity| line.iter().skip(parity).step_by(2).filter(|byte| **byte == 0).count();
    let upper = nuls(0).max(nuls(1));
    let lower = nuls(0).min(nuls(1));
    upper * 16 >= line.len() && lower * 8 <= upper
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::FileExt as _;

    use super::*;

    fn is_binary_at(offset: u64, bytes: &[u8]) -> bool {
        let file = tempfile::tempfile().unwrap();
        file.write_all_at(bytes, offset).unwrap();
        is_binary(&file.into(), offset + bytes.len() as u64).unwrap()
    }

    #[test]
    fn the_headers_of_binary_formats_are_recognized() {
        let journal = [&b"LPKSHHRH\x02\0\0\0\x1c\0\0\0\x01"[..], &[0; 7], &[0xa7; 64]].concat();
        let btmp = [&b"\x06\0\0\0\x39\x30\0\0ssh:notty"[..], &[0; 27], b"root", &[0; 28]].concat();
        let heap_dump = b"JAVA PROFILE 1.0.2\0\0\0\0\x08\0\0\x01\x93".to_vec();
        for bytes in [journal, btmp, heap_dump, b"SQLite format 3\0\x10\0\x01\x01\0\x40".to_vec()] {
            assert!(is_binary_at(0, &bytes) && is_binary_at(292_000, &bytes), "{bytes:?}");
        }
    }

    #[test]
    fn text_is_not_binary_in_utf_16_with_a_few_nuls_or_beside_holes() {
        let mut texts = vec![b"started\n\0\0\0\0\0\0\0\0started again\n".to_vec(), b"no end".to_vec(), Vec::new()];
        texts.push(b"<134>fw1 \x1b[31mdeny\x1b[0m\ttcp 192.0.2.17:443\0\r\n".repeat(40));
        texts.push(b"8=FIX.4.4\x019=5\x0135=0\x0110=163\x01\n".repeat(40));
        for text in ["10:00:01 started\r\n", "10:00:01 一般 служба запущена\n", "\u{feff}一般\n"] {
            texts.push(text.encode_utf16().flat_map(u16::to_le_bytes).collect());
            texts.push(text.encode_utf16().flat_map(u16::to_be_bytes).collect());
        }
        for text in texts {
            assert!([0, 8, 1_000, 1 << 30].iter().all(|offset| !is_binary_at(*offset, &text)), "{text:?}");
        }
    }
}
