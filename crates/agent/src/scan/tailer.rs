//! Scans the watched files to find those that have grown or are new, rewritten, moved or missing, and counts their new
//! bytes. A scan does not change the agent's state; the resulting steps are applied only after they have been written
//! to disk.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use crate::config::{Existing, Watch};
use crate::dating::Usage;
use crate::files::compressed::is_compressed;
use crate::files::file::{Comparison, FileId, Growth, Mark, Stamp, compare, growth};
use crate::files::open_files::OpenFiles;
use crate::files::syncs::Syncs;
use crate::files::watched::File;
use crate::scan::contents::{Contents, Known, Lookup, is_rotated};
use crate::scan::growth::NewBytes;
use crate::scan::history::ScanHistory;
use crate::scan::links;
use crate::scan::listings::Listings;
use crate::scan::missing::MissingList;
use crate::scan::names::rotated_log_path;
use crate::scan::notices::Notices;
use crate::scan::observations::Observations;
use crate::scan::result::ScanResult;
use crate::scan::walk::{FoundFile, Walk, walk};
use crate::spool::Spool;
use crate::spool::state::{AgentState, Label, Step, Tracked};

/// After how many milliseconds without growth a deleted file is closed; until then a program may still write to it.
const QUIET_MS: u64 = 40_000;

/// For how many milliseconds each scan searches for a missing file outside of the watches.
const SEARCH_MS: u64 = 600_000;
/// After that, only one of this many scans does: years of rotation leave many such files.
const SEARCH_EVERY: u64 = 100;

/// Paths that could not be read, and why.
type Problems = BTreeMap<PathBuf, String>;

/// The result of a scan.
#[derive(Debug)]
pub(crate) struct ScanOutcome {
    pub(crate) steps: Vec<Step>,
    pub(crate) usage: Vec<Usage>,
    /// True if the size limit ended the scan early.
    pub(crate) more: bool,
}

/// The result of looking up a file.
enum Added {
    Done,
    /// The other new files have to come first.
    AfterOthers,
    /// It or its original changed meanwhile; the next scan tries again.
    Unstable,
}

/// Scans the watched files repeatedly.
#[derive(Debug)]
pub(crate) struct Tailer {
    watches: Vec<Watch>,
    /// Watches of files that are read elsewhere: their own bytes do not count.
    others: Vec<Watch>,
    observations: Observations,
    open_files: OpenFiles,
    syncs: Syncs,
    notices: Notices,
    pub(crate) history: ScanHistory,
    pub(crate) missing: MissingList,
    /// True if a file that is to be skipped changed too fast to be read.
    restless: bool,
}

impl Tailer {
    pub(crate) fn new(watches: Vec<Watch>, others: Vec<Watch>, spool: &Spool) -> Tailer {
        Tailer {
            watches,
            others,
            observations: Observations::default(),
            open_files: OpenFiles::default(),
            syncs: Syncs::default(),
            notices: Notices::default(),
            history: ScanHistory::open(spool),
            missing: MissingList::open(spool.disk()),
            restless: false,
        }
    }

    /// Returns true if the next scan may find bytes that it has to divide among earlier days.
    pub(crate) fn looks_back(&self, state: &AgentState) -> bool {
        self.watches.iter().any(|watch| watch.existing.is_none() || !is_new(state, watch))
    }

    /// Makes the next scan read all files again, because the last result was not written to disk.
    pub(crate) fn forget_observations(&mut self) {
        self.observations = Observations::default();
    }

    /// Scans all files once; stops when the rows reach about `budget` bytes.
    pub(crate) fn scan(&mut self, state: &AgentState, now_ms: u64, budget: u64) -> ScanOutcome {
        self.observations.round += 1;
        self.restless = false;
        let Walk { files, ids, mut problems, unmatched, .. } = self.walk();
        self.notices.log_unmatched(&self.watches, &unmatched);
        self.history.begin_scan(self.watches.iter().any(|watch| is_new(state, watch)), now_ms);
        for path in problems.keys() {
            self.history.postpone(path);
        }

        let mut scan = ScanResult::new(state, now_ms, budget, ids);
        let mut fresh = Vec::new();
        let mut note_problem = |path: &Path, error: io::Error| {
            problems.insert(path.to_owned(), error.to_string());
        };
        for found in files {
            match scan.file(found.id) {
                None => fresh.push(found),
                Some(_) if scan.is_full() => break,
                Some(_) => match self.update_file(&mut scan, &found) {
                    Ok(true) => {}
                    Ok(false) => fresh.push(found),
                    Err(error) => note_problem(&found.path, error),
                },
            }
        }
        let mut listings = Listings::default();
        let searches_all = self.observations.round % SEARCH_EVERY == 1;
        let missing = state.files.iter().filter(|(id, tracked)| {
            let is_due = searches_all || tracked.gone_ms.is_none_or(|since| now_ms.abs_diff(since) < SEARCH_MS);
            is_due && !id.is_content() && !scan.present.contains(*id)
        });
        for id in missing.map(|(id, _)| *id).collect::<Vec<_>>() {
            if scan.is_full() {
                break;
            }
            match self.find_missing(&mut scan, id, &mut listings) {
                Ok(grown_copy) => fresh.extend(grown_copy),
                Err(error) => note_problem(state.files[&id].path(), error),
            }
        }
        for content in scan.remembered.clone() {
            fresh.extend(self.find_copies(&mut scan, content, &mut listings));
        }
        self.add_files(&mut scan, fresh, &mut problems);
        if self.watches.iter().any(|watch| skips(state, watch)) {
            // rotation may have moved old content to a name that the first walk did not see
            let mut late = self.walk().files;
            late.retain(|found| skips(state, &self.watches[found.watch]) && scan.file(found.id).is_none());
            scan.present.extend(late.iter().map(|found| found.id));
            self.add_files(&mut scan, late, &mut problems);
        }
        for path in problems.keys() {
            self.history.postpone(path);
        }
        self.notices.log_problems(problems);
        self.finish_scan(scan)
    }

    fn walk(&self) -> Walk {
        let mut walk = walk(&self.watches);
        walk.files.retain(|found| {
            let path = &found.path;
            !self.others.iter().any(|other| other.covers(path) || other.covers(&rotated_log_path(path)))
        });
        walk
    }

    /// Returns the unwatched copies that `copytruncate` has made of `content`, beside the log or its link's target.
    fn find_copies(&self, scan: &mut ScanResult<'_>, content: FileId, listings: &mut Listings) -> Vec<FoundFile> {
        let Some(mut log) = scan.file(content).cloned() else { return Vec::new() };
        let mut copies = listings.unwatched_copies(scan, content, log.path(), &self.watches);
        if let Some(target) = links::current_target(log.path()).filter(|_| copies.is_empty()) {
            copies = listings.unwatched_copies(scan, content, &target, &self.watches);
            if !copies.is_empty() {
                // A short copy is recognized by its name, which comes from the target's and not from the link's.
                log.seen_at(&target);
                scan.put(content, log.missing(scan.now_ms));
            }
        }
        scan.present.extend(copies.iter().map(|copy| copy.id));
        copies
    }

    /// Looks up the content of files, and tracks them.
    fn add_files(&mut self, scan: &mut ScanResult<'_>, mut fresh: Vec<FoundFile>, problems: &mut Problems) {
        // a file that still cannot be read must not cost an index of all contents in each scan
        fresh.retain(|found| {
            if self.notices.has_problem(&found.path)
                && let Err(error) = self.open_files.reader(found.id, &found.path)
            {
                problems.insert(found.path.clone(), error.to_string());
                return false;
            }
            true
        });
        if fresh.is_empty() {
            return;
        }
        let mut contents = Contents::new(scan);
        // files that are back in their place come first: then copies of them are recognized. An original has a shorter
        // name than its copies; of several copies, the largest comes first
        fresh.sort_by_cached_key(|found| {
            let is_back = contents.is_back(scan, &self.open_files, found);
            (!is_back, found.rotated_from.is_some(), found.path.as_os_str().len(), Reverse(found.stamp.size))
        });
        for last in [false, true] {
            for found in std::mem::take(&mut fresh) {
                if scan.is_full() {
                    break;
                }
                match self.add_file(scan, &found, &mut contents, last) {
                    Ok(Added::Done) => {}
                    Ok(Added::AfterOthers) => fresh.push(found),
                    Ok(Added::Unstable) => {
                        self.restless |= skips(scan.state, &self.watches[found.watch]);
                        self.history.postpone(&found.path);
                    }
                    Err(error) => drop(problems.insert(found.path, error.to_string())),
                }
            }
        }
    }

    fn finish_scan(&mut self, mut scan: ScanResult<'_>) -> ScanOutcome {
        self.syncs.finish();
        let more = scan.is_full();
        let all = !more && !self.restless;
        scan.forget_oldest_missing();
        let fresh = |watch: &&Watch| all && is_new(scan.state, watch);
        let begun: Vec<Step> = self.watches.iter().filter(fresh).map(|watch| Step::Begun(watch.name.clone())).collect();
        if all {
            self.notices.log_existing(&self.watches);
        }
        self.open_files.retain(|id| scan.present.contains(&id) || scan.file(id).is_some());
        self.observations.retain(|id| scan.present.contains(&id) || self.open_files.get(id).is_some());
        let (mut steps, usage) = scan.steps();
        steps.extend(begun);
        ScanOutcome { steps, usage, more }
    }

    /// Updates a tracked file that was found. Returns false if its content must be looked up like that of a new file.
    fn update_file(&mut self, scan: &mut ScanResult<'_>, found: &FoundFile) -> io::Result<bool> {
        let Some(before) = scan.file(found.id) else { return Ok(false) };
        let quiet = self.observations.is_unchanged(found.id, found.stamp);
        // the usual case: the file has not changed
        if quiet && before.gone_ms.is_none() && before.path() == found.path {
            return Ok(true);
        }
        let before = before.clone();
        let mut tracked = before.clone();
        tracked.seen_at(&found.path);
        if quiet {
            scan.put(found.id, tracked);
            return Ok(true);
        }
        let Some(file) = self.open_files.reader(found.id, &found.path)? else { return Ok(true) };
        match self.compare(found.id, &file, Some(&before), scan.now_ms)? {
            Comparison::Grown(mark) if may_be_growing_copy(&before, &mark) => {
                scan.put(found.id, tracked);
                return Ok(false);
            }
            Comparison::Grown(mark) => {
                self.advance(scan, found.id, tracked, &file, mark)?;
            }
            // truncated or written anew, or it was deleted and its inode reused
            Comparison::Rewritten(_) => {
                scan.remember(found.id, &before);
                scan.truncated
                    .extend(self.open_files.counted(found.id).map(|at| (FileId::of_content(&before.mark), at)));
                return Ok(false);
            }
            Comparison::Unstable => self.history.postpone(&found.path),
        }
        Ok(true)
    }

    /// Handles a file that no watch finds any more: it was moved or deleted, or its disk is not mounted. Returns it if
    /// its content must be looked up like that of a new file.
    fn find_missing(
        &mut self,
        scan: &mut ScanResult<'_>,
        id: FileId,
        listings: &mut Listings,
    ) -> io::Result<Option<FoundFile>> {
        let Some(before) = scan.file(id).cloned() else { return Ok(None) };
        let is_watched = |path: &Path| self.watches.iter().position(|watch| watch.covers(path));
        let deep = before.gone_ms.is_none();
        let moved = listings.find(before.path(), id, deep).or_else(|| {
            let target = links::last_target(scan, id, before.path());
            // The state of an older version has no targets.
            let target = target.or_else(|| deep.then(|| links::current_target(before.path())).flatten())?;
            listings.find(&target, id, deep)
        });
        if let Some((path, stamp)) = moved.filter(|_| is_watched(before.origin()).is_some()) {
            scan.present.insert(id);
            if let Some(watch) = is_watched(&path) {
                // renamed while its directory was read, so that the walk saw neither name
                let found = FoundFile { id, path, stamp, watch, rotated_from: None };
                return Ok((!self.update_file(scan, &found)?).then_some(found));
            }
            return self.update_moved(scan, id, &before, &path);
        }
        let Some(file) = self.open_files.get(id).filter(|_| is_watched(before.origin()).is_some()) else {
            scan.put(id, before.missing(scan.now_ms));
            return Ok(None);
        };
        let (file, about) = (file.clone(), file.metadata()?);
        if about.nlink() > 0 {
            scan.present.insert(id);
        }
        let done = about.nlink() == 0 && self.open_files.is_done(id, scan.now_ms, QUIET_MS);
        if !self.observations.is_unchanged(id, Stamp::from_metadata(&about)) {
            return self.update_open(scan, id, &before, &file);
        }
        if done {
            self.open_files.close(id);
            scan.remember(id, &before);
        }
        Ok(None)
    }

    fn update_moved(
        &mut self,
        scan: &mut ScanResult<'_>,
        id: FileId,
        before: &Tracked,
        path: &Path,
    ) -> io::Result<Option<FoundFile>> {
        let Some(file) = self.open_files.reader(id, path)? else { return Ok(None) };
        let mut moved = before.clone();
        moved.seen_at(path);
        scan.put(id, moved.clone());
        if self.observations.is_unchanged(id, Stamp::from_metadata(&file.metadata()?)) {
            return Ok(None);
        }
        self.update_open(scan, id, &moved, &file)
    }

    /// Updates a file that no watch finds. It may only grow: if it was rewritten, it is another file with the same
    /// inode, which is not watched. Returns it if it may be a copy, of which only what the original does not have counts.
    fn update_open(
        &mut self,
        scan: &mut ScanResult<'_>,
        id: FileId,
        before: &Tracked,
        file: &File,
    ) -> io::Result<Option<FoundFile>> {
        match self.compare(id, file, Some(before), scan.now_ms)? {
            Comparison::Grown(mark) if may_be_growing_copy(before, &mark) => {
                let watch = self.watches.iter().position(|watch| watch.covers(before.origin()));
                let path = before.path().to_owned();
                let stamp = Stamp::from_metadata(&file.metadata()?);
                let rotated_from = (before.origin() != path).then(|| before.origin().to_owned());
                return Ok(watch.map(|watch| FoundFile { id, path, stamp, watch, rotated_from }));
            }
            Comparison::Grown(mark) => {
                self.advance(scan, id, before.clone(), file, mark)?;
            }
            Comparison::Rewritten(_) => {
                self.open_files.close(id);
                // The old content was never seen under the file's new name, which may have been that of its copy.
                scan.remember(id, scan.state.files.get(&id).unwrap_or(before));
                // The inode may now belong to the next copy of the log, which must still be found.
                scan.present.remove(&id);
            }
            Comparison::Unstable => self.history.postpone(before.path()),
        }
        Ok(None)
    }

    /// Starts to track a new file, or continues with one whose content has to be looked up. Counts what no other file
    /// had. `last` says that the other new files came first.
    fn add_file(
        &mut self,
        scan: &mut ScanResult<'_>,
        found: &FoundFile,
        contents: &mut Contents,
        last: bool,
    ) -> io::Result<Added> {
        let before = scan.file(found.id).cloned();
        let Some(file) = self.open_files.reader(found.id, &found.path)? else { return Ok(Added::Done) };
        let settled = self.observations.is_settled(found.id, &file.metadata()?);
        let Comparison::Grown(mark) = self.compare(found.id, &file, None, scan.now_ms)? else {
            return Ok(Added::Unstable);
        };
        let watch = &self.watches[found.watch];
        let existed = before.is_none() && is_new(scan.state, watch);
        let skipped = existed && skips(scan.state, watch);
        // a missing file's inode may be another file's by now
        let earlier =
            before.as_ref().filter(|before| before.gone_ms.is_none()).map(|before| before.mark).unwrap_or_default();
        let compared = if earlier.is_uncertain() { 0 } else { earlier.offset };
        // of what is skipped, only a copy in the making matters: its growth must not count
        let known = if mark.offset == 0 || skipped && (settled || rotated_log_path(&found.path) == found.path) {
            Known::Nothing
        } else {
            Lookup::new(scan, &self.open_files, found, (&file, mark), (compared, settled, last))?.known(contents)?
        };
        let origin = before.as_ref().filter(|before| before.copy_of.is_none()).map_or(found.source(), Tracked::origin);
        let mut tracked = Tracked::continuing(origin, &found.path, mark);
        let (counted, original) = match known {
            Known::Nothing => (compared, None),
            Known::UpTo(offset, original) => (offset.max(compared), Some(original)),
            Known::CopyOf { original, complete } => {
                tracked.copy_of = Some(original);
                if !complete && compared == 0 && !skipped {
                    tracked.mark = mark.uncertain();
                }
                (mark.offset, Some(original))
            }
            Known::Later => return Ok(Added::AfterOthers),
            Known::Unclear => return Ok(Added::Unstable),
        };
        let original = original.and_then(|id| Some((id, scan.file(id)?.clone())));
        let has_all = original.as_ref().map_or(Ok(false), |(_, other)| other.mark.is_prefix_of(&file, mark.offset))?;
        let grown = growth(&file, &earlier, counted, &mark)?;
        if !grown.is_stable && !skipped {
            return Ok(Added::Unstable);
        }
        let continued = original.as_ref().map(|(id, _)| *id).filter(|id| !scan.present.contains(id));
        let skipped = skipped || self.is_old_rotated_file(scan, found, continued);
        let scanned_ms = self.previous_scan(scan, found, continued.unwrap_or(found.id), &mark);

        let mut label = self.label(found.source());
        match original {
            Some((id, mut other)) if scan.present.contains(&id) => {
                if has_all && tracked.copy_of.is_none() && is_rotated(other.path(), &found.path) {
                    // the copy was found before its log, and may not be complete
                    other.copy_of = Some(found.id);
                    scan.put(id, other.clone());
                }
                // what both have must be counted before the original can be truncated
                if other.mark.offset < counted && compared < counted && !self.catch_up(scan, id, other)? {
                    return Ok(Added::Unstable);
                }
            }
            Some((id, other)) => label = self.take_over(scan, id, &other, &mut tracked, has_all).unwrap_or(label),
            None => {}
        }
        let bytes = self.countable(tracked.origin(), &file, grown.bytes)?;
        if existed && mark.offset > 0 {
            self.notices.add_existing(found.watch, skipped, bytes);
        }
        if !skipped {
            scan.count(
                NewBytes::new(label, bytes, grown.stamp, scanned_ms, scan.now_ms).in_new_file(found, counted == 0),
            );
        }
        contents.add(found.id, &tracked);
        self.track(scan, found.id, tracked, &file, &grown);
        Ok(Added::Done)
    }

    /// Lets a new file continue one that is gone. Returns the old file's label if that still applies.
    fn take_over(
        &self,
        scan: &mut ScanResult<'_>,
        id: FileId,
        old: &Tracked,
        new: &mut Tracked,
        has_all: bool,
    ) -> Option<Label> {
        let is_in_place = old.origin() == new.path() || old.path() == new.path();
        if is_in_place && has_all && self.open_files.get(id).is_none() {
            scan.forget(id);
        }

        let watch = self.watches.iter().find(|watch| watch.covers(old.origin()))?;
        *new = Tracked::continuing(old.origin(), new.path(), new.mark);
        Some(watch.label(old.origin()))
    }

    /// Returns true for a file that is watched only for its rotated name, and must not count: an older version has dealt
    /// with it, or it predates a watch whose `existing` setting applies to the files that the pattern names.
    fn is_old_rotated_file(&self, scan: &ScanResult<'_>, found: &FoundFile, continued: Option<FileId>) -> bool {
        let was_just_copied = continued.is_some_and(|id| scan.remembered.contains(&id));
        if found.rotated_from.is_none() || scan.file(found.id).is_some() || was_just_copied {
            return false;
        }

        let watch = &self.watches[found.watch];
        if is_new(scan.state, watch) {
            watch.existing.is_some()
        } else {
            found.stamp.modified_ms() < self.history.upgraded_ms()
        }
    }

    /// Returns the time after which the uncounted bytes of a file were written, or `None` if they predate its watch. `id`
    /// is the file or content that it may continue.
    fn previous_scan(&self, scan: &ScanResult<'_>, found: &FoundFile, id: FileId, mark: &Mark) -> Option<u64> {
        if scan.file(id).is_some() {
            return Some(self.last_seen_ms(scan, id, &found.path, mark));
        }

        let watch = &self.watches[found.watch];
        let read_ms = if is_new(scan.state, watch) { None } else { self.history.last_read_ms(&found.path) };
        // With an explicit setting, existing content is usage of the current day.
        read_ms.or(watch.existing.map(|_| scan.now_ms))
    }

    /// Returns the time of the last scan that read a tracked file, whose disk may have been unmounted since.
    fn last_seen_ms(&self, scan: &ScanResult<'_>, id: FileId, path: &Path, mark: &Mark) -> u64 {
        let read_ms = self.history.last_read_ms(path).unwrap_or(self.history.scanned_ms());
        match scan.state.files.get(&id) {
            Some(Tracked { gone_ms: Some(gone_ms), mark: old, .. })
                if !id.is_content() && old.created_ns == mark.created_ns =>
            {
                read_ms.min(*gone_ms)
            }
            _ => read_ms,
        }
    }

    /// Counts what was appended to a file since it was scanned. Returns false if it was truncated.
    fn catch_up(&mut self, scan: &mut ScanResult<'_>, id: FileId, tracked: Tracked) -> io::Result<bool> {
        let Some(file) = self.open_files.reader(id, tracked.path())? else { return Ok(false) };
        let Comparison::Grown(mark) = self.compare(id, &file, Some(&tracked), scan.now_ms)? else { return Ok(false) };
        self.advance(scan, id, tracked, &file, mark)
    }

    /// Counts a file's bytes up to a new mark. If it was truncated meanwhile, returns false and leaves the old mark: a
    /// copy then counts from there.
    fn advance(
        &mut self,
        scan: &mut ScanResult<'_>,
        id: FileId,
        mut tracked: Tracked,
        file: &File,
        mark: Mark,
    ) -> io::Result<bool> {
        let grown = growth(file, &tracked.mark, tracked.mark.offset, &mark)?;
        if grown.is_stable {
            let bytes = self.countable(tracked.origin(), file, grown.bytes)?;
            let scanned_ms = self.last_seen_ms(scan, id, tracked.path(), &mark);
            scan.count(NewBytes::new(self.label(tracked.origin()), bytes, grown.stamp, Some(scanned_ms), scan.now_ms));
            if !tracked.mark.is_uncertain() || mark.offset > tracked.mark.offset {
                tracked.mark = mark;
            }
            self.track(scan, id, tracked, file, &grown);
        } else {
            self.history.postpone(tracked.path());
        }
        Ok(grown.is_stable)
    }

    /// Returns `bytes`, or zero for a compressed file: its content was counted before it was compressed.
    fn countable(&self, origin: &Path, file: &File, bytes: u64) -> io::Result<u64> {
        let is_wanted =
            || self.watches.iter().find(|watch| watch.covers(origin)).is_some_and(|watch| watch.count_compressed);
        Ok(if bytes > 0 && is_compressed(file)? && !is_wanted() { 0 } else { bytes })
    }

    /// Stores the mark of a file whose bytes are counted.
    fn track(&mut self, scan: &mut ScanResult<'_>, id: FileId, tracked: Tracked, file: &File, grown: &Growth) {
        if scan.file(id).is_none_or(|before| before.mark != tracked.mark) {
            self.syncs.add(id, file);
        }
        if let Some(long) = grown.long {
            scan.put_long(long, tracked.path());
        }
        links::record_target(scan, id, tracked.path());
        scan.put(id, tracked);
        self.observations.was_read(id);
        self.open_files.set_counted(id, grown.stamp);
    }

    /// Compares an open file with its tracked state, and keeps it open if it grew.
    fn compare(&mut self, id: FileId, file: &File, before: Option<&Tracked>, now_ms: u64) -> io::Result<Comparison> {
        self.observations.see(id, Stamp::from_metadata(&file.metadata()?));
        let seen = compare(file, before.map(|before| &before.mark))?;
        let grew = match (&seen, before) {
            (Comparison::Grown(mark), Some(before)) => *mark != before.mark,
            (Comparison::Unstable, _) => false,
            (Comparison::Grown(_) | Comparison::Rewritten(_), _) => true,
        };
        if grew {
            self.open_files.keep(id, file.clone(), now_ms);
        }
        Ok(seen)
    }

    fn label(&self, path: &Path) -> Label {
        let watch = self.watches.iter().find(|watch| watch.covers(path));
        watch.map_or_else(
            || Label { source: path.to_string_lossy().into_owned(), ..Label::default() },
            |watch| watch.label(path),
        )
    }
}

/// Returns true if a file's new bytes may be another file's. A file that was empty could not be recognized as a copy yet.
const fn may_be_growing_copy(before: &Tracked, mark: &Mark) -> bool {
    mark.offset > before.mark.offset && (before.mark.offset == 0 || before.copy_of.is_some())
}

/// Returns true if this is a watch's first scan, and what its files hold does not count.
fn skips(state: &AgentState, watch: &Watch) -> bool {
    (state.after_loss || watch.existing == Some(Existing::Skip)) && is_new(state, watch)
}

fn is_new(state: &AgentState, watch: &Watch) -> bool {
    !state.scanned_watches.contains(&watch.name)
}
