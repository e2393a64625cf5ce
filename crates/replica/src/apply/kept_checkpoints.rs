//! Which checkpoints stay. A restart needs the newest, and one to fall back on. Questions about the past need older
//! ones, as long as the records after them are kept:
//!
//! - the first of each license day, because the past begins there once the days before are dropped;
//! - one for each stretch of the journal that is as large as a checkpoint. So they take no more room than the journal,
//!   and replaying a stretch takes about as long as loading one.

use quartermaster_core::domain::cluster::settings::Settings;
use quartermaster_core::domain::time::Day;

use super::retention::dropped;
use crate::store::{StateDb, StoreError};

/// How many of the newest checkpoints always stay.
const FOR_RESTART: usize = 2;
/// The shortest stretch that gets a checkpoint, in bytes on disk: some 50,000 reports.
const LEAST_STRETCH_BYTES: u64 = 2 << 20;
/// Most checkpoints besides those of days. Version 0.2 accepts 10,000 files in a snapshot.
const MOST: usize = 2_000;
/// They may take one part in so many of [`Settings::retention_bytes`].
const SHARE: u64 = 4;

/// A checkpoint's position and size.
#[derive(Debug, Clone, Copy)]
pub(super) struct Kept {
    pub seq: u64,
    pub bytes: u64,
}

/// Removes the checkpoints that are not needed. `days` has the positions at which days were closed.
///
/// # Errors
/// On an I/O error.
pub(crate) fn thin_out(db: &StateDb, days: &[(Day, u64)], settings: &Settings) -> Result<(), StoreError> {
    let dropped = dropped(db)?;
    let (gone, older): (Vec<_>, Vec<_>) = older(db)?.into_iter().partition(|kept| kept.seq < dropped);
    let surplus = surplus(older, days, settings.retention_bytes / SHARE, |from, to| db.bytes_between(from, to));
    gone.iter().map(|kept| kept.seq).chain(surplus).try_for_each(|seq| db.remove_checkpoint(seq))
}

/// The size of the checkpoints that are kept for the past alone.
pub(super) fn bytes(db: &StateDb) -> Result<u64, StoreError> {
    Ok(older(db)?.iter().map(|kept| kept.bytes).sum())
}

/// The checkpoints that a restart does not need, the oldest first. Another thread may remove some meanwhile.
pub(super) fn older(db: &StateDb) -> Result<Vec<Kept>, StoreError> {
    let older = db.checkpoints()?.into_iter().skip(FOR_RESTART).rev();
    Ok(older.filter_map(|found| Some(Kept { seq: found.seq(), bytes: found.bytes().ok()? })).collect())
}

/// Which of these checkpoints go. Only the last one's stretch is measured: the others' were when they came.
fn surplus(mut kept: Vec<Kept>, days: &[(Day, u64)], budget: u64, stretch: impl Fn(u64, u64) -> u64) -> Vec<u64> {
    let day = |seq: u64| days.partition_point(|(_, closed)| *closed <= seq);
    let before = |kept: &[Kept], at: usize| at.checked_sub(1).map_or(0, |before| kept[before].seq);
    let may_go = |kept: &[Kept], at: usize| day(before(kept, at)) == day(kept[at].seq);
    let mut surplus = Vec::new();
    if let Some(last) = kept.len().checked_sub(1).filter(|last| may_go(&kept, *last))
        && stretch(before(&kept, last), kept[last].seq) < kept[last].bytes.max(LEAST_STRETCH_BYTES)
    {
        surplus.push(kept.remove(last).seq);
    }
    loop {
        let spare: Vec<usize> = (0..kept.len()).filter(|at| may_go(&kept, *at)).collect();
        let fits = spare.len() <= MOST && spare.iter().map(|at| kept[*at].bytes).sum::<u64>() <= budget;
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

    /// What stays of a checkpoint after each of 30 records. A record takes a megabyte, and record 17 closes a day.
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
    fn beyond_their_share_of_the_disk_the_densest_go() {
        assert_eq!(kept(5 * MB, 10 * MB), [10, 17, 27]);
    }
}
