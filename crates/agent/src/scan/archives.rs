//! Unpacks the gzip archives that may hold uncounted bytes.
//!
//! An archive's *relatives* are the files and contents that begin like it. For example, `app.log` was counted up to
//! byte 5,000, and was then rotated to `app.log.1.gz`, which unpacks to 7,000 bytes. The old log is a relative, and its
//! last counted bytes are found to end at byte 5,000 of the archive, so 2,000 bytes count. An archive that cannot be
//! unpacked may leave a gap.
//!
//! Each scan unpacks a limited amount after it has measured the other files, so an archive may take several scans. The
//! queue therefore has its own file, which is written before the scan's result goes to the spool. The spool gets an
//! archive's bytes together with an entry for its content, which keeps it from being counted twice.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::files::binary::{has_binary_start, has_early_nul};
use crate::files::file::{FileId, HEAD_BYTES, Mark, Stamp};
use crate::files::gzip::{Unpacker, unpacked_head};
use crate::files::open_files::OpenFiles;
use crate::files::watched::{self, File};
use crate::machine;
use crate::scan::contents::Contents;
use crate::scan::families::Member;
use crate::scan::growth::NewBytes;
use crate::scan::history::MAX_UNNOTICED_MS;
use crate::scan::listings::{Depth, Listings};
use crate::scan::lookup::is_repetitive;
use crate::scan::missing::{MissingData, MissingKind, UnreadablePath};
use crate::scan::names::{
    base_name, dated_log_path, has_archive_name, has_rotated_name, possible_log_paths, unpacked_path,
};
use crate::scan::new_archives::CountedLogs;
use crate::scan::result::ScanResult;
use crate::scan::tailer::Tailer;
use crate::spool::disk::Disk;
use crate::spool::origin::Origin;
use crate::spool::state::{FileEntry, total};

/// The file in the state directory.
const NAME: &str = "archives";
/// Maximum size of an archive's content. The rest is a gap.
const MAX_UNPACKED_BYTES: u64 = 64 << 30;
/// Maximum number of bytes that one scan unpacks, so that the other files are not delayed.
const MAX_BYTES_PER_SCAN: u64 = 64 << 20;
/// The bytes that each finished archive is charged against that limit, in addition to its size. This bounds the number
/// of tiny archives per scan.
const MIN_BYTES_PER_ARCHIVE: u64 = 16 << 10;
/// The time without a change after which an incomplete archive is taken to be damaged.
const MAX_INCOMPLETE_MS: u64 = 3_600_000;

/// An archive's place in the sequence of its log's files.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Role {
    /// It counts only where it continues counted content. It is older than the file that was the live log at the
    /// previous scan, or nothing else shows that it has new bytes of a watched log.
    Earlier,
    /// It appears to be the compressed form of that file, which was counted up to this mark.
    Successor(Mark),
    /// It is newer than the successor.
    Later,
    /// It was written since the previous scan, but no successor is known.
    Unknown,
}

/// An archive in the queue.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct PendingArchive {
    pub(super) file: FileId,
    pub(super) created_ms: Option<u64>,
    #[serde(default)]
    pub(super) modified_ms: u64,
    /// The path at which it was found. It may have been renumbered since.
    pub(super) path: OsString,
    /// The path under which its bytes are reported.
    pub(super) source: OsString,
    /// The log that it was rotated from, if its name does not show that. A short log can only be found by its path.
    #[serde(default)]
    pub(super) continued_log: Option<OsString>,
    pub(super) role: Role,
    /// True if it counts in full, provided that it holds a [new log](super::new_archives). Otherwise, it counts only if
    /// a family has queued it as [`Role::Earlier`], and then only as such.
    #[serde(default)]
    pub(super) may_be_new_log: bool,
    /// True if the operator must be told about missing data when this archive cannot be read.
    pub(super) is_missed: bool,
    /// The last scan of its log before it was found.
    pub(super) since_ms: u64,
    /// The time in which its uncounted bytes were written.
    pub(super) from_ms: u64,
    pub(super) to_ms: u64,
}

/// Identifies an archive while it is written and renamed. The creation time distinguishes a reused inode.
pub(super) type Key = (FileId, Option<u64>);

impl PendingArchive {
    const fn key(&self) -> Key {
        (self.file, self.created_ms)
    }

    pub(super) fn path(&self) -> &Path {
        Path::new(&self.path)
    }

    pub(super) fn source(&self) -> &Path {
        Path::new(&self.source)
    }
}

/// The archive that is being unpacked.
#[derive(Debug)]
struct Work {
    key: Key,
    path: PathBuf,
    stamp: Stamp,
    unpacker: Unpacker,
    /// The counted files and contents that begin like it.
    relatives: Vec<(FileId, Mark)>,
    /// Its role in the queue, or [`Role::Unknown`] for a new log.
    role: Role,
}

/// The result of one scan's work on an archive.
enum Progress {
    Finished,
    /// The scan has unpacked as much as it may.
    Interrupted,
    /// The archive is incomplete or cannot be opened.
    Waiting,
}

/// The archives that are yet to be counted.
#[derive(Debug)]
pub(super) struct ArchiveQueue {
    disk: Disk,
    pending: Vec<PendingArchive>,
    keys: BTreeSet<Key>,
    is_saved: bool,
    work: Option<Work>,
    /// The size and times of each incomplete archive, which is not read again until they change.
    incomplete: BTreeMap<Key, Stamp>,
    /// The archives that the current scan has finished. They stay in the queue until the spool has its result.
    finished: BTreeSet<Key>,
    pub(super) limits: Limits,
}

/// The amounts that are unpacked, in bytes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Limits {
    pub(crate) per_archive: u64,
    pub(crate) per_scan: u64,
}

impl ArchiveQueue {
    pub(super) fn open(disk: &Disk) -> ArchiveQueue {
        let pending: Vec<PendingArchive> = disk.read_json(NAME).unwrap_or_default();
        ArchiveQueue {
            disk: disk.clone(),
            keys: pending.iter().map(PendingArchive::key).collect(),
            pending,
            is_saved: true,
            work: None,
            incomplete: BTreeMap::new(),
            finished: BTreeSet::new(),
            limits: Limits { per_archive: MAX_UNPACKED_BYTES, per_scan: MAX_BYTES_PER_SCAN },
        }
    }

    pub(super) fn contains(&self, file: FileId, stamp: &Stamp) -> bool {
        self.keys.contains(&(file, stamp.created_ms()))
    }

    pub(super) fn pending(&self) -> &[PendingArchive] {
        &self.pending
    }

    /// Returns the last scan before any of the queued archives was found.
    fn since_ms(&self) -> u64 {
        self.pending.iter().map(|archive| archive.since_ms).min().unwrap_or(0)
    }

    pub(super) fn push(&mut self, archive: PendingArchive) {
        self.keys.insert(archive.key());
        self.pending.push(archive);
        self.is_saved = false;
    }

    /// Lets an archive count as a new log if its family has found no use for it. Returns false if it is not queued.
    pub(super) fn allow_new_log(&mut self, file: FileId, stamp: &Stamp) -> bool {
        if !self.contains(file, stamp) {
            return false;
        }

        let key = (file, stamp.created_ms());
        let archive = self.pending.iter_mut().rfind(|archive| archive.key() == key);
        if let Some(archive) = archive.filter(|archive| archive.role == Role::Earlier) {
            archive.may_be_new_log = true;
            self.is_saved = false;
        }
        true
    }

    /// Lets some of the queued archives count only where they continue counted content.
    pub(super) fn require_content_of(&mut self, is_selected: impl Fn(&PendingArchive) -> bool) {
        for archive in self.pending.iter_mut().filter(|archive| archive.role == Role::Unknown && is_selected(archive)) {
            archive.role = Role::Earlier;
            archive.is_missed = false;
        }
    }

    /// Notes that somebody has unpacked an archive of `log` to `file`, which is counted in its place. If the archive is
    /// in the queue, its disappearance then leaves no gap. Unpacking keeps the modification time, which identifies it.
    pub(super) fn note_unpacked(&mut self, log: &Path, file: &Member) {
        for archive in &mut self.pending {
            let is_same_log = archive.source() == log || archive.source() == file.path;
            if archive.is_missed && is_same_log && archive.modified_ms == file.stamp.modified_ms() {
                archive.is_missed = false;
                self.is_saved = false;
            }
        }
    }

    /// Removes the archives that a scan has finished, once the spool has its result.
    pub(super) fn remove_finished(&mut self) {
        if self.finished.is_empty() {
            return;
        }
        self.pending.retain(|archive| !self.finished.contains(&archive.key()));
        for key in std::mem::take(&mut self.finished) {
            self.keys.remove(&key);
            self.incomplete.remove(&key);
        }
        self.is_saved = false;
        self.save();
    }

    pub(super) fn save(&mut self) {
        if self.is_saved {
            return;
        }
        match self.disk.write_json(NAME, &self.pending) {
            Ok(()) => self.is_saved = true,
            Err(error) => tracing::warn!(%error, "cannot save the list of archives to unpack; will retry"),
        }
    }
}

/// One scan's share of the work.
struct UnpackRound<'a> {
    listings: &'a mut Listings,
    /// The index of the counted contents, once an archive has needed it.
    contents: Option<Contents>,
    /// The same for the archives that may hold new logs.
    counted_logs: Option<CountedLogs>,
    remaining_bytes: u64,
}

impl Tailer {
    /// Works on the queue for a while. Returns true if there is more to do at once.
    pub(super) fn unpack_archives(&mut self, scan: &mut ScanResult<'_>, listings: &mut Listings) -> bool {
        self.archives.finished.clear();
        let mut round = UnpackRound {
            listings,
            contents: None,
            counted_logs: None,
            remaining_bytes: self.archives.limits.per_scan,
        };

        // The interrupted archive comes first, because only one is open at a time.
        let mut queue = self.archives.pending.clone();
        let interrupted = self.archives.work.as_ref().map(|work| work.key);
        queue.sort_by_key(|archive| Some(archive.key()) != interrupted);

        for archive in queue {
            if scan.is_full() || round.remaining_bytes == 0 {
                return true;
            }
            match self.unpack(scan, &archive, &mut round) {
                Progress::Finished => {
                    self.archives.finished.insert(archive.key());
                    round.remaining_bytes = round.remaining_bytes.saturating_sub(MIN_BYTES_PER_ARCHIVE);
                }
                Progress::Interrupted => return true,
                Progress::Waiting => {}
            }
        }
        false
    }

    fn unpack(&mut self, scan: &mut ScanResult<'_>, archive: &PendingArchive, round: &mut UnpackRound<'_>) -> Progress {
        let mut work = match self.archives.work.take() {
            Some(work) if work.key == archive.key() => work,
            Some(_) | None => match self.begin_unpacking(scan, archive, round) {
                Ok(work) => work,
                Err(progress) => return progress,
            },
        };

        let max_bytes = self.archives.limits.per_archive;
        loop {
            match work.unpacker.unpack_piece() {
                Ok(0) => break,
                Ok(length) => round.remaining_bytes = round.remaining_bytes.saturating_sub(length),
                Err(error) => return self.wait_or_give_up(scan, archive, &work.path, work.stamp, &error),
            }
            if work.unpacker.position().offset > max_bytes {
                self.report_gap(archive, &work.path, &format!("unpacks to more than {max_bytes} bytes"));
                scan.pass_over_archive(archive.file, work.stamp, &work.path);
                return Progress::Finished;
            }
            if round.remaining_bytes == 0 {
                self.archives.work = Some(work);
                return Progress::Interrupted;
            }
        }

        self.count_archive(scan, archive, &work, round);
        Progress::Finished
    }

    /// Opens an archive and reads its beginning, or returns why there is nothing to unpack now.
    fn begin_unpacking(
        &mut self,
        scan: &mut ScanResult<'_>,
        archive: &PendingArchive,
        round: &mut UnpackRound<'_>,
    ) -> Result<Work, Progress> {
        if self.watch_of(archive.source()).is_none() {
            return Err(Progress::Finished);
        }
        let Some((path, stamp)) = locate(archive, round.listings) else {
            // The directory may be on a disk that is not mounted.
            if archive.path().parent().is_some_and(|directory| watched::read_dir(directory).is_err()) {
                return Err(Progress::Waiting);
            }
            self.report_gap(archive, archive.path(), "was deleted before the agent could read it");
            return Err(Progress::Finished);
        };
        if scan.file(FileId::of_archive(archive.file, &stamp)).is_some() {
            return Err(Progress::Finished);
        }
        if let Some(incomplete) = self.archives.incomplete.get(&archive.key()) {
            // A program may log straight into an archive, which must not be unpacked from its start after every write.
            let is_growing = archive.may_be_new_log && scan.now_ms.abs_diff(stamp.changed_ms()) < MAX_UNNOTICED_MS;
            if is_growing || *incomplete == stamp && !is_abandoned(&stamp) {
                return Err(Progress::Waiting);
            }
        }

        let file = self.open_archive(scan, archive, &path, stamp)?;
        let head = unpacked_head(&file).map_err(|error| self.wait_or_give_up(scan, archive, &path, stamp, &error))?;
        // What an earlier version has skipped as binary is never billed afterwards.
        let was_skipped = stamp.modified_ms() <= self.history.nul_logs_since_ms() && has_early_nul(&head);
        if (was_skipped || has_binary_start(&head)) && !self.counts_binary(archive.source()) {
            scan.pass_over_archive(archive.file, stamp, &path);
            return Err(Progress::Finished);
        }

        let contents = round.contents.get_or_insert_with(|| Contents::new(scan));
        let relatives = relatives(scan, contents, &self.open_files, archive, &head);

        // While the file that was compressed exists or is open, it is counted like any other.
        let plain_path = unpacked_path(&path);
        let is_source = |(id, mark): &(FileId, Mark)| {
            let may_be_source = match archive.role {
                Role::Successor(previous) => previous.created_ns == mark.created_ns,
                Role::Earlier | Role::Unknown => !archive.is_missed,
                Role::Later => false,
            };
            may_be_source && self.open_files.is_deleted(*id)
                || scan.present.contains(id) && scan.file(*id).is_some_and(|file| file.path() == plain_path)
        };
        let continues_log =
            relatives.iter().filter_map(|(id, _)| scan.file(*id)).any(|file| !has_archive_name(file.path()));
        let is_new_log = archive.may_be_new_log && !continues_log && {
            let counted = round
                .counted_logs
                .get_or_insert_with(|| CountedLogs::new(scan, &self.bursts, self.archives.since_ms()));
            self.holds_new_log(scan, archive, &stamp, &head, counted)
        };
        let may_count =
            is_new_log || if archive.role == Role::Earlier { continues_log } else { !archive.may_be_new_log };
        if relatives.iter().any(is_source) || !may_count {
            scan.pass_over_archive(archive.file, stamp, &path);
            return Err(Progress::Finished);
        }

        let mut marks: Vec<Mark> = relatives.iter().map(|(_, mark)| *mark).collect();
        if let Role::Successor(mark) = archive.role
            && !mark.is_uncertain()
        {
            marks.push(mark);
        }
        let role = if is_new_log { Role::Unknown } else { archive.role };
        Ok(Work { key: archive.key(), path, stamp, unpacker: Unpacker::new(&file, &head, marks), relatives, role })
    }

    fn open_archive(
        &self,
        scan: &mut ScanResult<'_>,
        archive: &PendingArchive,
        path: &Path,
        stamp: Stamp,
    ) -> Result<File, Progress> {
        let error = match self.open_files.reader(archive.file, path) {
            Ok(Some(file)) => return Ok(file),
            Ok(None) => return Err(Progress::Waiting),
            Err(error) => error,
        };
        if archive.role == Role::Earlier {
            scan.pass_over_archive(archive.file, stamp, path);
            return Err(Progress::Finished);
        }

        if archive.is_missed {
            let PendingArchive { from_ms, to_ms, .. } = *archive;
            let path = path.to_string_lossy().into_owned();
            let data = MissingData { path, kind: MissingKind::Unreadable, from_ms, to_ms, reason: error.to_string() };
            scan.unreadable.push(UnreadablePath { data, file: None, size: 0 });
        }
        Err(Progress::Waiting)
    }

    /// Handles an archive that cannot be unpacked to its end.
    fn wait_or_give_up(
        &mut self,
        scan: &mut ScanResult<'_>,
        archive: &PendingArchive,
        path: &Path,
        stamp: Stamp,
        error: &io::Error,
    ) -> Progress {
        if !is_abandoned(&stamp) {
            self.archives.incomplete.insert(archive.key(), stamp);
            return Progress::Waiting;
        }

        // An interrupted gzip leaves its input in place, so data is only lost if that file is gone too.
        if watched::metadata(&unpacked_path(path)).is_err() {
            self.report_gap(archive, path, &format!("is damaged: {error}"));
        }
        scan.pass_over_archive(archive.file, stamp, path);
        Progress::Finished
    }

    fn report_gap(&mut self, archive: &PendingArchive, path: &Path, why: &str) {
        if archive.is_missed {
            let reason = format!("{} {why}", path.display());
            self.missing.add_gap(archive.source(), archive.from_ms, archive.to_ms, reason);
        }
    }

    /// Counts the new bytes of an archive that has been unpacked to its end, and remembers its content.
    fn count_archive(
        &self,
        scan: &mut ScanResult<'_>,
        archive: &PendingArchive,
        work: &Work,
        round: &mut UnpackRound<'_>,
    ) {
        let mark = work.unpacker.mark();
        let counted = work.unpacker.counted;
        let mut bytes = work.unpacker.position().data_bytes.saturating_sub(counted.data_bytes);
        if self.is_counted_elsewhere(scan, work, &mark) {
            bytes = 0;
        } else if bytes > 0 {
            bytes = bytes.saturating_sub(joined_bytes(scan, archive, work));
        }

        let label = self.label(archive.source());
        // If the log was unreadable when the agent began to watch it, the archive includes bytes from before that time.
        // They follow the `existing` setting, and only the rest is ordinary usage.
        if counted.offset == 0
            && let Some(watch) = self.watch_of(archive.source())
            && let Some(part) = self.history.existing_part(archive.file, &work.stamp)
        {
            bytes -= self.count_existing_part(scan, watch, &label, part, bytes);
        }
        if archive.may_be_new_log && bytes > 0 {
            scan.watches_with_new_logs.extend(self.watch_of(archive.source()).map(|watch| watch.name.clone()));
        }
        let to_ms = archive.to_ms.min(scan.now_ms);
        scan.count(NewBytes::between(label, bytes, Origin::Watched, archive.from_ms.min(to_ms), to_ms));

        // The entry is dated before the previous scan. Otherwise, `relatives` would take it for a file that has just
        // disappeared, and would match it with other archives on weak evidence.
        let id = FileId::of_archive(archive.file, &work.stamp);
        let content =
            FileEntry::continuing(archive.source(), &work.path, mark).missing(archive.since_ms.saturating_sub(1));
        if let Some(contents) = &mut round.contents {
            contents.add(id, &content);
        }
        if let Some(counted) = &mut round.counted_logs {
            counted.add(&content);
        }
        scan.put(id, content);
    }

    /// Returns true if all of an archive's content is in a longer file or content, or is too old to count.
    fn is_counted_elsewhere(&self, scan: &ScanResult<'_>, work: &Work, mark: &Mark) -> bool {
        let is_in_file = |id: FileId| {
            let Some(tracked) = scan.file(id) else { return false };
            let Ok(Some(file)) = self.open_files.reader(id, tracked.path()) else { return false };
            mark.is_prefix_of(&file, mark.offset).unwrap_or(false)
        };
        if work.relatives.iter().any(|(id, _)| scan.present.contains(id) && is_in_file(*id)) {
            return true;
        }

        // The archive may be an older copy of a longer relative. That cannot be verified, because the relative's last
        // bytes lie beyond the archive's end, and it may also be another log with the same header. The role decides.
        let counted_bytes = work.unpacker.counted.offset;
        let has_longer_relative = work.relatives.iter().any(|(_, relative)| relative.offset > mark.offset);
        match work.role {
            Role::Earlier => counted_bytes == 0 || has_longer_relative,
            // If it lacks the previous log's end and a script has made it, the script has changed the lines.
            Role::Successor(previous) => {
                let is_changed = counted_bytes < previous.offset && !previous.is_uncertain();
                previous.offset > mark.offset || is_changed && !work.stamp.has_inherited_time()
            }
            Role::Later | Role::Unknown => counted_bytes > 0 && has_longer_relative,
        }
    }
}

/// Returns the most that has been counted of an archive's rest, if it begins with a counted file and a script may have
/// joined others to that. For example, three hourly logs of 1,000 bytes were counted and have just disappeared. An
/// archive of 3,500 bytes begins with the first, so 2,000 of its remaining 2,500 bytes are taken to be the other two.
fn joined_bytes(scan: &ScanResult<'_>, archive: &PendingArchive, work: &Work) -> u64 {
    let matches = work.relatives.iter().filter(|(_, mark)| mark.offset == work.unpacker.counted.offset);
    let matches = matches.filter_map(|(id, _)| Some((id, scan.file(*id)?)));
    let Some((id, first)) = matches.min_by_key(|(_, file)| file.gone_ms.unwrap_or(u64::MAX)) else { return 0 };
    let is_gzipped_rotation = work.stamp.has_inherited_time() && first.path() != first.origin();
    if is_gzipped_rotation || matches!(archive.role, Role::Successor(_)) {
        return 0;
    }

    // An archive that begins with an existing or long-gone file is a collection of old logs, unless it has only grown.
    let gone_ms = first.gone_ms.unwrap_or(scan.now_ms);
    if scan.present.contains(id) || gone_ms < archive.since_ms && first.path() != work.path {
        return u64::MAX;
    }

    // It is an ordinary rotation if it is named after that very file.
    let name = base_name(archive.source());
    let is_same_log = base_name(first.origin()) == name;
    let has_plain_name = !has_rotated_name(first.path()) && dated_log_path(first.path()).is_none();
    let was_live = has_plain_name && archive.created_ms.is_none_or(|at_ms| at_ms >= archive.since_ms);
    if is_same_log && was_live || first.path() == unpacked_path(&work.path) {
        return 0;
    }

    // Otherwise, it may include each neighbor of that file that has disappeared with it, and fits into the rest.
    let may_be_included = |(id, other): &(&FileId, &FileEntry)| {
        let still_exists =
            scan.present.contains(*id) && scan.file(**id).is_some_and(|now| now.mark.head == other.mark.head);
        !still_exists
            && first.mark.offset + other.mark.offset <= work.unpacker.position().offset
            && other.gone_ms.is_none_or(|at_ms| at_ms >= gone_ms)
            && other.mark.head != first.mark.head
            && other.origin().parent() == first.origin().parent()
            && (!is_same_log || base_name(other.origin()) == name)
    };
    total(scan.state.files.iter().filter(may_be_included).map(|(_, other)| other.mark.offset))
}

/// Returns an archive's current path and stamp.
fn locate(archive: &PendingArchive, listings: &mut Listings) -> Option<(PathBuf, Stamp)> {
    let (path, stamp) = match watched::symlink_metadata(archive.path()) {
        Ok(metadata) if FileId::from_metadata(&metadata) == archive.file => {
            (archive.path().to_owned(), Stamp::from_metadata(&metadata))
        }
        Ok(_) | Err(_) => listings.find(archive.path(), archive.file, Depth::Subdirectories)?,
    };
    (stamp.created_ms() == archive.created_ms).then_some((path, stamp))
}

/// Returns true if an archive has been unchanged for so long that no program can still be writing it.
fn is_abandoned(stamp: &Stamp) -> bool {
    machine::now_ms().saturating_sub(stamp.changed_ms()) > MAX_INCOMPLETE_MS
}

/// Returns the counted files and contents that an archive with this `head` may continue.
///
/// A head of the full `HEAD_BYTES` that does not just repeat one line identifies a log under any path. A shorter or
/// repetitive beginning only identifies a file of the same log that has disappeared since the previous scan.
fn relatives(
    scan: &ScanResult<'_>,
    contents: &Contents,
    open_files: &OpenFiles,
    archive: &PendingArchive,
    head: &[u8],
) -> Vec<(FileId, Mark)> {
    let is_distinct = !is_repetitive(head);
    let plain_path = unpacked_path(archive.path());
    let is_relative = |id: FileId, tracked: &FileEntry| {
        if tracked.mark.head.length == HEAD_BYTES && is_distinct {
            return true;
        }
        // A file that the walk has found may have been deleted since.
        let is_gone = !scan.present.contains(&id) || open_files.is_deleted(id);
        let has_just_gone = is_gone && tracked.gone_ms.is_none_or(|at_ms| at_ms >= archive.since_ms);
        match archive.role {
            Role::Successor(previous) => has_just_gone && tracked.mark.created_ns == previous.created_ns,
            Role::Earlier | Role::Unknown => has_just_gone || tracked.path() == plain_path && tracked.gone_ms.is_none(),
            Role::Later => false,
        }
    };

    let mut places = possible_log_paths(archive.path());
    places.extend([archive.source().to_owned(), plain_path.clone()]);
    places.extend(archive.continued_log.iter().map(PathBuf::from));
    let candidates = contents.beginning_with(head, &places).into_iter();
    let known = candidates.filter_map(|id| Some((id, scan.file(id)?)));
    // Copies are left out. Their marks can cover bytes that were skipped, and their originals cover all that counted.
    let originals = known.filter(|(_, tracked)| tracked.copy_of.is_none() && tracked.mark.has_head(head));
    originals.filter(|(id, tracked)| is_relative(*id, tracked)).map(|(id, tracked)| (id, tracked.mark)).collect()
}
