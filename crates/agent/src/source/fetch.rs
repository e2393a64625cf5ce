//! Performs a single GET request to a source.

use std::error::Error;

use quartermaster_client::find_cause;
use quartermaster_types::api::SourceProblem as Problem;
use reqwest::header::{ACCEPT, AUTHORIZATION};
use reqwest::{RequestBuilder, StatusCode};
use rustls::CertificateError;
use serde_json::Value;

use super::shape::Shape;
use super::{Failed, Reader};
use crate::config::source::Scheme;

/// Maximum size of a response. A Splunk pool lists about 100 bytes for each of its indexers.
const MAX_RESPONSE_BYTES: usize = 16 << 20;

impl Reader {
    /// Returns what `shape` keeps of the JSON at a path below the source's URL. The path may have a query.
    pub(super) async fn get(&self, path: &str, shape: Shape) -> Result<Value, Failed> {
        let failed = |problem, why: &str| Failed::new(problem, format!("GET /{path}: {why}"));
        let url = format!("{}/{path}", self.config.url.as_str().trim_end_matches('/'));
        let request = self.authorized(self.http.get(url).header(ACCEPT, "application/json"))?;
        let mut response = request.send().await.map_err(|error| failed(Problem::Unreachable, &cause(&error)))?;
        let status = response.status();
        let problem = match status {
            StatusCode::OK => None,
            StatusCode::UNAUTHORIZED => Some(Problem::Unauthorized),
            StatusCode::FORBIDDEN => Some(Problem::Forbidden),
            _ => Some(Problem::Error),
        };
        if let Some(problem) = problem {
            return Err(failed(problem, &status.to_string()));
        }
        let mut body = Vec::new();
        while let Some(chunk) =
            response.chunk().await.map_err(|_cause| failed(Problem::Unreadable, "the response is truncated"))?
        {
            if body.len() + chunk.len() > MAX_RESPONSE_BYTES {
                return Err(failed(Problem::TooLarge, &format!("the response exceeds {MAX_RESPONSE_BYTES} bytes")));
            }
            body.extend_from_slice(&chunk);
        }
        shape.parse(&body).map_err(|_cause| failed(Problem::Unreadable, "the response is not valid JSON"))
    }

    /// The file is read each time, so that a secret can be replaced while the agent runs.
    fn authorized(&self, request: RequestBuilder) -> Result<RequestBuilder, Failed> {
        let Some((scheme, file)) = &self.config.credential else { return Ok(request) };
        let text = quartermaster_types::text::read(file);
        let text = text.map_err(|error| Failed::new(Problem::Unauthorized, format!("{}: {error}", file.display())))?;
        Ok(match scheme {
            Scheme::Basic { user } => request.basic_auth(user, text.lines().next()),
            Scheme::Bearer => request.bearer_auth(text.trim()),
            Scheme::ApiKey => request.header(AUTHORIZATION, format!("ApiKey {}", text.trim())),
        })
    }
}

/// Returns the innermost error: those around it only say that a request has failed.
pub(crate) fn cause(error: &(dyn Error + 'static)) -> String {
    let cause = std::iter::successors(Some(error), |error| Error::source(*error)).last().unwrap_or(error).to_string();
    match find_cause(error) {
        Some(rustls::Error::InvalidCertificate(CertificateError::Other(other)))
            if matches!(other.0.downcast_ref(), Some(webpki::Error::CaUsedAsEndEntity)) =>
        {
            "the certificate is self-signed: set certificate_sha256 instead of ca".to_owned()
        }
        Some(rustls::Error::InvalidCertificate(_)) => format!("{cause}; set ca or certificate_sha256"),
        _ => cause,
    }
}
