//! The RPC connection to a peer. Requests are multiplexed, and responses may arrive in any order. The connection is
//! opened on demand and reopened after a failure. Pings detect a dead peer and measure the round-trip time.
//!
//! A request from a newer message set than the connection's fails without being sent.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, MissedTickBehavior, interval, timeout, timeout_at};

use super::client::{CallError, LocalNode, Peer, Peers};
use super::connect::connect;
use super::framing::{Link, LinkError, Reader, Writer};
use super::messages::{PeerCall, PeerReply, Purpose, Request, RequestBody, Response, ResponseBody, WIRE_FORMAT};
use crate::host;

/// Maximum number of requests queued for one connection. Further requests fail without being sent.
const MAX_QUEUED_CALLS: usize = 1_024;
/// Interval between pings.
const PING_INTERVAL: Duration = Duration::from_secs(1);
/// A connection is considered dead after this long without a message. This spans several ping intervals.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(4);

/// A request to send, and the channel for its response.
pub(super) struct Job {
    body: RequestBody,
    deadline: Instant,
    reply: oneshot::Sender<Result<ResponseBody, RequestError>>,
}

/// Describes why a request got no response.
enum RequestError {
    /// The request was not sent.
    NotSent(LinkError),
    /// The request may have reached the peer.
    Lost(LinkError),
}

/// Requests that were sent, by their ids.
#[derive(Default)]
struct PendingRequests {
    /// The id of the latest request.
    last_id: u64,
    waiting: HashMap<u64, oneshot::Sender<Result<ResponseBody, RequestError>>>,
    /// The time at which each unanswered ping was sent.
    pings: HashMap<u64, Instant>,
}

impl Peers {
    /// Sends a request over the peer's call connection, and waits for the response.
    pub(crate) async fn request(
        &self,
        peer: &Arc<Peer>,
        body: RequestBody,
        deadline: Instant,
    ) -> Result<ResponseBody, CallError> {
        let node = peer.node;
        let (reply, answer) = oneshot::channel();
        self.enqueue(peer, Job { body, deadline, reply })
            .map_err(|reason| CallError::Unreachable { node, reason: reason.to_string() })?;

        let Ok(received) = timeout_at(deadline, answer).await else { return Err(CallError::Deadline { node }) };
        match received.unwrap_or(Err(RequestError::Lost(LinkError::Closed))) {
            Ok(ResponseBody::Failed(reason)) => Err(CallError::Lost { node, reason }),
            Ok(body) => Ok(body),
            Err(RequestError::NotSent(error)) => Err(CallError::Unreachable { node, reason: error.to_string() }),
            Err(RequestError::Lost(error)) => Err(CallError::Lost { node, reason: error.to_string() }),
        }
    }

    /// Passes the job to the open connection, or to a new one.
    fn enqueue(&self, peer: &Arc<Peer>, job: Job) -> Result<(), LinkError> {
        // A peer whose data conflicts with this node's only gets requests for its status and for comparisons.
        if !job.body.is_diagnostic() {
            peer.history.allows_raft(peer.node)?;
        }

        let mut calls = peer.calls.lock();
        let open = match calls.take().filter(|open| !open.is_closed()) {
            Some(open) => open,
            None => self.open_calls(peer)?,
        };
        let queued = open.try_send(job);
        *calls = Some(open);
        queued.map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => LinkError::Slow("queueing a call"),
            mpsc::error::TrySendError::Closed(_) => LinkError::Closed,
        })
    }

    fn open_calls(&self, peer: &Arc<Peer>) -> Result<mpsc::Sender<Job>, LinkError> {
        peer.check_pause()?;
        let (open, jobs) = mpsc::channel(MAX_QUEUED_CALLS);
        // The caller may be a slow request, but the connection outlives it and then also carries votes and writes.
        host::spawn_on(self.runtime(), run(self.local().clone(), Arc::clone(peer), jobs));
        Ok(open)
    }

    /// Asks `node` at `address` to add this node, which is not a member yet, to the cluster.
    ///
    /// # Errors
    /// Fails if there is no response before `deadline`.
    pub async fn join(
        &self,
        node: u64,
        address: &str,
        call: PeerCall,
        deadline: Instant,
    ) -> Result<PeerReply, CallError> {
        let local = self.local().clone();
        let exchange = async {
            let mut link = connect(local, node, address.to_owned(), Purpose::Join, Arc::default())
                .await
                .map_err(|error| CallError::Unreachable { node, reason: error.to_string() })?;

            let request = Request { id: 1, within_ms: remaining_ms(deadline), body: RequestBody::Call(call) };
            let answered = async {
                link.writer.send(WIRE_FORMAT, &request).await?;
                link.reader.expect::<Response>().await
            };
            answered.await.map_err(|error| CallError::Lost { node, reason: error.to_string() })
        };

        let response = timeout_at(deadline, exchange).await.unwrap_or(Err(CallError::Deadline { node }))?;
        as_reply(node, response.body)
    }
}

/// Extracts the reply to a call from a response.
pub(super) fn as_reply(node: u64, body: ResponseBody) -> Result<PeerReply, CallError> {
    match body {
        ResponseBody::Reply(reply) => Ok(reply),
        ResponseBody::Failed(reason) => Err(CallError::Lost { node, reason }),
        ResponseBody::Pong(_) | ResponseBody::Vote(_) | ResponseBody::Transfer(_) => {
            Err(CallError::Lost { node, reason: LinkError::Unexpected.to_string() })
        }
    }
}

fn remaining_ms(deadline: Instant) -> u32 {
    let left = deadline.saturating_duration_since(Instant::now()).as_millis();
    u32::try_from(left).unwrap_or(u32::MAX).max(1)
}

/// Runs one connection until it fails or all senders of `jobs` are dropped.
async fn run(local: LocalNode, peer: Arc<Peer>, mut jobs: mpsc::Receiver<Job>) {
    let pending = Mutex::new(PendingRequests::default());
    let error = match peer.connect(local, Purpose::Calls).await {
        Ok(Link { reader, writer }) => {
            peer.is_connected.store(true, Ordering::Relaxed);

            let error = host::select! {
                error = send_requests(&pending, &mut jobs, writer) => error,
                error = read_responses(&peer, &pending, reader) => error,
            };

            peer.is_connected.store(false, Ordering::Relaxed);
            if error != LinkError::Closed {
                tracing::info!(node = peer.node, %error, "lost the RPC connection to a peer");
            }
            peer.record_failure();
            error
        }
        Err(error) => error,
    };

    // Requests that were sent may have been executed, but those that are still queued are safe to retry.
    for reply in std::mem::take(&mut pending.lock().waiting).into_values() {
        // Sending fails when the caller is no longer waiting, which is fine.
        drop(reply.send(Err(RequestError::Lost(error.clone()))));
    }
    jobs.close();
    while let Some(job) = jobs.recv().await {
        drop(job.reply.send(Err(RequestError::NotSent(error.clone()))));
    }
}

/// Sends queued requests and periodic pings.
async fn send_requests(
    pending: &Mutex<PendingRequests>,
    jobs: &mut mpsc::Receiver<Job>,
    mut writer: Writer,
) -> LinkError {
    let mut ping = interval(PING_INTERVAL);
    ping.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        let request = host::select! {
            job = jobs.recv() => match job {
                Some(job) => pending.lock().register(job),
                None => return LinkError::Closed,
            },
            _ = ping.tick() => Some(pending.lock().ping()),
        };
        let Some(request) = request else { continue };
        if let Err(error) = send(pending, jobs, &mut writer, request).await {
            return error;
        }
    }
}

/// Sends a request together with all others that are queued.
async fn send(
    pending: &Mutex<PendingRequests>,
    jobs: &mut mpsc::Receiver<Job>,
    writer: &mut Writer,
    request: Request,
) -> Result<(), LinkError> {
    let mut next = Some(request);
    while let Some(request) = next {
        match writer.feed(WIRE_FORMAT, &request).await {
            Err(error @ LinkError::TooLong(_)) => pending.lock().refuse(request.id, error),
            other => other?,
        }
        next = std::iter::from_fn(|| jobs.try_recv().ok()).find_map(|job| pending.lock().register(job));
    }
    timeout(SILENCE_TIMEOUT, writer.flush()).await.unwrap_or(Err(LinkError::Slow("sending")))
}

/// Passes every response to the caller that is waiting for it.
async fn read_responses(peer: &Peer, pending: &Mutex<PendingRequests>, mut reader: Reader) -> LinkError {
    loop {
        let response: Response = match timeout(SILENCE_TIMEOUT, reader.expect()).await {
            Ok(Ok(response)) => response,
            Ok(Err(error)) => return error,
            Err(_) => return LinkError::Slow("waiting for a ping response"),
        };

        let mut pending = pending.lock();
        if let Some(sent_at) = pending.pings.remove(&response.id) {
            peer.record_round_trip(sent_at.elapsed());
        } else if let Some(reply) = pending.waiting.remove(&response.id) {
            drop(reply.send(Ok(response.body)));
        }
    }
}

impl PendingRequests {
    /// Registers a job and returns its request, or `None` if the caller is gone.
    fn register(&mut self, job: Job) -> Option<Request> {
        if job.reply.is_closed() {
            return None;
        }

        self.last_id += 1;
        self.waiting.insert(self.last_id, job.reply);
        Some(Request { id: self.last_id, within_ms: remaining_ms(job.deadline), body: job.body })
    }

    /// Creates a ping, and discards the requests whose callers are gone.
    fn ping(&mut self) -> Request {
        self.waiting.retain(|_, reply| !reply.is_closed());
        self.last_id += 1;
        self.pings.insert(self.last_id, Instant::now());
        Request { id: self.last_id, within_ms: 0, body: RequestBody::Ping }
    }

    fn refuse(&mut self, id: u64, error: LinkError) {
        if let Some(reply) = self.waiting.remove(&id) {
            drop(reply.send(Err(RequestError::NotSent(error))));
        }
    }
}
