//! Tests of journals that have records from before and after rules version 10, which stores reports more compactly.

use std::assert_matches;

use quartermaster_core::domain::command::{Class, Command, IdempotencyKey};
use quartermaster_core::domain::engine::record::StoredRecord;
use quartermaster_core::domain::state::{FIRST_RULES, RULES_9, RULES_10};
use quartermaster_core::domain::stored::checkpoint;
use quartermaster_testkit::world::{DAY_MS, World, system};
use rocksdb::IteratorMode;

use super::fixture::usage;
use super::released::{journal, unpack};
use crate::apply::journal::{POSITION_KEY, Position, row, stored};
use crate::apply::verify::{VerifyError, verify_database};
use crate::node::offline;
use crate::store::{Retention, StateDb};

/// Sends reports whose idempotency keys name their positions in the journal.
fn report(world: &mut World, count: usize) {
    world.pass();
    for _ in 0..count {
        let seq = world.ledger.state.heads.seq + 1;
        let key = IdempotencyKey { key: format!("<key {seq}>").into(), body: [1; 32] };
        world.run_keyed(world.admin(), Some(key), usage("mixed", seq, 10));
    }
}

/// Returns a history with three reports under rules 9, three under rules 10, and three more on the next day.
pub(crate) fn history() -> World {
    let mut world = World::licensed_under(FIRST_RULES, 1_000);
    for rules in [RULES_9, RULES_10] {
        world.run(system(), Command::UpgradeRules { rules });
        report(&mut world, 3);
    }
    world.now += DAY_MS;
    report(&mut world, 3);
    world
}

pub(crate) fn write(db: &StateDb, records: &[StoredRecord]) {
    let position = Position { seq: records.last().expect("a record").seq, ..Position::default() };
    db.append(records.iter().map(row), &[(POSITION_KEY, &position.encode())]).expect("written");
}

/// Returns the key and value of each block of bulk rows.
pub(crate) fn blocks(db: &StateDb) -> Vec<(Vec<u8>, Vec<u8>)> {
    let items = db.db.iterator_cf(db.family(Retention::Bulk), IteratorMode::Start);
    items.map(|item| item.expect("a block")).map(|(key, value)| (key.into_vec(), value.into_vec())).collect()
}

fn find(block: &[u8], part: &[u8]) -> Option<usize> {
    block.windows(part.len()).position(|window| window == part)
}

fn reports(world: &World) -> Vec<&StoredRecord> {
    world.journal.iter().filter(|record| find(&record.bytes, b"<key").is_some()).collect()
}

fn database(records: &[StoredRecord]) -> (tempfile::TempDir, StateDb) {
    let dir = tempfile::tempdir().expect("a directory");
    let db = StateDb::create(&dir.path().join("state")).expect("a database");
    write(&db, records);
    (dir, db)
}

#[test]
fn rows_have_the_released_layout_until_rules_10_and_no_whole_digest_afterwards() {
    let world = history();
    let (_dir, db) = database(&world.journal);
    let (_, block) = blocks(&db).remove(0);
    let reports = reports(&world);
    assert_eq!(reports.len(), 9);

    for old in &reports[..3] {
        let length = u32::try_from(32 + old.bytes.len()).unwrap();
        let released =
            [&old.seq.to_be_bytes()[..], &length.to_be_bytes()[..], &old.digest[..], &old.bytes[..]].concat();
        assert!(find(&block, &released).is_some(), "record {}", old.seq);
    }
    assert!(reports[3..].iter().all(|new| find(&block, &new.digest).is_none()));
    assert_eq!(journal(&db).0, world.journal);
}

#[test]
fn an_upgraded_journal_of_the_fifth_release_and_its_copy_verify_and_replay() {
    let dir = tempfile::tempdir().unwrap();
    let db = StateDb::open(&unpack("0.5", dir.path()).state()).unwrap();
    let (old, replayed) = journal(&db);

    let mut world = World::empty();
    world.ledger = replayed.ledger;
    world.now = world.ledger.state.now.0;
    report(&mut world, 3);
    world.run(system(), Command::UpgradeRules { rules: RULES_10 });
    assert_eq!(world.ledger.state.rules, RULES_10);
    // These fill several blocks.
    report(&mut world, 500);
    write(&db, &world.journal);
    assert_eq!(journal(&db).0, [old, world.journal.clone()].concat());

    // A snapshot and a backup both consist of such a copy, and `backup verify` runs this check.
    let copy = dir.path().join("copy");
    db.snapshot_to(&copy).unwrap();
    let (state, verified) = offline::check(&copy, |_, _| {}).unwrap();
    assert_eq!(verified.digest, world.ledger.state.journal_digest());
    assert_eq!(checkpoint::digest(&state), world.ledger.state_digest());
}

#[test]
fn the_sixth_release_has_stored_reports_without_whole_digests_and_they_verify() {
    let dir = tempfile::tempdir().unwrap();
    let db = StateDb::open(&unpack("0.6", dir.path()).state()).unwrap();
    let blocks = blocks(&db);

    let (records, _) = journal(&db);
    let bulk: Vec<_> = records.iter().filter(|record| record.class == Class::Bulk).collect();
    let is_short = |record: &StoredRecord| blocks.iter().all(|(_, block)| find(block, &record.digest).is_none());
    assert!(bulk.iter().rev().take(20).all(|record| is_short(record)));

    verify_database(&db, None, |_, _| {}).unwrap();
}

#[test]
fn damage_to_any_byte_of_a_block_is_found_and_a_changed_report_is_named() {
    let world = history();
    let (_dir, db) = database(&world.journal);
    let (key, block) = blocks(&db).remove(0);
    verify_database(&db, None, |_, _| {}).unwrap();
    let verify_with_flip = |at: usize| {
        let mut damaged = block.clone();
        damaged[at] ^= 1;
        db.db.put_cf(db.family(Retention::Bulk), &key, damaged).unwrap();
        verify_database(&db, None, |_, _| {})
    };

    for at in 0..block.len() {
        assert!(verify_with_flip(at).is_err(), "byte {at}");
    }
    for record in reports(&world) {
        let result = verify_with_flip(find(&block, format!("<key {}>", record.seq).as_bytes()).unwrap());
        assert_matches!(result, Err(VerifyError::Changed(seq)) if seq == record.seq);
    }
}

#[test]
fn rows_keep_their_digests_when_the_beginning_of_their_block_is_dropped() {
    let world = history();
    for last in reports(&world) {
        let (_dir, db) = database(&world.journal);
        db.drop_range(Retention::Bulk, 1, last.seq, &[]).unwrap();

        let read = db.range(0, usize::MAX, usize::MAX).unwrap().into_iter().map(|row| stored(row).unwrap());
        let kept = world.journal.iter().filter(|record| record.class == Class::Audit || record.seq > last.seq);
        assert!(read.eq(kept.cloned()), "dropped up to record {}", last.seq);
    }
}
