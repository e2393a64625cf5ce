//! The optional port for `/livez`, `/readyz` and `/metrics`. It needs no credentials, so it reveals no names.
//!
//! The agent is ready unless its gate or a counter is failing.

use std::net::SocketAddr;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use hyper::body::Incoming;
use hyper::header::{ALLOW, CONTENT_TYPE, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use quartermaster_client::{Client, ClientError};
use quartermaster_types::api::GateState;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

use super::{Agent, with_lock};
use crate::error::AgentError;

/// Maximum number of connections that are served at once.
const MAX_CONNECTIONS: usize = 128;
/// Maximum lifetime of a connection.
const MAX_CONNECTION_TIME: Duration = Duration::from_secs(5);
/// Maximum size of a request's head.
const MAX_HEAD_BYTES: usize = 16 << 10;
/// The delay after a failure to accept a connection, such as a lack of file descriptors.
const ACCEPT_DELAY: Duration = Duration::from_millis(100);

/// The parts of the agent that are failing.
struct Failures {
    /// The number of failing counters.
    counters: usize,
    /// True if the gate's file or command is failing.
    gate: bool,
}

impl Failures {
    const fn any(&self) -> bool {
        self.counters > 0 || self.gate
    }
}

pub(super) async fn listen(address: Option<SocketAddr>) -> Result<Option<TcpListener>, AgentError> {
    let Some(address) = address else { return Ok(None) };
    let failed = |error| AgentError::new(format!("cannot listen on {address}: {error}"));
    let listener = TcpListener::bind(address).await.map_err(failed)?;
    tracing::info!(address = %listener.local_addr().map_err(failed)?, "serving probes and metrics");
    Ok(Some(listener))
}

impl<C: Fn() -> Result<Client, ClientError>> Agent<C> {
    /// Serves the port, if there is one. Never returns.
    pub(super) async fn serve_probes(&self, listener: Option<TcpListener>) {
        let Some(listener) = listener else { return std::future::pending().await };
        let accept = async |listener: TcpListener| loop {
            match listener.accept().await {
                Ok((connection, _)) => return Some((connection, listener)),
                Err(_) => sleep(ACCEPT_DELAY).await,
            }
        };
        stream::unfold(listener, accept)
            .for_each_concurrent(MAX_CONNECTIONS, |connection| self.serve(connection))
            .await;
    }

    async fn serve(&self, connection: TcpStream) {
        let service = service_fn(|request| self.respond(request));
        let served = http1::Builder::new()
            .keep_alive(false)
            .max_buf_size(MAX_HEAD_BYTES)
            .serve_connection(TokioIo::new(connection), service);
        if let Ok(Err(error)) = timeout(MAX_CONNECTION_TIME, served).await {
            tracing::debug!(%error, "cannot serve a probe");
        }
    }

    async fn respond(&self, request: Request<Incoming>) -> Result<Response<String>, AgentError> {
        let (status, text) = match request.uri().path() {
            _ if ![Method::GET, Method::HEAD].contains(request.method()) => {
                (StatusCode::METHOD_NOT_ALLOWED, "method not allowed\n".to_owned())
            }
            "/readyz" if self.failures().await?.any() => {
                (StatusCode::SERVICE_UNAVAILABLE, "a counter or the gate is failing; see `agent status`\n".to_owned())
            }
            "/livez" | "/readyz" => (StatusCode::OK, "ok\n".to_owned()),
            "/metrics" => (StatusCode::OK, self.metrics().await?),
            _ => (StatusCode::NOT_FOUND, "not found\n".to_owned()),
        };

        let mut response = Response::new(text);
        *response.status_mut() = status;
        response.headers_mut().insert(ALLOW, HeaderValue::from_static("GET, HEAD"));
        response
            .headers_mut()
            .insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; version=0.0.4; charset=utf-8"));
        Ok(response)
    }

    /// Returns what is failing. An unreachable cluster is not a failure, because it must not take every shipper's pod
    /// out of service.
    async fn failures(&self) -> Result<Failures, AgentError> {
        let counters = self.counters.statuses().await?.iter().filter(|status| status.failure().is_some()).count();
        let gate = with_lock(&self.budget, |budget| budget.has_local_problem()).await?;
        Ok(Failures { counters, gate })
    }

    async fn metrics(&self) -> Result<String, AgentError> {
        let Failures { counters, gate } = self.failures().await?;
        let pending = with_lock(&self.meter, |meter| meter.state().pending_bytes()).await?;
        let gates = with_lock(&self.budget, |budget| budget.enforced()).await?;
        let closed = gates.iter().filter(|gate| gate.state == GateState::Closed).count();

        let gauges = [
            ("quartermaster_agent_failing_counters", "Number of counters that are failing.", counters as u64),
            ("quartermaster_agent_gate_failing", "Whether the gate's file or command is failing.", u64::from(gate)),
            ("quartermaster_agent_closed_pools", "Number of pools that the gate keeps closed.", closed as u64),
            ("quartermaster_agent_pending_bytes", "Measured bytes that the cluster has not acknowledged.", pending),
        ];
        let dropped = (
            "quartermaster_agent_dropped_log_lines_total",
            "Log lines that were dropped because standard error was not read.",
            quartermaster_system::stderr::dropped_lines(),
        );
        let render =
            |kind, (name, help, value)| format!("# HELP {name} {help}\n# TYPE {name} {kind}\n{name} {value}\n");
        Ok(gauges.map(|gauge| render("gauge", gauge)).concat() + &render("counter", dropped))
    }
}
