//! Waiting for a condition instead of sleeping for a fixed time.

use std::sync::mpsc;
use std::time::{Duration, Instant};

/// The time after which a test is considered to hang. It is generous, because the machine may be overloaded.
pub const TIMEOUT: Duration = Duration::from_secs(180);

/// Calls `check` until it succeeds, and returns its value. Panics with the last error after [`TIMEOUT`].
#[track_caller]
pub fn wait_for<T>(what: &str, mut check: impl FnMut() -> Result<T, String>) -> T {
    let start = Instant::now();
    loop {
        match check() {
            Ok(value) => return value,
            Err(error) => std::thread::sleep(next_delay(start, what, &error)),
        }
    }
}

/// Like [`wait_for`], but lets the runtime's other tasks run between the checks.
pub async fn wait_for_async<T>(what: &str, mut check: impl FnMut() -> Result<T, String>) -> T {
    let start = Instant::now();
    loop {
        match check() {
            Ok(value) => return value,
            Err(error) => tokio::time::sleep(next_delay(start, what, &error)).await,
        }
    }
}

/// Waits until the text that `read` returns contains `expected`.
#[track_caller]
pub fn wait_for_text(expected: &str, mut read: impl FnMut() -> String) {
    wait_for(expected, || {
        let text = read();
        if text.contains(expected) { Ok(()) } else { Err(text) }
    });
}

/// Runs a blocking call on another thread, and returns `None` if it has not finished after [`TIMEOUT`].
pub(crate) fn with_timeout<T: Send + 'static>(call: impl FnOnce() -> T + Send + 'static) -> Option<T> {
    let (sender, receiver) = mpsc::sync_channel(1);
    std::thread::spawn(move || drop(sender.send(call())));
    receiver.recv_timeout(TIMEOUT).ok()
}

#[track_caller]
fn next_delay(start: Instant, what: &str, error: &str) -> Duration {
    let elapsed = start.elapsed();
    assert!(elapsed < TIMEOUT, "timed out waiting for {what:?}: {error}");

    // Many checks start a process, so a long wait backs off to leave the CPU to other tests.
    (elapsed / 20).clamp(Duration::from_millis(10), Duration::from_millis(250))
}
