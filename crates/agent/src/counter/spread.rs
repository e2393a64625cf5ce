//! Spreads an increase evenly over the time since the previous scrape, so that each license day gets its share.

use crate::scan::SLOT_MS;

/// The approximate number of rows that spreading one scrape may add.
const MAX_ROWS: usize = 20_000;
/// The cluster accepts no older reports, so the time before this is not divided.
const MAX_AGE_MS: u64 = 5 * 86_400_000;

/// A part of the time between two scrapes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Period {
    /// The time to report. It is the period's start, so that no bytes count toward a later day than their own.
    pub(crate) at_ms: u64,
    /// The period's start and end, and the end of the last period, all measured from the previous scrape.
    offsets: [u64; 3],
}

impl Period {
    /// Returns this period's share of an increase. The shares of all periods add up to exactly `bytes`.
    pub(crate) fn share(self, bytes: u64) -> u64 {
        let [start, end, whole] = self.offsets.map(u128::from);
        (u128::from(bytes) * end / whole - u128::from(bytes) * start / whole) as u64
    }
}

/// Divides the time between two scrapes at the quarters of an hour, or less often if there are many `rows`.
pub(crate) fn periods(since_ms: u64, now_ms: u64, rows: usize) -> Vec<Period> {
    let first = since_ms.max(now_ms.saturating_sub(MAX_AGE_MS)) / SLOT_MS + 1;
    let last = now_ms / SLOT_MS;
    if first > last {
        return vec![Period { at_ms: now_ms, offsets: [0, 1, 1] }];
    }

    let step = ((last - first + 1) as usize * rows).div_ceil(MAX_ROWS).max(1);
    let mut bounds = vec![now_ms];
    bounds.extend((first..=last).rev().step_by(step).map(|slot| slot * SLOT_MS));
    bounds.push(since_ms);

    let period = |pair: &[u64]| Period { at_ms: pair[1], offsets: [pair[1], pair[0], now_ms].map(|at| at - since_ms) };
    bounds.windows(2).rev().map(period).collect()
}
