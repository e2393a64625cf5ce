//! Remembers that the API has turned clients away, so that the log and every node's status can say so.
//!
//! Overload does not fail `/readyz`, because a load balancer would only move the load to the remaining nodes.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// How long a node counts as overloaded after the last sign of it, and the minimum interval between two warnings.
const MEMORY: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(crate) struct Overload(Mutex<Times>);

#[derive(Default)]
struct Times {
    seen: Option<Instant>,
    logged: Option<Instant>,
}

fn is_recent(time: Option<Instant>) -> bool {
    time.is_some_and(|time| time.elapsed() < MEMORY)
}

impl Overload {
    pub(crate) fn record(&self, effect: std::fmt::Arguments<'_>) {
        let mut times = self.0.lock();
        times.seen = Some(Instant::now());
        if !is_recent(times.logged) {
            times.logged = times.seen;
            tracing::warn!("this node is overloaded: {effect}; see \"Overload\" in docs/reference/capacity.md");
        }
    }

    pub(crate) fn is_current(&self) -> bool {
        is_recent(self.0.lock().seen)
    }
}
