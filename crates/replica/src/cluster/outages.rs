//! Notices outages, so that the leader can mark its first batch after one. Each node watches for itself, because any may
//! lead next. A start counts as an outage: the node cannot know whether the others went on.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// An outage is so long without a commit, or such a step of cluster time. An idle leader commits every second, and an
/// election takes less than three. It is also the shortest lease.
pub(crate) const OUTAGE: Duration = Duration::from_secs(5);
/// A leader that has served for so long has recorded the outage before it.
const RECORDED_WITHIN: Duration = Duration::from_secs(3);

pub(crate) struct Outages(Mutex<Watch>);

struct Watch {
    last_commit: Instant,
    /// When the newest outage was noticed, until the log is known to have it.
    unrecorded: Option<Instant>,
    /// Since when a majority has confirmed another node as the leader.
    follows_since: Option<Instant>,
}

impl Watch {
    fn check(&mut self, now: Instant) {
        if now.saturating_duration_since(self.last_commit) >= OUTAGE {
            (self.unrecorded, self.last_commit) = (Some(now), now);
        }
    }
}

impl Outages {
    pub(crate) fn new() -> Outages {
        let now = Instant::now();
        Outages(Mutex::new(Watch { last_commit: now, unrecorded: Some(now), follows_since: None }))
    }

    fn lock(&self) -> MutexGuard<'_, Watch> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes that entries were applied.
    pub(crate) fn committed(&self) {
        let (mut watch, now) = (self.lock(), Instant::now());
        watch.check(now);
        watch.last_commit = now;
    }

    /// Notes that no lease could be renewed up to now, although the cluster commits.
    pub(crate) fn note(&self) {
        self.lock().unrecorded = Some(Instant::now());
    }

    /// The outage that the next batch has to mark.
    pub(crate) fn unrecorded(&self) -> Option<Instant> {
        let mut watch = self.lock();
        watch.check(Instant::now());
        watch.unrecorded
    }

    /// Notes that a batch with this outage is committed. Another one may have come since.
    pub(crate) fn recorded(&self, outage: Instant) {
        self.lock().unrecorded.take_if(|newest| *newest == outage);
    }

    /// Notes whether a majority has just confirmed another node as the leader.
    pub(crate) fn follows(&self, is_confirmed: bool) {
        let (mut watch, now) = (self.lock(), Instant::now());
        watch.check(now);
        watch.follows_since = is_confirmed.then(|| watch.follows_since.unwrap_or(now));
        if let Some(since) = watch.follows_since {
            watch.unrecorded.take_if(|noticed| now.duration_since(since.max(*noticed)) >= RECORDED_WITHIN);
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    async fn follow(outages: &Outages, seconds: u32) {
        for _ in 0..seconds {
            advance(Duration::from_secs(1)).await;
            outages.committed();
            outages.follows(true);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_election_is_no_outage_and_a_longer_gap_is_one() {
        let outages = Outages::new();
        follow(&outages, 2).await;
        assert!(outages.unrecorded().is_some(), "the leader may not have recorded the start yet");
        follow(&outages, 2).await;
        advance(Duration::from_secs(4)).await;
        assert_eq!(outages.unrecorded(), None);
        advance(Duration::from_secs(1)).await;
        outages.committed();
        outages.follows(true);
        assert!(outages.unrecorded().is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn a_batch_that_commits_after_another_outage_does_not_record_that() {
        let outages = Outages::new();
        let first = outages.unrecorded().unwrap();
        advance(OUTAGE).await;
        outages.committed();
        outages.recorded(first);
        outages.recorded(outages.unrecorded().unwrap());
        assert_eq!(outages.unrecorded(), None);
    }
}
