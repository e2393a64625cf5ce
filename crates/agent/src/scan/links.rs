//! Tracks the real path of a file that is watched through a symbolic link.
//!
//! Log rotation happens next to the link's target, and the link may point elsewhere by the next scan. A running agent
//! still has the old file open, but a restarted agent needs the real path to find it.
//!
//! The path is stored as a [`FileEntry`] entry without content, under [`FileId::of_link_target`]. Older versions ignore
//! such an entry, so they can still read the state.

use std::fs::Metadata;
use std::path::{Path, PathBuf};

use crate::files::file::{FileId, Mark};
use crate::files::watched;
use crate::scan::result::ScanResult;
use crate::spool::state::FileEntry;

/// Records the real path of the file at `path`, if a link leads to another directory.
pub(crate) fn record_target(scan: &mut ScanResult<'_>, id: FileId, path: &Path) {
    let key = FileId::of_link_target(id);
    let is_same_file = |target: &Path| watched::metadata(target).is_ok_and(|found| FileId::from_metadata(&found) == id);
    match watched::canonicalize(path) {
        // This is an ordinary file, and there is no entry to remove.
        Ok(target) if target.parent() == path.parent() && scan.file(key).is_none() => {}
        // The path has led to another file since `id` was read, for example after a rotation. Keep any recorded target.
        Ok(target) if !is_same_file(&target) => {}
        // The file is now in the directory of `path` itself, so the recorded target is obsolete.
        Ok(target) if target.parent() == path.parent() => scan.forget(key),
        Ok(target) => scan.put(key, FileEntry::new(&target, Mark::default())),
        Err(_) => {}
    }
}

/// Returns the real path that a missing file had when it was last seen at `path`.
pub(crate) fn last_target(scan: &ScanResult<'_>, id: FileId, path: &Path) -> Option<PathBuf> {
    let target = scan.file(FileId::of_link_target(id))?.path();
    // Return the target only while `path` or a directory above it is still a link, because removing the link is how an
    // operator stops watching the target.
    let is_link = |path: &Path| watched::symlink_metadata(path).as_ref().is_ok_and(Metadata::is_symlink);
    path.ancestors().any(is_link).then(|| target.to_owned())
}

/// Returns the real path of `path`, if a link leads to another directory.
pub(crate) fn current_target(path: &Path) -> Option<PathBuf> {
    watched::canonicalize(path).ok().filter(|target| target.parent() != path.parent())
}
