//! A host's clocks, files and log shipper. The files are real, but have simulated times.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fs::{File, Metadata};
use std::io::Write as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;
use quartermaster_agent::machine::{FileTimes, Machine};
use quartermaster_simulation::Cluster;

pub(crate) const METRIC: &str = "log_bytes_total";

/// A process that counts the bytes of the team `shop`.
pub(crate) struct Shipper {
    started_ms: u64,
    pub(crate) bytes: u64,
    pub(crate) metric: &'static str,
    pub(crate) is_reachable: bool,
}

impl Shipper {
    fn new(started_ms: u64) -> Shipper {
        Shipper { started_ms, bytes: 0, metric: METRIC, is_reachable: true }
    }
}

pub(crate) struct SimulatedMachine {
    cluster: Arc<Cluster>,
    pub(crate) shipper: RefCell<Shipper>,
    pub(crate) booted_ms: Cell<u64>,
    pub(crate) has_readable_logs: Cell<bool>,
    random: RefCell<Rng>,
    times_by_inode: RefCell<BTreeMap<u64, FileTimes>>,
}

impl SimulatedMachine {
    pub(crate) fn new(cluster: &Arc<Cluster>, seed: u64) -> SimulatedMachine {
        SimulatedMachine {
            cluster: cluster.clone(),
            shipper: Shipper::new(cluster.now_ms()).into(),
            booted_ms: cluster.now_ms().into(),
            has_readable_logs: true.into(),
            random: Rng::with_seed(seed).into(),
            times_by_inode: RefCell::default(),
        }
    }

    pub(crate) fn restart_shipper(&self) {
        self.shipper.replace_with(|old| Shipper { metric: old.metric, ..Shipper::new(self.now_ms()) });
    }

    /// Appends to a file, which is created if necessary.
    pub(crate) fn append(&self, path: &Path, text: &str) {
        let mut file = File::options().create(true).append(true).open(path).expect("the directory exists");
        let before = file.metadata().expect("the file is open");
        file.write_all(text.as_bytes()).expect("the file is writable");

        let now = Duration::from_millis(self.now_ms());
        let created = if before.len() == 0 { Some(now) } else { self.file_times(&before).created };
        self.times_by_inode.borrow_mut().insert(before.ino(), FileTimes { created, modified: now, changed: now });
    }
}

impl Machine for SimulatedMachine {
    fn now_ms(&self) -> u64 {
        self.cluster.now_ms()
    }

    fn uptime_ms(&self) -> u64 {
        self.now_ms() - self.booted_ms.get()
    }

    fn file_times(&self, metadata: &Metadata) -> FileTimes {
        self.times_by_inode.borrow().get(&metadata.ino()).copied().unwrap_or_default()
    }

    fn may_read(&self, _: &Path) -> bool {
        self.has_readable_logs.get()
    }

    fn random(&self) -> u128 {
        self.random.borrow_mut().u128(..)
    }

    fn metrics(&self) -> String {
        let Shipper { started_ms, bytes, metric, is_reachable } = *self.shipper.borrow();
        if !is_reachable {
            return "<html>Bad Gateway</html>\n".to_owned();
        }

        let mut text = format!("process_start_time_seconds {}\n", started_ms / 1_000);
        if bytes > 0 {
            text += &format!("{metric}{{team=\"shop\"}} {bytes}\n");
        }
        text
    }
}
