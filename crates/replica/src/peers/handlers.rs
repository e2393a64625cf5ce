//! Serves established connections. On an append stream, responses are sent in request order. Responses to calls are
//! sent as soon as they are ready.
//!
//! An append connection carries Raft log entries, which are passed to openraft as a stream. The leader sends requests
//! without waiting, and labels each with the number of its session. Once a request fails, the rest of its session is
//! answered with errors, and the next session gets a new stream.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{FutureExt as _, StreamExt as _};
use openraft::base::BoxStream;
use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::append::MAX_IN_FLIGHT;
use super::framing::{Link, LinkError, Writer};
use super::messages::{
    Append, AppendRequest, AppendResponse, AppendResult, PeerCall, PeerReply, Purpose, Request, RequestBody, Response,
    ResponseBody, WIRE_FORMAT,
};
use super::server::ServerState;
use super::{HandlerError, RequestHandler};
use crate::host;

/// Idle timeout of a connection. The peer reconnects when it needs to.
const IDLE_TIMEOUT: Duration = Duration::from_secs(600);
/// Maximum number of concurrent calls on one connection. Further calls get a busy response.
const MAX_CALLS: usize = 1_024;
/// Maximum duration of a call, regardless of the caller's timeout.
const MAX_CALL_TIME: Duration = Duration::from_secs(60);
/// The error for requests that are dropped because an earlier request failed.
const DROPPED: &str = "an earlier request on this stream failed";

/// An active append stream into openraft.
struct AppendStream {
    requests: mpsc::Sender<AppendRequest>,
    answers: BoxStream<'static, Result<AppendResult, HandlerError>>,
}

/// One append connection.
struct AppendConnection<'a, I> {
    state: &'a ServerState<I>,
    from: u64,
    running: Option<AppendStream>,
    /// The sessions of the requests that the active stream has not responded to yet.
    waiting: VecDeque<u64>,
    /// The session whose stream failed. Its remaining requests are dropped.
    failed: Option<u64>,
}

/// Serves an append connection until it ends.
pub(super) async fn serve_appends<I: RequestHandler>(
    state: &ServerState<I>,
    link: &mut Link,
    from: u64,
) -> Result<(), LinkError> {
    let mut appends = AppendConnection { state, from, running: None, waiting: VecDeque::new(), failed: None };
    let Link { reader, writer } = link;
    loop {
        let has_room = appends.waiting.len() < MAX_IN_FLIGHT;
        host::select! {
            append = timeout(IDLE_TIMEOUT, reader.read::<Append>(WIRE_FORMAT)), if has_room => {
                match append.unwrap_or(Err(LinkError::Slow("waiting for the next request")))? {
                    Some(append) => appends.forward(append, writer).await?,
                    None => return Ok(()),
                }
            }
            answer = next_answer(&mut appends.running) => appends.send_answer(answer, writer).await?,
        }

        // Send all responses that are ready in one flush.
        while let Some(answer) = next_answer(&mut appends.running).now_or_never() {
            appends.send_answer(answer, writer).await?;
        }
        writer.flush().await?;
    }
}

async fn next_answer(running: &mut Option<AppendStream>) -> Option<Result<AppendResult, HandlerError>> {
    match running {
        Some(running) => running.answers.next().await,
        None => std::future::pending().await,
    }
}

impl<I: RequestHandler> AppendConnection<'_, I> {
    /// Passes a request to the node, in the current stream or a new one.
    async fn forward(&mut self, Append { session, request }: Append, writer: &mut Writer) -> Result<(), LinkError> {
        self.state.admit(self.from, Purpose::Append)?;
        self.state.peers.history().allows_raft(self.from)?;
        if self.failed == Some(session) {
            let result = Err(DROPPED.to_owned());
            return writer.feed(WIRE_FORMAT, &AppendResponse { session, result }).await;
        }

        let running = self.running.get_or_insert_with(|| {
            let (requests, mut incoming) = mpsc::channel(MAX_IN_FLIGHT);
            let incoming = futures_util::stream::poll_fn(move |context| incoming.poll_recv(context));
            AppendStream { requests, answers: self.state.handler.append(self.from, Box::pin(incoming)) }
        });
        self.waiting.push_back(session);
        // The channel is as large as the in-flight limit, so it has space. If the stream has ended, that is reported
        // through its responses.
        drop(running.requests.try_send(request));
        Ok(())
    }

    /// Sends a response to the peer. A failure ends the stream, and its remaining requests are dropped.
    async fn send_answer(
        &mut self,
        answer: Option<Result<AppendResult, HandlerError>>,
        writer: &mut Writer,
    ) -> Result<(), LinkError> {
        let Some(session) = self.waiting.pop_front() else {
            // No request is waiting: the stream ended on its own.
            self.running = None;
            return Ok(());
        };

        let (result, stopped) = match answer {
            Some(Ok(result)) => (Ok(result), None),
            Some(Err(stopped)) => (Err(stopped.to_string()), Some(stopped)),
            None => (Err("the stream ended".to_owned()), None),
        };
        let succeeded = matches!(result, Ok(Ok(_)));
        writer.feed(WIRE_FORMAT, &AppendResponse { session, result }).await?;
        if succeeded {
            return Ok(());
        }

        self.running = None;
        self.failed = Some(session);
        for session in std::mem::take(&mut self.waiting) {
            let result = Err(DROPPED.to_owned());
            writer.feed(WIRE_FORMAT, &AppendResponse { session, result }).await?;
        }

        // If this node has stopped, the connection ends too.
        match stopped {
            Some(stopped) => {
                writer.flush().await?;
                Err(stopped.into())
            }
            None => Ok(()),
        }
    }
}

/// Serves a call connection until it ends. A connection that was opened for joining only accepts join requests.
pub(super) async fn serve_calls<I: RequestHandler>(
    state: &Arc<ServerState<I>>,
    link: &mut Link,
    from: u64,
    purpose: Purpose,
) -> Result<(), LinkError> {
    let Link { reader, writer } = link;
    let (responses, mut finished) = mpsc::channel::<Response>(MAX_CALLS);
    let permits = Arc::new(Semaphore::new(MAX_CALLS));
    // Dropping the set cancels the calls that are still running when the connection closes.
    let mut running_calls = JoinSet::new();

    let read = async {
        loop {
            let request = timeout(IDLE_TIMEOUT, reader.read::<Request>(WIRE_FORMAT)).await;
            let Some(request) = request.unwrap_or(Err(LinkError::Slow("waiting for the next call")))? else {
                return Ok::<(), LinkError>(());
            };
            // Remove the finished calls from the set.
            while running_calls.try_join_next().is_some() {}
            state.admit(from, purpose)?;

            let state = Arc::clone(state);
            let responses = responses.clone();
            let id = request.id;

            // A peer whose data conflicts with this node's may only ask for status and comparisons. Even a ping is
            // refused, because its response would confirm the peer's leadership.
            if !request.body.is_diagnostic()
                && let Err(conflict) = state.peers.history().allows_raft(from)
            {
                let body = ResponseBody::Failed(conflict.to_string());
                responses.send(Response { id, body }).await.map_err(|_gone| LinkError::Closed)?;
                continue;
            }
            if matches!(request.body, RequestBody::Ping) {
                let body = ResponseBody::Pong(state.handler.followed_leader());
                responses.send(Response { id, body }).await.map_err(|_gone| LinkError::Closed)?;
                continue;
            }

            let Ok(permit) = Arc::clone(&permits).try_acquire_owned() else {
                let body = ResponseBody::Reply(PeerReply::Busy);
                responses.send(Response { id, body }).await.map_err(|_gone| LinkError::Closed)?;
                continue;
            };
            host::spawn_in(&mut running_calls, async move {
                let limit = Duration::from_millis(request.within_ms.into()).min(MAX_CALL_TIME);
                let answered = timeout(limit, handle_request(&state, from, purpose, request.body)).await;
                // Send nothing after a timeout, because the caller has already given up.
                if let Ok(body) = answered {
                    drop(responses.send(Response { id, body }).await);
                }
                drop(permit);
            });
        }
    };

    let write = async {
        while let Some(first) = finished.recv().await {
            writer.feed(WIRE_FORMAT, &first).await?;
            while let Ok(more) = finished.try_recv() {
                writer.feed(WIRE_FORMAT, &more).await?;
            }
            writer.flush().await?;
        }
        Ok(())
    };

    host::select! {
        ended = read => ended,
        ended = write => ended,
    }
}

async fn handle_request<I: RequestHandler>(
    state: &ServerState<I>,
    from: u64,
    purpose: Purpose,
    body: RequestBody,
) -> ResponseBody {
    let handler = &state.handler;
    let response = match body {
        RequestBody::Call(call) if purpose == Purpose::Join => match &call {
            PeerCall::Join { node, .. } if *node == from => Ok(ResponseBody::Reply(handler.call(from, call).await)),
            _ => Ok(ResponseBody::Failed("a node may only send its own join request on this connection".to_owned())),
        },
        _ if purpose == Purpose::Join => {
            Ok(ResponseBody::Failed("only a join request is allowed on this connection".to_owned()))
        }
        RequestBody::Ping => Ok(ResponseBody::Pong(handler.followed_leader())),
        RequestBody::Vote(request) => handler.vote(request).await.map(ResponseBody::Vote),
        RequestBody::PreVote(request) => handler.pre_vote(request).await.map(ResponseBody::Vote),
        RequestBody::Transfer(request) => handler.transfer_leader(request).await.map(ResponseBody::Transfer),
        RequestBody::Call(call) => Ok(ResponseBody::Reply(handler.call(from, call).await)),
    };
    response.unwrap_or_else(|HandlerError(reason)| ResponseBody::Failed(reason))
}
