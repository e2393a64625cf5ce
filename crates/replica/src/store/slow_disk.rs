//! Fault injection for tests: delays the syncs of files in a given directory, to simulate slow and hanging disks.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Condvar, Mutex};
use std::time::{Duration, Instant};

/// A sync time that makes syncs hang until a different sync time is set.
pub(crate) const HANGS: Duration = Duration::from_secs(86_400);

static SYNC_TIMES: Mutex<BTreeMap<PathBuf, Duration>> = Mutex::new(BTreeMap::new());
static CHANGED: Condvar = Condvar::new();

/// Sets how long syncs in `dir` take, including those that are in progress.
pub(crate) fn set_sync_time(dir: &Path, time: Duration) {
    let mut times = SYNC_TIMES.lock().expect("whole");
    if time.is_zero() {
        times.remove(dir);
    } else {
        times.insert(dir.to_owned(), time);
    }
    CHANGED.notify_all();
}

/// Blocks for as long as a sync of `path` takes.
pub(crate) fn wait(path: &Path) {
    let begun = Instant::now();
    let mut times = SYNC_TIMES.lock().expect("whole");
    while let Some(left) = path.ancestors().find_map(|dir| times.get(dir)?.checked_sub(begun.elapsed())) {
        times = CHANGED.wait_timeout(times, left).expect("whole").0;
    }
}
