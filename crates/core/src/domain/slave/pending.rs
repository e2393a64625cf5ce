//! Detects duplicates among the usage reports of one intent.
//!
//! The state knows which sequence numbers have been counted, but it changes only after the whole intent has been
//! decided. This table holds the changes until then. For example, the state has counted a slave's reports up to 7, and
//! an intent contains 8, 9 and 8 again. After the first two, the table has `UpTo(9)`, which shows that the third is a
//! duplicate.

use std::collections::BTreeMap;

use super::Epochs;
use super::table::Slot;

/// The sequences of one slave that are counted so far, including those of the intent.
pub(in crate::domain) enum PendingCount {
    /// The slave's latest epoch is counted up to this sequence, without a new gap.
    UpTo(u64),
    /// Any other change, which needs a copy of the slave's epochs.
    Epochs(Box<PendingEpochs>),
}

/// A slave's epochs, as they will be after the reports that were counted so far.
#[derive(Clone, Default)]
pub(in crate::domain) struct PendingEpochs {
    pub(in crate::domain) open: Epochs,
    /// The hashes of the closed epochs.
    pub(in crate::domain) closed: Vec<u64>,
}

/// The pending counts of an intent's slaves.
///
/// Every numbered report looks up its slave here, so this has to be fast. A slave that is in the state already has a
/// unique number, its slot. That number serves as the hash in a small table with linear probing, so no name is hashed
/// or compared.
#[derive(Default)]
pub(in crate::domain) struct PendingCounts<'a> {
    /// The slot number and count of slaves that are in the state. If an entry is taken, the next free one is used.
    known: Vec<Option<(usize, PendingCount)>>,
    /// The slaves that report for the first time, and so have no slot, by name.
    new: BTreeMap<&'a str, PendingCount>,
}

impl<'a> PendingCounts<'a> {
    /// Returns an empty table for at most this many slaves. It never grows.
    pub(in crate::domain) fn new(slaves: usize) -> PendingCounts<'a> {
        // The table stays at least half empty, so that every search ends at a free entry. A single report cannot have a
        // duplicate in its intent, so nothing is allocated for it.
        let room = if slaves > 1 { (2 * slaves).next_power_of_two() } else { 0 };
        PendingCounts { known: std::iter::repeat_with(|| None).take(room).collect(), new: BTreeMap::new() }
    }

    /// Returns the index of a known slave's entry, or of the free entry where it would go.
    fn entry_of(&self, number: usize) -> usize {
        // The length is a power of two, so `at & mask` is `at` modulo the length.
        let mask = self.known.len() - 1;
        let is_taken = |at: &usize| self.known[at & mask].as_ref().is_some_and(|(other, _)| *other != number);
        // A panic message is stored in the journal, so this text must be the same in all versions.
        (number..).find(|at| !is_taken(at)).expect("half of the room is free") & mask
    }

    /// Returns a slave's count, or `None` if the intent has not changed it.
    pub(in crate::domain) fn get(&self, slave: &str, slot: Slot) -> Option<&PendingCount> {
        match slot.number() {
            Some(_) if self.known.is_empty() => None,
            Some(number) => self.known[self.entry_of(number)].as_ref().map(|(_, count)| count),
            None => self.new.get(slave),
        }
    }

    /// Sets a slave's count. This must not be called on a table for a single slave, which has no entries.
    pub(in crate::domain) fn put(&mut self, slave: &'a str, slot: Slot, count: PendingCount) {
        match slot.number() {
            Some(number) => {
                let at = self.entry_of(number);
                self.known[at] = Some((number, count));
            }
            None => {
                self.new.insert(slave, count);
            }
        }
    }
}
