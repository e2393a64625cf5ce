//! Tracks the batches in flight and decides when the next one may start.
//!
//! Each batch costs every node a fixed amount of work, whatever its size. While commit rounds are short, it is cheapest
//! to run one batch at a time with everything that is queued. Long rounds are mostly spent waiting for the network or
//! a disk, so batches are then pipelined at even intervals.
//!
//! For example, if the last batch took 240 ms to commit, a new one may start every 10 ms. If it took 1 ms or failed,
//! the next batch waits until none is in flight.

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::{FutureExt as _, StreamExt as _};
use tokio::time::{Instant, sleep_until};

use super::batcher::MAX_BATCH_BYTES;
use crate::host::{self, FuturesUnordered};

/// Number of batches started during one long commit round (the time from proposal to commit), so that a request waits
/// for only a small fraction of a round.
const BATCHES_PER_ROUND: u32 = 24;
/// Minimum time between two overlapping batches. This is the resolution of tokio's timers.
const MIN_GAP: Duration = Duration::from_millis(1);
/// A batch that has been in flight for this many rounds may be stuck. No further batches are started in that case, so
/// that later requests can still fail with a definite outcome.
const OVERDUE_ROUNDS: u32 = 3;

/// A batch that has been proposed and has no result yet.
struct BatchInFlight {
    started: Instant,
    bytes: usize,
}

/// The batches in flight. Attempts start in the order in which they are pushed, so their timestamps enter the log in
/// order.
#[derive(Default)]
pub(super) struct Window<'a> {
    /// Each attempt resolves to its number and whether its batch was committed.
    attempts: FuturesUnordered<BoxFuture<'a, (u64, bool)>>,
    /// Start time and size of each attempt in flight, keyed by its number.
    in_flight: BTreeMap<u64, BatchInFlight>,
    /// The number of the latest attempt.
    last: u64,
    /// Duration of the last attempt; zero if it failed.
    round: Duration,
}

impl<'a> Window<'a> {
    /// Adds an attempt, which resolves to true if its batch was committed. Attempts only make progress while the window
    /// is being awaited.
    pub(super) fn push(&mut self, bytes: usize, attempt: impl Future<Output = bool> + Send + 'a) {
        self.last += 1;
        let number = self.last;
        self.in_flight.insert(number, BatchInFlight { started: Instant::now(), bytes });
        self.attempts.push(attempt.map(move |is_committed| (number, is_committed)).boxed());
    }

    /// Awaits `other` while driving the attempts in flight.
    pub(super) async fn meanwhile<T>(&mut self, other: impl Future<Output = T>) -> T {
        let mut other = pin!(other);
        loop {
            host::select! {
                biased;
                Some((number, is_committed)) = self.attempts.next() => self.finish(number, is_committed),
                value = &mut other => return value,
            }
        }
    }

    /// Waits until another batch may start. Batches overlap only if `may_overlap` returns true.
    pub(super) async fn wait_for_room(&mut self, may_overlap: impl Fn() -> bool) {
        while !self.in_flight.is_empty() {
            let due = self.next_due();
            let is_due = async {
                sleep_until(due?).await;
                may_overlap().then_some(())
            };
            host::select! {
                biased;
                Some((number, is_committed)) = self.attempts.next() => self.finish(number, is_committed),
                Some(()) = is_due => return,
            }
        }
    }

    /// Returns the earliest start of the next batch, or `None` if an attempt in flight must finish first.
    fn next_due(&self) -> Option<Instant> {
        let oldest = self.in_flight.values().next()?;
        let newest = self.in_flight.values().next_back()?;
        let gap = (self.round / BATCHES_PER_ROUND).max(MIN_GAP);
        let due = (newest.started + gap).max(Instant::now());

        let is_short_round = self.round < 2 * MIN_GAP;
        // On a slow link, more bytes in flight would only queue up.
        let is_full = self.in_flight.values().map(|batch| batch.bytes).sum::<usize>() >= MAX_BATCH_BYTES;
        let is_overdue = due >= oldest.started + OVERDUE_ROUNDS * self.round;
        if is_short_round || is_full || is_overdue { None } else { Some(due) }
    }

    fn finish(&mut self, number: u64, is_committed: bool) {
        self.round = match self.in_flight.remove(&number) {
            Some(batch) if is_committed => batch.started.elapsed(),
            Some(_) | None => Duration::ZERO,
        };
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    /// Returns the start times of four batches, in simulated milliseconds after a first batch has ended.
    async fn starts(first: (u64, bool), later_ms: u64, bytes: usize, may_overlap: bool) -> Vec<u128> {
        let taking = |ms, is_committed| sleep(Duration::from_millis(ms)).map(move |()| is_committed);
        let mut window = Window::default();
        window.push(bytes, taking(first.0, first.1));
        window.wait_for_room(|| true).await;
        let begin = Instant::now();
        let mut starts = Vec::new();
        for _ in 0..4 {
            window.wait_for_room(|| may_overlap).await;
            starts.push(begin.elapsed().as_millis());
            window.push(bytes, taking(later_ms, true));
        }
        starts
    }

    #[tokio::test(start_paused = true)]
    async fn batches_overlap_only_in_long_rounds_that_succeed() {
        assert_eq!(starts((240, true), 240, 100, true).await, [0, 10, 20, 30]);
        assert_eq!(starts((1, true), 1, 100, true).await, [0, 1, 2, 3]);
        assert_eq!(starts((1, true), 240, 100, true).await, [0, 240, 250, 260]);
        assert_eq!(starts((240, false), 240, 100, true).await, [0, 240, 250, 260]);
        assert_eq!(starts((240, true), 240, 100, false).await, [0, 240, 480, 720]);
        assert_eq!(starts((240, true), 240, MAX_BATCH_BYTES / 2, true).await, [0, 10, 240, 250]);
    }

    #[tokio::test(start_paused = true)]
    async fn no_batch_follows_one_that_is_overdue() {
        let mut window = Window { round: Duration::from_millis(240), ..Window::default() };
        let fill = async {
            loop {
                window.wait_for_room(|| true).await;
                window.push(1, std::future::pending());
            }
        };
        assert!(tokio::time::timeout(Duration::from_secs(60), fill).await.is_err());
        assert_eq!(window.last, u64::from(OVERDUE_ROUNDS * BATCHES_PER_ROUND));
    }
}
