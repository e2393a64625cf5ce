//! Report files with one line per record, which can be of any size. The signature comes first in the archive and needs
//! their hashes, so they are generated twice: once to hash them and once to send them. Only one bit per record is kept
//! in memory.
//!
//! Two of a report's files are of this kind: the excerpt of the journal, and the list of refused requests. In the first
//! pass, `Draft` hashes each line, and notes in a bit whether the record is *shown*, that is, disclosed. In the second,
//! `Lines` gets the same records again, and reproduces the lines from those bits.

use quartermaster_core::codec::sha256::Hasher;
use quartermaster_core::domain::engine::record::StoredRecord;

use super::archive::{File, Part};
use super::{Describe, excerpt, refusal_row};
use crate::audit::{VerifyError, chain, invalid};
use crate::csv;

/// The kind of lines in a file.
#[derive(Clone, Copy)]
pub(super) enum Kind {
    /// Every record, either in full or as a hash.
    Excerpt,
    /// A row for each listed refusal.
    Refusals(Describe),
}

/// Lines that have yet to be generated from audit records.
pub struct Lines {
    kind: Kind,
    /// The sequence number after which the next record comes.
    after: u64,
    /// The sequence number of the last record that has a line, or 0 if there is none.
    last: u64,
    /// One bit per record, set if the record is included in full.
    shown: Vec<u8>,
    /// The index of the next record's bit.
    next_bit: usize,
}

impl Lines {
    /// Returns the sequence number after which more records are needed, or `None` when all lines have been generated.
    #[must_use]
    pub fn after(&self) -> Option<u64> {
        (self.after < self.last).then_some(self.after)
    }

    /// Generates the lines for the next audit records. Records after the last one are ignored.
    ///
    /// # Errors
    /// Fails if a record is missing or cannot be read.
    pub fn write(&mut self, records: &[StoredRecord]) -> Result<String, VerifyError> {
        let records = &records[..records.partition_point(|stored| stored.seq <= self.last)];
        self.after = records.last().ok_or_else(|| invalid(format!("record {} is missing", self.last)))?.seq;

        let mut text = String::new();
        for stored in records {
            let mask: u8 = 1 << (self.next_bit % 8);
            let is_shown = self.shown.get(self.next_bit / 8).is_some_and(|byte| byte & mask != 0);
            self.next_bit += 1;
            match self.kind {
                Kind::Excerpt => text += &excerpt::line_of(stored, is_shown),
                Kind::Refusals(describe) if is_shown => {
                    text += &csv::line(refusal_row(&chain::decode(stored.seq, &stored.bytes)?, describe));
                }
                Kind::Refusals(_) => {}
            }
        }
        Ok(text)
    }
}

/// A file during the first pass, in which it is only hashed.
pub(super) struct Draft {
    /// The text before the first record's line.
    head: String,
    lines: Lines,
    bytes: u64,
    hasher: Hasher,
}

impl Draft {
    pub(super) fn new(kind: Kind, head: String) -> Draft {
        let mut hasher = Hasher::default();
        hasher.update(head.as_bytes());
        let lines = Lines { kind, after: 0, last: 0, shown: Vec::new(), next_bit: 0 };
        Draft { bytes: head.len() as u64, head, lines, hasher }
    }

    /// Adds the next audit record and its line, which may be empty.
    pub(super) fn add(&mut self, seq: u64, is_shown: bool, line: &str) {
        let lines = &mut self.lines;
        if lines.last == 0 {
            // No record has had a line yet, so move the start of the second pass up to this one.
            lines.after = seq - 1;
            lines.next_bit = 0;
        }

        if is_shown {
            lines.shown.resize(lines.next_bit / 8 + 1, 0);
            lines.shown[lines.next_bit / 8] |= 1 << (lines.next_bit % 8);
        }
        lines.next_bit += 1;

        if !line.is_empty() {
            lines.last = seq;
            self.bytes += line.len() as u64;
            self.hasher.update(line.as_bytes());
        }
    }

    /// Appends `tail`, and returns the file with its lines rewound for the second pass.
    pub(super) fn finish(mut self, name: &'static str, tail: &str) -> File {
        self.hasher.update(tail.as_bytes());
        let lines = Part::Lines(Lines { next_bit: 0, ..self.lines });
        let parts = vec![Part::Bytes(self.head.into()), lines, Part::Bytes(tail.into())];
        File { name, bytes: self.bytes + tail.len() as u64, hash: self.hasher.finish(), parts }
    }
}
