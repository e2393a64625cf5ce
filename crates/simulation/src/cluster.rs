//! The real API and rules, in memory and on a clock that the simulation moves. Replication has its own tests, so here a
//! cluster is one ledger that is either available or not.

use std::assert_matches;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use futures_util::StreamExt as _;
use hyper::HeaderMap;
use quartermaster_api::auth::token;
use quartermaster_api::body::Body;
use quartermaster_api::request::{Head, Raw, Request};
use quartermaster_api::response::Content;
use quartermaster_api::{Context, DialectId, Limits};
use quartermaster_core::domain::account::user::{Actor, Credential, TokenKind, UserCommand};
use quartermaster_core::domain::cluster::restore::RestoreCluster;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::name::Set;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::{Moment, Stamp};
use quartermaster_replica::Replica;
use quartermaster_replica::in_memory::{InMemory, SavedReplica};
use quartermaster_testkit::world::{self, DAY_MS, START, stamp, system};
use serde_json::Value;
use tokio::time::Instant;

/// The time that a node allows for a request, including a long poll.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// An HTTP request.
#[derive(Debug, Clone)]
pub struct Message {
    pub method: hyper::Method,
    pub path: String,
    pub query: String,
    pub headers: HeaderMap,
    pub body: Bytes,
}

/// A cluster in UTC that trusts the issuer of [`world::license`].
pub struct Cluster {
    pub replica: Arc<InMemory>,
    pub context: Arc<Context>,
    admin_token: String,
    now_ms: AtomicU64,
    is_up: AtomicBool,
}

impl Cluster {
    /// Creates a cluster with this rules version, whose clock is at [`START`].
    pub fn new(rules: Rules) -> Arc<Cluster> {
        let replica = Arc::new(InMemory::new(stamp(START)));
        replica.submit(system(), None, world::init());
        replica.submit(system(), None, Command::UpgradeRules { rules });

        let context = Arc::new(Context::new(Replica::InMemory(replica.clone()), Limits::default()));
        let mut cluster =
            Cluster { replica, context, admin_token: String::new(), now_ms: START.into(), is_up: true.into() };
        cluster.run(Command::TrustKey(world::issuer()));
        cluster.admin_token = cluster.create_token("admin").1;
        Arc::new(cluster)
    }

    pub fn now_ms(&self) -> u64 {
        self.now_ms.load(Relaxed)
    }

    /// Moves the clock forward, and lets a running cluster do what has become due.
    pub fn advance_to(&self, ms: u64) {
        if self.now_ms.fetch_max(ms, Relaxed) < ms && self.is_up() {
            self.replica.set_time(stamp(ms));
            self.replica.tick();
        }
    }

    pub fn is_up(&self) -> bool {
        self.is_up.load(Relaxed)
    }

    /// Begins an outage.
    pub fn stop(&self) {
        self.is_up.store(false, Relaxed);
    }

    /// Ends an outage.
    pub fn start(&self) {
        if !self.is_up.swap(true, Relaxed) {
            self.replica.set_time(Stamp { after_outage: true, ..stamp(self.now_ms()) });
            self.replica.tick();
        }
    }

    /// Replaces the cluster with one that is restored from a backup, and starts it. Tokens remain valid.
    pub fn restore(&self, backup: SavedReplica) {
        self.stop();
        self.replica.revert(backup);

        let state = self.state();
        let restore = RestoreCluster {
            from: state.cluster_id.clone(),
            seq: state.heads.seq,
            cluster_id: format!("restored-{}", self.now_ms()).into(),
            node: 2 + state.ancestors.len() as u64,
            end_tokens: false,
            now: Moment(self.now_ms()),
            ..world::restore()
        };
        let outcome = self.replica.submit(system(), None, Command::RestoreCluster(Box::new(restore))).outcome;
        assert_matches!(outcome, Outcome::Done(_));
        self.start();
    }

    pub fn state(&self) -> Arc<State> {
        self.replica.view().state
    }

    /// Applies a command of the administrator, and panics if it is refused.
    pub fn run(&self, command: Command) {
        let admin = Actor { user: "admin".into(), credential: Credential::Password { version: 1 } };
        let outcome = self.replica.submit(admin, None, command).outcome;
        assert!(!matches!(outcome, Outcome::Refused(_)), "{outcome:?}");
    }

    /// Creates a user that has one role, and no usable password.
    pub fn create_user(&self, name: &str, role: &str) {
        self.run(Command::User(UserCommand::CreateUser {
            name: name.into(),
            password: "$unusable".into(),
            roles: Set::unit(role.into()),
            slave: None,
            source: None,
        }));
    }

    /// Creates a token that lasts a year, and returns its id and its text. Only the administrator's is unrestricted.
    pub fn create_token(&self, user: &str) -> (u64, String) {
        let (text, hash) = token::fresh().expect("the system provides random bytes");
        let kind = if user == "admin" { TokenKind::Api } else { TokenKind::Restricted };
        let ttl_ms = 365 * DAY_MS;
        self.run(Command::User(UserCommand::CreateToken { user: user.into(), hash, kind, label: "".into(), ttl_ms }));
        (self.state().accounts.tokens.with_hash(&hash).expect("it was just created").id, text)
    }

    /// Sends a request of the administrator, such as `GET pools?limit=1`, and panics unless it succeeds.
    pub async fn ask(&self, line: &str, body: Value) -> Value {
        self.ask_with_reason(line, body, None).await
    }

    /// Like [`Cluster::ask`], with a reason for the journal.
    pub async fn ask_with_reason(&self, line: &str, body: Value, reason: Option<&str>) -> Value {
        let (method, target) = line.split_once(' ').expect("a method and a path");
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let mut headers = HeaderMap::new();
        headers.insert("authorization", format!("Bearer {}", self.admin_token).parse().expect("a header"));
        if let Some(reason) = reason {
            headers.insert("quartermaster-reason", reason.parse().expect("a header"));
        }
        let message = Message {
            method: method.parse().expect("a method"),
            path: format!("/api/v1/{path}"),
            query: query.to_owned(),
            headers,
            body: if body.is_null() { Bytes::new() } else { body.to_string().into() },
        };

        let response = self.serve(message).await;
        assert!(response.status().is_success(), "{line}: {response:?}");
        serde_json::from_slice(response.body()).unwrap_or_default()
    }

    /// Passes a request to the API.
    pub async fn serve(&self, message: Message) -> hyper::Response<Bytes> {
        let Message { method, path, query, headers, body } = message;
        let deadline = Instant::now() + REQUEST_TIMEOUT;
        let (head, malformed) = Head::of(Raw { method, path, query, headers }, Ipv4Addr::LOCALHOST.into(), deadline);
        assert!(malformed.is_none(), "{malformed:?}");

        let request = Request { head: Arc::new(head), body: Body::from(body) };
        let served = Box::pin(DialectId::of_path(&request.head.path).serve(self.context.clone(), request)).await;
        let body = match served.body {
            Content::Whole(bytes) => bytes,
            Content::Stream(chunks) => {
                chunks.map(|chunk| chunk.expect("the body is complete")).collect::<Vec<_>>().await.concat().into()
            }
        };

        let mut response = hyper::Response::new(body);
        *response.status_mut() = served.status;
        response.headers_mut().extend(served.headers);
        // On a real node, the HTTP server adds this header.
        let date = httpdate::fmt_http_date(UNIX_EPOCH + Duration::from_millis(self.now_ms()));
        response.headers_mut().insert("date", date.parse().expect("a header"));
        response
    }
}
