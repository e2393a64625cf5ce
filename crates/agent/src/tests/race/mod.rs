//! Tests in which logs are written and rotated between any two of the agent's file operations.

mod fast_rotation;

use std::cell::RefCell;
use std::collections::VecDeque;
use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use flate2::Compression;
use flate2::write::GzEncoder;
use proptest::prelude::*;

use crate::config::{Existing, WatchFormat, WatchSettings};
use crate::tests::fixture::{Fixture, bytes, text};

const LOG: &str = "app.log";

/// One system call of another program. Files have numbers: 0 is the log, 1 is `app.log.1`.
#[derive(Clone)]
enum Change {
    Append(usize, Vec<u8>),
    Rename(usize, usize),
    Truncate,
    Delete,
    Create(&'static str, Vec<u8>),
    Run(Rc<dyn Fn() -> io::Result<()>>),
}

impl Change {
    fn make(&self, logs: &Path) {
        let path = |file: usize| logs.join(if file == 0 { LOG.to_owned() } else { format!("{LOG}.{file}") });
        let open = |file| OpenOptions::new().create(true).append(true).open(path(file)).expect("open");
        match self {
            Change::Append(file, bytes) => open(*file).write_all(bytes),
            Change::Rename(from, to) => fs::rename(path(*from), path(*to)),
            Change::Truncate => open(0).set_len(0),
            Change::Create(name, bytes) => fs::write(logs.join(name), bytes),
            Change::Delete => fs::remove_file(path(0)),
            Change::Run(call) => call(),
        }
        .expect("changed");
    }
}

#[derive(Default)]
struct Schedule {
    logs: PathBuf,
    /// Each change, and how many operations the agent makes between the one before and it.
    changes: VecDeque<(usize, Change)>,
    operations: usize,
}

thread_local! {
    static SCHEDULE: RefCell<Schedule> = RefCell::default();
}

/// Makes the changes that are due.
pub(crate) fn before_operation() {
    SCHEDULE.with_borrow_mut(|schedule| {
        while let Some((_, change)) = schedule.changes.pop_front_if(|(wait, _)| *wait == 0) {
            change.make(&schedule.logs);
        }
        if let Some((wait, _)) = schedule.changes.front_mut() {
            *wait -= 1;
        }
        schedule.operations += 1;
    });
}

/// How many file operations agents have made in this test.
pub(crate) fn operations() -> usize {
    SCHEDULE.with_borrow(|schedule| schedule.operations)
}

/// Scans until all changes are made, and returns how many scans that took.
fn race(fixture: &mut Fixture, changes: impl IntoIterator<Item = (usize, Change)>, restarts: bool) -> usize {
    SCHEDULE.set(Schedule { logs: fixture.logs(), changes: changes.into_iter().collect(), operations: 0 });
    let mut scans = 0;
    while SCHEDULE.with_borrow(|schedule| !schedule.changes.is_empty()) {
        if restarts {
            fixture.restart();
        }
        fixture.measure();
        scans += 1;
    }
    scans
}

/// Makes the changes before each operation of a scan in turn, and checks the result.
fn at_each_operation(prepare: impl Fn() -> Fixture, changes: &[Change], check: impl Fn(&mut Fixture, usize)) {
    for at in 0.. {
        let mut fixture = prepare();
        let waits = std::iter::once(at).chain(std::iter::repeat(0));
        let scans = race(&mut fixture, waits.zip(changes.to_vec()), false);
        check(&mut fixture, at);
        if scans > 1 {
            return;
        }
    }
}

fn watching(pattern: &str, existing: Existing, format: Option<WatchFormat>) -> Fixture {
    let existing = Some(existing);
    Fixture::watching(|logs| {
        vec![WatchSettings { path: text(&logs.join(pattern)), existing, format, ..Default::default() }]
    })
}

/// The first half of the log is counted, the second is not.
fn half_counted(mut fixture: Fixture, log: &[u8]) -> Fixture {
    let (old, new) = log.split_at(log.len() / 2);
    fixture.append(LOG, old);
    fixture.measure();
    fixture.append(LOG, new);
    fixture
}

fn gzip(content: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(content).and_then(|()| encoder.finish()).expect("memory is writable")
}

fn copytruncate(log: &[u8], next: &[u8]) -> [Change; 3] {
    [Change::Append(1, log.to_vec()), Change::Truncate, Change::Append(0, next.to_vec())]
}

#[test]
fn copytruncate_during_a_scan_loses_nothing() {
    let log = bytes(10_000);
    let same_banner = [&log[..1_500], &bytes(12_000)].concat();
    for (pattern, next) in [("*", Vec::new()), (LOG, Vec::new()), ("*", bytes(7_000)), ("*", same_banner)] {
        let prepare = || half_counted(watching(pattern, Existing::Count, None), &log);
        at_each_operation(prepare, &copytruncate(&log, &next), |fixture, at| {
            assert_eq!(fixture.finish(), 10_000 + next.len() as u64, "{pattern}, operation {at}");
        });
    }
}

#[test]
fn a_dated_log_that_is_created_during_a_scan_counts_under_its_own_name() {
    const NAME: &str = "app-20261125.log";
    let prepare = || {
        let mut fixture = watching("app-*.log", Existing::Count, None);
        fixture.shell("mkdir old");
        fixture.measure();
        fixture
    };
    at_each_operation(prepare, &[Change::Create(NAME, bytes(100))], |fixture, at| {
        fixture.append(NAME, &bytes(10));
        fixture.finish();
        assert_eq!(fixture.cluster.by_source(), [(NAME.into(), 110)].into(), "operation {at}");
    });
}

#[test]
fn a_short_log_that_is_gzipped_during_a_scan_counts_once() {
    let log = bytes(200);
    let changes = [Change::Create("app.log.1.gz", gzip(&log)), Change::Delete, Change::Append(0, Vec::new())];

    for counted in [0, 100] {
        let prepare = || {
            let mut fixture = Fixture::new();
            fixture.shell("mkdir old");
            fixture.append(LOG, &log[..counted]);
            fixture.measure();
            fixture.append(LOG, &log[counted..]);
            fixture
        };
        at_each_operation(prepare, &changes, |fixture, at| {
            assert_eq!(fixture.finish(), 200, "{counted}, operation {at}")
        });
    }
}

#[test]
fn a_log_that_goes_on_between_copy_and_truncation_does_not_count_twice() {
    let log = bytes(10_000);
    let prepare = || half_counted(Fixture::new(), &log);
    at_each_operation(prepare, &[Change::Append(1, log.clone()), Change::Append(0, bytes(70))], |fixture, at| {
        fixture.cut(LOG);
        // Rotation itself loses the last line.
        let counted = fixture.finish();
        assert!([10_000, 10_070].contains(&counted), "{counted}, operation {at}");
    });
}

#[test]
fn two_copies_that_appear_during_a_scan_count_once() {
    let (log, more) = (bytes(10_000), bytes(500));
    let whole = [&log[..], &more].concat();
    let changes = [Change::Append(2, log.clone()), Change::Append(0, more), Change::Append(1, whole), Change::Truncate];
    at_each_operation(
        || half_counted(Fixture::new(), &log),
        &changes,
        |fixture, at| {
            assert_eq!(fixture.finish(), 10_500, "operation {at}");
        },
    );
}

/// Lines of a license usage log, each for one byte.
fn usage(first: usize, count: usize) -> Vec<u8> {
    let line = |number| {
        format!(
            "11-14-2023 22:00:00.{number:03} +0000 INFO  LicenseUsage - type=Usage s=\"\" st=\"syslog\" h=\"\" o=\"\" \
             idx=\"main\" i=\"6A4D2A0C-5F0E-4B1B-9C3E-000000000001\" pool=\"auto\" b=1 poolsz=5\n"
        )
    };
    (first..first + count).flat_map(|number| line(number).into_bytes()).collect()
}

#[test]
fn each_line_of_a_usage_log_counts_once_if_it_is_rotated_during_a_scan() {
    let log = usage(0, 10);
    let prepare = || half_counted(watching(LOG, Existing::Count, Some(WatchFormat::LicenseUsage)), &log);
    at_each_operation(prepare, &copytruncate(&log, &usage(10, 20)), |fixture, at| {
        assert_eq!(fixture.finish(), 30, "operation {at}");
    });
}

#[test]
fn old_content_is_skipped_if_it_is_rotated_during_the_first_scan() {
    let log = usage(0, 20);
    let (begun, rest) = log.split_at(2_000);
    let rotations =
        [(&[][..], &copytruncate(&log, &[])[..]), (begun, &copytruncate(rest, &[])), (&[], &[Change::Rename(0, 1)])];
    for (pattern, format) in [("*", None), (LOG, Some(WatchFormat::LicenseUsage))] {
        for (number, (copied, changes)) in rotations.iter().enumerate() {
            let prepare = || {
                let fixture = watching(pattern, Existing::Skip, format);
                fixture.append(LOG, &log);
                if !copied.is_empty() {
                    fixture.append("app.log.1", copied);
                }
                fixture
            };
            at_each_operation(prepare, changes, |fixture, at| {
                assert_eq!(fixture.finish(), 0, "{format:?}, rotation {number}, operation {at}");
                fixture.append(LOG, &usage(20, 1));
                assert_eq!(fixture.finish(), if format.is_some() { 1 } else { log.len() as u64 / 20 });
            });
        }
    }
}

#[test]
fn a_file_that_is_emptied_and_deleted_during_a_scan_is_closed() {
    let prepare = || {
        let fixture = Fixture::new();
        fixture.append(LOG, &bytes(100));
        fixture
    };
    at_each_operation(prepare, &[Change::Truncate, Change::Delete], |fixture, at| {
        for _ in 0..5 {
            fixture.measure();
            fixture.now_ms += 60_000;
        }
        let open = fs::read_dir("/proc/self/fd").expect("listed").flatten();
        let mut held = open.filter_map(|entry| fs::read_link(entry.path()).ok());
        assert!(!held.any(|path| path.starts_with(fixture.logs())), "operation {at}");
    });
}

#[derive(Debug, Clone, Copy)]
enum Rotation {
    None,
    Rename,
    CopyTruncate,
    Copy,
}

/// The system calls that append so many bytes and then rotate, again and again. With `shifts`, older files move up by
/// one number; else each gets a new one.
fn changes(rounds: &[(usize, Rotation)], shifts: bool) -> Vec<Change> {
    let (mut changes, mut log, mut rotated) = (Vec::new(), Vec::new(), 0);
    let mut has_copy = false;
    for &(length, rotation) in rounds {
        // An older copy that is found only after its log was truncated cannot be told from another log.
        let rotation = if has_copy && matches!(rotation, Rotation::CopyTruncate) { Rotation::Rename } else { rotation };
        let text = bytes(length);
        log.extend_from_slice(&text);
        changes.push(Change::Append(0, text));
        if matches!(rotation, Rotation::None) {
            continue;
        }
        rotated += 1;
        let to = if shifts { 1 } else { rotated };
        changes.extend((to..rotated).rev().map(|file| Change::Rename(file, file + 1)));
        if matches!(rotation, Rotation::Rename) {
            changes.push(Change::Rename(0, to));
        } else {
            let (first, second) = log.split_at(log.len() / 2);
            changes.extend([&[][..], first, second].map(|chunk| Change::Append(to, chunk.to_vec())));
        }
        has_copy = matches!(rotation, Rotation::Copy);
        if !has_copy {
            changes.push(Change::Truncate);
            log.clear();
        }
    }
    changes
}

#[test]
fn a_copy_that_was_seen_empty_counts_once_if_it_is_renamed_during_a_scan() {
    let changes = changes(&[(265, Rotation::CopyTruncate), (64, Rotation::Rename)], true);
    for at in 0..100 {
        let mut fixture = watching("*.log", Existing::Count, None);
        fixture.measure();

        // The log and its empty copy exist first.
        let waits = [0, 0, at, 1].into_iter().chain(std::iter::repeat(0));
        race(&mut fixture, waits.zip(changes.clone()), false);
        assert_eq!(fixture.finish(), 329, "operation {at}");
    }
}

#[test]
fn a_short_copy_counts_once_if_its_log_has_had_the_same_number() {
    let rounds = [
        (64, Rotation::Rename),
        (64, Rotation::Copy),
        (64, Rotation::Rename),
        (65, Rotation::Rename),
        (64, Rotation::Rename),
    ];
    let waits = [4, 11, 0, 2, 0, 4, 2, 5, 0, 4, 0, 0, 4, 0, 0, 0, 22, 21, 0, 0, 0, 20];

    let mut fixture = Fixture::new();
    race(&mut fixture, waits.into_iter().chain(std::iter::repeat(0)).zip(changes(&rounds, true)), false);
    assert_eq!(fixture.finish(), 321);
}

fn round() -> impl Strategy<Value = (usize, Rotation)> {
    let length = prop_oneof![5 => 64..900_usize, 5 => 900..6_000_usize, 1 => 60_000..140_000_usize];
    let rotation = prop_oneof![
        3 => Just(Rotation::None), 2 => Just(Rotation::Rename), 4 => Just(Rotation::CopyTruncate),
        1 => Just(Rotation::Copy)
    ];
    (length, rotation)
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn every_byte_counts_once_whenever_its_log_changes(
        rounds in prop::collection::vec(round(), 1..8),
        waits in prop::collection::vec(prop_oneof![Just(0), 0..6_usize, 0..60_usize], 40),
        shifts in any::<bool>(),
        restarts in any::<bool>(),
        pattern in prop_oneof![Just(""), Just("*.log")],
    ) {
        let mut fixture =
            Fixture::watching(|logs| vec![WatchSettings { path: text(&logs.join(pattern)), ..Default::default() }]);
        race(&mut fixture, waits.into_iter().cycle().zip(changes(&rounds, shifts)), restarts);
        prop_assert_eq!(fixture.finish(), rounds.iter().map(|(length, _)| *length as u64).sum::<u64>());
    }
}
