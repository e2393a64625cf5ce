//! Verifies a report without its cluster: the signature, the chain of its excerpt, and the rows that cite a record.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use super::columns::{DAYS, POOL_DAYS, REFUSALS, STACK_DAYS};
use super::days::{total_cells, totals_in, use_cells};
use super::{archive, excerpt, refusal_cells};
use crate::audit::{Found, Invalid, Position, invalid};
use crate::csv;
use crate::domain::name::Hash;
use crate::domain::record::{Outcome, Record};

/// A report that is as a node signed it.
#[derive(Debug)]
pub struct Verified {
    /// Where the journal stood when it was made.
    pub position: Position,
    /// The node that signed it.
    pub node: u64,
    /// Its first day.
    pub from: String,
    /// Its last day.
    pub to: String,
    /// What its reader must know.
    pub notes: Vec<String>,
    /// Records that it shows.
    pub records_shown: usize,
    /// Records of which it has the hash only.
    pub records_left_out: usize,
    /// Rows of volume and refusals that agree with a record that it shows.
    pub rows_proved: usize,
    /// Such rows that rest on the signature alone.
    pub rows_signed: usize,
    /// The audit chain's head at each position of the excerpt.
    heads: Vec<(u64, Hash)>,
}

impl Verified {
    /// Checks that the report's records are of the same journal as a signed position.
    ///
    /// # Errors
    /// When they are not, or the position is outside of the report's excerpt.
    pub fn compare(&self, position: &Position) -> Result<(), Invalid> {
        let [start, end] = [self.heads.first(), self.heads.last()].map(|line| line.map_or(0, |(seq, _)| *seq));
        let seq = position.seq;
        if !(start..=end).contains(&seq) {
            return Err(invalid(format!("it is of record {seq}, and the report covers only records {start} to {end}")));
        }
        let head = self.heads.iter().rfind(|(at, _)| *at <= seq);
        position.compare(head.map(|(_, audit)| Found { audit: *audit, digest: None }))
    }
}

/// Verifies a report with the certificate of its cluster's CA, as PEM.
///
/// # Errors
/// When it is no report, was changed, or contradicts its own records.
pub fn verify(bytes: &[u8], authority: &str) -> Result<Verified, Invalid> {
    let report = archive::open(bytes, authority)?;
    let mut proved: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
    let mut records_shown = 0;
    let heads = excerpt::read(report.file(excerpt::FILE)?, |record| {
        records_shown += 1;
        for (file, cells) in rows_of(record) {
            proved.entry(file).or_default().insert(csv::line(cells).replace('\n', ","));
        }
    })?;
    let position = report.position.clone();
    let (start, end) = match heads[..] {
        [(start, _), .., (end, head)] if end < position.seq || (end, head) == (position.seq, position.audit) => {
            (start, end)
        }
        _ => return Err(invalid("its records do not lead to its position")),
    };
    let (mut rows_proved, mut rows_signed) = (0, 0);
    for layout in [&STACK_DAYS, &POOL_DAYS, &DAYS, &REFUSALS] {
        let (file, beginnings) = (layout.file, proved.entry(layout.file).or_default());
        let rows = report.file(file)?.strip_prefix(&layout.head());
        for row in rows.ok_or_else(|| invalid(format!("{file} has other columns")))?.lines() {
            let cited = row.split(',').next().and_then(|cell| cell.parse::<u64>().ok());
            let Some(seq) = cited.filter(|seq| start < *seq && *seq <= end) else {
                rows_signed += 1;
                continue;
            };
            let nearest = beginnings.range::<str, _>((Bound::Unbounded, Bound::Included(row))).next_back();
            let Some(beginning) = nearest.filter(|beginning| row.starts_with(*beginning)).cloned() else {
                return Err(invalid(format!("a row of {file} does not agree with record {seq}")));
            };
            // Each proves one row only.
            beginnings.remove(&beginning);
            rows_proved += 1;
        }
    }
    Ok(Verified {
        position,
        node: report.node,
        from: report.note.field("from")?,
        to: report.note.field("to")?,
        notes: report.note.all("note").map(str::to_owned).collect(),
        records_shown,
        records_left_out: heads.len() - 2 - records_shown,
        rows_proved,
        rows_signed,
        heads,
    })
}

/// The rows that a record proves: their file, and their first cells.
fn rows_of(record: &Record) -> Vec<(&'static str, Vec<String>)> {
    if matches!(record.outcome, Outcome::Refused(_)) {
        return vec![(REFUSALS.file, refusal_cells(record))];
    }
    let (seq, mut rows) = (Some(record.seq), Vec::new());
    for (day, totals) in record.outcome.events().iter().filter_map(totals_in) {
        rows.push((DAYS.file, total_cells(seq, day, totals)));
        rows.extend(totals.stacks.iter().map(|(stack, used)| (STACK_DAYS.file, use_cells(seq, day, stack, *used))));
        rows.extend(totals.pools.iter().map(|(pool, used)| (POOL_DAYS.file, use_cells(seq, day, pool, *used))));
    }
    rows
}
