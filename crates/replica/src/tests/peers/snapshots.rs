//! Tests of snapshots: they arrive completely or not at all.

use std::assert_matches;
use std::path::Path;

use bytes::Bytes;
use quartermaster_core::codec::sha256::sha256;

use super::double::{Endpoint, Keys, member, plain};
use super::streams::log_id;
use crate::peers::framing::Link;
use crate::peers::messages::{FileHead, Purpose, SnapshotAnswer, SnapshotMeta, SnapshotPart, Vote, WIRE_FORMAT};
use crate::peers::snapshot_send::CHUNK_BYTES;
use crate::tests::fixture::wait_until;
use crate::types::SnapshotTransfer;

fn vote() -> Vote {
    Vote::new_committed(1, 1)
}

fn meta() -> SnapshotMeta {
    SnapshotMeta { last_log_id: Some(log_id(40)), ..SnapshotMeta::default() }
}

fn files() -> Vec<(String, Vec<u8>)> {
    let large: Vec<u8> = (0..CHUNK_BYTES * 2 + 17).map(|at| at.to_le_bytes()[1] ^ at.to_le_bytes()[0]).collect();
    vec![
        ("000007.sst".to_owned(), large),
        ("CURRENT".to_owned(), b"MANIFEST-000005\n".to_vec()),
        ("empty".to_owned(), Vec::new()),
        ("exact".to_owned(), vec![3; CHUNK_BYTES]),
    ]
}

fn is_empty(dir: &Path) -> bool {
    std::fs::read_dir(dir).map_or(true, |mut entries| entries.next().is_none())
}

#[tokio::test]
async fn a_snapshot_of_several_files_arrives_as_it_was_sent() {
    let keys = Keys::new();
    let two = Endpoint::start(keys.tls(2)).await;
    let one = two.caller(keys.tls(1));
    let dir = tempfile::tempdir().expect("a directory");
    for (name, content) in files() {
        std::fs::write(dir.path().join(name), content).expect("written");
    }
    let peer = one.get_or_add(2, &member(two.address));
    let response = one
        .send_snapshot(&peer, vote(), meta(), &crate::types::SnapshotFiles::new(dir.path().to_owned()))
        .await
        .expect("installed");
    assert_eq!(response.vote, vote());
    assert!(*two.double.installed.lock() == files(), "every byte of every file");
    assert_eq!(one.acknowledged(2).map(|known| known.last), Some(log_id(40)));
    two.stop().await;
}

/// Opens a connection for a snapshot, and waits until the receiver is ready.
async fn sender(endpoint: &Endpoint) -> Link {
    let mut link = endpoint.greeted(Purpose::Snapshot).await;
    while link.reader.expect::<SnapshotAnswer>().await.expect("an answer") == SnapshotAnswer::Working {}
    link
}

/// Returns the receiver's response to `parts`.
async fn receiver_answer(endpoint: &Endpoint, parts: Vec<SnapshotPart>) -> SnapshotAnswer {
    let mut link = sender(endpoint).await;
    for part in parts {
        // The receiver may have refused and closed already.
        if link.writer.send(WIRE_FORMAT, &part).await.is_err() {
            break;
        }
    }
    loop {
        match link.reader.expect().await.expect("an answer") {
            SnapshotAnswer::Working => {}
            answer => return answer,
        }
    }
}

fn begin(names: &[&str], length: u64) -> SnapshotPart {
    let files = names.iter().map(|name| FileHead { name: (*name).to_owned(), length }).collect();
    SnapshotPart::Begin { vote: vote(), meta: meta(), files }
}

fn end(content: &[u8]) -> SnapshotPart {
    SnapshotPart::End { digest: sha256(&[content]) }
}

fn chunk(content: &'static [u8]) -> SnapshotPart {
    SnapshotPart::Chunk(Bytes::from_static(content))
}

#[tokio::test]
async fn a_snapshot_that_differs_from_its_header_is_rejected_and_removed() {
    let two = Endpoint::start(plain(2)).await;
    let cases = [
        ("one flipped bit", vec![begin(&["a"], 4), chunk(b"abce"), end(b"abcd")]),
        ("too short", vec![begin(&["a"], 4), chunk(b"abc"), end(b"abc")]),
        ("too long", vec![begin(&["a"], 4), chunk(b"abcde"), end(b"abcde")]),
        ("no beginning", vec![chunk(b"abcd"), end(b"abcd")]),
        ("two beginnings", vec![begin(&["a"], 4), begin(&["a"], 4)]),
        ("a way out", vec![begin(&["../a"], 4), chunk(b"abcd"), end(b"abcd")]),
        ("the second file", vec![begin(&["a", "b"], 4), chunk(b"abcd"), end(b"abcd"), chunk(b"abcd"), end(b"")]),
    ];
    for (what, parts) in cases {
        let answer = receiver_answer(&two, parts).await;
        assert_matches!(answer, SnapshotAnswer::Refused(_), "{what}: {answer:?}");
        wait_until(&format!("its files are removed: {what}"), || is_empty(&two.snapshots.path().join("snapshots")))
            .await;
    }
    assert!(two.double.installed.lock().is_empty());
    let whole = receiver_answer(&two, vec![begin(&["a"], 4), chunk(b"ab"), chunk(b"cd"), end(b"abcd")]).await;
    assert_matches!(whole, SnapshotAnswer::Installed(_));
    assert_eq!(*two.double.installed.lock(), [("a".to_owned(), b"abcd".to_vec())]);
    two.stop().await;
}

#[tokio::test]
async fn the_receiver_reports_progress_before_everything_has_arrived() {
    let two = Endpoint::start(plain(2)).await;
    let mut link = sender(&two).await;
    for part in [begin(&["a"], 4), chunk(b"ab")] {
        link.writer.send(WIRE_FORMAT, &part).await.expect("sent");
    }
    assert_eq!(link.reader.expect().await, Ok(SnapshotAnswer::Working));

    let transfer = || two.peers.incoming_snapshot().get();
    wait_until("half has arrived", || transfer() == Some(SnapshotTransfer { received_bytes: 2, percent: 50 })).await;
    drop(link);
    wait_until("the transfer is no longer reported", || transfer().is_none()).await;
    two.stop().await;
}

#[tokio::test]
async fn a_stalled_sender_times_out() {
    let two = Endpoint::impatient(plain(2)).await;
    let answer = receiver_answer(&two, vec![begin(&["a"], 4), chunk(b"ab")]).await;
    assert_matches!(answer, SnapshotAnswer::Refused(_));
    wait_until("its files are removed", || is_empty(&two.snapshots.path().join("snapshots"))).await;
    two.stop().await;
}

#[tokio::test]
async fn a_new_snapshot_replaces_one_whose_sender_is_cut_off() {
    let two = Endpoint::start(plain(2)).await;
    let mut cut_off = sender(&two).await;
    cut_off.writer.send(WIRE_FORMAT, &begin(&["a"], 4)).await.expect("sent");
    assert_eq!(cut_off.reader.expect().await, Ok(SnapshotAnswer::Working));
    let newer = receiver_answer(&two, vec![begin(&["b"], 2), chunk(b"ok"), end(b"ok")]).await;
    assert_matches!(newer, SnapshotAnswer::Installed(_));
    let mut answer = SnapshotAnswer::Working;
    while answer == SnapshotAnswer::Working {
        answer = cut_off.reader.expect().await.expect("an answer");
    }
    assert_eq!(answer, SnapshotAnswer::Refused("a newer snapshot transfer has started".to_owned()));
    assert_eq!(*two.double.installed.lock(), [("b".to_owned(), b"ok".to_vec())]);
    two.stop().await;
}

#[tokio::test]
async fn unfinished_snapshots_from_an_earlier_run_are_removed() {
    let dir = tempfile::tempdir().expect("a directory");
    std::fs::create_dir_all(dir.path().join("incoming-1")).expect("made");
    std::fs::create_dir_all(dir.path().join("kept")).expect("made");
    crate::peers::snapshot_receive::remove_unfinished(dir.path()).await;
    assert!(!dir.path().join("incoming-1").exists());
    assert!(dir.path().join("kept").exists());
}
