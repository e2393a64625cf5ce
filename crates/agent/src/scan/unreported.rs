//! Finds what an earlier state directory cannot have reported.
//!
//! A new state directory learns the time of its predecessor's last report, and leaves out what the watched files held by
//! then. A modification time shows when a file's content was written, but not that the predecessor has seen the file.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use crate::config::Watch;
use crate::files::file::Stamp;
use crate::files::watched;
use crate::scan::names::{file_name, has_rotated_name, is_rotated, original_names, possible_log_paths, rotated_log_path};
use crate::scan::result::ScanResult;
use crate::scan::walk::FoundFile;

/// Returns the time up to which an earlier state directory has reported a file, or `None` if it may not have seen it.
pub(super) fn reported_ms(scan: &ScanResult<'_>, watch: &Watch, found: &FoundFile) -> Option<u64> {
    let reported_ms = scan.state.reported_ms(watch)?;
    let is_unseen = is_on_other_volume(watch, found) || has_arrived_since(found, reported_ms, scan.now_ms);
    // A file that was begun after the report counts in full anyway.
    let is_newer = found.stamp.created_ms() > Some(reported_ms) && found.stamp.modified_ms() > reported_ms;
    (is_newer || !is_unseen).then_some(reported_ms)
}

/// Returns true if a file is on a volume below the directory that identifies its watch. The containers of one image
/// share that directory, but each may have its own volume.
fn is_on_other_volume(watch: &Watch, found: &FoundFile) -> bool {
    // On overlayfs, a file has another device than its own directory, so only directories can be compared.
    let Some(Ok(directory)) = found.source().parent().map(watched::metadata) else { return false };
    watch.pattern.directories().all(|hashed| hashed.dev() != directory.dev())
}

/// Returns true if a file with older content was put into the watch after a report, as by `mv` or `cp -p`.
fn has_arrived_since(found: &FoundFile, reported_ms: u64, now_ms: u64) -> bool {
    let is_since = |at_ms: u64| (reported_ms + 1..=now_ms).contains(&at_ms);
    let stamp = &found.stamp;

    // A rotated file beside its log has been renamed or unpacked there.
    let has_log = || found.rotated_from.is_some() || possible_log_paths(&found.path).iter().any(|log| is_file(log));
    if stamp.created_ms().is_some_and(is_since) {
        return !has_log();
    }

    // A move sets the file's change time and its directory's modification time. A write sets both times of the file,
    // and `chmod` leaves the directory alone.
    let Some(Ok(directory)) = found.path.parent().map(watched::metadata) else { return false };
    let directory = Stamp::from_metadata(&directory);
    let is_changed = is_since(stamp.changed_ms()) && stamp.changed_ms() > stamp.modified_ms();
    if !is_changed || !is_since(directory.modified_ms()) {
        return false;
    }

    // `chown -R` changes both the file and its directory, even after a rotation has modified that.
    let has_new_owner = stamp.changed_ms().min(directory.changed_ms()) > directory.modified_ms();
    !has_new_owner && !has_log() && !is_renamed_log(&found.path)
}

/// Returns true for `app.log.1`, whose log need not have been created again, and for `app.log.old` or `app-1.log` beside
/// `app.log`.
fn is_renamed_log(path: &Path) -> bool {
    let name = file_name(path);
    let is_log = |original: &Vec<u8>| {
        let log = path.with_file_name(OsStr::from_bytes(original));
        log != path && (name.starts_with(original) || is_rotated(path, &log)) && is_file(&log)
    };
    has_rotated_name(path) && rotated_log_path(path) != path || original_names(name).iter().any(is_log)
}

fn is_file(path: &Path) -> bool {
    watched::metadata(path).is_ok_and(|metadata| metadata.is_file())
}
