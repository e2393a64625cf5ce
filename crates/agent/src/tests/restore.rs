//! Tests of reports that are kept until a backup covers them, and sent again when the cluster was restored.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use crate::meter::MeasureResult;
use crate::status;
use crate::tests::fixture::{Counted, Fixture, bytes};

const HOUR_MS: u64 = 3_600_000;

impl Fixture {
    fn kept_files(&self) -> Vec<std::path::PathBuf> {
        let entries = fs::read_dir(self.state_dir()).expect("a directory").map(|entry| entry.expect("an entry").path());
        let mut files: Vec<_> = entries.filter(|path| path.to_string_lossy().contains("/kept-")).collect();
        files.sort();
        files
    }

    /// How many reports are kept, and their bytes.
    fn kept(&self) -> (usize, u64) {
        let status = status(&self.state_dir()).expect("a status");
        (status.kept_reports, status.kept_bytes)
    }

    /// Appends bytes and reports them.
    fn report(&mut self, length: usize) {
        self.append("a.log", &bytes(length));
        self.finish();
    }

    /// Reports although there is nothing new.
    fn show_life(&mut self) {
        let now = self.now_ms;
        self.meter().seal(now, false).expect("sealed");
        self.send_all();
    }

    fn restore(&mut self, record: usize) -> Counted {
        let restored = self.cluster.restored(record);
        std::mem::replace(&mut self.cluster, restored)
    }
}

#[test]
fn reports_after_the_last_backup_are_resent_after_any_number_of_restores() {
    for (restores, restart) in [(1, false), (1, true), (3, true)] {
        let mut fixture = Fixture::new();
        for length in [100, 20, 3] {
            fixture.report(length);
            fixture.now_ms += HOUR_MS;
        }
        let before = fixture.cluster.accepted.clone();
        for _ in 0..restores {
            fixture.restore(1);
        }
        assert_eq!(fixture.cluster.bytes(), 100);
        if restart {
            fixture.restart();
        } else {
            fixture.show_life();
        }
        assert_eq!(fixture.finish(), 123);
        fixture.cluster.accepted.retain(|report| !report.rows.is_empty());
        assert_eq!(fixture.cluster.accepted, before, "the same reports, with their times");
        // The reports are kept for the next restore, too.
        fixture.restore(1);
        fixture.show_life();
        assert_eq!(fixture.cluster.bytes(), 123);
        fixture.report(4);
        assert_eq!((fixture.cluster.bytes(), fixture.cluster.epochs()), (127, 1));
    }
}

#[test]
fn kept_reports_are_deleted_after_a_backup_or_four_days() {
    let mut fixture = Fixture::new();
    for length in [100, 20] {
        fixture.report(length);
    }
    let [file] = &fixture.kept_files()[..] else { panic!("one segment") };
    assert_eq!(fs::metadata(file).expect("a file").permissions().mode() & 0o777, 0o600);
    assert_eq!(fixture.kept(), (2, 120));
    fixture.cluster.back_up();
    fixture.report(3);
    assert_eq!(fixture.kept(), (1, 3));
    fixture.now_ms += 4 * 24 * HOUR_MS;
    // Without this scan, the new bytes would be spread over four days.
    fixture.measure();
    fixture.report(4);
    assert_eq!(fixture.kept(), (2, 7), "the day of measuring may be long");
    fixture.now_ms += 3 * HOUR_MS;
    fixture.measure();
    fixture.report(5);
    assert_eq!(fixture.kept(), (2, 9));
}

#[test]
fn an_unrelated_cluster_gets_only_new_reports() {
    let mut fixture = Fixture::new();
    fixture.report(100);
    let first = std::mem::replace(&mut fixture.cluster, Counted::new("other"));
    fixture.report(20);
    assert_eq!(fixture.cluster.bytes(), 20, "an operator's choice is no restore");
    fixture.cluster = first;
    fixture.report(3);
    assert_eq!(fixture.cluster.bytes(), 103, "nor is the way back");

    fixture.restore(0);
    fixture.report(4);
    assert_eq!(fixture.cluster.bytes(), 7, "what was kept until the change is gone");
    let batch = fixture.meter().begin_sending().expect("recorded");
    assert!(batch.left.contains("C") && !batch.left.contains("C+") && !batch.left.contains("other"));
}

#[test]
fn without_its_file_the_agent_goes_back_to_the_old_cluster() {
    let mut fixture = Fixture::new();
    fixture.report(100);
    let old = fixture.restore(1);
    fixture.report(20);
    assert!(fixture.meter().empty_batch().left.contains("C"));
    fixture.kill();
    fs::remove_file(fixture.state_dir().join("cluster")).expect("deleted");
    fixture.cluster = old;
    fixture.restart();
    assert!(!fixture.meter().empty_batch().left.contains("C"));
    fixture.report(3);
    assert_eq!(fixture.cluster.bytes(), 103);
}

#[test]
fn nodes_that_report_no_cluster_id_still_work() {
    let mut fixture = Fixture::new();
    fixture.cluster.id.clear();
    fixture.report(100);
    assert!(fixture.kept_files().is_empty() && !fixture.state_dir().join("cluster").exists());
    // The first contact after the upgrade is after a restore.
    fixture.cluster.id = "C".to_owned();
    fixture.restore(1);
    fixture.report(20);
    assert_eq!(fixture.cluster.bytes(), 120);
    assert!(fixture.meter().begin_sending().expect("recorded").left.contains("C"));
}

#[test]
fn kept_reports_are_evicted_for_pending_ones() {
    let mut fixture = Fixture::new();
    fixture.limit_spool(200_000);
    let name = |round, file| format!("{round}-{file}-{}.log", "x".repeat(150));
    for round in 0..20 {
        (0..100).for_each(|file| fixture.append(&name(round, file), b"1"));
        assert_eq!(fixture.measure(), MeasureResult::All, "round {round}");
        fixture.send_all();
        let size: u64 = fixture.kept_files().iter().map(|file| fs::metadata(file).expect("a file").len()).sum();
        assert!((15_000..=200_000 + 30_000).contains(&size), "{size} bytes in round {round}");
    }
    // During an outage, pending reports fill the spool and displace all retained ones.
    for round in 20.. {
        (0..100).for_each(|file| fixture.append(&name(round, file), b"1"));
        if fixture.measure() == MeasureResult::Full {
            break;
        }
    }
    assert!(fixture.kept_files().is_empty());
}

#[test]
fn a_disk_quota_evicts_kept_reports_and_counting_continues() {
    let mut fixture = Fixture::new();
    let round = |fixture: &mut Fixture, expected: u64| {
        (0..100).for_each(|file| fixture.append(&format!("{file}-{}.log", "x".repeat(150)), b"1"));
        // Each failed write deletes one segment.
        while fixture.finish() < expected {}
        assert!(fixture.state().is_settled());
        fixture.now_ms += 13 * HOUR_MS;
    };
    (1..=6).for_each(|number| round(&mut fixture, number * 100));
    assert_eq!(fixture.kept_files().len(), 6);
    let files = fs::read_dir(fixture.state_dir()).expect("a directory");
    let used: u64 = files.map(|file| file.and_then(|file| file.metadata()).expect("a file").len()).sum();
    fixture.faults.limit(used + 1_000);
    round(&mut fixture, 700);
    assert!((1..6).contains(&fixture.kept_files().len()));
}

#[test]
fn reports_that_cannot_be_kept_are_still_counted() {
    let mut fixture = Fixture::new();
    fs::create_dir(fixture.state_dir().join("kept-00000001")).expect("in the way of the first segment");
    for length in [100, 20] {
        fixture.report(length);
        assert!(fixture.state().is_settled());
    }
    assert_eq!(fixture.cluster.bytes(), 120);
}

#[test]
fn refused_reports_wait_and_the_others_are_sent_again_at_once() {
    for restart in [false, true] {
        let mut fixture = Fixture::new();
        for length in [100, 20, 3] {
            fixture.report(length);
            fixture.now_ms += 13 * HOUR_MS;
        }
        fixture.restore(0);
        fixture.cluster.not_your_slave = Some(100);
        fixture.report(4);
        assert_eq!(fixture.cluster.bytes(), 27);
        // A backup covers those that were counted again, and the refused one still waits.
        fixture.cluster.back_up();
        fixture.show_life();
        fixture.cluster.back_up();
        fixture.show_life();
        assert_eq!(fixture.kept().1, 100);
        fixture.cluster.not_your_slave = None;
        fixture.show_life();
        assert_eq!(fixture.cluster.bytes(), 27, "not yet");
        if restart {
            fixture.restart();
        } else {
            fixture.now_ms += HOUR_MS;
        }
        fixture.show_life();
        assert_eq!((fixture.cluster.bytes(), fixture.cluster.epochs()), (127, 1));
    }
}

#[test]
fn a_damaged_segment_loses_only_its_own_reports() {
    let mut fixture = Fixture::new();
    for length in [100, 20, 3, 4] {
        fixture.report(length);
    }
    fixture.append("a.log", &bytes(5));
    fixture.measure();
    fixture.kill();
    let file = fixture.kept_files().remove(0);
    let mut damaged = fs::read(&file).expect("read");
    let quarter = damaged.len() / 4;
    damaged[quarter + quarter / 2] ^= 1;
    damaged.truncate(quarter * 4 - 10);
    fs::write(&file, damaged).expect("written");
    fs::write(fixture.state_dir().join("kept-x"), "no number").expect("written");
    fs::write(fixture.state_dir().join("cluster.new"), "{").expect("written");
    fixture.restart();
    fixture.restore(0);
    assert_eq!(fixture.finish(), 100 + 3 + 5, "the second one is damaged, the last one cut off");

    fixture.kill();
    fs::write(fixture.state_dir().join("cluster"), "{").expect("written");
    fixture.restart();
    fixture.report(6);
    assert_eq!(fixture.cluster.bytes(), 100 + 3 + 5 + 6);
}
