//! Election timers, and the timeouts that are derived from those timers and from measured latencies.
//!
//! The leases here are those of the `election` module, and `read::linearizable` explains read barriers.

use std::sync::Arc;
use std::time::Duration;

use openraft::{Config, SnapshotPolicy};

use crate::StartError;

/// Timeout for sending and installing a snapshot, which may be many gigabytes over a slow connection.
const SNAPSHOT_TIMEOUT_MS: u64 = 3_600_000;
/// Timeout for a heartbeat response. It allows for a long round trip and the syncs that the response waits for.
const HEARTBEAT_TIMEOUT_MS: u64 = 2_000;
/// Timeout for a vote response. It also allows for opening a new connection.
const VOTE_TIMEOUT_MS: u64 = 3_000;
/// Upper limit of the election timeout, which doubles after each failed election.
const MAX_BACKOFF_MS: u64 = 2_400;
/// Minimum time that a leader keeps sending heartbeats without a majority. It spans several periodic confirmations.
const MIN_QUORUM_LOSS: Duration = Duration::from_secs(2);
/// Measured round trips are capped at this value, because a longer one indicates a stall rather than distance.
const MAX_ROUND_TRIP: Duration = Duration::from_secs(1);
/// The measured time to save a vote is capped at this value, for the same reason.
const MAX_VOTE_SYNC: Duration = Duration::from_secs(2);

/// Election timers. After a leader fails, the cluster is leaderless for `election_max_ms` plus a random election
/// timeout.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timing {
    /// The interval of the leader's heartbeats, in milliseconds.
    pub heartbeat_ms: u64,
    /// The shortest election timeout, in milliseconds.
    pub election_min_ms: u64,
    /// The longest election timeout, in milliseconds; also the duration of a leader's lease.
    pub election_max_ms: u64,
}

/// Network and disk latency as measured by this node.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Delays {
    round_trip: Duration,
    vote: Duration,
}

impl Delays {
    /// Takes the longest round trip to a peer and the time it took to save the last vote.
    pub(crate) fn new(round_trip: Duration, vote: Duration) -> Delays {
        Delays { round_trip: round_trip.min(MAX_ROUND_TRIP), vote: vote.min(MAX_VOTE_SYNC) }
    }

    /// Returns the longest round trip to a peer.
    pub(crate) const fn round_trip(self) -> Duration {
        self.round_trip
    }

    /// Returns the expected time from a vote request to the winner's first heartbeat. That is the time to save a vote,
    /// plus one round trip for the request and three for the winner to connect (TCP, TLS and the peer handshake).
    pub(crate) fn election(self) -> Duration {
        self.vote + 4 * self.round_trip
    }
}

impl Default for Timing {
    /// Returns timers that fail over within half a second.
    fn default() -> Timing {
        Timing { heartbeat_ms: 50, election_min_ms: 150, election_max_ms: 300 }
    }
}

impl Timing {
    /// Returns long timers for correctness tests, which avoid spurious elections on a machine that may stall.
    #[must_use]
    pub const fn wide() -> Timing {
        Timing { heartbeat_ms: 100, election_min_ms: 1_000, election_max_ms: 2_000 }
    }

    /// Returns the timeout of a read barrier on a fast network. After it, another barrier is tried.
    #[must_use]
    pub const fn barrier(&self) -> Duration {
        Duration::from_millis(2 * self.election_max_ms)
    }

    /// Returns how long a follower waits for a silent leader before it will vote for another node. This does not depend
    /// on distance, which delays heartbeats but does not widen the gaps between them.
    pub(crate) const fn lease(&self) -> Duration {
        Duration::from_millis(self.election_max_ms)
    }

    /// Returns how long a leader accepts writes after sending a message that a majority acknowledged. Two round trips
    /// are added to the lease: one for that acknowledgement, and one for the acknowledgement of the next message.
    pub(crate) fn leader_lease(&self, delays: Delays) -> Duration {
        self.lease() + 2 * delays.round_trip
    }

    /// Returns the election timeout selected by `random`, doubled for each failed election.
    pub(crate) fn election_timeout(&self, random: u64, failed: u64) -> Duration {
        let base_ms = self.election_min_ms + random % (self.election_max_ms - self.election_min_ms);
        let factor: u64 = 1 << failed.min(u32::BITS.into());
        let max_factor = (MAX_BACKOFF_MS / self.election_max_ms).max(1);
        Duration::from_millis(base_ms * factor.min(max_factor))
    }

    /// Returns the time without a majority after which a leader pauses its heartbeats. Followers that still receive
    /// them would otherwise never vote for another node. The pause is equally long, which gives them time for an
    /// election.
    pub(crate) fn quorum_loss(&self, delays: Delays) -> Duration {
        MIN_QUORUM_LOSS.max(3 * self.lease()) + delays.election()
    }

    /// Returns openraft's configuration. Its own timers are disabled in favor of the `election` module, so its timeouts
    /// only limit how late a response may arrive.
    ///
    /// # Errors
    /// Fails if the timers are inconsistent.
    pub fn config(&self, cluster: &str) -> Result<Arc<Config>, StartError> {
        let contradiction = |detail| StartError::Other(format!("inconsistent election timers: {detail}"));
        if !(1..self.election_min_ms).contains(&self.heartbeat_ms) || self.election_min_ms >= self.election_max_ms {
            return Err(contradiction(format!("{self:?}")));
        }

        let vote_timeout_ms = self.election_max_ms.max(VOTE_TIMEOUT_MS);
        let config = Config {
            cluster_name: cluster.to_owned(),
            enable_tick: false,
            enable_elect: false,
            enable_pre_vote: Some(true),
            heartbeat_interval: self.heartbeat_ms.max(HEARTBEAT_TIMEOUT_MS),
            election_timeout_min: vote_timeout_ms,
            election_timeout_max: vote_timeout_ms + 1,
            max_payload_entries: 1_000,
            // This crate decides when to take snapshots and how much of the log to purge.
            install_snapshot_timeout: SNAPSHOT_TIMEOUT_MS,
            snapshot_policy: SnapshotPolicy::Never,
            // This is so large that openraft never purges on its own.
            max_in_snapshot_log_to_keep: u64::MAX / 2,
            // Otherwise a restarted leader would campaign at once, without a pre-vote or the check for a lost disk.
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
    fn short_and_long_timers_are_accepted() {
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
    fn timeouts_allow_a_round_trip_of_300_ms_and_syncs_of_500_ms() {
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
    fn measured_delays_are_capped() {
        assert_eq!(Delays::new(ms(300), ms(1_000)).election(), ms(2_200));
        assert_eq!(Delays::new(ms(60_000), ms(60_000)).election(), ms(6_000));
    }
}
