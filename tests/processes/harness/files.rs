//! Helpers that copy, list and damage the files of stopped nodes.

use std::fs::{self, OpenOptions};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use quartermaster_testkit::Command;

/// Copies a directory that no process is writing to. Sparse files stay sparse.
pub(crate) fn copy(from: &Path, to: &Path) {
    Command::new("cp").args("--archive --sparse=always --no-target-directory").arg(from).arg(to).run().succeeds();
}

/// Searches binary data. A plain loop would take seconds for each data directory in a debug build.
pub(crate) fn contains_text(bytes: &[u8], text: &str) -> bool {
    memchr::memmem::find(bytes, text.as_bytes()).is_some()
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
