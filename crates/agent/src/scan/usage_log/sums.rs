//! Sums usage lines by indexer, label and 15-minute interval, and turns the sums into reports.
//!
//! Many lines repeat a series, so each series is parsed only once.
//!
//! The lines come from a license usage log, and each indexer is reported as a slave. No license day begins within a
//! quarter of an hour, so each sum belongs to one day. Lines from before the agent began to watch the log have another
//! `Origin`, and get separate reports.

use std::collections::{BTreeMap, HashMap};

use super::line;
use crate::dating::SLOT_MS;
use crate::scan::result::weight;
use crate::scan::{MAX_REPORT_BYTES, MAX_REPORT_ROWS};
use crate::spool::origin::Origin;
use crate::spool::seen::hash;
use crate::spool::state::{Label, Step};

/// The indexer and the label that the text of a series names.
struct Series {
    indexer: String,
    label: Label,
}

/// A reference to a series that has been parsed.
#[derive(Clone, Copy)]
pub(super) struct SeriesRef {
    /// The index in the list of series.
    pub(super) number: usize,
    pub(super) indexer_hash: u64,
}

#[derive(PartialEq, Eq, Hash)]
struct SumKey {
    series: usize,
    origin: Origin,
    /// The number of the quarter of an hour; 0 for lines that count toward the current day.
    slot: u64,
}

#[derive(Default)]
struct Sum {
    bytes: u64,
    latest_ms: u64,
}

/// One indexer's usage of one origin in one quarter of an hour.
#[derive(Default)]
struct Report<'a> {
    /// The time of the latest line; 0 stands for the current day.
    at_ms: u64,
    rows: BTreeMap<&'a Label, u64>,
}

/// The usage read since the last write to the spool.
#[derive(Default)]
pub(super) struct Sums {
    /// The result of parsing each text.
    parsed: HashMap<Vec<u8>, Option<SeriesRef>>,
    series: Vec<Series>,
    sums: HashMap<SumKey, Sum>,
    /// Upper limit for the size of the rows in requests, in bytes.
    pub(super) weight: u64,
}

impl Sums {
    /// Returns the series with this text, or `None` if the text names no indexer.
    pub(super) fn series(&mut self, text: &[u8]) -> Option<SeriesRef> {
        if let Some(known) = self.parsed.get(text) {
            return *known;
        }

        let mut reference = None;
        if let Some((indexer, label)) = line::series(text) {
            reference = Some(SeriesRef { number: self.series.len(), indexer_hash: hash(indexer.as_bytes()) });
            self.series.push(Series { indexer, label });
        }
        self.parsed.insert(text.to_vec(), reference);
        reference
    }

    /// Adds bytes to the series with this number. Without a time, they count toward the current day.
    pub(super) fn add(&mut self, series: usize, origin: Origin, at_ms: Option<u64>, bytes: u64) {
        let at_ms = at_ms.unwrap_or(0);
        let sum = self.sums.entry(SumKey { series, origin, slot: at_ms / SLOT_MS }).or_insert_with(|| {
            // The sum can still grow, so the row's size is estimated with the longest possible number.
            self.weight += weight(&self.series[series].label, u64::MAX);
            Sum::default()
        });
        sum.bytes = sum.bytes.saturating_add(bytes);
        sum.latest_ms = sum.latest_ms.max(at_ms);
    }

    /// Returns the steps that report what was read, with a report for each indexer, origin and quarter of an hour.
    pub(super) fn steps(self) -> Vec<Step> {
        let mut reports: BTreeMap<(&String, Origin, u64), Report<'_>> = BTreeMap::new();
        for (key, sum) in &self.sums {
            let Series { indexer, label } = &self.series[key.series];
            let report = reports.entry((indexer, key.origin, key.slot)).or_default();
            if key.slot != 0 {
                report.at_ms = report.at_ms.max(sum.latest_ms);
            }
            let bytes = report.rows.entry(label).or_default();
            *bytes = bytes.saturating_add(sum.bytes);
        }

        let mut steps = Vec::new();
        for ((indexer, origin, _), report) in reports {
            report.seal(indexer, origin, &mut steps);
        }
        steps
    }
}

impl Report<'_> {
    /// Appends the steps that seal this report, in several parts if it is too large.
    fn seal(self, indexer: &String, origin: Origin, steps: &mut Vec<Step>) {
        let at_ms = self.at_ms;
        let mut seal_part = |mut rows: Vec<(Label, u64)>, mut weight: u64| {
            // The cluster names a slave after the host that all rows of a report share. These hosts have only sent data
            // to the indexer, so an empty row without a host prevents that.
            if rows.iter().all(|(label, _)| !label.host.is_empty() && label.host == rows[0].0.host) {
                rows.push((Label::default(), 0));
                weight += self::weight(&Label::default(), 0);
            }
            steps.push(Step::Measured { at_ms, rows: origin.mark(rows), weight }.for_slave(Some(indexer)));
            steps.push(Step::Sealed { at_ms }.for_slave(Some(indexer)));
        };

        let mut part = Vec::new();
        let mut part_weight = 0;
        for (label, bytes) in self.rows {
            let row_weight = weight(label, u64::MAX);
            if part_weight + row_weight > MAX_REPORT_BYTES || part.len() == MAX_REPORT_ROWS {
                seal_part(std::mem::take(&mut part), part_weight);
                part_weight = 0;
            }
            part.push((label.clone(), bytes));
            part_weight += row_weight;
        }
        seal_part(part, part_weight);
    }
}
