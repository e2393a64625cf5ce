//! Tests of the spool: crashes, damage, and use by another slave or agent.

use std::fs;

use crate::spool::peek;
use crate::status;
use crate::tests::fixture::{Fixture, bytes};

fn filled() -> Fixture {
    let mut fixture = Fixture::new();
    for round in 0..5 {
        fixture.append("a", &bytes(10 + round));
        fixture.measure();
    }
    fixture
}

#[test]
fn an_incomplete_last_frame_is_ignored() {
    let mut fixture = filled();
    let path = fixture.state_dir().join("spool");
    let good = fs::read(&path).expect("read");
    fixture.append("a", &bytes(1_000));
    fixture.measure();
    fixture.kill();
    let longer = fs::read(&path).expect("read");
    for cut in good.len()..longer.len() {
        let mut torn = longer[..cut].to_vec();
        // Sectors that were never written read as zeros.
        torn.resize(longer.len(), 0);
        for bytes in [&longer[..cut], &torn[..]] {
            fs::write(&path, bytes).expect("written");
            fixture.restart();
            assert_eq!(fixture.state().pending_bytes(), 60, "cut at {cut}");
            fixture.kill();
        }
    }
    fixture.restart();
    assert_eq!(fixture.finish(), 1_060);
}

#[test]
fn damage_anywhere_else_begins_a_new_epoch_and_counts_nothing_twice() {
    let mut fixture = filled();
    let epoch = fixture.state().epoch.clone();
    fixture.send_all();
    fixture.append("a", &bytes(10));
    fixture.measure();
    fixture.kill();
    let path = fixture.state_dir().join("spool");
    let mut damaged = fs::read(&path).expect("read");
    let middle = damaged.len() / 2;
    damaged[middle] ^= 1;
    fs::write(&path, damaged).expect("written");
    fixture.restart();
    assert_ne!(fixture.state().epoch, epoch);
    assert_eq!(fixture.finish(), 60);
    fixture.append("a", &bytes(7));
    assert_eq!(fixture.finish(), 67);
    assert!(fixture.state_dir().join("spool.damaged").exists());
}

#[test]
fn a_spool_that_is_in_use_is_left_alone() {
    let mut fixture = filled();
    fixture.kill();
    let disk = crate::spool::disk::Disk::new(&fixture.state_dir());
    let before = peek(&disk).expect("readable");
    assert_eq!(status(&fixture.state_dir()).expect("a status").pending_bytes, 60);

    fixture.restart();
    let second = crate::spool::Spool::open(disk.clone(), None, || "x".to_owned());
    assert!(second.expect_err("it is in use").to_string().contains("another agent"));
    assert_eq!(peek(&disk).expect("readable"), before);
}

#[test]
fn compaction_bounds_the_file_size() {
    let mut fixture = Fixture::new();
    for file in 0..300 {
        fixture.append(&format!("{file:03}.log"), &bytes(40));
    }
    fixture.measure();
    for _ in 0..60 {
        for file in 0..300 {
            fixture.append(&format!("{file:03}.log"), b"x");
        }
        fixture.measure();
        fixture.send_all();
    }
    let size = fs::metadata(fixture.state_dir().join("spool")).expect("there").len();
    assert!(size < 2 << 20, "{size}");
    fixture.restart();
    assert_eq!(fixture.finish(), 300 * 100);
}
