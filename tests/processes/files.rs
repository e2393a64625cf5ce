//! Helpers that copy, list and damage the files of stopped nodes.

use std::fs::{self, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Copies the data directory of a node that does not run. Files stay sparse.
pub(crate) fn copy(from: &Path, to: &Path) {
    let copied =
        Command::new("cp").args(["--recursive", "--sparse=always", "--no-target-directory"]).args([from, to]).status();
    assert!(copied.expect("cp runs").success(), "{} is copied", from.display());
}

/// Every file under a folder.
pub(crate) fn files_under(folder: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        let path = entry.path();
        if path.is_dir() {
            found.extend(files_under(&path));
        } else {
            found.push(path);
        }
    }
    found
}

/// Flips one bit of a file.
pub(crate) fn flip(path: &Path, at: u64) {
    let file = OpenOptions::new().read(true).write(true).open(path).expect("a file that is there");
    let mut byte = [0_u8; 1];
    file.read_exact_at(&mut byte, at).expect("a byte of the file");
    file.write_all_at(&[byte[0] ^ 0x10], at).expect("written");
}
