//! Point-in-time queries, which read an earlier state. A response is only accepted if its headers identify the journal
//! record that it corresponds to.

use std::sync::Arc;

use parking_lot::Mutex;

use super::classify::Response;
use super::{Client, ClientError, Request};

/// The reason for skipping a node that ignores `at`.
pub(crate) const OUTDATED: &str = "this node's version does not support queries about the past";

/// The point in history that a response reflects.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct AsOf {
    /// The sequence number of the last record that the response includes.
    pub record: u64,
    /// The cluster time of that point, in RFC 3339 format.
    pub time: String,
}

/// The point in history that a client requests, and the one that it last received.
pub(crate) struct PastView {
    when: String,
    answered: Mutex<Option<AsOf>>,
}

impl Client {
    /// Returns a client that reads the state as of a record (`8419`), a time (`2026-11-30T23:59`) or the end of a day
    /// (`2026-11-30`). It rejects writes, and skips nodes that do not support as-of queries.
    #[must_use]
    pub fn at(self, when: impl ToString) -> Client {
        Client { past: Some(Arc::new(PastView { when: when.to_string(), answered: Mutex::default() })), ..self }
    }

    /// For a client from [`Client::at`], returns the point in history of the last response to it or to any of its
    /// clones.
    #[must_use]
    pub fn answered_as_of(&self) -> Option<AsOf> {
        self.past.as_ref()?.answered.lock().clone()
    }

    /// Adds this client's `at` parameter to a request. Fails if the request is a write.
    pub(crate) fn dated(&self, request: Request) -> Result<Request, ClientError> {
        let request = request.maybe("at", self.past.as_ref().map(|past| &past.when));
        if request.has_query("at") && !request.is_read() {
            return Err(ClientError::Config("cannot write while viewing an earlier state".to_owned()));
        }
        Ok(request)
    }

    /// Checks a response to a query about the past, and records its point in history for `answered_as_of`. Returns
    /// false if the node ignored `at` and sent the current state.
    pub(crate) fn is_of_asked_moment(&self, request: &Request, response: &Response) -> bool {
        // Only a success or a 404 says something about the state, so other responses need no check.
        if !request.has_query("at") || !matches!(response.status, 200..300 | 404) {
            return true;
        }

        let header = |name: &str| response.headers.get(name).and_then(|value| value.to_str().ok());
        let record = header("quartermaster-at-record").and_then(|record| record.parse().ok());
        let Some((record, time)) = record.zip(header("quartermaster-at-time")) else { return false };
        if let Some(past) = &self.past {
            *past.answered.lock() = Some(AsOf { record, time: time.to_owned() });
        }
        true
    }
}
