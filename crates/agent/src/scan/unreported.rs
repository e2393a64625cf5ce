//! Finds what an earlier state directory cannot have reported.
//!
//! A new state directory learns the time of its predecessor's last report, and leaves out what the watched files held by
//! then. A modification time shows when a file's content was written, but not that the predecessor has seen the file.
//!
//! A log that has grown since is divided by an estimate, which assumes even growth since its creation or its newest
//! rotation. A newer archive becomes a gap, because nothing shows how much of it was reported.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use crate::config::Watch;
use crate::files::binary::has_binary_start;
use crate::files::compressed::has_magic_number;
use crate::files::file::{Stamp, bytes_at};
use crate::files::gzip::unpacked_head;
use crate::files::watched;
use crate::scan::families::{Family, Logs, Member};
use crate::scan::growth::MAX_COPY_MS;
use crate::scan::names::{
    file_name, has_rotated_name, is_rotated, original_names, possible_log_paths, rotated_log_path, unpacked_path,
};
use crate::scan::new_archives::ListedArchive;
use crate::scan::result::ScanResult;
use crate::scan::rotations::MAX_EMPTY_ARCHIVE_BYTES;
use crate::scan::tailer::{Tailer, is_new, skips};
use crate::scan::walk::FoundFile;

impl Tailer {
    /// Takes the rotations of the watches that continue an earlier state directory, and records the gaps.
    pub(super) fn note_unreported_rotations(
        &mut self,
        scan: &mut ScanResult<'_>,
        archives: &[ListedArchive],
        families: &[Family],
        logs: &Logs<'_>,
    ) {
        let state = scan.state;
        let reported_ms = |watch: &Watch| {
            if is_new(state, watch) && !skips(state, watch) { state.reported_ms(watch) } else { None }
        };

        // Each archive belongs to its family's log, or else holds a log of its own.
        let mut owners = BTreeMap::new();
        for family in families {
            let Some(reported_ms) = reported_ms(&self.watches[family.watch]) else { continue };
            if let Some(at_ms) = emptied_ms(family) {
                scan.rotation_times.entry(family.log.clone()).or_default().insert(at_ms);
            }
            if logs.has_namesake(family) {
                let own = family.members.iter().filter(|member| member.is_archive && !member.is_ambiguous);
                owners.extend(own.map(|member| (&member.path, (member.stamp, family.log.clone(), reported_ms))));
            }
        }
        if self.watches.iter().any(|watch| reported_ms(watch).is_some()) {
            for ListedArchive { path, stamp, .. } in archives {
                if let Some(reported_ms) = self.watch_of_packed_log(path).and_then(reported_ms) {
                    owners.entry(path).or_insert_with(|| (*stamp, unpacked_path(path), reported_ms));
                }
            }
        }

        for (path, (stamp, log, reported_ms)) in owners {
            if stamp.modified_ms() > reported_ms && self.has_only_copy(path, &stamp, &log) {
                let reason = format!("{} is newer than the last report of an earlier state directory", path.display());
                self.missing.add_gap(&log, reported_ms, stamp.modified_ms(), reason);
            }
        }
    }

    /// Returns true if an archive may hold usage that no other file has.
    fn has_only_copy(&self, archive: &Path, stamp: &Stamp, log: &Path) -> bool {
        let counts_size = self.watch_of(archive).is_some_and(|watch| watch.count_compressed);
        if stamp.size <= MAX_EMPTY_ARCHIVE_BYTES || counts_size || is_file(&unpacked_path(archive)) {
            return false;
        }

        let Ok(head) = watched::open(archive).and_then(|file| unpacked_head(&file)) else { return true };
        let is_log = !has_magic_number(&head) && (!has_binary_start(&head) || self.counts_binary(log));
        is_log && !begins_with(log, &head)
    }
}

/// Returns the time at which a log was last copied and emptied, as by `copytruncate`.
fn emptied_ms(family: &Family) -> Option<u64> {
    let live = family.live.as_ref()?;
    let is_copy = |member: &&Member| {
        let is_younger = |at_ms: &u64| Some(*at_ms) > live.stamp.created_ms();
        let created_ms = member.stamp.created_ms().filter(is_younger);
        !member.is_ambiguous && created_ms.is_some_and(|at_ms| member.stamp.modified_ms() <= at_ms + MAX_COPY_MS)
    };
    let newest = family.members.iter().rfind(is_copy)?;

    // A log that still begins like its copy was not emptied.
    let was_emptied = newest.head().is_none_or(|head| !begins_with(&live.path, &head));
    was_emptied.then(|| newest.stamp.modified_ms())
}

fn begins_with(path: &Path, head: &[u8]) -> bool {
    let start = watched::open(path).and_then(|file| bytes_at(&file, 0, head.len() as u64));
    start.is_ok_and(|start| start.as_deref() == Some(head))
}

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
