//! A host's clocks. Its files are real, but have simulated times, because no program can set a file's creation time.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, Metadata};
use std::io::Write as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;
use quartermaster_agent::machine::{FileTimes, Machine};
use quartermaster_simulation::Cluster;

use crate::shipper::Shipper;

pub(crate) struct SimulatedMachine {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) shipper: RefCell<Shipper>,
    /// The last time at which the times of a file were read, as they are in each scan.
    pub(crate) scanned_ms: Cell<u64>,
    pub(crate) id: RefCell<String>,
    random: RefCell<Rng>,
    times_by_inode: RefCell<BTreeMap<u64, FileTimes>>,
    /// The directories whose files the agent may not open.
    private: RefCell<BTreeSet<PathBuf>>,
}

impl SimulatedMachine {
    pub(crate) fn new(cluster: &Arc<Cluster>, random: Rng) -> SimulatedMachine {
        SimulatedMachine {
            cluster: cluster.clone(),
            shipper: Shipper::new(cluster.now_ms()).into(),
            scanned_ms: Cell::new(0),
            id: RefCell::default(),
            random: random.into(),
            times_by_inode: RefCell::default(),
            private: RefCell::default(),
        }
    }

    pub(crate) fn create_directory(&self, path: &Path) {
        fs::create_dir_all(path).expect("a directory");
        let inode = fs::metadata(path).expect("the directory exists").ino();
        self.times_by_inode.borrow_mut().entry(inode).or_default().created = Some(Duration::from_millis(self.now_ms()));
    }

    /// Creates a file. If one exists, the new file takes over its inode.
    pub(crate) fn create(&self, path: &Path) {
        self.truncate(path);
        self.touch(path, |times| times.created = Some(times.modified));
        self.touch_directory_of(path);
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
        self.touch_directory_of(from);
        self.touch_directory_of(to);
    }

    pub(crate) fn remove(&self, path: &Path) {
        fs::remove_file(path).expect("the file exists");
        self.touch_directory_of(path);
    }

    pub(crate) fn copy_modification_time(&self, from: &Path, to: &Path) {
        let modified = self.file_times(&fs::metadata(from).expect("the file exists")).modified;
        self.touch(to, |times| times.modified = modified);
    }

    pub(crate) fn change_owner(&self, path: &Path) {
        self.touch(path, |_| {});
    }

    pub(crate) fn set_private(&self, directory: &Path, is_private: bool) {
        let mut private = self.private.borrow_mut();
        if is_private {
            private.insert(directory.to_owned());
        } else {
            private.remove(directory);
        }
    }

    fn touch_directory_of(&self, path: &Path) {
        self.touch(path.parent().expect("a directory"), |times| times.modified = times.changed);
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

    fn id(&self) -> String {
        self.id.borrow().clone()
    }

    /// A directory in which nothing was created has no times, and appears to be older than any scan.
    fn file_times(&self, metadata: &Metadata) -> FileTimes {
        // The agent also looks at its directories between scans.
        if !metadata.is_dir() {
            self.scanned_ms.set(self.now_ms());
        }
        let times = self.times_by_inode.borrow().get(&metadata.ino()).copied();
        times.or(metadata.is_dir().then(FileTimes::default)).expect("the simulation has created the file")
    }

    fn may_read(&self, path: &Path) -> bool {
        !self.private.borrow().iter().any(|directory| path.starts_with(directory))
    }

    fn random(&self) -> u128 {
        self.random.borrow_mut().u128(..)
    }

    fn metrics(&self) -> String {
        self.shipper.borrow_mut().scrape(self.now_ms())
    }
}
