//! The largest consumers of a period, in any grouping.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::breakdown::Breakdown;
use crate::domain::accounting::settlement::Days;
use crate::domain::accounting::shares::add;
use crate::projection::select::smallest;

/// Returns the bytes of a period, and the `limit` largest names with their bytes, the largest first.
#[must_use]
pub fn largest(breakdown: Breakdown<'_>, period: Days, limit: usize) -> (u64, Vec<(String, u64)>) {
    let mut sums: BTreeMap<String, u64> = BTreeMap::new();
    let mut bytes = 0;
    for day in period.recent_days(breakdown.state) {
        let Some(totals) = breakdown.totals(day) else { continue };
        bytes = breakdown.bytes(&totals).saturating_add(bytes);
        for row in breakdown.rows(day, &totals) {
            add(&mut sums, row.name.into_owned(), row.used_bytes.0);
        }
    }

    let used = sums.into_iter().filter(|(_, bytes)| *bytes > 0).map(|(name, bytes)| (Reverse(bytes), name));
    let largest = smallest(used, limit).into_iter().map(|(Reverse(bytes), name)| (name, bytes)).collect();
    (bytes, largest)
}
