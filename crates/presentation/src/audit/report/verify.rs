//! Verifies a report offline: its signature, the hash chain of its excerpt, and every row that cites a record.
//!
//! The first cell of a row is the number of the journal record that its figures come from. The excerpt and the tables
//! are read side by side, in the order of these numbers. Each record that the excerpt shows in full is turned into rows
//! again, and a row that cites it must start with the same cells. Such a row is *proved*. A row that cites no record,
//! or one outside the excerpt, is only *signed*. Any other row fails the verification.
//!
//! An auditor who kept an earlier signed position can use it to detect that the journal was rewritten.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{Cursor, Read, Seek};
use std::iter::Peekable;

use quartermaster_core::codec::sha256::Hash;
use quartermaster_core::domain::engine::record::{Outcome, Record};

use super::columns::{DAYS, POOL_DAYS, REFUSALS, STACK_DAYS};
use super::days::{total_cells, totals_in, use_cells};
use super::table::{Layout, MAX_ROWS, MAX_TABLE_BYTES};
use super::{archive, excerpt, refusal_cells};
use crate::audit::{JournalHashes, Position, VerifyError, from_newer_release, invalid};
use crate::csv;

/// A report that has passed verification.
#[derive(Debug)]
pub struct VerifiedReport {
    /// The journal position at which the report was created.
    pub position: Position,
    /// The node that signed the report.
    pub node: u64,
    /// The first day of the period.
    pub from: String,
    /// The last day of the period.
    pub to: String,
    /// Caveats for the reader.
    pub notes: Vec<String>,
    /// Number of records that are included in full.
    pub records_shown: usize,
    /// Number of records that are included only as a hash.
    pub records_left_out: usize,
    /// Number of usage and refusal rows that match an included record.
    pub rows_proved: usize,
    /// Number of usage and refusal rows that only the signature vouches for.
    pub rows_signed: usize,
    /// The hash of the whole file.
    pub sha256: Hash,
    /// The first and last sequence numbers of the excerpt.
    covers: (u64, u64),
    /// The audit chain's head at each requested position.
    heads: BTreeMap<u64, Hash>,
}

impl VerifiedReport {
    /// Checks that the report comes from the same journal as a signed position that was passed to [`verify_stream`].
    ///
    /// # Errors
    /// Fails if the journals differ, or the position is outside the report's excerpt.
    pub fn compare(&self, position: &Position) -> Result<(), VerifyError> {
        let (start, end) = self.covers;
        let seq = position.seq;
        if !(start..=end).contains(&seq) {
            return Err(invalid(format!(
                "the signed position refers to record {seq}, but the report covers only records {start} to {end}"
            )));
        }
        position.compare(self.heads.get(&seq).map(|audit| JournalHashes { audit: *audit, digest: None }))
    }
}

/// Verifies a report in memory, without comparing it to any position.
///
/// # Errors
/// As [`verify_stream`].
pub fn verify(bytes: &[u8], authority: &str) -> Result<VerifiedReport, VerifyError> {
    verify_stream(Cursor::new(bytes), authority, &[])
}

/// Verifies a report against its cluster's CA certificate (PEM). The result can be compared with `positions`. Memory use
/// does not depend on the number of records.
///
/// # Errors
/// Fails if the file is not a report, was modified, or contradicts its own records.
pub fn verify_stream(
    source: impl Read + Seek,
    authority: &str,
    positions: &[Position],
) -> Result<VerifiedReport, VerifyError> {
    let report = archive::open(source, authority)?;
    let mut tables = BTreeMap::new();
    for layout in [&STACK_DAYS, &POOL_DAYS, &DAYS, &REFUSALS] {
        tables.insert(layout.file, Rows::new(layout, report.lines(layout.file)?)?);
    }

    let mut start = None;
    let mut heads = BTreeMap::new();
    let mut lines = 0;
    let mut records_shown = 0;
    let (end, head) = excerpt::read(report.lines(excerpt::FILE)?, |seq, head, record| {
        let start = *start.get_or_insert(seq);
        lines += 1;

        // Each position ends up with the head of the last line at or before it.
        for position in positions.iter().filter(|position| seq <= position.seq) {
            heads.insert(position.seq, *head);
        }

        let Some(record) = record else { return Ok(()) };
        records_shown += 1;
        let proved = rows_of(&record);
        tables.values_mut().try_for_each(|rows| rows.check(start, seq, &proved))
    })?;

    // A shortened excerpt ends before the report's position. Any other must end exactly there.
    let position = report.position.clone();
    let start = start.unwrap_or(end);
    if end >= position.seq && (end, head) != (position.seq, position.audit) {
        return Err(invalid("the report's records do not match its signed position"));
    }
    tables.values_mut().try_for_each(|rows| rows.finish(start, end))?;

    Ok(VerifiedReport {
        position,
        node: report.node,
        from: report.note.field("from")?,
        to: report.note.field("to")?,
        notes: report.note.all("note").map(str::to_owned).collect(),
        records_shown,
        // The `start` and `end` lines are not records.
        records_left_out: lines - 2 - records_shown,
        rows_proved: tables.values().map(|rows| rows.proved).sum(),
        rows_signed: tables.values().map(|rows| rows.signed).sum(),
        sha256: report.sha256,
        covers: (start, end),
        heads,
    })
}

/// A row with the sequence number of the record that it cites, or 0 if it cites none.
type Row = Result<(u64, String), VerifyError>;

/// The rows of a table in the order of their records, so that they can be read along with the excerpt.
struct Rows<'a> {
    file: &'static str,
    rest: Peekable<Box<dyn Iterator<Item = Row> + 'a>>,
    proved: usize,
    signed: usize,
}

impl<'a> Rows<'a> {
    fn new(
        layout: &Layout,
        mut lines: impl Iterator<Item = Result<String, VerifyError>> + 'a,
    ) -> Result<Self, VerifyError> {
        let file = layout.file;
        if lines.next().transpose()?.unwrap_or_default() + "\n" != layout.head() {
            return Err(from_newer_release(&format!("the columns of {file}")));
        }

        let cited = |row: &str| row.split(',').next().and_then(|cell| cell.parse().ok()).unwrap_or(0);
        let mut rest: Box<dyn Iterator<Item = Row>> = Box::new(lines.map(move |row| row.map(|row| (cited(&row), row))));

        // Refusals are already in that order, and their table is the only unbounded one.
        if file != REFUSALS.file {
            let mut rows = Vec::new();
            let mut bytes = 0;
            for row in rest {
                if rows.len() >= MAX_ROWS || bytes >= MAX_TABLE_BYTES {
                    return Err(invalid(format!("{file} is too long")));
                }
                let (cited, row) = row?;
                bytes += row.len();
                rows.push((cited, row));
            }
            rows.sort_by_key(|(cited, _)| *cited);
            rest = Box::new(rows.into_iter().map(Ok));
        }
        Ok(Rows { file, rest: rest.peekable(), proved: 0, signed: 0 })
    }

    /// Checks the rows up to record `seq`, which proves those that begin with the cells in `proved`. `start` is the
    /// last record before the excerpt.
    fn check(&mut self, start: u64, seq: u64, proved: &[(&str, Vec<String>)]) -> Result<(), VerifyError> {
        let own = proved.iter().filter(|(file, _)| *file == self.file);
        // Each prefix ends with a comma, so that a last cell of `10` does not match `100`.
        let mut prefixes: BTreeSet<String> = own.map(|(_, cells)| csv::line(cells).replace('\n', ",")).collect();

        let is_later = |row: &Row| matches!(row, Ok((cited, _)) if *cited > seq);
        while let Some(row) = self.rest.next_if(|row| !is_later(row)) {
            let (cited, row) = row?;
            // The row cites no record (0), or one from before the excerpt.
            if cited <= start {
                self.signed += 1;
                continue;
            }

            // If one of the prefixes starts this row, it is the greatest one that does not sort after the row. It is
            // then removed, so that a duplicate of the row fails.
            let nearest = prefixes.range::<String, _>(..=&row).next_back();
            let Some(prefix) = nearest.filter(|prefix| row.starts_with(*prefix)).cloned() else {
                return Err(self.disagrees(cited));
            };
            prefixes.remove(&prefix);
            self.proved += 1;
        }
        Ok(())
    }

    /// Checks that the remaining rows cite no record of the excerpt.
    fn finish(&mut self, start: u64, end: u64) -> Result<(), VerifyError> {
        while let Some((cited, _)) = self.rest.next().transpose()? {
            if start < cited && cited <= end {
                return Err(self.disagrees(cited));
            }
            self.signed += 1;
        }
        Ok(())
    }

    fn disagrees(&self, seq: u64) -> VerifyError {
        invalid(format!("a row in {} does not match record {seq}", self.file))
    }
}

/// Returns the file name and leading cells of each row that a record proves.
fn rows_of(record: &Record) -> Vec<(&'static str, Vec<String>)> {
    if matches!(record.outcome, Outcome::Refused(_)) {
        return vec![(REFUSALS.file, refusal_cells(record))];
    }

    let seq = Some(record.seq);
    let mut rows = Vec::new();
    for (day, totals) in record.outcome.events().iter().filter_map(totals_in) {
        rows.push((DAYS.file, total_cells(seq, day, totals)));
        rows.extend(totals.stacks.iter().map(|(stack, used)| (STACK_DAYS.file, use_cells(seq, day, stack, *used))));
        rows.extend(totals.pools.iter().map(|(pool, used)| (POOL_DAYS.file, use_cells(seq, day, pool, *used))));
    }
    rows
}
