//! Frames: a length, a format number and one value. A frame that is too large or malformed ends its connection and
//! nothing else.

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
use super::messages::{Rejected, WIRE_FORMAT};

/// Largest frame after the greeting, in bytes: several times the largest append that the log reader makes, and less
/// than the codec decodes at most.
pub(crate) const MAX_FRAME_BYTES: usize = 128 << 20;
/// Largest frame before the peer is authenticated, and on a connection that is only for joining, in bytes.
pub(crate) const MAX_GREETING_BYTES: usize = 16 << 10;
/// Most bytes that wait to be sent. Beyond that, writing waits, too.
const WRITE_AHEAD_BYTES: usize = 256 << 10;
/// A peer that accepts no data for so long is considered dead.
const SEND_TIMEOUT: Duration = Duration::from_secs(30);
/// A frame's length field.
const LENGTH_BYTES: usize = 4;

/// Why a connection ended.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum LinkError {
    /// The peer has closed the connection.
    #[error("the connection was closed")]
    Closed,
    /// An error of the system or of TLS.
    #[error("{0}")]
    Io(String),
    /// The peer sent something that is not part of this protocol.
    #[error("the peer sent a malformed message: {0}")]
    Malformed(#[from] Malformed),
    /// A message is too large for a frame.
    #[error("a message of {0} bytes is too large for a frame")]
    TooLong(usize),
    /// A timeout.
    #[error("{0} took too long")]
    Slow(&'static str),
    /// The peer rejected this connection.
    #[error("the peer refuses: {0}")]
    Rejected(#[from] Rejected),
    /// The last attempt failed a moment ago, and the next one has to wait.
    #[error("the last attempt failed a moment ago, and the next one has to wait")]
    Paused,
    /// The peer's log lacks entries that the peer had acknowledged.
    #[error("its log went back: it lacks entries that it acknowledged; remove it, and let it join again with a new id")]
    Reverted,
    /// The peer cannot be the member that it claims to be.
    #[error("the peer is rejected: {0}")]
    Conflict(Conflict),
    /// The peer has shown that this node cannot be the member that it claims to be.
    #[error("the peer rejects this node: {0}")]
    OwnConflict(Conflict),
    /// The peer has newer connections of this kind.
    #[error("the peer has newer connections of this kind")]
    Replaced,
    /// Without TLS only loopback is allowed.
    #[error("{0} is not a loopback address, and this cluster runs without TLS")]
    NotLoopback(String),
    /// The peer does not know this message.
    #[error("the peer runs an older build")]
    OlderBuild,
    /// The peer sent a message that is not expected at this point.
    #[error("the peer sent an unexpected message")]
    Unexpected,
}

impl From<std::io::Error> for LinkError {
    fn from(error: std::io::Error) -> Self {
        LinkError::Io(error.to_string())
    }
}

/// A connection, plain or TLS.
pub(crate) trait Channel: AsyncRead + AsyncWrite + Send + Sync + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Sync + Unpin> Channel for T {}

/// Numbers of bytes sent and received.
#[derive(Debug, Default)]
pub(crate) struct Bytecount {
    /// Sent.
    pub sent: AtomicU64,
    /// Received.
    pub received: AtomicU64,
}

/// Both halves of a connection.
pub(crate) struct Link {
    /// The receiving half.
    pub reader: Reader,
    /// The sending half.
    pub writer: Writer,
    /// The newest set of messages that both sides know; 1 until the greeting is done.
    pub messages: u8,
}

/// The receiving half.
pub(crate) struct Reader {
    frames: FramedRead<ReadHalf<Box<dyn Channel>>, LengthDelimitedCodec>,
    count: Arc<Bytecount>,
}

/// The sending half.
pub(crate) struct Writer {
    frames: FramedWrite<WriteHalf<Box<dyn Channel>>, LengthDelimitedCodec>,
    count: Arc<Bytecount>,
}

impl Link {
    /// Frames over `channel`. Only small ones are accepted until [`Link::trust`].
    #[must_use]
    pub(crate) fn new(channel: Box<dyn Channel>) -> Self {
        let (read, write) = tokio::io::split(channel);
        let codec = |most| LengthDelimitedCodec::builder().max_frame_length(most).new_codec();
        let mut writer = FramedWrite::new(write, codec(MAX_FRAME_BYTES));
        writer.set_backpressure_boundary(WRITE_AHEAD_BYTES);
        let count = Arc::new(Bytecount::default());
        Self {
            reader: Reader { frames: FramedRead::new(read, codec(MAX_GREETING_BYTES)), count: Arc::clone(&count) },
            writer: Writer { frames: writer, count },
            messages: 1,
        }
    }

    /// The peer is authenticated: large frames are accepted, and its bytes are counted in `count`.
    pub(crate) fn trust(&mut self, count: &Arc<Bytecount>) {
        self.reader.frames.decoder_mut().set_max_frame_length(MAX_FRAME_BYTES);
        self.reader.count = Arc::clone(count);
        self.writer.count = Arc::clone(count);
    }
}

impl Reader {
    /// The next value; `None` when the peer has closed the connection. Nothing is lost when the future is dropped.
    pub(crate) async fn read<T: DeserializeOwned>(&mut self, format: u8) -> Result<Option<T>, LinkError> {
        std::future::poll_fn(|context| self.poll_read(format, context)).await
    }

    /// The next value of the wire format; the end of the connection is an error.
    pub(crate) async fn expect<T: DeserializeOwned>(&mut self) -> Result<T, LinkError> {
        self.read(WIRE_FORMAT).await?.ok_or(LinkError::Closed)
    }

    /// As [`Reader::read`], polled.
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

    /// Closes the connection properly, so that the peer sees its end and not an error.
    pub(crate) async fn close(&mut self) -> Result<(), LinkError> {
        Ok(SinkExt::<Bytes>::close(&mut self.frames).await?)
    }

    /// Ready when the buffer has space for another value.
    pub(crate) fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), LinkError>> {
        Sink::<Bytes>::poll_ready(Pin::new(&mut self.frames), context).map_err(LinkError::from)
    }

    /// Adds the value to the buffer, and returns its size in bytes.
    pub(crate) fn put<T: Serialize>(&mut self, format: u8, value: &T) -> Result<u32, LinkError> {
        let buffer = self.frames.write_buffer_mut();
        let begin = buffer.len();
        buffer.put_u32(0);
        codec::encode_into(format, value, &mut buffer.writer());
        let length = buffer.len() - begin - LENGTH_BYTES;
        let Some(field) = u32::try_from(length).ok().filter(|_| length <= MAX_FRAME_BYTES) else {
            buffer.truncate(begin);
            return Err(LinkError::TooLong(length));
        };
        buffer[begin..begin + LENGTH_BYTES].copy_from_slice(&field.to_be_bytes());
        self.count.sent.fetch_add((length + LENGTH_BYTES) as u64, Ordering::Relaxed);
        Ok(field)
    }

    /// As [`Writer::flush`], polled.
    pub(crate) fn poll_flush(&mut self, context: &mut Context<'_>) -> Poll<Result<(), LinkError>> {
        Sink::<Bytes>::poll_flush(Pin::new(&mut self.frames), context).map_err(LinkError::from)
    }
}
