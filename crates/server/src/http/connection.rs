//! Timeouts for idle connections and for clients that stop reading.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep, sleep};

/// A stream whose writes fail if the client reads nothing for longer than `stall_timeout`, so that unread responses
/// cannot hold memory indefinitely.
///
/// It does not support vectored writes, so that hyper joins the parts of a small response into one buffer: a `send`
/// takes a microsecond less in the kernel than a `writev`.
pub(super) struct StallLimitedStream<T> {
    inner: T,
    stall_timeout: Duration,
    stall_timer: Option<Pin<Box<Sleep>>>,
    idle: Arc<IdleTracker>,
}

impl<T> StallLimitedStream<T> {
    pub(super) fn new(inner: T, stall_timeout: Duration, idle: Arc<IdleTracker>) -> StallLimitedStream<T> {
        StallLimitedStream { inner, stall_timeout, stall_timer: None, idle }
    }

    /// Starts or continues the stall timer if `poll` is pending, and resets it otherwise.
    fn watch<R>(&mut self, cx: &mut Context<'_>, poll: Poll<io::Result<R>>) -> Poll<io::Result<R>> {
        if poll.is_ready() {
            if self.stall_timer.take().is_some() {
                self.idle.set_writing(false);
            }
            return poll;
        }

        if self.stall_timer.is_none() {
            self.idle.set_writing(true);
        }
        let stall_timeout = self.stall_timeout;
        let sleep = self.stall_timer.get_or_insert_with(|| Box::pin(sleep(stall_timeout)));
        match sleep.as_mut().poll(cx) {
            Poll::Ready(()) => Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, "the client stopped reading"))),
            Poll::Pending => Poll::Pending,
        }
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for StallLimitedStream<T> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_read(cx, buf)
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for StallLimitedStream<T> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let poll = Pin::new(&mut self.inner).poll_write(cx, bytes);
        self.watch(cx, poll)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let poll = Pin::new(&mut self.inner).poll_flush(cx);
        self.watch(cx, poll)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let poll = Pin::new(&mut self.inner).poll_shutdown(cx);
        self.watch(cx, poll)
    }
}

/// Tracks how long a connection has been idle, including the time before its first request.
///
/// One timer per connection wakes up occasionally and checks this state. That is cheaper than hyper's own timeout,
/// which sets and cancels a timer for every request.
pub(super) struct IdleTracker {
    activity: Mutex<Activity>,
}

struct Activity {
    /// The number of running requests.
    running: usize,
    /// True if hyper has buffered response bytes that the socket has not accepted yet.
    writing: bool,
    /// The current idle timeout; `None` before the first request.
    timeout: Option<Duration>,
    /// The last time at which a request ended or `writing` changed.
    since: Instant,
}

/// A guard for a running request. The connection's idle time starts when the guard is dropped.
pub(super) struct RequestGuard(Arc<IdleTracker>);

impl Drop for RequestGuard {
    fn drop(&mut self) {
        let mut activity = self.0.activity.lock();
        activity.running -= 1;
        activity.since = Instant::now();
    }
}

impl IdleTracker {
    pub(super) fn new() -> IdleTracker {
        IdleTracker {
            activity: Mutex::new(Activity { running: 0, writing: false, timeout: None, since: Instant::now() }),
        }
    }

    fn set_writing(&self, writing: bool) {
        let mut activity = self.activity.lock();
        activity.writing = writing;
        activity.since = Instant::now();
    }

    /// Marks the start of a request. Once the request ends, the next request's head must arrive within `timeout`.
    pub(super) fn begin(self: &Arc<Self>, timeout: Duration) -> RequestGuard {
        let mut activity = self.activity.lock();
        activity.running += 1;
        activity.timeout = Some(timeout);
        RequestGuard(Arc::clone(self))
    }

    /// Returns the number of running requests.
    #[cfg(test)]
    pub(super) fn running(&self) -> usize {
        self.activity.lock().running
    }

    /// Waits until the connection has been idle for too long. `first_timeout` applies until the first request arrives,
    /// and after that the timeout that the most recent request has set.
    pub(super) async fn wait_until_idle(&self, first_timeout: Duration) {
        loop {
            let deadline = {
                let activity = self.activity.lock();
                let timeout = activity.timeout.unwrap_or(first_timeout);
                if activity.running > 0 || activity.writing {
                    // The connection is busy, so check again later.
                    Instant::now() + timeout.max(Duration::from_millis(1))
                } else {
                    activity.since + timeout
                }
            };
            if deadline <= Instant::now() {
                return;
            }
            tokio::time::sleep_until(deadline).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn idle_timeout_runs_only_between_requests() {
        let (idle, hour) = (Arc::new(IdleTracker::new()), Duration::from_secs(3_600));
        assert!(idle.wait_until_idle(hour).now_or_never().is_none(), "the first request may still come");
        assert!(idle.wait_until_idle(Duration::ZERO).now_or_never().is_some());
        let (first, second) = (idle.begin(hour), idle.begin(hour));
        drop(first);
        assert!(idle.wait_until_idle(Duration::ZERO).now_or_never().is_none(), "a request runs");
        drop(second);
        assert!(idle.wait_until_idle(Duration::ZERO).now_or_never().is_none(), "the next one may still come");
        idle.set_writing(true);
        drop(idle.begin(Duration::ZERO));
        assert!(idle.wait_until_idle(hour).now_or_never().is_none(), "the client still reads the last response");
        idle.set_writing(false);
        assert!(idle.wait_until_idle(hour).now_or_never().is_some());
    }
}
