//! The largest consumers on a given day, compared with their typical usage.
//!
//! A consumer is a name in a [`Breakdown`], such as a pool, a slave or a host. A day keeps only a limited number of
//! names, and sums up the rest in the row [`OTHER`]. A name that is absent from such a day may still have had usage, so
//! that day is left out of its average.

use std::collections::BTreeMap;

use super::OTHER;
use super::breakdown::Breakdown;
use crate::domain::time::Day;
use crate::projection::select::smallest;

/// Number of preceding days over which averages and peaks are computed.
pub const DAYS: u32 = 30;
const WEEK: u32 = 7;

/// One name's usage on a day and the days before. Days on which it may be part of [`OTHER`] are ignored.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TopRow {
    pub name: String,
    pub used_bytes: u64,
    pub reported_bytes: u64,
    /// The bytes of each of the last [`DAYS`] days that counts, the earliest first.
    earlier: Vec<(Day, u64)>,
}

impl TopRow {
    /// Returns the average usage on the earlier days.
    #[must_use]
    pub fn average_bytes(&self) -> Option<u64> {
        let sum: u128 = self.earlier.iter().map(|(_, bytes)| u128::from(*bytes)).sum();
        sum.checked_div(self.earlier.len() as u128)?.try_into().ok()
    }

    /// Returns the earlier day on which it used most, unless it used nothing.
    #[must_use]
    pub fn peak(&self) -> Option<(Day, u64)> {
        self.earlier.iter().copied().max_by_key(|(_, bytes)| *bytes).filter(|(_, bytes)| *bytes > 0)
    }

    /// Returns the usage one week before `day`.
    #[must_use]
    pub fn week_before(&self, day: Day) -> Option<u64> {
        self.earlier.iter().find(|(earlier, _)| *earlier == day.back(WEEK)).map(|(_, bytes)| *bytes)
    }
}

/// Returns the `limit` largest names of a day, the largest first.
#[must_use]
pub fn top(breakdown: Breakdown<'_>, day: Day, limit: usize) -> Vec<TopRow> {
    let totals = breakdown.totals(day).unwrap_or_default();
    let largest = smallest(breakdown.rows(day, &totals).filter(|row| row.used_bytes.0 > 0), limit);
    let index_by_name: BTreeMap<&str, usize> = largest.iter().map(|row| &*row.name).zip(0..).collect();
    let mut rows: Vec<TopRow> = largest
        .iter()
        .map(|row| TopRow {
            name: row.name.to_string(),
            used_bytes: row.used_bytes.0,
            reported_bytes: row.reported_bytes,
            earlier: Vec::new(),
        })
        .collect();

    // For slaves, this searches every stored day.
    let may_have_other = breakdown.has_other();
    for earlier in (day.back(DAYS).max(breakdown.kept_from()).0..day.0).map(Day) {
        let Some(totals) = breakdown.totals(earlier) else { continue };

        let mut bytes_by_row = vec![None; rows.len()];
        let mut has_other = false;
        for row in breakdown.rows(earlier, &totals) {
            has_other |= may_have_other && row.name == OTHER;
            if let Some(&index) = index_by_name.get(&*row.name) {
                *bytes_by_row[index].get_or_insert(0) += row.used_bytes.0;
            }
        }

        for (row, bytes) in rows.iter_mut().zip(bytes_by_row) {
            match bytes {
                Some(bytes) => row.earlier.push((earlier, bytes)),
                // The name may be hidden among the others, so its usage on this day is unknown.
                None if has_other => {}
                None => row.earlier.push((earlier, 0)),
            }
        }
    }
    rows
}
