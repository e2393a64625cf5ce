//! An HTTP client for the native API of Quartermaster, for programs that report usage or automate a cluster. It takes a
//! list of nodes, fails over between them, and retries without applying a write twice. The CLI is built on it.
//!
//! ```no_run
//! # async fn example() -> Result<(), quartermaster_client::ClientError> {
//! use quartermaster_client::{Client, ClientConfig};
//!
//! let client = Client::new(ClientConfig::new(["http://127.0.0.1:8089", "http://127.0.0.1:8189"]))?;
//! for pool in client.pools().await? {
//!     println!("{}: {} of {} bytes", pool.name, pool.used_bytes, pool.effective_quota_bytes);
//! }
//! # Ok(()) }
//! ```
//!
//! [`Request`] has a constructor for every route. To add query parameters, or for routes without a dedicated method,
//! pass the request to [`Client::send`], and use [`Reply::read`] to deserialize the response into one of the [`types`].
//!
//! Guarantees:
//!
//! * A request goes to the node that responded last. If that node cannot be reached, responds with a 5xx status, or
//!   does not respond within `ClientConfig::attempt_timeout`, the client tries the next node. It gives up after
//!   `ClientConfig::timeout`.
//! * With [`Client::with_discovery`], the client also fails over to the members that are not in its list.
//! * Only a node can refuse a request. After a response of any other server, such as a proxy, the outcome is unknown, and
//!   the client tries the next node. [`ClientError::Refused`] names the exceptions.
//! * Every write carries an `Idempotency-Key`, the same on each attempt, so that a write whose response was lost is
//!   applied only once.
//! * Host names are resolved by the operating system. The first lookup may take up to `ClientConfig::timeout`. From
//!   then on, the last known address is used whenever a lookup fails or is slow. If a name has several addresses, they
//!   are tried in turn, starting with the last one that worked.
//! * If the nodes request a delay (`Retry-After`), the client waits that long before it tries them again.
//! * `ClientError::may_have_been_done` distinguishes "certainly not applied" from "unknown".
//!
//! The next example reports usage as a slave. The sequence number ensures that each report is counted once: after an
//! error or a crash, send the same report again with the same sequence number. A slave that has lost track of its
//! sequence numbers begins a new epoch.
//!
//! ```no_run
//! # async fn example() -> Result<(), quartermaster_client::ClientError> {
//! use quartermaster_client::{Client, ClientConfig, Credential, Pace, Report, Row, Secret};
//!
//! let mut config = ClientConfig::new(["https://n1:8089", "https://n2:8089", "https://n3:8089"]);
//! config.credential = Credential::Bearer(Secret::new("a token, read from a file"));
//! let client = Client::new(config)?.with_random_start();
//! let mut pace = Pace::default();
//! for sequence in 1.. {
//!     let report = Report {
//!         slave: "6A4D2A0C-…".to_owned(),
//!         epoch: Some("a random id, kept with the sequence number".to_owned()),
//!         sequence: Some(sequence),
//!         rows: vec![Row { bytes: 1_234, sourcetype: Some("syslog".to_owned()), ..Row::default() }],
//!         ..Report::default()
//!     };
//!     loop {
//!         let response = client.report(std::slice::from_ref(&report)).await;
//!         tokio::time::sleep(pace.after(&response)).await;
//!         match response {
//!             Ok(response) if response.results[0].is_counted() => break,
//!             // The same report would be refused again.
//!             Ok(response) => break eprintln!("not counted: {:?}", response.results[0].reason),
//!             Err(error) if error.is_denied() => return Err(error),
//!             Err(error) => eprintln!("will try again: {error}"),
//!         }
//!     }
//! }
//! # Ok(()) }
//! ```
//!
//! `quartermaster agent` runs this loop and stores its pending reports on disk. [`Client::take_seat`] holds a floating
//! seat; with [`SeatRequest::licensed`], it also verifies that your own licenses grant it.

// The private modules use terms that are defined in the `domain` module of `crates/core`.

#![warn(missing_docs)]

mod attempt;
mod classify;
mod cluster;
mod connect_timeout;
mod credential_source;
mod discovery;
mod download;
#[doc(hidden)]
pub mod environment;
mod error;
#[doc(hidden)]
pub mod http;
mod id_token;
mod journal;
mod names;
mod next_reading;
mod pace;
mod past;
mod proof;
mod proxy;
mod request;
mod request_clock;
mod seat;
mod send;
mod server_name;
#[doc(hidden)]
pub mod short_id;
mod statement;
mod usage;

#[cfg(test)]
mod tests;

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

pub use attempt::{Attempt, AttemptKind};
#[doc(hidden)]
pub use attempt::{describe_failure, find_cause};
#[doc(hidden)]
pub use cluster::{AnsweringCluster, CLUSTERS, LeftClusters};
pub use discovery::{Discovery, Members};
#[doc(hidden)]
pub use discovery::{Fallback, Reports};
pub use download::Download;
pub use error::{ApiError, ClientError};
#[doc(hidden)]
pub use http::client as http_client;
pub use id_token::IdToken;
pub use journal::{Journal, Newest};
#[doc(hidden)]
pub use names::{AddressTurn, CachingResolver};
#[doc(hidden)]
pub use next_reading::NextReading;
pub use pace::Pace;
pub use past::AsOf;
pub use proof::{Expected, PROOF_BYTES, Program, ProofError, Verified};
pub use proxy::Proxy;
pub use quartermaster_types::api as types;
use quartermaster_types::host::is_loopback;
pub use request::{Reply, Request};
use reqwest::Url;
use reqwest::header::HeaderValue;
pub use seat::{JobEnd, Loss, LossReason, Seat, SeatError, SeatRequest, job_name};
#[doc(hidden)]
pub use seat::{PLACE_EXPIRED, supervised};
pub use statement::{Period, StatementScope};
#[doc(hidden)]
pub use usage::Delivery;
pub use usage::{Acknowledged, BacklogReport, Report, ReportResult, Row};

/// Default timeout of a request, including all attempts: long enough for an election and a slow disk.
pub const TIMEOUT: Duration = Duration::from_secs(15);
/// Default timeout of one attempt; after it, the next node is tried.
pub const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);
/// Default time after which the client gives up if it cannot connect to any node, so that a wrong address fails
/// quickly. It keeps trying while it waits for a name server, or if connections time out instead of being refused.
pub const UNREACHABLE_TIMEOUT: Duration = Duration::from_millis(1_500);
/// Timeout for a request's first attempt to connect to a node, after the first lookup of its name. If it expires, later
/// attempts wait longer.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of nodes in a list: more are a mistake, and each costs an attempt.
pub const MAX_NODES: usize = 32;
/// Maximum size of a response in bytes.
pub const MAX_RESPONSE_BYTES: usize = 512 << 20;
/// Maximum size of a seat proof in bytes.
pub const MAX_PROOF_BYTES: usize = PROOF_BYTES;

/// A secret that is never printed, neither by `Debug` nor in errors.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(String);

impl Secret {
    /// Wraps a secret. Removes a byte-order mark and line breaks at its end, which editors and prompts add.
    #[must_use]
    pub fn new(text: &str) -> Secret {
        Secret(text.trim_start_matches('\u{feff}').trim_end_matches(['\n', '\r']).to_owned())
    }

    /// The secret's text, for use in a header or a hash only.
    #[must_use]
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(…)")
    }
}

/// How requests authenticate.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Credential {
    /// Without credentials: only health checks and login work.
    #[default]
    None,
    /// User name and password, sent with every request.
    Basic {
        /// The user's name.
        user: String,
        /// The user's password.
        password: Secret,
    },
    /// A bearer token.
    Bearer(Secret),
}

/// The configuration of a [`Client`].
#[derive(Debug, Clone, Default)]
pub struct ClientConfig {
    /// The nodes' URLs, of which any can serve requests. The default scheme is `https`.
    pub nodes: Vec<String>,
    /// Trusted CA certificates in PEM; `None` uses those of the system.
    pub ca_pem: Option<Vec<u8>>,
    /// How requests authenticate.
    pub credential: Credential,
    /// Timeout of a request, including all attempts; `None` means [`TIMEOUT`].
    pub timeout: Option<Duration>,
    /// Timeout of one attempt. `None` means [`ATTEMPT_TIMEOUT`], but at most half of the time that is left while there are
    /// other nodes to try.
    pub attempt_timeout: Option<Duration>,
    /// When to give up if no node can be connected to; `None` means [`UNREACHABLE_TIMEOUT`].
    #[doc(alias = "unreachable_timeout")]
    pub unreachable_patience: Option<Duration>,
}

impl ClientConfig {
    /// A configuration with these nodes and defaults for everything else.
    pub fn new<N: Into<String>>(nodes: impl IntoIterator<Item = N>) -> ClientConfig {
        ClientConfig { nodes: nodes.into_iter().map(Into::into).collect(), ..ClientConfig::default() }
    }
}

/// Lets a load generator stand in for other machines.
#[derive(Debug, Clone, Copy, Default)]
#[doc(hidden)]
pub struct Simulation {
    /// The address to connect from.
    pub address: Option<std::net::IpAddr>,
}

/// A client of one cluster. Cheap to clone; clones share connections and remember the same preferred node.
#[derive(Clone)]
pub struct Client {
    inner: Arc<Inner>,
    /// The reason sent with writes, for the audit trail.
    reason: Option<HeaderValue>,
    /// If set, each write asks what it would change, and this function gets the reply.
    on_changes: Option<fn(&Reply)>,
    /// Gets each warning in a response.
    on_warning: Option<fn(&str)>,
    /// Whether writes are dry runs.
    dry_run: bool,
    /// The moment that reads are as of; `None` for the present.
    past: Option<Arc<past::PastView>>,
}

#[derive(Clone)]
struct Inner {
    http: Arc<http::Pool>,
    environment: Option<Arc<dyn environment::Environment>>,
    proxy: Option<Proxy>,
    nodes: Vec<Url>,
    discovery: Option<Discovery>,
    /// Index of the node that responded last.
    preferred: Arc<AtomicUsize>,
    contact: Arc<Mutex<send::Contact>>,
    credential: Credential,
    /// If set, this supplies the credential, and `credential` is ignored.
    credential_source: Option<Arc<credential_source::CredentialSource>>,
    /// If set, this takes precedence over both `credential` and `credential_source`.
    id_token: Option<IdToken>,
    /// Whether only the CA certificates of the configuration are trusted, and not the system's.
    has_own_ca: bool,
    timeout: Duration,
    attempt_timeout: Option<Duration>,
    unreachable_patience: Option<Duration>,
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").field("nodes", &self.nodes()).finish_non_exhaustive()
    }
}

impl Client {
    /// A client for the nodes of `config`. Does not connect yet.
    ///
    /// # Errors
    /// Fails if there is no node, an address or the CA certificates are invalid, or credentials would go over plain
    /// HTTP to another machine.
    pub fn new(config: ClientConfig) -> Result<Client, ClientError> {
        Client::with_proxy(config, None)
    }

    /// Like [`Client::new`], but connects through `proxy`, if there is one. A client never reads `HTTPS_PROXY` by itself.
    ///
    /// ```
    /// # use quartermaster_client::{Client, ClientConfig, Proxy};
    /// # fn example() -> Result<(), Box<dyn std::error::Error>> {
    /// let proxy = Proxy::new("http://proxy.example:3128")?;
    /// let client = Client::with_proxy(ClientConfig::new(["https://n1.example:8089"]), Some(proxy))?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// See [`Client::new`].
    pub fn with_proxy(config: ClientConfig, proxy: Option<Proxy>) -> Result<Client, ClientError> {
        Client::with_server_name(config, proxy, None)
    }

    /// Like [`Client::with_proxy`], but the nodes' certificates must be valid for `server_name`, if there is one,
    /// instead of for the hosts in their addresses. Use this to connect through a tunnel or a forwarded port.
    ///
    /// # Errors
    /// See [`Client::new`]. Also fails if `server_name` is neither a host name nor an IP address.
    pub fn with_server_name(
        config: ClientConfig,
        proxy: Option<Proxy>,
        server_name: Option<&str>,
    ) -> Result<Client, ClientError> {
        Client::build(config, proxy, server_name, Simulation::default())
    }

    /// Like [`Client::with_proxy`], for a load generator.
    #[doc(hidden)]
    pub fn simulated(
        config: ClientConfig,
        proxy: Option<Proxy>,
        simulation: Simulation,
    ) -> Result<Client, ClientError> {
        Client::build(config, proxy, None, simulation)
    }

    fn build(
        config: ClientConfig,
        proxy: Option<Proxy>,
        server_name: Option<&str>,
        simulation: Simulation,
    ) -> Result<Client, ClientError> {
        // Plain HTTP never goes through the proxy, so the client only remembers it if a node uses TLS.
        let mut used_proxy = None;
        let client = Client::assemble(&config, |needs_tls| {
            if needs_tls {
                used_proxy.clone_from(&proxy);
            }
            let ca_pem = config.ca_pem.clone();
            let server_name = server_name.map(str::to_owned);
            http::Pool::new(move || {
                http::node_client(ca_pem.as_deref(), server_name.as_deref(), needs_tls, proxy.as_ref(), simulation)
            })
        })?;

        Ok(client.with_inner(Inner { proxy: used_proxy, ..Inner::clone(&client.inner) }))
    }

    /// Checks the configuration, and creates a client. `new_pool` is told whether any node needs TLS.
    fn assemble(
        config: &ClientConfig,
        new_pool: impl FnOnce(bool) -> Result<http::Pool, ClientError>,
    ) -> Result<Client, ClientError> {
        let nodes = config.nodes.iter().map(|node| address(node)).collect::<Result<Vec<Url>, ClientError>>()?;
        if !(1..=MAX_NODES).contains(&nodes.len()) {
            return Err(ClientError::Config(format!("expected 1 to {MAX_NODES} nodes, found {}", nodes.len())));
        }
        if config.credential != Credential::None {
            check_encrypted(&nodes)?;
        }

        let needs_tls = nodes.iter().any(|node| node.scheme() == "https");
        let inner = Inner {
            http: Arc::new(new_pool(needs_tls)?),
            environment: None,
            proxy: None,
            has_own_ca: config.ca_pem.is_some(),
            nodes,
            discovery: None,
            preferred: Arc::default(),
            credential: config.credential.clone(),
            credential_source: None,
            contact: Arc::default(),
            id_token: None,
            timeout: config.timeout.unwrap_or(TIMEOUT),
            attempt_timeout: config.attempt_timeout,
            unreachable_patience: config.unreachable_patience,
        };
        Ok(Client {
            inner: Arc::new(inner),
            reason: None,
            on_changes: None,
            on_warning: None,
            dry_run: false,
            past: None,
        })
    }

    /// The same client, whose writes carry a reason for the audit trail.
    ///
    /// # Errors
    /// Fails if the reason has line breaks or other control characters.
    pub fn with_reason(self, reason: &str) -> Result<Client, ClientError> {
        let invalid = |_control| ClientError::Config("the reason must be a single line of text".to_owned());
        Ok(Client { reason: Some(HeaderValue::from_bytes(reason.as_bytes()).map_err(invalid)?), ..self })
    }

    /// The same client, whose writes below `/api/v1` are dry runs: the response says what would happen, and nothing
    /// changes. A node of the first release does not support dry runs; it responds with 404 and changes nothing.
    #[must_use]
    pub fn with_dry_run(self) -> Client {
        Client { dry_run: true, ..self }
    }

    /// Like [`Client::with_dry_run`]. Each write also asks what it would change, and `show` gets its reply.
    #[doc(hidden)]
    #[must_use]
    pub fn with_changes(self, show: fn(&Reply)) -> Client {
        Client { on_changes: Some(show), ..self.with_dry_run() }
    }

    /// Returns a client that passes the warnings in responses to `show`.
    #[doc(hidden)]
    #[must_use]
    pub fn with_warnings(self, show: fn(&str)) -> Client {
        Client { on_warning: Some(show), ..self }
    }

    /// Returns the token that the client was configured with.
    #[doc(hidden)]
    #[must_use]
    pub fn bearer(&self) -> Option<&Secret> {
        if let Credential::Bearer(token) = &self.inner.credential { Some(token) } else { None }
    }

    /// The nodes' addresses, in the configured order.
    #[must_use]
    pub fn nodes(&self) -> Vec<String> {
        self.inner.nodes.iter().map(display_url).collect()
    }

    /// The same client, starting with a random node, so that many clients with the same list do not all use its first
    /// node.
    #[must_use]
    pub fn with_random_start(self) -> Client {
        let random = usize::from(self.random());
        self.prefer(random % self.inner.nodes.len());
        self
    }

    /// A client with the same settings that uses only `node`.
    ///
    /// # Errors
    /// Fails if `node` is not a valid address.
    pub fn only(&self, node: &str) -> Result<Client, ClientError> {
        Ok(self.with_nodes(vec![address(node)?]))
    }

    /// The same client, which does not wait for slow connections. This is for callers that have other nodes to try.
    #[doc(hidden)]
    #[must_use]
    pub fn failing_fast(&self) -> Client {
        let unreachable_patience = self.inner.unreachable_patience.or(Some(UNREACHABLE_TIMEOUT));
        self.with_inner(Inner { unreachable_patience, ..Inner::clone(&self.inner) })
    }

    fn with_nodes(&self, nodes: Vec<Url>) -> Client {
        self.with_inner(Inner { nodes, discovery: None, preferred: Arc::default(), ..Inner::clone(&self.inner) })
    }

    fn with_credential(&self, credential: Credential) -> Client {
        self.with_inner(Inner { credential, credential_source: None, id_token: None, ..Inner::clone(&self.inner) })
    }

    /// The same client, with a timeout of at most this.
    fn with_timeout(&self, max: Duration) -> Client {
        self.with_inner(Inner { timeout: self.inner.timeout.min(max), ..Inner::clone(&self.inner) })
    }

    fn with_inner(&self, inner: Inner) -> Client {
        Client { inner: Arc::new(inner), ..self.clone() }
    }

    /// Returns the indexes of the nodes, starting with the preferred one.
    fn node_order(&self) -> impl Iterator<Item = usize> + use<> {
        let first = self.inner.preferred.load(Ordering::Relaxed);
        let count = self.inner.nodes.len();
        (0..count).map(move |step| (first + step) % count)
    }

    fn prefer(&self, node: usize) {
        self.inner.preferred.store(node, Ordering::Relaxed);
    }
}

/// Parses a node's address as a user wrote it.
fn address(node: &str) -> Result<Url, ClientError> {
    let text = node.trim();
    let full = if text.contains("://") { text.to_owned() } else { format!("https://{text}") };
    let invalid = |reason: &str| {
        ClientError::Config(format!("invalid node address `{text}`: {reason}; expected https://HOST:PORT"))
    };

    let url = Url::parse(&full).map_err(|error| invalid(&error.to_string()))?;
    if !matches!(url.scheme(), "http" | "https") {
        return Err(invalid("the scheme must be http or https"));
    }
    if url.host_str().is_none_or(str::is_empty) {
        return Err(invalid("missing host"));
    }
    if !url.username().is_empty() || url.password().is_some() {
        return Err(ClientError::Config(
            "a node address must not contain credentials; pass them separately".to_owned(),
        ));
    }
    Ok(url)
}

/// A node's address as [`Client::nodes`] spells it.
///
/// # Errors
/// Fails if `node` is not a valid address.
pub fn url_of(node: &str) -> Result<String, ClientError> {
    Ok(display_url(&address(node)?))
}

/// The host in a node's address, without brackets.
///
/// # Errors
/// Fails if `node` is not a valid address.
pub fn host_of(node: &str) -> Result<String, ClientError> {
    Ok(address(node)?.host_str().unwrap_or_default().trim_matches(['[', ']']).to_owned())
}

/// The port in a node's address, or that of its scheme.
///
/// # Errors
/// Fails if `node` is not a valid address.
pub fn port_of(node: &str) -> Result<u16, ClientError> {
    Ok(address(node)?.port_or_known_default().unwrap_or_default())
}

fn check_encrypted(nodes: &[Url]) -> Result<(), ClientError> {
    match nodes.iter().find(|node| node.scheme() == "http" && !node.host_str().is_some_and(is_loopback)) {
        Some(node) => {
            Err(ClientError::Config(format!("cannot send credentials over plain HTTP to another machine: {node}")))
        }
        None => Ok(()),
    }
}

/// A node's address as it is shown in errors.
fn display_url(node: &Url) -> String {
    node.as_str().trim_end_matches('/').to_owned()
}
