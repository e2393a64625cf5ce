//! Derives from a file's times when its new bytes can have been written.
//!
//! New bytes were written between the previous scan and the file's last modification. The file's creation and its log's
//! rotations can narrow that. For example, the previous scan was on Monday, `copytruncate` emptied the log on
//! Wednesday, and it was last modified on Friday. Its content dates from Wednesday to Friday, and the copy's new bytes
//! from Monday to Wednesday.
//!
//! The period decides toward which license days the bytes count. They are `Origin::Existing` if they were there before
//! the agent began to watch their path, and `Origin::Watched` otherwise.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use crate::dating::{Usage, bytes_until};
use crate::files::file::Stamp;
use crate::files::watched;
use crate::scan::names::{Naming, possible_log_paths};
use crate::scan::walk::FoundFile;
use crate::spool::origin::Origin;
use crate::spool::state::Label;

/// Maximum time that copying a log takes. A file that was written for longer is a log of its own.
pub(super) const MAX_COPY_MS: u64 = 600_000;
/// Maximum time for which a program still writes to a full log, after it has begun the next file.
const MAX_FLUSH_MS: u64 = 5_000;

/// The new bytes of one file.
#[derive(Debug)]
pub(crate) struct NewBytes {
    pub(super) usage: Usage,
    /// The log that they were written to, if they begin at its first byte.
    starts: Option<PathBuf>,
    /// The log that the file is a rotated copy of.
    copy_of: Option<PathBuf>,
    /// The time up to which an earlier state directory has reported the file.
    reported_ms: Option<u64>,
}

impl NewBytes {
    /// Returns bytes that were written between the previous scan and the file's last modification. Without such a scan,
    /// they predate the watch.
    pub(super) fn new(label: Label, bytes: u64, stamp: Stamp, scanned_ms: Option<u64>, now_ms: u64) -> NewBytes {
        let to_ms = stamp.modified_ms().max(scanned_ms.unwrap_or(0)).min(now_ms);
        let from_ms = scanned_ms.unwrap_or(to_ms).min(to_ms);
        let origin = if scanned_ms.is_some() { Origin::Watched } else { Origin::Existing };
        NewBytes::between(label, bytes, origin, from_ms, to_ms)
    }

    /// Returns bytes whose times are known.
    pub(super) const fn between(label: Label, bytes: u64, origin: Origin, from_ms: u64, to_ms: u64) -> NewBytes {
        let usage = Usage { owner: None, origin, label, bytes, from_ms, to_ms, may_overlap: false };
        NewBytes { usage, starts: None, copy_of: None, reported_ms: None }
    }

    /// Limits existing content to what was written after an earlier state directory's last report, if there is one.
    pub(super) const fn after_report(mut self, reported_ms: Option<u64>) -> NewBytes {
        self.reported_ms = reported_ms;
        self
    }

    /// Adds what the creation time of a new file shows. `is_whole` is false if the file continues known content.
    pub(super) fn in_new_file(mut self, found: &FoundFile, is_whole: bool) -> NewBytes {
        // A copy is younger than its content, so only the creation of its log is a limit.
        let (log, created_ms) = match copied_log(found) {
            Some((log, created_ms)) => (self.copy_of.insert(log).clone(), Some(created_ms)),
            None => (found.path.clone(), found.stamp.created_ms()),
        };

        // A file that was modified before its creation has been restored or moved here.
        if let Some(created_ms) = created_ms.filter(|created_ms| *created_ms <= self.usage.to_ms)
            && (self.usage.origin == Origin::Existing || (is_whole && created_ms > self.usage.from_ms))
        {
            self.usage.from_ms = created_ms;
        }
        self.starts = is_whole.then_some(log);
        self
    }
}

/// Returns the path and creation time of the log that `copytruncate` has copied to this file. Renaming, in contrast,
/// leaves a file that is older than the current log.
fn copied_log(found: &FoundFile) -> Option<(PathBuf, u64)> {
    let copied_ms = found.stamp.created_ms()?;
    if found.stamp.modified_ms().saturating_sub(copied_ms) > MAX_COPY_MS {
        return None;
    }

    // The copy may be in a subdirectory, as with logrotate's `olddir`.
    let nearby = possible_log_paths(&found.path);
    let (metadata, log) = found
        .rotated_from
        .clone()
        .into_iter()
        .chain(nearby)
        .find_map(|log| Some((watched::metadata(&log).ok()?, log)))?;

    // The log was truncated after it was copied.
    let stamp = Stamp::from_metadata(&metadata);
    let created_ms = stamp.created_ms()?;
    (created_ms < copied_ms && !found.stamp.is_written_after(&stamp)).then_some((log, created_ms))
}

/// Returns true if a file that only has a rotated name is the live log of another program. A renamed file is older than
/// its log, a copy is complete soon after its creation, and a continuation leaves its log idle.
pub(super) fn is_written_beside(path: &Path, stamp: &Stamp, log: &Path) -> bool {
    let Some(created_ms) = stamp.created_ms() else { return false };
    if stamp.modified_ms() <= created_ms + MAX_COPY_MS {
        return false;
    }
    let Ok(log_stamp) = watched::metadata(log).map(|metadata| Stamp::from_metadata(&metadata)) else { return false };
    let Some(log_ms) = log_stamp.created_ms() else { return false };

    // The file was written to for too long to be a copy. If it is younger than the log, it was not renamed from it
    // either. A file such as `app.1.log` is also a log of its own if it grew long after the log's creation, because a
    // program that rotates to such names closes the old file. One may well keep writing to `app.log.1`.
    let naming = Naming::of(path.file_name().unwrap_or_default(), log.file_name().unwrap_or_default());
    let outlives_rotation = log_stamp.size > 0 && stamp.modified_ms() > log_ms + MAX_COPY_MS;
    let is_unrelated = log_ms < created_ms && !is_continuation(stamp, &log_stamp);
    is_unrelated || naming == Naming::InnerNumber && outlives_rotation
}

/// Returns true if a log has been idle since a file was created, as it is when its program continues in that file.
pub(super) fn is_continuation(file: &Stamp, log: &Stamp) -> bool {
    // The program may flush the full log a moment after it has opened the next file.
    let margin_ms = if file.modified_ms() > log.modified_ms() + MAX_FLUSH_MS { MAX_FLUSH_MS } else { 0 };
    file.is_written_after(log)
        && file.created_ms().is_some_and(|created_ms| log.modified_ms() <= created_ms + margin_ms)
}

/// The times at which logs were rotated, by their paths.
pub(super) type RotationTimes = BTreeMap<PathBuf, BTreeSet<u64>>;

/// Returns the usage of a scan. Content that follows a rotation is no older than that rotation. The times of the archives
/// are given, and those of the copies are added.
pub(super) fn usage(all: Vec<NewBytes>, mut rotations: RotationTimes) -> Vec<Usage> {
    for new in &all {
        if let Some(log) = &new.copy_of {
            rotations.entry(log.clone()).or_default().insert(new.usage.to_ms);
        }
    }

    let narrow = |NewBytes { mut usage, starts, copy_of, reported_ms }| {
        // Find the last rotation up to and including `to_ms`. For a copy, the rotation at `to_ms` is the one that made
        // it, and came after its bytes, so it is excluded.
        let before_ms = if copy_of.is_some() { usage.to_ms } else { usage.to_ms + 1 };
        if let Some(at_ms) = starts.and_then(|log| rotations.get(&log)?.range(..before_ms).next_back()) {
            usage.from_ms = usage.from_ms.max(*at_ms);
        }
        match reported_ms {
            Some(reported_ms) => unreported_part(usage, reported_ms),
            None => Some(usage),
        }
    };
    all.into_iter().filter_map(narrow).collect()
}

/// Returns the part of existing content that was written after `reported_ms`. The earlier state directory would have
/// counted it, so it is usage under the watch.
fn unreported_part(mut usage: Usage, reported_ms: u64) -> Option<Usage> {
    if usage.to_ms <= reported_ms {
        return None;
    }

    if usage.from_ms < reported_ms {
        usage.bytes -= bytes_until(usage.bytes, usage.from_ms, usage.to_ms, reported_ms);
        usage.from_ms = reported_ms;
        usage.may_overlap = true;
    }
    Some(Usage { origin: Origin::Watched, ..usage })
}
