//! Sends requests: selects nodes, retries, and decides when to give up.

use std::io::ErrorKind;
use std::time::Duration;

use bytes::Bytes;
use reqwest::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HeaderMap, HeaderValue, RETRY_AFTER};
use serde::Deserialize;
use tokio::time::{Instant, sleep, timeout_at};

use super::environment::Failure;
use super::http::read_body;
use super::{
    ATTEMPT_TIMEOUT, AddressTurn, AnsweringCluster, ApiError, Attempt, AttemptKind, CONNECT_TIMEOUT, Client,
    ClientError, Credential, Reply, Request, UNREACHABLE_TIMEOUT, display_url,
};

/// Maximum size of a response in bytes. This is the original name of [`crate::MAX_RESPONSE_BYTES`].
pub const ANSWER_BYTES: usize = 512 << 20;
/// Delay after every node has failed once. It doubles with each round, up to [`MAX_BACKOFF`].
const MIN_BACKOFF: Duration = Duration::from_millis(25);
/// Maximum delay between rounds. An election takes less time than this.
const MAX_BACKOFF: Duration = Duration::from_millis(800);
/// No attempt is started with less time left than this. It would probably time out, and leave the outcome of a write
/// unknown.
const MIN_TIME_LEFT: Duration = Duration::from_millis(50);
/// Minimum timeout of an attempt when the remaining time is divided among the nodes. With less, even a healthy node
/// might not respond in time.
const MIN_ATTEMPT_TIMEOUT: Duration = Duration::from_millis(250);
/// Connecting times out at least this long before its attempt does, so that we know that nothing was sent.
const CONNECT_MARGIN: Duration = Duration::from_millis(5);

/// The delay for usage reports if no node has responded, and one has closed the connection as an overloaded one does.
const OVERLOAD_PAUSE: Duration = Duration::from_secs(30);

/// In a request, this header asks for the URLs of the cluster's members. In the response, it lists them, separated by
/// spaces.
const NODES_HEADER: &str = "quartermaster-nodes";

/// The result of one attempt.
enum AttemptResult {
    /// A final result.
    Final(Result<Delivered, ClientError>),
    /// No connection was established; nothing was sent.
    NotConnected(String),
    /// Connecting timed out, but may succeed with more time; nothing was sent.
    ConnectTimedOut(String),
    /// The node's host name is still being resolved; nothing was sent.
    Resolving(String),
    /// The request was sent, but there was no response.
    Lost(String),
    /// The node ignored `at` and responded with the current state.
    Outdated,
    /// The node cannot serve the request now; `unknown` means that a write may have been applied.
    Unserved { why: String, unknown: bool, retry_after: Option<Duration> },
}

/// A successful response, with details about the attempts that led to it.
pub(crate) struct Delivered {
    pub(crate) reply: Reply,
    /// For a download, the response whose body has not been read yet.
    pub(crate) unread: Option<Box<reqwest::Response>>,
    /// True if an earlier attempt may have applied the write.
    pub(crate) repeated: bool,
    /// The URLs of the cluster's members, if they were requested and the node supports that.
    pub(crate) nodes: Vec<String>,
    /// The responding cluster, if it was requested and the node supports that.
    pub(crate) cluster: Option<AnsweringCluster>,
}

/// The accumulated outcome of the failed attempts.
#[derive(Default)]
struct Tries {
    last: Vec<Attempt>,
    connected: bool,
    maybe_done: bool,
    /// The shortest delay that a node requested in this round.
    retry_after: Option<Duration>,
}

impl Client {
    /// Sends a request, trying the nodes in turn until one gives a final response or the timeout expires.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn send(&self, request: Request) -> Result<Reply, ClientError> {
        if let Some(show_changes) = self.on_changes
            && !request.is_read()
        {
            let reply = self.deliver(request.query("changes", true)).await?.reply;
            show_changes(&reply);
            return Ok(reply);
        }
        Ok(self.deliver(request).await?.reply)
    }

    /// Like [`Client::send`], but also returns details about the attempts.
    pub(crate) async fn deliver(&self, request: Request) -> Result<Delivered, ClientError> {
        match &self.inner.id_token {
            Some(id_token) => Box::pin(id_token.deliver(self, request)).await,
            None => self.deliver_as_is(request).await,
        }
    }

    /// Like [`Client::deliver`], but never signs in.
    pub(crate) async fn deliver_as_is(&self, request: Request) -> Result<Delivered, ClientError> {
        let mut request = self.dated(request)?;
        // All attempts carry the same idempotency key, which makes it safe to repeat a write on another node.
        request.ensure_key();
        if self.dry_run {
            request = request.preview();
        }

        let begin = Instant::now();
        let deadline = begin + self.inner.timeout + request.long_poll;
        // A node may take a long time to prepare a download, but that extra time is not spent on retries.
        let last_round = if request.is_download { begin + self.inner.timeout } else { deadline };

        let mut tries = Tries::default();
        let mut is_slow = vec![false; self.inner.nodes.len()];
        let mut pause = MIN_BACKOFF;
        loop {
            tries.retry_after = None;
            let mut outdated = false;
            let mut may_serve = false;
            let mut is_resolving = false;

            for (turn, node) in self.node_order().enumerate() {
                let is_last = turn + 1 == self.inner.nodes.len();
                let extra =
                    if is_slow[node] { self.extra_connect_time(begin, &tries, is_last) } else { Duration::ZERO };
                let until = || deadline.min(self.attempt_deadline(&request, deadline, is_last) + extra);
                let outcome = self.resolve_and_try(node, &request, CONNECT_TIMEOUT + extra, until).await;
                if let AttemptResult::Final(result) = outcome {
                    self.prefer(node);
                    let repeated = tries.maybe_done;
                    return result.map(|delivered| Delivered { repeated, ..delivered });
                }

                is_slow[node] = matches!(outcome, AttemptResult::ConnectTimedOut(_));
                outdated |= matches!(outcome, AttemptResult::Outdated);
                is_resolving |= matches!(outcome, AttemptResult::Resolving(_));
                may_serve |= matches!(outcome, AttemptResult::Lost(_) | AttemptResult::Unserved { .. });
                tries.note(display_url(&self.inner.nodes[node]), outcome, &request);
                if Instant::now() + MIN_TIME_LEFT >= deadline {
                    return Err(tries.give_up(&request));
                }
            }

            // A node cannot tell clients apart before the handshake, so reports make way, and everything else persists.
            let is_overloaded =
                !tries.connected && tries.last.iter().any(|one| one.kind() == AttemptKind::ConnectionClosed);
            if is_overloaded && request.left.is_some() && !is_slow.contains(&true) {
                return Err(ClientError::NotServed { tried: tries.last, retry_after: Some(OVERLOAD_PAUSE) });
            }

            // If no node even accepts a connection, the address is probably wrong, so fail before the timeout.
            let patience =
                if is_overloaded || is_slow.contains(&true) { self.inner.timeout } else { UNREACHABLE_TIMEOUT };
            let patience = self.inner.unreachable_patience.unwrap_or(patience);
            let is_unreachable = !tries.connected && !is_resolving && begin.elapsed() >= patience;
            if (outdated && !may_serve) || is_unreachable {
                return Err(tries.give_up(&request));
            }

            let wait = self.jittered(pause).max(tries.retry_after.unwrap_or_default());
            if Instant::now() + wait + MIN_TIME_LEFT >= last_round {
                return Err(tries.give_up(&request));
            }
            sleep(wait).await;
            pause = (pause * 2).min(MAX_BACKOFF);
        }
    }

    /// Returns the time to add to [`CONNECT_TIMEOUT`] for a node at which connecting has timed out. It grows slowly if
    /// another node has responded: this one is then probably down, and the other will serve after an election.
    fn extra_connect_time(&self, begin: Instant, tries: &Tries, is_last: bool) -> Duration {
        let elapsed = begin.elapsed();
        let wanted = if tries.connected { elapsed / 2 } else { elapsed * 4 };
        let left = self.inner.timeout.saturating_sub(elapsed);
        wanted.min(if is_last { left } else { left / 2 }).saturating_sub(CONNECT_TIMEOUT)
    }

    /// Resolves a node's name and makes an attempt. Each of the two steps gets its own deadline from `until`.
    async fn resolve_and_try(
        &self,
        node: usize,
        request: &Request,
        to_connect: Duration,
        until: impl Fn() -> Instant,
    ) -> AttemptResult {
        let mut outcome = match self.look_up(node, (until() - Instant::now()).min(ATTEMPT_TIMEOUT)).await {
            Ok(()) => self.try_addresses(node, request, to_connect, until()).await,
            Err(error) if error.kind() == ErrorKind::TimedOut => AttemptResult::Resolving(error.to_string()),
            Err(error) => AttemptResult::NotConnected(error.to_string()),
        };

        // The connection that failed may have been the one to the proxy.
        if let Some(proxy) = &self.inner.proxy
            && let AttemptResult::NotConnected(why) | AttemptResult::ConnectTimedOut(why) = &mut outcome
        {
            *why = format!("{why} (with proxy {proxy})");
        }
        outcome
    }

    /// Makes an attempt at one node. Up to two of its addresses share the time for connecting, and any others get their
    /// turn in later rounds.
    async fn try_addresses(
        &self,
        node: usize,
        request: &Request,
        to_connect: Duration,
        until: Instant,
    ) -> AttemptResult {
        let begin = Instant::now();
        let to_connect = to_connect.min((until - begin).saturating_sub(CONNECT_MARGIN));
        if self.has_several_addresses(node) {
            let outcome = self.try_node(node, request, begin + to_connect / 2, until).await;
            if !matches!(outcome, AttemptResult::NotConnected(_) | AttemptResult::ConnectTimedOut(_)) {
                return outcome;
            }
        }
        self.try_node(node, request, begin + to_connect, until).await
    }

    async fn try_node(&self, node: usize, request: &Request, connect_by: Instant, attempt: Instant) -> AttemptResult {
        let url = match request.url_on(&self.inner.nodes[node]) {
            Ok(url) => url,
            Err(error) => return AttemptResult::Final(Err(error)),
        };
        let mut http = self.inner.http.request(request.method.clone(), url).headers(self.headers(request));
        if let Some((_, body)) = &request.body {
            http = http.body(body.clone());
        }

        let turn = AddressTurn::begin(&self.inner.nodes[node]);
        let proxy_turn = self.inner.proxy.as_ref().map(|proxy| AddressTurn::begin(proxy.url()));
        let response = match timeout_at(attempt, self.exchange(http, connect_by)).await {
            Ok(Ok(response)) => response,
            Ok(Err(error)) => return self.interpret_failure(node, error),
            Err(_) => return AttemptResult::Lost("timed out waiting for a response".to_owned()),
        };
        match proxy_turn {
            // Because of `NO_PROXY`, the address that has responded may belong to either host.
            Some(proxy_turn) => {
                turn.succeed();
                proxy_turn.succeed();
            }
            None => turn.confirm(&response),
        }

        self.read_response(node, request, response, attempt).await
    }

    async fn read_response(
        &self,
        node: usize,
        request: &Request,
        response: reqwest::Response,
        attempt: Instant,
    ) -> AttemptResult {
        let name = display_url(&self.inner.nodes[node]);
        let status = response.status().as_u16();
        let retry_after = retry_after(response.headers());
        let nodes = node_urls(response.headers());
        let cluster = AnsweringCluster::read(response.headers());

        if let Some(left) = &request.left
            && let Some(cluster) = &cluster
            && let Some(why) = left.refuse(cluster, &name)
        {
            // The node may have counted the reports, and its cluster may itself be restored one day.
            return AttemptResult::Unserved { why, unknown: true, retry_after: None };
        }
        if !self.is_of_asked_moment(request, &response) {
            return AttemptResult::Outdated;
        }

        if request.is_download && response.status().is_success() {
            let reply = Reply { node: name, status, body: Bytes::new() };
            let unread = Some(Box::new(response));
            return AttemptResult::Final(Ok(Delivered { reply, unread, repeated: false, nodes, cluster }));
        }

        let write_unknown = response.headers().get("quartermaster-write").is_some_and(|write| write == "unknown");
        let body = match timeout_at(attempt, read_body(response, ANSWER_BYTES)).await {
            Ok(Ok(body)) => Bytes::from(body),
            Ok(Err(error)) => return self.interpret_failure(node, error.into()),
            Err(_) => return AttemptResult::Lost("timed out while reading the response".to_owned()),
        };
        if (200..300).contains(&status) {
            let reply = Reply { node: name, status, body };
            return AttemptResult::Final(Ok(Delivered { reply, unread: None, repeated: false, nodes, cluster }));
        }
        interpret_error(name, status, retry_after, write_unknown, &body)
    }

    /// Interprets an attempt that got no complete response.
    fn interpret_failure(&self, node: usize, error: Failure) -> AttemptResult {
        match error {
            Failure::NotConnected(why) => AttemptResult::NotConnected(why),
            Failure::ConnectTimedOut(why) => AttemptResult::ConnectTimedOut(why),
            Failure::Interrupted(why) => AttemptResult::Lost(why),
            Failure::Invalid(why) => {
                AttemptResult::Final(Err(ClientError::Config(format!("cannot send the request: {why}"))))
            }
            Failure::TooLarge(why) => {
                AttemptResult::Final(Err(ClientError::Strange { node: display_url(&self.inner.nodes[node]), why }))
            }
        }
    }

    /// Returns the deadline of an attempt. A hanging node must leave time for the others, unless it is the last one in
    /// the round. A node that rebuilds an earlier state gets most of the time, because the next node would have to
    /// start over.
    fn attempt_deadline(&self, request: &Request, deadline: Instant, is_last: bool) -> Instant {
        let now = Instant::now();
        let left = deadline.saturating_duration_since(now).saturating_sub(request.long_poll);

        // A large page over a slow link would fail on every node, so a longer timeout also extends its attempts.
        let max =
            if request.has_query("limit") { ATTEMPT_TIMEOUT.max(self.inner.timeout / 3) } else { ATTEMPT_TIMEOUT };
        let share = if is_last { max } else { (left / 2).clamp(MIN_ATTEMPT_TIMEOUT, max) };

        let rebuilds = request.has_query("at") || request.has_query("explain");
        let least = if rebuilds { self.inner.timeout / 3 * 2 } else { Duration::ZERO };
        deadline.min(now + self.inner.attempt_timeout.unwrap_or(share).max(least) + request.long_poll)
    }

    pub(crate) fn headers(&self, request: &Request) -> HeaderMap {
        let mut headers = HeaderMap::new();
        let credential = match &self.inner.credential {
            Credential::None => None,
            Credential::Basic { user, password } => {
                use base64::Engine as _;
                let pair = format!("{user}:{}", password.expose());
                Some(format!("Basic {}", base64::engine::general_purpose::STANDARD.encode(pair)))
            }
            Credential::Bearer(token) => Some(format!("Bearer {}", token.expose())),
        };
        if let Some(mut value) = credential.and_then(|text| HeaderValue::try_from(text).ok()) {
            value.set_sensitive(true);
            headers.insert(AUTHORIZATION, value);
        }

        if let Some(value) = request.key.as_deref().and_then(|key| HeaderValue::from_str(key).ok()) {
            headers.insert("idempotency-key", value);
        }
        if let Some((name, value)) = &request.condition {
            // An invalid value is sent as an empty one, which the node rejects. Dropping the header would make the
            // write unconditional.
            headers.insert(name, HeaderValue::from_str(value).unwrap_or(HeaderValue::from_static("")));
        }

        if let Some(reason) = &self.reason
            && !request.is_read()
        {
            headers.insert("quartermaster-reason", reason.clone());
        }
        if let Some(end) = request.job_end {
            headers.insert("quartermaster-job", HeaderValue::from_static(end));
        }
        if request.asks_for_nodes {
            headers.insert(NODES_HEADER, HeaderValue::from_static("?"));
        }

        if let Some((content_type, _)) = request.body {
            headers.insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
        }
        headers.insert(ACCEPT, HeaderValue::from_static(request.accept.unwrap_or("application/json")));
        headers
    }
}

impl Tries {
    fn note(&mut self, node: String, outcome: AttemptResult, request: &Request) {
        let why = match outcome {
            AttemptResult::Final(_) => return,
            AttemptResult::NotConnected(why) | AttemptResult::ConnectTimedOut(why) | AttemptResult::Resolving(why) => {
                why
            }
            AttemptResult::Outdated => {
                self.connected = true;
                super::past::OUTDATED.to_owned()
            }
            AttemptResult::Lost(why) => {
                self.connected = true;
                self.maybe_done |= !request.is_read();
                why
            }
            AttemptResult::Unserved { why, unknown, retry_after } => {
                self.connected = true;
                self.maybe_done |= unknown && !request.is_read();
                self.retry_after = match (self.retry_after, retry_after) {
                    (Some(one), Some(other)) => Some(one.min(other)),
                    (one, other) => one.or(other),
                };
                why
            }
        };

        self.last.retain(|attempt| attempt.node != node);
        self.last.push(Attempt { node, why });
    }

    fn give_up(self, request: &Request) -> ClientError {
        let Tries { last: tried, connected, maybe_done, retry_after } = self;
        if maybe_done {
            ClientError::Unknown { tried, key: request.key.clone().unwrap_or_default() }
        } else if connected {
            ClientError::NotServed { tried, retry_after }
        } else {
            ClientError::NoNode { tried }
        }
    }
}

/// Returns the body if it is one short line of plain text, such as a node's response to plain HTTP on its TLS port.
fn plain_message(body: &[u8]) -> Option<&str> {
    const MAX_BYTES: usize = 200;
    let text = std::str::from_utf8(body).ok()?.trim();
    (text.len() <= MAX_BYTES && !text.starts_with(['<', '{']) && !text.contains(char::is_control)).then_some(text)
}

/// Interprets a complete response that is not a success.
fn interpret_error(
    node: String,
    status: u16,
    retry_after: Option<Duration>,
    write_unknown: bool,
    body: &[u8],
) -> AttemptResult {
    #[derive(Deserialize)]
    struct Shape {
        error: ApiError,
    }
    let error = match serde_json::from_slice::<Shape>(body) {
        Ok(shape) => shape.error,
        Err(_not_json) => {
            ApiError { message: plain_message(body).unwrap_or_default().to_owned(), ..ApiError::default() }
        }
    };

    // Another node may be able to serve the request. After a gateway timeout, this one may have applied it.
    if matches!(status, 502..=504) {
        let why = if error.message.is_empty() { format!("HTTP status {status}") } else { error.message };
        return AttemptResult::Unserved { why, unknown: write_unknown || status == 504, retry_after };
    }
    AttemptResult::Final(Err(ClientError::Refused { node, status, error: Box::new(error), retry_after }))
}

/// Returns the member URLs in a response. Version 0.1 sends none.
fn node_urls(headers: &HeaderMap) -> Vec<String> {
    let urls = headers.get(NODES_HEADER).and_then(|urls| urls.to_str().ok()).unwrap_or_default();
    urls.split_ascii_whitespace().take(super::MAX_NODES).map(str::to_owned).collect()
}

/// Parses the `Retry-After` header, which nodes always send in seconds and never as a date.
fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    headers.get(RETRY_AFTER)?.to_str().ok()?.trim().parse().ok().map(Duration::from_secs)
}
