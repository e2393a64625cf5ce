//! Tests of the write-ahead log: segment reuse, half-written records and damage.

use std::assert_matches;
use std::collections::VecDeque;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use proptest::collection::vec;
use proptest::prelude::{any, proptest};
use quartermaster_testkit::wal::{FIRST_MARK, use_first_mark};
use tempfile::TempDir;

use crate::store::{Shape, StoreError, Wal};

/// The size of a page. A short record takes one page.
const PAGE: usize = 4096;
/// Length of the header before a payload.
const HEAD: usize = 20;
/// Pages in each segment of a small file, and the number of its segments.
const PAGES: usize = 4;
const SEGMENTS: usize = 8;

/// A small WAL in a directory of its own.
fn small() -> (TempDir, PathBuf, Wal) {
    let dir = TempDir::new().expect("a temporary directory");
    let path = dir.path().join("wal");
    let wal = Wal::create(&path, Shape::SMALL, b"nothing").expect("a WAL");
    (dir, path, wal)
}

fn put(payload: &[u8]) -> impl FnOnce(&mut Vec<u8>) {
    |pages| pages.extend_from_slice(payload)
}

/// Opens the WAL again and reads its payloads. Each record gets the end 0.
fn reopened(path: &Path) -> (Wal, Vec<Vec<u8>>) {
    let mut wal = Wal::open(path, Shape::SMALL).expect("the WAL opens");
    let mut payloads = Vec::new();
    let replayed = wal.replay(|payload| {
        payloads.push(payload.to_vec());
        Ok(0)
    });
    replayed.expect("it is read");
    (wal, payloads)
}

fn found(path: &Path) -> Vec<Vec<u8>> {
    reopened(path).1
}

fn refusal(path: &Path) -> String {
    let refusal = Wal::open(path, Shape::SMALL).expect_err("it must not open");
    assert_matches!(refusal, StoreError::Damaged { .. }, "{refusal}");
    refusal.to_string()
}

/// Changes the file's bytes.
fn change(path: &Path, change: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = fs::read(path).expect("the file");
    change(&mut bytes);
    fs::write(path, bytes).expect("the file is written");
}

#[test]
fn a_wal_is_created_once_and_must_exist() {
    let dir = TempDir::new().expect("a temporary directory");
    let path = dir.path().join("wal");
    assert_matches!(Wal::open(&path, Shape::SMALL), Err(StoreError::Missing { .. }));
    let mut wal = Wal::create(&path, Shape::SMALL, b"nothing").expect("a WAL");
    assert_matches!(Wal::create(&path, Shape::SMALL, b"other"), Err(StoreError::Exists { .. }));
    assert_eq!(found(&path), [b"nothing"]);
    wal.append(0, put(b"one")).expect("it is written");
    assert_eq!(found(&path), [&b"nothing"[..], b"one"]);
    assert_eq!(wal.lsn(), 2);
}

#[test]
fn unreleased_records_replay_in_order_and_the_file_does_not_grow() {
    let (_dir, path, mut wal) = small();
    let length = fs::metadata(&path).expect("a file").len();
    let mut expected = vec![(0, b"nothing".to_vec())];
    for round in 1_u8..120 {
        let payload = vec![round; usize::from(round) * 70];
        while wal.is_full() {
            let oldest = expected[0].0;
            wal.release(oldest);
            expected.retain(|(end, _)| *end > oldest);
        }
        wal.append(u64::from(round), put(&payload)).expect("there is room");
        expected.push((u64::from(round), payload));
        let payloads: Vec<_> = expected.iter().map(|(_, payload)| payload.clone()).collect();
        assert!(found(&path).ends_with(&payloads), "round {round}");
    }
    assert_eq!(fs::metadata(&path).expect("a file").len(), length);
}

#[test]
fn a_segment_is_filled_to_its_end_and_the_file_to_its_last_segment() {
    let (_dir, path, mut wal) = small();
    for round in 1..PAGES * SEGMENTS {
        assert_eq!(wal.is_full(), round > PAGES * (SEGMENTS - 1), "{round}");
        wal.append(9, put(round.to_string().as_bytes())).expect("there is room");
    }
    assert!(wal.append(9, put(b"more")).is_err());
    assert_eq!(found(&path).len(), PAGES * SEGMENTS);
    wal.release(8);
    assert!(wal.is_full(), "all of it is needed");
    wal.release(9);
    assert!(!wal.is_filling());
    assert!(wal.append(9, put(&[1; PAGES * PAGE])).is_err(), "larger than a segment");
    wal.append(9, put(b"more")).expect("there is room");
    assert_eq!(found(&path).len(), PAGES + 1, "those before the newest segment were released, and one is written over");
}

#[test]
fn a_truncation_applies_to_earlier_records() {
    for is_reopened in [false, true] {
        let (_dir, path, mut wal) = small();
        let ends = [100, 200, 300, 20, 21];
        for end in ends {
            wal.append(end, put(&[1; 3 * PAGE])).expect("there is room");
        }
        if is_reopened {
            wal = Wal::open(&path, Shape::SMALL).expect("the WAL opens");
            wal.release(u64::MAX - 1);
            let mut ends = [0].into_iter().chain(ends);
            wal.replay(|_| Ok(ends.next().expect("one for each record"))).expect("it is read");
        }
        wal.release(19);
        assert!(!wal.is_filling());
        // The first record is in the same segment as the initial one.
        let mut left = 0;
        while !wal.is_full() {
            wal.append(21, put(&[1; 3 * PAGE])).expect("there is room");
            left += 1;
        }
        assert_eq!(left, SEGMENTS - ends.len() - 1 + 1, "only what the file began with was released");
        wal.release(20);
        assert!(!wal.is_full());
    }
}

#[test]
fn a_new_file_takes_disk_space_in_steps_of_many_records() {
    let dir = TempDir::new().expect("a temporary directory");
    let path = dir.path().join("wal");
    let mut wal = Wal::create(&path, Shape::USUAL, b"nothing").expect("a WAL");
    let room = || fs::metadata(&path).expect("a file").blocks();
    let first = room();
    for _ in 1..16 {
        wal.append(0, put(b"small")).expect("it is written");
        assert_eq!(room(), first);
    }
    wal.append(0, put(b"small")).expect("it is written");
    assert!(room() > first && room() < 4 * first, "{first} blocks, then {}", room());
}

#[test]
fn a_damaged_segment_invalidates_earlier_ones() {
    let (_dir, path, mut wal) = small();
    for round in 0..5 {
        wal.append(0, put(&[round; 3 * PAGE])).expect("there is room");
    }
    change(&path, |bytes| bytes[2 * PAGES * PAGE + 50] ^= 1);
    assert_eq!(found(&path), [vec![2; 3 * PAGE], vec![3; 3 * PAGE], vec![4; 3 * PAGE]]);
}

#[test]
fn a_half_written_record_leaves_the_earlier_ones() {
    let (_dir, path, mut wal) = small();
    let mut expected = vec![b"nothing".to_vec()];
    for round in 0_u8..40 {
        if wal.is_full() {
            wal.release(0);
            expected.drain(..expected.len() - 1);
        }
        let before = fs::read(&path).expect("the file");
        let payload = vec![round; 40 + usize::from(round % 3) * PAGE];
        wal.append(0, put(&payload)).expect("it is written");
        let after = fs::read(&path).expect("the file");
        let begin = before.iter().zip(&after).position(|(before, after)| before != after).expect("a change");
        for end in begin..begin + 80 {
            let torn = [&after[..end], &before[end..]].concat();
            fs::write(&path, &torn).expect("the file is written");
            assert!(torn == after || found(&path).ends_with(&expected), "round {round} torn at {end}");
        }
        fs::write(&path, after).expect("the file is written");
        expected.push(payload);
    }
}

#[test]
fn records_after_a_half_written_one_count() {
    let (_dir, path, mut wal) = small();
    let before = fs::read(&path).expect("the file");
    wal.append(0, put(&[7; 2 * PAGE])).expect("it is written");
    change(&path, |torn| torn[PAGE..2 * PAGE].copy_from_slice(&before[PAGE..2 * PAGE]));
    let (mut wal, _) = reopened(&path);
    wal.append(0, put(b"second")).expect("it is written");
    wal.append(0, put(b"third")).expect("it is written");
    assert_eq!(found(&path), [&b"nothing"[..], b"second", b"third"]);
}

#[test]
fn a_damaged_record_before_complete_ones_is_refused() {
    let (_dir, path, mut wal) = small();
    for payload in [&b"one"[..], b"two", b"three"] {
        wal.append(0, put(payload)).expect("a record is added");
    }
    let whole = fs::read(&path).expect("the file");
    for lost in 0..3 {
        change(&path, |bytes| bytes[lost * PAGE + 21] ^= 1);
        let refusal = refusal(&path);
        let none = refusal.contains("none of its segments begins with a complete record");
        assert!(none == (lost == 0) && (none || refusal.contains("later records are intact")), "{refusal}");
        fs::write(&path, &whole).expect("the file is written");
    }
}

#[test]
fn a_record_inside_a_payload_does_not_count() {
    let (_other_dir, other, mut later) = small();
    later.append(0, put(b"one")).and_then(|()| later.append(0, put(b"evil"))).expect("it is written");
    use_first_mark(&other);
    let evil = &fs::read(other).expect("the file")[2 * PAGE..3 * PAGE];
    let (_dir, path, mut wal) = small();
    let payload = [&[0; PAGE - HEAD], evil].concat();
    wal.append(0, put(&payload)).expect("it is written");
    use_first_mark(&path);
    assert_eq!(found(&path), [b"nothing".to_vec(), payload]);
}

#[test]
fn a_marked_file_holds_the_same_records_and_takes_more() {
    let (_dir, path, mut wal) = small();
    for number in 0..20 {
        wal.append(0, put(&[number; 2 * PAGE])).expect("it is written");
        wal.release(0);
    }
    wal.append(0, put(b"last")).expect("it is written");
    use_first_mark(&path);
    let before = found(&path);
    fs::write(path.with_extension("new"), "left by a crash").expect("it is written");

    let marked = Wal::open(&path, Shape::SMALL).and_then(Wal::marked).expect("it gets a mark");
    assert_eq!((marked.lsn(), found(&path)), (wal.lsn(), before.clone()));
    let first = fs::read(&path).expect("the file");
    let mut again = Wal::open(&path, Shape::SMALL).and_then(Wal::marked).expect("it has a mark");
    assert!(!first.starts_with(&FIRST_MARK) && first == fs::read(&path).expect("the file"));
    again.append(0, put(b"more")).expect("it is written");
    assert_eq!(found(&path), [before, vec![b"more".to_vec()]].concat());
}

#[test]
fn a_clients_bytes_in_a_half_written_record_never_count_in_a_marked_file() {
    let (_other_dir, other, mut later) = small();
    later.append(0, put(b"one")).and_then(|()| later.append(0, put(b"evil"))).expect("it is written");
    use_first_mark(&other);
    let evil = &fs::read(other).expect("the file")[2 * PAGE..3 * PAGE];
    let (_dir, path, mut marked) = small();
    marked.append(0, put(&[&[0; PAGE - HEAD], evil].concat())).expect("it is written");
    change(&path, |bytes| bytes[PAGE..2 * PAGE].fill(0));
    assert_eq!(found(&path), [b"nothing"]);
}

#[test]
fn files_of_another_length_or_without_a_record_are_refused() {
    let (_dir, path, wal) = small();
    drop(wal);
    let whole = fs::read(&path).expect("the file");
    let blank = vec![0; whole.len()];
    for bytes in [&blank[..], &[], &whole[..whole.len() / 2], &whole[..whole.len() - 1], &[&whole[..], &whole].concat()]
    {
        fs::write(&path, bytes).expect("the file is written");
        refusal(&path);
    }
}

proptest! {
    /// Each step appends a record of so many bytes. If `kept` is given, a power cut follows that keeps only the written
    /// pages whose bit is set.
    #[test]
    fn any_history_leaves_all_synced_records(
        steps in vec((any::<bool>(), 0_usize..3 * PAGE, proptest::option::of(any::<u8>())), 1..60),
    ) {
        let (_dir, path, mut wal) = small();
        let mut expected = VecDeque::from([b"nothing".to_vec()]);
        for (number, (is_released, bytes, kept)) in (0_u8..).zip(steps) {
            if is_released || wal.is_full() {
                wal.release(0);
                expected.drain(..expected.len() - 1);
            }
            let payload = vec![number; bytes];
            let before = fs::read(&path).expect("the file");
            wal.append(0, put(&payload)).expect("it is written");
            if let Some(kept) = kept {
                change(&path, |after| {
                    let changed = (0..after.len())
                        .step_by(PAGE)
                        .filter(|&at| after[at..at + PAGE] != before[at..at + PAGE]);
                    let lost: Vec<usize> =
                        changed.enumerate().filter(|(nth, _)| kept >> nth & 1 == 0).map(|(_, at)| at).collect();
                    for at in lost {
                        after[at..at + PAGE].copy_from_slice(&before[at..at + PAGE]);
                    }
                });
                wal = reopened(&path).0;
            }
            if kept.is_none() || found(&path).last() == Some(&payload) {
                expected.push_back(payload);
            }
            assert!(found(&path).ends_with(expected.make_contiguous()));
        }
    }
}
