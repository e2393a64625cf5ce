//! An HTTP server whose responses a test controls.

use std::error::Error;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::stream::{self, BoxStream, StreamExt as _};
use http_body_util::{BodyExt as _, StreamBody};
use hyper::HeaderMap;
use hyper::body::{Frame, Incoming};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;

use crate::{Response, exchange};

type Body = StreamBody<BoxStream<'static, Result<Frame<Bytes>, !>>>;
type BoxError = Box<dyn Error + Send + Sync>;

/// A request that a [`MockServer`] has received.
#[derive(Clone, Debug)]
pub struct MockRequest {
    pub method: String,
    /// The path and the query, or the host and the port of a `CONNECT`.
    pub target: String,
    pub body: String,
    headers: HeaderMap,
}

impl MockRequest {
    /// Returns the method and the target, such as `GET /api/v1/pools`.
    pub fn line(&self) -> String {
        format!("{} {}", self.method, self.target)
    }

    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).map(|value| value.to_str().expect("the header is ASCII"))
    }

    /// Sends this request on to a real server.
    pub fn forward(&self, to: SocketAddr) -> Response {
        let mut headers = String::new();
        for (name, value) in &self.headers {
            if !matches!(name.as_str(), "host" | "connection" | "content-length" | "transfer-encoding") {
                headers.push_str(&format!("{name}: {}\r\n", String::from_utf8_lossy(value.as_bytes())));
            }
        }
        exchange(to, &self.method, &self.target, &headers, self.body.as_bytes()).expect("cannot forward the request")
    }
}

/// What a [`MockServer`] does after it has read a request.
#[derive(Clone)]
pub enum Reaction {
    Respond(Response),
    /// Announces the whole body, but closes the connection after this many bytes of it.
    Truncate(Response, usize),
    /// Closes the connection without a response.
    Close,
    /// Keeps the connection open and never responds.
    Hang,
    /// Accepts a `CONNECT`, and relays the connection to this address.
    Tunnel(SocketAddr),
}

impl Reaction {
    pub fn respond(status: u16, body: impl Into<Vec<u8>>) -> Reaction {
        Reaction::Respond(Response::new(status, body))
    }
}

/// A server on loopback that records its requests, and stops when it is dropped.
pub struct MockServer {
    pub address: SocketAddr,
    pub url: String,
    state: Arc<Mutex<State>>,
    _stop: oneshot::Sender<()>,
}

struct State {
    handler: Box<dyn FnMut(&MockRequest) -> Reaction + Send>,
    requests: Vec<MockRequest>,
}

impl MockServer {
    /// Starts a server on its own thread, so it works in both blocking and asynchronous tests. It calls `handler` for
    /// one request at a time.
    pub fn start(handler: impl FnMut(&MockRequest) -> Reaction + Send + 'static) -> MockServer {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("cannot bind a port");
        listener.set_nonblocking(true).expect("cannot configure the listener");
        let address = listener.local_addr().expect("the listener has an address");

        let state = Arc::new(Mutex::new(State { handler: Box::new(handler), requests: Vec::new() }));
        let (stop, stopped) = oneshot::channel();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build().expect("cannot start Tokio");
        runtime.spawn(serve(listener, Arc::clone(&state)));
        std::thread::spawn(move || runtime.block_on(stopped));

        MockServer { address, url: format!("http://{address}"), state, _stop: stop }
    }

    /// Starts a server that reacts in the given order, and then repeats the last reaction.
    pub fn scripted(script: impl Into<Vec<Reaction>>) -> MockServer {
        let mut script = script.into();
        MockServer::start(move |_| if script.len() > 1 { script.remove(0) } else { script[0].clone() })
    }

    pub fn requests(&self) -> Vec<MockRequest> {
        self.state.lock().requests.clone()
    }

    /// Returns the recorded requests and forgets them.
    pub fn take_requests(&self) -> Vec<MockRequest> {
        std::mem::take(&mut self.state.lock().requests)
    }
}

async fn serve(listener: std::net::TcpListener, state: Arc<Mutex<State>>) {
    let listener = TcpListener::from_std(listener).expect("cannot register the listener");
    loop {
        let (socket, _) = listener.accept().await.expect("cannot accept a connection");
        let state = Arc::clone(&state);
        let service = service_fn(move |request| handle(request, Arc::clone(&state)));

        // A request is recorded even if its client has already given up and closed its side.
        let connection = http1::Builder::new().half_close(true).serve_connection(TokioIo::new(socket), service);
        tokio::spawn(connection.with_upgrades());
    }
}

async fn handle(
    mut raw: hyper::Request<Incoming>,
    state: Arc<Mutex<State>>,
) -> Result<hyper::Response<Body>, BoxError> {
    let body = raw.body_mut().collect().await?.to_bytes();
    let request = MockRequest {
        method: raw.method().to_string(),
        target: raw.uri().to_string(),
        body: String::from_utf8_lossy(&body).into_owned(),
        headers: raw.headers().clone(),
    };

    let reaction = {
        let mut state = state.lock();
        state.requests.push(request.clone());
        (state.handler)(&request)
    };

    match reaction {
        Reaction::Respond(response) => Ok(encode(response, usize::MAX)),
        Reaction::Truncate(response, length) => Ok(encode(response, length)),
        Reaction::Close => Err("closed by the test".into()),
        Reaction::Hang => std::future::pending().await,
        Reaction::Tunnel(to) => {
            tokio::spawn(tunnel(raw, to));
            Ok(hyper::Response::new(StreamBody::new(stream::empty().boxed())))
        }
    }
}

fn encode(mut response: Response, max_bytes: usize) -> hyper::Response<Body> {
    let mut builder = hyper::Response::builder().status(response.status);
    for (name, value) in response.headers() {
        // A forwarded response still has the framing headers of its first connection.
        if !matches!(name, "connection" | "content-length" | "transfer-encoding") {
            builder = builder.header(name, value);
        }
    }
    builder = builder.header("connection", "close").header("content-length", response.body.len());

    // Yielding after the data lets hyper flush it before it notices that a truncated body is too short.
    response.body.truncate(max_bytes);
    let data = stream::iter([Ok(Frame::data(Bytes::from(response.body)))]);
    let pause = stream::once(tokio::task::yield_now()).flat_map(|()| stream::empty());
    builder.body(StreamBody::new(data.chain(pause).boxed())).expect("invalid status or header")
}

async fn tunnel(request: hyper::Request<Incoming>, to: SocketAddr) -> Result<(), BoxError> {
    let mut client = TokioIo::new(hyper::upgrade::on(request).await?);
    let mut server = TcpStream::connect(to).await?;
    tokio::io::copy_bidirectional(&mut client, &mut server).await?;
    Ok(())
}
