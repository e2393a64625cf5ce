//! Works out what rotation has done to a log since the previous scan, and which of its rotated files have to be
//! counted.
//!
//! This runs early in each scan, after the walk has listed the watched files and their plain rotated files, such as
//! `app.log.1`. It deals with the rest: archives, files in subdirectories, and unusual names. The members of a family
//! are sorted from oldest to newest, and every `usize` below is an index into that list.
//!
//! The method follows the file that was the log at the previous scan, the *previous log*, to its *successor*: the
//! member that begins with its content. That content is recognized by its mark. Members that are older than the
//! successor were counted before, and newer ones were never seen.
//!
//! For example, `app.log` was counted up to byte 5,000 before three rotations. `app.log.3.gz` begins with those bytes,
//! so the rest of it counts. `app.log.2.gz` is newer and counts in full, while `app.log.4.gz` is left alone. The walk
//! finds `app.log.1` and the new `app.log` by itself.
//!
//! If the log was not read for over a minute, the agent was *away*. A newer member that cannot be unpacked, or a
//! missing successor, is then reported as a gap.
//!
//! Some names are *ambiguous*: `app.1.log` may be a rotated file, or the live log of another worker process. This is
//! decided for a whole *series*, the members in one directory whose names differ only in digits. An ambiguous series is
//! *foreign*, and does not count, unless something shows that it is the log's *own*.
//!
//! A log that is rotated during a scan breaks that order: the scan may miss one file, and still read a newer one. So once
//! an archive has continued a log, those that follow it in quick succession, a *burst*, are judged by their content.
//! An archive that merely replaces another is not part of the burst, because a script has rewritten it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use crate::files::file::{FileId, Fingerprint, HEAD_BYTES, Mark, Stamp};
use crate::files::gzip::{has_unpacked_size, is_gzip, unpacked_head};
use crate::files::watched;
use crate::scan::archives::{Key, PendingArchive, Role};
use crate::scan::contents::MIN_COMPARED_BYTES;
use crate::scan::families::{Family, Logs, Member};
use crate::scan::history::{CLOCK_MARGIN_MS, MAX_UNNOTICED_MS};
use crate::scan::listings::{Depth, Listings};
use crate::scan::lookup::is_repetitive;
use crate::scan::names::{DatedName, Naming, Series, dated_log_path, has_archive_name, unpacked_path};
use crate::scan::periods::archive_periods;
use crate::scan::result::ScanResult;
use crate::scan::tailer::{Tailer, is_new};
use crate::scan::walk::{FoundFile, Walk};
use crate::spool::state::FileEntry;

/// The size of the largest archive without content, which is that of xz.
pub(super) const MAX_EMPTY_ARCHIVE_BYTES: u64 = 32;
/// Maximum number of files that are opened to find out whether their directory or naming is a log's.
const MAX_SAMPLES: usize = 3;

/// What has become of the previous log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fate {
    Unrotated,
    /// The member with this index is its successor.
    Rotated(usize),
    /// It is gone, or there is no content to recognize it by.
    Unknown,
}

/// The file that was the log at the previous scan.
#[derive(Debug, Clone, Copy)]
struct PreviousLog<'a> {
    id: FileId,
    tracked: &'a FileEntry,
}

/// A time in which a log's archives follow each other closely.
#[derive(Debug)]
pub(super) struct Burst {
    /// The archive with which it began.
    first: Key,
    /// The earliest modification time of its archives.
    from_ms: u64,
    /// The last scan that found an archive that continues the log.
    confirmed_ms: u64,
    /// The log's archives at that scan.
    archives: BTreeMap<PathBuf, Key>,
}

impl Burst {
    /// Moves the start of the burst past the archives that have been rewritten, for example to mask addresses.
    fn skip_rewritten(&mut self, family: &Family) {
        let known: BTreeSet<Key> = self.archives.values().copied().collect();
        let present: BTreeSet<Key> = family.members.iter().map(Member::key).collect();
        for member in &family.members {
            // Rotation reuses names too, but it moves the old archive away, or replaces it with a known one.
            // The listing may have missed an old archive that was being renumbered, so that is searched for again.
            let is_gone = |old: &Key| !present.contains(old) && !exists_beside(&member.path, *old);
            let has_replaced = !known.contains(&member.key()) && self.archives.get(&member.path).is_some_and(is_gone);
            // The first archive may also have been overwritten in place.
            if has_replaced || member.key() == self.first {
                self.from_ms = self.from_ms.max(member.stamp.modified_ms());
            }
        }
    }
}

/// What is known about the rotations of one log.
struct Rotation<'a> {
    family: &'a Family,
    previous: Option<PreviousLog<'a>>,
    fate: Fate,
    /// The last scan that could read all files of the log.
    since_ms: u64,
    /// True if a scan after `since_ms` has failed to read one of the log's files.
    was_unreadable: bool,
    /// True if `since_ms` is more than a minute ago.
    was_away: bool,
    /// The size and times of the previous log, if it has left the log's path but the agent still has it open. It is
    /// then counted to its end, even if it was deleted.
    open_stamp: Option<Stamp>,
    /// True if the family belongs to a log that is counted, and is not a series of database dumps, for example.
    is_counted_log: bool,
    /// That log, if only the content shows which one it is.
    continued_log: Option<PathBuf>,
    /// The start of the log's burst.
    burst_ms: Option<u64>,
    /// The archive that holds the previous log in another form.
    converted: Option<FileId>,
    /// The paths with a [`DatedName`] at which content was counted.
    counted_days: BTreeSet<&'a Path>,
}

impl Tailer {
    /// Queues the archives that may have uncounted bytes, and records gaps. Returns the rotated files that the walk has
    /// not found.
    pub(super) fn follow_rotations(&mut self, scan: &mut ScanResult<'_>, walk: &Walk) -> Vec<FoundFile> {
        let logs = Logs::new(scan.state, &walk.files);
        // Version 0.7 queued archives with any name.
        if self.observations.round == 1 {
            self.archives
                .require_content_of(|archive| !archive.may_be_new_log && logs.named_like(archive.source()).is_empty());
        }

        self.bursts.retain(|_, burst| scan.now_ms.abs_diff(burst.confirmed_ms) <= MAX_UNNOTICED_MS);
        let mut files = Vec::new();
        let (families, archives) = self.families(walk, &logs, scan.now_ms);
        for family in &families {
            self.history.move_existing_part(family);
            files.extend(self.follow_rotation(scan, family, &logs));
        }
        self.note_unreported_rotations(scan, &archives, &families, &logs);
        self.queue_new_logs(scan, archives, &families, &logs);
        files
    }

    /// Does the work of `follow_rotations` for one log.
    fn follow_rotation(&mut self, scan: &mut ScanResult<'_>, family: &Family, logs: &Logs<'_>) -> Vec<FoundFile> {
        let watch = &self.watches[family.watch];
        let is_first_scan = is_new(scan.state, watch);
        // `target` differs from `log` if that is a symbolic link. `None` means never read, and is less than any time.
        let read_ms = self.history.family_read_ms(&family.log).min(self.history.family_read_ms(&family.target));
        let since_ms = if is_first_scan { scan.now_ms } else { read_ms.unwrap_or(self.history.started_ms(watch)) };

        let burst_ms = if is_first_scan { None } else { self.update_burst(scan, family, logs, since_ms) };
        let is_in_burst = |member: &Member| burst_ms.is_some_and(|from_ms| member.stamp.modified_ms() >= from_ms);
        let may_be_new = |member: &Member| has_appeared(member, since_ms) || member.is_archive && is_in_burst(member);
        let is_unseen = |member: &Member| may_be_new(member) && !self.has_seen(scan, member);
        let unseen: Vec<usize> = (0..family.members.len()).filter(|at| is_unseen(&family.members[*at])).collect();
        if unseen.is_empty() {
            return Vec::new();
        }

        // Archives that are older than the watch (the configured path) are never unpacked.
        if is_first_scan {
            for member in unseen.iter().map(|at| &family.members[*at]).filter(|member| member.is_archive) {
                scan.pass_over_archive(member.id, member.stamp, &member.path);
            }
            return Vec::new();
        }

        let entries = logs.entries(&family.log);
        let mut rotation = self.examine(scan, family, logs, since_ms);
        if rotation.previous.is_some_and(|previous| self.missing.is_binary(previous.id)) && !family.is_text_with_nuls()
        {
            return Vec::new();
        }
        rotation.burst_ms = burst_ms;
        let own_series = rotation.own_series(&entries);
        let is_own = |member: &Member| !member.is_ambiguous || own_series.contains(&Series::of(&member.path));

        // Plain files are looked up like any new file, while archives go into the queue.
        let mut files = Vec::new();
        let (unseen_own, unseen_foreign): (Vec<usize>, Vec<usize>) =
            unseen.iter().partition(|at| is_own(&family.members[**at]));
        for member in unseen_own.iter().map(|at| &family.members[*at]) {
            scan.rotated.entry(family.log.clone()).or_default().push(member.path.clone());
            // If somebody has decompressed an archive to this file, the disappearance of that archive is not a gap.
            if member.is_unpacked() && rotation.may_be_uncounted(member) {
                self.archives.note_unpacked(&family.log, member);
            }
            // The insertion fails if the walk has already found the file.
            if !member.is_archive && rotation.may_be_uncounted(member) && scan.present.insert(member.id) {
                let Member { id, stamp, .. } = *member;
                // A file that a watch selects has appeared since the walk, and is reported under its own name.
                let selecting = self.watch_index(&member.path);
                let rotated_from = selecting.is_none().then(|| family.log.clone());
                let watch = selecting.unwrap_or(family.watch);
                files.push(FoundFile { id, path: member.path.clone(), stamp, watch, rotated_from });
            }
        }

        let all_own: Vec<usize> = (0..family.members.len()).filter(|at| is_own(&family.members[*at])).collect();
        // An archive that is still queued from an earlier scan may hold the previous log, so it is too early to report
        // that log as deleted. This is checked before the new archives join the queue.
        let has_waiting_archive = family.members.iter().any(|member| self.archives.contains(member.id, &member.stamp));
        let next = if has_waiting_archive { None } else { rotation.first_file_after_deletion(&unseen_own) };
        rotation.converted = next.filter(|next| rotation.is_converted(next)).map(|archive| archive.id);
        self.queue_archives(scan, &rotation, &all_own, &unseen_own);
        self.report_foreign(scan, &rotation, &unseen_foreign);
        if let Some(next) = next
            && rotation.has_lost_previous_log()
        {
            let reason = "it was rotated and deleted before the agent could read it".to_owned();
            // The gap ends when the oldest surviving file begins: at the earlier of its two times, if both are known.
            let to_ms = next.stamp.created_ms().unwrap_or(u64::MAX).min(next.stamp.modified_ms());
            self.missing.add_gap(&family.log, since_ms, to_ms, reason);
        }
        files
    }

    /// Begins or prolongs a burst if a new archive continues the log. Returns the start of the log's burst.
    fn update_burst(&mut self, scan: &ScanResult<'_>, family: &Family, logs: &Logs<'_>, since_ms: u64) -> Option<u64> {
        let earliest_ms = scan.now_ms.saturating_sub(MAX_UNNOTICED_MS);
        if since_ms < earliest_ms {
            return None;
        }

        if let Some(burst) = self.bursts.get_mut(&family.log) {
            burst.skip_rewritten(family);
        }

        let is_new_archive = |member: &&Member| {
            member.is_archive && (is_recent(member, since_ms) || member.stamp.created_ms() >= Some(since_ms))
        };
        // An archive cannot begin a burst while it is still empty, so later scans look at it again.
        let has_burst = self.bursts.contains_key(&family.log);
        let may_have_been_empty = |member: &&Member| {
            member.is_archive && !has_burst && !is_new_archive(member) && member.stamp.created_ms() >= Some(earliest_ms)
        };
        let new_archives = family.members.iter().filter(is_new_archive).take(MAX_SAMPLES);
        let mut samples = family.members.iter().filter(may_have_been_empty).take(MAX_SAMPLES).chain(new_archives);

        let continues_log = |archive: &&Member| {
            let Some(head) = archive.head().filter(|head| !is_repetitive(head)) else { return false };
            let entries = logs.entries(&family.log).into_iter();
            let mut recent = entries.filter(|(_, file)| file.gone_ms.is_none_or(|at_ms| at_ms >= since_ms));
            recent.any(|(_, file)| file.mark.offset >= MIN_COMPARED_BYTES && file.mark.has_head(&head))
                || family.live.is_none() && self.continued_log(scan, archive, logs, since_ms).is_some()
        };
        if let Some(first) = samples.find(continues_log) {
            let from_ms = first.stamp.modified_ms();
            let new = Burst { first: first.key(), from_ms, confirmed_ms: 0, archives: BTreeMap::new() };
            let burst = self.bursts.entry(family.log.clone()).or_insert(new);
            let archives = family.members.iter().filter(|member| member.is_archive);
            burst.archives = archives.map(|archive| (archive.path.clone(), archive.key())).collect();
            burst.confirmed_ms = scan.now_ms;
        }

        // Old files may be gzipped together too, and their content need not be known.
        let burst = self.bursts.get_mut(&family.log)?;
        burst.from_ms = burst.from_ms.max(earliest_ms).max(self.history.started_ms(&self.watches[family.watch]));
        Some(burst.from_ms)
    }

    /// Returns true if a file is tracked, or an archive has been dealt with.
    fn has_seen(&self, scan: &ScanResult<'_>, member: &Member) -> bool {
        if member.is_archive {
            return scan.file(FileId::of_archive(member.id, &member.stamp)).is_some()
                || self.archives.contains(member.id, &member.stamp);
        }
        scan.file(member.id).is_some_and(|tracked| tracked.mark.may_belong_to(&member.stamp))
    }

    /// Finds the previous log, and what has become of it.
    fn examine<'a, 'logs: 'a>(
        &self,
        scan: &ScanResult<'_>,
        family: &'a Family,
        logs: &Logs<'logs>,
        since_ms: u64,
    ) -> Rotation<'a> {
        let entries = logs.entries(&family.log);
        let counted_paths = entries.iter().filter(|(_, file)| !file.is_empty()).map(|&(_, file)| file.path());
        let previous = previous_log(family, &entries);
        let fate = previous.map_or(Fate::Unknown, |previous| self.fate(family, previous, since_ms));

        let is_live = |id: FileId| family.live.as_ref().is_some_and(|live| live.id == id);
        let open = previous.filter(|previous| !is_live(previous.id)).and_then(|log| self.open_files.get(log.id));
        let was_away = scan.now_ms.saturating_sub(since_ms) > MAX_UNNOTICED_MS;
        let first_new = family.members.iter().find(|member| member.stamp.modified_ms() > since_ms);
        let is_known = fate != Fate::Unknown || self.is_named_after_log(family, logs, since_ms, was_away);
        let continued_log =
            first_new.filter(|_| !is_known).and_then(|first| self.continued_log(scan, first, logs, since_ms));
        Rotation {
            family,
            previous,
            fate,
            since_ms,
            was_unreadable: since_ms < self.history.scanned_ms(),
            was_away,
            is_counted_log: is_known || continued_log.is_some(),
            continued_log,
            burst_ms: None,
            converted: None,
            counted_days: counted_paths.filter(|path| path.file_name().and_then(DatedName::parse).is_some()).collect(),
            open_stamp: open.and_then(|file| Some(Stamp::from_metadata(&file.metadata().ok()?))),
        }
    }

    /// Returns true if a family's name differs from that of a watched log only by a date or a rotation suffix.
    fn is_named_after_log(&self, family: &Family, logs: &Logs<'_>, since_ms: u64, was_away: bool) -> bool {
        if family.live.is_some() {
            return !has_archive_name(&family.log);
        }

        // Some programs put their archives into a distant directory. But those may also be another host's, so the
        // agent must have had a chance to miss a rotation.
        let was_interrupted = was_away || self.observations.round == 1;
        let may_have_missed = |log: &Path| {
            let Some(live) = logs.live(log) else { return was_interrupted };
            let mut previous = logs.entries(log).into_iter().filter(|(_, tracked)| tracked.gone_ms.is_none());
            previous.all(|(_, tracked)| {
                (was_interrupted || tracked.is_empty()) && !self.is_unrotated(live, &tracked.mark, since_ms)
            })
        };

        let mut namesakes = logs.named_like(&family.log).iter().filter(|log| self.watches[family.watch].covers(log));
        namesakes.any(|log| log.parent() == family.log.parent() || may_have_missed(log))
    }

    /// Returns the file of the previous scan that a member begins like, whatever its name. Less than a full head is only
    /// evidence if that file was in the same directory, and has been replaced.
    fn continued_log(&self, scan: &ScanResult<'_>, member: &Member, logs: &Logs<'_>, since_ms: u64) -> Option<PathBuf> {
        let head = member.head().filter(|head| !is_repetitive(head))?;
        let full_head = Fingerprint::of(&head);

        let log = scan.state.files.values().filter(|tracked| tracked.gone_ms.is_none()).find(|tracked| {
            let mark = &tracked.mark;
            if mark.head.length == HEAD_BYTES {
                return mark.head == full_head;
            }
            mark.offset >= MIN_COMPARED_BYTES
                && tracked.path().parent() == member.path.parent()
                && mark.has_head(&head)
                && !logs.live(tracked.path()).is_some_and(|live| self.is_unrotated(live, mark, since_ms))
        })?;
        Some(log.path().to_owned())
    }

    /// Looks for the previous log at its own path, then among the members by its inode, and finally by its head.
    fn fate(&self, family: &Family, previous: PreviousLog<'_>, since_ms: u64) -> Fate {
        let mark = &previous.tracked.mark;
        if family.live.as_ref().is_some_and(|live| self.is_unrotated(live, mark, since_ms)) {
            return Fate::Unrotated;
        }

        let is_renamed = |member: &Member| !member.is_archive && member.id == previous.id;
        let renamed = family.members.iter().position(|member| is_renamed(member) && mark.may_belong_to(&member.stamp));
        let copied = || {
            family.members.iter().position(|member| {
                let min_bytes = if member.is_ambiguous { MIN_COMPARED_BYTES } else { 1 };
                mark.offset >= min_bytes && is_recent(member, since_ms) && continues(member, mark)
            })
        };
        renamed.or_else(copied).map_or(Fate::Unknown, Fate::Rotated)
    }

    fn is_unrotated(&self, live: &FoundFile, mark: &Mark, since_ms: u64) -> bool {
        // The log may have been rotated since the walk. Its open file would still match the mark, so check the path.
        let at_path = watched::metadata(&live.path).ok().filter(|metadata| FileId::from_metadata(metadata) == live.id);
        let Some(stamp) = at_path.as_ref().map(Stamp::from_metadata) else { return false };

        // An empty log has no content to compare, and may have been filled, copied and emptied again. It is only known
        // to be unrotated if it has not been modified.
        if mark.offset == 0 {
            return mark.may_belong_to(&stamp) && !is_recent_stamp(&stamp, since_ms);
        }
        let Ok(Some(file)) = self.open_files.reader(live.id, &live.path) else { return false };
        mark.matches(&file).unwrap_or(false)
    }

    /// Queues the `unseen` archives among a log's own `members`, or records a gap for one that cannot be unpacked.
    fn queue_archives(
        &mut self,
        scan: &mut ScanResult<'_>,
        rotation: &Rotation<'_>,
        members: &[usize],
        unseen: &[usize],
    ) {
        let Rotation { family, since_ms, .. } = *rotation;
        for period in archive_periods(family, members, since_ms) {
            // Bytes that follow a rotation are dated no earlier than it. The rotation is placed 1 ms after the
            // archive's last write, so that this does not affect the archived bytes if they are counted from a file
            // that is still open.
            for log in [&family.log, &family.target] {
                scan.rotation_times.entry(log.clone()).or_default().insert(period.to_ms + 1);
            }
            let member = &family.members[period.member];
            if unseen.binary_search(&period.member).is_err() || self.counts_compressed_size(member) {
                continue;
            }

            let role = rotation.role(period.member);
            let is_missed = role != Role::Earlier && rotation.is_missed(member);
            if let Some(obstacle) = self.obstacle(family, member) {
                scan.pass_over_archive(member.id, member.stamp, &member.path);
                if is_missed && !has_only_counted_bytes(member, role) {
                    let reason = format!("{} {obstacle}", member.path.display());
                    self.missing.add_gap(&family.log, since_ms, period.to_ms, reason);
                }
                continue;
            }

            // An unreadable member holds `since_ms` back, although the log itself may have been read later. The
            // successor's new bytes were written after that later read.
            let log_read_ms = self.history.last_read_ms(&family.log).unwrap_or(since_ms);
            let was_log = matches!(role, Role::Successor(_)) && log_read_ms < member.stamp.modified_ms();
            let from_ms = if was_log { log_read_ms.max(since_ms) } else { period.from_ms };
            // A program that writes straight to `app-2026-11-25.log` has no `app.log`, so the dated name is reported.
            let is_dated = family.live.is_none() && self.watch_index(&unpacked_path(&member.path)).is_some();
            // A day's log may have been edited before it was gzipped, which does not make its content new.
            let is_counted_day = rotation.counted_days.contains(unpacked_path(&member.path).as_path());
            let role = if is_counted_day && matches!(role, Role::Later | Role::Unknown) { Role::Earlier } else { role };
            self.archives.push(PendingArchive {
                file: member.id,
                created_ms: member.stamp.created_ms(),
                modified_ms: member.stamp.modified_ms(),
                path: member.path.clone().into(),
                source: if is_dated { unpacked_path(&member.path) } else { family.log.clone() }.into(),
                continued_log: rotation.continued_log.clone().map(PathBuf::into_os_string),
                role,
                may_be_new_log: false,
                is_missed,
                since_ms,
                from_ms,
                to_ms: period.to_ms.max(from_ms),
            });
        }
    }

    /// Returns true if a watch counts an archive's size on disk.
    fn counts_compressed_size(&self, archive: &Member) -> bool {
        self.watch_of(&archive.path).is_some_and(|watch| watch.count_compressed)
    }

    /// Returns the reason why an archive will never be unpacked.
    fn obstacle(&self, family: &Family, archive: &Member) -> Option<&'static str> {
        if self.watches[family.watch].excludes_explicitly(&archive.path) {
            return Some("is excluded by the watch");
        }

        // An archive that cannot be opened may become readable.
        let has_gzip_name = archive.path.extension().is_some_and(|extension| extension == "gz");
        let may_be_gzip = has_gzip_name && watched::open(&archive.path).and_then(|file| is_gzip(&file)).unwrap_or(true);
        (!may_be_gzip).then_some("is not in gzip format")
    }

    /// Skips the files that may be another program's. If the previous log has no successor, they may hold its bytes
    /// after all, and are reported as a gap.
    fn report_foreign(&mut self, scan: &mut ScanResult<'_>, rotation: &Rotation<'_>, foreign: &[usize]) {
        let family = rotation.family;
        let was_rotated = rotation.fate == Fate::Unknown && (rotation.previous.is_some() || rotation.was_unreadable);

        for member in foreign.iter().rev().map(|at| &family.members[*at]) {
            if member.is_archive {
                scan.pass_over_archive(member.id, member.stamp, &member.path);
            }
            let is_another_worker =
                member.naming == Naming::InnerNumber && member.path.parent() == family.target.parent();
            if is_another_worker && !member.is_archive && has_content(member) {
                scan.ignored.insert(member.path.clone().into());
            }
            if was_rotated && rotation.is_missed(member) && (!is_another_worker || rotation.was_unreadable) {
                let reason = format!("nothing shows that {} was rotated from it", member.path.display());
                self.missing.add_gap(&family.log, rotation.since_ms, member.stamp.modified_ms(), reason);
            }
        }
    }
}

impl<'a> Rotation<'a> {
    /// Returns the series that this log is known to be rotated to: those that one of its tracked files (`entries`) has
    /// moved to, and that of the successor. If the previous log was not found, weaker evidence is accepted too.
    fn own_series(&self, entries: &[(FileId, &FileEntry)]) -> BTreeSet<Series> {
        let members = &self.family.members;
        let mut ambiguous: BTreeSet<Series> =
            members.iter().filter(|member| member.is_ambiguous).map(|member| Series::of(&member.path)).collect();
        if ambiguous.is_empty() {
            return ambiguous;
        }

        let moved = entries.iter().filter(|(_, tracked)| tracked.path() != tracked.origin());
        let mut own: BTreeSet<Series> = moved.map(|(_, tracked)| Series::of(tracked.path())).collect();
        if let Fate::Rotated(successor) = self.fate {
            own.insert(Series::of(&members[successor].path));
        }

        if self.fate == Fate::Unknown {
            ambiguous.retain(|series| !own.contains(series) && self.is_own_series(series, entries));
            own.append(&mut ambiguous);
        }
        own
    }

    /// Looks for evidence that a series is the log's, although the previous log has no successor in it.
    fn is_own_series(&self, series: &Series, entries: &[(FileId, &FileEntry)]) -> bool {
        let members = self.family.members.iter().filter(|member| Series::of(&member.path) == *series);
        let mut members: Vec<&Member> = members.collect();

        // A file such as `app.1.log` was rotated if it was created since the previous scan, and has not been written to
        // after the live log. Another worker's log would be older, or would still be growing.
        let is_fresh_copy = |member: &&Member| {
            member.naming == Naming::InnerNumber
                && member.path.parent() == self.family.target.parent()
                && member.stamp.created_ms().is_some_and(|created_ms| created_ms > self.since_ms)
                && self.family.live.as_ref().is_some_and(|live| !member.stamp.is_written_after(&live.stamp))
        };
        if members.iter().any(is_fresh_copy) {
            return true;
        }

        // Otherwise, one of the files from around that scan must begin like something that the log has contained.
        members.sort_by_key(|member| {
            (is_recent(member, self.since_ms), member.stamp.modified_ms().abs_diff(self.since_ms))
        });
        let heads =
            members.iter().filter(|member| has_content(member)).take(MAX_SAMPLES).filter_map(|member| member.head());
        heads.filter(|head| !is_repetitive(head)).any(|head| {
            entries.iter().any(|(_, tracked)| tracked.mark.offset >= MIN_COMPARED_BYTES && tracked.mark.has_head(&head))
        })
    }

    /// Returns true if a plain file can have been rotated from the log since it was read.
    fn may_be_uncounted(&self, member: &Member) -> bool {
        member.stamp.modified_ms() > self.since_ms && (self.fate != Fate::Unrotated || self.was_unreadable)
    }

    /// Places the archive with this index relative to the previous log. An `Earlier` archive is taken to be counted
    /// already, a `Later` one is new, and an `Unknown` one is judged by its content alone.
    fn role(&self, index: usize) -> Role {
        let members = &self.family.members;
        // `is_after` is true if this archive is at least as new as `other`, which is or was an archive too.
        let was_archive = |file: &Member| file.is_archive || file.is_unpacked();
        let is_after = |other: &Member| was_archive(other) && !other.stamp.is_written_after(&members[index].stamp);
        let role = match (self.fate, self.previous) {
            (Fate::Rotated(successor), Some(previous)) if successor == index => Role::Successor(previous.tracked.mark),
            _ if members[index].stamp.modified_ms() <= self.since_ms => Role::Earlier,
            _ if !self.is_counted_log || self.converted == Some(members[index].id) => Role::Earlier,
            _ if self.is_being_compressed(&members[index]) => Role::Earlier,
            _ if self.was_unreadable => Role::Unknown,
            (Fate::Rotated(successor), _) if is_after(&members[successor]) => Role::Later,
            // Older files are compressed first, so an archive is older than any plain file.
            (Fate::Rotated(_) | Fate::Unrotated, _) => Role::Earlier,
            (Fate::Unknown, _) => Role::Unknown,
        };

        // A burst's first archive keeps its role, because it may be a filtered log that still has the same head.
        let follows_in_burst = self.burst_ms.is_some_and(|from_ms| members[index].stamp.modified_ms() > from_ms);
        if role == Role::Earlier && follows_in_burst { Role::Unknown } else { role }
    }

    /// Returns true if the file that an archive is made from still exists, and is counted like any other.
    fn is_being_compressed(&self, archive: &Member) -> bool {
        let plain_path = unpacked_path(&archive.path);
        let plain = self.family.members.iter().find(|member| member.path == plain_path);
        plain.is_some_and(|plain| plain.stamp.created_ms() <= archive.stamp.created_ms())
    }

    /// Returns true if failing to count this member would be a gap. That requires the agent to have been away, because
    /// the few seconds that a running agent can lose to a rotation are not reported.
    fn is_missed(&self, member: &Member) -> bool {
        let is_written = |member: &Member| member.stamp.modified_ms() > self.since_ms && has_content(member);
        if !self.was_away || !is_written(member) {
            return false;
        }

        // The oldest such file may be the previous log, of which nothing is lost while it is open.
        let is_oldest =
            self.family.members.iter().find(|other| is_written(other)).is_some_and(|oldest| oldest.id == member.id);
        // Compression can keep the log's modification time, which is then earlier than the member's creation.
        // Otherwise, the time may only tell when the copy was made, so the member can look recent although the log was
        // idle.
        let is_open =
            self.open_stamp.is_some_and(|open| open.modified_ms() > self.since_ms || has_time_of_copying(member));
        !(is_oldest && is_open)
    }

    /// Returns true if the previous log's uncounted bytes are lost, given that it has no successor.
    fn has_lost_previous_log(&self) -> bool {
        let was_at_log_path = self.previous.is_some_and(|previous| previous.tracked.path() == self.family.log);
        self.was_away && was_at_log_path && self.open_stamp.is_none() && self.converted.is_none()
    }

    /// Returns true if a script has made the `first` new file from the previous log, by filtering that or by joining it
    /// with others. Otherwise, rotation has deleted the log. But that would have deleted all older archives too, and
    /// usually leaves several newer ones.
    fn is_converted(&self, first: &Member) -> bool {
        let series = Series::of(&first.path);
        let archives = self.family.members.iter().filter(|member| member.is_archive || member.is_unpacked());
        let mut others = archives.filter(|member| member.id != first.id && Series::of(&member.path) == series);
        let has_content = self.previous.is_some_and(|previous| !previous.tracked.is_empty());
        let is_next = others.next().is_none_or(|oldest| oldest.stamp.modified_ms() <= self.since_ms);
        first.is_archive && has_time_of_copying(first) && has_content && is_next && !self.was_unreadable
    }

    /// Returns the oldest new file, if the previous log has disappeared without a successor.
    fn first_file_after_deletion(&self, unseen: &[usize]) -> Option<&'a Member> {
        let previous = self.previous?.tracked;
        let Family { live, members, .. } = self.family;
        // The successor of `app-2026-11-25.log` is in the family of `app.log`, unlike `app-2026-11-25.log.1`.
        let own_archive = watched::open(&previous.path().with_added_extension("gz"));
        let head = own_archive.and_then(|file| unpacked_head(&file));
        if self.fate != Fate::Unknown || head.is_ok_and(|head| previous.mark.has_head(&head)) {
            return None;
        }

        // Rule out the harmless reasons for a missing successor. An empty log has no head to be found by, so it may
        // still be the live file, or be in any archive. Any other log may be in a file that cannot be read, or in one
        // that looks old because the log was idle until its rotation.
        let mut unseen = unseen.iter().map(|at| &members[*at]).filter(|member| has_content(member));
        let newest_old = members.iter().rfind(|member| !is_recent(member, self.since_ms) && has_content(member));
        let is_accounted_for = if previous.is_empty() {
            let is_same_file = live.as_ref().is_none_or(|live| previous.mark.may_belong_to(&live.stamp));
            is_same_file || members.iter().any(|member| member.is_archive)
        } else {
            unseen.clone().any(|member| member.head().is_none())
                || newest_old.is_some_and(|old| old.head().is_none_or(|head| previous.mark.has_head(&head)))
        };
        if is_accounted_for { None } else { unseen.find(|member| member.stamp.modified_ms() > self.since_ms) }
    }
}

/// Returns the newest file that existed at the log's path, or else at that path with a date in it.
fn previous_log<'a>(family: &Family, entries: &[(FileId, &'a FileEntry)]) -> Option<PreviousLog<'a>> {
    let existing = entries.iter().filter(|(id, tracked)| !id.is_content() && tracked.gone_ms.is_none());
    let at_path = existing.clone().filter(|(_, tracked)| tracked.path() == family.log);

    // The creation time of a dated file means little, because an old one may have been unpacked.
    let dated = existing.filter(|(_, tracked)| {
        family.live.is_none() && dated_log_path(tracked.path()).is_some_and(|log| log == family.log)
    });
    let newest = at_path
        .max_by_key(|(_, tracked)| tracked.mark.created_ns)
        .or_else(|| dated.max_by_key(|(_, tracked)| tracked.path()));
    let (id, tracked) = *newest?;
    Some(PreviousLog { id, tracked })
}

/// Returns true if an archive is in the same directory as `path`, under any name.
fn exists_beside(path: &Path, (id, created_ms): Key) -> bool {
    Listings::default().find(path, id, Depth::SameDirectory).is_some_and(|(_, stamp)| stamp.created_ms() == created_ms)
}

/// Returns true if a file was written after a scan, or was made after it from content that may be as recent.
fn has_appeared(member: &Member, since_ms: u64) -> bool {
    member.stamp.modified_ms() > since_ms
        || is_recent(member, since_ms) && member.stamp.created_ms().is_none_or(|created_ms| created_ms >= since_ms)
}

fn is_recent(member: &Member, since_ms: u64) -> bool {
    is_recent_stamp(&member.stamp, since_ms)
}

/// Returns true if a file may have been modified since `since_ms`, allowing for coarse file times.
fn is_recent_stamp(stamp: &Stamp, since_ms: u64) -> bool {
    stamp.modified_ms() + CLOCK_MARGIN_MS >= since_ms
}

fn has_time_of_copying(member: &Member) -> bool {
    member.stamp.created_ms().is_some() && !member.stamp.has_inherited_time()
}

/// Returns true if an archive holds the previous log, and is no longer than what was counted of that.
fn has_only_counted_bytes(archive: &Member, role: Role) -> bool {
    let Role::Successor(mark) = role else { return false };
    watched::open(&archive.path).and_then(|file| has_unpacked_size(&file, mark.offset)).unwrap_or(false)
}

const fn has_content(member: &Member) -> bool {
    member.stamp.size > if member.is_archive { MAX_EMPTY_ARCHIVE_BYTES } else { 0 }
}

/// Returns true if a file's unpacked content begins like the content of a mark.
fn continues(member: &Member, mark: &Mark) -> bool {
    member.head().is_some_and(|head| mark.has_head(&head))
}
