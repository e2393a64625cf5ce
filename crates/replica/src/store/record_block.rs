//! Record blocks: bulk records that are written together are stored as one database value, because the cost of a write
//! depends little on the value's size. The key is the sequence number of the last record.
//!
//! A block is a sequence of entries. The first byte of an entry gives its kind:
//!
//! - A plain row has a sequence number (whose first byte is 0), a length, and the row's bytes.
//! - [`HEADS`] precedes a position and the heads of both hash chains at that position.
//! - [`CHAINED`] precedes the record that continues those chains, and the beginning of its digest.
//!
//! Digests do not compress, so a chained row omits most of its digest, and the reader recomputes it from the heads.
//! Readers get the same bytes from both kinds of row. For example, if record 10 is an audit record, which is stored
//! elsewhere, then the bulk records 8, 9 and 11 are stored under the key 11 as:
//!
//! ```text
//! HEADS at 7 | CHAINED record 8 | CHAINED record 9 | HEADS at 10 | CHAINED record 11
//! ```

use quartermaster_core::codec::dictionary::{Reader, Writer};
use quartermaster_core::domain::command::Class;
use quartermaster_core::domain::state::{Heads, RULES_10};

use super::state_db::{Retention, StoredRow};

/// A block is full once it has this many bytes (about 50 small reports). Reading one row requires reading its whole
/// block.
const FULL_BYTES: usize = 16 << 10;
const HEADS: u8 = 0xFF;
const CHAINED: u8 = 0xFE;
/// Number of bytes of its digest that a chained row stores. Without them, a damaged record would be read with a
/// matching digest, and verification would blame a later record or, at the end of the journal, none.
const CHECK_BYTES: usize = 4;

/// A block that is being filled.
#[derive(Default)]
pub(super) struct RecordBlock {
    /// The sequence number of the last row.
    last: u64,
    /// The sequence number of the last chained row.
    last_chained: Option<u64>,
    bytes: Vec<u8>,
}

impl RecordBlock {
    /// Adds the next row. Its parts are stored one after another.
    pub(super) fn add(&mut self, seq: u64, parts: &[&[u8]]) {
        let length = u32::try_from(parts.iter().map(|part| part.len()).sum::<usize>());
        self.bytes.extend_from_slice(&seq.to_be_bytes());
        self.bytes.extend_from_slice(&length.expect("a record is far below 4 GiB").to_be_bytes());
        for part in parts {
            self.bytes.extend_from_slice(part);
        }
        self.last = seq;
    }

    /// Adds the row that follows `heads`, without most of its digest.
    pub(super) fn add_chained(&mut self, heads: &Heads, [digest, record]: [&[u8]; 2]) {
        // A reader sees only this block, so it needs the heads at the start and after each gap between chained rows.
        if self.last_chained != Some(heads.seq) {
            self.bytes.push(HEADS);
            self.bytes.extend_from_slice(&heads.seq.to_be_bytes());
            self.bytes.extend_from_slice(&heads.audit);
            self.bytes.extend_from_slice(&heads.bulk);
        }

        self.bytes.push(CHAINED);
        Writer::new(&mut self.bytes, 0).bytes(record);
        self.bytes.extend_from_slice(&digest[..CHECK_BYTES]);
        self.last = heads.seq + 1;
        self.last_chained = Some(self.last);
    }

    pub(super) fn is_full(&self) -> bool {
        self.bytes.len() >= FULL_BYTES
    }

    /// Passes the block and the sequence number of its last row to `put`, and empties it. Does nothing if it is empty.
    pub(super) fn take(&mut self, put: impl FnOnce(u64, &[u8])) {
        if !self.bytes.is_empty() {
            put(self.last, &self.bytes);
            self.bytes.clear();
            self.last_chained = None;
        }
    }
}

/// Returns the rows of a block, or `None` if it is damaged.
pub(super) fn rows(mut bytes: &[u8]) -> Option<Vec<StoredRow>> {
    let mut rows = Vec::new();
    let mut heads = None;
    while let Some((&tag, entry)) = bytes.split_first() {
        let (row, rest) = match tag {
            HEADS => {
                let (read, rest) = read_heads(entry)?;
                heads = Some(read);
                bytes = rest;
                continue;
            }
            CHAINED => read_chained(entry, heads.as_mut()?)?,
            _ => read_plain(bytes)?,
        };
        rows.push(row);
        bytes = rest;
    }
    Some(rows)
}

fn read_plain(bytes: &[u8]) -> Option<(StoredRow, &[u8])> {
    let (seq, rest) = bytes.split_first_chunk::<8>()?;
    let (length, rest) = rest.split_first_chunk::<4>()?;
    let (row, rest) = rest.split_at_checked(usize::try_from(u32::from_be_bytes(*length)).ok()?)?;
    Some((StoredRow { seq: u64::from_be_bytes(*seq), retention: Retention::Bulk, bytes: row.to_vec() }, rest))
}

fn read_heads(bytes: &[u8]) -> Option<(Heads, &[u8])> {
    let (seq, rest) = bytes.split_first_chunk::<8>()?;
    let (audit, rest) = rest.split_first_chunk::<32>()?;
    let (bulk, rest) = rest.split_first_chunk::<32>()?;
    Some((Heads { seq: u64::from_be_bytes(*seq), audit: *audit, bulk: *bulk }, rest))
}

/// Reads the row that follows `heads`, and advances them.
fn read_chained<'a>(bytes: &'a [u8], heads: &mut Heads) -> Option<(StoredRow, &'a [u8])> {
    let mut reader = Reader::new(bytes);
    let record = reader.bytes()?;
    let (check, rest) = reader.rest().split_at_checked(CHECK_BYTES)?;

    let seq = heads.seq.checked_add(1)?;
    // Chained rows were introduced with rules version 10, so they use that version's way of hashing.
    *heads = heads.after(RULES_10, Class::Bulk, record);
    let digest = heads.digest();
    // Use the stored beginning of the digest, so that a damaged record does not match its digest.
    let row = [check, &digest[CHECK_BYTES..], record].concat();
    Some((StoredRow { seq, retention: Retention::Bulk, bytes: row }, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chained_rows_keep_their_stored_layout() {
        let hash = |first: &[u8], second: &[u8]| *blake3::hash(&[first, second].concat()).as_bytes();
        let digest = hash(&[1; 32], &hash(&[2; 32], b"abc"));
        let parts: [&[u8]; 5] = [&[0xFF, 0, 0, 0, 0, 0, 0, 0, 7], &[1; 32], &[2; 32], b"\xFE\x03abc", &digest[..4]];
        let stored = parts.concat();

        let mut block = RecordBlock::default();
        block.add_chained(&Heads { seq: 7, audit: [1; 32], bulk: [2; 32] }, [&digest, b"abc"]);
        assert_eq!(block.bytes, stored);

        let row = StoredRow { seq: 8, retention: Retention::Bulk, bytes: [&digest[..], b"abc"].concat() };
        assert_eq!(rows(&stored), Some(vec![row]));
    }
}
