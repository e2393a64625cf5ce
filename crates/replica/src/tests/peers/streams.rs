//! Tests of append streams: order, reuse of the connection, and what happens after a conflict.

use std::assert_matches;
use std::io;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use openraft::errors::RPCError;
use openraft::network::{NetStreamAppend as _, NetVote as _, RPCOption, RaftNetworkFactory as _};
use openraft::raft::{AppendError, VoteRequest};
use openraft::{Entry, EntryPayload};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::time::{sleep, timeout_at};

use super::double::{Endpoint, Keys, member, plain, soon};
use crate::peers::Peers;
use crate::peers::messages::{AppendRequest, AppendResult, LeaderId, LogId, PeerCall, RpcError, Vote};
use crate::peers::raft_network::Network;
use crate::tests::fixture::wait_until;
use crate::types::{Batch, Member, TypeConfig};

fn option() -> RPCOption {
    RPCOption::new(Duration::from_secs(20))
}

pub(super) fn log_id(index: u64) -> LogId {
    LogId::new(LeaderId { term: 1, node_id: 1 }, index)
}

/// Returns a request with the entries after `previous` up to `last`.
fn request(previous: Option<u64>, last: Option<u64>) -> AppendRequest {
    let first = previous.map_or(0, |previous| previous + 1);
    let entries = last
        .map(|last| first..=last)
        .into_iter()
        .flatten()
        .map(|index| Entry { log_id: log_id(index), payload: EntryPayload::Normal(Batch(vec![7; 100].into())) });
    AppendRequest {
        vote: Vote::new_committed(1, 1),
        prev_log_id: previous.map(log_id),
        entries: entries.collect(),
        leader_commit: None,
    }
}

async fn network(peers: &Peers, endpoint: &Endpoint) -> Network {
    peers.clone().new_client(endpoint.node, &member(endpoint.address)).await
}

async fn session(network: &mut Network, requests: Vec<AppendRequest>) -> Vec<Result<AppendResult, RpcError>> {
    match network.stream_append(stream::iter(requests), option()).await {
        Ok(answers) => answers.collect().await,
        Err(error) => vec![Err(error)],
    }
}

#[tokio::test]
async fn answers_come_in_the_requests_order_and_one_connection_serves_every_session() {
    let keys = Keys::new();
    let two = Endpoint::start(keys.tls(2)).await;
    let one = two.caller(keys.tls(1));
    let mut network = network(&one, &two).await;
    let many = (0..500_u64).map(|index| request(index.checked_sub(1), Some(index))).collect();
    let answers = session(&mut network, many).await;
    let expected: Vec<_> = (0..500).map(|index| Ok(Ok(Some(log_id(index))))).collect();
    assert_eq!(answers, expected);
    for _ in 0..100 {
        assert_eq!(session(&mut network, vec![request(Some(499), None)]).await, [Ok(Ok(Some(log_id(499))))]);
    }
    assert_eq!(two.double.streams.load(Ordering::Relaxed), 1, "a session costs no connection and no stream");
    assert!(one.traffic()[&2].round_trip_us.is_some(), "heartbeats measure the way");
    assert_eq!(one.acknowledged(2).map(|known| known.last), Some(log_id(499)));
    two.stop().await;
}

#[tokio::test]
async fn responses_arrive_before_the_request_stream_ends() {
    let two = Endpoint::start(plain(2)).await;
    let one = two.caller(plain(1));
    let mut network = network(&one, &two).await;
    let (requests, mut coming) = tokio::sync::mpsc::channel(8);
    let coming = stream::poll_fn(move |context| coming.poll_recv(context));
    // A session begins with its first request.
    requests.send(request(None, Some(0))).await.expect("it is open");
    let mut answers = network.stream_append(coming, option()).await.expect("a session");
    for index in 0..5_u64 {
        assert_eq!(answers.next().await, Some(Ok(Ok(Some(log_id(index))))));
        requests.send(request(Some(index), Some(index + 1))).await.expect("it is open");
    }
    assert_eq!(answers.next().await, Some(Ok(Ok(Some(log_id(5))))));
    drop(requests);
    assert_eq!(answers.next().await, None);
    drop(answers);
    two.stop().await;
}

#[tokio::test]
async fn a_conflict_ends_the_session_and_the_connection_stays_usable() {
    let two = Endpoint::start(plain(2)).await;
    let one = two.caller(plain(1));
    let mut network = network(&one, &two).await;
    for _ in 0..20 {
        let requests = (10..15_u64).map(|index| request(Some(index), Some(index + 1))).collect();
        assert_eq!(
            session(&mut network, requests).await,
            [Ok(Err(AppendError::Conflict { log_id: log_id(10), hint: None }))]
        );
    }
    assert_eq!(session(&mut network, vec![request(None, Some(3))]).await, [Ok(Ok(Some(log_id(3))))]);
    assert_eq!(one.traffic()[&2].failures, 0, "no connection broke");
    assert!(one.history().rejected(|_| true).is_empty());
    two.stop().await;
}

#[tokio::test]
async fn a_session_that_is_given_up_leaves_nothing_behind() {
    let two = Endpoint::start(plain(2)).await;
    let one = two.caller(plain(1));
    let mut network = network(&one, &two).await;
    for index in 0..50_u64 {
        let requests = stream::iter(vec![request(index.checked_sub(1), Some(index))]).chain(stream::pending());
        let mut answers = network.stream_append(Box::pin(requests), option()).await.expect("a session");
        // After one poll, the request may have been sent, but the response has not arrived.
        assert!(futures_util::FutureExt::now_or_never(answers.next()).is_none_or(|answer| answer.is_some()));
        drop(answers);
        let answer = session(&mut network, vec![request(index.checked_sub(1), Some(index))]).await;
        assert_eq!(answer, [Ok(Ok(Some(log_id(index))))]);
    }
    assert_eq!(two.double.streams.load(Ordering::Relaxed), 1);
    two.stop().await;
}

#[tokio::test]
async fn a_peer_whose_log_went_back_is_refused_until_it_has_its_entries_again() {
    let keys = Keys::new();
    let two = Endpoint::start(keys.tls(2)).await;
    let one = two.caller(keys.tls(1));
    let mut entries = network(&one, &two).await;
    let mut heartbeats = network(&one, &two).await;
    assert_eq!(session(&mut entries, vec![request(None, Some(10))]).await, [Ok(Ok(Some(log_id(10))))]);
    assert_eq!(session(&mut heartbeats, vec![request(Some(10), None)]).await, [Ok(Ok(Some(log_id(10))))]);

    *two.double.log.lock() = Some(log_id(4));
    let caught = session(&mut heartbeats, vec![request(Some(10), None)]).await;
    assert_matches!(caught[..], [Err(RPCError::Unreachable(_))], "{caught:?}");
    assert_eq!(one.history().rejected(|_| true), [(2, crate::peers::Conflict::LostEntries)].into());
    let refused = session(&mut entries, vec![request(Some(4), Some(11))]).await;
    assert_matches!(refused[..], [Err(RPCError::Unreachable(_))], "{refused:?}");
    let vote = entries.vote(VoteRequest::<TypeConfig>::new(Vote::new(9, 1), None), option()).await;
    assert_matches!(vote, Err(RPCError::Unreachable(_)), "its vote is not asked for: {vote:?}");
    assert!(one.call(2, PeerCall::Propose { intents: Vec::new() }, soon()).await.is_err());

    *two.double.log.lock() = Some(log_id(10));
    wait_until("the suspension ends", || one.history().allows_raft(2).is_ok()).await;
    assert_eq!(session(&mut entries, vec![request(Some(10), Some(11))]).await, [Ok(Ok(Some(log_id(11))))]);
    two.stop().await;
}

/// Returns the address of a proxy for one connection to `endpoint`. It forwards `rate` bytes a second, and passes
/// responses back while `answers` is true.
async fn slow_link(endpoint: &Endpoint, rate: usize, mut answers: watch::Receiver<bool>) -> Member {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let near = listener.local_addr().expect("an address");
    let far = endpoint.address;
    tokio::spawn(async move {
        let (mut from_near, mut to_near) = listener.accept().await?.0.into_split();
        let (mut from_far, mut to_far) = TcpStream::connect(far).await?.into_split();
        tokio::spawn(async move {
            let mut bytes = [0; 1_024];
            while let read @ 1.. = from_far.read(&mut bytes).await? {
                answers.wait_for(|&pass| pass).await.map(drop).map_err(io::Error::other)?;
                to_near.write_all(&bytes[..read]).await?;
            }
            io::Result::Ok(())
        });
        let mut bytes = vec![0; rate / 10];
        while let read @ 1.. = from_near.read(&mut bytes).await? {
            to_far.write_all(&bytes[..read]).await?;
            sleep(Duration::from_millis(100)).await;
        }
        io::Result::Ok(())
    });
    member(near)
}

#[tokio::test]
async fn a_megabyte_of_entries_gets_through_a_megabit_a_second() {
    let two = Endpoint::start(plain(2)).await;
    let answers = watch::Sender::new(true);
    let mut network = Peers::new(plain(1)).new_client(2, &slow_link(&two, 125_000, answers.subscribe()).await).await;
    assert_eq!(session(&mut network, vec![request(None, Some(9_000))]).await, [Ok(Ok(Some(log_id(9_000))))]);
    two.stop().await;
}

#[tokio::test]
async fn a_follower_hears_heartbeats_while_its_answer_is_on_the_way() {
    let two = Endpoint::start(plain(2)).await;
    let mut one = Peers::new(plain(1));
    let answers = watch::Sender::new(true);
    let mut network = one.new_heartbeat_client(2, &slow_link(&two, 125_000, answers.subscribe()).await).await;
    assert_eq!(session(&mut network, vec![request(None, None)]).await, [Ok(Ok(None))]);
    answers.send_replace(false);
    let beat = async {
        while two.double.requests.load(Ordering::Relaxed) < 4 {
            one.repeat_heartbeats();
            sleep(Duration::from_millis(50)).await;
        }
        answers.send_replace(true);
    };
    let both = async { tokio::join!(session(&mut network, vec![request(None, None)]), beat).0 };
    assert_eq!(timeout_at(soon(), both).await.expect("it hears them"), [Ok(Ok(None))], "one answer for openraft");
    two.stop().await;
}

#[tokio::test]
async fn a_heartbeat_without_a_response_ends_at_its_own_timeout() {
    let two = Endpoint::start(plain(2)).await;
    let answers = watch::Sender::new(true);
    let link = slow_link(&two, 125_000, answers.subscribe()).await;
    let mut network = Peers::new(plain(1)).new_heartbeat_client(2, &link).await;
    assert_eq!(session(&mut network, vec![request(None, None)]).await, [Ok(Ok(None))]);

    answers.send_replace(false);
    let limit = Duration::from_millis(50);
    let error = network.stream_append(stream::iter([request(None, None)]), RPCOption::new(limit)).await.err();
    assert_matches!(&error, Some(RPCError::Timeout(elapsed)) if elapsed.timeout == limit);
    two.stop().await;
}

#[tokio::test]
async fn votes_and_pre_votes_reach_the_peer() {
    let two = Endpoint::start(plain(2)).await;
    let one = two.caller(plain(1));
    let mut network = network(&one, &two).await;
    let ask = || VoteRequest::<TypeConfig>::new(Vote::new(3, 1), Some(log_id(2)));
    let granted = network.vote(ask(), option()).await.expect("an answer");
    assert!(granted.vote_granted);
    let pre = network.pre_vote(ask(), option()).await.expect("an answer");
    assert!(!pre.vote_granted, "the peer was asked, nothing was made up");
    two.stop().await;
}

#[tokio::test]
async fn an_unreachable_peer_returns_an_error_instead_of_a_vote() {
    let two = Endpoint::start(plain(2)).await;
    let one = two.caller(plain(1));
    let mut network = network(&one, &two).await;
    two.stop().await;
    let ask = || VoteRequest::<TypeConfig>::new(Vote::new(3, 1), None);
    assert!(network.vote(ask(), option()).await.is_err());
    assert!(network.pre_vote(ask(), option()).await.is_err());
    let answers = session(&mut network, vec![request(None, Some(1))]).await;
    assert_matches!(answers[..], [Err(RPCError::Unreachable(_))], "{answers:?}");
}
