//! Adds the files whose content has to be looked up: those that are new, were rewritten, or may be a growing copy.

use std::cmp::Reverse;
use std::io;
use std::path::Path;

use crate::files::file::{Comparison, FileId, Mark, growth};
use crate::files::watched::File;
use crate::scan::beginnings::{self, Beginning};
use crate::scan::contents::Contents;
use crate::scan::decision::{Age, Case, Decision, Facts, Overlap, Presence, Retry, decide};
use crate::scan::existing::UncountedBytes;
use crate::scan::lookup::{Lookup, NewFile};
use crate::scan::names::{is_rotated, possible_log_paths, rotated_log_path};
use crate::scan::result::ScanResult;
use crate::scan::tailer::{Tailer, is_new, skips};
use crate::scan::walk::FoundFile;
use crate::spool::state::{FileEntry, Label};

/// The result of one attempt to add a file.
enum Attempt {
    /// The file is tracked now.
    Added,
    /// The file was moved or deleted after it was found, so there is nothing to add.
    Vanished,
    /// The file cannot be decided yet.
    Deferred(Retry),
}

impl Tailer {
    /// Looks up the content of files, counts what no other file had, and tracks them.
    pub(super) fn add_files(&mut self, scan: &mut ScanResult<'_>, mut files: Vec<FoundFile>) {
        // Building the index of contents below is expensive. Drop the files that are still unreadable first, or they
        // would cause that work in every scan.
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

        // Note which logs have new rotated files. That is evidence that such a log was rotated, and not edited.
        for found in &files {
            let logs = found.rotated_from.clone().map_or_else(|| possible_log_paths(&found.path), |log| vec![log]);
            for log in logs {
                scan.rotated.entry(log).or_default().push(found.path.clone());
            }
        }

        // A copy is only recognized after its original, so likely originals come first: files that are back in their
        // place, then those with shorter names, then the larger ones.
        let mut contents = Contents::new(scan);
        files.sort_by_cached_key(|found| {
            let is_back = contents.is_back(scan, &self.open_files, found);
            (!is_back, found.rotated_from.is_some(), found.path.as_os_str().len(), Reverse(found.stamp.size))
        });

        // The first pass puts a file back into `files` if its original may be another new file that has not been added
        // yet. The second pass decides those files with what is known by then.
        for is_second_pass in [false, true] {
            for found in std::mem::take(&mut files) {
                if scan.is_full() {
                    break;
                }
                match self.add_file(scan, &found, &mut contents, is_second_pass) {
                    Ok(Attempt::Added | Attempt::Vanished) => {}
                    Ok(Attempt::Deferred(Retry::AfterOtherFiles)) => files.push(found),
                    Ok(Attempt::Deferred(Retry::NextScan)) => {
                        // Preserve what the next scan needs to treat the file as this one would have: whether to skip
                        // its content, when it was last read, and how much of it predates the watch.
                        self.must_skip_again |= skips(scan.state, &self.watches[found.watch]);
                        self.history.postpone(&found.path);
                        self.history.keep_existing_part(found.id);
                    }
                    Err(error) => scan.add_problem(&found.path, &error),
                }
            }
        }
    }

    /// Adds one file, or returns when to try again.
    ///
    /// The method has three steps: find the counted content that the file shares the most with, [`decide`] what that
    /// makes the file, and apply the decision. Shared bytes do not count again, unless the two are separate logs with
    /// equal [`beginnings`]. For example, if `app.log` is counted up to byte 5,000:
    ///
    /// | the new file | `app.log` | bytes that count | reported under |
    /// |---|---|---|---|
    /// | has those 5,000 bytes and 2,000 more | was truncated or deleted | 2,000 | `app.log` |
    /// | has those 5,000 bytes and 2,000 more | is unchanged | 2,000 | its own source |
    /// | has only the first 3,000 of them | is unchanged | none, because it is a copy | |
    /// | has 7,000 unrelated bytes | either | 7,000 | its own source |
    ///
    /// A file's own source is its path, or the path of its log if the watch only finds it as a rotated file. On the
    /// first scan of a watch that skips existing content, the file is tracked, but nothing counts. A compressed or
    /// binary file counts only if its watch asks for that. A file that is rewritten while it is read waits for the next
    /// scan.
    ///
    /// `is_second_pass` is true if the file has already been deferred until after the other new files, which cannot
    /// happen twice.
    fn add_file(
        &mut self,
        scan: &mut ScanResult<'_>,
        found: &FoundFile,
        contents: &mut Contents,
        is_second_pass: bool,
    ) -> io::Result<Attempt> {
        let Some(file) = self.open_files.reader(found.id, &found.path)? else { return Ok(Attempt::Vanished) };
        let Some(new) = self.read_new_file(scan, found, file)? else { return Ok(Attempt::Deferred(Retry::NextScan)) };

        let age = self.age(scan, &new)?;
        // An empty file needs no lookup, and neither does one whose content is skipped anyway. The exception is a
        // rotated copy that is still being written: unless it is recognized now, its remainder would count as growth.
        let may_be_unfinished_copy = !new.is_settled && rotated_log_path(&found.path) != found.path;
        let can_skip_lookup = age == Age::Skipped && !may_be_unfinished_copy;
        let mut overlap = Overlap::Nothing;
        let mut beginning = Beginning::Copied;
        if new.mark.offset > 0 && !can_skip_lookup {
            let lookup = Lookup::new(scan, &self.open_files, &new, is_second_pass)?;
            overlap = lookup.overlap(contents)?;
            if age == Age::Current {
                beginning = beginnings::judge(scan, &new, overlap, || lookup.may_be_edit(contents));
            }
        }

        let (overlap, own_offset) =
            if beginning == Beginning::Own { (Overlap::Nothing, 0) } else { (overlap, new.own_offset()) };
        let original = overlap.original().map_or(Presence::Absent, |id| scan.presence(id));
        let facts = Facts { size: new.mark.offset, own_offset, overlap, original, age };
        let decision = match decide(&facts) {
            Ok(decision) => decision,
            Err(retry) => return Ok(Attempt::Deferred(retry)),
        };

        let attempt = self.apply(scan, &new, &facts, decision, contents)?;
        if matches!(attempt, Attempt::Added) {
            beginnings::record(scan, found.id, beginning);
            let is_twin = matches!(beginning, Beginning::Undecided { is_twin: true, .. });
            let is_first_content = new.before.as_ref().is_none_or(FileEntry::is_empty);
            if is_first_content
                && (decision.case == Case::New || is_twin)
                && !is_new(scan.state, &self.watches[found.watch])
            {
                scan.begun.insert(found.id);
            }
        }
        Ok(attempt)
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

    /// Counts and tracks a file as it was decided. Returns when to try again if it or its original has changed since.
    fn apply(
        &mut self,
        scan: &mut ScanResult<'_>,
        new: &NewFile<'_>,
        facts: &Facts,
        decision: Decision,
        contents: &mut Contents,
    ) -> io::Result<Attempt> {
        let found = new.found;
        let original = Original::find(scan, new, facts.overlap)?;
        let grown = growth(&new.file, &new.earlier_mark(), decision.first_new_byte, &new.mark)?;
        if !grown.is_stable && facts.age != Age::Skipped {
            return Ok(Attempt::Deferred(Retry::NextScan));
        }

        // Begin as if the file stood alone. If it continues an original that is gone, it inherits that one's origin and
        // label, and its new bytes date from the last scan that saw the original (`seen_ms`).
        let mut tracked = self.first_entry(scan, new, facts, decision);
        let mut label = self.label(found.source());
        let mut seen_ms = new.before.as_ref().map(|_| self.last_seen_ms(scan, found.id, &found.path, &new.mark));
        match original {
            Some(original) if facts.original == Presence::Present => {
                let is_intact = self.update_original(scan, new, facts, decision, original)?;
                if !is_intact {
                    return Ok(Attempt::Deferred(Retry::NextScan));
                }
            }
            Some(original) => {
                seen_ms = Some(self.last_seen_ms(scan, original.id, &found.path, &new.mark));
                label = self.take_over(scan, &original, &mut tracked).unwrap_or(label);
            }
            None => {}
        }

        let bytes = self.countable(found.id, tracked.origin(), &new.file, new.mark.offset, grown.bytes)?;
        if new.before.is_none() && new.mark.offset > 0 && is_new(scan.state, &self.watches[found.watch]) {
            self.notices.add_existing(found.watch, decision.case == Case::Old, bytes);
        }
        if decision.case != Case::Old {
            let is_whole = decision.first_new_byte == 0;
            self.count_new_file(scan, new, UncountedBytes { label, bytes, stamp: grown.stamp, is_whole, seen_ms });
        } else if facts.age == Age::Foreign && found.stamp.modified_ms() > self.history.scanned_ms() {
            scan.ignored.insert(found.path.clone().into());
        }

        if let Age::Unpacked(archive) = facts.age
            && decision.case == Case::Old
        {
            // As a copy, the file is looked up again whenever it grows.
            tracked.copy_of = Some(archive);
        }
        contents.add(found.id, &tracked);
        self.track(scan, found.id, tracked, &new.file, &grown);
        Ok(Attempt::Added)
    }

    /// Returns a file's initial entry. `take_over` replaces it if the file continues one that is gone.
    fn first_entry(&self, scan: &ScanResult<'_>, new: &NewFile<'_>, facts: &Facts, decision: Decision) -> FileEntry {
        // A file that already had its rotated name when the watch started may be another program's log. Its origin is
        // then its own path, which no watch selects, so that its growth does not count.
        let found = new.found;
        let predates_watch = new.before.is_none() && is_new(scan.state, &self.watches[found.watch]);
        let has_old_content = facts.size > 0 && (predates_watch || facts.age == Age::RotatedEarlier);
        let may_be_other_log = facts.overlap == Overlap::Nothing && (facts.age == Age::Foreign || has_old_content);
        let origin = if may_be_other_log && found.rotated_from.is_some() { found.path.as_path() } else { new.origin() };

        // An uncertain mark makes the file count from its first byte if it turns out not to be a copy.
        let mark = if decision.is_provisional { new.mark.uncertain() } else { new.mark };
        let mut tracked = FileEntry::continuing(origin, &found.path, mark);
        if let Overlap::CopyOf { original, .. } = facts.overlap {
            tracked.copy_of = Some(original);
        }
        tracked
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
        // If a rotated copy was found before its log, the supposed original is really a copy of the new file.
        let is_prefix = matches!(facts.overlap, Overlap::CopyOf { .. });
        if original.is_contained && !is_prefix && is_rotated(original.tracked.path(), &new.found.path) {
            original.tracked.copy_of = Some(new.found.id);
            scan.put(original.id, original.tracked.clone());
        }

        // The shared bytes do not count in the new file. Count them in the original now, before it can be truncated.
        if original.tracked.mark.offset.max(facts.own_offset) < decision.first_new_byte {
            return self.catch_up(scan, original.id, original.tracked);
        }
        Ok(true)
    }

    /// Lets a new file continue one that is gone. Returns the old file's label if that still applies.
    fn take_over(&self, scan: &mut ScanResult<'_>, original: &Original, new: &mut FileEntry) -> Option<Label> {
        let old = &original.tracked;
        let is_in_place = old.origin() == new.path() || old.path() == new.path();
        if is_in_place && original.is_contained && self.open_files.get(original.id).is_none() {
            scan.forget(original.id);
        }

        let watch = self.watch_of(old.origin())?;
        *new = FileEntry::continuing(old.origin(), new.path(), new.mark);
        Some(watch.label(old.origin()))
    }
}

/// The counted file or content that a new file overlaps with.
struct Original {
    id: FileId,
    tracked: FileEntry,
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
