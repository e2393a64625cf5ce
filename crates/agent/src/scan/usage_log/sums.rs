//! Sums usage lines by indexer, label and 15-minute interval, and turns the sums into reports.

use std::collections::{BTreeMap, HashMap};

use super::line;
use crate::dating::SLOT_MS;
use crate::scan::result::weight;
use crate::scan::{MAX_REPORT_BYTES, MAX_REPORT_ROWS};
use crate::spool::origin::Origin;
use crate::spool::seen::hash;
use crate::spool::state::{Label, Step};

/// The latest time of a report's lines, and their bytes by label.
type Report<'a> = (u64, BTreeMap<&'a Label, u64>);

/// The usage read since the last write to the spool.
#[derive(Default)]
pub(super) struct Sums {
    /// The number of each series and the hash of its indexer, by its text.
    numbers: HashMap<Vec<u8>, Option<(usize, u64)>>,
    /// The indexer and label of each series.
    series: Vec<(String, Label)>,
    /// Bytes and latest time by series, origin and quarter of an hour; 0 for old lines.
    sums: HashMap<(usize, Origin, u64), (u64, u64)>,
    /// Upper limit for the size of the rows in requests, in bytes.
    pub(super) weight: u64,
}

impl Sums {
    /// Returns the number of a series, and the hash of its indexer, or `None` if it names none.
    pub(super) fn series(&mut self, text: &[u8]) -> Option<(usize, u64)> {
        if let Some(known) = self.numbers.get(text) {
            return *known;
        }
        let new = line::series(text).map(|(indexer, label)| {
            let found = (self.series.len(), hash(indexer.as_bytes()));
            self.series.push((indexer, label));
            found
        });
        self.numbers.insert(text.to_vec(), new);
        new
    }

    /// Counts bytes at a time, or on the current day.
    pub(super) fn add(&mut self, number: usize, origin: Origin, at_ms: Option<u64>, bytes: u64) {
        let at_ms = at_ms.unwrap_or(0);
        let (sum, latest_ms) = self.sums.entry((number, origin, at_ms / SLOT_MS)).or_insert_with(|| {
            self.weight += weight(&self.series[number].1, u64::MAX);
            (0, 0)
        });
        *sum = sum.saturating_add(bytes);
        *latest_ms = at_ms.max(*latest_ms);
    }

    /// Returns the steps that report what was read: a report for each indexer and quarter of an hour, or several if it
    /// would be too large.
    pub(super) fn steps(self) -> Vec<Step> {
        let mut reports: BTreeMap<(&String, Origin, u64), Report<'_>> = BTreeMap::new();
        for ((number, origin, slot), (bytes, latest_ms)) in &self.sums {
            let (indexer, label) = &self.series[*number];
            let (at_ms, rows) = reports.entry((indexer, *origin, *slot)).or_default();
            *at_ms = if *slot == 0 { 0 } else { (*latest_ms).max(*at_ms) };
            let sum = rows.entry(label).or_default();
            *sum = sum.saturating_add(*bytes);
        }
        let mut steps = Vec::new();
        for ((indexer, origin, _), (at_ms, rows)) in reports {
            let mut report = |rows: &mut Vec<(Label, u64)>, weight| {
                for step in
                    [Step::Measured { at_ms, rows: origin.mark(std::mem::take(rows)), weight }, Step::Sealed { at_ms }]
                {
                    steps.push(Step::For { slave: indexer.clone(), step: Box::new(step) });
                }
            };
            let mut chunk = Vec::new();
            let mut size = 0;
            for (label, bytes) in rows {
                let weight = weight(label, u64::MAX);
                if size + weight > MAX_REPORT_BYTES || chunk.len() == MAX_REPORT_ROWS {
                    report(&mut chunk, size);
                    size = 0;
                }
                chunk.push((label.clone(), bytes));
                size += weight;
            }
            report(&mut chunk, size);
        }
        steps
    }
}
