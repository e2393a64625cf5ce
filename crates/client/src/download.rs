//! Downloads that are too large to be held in memory.

use std::time::Duration;

use bytes::Bytes;
use tokio::time::timeout;

use super::attempt::cause;
use super::{Client, ClientError, Request};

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
    pub async fn download(&self, mut request: Request) -> Result<Download, ClientError> {
        (request.is_download, request.long_poll) = (true, request.long_poll.max(PIECE_TIMEOUT));
        let delivered = self.deliver(request).await?;
        let response = *delivered.unread.expect("the body of a download is not read");
        Ok(Download { response, node: delivered.reply.node })
    }
}
