//! The HTTP server: listeners, TLS, limits, request dispatch, and the health and metrics endpoints.
//!
//! A request passes through [`listener`] (connection limits, TLS, timeouts) and `filters` (dispatch by path), and then
//! goes to the console or to a dialect in `quartermaster_api`. This module is independent of their routes and of the
//! licensing rules, and is the only one that uses warp.
//!
//! The *backlog* is the connections that wait to be accepted. In the metrics, a series is given as a list of label
//! values and a number.

mod attention_metrics;
mod backlog;
mod client_address;
mod connection;
mod filters;
mod gate_metrics;
pub mod health;
pub mod limits;
pub mod listener;
pub mod metrics_endpoint;
mod missing_data_metrics;
mod response_body;
mod seat_metrics;
mod source_metrics;
pub mod tls;
pub mod waiting;
mod write_batching;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use ::metrics::{Gauge, gauge};
use health::Health;
use limits::{ConnectionLimiter, Limits};
use quartermaster_api::Context;
use quartermaster_console::{Console, Manual};
use quartermaster_replica::metrics::{self, Recorder};
use seat_metrics::SeatCounters;

use crate::config::Network;

/// The set of endpoints that a listener serves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ListenerKind {
    /// The dialects, the console, health checks, and metrics for users with the `read_metrics` permission.
    Api,
    /// Unauthenticated health checks and metrics, intended for a loopback address or a protected network.
    Metrics,
}

/// The state that all listeners of a node share.
pub struct ServerState {
    /// The state that request handlers use.
    pub context: Arc<Context>,
    console: Console,
    pub health: Health,
    /// The metrics recorder, or `None` if the process does not record metrics (in tests).
    pub recorder: Option<Recorder>,
    pub limits: Limits,
    /// The connection limiter. All API listeners share it, so that `extra_listen` does not multiply the limits.
    connections: ConnectionLimiter,
    /// Proxies whose `X-Forwarded-For` header names the client.
    trusted_proxies: Vec<Network>,
    /// The number of requests in flight. The gauge's handle is cached here, because each request updates it twice.
    in_flight: Gauge,
    seat_counters: Arc<SeatCounters>,
    attention: Arc<attention_metrics::AttentionSeries>,
    stopping: AtomicBool,
}

impl ServerState {
    /// Creates the state for a node without trusted proxies or a manual.
    #[must_use]
    pub fn new(context: Arc<Context>, recorder: Option<Recorder>, limits: Limits) -> Arc<ServerState> {
        ServerState::behind_proxies(Vec::new(), context, recorder, limits, Manual::default())
    }

    /// Creates the state for a node that runs behind `trusted_proxies`.
    #[must_use]
    pub fn behind_proxies(
        trusted_proxies: Vec<Network>,
        context: Arc<Context>,
        recorder: Option<Recorder>,
        limits: Limits,
        manual: Manual,
    ) -> Arc<ServerState> {
        let health = Health::new(context.replica.clone());
        let in_flight = gauge!(metrics::HTTP_IN_FLIGHT);
        Arc::new(ServerState {
            console: Console::new(context.clone(), manual),
            context,
            health,
            recorder,
            limits,
            connections: ConnectionLimiter::default(),
            trusted_proxies,
            in_flight,
            seat_counters: Arc::default(),
            attention: Arc::default(),
            stopping: AtomicBool::new(false),
        })
    }

    /// Makes the readiness check fail, so that load balancers use other nodes. Call it some time before the listeners
    /// stop.
    pub fn begin_stop(&self) {
        self.stopping.store(true, Ordering::Relaxed);
    }

    /// Returns true once [`ServerState::begin_stop`] has been called.
    #[must_use]
    pub fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Relaxed)
    }
}
