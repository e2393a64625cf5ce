//! Counts the archives of logs that were gzipped before any scan saw them, as those of short jobs are.
//!
//! Such a *new log* has no family that shows where its bytes belong, so its name, its time and its beginning must do.
//! For example, `job-17.log.gz` counts under a watch of `*.log` if it was written after the watch began, unless a script
//! may have made it from a log that was counted.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use crate::config::Watch;
use crate::files::compressed::has_magic_number;
use crate::files::file::{FileId, Fingerprint, HEAD_BYTES, Stamp};
use crate::files::watched;
use crate::scan::archives::{PendingArchive, Role};
use crate::scan::families::{Family, Logs};
use crate::scan::history::CLOCK_MARGIN_MS;
use crate::scan::names::{base_name, day_end_ms, has_archive_name, says_log, unpacked_path};
use crate::scan::result::ScanResult;
use crate::scan::rotations::Burst;
use crate::scan::tailer::{Tailer, is_new};
use crate::spool::state::FileEntry;

/// An archive in a watched directory that has changed.
#[derive(Debug)]
pub(super) struct ListedArchive {
    pub(super) id: FileId,
    pub(super) path: PathBuf,
    pub(super) stamp: Stamp,
}

impl Tailer {
    /// Queues the archives that may hold new logs. Rotations must have been followed, because those come first.
    pub(super) fn queue_new_logs(
        &mut self,
        scan: &mut ScanResult<'_>,
        mut archives: Vec<ListedArchive>,
        families: &[Family],
        logs: &Logs<'_>,
    ) {
        archives.retain(|archive| self.is_unseen(scan, archive));
        if archives.is_empty() {
            return;
        }

        // The archives of a known log are left to its family.
        let of_known_logs = families.iter().filter(|family| logs.has_namesake(family)).flat_map(|it| &it.members);
        let rotated: BTreeSet<FileId> = of_known_logs.filter(|it| !it.is_ambiguous).map(|it| it.id).collect();

        // An archive that joins others is only recognized after them.
        archives.sort_by_key(|archive| archive.stamp.modified_ns());
        for ListedArchive { id, path, stamp } in archives {
            let log = unpacked_path(&path);
            let was_seen_plain = logs.entries(&log).iter().any(|(_, file)| !has_archive_name(file.path()));
            if rotated.contains(&id) || was_seen_plain || self.archives.allow_new_log(id, &stamp) {
                continue;
            }

            // A family with a similar name may have taken it for another program's file.
            scan.forget(FileId::of_archive(id, &stamp));
            let since_ms = self.history.unseen_since_ms(&path).unwrap_or(self.history.scanned_ms());
            self.archives.push(PendingArchive {
                file: id,
                created_ms: stamp.created_ms(),
                modified_ms: stamp.modified_ms(),
                path: path.into(),
                source: log.into(),
                continued_log: None,
                role: Role::Unknown,
                may_be_new_log: true,
                is_missed: false,
                since_ms,
                from_ms: since_ms.min(stamp.modified_ms()),
                to_ms: stamp.modified_ms(),
            });
        }
    }

    /// Returns true if a gzipped log has appeared since the previous scan, and no scan has dealt with it.
    fn is_unseen(&self, scan: &ScanResult<'_>, archive: &ListedArchive) -> bool {
        let ListedArchive { id, path, stamp } = archive;
        let has_appeared = self.history.unseen_since_ms(path) <= Some(stamp.changed_ms() + CLOCK_MARGIN_MS);
        has_appeared
            && path.extension().is_some_and(|extension| extension == "gz")
            && !scan.state.files.contains_key(&FileId::of_archive(*id, stamp))
            && self.is_written_under_watch(scan, path, stamp)
    }

    /// Returns true if a watch selects the log in an archive, and is older than that log's last write and its date.
    fn is_written_under_watch(&self, scan: &ScanResult<'_>, archive: &Path, stamp: &Stamp) -> bool {
        let Some(watch) = self.watch_of_packed_log(archive).filter(|watch| !is_new(scan.state, watch)) else {
            return false;
        };
        let started_ms = self.history.started_ms(watch).max(self.history.new_logs_since_ms());
        stamp.modified_ms() > started_ms && day_end_ms(archive).is_none_or(|end_ms| end_ms > started_ms)
    }

    /// Returns the watch that selects the log in an archive. A whole directory also holds dumps and backups, so there the
    /// name must say that it is a log.
    pub(super) fn watch_of_packed_log(&self, archive: &Path) -> Option<&Watch> {
        let log = unpacked_path(archive);
        let watch = self.watch_of(&log).filter(|_| !self.is_read_elsewhere(&log))?;
        let is_named = self.watches.iter().any(|watch| watch.covers(&log) && watch.pattern.names(&log));
        let counts_size = watch.count_compressed || self.watch_of(archive).is_some_and(|it| it.count_compressed);
        ((says_log(&log) || is_named) && !counts_size && !watch.excludes_explicitly(archive)).then_some(watch)
    }

    /// Returns true if a queued archive with this `head` holds a new log.
    pub(super) fn holds_new_log(
        &self,
        scan: &ScanResult<'_>,
        archive: &PendingArchive,
        stamp: &Stamp,
        head: &[u8],
        counted: &CountedLogs,
    ) -> bool {
        // A copy of an old archive only gets its old time when it is complete.
        self.is_written_under_watch(scan, archive.path(), stamp)
            && !has_magic_number(head)
            && !counted.has_beginning(head)
            && !counted.has_vanished_near(archive)
    }
}

/// The counted logs from which a script may have made an archive.
#[derive(Debug, Default)]
pub(super) struct CountedLogs {
    heads: BTreeSet<Fingerprint>,
    /// The contents of archives that are too short to have a full head.
    short_archives: BTreeSet<Fingerprint>,
    /// The last time at which a log has vanished without a successor, by its directory and by its base name.
    vanished_ms: BTreeMap<OsString, u64>,
}

impl CountedLogs {
    /// Collects the logs that are known after a scan's other steps. Those that vanished by `since_ms` are no suspects.
    pub(super) fn new(scan: &ScanResult<'_>, bursts: &BTreeMap<PathBuf, Burst>, since_ms: u64) -> CountedLogs {
        let mut counted = CountedLogs::default();
        let mut surviving = BTreeSet::new();
        let mut gone = Vec::new();
        for (id, file) in scan.files().filter(|(_, file)| !file.is_empty()) {
            counted.add(file);
            let gone_ms = file.gone_ms.unwrap_or(scan.now_ms);
            if has_archive_name(file.path()) || scan.present.contains(id) {
                surviving.insert(file.mark.head);
            } else if gone_ms > since_ms && file.path() == file.origin() {
                gone.push((file, gone_ms));
            }
        }

        for (file, gone_ms) in gone {
            let path = file.path();
            // A deleted log stays open for a while, so an earlier scan may have found its archive.
            let is_rotated = scan.rotated.contains_key(path) || bursts.contains_key(path);
            if is_rotated
                || surviving.contains(&file.mark.head)
                || watched::metadata(&path.with_added_extension("gz")).is_ok()
            {
                continue;
            }
            for key in [path.parent().unwrap_or(path).into(), base_name(path)] {
                let last_ms = counted.vanished_ms.entry(key).or_default();
                *last_ms = gone_ms.max(*last_ms);
            }
        }
        counted
    }

    pub(super) fn add(&mut self, file: &FileEntry) {
        if !has_archive_name(file.path()) {
            self.heads.insert(file.mark.head);
        } else if file.mark.head.length < HEAD_BYTES {
            self.short_archives.insert(file.mark.head);
        }
    }

    /// Returns true if content begins like a plain log, or with all of a short archive. A longer archive is compared
    /// while the content is unpacked, which tells its copy from a log with the same header.
    fn has_beginning(&self, head: &[u8]) -> bool {
        let mut ends = memchr::memchr_iter(b'\n', head).map(|at| at + 1).chain([head.len()]);
        self.heads.contains(&Fingerprint::of(head))
            || ends.any(|end| self.short_archives.contains(&Fingerprint::of(&head[..end])))
    }

    /// Returns true if a log has vanished while an archive appeared beside it, below it or under its name. A filter can
    /// change every line, so no content would show that the archive was made from it.
    fn has_vanished_near(&self, archive: &PendingArchive) -> bool {
        let directories = archive.path().ancestors().skip(1).take(2).map(OsString::from);
        let mut keys = directories.chain([base_name(archive.source())]);
        keys.any(|key| self.vanished_ms.get(&key).is_some_and(|gone_ms| *gone_ms > archive.since_ms))
    }
}
