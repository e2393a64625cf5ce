//! The machine's clocks and randomness. A simulation can replace them, along with the local metrics endpoint.

use std::cell::RefCell;
use std::fs::Metadata;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::rc::Rc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tokio::task::JoinError;
use uuid::Uuid;

/// A file's times since the Unix epoch.
#[derive(Debug, Clone, Copy, Default)]
pub struct FileTimes {
    /// `None` if the file system does not record it.
    pub created: Option<Duration>,
    pub modified: Duration,
    /// The last change of the content, name or permissions.
    pub changed: Duration,
}

/// A simulated machine. Its monotonic clock is Tokio's, which the simulation pauses.
pub trait Machine {
    fn now_ms(&self) -> u64;
    /// Returns the time since the last boot. By default, the machine has always been running.
    fn uptime_ms(&self) -> u64 {
        self.now_ms()
    }
    /// Returns the content of `/etc/machine-id`.
    fn id(&self) -> String {
        String::new()
    }
    fn file_times(&self, metadata: &Metadata) -> FileTimes;
    /// Returns true if the agent may open a watched file. Real permissions would not stop a test that runs as root.
    fn may_read(&self, path: &Path) -> bool;
    fn random(&self) -> u128;
    /// Returns the response to a scrape.
    fn metrics(&self) -> String;
}

thread_local! {
    static SIMULATED: RefCell<Option<Rc<dyn Machine>>> = const { RefCell::new(None) };
}

/// Makes the agents on this thread run on a simulated machine.
pub fn simulate(machine: Rc<dyn Machine>) {
    SIMULATED.set(Some(machine));
}

/// Reads a value from the simulated machine. Returns `None` outside of a simulation.
pub(crate) fn simulated<T>(read: impl FnOnce(&dyn Machine) -> T) -> Option<T> {
    SIMULATED.with_borrow(|machine| machine.as_deref().map(read))
}

/// Returns the wall clock time.
#[expect(clippy::disallowed_methods, reason = "a report has the time of its usage; the cluster decides on its day")]
pub(crate) fn now_ms() -> u64 {
    simulated(|machine| machine.now_ms()).unwrap_or_else(|| millis(since_epoch(SystemTime::now())))
}

/// Returns the time since the machine booted, or `None` on a system without `/proc`.
pub(crate) fn uptime_ms() -> Option<i64> {
    simulated(|machine| machine.uptime_ms().cast_signed()).or_else(|| {
        let text = std::fs::read_to_string("/proc/uptime").ok()?;
        Some((text.split(' ').next()?.parse::<f64>().ok()? * 1e3) as i64)
    })
}

/// Returns the times of a watched file.
pub(crate) fn file_times(metadata: &Metadata) -> FileTimes {
    let time = |seconds: i64, nanoseconds: i64| Duration::new(seconds.max(0).cast_unsigned(), nanoseconds as u32);
    simulated(|machine| machine.file_times(metadata)).unwrap_or_else(|| FileTimes {
        created: metadata.created().ok().map(since_epoch).filter(|created| !created.is_zero()),
        modified: time(metadata.mtime(), metadata.mtime_nsec()),
        changed: time(metadata.ctime(), metadata.ctime_nsec()),
    })
}

/// Returns the id of the operating system's installation, which differs between machines that were started from one
/// image. It is empty if there is none, as in most containers.
pub(crate) fn machine_id() -> String {
    simulated(|machine| machine.id()).unwrap_or_else(|| std::fs::read_to_string("/etc/machine-id").unwrap_or_default())
}

pub(crate) fn random() -> Uuid {
    simulated(|machine| Uuid::from_u128(machine.random())).unwrap_or_else(Uuid::new_v4)
}

/// Returns a new name for an epoch or an agent.
pub(crate) fn fresh_id() -> String {
    quartermaster_client::short_id::from_uuid(random())
}

/// Runs `work` on a thread that may block. A simulation stays on its own thread, so that it can be replayed.
pub(crate) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, JoinError> {
    if SIMULATED.with_borrow(Option::is_some) { Ok(work()) } else { tokio::task::spawn_blocking(work).await }
}

pub(crate) fn since_epoch(time: SystemTime) -> Duration {
    time.duration_since(UNIX_EPOCH).unwrap_or_default()
}

pub(crate) fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
