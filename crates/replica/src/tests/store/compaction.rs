//! Tests of the `state` database after many flushes: tables are merged, no row is lost, and damage does not spread.

use std::assert_matches;
use std::fs;
use std::path::{Path, PathBuf};

use rocksdb::{DB, Options};
use tempfile::TempDir;

use crate::store::state_db::FAMILIES;
use crate::store::{Retention, Row, StateDb, StoreError};

/// Returns bytes that cannot be compressed.
fn content(seq: u64, bytes: usize) -> Vec<u8> {
    let mut content = vec![0; bytes];
    blake3::Hasher::new().update(&seq.to_be_bytes()).finalize_xof().fill(&mut content);
    content
}

/// Flushes one bulk row and one audit row for each of these numbers: the rows `2n - 1` and `2n`.
fn flushes(db: &StateDb, numbers: std::ops::RangeInclusive<u64>, bytes: usize, mut after_each: impl FnMut()) {
    for number in numbers {
        let rows = [(2 * number - 1, Retention::Bulk), (2 * number, Retention::Audit)];
        let rows = rows.map(|(seq, retention)| (seq, retention, content(seq, bytes)));
        let rows = rows.iter().map(|(seq, retention, bytes)| Row {
            seq: *seq,
            retention: *retention,
            follows: None,
            parts: [bytes, b""],
        });
        db.append(rows, &[("last", &number.to_be_bytes())]).unwrap();
        db.flush().unwrap();
        after_each();
    }
}

fn compact(db: &StateDb) {
    while db.compact().unwrap() {}
}

/// Returns the positions of all rows, and checks their contents.
fn seqs(db: &StateDb, bytes: usize) -> Vec<u64> {
    let rows = db.range(0, usize::MAX, usize::MAX).unwrap();
    assert!(rows.iter().all(|row| row.bytes == content(row.seq, bytes)));
    rows.iter().map(|row| row.seq).collect()
}

fn tables(dir: &Path) -> Vec<PathBuf> {
    let files = fs::read_dir(dir).unwrap().map(|file| file.unwrap().path());
    files.filter(|file| file.extension().is_some_and(|kind| kind == "sst")).collect()
}

/// Returns the table that holds a row, and the row's offset in it.
fn find(dir: &Path, seq: u64) -> (PathBuf, usize) {
    let row = content(seq, 32);
    let at = |table: PathBuf| memchr::memmem::find(&fs::read(&table).ok()?, &row).map(|at| (table, at));
    tables(dir).into_iter().find_map(at).expect("a table has the row")
}

fn flip(file: &Path, at: usize) {
    let mut bytes = fs::read(file).unwrap();
    bytes[at] ^= 1;
    fs::write(file, bytes).unwrap();
}

fn name(file: &Path) -> String {
    file.file_name().unwrap().to_str().unwrap().to_owned()
}

fn made() -> (TempDir, StateDb) {
    let dir = TempDir::new().unwrap();
    let db = StateDb::create(&dir.path().join("state")).unwrap();
    (dir, db)
}

fn scrub(db: &StateDb) -> Vec<String> {
    let mut next = Some(0);
    while let Some(from) = next {
        next = db.scrub(from, 20_000).unwrap().next;
    }
    db.damage().into_keys().collect()
}

#[test]
fn files_stay_few_however_often_it_is_flushed_and_restarted() {
    let (_dir, mut db) = made();
    let path = db.dir().to_owned();
    for start in [0, 200, 400] {
        flushes(&db, start + 1..=start + 200, 100, || {
            compact(&db);
            assert!(fs::read_dir(&path).unwrap().count() < 100);
        });
        drop(db);
        db = StateDb::open(&path).unwrap();
    }
    assert!(seqs(&db, 100).into_iter().eq(1..=1_200));
    assert_eq!(scrub(&db), [""; 0]);
}

#[test]
fn data_of_an_earlier_release_is_compacted_and_stays_compatible() {
    let (_dir, db) = made();
    let path = db.dir().to_owned();
    // Earlier releases let RocksDB move each table down by itself.
    for retention in [Retention::Audit, Retention::Bulk] {
        db.db.set_options_cf(db.family(retention), &[("disable_auto_compactions", "false")]).unwrap();
    }
    flushes(&db, 1..=300, 100, || {});
    drop(db);
    assert!(tables(&path).len() >= 600);
    let db = StateDb::open(&path).unwrap();
    compact(&db);
    assert!(tables(&path).len() < 10);
    assert!(seqs(&db, 100).into_iter().eq(1..=600));
    drop(db);
    let plain = DB::open_cf(&Options::default(), &path, FAMILIES).unwrap();
    assert_eq!(plain.iterator(rocksdb::IteratorMode::Start).count(), 300);
}

#[test]
fn dropped_rows_free_their_disk_also_in_a_merged_table_and_never_come_back() {
    let (_dir, db) = made();
    flushes(&db, 1..=100, 10_000, || compact(&db));
    let before = db.bytes_of(Retention::Bulk);
    db.drop_range(Retention::Bulk, 0, 100, &[]).unwrap();
    flushes(&db, 101..=101, 10_000, || compact(&db));
    assert!(db.bytes_of(Retention::Bulk) < before * 6 / 10, "{} of {before}", db.bytes_of(Retention::Bulk));
    db.drop_range(Retention::Bulk, 0, 150, &[]).unwrap();
    flushes(&db, 102..=150, 10_000, || compact(&db));
    assert!(seqs(&db, 10_000).into_iter().eq((1..=300).filter(|seq| *seq > 150 || seq % 2 == 0)));
}

#[test]
fn a_damaged_table_is_reported_and_left_alone_while_the_others_are_merged() {
    for seq in [40, 41] {
        let (_dir, db) = made();
        flushes(&db, 1..=50, 100, || {});
        // Read the rows first, so that RocksDB has the intact bytes in its cache.
        assert_eq!(seqs(&db, 100).len(), 100);
        let (table, at) = find(db.dir(), seq);
        flip(&table, at);
        let damaged = fs::read(&table).unwrap();
        flushes(&db, 51..=200, 100, || compact(&db));
        assert_eq!(db.damage().into_keys().collect::<Vec<_>>(), [name(&table)]);
        assert_eq!(fs::read(&table).unwrap(), damaged);
        assert!(tables(db.dir()).len() < 100, "{}", tables(db.dir()).len());
        assert_eq!(db.range(50, usize::MAX, usize::MAX).unwrap().len(), 350);
    }
}

#[test]
fn dropping_a_day_clears_its_damage() {
    let (_dir, db) = made();
    flushes(&db, 1..=32, 100, || compact(&db));
    flushes(&db, 33..=40, 100, || compact(&db));
    let (table, at) = find(db.dir(), 11);
    flip(&table, at);
    assert_eq!(scrub(&db), [name(&table)]);
    db.drop_range(Retention::Bulk, 0, 70, &[]).unwrap();
    compact(&db);
    assert_eq!(scrub(&db), [""; 0]);
}

#[test]
fn a_scrub_and_the_check_of_a_snapshot_find_a_flipped_bit_in_any_kind_of_file() {
    let (dir, db) = made();
    flushes(&db, 1..=70, 1_000, || compact(&db));
    let mut checkpoint = db.begin_checkpoint(20).unwrap();
    checkpoint.put(&content(0, 1_000)).unwrap();
    checkpoint.finish().unwrap();
    let snapshot = dir.path().join("snapshot");
    db.snapshot_to(&snapshot).unwrap();
    let checkpoint = db.dir().join(db.newest_checkpoint().unwrap().unwrap().name());
    let (merged, _) = find(db.dir(), 2);
    let footer = fs::read(&merged).unwrap().len() - 1;
    let places = [1, 60, 139, 140].map(|seq| find(db.dir(), seq));
    for (file, at) in places.into_iter().chain([(merged, footer), (checkpoint, 500)]) {
        assert_eq!((scrub(&db), StateDb::verify_files(&snapshot)), (Vec::new(), Ok(())));
        // The snapshot has a link to the same file.
        flip(&file, at);
        assert_eq!(scrub(&db), [name(&file)]);
        assert_matches!(StateDb::verify_files(&snapshot), Err(StoreError::Damaged { .. }), "{}", file.display());
        flip(&file, at);
    }
}

#[test]
fn damage_that_a_read_meets_is_remembered() {
    let (_dir, db) = made();
    flushes(&db, 1..=5, 100, || {});
    let (table, at) = find(db.dir(), 6);
    flip(&table, at);
    assert!(db.range(0, usize::MAX, usize::MAX).is_err());
    assert_eq!(db.damage().into_keys().collect::<Vec<_>>(), [name(&table)]);
}

#[test]
fn a_scrub_finds_a_shortened_table_and_flushes_nothing_and_leaves_nothing() {
    let (dir, db) = made();
    flushes(&db, 1..=5, 100, || {});
    db.append([Row { seq: 11, retention: Retention::Audit, follows: None, parts: [&content(11, 100), b""] }], &[])
        .unwrap();
    // Simulate a crash during a scrub.
    for left in ["state.check", "state.check.tmp"] {
        fs::create_dir(dir.path().join(left)).unwrap();
        fs::write(dir.path().join(left).join("CURRENT"), "").unwrap();
    }
    let (table, at) = find(db.dir(), 6);
    fs::write(&table, &fs::read(&table).unwrap()[..at]).unwrap();
    assert_eq!(scrub(&db), [name(&table)]);
    let has_last_row = |table: &PathBuf| memchr::memmem::find(&fs::read(table).unwrap(), &content(11, 32)).is_some();
    assert!(!tables(db.dir()).iter().any(has_last_row));
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
}

#[test]
fn scrubs_beside_flushes_and_merges_find_no_damage() {
    let (_dir, db) = made();
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| flushes(&db, 1..=70, 100, || compact(&db)));
        while !writer.is_finished() {
            assert_eq!(scrub(&db), [""; 0]);
        }
    });
    assert!(seqs(&db, 100).into_iter().eq(1..=140));
}
