//! Batches socket writes: all responses that are ready at the same time are produced first and sent afterwards. A
//! second thread helps only if many responses are waiting. Sending every batch from that thread would use 25% more CPU.
//!
//! A small write to a [`Socket`] only appends to the connection's buffer, and adds the connection to the queue of the
//! [`WriteBatcher`]. The batcher tries once to send each buffer. If the kernel takes only a part, it wakes the
//! connection's own task, which sends the rest.

use std::collections::VecDeque;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::Notify;
use tokio::task::coop::consume_budget;

/// Maximum number of queued bytes per connection. Larger responses take longer to produce, so they are sent
/// immediately.
const MAX_QUEUED_BYTES: usize = 4 << 10;
/// Minimum number of queued connections at which it is worth waking the helper thread.
const MIN_QUEUE_FOR_HELPER: usize = 16;

/// A queue of connections with unsent bytes.
#[derive(Default)]
pub(super) struct WriteBatcher {
    waiting: Mutex<VecDeque<Arc<SharedWriter>>>,
    /// Notified when the queue is no longer empty.
    any_waiting: Notify,
    /// Notified when the queue is long enough for the helper.
    many_waiting: Notify,
}

impl WriteBatcher {
    /// Sends queued bytes in an endless loop. Run this on the runtime that serves the connections, so that it is
    /// scheduled after the tasks that are already runnable.
    pub(super) async fn run(self: Arc<WriteBatcher>) {
        self.send_when(&self.any_waiting).await;
    }

    /// Helps to send queued bytes whenever the queue is long. This never returns, and should run on a separate thread.
    pub(super) async fn run_helper(self: Arc<WriteBatcher>) {
        self.send_when(&self.many_waiting).await;
    }

    async fn send_when(&self, notify: &Notify) {
        loop {
            notify.notified().await;
            while let Some(writer) = self.next() {
                writer.send();
                consume_budget().await;
            }
        }
    }

    fn next(&self) -> Option<Arc<SharedWriter>> {
        self.waiting.lock().pop_front()
    }

    fn push(&self, writer: Arc<SharedWriter>) {
        let mut waiting = self.waiting.lock();
        waiting.push_back(writer);
        let queued = waiting.len();
        drop(waiting);

        // A sender that has been woken empties the whole queue, so it only needs a notification when its threshold is
        // crossed.
        match queued {
            1 => self.any_waiting.notify_one(),
            MIN_QUEUE_FOR_HELPER => self.many_waiting.notify_one(),
            _ => {}
        }
    }
}

/// The write half of a connection, shared by the connection's task and the write batcher.
struct SharedWriter(Mutex<Writer>);

struct Writer {
    stream: OwnedWriteHalf,
    unsent: Vec<u8>,
    /// True if the connection is in the queue.
    queued: bool,
    /// Wakes the connection's task, which sends any bytes that the write batcher could not send.
    owner: Option<Waker>,
}

impl SharedWriter {
    fn send(&self) {
        let mut writer = self.0.lock();
        writer.queued = false;
        if writer.unsent.is_empty() {
            return;
        }

        // Errors are ignored here, because the connection's task gets the same error on its next write.
        let sent = writer.stream.try_write(&writer.unsent).unwrap_or(0);
        writer.unsent.drain(..sent);
        if !writer.unsent.is_empty()
            && let Some(owner) = &writer.owner
        {
            owner.wake_by_ref();
        }
    }
}

impl Writer {
    fn poll_unsent(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.unsent.is_empty() {
            let sent = ready!(Pin::new(&mut self.stream).poll_write(cx, &self.unsent))?;
            self.unsent.drain(..sent);
        }
        Poll::Ready(Ok(()))
    }
}

/// A connection that optionally sends its small writes through a write batcher.
pub(super) struct Socket {
    reader: OwnedReadHalf,
    writer: Arc<SharedWriter>,
    batcher: Option<Arc<WriteBatcher>>,
}

impl Socket {
    pub(super) fn new(stream: TcpStream, batcher: Option<Arc<WriteBatcher>>) -> Socket {
        let (reader, stream) = stream.into_split();
        let writer = Writer { stream, unsent: Vec::new(), queued: false, owner: None };
        Socket { reader, writer: Arc::new(SharedWriter(Mutex::new(writer))), batcher }
    }
}

impl AsyncRead for Socket {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.reader).poll_read(cx, buf)
    }
}

impl AsyncWrite for Socket {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let mut writer = self.writer.0.lock();
        let is_small = writer.unsent.len() + bytes.len() <= MAX_QUEUED_BYTES;
        let batcher = match &self.batcher {
            Some(batcher) if is_small => batcher,
            _ => {
                // Send directly, but after the bytes that are already buffered.
                ready!(writer.poll_unsent(cx))?;
                return Pin::new(&mut writer.stream).poll_write(cx, bytes);
            }
        };

        writer.unsent.extend_from_slice(bytes);
        if !writer.owner.as_ref().is_some_and(|owner| owner.will_wake(cx.waker())) {
            writer.owner = Some(cx.waker().clone());
        }

        let was_queued = std::mem::replace(&mut writer.queued, true);
        drop(writer);
        if !was_queued {
            batcher.push(Arc::clone(&self.writer));
        }
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut writer = self.writer.0.lock();
        // Queued bytes count as flushed. Sending them here would defeat batching, because hyper flushes every response.
        if writer.queued { Poll::Ready(Ok(())) } else { writer.poll_unsent(cx) }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut writer = self.writer.0.lock();
        ready!(writer.poll_unsent(cx))?;
        Pin::new(&mut writer.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;

    async fn pair(batcher: &Arc<WriteBatcher>) -> (Socket, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let client = TcpStream::connect(listener.local_addr().expect("an address")).await.expect("connects");
        let (stream, _) = listener.accept().await.expect("a connection");
        (Socket::new(stream, Some(Arc::clone(batcher))), client)
    }

    async fn read(client: &mut TcpStream, bytes: usize) -> Vec<u8> {
        let mut read = vec![0; bytes];
        client.read_exact(&mut read).await.expect("the other end is there");
        read
    }

    #[tokio::test]
    async fn short_responses_are_sent_in_one_batch() {
        let batcher = Arc::new(WriteBatcher::default());
        let ((mut one, mut first), (mut two, mut second)) = (pair(&batcher).await, pair(&batcher).await);
        one.write_all(b"pool").await.expect("is taken");
        two.write_all(b"pool").await.expect("is taken");
        one.write_all(b"edit").await.expect("is taken");
        one.flush().await.expect("is as good as sent");
        assert_eq!(batcher.waiting.lock().len(), 2, "a connection waits once");
        assert!(first.try_read(&mut [0; 8]).is_err(), "nothing is sent yet");
        let emptying = tokio::spawn(Arc::clone(&batcher).run());
        assert_eq!((read(&mut first, 8).await, read(&mut second, 4).await), (b"pooledit".to_vec(), b"pool".to_vec()));
        emptying.abort();
    }

    #[tokio::test]
    async fn a_long_response_is_sent_immediately_after_queued_bytes() {
        let batcher = Arc::new(WriteBatcher::default());
        let (mut socket, mut client) = pair(&batcher).await;
        socket.write_all(b"head").await.expect("is taken");
        socket.write_all(&[b'b'; MAX_QUEUED_BYTES]).await.expect("is sent");
        let read = read(&mut client, 4 + MAX_QUEUED_BYTES).await;
        assert!(read.starts_with(b"headbbb") && read.ends_with(b"bbb"));
    }

    #[tokio::test]
    async fn a_slow_reader_receives_all_bytes() {
        let batcher = Arc::new(WriteBatcher::default());
        let (mut socket, mut client) = pair(&batcher).await;
        let emptying = tokio::spawn(Arc::clone(&batcher).run());
        let mut written = 0;
        loop {
            socket.write_all(&[b'x'; 1_000]).await.expect("is taken");
            written += 1_000;
            tokio::task::yield_now().await;
            let Some(sent) = socket.flush().now_or_never() else { break };
            sent.expect("the connection stands");
        }
        let reading = tokio::spawn(async move {
            let mut all = Vec::new();
            client.read_to_end(&mut all).await
        });
        socket.shutdown().await.expect("all of it leaves");
        assert_eq!(reading.await.expect("no panic").expect("reads to the end"), written);
        emptying.abort();
    }

    #[tokio::test]
    async fn shutdown_sends_queued_bytes() {
        let batcher = Arc::new(WriteBatcher::default());
        let (mut socket, mut client) = pair(&batcher).await;
        socket.write_all(b"last words").await.expect("is taken");
        socket.shutdown().await.expect("is sent");
        let mut all = Vec::new();
        client.read_to_end(&mut all).await.expect("reads to the end");
        assert_eq!(all, b"last words");
    }
}
