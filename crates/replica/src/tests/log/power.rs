//! Tests of power cuts. Data that the database had not synced is recovered from the WAL. If synced data is missing,
//! the log does not open.

use std::assert_matches;
use std::fs;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use openraft::storage::{RaftLogStorage, RaftLogStorageExt};

use super::fixture::{Disk, append, append_each, entry, id, ids, ids_of, vote};
use crate::log::{LogOptions, LogStore, Vote};
use crate::store::StoreError;
use crate::tests::fixture::wait_until;

fn rocksdb_wal_bytes(disk: &Disk) -> usize {
    fs::metadata(disk.rocksdb_wal()).expect("the RocksDB WAL").len() as usize
}

#[tokio::test]
async fn an_append_writes_only_to_the_wal() {
    let disk = Disk::new();
    let mut store = disk.store();
    append(&mut store, 1, 0..=3).await;
    store.save_vote(&vote(2)).await.expect("a vote is saved");
    assert_eq!(store.handle().stats().log_syncs.load(Relaxed), 1, "the vote is synced");
    let synced = rocksdb_wal_bytes(&disk);
    append_each(&mut store, 2, 4..=12).await;
    assert_eq!(rocksdb_wal_bytes(&disk), synced);
    assert_eq!(store.handle().stats().log_syncs.load(Relaxed), 1);
    assert_eq!(ids(&mut disk.copy().store()).await, [ids_of(1, 0..=3), ids_of(2, 4..=12)].concat());
}

#[tokio::test]
async fn a_vote_is_not_synced_again_when_its_candidate_has_won() {
    let disk = Disk::new();
    let mut store = disk.store();
    let handle = store.handle();
    let syncs = || handle.stats().log_syncs.load(Relaxed) + handle.stats().syncs.load(Relaxed);
    store.save_vote(&vote(2)).await.expect("a vote is saved");
    let before = syncs();
    store.save_vote(&Vote::new_committed(2, 1)).await.expect("a vote is saved");
    assert_eq!((syncs(), store.shared.view().vote), (before, Some(Vote::new_committed(2, 1))));
    append(&mut store, 2, 0..=3).await;
    assert_eq!(disk.copy().store().shared.view().vote, Some(vote(2)));
    // Accepting a leader that this node has not voted for must be durable too.
    store.save_vote(&Vote::new_committed(2, 3)).await.expect("a vote is saved");
    assert_eq!(disk.copy().store().shared.view().vote, Some(Vote::new_committed(2, 3)));
}

#[tokio::test]
async fn the_wal_has_room_for_thousands_of_records() {
    let dir = tempfile::TempDir::new().expect("a temporary directory");
    let log = dir.path().join("log");
    let wal = dir.path().join("promise");
    LogStore::create(&log, &wal).expect("an empty directory takes a log");
    let mut store = LogStore::open(&log, &wal, LogOptions::default()).expect("the log opens");
    append_each(&mut store, 1, 0..=2_999).await;
    assert_eq!(store.handle().stats().log_syncs.load(Relaxed), 0);
    drop(store);
    let mut store = LogStore::open(&log, &wal, LogOptions::default()).expect("the log opens");
    assert_eq!(ids(&mut store).await, ids_of(1, 0..=2_999));
}

#[tokio::test]
async fn a_segment_is_reused_only_when_the_database_has_its_entries() {
    let disk = Disk::new();
    let mut store = disk.store();
    // Each entry fills a segment, and they come faster than the database flushes them.
    for first in (0..60).step_by(3) {
        for index in first..first + 3 {
            store.blocking_append([entry(1, index, 12_000)]).await.expect("it is appended");
        }
        assert_eq!(ids(&mut disk.copy().store()).await, ids_of(1, 0..=first + 2));
    }
}

#[tokio::test]
async fn entries_move_to_the_database_at_intervals_even_if_the_wal_has_room() {
    let disk = Disk::new();
    let mut store = disk.open(LogOptions { move_interval: Duration::ZERO, ..LogOptions::default() }).expect("it opens");
    append(&mut store, 1, 0..=1).await;
    wait_until("the entries are in the database", || store.shared.db.entry(1).expect("it reads").is_some()).await;
    for index in 2..=20 {
        append(&mut store, 1, index..=index).await;
        assert_eq!(ids(&mut disk.copy().store()).await, ids_of(1, 0..=index));
    }
}

#[tokio::test]
async fn losing_synced_data_is_detected() {
    let disk = Disk::new();
    let mut store = disk.store();
    append(&mut store, 1, 0..=3).await;
    let before = rocksdb_wal_bytes(&disk);
    store.save_vote(&vote(2)).await.expect("a vote is saved");
    let synced = rocksdb_wal_bytes(&disk);
    append(&mut store, 2, 4..=6).await;
    for length in before..synced {
        let copy = disk.copy();
        copy.change_rocksdb_wal(|bytes| bytes.truncate(length));
        match copy.open(LogOptions::default()) {
            // Only the LSN, which is written after the vote, is lost.
            Ok(store) => assert!(length > before + 10 && store.shared.view().vote == Some(vote(2)), "cut at {length}"),
            Err(refusal) => assert_matches!(refusal, StoreError::VoteGone { .. }, "cut at {length}: {refusal}"),
        }
    }
}

#[tokio::test]
async fn a_purge_lost_in_a_power_cut_does_no_harm() {
    let disk = Disk::new();
    let mut store = disk.store();
    store.save_vote(&vote(1)).await.expect("a vote is saved");
    let synced = rocksdb_wal_bytes(&disk);
    append(&mut store, 1, 0..=5).await;
    store.purge(id(1, 3)).await.expect("a purge");
    append(&mut store, 1, 6..=6).await;
    let whole = rocksdb_wal_bytes(&disk);
    assert!(whole > synced);
    for length in synced..=whole {
        let copy = disk.copy();
        copy.change_rocksdb_wal(|bytes| bytes.truncate(length));
        let found = ids(&mut copy.store()).await;
        assert!(found == ids_of(1, 0..=6) || found == ids_of(1, 4..=6), "{found:?} at {length}");
    }
}

#[tokio::test]
async fn purged_entries_leave_the_disk_when_the_purge_is_durable() {
    let disk = Disk::new();
    let mut store = disk.store();
    append_each(&mut store, 1, 0..=59).await;
    store.shared.db.compact();
    let saved = store.shared.view().cache.first_unwritten();
    let handle = store.handle();
    let syncs = || handle.stats().log_syncs.load(Relaxed);
    let before = syncs();
    store.purge(id(1, saved + 2)).await.expect("a purge");
    // This append follows the purge, so it is only acknowledged once the purge is durable.
    append(&mut store, 1, 60..=60).await;
    assert!(syncs() > before, "the purge was made durable");
    assert_eq!(store.shared.db.entry(5).expect("reads"), None);
    assert_eq!(ids(&mut store).await, ids_of(1, saved + 3..=60));
    drop((store, handle));
    let mut store = disk.store();
    assert_eq!(ids(&mut store).await, ids_of(1, saved + 3..=60), "what is left of the purged ones does not count");
    // The WAL has released them too: nothing is written to the database until it is nearly full again.
    append_each(&mut store, 1, 61..=70).await;
    assert_eq!(store.handle().stats().log_syncs.load(Relaxed), 0);
}

#[tokio::test]
async fn a_purge_is_durable_before_the_wal_releases_the_purged_entries() {
    let disk = Disk::new();
    let mut store = disk.store();
    append_each(&mut store, 1, 0..=9).await;
    // Simulate a purge whose job is still queued.
    store.shared.view_mut().purge(id(1, 4));
    store.blocking_append([entry(1, 10, 50_000)]).await.expect("an entry is appended");
    assert_eq!(ids(&mut disk.copy().store()).await, ids_of(1, 5..=10));
}

#[tokio::test]
async fn an_entry_too_large_for_a_wal_record_is_flushed_before_it_is_acknowledged() {
    let disk = Disk::new();
    let mut store = disk.store();
    append(&mut store, 1, 0..=9).await;
    store.blocking_append([entry(1, 10, 50_000)]).await.expect("an entry is appended");
    assert_eq!(store.handle().stats().log_syncs.load(Relaxed), 1);
    append(&mut store, 1, 11..=12).await;
    assert_eq!(ids(&mut disk.copy().store()).await, ids_of(1, 0..=12));
    store.truncate_after(Some(id(1, 4))).await.expect("a truncation");
    append(&mut store, 2, 5..=5).await;
    assert_eq!(ids(&mut disk.copy().store()).await, [ids_of(1, 0..=4), ids_of(2, 5..=5)].concat());
}
