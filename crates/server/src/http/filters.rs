//! Dispatches each request to the health checks, the metrics, the console or a dialect.
//!
//! The last filter accepts every request, so warp's own rejections never reach a client, and every error is returned
//! in the format of the requested dialect.

use std::borrow::Cow;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, Bytes};
use futures_util::{FutureExt as _, Stream, TryStreamExt as _, future};
use hyper::{HeaderMap, Method};
use percent_encoding::percent_decode_str;
use quartermaster_api::DialectId;
use quartermaster_api::body::Body;
use quartermaster_api::error::{ApiError, BadRequest};
use quartermaster_api::native::not_on_metrics_port;
use quartermaster_api::request::{Head, Raw, Request};
use quartermaster_api::response::{Content, Response};
use quartermaster_api::shedding::Load;
use quartermaster_console as console;
use tokio::time::Instant;
use warp::filters::BoxedFilter;
use warp::path::FullPath;
use warp::{Filter, Rejection, Reply as _};

use super::client_address::client_address;
use super::{ListenerKind, ServerState, health, metrics_endpoint};

/// Maximum fraction of the request timeout that may be spent reading the body. A slow sender then gets a clear error
/// that says nothing was changed, instead of a timeout with an unknown outcome.
const MAX_BODY_SHARE: f32 = 0.9;

/// Connection details that the listener adds to each request's extensions.
#[derive(Clone)]
pub(super) struct ConnectionInfo {
    pub(super) state: Arc<ServerState>,
    /// The address at the other end of the connection.
    pub(super) peer: IpAddr,
    /// True if the request has a body. warp's body stream does not expose this.
    pub(super) has_body: bool,
    pub(super) body_timeout: Duration,
    /// How close the node is to its connection limits.
    pub(super) load: Load,
    /// True if connections have recently arrived faster than they were served.
    pub(super) is_backlogged: bool,
}

/// Returns the filter that handles all requests of a listener.
pub(super) fn routes(kind: ListenerKind) -> BoxedFilter<(warp::reply::Response,)> {
    // The futures for infrequent requests are boxed, because the combined future is as large as its largest branch.
    let health = path(|first, _| matches!(first, "livez" | "readyz" | "healthz"))
        .and(respond(|state, request| async move { health::handle(&state, &request.head).await }.boxed()));
    let is_metrics = path(|first, is_last| first == "metrics" && is_last);

    match kind {
        ListenerKind::Metrics => {
            let metrics = is_metrics
                .and(respond(|state, request| async move { metrics_endpoint::serve(&state, &request.head).await }));
            let other = respond(|_, request| future::ready(not_on_metrics_port(&request.head)));
            health.or(metrics).unify().or(other).unify().boxed()
        }
        ListenerKind::Api => {
            let metrics = is_metrics.and(respond(|state, request| {
                async move { metrics_endpoint::serve_authorized(&state, &request.head).await }.boxed()
            }));
            let console = path(|first, _| first == "ui").or(browser_at_root()).unify();
            let console =
                console.and(respond(|state, request| async move { state.console.serve(request).await }.boxed()));
            let dialect = respond(|state, request| {
                DialectId::of_path(&request.head.path).serve(Arc::clone(&state.context), request)
            });

            // Nearly all requests are for the native API, so it is tried first.
            let native = warp::path("api").and(dialect);
            native.or(health).unify().or(metrics).unify().or(console).unify().or(dialect).unify().boxed()
        }
    }
}

/// Matches a path if `matches(first_segment, is_last_segment)` is true. Unlike `warp::path`, this decodes the segment
/// and skips empty ones, as the dialects do: a base URL with a trailing slash produces `//readyz`.
fn path(matches: fn(&str, bool) -> bool) -> impl Filter<Extract = (), Error = Rejection> + Copy {
    let check = move |path: FullPath| {
        let mut segments = path.as_str().split('/').filter(|segment| !segment.is_empty());
        let first = segments.next().map_or(Cow::Borrowed(""), |first| percent_decode_str(first).decode_utf8_lossy());
        pass_if(matches(&first, segments.next().is_none()))
    };
    warp::path::full().and_then(check).untuple_one()
}

/// Matches a browser's request for `/`. For other clients, the Elasticsearch dialect serves this path.
fn browser_at_root() -> impl Filter<Extract = (), Error = Rejection> + Copy {
    let accept = path(|first, _| first.is_empty()).and(warp::get()).and(warp::header("accept"));
    accept.and_then(|accept: String| pass_if(console::prefers_html(&accept))).untuple_one()
}

fn pass_if(is_match: bool) -> future::Ready<Result<(), Rejection>> {
    future::ready(if is_match { Ok(()) } else { Err(warp::reject()) })
}

/// Returns a filter that accepts every request and passes it to `handler`.
fn respond<F: Future<Output = Response> + Send>(
    handler: impl Fn(Arc<ServerState>, Request) -> F + Copy + Send + Sync,
) -> impl Filter<Extract = (warp::reply::Response,), Error = Rejection> + Copy {
    // warp rejects a request without a query string, so fall back to an empty one.
    let query = warp::query::raw().or(warp::any().map(String::new)).unify();
    let raw = warp::method().and(warp::path::full()).and(query).and(warp::header::headers_cloned());
    let raw =
        raw.map(|method, path: FullPath, query, headers| Raw { method, path: path.as_str().into(), query, headers });

    raw.and(warp::ext::get::<ConnectionInfo>()).and(warp::body::stream()).then(
        move |raw, connection: ConnectionInfo, body| {
            let request = parse(raw, &connection, body);
            async move {
                let _in_flight = InFlightGuard::enter(&connection.state);
                to_warp(match request {
                    Ok(request) => handler(Arc::clone(&connection.state), request).await,
                    Err(rejection) => rejection,
                })
            }
        },
    )
}

/// Converts the parts that warp has extracted to a request of the API, or returns the response that rejects it.
fn parse<B: Buf>(
    raw: Raw,
    connection: &ConnectionInfo,
    body: impl Stream<Item = Result<B, warp::Error>> + Send + Sync + 'static,
) -> Result<Request, Response> {
    let now = Instant::now();
    let limits = &connection.state.limits;
    let peer = client_address(&raw.headers, connection.peer, &connection.state.trusted_proxies);
    let (mut head, malformed) = Head::of(raw, peer, now + limits.request);
    head.load = connection.load;
    head.is_backlogged = connection.is_backlogged;
    if let Some(malformed) = malformed {
        return Err(rejection(&head, malformed));
    }

    let body =
        body.map_ok(|mut chunk| -> Bytes { chunk.copy_to_bytes(chunk.remaining()) }).map_err(std::io::Error::other);
    let deadline = now + connection.body_timeout.min(limits.request.mul_f32(MAX_BODY_SHARE));
    Ok(Request {
        head: Arc::new(head),
        body: if connection.has_body { Body::new(body, deadline) } else { Body::empty() },
    })
}

fn rejection(head: &Head, error: BadRequest) -> Response {
    DialectId::of_path(&head.path).error(head, &ApiError::BadRequest(error))
}

/// Returns the response to a request without a path, such as CONNECT. warp would panic on such a request.
pub(super) fn no_path(method: Method, peer: IpAddr) -> warp::reply::Response {
    let (head, _) = Head::of(
        Raw { method, path: String::new(), query: String::new(), headers: HeaderMap::new() },
        peer,
        Instant::now(),
    );
    to_warp(DialectId::Native.error(&head, &BadRequest::UnknownPath.into()))
}

fn to_warp(reply: Response) -> warp::reply::Response {
    let mut response = match reply.body {
        Content::Whole(bytes) => warp::reply::Response::new(bytes.into()),
        Content::Stream(chunks) => warp::reply::stream(chunks).into_response(),
    };
    *response.status_mut() = reply.status;
    response.headers_mut().reserve(reply.headers.len());
    for (name, value) in reply.headers {
        response.headers_mut().append(name, value);
    }
    response
}

/// A guard that counts a request as in flight until the guard is dropped.
struct InFlightGuard<'a>(&'a ServerState);

impl InFlightGuard<'_> {
    fn enter(state: &ServerState) -> InFlightGuard<'_> {
        state.in_flight.increment(1.0);
        InFlightGuard(state)
    }
}

impl Drop for InFlightGuard<'_> {
    fn drop(&mut self) {
        self.0.in_flight.decrement(1.0);
    }
}
