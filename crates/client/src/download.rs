//! Streams responses that are too large to hold in memory.

use std::time::Duration;

use bytes::Bytes;
use tokio::time::timeout;

use super::http::HttpError;
use super::{Client, ClientError, Request};

/// Maximum wait for the next chunk. It is generous because the node may be reading from a slow disk.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(60);

/// A response whose body is read in chunks.
#[derive(Debug)]
pub struct Download {
    response: reqwest::Response,
    node: String,
}

impl Download {
    /// Returns the address of the node that sends the response.
    #[must_use]
    pub fn node(&self) -> &str {
        &self.node
    }

    /// Returns the value of a numeric response header.
    #[must_use]
    pub fn number(&self, header: &str) -> Option<u64> {
        self.response.headers().get(header)?.to_str().ok()?.parse().ok()
    }

    /// Returns the next chunk, or `None` at the end of the body.
    ///
    /// # Errors
    /// Fails if the connection breaks, or if no data arrives for a minute.
    pub async fn next(&mut self) -> Result<Option<Bytes>, ClientError> {
        let reason = match timeout(CHUNK_TIMEOUT, self.response.chunk()).await {
            Ok(Ok(chunk)) => return Ok(chunk),
            Ok(Err(error)) => format!("the download was interrupted: {}", HttpError::from(error)),
            Err(_) => "the download timed out".to_owned(),
        };
        Err(ClientError::Strange { node: self.node.clone(), why: reason })
    }
}

impl Client {
    /// Starts a download from the first node that can serve it.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn download(&self, mut request: Request) -> Result<Download, ClientError> {
        request.is_download = true;
        // The node may need time to prepare the download. `long_poll` is added to the request's timeouts.
        request.long_poll = request.long_poll.max(CHUNK_TIMEOUT);
        let delivered = self.deliver(request).await?;
        let response = *delivered.unread.expect("the body of a download is not read");
        Ok(Download { response, node: delivered.reply.node })
    }
}
