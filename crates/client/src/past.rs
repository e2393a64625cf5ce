//! Reads as of an earlier moment. A node of the first release ignores `at` and answers with the present, so only a
//! response that names its moment is accepted.

use std::sync::{Arc, Mutex, PoisonError};

use super::{Client, ClientError, Request};

/// Why such a node is passed over.
pub(crate) const OUTDATED: &str = "its version cannot answer as of an earlier moment";

/// The moment that a response is of.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct AsOf {
    /// The last record that it includes.
    pub record: u64,
    /// Cluster time, in RFC 3339.
    pub time: String,
}

/// What a client asks for, and what it last got.
pub(crate) struct Past {
    when: String,
    answered: Mutex<Option<AsOf>>,
}

impl Client {
    /// The same client, whose reads are as of a record (`8419`), a time (`2026-11-30T23:59`) or the end of a day. It
    /// sends no writes, and passes over nodes that cannot answer about the past.
    #[must_use]
    pub fn at(self, when: impl ToString) -> Client {
        Client { past: Some(Arc::new(Past { when: when.to_string(), answered: Mutex::default() })), ..self }
    }

    /// After [`Client::at`]: the moment of the last response to this client or a clone of it.
    #[must_use]
    pub fn answered_as_of(&self) -> Option<AsOf> {
        self.past.as_ref()?.answered.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// The request with this client's moment.
    pub(crate) fn dated(&self, request: Request) -> Result<Request, ClientError> {
        let request = request.maybe("at", self.past.as_ref().map(|past| &past.when));
        if request.has_query("at") && !request.is_read() {
            return Err(ClientError::Config("the past cannot be changed, so nothing was sent".to_owned()));
        }
        Ok(request)
    }

    /// Whether a response is not the present in place of the past. Notes the moment that it names.
    pub(crate) fn is_of_asked_moment(&self, request: &Request, response: &reqwest::Response) -> bool {
        if !request.has_query("at") || !matches!(response.status().as_u16(), 200..300 | 404) {
            return true;
        }
        let header = |name: &str| response.headers().get(name).and_then(|value| value.to_str().ok());
        let record = header("quartermaster-at-record").and_then(|record| record.parse().ok());
        let Some((record, time)) = record.zip(header("quartermaster-at-time")) else { return false };
        if let Some(past) = &self.past {
            *past.answered.lock().unwrap_or_else(PoisonError::into_inner) =
                Some(AsOf { record, time: time.to_owned() });
        }
        true
    }
}
