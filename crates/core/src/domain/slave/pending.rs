//! Tracks the sequence numbers that were counted earlier in the same intent. This is necessary because the state
//! changes only after all of the intent's reports have been processed.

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
#[derive(Default)]
pub(in crate::domain) struct PendingCounts<'a> {
    /// Known slaves in a hash table, by their slot. If the entry of a slot is taken, the next free entry is used.
    known: Vec<Option<(usize, PendingCount)>>,
    new: BTreeMap<&'a str, PendingCount>,
}

impl<'a> PendingCounts<'a> {
    /// Returns an empty table for this many slaves.
    pub(in crate::domain) fn new(slaves: usize) -> PendingCounts<'a> {
        let room = if slaves > 1 { (2 * slaves).next_power_of_two() } else { 0 };
        PendingCounts { known: std::iter::repeat_with(|| None).take(room).collect(), new: BTreeMap::new() }
    }

    /// Returns the index of a known slave's entry, or of the free entry where it would go.
    fn entry_of(&self, number: usize) -> usize {
        // The length is a power of two, so that no division is needed.
        let mask = self.known.len() - 1;
        let is_taken = |at: &usize| self.known[at & mask].as_ref().is_some_and(|(other, _)| *other != number);
        // A panic message is stored in the journal, so this text must be the same in all versions.
        (number..).find(|at| !is_taken(at)).expect("half of the room is free") & mask
    }

    pub(in crate::domain) fn get(&self, slave: &str, slot: Slot) -> Option<&PendingCount> {
        match slot.number() {
            Some(_) if self.known.is_empty() => None,
            Some(number) => self.known[self.entry_of(number)].as_ref().map(|(_, count)| count),
            None => self.new.get(slave),
        }
    }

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
