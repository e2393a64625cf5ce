//! Sends requests: selects nodes, retries, and decides when to give up.
//!
//! A request is sent in *rounds*. Each round makes one attempt at every configured node, and at every other member of
//! the cluster that the client has discovered. The first node that serves or refuses the request decides it. A
//! [foreign](crate::classify) response only matters if a whole round yields nothing better.
//!
//! For example, node 1 is down and node 2 has no leader. The first round fails, and the client pauses for up to 25 ms,
//! and after the next rounds for up to 50 and 100 ms. Once node 2 serves the request, later requests start there.
//!
//! A write whose response is lost may have been applied. `maybe_done` carries that fact through all later attempts, so
//! that their errors do not claim that nothing has happened.

use std::io::ErrorKind;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use reqwest::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HeaderMap, HeaderValue};
use tokio::time::{Instant, sleep, timeout_at};

use super::classify::{Response, Verdict, classify};
use super::discovery::{MemberSearch, NODES_HEADER, Responder, node_urls};
use super::environment::Failure;
use super::http::read_body;
use super::past::OUTDATED;
use super::request_clock::RequestClock;
use super::{
    ATTEMPT_TIMEOUT, AddressTurn, AnsweringCluster, Attempt, AttemptKind, CONNECT_TIMEOUT, Client, ClientError,
    Credential, MAX_RESPONSE_BYTES, NextReading, Reply, Request, UNREACHABLE_TIMEOUT, display_url,
};

/// Delay after every node has failed once. It doubles with each round, up to [`MAX_BACKOFF`].
const MIN_BACKOFF: Duration = Duration::from_millis(25);
/// Maximum delay between rounds. An election takes less time than this.
const MAX_BACKOFF: Duration = Duration::from_millis(800);
/// Minimum timeout of an attempt when the remaining time is divided among the nodes. With less, even a healthy node
/// might not respond in time.
const MIN_ATTEMPT_TIMEOUT: Duration = Duration::from_millis(250);
/// Connecting times out at least this long before its attempt does, so that we know that nothing was sent.
const CONNECT_MARGIN: Duration = Duration::from_millis(5);

/// The delay for usage reports if no node has responded, and one has closed the connection as an overloaded one does.
const OVERLOAD_PAUSE: Duration = Duration::from_secs(30);

/// What a client and its clones have heard from the cluster.
#[derive(Debug, Default)]
pub(crate) struct Contact {
    /// True once a request has been served, or refused by a node. The addresses are then not simply wrong.
    pub(crate) has_met_node: bool,
    /// True once a response has had the nodes' header, which shows that no proxy removes it.
    gets_node_header: bool,
    /// The date of the last such response.
    pub(crate) node_time: Option<SystemTime>,
}

/// A successful response, with details about the attempts that led to it.
pub(crate) struct DetailedReply {
    pub(crate) reply: Reply,
    /// For a download, the response whose body has not been read yet.
    pub(crate) unread: Option<Box<reqwest::Response>>,
    /// True if an earlier attempt may have applied the write.
    pub(crate) repeated: bool,
    /// The URLs of the cluster's members, if they were requested and the node supports that.
    pub(crate) nodes: Vec<String>,
    /// The responding cluster, if it was requested and the node supports that.
    pub(crate) cluster: Option<AnsweringCluster>,
    pub(crate) warnings: Vec<String>,
    /// When the cluster wants an agent to poll another license server again.
    pub(crate) next_reading: NextReading,
}

/// The accumulated outcome of the failed attempts.
#[derive(Default)]
struct AttemptLog {
    /// The last attempt at each address.
    last: Vec<Attempt>,
    /// True once any attempt has reached a server.
    connected: bool,
    round: Round,
}

/// The outcome of one attempt at each address.
#[derive(Default)]
struct Round {
    /// The number of attempts at discovered members.
    members: usize,
    foreign: Vec<Response>,
    /// The shortest delay that was requested.
    retry_after: Option<Duration>,
    /// True if a node is too old for a query about the past.
    is_outdated: bool,
    /// True if a server was reached that is not known to be too old, so that another round may succeed.
    may_serve: bool,
    /// True if a host name is still being resolved.
    is_resolving: bool,
}

impl Client {
    /// Sends a request, trying the nodes in turn until one gives a final response or the timeout expires.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn send(&self, request: Request) -> Result<Reply, ClientError> {
        let (reply, warnings) = self.send_for_warnings(request).await?;
        if let Some(show_warning) = self.on_warning {
            for warning in &warnings {
                show_warning(warning);
            }
        }
        Ok(reply)
    }

    /// Like [`Client::send`], but returns the node's warnings instead of showing them.
    #[doc(hidden)]
    pub async fn send_for_warnings(&self, request: Request) -> Result<(Reply, Vec<String>), ClientError> {
        let on_changes = if request.is_read() { None } else { self.on_changes };
        let request = if on_changes.is_some() { request.query("changes", true) } else { request };
        let DetailedReply { reply, warnings, .. } = self.deliver(request).await?;

        if let Some(show_changes) = on_changes {
            show_changes(&reply);
        }
        Ok((reply, warnings))
    }

    /// Like [`Client::send`], but also returns details about the attempts.
    pub(crate) async fn deliver(&self, request: Request) -> Result<DetailedReply, ClientError> {
        let mut request = self.dated(request)?;
        // All attempts carry the same idempotency key, which makes it safe to repeat a write on another node.
        request.ensure_key();
        if self.dry_run {
            request = request.preview();
        }

        let mut maybe_done = false;
        let result = match (&self.inner.id_token, &self.inner.credential_source) {
            (Some(id_token), _) => Box::pin(id_token.deliver(self, &request, &mut maybe_done)).await,
            (None, Some(source)) => Box::pin(source.deliver(self, &request, &mut maybe_done)).await,
            (None, None) => self.try_nodes(&request, &mut maybe_done).await,
        };

        match result {
            Ok(delivered) => Ok(DetailedReply { repeated: maybe_done, ..delivered }),
            // This error says that nothing was applied, but an earlier attempt may have applied the write.
            Err(error) if maybe_done && !error.may_have_been_done() => {
                Err(ClientError::Unknown { tried: error.into_attempts(), key: request.key.unwrap_or_default() })
            }
            Err(error) => Err(error),
        }
    }

    /// Tries the nodes in rounds, with one credential. Sets `maybe_done` if a failed attempt may have applied a write.
    pub(crate) async fn try_nodes(
        &self,
        request: &Request,
        maybe_done: &mut bool,
    ) -> Result<DetailedReply, ClientError> {
        // Members normally come after the configured nodes, but go first if those have all failed recently. A member is
        // only tried after a probe has shown that it belongs to this cluster.
        let mut members = MemberSearch::new(self, request);
        let members_first = members.probe_if_failing_over().await;

        let mut clock = RequestClock::start(self.inner.timeout, request);
        let mut attempts = AttemptLog::default();
        // A node at which connecting has timed out gets more time in the next round.
        let mut is_slow = vec![false; self.inner.nodes.len()];
        let mut pause = MIN_BACKOFF;
        loop {
            attempts.round = Round::default();
            let maybe_done_earlier = *maybe_done;
            if members_first
                && let Some(result) =
                    self.try_members(&mut members, request, &mut clock, &mut attempts, maybe_done).await
            {
                return result;
            }

            for (position, node) in self.node_order().enumerate() {
                // The members that went first may have used up the time.
                if attempts.round.members > 0 && !clock.has_time() {
                    break;
                }

                let is_last = position + 1 == self.inner.nodes.len();
                let extra_time = if is_slow[node] {
                    self.extra_connect_time(clock.begin, &attempts, is_last)
                } else {
                    Duration::ZERO
                };
                let until = || clock.deadline.min(self.attempt_deadline(request, clock.deadline, is_last) + extra_time);
                let started = Instant::now();
                let result = self.resolve_and_try(node, request, CONNECT_TIMEOUT + extra_time, until).await;
                clock.refund_wait(started, &result);
                is_slow[node] = matches!(result, Err(Failure::ConnectTimedOut(_)));

                let url = display_url(&self.inner.nodes[node]);
                check_response_size(&url, &result)?;
                if let Ok(response) = &result {
                    self.learn_from_headers(&response.headers, Responder::Configured);
                }
                if let Some(result) = attempts.note(url, self.judge(request, result), request, maybe_done) {
                    self.prefer(node);
                    members.end_failover();
                    return result;
                }
                if !clock.has_time() {
                    // The time is up. Start the next request at the following node, which may not have had its turn.
                    self.prefer((node + 1) % self.inner.nodes.len());
                    break;
                }
            }

            members.begin_failover();
            if clock.has_time() {
                // Stop the request's clock during the probes, so that unreachable members take no time away from the
                // configured nodes.
                clock.refund(members.probe().await);
            }
            if !members_first
                && let Some(result) =
                    self.try_members(&mut members, request, &mut clock, &mut attempts, maybe_done).await
            {
                return result;
            }

            if let Some(result) = self.result_from_foreign(request, &mut attempts.round) {
                // The foreign response that became the result has itself set `maybe_done`. Keep the flag only if
                // another attempt may have applied the write.
                let tried_other_addresses = self.inner.nodes.len() + attempts.round.members > 1;
                *maybe_done &= maybe_done_earlier || tried_other_addresses;
                return result;
            }

            let Some(wait) = self.next_pause(request, &attempts, is_slow.contains(&true), &clock, pause)? else {
                return Err(attempts.give_up(members));
            };
            sleep(wait).await;
            pause = (pause * 2).min(MAX_BACKOFF);
        }
    }

    /// Returns the pause before the next round, or `None` if there is none.
    fn next_pause(
        &self,
        request: &Request,
        attempts: &AttemptLog,
        has_slow_node: bool,
        clock: &RequestClock,
        backoff: Duration,
    ) -> Result<Option<Duration>, ClientError> {
        // An overloaded node closes connections before it knows who is calling, so clients must set the priorities.
        // Agents' reports (the only requests that set `left`) can wait and give up here, while all others keep trying.
        if attempts.is_overloaded() && request.left.is_some() && !has_slow_node {
            return Err(ClientError::NotServed { tried: attempts.last.clone(), retry_after: Some(OVERLOAD_PAUSE) });
        }

        let pause = self.jittered(backoff).max(attempts.round.retry_after.unwrap_or_default());
        Ok((!self.is_hopeless(attempts, has_slow_node, clock.begin) && clock.has_time_for_round(pause))
            .then_some(pause))
    }

    /// Returns true if another round would fail like the last one.
    fn is_hopeless(&self, attempts: &AttemptLog, has_slow_node: bool, begin: Instant) -> bool {
        if attempts.round.is_outdated && !attempts.round.may_serve {
            return true;
        }

        // If no node even accepts a connection, the address is probably wrong, so fail before the timeout.
        let patience = if attempts.is_overloaded() || has_slow_node { self.inner.timeout } else { UNREACHABLE_TIMEOUT };
        let patience = self.inner.unreachable_patience.unwrap_or(patience);
        !attempts.connected && !attempts.round.is_resolving && begin.elapsed() >= patience
    }

    /// Makes one attempt at each member that has passed its probe, and returns the request's result if one decides it.
    async fn try_members(
        &self,
        members: &mut MemberSearch,
        request: &Request,
        clock: &mut RequestClock,
        attempts: &mut AttemptLog,
        maybe_done: &mut bool,
    ) -> Option<Result<DetailedReply, ClientError>> {
        let mut position = 0;
        while clock.has_time()
            && let Some(member) = members.confirmed(position)
        {
            let node = display_url(&member.inner.nodes[0]);
            // Another member may pass its probe at any time, so this one must leave time for it.
            let is_last = false;
            let until = || self.attempt_deadline(request, clock.deadline, is_last);
            let started = Instant::now();
            let result = Box::pin(member.resolve_and_try(0, request, CONNECT_TIMEOUT, until)).await;
            clock.refund_wait(started, &result);
            match &result {
                Ok(response) => {
                    self.learn_from_headers(&response.headers, Responder::Member);
                    position += 1;
                }
                Err(Failure::TooLarge(reason)) => return Some(Err(ClientError::Strange { node, why: reason.clone() })),
                Err(_) => members.doubt(position),
            }

            attempts.round.members += 1;
            if let Some(result) = attempts.note(node, self.judge(request, result), request, maybe_done) {
                return Some(result);
            }
        }
        None
    }

    /// Classifies an attempt, and updates `Contact`. A node's response is not accepted if its cluster has been
    /// superseded by a restore, or if it has sent the current state in response to a query about the past.
    fn judge(&self, request: &Request, result: Result<Response, Failure>) -> Verdict {
        if let Ok(response) = &result {
            if response.has_node_header() {
                *self.inner.contact.lock() =
                    Contact { has_met_node: true, gets_node_header: true, node_time: response.date() };
            }

            if let Some(left) = &request.left
                && let Some(cluster) = AnsweringCluster::read(&response.headers)
                && let Some(reason) = left.refuse(&cluster, &response.address)
            {
                // The outcome is unknown: the superseded cluster may have counted the reports, and may come back into
                // use.
                return Verdict::Unknown { reason, foreign: None };
            }
            if (response.has_node_header() || response.is_success()) && !self.is_of_asked_moment(request, response) {
                return Verdict::NotServed { reason: OUTDATED.to_owned(), retry_after: None };
            }
        }
        classify(request, result)
    }

    /// Derives the request's result from the foreign responses of a round that no node has decided. Returns `None` if
    /// the request should be retried, and may then set the round's `retry_after`.
    fn result_from_foreign(&self, request: &Request, round: &mut Round) -> Option<Result<DetailedReply, ClientError>> {
        let mut contact = self.inner.contact.lock();

        // A proxy may remove the header that identifies a node. If this client has never seen that header, accept a
        // success that otherwise looks like a node's.
        if !contact.gets_node_header
            && let Some(index) = round.foreign.iter().rposition(|one| one.could_be_node_success(request))
        {
            contact.has_met_node = true;
            return Some(Ok(round.foreign.swap_remove(index).into()));
        }
        // An address that has failed in another way may still lead to a node.
        if round.foreign.len() < self.inner.nodes.len() + round.members {
            return None;
        }

        // Retries help neither with wrong addresses, nor with a body that exceeds a proxy's limit.
        let is_hopeless = |one: &Response| one.status == 413 || (!contact.has_met_node && one.status < 500);
        if round.foreign.iter().all(is_hopeless) {
            // The request only counts as rejected if no address has accepted it.
            let index = round.foreign.iter().position(Response::is_success).unwrap_or(0);
            return Some(Err(round.foreign.swap_remove(index).into_foreign_error()));
        }

        // `None` is the smallest value, so proxies only get their delay if they all ask for one.
        round.retry_after = round.foreign.iter().map(Response::retry_after).min().flatten();
        None
    }

    /// Returns the time to add to [`CONNECT_TIMEOUT`] for a node at which connecting has timed out.
    ///
    /// If no server has been reached, the network may be slow, so connecting gets four times the elapsed time.
    /// Otherwise, this node is probably down, and gets half the elapsed time. For example, 2 s into a timeout of 15 s,
    /// a single node gets 8 s to connect. `CONNECT_TIMEOUT` is 2 s, so the result is 6 s.
    fn extra_connect_time(&self, begin: Instant, attempts: &AttemptLog, is_last: bool) -> Duration {
        let elapsed = begin.elapsed();
        let wanted = if attempts.connected { elapsed / 2 } else { elapsed * 4 };
        let remaining = self.inner.timeout.saturating_sub(elapsed);
        wanted.min(if is_last { remaining } else { remaining / 2 }).saturating_sub(CONNECT_TIMEOUT)
    }

    /// Resolves a node's name and makes an attempt. Each of the two steps gets its own deadline from `until`.
    pub(crate) async fn resolve_and_try(
        &self,
        node: usize,
        request: &Request,
        connect_time: Duration,
        until: impl Fn() -> Instant,
    ) -> Result<Response, Failure> {
        let mut outcome = match self.look_up(node, (until() - Instant::now()).min(ATTEMPT_TIMEOUT)).await {
            Ok(()) => self.try_addresses(node, request, connect_time, until()).await,
            Err(error) if error.kind() == ErrorKind::TimedOut => Err(Failure::Resolving(error.to_string())),
            Err(error) => Err(Failure::NotConnected(error.to_string())),
        };

        // The connection that failed may have been the one to the proxy.
        if let Some(proxy) = &self.inner.proxy
            && let Err(Failure::NotConnected(reason) | Failure::ConnectTimedOut(reason)) = &mut outcome
        {
            *reason = format!("{reason} (with proxy {proxy})");
        }
        outcome
    }

    /// Makes an attempt at one node. Up to two of its addresses share the time for connecting, and any others get their
    /// turn in later rounds.
    async fn try_addresses(
        &self,
        node: usize,
        request: &Request,
        connect_time: Duration,
        until: Instant,
    ) -> Result<Response, Failure> {
        let begin = Instant::now();
        let connect_time = connect_time.min((until - begin).saturating_sub(CONNECT_MARGIN));
        if self.has_several_addresses(node) {
            let outcome = self.try_node(node, request, begin + connect_time / 2, until).await;
            if !matches!(outcome, Err(Failure::NotConnected(_) | Failure::ConnectTimedOut(_))) {
                return outcome;
            }
        }
        self.try_node(node, request, begin + connect_time, until).await
    }

    async fn try_node(
        &self,
        node: usize,
        request: &Request,
        connect_by: Instant,
        deadline: Instant,
    ) -> Result<Response, Failure> {
        let url = request.url_on(&self.inner.nodes[node]).map_err(|error| Failure::Invalid(error.to_string()))?;
        let mut http = self.inner.http.request(request.method.clone(), url).headers(self.headers(request));
        if let Some((_, body)) = &request.body {
            http = http.body(body.clone());
        }

        let turn = AddressTurn::begin(&self.inner.nodes[node]);
        let proxy_turn = self.inner.proxy.as_ref().map(|proxy| AddressTurn::begin(proxy.url()));
        let response = timeout_at(deadline, self.exchange(http, connect_by))
            .await
            .map_err(|_elapsed| Failure::Interrupted("timed out waiting for a response".to_owned()))??;
        let address = display_url(&self.inner.nodes[node]);
        let status = response.status().as_u16();
        let head = Response { address, status, headers: response.headers().clone(), body: Bytes::new(), unread: None };

        // Unless an `AddressTurn` is told of a success, the next connection starts with another IP address of its host.
        match proxy_turn {
            // Another address of the same name may lead to a node.
            _ if !head.has_node_header() && !head.is_success() => drop(turn),
            // `NO_PROXY` may have bypassed the proxy, so the IP address that has responded may be the node's or the
            // proxy's. It is therefore not recorded as the preferred address of either.
            Some(proxy_turn) => {
                turn.succeed();
                proxy_turn.succeed();
            }
            None => turn.confirm(&response),
        }
        // A reused connection need not lead to the first address, so the turn that ends is that of the responding one.
        if matches!(status, 503 | 504)
            && !request.is_about_one_node()
            && let Some(responder) = response.remote_addr()
        {
            self.leave(AddressTurn::at(&self.inner.nodes[node], responder.ip()));
        }

        if request.is_download && head.is_success() {
            return Ok(Response { unread: Some(Box::new(response)), ..head });
        }
        let body = timeout_at(deadline, read_body(response, MAX_RESPONSE_BYTES))
            .await
            .map_err(|_elapsed| Failure::Interrupted("timed out while reading the response".to_owned()))??;
        Ok(Response { body: body.into(), ..head })
    }

    /// Returns the deadline of an attempt. A hanging node must leave time for the others, unless it is the last one in
    /// the round. A node that rebuilds an earlier state gets most of the time, because the next node would have to
    /// start over.
    fn attempt_deadline(&self, request: &Request, deadline: Instant, is_last: bool) -> Instant {
        let now = Instant::now();
        let remaining = deadline.saturating_duration_since(now).saturating_sub(request.long_poll);

        // A large page over a slow link would fail on every node, so a longer timeout also extends its attempts.
        let max =
            if request.has_query("limit") { ATTEMPT_TIMEOUT.max(self.inner.timeout / 3) } else { ATTEMPT_TIMEOUT };
        let share = if is_last { max } else { (remaining / 2).clamp(MIN_ATTEMPT_TIMEOUT, max) };

        let rebuilds = request.has_query("at") || request.has_query("explain");
        let min = if rebuilds { self.inner.timeout / 3 * 2 } else { Duration::ZERO };
        deadline.min(now + self.inner.attempt_timeout.unwrap_or(share).max(min) + request.long_poll)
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
        if let Some(mut value) = credential.and_then(|text| HeaderValue::from_bytes(text.as_bytes()).ok()) {
            value.set_sensitive(true);
            headers.insert(AUTHORIZATION, value);
        }

        if let Some(value) = request.key.as_deref().and_then(|key| HeaderValue::from_bytes(key.as_bytes()).ok()) {
            headers.insert("idempotency-key", value);
        }
        if let Some((name, value)) = &request.condition {
            // An invalid value is sent as an empty one, which the node rejects. Dropping the header would make the
            // write unconditional.
            headers.insert(name, HeaderValue::from_bytes(value.as_bytes()).unwrap_or(HeaderValue::from_static("")));
        }

        if let Some(reason) = &self.reason
            && !request.is_read()
        {
            headers.insert("quartermaster-reason", reason.clone());
        }
        for &(name, value) in request.optional_headers {
            headers.insert(name, HeaderValue::from_static(value));
        }
        // A node takes usage reports with the value `?` for those of an agent, and does not check them for conflicts.
        if request.asks_for_nodes {
            headers.insert(NODES_HEADER, HeaderValue::from_static("?"));
        } else if self.inner.discovery.is_some() {
            headers.insert(NODES_HEADER, HeaderValue::from_static("members"));
        }

        if let Some((content_type, _)) = request.body {
            headers.insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
        }
        headers.insert(ACCEPT, HeaderValue::from_static(request.accept.unwrap_or("application/json")));
        headers
    }
}

/// Fails the whole request if a response was too large, because every other node would send as much.
fn check_response_size(url: &str, result: &Result<Response, Failure>) -> Result<(), ClientError> {
    if let Err(Failure::TooLarge(reason)) = result {
        return Err(ClientError::Strange { node: url.to_owned(), why: reason.clone() });
    }
    Ok(())
}

impl AttemptLog {
    /// Returns true if no node has responded, and one has closed the connection as an overloaded node does.
    fn is_overloaded(&self) -> bool {
        !self.connected && self.last.iter().any(|one| one.kind() == AttemptKind::ConnectionClosed)
    }

    /// Records an attempt, and returns the request's result if the attempt has decided it.
    fn note(
        &mut self,
        node: String,
        verdict: Verdict,
        request: &Request,
        maybe_done: &mut bool,
    ) -> Option<Result<DetailedReply, ClientError>> {
        let round = &mut self.round;
        let reason = match verdict {
            Verdict::Done(response) => return Some(Ok(response.into())),
            Verdict::Refused { error, is_stored } => {
                // A refusal that is stored under the idempotency key proves that no earlier attempt was applied.
                if is_stored {
                    *maybe_done = false;
                }
                return Some(Err(error));
            }
            Verdict::NotSent(Failure::Invalid(reason)) => return Some(Err(ClientError::Config(reason))),
            Verdict::NotSent(failure) => {
                round.is_resolving |= matches!(failure, Failure::Resolving(_));
                failure.into_message()
            }
            Verdict::NotServed { reason, retry_after } => {
                self.connected = true;
                round.is_outdated |= reason == OUTDATED;
                round.may_serve |= reason != OUTDATED;
                round.retry_after = [round.retry_after, retry_after].into_iter().flatten().min();
                reason
            }
            Verdict::Unknown { reason, foreign } => {
                self.connected = true;
                round.may_serve = true;
                round.foreign.extend(foreign);
                *maybe_done |= !request.is_read();
                reason
            }
        };

        self.last.retain(|attempt| attempt.node != node);
        self.last.push(Attempt { node, why: reason });
        None
    }

    fn give_up(mut self, members: MemberSearch) -> ClientError {
        if self.connected {
            return ClientError::NotServed { tried: self.last, retry_after: self.round.retry_after };
        }

        for failure in members.into_failures() {
            self.last.retain(|attempt| attempt.node != failure.node);
            self.last.push(failure);
        }
        ClientError::NoNode { tried: self.last }
    }
}

impl From<Response> for DetailedReply {
    fn from(Response { address, status, headers, body, unread }: Response) -> DetailedReply {
        let reply = Reply { node: address, status, body };
        let warnings = headers.get_all(crate::types::WARNING_HEADER).iter();
        DetailedReply {
            reply,
            unread,
            repeated: false,
            nodes: node_urls(&headers),
            cluster: AnsweringCluster::read(&headers),
            warnings: warnings.map(|value| String::from_utf8_lossy(value.as_bytes()).into_owned()).collect(),
            next_reading: NextReading::read(&headers),
        }
    }
}
