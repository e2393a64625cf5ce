//! The HTTP APIs that clients use, called dialects. They share one trait and one request pipeline.
//!
//! A dialect only translates. It never decides, retries, forwards or reads a clock. Dialects never import each other.

pub mod borrow_proof;
mod condition;
pub mod elastic;
pub mod error;
mod gzip;
pub mod immuta;
pub mod license_install;
pub mod login;
pub mod native;
pub mod nuix;
pub mod offload;
mod pipeline;
pub mod redis;
pub mod refusal_messages;
pub mod request;
pub mod request_metrics;
pub mod response;
pub mod rights;
pub mod router;
pub mod splunk;
mod submit;
mod wildcard;

use std::borrow::Cow;
use std::future::Future;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use error::{ApiError, BadRequest};
use offload::Offload;
pub use pipeline::consistency;
use pipeline::serve;
use quartermaster_core::domain::account::user::Right;
use quartermaster_core::domain::name::MAX_NAME_CHARS;
use quartermaster_replica::identity::CurrentSigner;
use quartermaster_replica::metrics;
use quartermaster_replica::{Replica, View};
use request::{Body, Head, Request};
use request_metrics::RequestMetrics;
use response::Response;
use router::{Handler, Names, Route, Router, Template};
pub use submit::{MAX_IDEMPOTENCY_KEY_BYTES, Preview, idempotency_key, submit};

use crate::auth::{Access, AuthError, Caller, Credentials};

/// The limits of a request. A node's configuration can change them.
#[derive(Debug, Clone)]
pub struct Limits {
    /// Largest body.
    pub body_bytes: usize,
    /// Largest license document.
    pub license_bytes: usize,
    /// Largest body of a request without a credential.
    pub login_bytes: usize,
    /// Longest stream of usage reports.
    pub stream_bytes: usize,
    /// How long one piece of a stream may take.
    pub chunk: Duration,
    /// How long a stream or a long poll may continue after the request's own deadline.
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

/// The context that all dialects share.
pub struct Context {
    /// The replicated state.
    pub replica: Replica,
    /// Authenticates callers.
    pub access: Access,
    /// The limits of a request.
    pub limits: Limits,
    /// Metrics of the handled requests.
    pub request_metrics: RequestMetrics,
    /// The only folder from which licenses can be installed by file name; `None` disables this.
    pub license_folder: Option<PathBuf>,
    /// Runs requests that may take long; `None`: they run on the thread that received them.
    pub offload: Option<Offload>,
    /// Signs proofs, reports and backups; `None` when this node has no certificate of a cluster.
    pub signer: Option<CurrentSigner>,
    /// Held by a request that reads all audit records, so that they take turns.
    pub audit_turn: Arc<tokio::sync::Mutex<()>>,
}

impl Context {
    /// A context for a replica.
    #[must_use]
    pub fn new(replica: Replica, limits: Limits) -> Context {
        let (access, request_metrics) = (Access::new(replica.clone()), RequestMetrics::default());
        Context {
            access,
            replica,
            limits,
            request_metrics,
            license_folder: None,
            offload: None,
            signer: None,
            audit_turn: Arc::default(),
        }
    }

    /// Sets the folder that licenses can be installed from.
    #[must_use]
    pub fn with_license_folder(self, license_folder: Option<PathBuf>) -> Context {
        Context { license_folder, ..self }
    }

    /// The site that vendors bind licenses to; `None` when this node has no certificate of a cluster.
    #[must_use]
    pub fn site(&self) -> Option<[u8; 32]> {
        self.signer.as_ref()?.site()
    }

    /// This node's own URL, as its cluster knows it. It is not taken from a request: some clients leave the port out of
    /// `Host`, and HTTP/2 has no such header.
    #[must_use]
    pub fn own_url(&self) -> String {
        let status = self.replica.status();
        let own = status.members.iter().find(|member| member.id == status.node);
        own.map(|own| own.member.api.trim_end_matches('/').to_owned()).unwrap_or_default()
    }
}

/// Who may call an endpoint.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Needs {
    /// Anybody, without a credential.
    Public,
    /// Anybody with a valid credential. What they may see or do depends on the user.
    Authenticated,
    /// Anybody with this right.
    Right(Right),
    /// Anybody with a valid credential, even the token of a session that is closing. Such a token can ask for the
    /// status of its jobs, and nothing else.
    Job,
}

/// A request that a dialect handles.
pub struct Call {
    /// The shared context.
    pub cx: Arc<Context>,
    /// The request's head.
    pub head: Arc<Head>,
    pub route: &'static Route,
    /// The values of the variables in the route's path.
    pub names: Names,
    /// The body, not read yet.
    pub body: Body,
    /// The caller; `None` for public endpoints only.
    pub caller: Option<Caller>,
    /// The caller's credential.
    pub credentials: Option<Credentials>,
    /// The state that the caller was authenticated with. A read uses it for its reply; a write releases it.
    pub view: Option<View>,
}

/// One API: its routes, and everything else in which it differs from the others.
pub trait Dialect: 'static {
    /// Its name in metrics and logs.
    const NAME: &'static str;
    /// The first path segments that belong to it.
    const PREFIXES: &'static [&'static str];
    /// Whether every path with GET also supports HEAD.
    const HEAD_IS_GET: bool = true;
    /// The route that handles OPTIONS on every known path, if the API supports that.
    const OPTIONS: Option<&'static Route> = None;

    /// Its route table.
    fn router() -> &'static Router;
    /// The path in the form that the route table uses.
    ///
    /// # Errors
    /// When the path does not belong to this API.
    fn path(head: &Head) -> Result<Cow<'_, [String]>, BadRequest> {
        Ok(Cow::Borrowed(&head.path))
    }
    /// The methods of a path, as written in the `Allow` header.
    fn allow(template: &Template) -> String {
        template.methods().collect::<Vec<_>>().join(", ")
    }
    /// The credential of a request. Most APIs support only Basic and Bearer.
    ///
    /// # Errors
    /// When there is none, or the API does not support it.
    fn credentials(head: &Head) -> Result<Credentials, AuthError> {
        head.credentials.as_deref().cloned().map_or_else(|| Credentials::from_headers(&head.headers), Ok)
    }
    /// Reads what applies to every route: how long the client waits, or that it only wants a preview.
    ///
    /// # Errors
    /// When that cannot be read.
    fn prepare(_cx: &Context, _head: &mut Head) -> Result<(), ApiError> {
        Ok(())
    }
    /// Whether a request may take long, even if its route is quick.
    fn is_long(_head: &Head) -> bool {
        false
    }
    /// Handles a request. A dialect can add steps here that all its routes share, before and after the handler.
    fn answer(call: &mut Call) -> impl Future<Output = router::Result> + Send {
        call.handle()
    }
    /// Formats an error in the way of this API.
    fn error(head: &Head, error: &ApiError) -> Response;
}

/// All dialects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DialectId {
    /// Our own `/api/v1`. It also replies to requests whose path belongs to no dialect.
    Native,
    /// Immuta's admin API.
    Immuta,
    /// The Nuix RESTful Service.
    Nuix,
    /// Splunk's licenser API.
    Splunk,
    /// Elasticsearch's license API. The root and every path that begins with `_` belong to it.
    Elastic,
    /// Redis Enterprise's license API.
    Redis,
}

impl DialectId {
    /// All of them.
    pub const ALL: [DialectId; 6] = [
        DialectId::Native,
        DialectId::Immuta,
        DialectId::Nuix,
        DialectId::Splunk,
        DialectId::Elastic,
        DialectId::Redis,
    ];

    /// The dialect of a path, which depends on the first segment.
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

    /// Its table of routes.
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

    /// Its name in metrics.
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

    /// Handles a request. Nearly all requests are for our own API. The futures of the other dialects are boxed, so that
    /// they do not make its future larger.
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

/// Writes gauges for the dashboards of other products, under the names that those products use.
pub fn gauges(text: &mut metrics::Exposition, state: &quartermaster_core::domain::state::State) {
    redis::gauges(text, state);
}

impl Call {
    /// Calls the route's handler.
    ///
    /// # Errors
    /// The handler's error.
    pub async fn handle(&mut self) -> router::Result {
        match self.route.handler {
            Handler::Now(handler) => handler(self),
            Handler::Later(handler) => handler(self).await,
        }
    }

    /// The value of the path's nth variable, counted from 0.
    #[must_use]
    pub fn name(&self, nth: usize) -> &str {
        self.names.get(nth).map_or("", String::as_str)
    }

    /// The value of the path's only variable, as a number.
    ///
    /// # Errors
    /// When it is not a number: then there is no such path.
    pub fn number(&self) -> Result<u64, ApiError> {
        self.name(0).parse().map_err(|_no_number| BadRequest::UnknownPath.into())
    }

    /// The state that the caller was authenticated with.
    ///
    /// # Panics
    /// When called for a public endpoint or after a write, which have no view. That is a bug in the handler.
    #[must_use]
    pub fn view(&self) -> &View {
        self.view.as_ref().expect("a view exists only before a write, and not for public endpoints")
    }

    /// The caller.
    ///
    /// # Panics
    /// When called for a public endpoint. That is a bug in the handler.
    #[must_use]
    pub fn caller(&self) -> &Caller {
        self.caller.as_ref().expect("only public endpoints have no caller")
    }
}

/// Shortens text from a client for use in a message.
#[must_use]
pub fn shown(text: &str) -> String {
    if text.chars().count() <= MAX_NAME_CHARS {
        text.to_owned()
    } else {
        text.chars().take(MAX_NAME_CHARS).chain(['…']).collect()
    }
}
