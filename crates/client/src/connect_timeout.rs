//! A timeout for connecting that can differ between requests. reqwest only offers one for the whole connection pool.
//!
//! Timing out the request instead would not tell us whether it was sent, and would leave the outcome of a write unknown.
//!
//! reqwest does not pass the request to its connector, so the deadline gets there in a task-local variable.

use std::error::Error;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::time::{Instant, timeout_at};
use tower_service::Service;

use super::CONNECT_TIMEOUT;

type BoxError = Box<dyn Error + Send + Sync>;

tokio::task_local! {
    static DEADLINE: Instant;
}

/// Sends a request. If it needs a new connection, that must be established by `deadline`.
pub(crate) async fn send(request: reqwest::RequestBuilder, deadline: Instant) -> reqwest::Result<reqwest::Response> {
    DEADLINE.scope(deadline, async { request.send().await }).await
}

/// Wraps reqwest's connector, which is called by the task that sends the request.
#[derive(Clone)]
pub(crate) struct Connector<S>(pub(crate) S);

impl<S, Target> Service<Target> for Connector<S>
where
    S: Service<Target, Error = BoxError, Future: Send + 'static>,
{
    type Response = S::Response;
    type Error = BoxError;
    type Future = Pin<Box<dyn Future<Output = Result<S::Response, BoxError>> + Send>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        self.0.poll_ready(context)
    }

    fn call(&mut self, target: Target) -> Self::Future {
        let deadline = DEADLINE.try_get().unwrap_or_else(|_unset| Instant::now() + CONNECT_TIMEOUT);
        let connecting = timeout_at(deadline, self.0.call(target));
        Box::pin(async { connecting.await.map_err(io::Error::from)? })
    }
}
