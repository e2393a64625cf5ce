//! Tests of polling peers that support different message sets.

use tokio::net::TcpListener;

use super::double::{member, plain, soon};
use crate::peers::Peers;
use crate::peers::framing::{Link, LinkError};
use crate::peers::history::{History, Summary};
use crate::peers::messages::{
    GREETING_FORMAT, Hello, PeerCall, PeerReply, Request, RequestBody, Response, ResponseBody, WIRE_FORMAT, Welcome,
};
use crate::tests::fixture::full_report;
use crate::types::NodeReport;

/// Serves one connection as a peer with the given message set, and collects the calls that arrive.
async fn serve(listener: TcpListener, messages: u8, calls: &mut Vec<PeerCall>) -> Result<(), LinkError> {
    let (stream, _) = listener.accept().await?;
    let mut link = Link::new(Box::new(stream));
    link.reader.read::<Hello>(GREETING_FORMAT).await?;
    link.writer.send(GREETING_FORMAT, &Welcome::Accepted { format: messages }).await?;
    if messages >= 4 {
        link.writer.send(WIRE_FORMAT, &History::default()).await?;
        link.reader.expect::<History>().await?;
    }
    if messages >= 5 {
        link.writer.send(WIRE_FORMAT, &None::<Summary>).await?;
        link.reader.expect::<Option<Summary>>().await?;
    }

    loop {
        let Request { id, body: RequestBody::Call(call), .. } = link.reader.expect::<Request>().await? else {
            continue;
        };
        let reply = match call {
            PeerCall::Status => PeerReply::Status(full_report().status),
            PeerCall::Build => PeerReply::Build(full_report().into()),
            PeerCall::Health => PeerReply::Health(full_report().into()),
            PeerCall::Obstacles => PeerReply::Obstacles(full_report().into()),
            PeerCall::Details => PeerReply::Details(full_report().into()),
            _ => PeerReply::Report(Box::new(full_report())),
        };
        calls.push(call);
        link.writer.send(WIRE_FORMAT, &Response { id, body: ResponseBody::Reply(reply) }).await?;
    }
}

/// Returns the result of one poll, and the calls that it took.
async fn poll(messages: u8) -> (NodeReport, Vec<PeerCall>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let peers = Peers::new(plain(1));
    peers.set_members(&[(2, member(listener.local_addr().expect("an address")))].into());

    let mut calls = Vec::new();
    let report = tokio::select! {
        report = peers.report(2, soon()) => report.expect("a report"),
        ended = serve(listener, messages, &mut calls) => panic!("{ended:?}"),
    };
    (report, calls)
}

#[tokio::test]
async fn a_current_peer_reports_everything_in_one_call() {
    let (report, calls) = poll(6).await;
    assert!(report.snapshot_transfer.is_some());
    assert_eq!((report, calls), (full_report(), vec![PeerCall::Report]));
}

#[tokio::test]
async fn an_older_peer_gets_only_the_calls_that_it_knows() {
    let known = [PeerCall::Status, PeerCall::Build, PeerCall::Health, PeerCall::Obstacles, PeerCall::Details];
    for messages in 1..=5_u8 {
        let (report, calls) = poll(messages).await;
        assert_eq!(calls, known[..usize::from(messages)]);
        assert_eq!(report.version.as_deref(), Some(if messages == 1 { "0.1.0" } else { "v" }));
        assert_eq!(report.takes_writes.is_some(), messages >= 3);
    }

    assert_eq!(poll(5).await.0, NodeReport { snapshot_transfer: None, just_lost: [].into(), ..full_report() });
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
