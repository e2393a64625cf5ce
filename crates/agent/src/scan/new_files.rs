//! Adds the files whose content has to be looked up: those that are new, were rewritten, or may be a growing copy.

use std::cmp::Reverse;
use std::io;
use std::path::Path;

use crate::files::file::{Comparison, FileId, Mark, growth};
use crate::files::watched::File;
use crate::scan::contents::Contents;
use crate::scan::decision::{Age, Case, Decision, Facts, Overlap, Presence, Retry, decide};
use crate::scan::growth::NewBytes;
use crate::scan::lookup::{Lookup, NewFile};
use crate::scan::names::{is_rotated, rotated_log_path};
use crate::scan::result::ScanResult;
use crate::scan::tailer::{Tailer, is_new, skips};
use crate::scan::walk::FoundFile;
use crate::spool::state::{Label, Tracked};

impl Tailer {
    /// Looks up the content of files, counts what no other file had, and tracks them.
    pub(super) fn add_files(&mut self, scan: &mut ScanResult<'_>, mut files: Vec<FoundFile>) {
        // A file that still cannot be read must not cost an index of all contents in each scan.
        files.retain(|found| {
            if self.notices.has_problem(&found.path)
                && let Err(error) = self.open_files.reader(found.id, &found.path)
            {
                scan.add_problem(&found.path, &error);
                return false;
            }
            true
        });
        if files.is_empty() {
            return;
        }

        // A copy is only recognized after its original, so likely originals come first: files that are back in their
        // place, then those with shorter names, then the larger ones.
        let mut contents = Contents::new(scan);
        files.sort_by_cached_key(|found| {
            let is_back = contents.is_back(scan, &self.open_files, found);
            (!is_back, found.rotated_from.is_some(), found.path.as_os_str().len(), Reverse(found.stamp.size))
        });

        for is_last_pass in [false, true] {
            for found in std::mem::take(&mut files) {
                if scan.is_full() {
                    break;
                }
                match self.add_file(scan, &found, &mut contents, is_last_pass) {
                    Ok(None) => {}
                    Ok(Some(Retry::AfterOtherFiles)) => files.push(found),
                    Ok(Some(Retry::NextScan)) => {
                        self.is_restless |= skips(scan.state, &self.watches[found.watch]);
                        self.history.postpone(&found.path);
                    }
                    Err(error) => scan.add_problem(&found.path, &error),
                }
            }
        }
    }

    /// Adds one file, or returns when to try again.
    ///
    /// The method has three steps: find the counted content that the file shares the most with, [`decide`] what that
    /// makes the file, and apply the decision. For example, a file of 7,000 bytes that begins with the 5,000 bytes of
    /// a truncated log is that log's rotated copy. It inherits the log's name, and its last 2,000 bytes count.
    fn add_file(
        &mut self,
        scan: &mut ScanResult<'_>,
        found: &FoundFile,
        contents: &mut Contents,
        is_last_pass: bool,
    ) -> io::Result<Option<Retry>> {
        let Some(file) = self.open_files.reader(found.id, &found.path)? else { return Ok(None) };
        let Some(new) = self.read_new_file(scan, found, file)? else { return Ok(Some(Retry::NextScan)) };

        let age = self.age(scan, &new);
        // If content is skipped, only a copy that is still being written matters, because its growth must not count.
        let may_be_unfinished_copy = !new.is_settled && rotated_log_path(&found.path) != found.path;
        let overlap = if new.mark.offset == 0 || age == Age::Skipped && !may_be_unfinished_copy {
            Overlap::Nothing
        } else {
            Lookup::new(scan, &self.open_files, &new, is_last_pass)?.overlap(contents)?
        };

        let original = overlap.original().map_or(Presence::Absent, |id| scan.presence(id));
        let facts = Facts { size: new.mark.offset, own_offset: new.own_offset(), overlap, original, age };
        match decide(&facts) {
            Ok(decision) => self.apply(scan, &new, &facts, decision, contents),
            Err(retry) => Ok(Some(retry)),
        }
    }

    /// Takes the fingerprints of a file. Returns `None` if it changes too fast for that.
    fn read_new_file<'a>(
        &mut self,
        scan: &ScanResult<'_>,
        found: &'a FoundFile,
        file: File,
    ) -> io::Result<Option<NewFile<'a>>> {
        let is_settled = self.observations.is_settled(found.id, &file.metadata()?);
        let Comparison::Grown(mark) = self.compare(found.id, &file, None, scan.now_ms)? else { return Ok(None) };
        Ok(Some(NewFile { found, file, mark, before: scan.file(found.id).cloned(), is_settled }))
    }

    fn age(&self, scan: &ScanResult<'_>, new: &NewFile<'_>) -> Age {
        let watch = &self.watches[new.found.watch];
        if new.before.is_some() {
            return Age::Current;
        }
        if skips(scan.state, watch) {
            return Age::Skipped;
        }

        // The `existing` setting applies to the files that the pattern names, and an older version has dealt with the
        // files that were rotated before the upgrade.
        let is_earlier = if is_new(scan.state, watch) {
            watch.existing.is_some()
        } else {
            new.found.stamp.modified_ms() < self.history.upgraded_ms()
        };
        if is_earlier && new.found.rotated_from.is_some() { Age::RotatedEarlier } else { Age::Current }
    }

    /// Counts and tracks a file as it was decided. Returns when to try again if it or its original has changed since.
    fn apply(
        &mut self,
        scan: &mut ScanResult<'_>,
        new: &NewFile<'_>,
        facts: &Facts,
        decision: Decision,
        contents: &mut Contents,
    ) -> io::Result<Option<Retry>> {
        let found = new.found;
        let original = Original::find(scan, new, facts.overlap)?;
        let grown = growth(&new.file, &new.earlier_mark(), decision.first_new_byte, &new.mark)?;
        if !grown.is_stable && facts.age != Age::Skipped {
            return Ok(Some(Retry::NextScan));
        }

        let mut tracked = Tracked::continuing(new.origin(), &found.path, new.mark);
        if let Overlap::CopyOf { original, .. } = facts.overlap {
            tracked.copy_of = Some(original);
        }
        if decision.is_provisional {
            tracked.mark = new.mark.uncertain();
        }

        let mut label = self.label(found.source());
        let mut scanned_ms = self.previous_scan(scan, new, found.id);
        match original {
            Some(original) if facts.original == Presence::Present => {
                if !self.update_original(scan, new, facts, decision, original)? {
                    return Ok(Some(Retry::NextScan));
                }
            }
            Some(original) => {
                scanned_ms = self.previous_scan(scan, new, original.id);
                label = self.take_over(scan, &original, &mut tracked).unwrap_or(label);
            }
            None => {}
        }

        let bytes = self.countable(tracked.origin(), &new.file, grown.bytes)?;
        if new.before.is_none() && new.mark.offset > 0 && is_new(scan.state, &self.watches[found.watch]) {
            self.notices.add_existing(found.watch, decision.case == Case::Old, bytes);
        }
        if decision.case != Case::Old {
            let new_bytes = NewBytes::new(label, bytes, grown.stamp, scanned_ms, scan.now_ms);
            scan.count(new_bytes.in_new_file(found, decision.first_new_byte == 0));
        }

        contents.add(found.id, &tracked);
        self.track(scan, found.id, tracked, &new.file, &grown);
        Ok(None)
    }

    /// Updates the existing original of a copy. Returns false if it was truncated meanwhile.
    fn update_original(
        &mut self,
        scan: &mut ScanResult<'_>,
        new: &NewFile<'_>,
        facts: &Facts,
        decision: Decision,
        mut original: Original,
    ) -> io::Result<bool> {
        // The roles are reversed if a rotated copy, which may be incomplete, was found before its log.
        let is_prefix = matches!(facts.overlap, Overlap::CopyOf { .. });
        if original.is_contained && !is_prefix && is_rotated(original.tracked.path(), &new.found.path) {
            original.tracked.copy_of = Some(new.found.id);
            scan.put(original.id, original.tracked.clone());
        }

        // What both files have must be counted before the original can be truncated.
        if original.tracked.mark.offset.max(facts.own_offset) < decision.first_new_byte {
            return self.catch_up(scan, original.id, original.tracked);
        }
        Ok(true)
    }

    /// Lets a new file continue one that is gone. Returns the old file's label if that still applies.
    fn take_over(&self, scan: &mut ScanResult<'_>, original: &Original, new: &mut Tracked) -> Option<Label> {
        let old = &original.tracked;
        let is_in_place = old.origin() == new.path() || old.path() == new.path();
        if is_in_place && original.is_contained && self.open_files.get(original.id).is_none() {
            scan.forget(original.id);
        }

        let watch = self.watch_of(old.origin())?;
        *new = Tracked::continuing(old.origin(), new.path(), new.mark);
        Some(watch.label(old.origin()))
    }

    /// Returns the time after which the uncounted bytes of a file were written, or `None` if they predate its watch. `id`
    /// is the file or content that it may continue.
    fn previous_scan(&self, scan: &ScanResult<'_>, new: &NewFile<'_>, id: FileId) -> Option<u64> {
        let path = &new.found.path;
        if scan.file(id).is_some() {
            return Some(self.last_seen_ms(scan, id, path, &new.mark));
        }

        let watch = &self.watches[new.found.watch];
        let read_ms = if is_new(scan.state, watch) { None } else { self.history.last_read_ms(path) };
        // With an explicit setting, existing content is usage of the current day.
        read_ms.or(watch.existing.map(|_| scan.now_ms))
    }
}

/// The counted file or content that a new file overlaps with.
struct Original {
    id: FileId,
    tracked: Tracked,
    /// True if the new file begins with all of it.
    is_contained: bool,
}

impl Original {
    fn find(scan: &ScanResult<'_>, new: &NewFile<'_>, overlap: Overlap) -> io::Result<Option<Original>> {
        let Some(id) = overlap.original() else { return Ok(None) };
        let Some(tracked) = scan.file(id).cloned() else { return Ok(None) };
        let is_contained = tracked.mark.is_prefix_of(&new.file, new.mark.offset)?;
        Ok(Some(Original { id, tracked, is_contained }))
    }
}

impl NewFile<'_> {
    /// Returns the path under which the file's bytes are reported, unless it continues another file.
    fn origin(&self) -> &Path {
        match &self.before {
            Some(before) if before.copy_of.is_none() => before.origin(),
            Some(_) | None => self.found.source(),
        }
    }

    /// Returns the file's previous mark. That of a missing file does not apply, because its inode may have been reused.
    fn earlier_mark(&self) -> Mark {
        match &self.before {
            Some(before) if before.gone_ms.is_none() => before.mark,
            Some(_) | None => Mark::default(),
        }
    }

    /// Returns the offset up to which this very file was counted before.
    pub(super) fn own_offset(&self) -> u64 {
        let earlier = self.earlier_mark();
        if earlier.is_uncertain() { 0 } else { earlier.offset }
    }
}
