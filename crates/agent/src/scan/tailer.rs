//! Runs a scan, which finds the bytes that were written since the previous one. `Tailer` holds what the agent remembers
//! in between, and its other methods are in the neighboring modules.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use crate::config::{Existing, Watch};
use crate::dating::Usage;
use crate::files::binary::is_binary;
use crate::files::compressed::is_compressed;
use crate::files::file::{Comparison, FileId, Growth, Mark, Stamp, compare};
use crate::files::open_files::OpenFiles;
use crate::files::syncs::Syncs;
use crate::files::watched::{self, File};
use crate::scan::archives::ArchiveQueue;
use crate::scan::history::ScanHistory;
use crate::scan::links;
use crate::scan::listings::Listings;
use crate::scan::missing::MissingList;
use crate::scan::names::rotated_log_path;
use crate::scan::notices::Notices;
use crate::scan::observations::Observations;
use crate::scan::result::ScanResult;
use crate::scan::rotations::Burst;
use crate::scan::usage_log;
use crate::scan::walk::{Walk, walk};
use crate::spool::Spool;
use crate::spool::state::{AgentState, FileEntry, Label, Step};

/// The result of a scan.
#[derive(Debug)]
pub(crate) struct ScanOutcome {
    pub(crate) steps: Vec<Step>,
    pub(crate) usage: Vec<Usage>,
    /// True if the size limit did not end the scan early.
    pub(crate) is_complete: bool,
    /// True if the next scan can continue with the archives at once.
    pub(crate) is_unpacking: bool,
    /// The names of the watches that match no file.
    pub(crate) unmatched: Vec<String>,
}

/// Scans the watched files repeatedly.
#[derive(Debug)]
pub(crate) struct Tailer {
    pub(super) watches: Vec<Watch>,
    /// The watches of license usage logs. Those files are parsed elsewhere, so their own bytes do not count.
    usage_log_watches: Vec<Watch>,
    pub(super) observations: Observations,
    pub(super) open_files: OpenFiles,
    syncs: Syncs,
    pub(super) notices: Notices,
    pub(super) history: ScanHistory,
    pub(super) archives: ArchiveQueue,
    /// The logs that have just been archived, by their paths.
    pub(super) bursts: BTreeMap<PathBuf, Burst>,
    pub(crate) missing: MissingList,
    /// True if a file whose existing content is to be skipped changed too fast to be read. The next scan must then be
    /// treated as the watch's first scan again, or that content would count.
    pub(super) must_skip_again: bool,
}

impl Tailer {
    pub(crate) fn new(watches: Vec<Watch>, usage_log_watches: Vec<Watch>, spool: &Spool) -> Tailer {
        Tailer {
            watches,
            usage_log_watches,
            observations: Observations::default(),
            open_files: OpenFiles::default(),
            syncs: Syncs::default(),
            notices: Notices::default(),
            history: ScanHistory::open(spool),
            archives: ArchiveQueue::open(spool.disk()),
            bursts: BTreeMap::new(),
            missing: MissingList::open(spool.disk()),
            must_skip_again: false,
        }
    }

    /// Returns true if the next scan may find bytes that it has to divide among earlier days. Only the first scan of a
    /// watch with an `existing` setting never does that.
    pub(crate) fn looks_back(&self, state: &AgentState) -> bool {
        self.watches.iter().any(|watch| watch.existing.is_none() || !is_new(state, watch))
    }

    /// Makes the next scan read all files again, because the last result was not written to disk.
    pub(crate) fn forget_observations(&mut self) {
        self.observations = Observations::default();
    }

    /// Scans all files once, or until the resulting report rows would take about `budget` bytes in a request. `logs` is
    /// the result of reading the license usage logs, whose unreadable paths are added to the list of missing data.
    ///
    /// Rotations come first, while the state still shows which file was the log. Tracked files follow, because a new file
    /// or an archive can only be recognized as a copy once it is known which contents have been truncated or deleted.
    pub(crate) fn scan(
        &mut self,
        state: &AgentState,
        now_ms: u64,
        budget: u64,
        logs: &usage_log::Outcome,
    ) -> ScanOutcome {
        let mut walk = self.begin_scan(state, now_ms);
        let mut unmatched = walk.unmatched_names(&self.watches);
        let mut scan = ScanResult::new(state, now_ms, budget, std::mem::take(&mut walk.ids));
        let mut listings = Listings::default();

        let rotated = self.follow_rotations(&mut scan, &walk);
        walk.files.extend(rotated);
        scan.problems = walk.problems;
        scan.blocking = walk.blocking;
        let with_archives = walk.directories.into_iter().filter(|(_, directory)| directory.has_archives);
        scan.archive_directories = with_archives.map(|(path, _)| path).collect();

        let mut unknown = self.update_files(&mut scan, walk.files);
        unknown.extend(self.find_missing_files(&mut scan, &mut listings));
        for content in scan.remembered.clone() {
            unknown.extend(self.find_copies(&mut scan, content, &mut listings));
        }

        self.add_files(&mut scan, unknown);
        self.skip_late_files(&mut scan);
        let is_unpacking = self.unpack_archives(&mut scan, &mut listings);
        unmatched.retain(|name| !scan.watches_with_new_logs.contains(name));

        self.notices.log_problems(scan.problems.clone());
        scan.problems.extend(logs.unreadable.clone());
        scan.blocking.extend(logs.blocking.clone());
        self.list_unreadable(&mut scan, &mut listings);
        self.missing.update_ignored(&scan.ignored, |path| is_ignored(&scan, &self.watches, path));
        self.missing.update_uncounted(&scan, self.history.scanned_ms(), &self.watches);
        self.finish_scan(scan, is_unpacking, unmatched)
    }

    /// Records a scan that began at `now_ms`, once its result is in the spool.
    pub(crate) fn end_scan(&mut self, state: &AgentState, is_complete: bool, now_ms: u64) {
        self.archives.remove_finished();
        for archive in self.archives.pending() {
            self.history.keep_existing_part(archive.file);
        }
        self.history.end_scan(state, is_complete, now_ms);
    }

    #[cfg(test)]
    pub(crate) const fn limit_unpacking(&mut self, limits: crate::scan::archives::Limits) {
        self.archives.limits = limits;
    }

    fn begin_scan(&mut self, state: &AgentState, now_ms: u64) -> Walk {
        self.observations.round += 1;
        self.must_skip_again = false;

        let walk = self.walk();
        self.notices.log_unmatched(&self.watches, &walk.unmatched);
        self.history.begin_scan(state, &self.watches, now_ms);
        for path in walk.problems.keys() {
            self.history.postpone(path);
        }
        walk
    }

    fn walk(&self) -> Walk {
        let mut walk = walk(&self.watches);
        walk.files.retain(|found| !self.is_read_elsewhere(&found.path));
        walk
    }

    /// Returns true if a file is a license usage log, whose lines are parsed instead of its bytes being counted.
    pub(super) fn is_read_elsewhere(&self, path: &Path) -> bool {
        self.usage_log_watches.iter().any(|other| other.covers(path) || other.covers(&rotated_log_path(path)))
    }

    /// Walks again if existing content is skipped, because rotation may have moved it to a name that the first walk did
    /// not see.
    fn skip_late_files(&mut self, scan: &mut ScanResult<'_>) {
        if !self.watches.iter().any(|watch| skips(scan.state, watch)) {
            return;
        }

        let mut late = self.walk().files;
        late.retain(|found| skips(scan.state, &self.watches[found.watch]) && scan.file(found.id).is_none());
        scan.present.extend(late.iter().map(|found| found.id));
        self.add_files(scan, late);
    }

    fn finish_scan(&mut self, mut scan: ScanResult<'_>, is_unpacking: bool, unmatched: Vec<String>) -> ScanOutcome {
        self.archives.save();
        self.missing.retain_binary(&scan.present);
        self.missing.save();
        self.syncs.finish();
        scan.forget_oldest_missing();
        self.open_files.retain(|id| scan.present.contains(&id) || scan.file(id).is_some());
        self.observations.retain(|id| scan.present.contains(&id) || self.open_files.get(id).is_some());

        let state = scan.state;
        let is_complete = !scan.is_full();
        let (mut steps, usage) = scan.steps();
        if is_complete && !self.must_skip_again {
            self.notices.log_existing(state, &self.watches);
            let new_watches = self.watches.iter().filter(|watch| is_new(state, watch));
            steps.extend(new_watches.map(|watch| Step::Begun(watch.name.clone())));
        }
        ScanOutcome { steps, usage, is_complete, is_unpacking, unmatched }
    }

    /// Returns the time of the last scan that read a tracked file, whose disk may have been unmounted since.
    pub(super) fn last_seen_ms(&self, scan: &ScanResult<'_>, id: FileId, path: &Path, mark: &Mark) -> u64 {
        // The file may have been unreadable under its previous name, or under one that it only had in between.
        let previous_path = scan.state.files.get(&id).or_else(|| scan.file(id)).map_or(path, FileEntry::path);
        let by_name = [path, previous_path].into_iter().filter_map(|path| self.history.last_read_ms(path));
        let read_ms = by_name.chain(self.missing.unreadable_since_ms(id)).min().unwrap_or(self.history.scanned_ms());
        // If the same file is back after it was missing, the scans in between have not read it.
        match scan.state.files.get(&id) {
            Some(FileEntry { gone_ms: Some(gone_ms), mark: old, .. })
                if !id.is_content() && old.created_ns == mark.created_ns =>
            {
                read_ms.min(*gone_ms)
            }
            _ => read_ms,
        }
    }

    /// Returns `bytes`, or zero if the file is no log. The content of a compressed file was counted before it was
    /// compressed, and a binary file is listed for `agent status`.
    pub(super) fn countable(
        &mut self,
        id: FileId,
        origin: &Path,
        file: &File,
        size: u64,
        bytes: u64,
    ) -> io::Result<u64> {
        // A listed file may have been replaced, or named by a new watch.
        if bytes == 0 && !self.missing.is_binary(id) {
            return Ok(0);
        }

        let is_packed = is_compressed(file)? && !self.watch_of(origin).is_some_and(|watch| watch.count_compressed);
        let is_skipped = !is_packed && is_binary(file, size)? && !self.counts_binary(origin);
        self.missing.set_binary(id, is_skipped);
        Ok(if is_packed || is_skipped { 0 } else { bytes })
    }

    /// Returns true if a watch asks for a file, whatever its content is.
    pub(super) fn counts_binary(&self, path: &Path) -> bool {
        self.watches.iter().any(|watch| watch.covers(path) && (watch.count_compressed || watch.pattern.names(path)))
    }

    /// Stores the mark of a file whose bytes are counted.
    pub(super) fn track(
        &mut self,
        scan: &mut ScanResult<'_>,
        id: FileId,
        tracked: FileEntry,
        file: &File,
        grown: &Growth,
    ) {
        if scan.file(id).is_none_or(|before| before.mark != tracked.mark) {
            self.syncs.add(id, file);
        }
        // The mark of the file's first 64 KiB is kept separately, to recognize older copies of it.
        if let Some(long) = grown.long {
            scan.remember_prefix(long, tracked.path());
        }
        links::record_target(scan, id, tracked.path());
        scan.put(id, tracked);
        self.observations.note_read(id);
        self.open_files.set_counted(id, grown.stamp);
    }

    /// Compares an open file with its tracked state, and keeps it open if it grew.
    pub(super) fn compare(
        &mut self,
        id: FileId,
        file: &File,
        before: Option<&FileEntry>,
        now_ms: u64,
    ) -> io::Result<Comparison> {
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

    /// Returns the index of the first watch that selects a path.
    pub(super) fn watch_index(&self, path: &Path) -> Option<usize> {
        self.watches.iter().position(|watch| watch.covers(path))
    }

    pub(super) fn watch_of(&self, path: &Path) -> Option<&Watch> {
        self.watch_index(path).map(|index| &self.watches[index])
    }

    pub(super) fn label(&self, path: &Path) -> Label {
        match self.watch_of(path) {
            Some(watch) => watch.label(path),
            None => Label { source: path.to_string_lossy().into_owned(), ..Label::default() },
        }
    }
}

/// Returns true if a file exists, and is neither counted nor excluded.
fn is_ignored(scan: &ScanResult<'_>, watches: &[Watch], path: &Path) -> bool {
    let Ok(metadata) = watched::metadata(path) else { return false };
    let origin = scan.file(FileId::from_metadata(&metadata)).map_or(path, FileEntry::origin);
    !watches.iter().any(|watch| watch.covers(path) || watch.covers(origin) || watch.excludes(path))
}

/// Returns true if this is a watch's first scan, and what its files hold does not count.
pub(super) fn skips(state: &AgentState, watch: &Watch) -> bool {
    (state.after_loss || watch.existing == Some(Existing::Skip)) && is_new(state, watch)
}

/// Returns true until a watch's first scan is complete.
pub(super) fn is_new(state: &AgentState, watch: &Watch) -> bool {
    !state.scanned_watches.contains(&watch.name)
}
