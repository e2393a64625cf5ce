//! Election timers, and the timeouts derived from them and from measured delays.

use std::sync::Arc;
use std::time::Duration;

use openraft::{Config, SnapshotPolicy};

use crate::StartError;

/// How long sending and installing a snapshot may take: many gigabytes over a slow connection.
const SNAPSHOT_MS: u64 = 3_600_000;
/// How long the answer to a heartbeat still counts: a long round trip, and the syncs that it waits for.
const HEARTBEAT_ANSWER_MS: u64 = 2_000;
/// How long the answer to a vote still counts: the same, after a new connection.
const VOTE_ANSWER_MS: u64 = 3_000;
/// Failed elections double the election timeout up to this.
const LONGEST_BACKOFF_MS: u64 = 2_400;
/// How long at least a leader sends heartbeats without a majority: several of its regular confirmations.
const SHORTEST_QUORUM_LOSS: Duration = Duration::from_secs(2);
/// A longer round trip was a stall, and is counted as this.
const LONGEST_ROUND_TRIP: Duration = Duration::from_secs(1);
/// The same for saving a vote.
const LONGEST_VOTE: Duration = Duration::from_secs(2);

/// Election timers. After the loss of a leader, the cluster has none for the longest timeout plus a random one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timing {
    /// The interval of the leader's heartbeats, in milliseconds.
    pub heartbeat_ms: u64,
    /// The shortest election timeout, in milliseconds.
    pub election_min_ms: u64,
    /// The longest election timeout, in milliseconds; also the duration of a leader's lease.
    pub election_max_ms: u64,
}

/// How slow the network and the disk are, as this node has measured it.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Delays {
    round_trip: Duration,
    vote: Duration,
}

impl Delays {
    /// From the longest round trip to a peer, and the time that it took to save the last vote.
    pub(crate) fn new(round_trip: Duration, vote: Duration) -> Delays {
        Delays { round_trip: round_trip.min(LONGEST_ROUND_TRIP), vote: vote.min(LONGEST_VOTE) }
    }

    /// The longest round trip to a peer.
    pub(crate) const fn round_trip(self) -> Duration {
        self.round_trip
    }

    /// How long it takes from a vote to the winner's first heartbeat: the others save their votes and answer, and the
    /// winner connects (TCP, TLS, greeting).
    pub(crate) fn election(self) -> Duration {
        self.vote + 4 * self.round_trip
    }
}

impl Default for Timing {
    /// Timers for a failover within half a second.
    fn default() -> Timing {
        Timing { heartbeat_ms: 50, election_min_ms: 150, election_max_ms: 300 }
    }
}

impl Timing {
    /// Timers for correctness tests, which avoid needless elections on a machine that may stall.
    #[must_use]
    pub const fn wide() -> Timing {
        Timing { heartbeat_ms: 100, election_min_ms: 1_000, election_max_ms: 2_000 }
    }

    /// How long a read barrier may take on a fast network before another one is tried, perhaps with another leader.
    #[must_use]
    pub const fn barrier(&self) -> Duration {
        Duration::from_millis(2 * self.election_max_ms)
    }

    /// How long a follower stays with a leader that it does not hear. Distance does not matter: it delays heartbeats,
    /// but not the gaps between them.
    pub(crate) const fn lease(&self) -> Duration {
        Duration::from_millis(self.election_max_ms)
    }

    /// How long after sending what a majority has acknowledged a leader takes writes. The next acknowledgement may
    /// come two round trips later.
    pub(crate) fn leader_lease(&self, delays: Delays) -> Duration {
        self.lease() + 2 * delays.round_trip
    }

    /// The election timeout that the number `random` picks, doubled for each election that has failed.
    pub(crate) fn election_timeout(&self, random: u64, failed: u64) -> Duration {
        let picked = self.election_min_ms + random % (self.election_max_ms - self.election_min_ms);
        let most = (LONGEST_BACKOFF_MS / self.election_max_ms).max(1);
        Duration::from_millis(picked * (1 << failed.min(u32::BITS.into())).min(most))
    }

    /// After how long without a majority a leader pauses its heartbeats, and for how long: the nodes that still hear it
    /// must have time to elect another one.
    pub(crate) fn quorum_loss(&self, delays: Delays) -> Duration {
        SHORTEST_QUORUM_LOSS.max(3 * self.lease()) + delays.election()
    }

    /// openraft's settings. Its timers are off, and `election.rs` runs ours. What is left of them are limits on how
    /// late an answer may be.
    ///
    /// # Errors
    /// When the timers contradict each other, with the details.
    pub fn config(&self, cluster: &str) -> Result<Arc<Config>, StartError> {
        let contradiction = |how| StartError::Other(format!("the timers contradict each other: {how}"));
        if !(1..self.election_min_ms).contains(&self.heartbeat_ms) || self.election_min_ms >= self.election_max_ms {
            return Err(contradiction(format!("{self:?}")));
        }
        let vote_answer_ms = self.election_max_ms.max(VOTE_ANSWER_MS);
        let config = Config {
            cluster_name: cluster.to_owned(),
            enable_tick: false,
            heartbeat_interval: self.heartbeat_ms.max(HEARTBEAT_ANSWER_MS),
            election_timeout_min: vote_answer_ms,
            election_timeout_max: vote_answer_ms + 1,
            max_payload_entries: 1_000,
            // This crate itself decides by bytes and time when to make snapshots and how much of the log to purge.
            install_snapshot_timeout: SNAPSHOT_MS,
            snapshot_policy: SnapshotPolicy::Never,
            replication_lag_threshold: u64::MAX / 2,
            max_in_snapshot_log_to_keep: u64::MAX / 2,
            // A restarted leader must be elected again, as it could lack entries that it had acknowledged. Linearizable
            // reads depend on this.
            enable_leader_restore: Some(false),
            ..Config::default()
        };
        config.validate().map(Arc::new).map_err(|error| contradiction(error.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    #[test]
    fn short_and_long_timers_are_taken() {
        let long = Timing { heartbeat_ms: 5_000, election_min_ms: 10_000, election_max_ms: 20_000 };
        for timing in [Timing::default(), Timing::wide(), long] {
            assert!(timing.config("c").is_ok(), "{timing:?}");
        }
    }

    #[test]
    fn a_heartbeat_slower_than_an_election_is_refused() {
        assert!(Timing { heartbeat_ms: 500, ..Timing::default() }.config("c").is_err());
        assert!(Timing { election_min_ms: 300, ..Timing::default() }.config("c").is_err());
    }

    #[test]
    fn answers_count_after_a_round_trip_of_300_ms_and_syncs_of_500_ms() {
        let config = Timing::default().config("c").expect("valid");
        assert!(config.heartbeat_interval > 300 + 2 * 500, "a heartbeat waits for an open sync and the next one");
        assert!(config.election_timeout_min > 4 * 300 + 3 * 500, "a new connection, an open sync, and two of its own");
        assert!(config.election_timeout_max > 2 * (300 + 2 * 500), "the lease lasts until the next answer");
    }

    #[test]
    fn failed_elections_double_the_timeout_up_to_a_limit() {
        let timeouts = |timing: Timing, random| [0, 1, 3, 4, u64::MAX].map(|n| timing.election_timeout(random, n));
        assert_eq!(timeouts(Timing::default(), 0), [150, 300, 1_200, 1_200, 1_200].map(ms));
        assert_eq!(timeouts(Timing::default(), 149), [299, 598, 2_392, 2_392, 2_392].map(ms));
        assert_eq!(timeouts(Timing::wide(), 1_000), [ms(1_000); 5]);
    }

    #[test]
    fn a_stall_is_not_taken_for_distance() {
        assert_eq!(Delays::new(ms(300), ms(1_000)).election(), ms(2_200));
        assert_eq!(Delays::new(ms(60_000), ms(60_000)).election(), ms(6_000));
    }
}
