//! Tells a log that only begins like another one from a copy of it.
//!
//! Two files that share a beginning are separate logs once each has bytes that the other lacks, provided that they share
//! less than [`LONG_BYTES`], or are *twins*, which first had content in the same scan. Until then, the beginning counts
//! once, and the shorter file is a copy that is *on probation*.
//!
//! For example, two jobs write the same header of 2,000 bytes, which counts once. The first adds 500 bytes, which count.
//! When the second adds 300 other bytes, all of its 2,300 bytes count.
//!
//! A probation is stored as a [`FileEntry`] without content under [`FileId::of_probation`], which older versions ignore.
//! Its `copy_of` is set for a twin. A copy without such an entry never counts for its past.

use std::path::Path;

use memchr::memmem;

use crate::files::file::{FileId, LONG_BYTES, Mark};
use crate::scan::decision::Overlap;
use crate::scan::lookup::NewFile;
use crate::scan::names::{file_name, has_rotated_name, is_rotated, original_names};
use crate::scan::result::ScanResult;
use crate::spool::state::FileEntry;

/// What becomes of the bytes that a file shares with its original.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Beginning {
    /// They never count again, or there are none.
    Copied,
    /// The file is a log of its own, and counts from its first byte.
    Own,
    /// The `shorter` file is a prefix of the `longer` one, and is put on probation.
    Undecided { shorter: FileId, longer: FileId, is_twin: bool },
}

/// Judges the beginning of a file. `may_be_edit` tells whether an edit explains why it differs from its original.
pub(super) fn judge(
    scan: &ScanResult<'_>,
    new: &NewFile<'_>,
    overlap: Overlap,
    may_be_edit: impl FnOnce() -> bool,
) -> Beginning {
    let id = new.found.id;
    let is_copy = new.before.as_ref().is_some_and(|before| before.copy_of.is_some());
    let probation =
        scan.file(FileId::of_probation(id)).filter(|it| is_copy && it.mark.created_ns == new.mark.created_ns);
    if probation.is_none() && new.own_offset() > 0 {
        return Beginning::Copied;
    }

    let (original_id, shared_bytes) = match overlap {
        Overlap::UpTo(offset, original) => (original, offset),
        Overlap::CopyOf { original, .. } => (original, new.mark.offset),
        // Its original is gone, and it has not continued with that one's bytes.
        Overlap::Nothing if probation.is_some() && new.own_offset() < LONG_BYTES => return Beginning::Own,
        Overlap::Nothing | Overlap::Edited(..) | Overlap::Unclear | Overlap::Later => return Beginning::Copied,
    };
    let Some(original) = scan.file(original_id).filter(|_| scan.present.contains(&original_id)) else {
        return Beginning::Copied;
    };

    let is_twin = match probation {
        Some(probation) => probation.copy_of.is_some(),
        None => new.before.as_ref().is_none_or(FileEntry::is_empty) && scan.begun.contains(&original_id),
    };
    let path = &new.found.path;
    let is_derived = is_named_after(path, original.path()) || is_named_after(original.path(), path);
    if shared_bytes >= LONG_BYTES && !is_twin || is_derived || path == original.origin() || may_be_edit() {
        return Beginning::Copied;
    }

    if shared_bytes >= new.mark.offset {
        Beginning::Undecided { shorter: id, longer: original_id, is_twin }
    } else if shared_bytes < original.mark.offset {
        Beginning::Own
    } else if original.copy_of.is_none() {
        Beginning::Undecided { shorter: original_id, longer: id, is_twin }
    } else if scan.file(FileId::of_probation(original_id)).is_some() {
        // The beginning has not counted in that copy either.
        Beginning::Own
    } else {
        Beginning::Copied
    }
}

/// Stores the judgment of a file that has just been tracked.
pub(super) fn record(scan: &mut ScanResult<'_>, id: FileId, beginning: Beginning) {
    scan.end_probation(id);
    let Beginning::Undecided { shorter, longer, is_twin } = beginning else { return };
    let Some(mut copy) = scan.file(shorter).cloned() else { return };

    // As a copy, the file is looked up again whenever it grows.
    let mark = Mark { created_ns: copy.mark.created_ns, ..Mark::default() };
    copy.copy_of = Some(longer);
    scan.put(shorter, copy);

    let mut probation = FileEntry::new(Path::new(""), mark).missing(scan.now_ms);
    probation.copy_of = is_twin.then_some(longer);
    scan.put(FileId::of_probation(shorter), probation);
}

/// Returns true if rotation or an editor gives such a name to a copy of `log`, as `app.log.1` and `.app.log.Xa81bc`.
fn is_named_after(path: &Path, log: &Path) -> bool {
    let name = file_name(path);
    let log_name = file_name(log);
    let is_within =
        name != log_name && memmem::find(name, log_name).is_some() && original_names(name).contains(log_name);
    is_within || is_rotated(path, log) && has_rotated_name(path)
}
