//! The agent's disk operations. The agent may crash between any two of them; tests simulate that.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::machine::{millis, since_epoch};

/// The maximum size of a file that is read. The largest spool has a little more than twice the limit of `spool_bytes`.
const MAX_FILE_BYTES: usize = u32::MAX as usize;

/// The agent's state directory.
#[derive(Debug, Clone)]
pub(crate) struct Disk {
    dir: PathBuf,
    #[cfg(test)]
    pub(crate) faults: FaultInjector,
}

impl Disk {
    pub(crate) fn new(dir: &Path) -> Disk {
        Disk {
            dir: dir.to_owned(),
            #[cfg(test)]
            faults: FaultInjector::default(),
        }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.dir.join(name)
    }

    /// Returns the file's bytes, or `None` if there is no such file.
    pub(crate) fn read(&self, name: &str) -> io::Result<Option<Vec<u8>>> {
        match quartermaster_types::text::read_bytes(&self.path(name), MAX_FILE_BYTES) {
            Ok(bytes) => Ok(Some(bytes)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Returns the content of a JSON file, or `None` if it is missing or damaged.
    pub(crate) fn read_json<T: DeserializeOwned>(&self, name: &str) -> Option<T> {
        serde_json::from_slice(&self.read(name).ok()??).ok()
    }

    /// Replaces a JSON file atomically.
    pub(crate) fn write_json(&self, name: &str, value: &impl Serialize) -> io::Result<()> {
        self.replace(name, &serde_json::to_vec(value).unwrap_or_default()).map(drop)
    }

    /// Replaces a JSON file if `value` differs from `saved`, the caller's copy of the file's content. That copy is only
    /// updated on success, so the next call retries a failed write.
    pub(crate) fn write_json_if_changed<T>(&self, name: &str, value: &T, saved: &mut T) -> io::Result<()>
    where
        T: Serialize + PartialEq + Clone,
    {
        if *value != *saved {
            self.write_json(name, value)?;
            saved.clone_from(value);
        }
        Ok(())
    }

    /// Returns a file's modification time, or `None` if it is unknown. A time of 0 counts as unknown, because files
    /// that were extracted from an archive can have it.
    pub(crate) fn modified_ms(&self, name: &str) -> Option<u64> {
        let modified = fs::metadata(self.path(name)).ok()?.modified().ok()?;
        let modified_ms = millis(since_epoch(modified));
        (modified_ms > 0).then_some(modified_ms)
    }

    /// Opens a file for writing and creates it if it does not exist, readable by its owner only.
    pub(crate) fn open(&self, name: &str) -> io::Result<File> {
        OpenOptions::new().read(true).write(true).create(true).truncate(false).mode(0o600).open(self.path(name))
    }

    /// Writes `bytes` at offset `at`, and truncates whatever followed.
    pub(crate) fn write_at(&self, file: &File, bytes: &[u8], at: u64) -> io::Result<()> {
        if file.metadata()?.len() > at {
            file.set_len(at)?;
        }
        #[cfg(test)]
        if self.faults.fails_now() {
            file.write_all_at(&bytes[..bytes.len() / 2], at)?;
            return Err(FaultInjector::error());
        }
        #[cfg(test)]
        if let Some(room) = self.faults.room(&self.dir)?.filter(|room| *room < bytes.len()) {
            file.write_all_at(&bytes[..room], at)?;
            return Err(io::ErrorKind::QuotaExceeded.into());
        }
        file.write_all_at(bytes, at)
    }

    /// Returns when everything written to the file is on disk.
    pub(crate) fn sync(&self, file: &File) -> io::Result<()> {
        #[cfg(test)]
        self.faults.step()?;
        file.sync_data()
    }

    /// Returns the names and sizes of the files whose names begin with `prefix`.
    pub(crate) fn files(&self, prefix: &str) -> io::Result<Vec<(String, u64)>> {
        let mut files = Vec::new();
        for entry in fs::read_dir(&self.dir)? {
            let entry = entry?;
            if let Some(name) = entry.file_name().to_str().filter(|name| name.starts_with(prefix)) {
                files.push((name.to_owned(), entry.metadata()?.len()));
            }
        }
        Ok(files)
    }

    /// Deletes a file, if it is there.
    pub(crate) fn remove(&self, name: &str) -> io::Result<()> {
        #[cfg(test)]
        self.faults.step()?;
        match fs::remove_file(self.path(name)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            Ok(()) | Err(_) => Ok(()),
        }
    }

    pub(crate) fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        #[cfg(test)]
        self.faults.step()?;
        fs::rename(self.path(from), self.path(to))
    }

    /// Returns when created and renamed directory entries are on disk.
    pub(crate) fn sync_dir(&self) -> io::Result<()> {
        #[cfg(test)]
        self.faults.step()?;
        File::open(&self.dir)?.sync_all()
    }

    /// Replaces a file atomically: after a crash, either the old or the new file is there.
    pub(crate) fn replace(&self, name: &str, bytes: &[u8]) -> io::Result<File> {
        let temporary = format!("{name}.new");
        let file = self.open(&temporary)?;
        self.write_at(&file, bytes, 0)?;
        self.sync(&file)?;
        self.rename(&temporary, name)?;
        self.sync_dir()?;
        Ok(file)
    }

    /// Replaces a file atomically for its readers. After a power failure, the file may be old, empty or missing.
    pub(crate) fn replace_unsynced(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        let temporary = format!("{name}.new");
        self.write_at(&self.open(&temporary)?, bytes, 0)?;
        self.rename(&temporary, name)
    }
}

/// Fails a disk operation to simulate a crash in tests. All later operations fail too. Also simulates a quota.
#[cfg(test)]
#[derive(Debug, Clone, Default)]
pub(crate) struct FaultInjector {
    steps: std::sync::Arc<std::sync::atomic::AtomicI64>,
    quota: std::sync::Arc<std::sync::OnceLock<u64>>,
}

#[cfg(test)]
impl FaultInjector {
    /// Fails the `steps`-th operation from now on; 0 means never.
    pub(crate) fn fail_after(&self, steps: i64) {
        self.steps.store(steps, std::sync::atomic::Ordering::Relaxed);
    }

    /// Returns true if an operation has failed.
    pub(crate) fn has_failed(&self) -> bool {
        self.steps.load(std::sync::atomic::Ordering::Relaxed) < 0
    }

    /// Limits the size of all files together, in bytes.
    pub(crate) fn limit(&self, bytes: u64) {
        self.quota.set(bytes).expect("the first limit");
    }

    /// Returns the bytes that the quota still allows, or `None` if there is no quota.
    fn room(&self, dir: &Path) -> io::Result<Option<usize>> {
        let Some(quota) = self.quota.get() else { return Ok(None) };
        let used = fs::read_dir(dir)?.map(|entry| Ok(entry?.metadata()?.len())).sum::<io::Result<u64>>()?;
        Ok(Some(usize::try_from(quota.saturating_sub(used)).expect("small")))
    }

    fn fails_now(&self) -> bool {
        let left = self.steps.load(std::sync::atomic::Ordering::Relaxed);
        if left > 1 {
            self.fail_after(left - 1);
        } else if left == 1 {
            // All further operations fail too.
            self.fail_after(-1);
        }
        left == 1 || left < 0
    }

    fn step(&self) -> io::Result<()> {
        if self.fails_now() { Err(FaultInjector::error()) } else { Ok(()) }
    }

    fn error() -> io::Error {
        io::Error::other("the test simulates a crash here")
    }
}
