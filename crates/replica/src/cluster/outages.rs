//! Detects outages, so that the leader can flag the first batch that follows an outage. Every node tracks outages,
//! because any node may become the next leader. A restart counts as an outage, since the node cannot know whether the
//! others kept running.
//!
//! Clients cannot send heartbeats during an outage, so the flag on that batch extends the leases of their seats. An
//! outage is *unrecorded* until such a batch is committed, and is identified by the time of its detection.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// A gap between commits, or a step of cluster time, of at least this length is an outage. An idle leader commits
/// every second, and an election takes less than three. This is also the shortest seat lease.
pub(crate) const OUTAGE: Duration = Duration::from_secs(5);
/// A leader that has served for this long is assumed to have recorded the preceding outage.
const RECORDED_WITHIN: Duration = Duration::from_secs(3);

/// Tracks whether there has been an outage that the log does not record yet.
pub(crate) struct Outages(Mutex<OutageState>);

struct OutageState {
    last_commit: Instant,
    /// The time at which the latest outage was detected, until it is known to be in the log.
    unrecorded: Option<Instant>,
    /// The time since which another node has been the leader, as confirmed by a majority.
    follows_since: Option<Instant>,
}

impl OutageState {
    /// Notes an outage if the last commit is too long ago.
    fn check(&mut self, now: Instant) {
        if now.saturating_duration_since(self.last_commit) >= OUTAGE {
            self.unrecorded = Some(now);
            self.last_commit = now;
        }
    }
}

impl Outages {
    pub(crate) fn new() -> Outages {
        let now = Instant::now();
        Outages(Mutex::new(OutageState { last_commit: now, unrecorded: Some(now), follows_since: None }))
    }

    /// Records that entries were applied.
    pub(crate) fn committed(&self) {
        let mut state = self.0.lock();
        let now = Instant::now();
        state.check(now);
        state.last_commit = now;
    }

    /// Records an outage during which the cluster could commit but no lease could be renewed.
    pub(crate) fn note(&self) {
        self.0.lock().unrecorded = Some(Instant::now());
    }

    /// Returns the outage that the next batch has to mark.
    pub(crate) fn unrecorded(&self) -> Option<Instant> {
        let mut state = self.0.lock();
        state.check(Instant::now());
        state.unrecorded
    }

    /// Records that a batch marking this outage was committed. A newer outage remains unrecorded.
    pub(crate) fn recorded(&self, outage: Instant) {
        self.0.lock().unrecorded.take_if(|newest| *newest == outage);
    }

    /// Records whether a majority has just confirmed another node as the leader.
    pub(crate) fn follows(&self, is_confirmed: bool) {
        let mut state = self.0.lock();
        let now = Instant::now();
        state.check(now);
        if !is_confirmed {
            state.follows_since = None;
            return;
        }

        // Only the time that the leader has served after the outage counts.
        let since = *state.follows_since.get_or_insert(now);
        state.unrecorded.take_if(|detected| now.duration_since(since.max(*detected)) >= RECORDED_WITHIN);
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
    async fn only_gaps_longer_than_an_election_are_outages() {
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
