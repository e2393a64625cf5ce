//! The accept loop, with connection limits, TLS, timeouts and graceful shutdown, which `warp::serve` does not provide.
//!
//! `accept` takes each connection from the backlog, and `admit` checks the limits and spawns a task for it. In that
//! task, `connect` performs the TLS handshake, and `serve` lets hyper handle requests until the connection ends.
//!
//! An admitted connection holds a *slot*, which counts against the limits and records the *load*, or how close the node
//! was to them. The *write batcher* collects small responses and sends them together. See the modules `backlog`,
//! `limits` and `write_batching`.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use ::metrics::{counter, gauge};
use futures_util::future::{Either, ready};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use hyper::body::{Body as _, Incoming};
use hyper::header::CONTENT_LENGTH;
use hyper::service::service_fn;
use hyper::{Method, Version};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use quartermaster_api::shedding::Load;
use quartermaster_replica::metrics;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_util::task::AbortOnDropHandle;
use tower_service::Service as _;

use super::backlog::Backlog;
use super::connection::{IdleTracker, StallLimitedStream};
use super::filters::{ConnectionInfo, no_path, routes};
use super::limits::{ConnectionLimiter, ConnectionSlot, LimitReached, Limits};
use super::response_body::ResponseBody;
use super::tls::Tls;
use super::write_batching::{Socket, WriteBatcher};
use super::{ListenerKind, ServerState};

/// Delay after a failed `accept`, so that running out of file descriptors does not cause a busy loop.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// Maximum number of connections to the metrics port.
const MAX_METRICS_CONNECTIONS: usize = 64;
/// Maximum number of bytes that are read and discarded from a plain HTTP request on the TLS port.
const MAX_DISCARDED_BYTES: u64 = 64 << 10;
/// Timeout for responding to a plain HTTP request on the TLS port.
const PLAIN_HTTP_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of open streams on one HTTP/2 connection.
const MAX_STREAMS: u32 = 100;
/// The receive window of an HTTP/2 stream, which is the most that the node buffers of a body that it does not read yet.
/// With a smaller one, a full batch from another continent would not arrive in time.
const STREAM_WINDOW_BYTES: u32 = 256 << 10;
/// The idle timeout of an HTTP/2 connection, as a multiple of the request head timeout. On HTTP/1 the two timeouts are
/// equal, because the wait for the next request counts toward the head timeout.
const IDLE_FACTOR: u32 = 12;
/// For this long after connections last arrived too fast, the API is told that the node is overloaded.
const BACKLOG_MEMORY: Duration = Duration::from_secs(10);

/// A running listener.
pub struct Listener {
    /// The bound address.
    pub address: SocketAddr,
    /// The accept loop, unless its failure has been reported.
    task: Option<JoinHandle<()>>,
    stop: watch::Sender<bool>,
}

impl Listener {
    /// Binds the address and serves connections on `runtime` until the listener is stopped.
    ///
    /// # Errors
    /// Fails if the address cannot be bound.
    pub async fn start(
        state: Arc<ServerState>,
        kind: ListenerKind,
        address: SocketAddr,
        tls: Option<Tls>,
        runtime: &Handle,
    ) -> io::Result<Listener> {
        // A socket is registered with the runtime that creates it, so it must be bound on `runtime`.
        let listener = runtime.spawn(async move { Backlog::bind(address) }).await.map_err(io::Error::other)??;
        let address = listener.local_addr()?;

        let (stop, stopping) = watch::channel(false);
        // Batching only helps if all connections share one thread.
        let batcher = (runtime.runtime_flavor() == RuntimeFlavor::CurrentThread).then(Arc::default);
        let task = runtime.spawn(run(Acceptor { state, kind, tls, stopping, batcher, backlogged_at: None }, listener));
        Ok(Listener { address, task: Some(task), stop })
    }

    /// Waits until the listener ends without having been stopped, and returns the cause. A panic in a request only ends
    /// that request's connection. This method is cancel safe.
    pub async fn failed(&mut self) -> String {
        let Some(task) = &mut self.task else { return std::future::pending().await };
        let ended = task.await;
        self.task = None;
        ended.map_or_else(|error| error.to_string(), |()| "it ended unexpectedly".to_owned())
    }

    /// Stops accepting connections, waits up to [`Limits::drain`] for running requests, then closes the remaining
    /// connections.
    pub async fn stop(self) {
        self.stop.send_replace(true);
        if let Some(task) = self.task
            && let Err(error) = task.await
        {
            tracing::error!(%error, address = %self.address, "a listener failed");
        }
    }
}

/// The state of the accept loop. Each connection gets a copy.
#[derive(Clone)]
struct Acceptor {
    state: Arc<ServerState>,
    kind: ListenerKind,
    tls: Option<Tls>,
    stopping: watch::Receiver<bool>,
    batcher: Option<Arc<WriteBatcher>>,
    /// The last time at which connections arrived faster than they were served.
    backlogged_at: Option<Instant>,
}

/// Runs the accept loop and the write batcher's tasks. If one of them ends or panics, so does this function.
async fn run(acceptor: Acceptor, backlog: Backlog) {
    let Some(batcher) = acceptor.batcher.clone() else { return accept(acceptor, backlog).await };

    let helper = acceptor.state.context.offload.run(Arc::clone(&batcher).run_helper());
    let sender = AbortOnDropHandle::new(tokio::spawn(batcher.run()));
    tokio::select! {
        () = accept(acceptor, backlog) => {}
        () = helper => {}
        sent = sender => sent.expect("the write batcher failed"),
    }
}

async fn accept(mut acceptor: Acceptor, mut backlog: Backlog) {
    let mut stopping = acceptor.stopping.clone();
    let limiter = match acceptor.kind {
        ListenerKind::Api => acceptor.state.connections.clone(),
        // A separate limiter keeps probes and scrapes working when the API has reached its connection limit.
        ListenerKind::Metrics => ConnectionLimiter::default(),
    };

    let mut connections = JoinSet::new();
    loop {
        let free_slots = acceptor.state.limits.connections.saturating_sub(limiter.count());
        let accepted = tokio::select! {
            () = stop_requested(&mut stopping) => break,
            accepted = backlog.accept(free_slots) => accepted,
        };
        // Finished tasks would otherwise accumulate in the set.
        while connections.try_join_next().is_some() {}

        if acceptor.kind == ListenerKind::Api && backlog.is_persistent() {
            acceptor.backlogged_at = Some(Instant::now());
            let replica = &acceptor.state.context.replica;
            replica.record_overload(format_args!("connections are arriving faster than its CPU can serve them"));
        }

        match accepted {
            Ok((stream, peer)) => admit(&acceptor, &limiter, &mut connections, stream, peer.ip()),
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection");
                sleep(ACCEPT_PAUSE).await;
            }
        }
    }

    // Refuse new connections, and give the open ones time to finish.
    drop(backlog);
    let drained = async { while connections.join_next().await.is_some() {} };
    if timeout(acceptor.state.limits.drain, drained).await.is_err() {
        connections.shutdown().await;
    }
}

/// Waits until the listener is told to stop or the [`Listener`] handle is dropped.
async fn stop_requested(stopping: &mut watch::Receiver<bool>) {
    if stopping.wait_for(|stop| *stop).await.is_err() {
        tracing::debug!("a listener was dropped without being stopped");
    }
}

/// Serves a connection, or closes it at once if a connection limit is reached.
fn admit(acceptor: &Acceptor, limiter: &ConnectionLimiter, tasks: &mut JoinSet<()>, stream: TcpStream, peer: IpAddr) {
    let limits = match acceptor.kind {
        ListenerKind::Api => acceptor.state.limits.clone(),
        ListenerKind::Metrics => Limits { connections: MAX_METRICS_CONNECTIONS, ..acceptor.state.limits.clone() },
    };
    let slot = match limiter.acquire(peer.to_canonical(), &limits) {
        Ok(slot) => slot,
        Err(limit) => {
            counter!(metrics::HTTP_REFUSED_CONNECTIONS, "limit" => limit.name()).increment(1);
            if acceptor.kind == ListenerKind::Api {
                let setting = if limit == LimitReached::Total { "connections" } else { "connections_per_address" };
                let effect =
                    format_args!("refusing connections from {}, because `{setting}` is reached", peer.to_canonical());
                acceptor.state.context.replica.record_overload(effect);
            }
            return;
        }
    };

    let acceptor = acceptor.clone();
    tasks.spawn(async move {
        gauge!(metrics::HTTP_CONNECTIONS).increment(1.0);
        let _open = OpenConnection;
        connect(acceptor, stream, peer, &slot).await;
    });
}

/// A guard that decrements the gauge of open connections when dropped.
struct OpenConnection;

impl Drop for OpenConnection {
    fn drop(&mut self) {
        gauge!(metrics::HTTP_CONNECTIONS).decrement(1.0);
    }
}

async fn connect(acceptor: Acceptor, stream: TcpStream, peer: IpAddr, slot: &ConnectionSlot) {
    if let Err(error) = stream.set_nodelay(true) {
        tracing::debug!(%error, "a connection was closed before it was served");
        return;
    }

    let deadline = Instant::now() + slot.limits.handshake;
    if acceptor.tls.is_some() && speaks_plain_http(&stream, deadline).await {
        reject_plain_http(stream).await;
        return;
    }

    let stream = Socket::new(stream, acceptor.batcher.clone());
    match acceptor.tls.clone() {
        None => serve(acceptor, stream, peer, slot).await,
        Some(tls) => match timeout_at(deadline, tls.accept(stream)).await {
            Ok(Ok(stream)) => serve(acceptor, stream, peer, slot).await,
            Ok(Err(error)) => tracing::debug!(peer = %peer.to_canonical(), %error, "the TLS handshake failed"),
            Err(_elapsed) => tracing::debug!(peer = %peer.to_canonical(), "the TLS handshake timed out"),
        },
    }
}

/// Returns true if the client's first byte is a letter, as in an HTTP method. A TLS handshake starts with byte 22.
async fn speaks_plain_http(stream: &TcpStream, deadline: Instant) -> bool {
    let mut first = [0];
    matches!(timeout_at(deadline, stream.peek(&mut first)).await, Ok(Ok(1))) && first[0].is_ascii_uppercase()
}

/// Tells a plain HTTP client to use HTTPS. Otherwise the handshake would fail, and the client would only see a
/// connection reset.
async fn reject_plain_http(mut stream: TcpStream) {
    let text = "this port speaks HTTPS: use https:// in the address\n";
    let response = format!(
        "HTTP/1.1 400 Bad Request\r\ncontent-type: text/plain; charset=utf-8\r\ncontent-length: {}\r\nconnection: close\r\n\r\n{text}",
        text.len()
    );

    let sent = async {
        stream.write_all(response.as_bytes()).await?;
        stream.shutdown().await?;
        // Closing a socket with unread bytes resets the connection, possibly before the client has read the response.
        tokio::io::copy(&mut stream.take(MAX_DISCARDED_BYTES), &mut tokio::io::sink()).await
    };
    if let Ok(Err(error)) = timeout(PLAIN_HTTP_TIMEOUT, sent).await {
        tracing::debug!(%error, "a plain HTTP client disconnected early");
    }
}

fn protocol(slot: &ConnectionSlot) -> auto::Builder<TokioExecutor> {
    let limits = &slot.limits;
    let mut builder = auto::Builder::new(TokioExecutor::new());
    builder
        .http1()
        .keep_alive(slot.initial_load < Load::Reserve)
        // The connection's idle timeout replaces this timer. See the `connection` module.
        .header_read_timeout(None)
        // `max_headers` keeps its default of 100: if it is set, hyper allocates the headers' buffer for each request.
        // `half_close` stays off: with it, hyper does not notice a client that disconnects while it waits for a seat,
        // and the seat would be granted to a client that is gone.
        .max_buf_size(limits.head_bytes.max(8192));
    builder
        .http2()
        .timer(TokioTimer::new())
        .max_header_list_size(u32::try_from(limits.head_bytes).unwrap_or(u32::MAX))
        .max_concurrent_streams(MAX_STREAMS)
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        // With a smaller window, large requests that wait for room would block the small ones on their connection.
        .initial_connection_window_size(MAX_STREAMS * STREAM_WINDOW_BYTES)
        .keep_alive_interval(limits.head)
        .keep_alive_timeout(limits.head);
    builder
}

async fn serve<T>(acceptor: Acceptor, stream: T, peer: IpAddr, slot: &ConnectionSlot)
where
    T: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let Acceptor { state, kind, mut stopping, backlogged_at, .. } = acceptor;
    let limits = &slot.limits;
    let idle = Arc::new(IdleTracker::new());

    let filters = warp::service(routes(kind));
    let request_tracker = Arc::clone(&idle);
    let head_timeout = limits.head;
    let service = service_fn(move |mut request: hyper::Request<Incoming>| {
        // On HTTP/1, idle time counts toward the next request's head timeout. HTTP/2 may be idle for longer.
        let may_idle = request.version() == Version::HTTP_2 && slot.initial_load == Load::Normal;
        let idle_timeout = if may_idle { head_timeout * IDLE_FACTOR } else { head_timeout };
        let running = request_tracker.begin(idle_timeout);

        let is_head = request.method() == Method::HEAD;
        let response = if request.uri().path_and_query().is_some() && request.method() != Method::CONNECT {
            let has_body = !request.body().is_end_stream();
            request.extensions_mut().insert(ConnectionInfo {
                state: Arc::clone(&state),
                peer,
                has_body,
                body_timeout: limits.body,
                load: slot.load(),
                is_backlogged: backlogged_at.is_some_and(|at| at.elapsed() < BACKLOG_MEMORY),
            });
            Either::Left(filters.clone().call(request))
        } else {
            Either::Right(ready(Ok::<_, !>(no_path(request.method().clone(), peer))))
        };

        response.map(move |Ok(response)| {
            let response = if is_head { without_body(response) } else { response };
            Ok::<_, !>(response.map(|body| ResponseBody::new(body, running)))
        })
    });

    let protocol = protocol(slot);
    let connection = protocol
        .serve_connection(TokioIo::new(StallLimitedStream::new(stream, limits.stall, Arc::clone(&idle))), service);
    tokio::pin!(connection);

    // These events are rare, so use `FuturesUnordered`, which polls a future only after it has been woken.
    let mut close_events = FuturesUnordered::from_iter([
        sleep(limits.age).map(|()| CloseMode::Graceful).boxed(),
        stop_requested(&mut stopping).map(|()| CloseMode::Graceful).boxed(),
        idle.wait_until_idle(limits.head).map(|()| CloseMode::Immediate).boxed(),
    ]);
    loop {
        tokio::select! {
            biased;
            ended = connection.as_mut() => {
                if let Err(error) = ended {
                    tracing::debug!(peer = %peer.to_canonical(), %error, "a connection ended");
                }
                return;
            }
            Some(mode) = close_events.next() => match mode {
                CloseMode::Graceful => connection.as_mut().graceful_shutdown(),
                CloseMode::Immediate => return,
            },
        }
    }
}

/// Converts a response into a HEAD response by dropping the body and keeping the length. Otherwise hyper would send the
/// body over HTTP/2.
fn without_body(mut response: warp::reply::Response) -> warp::reply::Response {
    if let Some(length) = std::mem::take(response.body_mut()).size_hint().exact() {
        response.headers_mut().entry(CONTENT_LENGTH).or_insert(length.into());
    }
    response
}

/// How the server closes a connection.
enum CloseMode {
    /// Running requests may finish. Used when the connection reaches its maximum age or the listener stops.
    Graceful,
    /// The connection is dropped. Used when it has been idle for too long.
    Immediate,
}
