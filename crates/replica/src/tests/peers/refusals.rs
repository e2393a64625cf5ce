//! Tests of connections and messages that are refused, without harm to other connections.

use std::assert_matches;
use std::time::Duration;

use proptest::prelude::*;
use quartermaster_core::codec;
use quartermaster_system::identity::{ClusterCa, RescueNotice};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::double::{CLUSTER, Endpoint, Keys, plain, soon};
use crate::peers::framing::{LinkError, MAX_FRAME_BYTES, MAX_GREETING_BYTES};
use crate::peers::messages::{
    Append, AppendResponse, GREETING_FORMAT, Hello, MAGIC, NEWEST_MESSAGES, PeerCall, PeerReply, Purpose, Rejection,
    Request, Response, SnapshotAnswer, SnapshotPart, WIRE_FORMAT, Welcome,
};
use crate::peers::{CallError, LocalNode};

/// Returns the reason why a call is rejected.
async fn refused(endpoint: &Endpoint, local: LocalNode) -> String {
    let failed = endpoint.caller(local).call(endpoint.node, PeerCall::Status, soon()).await.expect_err("refused");
    assert_matches!(failed, CallError::Unreachable { .. }, "{failed}");
    failed.to_string()
}

async fn still_serves(endpoint: &Endpoint, local: LocalNode) {
    let reply = endpoint.caller(local).call(endpoint.node, PeerCall::Status, soon()).await;
    assert_matches!(reply, Ok(PeerReply::Status(_)));
}

#[tokio::test]
async fn a_node_of_another_cluster_is_turned_away() {
    let two = Endpoint::start(plain(2)).await;
    let other = LocalNode { cluster: "0198-other".to_owned(), ..plain(1) };
    assert!(refused(&two, other).await.contains("another cluster"));
    still_serves(&two, plain(1)).await;
    two.stop().await;
}

#[tokio::test]
async fn a_rescued_node_shows_its_notice_only_to_old_members_that_can_decode_it() {
    let authority = ClusterCa::create(CLUSTER).expect("an authority");
    let notice = RescueNotice::sign(&authority, CLUSTER, "0198-new").expect("signed");
    let two = Endpoint::start(LocalNode { cluster: "0198-new".to_owned(), ..plain(2) }).await;
    two.peers.rescue_notices().set_own(vec![notice.clone()]);

    // Version 0.14 announces message set 6.
    for (newest, purpose, expected) in [
        (NEWEST_MESSAGES, Purpose::Calls, Rejection::Rescued(Box::new(notice))),
        (6, Purpose::Calls, Rejection::OtherCluster),
        (NEWEST_MESSAGES, Purpose::Join, Rejection::OtherCluster),
    ] {
        assert_eq!(two.say_hello(newest, purpose).await.1, Welcome::No(expected));
    }
    let stranger = LocalNode { cluster: "0198-other".to_owned(), ..plain(1) };
    assert!(refused(&two, stranger).await.ends_with("it belongs to another cluster"));
    two.stop().await;
}

#[tokio::test]
async fn a_certificate_of_another_authority_is_turned_away() {
    let keys = Keys::new();
    let two = Endpoint::start(keys.tls(2)).await;
    for other in [Keys::new(), Keys::for_cluster("0198-other")] {
        assert!(refused(&two, other.tls(1)).await.contains("certificate"));
    }
    still_serves(&two, keys.tls(1)).await;
    two.stop().await;
}

#[tokio::test]
async fn a_node_that_shows_another_node_s_certificate_is_turned_away() {
    let keys = Keys::new();
    let two = Endpoint::start(keys.tls(2)).await;
    assert!(refused(&two, keys.tls_as(1, 3)).await.contains("belongs to node 3"));
    two.stop().await;
    // A client also refuses a server that shows another node's certificate.
    let three = Endpoint::start(keys.tls_as(2, 3)).await;
    assert!(refused(&three, keys.tls(1)).await.contains("certificate"));
    three.stop().await;
}

#[tokio::test]
async fn an_address_that_belongs_to_another_node_is_noticed() {
    let two = Endpoint::start(plain(2)).await;
    let one = two.caller(plain(1));
    one.set_members(&[(7, super::double::member(two.address))].into());
    let failed = one.call(7, PeerCall::Status, soon()).await.expect_err("it is node 2");
    assert!(failed.to_string().contains("it is node 2"), "{failed}");
    two.stop().await;
}

#[tokio::test]
async fn a_removed_member_is_rejected_even_on_an_open_connection() {
    let keys = Keys::new();
    let two = Endpoint::start(keys.tls(2)).await;
    let one = two.caller(keys.tls(1));
    assert!(one.call(2, PeerCall::Status, soon()).await.is_ok());
    two.double.forbid(Some(Purpose::Calls));
    assert!(one.call(2, PeerCall::Status, soon()).await.is_err());
    assert!(refused(&two, keys.tls(1)).await.contains("as a member"));
    two.stop().await;
}

#[tokio::test]
async fn a_tls_cluster_rejects_plaintext_connections() {
    let keys = Keys::new();
    let two = Endpoint::start(keys.tls(2)).await;
    refused(&two, plain(1)).await;
    two.stop().await;
}

#[tokio::test]
async fn a_peer_is_only_refused_for_a_message_set_that_is_too_old() {
    let two = Endpoint::start(plain(2)).await;
    let accepted = |format| Welcome::Accepted { format };
    for (messages, expected) in
        [(5, Welcome::No(Rejection::NoPeer)), (6, accepted(6)), (7, accepted(7)), (8, accepted(7))]
    {
        assert_eq!(two.say_hello(messages, Purpose::Calls).await.1, expected, "message set {messages}");
    }
    two.stop().await;
}

/// Waits until the other side has closed.
async fn closed(stream: &mut TcpStream) {
    let mut rest = Vec::new();
    // A reset counts as closed, too.
    drop(stream.read_to_end(&mut rest).await);
}

#[tokio::test]
async fn garbage_ends_its_connection_and_nothing_else() {
    let two = Endpoint::start(plain(2)).await;
    let frame = |bytes: &[u8]| {
        let length = u32::try_from(bytes.len()).expect("short");
        [&length.to_be_bytes()[..], bytes].concat()
    };
    let hello = |newest, magic| {
        let cluster = CLUSTER.to_owned();
        frame(&codec::encode(1, &Hello { magic, newest, cluster, node: 1, target: 2, purpose: Purpose::Calls }))
    };
    let too_long = u32::try_from(MAX_GREETING_BYTES + 1).expect("short").to_be_bytes().to_vec();
    for garbage in [
        b"GET / HTTP/1.1\r\nHost: x\r\n\r\n".to_vec(),
        vec![0xff; 64],
        frame(&[]),
        frame(&[1]),
        frame(&[9; 100]),
        hello(WIRE_FORMAT, *b"NOTAPEER"),
        hello(0, MAGIC),
        too_long,
    ] {
        let mut stream = TcpStream::connect(two.address).await.expect("a connection");
        stream.write_all(&garbage).await.expect("sent");
        closed(&mut stream).await;
    }
    still_serves(&two, plain(1)).await;
    two.stop().await;
}

#[tokio::test]
async fn garbage_after_the_greeting_ends_its_connection_and_nothing_else() {
    let two = Endpoint::start(plain(2)).await;
    for purpose in [Purpose::Append, Purpose::Calls, Purpose::Snapshot, Purpose::Join] {
        let mut link = two.greeted(purpose).await;
        link.writer.send(7, &"nonsense").await.expect("sent");
        while let Ok(Some(_)) = link.reader.read::<SnapshotAnswer>(WIRE_FORMAT).await {}
    }
    still_serves(&two, plain(1)).await;
    two.stop().await;
}

#[tokio::test]
async fn a_frame_that_is_too_long_is_neither_sent_nor_awaited() {
    let two = Endpoint::start(plain(2)).await;
    let one = two.caller(plain(1));
    let intents = vec![vec![0_u8; MAX_FRAME_BYTES].into()];
    let failed = one.call(2, PeerCall::Propose { intents }, soon()).await.expect_err("too long");
    assert!(failed.surely_not_sent(), "{failed}");
    assert!(one.call(2, PeerCall::Status, soon()).await.is_ok(), "the connection goes on");

    let mut stream = TcpStream::connect(two.address).await.expect("a connection");
    let hello = Hello {
        magic: MAGIC,
        newest: NEWEST_MESSAGES,
        cluster: CLUSTER.to_owned(),
        node: 1,
        target: 2,
        purpose: Purpose::Append,
    };
    let hello = codec::encode(GREETING_FORMAT, &hello);
    stream.write_all(&u32::try_from(hello.len()).expect("short").to_be_bytes()).await.expect("sent");
    stream.write_all(&hello).await.expect("sent");
    stream.write_all(&u32::try_from(MAX_FRAME_BYTES + 1).expect("fits").to_be_bytes()).await.expect("sent");
    closed(&mut stream).await;
    still_serves(&two, plain(1)).await;
    two.stop().await;
}

#[tokio::test]
async fn a_missing_greeting_times_out() {
    let two = Endpoint::impatient(plain(2)).await;
    let mut silent = TcpStream::connect(two.address).await.expect("a connection");
    let mut halfway = TcpStream::connect(two.address).await.expect("a connection");
    halfway.write_all(&[0, 0]).await.expect("sent");
    closed(&mut silent).await;
    closed(&mut halfway).await;
    two.stop().await;
}

#[tokio::test]
async fn stopping_closes_open_connections() {
    let two = Endpoint::start(plain(2)).await;
    let mut link = two.greeted(Purpose::Append).await;
    let stopped = tokio::time::timeout(Duration::from_secs(20), two.stop()).await;
    stopped.expect("a connection that stands does not hold it up");
    assert_matches!(link.reader.expect::<AppendResponse>().await, Err(LinkError::Closed | LinkError::Io(_)));
}

proptest! {
    #[test]
    fn random_bytes_never_do_more_than_fail(bytes in proptest::collection::vec(any::<u8>(), 0..400)) {
        let framed = [&[WIRE_FORMAT], bytes.as_slice()].concat();
        // Decoding may succeed or fail, but must not panic, and must not allocate what a hostile length claims.
        drop(codec::decode::<Append>(WIRE_FORMAT, &framed));
        drop(codec::decode::<AppendResponse>(WIRE_FORMAT, &framed));
        drop(codec::decode::<Request>(WIRE_FORMAT, &framed));
        drop(codec::decode::<Response>(WIRE_FORMAT, &framed));
        drop(codec::decode::<SnapshotPart>(WIRE_FORMAT, &framed));
        drop(codec::decode::<SnapshotAnswer>(WIRE_FORMAT, &framed));
        drop(codec::decode::<Hello>(GREETING_FORMAT, &framed));
        drop(codec::decode::<Welcome>(GREETING_FORMAT, &framed));
    }
}
