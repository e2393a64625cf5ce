//! A host's clocks. Its files are real, but have simulated times, because no program can set a file's creation time.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::{self, File, Metadata};
use std::io::Write as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;
use quartermaster_agent::machine::{FileTimes, Machine};
use quartermaster_simulation::Cluster;

use crate::shipper::Shipper;

pub(crate) struct SimulatedMachine {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) shipper: RefCell<Shipper>,
    random: RefCell<Rng>,
    times_by_inode: RefCell<BTreeMap<u64, FileTimes>>,
}

impl SimulatedMachine {
    pub(crate) fn new(cluster: &Arc<Cluster>, random: Rng) -> SimulatedMachine {
        SimulatedMachine {
            cluster: cluster.clone(),
            shipper: Shipper::new(cluster.now_ms()).into(),
            random: random.into(),
            times_by_inode: RefCell::default(),
        }
    }

    /// Creates a file. If one exists, the new file takes over its inode.
    pub(crate) fn create(&self, path: &Path) {
        self.truncate(path);
        self.touch(path, |times| times.created = Some(times.modified));
    }

    pub(crate) fn truncate(&self, path: &Path) {
        File::create(path).expect("the file is writable");
        self.touch(path, |times| times.modified = times.changed);
    }

    pub(crate) fn append(&self, path: &Path, bytes: &[u8]) {
        File::options().append(true).open(path).and_then(|mut file| file.write_all(bytes)).expect("the file exists");
        self.touch(path, |times| times.modified = times.changed);
    }

    pub(crate) fn rename(&self, from: &Path, to: &Path) {
        fs::rename(from, to).expect("the file exists");
        self.touch(to, |_| {});
    }

    fn touch(&self, path: &Path, change: impl FnOnce(&mut FileTimes)) {
        let mut all = self.times_by_inode.borrow_mut();
        let times = all.entry(fs::metadata(path).expect("the file exists").ino()).or_default();
        times.changed = Duration::from_millis(self.now_ms());
        change(times);
    }
}

impl Machine for SimulatedMachine {
    fn now_ms(&self) -> u64 {
        self.cluster.now_ms()
    }

    fn file_times(&self, about: &Metadata) -> FileTimes {
        self.times_by_inode.borrow()[&about.ino()]
    }

    fn random(&self) -> u128 {
        self.random.borrow_mut().u128(..)
    }

    fn metrics(&self) -> String {
        self.shipper.borrow_mut().scrape(self.now_ms())
    }
}
