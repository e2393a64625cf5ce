//! The production implementation of `host`. Most functions only forward a call. They exist, with their unused
//! parameters, so that the simulator can replace them in tests.

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use std::{io, thread};

use quartermaster_system::space::Space;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;

pub(crate) type Thread = thread::JoinHandle<()>;

/// Returns the time since the Unix epoch.
#[expect(clippy::disallowed_methods, reason = "the only place that reads the wall clock, for the leader's stamps")]
pub(crate) fn wall_time() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO)
}

/// Returns a random number. It must not be used as a secret.
pub(crate) fn random() -> u64 {
    // Each half of a UUID has some fixed bits, but at different positions.
    let (high, low) = uuid::Uuid::new_v4().as_u64_pair();
    high ^ low
}

/// Returns the future that Tokio runs for a new task.
pub(crate) const fn task<F>(future: F) -> F {
    future
}

pub(crate) fn spawn_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> JoinHandle<T> {
    tokio::task::spawn_blocking(work)
}

pub(crate) fn spawn_thread(name: &str, body: impl FnOnce() + Send + 'static) -> io::Result<Thread> {
    thread::Builder::new().name(name.to_owned()).spawn(body)
}

/// Waits for a future within [`spawn_blocking`]. The caller must hold no lock.
pub(crate) fn block_on<F: Future>(future: F) -> F::Output {
    Handle::current().block_on(future)
}

/// Marks code that can wait for the disk. A simulation fails if such code runs on a replica's own thread.
pub(crate) const fn may_block() {}

pub(crate) fn yield_thread() {
    thread::yield_now();
}

/// Measures the file system that contains `path`.
pub(crate) fn space(path: &Path) -> io::Result<Space> {
    Space::at(path)
}

/// Overwrites part of a file. A power failure may lose or tear the write until [`sync_data`] returns.
pub(crate) fn write_at(file: &File, _path: &Path, bytes: &[u8], offset: u64) -> io::Result<()> {
    file.write_all_at(bytes, offset)
}

/// Makes the writes to a file durable. The caller must hold no lock.
pub(crate) fn sync_data(file: &File, _path: &Path) -> io::Result<()> {
    file.sync_data()
}

/// Makes RocksDB's own write-ahead log in a directory durable by calling `sync`. The caller must hold no lock.
pub(crate) fn sync_database<T>(_dir: &Path, sync: impl FnOnce() -> T) -> T {
    sync()
}

/// Makes a database's memtables durable by calling `flush`. The caller must hold no lock.
pub(crate) fn flush_database<T>(flush: impl FnOnce() -> T) -> T {
    flush()
}

/// Returns true if RocksDB may flush and compact while no caller waits for it.
pub(crate) const fn allows_background_work() -> bool {
    true
}
