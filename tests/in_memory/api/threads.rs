//! Which requests a node still serves while all of its threads for slow requests are blocked.

use std::assert_matches;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::sync::{Arc, Barrier, mpsc};

use quartermaster_api::Context;
use quartermaster_server::http::limits::Limits;
use quartermaster_server::http::listener::Listener;
use quartermaster_server::http::{ListenerKind, ServerState};
use quartermaster_server::node::Threads;
use quartermaster_testkit::{Response, exchange, parse_response};
use serde_json::json;
use tokio::runtime::{Builder, Handle};

use super::fixture::{Cluster, PASSWORD, basic};
use super::transcripts::{license, public_key, signed};

/// A node's listeners and threads, with a replica in memory.
struct Node {
    api: Listener,
    metrics: Listener,
    threads: Threads,
    /// The replica's thread ends when this is dropped.
    _replica: tokio::sync::oneshot::Sender<()>,
}

impl Node {
    fn start(request_threads: usize) -> Node {
        let threads = Threads::start(Some(request_threads)).expect("threads");
        let replica = Builder::new_current_thread().enable_all().build().expect("a runtime");
        let replica_handle = replica.handle().clone();
        let (stop, stopped) = tokio::sync::oneshot::channel();
        std::thread::spawn(move || replica.block_on(stopped));

        let cluster = Cluster::new();
        cluster.begin();
        let context =
            Context { offload: threads.offload(), ..Arc::into_inner(cluster.context).expect("nobody else holds it") };
        // A slow request must still be waiting at the end of the test, however busy the machine is.
        let limits = Limits { request: std::time::Duration::from_secs(600), ..Limits::default() };
        let state = ServerState::new(Arc::new(context), None, limits);

        let listen = |kind, runtime: &Handle| {
            let started = Listener::start(state.clone(), kind, ([127, 0, 0, 1], 0).into(), None, runtime);
            threads.slow_runtime().block_on(started).expect("a port")
        };
        let api = listen(ListenerKind::Api, threads.api_runtime(&replica_handle));
        let metrics = listen(ListenerKind::Metrics, threads.metrics_runtime());
        Node { api, metrics, threads, _replica: stop }
    }

    /// Returns once every thread for slow requests is blocked. They continue when the senders are dropped.
    fn block_slow_threads(&self) -> Vec<mpsc::SyncSender<()>> {
        let runtime = self.threads.slow_runtime();
        let count = runtime.metrics().num_workers();
        assert_eq!(count, self.threads.count().max(1));

        // One thread is blocked at a time, so that no task waits in the queue of a thread that is blocked already.
        let block_one = |_| {
            let (release, released) = mpsc::sync_channel(0);
            let started = Arc::new(Barrier::new(2));
            let has_started = started.clone();
            runtime.spawn(async move {
                has_started.wait();
                released.recv().expect_err("nobody sends");
            });
            started.wait();
            release
        };
        (0..count).map(block_one).collect()
    }

    fn send(&self, method: &str, path: &str, body: &str) -> Response {
        self.send_with(&headers(), method, path, body)
    }

    /// Returns the headers of a new Nuix session that has started this many functions.
    fn nuix_session(&self, functions: usize) -> String {
        let login = json!({"username": "admin", "password": PASSWORD, "licenseShortName": "review"});
        let session = self.send("PUT", "/svc/authenticatedUsers/login", &login.to_string()).json();
        let token = session["authToken"].as_str().expect("a token");
        let headers = format!("nuix-auth-token: {token}\r\nContent-Type: application/json\r\n");
        for _ in 0..functions {
            self.send_with(&headers, "POST", "/svc/functions", r#"{"runMs":1}"#);
        }
        headers
    }

    fn send_with(&self, headers: &str, method: &str, path: &str, body: &str) -> Response {
        let response = exchange(self.api.address, method, path, headers, body.as_bytes());
        let response = response.unwrap_or_else(|error| panic!("{method} {path}: {error}"));
        assert_matches!(response.status, 200 | 201, "{method} {path}: {} {}", response.status, response.text());
        response
    }
}

fn headers() -> String {
    format!("Authorization: {}\r\nContent-Type: application/json\r\n", basic("admin", PASSWORD))
}

/// Sends a request without waiting for its response.
fn begin_get(address: SocketAddr, path: &str, headers: &str) -> TcpStream {
    let mut stream = TcpStream::connect(address).expect("a connection");
    write!(stream, "GET {path} HTTP/1.1\r\nHost: test\r\nConnection: close\r\n{headers}\r\n")
        .expect("the request is sent");
    stream
}

fn quick_requests_pass_slow_ones(request_threads: usize) {
    let node = Node::start(request_threads);
    node.send("POST", "/api/v1/keys", &json!({"public_key": public_key()}).to_string());
    node.send("POST", "/api/v1/licenses", &license("seats review 5 10"));
    node.send(
        "POST",
        "/api/v1/licenses",
        &signed("redis shards_limit = 4; expiration_date = \"2999-01-01T00:00:00Z\""),
    );
    // The list of Splunk's stacks is now too long for a quick request, but that of Nuix's seat types is not.
    for number in 0..51 {
        node.send("POST", "/api/v1/licenses", &signed(&format!("native stack = \"s{number}\"; quota = \"1GB\"")));
    }

    let busy_session = node.nuix_session(51);

    let blocked = node.block_slow_threads();
    let long_query = format!("/services/server/info?f={}", "x".repeat(600));
    let slow = [
        "/api/v1/slaves",
        "/api/v1/attention",
        "/services/licenser/pools",
        "/services/licenser/stacks",
        &long_query,
        "/svc/asyncFunctions",
    ];
    let admin = headers();
    let waiting = slow
        .map(|path| begin_get(node.api.address, path, if path.starts_with("/svc") { &busy_session } else { &admin }));

    node.send("POST", "/api/v1/usage", r#"{"slave":"S","sequence":1,"rows":[{"bytes":9}]}"#);
    let session = node.send("POST", "/api/v1/sessions", r#"{"type":"review"}"#).json();
    node.send("POST", &format!("/api/v1/sessions/{}/beat", session["seat"]), "");
    node.send_with(&node.nuix_session(2), "GET", "/svc/asyncFunctions", "");
    for path in [
        "/readyz",
        "/_license",
        "/v1/license",
        "/admin/license/licenseStatus",
        "/svc/licenses",
        "/svc/asyncFunctions",
        "/services/licenser/slaves/S",
        "/services/licenser/localslave",
        "/services/server/info",
    ] {
        node.send("GET", path, "");
    }
    if request_threads > 0 {
        for path in ["/livez", "/readyz", "/metrics"] {
            assert_eq!(exchange(node.metrics.address, "GET", path, "", b"").expect("a response").status, 200, "{path}");
        }
    }

    // None of the slow requests has run on the threads that served the quick ones.
    for (stream, path) in waiting.iter().zip(slow) {
        stream.set_nonblocking(true).expect("a socket");
        assert!(stream.peek(&mut [0]).is_err(), "{path} was answered");
        stream.set_nonblocking(false).expect("a socket");
    }

    drop(blocked);
    for (mut stream, path) in waiting.into_iter().zip(slow) {
        let mut response = Vec::new();
        stream.read_to_end(&mut response).expect("a response");
        assert_eq!(parse_response(&response).expect("an HTTP response").status, 200, "{path}");
    }
}

#[test]
fn quick_requests_pass_slow_ones_without_request_threads() {
    quick_requests_pass_slow_ones(0);
}

#[test]
fn quick_requests_pass_slow_ones_with_request_threads() {
    quick_requests_pass_slow_ones(3);
}
