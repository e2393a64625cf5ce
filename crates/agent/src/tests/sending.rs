//! Tests of reports whose sequences were used before by another copy of the agent's state.

use std::fs;
use std::path::PathBuf;

use quartermaster_client::ClientError;

use crate::meter::MeasureResult;
use crate::tests::fixture::{Fixture, bytes};

impl Fixture {
    /// Copies the agent's state, as a snapshot of the machine does.
    fn copy_state(&mut self, name: &str) -> PathBuf {
        self.kill();
        let copy = self.state_dir().with_file_name(name);
        fs::create_dir_all(&copy).expect("a directory");
        for entry in fs::read_dir(self.state_dir()).expect("read") {
            let path = entry.expect("read").path();
            fs::copy(&path, copy.join(path.file_name().expect("a name"))).expect("copied");
        }
        self.restart();
        copy
    }

    /// Continues with a copied state.
    fn use_state(&mut self, copy: &PathBuf) {
        self.kill();
        fs::remove_dir_all(self.state_dir()).expect("deleted");
        fs::rename(copy, self.state_dir()).expect("renamed");
        self.restart();
    }
}

#[test]
fn an_agent_restored_from_a_snapshot_reports_what_is_new() {
    let mut fixture = Fixture::new();
    fixture.cluster.has_clones = true;
    fixture.append("a.log", &bytes(1_000));
    assert_eq!(fixture.finish(), 1_000);
    let snapshot = fixture.copy_state("snapshot");
    for round in 1..=5 {
        fixture.append(&format!("later-{round}.log"), &bytes(10));
        assert_eq!(fixture.finish(), 1_000 + round * 10);
    }
    for round in 1..=5 {
        fixture.delete(&format!("later-{round}.log"));
    }
    fixture.use_state(&snapshot);
    // The sequences of several reports are all taken, and the first attempt to send them reaches no node.
    fixture.append("b.log", &bytes(300));
    while fixture.measure() != MeasureResult::All {}
    let now = fixture.now_ms;
    fixture.meter().seal(now, true).expect("sealed");
    fixture.append("b.log", &bytes(20));
    while fixture.measure() != MeasureResult::All {}
    fixture.meter().seal(now, true).expect("sealed");
    let batch = fixture.meter().begin_sending().expect("recorded");
    let nobody = ClientError::NoNode { tried: Vec::new() };
    fixture.meter().sending_failed(&batch, &nobody).expect("recorded");
    fixture.restart();
    assert_eq!(fixture.finish(), 1_050 + 320);
    assert_eq!(fixture.cluster.epochs(), 2);
    fixture.append("b.log", &bytes(5));
    assert_eq!((fixture.finish(), fixture.cluster.epochs()), (1_375, 2));
}

#[test]
fn two_copies_that_both_go_on_do_not_disturb_each_other() {
    let mut fixture = Fixture::new();
    fixture.cluster.has_clones = true;
    fixture.append("a.log", &bytes(100));
    assert_eq!(fixture.finish(), 100);
    let mut other = fixture.copy_state("other");
    for round in 1..=6 {
        fixture.append("a.log", &bytes(10));
        // Each copy sees the same files, and counts what is new.
        for copy in [1, 2] {
            fixture.finish();
            assert_eq!(fixture.cluster.bytes(), 100 + round * 20 - (2 - copy) * 10, "round {round}, copy {copy}");
            let this = fixture.copy_state(&format!("{round}-{copy}"));
            fixture.use_state(&other);
            other = this;
        }
    }
    assert_eq!(fixture.cluster.epochs(), 2);
}

#[test]
fn requests_get_smaller_after_a_time_out_and_larger_again() {
    let mut fixture = Fixture::new();
    for file in 0..3_000 {
        fixture.append(&format!("{file:05}-{}.log", "x".repeat(150)), b"1");
    }
    while fixture.measure() != MeasureResult::All {}
    let now = fixture.now_ms;
    fixture.meter().seal(now, true).expect("sealed");
    let timed_out = ClientError::Unknown { tried: Vec::new(), key: String::new() };
    let mut sizes = Vec::new();
    for _ in 0..4 {
        let batch = fixture.meter().begin_sending().expect("recorded");
        sizes.push(batch.reports.len());
        fixture.meter().sending_failed(&batch, &timed_out).expect("recorded");
    }
    assert!(sizes[0] > sizes[1] && sizes[1] >= sizes[2] && sizes[3] == 1, "{sizes:?}");
    assert_eq!(fixture.finish(), 3_000);
    assert_eq!(fixture.cluster.epochs(), 1);
}
