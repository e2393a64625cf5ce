//! Tracks which sequence numbers in a slave's epoch have been counted, by storing the highest one and the gaps below
//! it.
//!
//! After the reports 0, 1, 5 and 3, the highest number is 5, and 2 and 4 are missing. Report 2 is then new, and report
//! 3 is a duplicate. If there are too many gaps, the oldest is closed, and its numbers are refused from then on.

use crate::codec::intern::interned;
use crate::codec::sha256::sha256;
use crate::domain::name::Name;
use crate::domain::slave::{Epoch, Epochs, MAX_CLOSED_EPOCHS, MAX_MISSING_RANGES, Range, ReportRefusal};
use crate::domain::time::Moment;

/// Whether a sequence number has been counted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SequenceStatus {
    /// Not counted yet.
    New,
    /// Counted before.
    Counted,
    /// Will never be counted.
    Refused(ReportRefusal),
}

/// A sequence gap or an epoch that must be closed because the slave has too many.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Surplus {
    /// The oldest range of missing sequence numbers.
    Gap(Range),
    /// The least recently used epoch.
    Epoch(Name),
}

/// Returns the hash that identifies a closed epoch.
pub(in crate::domain) fn epoch_hash(epoch: &str) -> u64 {
    let hash = sha256(&[epoch.as_bytes()]);
    u64::from_be_bytes(*hash.first_chunk::<8>().expect("a SHA-256 has 32 bytes"))
}

impl Epoch {
    /// Returns true if the epoch has this name. Most slaves do not name their epochs, so the comparison is skipped for
    /// empty names.
    pub(in crate::domain) fn is(&self, name: &str) -> bool {
        self.name.len() == name.len() && (name.is_empty() || *self.name == *name)
    }
}

/// Returns whether a sequence number is new, already counted or refused.
pub fn status(epochs: &[Epoch], closed: &[u64], name: &str, sequence: u64) -> SequenceStatus {
    let Some(epoch) = epochs.iter().find(|epoch| epoch.is(name)) else {
        // Check for an empty list first, which saves hashing the name.
        if !closed.is_empty() && closed.contains(&epoch_hash(name)) {
            return SequenceStatus::Refused(ReportRefusal::EpochClosed);
        }
        return SequenceStatus::New;
    };

    // Only the latest closed gaps are listed in `epoch.closed`. Older ones are summarized by `closed_to`, up to which
    // counted numbers can no longer be told from closed ones.
    let has_sequence = |range: &Range| (range.first..=range.last).contains(&sequence);
    if sequence > epoch.highest || epoch.missing.iter().any(has_sequence) {
        SequenceStatus::New
    } else if epoch.closed.iter().any(has_sequence) || epoch.closed_to.is_some_and(|closed| sequence <= closed) {
        SequenceStatus::Refused(ReportRefusal::GapClosed)
    } else {
        SequenceStatus::Counted
    }
}

/// Marks a sequence number as counted.
pub fn mark_counted(epochs: &mut Epochs, name: &str, sequence: u64, now: Moment) {
    let Some(index) = epochs.iter().position(|epoch| epoch.is(name)) else {
        // Reports can arrive out of order, so all lower numbers may still be counted.
        let mut missing = Vec::new();
        if let Some(last) = sequence.checked_sub(1) {
            missing.push(Range { first: 0, last });
        }
        epochs.reserve_exact(1);
        epochs.push(Epoch {
            name: interned(name),
            highest: sequence,
            missing,
            closed: Vec::new(),
            closed_to: None,
            last: now,
            highest_bytes: None,
        });
        return;
    };

    let epoch = &mut epochs[index];
    epoch.last = now;
    if sequence > epoch.highest {
        if sequence - epoch.highest > 1 {
            epoch.missing.push(Range { first: epoch.highest + 1, last: sequence - 1 });
        }
        epoch.highest = sequence;
    } else {
        remove_missing(&mut epoch.missing, sequence);
    }

    // Keep the epochs in order of use, because `surplus` closes the first one.
    let latest = epochs.len() - 1;
    if index != latest {
        epochs[index..].rotate_left(1);
    }
}

/// Removes one sequence number from the missing ranges.
fn remove_missing(missing: &mut Vec<Range>, sequence: u64) {
    let Some(index) = missing.iter().position(|range| (range.first..=range.last).contains(&sequence)) else { return };
    let range = missing[index];
    let below = (sequence > range.first).then(|| Range { first: range.first, last: sequence - 1 });
    let above = (sequence < range.last).then(|| Range { first: sequence + 1, last: range.last });
    missing.splice(index..=index, [below, above].into_iter().flatten());
}

/// Returns the gap or epoch that must be closed, if there are too many.
pub fn surplus(epochs: &[Epoch], max_epochs: usize) -> Option<Surplus> {
    if epochs.len() > max_epochs {
        return epochs.first().map(|epoch| Surplus::Epoch(epoch.name.clone()));
    }

    // Only the epoch of the latest report can have gained a gap.
    let latest = epochs.last()?;
    if latest.missing.len() > MAX_MISSING_RANGES {
        return Some(Surplus::Gap(latest.missing[0]));
    }
    None
}

/// Closes a range of missing sequence numbers.
pub fn close_gap(epochs: &mut [Epoch], name: &str, range: Range) {
    if let Some(epoch) = epochs.iter_mut().find(|epoch| epoch.is(name)) {
        epoch.missing.retain(|missing| missing.last > range.last);
        epoch.closed.push(range);
        if epoch.closed.len() > MAX_MISSING_RANGES {
            let forgotten = epoch.closed.remove(0);
            epoch.closed_to = epoch.closed_to.max(Some(forgotten.last));
        }
    }
}

/// Closes an epoch. Only its hash is remembered.
pub(in crate::domain) fn close_epoch(epochs: &mut Epochs, closed: &mut Vec<u64>, name: &str) {
    epochs.retain(|epoch| !epoch.is(name));
    if closed.len() >= MAX_CLOSED_EPOCHS {
        closed.remove(0);
    }
    closed.push(epoch_hash(name));
}
