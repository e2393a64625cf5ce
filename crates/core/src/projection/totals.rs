//! The largest consumers of a period, in any grouping.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::breakdown::Breakdown;
use super::select::smallest;
use super::statement::{Period, add};
use super::usage::totals_on;

/// Returns the bytes of a period, and the `most` largest names with their bytes, the largest first.
#[must_use]
pub fn largest(breakdown: Breakdown<'_>, period: Period, most: usize) -> (u64, Vec<(String, u64)>) {
    let days = period.recent_days(breakdown.state).filter_map(|day| Some((day, totals_on(breakdown.state, day)?)));
    let days: Vec<_> = days.collect();
    let mut sums = BTreeMap::new();
    for (day, totals) in &days {
        breakdown.rows(*day, totals).for_each(|row| add(&mut sums, row.name, row.used_bytes.0));
    }
    let bytes = days.iter().map(|(_, totals)| breakdown.bytes(totals)).fold(0, u64::saturating_add);
    let used = sums.into_iter().filter(|(_, bytes)| *bytes > 0).map(|(name, bytes)| (Reverse(bytes), name));
    (bytes, smallest(used, most).into_iter().map(|(Reverse(bytes), name)| (name.into_owned(), bytes)).collect())
}
