//! The client's network, wall clock and randomness, which simulations replace. Its monotonic clock is Tokio's, which they
//! pause. This module is not part of the crate's stable API.

use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tokio::time::Instant;

use crate::http::{self, HttpError};
use crate::{Client, ClientConfig, ClientError, Inner, connect_timeout};

/// The reason why a request got no complete response.
#[derive(Debug)]
pub enum Failure {
    /// The request could not be built.
    Invalid(String),
    /// The host name is still being resolved.
    Resolving(String),
    /// No connection was established.
    NotConnected(String),
    /// Connecting timed out, but may succeed with more time.
    ConnectTimedOut(String),
    /// The request may have been sent.
    Interrupted(String),
    /// The response exceeds the limit.
    TooLarge(String),
}

impl Failure {
    pub(crate) fn into_message(self) -> String {
        match self {
            Failure::Invalid(reason)
            | Failure::Resolving(reason)
            | Failure::NotConnected(reason)
            | Failure::ConnectTimedOut(reason)
            | Failure::Interrupted(reason)
            | Failure::TooLarge(reason) => reason,
        }
    }
}

impl From<HttpError> for Failure {
    fn from(error: HttpError) -> Failure {
        let reason = error.to_string();
        match error {
            HttpError::InvalidRequest(_) => Failure::Invalid(format!("cannot send the request: {reason}")),
            HttpError::NotConnected(_) => Failure::NotConnected(reason),
            HttpError::ConnectTimedOut(_) => Failure::ConnectTimedOut(reason),
            HttpError::Interrupted(_) => Failure::Interrupted(reason),
            HttpError::TooLarge(_) => Failure::TooLarge(reason),
        }
    }
}

/// A request in flight.
pub type Exchange<'a> = Pin<Box<dyn Future<Output = Result<reqwest::Response, Failure>> + Send + 'a>>;

/// Simulated surroundings of a client.
pub trait Environment: Send + Sync {
    /// Sends a request over a connection that must be established by `connect_by`.
    fn send(&self, request: reqwest::Request, connect_by: Instant) -> Exchange<'_>;
    /// Returns the time of day.
    fn wall_clock(&self) -> SystemTime;
    /// Returns a random number.
    fn random(&self) -> u8;
}

impl Client {
    /// Like [`Client::new`], for a simulation.
    #[doc(hidden)]
    pub fn in_environment(config: ClientConfig, environment: Arc<dyn Environment>) -> Result<Client, ClientError> {
        // This pool only builds the requests, so it need not load the system's certificates.
        let unused =
            || http::builder(None)?.tls_certs_only([]).build().map_err(|error| ClientError::Config(error.to_string()));
        let client = Client::assemble(&config, |_| http::Pool::new(unused))?;
        Ok(client.with_inner(Inner { environment: Some(environment), ..Inner::clone(&client.inner) }))
    }

    pub(crate) async fn exchange(
        &self,
        request: reqwest::RequestBuilder,
        connect_by: Instant,
    ) -> Result<reqwest::Response, Failure> {
        match &self.inner.environment {
            Some(environment) => environment.send(request.build().map_err(HttpError::from)?, connect_by).await,
            None => Ok(connect_timeout::send(request, connect_by).await.map_err(HttpError::from)?),
        }
    }

    #[expect(clippy::disallowed_methods, reason = "only this clock shows that the machine has slept")]
    pub(crate) fn wall_clock(&self) -> SystemTime {
        self.inner.environment.as_ref().map_or_else(SystemTime::now, |environment| environment.wall_clock())
    }

    pub(crate) fn random(&self) -> u8 {
        self.inner.environment.as_ref().map_or_else(random, |environment| environment.random())
    }

    /// Returns a random delay between half of `pause` and all of it, so that clients do not all retry at once.
    pub(crate) fn jittered(&self, pause: Duration) -> Duration {
        jittered(pause, self.random())
    }
}

pub(crate) fn random() -> u8 {
    uuid::Uuid::new_v4().as_bytes()[0]
}

/// Maps `random`, from 0 to 255, to a delay from half of `pause` to almost all of it.
pub(crate) fn jittered(pause: Duration, random: u8) -> Duration {
    pause / 2 + pause * u32::from(random) / 512
}
