//! Decides when a source is read before its interval has passed.
//!
//! The cluster can queue jobs for a source's seats, and only learns which are free when the agent polls the server and
//! sends that reading. While jobs wait for one, the cluster's response asks for the next reading to come early. For
//! example, with an interval of 30 seconds, a reading that took 1 second is then repeated after 10, while one that took
//! 4 seconds keeps the usual interval. If the former has started a job, it is also repeated after 3.
//!
//! The cluster judges by the reported interval when a reading is stale. The agent always reports the usual one, so that
//! early readings do not become stale sooner.

use std::time::Duration;

use quartermaster_client::NextReading;

/// Minimum time from the start of one reading to the start of an early one.
const MIN_EARLY_INTERVAL: Duration = Duration::from_secs(5);
/// The pause before an early reading is this many times as long as the last reading took, which spares a slow server.
const MIN_PAUSE_FACTOR: u32 = 9;
/// After a reading that has started a job and took less than this, the two constants below apply instead.
const QUICK_READING: Duration = Duration::from_secs(2);
const PAUSE_FACTOR_AFTER_START: u32 = 2;
const MIN_PAUSE_AFTER_START: Duration = Duration::from_secs(1);

/// The pace at which a source is read.
#[derive(Debug, Clone, Copy)]
pub struct Schedule {
    /// The usual time from the start of one reading to the start of the next.
    pub interval: Duration,
    /// True if the source is never read early.
    pub is_fixed: bool,
}

impl Schedule {
    /// Returns the time from the start of the last reading, which `took` this long, to the start of an early one. Returns
    /// `None` if the usual interval applies. `previous` is the cluster's wish after the reading before the last.
    #[must_use]
    pub fn early_interval(self, previous: NextReading, wish: NextReading, took: Duration) -> Option<Duration> {
        if self.is_fixed || wish == NextReading::Usual {
            return None;
        }

        let regular = MIN_EARLY_INTERVAL.max(took + MIN_PAUSE_FACTOR * took);
        let after_start = took + MIN_PAUSE_AFTER_START.max(PAUSE_FACTOR_AFTER_START * took);
        let early = match (previous, wish) {
            _ if took >= QUICK_READING => regular,
            (_, NextReading::AfterStart) => after_start,
            // The extra reading after a start may have come too soon to list the job, so it must not delay this one.
            (NextReading::AfterStart, _) => regular.saturating_sub(after_start),
            _ => regular,
        };
        if early < self.interval { Some(early) } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DEFAULT: Schedule = Schedule { interval: Duration::from_secs(30), is_fixed: false };

    #[test]
    fn a_slow_program_is_read_early_less_often() {
        for (took_ms, expected_ms) in [(0, Some(5_000)), (500, Some(5_000)), (1_200, Some(12_000)), (3_000, None)] {
            let early = DEFAULT.early_interval(NextReading::Usual, NextReading::Early, Duration::from_millis(took_ms));
            assert_eq!(early, expected_ms.map(Duration::from_millis), "{took_ms} ms");
        }
    }

    #[test]
    fn only_a_quick_program_is_run_sooner_after_a_start() {
        for (took_ms, expected_ms) in [(100, Some(1_100)), (1_000, Some(3_000)), (2_000, Some(20_000)), (3_000, None)] {
            let took = Duration::from_millis(took_ms);
            assert_eq!(
                DEFAULT.early_interval(NextReading::Usual, NextReading::AfterStart, took),
                expected_ms.map(Duration::from_millis)
            );
            assert_eq!(
                Schedule { is_fixed: true, ..DEFAULT }.early_interval(
                    NextReading::Usual,
                    NextReading::AfterStart,
                    took
                ),
                None
            );
        }
    }

    #[test]
    fn an_extra_reading_does_not_delay_the_one_that_was_due_after_ten_seconds() {
        let rest = DEFAULT.early_interval(NextReading::AfterStart, NextReading::Early, Duration::from_secs(1));
        assert_eq!(rest, Some(Duration::from_secs(7)));
    }

    #[test]
    fn an_early_reading_needs_the_clusters_wish_and_the_default_interval() {
        assert_eq!(DEFAULT.early_interval(NextReading::Usual, NextReading::Usual, Duration::ZERO), None);
        assert_eq!(
            Schedule { is_fixed: true, ..DEFAULT }.early_interval(
                NextReading::Usual,
                NextReading::Early,
                Duration::ZERO
            ),
            None
        );
    }
}
