//! The HTTP client for the servers that the agent polls. It sends only GET requests, verifies TLS before it sends a
//! credential, and ignores `HTTPS_PROXY`.

mod diagnosis;
mod tls;

use std::collections::BTreeMap;

use quartermaster_client::AddressTurn;
use quartermaster_client::http::{self, HttpError};
use quartermaster_types::api::SourceProblem as Problem;
use reqwest::header::{ACCEPT, AUTHORIZATION, LOCATION};
use reqwest::{RequestBuilder, Response, StatusCode, Url};
pub(crate) use tls::hash;

use crate::config::endpoint::{EndpointConfig, Scheme, Transport, Trust};

/// Maximum number of redirects that one request follows.
const MAX_REDIRECTS: usize = 3;

/// The reason why a server could not be read.
#[derive(Debug)]
pub(crate) struct ReadError {
    pub(crate) problem: Problem,
    /// The response's status, if that was the reason.
    pub(crate) status: Option<StatusCode>,
    /// A human-readable description, which never quotes the response body.
    pub(crate) reason: String,
}

impl ReadError {
    pub(crate) fn new(problem: Problem, reason: impl Into<String>) -> ReadError {
        ReadError { problem, status: None, reason: reason.into() }
    }

    /// Appends advice to the description.
    pub(crate) fn hint(self, hint: &str) -> ReadError {
        ReadError { reason: format!("{}; {hint}", self.reason), ..self }
    }
}

/// Creates endpoints. Those with the same TLS and proxy settings share a client.
#[derive(Debug, Default)]
pub(crate) struct Clients(BTreeMap<Transport, reqwest::Client>);

impl Clients {
    /// Returns an endpoint, or the reason why its certificate files cannot be used.
    pub(crate) fn endpoint(&mut self, config: EndpointConfig) -> Result<Endpoint, String> {
        if !self.0.contains_key(&config.transport) {
            self.0.insert(config.transport.clone(), client(&config.transport)?);
        }
        Ok(Endpoint { client: self.0[&config.transport].clone(), config })
    }
}

fn client(transport: &Transport) -> Result<reqwest::Client, String> {
    let builder = http::builder(transport.proxy.as_ref()).map_err(|error| error.to_string())?;
    // Idle connections are closed, because an agent that polls a thousand servers would run out of file descriptors.
    let builder = builder.pool_max_idle_per_host(0).tls_backend_preconfigured(tls::config(transport)?);
    builder.build().map_err(|error| format!("cannot create an HTTP client: {error}"))
}

/// A server and the client that connects to it.
#[derive(Debug, Clone)]
pub(crate) struct Endpoint {
    config: EndpointConfig,
    client: reqwest::Client,
}

impl Endpoint {
    /// Returns the body of a 200 response. `url` must be one of the configured URLs or below one. The caller sets the
    /// timeout.
    pub(crate) async fn get(&self, url: &Url, accept: &str, max_bytes: usize) -> Result<Vec<u8>, ReadError> {
        body(self.open(url, accept).await?, max_bytes).await
    }

    /// Like [`Endpoint::get`], but returns the response before its body has been read.
    pub(crate) async fn open(&self, url: &Url, accept: &str) -> Result<Response, ReadError> {
        let mut url = url.clone();
        for redirects in 0..=MAX_REDIRECTS {
            let request = self.authorized(self.client.get(url.clone()).header(ACCEPT, accept))?;
            // Unless `succeed` is called, the next connection to this host starts with another of its IP addresses.
            let turn = AddressTurn::begin(&url);
            let response = request.send().await.map_err(HttpError::from).map_err(|error| {
                let prefix =
                    if redirects == 0 { String::new() } else { format!("after a redirect to {}: ", origin(&url)) };
                ReadError::new(
                    Problem::Unreachable,
                    prefix + &diagnosis::describe(&error, &self.config.transport, &url),
                )
            })?;
            turn.succeed();

            let status = response.status();
            if status == StatusCode::OK {
                return Ok(response);
            }
            if !status.is_redirection() {
                return Err(refused(status));
            }

            let location = response.headers().get(LOCATION).and_then(|location| location.to_str().ok());
            match location.and_then(|location| url.join(location).ok()) {
                Some(target) if self.may_follow(&target) => url = target,
                Some(target) => {
                    let hint = format!(
                        "the redirect to {} was not followed because it does not lead to a configured URL: add that \
                         URL to url",
                        origin(&target)
                    );
                    return Err(refused(status).hint(&hint));
                }
                None => return Err(refused(status)),
            }
        }
        Err(ReadError::new(Problem::Error, format!("the server sent more than {MAX_REDIRECTS} redirects in a row")))
    }

    /// Returns true if the credential may be sent to the target of a redirect. A pinned certificate identifies the
    /// server at any address, whereas a CA would also vouch for unrelated servers.
    fn may_follow(&self, target: &Url) -> bool {
        let is_below = |base: &Url| {
            let rest = target.path().strip_prefix(base.path().trim_end_matches('/'));
            base.origin() == target.origin() && rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
        };
        let is_pinned = target.scheme() == "https" && matches!(self.config.transport.trust, Trust::Pinned(_));
        target.username().is_empty()
            && target.password().is_none()
            && (is_pinned || self.config.urls.iter().any(is_below))
    }

    /// Adds the credential. Its file is read each time, so that it can be replaced while the agent runs.
    fn authorized(&self, request: RequestBuilder) -> Result<RequestBuilder, ReadError> {
        let Some((scheme, file)) = &self.config.credential else { return Ok(request) };
        let text = quartermaster_types::text::read(file);
        let text =
            text.map_err(|error| ReadError::new(Problem::Unauthorized, format!("{}: {error}", file.display())))?;
        Ok(match scheme {
            Scheme::Basic { user } => request.basic_auth(user, text.lines().next()),
            Scheme::Bearer => request.bearer_auth(text.trim()),
            Scheme::ApiKey => request.header(AUTHORIZATION, format!("ApiKey {}", text.trim())),
        })
    }
}

/// Returns the scheme, host and port of a URL.
pub(crate) fn origin(url: &Url) -> String {
    url.origin().ascii_serialization()
}

fn refused(status: StatusCode) -> ReadError {
    let failure = |problem| ReadError { problem, status: Some(status), reason: status.to_string() };
    match status {
        StatusCode::UNAUTHORIZED => {
            failure(Problem::Unauthorized).hint("check the credential settings and their files")
        }
        StatusCode::FORBIDDEN => failure(Problem::Forbidden),
        _ => failure(Problem::Error),
    }
}

/// Reads the body of a response.
pub(crate) async fn body(response: Response, max_bytes: usize) -> Result<Vec<u8>, ReadError> {
    http::read_body(response, max_bytes).await.map_err(|error| match error {
        HttpError::TooLarge(_) => ReadError::new(Problem::TooLarge, error.to_string()),
        _ => ReadError::new(Problem::Unreadable, "the response is truncated"),
    })
}
