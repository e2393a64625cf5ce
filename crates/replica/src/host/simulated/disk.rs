//! The disk of a simulated process. Its files are real, but its speed and free space are not, and it knows which writes
//! a power cut may undo.
//!
//! Those are the writes to both write-ahead logs. Other files are written and synced within one turn of their thread,
//! and RocksDB's memtables are in no file.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use fastrand::Rng;
use parking_lot::Mutex;
use quartermaster_system::space::Space;
use rustix::fs::{SeekFrom, seek};
use rustix::io::Errno;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use super::{random, threads};

/// A sync time that makes syncs hang until another one is set.
pub(crate) const HANGS: Duration = Duration::from_secs(86_400);
/// The size of every disk. It is small, because a node allocates a share of it as ballast.
const TOTAL_BYTES: u64 = 64 << 20;
/// The longest sync of a healthy disk.
const MAX_FAST_SYNC_MS: u64 = 4;

#[derive(Default)]
pub(crate) struct Disk {
    sync_time: watch::Sender<Duration>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    free_bytes: Option<u64>,
    has_refused_a_write: bool,
    /// The writes that are not durable yet, oldest first.
    unsynced: Vec<(PathBuf, UnsyncedWrite)>,
    /// The length of each of RocksDB's logs at its last sync.
    synced_lengths: BTreeMap<PathBuf, u64>,
}

enum UnsyncedWrite {
    Overwrite { offset: u64, old: Vec<u8> },
    Append { from: u64, to: u64 },
}

impl Disk {
    /// Sets how long syncs take, including those in progress.
    pub(crate) fn set_sync_time(&self, time: Duration) {
        self.sync_time.send_replace(time);
    }

    /// Limits the free space. Without any, writes to the write-ahead log fail.
    pub(crate) fn set_free_bytes(&self, bytes: Option<u64>) {
        self.state.lock().free_bytes = bytes;
    }

    pub(crate) fn has_refused_a_write(&self) -> bool {
        self.state.lock().has_refused_a_write
    }

    pub(super) fn space(&self) -> Space {
        Space { free: self.state.lock().free_bytes.unwrap_or(TOTAL_BYTES), total: TOTAL_BYTES }
    }

    pub(super) fn before_write(&self, file: &File, path: &Path, bytes: usize, offset: u64) -> io::Result<()> {
        let mut state = self.state.lock();
        if state.free_bytes == Some(0) {
            state.has_refused_a_write = true;
            return Err(Errno::NOSPC.into());
        }

        let mut old = vec![0; bytes];
        file.read_exact_at(&mut old, offset)?;
        state.unsynced.push((path.to_owned(), UnsyncedWrite::Overwrite { offset, old }));
        Ok(())
    }

    /// Blocks for as long as a sync takes.
    pub(super) fn wait(&self) {
        let started = Instant::now();
        let at_least = Duration::from_millis(1 + random() % MAX_FAST_SYNC_MS);
        let mut sync_time = self.sync_time.subscribe();
        threads::delay(async move {
            loop {
                let end = started + at_least.max(*sync_time.borrow_and_update());
                if timeout_at(end, sync_time.changed()).await.is_err() {
                    return;
                }
            }
        });
    }

    pub(super) fn sync(&self, path: &Path) {
        self.wait();
        self.state.lock().unsynced.retain(|(file, _)| file != path);
    }

    pub(super) fn sync_database(&self, dir: &Path) {
        let files = fs::read_dir(dir).into_iter().flatten().flatten().map(|file| file.path());
        let logs = files.filter(|path| path.extension().is_some_and(|extension| extension == "log"));
        let newest = logs.max().expect("RocksDB has a write-ahead log");

        let to = fs::metadata(&newest).expect("a file").len();
        let from = self.state.lock().synced_lengths.insert(newest.clone(), to).unwrap_or(0);
        self.state.lock().unsynced.push((newest.clone(), UnsyncedWrite::Append { from, to }));
        self.sync(&newest);
    }

    /// Turns a copy of the directory `root` into what a power cut leaves of it: each unsynced write is kept, lost or
    /// torn. Returns the number of such writes.
    pub(crate) fn cut_power(&self, root: &Path, copy: &Path) -> io::Result<usize> {
        let mut rng = Rng::with_seed(random());
        let state = self.state.lock();
        for (path, write) in state.unsynced.iter().rev() {
            let path = copy.join(path.strip_prefix(root).map_err(io::Error::other)?);
            write.damage(&File::options().read(true).write(true).open(path)?, &mut rng)?;
        }
        Ok(state.unsynced.len())
    }
}

impl UnsyncedWrite {
    fn damage(&self, file: &File, rng: &mut Rng) -> io::Result<()> {
        match self {
            UnsyncedWrite::Append { from, to } => file.set_len([*from, rng.u64(*from..=*to), *to][rng.usize(..3)]),
            UnsyncedWrite::Overwrite { offset, old } => {
                // Most of a write is padding, where a tear would change nothing.
                let mut new = vec![0; old.len()];
                file.read_exact_at(&mut new, *offset)?;
                let tear = rng.usize(..=old.iter().zip(&new).rposition(|(old, new)| old != new).unwrap_or(0));

                // The write is kept, is lost, loses its beginning, or loses its end.
                match rng.u8(..4) {
                    0 => Ok(()),
                    1 => file.write_all_at(old, *offset),
                    2 => file.write_all_at(&old[..tear], *offset),
                    _ => file.write_all_at(&old[tear..], *offset + tear as u64),
                }
            }
        }
    }
}

/// Copies a directory tree, without filling the holes of sparse files.
pub(crate) fn copy_tree(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.path().is_dir() {
            copy_tree(&entry.path(), &target)?;
            continue;
        }

        match File::open(entry.path()) {
            // RocksDB may delete an obsolete file just after the call that made it obsolete has returned.
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            source => copy_data(&source?, &File::create(target)?)?,
        }
    }
    Ok(())
}

fn copy_data(source: &File, target: &File) -> io::Result<()> {
    target.set_len(source.metadata()?.len())?;
    let mut end = 0;
    loop {
        let start = match seek(source, SeekFrom::Data(end)) {
            Err(Errno::NXIO) => return Ok(()),
            start => start?,
        };
        end = seek(source, SeekFrom::Hole(start))?;

        let mut bytes = vec![0; (end - start) as usize];
        source.read_exact_at(&mut bytes, start)?;
        target.write_all_at(&bytes, start)?;
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::host::{self, Process, Simulation};

    #[test]
    fn a_power_cut_keeps_synced_writes_and_keeps_loses_or_tears_the_others() {
        let outcome = Simulation::run(1, |simulation| async move {
            let root = simulation.new_path();
            let path = root.join("file");
            fs::create_dir(&root).unwrap();
            fs::write(&path, "....").unwrap();
            let file = File::options().read(true).write(true).open(&path).unwrap();
            host::write_at(&file, &path, b"ab", 0).unwrap();
            host::sync_data(&file, &path).unwrap();
            host::write_at(&file, &path, b"cd", 2).unwrap();

            let mut found = BTreeSet::new();
            for _ in 0..100 {
                let copy = simulation.new_path();
                copy_tree(&root, &copy).unwrap();
                assert_eq!(Process::current().unwrap().disk.cut_power(&root, &copy).unwrap(), 1);
                found.insert(fs::read_to_string(copy.join("file")).unwrap());
            }
            assert_eq!(Vec::from_iter(found), ["ab..", "ab.d", "abc.", "abcd"]);
        });
        assert!(outcome.has_passed);
    }
}
