//! Slow and hanging disks for tests: a sync of a file in a given directory first waits.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Condvar, Mutex};
use std::time::{Duration, Instant};

/// The time of a sync that hangs until another time is set.
pub(crate) const HANGS: Duration = Duration::from_secs(86_400);

static SYNC_TIMES: Mutex<BTreeMap<PathBuf, Duration>> = Mutex::new(BTreeMap::new());
static CHANGED: Condvar = Condvar::new();

/// Sets how long syncs in `dir` take, including those that are under way.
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
