//! The excerpt of the audit chain in a report. Each line has a keyword, a sequence number and a value:
//!
//! - `start`: the chain's head before the first record;
//! - `record`: a record's bytes in base64;
//! - `hash`: the hash of a record that is omitted;
//! - `end`: the resulting head of the chain.
//!
//! Each record changes the head to `blake3(head, blake3(record))`. The hash of an omitted record is therefore enough to
//! recompute the chain, without revealing that record.
//!
//! With the excerpt, an auditor can check the report's rows against the records that they cite.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hex::FromHex as _;
use quartermaster_core::codec::blake3::blake3;
use quartermaster_core::codec::sha256::Hash;
use quartermaster_core::domain::engine::record::{Record, StoredRecord};

use super::archive::File;
use super::lines::{Draft, Kind};
use crate::audit::{Chain, Position, VerifyError, chain, from_newer_release, invalid};

pub(super) const FILE: &str = "journal.txt";

/// Writes the excerpt.
#[derive(Default)]
pub(super) struct Excerpt {
    /// The file so far, or `None` before its first record.
    draft: Option<Draft>,
    /// The last record that should have been shown, but precedes rules version 6. Until then, the chain hashed each
    /// record's bytes directly, so no record could be replaced by its hash. The excerpt only starts after such records.
    too_old: Option<u64>,
    /// The end of the excerpt, if it is before the report's position.
    end: Option<Chain>,
}

impl Excerpt {
    /// Adds a record, given the chain before and after it. `has_begun` is true once the report's period has begun,
    /// which starts the excerpt. The record is included in full if `is_shown` is true, and otherwise as a hash.
    pub(super) fn add(
        &mut self,
        before: &Chain,
        after: &Chain,
        stored: &StoredRecord,
        has_begun: bool,
        is_shown: bool,
    ) {
        if self.end.is_some() || (self.draft.is_none() && !has_begun) {
            return;
        }
        if !after.rules.chains_record_hashes() {
            // Even a new cluster starts with a few such records, so a note is only due if one was to be shown.
            if is_shown {
                self.too_old = Some(after.seq);
            }
            return;
        }

        let draft = self.draft.get_or_insert_with(|| start(before.seq, &before.head));
        draft.add(stored.seq, is_shown, &line_of(stored, is_shown));
    }

    /// Ends the excerpt at this record, unless it has already ended.
    pub(super) fn end_at(&mut self, chain: Chain) {
        self.end.get_or_insert(chain);
    }

    pub(super) fn notes(&self) -> impl Iterator<Item = String> {
        let old = |seq| {
            format!(
                "Records up to {seq} predate rules version 6, so the rows based on them are protected only by the \
                report's signature."
            )
        };
        let short = |end: Chain| {
            format!("{FILE} was shortened, so it cannot be checked against signed positions after record {}.", end.seq)
        };
        self.too_old.map(old).into_iter().chain(self.end.map(short))
    }

    pub(super) fn finish(self, position: &Position) -> File {
        let (seq, head) = self.end.map_or((position.seq, position.audit), |end| (end.seq, end.head));
        self.draft.unwrap_or_else(|| start(seq, &head)).finish(FILE, &line("end", seq, &head))
    }
}

fn start(seq: u64, head: &Hash) -> Draft {
    Draft::new(Kind::Excerpt, line("start", seq, head))
}

pub(super) fn line_of(stored: &StoredRecord, is_shown: bool) -> String {
    if is_shown {
        format!("record {} {}\n", stored.seq, STANDARD.encode(&stored.bytes))
    } else {
        line("hash", stored.seq, &blake3(&[&stored.bytes]))
    }
}

fn line(word: &str, seq: u64, hash: &Hash) -> String {
    format!("{word} {seq} {}\n", hex::encode(hash))
}

/// Recomputes the chain of an excerpt and returns its last sequence number and head. `visit` is called for every line
/// with its sequence number, the chain's head, and the record if it is included in full. The caller must have
/// verified the signature.
pub(super) fn read(
    lines: impl Iterator<Item = Result<String, VerifyError>>,
    mut visit: impl FnMut(u64, &Hash, Option<Record>) -> Result<(), VerifyError>,
) -> Result<(u64, Hash), VerifyError> {
    let mut lines = lines.zip(1_u64..).peekable();
    let mut previous: Option<(u64, Hash)> = None;
    while let Some((line, number)) = lines.next() {
        let line = line?;
        let broken = || invalid(format!("the hash chain in {FILE} is broken at line {number}"));
        let (keyword, rest) = line.split_once(' ').ok_or_else(broken)?;
        let (seq, value) = rest.split_once(' ').ok_or_else(broken)?;
        let seq: u64 = seq.parse().map_err(|_no_number| broken())?;
        let hash = || Hash::from_hex(value).map_err(|_not_hex| broken());

        // Only `start` has no previous line, and only `end` has no next one.
        let (head, record) = match (keyword, previous, lines.peek()) {
            ("start", None, Some(_)) => (hash()?, None),
            ("hash", Some((last, head)), Some(_)) if seq > last => (blake3(&[&head, &hash()?]), None),
            ("record", Some((last, head)), Some(_)) if seq > last => {
                let bytes = STANDARD.decode(value).map_err(|_no_base64| broken())?;
                let record = Record::decode(&bytes).map_err(|_unknown| from_newer_release(&format!("record {seq}")))?;
                (blake3(&[&head, &blake3(&[&bytes])]), Some(chain::check_sequence(seq, record)?))
            }
            ("end", Some((last, head)), None) if seq >= last && head == hash()? => (head, None),
            _other => return Err(broken()),
        };

        visit(seq, &head, record)?;
        previous = Some((seq, head));
    }
    previous.ok_or_else(|| invalid(format!("{FILE} is empty")))
}
