//! Tests in which a log is rotated and gzipped several times within one scan.
//!
//! The agent compares the times of archives with those of its scans, so these tests simulate the clock.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fs::{self, File, Metadata};
use std::io::{self, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use fastrand::Rng;
use quartermaster_testkit::seeds;

use super::{Change, LOG, SCHEDULE, Schedule, gzip, watching};
use crate::config::Existing;
use crate::machine::{FileTimes, Machine, simulate};
use crate::tests::fixture::{Fixture, lines};

const SCAN_INTERVAL_MS: u64 = 5_000;
const HOUR_MS: u64 = 3_600_000;

/// One system call of the logger.
enum Call {
    Append(Vec<u8>),
    Truncate,
    RenameTo(String),
    CopyTimeOf(String),
    Delete,
}

/// A machine whose clock advances with each call of the logger.
struct Host {
    logs: PathBuf,
    now_ms: Cell<u64>,
    times_by_inode: RefCell<BTreeMap<u64, FileTimes>>,
}

impl Host {
    fn call(&self, name: &str, call: &Call) -> io::Result<()> {
        self.now_ms.set(self.now_ms() + 10);
        let now = Duration::from_millis(self.now_ms());
        let fresh = FileTimes { created: Some(now), modified: now, changed: now };

        let path = self.logs.join(name);
        let before = fs::metadata(&path).ok().map(|metadata| self.file_times(&metadata));
        let mut times = FileTimes { created: before.unwrap_or(fresh).created, ..fresh };
        let mut file = File::options().create(true).append(true).open(&path)?;
        match call {
            Call::Append(bytes) => file.write_all(bytes)?,
            Call::Truncate => file.set_len(0)?,
            Call::RenameTo(other) => fs::rename(&path, self.logs.join(other))?,
            Call::CopyTimeOf(other) => times.modified = self.file_times(&fs::metadata(self.logs.join(other))?).modified,
            Call::Delete => fs::remove_file(&path)?,
        }

        let has_left = !path.exists();
        if has_left {
            times.modified = before.unwrap_or(fresh).modified;
        }
        let mut times_by_inode = self.times_by_inode.borrow_mut();
        times_by_inode.insert(file.metadata()?.ino(), times);
        if has_left || before.is_none() {
            times_by_inode.insert(fs::metadata(path.with_file_name("."))?.ino(), fresh);
        }
        Ok(())
    }
}

impl Machine for Host {
    fn now_ms(&self) -> u64 {
        self.now_ms.get()
    }

    fn file_times(&self, metadata: &Metadata) -> FileTimes {
        self.times_by_inode.borrow().get(&metadata.ino()).copied().unwrap_or_default()
    }

    fn may_read(&self, _: &Path) -> bool {
        true
    }

    fn random(&self) -> u128 {
        uuid::Uuid::new_v4().as_u128()
    }

    fn metrics(&self) -> String {
        String::new()
    }
}

/// The ways in which programs name and make their archives.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Style {
    Logrotate,
    CopyTruncate,
    /// Packs the log itself, and then deletes it.
    Python,
    /// Packs a temporary file.
    Logback,
    Log4j,
    /// The archives are not named after the log.
    UnrelatedName,
}

/// A running agent, and a logger whose calls are planned first and made later.
struct Race {
    fixture: Fixture,
    host: Rc<Host>,
    planned: Vec<Change>,
    log: Vec<u8>,
    rotations: usize,
    written: u64,
}

impl Race {
    fn new(pattern: &str) -> Race {
        let fixture = watching(pattern, Existing::Count, None);
        let host =
            Rc::new(Host { logs: fixture.logs(), now_ms: fixture.now_ms.into(), times_by_inode: RefCell::default() });
        simulate(host.clone());
        Race { fixture, host, planned: Vec::new(), log: Vec::new(), rotations: 0, written: 0 }
    }

    fn plan(&mut self, name: &str, call: Call) {
        let host = self.host.clone();
        let name = name.to_owned();
        self.planned.push(Change::Run(Rc::new(move || host.call(&name, &call))));
    }

    fn write(&mut self, count: usize) {
        let text = lines(count);
        self.written += text.len() as u64;
        self.log.extend(&text);
        self.plan(LOG, Call::Append(text));
    }

    /// Fills the log, rotates it, and writes a few lines to the next one.
    fn rotate(&mut self, style: Style) {
        self.write(40);
        self.rotations += 1;
        let content = std::mem::take(&mut self.log);
        let rotated = self.next_name(style);
        let archive = format!("{rotated}.gz");
        let source = match style {
            Style::Python => LOG.to_owned(),
            Style::Logback => format!("{rotated}4711.tmp"),
            Style::Logrotate | Style::CopyTruncate | Style::Log4j | Style::UnrelatedName => rotated,
        };

        if style == Style::CopyTruncate {
            self.plan(&source, Call::Append(content.clone()));
            self.plan(LOG, Call::Truncate);
        } else if source != LOG {
            self.plan(LOG, Call::RenameTo(source.clone()));
            self.write(2);
        }

        self.plan(&archive, Call::Truncate);
        self.plan(&archive, Call::Append(gzip(&content)));
        if matches!(style, Style::Logrotate | Style::CopyTruncate) {
            self.plan(&archive, Call::CopyTimeOf(source.clone()));
        }
        self.plan(&source, Call::Delete);
        self.write(2);
    }

    /// Returns the name of the next rotated file, after renumbering the older archives if the style requires it.
    fn next_name(&mut self, style: Style) -> String {
        match style {
            Style::Logrotate | Style::CopyTruncate | Style::Python => {
                for number in (1..self.rotations).rev() {
                    self.plan(&format!("{LOG}.{number}.gz"), Call::RenameTo(format!("{LOG}.{}.gz", number + 1)));
                }
                format!("{LOG}.1")
            }
            Style::Logback => format!("{LOG}.2023-11-14.{}", self.rotations),
            Style::Log4j => format!("app-2023-11-14-{}.log", self.rotations),
            Style::UnrelatedName => format!("prod-2023-11-14-{}.log", self.rotations),
        }
    }

    /// Makes the planned calls between two scans.
    fn run_now(&mut self) {
        for change in self.planned.drain(..) {
            change.make(&self.host.logs);
        }
    }

    /// Makes each planned call after the agent has made that many more operations. Returns the number of scans.
    fn run_during_scans(&mut self, waits: impl Iterator<Item = usize>) -> usize {
        SCHEDULE.set(Schedule { changes: waits.zip(self.planned.drain(..)).collect(), ..Schedule::default() });
        let mut scans = 0;
        while SCHEDULE.with_borrow(|schedule| !schedule.changes.is_empty()) {
            self.scan();
            scans += 1;
        }
        scans
    }

    fn scan(&mut self) {
        self.run_now();
        self.host.now_ms.set(self.host.now_ms() + SCAN_INTERVAL_MS);
        self.fixture.now_ms = self.host.now_ms();
        self.fixture.measure();
    }

    /// Returns the number of bytes by which the bill is too high.
    fn error(mut self) -> i64 {
        self.scan();
        self.scan();
        self.fixture.send_all();
        assert_eq!(self.fixture.meter().missing_data(), []);
        self.fixture.cluster.bytes().cast_signed() - self.written.cast_signed()
    }
}

/// Makes the calls that `prepare` has planned before each operation of a scan in turn. Returns the operations at which
/// the bill is wrong, with its errors.
fn errors_by_operation(prepare: impl Fn() -> Race) -> Vec<(usize, i64)> {
    let mut errors = Vec::new();
    for at in 0.. {
        let mut race = prepare();
        if race.run_during_scans(std::iter::once(at).chain(std::iter::repeat(0))) > 1 {
            break;
        }
        errors.push((at, race.error()));
    }
    errors.retain(|(_, error)| *error != 0);
    errors
}

/// Returns a race with some rotations since the last scan, and plans more of them.
fn rotating(style: Style, pattern: &str, missed: usize, planned: usize) -> Race {
    let mut race = Race::new(pattern);
    race.write(2);
    race.scan();
    race.rotate(style);
    race.scan();
    // The agent must not depend on having just seen a rotation.
    race.host.now_ms.set(race.host.now_ms() + HOUR_MS);
    race.scan();

    (0..missed).for_each(|_| race.rotate(style));
    race.write(1);
    race.run_now();
    (0..planned).for_each(|_| race.rotate(style));
    race
}

const STYLES: [Style; 6] =
    [Style::Logrotate, Style::CopyTruncate, Style::Python, Style::Logback, Style::Log4j, Style::UnrelatedName];

#[test]
fn three_rotations_at_any_point_of_a_scan_lose_nothing() {
    let mut failures = Vec::new();
    for style in STYLES {
        for missed in [0, 2] {
            let errors = errors_by_operation(|| rotating(style, "*.log", missed, 3));
            if !errors.is_empty() {
                failures.push(format!("{style:?} after {missed} rotations: {errors:?}"));
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn rotations_that_are_spread_over_several_scans_lose_nothing() {
    let mut failures = Vec::new();
    // With the last five seeds, a scan finds the first archive while that is still empty.
    for seed in seeds(0..300).chain([2273, 5058, 6534, 7177, 7203]) {
        let mut random = Rng::with_seed(seed);
        let style = STYLES[random.usize(..STYLES.len())];
        let mut race = rotating(style, if random.bool() { "" } else { "*.log" }, random.usize(..3), 5);
        race.run_during_scans(std::iter::repeat_with(|| if random.u8(..5) == 0 { random.usize(..40) } else { 0 }));
        let error = race.error();
        if error != 0 {
            failures.push((seed, style, error));
        }
    }
    assert_eq!(failures, []);
}

#[test]
fn an_archive_that_every_listing_misses_is_not_taken_for_rewritten() {
    for at in 0.. {
        let mut race = rotating(Style::CopyTruncate, "*.log", 2, 1);
        if race.run_during_scans(std::iter::once(at).chain(std::iter::repeat(0))) > 1 {
            break;
        }

        // The archive that this scan may have missed now takes the name of an older one, which keeps moving.
        race.rotate(Style::CopyTruncate);
        race.plan(&format!("{LOG}.4.gz"), Call::RenameTo(format!("{LOG}.6.gz")));
        race.run_now();
        for number in 6..60 {
            race.plan(&format!("{LOG}.{number}.gz"), Call::RenameTo(format!("{LOG}.{}.gz", number + 1)));
        }
        race.run_during_scans(std::iter::repeat(1));
        assert_eq!(race.error(), 0, "operation {at}");
    }
}

#[test]
fn a_log_that_is_filtered_into_its_archive_during_a_scan_counts_once() {
    let errors = errors_by_operation(|| {
        let mut race = rotating(Style::Log4j, "*.log", 0, 0);
        race.scan();
        race.plan("app-2023-11-15.log.gz", Call::Append(gzip(&lines(40))));
        race.plan(LOG, Call::Delete);
        race.write(2);
        race
    });
    assert_eq!(errors, []);
}

#[test]
fn dumps_that_begin_like_a_short_log_do_not_count_unless_it_was_replaced_beside_them() {
    for (directory, is_replaced) in [(".", false), ("dumps", true)] {
        let mut race = Race::new("");
        fs::create_dir(race.fixture.log("dumps")).unwrap();
        race.write(2);
        race.scan();

        for day in [13, 14] {
            let dump = gzip(&[race.log.clone(), lines(40)].concat());
            race.plan(&format!("{directory}/db-202311{day}.sql.gz"), Call::Append(dump));
        }
        if is_replaced {
            race.plan(LOG, Call::Delete);
        }
        race.write(2);
        race.run_now();
        assert_eq!(race.error(), 0, "{directory}");
    }
}

#[test]
fn an_archive_that_is_rewritten_after_a_rotation_counts_once() {
    let mut failures = Vec::new();
    for (style, archive, temporary) in [
        (Style::Logrotate, "app.log.1.gz", Some("app.log.1.gz.tmp")),
        (Style::Logrotate, "app.log.1.gz", Some("app.log.1.tmp.gz")),
        (Style::Logrotate, "app.log.1.gz", None),
        (Style::Logrotate, "app.log.2.gz", Some("masked.gz")),
        (Style::CopyTruncate, "app.log.1.gz", Some("masked")),
        (Style::Log4j, "app-2023-11-14-2.log.gz", Some("masked")),
    ] {
        for seconds in [5, 10, 30, 75] {
            let mut race = rotating(style, "*.log", 1, 0);
            race.scan();
            let masked = gzip(&lines(40));
            let output = temporary.unwrap_or(archive);
            race.plan(output, Call::Truncate);
            for _ in 1..seconds * 1_000 / SCAN_INTERVAL_MS {
                race.write(1);
                race.scan();
            }

            race.plan(output, Call::Append(masked));
            if output != archive {
                race.plan(output, Call::RenameTo(archive.to_owned()));
            }
            let error = race.error();
            if error != 0 {
                failures.push((style, archive, temporary, seconds, error));
            }
        }
    }
    assert_eq!(failures, []);
}

#[test]
fn fast_rotation_that_overwrites_its_oldest_archive_loses_nothing() {
    let errors = errors_by_operation(|| {
        let mut race = rotating(Style::Logrotate, "*.log", 4, 0);
        race.scan();
        for _ in 0..3 {
            // Only four of the five archives are renumbered.
            race.rotations = 4;
            race.rotate(Style::Logrotate);
        }
        race
    });
    assert_eq!(errors, []);
}
