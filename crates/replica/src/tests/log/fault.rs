//! Tests of disk faults in the log. The node must report them and refuse to start.

use std::assert_matches;
use std::fs;

use openraft::storage::{RaftLogStorage, RaftLogStorageExt};

use super::fixture::{Disk, append, append_each, entry, id, ids, ids_of, vote};
use crate::log::{LogOptions, LogStore};
use crate::store::{LogDb, Shape, StoreError, Wal};

/// Returns a closed log that acknowledged a vote and entries 0 to 9, each with its own sync. All are in the WAL.
async fn written() -> Disk {
    up_to(9).await
}

/// Returns a closed log that acknowledged so many entries that the oldest are in the database.
async fn saved() -> Disk {
    up_to(59).await
}

async fn up_to(last: u64) -> Disk {
    let disk = Disk::new();
    let mut store = disk.store();
    store.save_vote(&vote(1)).await.expect("a vote is saved");
    append_each(&mut store, 1, 0..=last).await;
    disk
}

fn says(error: &StoreError, words: &[&str]) {
    let text = error.to_string();
    for word in words {
        assert!(text.contains(word), "{word:?} is not in {text:?}");
    }
}

#[tokio::test]
async fn a_flipped_bit_in_a_file_of_the_log_is_refused_or_changes_nothing() {
    let disk = saved().await;
    let mut refused = 0;
    for file in disk.files("sst") {
        let whole = fs::read(&file).expect("a file of the log");
        for at in (8..whole.len()).step_by(whole.len() / 12) {
            let mut bytes = whole.clone();
            bytes[at] ^= 4;
            let copy = disk.copy();
            fs::write(copy.log().join(file.file_name().expect("a name")), bytes).expect("it is written");
            match copy.open(LogOptions::default()) {
                Ok(mut store) => {
                    assert_eq!(ids(&mut store).await, ids_of(1, 0..=59));
                    assert_eq!(store.shared.view().vote, Some(vote(1)));
                }
                Err(refusal) => {
                    assert_matches!(refusal, StoreError::Damaged { what: "log", .. }, "{refusal}");
                    let place = copy.log().display().to_string();
                    says(&refusal, &["the log is damaged", "cluster prepare --replace", &place]);
                    refused += 1;
                }
            }
        }
    }
    assert!(refused > 4, "{refused} of some 24 are in what the log says");
}

#[tokio::test]
async fn a_file_of_the_log_that_is_cut_or_gone_is_refused() {
    let disk = saved().await;
    let files = disk.files("sst");
    assert!(!files.is_empty());
    for file in files {
        let name = file.file_name().expect("a name");
        let cut = disk.copy();
        let gone = disk.copy();
        let half = fs::read(&file).expect("a file of the log").len() / 2;
        let file = fs::OpenOptions::new().write(true).open(cut.log().join(name)).expect("it is there");
        file.set_len(half as u64).expect("it is cut");
        fs::remove_file(gone.log().join(name)).expect("it is removed");
        for refusal in [cut.refusal(), gone.refusal()] {
            assert_matches!(refusal, StoreError::Damaged { what: "log", .. }, "{refusal}");
        }
    }
}

#[tokio::test]
async fn a_missing_rocksdb_wal_is_refused_because_the_vote_is_gone() {
    let disk = Disk::new();
    let mut store = disk.store();
    store.save_vote(&vote(1)).await.expect("a vote is saved");
    let killed = disk.copy();
    fs::remove_file(killed.rocksdb_wal()).expect("the RocksDB WAL is removed");
    says(&killed.refusal(), &["the vote is missing: the log holds no vote", "this node voted"]);
}

#[tokio::test]
async fn a_lower_vote_is_refused() {
    let disk = written().await;
    let before = disk.copy();
    disk.store().save_vote(&vote(7)).await.expect("a vote is saved");
    before.take_wal(&disk);
    says(&before.refusal(), &["the vote is missing: the log holds the vote", "this node voted"]);
}

#[tokio::test]
async fn a_missing_database_is_refused_and_not_made() {
    let disk = written().await;
    fs::remove_dir_all(disk.log()).expect("the log is removed");
    assert_matches!(disk.refusal(), StoreError::Missing { .. });
    assert!(!disk.log().exists());
}

#[tokio::test]
async fn a_missing_wal_is_refused() {
    let disk = written().await;
    fs::remove_file(disk.wal()).expect("the WAL is removed");
    says(&disk.refusal(), &["write-ahead log not found", "cluster prepare --replace"]);
}

#[tokio::test]
async fn a_flipped_bit_in_the_wal_is_refused_or_changes_nothing() {
    for (disk, last) in [(written().await, 9), (saved().await, 59)] {
        let whole = fs::read(disk.wal()).expect("the WAL");
        let mut refused = 0;
        for at in (0..whole.len()).step_by(4096) {
            let mut bytes = whole.clone();
            bytes[at + 30] ^= 1;
            let copy = disk.copy();
            fs::write(copy.wal(), bytes).expect("the WAL is written");
            match copy.open(LogOptions::default()) {
                // A damaged last record cannot be told from one that a crash left half written.
                Ok(mut store) => assert!(ids(&mut store).await.starts_with(&ids_of(1, 0..=last - 1)), "{at}"),
                Err(_) => refused += 1,
            }
        }
        assert!(refused > 2, "{refused}");
    }
}

#[tokio::test]
async fn an_older_copy_of_everything_opens_because_only_peers_can_know() {
    let disk = written().await;
    let older = disk.copy();
    append(&mut disk.store(), 1, 10..=20).await;
    let mut store = older.store();
    assert_eq!(ids(&mut store).await, ids_of(1, 0..=9));
    assert_eq!(store.handle().acknowledged(), Some(id(1, 9)), "what it says to a leader that asks");
}

#[tokio::test]
async fn an_older_copy_of_the_database_alone_is_refused_when_it_lacks_something() {
    let disk = written().await;
    let older = disk.copy();
    append(&mut disk.store(), 1, 10..=20).await;
    older.take_wal(&disk);
    assert_eq!(ids(&mut older.copy().store()).await, ids_of(1, 0..=20), "the WAL holds it all");
    append_each(&mut disk.store(), 1, 21..=59).await;
    older.take_wal(&disk);
    let refusal = older.refusal();
    assert_matches!(refusal, StoreError::Forgotten { .. }, "{refusal}");
    says(
        &refusal,
        &[
            "the log is shorter than what was acknowledged: it is empty",
            "up to T1-N1.59",
            "must not vote",
            "cluster prepare --replace",
        ],
    );
}

#[tokio::test]
async fn an_older_copy_of_the_wal_alone_is_refused() {
    let disk = written().await;
    let older = disk.copy();
    append(&mut disk.store(), 1, 10..=10).await;
    disk.take_wal(&older);
    says(&disk.refusal(), &["the write-ahead log is damaged", "refers to later records"]);
}

#[tokio::test]
async fn another_entry_at_the_acknowledged_index_is_refused() {
    let disks = [Disk::new(), Disk::new()];
    for (disk, term) in disks.iter().zip([1, 2]) {
        let entries: Vec<_> = (0..=9).map(|index| entry(if index == 9 { term } else { 1 }, index, 5_000)).collect();
        disk.store().blocking_append(entries).await.expect("entries too large for a WAL record");
    }
    disks[1].take_wal(&disks[0]);
    says(&disks[1].refusal(), &["holds T2-N1.9 instead"]);
}

#[tokio::test]
async fn a_hole_in_the_log_is_refused() {
    let disk = saved().await;
    let db = LogDb::open(&disk.log()).expect("the database opens");
    let mut batch = crate::store::LogBatch::default();
    batch.delete_entries(4..6);
    db.write(batch).and_then(|()| db.flush()).expect("entries are deleted");
    drop(db);
    says(&disk.refusal(), &["the entry at index 4 is missing"]);
}

#[tokio::test]
async fn creating_a_log_never_overwrites_another() {
    let disk = written().await;
    for place in [disk.log(), disk.dir.path().join("elsewhere")] {
        let refusal = LogStore::create(&place, &disk.wal()).expect_err("something is there");
        assert_matches!(refusal, StoreError::Exists { .. }, "{refusal}");
    }
    assert_eq!(ids(&mut disk.store()).await, ids_of(1, 0..=9));
}

#[tokio::test]
async fn opening_a_log_twice_reports_that_it_is_in_use() {
    let disk = written().await;
    let _open = disk.store();
    assert_matches!(disk.refusal(), StoreError::InUse { .. });
}

#[tokio::test]
async fn after_a_failed_background_write_nothing_is_lost_and_writes_are_refused() {
    let disk = written().await;
    let mut store = disk.store();
    append(&mut store, 1, 10..=12).await;
    let refused = StoreError::Stopped { what: "log", detail: "the disk is full".to_owned() };
    store.shared.fail(&refused);
    assert!(store.blocking_append([entry(1, 13, 10)]).await.is_err());
    assert_eq!(store.handle().last(), Some(id(1, 12)), "what is refused is not in the log's view either");
    assert_eq!(store.shared.db.entry(10).expect("the database reads"), None);
    drop(store);
    assert_eq!(ids(&mut disk.store()).await, ids_of(1, 0..=12), "the WAL holds what was acknowledged");
}

#[tokio::test]
async fn after_a_failed_sync_nothing_is_acknowledged_and_writes_are_refused() {
    let disk = written().await;
    let wal = Wal::open_unwritable(&disk.wal(), Shape::SMALL).expect("the WAL opens");
    let db = LogDb::open(&disk.log()).expect("the database opens");
    let mut store = LogStore::start(db, wal, LogOptions::default()).expect("the log opens");
    let handle = store.handle();
    assert_eq!(handle.failure(), None);

    assert!(store.blocking_append([entry(1, 10, 10)]).await.is_err(), "what is not in the WAL is not acknowledged");
    assert!(handle.failure().is_some_and(|failure| failure.contains("cannot write the write-ahead log")));
    assert_eq!(handle.acknowledged(), Some(id(1, 9)));
    assert!(store.blocking_append([entry(1, 11, 10)]).await.is_err());
    assert!(store.save_vote(&vote(9)).await.is_err());
    assert!(store.truncate_after(Some(id(1, 3))).await.is_err());
    assert!(store.purge(id(1, 3)).await.is_err());

    drop((store, handle));
    let mut store = disk.store();
    assert_eq!(ids(&mut store).await, ids_of(1, 0..=9), "what is not in the WAL was never written");
}
