//! Decides which checkpoints to keep. A restart needs the newest one and a fallback. As-of queries need older ones,
//! for as long as the records after them are retained:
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
/// Maximum number of checkpoints in addition to the daily ones. Version 0.2 accepts at most 10,000 files in a snapshot.
const MAX_CHECKPOINTS: usize = 2_000;
/// Checkpoints other than the daily ones may use at most [`Settings::retention_bytes`] divided by this number.
const SHARE: u64 = 4;

/// A checkpoint's position and size.
#[derive(Debug, Clone, Copy)]
pub(super) struct Kept {
    pub seq: u64,
    pub bytes: u64,
}

/// Removes the checkpoints that are not needed. `days` contains the positions at which days were closed.
///
/// # Errors
/// Fails on an I/O error.
pub(crate) fn thin_out(db: &StateDb, days: &[(Day, u64)], settings: &Settings) -> Result<(), StoreError> {
    let dropped = dropped(db)?;
    let (gone, older): (Vec<_>, Vec<_>) = older(db)?.into_iter().partition(|kept| kept.seq < dropped);
    let surplus = surplus(older, days, settings.retention_bytes / SHARE, |from, to| db.bytes_between(from, to));
    gone.iter().map(|kept| kept.seq).chain(surplus).try_for_each(|seq| db.remove_checkpoint(seq))
}

/// Returns the total size of the checkpoints that are kept only for as-of queries.
pub(super) fn bytes(db: &StateDb) -> Result<u64, StoreError> {
    Ok(older(db)?.iter().map(|kept| kept.bytes).sum())
}

/// Lists the checkpoints that are not needed for a restart, oldest first. Another thread may delete some of them
/// concurrently.
pub(super) fn older(db: &StateDb) -> Result<Vec<Kept>, StoreError> {
    let older = db.checkpoints()?.into_iter().skip(FOR_RESTART).rev();
    Ok(older.filter_map(|found| Some(Kept { seq: found.seq(), bytes: found.bytes().ok()? })).collect())
}

/// Returns the checkpoints to delete. Only the newest journal range is measured; older ones were checked earlier.
fn surplus(mut kept: Vec<Kept>, days: &[(Day, u64)], budget: u64, stretch: impl Fn(u64, u64) -> u64) -> Vec<u64> {
    let day = |seq: u64| days.partition_point(|(_, closed)| *closed <= seq);
    let before = |kept: &[Kept], at: usize| at.checked_sub(1).map_or(0, |before| kept[before].seq);
    let may_go = |kept: &[Kept], at: usize| day(before(kept, at)) == day(kept[at].seq);
    let mut surplus = Vec::new();
    if let Some(last) = kept.len().checked_sub(1).filter(|last| may_go(&kept, *last))
        && stretch(before(&kept, last), kept[last].seq) < kept[last].bytes.max(MIN_STRETCH_BYTES)
    {
        surplus.push(kept.remove(last).seq);
    }
    loop {
        let spare: Vec<usize> = (0..kept.len()).filter(|at| may_go(&kept, *at)).collect();
        let fits = spare.len() <= MAX_CHECKPOINTS && spare.iter().map(|at| kept[*at].bytes).sum::<u64>() <= budget;
        match spare.into_iter().min_by_key(|at| kept[*at].seq - before(&kept, *at)) {
            Some(densest) if !fits => surplus.push(kept.remove(densest).seq),
            Some(_) | None => return surplus,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MB: u64 = 1 << 20;

    /// Returns the checkpoints kept if one follows each of 30 records. Each record takes 1 MB, and record 17 closes a day.
    fn kept(bytes: u64, budget: u64) -> Vec<u64> {
        let mut kept = Vec::new();
        for seq in 1..=30 {
            kept.push(Kept { seq, bytes });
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
