//! Tests of polling a peer's report, and of the message sets that a peer may announce.

use tokio::net::TcpListener;

use super::double::{member, plain, soon};
use crate::peers::Peers;
use crate::peers::framing::{Link, LinkError};
use crate::peers::history::{History, Summary};
use crate::peers::messages::{
    GREETING_FORMAT, Hello, PeerCall, PeerReply, Request, RequestBody, Response, ResponseBody, WIRE_FORMAT, Welcome,
};
use crate::tests::fixture::full_report;

/// Serves one connection as a peer with the given message set, and collects the calls that arrive.
async fn serve(listener: TcpListener, messages: u8, calls: &mut Vec<PeerCall>) -> Result<(), LinkError> {
    let (stream, _) = listener.accept().await?;
    let mut link = Link::new(Box::new(stream));
    link.reader.read::<Hello>(GREETING_FORMAT).await?;
    link.writer.send(GREETING_FORMAT, &Welcome::Accepted { format: messages }).await?;
    link.writer.send(WIRE_FORMAT, &History::default()).await?;
    link.reader.expect::<History>().await?;
    link.writer.send(WIRE_FORMAT, &None::<Summary>).await?;
    link.reader.expect::<Option<Summary>>().await?;

    loop {
        let Request { id, body: RequestBody::Call(call), .. } = link.reader.expect::<Request>().await? else {
            continue;
        };
        let reply = PeerReply::Report(Box::new(full_report()));
        calls.push(call);
        link.writer.send(WIRE_FORMAT, &Response { id, body: ResponseBody::Reply(reply) }).await?;
    }
}

#[tokio::test]
async fn a_peer_before_version_0_6_is_not_called() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let peers = Peers::new(plain(1));
    peers.set_members(&[(2, member(listener.local_addr().expect("an address")))].into());

    let mut calls = Vec::new();
    let (reply, _closed) = tokio::join!(peers.call(2, PeerCall::Report, soon()), serve(listener, 5, &mut calls));
    let error = reply.expect_err("the peer is too old").to_string();
    assert!(error.contains("node 2 runs version 0.5 or older") && error.contains("stop all nodes"), "{error}");
    assert_eq!(calls, []);
}

#[tokio::test]
async fn a_connection_does_not_depend_on_the_runtime_of_its_first_caller() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let peers = Peers::new(plain(1));
    peers.set_members(&[(2, member(listener.local_addr().expect("an address")))].into());

    let caller = peers.clone();
    let first_call = move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        runtime.block_on(caller.report(2, soon()))
    };
    let both_calls = async {
        let first = tokio::task::spawn_blocking(first_call).await.expect("no panic");
        [first, peers.report(2, soon()).await]
    };

    // The peer accepts only one connection.
    let mut calls = Vec::new();
    tokio::select! {
        reports = both_calls => assert_eq!(reports, [Some(full_report()), Some(full_report())]),
        ended = serve(listener, 6, &mut calls) => panic!("{ended:?}"),
    }
}
