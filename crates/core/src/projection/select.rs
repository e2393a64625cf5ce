//! Selects which entries of a long list to show, so that rows are built only for those entries.

use std::collections::BinaryHeap;

/// A case-insensitive substring search. An empty search matches everything.
#[derive(Debug, Clone, Default)]
pub struct Search(String);

impl Search {
    /// Returns a search for this text, without the whitespace around it.
    #[must_use]
    pub fn new(part: &str) -> Search {
        // Compare in upper case, because the Greek sigma has two lower-case forms.
        Search(part.trim().to_uppercase())
    }

    /// Returns true if the search matches everything.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns true if the search matches this text.
    #[must_use]
    pub fn is_in(&self, text: &str) -> bool {
        let part = self.0.as_bytes();
        let Some(first) = part.first() else { return true };
        if !text.is_ascii() {
            return text.to_uppercase().contains(&self.0);
        }

        // ASCII text is searched without allocating, by comparing wherever the first byte occurs in either case.
        let text = text.as_bytes();
        memchr::memchr2_iter(*first, first.to_ascii_lowercase(), text)
            .any(|at| text.get(at..at + part.len()).is_some_and(|found| found.eq_ignore_ascii_case(part)))
    }
}

/// Returns the `limit` smallest items, in order. No more than these are held at a time.
pub fn smallest<T: Ord>(items: impl IntoIterator<Item = T>, limit: usize) -> Vec<T> {
    let mut heap = BinaryHeap::new();
    for item in items {
        if heap.len() < limit {
            heap.push(item);
        } else if let Some(mut largest) = heap.peek_mut()
            && item < *largest
        {
            *largest = item;
        }
    }
    heap.into_sorted_vec()
}

/// Returns a sort key that grows with the share of a limit that is used. Any use of a limit of 0 is the largest share.
#[must_use]
pub fn fullness(used: u64, limit: u64) -> u128 {
    let without_limit = if used > 0 { u128::MAX } else { 0 };
    // This is `used / limit` as a fixed-point number with 64 fractional bits.
    (u128::from(used) << u64::BITS).checked_div(limit.into()).unwrap_or(without_limit)
}
