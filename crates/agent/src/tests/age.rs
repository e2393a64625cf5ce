//! Tests of an agent that has seen years of rotation.

use std::collections::BTreeSet;
use std::path::Path;

use crate::files::file::{FileId, Fingerprint, Mark};
use crate::scan::result::{MAX_MISSING_FILES, ScanResult};
use crate::spool::state::{AgentState, FileEntry, Step};
use crate::tests::fixture::{Fixture, bytes};
use crate::tests::race::operations;

/// A short log that was deleted long ago: as a missing file, or as content.
fn deleted(path: &Path, number: u64, is_content: bool) -> Step {
    let mut text = [b'x'; 40];
    text[..8].copy_from_slice(&number.to_le_bytes());
    let head = Fingerprint::of(&text);
    let mark = Mark { offset: 40, created_ns: number, head, tail: head };
    let id = if is_content { FileId::of_content(&mark) } else { FileId::made_up(number) };
    Step::Tracked(id, Box::new(FileEntry::new(path, mark).missing(number)))
}

#[test]
fn a_copy_is_recognized_after_thousands_of_rotations() {
    let mut fixture = Fixture::new();
    let log = fixture.log("app.log");
    let past = (0..4_000).map(|number| deleted(&log, number, number % 2 == 0)).collect();
    fixture.meter().spool.commit(past).expect("written");
    fixture.append("app.log", &bytes(100));
    fixture.measure();
    fixture.copy("app.log", "app.log.2");
    assert_eq!(fixture.finish(), 100, "a copy of the log");

    fixture.append("app.log", &bytes(50));
    fixture.measure();
    fixture.copy("app.log", "../app.log.1");
    fixture.cut("app.log");
    fixture.measure();
    fixture.rename("../app.log.1", "app.log.1");
    assert_eq!(fixture.finish(), 150, "a copy that is found after the truncation");
}

#[test]
fn files_that_are_long_gone_cost_a_scan_no_file_operations() {
    let mut fixture = Fixture::new();
    let scan = |fixture: &mut Fixture| {
        let before = operations();
        fixture.measure();
        operations() - before
    };
    let young = scan(&mut fixture);
    let past = (0..500).map(|number| deleted(&fixture.log(&format!("{number}/app.log")), number, false)).collect();
    fixture.meter().spool.commit(past).expect("written");
    assert_eq!(scan(&mut fixture), young);
}

#[test]
fn missing_files_do_not_push_out_what_was_just_truncated() {
    let mut state = AgentState::new("S".to_owned(), "e".to_owned(), false);
    let newest = MAX_MISSING_FILES as u64;
    for number in 0..=newest {
        state.apply(deleted(Path::new("/app.log"), number, number == newest));
    }
    let mut scan = ScanResult::new(&state, newest, 1, BTreeSet::new());
    scan.forget_oldest_missing();
    assert_eq!(scan.steps().0, [Step::Forgotten(FileId::made_up(0))]);
}
