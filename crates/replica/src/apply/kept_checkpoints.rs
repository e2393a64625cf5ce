//! Decides which checkpoints to keep. A restart needs the newest one and a fallback. Queries about the past (as-of
//! queries) need older ones, for as long as the records after them are retained:
//!
//! - the first checkpoint of each license day, because history starts there once the earlier days are dropped;
//! - one each time the journal grows by the size of a checkpoint. These take no more space than the journal, and
//!   replaying the records between two of them takes about as long as loading a checkpoint.

use quartermaster_core::domain::cluster::settings::Settings;
use quartermaster_core::domain::time::Day;

use super::retention::dropped;
use crate::store::{StateDb, StoreError};

/// Number of recent checkpoints that are always kept.
const FOR_RESTART: usize = 2;
/// Minimum on-disk size of a journal range that gets its own checkpoint (about 50,000 reports).
const MIN_STRETCH_BYTES: u64 = 2 << 20;
/// Maximum number of checkpoints in addition to the daily ones. Each is a file that a snapshot has to carry.
const MAX_CHECKPOINTS: usize = 2_000;
/// Checkpoints other than the daily ones may use at most [`Settings::retention_bytes`] divided by this number.
const SHARE: u64 = 4;

/// A checkpoint's position and size.
#[derive(Debug, Clone, Copy)]
pub(super) struct CheckpointSize {
    pub seq: u64,
    pub bytes: u64,
}

/// Removes the checkpoints that are not needed. `days` contains the positions at which days were closed.
///
/// # Errors
/// Fails on an I/O error.
pub(crate) fn thin_out(db: &StateDb, days: &[(Day, u64)], settings: &Settings) -> Result<(), StoreError> {
    let dropped = dropped(db)?;
    let (expired, retained): (Vec<_>, Vec<_>) = older(db)?.into_iter().partition(|checkpoint| checkpoint.seq < dropped);
    let surplus = surplus(retained, days, settings.retention_bytes / SHARE, |from, to| db.bytes_between(from, to));

    for seq in expired.iter().map(|checkpoint| checkpoint.seq).chain(surplus) {
        db.remove_checkpoint(seq)?;
    }
    Ok(())
}

/// Returns the total size of the checkpoints that are kept only for as-of queries.
pub(super) fn bytes(db: &StateDb) -> Result<u64, StoreError> {
    Ok(older(db)?.iter().map(|checkpoint| checkpoint.bytes).sum())
}

/// Returns the total size of the `checkpoints` before the position `end`.
pub(super) fn bytes_before(checkpoints: &[CheckpointSize], end: u64) -> u64 {
    checkpoints.iter().filter(|checkpoint| checkpoint.seq < end).map(|checkpoint| checkpoint.bytes).sum()
}

/// Lists the checkpoints that are not needed for a restart, oldest first. Another thread may delete some of them
/// concurrently.
pub(super) fn older(db: &StateDb) -> Result<Vec<CheckpointSize>, StoreError> {
    let older = db.checkpoints()?.into_iter().skip(FOR_RESTART).rev();
    Ok(older.filter_map(|file| Some(CheckpointSize { seq: file.seq(), bytes: file.bytes().ok()? })).collect())
}

/// Returns the positions of the checkpoints to delete from `kept`, which is sorted oldest first. `journal_bytes`
/// measures the journal between two positions. The first checkpoint after a day was closed is never deleted.
///
/// For example, take checkpoints of 5 MB at the positions 10, 15 and 18 of one day, and records of 1 MB. The one at 18
/// is deleted, because only 3 MB of records lead up to it. With a `budget` of 5 MB, the one at 15 is deleted too.
fn surplus(
    mut kept: Vec<CheckpointSize>,
    days: &[(Day, u64)],
    budget: u64,
    journal_bytes: impl Fn(u64, u64) -> u64,
) -> Vec<u64> {
    let mut surplus = Vec::new();

    // Only the newest checkpoint can be too close to its predecessor, because earlier calls have checked the others.
    if let Some(last) = kept.len().checked_sub(1)
        && !is_first_of_day(&kept, last, days)
        && journal_bytes(previous_seq(&kept, last), kept[last].seq) < kept[last].bytes.max(MIN_STRETCH_BYTES)
    {
        surplus.push(kept.remove(last).seq);
    }

    // Until the rest fits, delete the checkpoint that saves the least replay: the one closest to its predecessor.
    loop {
        let optional: Vec<usize> = (0..kept.len()).filter(|&index| !is_first_of_day(&kept, index, days)).collect();
        let optional_bytes: u64 = optional.iter().map(|&index| kept[index].bytes).sum();
        if optional.len() <= MAX_CHECKPOINTS && optional_bytes <= budget {
            return surplus;
        }

        let closest = optional.into_iter().min_by_key(|&index| kept[index].seq - previous_seq(&kept, index));
        let Some(closest) = closest else { return surplus };
        surplus.push(kept.remove(closest).seq);
    }
}

/// Returns the position of the checkpoint before the one at `index`, or 0 if there is none.
fn previous_seq(checkpoints: &[CheckpointSize], index: usize) -> u64 {
    if index == 0 { 0 } else { checkpoints[index - 1].seq }
}

/// Returns true if a day was closed between the checkpoint at `index` and the one before it.
fn is_first_of_day(checkpoints: &[CheckpointSize], index: usize, days: &[(Day, u64)]) -> bool {
    let closed_days = |seq: u64| days.partition_point(|(_, closed)| *closed <= seq);
    closed_days(previous_seq(checkpoints, index)) != closed_days(checkpoints[index].seq)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MB: u64 = 1 << 20;

    /// Returns the checkpoints kept if one follows each of 30 records. Each record takes 1 MB, and record 17 closes a
    /// day.
    fn kept(bytes: u64, budget: u64) -> Vec<u64> {
        let mut kept = Vec::new();
        for seq in 1..=30 {
            kept.push(CheckpointSize { seq, bytes });
            let surplus = surplus(kept.clone(), &[(Day(1), 17)], budget, |from, to| (to - from) * MB);
            kept.retain(|kept| !surplus.contains(&kept.seq));
        }
        kept.iter().map(|kept| kept.seq).collect()
    }

    #[test]
    fn checkpoints_are_as_far_apart_as_they_are_large() {
        assert_eq!(kept(5 * MB, u64::MAX), [5, 10, 15, 17, 22, 27]);
        assert_eq!(kept(1, u64::MAX)[..3], [2, 4, 6], "small ones keep the least distance");
    }

    #[test]
    fn the_first_checkpoint_of_a_day_is_kept_at_any_size() {
        assert_eq!(kept(100 * MB, u64::MAX), [17]);
        assert_eq!(kept(MB, 0), [17]);
    }

    #[test]
    fn the_densest_checkpoints_are_removed_when_over_budget() {
        assert_eq!(kept(5 * MB, 10 * MB), [10, 17, 27]);
    }
}
