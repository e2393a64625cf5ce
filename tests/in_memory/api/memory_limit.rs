//! Large bodies and unread results share a node's memory limit, and small requests do not need it.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use hyper::{HeaderMap, Method};
use quartermaster_api::DialectId;
use quartermaster_api::body::Body;
use quartermaster_api::request::{Head, Raw, Request};
use quartermaster_api::response::{Content, Response};
use quartermaster_console::{Console, Manual};
use serde_json::{Value, json};
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{Instant, sleep};

use super::fixture::{Cluster, PASSWORD, basic};

/// A node's default time for a body.
const BODY_TIME: Duration = Duration::from_millis(4_500);
const MIB: usize = 1 << 20;
/// The number of bodies of 1 MiB that one account can send at once.
const BODIES_PER_ACCOUNT: usize = 72;

/// How a body is sent.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Sender {
    WithLength,
    WithoutLength,
    /// Stops before the end.
    Stalled,
    Stream,
}

fn request(path: &str, authorization: (&'static str, &str), text: String, sender: Sender) -> Request {
    let mut headers = HeaderMap::new();
    headers.insert(authorization.0, authorization.1.parse().unwrap());
    headers.insert("sec-fetch-site", "same-origin".parse().unwrap());
    match sender {
        Sender::WithLength | Sender::Stalled => headers.insert("content-length", text.len().into()),
        Sender::Stream => headers.insert("content-type", "application/x-ndjson".parse().unwrap()),
        Sender::WithoutLength => None,
    };
    let raw = Raw { method: Method::POST, path: path.to_owned(), query: String::new(), headers };
    let head = Head::of(raw, Ipv4Addr::LOCALHOST.into(), Instant::now() + Duration::from_secs(5)).0;

    let chunks = Vec::from_iter(text.as_bytes().chunks(16 << 10).map(|chunk| Ok(Bytes::copy_from_slice(chunk))));
    let end = stream::pending().take(usize::from(sender == Sender::Stalled));
    Request { head: Arc::new(head), body: Body::new(stream::iter(chunks).chain(end), Instant::now() + BODY_TIME) }
}

struct Node {
    cluster: Cluster,
    /// The headers of two accounts.
    accounts: [String; 2],
}

impl Node {
    /// Returns a node whose clock is simulated.
    async fn new() -> Node {
        let cluster = Cluster::new();
        let user = json!({"name": "other", "password": PASSWORD, "roles": ["admin"]}).to_string();
        assert_eq!(cluster.ask_as("admin", "POST", "/api/v1/users", &user).await.0, 201);
        // A simulated clock would not wait for the first check of a password.
        assert_eq!(cluster.ask_as("other", "GET", "/api/v1/whoami", "").await.0, 200);
        tokio::time::pause();
        Node { cluster, accounts: ["admin", "other"].map(|user| basic(user, PASSWORD)) }
    }

    fn send(&self, account: usize, text: String, sender: Sender) -> JoinHandle<Response> {
        let request = request("/api/v1/usage", ("authorization", &self.accounts[account]), text, sender);
        tokio::spawn(DialectId::Native.serve(self.cluster.context.clone(), request))
    }

    /// Sends a report that is padded to this size, and returns the status.
    async fn report(&self, account: usize, bytes: usize, sender: Sender) -> u16 {
        self.send(account, padded(bytes), sender).await.unwrap().status.as_u16()
    }

    /// Starts bodies that stall, and lets them take their memory.
    async fn stall(&self, account: usize, count: usize) -> Vec<JoinHandle<Response>> {
        let stalled = (0..count).map(|_| self.send(account, padded(MIB), Sender::Stalled)).collect();
        sleep(Duration::from_millis(1)).await;
        stalled
    }
}

fn padded(bytes: usize) -> String {
    let report = json!({"slave": "web-1", "sequence": 1, "rows": [{"bytes": 1}]}).to_string();
    " ".repeat(bytes - report.len()) + &report
}

fn stream_of(slave: &str, lines: usize) -> String {
    (1..=lines).map(|number| json!({"slave": slave, "sequence": number, "rows": []}).to_string() + "\n").collect()
}

async fn text_of(response: Response) -> String {
    let bytes = match response.body {
        Content::Whole(bytes) => bytes.to_vec(),
        Content::Stream(chunks) => chunks.map(Result::unwrap).collect::<Vec<_>>().await.concat(),
    };
    String::from_utf8(bytes).unwrap()
}

async fn lines_of(response: Response) -> Vec<Value> {
    text_of(response).await.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

#[tokio::test]
async fn a_large_body_without_room_is_told_to_come_back_and_a_small_one_never_waits() {
    let node = Node::new().await;
    let _stalled = [node.stall(0, BODIES_PER_ACCOUNT).await, node.stall(1, 24).await];

    let begin = Instant::now();
    for sender in [Sender::WithLength, Sender::WithoutLength, Sender::Stream] {
        assert_eq!(node.report(0, if sender == Sender::Stream { 1_000 } else { 64 << 10 }, sender).await, 200);
    }
    assert_eq!(node.report(0, 2 * MIB, Sender::WithLength).await, 413);
    assert_eq!(begin.elapsed(), Duration::ZERO);

    let large = [Sender::WithLength, Sender::WithoutLength].map(|sender| node.send(1, padded(MIB), sender));
    for response in large {
        let response = response.await.unwrap();
        assert_eq!(response.status, 503);
        assert!(response.headers.iter().any(|(name, value)| name == "quartermaster-write" && value == "not-done"));
        assert_eq!(lines_of(response).await[0]["error"]["code"], "overloaded");
    }

    // The slow senders run out of time while this one waits.
    sleep(Duration::from_secs(1)).await;
    assert_eq!(node.report(0, MIB, Sender::WithLength).await, 200);
}

#[tokio::test]
async fn the_slow_senders_of_one_account_do_not_delay_another() {
    let node = Node::new().await;
    let stalled = node.stall(0, BODIES_PER_ACCOUNT + 10).await;

    let begin = Instant::now();
    assert_eq!((node.report(1, MIB, Sender::WithLength).await, begin.elapsed()), (200, Duration::ZERO));

    let statuses = JoinSet::from_iter(stalled).join_all().await;
    let count = |status: u16| statuses.iter().filter(|one| one.as_ref().unwrap().status == status).count();
    assert_eq!([count(408), count(503)], [BODIES_PER_ACCOUNT, 10]);
}

#[tokio::test]
async fn a_stream_without_room_ends_with_an_error_after_the_results_of_what_it_has_counted() {
    let node = Node::new().await;
    let _stalled = node.stall(0, BODIES_PER_ACCOUNT - 1).await;

    // What remains is enough for a client that reads its results, but not for one that reads them late.
    let prompt = lines_of(node.send(0, stream_of("prompt", 20_000), Sender::Stream).await.unwrap()).await;
    assert!(prompt.len() == 20_001 && prompt[20_000]["next_report_in_ms"].is_u64(), "{:?}", prompt.last());

    let late = node.send(0, stream_of("late", 20_000), Sender::Stream).await.unwrap();
    sleep(Duration::from_secs(3)).await;
    let mut lines = lines_of(late).await;
    let error = lines.pop().unwrap()["error"].take();
    assert_eq!([&error["code"], &error["done"]], ["overloaded", "no"]);
    assert!(!lines.is_empty() && lines.iter().all(|line| line["status"] == "accepted"));

    let again = lines_of(node.send(0, stream_of("late", 20_000), Sender::Stream).await.unwrap()).await;
    assert_eq!(again.iter().filter(|line| line["status"] == "duplicate").count(), lines.len());
}

#[tokio::test]
async fn the_console_reads_a_large_form_only_with_a_session() {
    let cluster = Cluster::new();
    let login = json!({"username": "admin", "password": PASSWORD}).to_string();
    let login: Value = serde_json::from_str(&cluster.ask_as("admin", "POST", "/api/v1/login", &login).await.1).unwrap();
    let session = format!("__Host-qm={}", login["token"].as_str().unwrap());
    let console = Console::new(cluster.context, Manual::default());

    for (cookie, bytes, status, expected) in [
        (&*session, 500_000, 400, "Create role"),
        ("__Host-qm=ended", 500_000, 413, "sign in, and enter it again"),
        ("__Host-qm=ended", 60_000, 401, "Sign in to return to your form"),
    ] {
        let form = format!("name=a%2Fb&padding={}", "x".repeat(bytes));
        let response = console.serve(request("/ui/do/create-role", ("cookie", cookie), form, Sender::WithLength)).await;
        assert_eq!(response.status, status, "{expected}");
        assert!(text_of(response).await.contains(expected), "{expected}");
    }
}
