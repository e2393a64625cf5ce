//! Turns a write-ahead log into one that an earlier release has created.

use std::fs::OpenOptions;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

/// The mark with which releases before 0.14 created the file.
pub const FIRST_MARK: [u8; 8] = *b"qmprom01";
const PAGE_BYTES: usize = 4096;
/// Size of a record's mark, sequence number and length.
const HEAD_BYTES: usize = 20;

/// Gives every record the first mark, and the checksum that goes with it.
pub fn use_first_mark(path: &Path) {
    let file = OpenOptions::new().read(true).write(true).open(path).expect("the log opens");
    let read = |offset: u64, length: usize| {
        let mut bytes = vec![0; length];
        file.read_exact_at(&mut bytes, offset).expect("the log is read");
        bytes
    };
    let mark = read(0, FIRST_MARK.len());

    for offset in (0..file.metadata().expect("the log has a size").len()).step_by(PAGE_BYTES) {
        let head = read(offset, HEAD_BYTES);
        if head.starts_with(&mark) {
            let length = u32::from_be_bytes(*head.last_chunk().expect("a length"));
            let mut record = read(offset, HEAD_BYTES + length as usize);
            record[..FIRST_MARK.len()].copy_from_slice(&FIRST_MARK);
            record.extend(crc32fast::hash(&record).to_be_bytes());
            file.write_all_at(&record, offset).expect("the log is written");
        }
    }
}
