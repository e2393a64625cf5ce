//! Record blocks: bulk records that are written together are stored as one database value, because the cost of a write
//! depends little on the value's size. The key is the sequence number of the last record.

use super::state_db::{Retention, StoredRow};

/// A block is full once it has this many bytes (about 50 small reports). Reading one row requires reading its whole
/// block.
const FULL_BYTES: usize = 16 << 10;

/// A block that is being filled.
#[derive(Default)]
pub(super) struct RecordBlock {
    last: u64,
    /// Sequence number, length and bytes of each row.
    bytes: Vec<u8>,
}

impl RecordBlock {
    /// Adds the next row. Its parts are stored one after another.
    pub(super) fn add(&mut self, seq: u64, parts: &[&[u8]]) {
        let length = u32::try_from(parts.iter().map(|part| part.len()).sum::<usize>());
        self.bytes.extend_from_slice(&seq.to_be_bytes());
        self.bytes.extend_from_slice(&length.expect("a record is far below 4 GiB").to_be_bytes());
        parts.iter().for_each(|part| self.bytes.extend_from_slice(part));
        self.last = seq;
    }

    pub(super) fn is_full(&self) -> bool {
        self.bytes.len() >= FULL_BYTES
    }

    /// Passes the block and the sequence number of its last row to `put`, and empties it. Does nothing if it is empty.
    pub(super) fn take(&mut self, put: impl FnOnce(u64, &[u8])) {
        if !self.bytes.is_empty() {
            put(self.last, &self.bytes);
            self.bytes.clear();
        }
    }
}

/// Returns the rows of a block, or `None` if it is damaged.
pub(super) fn rows(mut bytes: &[u8]) -> Option<Vec<StoredRow>> {
    let mut rows = Vec::new();
    while !bytes.is_empty() {
        let (seq, rest) = bytes.split_first_chunk::<8>()?;
        let (length, rest) = rest.split_first_chunk::<4>()?;
        let (row, rest) = rest.split_at_checked(usize::try_from(u32::from_be_bytes(*length)).ok()?)?;
        rows.push(StoredRow { seq: u64::from_be_bytes(*seq), retention: Retention::Bulk, bytes: row.to_vec() });
        bytes = rest;
    }
    Some(rows)
}
