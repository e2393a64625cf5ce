//! The HTTP server over a real socket: a request that is too large, too slow, too deep or broken gets an error in the
//! API's own format, or its connection is closed in time.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use hyper::HeaderMap;
use hyper::header::CONTENT_LENGTH;
use quartermaster_api::offload::Offload;
use quartermaster_core::domain::command::Command;
use quartermaster_server::http::limits::Limits;
use quartermaster_server::http::listener::Listener;
use quartermaster_server::http::{ListenerKind, ServerState};
use quartermaster_testkit::lint_metrics;
use quartermaster_testkit::world::report;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::time::{Instant, timeout};

use super::estate::{DAY, Estate};
use super::fixture::{Cluster, PASSWORD, basic};

/// The longest that anything in these tests may take.
const TIMEOUT: Duration = Duration::from_secs(20);

struct Server {
    state: Arc<ServerState>,
    listener: Listener,
}

impl Server {
    async fn start(kind: ListenerKind, limits: Limits) -> Server {
        let state = ServerState::new(Cluster::new().context, None, limits);
        let address: SocketAddr = "127.0.0.1:0".parse().expect("is an address");
        let listener = Listener::start(state.clone(), kind, address, None, &Handle::current()).await.expect("binds");
        Server { state, listener }
    }

    /// Sends bytes and reads until the server closes.
    async fn send(&self, chunks: &[&[u8]]) -> String {
        let mut stream = TcpStream::connect(self.listener.address).await.expect("connects");
        for piece in chunks {
            if stream.write_all(piece).await.is_err() {
                break;
            }
        }
        read(&mut stream).await
    }
}

async fn read(stream: &mut TcpStream) -> String {
    let mut bytes = Vec::new();
    let end = timeout(TIMEOUT, stream.read_to_end(&mut bytes)).await.expect("the server closes in time");
    if let Err(error) = end {
        assert_eq!(error.kind(), std::io::ErrorKind::ConnectionReset, "{error}");
    }
    String::from_utf8_lossy_owned(bytes)
}

/// Short deadlines, so that the tests are short.
fn limits() -> Limits {
    let short = Duration::from_millis(400);
    Limits { head: short, body: short, ..Limits::default() }
}

fn request(line: &str, headers: &str) -> String {
    format!(
        "{line} HTTP/1.1\r\nHost: q\r\nAuthorization: {}\r\nConnection: close\r\n{headers}\r\n",
        basic("admin", PASSWORD)
    )
}

/// Checks that a reply has this status, and an error in the API's own format.
fn expect_error(response: &str, status: u16, code: &str) {
    assert!(response.starts_with(&format!("HTTP/1.1 {status} ")), "{response}");
    assert!(response.contains(&format!("{{\"error\":{{\"code\":\"{code}\"")), "{response}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_body_over_the_limit_is_413_with_and_without_a_length() {
    let server = Server::start(ListenerKind::Api, Limits::default()).await;
    let huge = vec![b' '; (1 << 20) + 1];
    let head = request("POST /api/v1/pools", &format!("Content-Length: {}\r\n", huge.len()));
    expect_error(&server.send(&[head.as_bytes(), &huge]).await, 413, "too_large");
    let head = request("POST /api/v1/pools", "Transfer-Encoding: chunked\r\n");
    let size = format!("{:x}\r\n", huge.len());
    expect_error(&server.send(&[head.as_bytes(), size.as_bytes(), &huge, b"\r\n0\r\n\r\n"]).await, 413, "too_large");
    let login =
        format!("POST /api/v1/login HTTP/1.1\r\nHost: q\r\nConnection: close\r\nContent-Length: {}\r\n\r\n", 9000);
    expect_error(&server.send(&[login.as_bytes(), &huge[..9000]]).await, 413, "too_large");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_chunk_of_an_absurd_length_is_a_clear_4xx() {
    let server = Server::start(ListenerKind::Api, limits()).await;
    for path in ["POST /api/v1/pools", "POST /services/licenser/pools", "PUT /_license", "PUT /v1/license"] {
        for size in ["7fffffffffffffff", "fffffffffffffff0", "fffffffffffffffff0"] {
            let head = request(path, "Transfer-Encoding: chunked\r\n");
            let response = server.send(&[head.as_bytes(), size.as_bytes(), b"\r\n{}"]).await;
            assert!(response.starts_with("HTTP/1.1 4"), "{path} {size}: {response}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn heads_that_are_too_large_or_too_many_are_431() {
    let server = Server::start(ListenerKind::Api, Limits::default()).await;
    let long = format!("X-Long: {}\r\n", "x".repeat(500_000));
    let response = server.send(&[request("GET /livez", &long).as_bytes()]).await;
    assert!(response.starts_with("HTTP/1.1 431 ") || response.is_empty(), "{response}");
    // Every request here already has three headers, and the limit is 100.
    for (count, status) in [(97, 200), (98, 431)] {
        let many: String = (0..count).map(|at| format!("X-{at}: 1\r\n")).collect();
        let response = server.send(&[request("GET /livez", &many).as_bytes()]).await;
        assert!(response.starts_with(&format!("HTTP/1.1 {status} ")), "{count}: {response}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn connections_without_a_complete_head_time_out() {
    let server = Server::start(ListenerKind::Api, limits()).await;
    let begun = Instant::now();
    for half in [&b"GET /api/v1/pools HTTP/1.1\r\nHos"[..], b"", b"P"] {
        server.send(&[half]).await;
    }
    assert!(begun.elapsed() < TIMEOUT, "{:?}", begun.elapsed());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stalled_body_is_408_and_a_truncated_one_ends_the_request() {
    let head = request("POST /api/v1/pools", "Content-Length: 100\r\n");
    // The error is the same if the request's timeout expires before the body's, as it does by default.
    let late = Limits { request: Duration::from_millis(800), ..Limits::default() };
    for limits in [late, limits()] {
        let server = Server::start(ListenerKind::Api, limits).await;
        expect_error(&server.send(&[head.as_bytes(), b"{\"name\":"]).await, 408, "too_slow");
    }
    let server = Server::start(ListenerKind::Api, limits()).await;
    let mut stream = TcpStream::connect(server.listener.address).await.expect("connects");
    stream.write_all(head.as_bytes()).await.expect("is sent");
    stream.shutdown().await.expect("half closes");
    let response = read(&mut stream).await;
    assert!(response.is_empty() || response.starts_with("HTTP/1.1 4"), "{response}");
}

#[tokio::test(flavor = "multi_thread")]
async fn malformed_requests_get_400_in_the_native_format() {
    let server = Server::start(ListenerKind::Api, Limits::default()).await;
    let deep = format!("{}1{}", "[".repeat(100_000), "]".repeat(100_000));
    for (body, code) in
        [("{\"name\":", "bad_body"), ("[1,2", "bad_body"), (deep.as_str(), "too_deep"), ("", "bad_body")]
    {
        let head = request("POST /api/v1/pools", &format!("Content-Length: {}\r\n", body.len()));
        expect_error(&server.send(&[head.as_bytes(), body.as_bytes()]).await, 400, code);
    }
    let head = request("POST /api/v1/pools", "Content-Length: 3\r\n");
    expect_error(&server.send(&[head.as_bytes(), b"\"\xff\""]).await, 400, "bad_body");
    expect_error(&server.send(&[request("GET /api/v1/pools/%ff%fe", "").as_bytes()]).await, 400, "not_utf8");
    expect_error(&server.send(&[request("GET /api/v1/pools?stack=%ff", "").as_bytes()]).await, 400, "not_utf8");
    let zipped = request("POST /api/v1/pools", "Content-Encoding: gzip\r\nContent-Length: 2\r\n");
    expect_error(&server.send(&[zipped.as_bytes(), b"{}"]).await, 415, "compressed");
    let response = server.send(&[b"\x00\x01\x02 garbage\r\n\r\n"]).await;
    assert!(response.is_empty() || response.starts_with("HTTP/1.1 400"), "{response}");
    let pipelined = b"GET /livez HTTP/1.1\r\nHost: q\r\n\r\nGARBAGE\r\n\r\n";
    let response = server.send(&[pipelined]).await;
    assert!(response.starts_with("HTTP/1.1 200 OK"), "{response}");
}

#[tokio::test(flavor = "multi_thread")]
async fn unknown_paths_are_404_and_wrong_methods_405_with_allow() {
    let server = Server::start(ListenerKind::Api, Limits::default()).await;
    for path in ["/nothing", "/api", "/api/v1", "/api/v1/pools/a/b", "/service/licenser/pools"] {
        expect_error(&server.send(&[request(&format!("GET {path}"), "").as_bytes()]).await, 404, "unknown_path");
    }
    let response = server.send(&[request("PUT /api/v1/pools", "Content-Length: 0\r\n").as_bytes()]).await;
    expect_error(&response, 405, "wrong_method");
    assert!(response.contains("allow: GET, HEAD, OPTIONS, POST\r\n"), "{response}");
    let response = server.send(&[request("POST /livez", "Content-Length: 0\r\n").as_bytes()]).await;
    assert!(response.starts_with("HTTP/1.1 405 ") && response.contains("allow: GET, HEAD"), "{response}");
    let response = server.send(&[request("HEAD /api/v1/pools", "").as_bytes()]).await;
    assert!(response.starts_with("HTTP/1.1 200 ") && response.ends_with("\r\n\r\n"), "{response}");
}

#[tokio::test]
async fn idle_connections_cannot_fill_the_share_of_an_address() {
    let limits = Limits { connections_per_address: 4, ..Limits::default() };
    let server = Server::start(ListenerKind::Api, limits).await;
    let mut idle = Vec::new();
    let mut kept = 0;
    for _ in 0..20 {
        let mut stream = TcpStream::connect(server.listener.address).await.expect("connects");
        stream.write_all(b"GET /livez HTTP/1.1\r\nHost: q\r\n\r\n").await.expect("is sent");
        let mut bytes = [0; 1_024];
        let length = stream.read(&mut bytes).await.expect("is answered");
        let response = String::from_utf8_lossy(&bytes[..length]);
        assert!(response.contains("200 OK"), "{response}");

        if response.contains("connection: close") {
            read(&mut stream).await;
        } else {
            kept += 1;
        }
        idle.push(stream);
    }
    assert!((3..20).contains(&kept), "{kept} connections were kept");
}

#[tokio::test(flavor = "multi_thread")]
async fn health_is_open_and_turns_false_before_the_listener_stops() {
    let server = Server::start(ListenerKind::Api, Limits::default()).await;
    let ask = |line: &str| format!("{line} HTTP/1.1\r\nHost: q\r\nConnection: close\r\n\r\n");
    let response = server.send(&[ask("GET /readyz?verbose").as_bytes()]).await;
    assert!(response.contains("200 OK") && response.contains("[+]raft_leader ok"), "{response}");
    server.state.begin_stop();
    let response = server.send(&[ask("GET /readyz").as_bytes()]).await;
    assert!(response.contains(" 503 ") && response.contains("[-]not_stopping failed"), "{response}");
    let response = server.send(&[ask("GET /readyz?exclude=not_stopping").as_bytes()]).await;
    assert!(response.contains("200 OK"), "{response}");
    let response = server.send(&[ask("GET /readyz/raft_leader").as_bytes()]).await;
    assert!(response.contains("200 OK"), "{response}");
    let response = server.send(&[ask("GET /livez").as_bytes()]).await;
    assert!(response.contains("200 OK") && response.ends_with("\r\n\r\nok\n"), "{response}");
    timeout(TIMEOUT, server.listener.stop()).await.expect("stops in time");
}

#[tokio::test(flavor = "multi_thread")]
async fn metrics_are_open_on_their_own_listener_only() {
    let server = Server::start(ListenerKind::Api, Limits::default()).await;
    let ask = "GET /metrics HTTP/1.1\r\nHost: q\r\nConnection: close\r\n\r\n";
    expect_error(&server.send(&[ask.as_bytes()]).await, 401, "unauthenticated");
    let response = server.send(&[request("GET /metrics", "").as_bytes()]).await;
    assert!(response.contains("quartermaster_raft_has_leader 1\n"), "{response}");
    let server = Server::start(ListenerKind::Metrics, Limits::default()).await;
    let response = server.send(&[ask.as_bytes()]).await;
    assert!(
        response.contains("text/plain; version=0.0.4")
            && response.contains("quartermaster_slaves{state=\"orphan\"} 0\n"),
        "{response}"
    );
    expect_error(&server.send(&[request("GET /api/v1/pools", "").as_bytes()]).await, 404, "unknown_path");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_of_reports_is_answered_line_by_line() {
    let server = Server::start(ListenerKind::Api, Limits::default()).await;
    let head = request("POST /api/v1/usage", "Content-Type: application/x-ndjson\r\nTransfer-Encoding: chunked\r\n");
    let lines: String =
        (1..=2500).map(|at| format!("{{\"slave\":\"S\",\"sequence\":{at},\"rows\":[{{\"bytes\":2}}]}}\n")).collect();
    let (one, two) = lines.split_at(lines.len() / 3);
    let chunk = |text: &str| format!("{:x}\r\n{text}\r\n", text.len());
    let response = server.send(&[head.as_bytes(), chunk(one).as_bytes(), chunk(two).as_bytes(), b"0\r\n\r\n"]).await;
    assert_eq!(response.matches("\"status\":\"accepted\"").count(), 2500, "{}", response.len());
    assert!(response.contains("{\"next_report_in_ms\":"), "{}", &response[response.len() - 200..]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sender_that_pauses_gets_its_results_before_the_stream_ends() {
    let server = Server::start(ListenerKind::Api, Limits::default()).await;
    let mut stream = TcpStream::connect(server.listener.address).await.expect("connects");
    let head = request("POST /api/v1/usage", "Content-Type: application/x-ndjson\r\nTransfer-Encoding: chunked\r\n");
    stream.write_all(head.as_bytes()).await.expect("sent");

    let mut response = Vec::new();
    for sequence in 1..=3 {
        let line = format!("{{\"slave\":\"S\",\"sequence\":{sequence},\"rows\":[{{\"bytes\":2}}]}}\n");
        stream.write_all(format!("{:x}\r\n{line}\r\n", line.len()).as_bytes()).await.expect("sent");
        while String::from_utf8_lossy(&response).matches("accepted").count() < sequence {
            assert_ne!(timeout(TIMEOUT, stream.read_buf(&mut response)).await.expect("a result").expect("read"), 0);
        }
    }
}

/// A runtime with one thread, which is busy until its sender is dropped.
fn busy() -> (Runtime, std::sync::mpsc::SyncSender<()>) {
    let runtime = Builder::new_multi_thread().worker_threads(1).enable_time().build().expect("a runtime");
    let (free, held) = std::sync::mpsc::sync_channel::<()>(1);
    runtime.spawn(async move { assert!(held.recv().is_err(), "nobody sends") });
    (runtime, free)
}

#[tokio::test]
async fn slow_requests_are_offloaded_and_a_report_is_not() {
    let (runtime, free) = busy();
    let Cluster { in_memory, context } = Cluster::new();
    let mut context = Arc::into_inner(context).expect("nobody else holds it");
    let offload = Offload::new(runtime.handle().clone(), 1);
    context.offload = offload.clone();
    let cluster = Cluster { in_memory, context: Arc::new(context) };
    // Like a real client, this sends a `Content-Length` unless the body is streamed.
    let ask = |method: &'static str, path: &'static str, body: String, length: Option<usize>| {
        let mut headers = HeaderMap::new();
        headers.insert("authorization", basic("admin", PASSWORD).parse().expect("is a header"));
        headers.extend(length.map(|length| (CONTENT_LENGTH, length.into())));
        let cluster = &cluster;
        async move { cluster.ask(method, path, headers, &body).await.0.status.as_u16() }
    };
    let report = |sequence: u32, blanks: usize| {
        format!("{{\"slave\":\"S\",\"sequence\":{sequence},\"rows\":[{{\"bytes\":9}}]{}}}", " ".repeat(blanks))
    };
    let short = |sequence: u32| {
        let body = report(sequence, 0);
        ask("POST", "/api/v1/usage", body.clone(), Some(body.len()))
    };
    assert_eq!(short(1).await, 200, "the password is known from here on");
    let usage = "/api/v1/usage";
    let [longer, long, crowded] =
        [(2, 5_000), (3, 40_000), (4, 6_000)].map(|(sequence, blanks)| report(sequence, blanks));
    let lengths = [&longer, &long, &crowded].map(String::len);
    let mut others = Vec::new();
    for (method, path, body, length, waits) in [
        ("GET", "/api/v1/slaves/S", String::new(), Some(0), false),
        ("GET", "/api/v1/slaves", String::new(), Some(0), true),
        ("GET", "/services/licenser/pools", String::new(), Some(0), true),
        ("POST", usage, longer, Some(lengths[0]), false),
        ("POST", usage, long, Some(lengths[1]), true),
        ("POST", usage, report(5, 0), None, true),
        ("POST", usage, crowded, Some(lengths[2]), true),
    ] {
        if length == Some(lengths[2]) {
            others.extend(std::iter::from_fn(|| offload.try_run_inline()));
        }
        let mut asked = std::pin::pin!(ask(method, path, body, length));
        tokio::select! {
            biased;
            answered = &mut asked => assert!(!waits, "{method} {path} was answered: {answered}"),
            status = short(9) => assert!(waits && status == 200, "{method} {path} was not answered"),
        }
    }
    drop(free);
    assert_eq!(cluster.ask_as("admin", "GET", "/api/v1/slaves", "").await.0, 200);
    runtime.shutdown_background();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_scrape_passes_promtool() {
    let recorder = quartermaster_replica::metrics::Recorder::install().expect("this process has no other recorder");
    let cluster = Cluster::new();
    let key = serde_json::json!({"public_key": super::transcripts::public_key()}).to_string();
    for (path, body) in [("keys", key), ("licenses", super::transcripts::license("enterprise"))] {
        let (status, text) = cluster.ask_as("admin", "POST", &format!("/api/v1/{path}"), &body).await;
        assert_eq!(status, 201, "{text}");
    }
    let (status, text) = cluster
        .ask_as("admin", "POST", "/api/v1/usage", "{\"slave\":\"S\",\"sequence\":1,\"rows\":[{\"bytes\":9}]}")
        .await;
    assert_eq!(status, 200, "{text}");
    recorder.upkeep();
    let state = ServerState::new(cluster.context, Some(recorder), Limits::default());
    let address: SocketAddr = "127.0.0.1:0".parse().expect("is an address");
    let listener =
        Listener::start(state.clone(), ListenerKind::Metrics, address, None, &Handle::current()).await.expect("binds");
    let server = Server { state, listener };
    let response = server.send(&[b"GET /metrics HTTP/1.0\r\n\r\n"]).await;
    let (_, text) = response.split_once("\r\n\r\n").expect("has a body");
    for line in [
        "quartermaster_stack_quota_bytes{stack=\"enterprise\"} 1073741824",
        "quartermaster_pool_used_bytes{stack=\"enterprise\",pool=\"auto_generated_pool_enterprise\"} 9",
        "quartermaster_usage_reported_bytes_total{stack=\"enterprise\",pool=\"auto_generated_pool_enterprise\"} 9",
        "quartermaster_licenses{dialect=\"native\",state=\"valid\"} 1",
    ] {
        assert!(text.contains(&format!("{line}\n")), "{line} is missing in\n{text}");
    }
    lint_metrics(text);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_scrape_names_the_newest_silent_slaves() {
    let estate = Estate::new();
    for pool in 0..300 {
        estate.pool(&format!("p{pool}"), 1, &format!("p{pool}-*")).await;
        let reports: Vec<_> = (0..100).map(|number| report(&format!("p{pool}-{number}"), 1, 0)).collect();
        estate.run(Command::ReportUsage { reports: reports.into() });
    }
    estate.at(DAY);
    estate.report("p7-newest", 0).await;
    estate.run_until(3 * DAY);

    let text = scrape(estate).await;
    for (metric, count) in [("quartermaster_slave_silent{", 8_000), ("quartermaster_slave_missing_data{", 300 * 20)] {
        assert_eq!(text.matches(metric).count(), count);
        assert!(text.contains(&format!("{metric}pool=\"p7\",slave=\"p7-newest\"")));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_silent_slave_keeps_its_series_and_name_while_others_follow() {
    let guid = "4F2C0A11-0000-4000-8000-000000000001";
    let estate = Estate::new();
    estate.report_rows(guid, serde_json::json!([{"bytes": 1, "host": "idx-1"}])).await;
    estate.at(DAY);
    for number in 0..130 {
        estate.report(&format!("web-{number}"), 1).await;
    }
    estate.run_until(3 * DAY);

    let text = scrape(estate).await;
    assert_eq!(text.matches("quartermaster_slave_silent{").count(), 131);
    assert!(text.contains(&format!(r#"slave="{guid}",slave_name="idx-1"}} 1"#)), "{text}");
    assert!(text.contains(r#"slave="web-7",slave_name="web-7"} 1"#), "{text}");
    assert!(text.contains(r#"reason="silent",slave_name="web-"#), "{text}");
}

async fn scrape(estate: Estate) -> String {
    let state = ServerState::new(estate.cluster.context, None, Limits::default());
    let address: SocketAddr = "127.0.0.1:0".parse().expect("is an address");
    let listener =
        Listener::start(state.clone(), ListenerKind::Metrics, address, None, &Handle::current()).await.expect("binds");
    Server { state, listener }.send(&[b"GET /metrics HTTP/1.0\r\n\r\n"]).await
}

#[tokio::test(flavor = "multi_thread")]
async fn only_browsers_are_redirected_to_the_console() {
    let server = Server::start(ListenerKind::Api, Limits::default()).await;
    let is_led = async |method: &str, accept: &str| {
        let head = request(&format!("{method} /"), &format!("Accept: {accept}\r\n"));
        server.send(&[head.as_bytes()]).await.contains("\r\nlocation: /ui")
    };
    assert!(is_led("GET", "text/html").await && is_led("GET", "text/html,application/xhtml+xml,*/*;q=0.8").await);
    let java = "text/html, image/gif, image/jpeg, *; q=.2, */*; q=.2";
    for accept in ["*/*", "application/json", "application/json, text/html", "text/html;q=0", java] {
        assert!(!is_led("GET", accept).await, "{accept}");
    }
    assert!(!is_led("HEAD", "text/html").await);
}
