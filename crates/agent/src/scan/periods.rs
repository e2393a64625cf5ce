//! Derives from the times of a log's archives when the content of each one was written.
//!
//! A log's family lists its members oldest first. The periods decide toward which license days the archives' bytes
//! count.
//!
//! gzip and logrotate give an archive the modification time of its content, which is the end of its period. The period
//! begins after that of the previous archive, at the rotation that separated them.
//!
//! For example, the last scan was on Monday at noon, and two archives were last modified on Tuesday and Wednesday at
//! 03:00. The first covers Monday noon to Tuesday 03:00, and the second the following 24 hours.

use crate::scan::families::{Family, Member};
use crate::scan::growth::MAX_COPY_MS;
use crate::scan::names::unpacked_path;

/// The time in which the content of an archive was written.
#[derive(Debug, Clone, Copy)]
pub(super) struct Period {
    /// The archive's index in its family.
    pub(super) member: usize,
    pub(super) from_ms: u64,
    pub(super) to_ms: u64,
}

/// Returns the periods of the archives among the `members` with these indexes. None begins before `since_ms`.
pub(super) fn archive_periods(family: &Family, members: &[usize], since_ms: u64) -> Vec<Period> {
    let (indexes, plain): (Vec<usize>, Vec<usize>) = members.iter().partition(|at| family.members[**at].is_archive);
    let archives: Vec<&Member> = indexes.iter().map(|at| &family.members[*at]).collect();
    let plain: Vec<&Member> = plain.iter().map(|at| &family.members[*at]).collect();

    let delay = compression_delay(&archives, &plain, since_ms);
    let rotations = rotation_times(family, &archives);
    let mut periods = Vec::new();
    let mut previous_end_ms = since_ms;
    for (position, member) in indexes.into_iter().enumerate() {
        let to_ms = end_ms(&archives, position, delay).max(since_ms);

        // The period begins at the first rotation after the previous one ended. A rotation close to this period's end
        // is ignored: it is the one that closed this file, to which the program may have written for another moment.
        let rotation_ms = rotations.get(rotations.partition_point(|at_ms| *at_ms < previous_end_ms));
        let from_ms = rotation_ms.copied().filter(|at_ms| at_ms + MAX_COPY_MS < to_ms).unwrap_or(previous_end_ms);
        periods.push(Period { member, from_ms, to_ms });
        previous_end_ms = to_ms;
    }
    periods
}

/// Returns the number of rotations by which the archives' times are too late. The kubelet, for example, compresses a
/// file one rotation after it was closed, and does not keep its time.
fn compression_delay(archives: &[&Member], plain: &[&Member], since_ms: u64) -> usize {
    let Some(newest) = archives.last() else { return 0 };
    let keeps_time =
        |archive: &&Member| archive.stamp.created_ms().is_none_or(|at_ms| archive.stamp.modified_ms() < at_ms);
    if archives.iter().filter(|archive| archive.stamp.modified_ms() > since_ms).any(keeps_time) {
        return 0;
    }

    // Each plain file that was already closed when the newest archive was made is one rotation of delay. The file from
    // which that archive is being made does not count.
    let in_progress = unpacked_path(&newest.path);
    let waiting = since_ms + 1..=newest.stamp.modified_ms() + MAX_COPY_MS;
    plain.iter().filter(|file| waiting.contains(&file.stamp.modified_ms()) && file.path != in_progress).count()
}

/// Returns the time at which the content of an archive ended: the time of the one that is `delay` rotations older.
fn end_ms(archives: &[&Member], position: usize, delay: usize) -> u64 {
    if let Some(older) = position.checked_sub(delay) {
        return archives[older].stamp.modified_ms();
    }

    // That archive has been deleted, so assume that rotations are regular.
    let oldest_ms = archives[0].stamp.modified_ms();
    let interval_ms = archives.get(1).map_or(0, |next| next.stamp.modified_ms() - oldest_ms);
    oldest_ms.saturating_sub(interval_ms.saturating_mul((delay - position) as u64))
}

/// Returns the times of the rotations in order, if archives are made during rotation and not by a separate job. The live
/// log then has the same age as one of them.
fn rotation_times(family: &Family, archives: &[&Member]) -> Vec<u64> {
    let Some(live_ms) = family.live.as_ref().and_then(|live| live.stamp.created_ms()) else { return Vec::new() };
    let mut times: Vec<u64> = archives.iter().filter_map(|archive| archive.stamp.created_ms()).collect();
    if !times.iter().any(|at_ms| at_ms.abs_diff(live_ms) <= MAX_COPY_MS) {
        return Vec::new();
    }
    times.sort_unstable();
    times
}
