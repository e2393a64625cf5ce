//! Adds up and divides amounts without losing any part of them.

use std::cmp::Reverse;
use std::collections::BTreeMap;

/// Adds an amount to the sum of a key.
pub(crate) fn add<K: Ord>(sums: &mut BTreeMap<K, u64>, key: K, amount: u64) {
    let sum = sums.entry(key).or_default();
    *sum = sum.saturating_add(amount);
}

/// Splits `total` in proportion to `weights` by the largest remainder method, so that the parts add up to `total`.
/// Among equal remainders, earlier parts are rounded up first. If all weights are 0, so are all parts.
///
/// For example, 10 split by 1, 2 and 4 is 1.43, 2.86 and 5.71. Rounding down leaves 2 over, so the parts are 1, 3 and
/// 6.
#[must_use]
pub fn split(total: u64, weights: &[u64]) -> Vec<u64> {
    let total_weight: u128 = weights.iter().copied().map(u128::from).sum();
    if total_weight == 0 {
        return vec![0; weights.len()];
    }

    let scaled = |index: usize| u128::from(total) * u128::from(weights[index]);
    let mut parts: Vec<u64> =
        (0..weights.len()).map(|index| u64::try_from(scaled(index) / total_weight).unwrap_or(total)).collect();

    let left_over = total - parts.iter().sum::<u64>();
    let mut order: Vec<usize> = (0..weights.len()).collect();
    order.sort_by_cached_key(|index| Reverse(scaled(*index) % total_weight));
    for (index, _) in order.into_iter().zip(0..left_over) {
        parts[index] += 1;
    }
    parts
}
