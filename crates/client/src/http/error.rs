//! The ways in which a request can fail.

use std::fmt;

use crate::attempt::{describe_failure, find_cause};

/// A request that got no complete response. `Display` shows the root cause without the URL, which may contain a secret.
#[derive(Debug)]
pub enum HttpError {
    /// The request or its client could not be built.
    InvalidRequest(reqwest::Error),
    /// Connecting or the TLS handshake failed, so nothing was sent.
    NotConnected(reqwest::Error),
    /// Connecting timed out, so nothing was sent.
    ConnectTimedOut(reqwest::Error),
    /// The request may have been sent, but the connection broke or timed out.
    Interrupted(reqwest::Error),
    /// The response's body exceeds this number of bytes.
    TooLarge(usize),
}

impl HttpError {
    /// Returns the TLS error that caused the failure, if there is one.
    #[must_use]
    pub fn tls_error(&self) -> Option<&rustls::Error> {
        match self {
            Self::NotConnected(error) | Self::Interrupted(error) => find_cause(error),
            _ => None,
        }
    }
}

impl From<reqwest::Error> for HttpError {
    fn from(error: reqwest::Error) -> HttpError {
        match error.without_url() {
            error if error.is_connect() && error.is_timeout() => Self::ConnectTimedOut(error),
            error if error.is_connect() => Self::NotConnected(error),
            error if error.is_builder() => Self::InvalidRequest(error),
            error => Self::Interrupted(error),
        }
    }
}

impl fmt::Display for HttpError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TooLarge(max_bytes) => write!(f, "the response exceeds {max_bytes} bytes"),
            Self::InvalidRequest(error)
            | Self::NotConnected(error)
            | Self::ConnectTimedOut(error)
            | Self::Interrupted(error) => f.write_str(&describe_failure(error)),
        }
    }
}

impl std::error::Error for HttpError {}
