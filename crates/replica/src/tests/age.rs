//! Tests of nodes that have flushed many times, and of nodes with damaged files.

use std::fs;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::durability::{manual_flush, reports, reports_and_purge};
use super::fixture::{Fixture, Node, wait_until};
use crate::FlushPolicy;
use crate::node::offline;

/// With this policy, each report is flushed on its own, and the log keeps nothing.
fn hurried() -> FlushPolicy {
    let moment = Duration::from_millis(1);
    FlushPolicy { write: moment, flush: moment, keep_log_bytes: 0, ..FlushPolicy::default() }
}

fn files(node: &Node) -> Vec<PathBuf> {
    fs::read_dir(node.dir.join("state")).unwrap().map(|file| file.unwrap().path()).collect()
}

fn applied(node: &Node) -> u64 {
    *node.cluster.parts().published.applied().borrow()
}

/// Sends a report and waits until it is flushed.
async fn report_and_flush(node: &Node, sequence: u64) {
    let before = applied(node);
    reports(node, sequence..=sequence).await;
    node.cluster.parts().storage.flusher.flushed.subscribe().wait_for(|flushed| *flushed > before).await.unwrap();
}

/// Damages the table of the newest reports, which an incremental snapshot has to read, and returns its name.
fn damage_reports(node: &Node) -> String {
    let table = node.cluster.parts().storage.journal.with_db(|db| Ok(db.newest_bulk_table())).unwrap();
    flip(node, &table);
    table
}

/// Flips a bit in the rows of a table. A second call repairs it.
fn flip(node: &Node, table: &str) {
    let path = node.dir.join("state").join(table);
    let flipped = fs::read(&path).unwrap()[20] ^ 1;
    fs::File::options().write(true).open(path).unwrap().write_all_at(&[flipped], 20).unwrap();
}

fn is_empty(dir: &Path) -> bool {
    fs::read_dir(dir).map_or(true, |mut files| files.next().is_none())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn blank_entries_are_not_flushed_but_survive_a_crash_and_reach_a_snapshot() {
    let fixture = Fixture::with(FlushPolicy { keep_log_bytes: u64::MAX, ..hurried() });
    let node = fixture.first().await;
    report_and_flush(&node, 1).await;
    let busy = applied(&node);
    wait_until("it commits blank entries", || applied(&node) >= busy + 2).await;
    let idle = applied(&node);
    assert!(node.replica.stats().unwrap().flushed < idle);

    node.cluster.abandon().await;
    let node = fixture.restart(&node);
    node.wait_until_serving().await;
    assert!(applied(&node) > idle);
    assert_eq!(node.used("s1").await, 10);

    let busy = applied(&node);
    wait_until("it commits a blank entry", || applied(&node) > busy).await;
    drop(node.replica.backup().await.unwrap());
    assert!(node.replica.stats().unwrap().flushed > busy);
    node.replica.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_that_has_flushed_often_has_few_files_takes_a_node_and_is_backed_up() {
    let fixture = Fixture::with(hurried());
    let mut nodes = fixture.three().await;
    for round in 0..3 {
        for sequence in round * 150 + 1..=(round + 1) * 150 {
            report_and_flush(&nodes[0], sequence).await;
        }
        let node = &mut nodes[round as usize];
        node.cluster.abandon().await;
        *node = fixture.restart(node);
        node.wait_until_serving().await;
    }
    for node in &nodes {
        wait_until("its tables are merged", || files(node).len() < 100).await;
        wait_until("its log is purged", || node.replica.stats().unwrap().purged.is_some()).await;
    }
    let four = fixture.join(&nodes[0]).await;
    assert_eq!(four.used("s1").await, 4_500);
    let backup = four.replica.backup().await.unwrap();
    let (_, verified) = offline::check(backup.dir(), |_, _| {}).unwrap();
    assert_eq!((verified.records, verified.digest), (backup.seq, backup.digest));
    for node in nodes.iter().chain([&four]) {
        node.replica.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_snapshot_is_refused_and_shown_and_tried_again() {
    let fixture = Fixture::with(FlushPolicy { keep_log_bytes: 0, ..manual_flush() });
    let one = fixture.first().await;
    let two = fixture.join(&one).await;
    two.replica.stop().await;
    reports_and_purge(&one, 1).await;
    let table = damage_reports(&one);
    let two = fixture.restart(&two);
    wait_until("the leader shows the refusal", || {
        one.report_of(one.id)
            .snapshot_errors
            .get(&two.id)
            .is_some_and(|why| why.contains("damaged") && why.contains(&table))
    })
    .await;
    wait_until("the leader finds its damage", || one.report_of(one.id).damaged_files == [table.clone()]).await;
    assert_eq!(one.replica.stats().unwrap().damaged_files, 1);
    assert!(two.replica.status().failure.is_none() && two.applied_seq() < one.applied_seq());
    wait_until("nothing of it stays", || is_empty(&two.dir.join("snapshots/received"))).await;
    reports(&one, 46..=50).await;

    flip(&one, &table);
    two.wait_until_serving().await;
    assert_eq!(two.used("s1").await, 500);
    wait_until("the refusal is gone", || one.report_of(one.id).snapshot_errors.is_empty()).await;
    two.replica.stop().await;
    one.replica.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_with_a_damaged_file_hands_over_and_every_node_shows_why() {
    let fixture = Fixture::with(manual_flush());
    let [one, two, three] = fixture.three().await;
    reports(&one, 1..=40).await;
    drop(one.replica.backup().await.unwrap());
    let table = damage_reports(&one);
    let (scrubbed, damage) = one.replica.scrub(0).await.unwrap();
    assert!(scrubbed.next.is_none() && damage.keys().eq([&table]), "{damage:?}");
    wait_until("another node leads", || two.replica.status().leader.is_some_and(|leader| leader != one.id)).await;
    wait_until("the others know", || three.report_of(one.id).damaged_files == [table.clone()]).await;
    reports(&one, 41..=50).await;
    for node in [one, two, three] {
        node.replica.stop().await;
    }
}
