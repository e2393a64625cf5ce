//! The sending side of append streams. Requests are pipelined, responses arrive in order, and one connection serves
//! many sessions. Each heartbeat is a session with a single request, so starting a session must be cheap.
//!
//! A session can end before all responses have arrived, so each message has its session's number.
//!
//! There are two kinds of conflict. `AppendError::Conflict` is Raft's normal response if the follower lacks the
//! preceding entry. `LinkError::Conflict` means that a node has lost or changed its data, and closes the connection.

use std::collections::VecDeque;
use std::future::Future as _;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_util::{FutureExt as _, Stream};
use openraft::raft::AppendError;
use tokio::task::JoinHandle;
use tokio::time::{Instant, Sleep};

use super::client::{Peer, Peers};
use super::framing::{Link, LinkError};
use super::history::Conflict;
use super::messages::{Append, AppendRequest, AppendResponse, AppendResult, LogId, Purpose, Vote, WIRE_FORMAT};
use super::rollback_guard::proves_loss;
use crate::host;

/// Maximum number of requests in flight on one connection. The receiver's queue has the same size.
pub(super) const MAX_IN_FLIGHT: usize = 64;
/// A connection is dropped if requests are pending and no response has arrived for this long. The timeout is longer
/// than a slow disk takes to sync.
pub(crate) const STALL_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout is extended by the time needed to transfer each request at this rate (256 kbit/s). The sender cannot
/// observe the transfer's progress, because the bytes sit in kernel and network buffers.
const MIN_BYTES_PER_SECOND: u32 = 32_000;
/// A connection that has been idle for this long is not reused, because the receiver is about to close it.
const IDLE_TIMEOUT: Duration = Duration::from_secs(120);

/// A request that was sent.
struct SentRequest {
    session: u64,
    vote: Vote,
    /// The entry that precedes those in the request.
    previous: Option<LogId>,
    /// The last entry that the peer was known to have when the request was sent.
    known: Option<LogId>,
    /// The time at which the request was sent, if it carried no entries. The response to such a request is used to
    /// measure the round-trip time.
    heartbeat: Option<Instant>,
    /// The size of the request.
    bytes: u32,
}

/// A response that has been matched to its request.
struct Response {
    session: u64,
    /// The result for openraft.
    result: Result<AppendResult, LinkError>,
}

/// An open connection, with the requests that still await a response, oldest first.
struct OpenLink {
    link: Link,
    unanswered: VecDeque<SentRequest>,
    /// The last time at which the peer responded or had no pending requests.
    last_answer: Instant,
}

/// The sending end of an append connection, which is opened on demand and kept for as long as it works.
pub(crate) struct Appender {
    peers: Peers,
    peer: Arc<Peer>,
    open: Option<OpenLink>,
    connecting: Option<JoinHandle<Result<Link, LinkError>>>,
    /// The number of the latest session.
    session: u64,
    /// True if the connection only carries heartbeats, and no entries.
    pub(super) is_for_heartbeats: bool,
}

impl Drop for Appender {
    fn drop(&mut self) {
        if let Some(connecting) = &self.connecting {
            connecting.abort();
        }
    }
}

impl Appender {
    pub(crate) fn new(peers: Peers, peer: Arc<Peer>) -> Self {
        Self { peers, peer, open: None, connecting: None, session: 0, is_for_heartbeats: false }
    }

    /// Starts a session that yields the responses to `requests` in order. It ends after the last request, the first
    /// conflict or higher vote, or an error.
    pub(crate) async fn session<S>(&mut self, requests: S) -> Result<Session<'_, S>, LinkError>
    where
        S: Stream<Item = AppendRequest> + Send + Unpin + 'static,
    {
        self.connect().await?;
        self.session += 1;
        Ok(Session { appender: self, requests: Some(requests), unanswered: 0, ended: false, stalled: None })
    }

    /// Opens the connection if necessary. Connecting continues in the background if the future is dropped, because a
    /// handshake may take longer than a heartbeat's timeout.
    async fn connect(&mut self) -> Result<(), LinkError> {
        if let Err(conflict) = self.peer.history.allows_raft(self.peer.node) {
            self.open = None;
            return Err(conflict);
        }
        if self.open.as_mut().is_some_and(|open| open.read_late_responses(&self.peer).is_ok()) {
            return Ok(());
        }

        self.open = None;
        if self.connecting.is_none() {
            self.peer.check_pause()?;
            let peer = Arc::clone(&self.peer);
            let local = self.peers.local().clone();
            self.connecting = Some(if self.is_for_heartbeats {
                host::spawn(async move { peer.connect(local, Purpose::Append).await })
            } else {
                host::spawn(async move { peer.connect_for_entries(local).await })
            });
        }

        let Some(connecting) = &mut self.connecting else { return Err(LinkError::Closed) };
        let connected = connecting.await.map_err(|error| LinkError::Io(error.to_string()));
        self.connecting = None;
        self.open = Some(OpenLink { link: connected??, unanswered: VecDeque::new(), last_answer: Instant::now() });
        Ok(())
    }

    fn disconnect(&mut self) {
        if self.open.take().is_some() {
            self.peer.record_failure();
        }
    }
}

impl OpenLink {
    /// Reads responses that arrived after their session ended. An error means that the connection is unusable.
    fn read_late_responses(&mut self, peer: &Peer) -> Result<(), LinkError> {
        while let Some(appended) = self.link.reader.expect::<AppendResponse>().now_or_never() {
            let response = self.take_answer(peer, appended?)?;
            if let Err(conflict @ LinkError::Conflict(_)) = response.result {
                return Err(conflict);
            }
        }

        if Instant::now() > self.deadline() || self.unanswered.len() >= MAX_IN_FLIGHT {
            return Err(LinkError::Slow("waiting for a response"));
        }
        Ok(())
    }

    /// Returns the time at which the connection is dropped unless a response arrives.
    fn deadline(&self) -> Instant {
        let limit = |next: &SentRequest| STALL_TIMEOUT + Duration::from_secs(next.bytes.into()) / MIN_BYTES_PER_SECOND;
        self.last_answer + self.unanswered.front().map_or(IDLE_TIMEOUT, limit)
    }

    fn send(&mut self, peer: &Peer, session: u64, request: AppendRequest) -> Result<(), LinkError> {
        peer.history.allows_raft(peer.node)?;
        if self.unanswered.is_empty() {
            self.last_answer = Instant::now();
        }

        let sent = SentRequest {
            session,
            vote: request.vote,
            previous: request.prev_log_id,
            known: peer.rollback_guard.lock().known(&request.vote),
            heartbeat: request.entries.is_empty().then(Instant::now),
            bytes: self.link.writer.put(WIRE_FORMAT, &Append { session, request })?,
        };
        self.unanswered.push_back(sent);
        Ok(())
    }

    /// Matches a response to its request and records what the peer acknowledged, even if the session has ended.
    fn take_answer(&mut self, peer: &Peer, appended: AppendResponse) -> Result<Response, LinkError> {
        let sent = self.unanswered.pop_front().ok_or(LinkError::Unexpected)?;
        if sent.session != appended.session {
            return Err(LinkError::Unexpected);
        }

        self.last_answer = Instant::now();
        if let Some(sent_at) = sent.heartbeat {
            peer.record_round_trip(sent_at.elapsed());
        }

        let result = match appended.result {
            Ok(result) if sent.reveals_loss(peer, &result) => {
                peer.history.suspend(peer.node, Conflict::LostEntries);
                Err(LinkError::Conflict(Conflict::LostEntries))
            }
            Ok(result) => Ok(result),
            Err(reason) => Err(LinkError::Io(reason)),
        };
        Ok(Response { session: sent.session, result })
    }
}

impl SentRequest {
    /// Records the peer's acknowledgement. Returns true if the peer has lost entries that it acknowledged earlier.
    fn reveals_loss(&self, peer: &Peer, result: &AppendResult) -> bool {
        let mut guard = peer.rollback_guard.lock();
        // Find an entry that the peer lacks according to this response.
        let missing = match result {
            Ok(stored) if *stored < self.previous => self.previous,
            Ok(stored) => {
                if let Some(stored) = stored {
                    guard.record_stored(&self.vote, *stored);
                }
                None
            }
            Err(AppendError::Conflict { log_id, .. }) => Some(*log_id),
            Err(AppendError::HigherVote(_)) => None,
        };
        missing.is_some_and(|missing| proves_loss(self.known, missing))
    }
}

/// One session of an [`Appender`].
pub(crate) struct Session<'a, S> {
    appender: &'a mut Appender,
    /// The request stream; `None` once it has ended.
    requests: Option<S>,
    /// Number of this session's requests that have no response yet.
    unanswered: usize,
    ended: bool,
    /// The timer for the oldest pending response.
    stalled: Option<Pin<Box<Sleep>>>,
}

impl<S> Stream for Session<'_, S>
where
    S: Stream<Item = AppendRequest> + Send + Unpin + 'static,
{
    type Item = Result<AppendResult, LinkError>;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let this = self.get_mut();
        if this.ended {
            return Poll::Ready(None);
        }

        let item = ready!(this.poll(context));
        match &item {
            Some(Ok(Ok(_))) => {}
            Some(Err(_)) => {
                this.ended = true;
                this.appender.disconnect();
            }
            // The peer has reported a conflict or a higher vote, or the requests have ended. The connection stays
            // usable.
            Some(Ok(Err(_))) | None => this.ended = true,
        }
        Poll::Ready(item)
    }
}

impl<S> Session<'_, S>
where
    S: Stream<Item = AppendRequest> + Send + Unpin + 'static,
{
    /// Ends the session and closes the connection, which discards the requests in flight. Returns the error that the
    /// stream should yield as its last item, or `None` if it has already ended.
    pub(super) fn abort(&mut self) -> Option<Result<AppendResult, LinkError>> {
        if self.ended {
            return None;
        }
        self.ended = true;
        self.appender.disconnect();
        Some(Err(LinkError::Slow("catching up from the log")))
    }

    fn poll(&mut self, context: &mut Context<'_>) -> Poll<Option<Result<AppendResult, LinkError>>> {
        if let Err(error) = self.poll_send(context) {
            return Poll::Ready(Some(Err(error)));
        }
        match self.poll_answer(context) {
            Poll::Pending => {}
            ready => return ready.map(Some),
        }

        if self.unanswered == 0 {
            self.stalled = None;
            return if self.requests.is_none() { Poll::Ready(None) } else { Poll::Pending };
        }
        self.poll_stalled(context).map(|()| Some(Err(LinkError::Slow("waiting for a response"))))
    }

    /// Sends the requests that are ready, up to the in-flight limit.
    fn poll_send(&mut self, context: &mut Context<'_>) -> Result<(), LinkError> {
        let Appender { peer, open, session, .. } = &mut *self.appender;
        let open = open.as_mut().ok_or(LinkError::Closed)?;
        while let Some(requests) = &mut self.requests {
            if open.unanswered.len() >= MAX_IN_FLIGHT {
                break;
            }
            match open.link.writer.poll_ready(context) {
                Poll::Ready(room) => room?,
                Poll::Pending => break,
            }

            match Pin::new(requests).poll_next(context) {
                Poll::Ready(Some(request)) => {
                    open.send(peer, *session, request)?;
                    self.unanswered += 1;
                }
                Poll::Ready(None) => self.requests = None,
                Poll::Pending => break,
            }
        }

        match open.link.writer.poll_flush(context) {
            Poll::Ready(flushed) => flushed,
            Poll::Pending => Ok(()),
        }
    }

    /// Polls for the next response that belongs to this session.
    fn poll_answer(&mut self, context: &mut Context<'_>) -> Poll<Result<AppendResult, LinkError>> {
        let Appender { peer, open, session, .. } = &mut *self.appender;
        let Some(open) = open.as_mut() else { return Poll::Ready(Err(LinkError::Closed)) };
        loop {
            let appended = match ready!(open.link.reader.poll_read::<AppendResponse>(WIRE_FORMAT, context)) {
                Ok(Some(appended)) => appended,
                Ok(None) => return Poll::Ready(Err(LinkError::Closed)),
                Err(error) => return Poll::Ready(Err(error)),
            };

            match open.take_answer(peer, appended) {
                Ok(response) if response.session == *session => {
                    self.unanswered = self.unanswered.saturating_sub(1);
                    return Poll::Ready(response.result);
                }
                // A late response to an earlier session only matters if it shows that the peer has lost data.
                Ok(Response { result: Err(conflict @ LinkError::Conflict(_)), .. }) => {
                    return Poll::Ready(Err(conflict));
                }
                Ok(_) => {}
                Err(error) => return Poll::Ready(Err(error)),
            }
        }
    }

    /// Becomes ready if requests are pending and no response has arrived for too long.
    fn poll_stalled(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let end = self.appender.open.as_ref().map_or_else(Instant::now, OpenLink::deadline);
        let sleep = self.stalled.get_or_insert_with(|| Box::pin(tokio::time::sleep_until(end)));
        if sleep.deadline() != end {
            sleep.as_mut().reset(end);
        }
        sleep.as_mut().poll(context)
    }
}
