//! Files of a report that have a line for each record, and so can have any size. The signature comes first in the archive and
//! needs their hashes. So they are made twice: to be hashed, and to be sent. In between, a record takes one bit.

use quartermaster_core::codec::sha256::Hasher;
use quartermaster_core::domain::record::Stored;

use super::archive::{File, Part};
use super::{Describe, excerpt, refusal_row};
use crate::audit::{VerifyError, chain, invalid};
use crate::csv;

/// What the lines of a file are.
#[derive(Clone, Copy)]
pub(super) enum Kind {
    /// Each record, shown or as its hash.
    Excerpt,
    /// A row for each record that is shown.
    Refusals(Describe),
}

/// Lines that are still to be made from audit records.
pub struct Lines {
    kind: Kind,
    /// The positions before the next record, and of the last one.
    after: u64,
    last: u64,
    /// A bit for each record: whether it is shown.
    shown: Vec<u8>,
    /// The index of the next record's bit.
    next: usize,
}

impl Lines {
    /// The position after which it needs records; `None` when all lines are made.
    #[must_use]
    pub fn after(&self) -> Option<u64> {
        (self.after < self.last).then_some(self.after)
    }

    /// The lines of the next audit records. Records beyond its last one are ignored.
    ///
    /// # Errors
    /// When a record is missing or cannot be read.
    pub fn write(&mut self, records: &[Stored]) -> Result<String, VerifyError> {
        let records = &records[..records.partition_point(|stored| stored.seq <= self.last)];
        self.after = records.last().ok_or_else(|| invalid(format!("record {} is missing", self.last)))?.seq;
        let mut text = String::new();
        for stored in records {
            let is_shown = self.shown.get(self.next / 8).is_some_and(|bits| bits >> (self.next % 8) & 1 == 1);
            self.next += 1;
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

/// Such a file while it is hashed.
pub(super) struct Draft {
    head: String,
    lines: Lines,
    bytes: u64,
    hasher: Hasher,
}

impl Draft {
    pub(super) fn new(kind: Kind, head: String) -> Draft {
        let mut hasher = Hasher::default();
        hasher.update(head.as_bytes());
        let lines = Lines { kind, after: 0, last: 0, shown: Vec::new(), next: 0 };
        Draft { bytes: head.len() as u64, head, lines, hasher }
    }

    /// Takes the next audit record with its line, which may be empty.
    pub(super) fn add(&mut self, seq: u64, is_shown: bool, line: &str) {
        let lines = &mut self.lines;
        if lines.last == 0 {
            // nothing before the first line has to be read again
            (lines.after, lines.next) = (seq - 1, 0);
        }
        if is_shown {
            lines.shown.resize(lines.next / 8 + 1, 0);
            lines.shown[lines.next / 8] |= 1 << (lines.next % 8);
        }
        lines.next += 1;
        if !line.is_empty() {
            lines.last = seq;
            self.bytes += line.len() as u64;
            self.hasher.update(line.as_bytes());
        }
    }

    pub(super) fn finish(mut self, name: &'static str, tail: &str) -> File {
        self.hasher.update(tail.as_bytes());
        let lines = Part::Lines(Lines { next: 0, ..self.lines });
        let parts = vec![Part::Bytes(self.head.into()), lines, Part::Bytes(tail.into())];
        File { name, bytes: self.bytes + tail.len() as u64, hash: self.hasher.finish(), parts }
    }
}
