//! Downloads that are too large to be held in memory.

use std::time::Duration;

use bytes::Bytes;
use serde::Deserialize;
use tokio::time::timeout;

use super::error::cause;
use super::{ApiError, Attempt, Client, ClientError, Request, display_url};

/// How long a node may take until the next piece arrives: it may have to read a slow disk.
const PIECE_TIMEOUT: Duration = Duration::from_secs(60);

/// A response that arrives in pieces.
#[derive(Debug)]
pub struct Download {
    response: reqwest::Response,
    node: String,
}

impl Download {
    /// The address of the node that it comes from.
    #[must_use]
    pub fn node(&self) -> &str {
        &self.node
    }

    /// A response header with a number.
    #[must_use]
    pub fn number(&self, header: &str) -> Option<u64> {
        self.response.headers().get(header)?.to_str().ok()?.parse().ok()
    }

    /// The next piece; `None` at the end.
    ///
    /// # Errors
    /// When the connection broke, or no piece arrives for a minute.
    pub async fn next(&mut self) -> Result<Option<Bytes>, ClientError> {
        let why = match timeout(PIECE_TIMEOUT, self.response.chunk()).await {
            Ok(Ok(piece)) => return Ok(piece),
            Ok(Err(error)) => format!("the download broke: {}", cause(&error)),
            Err(_) => "the download hangs".to_owned(),
        };
        Err(ClientError::Strange { node: self.node.clone(), why })
    }
}

impl Client {
    /// Begins a download from the first node that serves it.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn download(&self, request: Request) -> Result<Download, ClientError> {
        #[derive(Deserialize)]
        struct Shape {
            error: ApiError,
        }
        let (request, mut tried) = (self.dated(request)?, Vec::new());
        for index in self.node_order() {
            let (url, node) = (request.url_on(&self.inner.nodes[index])?, display_url(&self.inner.nodes[index]));
            let sent = self.inner.http.get(url).headers(self.headers(&request)).send();
            let why = match timeout(PIECE_TIMEOUT, sent).await {
                Ok(Ok(response)) if !self.is_of_asked_moment(&request, &response) => super::past::OUTDATED.to_owned(),
                Ok(Ok(response)) if response.status().is_success() => return Ok(Download { response, node }),
                Ok(Ok(response)) => {
                    let status = response.status().as_u16();
                    let error = response.json::<Shape>().await.map(|shape| shape.error).unwrap_or_default();
                    if !matches!(status, 502..=504) {
                        let error = Box::new(error);
                        return Err(ClientError::Refused { node, status, error, retry_after: None });
                    }
                    error.message
                }
                Ok(Err(error)) => cause(&error),
                Err(_) => "no answer in time".to_owned(),
            };
            tried.push(Attempt { node, why });
        }
        Err(ClientError::NotServed { tried, retry_after: None })
    }
}
