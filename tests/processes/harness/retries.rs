//! Repeats requests that a cluster has not served, within a budget.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use quartermaster_testkit::{Response, exchange, wait_for};

/// The retries that all requests to a healthy cluster share. They are enough for one election.
pub(crate) const MAX_RETRIES: usize = 3;
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// The retry budget of one cluster. A stalled cluster fails its test, unless the test has injected a fault.
#[derive(Default)]
pub(crate) struct Retries {
    used: AtomicUsize,
    is_lifted: AtomicBool,
}

impl Retries {
    /// Allows any number of retries from now on. Only code that injects a fault may call this.
    pub(crate) fn lift(&self) {
        self.is_lifted.store(true, Ordering::SeqCst);
    }

    /// Runs an operation that interrupts the cluster but leaves it as healthy as it was.
    pub(crate) fn restore_after(&self, operation: impl FnOnce()) {
        let was_lifted = self.is_lifted.load(Ordering::SeqCst);
        operation();
        self.is_lifted.store(was_lifted, Ordering::SeqCst);
    }

    /// Sends a request to the nodes in turn, and returns the first response that is not a 503 or 504.
    #[track_caller]
    pub(crate) fn send(&self, nodes: &[SocketAddr], method: &str, path: &str, headers: &str, body: &[u8]) -> Response {
        // A write that has timed out may still be applied, so only a key makes it safe to repeat.
        static NEXT_KEY: AtomicUsize = AtomicUsize::new(0);
        let mut headers = headers.to_owned();
        if method != "GET" && !headers.contains("Idempotency-Key") {
            headers += &format!("Idempotency-Key: harness-{}\r\n", NEXT_KEY.fetch_add(1, Ordering::Relaxed));
        }

        let mut nodes = nodes.iter().cycle();
        wait_for(&format!("{method} {path}"), || {
            let node = *nodes.next().expect("no node is running");
            match exchange(node, method, path, &headers, body) {
                Ok(response) if !matches!(response.status, 503 | 504) => Ok(response),
                failure => {
                    let reason = format!("{method} {path} at {node}: {failure:?}");
                    self.spend(&reason);
                    Err(reason)
                }
            }
        })
    }

    fn spend(&self, reason: &str) {
        if self.is_lifted.load(Ordering::SeqCst) {
            return;
        }

        let used = self.used.fetch_add(1, Ordering::Relaxed) + 1;
        assert!(used <= MAX_RETRIES, "the cluster is unavailable although no fault was injected: {reason}");
        eprintln!("retry {used} of {MAX_RETRIES}: {reason}");
        thread::sleep(RETRY_DELAY);
    }
}

/// Returns the headers of a JSON request with a token.
pub(crate) fn json_headers(token: &str) -> String {
    format!("Authorization: Bearer {token}\r\nContent-Type: application/json\r\n")
}
