//! What a client knows about its seat, and how long its own clocks say that the seat is safe.
//!
//! A *term* begins whenever a successful renewal was sent. Work may continue for the length of the lease plus a grace
//! period, minus a safety margin. For example, a lease of 300 s with 60 s of grace allows 359 s. For a vendor's
//! licensed program, the last proof sets that time instead.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tokio::time::Instant;

use super::LossReason;
use super::checkout::FOREVER;
use crate::types::Seat;
use crate::{Client, ProofError, Verified};

/// Maximum allowance for clock drift and a late timer.
const MAX_MARGIN: Duration = Duration::from_secs(1);
/// How far the `Date` header can lag behind the node's clock: it is rounded down to a second, and cached for another.
const DATE_PRECISION: Duration = Duration::from_secs(2);

/// Measures time on two clocks, because the monotonic one stops while the machine sleeps, and the other can be set back.
#[derive(Debug, Clone)]
pub struct Stopwatch {
    client: Client,
    /// The start on the monotonic clock.
    pub started: Instant,
    started_on_wall: SystemTime,
}

impl Stopwatch {
    /// Starts a stopwatch on the clocks of a client.
    #[must_use]
    pub fn start(client: &Client) -> Stopwatch {
        Stopwatch { client: client.clone(), started: Instant::now(), started_on_wall: client.wall_clock() }
    }

    /// Returns the longer of the two times.
    #[must_use]
    pub fn elapsed(&self) -> Duration {
        self.started.elapsed().max(self.client.wall_clock().duration_since(self.started_on_wall).unwrap_or_default())
    }

    /// Infers why a seat or queue entry has ended, which nodes do not say. Its lease began when this stopwatch started,
    /// and lasted at least `safe_for`. If no clock has reached the end of that lease, an operator must have released
    /// it.
    pub(super) fn cause_of_end(&self, seat: &Seat, safe_for: Duration) -> End {
        // Both local clocks can stand still while a virtual machine is paused, so also check the date of the last
        // response.
        let ends = seat.ends.map(|ends| UNIX_EPOCH + Duration::from_millis(ends.millis()));
        let node_time = self.client.inner.contact.lock().node_time;
        let is_due_on_node = node_time.zip(ends).is_some_and(|(now, ends)| now + DATE_PRECISION >= ends);
        if is_due_on_node || self.elapsed() >= safe_for { End::Expired } else { End::Released }
    }
}

/// The reason why a node no longer has a seat.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum End {
    /// Its lease may have expired, or the cluster was restored from a backup that does not contain the seat.
    Expired,
    /// An operator has released it, or has taken away its user's access.
    Released,
}

/// The state of a seat since its last renewal.
#[derive(Debug, Clone)]
pub struct Term {
    /// The node's last description of the seat.
    pub seat: Seat,
    /// The time since the last renewal was sent. The cluster's lease starts no earlier.
    pub age: Stopwatch,
    /// The length of the lease.
    pub length: Duration,
    /// The last valid proof, if the seat belongs to a licensed program.
    pub verified: Option<Verified>,
    /// Set once a node has said that the seat has ended.
    pub end: Option<End>,
    /// Describes the first request that has failed since the last renewal.
    pub failure: Option<String>,
    /// How long work may continue after the lease has ended.
    pub(super) grace: Duration,
    /// The reason why later proofs were rejected.
    pub(super) rejection: Option<ProofError>,
}

impl Term {
    pub(super) fn margin(&self) -> Duration {
        (self.length / 20).min(MAX_MARGIN)
    }

    /// Returns the age at which the work must have stopped.
    #[must_use]
    pub fn max_age(&self) -> Duration {
        let with_grace = self.length + self.grace.min(FOREVER);
        let allowed = self.verified.as_ref().map_or(with_grace, |verified| verified.valid_for.min(FOREVER));
        allowed.saturating_sub(self.margin())
    }

    /// Returns the time until the work must have stopped.
    #[must_use]
    pub fn time_left(&self) -> Duration {
        self.max_age().saturating_sub(self.age.elapsed())
    }

    /// Returns the reason why the seat is lost, if it has ended or has no time left.
    #[must_use]
    pub fn loss_reason(&self) -> LossReason {
        if self.end == Some(End::Released) {
            return LossReason::Released;
        }

        // Report the most specific cause: the expiry of the licenses, then a rejected proof, then the missing renewal.
        let expired = self.verified.as_ref().filter(|last| last.ends_with_license).and_then(|last| last.expires);
        let error = expired.map(|at| ProofError::Expired { at }).or_else(|| self.rejection.clone());
        error.map_or(LossReason::NotRenewed, LossReason::Unlicensed)
    }
}
