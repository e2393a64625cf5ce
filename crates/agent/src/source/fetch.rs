//! Fetches JSON from one address of a source.

use quartermaster_types::api::SourceProblem as Problem;
use reqwest::{StatusCode, Url};
use serde_json::Value;

use super::shape::Shape;
use crate::http::{Endpoint, ReadError};

/// Maximum size of a response. A Splunk pool lists about 100 bytes for each of its indexers.
const MAX_RESPONSE_BYTES: usize = 16 << 20;
/// The same for a response that is mirrored. Splunk's list of indexers has about 1 KB for each.
const MAX_WHOLE_BYTES: usize = 64 << 20;

/// One address of a source. All requests of a reading use the same one.
#[derive(Debug, Clone, Copy)]
pub(super) struct Server<'a> {
    pub(super) endpoint: &'a Endpoint,
    pub(super) url: &'a Url,
}

impl Server<'_> {
    /// Returns what `shape` keeps of the JSON at a path below the URL. The path may have a query. `permission` is what
    /// the server requires for it.
    pub(super) async fn get(self, path: &str, permission: &str, shape: Shape) -> Result<Value, ReadError> {
        self.fetch(path, permission, MAX_RESPONSE_BYTES, |body| shape.parse(&body).ok()).await
    }

    /// Like [`Server::get`], but returns the whole response.
    pub(super) async fn get_text(self, path: &str, permission: &str) -> Result<String, ReadError> {
        self.fetch(path, permission, MAX_WHOLE_BYTES, |body| String::from_utf8(body).ok()).await
    }

    async fn fetch<T>(
        self,
        path: &str,
        permission: &str,
        max_bytes: usize,
        parse: impl FnOnce(Vec<u8>) -> Option<T>,
    ) -> Result<T, ReadError> {
        let fetch = async {
            let url = Url::parse(&format!("{}/{path}", self.url.as_str().trim_end_matches('/')));
            let url = url.map_err(|error| ReadError::new(Problem::Error, error.to_string()))?;
            let body = self.endpoint.get(&url, "application/json", max_bytes).await?;
            parse(body).ok_or_else(|| ReadError::new(Problem::Unreadable, "the response is not valid JSON"))
        };

        fetch.await.map_err(|failure| {
            let route = path.split('?').next().unwrap_or(path);
            let failure = ReadError { reason: format!("GET /{route}: {}", failure.reason), ..failure };
            if failure.problem == Problem::Forbidden {
                failure.hint(&format!("grant the user {permission}"))
            } else {
                failure
            }
        })
    }
}

/// Returns the error for a response that lacks a required field.
pub(super) fn missing(field: &str) -> ReadError {
    ReadError::new(Problem::Unreadable, format!("the response has no {field}: check the kind and url settings"))
}

/// Returns true if the server does not offer a route to this user, as opposed to failing for the moment.
pub(super) fn is_unavailable(failure: &ReadError) -> bool {
    let transient = [StatusCode::UNAUTHORIZED, StatusCode::REQUEST_TIMEOUT, StatusCode::TOO_MANY_REQUESTS];
    failure.status.is_some_and(|status| status.is_client_error() && !transient.contains(&status))
}
