//! Test fixture: an agent with files, a state directory, and a simulated cluster that counts each report once.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use quartermaster_client::{Acknowledged, AnsweringCluster, Delivery, Report, ReportResult, Row};
use quartermaster_testkit::Command;
use tempfile::TempDir;

use crate::config::{AgentConfig, AgentSettings, WatchSettings};
use crate::meter::sending::ResponseOutcome;
use crate::meter::{MeasureResult, Meter};
use crate::spool::Spool;
use crate::spool::disk::{Disk, FaultInjector};
use crate::spool::state::AgentState;

/// The simulated cluster: the rows of each counted report, by epoch and sequence. Each one is a record.
#[derive(Debug, Clone, Default)]
pub(crate) struct Counted {
    /// Empty for nodes that do not name their cluster.
    pub(crate) id: String,
    pub(crate) restored_from: Vec<String>,
    /// The record that this cluster's last backup covers.
    backup: Option<usize>,
    /// The record up to which a backup covers everything, of this cluster or one before it.
    pub(crate) covered: usize,
    reports: BTreeMap<(String, u64), Vec<Row>>,
    /// Refuses reports with a time, as if it were too old.
    pub(crate) too_old: bool,
    /// Refuses every report for this reason.
    pub(crate) refuses: Option<&'static str>,
    /// Refuses reports with this many bytes, because the agent's user may not report for their slave.
    pub(crate) not_your_slave: Option<u64>,
    /// Whether copies of the agent's state report, too.
    pub(crate) has_clones: bool,
    /// Every report that counted, in order.
    pub(crate) accepted: Vec<Report>,
}

impl Counted {
    pub(crate) fn new(id: &str) -> Counted {
        Counted { id: id.to_owned(), ..Counted::default() }
    }

    pub(crate) fn take(&mut self, reports: &[Report]) -> Delivery {
        let results = reports.iter().map(|report| self.judge(report)).collect();
        let response = Acknowledged { results, next_report_in_ms: 1_000 };
        let cluster = AnsweringCluster {
            id: self.id.clone(),
            restored_from: self.restored_from.clone(),
            record: self.accepted.len() as u64,
            backup: self.backup.map(|record| record as u64),
        };
        let cluster = Some(cluster).filter(|cluster| !cluster.id.is_empty());
        Delivery { response, repeated: false, nodes: Vec::new(), cluster }
    }

    pub(crate) fn back_up(&mut self) {
        self.covered = self.accepted.len();
        self.backup = Some(self.covered);
    }

    /// A new cluster that knows what this one had counted up to `record`.
    pub(crate) fn restored(&self, record: usize) -> Counted {
        let mut restored = Counted {
            id: format!("{}+", self.id),
            restored_from: std::iter::once(&self.id).chain(&self.restored_from).cloned().collect(),
            has_clones: self.has_clones,
            covered: self.covered,
            accepted: self.accepted[..record].to_vec(),
            ..Counted::default()
        };
        restored.reports = restored.accepted.iter().map(|report| (Counted::key(report), report.rows.clone())).collect();
        restored
    }

    fn key(report: &Report) -> (String, u64) {
        let epoch = report.epoch.as_ref().expect("an epoch");
        (format!("{} {epoch}", report.slave), report.sequence.expect("a sequence"))
    }

    fn judge(&mut self, report: &Report) -> ReportResult {
        let (epoch, sequence) = Counted::key(report);
        let result = |status: &str, reason: Option<&str>| ReportResult {
            sequence: Some(sequence),
            report_id: None,
            status: status.to_owned(),
            pool: None,
            reason: reason.map(str::to_owned),
        };
        if let Some(known) = self.reports.get(&(epoch.clone(), sequence)) {
            let same = *known == report.rows;
            assert!(same || self.has_clones, "sequence {sequence} carries something else when it is sent again");
            return result("duplicate", None);
        }
        if let Some(reason) = self.refuses {
            return result("refused", Some(reason));
        }
        if self.not_your_slave.is_some_and(|bytes| report.rows.iter().map(|row| row.bytes).sum::<u64>() == bytes) {
            return result("refused", Some("not_your_slave"));
        }
        if self.too_old && report.time.is_some() {
            return result("refused", Some("too_old"));
        }
        self.reports.insert((epoch, sequence), report.rows.clone());
        self.accepted.push(report.clone());
        result("accepted", None)
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.reports.values().flatten().map(|row| row.bytes).sum()
    }

    /// Bytes by the source's file name up to `.log`.
    pub(crate) fn by_log(&self) -> BTreeMap<String, u64> {
        let mut sums = BTreeMap::new();
        for (source, bytes) in self.by_source() {
            *sums.entry(source.split(".log").next().unwrap_or_default().to_owned()).or_default() += bytes;
        }
        sums
    }

    /// Bytes by the source's file name.
    pub(crate) fn by_source(&self) -> BTreeMap<String, u64> {
        let mut sums = BTreeMap::new();
        for row in self.reports.values().flatten() {
            let source = row.source.as_deref().unwrap_or_default();
            *sums.entry(source.rsplit('/').next().unwrap_or_default().to_owned()).or_default() += row.bytes;
        }
        sums
    }

    pub(crate) fn epochs(&self) -> usize {
        let mut epochs: Vec<&String> = self.reports.keys().map(|(epoch, _)| epoch).collect();
        epochs.dedup();
        epochs.len()
    }
}

/// An agent with its files.
pub(crate) struct Fixture {
    folder: TempDir,
    config: AgentConfig,
    pub(crate) faults: FaultInjector,
    meter: Option<Meter>,
    pub(crate) cluster: Counted,
    pub(crate) now_ms: u64,
}

impl Fixture {
    /// An agent that watches the directory `logs`.
    pub(crate) fn new() -> Fixture {
        Fixture::watching(|logs| vec![WatchSettings { path: text(logs), ..WatchSettings::default() }])
    }

    /// An agent that watches `pattern` below the directory `logs`.
    pub(crate) fn watching_pattern(pattern: &str, settings: &WatchSettings) -> Fixture {
        Fixture::watching(|logs| vec![WatchSettings { path: text(&logs.join(pattern)), ..settings.clone() }])
    }

    pub(crate) fn watching(watch: impl Fn(&Path) -> Vec<WatchSettings>) -> Fixture {
        let folder = tempfile::tempdir().expect("a directory");
        let (logs, state) = (folder.path().join("logs"), folder.path().join("state"));
        for path in [&logs, &state] {
            fs::create_dir(path).expect("a directory");
        }
        let settings =
            AgentSettings { state_dir: Some(state), watch: watch(&logs), host: Some("h".into()), ..Default::default() };
        let config = settings.decide().expect("good settings");
        let mut fixture = Fixture {
            folder,
            config,
            faults: FaultInjector::default(),
            meter: None,
            cluster: Counted::new("C"),
            now_ms: 1_700_000_000_000,
        };
        fixture.restart();
        fixture
    }

    pub(crate) fn logs(&self) -> PathBuf {
        self.folder.path().join("logs")
    }

    pub(crate) fn log(&self, name: &str) -> PathBuf {
        self.logs().join(name)
    }

    pub(crate) fn state_dir(&self) -> PathBuf {
        self.config.state_dir.clone()
    }

    pub(crate) fn limit_spool(&mut self, bytes: u64) {
        self.config.spool_bytes = bytes;
        self.restart();
    }

    /// Replaces the watches from the next start on.
    pub(crate) fn set_watch(&mut self, watch: WatchSettings) {
        let settings = AgentSettings { state_dir: Some(self.state_dir()), watch: vec![watch], ..Default::default() };
        self.config.watches = settings.decide().expect("good settings").watches;
    }

    /// Ends the agent without a shutdown.
    pub(crate) fn kill(&mut self) {
        self.meter = None;
    }

    /// Restarts the agent from what is on disk.
    pub(crate) fn restart(&mut self) {
        self.meter = None;
        self.faults = FaultInjector::default();
        self.meter = Some(self.open().expect("the spool opens"));
    }

    /// Opens the state directory; a simulated fault may make that fail.
    pub(crate) fn open(&self) -> Result<Meter, crate::error::AgentError> {
        let mut disk = Disk::new(&self.config.state_dir);
        disk.faults = self.faults.clone();
        let spool = Spool::open(disk, self.config.slave.as_deref(), || uuid::Uuid::new_v4().to_string())?;
        Ok(Meter::new(spool, self.config.watches.clone(), None, self.config.spool_bytes))
    }

    pub(crate) fn meter(&mut self) -> &mut Meter {
        self.meter.as_mut().expect("an agent that runs")
    }

    pub(crate) fn state(&mut self) -> &AgentState {
        self.meter().state()
    }

    /// Runs a script in the directory `logs`.
    pub(crate) fn shell(&self, script: &str) {
        Command::shell(script).current_dir(self.logs()).run().succeeds();
    }

    pub(crate) fn append(&self, name: &str, bytes: &[u8]) {
        let file = OpenOptions::new().create(true).append(true).open(self.log(name));
        file.and_then(|mut file| file.write_all(bytes)).expect("appended");
    }

    /// Writes in place, as a program does that does not append.
    pub(crate) fn write_at(&self, name: &str, bytes: &[u8], at: u64) {
        let file = OpenOptions::new().create(true).write(true).truncate(false).open(self.log(name));
        file.and_then(|file| file.write_all_at(bytes, at)).expect("written");
    }

    /// Copies a file, into a directory that may not exist yet.
    pub(crate) fn copy(&self, from: &str, to: &str) {
        let to = self.log(to);
        fs::create_dir_all(to.parent().expect("a directory")).expect("created");
        fs::copy(self.log(from), to).expect("copied");
    }

    /// Answers the agent's question about late usage, which this cluster does not accept.
    pub(crate) fn deny_late_usage(&mut self, now_ms: u64) {
        let time = "2026-12-01T00:00:00.000Z";
        let headroom = serde_json::json!({
            "now": time, "day": "2026-12-01", "day_ends": time, "pools": {}, "slaves": {}, "patterns": {}, "denied": [],
        });
        self.meter().backlog.set_answer(&serde_json::from_value(headroom).expect("a valid response"), now_ms);
    }

    /// Gives a file the timestamp that a backup has kept.
    pub(crate) fn make_old(&self, name: &str) {
        let old = UNIX_EPOCH + Duration::from_secs(1_000_000_000);
        OpenOptions::new().write(true).open(self.log(name)).and_then(|file| file.set_modified(old)).expect("set");
    }

    pub(crate) fn rename(&self, from: &str, to: &str) {
        fs::rename(self.log(from), self.log(to)).expect("renamed");
    }

    pub(crate) fn delete(&self, name: &str) {
        self.give_away(name, |path| fs::remove_file(path).expect("deleted"));
    }

    /// Replaces a file with another one.
    pub(crate) fn replace(&self, name: &str, bytes: &[u8]) {
        let fresh = self.folder.path().join("fresh");
        fs::write(&fresh, bytes).expect("written");
        self.give_away(name, |path| fs::rename(&fresh, path).expect("renamed"));
    }

    /// Frees a file's name with `take`, and waits until new files get a later creation time: only that distinguishes a
    /// new file that reuses the inode.
    fn give_away(&self, name: &str, take: impl FnOnce(&Path)) {
        let made = |path: &Path| fs::metadata(path).and_then(|metadata| metadata.created());
        let (path, probe) = (self.log(name), self.folder.path().join("probe"));
        let before = made(&path);
        take(&path);
        while let Ok(before) = &before {
            fs::write(&probe, b"").expect("written");
            let ticked = made(&probe).is_ok_and(|now| now > *before);
            fs::remove_file(&probe).expect("deleted");
            if ticked {
                return;
            }
        }
    }

    pub(crate) fn cut(&self, name: &str) {
        OpenOptions::new().write(true).open(self.log(name)).and_then(|file| file.set_len(0)).expect("cut");
    }

    /// Measures once; writing to disk must succeed.
    pub(crate) fn measure(&mut self) -> MeasureResult {
        let now = self.now_ms;
        self.meter().measure(now).expect("measured")
    }

    /// Sends everything that is measured, until the cluster has counted it or refuses it.
    pub(crate) fn send_all(&mut self) {
        let now = self.now_ms;
        self.meter().seal(now, true).expect("sealed");
        for _ in 0..1_000 {
            self.deny_late_usage(now);
            let mut batch = self.meter().begin_sending().expect("recorded");
            if batch.reports.is_empty() && self.meter().has_answer {
                self.deny_late_usage(now);
                batch = self.meter().begin_resending();
            }
            if batch.reports.is_empty() && (self.meter().has_answer || !self.meter().has_reason_to_ask()) {
                return;
            }
            let answer = self.cluster.take(&batch.reports);
            if self.meter().handle_response(&batch, &answer, now).expect("settled") == ResponseOutcome::Retry
                && self.cluster.refuses.is_some()
            {
                return;
            }
        }
        panic!("the cluster never counts everything");
    }

    /// Measures and sends everything; returns all bytes that the cluster has counted.
    pub(crate) fn finish(&mut self) -> u64 {
        for _ in 0..3 {
            while self.measure() != MeasureResult::All {
                self.send_all();
            }
        }
        self.send_all();
        self.cluster.bytes()
    }
}

pub(crate) fn text(path: &Path) -> String {
    path.to_string_lossy().into_owned()
}

thread_local! {
    /// How many texts a test has written.
    static TEXTS: Cell<u8> = const { Cell::new(0) };
}

/// Returns a different first byte for each text, so that two logs differ as soon as they diverge.
fn first_byte() -> u8 {
    TEXTS.set(TEXTS.get().wrapping_add(1).max(1));
    TEXTS.get()
}

/// Returns unique lines of a log, each of 35 bytes.
pub(crate) fn lines(count: usize) -> Vec<u8> {
    let line = |_| format!("{} -\n", uuid::Uuid::new_v4().as_simple()).into_bytes();
    let mut lines: Vec<u8> = (0..count).flat_map(line).collect();
    if let Some(first) = lines.first_mut() {
        *first = first_byte();
    }
    lines
}

/// Returns unique JSON lines of one length, which all end in the same 300 bytes.
pub(crate) fn json_lines(count: usize) -> Vec<u8> {
    let line = |_| format!("{{\"id\":\"{}\"{}}}\n", uuid::Uuid::new_v4(), r#","team":"shop0""#.repeat(20));
    (0..count).map(line).collect::<String>().into_bytes()
}

/// Returns `length` unique bytes. None is NUL, which would make a file binary.
pub(crate) fn bytes(length: usize) -> Vec<u8> {
    let mut bytes = vec![first_byte()];
    while bytes.len() < length {
        bytes.extend(uuid::Uuid::new_v4().into_bytes().into_iter().filter(|byte| *byte != 0));
    }
    bytes.truncate(length);
    bytes
}
