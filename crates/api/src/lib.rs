//! The HTTP APIs, called *dialects*: the native API and five vendor-compatible ones. All of them implement [`Dialect`]
//! and share one request pipeline. This crate opens no sockets: it turns a parsed request into a response.
//!
//! A dialect only translates between HTTP and commands or state. It never makes decisions, retries, forwards requests
//! or reads a clock, and it never imports another dialect.
//!
//! Handlers read a *view*, which is a snapshot of the replicated state. In a *dry run*, a handler's command is applied
//! only to a copy of the state. The other terms are defined in [`quartermaster_core::domain`],
//! [`quartermaster_core::projection`], [`quartermaster_replica`] and [`quartermaster_presentation`].

pub mod auth;
pub mod backup;
pub mod body;
pub mod borrow_proof;
mod checkout_metrics;
mod condition;
mod discovery;
pub mod elastic;
mod enum_parameters;
pub mod error;
mod gzip;
pub mod immuta;
pub mod license_install;
pub mod login;
pub mod memory_limit;
pub mod native;
pub mod nuix;
pub mod offload;
pub mod oidc_login;
mod percent;
mod pipeline;
pub mod redis;
pub mod rejected_writes;
pub mod request;
pub mod request_metrics;
pub mod response;
pub mod rights;
pub mod router;
pub mod shedding;
mod similar_routes;
pub mod splunk;
mod submit;
mod wildcard;

use std::borrow::Cow;
use std::future::Future;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use body::Body;
use error::{ApiError, BadRequest};
use memory_limit::MemoryLimit;
use offload::Offload;
pub use pipeline::consistency;
use pipeline::serve;
use quartermaster_core::domain::account::user::Right;
use quartermaster_replica::{Page, Replica, Unavailable, View, metrics};
use quartermaster_system::identity::CurrentSigner;
use rejected_writes::RejectedWrites;
use request::{Head, Request};
use request_metrics::RequestMetrics;
use response::Response;
use router::{Handler, PathParams, Route, Router, Template};
pub use submit::{MAX_IDEMPOTENCY_KEY_BYTES, Preview, idempotency_key, submit};
use tokio_util::sync::CancellationToken;

use crate::auth::oidc::Providers;
use crate::auth::{Access, AuthError, Caller, Credentials};

/// Size and time limits for requests. A node always uses the defaults; they are not configurable.
#[derive(Debug, Clone)]
pub struct Limits {
    /// Maximum size of a request body.
    pub body_bytes: usize,
    /// Maximum size of a license document.
    pub license_bytes: usize,
    /// Maximum body size of an unauthenticated request.
    pub login_bytes: usize,
    /// Maximum total size of a stream of usage reports.
    pub stream_bytes: usize,
    /// Maximum time to wait for the next chunk of a stream.
    pub chunk: Duration,
    /// Extra time that a stream or a long poll gets beyond the normal request deadline.
    pub stream: Duration,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            body_bytes: 1 << 20,
            license_bytes: 256 << 10,
            login_bytes: 8 << 10,
            stream_bytes: 64 << 20,
            chunk: Duration::from_secs(30),
            stream: Duration::from_secs(600),
        }
    }
}

/// State and services shared by all dialects.
pub struct Context {
    /// The replicated state.
    pub replica: Replica,
    /// Authenticates callers.
    pub access: Access,
    /// The OpenID Connect providers that jobs and people can sign in through.
    pub oidc: Providers,
    pub limits: Limits,
    pub request_metrics: RequestMetrics,
    pub rejected_writes: RejectedWrites,
    /// The only folder from which licenses can be installed by file name; `None` disables this.
    pub license_folder: Option<PathBuf>,
    /// The runtime for slow requests.
    pub offload: Offload,
    /// Signs proofs, reports and backups. `None` if this node has no cluster certificate.
    pub signer: Option<CurrentSigner>,
    /// The highest node id that was assigned before the cluster existed, if this node registers their tickets, or else 0.
    pub last_prepared_node: u64,
    /// Lets only one request at a time scan all audit records, because each scan is expensive.
    pub audit_scan_lock: Arc<tokio::sync::Mutex<()>>,
    /// Counts the requests that are admitted while nearly all connections are in use, so that one user cannot take all
    /// the remaining ones.
    pub last_reserve: shedding::LastReserve,
    pub memory_limit: MemoryLimit,
    pub nuix_renewals: nuix::Renewals,
    /// The time from which the departures of routine reports are counted.
    pub started: tokio::time::Instant,
    /// Cancelled when the node stops. This ends the requests that wait, so that they do not delay it.
    pub stopping: CancellationToken,
}

impl Context {
    /// Creates a context without providers, a license folder or a signer, in which slow requests run in place.
    #[must_use]
    pub fn new(replica: Replica, limits: Limits) -> Context {
        let access = Access::new(replica.clone());
        Context {
            access,
            oidc: Providers::default(),
            replica,
            limits,
            request_metrics: RequestMetrics::default(),
            rejected_writes: RejectedWrites::default(),
            license_folder: None,
            offload: Offload::in_place(),
            signer: None,
            last_prepared_node: 0,
            audit_scan_lock: Arc::default(),
            last_reserve: shedding::LastReserve::default(),
            memory_limit: MemoryLimit::default(),
            nuix_renewals: nuix::Renewals::default(),
            started: tokio::time::Instant::now(),
            stopping: CancellationToken::new(),
        }
    }

    /// Sets the folder that licenses can be installed from.
    #[must_use]
    pub fn with_license_folder(self, license_folder: Option<PathBuf>) -> Context {
        Context { license_folder, ..self }
    }

    /// Waits until the journal has a record after this position, or the node stops, for `wait` at most.
    pub(crate) async fn wait_for_record(&self, after: u64, wait: Duration) -> Result<(), Unavailable> {
        let record = self.replica.journal(Page { after, limit: 1 }, wait);
        self.stopping.run_until_cancelled(record).await.transpose().map(drop)
    }

    /// Returns the site id that vendors bind licenses to, or `None` if this node has no cluster certificate.
    #[must_use]
    pub fn site(&self) -> Option<[u8; 32]> {
        self.signer.as_ref()?.site()
    }

    /// Returns this node's URL from the cluster membership. The `Host` header cannot be used instead: some clients omit
    /// the port, and HTTP/2 does not send it.
    #[must_use]
    pub fn own_url(&self) -> String {
        let status = self.replica.status();
        let own = status.members.iter().find(|member| member.id == status.node);
        own.map_or_default(|own| own.member.api.trim_end_matches('/').to_owned())
    }
}

/// The authorization that an endpoint requires.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Needs {
    /// No credentials are required.
    Public,
    /// Any valid credentials. The handler decides what the user may see or do.
    Authenticated,
    /// Valid credentials with this right.
    Right(Right),
    /// Any valid credentials, including the token of a Nuix session that has logged out but stays open for its jobs.
    /// All other endpoints reject that token. This lets the session poll the status of its jobs.
    Job,
}

/// A routed and authenticated request, as passed to a handler.
pub struct Call {
    pub cx: Arc<Context>,
    pub head: Arc<Head>,
    pub route: &'static Route,
    /// The values of the route's path parameters.
    pub path_params: PathParams,
    /// The unread request body.
    pub body: Body,
    /// The caller; `None` for public endpoints only.
    pub caller: Option<Caller>,
    pub credentials: Option<Credentials>,
    /// A snapshot of the state that the caller was authenticated against. Reads are served from it. Submitting a write
    /// sets it to `None`, because the state machine must copy whatever it modifies while a snapshot shares it.
    pub view: Option<View>,
}

/// An HTTP API: its routes, authentication scheme and error format.
pub trait Dialect: 'static {
    /// The dialect's name in metrics and logs.
    const NAME: &'static str;
    /// The leading path segments that select this dialect.
    const PREFIXES: &'static [&'static str];
    /// True if everything that a quick handler awaits has its own deadline, so that the request needs no timeout.
    const HAS_OWN_DEADLINES: bool = false;
    /// Whether every path that supports GET also supports HEAD.
    const HEAD_IS_GET: bool = true;
    /// The route that handles OPTIONS on every known path, if the API supports that.
    const OPTIONS: Option<&'static Route> = None;

    /// Returns the dialect's route table.
    fn router() -> &'static Router;
    /// Returns the request path in the form that the route table uses.
    ///
    /// # Errors
    /// Fails if the path does not belong to this API.
    fn path(head: &Head) -> Result<Cow<'_, [String]>, BadRequest> {
        Ok(Cow::Borrowed(&head.path))
    }
    /// Returns the `Allow` header for a path.
    fn allow(template: &Template) -> String {
        template.methods().collect::<Vec<_>>().join(", ")
    }
    /// Extracts the credentials of a request. The default supports Basic and Bearer.
    ///
    /// # Errors
    /// Fails if the credentials are missing or use an unsupported scheme.
    fn credentials(head: &Head) -> Result<Credentials, AuthError> {
        head.credentials.as_deref().cloned().map_or_else(|| Credentials::from_headers(&head.headers), Ok)
    }
    /// Reads the options that apply to every route, such as the client's timeout or a dry run.
    ///
    /// # Errors
    /// Fails if an option is invalid.
    fn prepare(_cx: &Context, _head: &mut Head) -> Result<(), ApiError> {
        Ok(())
    }
    /// Returns true if this request needs the extended deadline, even though its route is not marked as long.
    fn is_long(_head: &Head) -> bool {
        false
    }
    /// Calls the route's handler. A dialect overrides this to add steps that all its routes share.
    fn respond(call: &mut Call) -> impl Future<Output = router::Result> + Send {
        call.handle()
    }
    /// Runs after every request, even one that was refused or matched no route. `served` is the route of a request
    /// that has succeeded.
    fn finish(_cx: &Arc<Context>, _head: &Head, _served: Option<&Route>) -> impl Future<Output = ()> + Send {
        std::future::ready(())
    }
    /// Converts an error to a response in this dialect's format.
    fn error(head: &Head, error: &ApiError) -> Response;
}

/// Identifies a dialect at run time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::VariantArray)]
pub enum DialectId {
    /// The native `/api/v1`. It also handles paths that belong to no other dialect.
    Native,
    /// Immuta's admin API.
    Immuta,
    /// The Nuix RESTful Service.
    Nuix,
    /// Splunk's licenser API.
    Splunk,
    /// Elasticsearch's license API, which owns `/` and every path that starts with `/_`.
    Elastic,
    /// Redis Enterprise's license API.
    Redis,
}

impl DialectId {
    /// Every dialect.
    pub const ALL: &[DialectId] = <DialectId as strum::VariantArray>::VARIANTS;

    /// Selects the dialect by the first segment of a path.
    #[must_use]
    pub fn of_path(path: &[String]) -> DialectId {
        let Some(first) = path.first().map(String::as_str) else { return DialectId::Elastic };
        if elastic::Elastic::PREFIXES.contains(&first) || first.starts_with('_') {
            return DialectId::Elastic;
        }
        if immuta::Immuta::PREFIXES.contains(&first) {
            return DialectId::Immuta;
        }
        if nuix::Nuix::PREFIXES.contains(&first) {
            return DialectId::Nuix;
        }
        if splunk::Splunk::PREFIXES.contains(&first) {
            return DialectId::Splunk;
        }
        if redis::Redis::PREFIXES.contains(&first) { DialectId::Redis } else { DialectId::Native }
    }

    /// Returns the dialect's route table.
    #[must_use]
    pub fn router(self) -> &'static Router {
        match self {
            DialectId::Native => native::Native::router(),
            DialectId::Immuta => immuta::Immuta::router(),
            DialectId::Nuix => nuix::Nuix::router(),
            DialectId::Splunk => splunk::Splunk::router(),
            DialectId::Elastic => elastic::Elastic::router(),
            DialectId::Redis => redis::Redis::router(),
        }
    }

    /// Returns the dialect's name in metrics.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            DialectId::Native => native::Native::NAME,
            DialectId::Immuta => immuta::Immuta::NAME,
            DialectId::Nuix => nuix::Nuix::NAME,
            DialectId::Splunk => splunk::Splunk::NAME,
            DialectId::Elastic => elastic::Elastic::NAME,
            DialectId::Redis => redis::Redis::NAME,
        }
    }

    /// Formats an error that occurred before the dialect handled the request.
    #[must_use]
    pub fn error(self, head: &Head, error: &ApiError) -> Response {
        match self {
            DialectId::Native => native::Native::error(head, error),
            DialectId::Immuta => immuta::Immuta::error(head, error),
            DialectId::Nuix => nuix::Nuix::error(head, error),
            DialectId::Splunk => splunk::Splunk::error(head, error),
            DialectId::Elastic => elastic::Elastic::error(head, error),
            DialectId::Redis => redis::Redis::error(head, error),
        }
    }

    /// Handles a request. Nearly all traffic is native, so the futures of the other dialects are boxed to keep this one
    /// small.
    pub async fn serve(self, cx: Arc<Context>, request: Request) -> Response {
        match self {
            DialectId::Native => serve::<native::Native>(cx, request).await,
            DialectId::Immuta => Box::pin(serve::<immuta::Immuta>(cx, request)).await,
            DialectId::Nuix => Box::pin(serve::<nuix::Nuix>(cx, request)).await,
            DialectId::Splunk => Box::pin(serve::<splunk::Splunk>(cx, request)).await,
            DialectId::Elastic => Box::pin(serve::<elastic::Elastic>(cx, request)).await,
            DialectId::Redis => Box::pin(serve::<redis::Redis>(cx, request)).await,
        }
    }
}

/// Writes vendor-compatible gauges, so that the vendors' existing dashboards work.
pub fn gauges(text: &mut metrics::Exposition, state: &quartermaster_core::domain::state::State) {
    redis::gauges(text, state);
}

impl Call {
    /// Calls the route's handler.
    ///
    /// # Errors
    /// Returns the handler's error.
    pub async fn handle(&mut self) -> router::Result {
        match self.route.handler {
            Handler::Sync(handler) => handler(self),
            Handler::Async(handler) => handler(self).await,
        }
    }

    /// Returns the path parameter at this zero-based position.
    #[must_use]
    pub fn path_param(&self, nth: usize) -> &str {
        self.path_params.get(nth).map_or("", String::as_str)
    }

    /// Parses the first path parameter as a number.
    ///
    /// # Errors
    /// Fails if the parameter is not a number. The error is the same as for an unknown path.
    pub fn number(&self) -> Result<u64, ApiError> {
        self.path_param(0).parse().map_err(|_no_number| BadRequest::UnknownPath.into())
    }

    /// Returns the state that the caller was authenticated against.
    ///
    /// # Panics
    /// Panics if called for a public endpoint or after a write, because there is no view in those cases. This indicates
    /// a bug in the handler.
    #[must_use]
    pub fn view(&self) -> &View {
        self.view.as_ref().expect("a view exists only before a write, and not for public endpoints")
    }

    /// Returns the authenticated caller.
    ///
    /// # Panics
    /// Panics if called for a public endpoint. That is a bug in the handler.
    #[must_use]
    pub fn caller(&self) -> &Caller {
        self.caller.as_ref().expect("only public endpoints have no caller")
    }
}
