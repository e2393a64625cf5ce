//! The warp filters that choose who answers a request: health, metrics, the console or a dialect. The last one takes
//! every request, so no rejection of warp's reaches a client, and each error has the format of its dialect.

use std::borrow::Cow;
use std::net::IpAddr;
use std::sync::Arc;

use bytes::{Buf, Bytes};
use futures_util::{FutureExt as _, Stream, TryStreamExt as _, future};
use hyper::{HeaderMap, Method};
use percent_encoding::percent_decode_str;
use quartermaster_api::api::DialectId;
use quartermaster_api::api::error::{ApiError, BadRequest};
use quartermaster_api::api::request::{Body, Head, Raw, Request};
use quartermaster_api::api::response::{Content, Response};
use quartermaster_console as console;
use tokio::time::Instant;
use warp::filters::BoxedFilter;
use warp::path::FullPath;
use warp::{Filter, Rejection, Reply as _};

use super::client_address::client_address;
use super::{ServerState, Serves, health, metrics_endpoint};

/// Largest part of a request's time that its body may take. So whoever sends too slowly hears that, and that nothing was
/// done, before the request as a whole is too late.
const BODY_SHARE: f32 = 0.9;

/// What the listener adds to each request's extensions.
#[derive(Clone)]
pub(super) struct Arrival {
    pub(super) state: Arc<ServerState>,
    /// The address at the other end of the connection.
    pub(super) peer: IpAddr,
    /// warp's stream of a body does not tell.
    pub(super) has_body: bool,
}

/// Everything that a listener serves.
pub(super) fn routes(serves: Serves) -> BoxedFilter<(warp::reply::Response,)> {
    // Rare requests have boxed futures, so that they do not enlarge that of all requests.
    let health = path(|first, _| matches!(first, "livez" | "readyz" | "healthz"))
        .and(answer(|state, request| async move { health::handle(&state, &request.head).await }.boxed()));
    let is_metrics = path(|first, is_last| first == "metrics" && is_last);
    match serves {
        Serves::Metrics => {
            let metrics = is_metrics
                .and(answer(|state, request| async move { metrics_endpoint::serve(&state, &request.head).await }));
            let other = answer(|_, request| future::ready(refusal(&request.head, BadRequest::UnknownPath)));
            health.or(metrics).unify().or(other).unify().boxed()
        }
        Serves::Api => {
            let metrics = is_metrics.and(answer(|state, request| {
                async move { metrics_endpoint::serve_authorized(&state, &request.head).await }.boxed()
            }));
            let console = path(|first, _| first == "ui").or(browser_at_root()).unify();
            let console =
                console.and(answer(|state, request| async move { state.console.serve(request).await }.boxed()));
            let dialect = answer(|state, request| {
                DialectId::of_path(&request.head.path).serve(Arc::clone(&state.context), request)
            });
            // Nearly all requests are for our own API, so it is tried first.
            let native = warp::path("api").and(dialect);
            native.or(health).unify().or(metrics).unify().or(console).unify().or(dialect).unify().boxed()
        }
    }
}

/// Takes paths by their first segment, and by whether that is their last. Unlike `warp::path`, it decodes the segment
/// and passes over empty ones, as the dialects do: a base URL that ends in a slash makes `//readyz`.
fn path(matches: fn(&str, bool) -> bool) -> impl Filter<Extract = (), Error = Rejection> + Copy {
    let check = move |path: FullPath| {
        let mut segments = path.as_str().split('/').filter(|segment| !segment.is_empty());
        let first = segments.next().map_or(Cow::Borrowed(""), |first| percent_decode_str(first).decode_utf8_lossy());
        pass_if(matches(&first, segments.next().is_none()))
    };
    warp::path::full().and_then(check).untuple_one()
}

/// For programs, the root is Elasticsearch's.
fn browser_at_root() -> impl Filter<Extract = (), Error = Rejection> + Copy {
    let accept = path(|first, _| first.is_empty()).and(warp::get()).and(warp::header("accept"));
    accept.and_then(|accept: String| pass_if(console::prefers_html(&accept))).untuple_one()
}

fn pass_if(is_match: bool) -> future::Ready<Result<(), Rejection>> {
    future::ready(if is_match { Ok(()) } else { Err(warp::reject()) })
}

/// Takes every request, and has `handler` answer it.
fn answer<F: Future<Output = Response> + Send>(
    handler: impl Fn(Arc<ServerState>, Request) -> F + Copy + Send + Sync,
) -> impl Filter<Extract = (warp::reply::Response,), Error = Rejection> + Copy {
    let query = warp::query::raw().or(warp::any().map(String::new)).unify();
    let raw = warp::method().and(warp::path::full()).and(query).and(warp::header::headers_cloned());
    let raw =
        raw.map(|method, path: FullPath, query, headers| Raw { method, path: path.as_str().into(), query, headers });
    raw.and(warp::ext::get::<Arrival>()).and(warp::body::stream()).then(move |raw, arrival: Arrival, body| {
        let request = parse(raw, &arrival, body);
        async move {
            let _inside = InFlight::enter(&arrival.state);
            to_warp(match request {
                Ok(request) => handler(Arc::clone(&arrival.state), request).await,
                Err(refusal) => refusal,
            })
        }
    })
}

fn parse<B: Buf>(
    raw: Raw,
    arrival: &Arrival,
    body: impl Stream<Item = Result<B, warp::Error>> + Send + Sync + 'static,
) -> Result<Request, Response> {
    let (now, limits) = (Instant::now(), &arrival.state.limits);
    let peer = client_address(&raw.headers, arrival.peer, &arrival.state.trusted_proxies);
    let (head, malformed) = Head::of(raw, peer, now + limits.request);
    if let Some(malformed) = malformed {
        return Err(refusal(&head, malformed));
    }
    let body =
        body.map_ok(|mut chunk| -> Bytes { chunk.copy_to_bytes(chunk.remaining()) }).map_err(std::io::Error::other);
    let deadline = now + limits.body.min(limits.request.mul_f32(BODY_SHARE));
    Ok(Request { head: Arc::new(head), body: if arrival.has_body { Body::new(body, deadline) } else { Body::empty() } })
}

fn refusal(head: &Head, why: BadRequest) -> Response {
    DialectId::of_path(&head.path).error(head, &ApiError::BadRequest(why))
}

/// The response to a request line without a path, such as that of CONNECT. warp would panic on it.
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
