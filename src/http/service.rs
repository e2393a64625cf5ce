//! Converts HTTP requests to [`Request`] and [`Reply`] to HTTP responses. Nothing here uses warp's rejections, so every
//! request gets a response, also an error, in the format of its dialect.
//!
//! Requests of the native API, which are nearly all requests, are taken directly from hyper. Warp's filters parse the
//! others. The same function handles both.

use std::convert::Infallible;
use std::net::IpAddr;
use std::sync::Arc;

use bytes::{Buf, Bytes};
use futures_util::{Stream, StreamExt as _};
use http_body_util::BodyDataStream;
use hyper::body::{Body as _, Incoming};
use hyper::header::{CONTENT_LENGTH, HeaderName, HeaderValue};
use hyper::{Method, StatusCode};
use tokio::time::Instant;
use warp::{Filter as _, Reply as _};

use super::client_address::client_address;
use super::response_body::ResponseBody;
use super::{ServerState, Serves, health, metrics_endpoint};
use crate::api::Language;
use crate::api::error::{ApiError, BadRequest};
use crate::api::reply::{Content, Reply};
use crate::api::request::{Body, Head, Raw, Request};
use crate::console::Console;

/// The address at the other end of the connection, which the listener adds to each request's extensions.
#[derive(Debug, Clone, Copy)]
pub(super) struct Peer(pub(super) IpAddr);

/// Counts a request in flight until it is dropped.
struct InFlight<'a>(&'a ServerState);

impl InFlight<'_> {
    fn enter(state: &ServerState) -> InFlight<'_> {
        state.in_flight.increment(1.0);
        InFlight(state)
    }
}

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        self.0.in_flight.decrement(1.0);
    }
}

/// Whether a request belongs to the native API, or is none that warp could parse: it panics when a path does not begin with a
/// slash, as that of CONNECT.
pub(super) fn is_ours<B>(request: &hyper::Request<B>) -> bool {
    let path = request.uri().path();
    path.starts_with("/api/") || !path.starts_with('/') || request.method() == Method::CONNECT
}

/// The response to HEAD: as long as it says, and without a body, which hyper would send over HTTP/2.
pub(super) fn without_body(response: hyper::Response<ResponseBody>) -> hyper::Response<ResponseBody> {
    let (mut head, body) = response.into_parts();
    if let Some(length) = body.size_hint().exact() {
        head.headers.entry(CONTENT_LENGTH).or_insert(length.into());
    }
    hyper::Response::from_parts(head, ResponseBody::from(Content::Whole(Bytes::new())))
}

/// Largest part of a request's time that its body may take. So whoever sends too slowly hears that, and that nothing was
/// done, before the request as a whole is too late.
const BODY_SHARE: f32 = 0.9;

/// A request of the native API, taken directly from hyper. It is kept small, because it is moved with the future that
/// handles it.
pub(super) struct NativeRequest {
    state: Arc<ServerState>,
    parsed: ParsedRequest,
    body: Option<BodyDataStream<Incoming>>,
}

impl NativeRequest {
    pub(super) fn new(state: Arc<ServerState>, peer: IpAddr, request: hyper::Request<Incoming>) -> NativeRequest {
        let (head, body) = request.into_parts();
        let (path, query) = (head.uri.path().to_owned(), head.uri.query().unwrap_or_default().to_owned());
        let raw = Raw { method: head.method, path, query, headers: head.headers };
        let body = (!body.is_end_stream()).then(|| BodyDataStream::new(body));
        NativeRequest { parsed: ParsedRequest::new(raw, peer, &state), state, body }
    }

    pub(super) async fn handle(self, serves: Serves) -> hyper::Response<ResponseBody> {
        let _inside = InFlight::enter(&self.state);
        let head = Arc::clone(&self.parsed.head);
        let reply = self.parsed.handle(&self.state, serves, self.body).await;
        let mut response = hyper::Response::new(ResponseBody::from(reply.body));
        // Reuse the allocation of the request's headers for the response; hyper then reuses it for the next request.
        *response.headers_mut() = Arc::try_unwrap(head).map(|head| head.headers).unwrap_or_default();
        response.headers_mut().clear();
        with_head(response, reply.status, reply.headers)
    }
}

/// The warp filter that handles all requests outside of the native API.
pub(super) fn warp_filters(
    state: Arc<ServerState>,
    serves: Serves,
) -> impl warp::Filter<Extract = (warp::reply::Response,), Error = warp::Rejection> + Clone + Send + Sync + 'static {
    warp::any()
        .and(warp::method())
        .and(warp::path::full())
        .and(warp::query::raw().or(warp::any().map(String::new)).unify())
        .and(warp::header::headers_cloned())
        .and(warp::ext::get::<Peer>())
        .and(warp::body::stream())
        .then(move |method, path: warp::path::FullPath, query: String, headers, peer: Peer, body| {
            let state = state.clone();
            async move {
                let _inside = InFlight::enter(&state);
                let raw = Raw { method, path: path.as_str().to_owned(), query, headers };
                let reply = ParsedRequest::new(raw, peer.0, &state).handle(&state, serves, Some(body)).await;
                let response = match reply.body {
                    Content::Whole(bytes) => warp::reply::Response::new(bytes.into()),
                    Content::Pieces(pieces) => warp::reply::stream(pieces).into_response(),
                };
                with_head(response, reply.status, reply.headers)
            }
        })
}

struct ParsedRequest {
    head: Arc<Head>,
    bad: Option<BadRequest>,
    at: Instant,
}

impl ParsedRequest {
    fn new(raw: Raw, peer: IpAddr, state: &ServerState) -> ParsedRequest {
        let at = Instant::now();
        let peer = client_address(&raw.headers, peer, &state.trusted_proxies);
        let (head, bad) = Head::of(raw, peer, at + state.limits.request);
        ParsedRequest { head: Arc::new(head), bad, at }
    }

    async fn handle<S, B, E>(self, state: &ServerState, serves: Serves, body: Option<S>) -> Reply
    where
        S: Stream<Item = Result<B, E>> + Send + Sync + 'static,
        B: Buf,
        E: ToString,
    {
        let ParsedRequest { head, bad, at } = self;
        let language = Language::of_path(&head.path);
        if let Some(malformed) = bad {
            return language.error(&head, &ApiError::BadRequest(malformed));
        }
        let first = head.path.first().map_or("", String::as_str);
        if let "livez" | "readyz" | "healthz" = first {
            // Boxed, like the metrics below, so that these rare requests do not enlarge the future of all requests.
            return Box::pin(health::handle(state, &head)).await;
        }
        let metrics = first == "metrics" && head.path.len() == 1;
        match (serves, metrics) {
            (Serves::Metrics, true) => Box::pin(metrics_endpoint::serve(state, &head)).await,
            (Serves::Metrics, false) => language.error(&head, &ApiError::BadRequest(BadRequest::UnknownPath)),
            (Serves::Api, true) => Box::pin(metrics_endpoint::serve_authorized(state, &head)).await,
            (Serves::Api, false) => {
                let pieces = body.map(|body| {
                    body.map(|piece| {
                        let whole = |mut piece: B| -> Bytes { piece.copy_to_bytes(piece.remaining()) };
                        piece.map(whole).map_err(|error| error.to_string())
                    })
                });
                let deadline = at + state.limits.body.min(state.limits.request.mul_f32(BODY_SHARE));
                let body = pieces.map_or_else(Body::empty, |pieces| Body::new(pieces, deadline));
                if Console::owns(&head) {
                    return Box::pin(state.console.serve(Request { head, body })).await;
                }
                language.serve(state.context.clone(), Request { head, body }).await
            }
        }
    }
}

/// Sets a response's status and headers.
fn with_head<B>(
    mut response: hyper::Response<B>,
    status: StatusCode,
    headers: Vec<(HeaderName, HeaderValue)>,
) -> hyper::Response<B> {
    *response.status_mut() = status;
    for (name, value) in headers {
        response.headers_mut().append(name, value);
    }
    response
}

/// The error type of a service that cannot fail.
pub(super) type Never = Infallible;
