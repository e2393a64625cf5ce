//! Sorts a list in passes. Each pass finds the next rows in order, and keeps only a bounded number in memory.
//!
//! A pass reads all rows, and keeps the smallest ones that follow the last row of the previous pass. For example, with
//! room for two rows, the list `d a e c b` takes three passes, which yield `a b`, `c d` and `e`.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::query::{ListQuery, SortMode};

/// Maximum length of a sort key in characters. A pool's list of slaves can be very long.
const MAX_KEY_CHARS: usize = 200;

/// The direction and comparison of a sort.
#[derive(Debug, Clone, Copy)]
pub(in crate::splunk) struct Order {
    numeric: bool,
    case_sensitive: bool,
    descending: bool,
}

/// A row's sort key. Keys built with the same order compare like their rows.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::splunk) enum Key {
    /// The smallest comes first.
    Ascending(SortValue),
    /// The largest comes first.
    Descending(Reverse<SortValue>),
}

/// A key without its direction.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::splunk) enum SortValue {
    /// A number; `None` stands for any other value and comes before all numbers.
    Number(Option<i128>),
    /// A text.
    Text(String),
}

/// The position of a row: its key and, for equal keys, its index in the state. No two rows have the same.
pub(in crate::splunk) type Position = (Key, usize);

impl Order {
    /// Returns the requested order; `all_numbers` says whether all rows are sorted by numbers.
    pub(in crate::splunk) fn new(query: &ListQuery, all_numbers: bool) -> Order {
        let numeric = match query.sort_mode {
            SortMode::Num => true,
            SortMode::Auto => all_numbers,
            SortMode::Alpha | SortMode::AlphaCase => false,
        };
        Order { numeric, case_sensitive: query.sort_mode == SortMode::AlphaCase, descending: query.descending }
    }

    /// Returns the key of a text.
    pub(in crate::splunk) fn key(&self, text: &str) -> Key {
        let value = if self.numeric {
            SortValue::Number(number(text))
        } else if self.case_sensitive {
            SortValue::Text(text.chars().take(MAX_KEY_CHARS).collect())
        } else {
            SortValue::Text(text.chars().take(MAX_KEY_CHARS).flat_map(char::to_lowercase).collect())
        };
        if self.descending { Key::Descending(Reverse(value)) } else { Key::Ascending(value) }
    }
}

/// Parses a whole number.
pub(in crate::splunk) fn number(text: &str) -> Option<i128> {
    text.parse().ok()
}

/// One pass of a sort. It collects the first `capacity` rows after a position.
pub(in crate::splunk) struct SortPass<T> {
    capacity: usize,
    after: Option<Position>,
    /// A max-heap, so that the row to evict is on top.
    candidates: BinaryHeap<Candidate<T>>,
}

/// A row that is compared by its position alone.
struct Candidate<T> {
    position: Position,
    row: T,
}

impl<T> PartialEq for Candidate<T> {
    fn eq(&self, other: &Candidate<T>) -> bool {
        self.position == other.position
    }
}

impl<T> Eq for Candidate<T> {}

impl<T> PartialOrd for Candidate<T> {
    fn partial_cmp(&self, other: &Candidate<T>) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl<T> Ord for Candidate<T> {
    fn cmp(&self, other: &Candidate<T>) -> std::cmp::Ordering {
        self.position.cmp(&other.position)
    }
}

impl<T> SortPass<T> {
    /// Starts a pass. `after` is the last position of the previous pass, if there was one.
    pub(in crate::splunk) fn new(after: Option<Position>, capacity: usize) -> SortPass<T> {
        SortPass { capacity, after, candidates: BinaryHeap::new() }
    }

    /// Keeps a row if it is among the first ones after the position.
    pub(in crate::splunk) fn offer(&mut self, position: Position, row: T) {
        let is_after = self.after.as_ref().is_none_or(|after| position > *after);
        let has_place = self.candidates.len() < self.capacity
            || self.candidates.peek().is_some_and(|last| position < last.position);
        if is_after && has_place {
            if self.candidates.len() == self.capacity {
                self.candidates.pop();
            }
            self.candidates.push(Candidate { position, row });
        }
    }

    /// Returns the rows in order, and the position of the last one.
    pub(in crate::splunk) fn finish(self) -> (Vec<T>, Option<Position>) {
        let sorted = self.candidates.into_sorted_vec();
        let last = sorted.last().map(|last| last.position.clone());
        (sorted.into_iter().map(|candidate| candidate.row).collect(), last)
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use proptest::prelude::*;

    use super::*;

    /// A row that counts how many rows are in memory.
    struct CountedRow<'a> {
        text: &'a str,
        alive: &'a Cell<usize>,
    }

    impl<'a> CountedRow<'a> {
        fn new(text: &'a str, alive: &'a Cell<usize>) -> CountedRow<'a> {
            alive.set(alive.get() + 1);
            CountedRow { text, alive }
        }
    }

    impl Drop for CountedRow<'_> {
        fn drop(&mut self) {
            self.alive.set(self.alive.get() - 1);
        }
    }

    fn order(numeric: bool, case_sensitive: bool, descending: bool) -> Order {
        Order { numeric, case_sensitive, descending }
    }

    #[test]
    fn numbers_and_letters_compare_as_they_are_asked_to() {
        let sorted = |order: Order, texts: &[&'static str]| {
            let mut texts = texts.to_vec();
            texts.sort_by_key(|text| order.key(text));
            texts
        };
        assert_eq!(sorted(order(true, false, false), &["10", "9", "x"]), ["x", "9", "10"]);
        assert_eq!(sorted(order(true, false, true), &["10", "9", "x"]), ["10", "9", "x"]);
        assert_eq!(sorted(order(false, false, false), &["b", "A", "a", "10", "9"]), ["10", "9", "A", "a", "b"]);
        assert_eq!(sorted(order(false, true, false), &["b", "a", "B"]), ["B", "a", "b"]);
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn passes_match_a_full_sort_within_the_memory_limit(
            texts in proptest::collection::vec("[a-cA-C0-9]{0,3}", 0..200),
            capacity in 1_usize..20,
            kind in 0_u8..8,
        ) {
            let order = order(kind & 1 > 0, kind & 2 > 0, kind & 4 > 0);
            let mut expected: Vec<&str> = texts.iter().map(String::as_str).collect();
            expected.sort_by_key(|text| order.key(text));
            let (alive, mut found, mut after) = (Cell::new(0), Vec::new(), None);
            loop {
                let mut pass = SortPass::new(after.take(), capacity);
                for (index, text) in texts.iter().enumerate() {
                    pass.offer((order.key(text), index), CountedRow::new(text, &alive));
                    prop_assert!(alive.get() <= capacity, "{} rows are kept, at most {capacity} may be", alive.get());
                }
                let (rows, last) = pass.finish();
                if rows.is_empty() {
                    break;
                }
                found.extend(rows.iter().map(|row| row.text));
                after = last;
            }
            prop_assert_eq!(found, expected);
        }
    }
}
