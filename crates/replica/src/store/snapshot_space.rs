//! Measures the disk space that only snapshots and backups hold.

use std::collections::HashMap;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

/// Returns the space that removing `dir` would free. Files that have hard links elsewhere do not count.
pub(crate) fn bytes_held_by(dir: &Path) -> u64 {
    walk(dir, &mut HashMap::new())
}

/// Counts each file when its last link is found. `links` holds the number of links found so far, by inode.
fn walk(dir: &Path, links: &mut HashMap<u64, u64>) -> u64 {
    let mut bytes = 0;
    // Errors are ignored, because a transfer may remove its files at any time.
    for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
        let Ok(metadata) = entry.metadata() else { continue };
        if metadata.is_dir() {
            bytes += walk(&entry.path(), links);
            continue;
        }

        let found = links.entry(metadata.ino()).or_default();
        *found += 1;
        if *found == metadata.nlink() {
            bytes += metadata.len();
        }
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_counts_once_and_only_after_its_original_is_deleted() {
        let dir = tempfile::tempdir().unwrap();
        let table = dir.path().join("table");
        let snapshots = dir.path().join("snapshots");
        fs::write(&table, [0; 100]).unwrap();
        for name in ["sent", "backup"] {
            fs::create_dir_all(snapshots.join(name)).unwrap();
            fs::hard_link(&table, snapshots.join(name).join("table")).unwrap();
        }
        assert_eq!(bytes_held_by(&snapshots), 0);

        fs::remove_file(&table).unwrap();
        assert_eq!(bytes_held_by(&snapshots), 100);
    }
}
