//! Timeouts for idle connections and for clients that stop reading.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep, sleep};

/// A stream whose writes fail if the client reads nothing for longer than `stall`, so that unread responses cannot
/// hold memory indefinitely.
///
/// It does not support vectored writes, so that hyper joins the parts of a small response into one buffer: a `send`
/// takes a microsecond less in the kernel than a `writev`.
pub(super) struct StallLimited<T> {
    inner: T,
    stall: Duration,
    stalled: Option<Pin<Box<Sleep>>>,
    idle: Arc<Idle>,
}

impl<T> StallLimited<T> {
    pub(super) fn new(inner: T, stall: Duration, idle: Arc<Idle>) -> StallLimited<T> {
        StallLimited { inner, stall, stalled: None, idle }
    }

    /// Starts or continues the stall timer if `poll` is pending, and resets it otherwise.
    fn watch<R>(&mut self, cx: &mut Context<'_>, poll: Poll<io::Result<R>>) -> Poll<io::Result<R>> {
        if poll.is_ready() {
            if self.stalled.take().is_some() {
                self.idle.set_writing(false);
            }
            return poll;
        }
        if self.stalled.is_none() {
            self.idle.set_writing(true);
        }
        let stall = self.stall;
        let sleep = self.stalled.get_or_insert_with(|| Box::pin(sleep(stall)));
        match sleep.as_mut().poll(cx) {
            Poll::Ready(()) => Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, "the client stopped reading"))),
            Poll::Pending => Poll::Pending,
        }
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for StallLimited<T> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_read(cx, buf)
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for StallLimited<T> {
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
pub(super) struct Idle {
    activity: Mutex<Activity>,
}

struct Activity {
    running: usize,
    /// True if hyper has buffered response bytes that the socket has not accepted yet.
    writing: bool,
    /// The current idle timeout; `None` before the first request.
    timeout: Option<Duration>,
    since: Instant,
}

/// A guard for a running request. The connection's idle time starts when the guard is dropped.
pub(super) struct Running(Arc<Idle>);

impl Drop for Running {
    fn drop(&mut self) {
        let mut activity = self.0.lock();
        activity.running -= 1;
        activity.since = Instant::now();
    }
}

impl Idle {
    pub(super) fn new() -> Idle {
        Idle { activity: Mutex::new(Activity { running: 0, writing: false, timeout: None, since: Instant::now() }) }
    }

    fn lock(&self) -> MutexGuard<'_, Activity> {
        self.activity.lock()
    }

    fn set_writing(&self, writing: bool) {
        let mut activity = self.lock();
        activity.writing = writing;
        activity.since = Instant::now();
    }

    /// Marks the start of a request. Once the request ends, the next request's head must arrive within `timeout`.
    pub(super) fn begin(self: &Arc<Self>, timeout: Duration) -> Running {
        let mut activity = self.lock();
        activity.running += 1;
        activity.timeout = Some(timeout);
        Running(Arc::clone(self))
    }

    /// Returns the number of running requests.
    #[cfg(test)]
    pub(super) fn running(&self) -> usize {
        self.lock().running
    }

    /// Waits until the connection has been idle for too long. The timeout is `first` until the first request arrives.
    /// After that, it is the timeout set by the most recent request.
    pub(super) async fn wait_until_idle(&self, first: Duration) {
        loop {
            let end = {
                let activity = self.lock();
                let timeout = activity.timeout.unwrap_or(first);
                if activity.running > 0 || activity.writing {
                    Instant::now() + timeout.max(Duration::from_millis(1))
                } else {
                    activity.since + timeout
                }
            };
            if end <= Instant::now() {
                return;
            }
            tokio::time::sleep_until(end).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn idle_timeout_runs_only_between_requests() {
        let (idle, hour) = (Arc::new(Idle::new()), Duration::from_secs(3_600));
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
