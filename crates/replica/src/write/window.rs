//! Tracks the batches in flight and decides when the next one may start.
//!
//! Each batch costs every node a fixed amount of work, whatever its size. While commit rounds are short, it is cheapest
//! to run one batch at a time with everything that is queued. Long rounds are mostly spent waiting for the network or
//! a disk, so batches are then pipelined at even intervals.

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

/// The batches in flight. Attempts start in the order in which they are pushed, so their timestamps enter the log in
/// order.
#[derive(Default)]
pub(super) struct Window<'a> {
    /// Each attempt resolves to its number and whether its batch was committed.
    attempts: FuturesUnordered<BoxFuture<'a, (u64, bool)>>,
    /// Start time and size of each attempt in flight, keyed by its number.
    in_flight: BTreeMap<u64, (Instant, usize)>,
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
        self.in_flight.insert(number, (Instant::now(), bytes));
        self.attempts.push(attempt.map(move |is_committed| (number, is_committed)).boxed());
    }

    /// Awaits `other` while driving the attempts in flight.
    pub(super) async fn meanwhile<T>(&mut self, other: impl Future<Output = T>) -> T {
        let mut other = pin!(other);
        loop {
            host::select! {
                biased;
                Some(ended) = self.attempts.next() => self.note(ended),
                value = &mut other => return value,
            }
        }
    }

    /// Waits until another batch may start. Batches overlap only if `may_overlap` returns true.
    pub(super) async fn room(&mut self, may_overlap: impl Fn() -> bool) {
        while !self.in_flight.is_empty() {
            let due = self.next_due();
            let is_due = async {
                sleep_until(due?).await;
                may_overlap().then_some(())
            };
            host::select! {
                biased;
                Some(ended) = self.attempts.next() => self.note(ended),
                Some(()) = is_due => return,
            }
        }
    }

    /// Returns the earliest start of the next batch, or `None` if an attempt in flight must finish first.
    fn next_due(&self) -> Option<Instant> {
        let (oldest, _) = self.in_flight.values().next()?;
        let (newest, _) = self.in_flight.values().next_back()?;
        let due = (*newest + (self.round / BATCHES_PER_ROUND).max(MIN_GAP)).max(Instant::now());

        // On a slow link, more bytes in flight would only queue up.
        let bytes: usize = self.in_flight.values().map(|(_, bytes)| bytes).sum();
        let is_long = self.round >= 2 * MIN_GAP;
        (is_long && bytes < MAX_BATCH_BYTES && due < *oldest + OVERDUE_ROUNDS * self.round).then_some(due)
    }

    fn note(&mut self, (number, is_committed): (u64, bool)) {
        self.round = match self.in_flight.remove(&number) {
            Some((began, _)) if is_committed => began.elapsed(),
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
        window.room(|| true).await;
        let begin = Instant::now();
        let mut starts = Vec::new();
        for _ in 0..4 {
            window.room(|| may_overlap).await;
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
                window.room(|| true).await;
                window.push(1, std::future::pending());
            }
        };
        assert!(tokio::time::timeout(Duration::from_secs(60), fill).await.is_err());
        assert_eq!(window.last, u64::from(OVERDUE_ROUNDS * BATCHES_PER_ROUND));
    }
}
