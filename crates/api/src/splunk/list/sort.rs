//! Sorts a list in passes. Each pass finds the next rows in order, and keeps only a bounded number in memory.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::query::{ListQuery, SortMode};

/// Maximum length of a sort key in characters. A pool's list of slaves can be very long.
const MAX_KEY_CHARS: usize = 200;

/// The direction and comparison of a sort.
#[derive(Debug, Clone, Copy)]
pub(in crate::splunk) struct Order {
    numeric: bool,
    with_case: bool,
    descending: bool,
}

/// A row's sort key. Keys built with the same order compare like their rows.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::splunk) enum Key {
    /// The smallest comes first.
    Up(Compared),
    /// The largest comes first.
    Down(Reverse<Compared>),
}

/// A key without its direction.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::splunk) enum Compared {
    /// A number; `None` stands for any other value and comes before all numbers.
    Number(Option<i128>),
    /// A text.
    Text(String),
}

/// The position of a row: its key and, for equal keys, its index in the state. No two rows have the same.
pub(in crate::splunk) type Position = (Key, usize);

impl Order {
    /// The requested order; `numbers` says whether all rows are sorted by numbers.
    pub(in crate::splunk) fn new(query: &ListQuery, numbers: bool) -> Order {
        let numeric = match query.sort_mode {
            SortMode::Num => true,
            SortMode::Auto => numbers,
            SortMode::Alpha | SortMode::AlphaCase => false,
        };
        Order { numeric, with_case: query.sort_mode == SortMode::AlphaCase, descending: query.descending }
    }

    /// The key of a text.
    pub(in crate::splunk) fn key(&self, text: &str) -> Key {
        let value = if self.numeric {
            Compared::Number(number(text))
        } else if self.with_case {
            Compared::Text(text.chars().take(MAX_KEY_CHARS).collect())
        } else {
            Compared::Text(text.chars().take(MAX_KEY_CHARS).flat_map(char::to_lowercase).collect())
        };
        if self.descending { Key::Down(Reverse(value)) } else { Key::Up(value) }
    }
}

/// Parses a whole number.
pub(in crate::splunk) fn number(text: &str) -> Option<i128> {
    text.parse().ok()
}

/// The first `most` rows after a position.
pub(in crate::splunk) struct Next<T> {
    most: usize,
    after: Option<Position>,
    kept: BinaryHeap<Kept<T>>,
}

struct Kept<T> {
    position: Position,
    row: T,
}

impl<T> PartialEq for Kept<T> {
    fn eq(&self, other: &Kept<T>) -> bool {
        self.position == other.position
    }
}

impl<T> Eq for Kept<T> {}

impl<T> PartialOrd for Kept<T> {
    fn partial_cmp(&self, other: &Kept<T>) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl<T> Ord for Kept<T> {
    fn cmp(&self, other: &Kept<T>) -> std::cmp::Ordering {
        self.position.cmp(&other.position)
    }
}

impl<T> Next<T> {
    /// Starts without rows. Without a position, it takes rows from the first one on.
    pub(in crate::splunk) fn new(after: Option<Position>, most: usize) -> Next<T> {
        Next { most, after, kept: BinaryHeap::new() }
    }

    /// Keeps a row if it is among the first ones after the position.
    pub(in crate::splunk) fn offer(&mut self, position: Position, row: T) {
        let is_after = self.after.as_ref().is_none_or(|after| position > *after);
        let is_first = self.kept.len() < self.most || self.kept.peek().is_some_and(|last| position < last.position);
        if is_after && is_first {
            if self.kept.len() == self.most {
                self.kept.pop();
            }
            self.kept.push(Kept { position, row });
        }
    }

    /// The rows in order, and the position of the last one.
    pub(in crate::splunk) fn rows(self) -> (Vec<T>, Option<Position>) {
        let sorted = self.kept.into_sorted_vec();
        let last = sorted.last().map(|last| last.position.clone());
        (sorted.into_iter().map(|kept| kept.row).collect(), last)
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use proptest::prelude::*;

    use super::*;

    /// A row that counts how many rows are in memory.
    struct Counted<'a> {
        text: &'a str,
        alive: &'a Cell<usize>,
    }

    impl<'a> Counted<'a> {
        fn new(text: &'a str, alive: &'a Cell<usize>) -> Counted<'a> {
            alive.set(alive.get() + 1);
            Counted { text, alive }
        }
    }

    impl Drop for Counted<'_> {
        fn drop(&mut self) {
            self.alive.set(self.alive.get() - 1);
        }
    }

    fn order(numeric: bool, with_case: bool, descending: bool) -> Order {
        Order { numeric, with_case, descending }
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
            most in 1_usize..20,
            kind in 0_u8..8,
        ) {
            let order = order(kind & 1 > 0, kind & 2 > 0, kind & 4 > 0);
            let mut expected: Vec<&str> = texts.iter().map(String::as_str).collect();
            expected.sort_by_key(|text| order.key(text));
            let (alive, mut found, mut after) = (Cell::new(0), Vec::new(), None);
            loop {
                let mut next = Next::new(after.take(), most);
                for (at, text) in texts.iter().enumerate() {
                    next.offer((order.key(text), at), Counted::new(text, &alive));
                    prop_assert!(alive.get() <= most, "{} rows are kept, at most {most} may be", alive.get());
                }
                let (rows, last) = next.rows();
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
