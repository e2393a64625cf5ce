//! Saves a download as `NAME.part`, which is renamed when it is complete and removed otherwise.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use quartermaster_client::Download;
use quartermaster_system::durable;
use quartermaster_system::room::{self, CheckedWriter, Keep};

use super::files::{cannot_write, check_destination};
use super::{Failure, print};

/// An incomplete download.
pub struct Part {
    /// The path of the `.part` file.
    pub path: PathBuf,
    destination: PathBuf,
    /// Locked, so that another command does not mistake it for the leftover of a killed one.
    file: File,
}

impl Part {
    pub fn create(destination: &Path, mode: u32) -> Result<Part, Failure> {
        check_destination(destination)?;
        if destination.exists() {
            return Err(
                Failure::usage(format!("{} already exists", destination.display())).hint("choose another file name")
            );
        }

        let path = destination.with_added_extension("part");
        let create = || {
            // Remove the file of a killed command. If that command is still running, taking the lock fails.
            if let Ok(leftover) = File::open(&path) {
                quartermaster_system::open_files::lock(leftover).and_then(|_locked| fs::remove_file(&path))?;
            }
            quartermaster_system::open_files::lock(
                OpenOptions::new().write(true).create_new(true).mode(mode).open(&path)?,
            )
        };
        let file = create().map_err(|error| cannot_write(destination, &error))?;
        Ok(Part { path, destination: destination.to_owned(), file })
    }

    /// Checks that there is room to save and verify a backup of this size.
    pub fn check_room_for_backup(&self, bytes: u64) -> Result<(), Failure> {
        room::check_backup(&self.file, bytes, &std::env::temp_dir())
            .map_err(|error| cannot_write(&self.destination, &error))
    }

    /// Writes a download of about `expected` bytes to the file, and returns its actual size.
    pub async fn fill(&mut self, expected: Option<u64>, mut download: Download) -> Result<u64, Failure> {
        let failed = |error| cannot_write(&self.destination, &error);
        // A node may be using the same disk, so the download must leave the free space that a node needs.
        Keep::ReserveAndCheckpoint.check(&self.file, expected.unwrap_or(0)).map_err(failed)?;

        let bar = print::bar(expected.unwrap_or(u64::MAX), "saving");
        let mut writer = CheckedWriter::new(&self.file);
        let mut bytes = 0;
        while let Some(chunk) = download.next().await? {
            writer.write_all(&chunk).map_err(failed)?;
            bytes += chunk.len() as u64;
            bar.set_position(bytes);
        }
        bar.finish_and_clear();
        self.file.sync_all().map(|()| bytes).map_err(failed)
    }

    /// Renames the file to its final name.
    pub fn keep(self) -> Result<(), Failure> {
        durable::rename(&self.path, &self.destination).map_err(|error| cannot_write(&self.destination, &error))
    }
}

impl Drop for Part {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_file(&self.path)
            && error.kind() != io::ErrorKind::NotFound
        {
            print::say(&format!("cannot remove {}: {error}", self.path.display()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partial_file_is_replaced_only_if_it_is_unlocked() {
        let dir = tempfile::tempdir().expect("a directory");
        let name = dir.path().join("eu.backup");
        fs::write(dir.path().join("eu.backup.part"), "left").expect("written");
        let first = Part::create(&name, 0o600).expect("created");
        assert!(Part::create(&name, 0o600).is_err_and(|failure| failure.message.contains("another command")));
        first.keep().expect("renamed");
        assert_eq!(fs::read(&name).expect("there"), b"");
    }
}
