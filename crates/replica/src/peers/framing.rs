//! Message framing. A frame consists of a length, a format number and one value. An oversized or malformed frame closes
//! only its own connection.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{BufMut as _, Bytes};
use futures_util::{Sink, SinkExt, Stream as _};
use quartermaster_core::codec::{self, Malformed};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncRead, AsyncWrite, ReadHalf, WriteHalf};
use tokio::time::timeout;
use tokio_util::codec::{FramedRead, FramedWrite, LengthDelimitedCodec};

use super::history::Conflict;
use super::messages::{Rejection, WIRE_FORMAT};

/// Maximum frame size after the greeting. This is several times the largest append, and below the codec's limit.
pub(crate) const MAX_FRAME_BYTES: usize = 128 << 20;
/// Maximum frame size before the peer is authenticated, and on join connections.
pub(crate) const MAX_GREETING_BYTES: usize = 16 << 10;
/// Maximum number of buffered outgoing bytes. Beyond this, writes wait.
const MAX_BUFFERED_BYTES: usize = 256 << 10;
/// A peer that accepts no data for this long is considered dead.
const SEND_TIMEOUT: Duration = Duration::from_secs(30);
/// Size of a frame's length field.
const LENGTH_BYTES: usize = 4;

/// An error that ends a connection.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum LinkError {
    /// The peer has closed the connection.
    #[error("the connection was closed")]
    Closed,
    /// An operating system or TLS error.
    #[error("{0}")]
    Io(String),
    /// The peer's certificate ended at this Unix time, which has passed on this node's clock.
    #[error("the peer's certificate has expired")]
    CertificateExpired(u64),
    /// The peer sent something that is not part of this protocol.
    #[error("the peer sent a malformed message: {0}")]
    Malformed(#[from] Malformed),
    /// A message is too large for a frame.
    #[error("a message of {0} bytes is too large for a frame")]
    TooLong(usize),
    /// A timeout.
    #[error("{0} timed out")]
    Slow(&'static str),
    /// The peer rejected this connection.
    #[error("the peer rejected the connection: {0}")]
    Rejected(#[from] Rejection),
    /// The peer is in backoff after a recent failure.
    #[error("waiting to retry after a failed connection attempt")]
    Paused,
    /// The peer's data conflicts with the cluster's history, for example because its disk was rolled back.
    #[error("rejected the peer: {0}")]
    Conflict(Conflict),
    /// The peer has shown that this node's data conflicts with the cluster's history.
    #[error("the peer rejected this node: {0}")]
    OwnConflict(Conflict),
    /// The peer has opened newer connections for the same purpose.
    #[error("replaced by a newer connection from the same peer")]
    Replaced,
    /// The address is not a loopback address, which is required without TLS.
    #[error("{0} is not a loopback address, and this cluster runs without TLS")]
    NotLoopback(String),
    /// The node with this id only supports message sets that this build no longer does.
    #[error(
        "node {0} runs version 0.5 or older, which cannot work with this one: stop all nodes, and then start each on \
        this version"
    )]
    TooOld(u64),
    /// The peer sent a message that is not expected at this point.
    #[error("the peer sent an unexpected message")]
    Unexpected,
}

impl From<std::io::Error> for LinkError {
    fn from(error: std::io::Error) -> Self {
        match error.get_ref().and_then(|cause| cause.downcast_ref()) {
            Some(rustls::Error::InvalidCertificate(rustls::CertificateError::ExpiredContext { not_after, .. })) => {
                LinkError::CertificateExpired(not_after.as_secs())
            }
            _ => LinkError::Io(error.to_string()),
        }
    }
}

/// A connection, plain or TLS.
pub(crate) trait Channel: AsyncRead + AsyncWrite + Send + Sync + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Sync + Unpin> Channel for T {}

/// Counts of the bytes sent and received.
#[derive(Debug, Default)]
pub(crate) struct ByteCounters {
    /// Bytes sent.
    pub sent: AtomicU64,
    /// Bytes received.
    pub received: AtomicU64,
}

/// Both halves of a connection.
pub(crate) struct Link {
    /// The receiving half.
    pub reader: Reader,
    /// The sending half.
    pub writer: Writer,
}

/// The receiving half.
pub(crate) struct Reader {
    frames: FramedRead<ReadHalf<Box<dyn Channel>>, LengthDelimitedCodec>,
    count: Arc<ByteCounters>,
}

/// The sending half.
pub(crate) struct Writer {
    frames: FramedWrite<WriteHalf<Box<dyn Channel>>, LengthDelimitedCodec>,
    count: Arc<ByteCounters>,
}

impl Link {
    /// Wraps `channel` in framing. Only small frames are accepted until [`Link::trust`] is called.
    #[must_use]
    pub(crate) fn new(channel: Box<dyn Channel>) -> Self {
        let (read, write) = tokio::io::split(channel);
        let codec = |max_bytes| LengthDelimitedCodec::builder().max_frame_length(max_bytes).new_codec();
        let mut writer = FramedWrite::new(write, codec(MAX_FRAME_BYTES));
        writer.set_backpressure_boundary(MAX_BUFFERED_BYTES);
        let count = Arc::new(ByteCounters::default());
        Self {
            reader: Reader { frames: FramedRead::new(read, codec(MAX_GREETING_BYTES)), count: Arc::clone(&count) },
            writer: Writer { frames: writer, count },
        }
    }

    /// Marks the peer as authenticated: accepts large frames, and counts its traffic in `count`.
    pub(crate) fn trust(&mut self, count: &Arc<ByteCounters>) {
        self.reader.frames.decoder_mut().set_max_frame_length(MAX_FRAME_BYTES);
        self.reader.count = Arc::clone(count);
        self.writer.count = Arc::clone(count);
    }
}

impl Reader {
    /// Reads the next value, or `None` if the peer closed the connection. This is cancellation safe.
    pub(crate) async fn read<T: DeserializeOwned>(&mut self, format: u8) -> Result<Option<T>, LinkError> {
        std::future::poll_fn(|context| self.poll_read(format, context)).await
    }

    /// Reads the next value in the wire format, treating a closed connection as an error.
    pub(crate) async fn expect<T: DeserializeOwned>(&mut self) -> Result<T, LinkError> {
        self.read(WIRE_FORMAT).await?.ok_or(LinkError::Closed)
    }

    /// The polling version of [`Reader::read`].
    pub(crate) fn poll_read<T: DeserializeOwned>(
        &mut self,
        format: u8,
        context: &mut Context<'_>,
    ) -> Poll<Result<Option<T>, LinkError>> {
        let Some(frame) = ready!(Pin::new(&mut self.frames).poll_next(context)).transpose()? else {
            return Poll::Ready(Ok(None));
        };
        self.count.received.fetch_add((frame.len() + LENGTH_BYTES) as u64, Ordering::Relaxed);
        Poll::Ready(Ok(Some(codec::decode(format, &frame)?)))
    }
}

impl Writer {
    /// Waits for space in the buffer, then adds the value. It is sent with the next [`Writer::flush`], or earlier.
    pub(crate) async fn feed<T: Serialize>(&mut self, format: u8, value: &T) -> Result<(), LinkError> {
        let ready = std::future::poll_fn(|context| self.poll_ready(context));
        timeout(SEND_TIMEOUT, ready).await.unwrap_or(Err(LinkError::Slow("sending")))?;
        self.put(format, value).map(drop)
    }

    /// Sends everything in the buffer.
    pub(crate) async fn flush(&mut self) -> Result<(), LinkError> {
        let flushed = std::future::poll_fn(|context| self.poll_flush(context));
        timeout(SEND_TIMEOUT, flushed).await.unwrap_or(Err(LinkError::Slow("sending")))
    }

    /// Adds the value to the buffer and sends it.
    pub(crate) async fn send<T: Serialize>(&mut self, format: u8, value: &T) -> Result<(), LinkError> {
        self.feed(format, value).await?;
        self.flush().await
    }

    /// Closes the connection gracefully, so that the peer sees EOF instead of an error.
    pub(crate) async fn close(&mut self) -> Result<(), LinkError> {
        Ok(SinkExt::<Bytes>::close(&mut self.frames).await?)
    }

    /// Becomes ready when the buffer has space for another value.
    pub(crate) fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), LinkError>> {
        Sink::<Bytes>::poll_ready(Pin::new(&mut self.frames), context).map_err(LinkError::from)
    }

    /// Adds the value to the buffer, and returns its size in bytes.
    pub(crate) fn put<T: Serialize>(&mut self, format: u8, value: &T) -> Result<u32, LinkError> {
        let buffer = self.frames.write_buffer_mut();
        let begin = buffer.len();
        // The length is only known after encoding, so reserve its place.
        buffer.put_u32(0);
        codec::encode_into(format, value, &mut buffer.writer());

        let length = buffer.len() - begin - LENGTH_BYTES;
        let field = match u32::try_from(length) {
            Ok(field) if length <= MAX_FRAME_BYTES => field,
            Ok(_) | Err(_) => {
                // Earlier frames may still be waiting in the buffer, so remove only this one.
                buffer.truncate(begin);
                return Err(LinkError::TooLong(length));
            }
        };

        buffer[begin..begin + LENGTH_BYTES].copy_from_slice(&field.to_be_bytes());
        self.count.sent.fetch_add((length + LENGTH_BYTES) as u64, Ordering::Relaxed);
        Ok(field)
    }

    /// The polling version of [`Writer::flush`].
    pub(crate) fn poll_flush(&mut self, context: &mut Context<'_>) -> Poll<Result<(), LinkError>> {
        Sink::<Bytes>::poll_flush(Pin::new(&mut self.frames), context).map_err(LinkError::from)
    }
}
