//! Decides when a counter lacks data, and whether that data is lost.
//!
//! An *outage* begins with a failed scrape, and ends with a successful one. A few scrapes fail whenever a host shuts down
//! or boots, so an outage is only reported once the agent has watched it for a while.
//!
//! A counter that continues from its stored values has lost nothing. If it has restarted, the bytes between the last
//! scrape and the restart cannot be counted. That is a gap only if there is a reason to believe that there were any.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

/// The time for which the agent must have watched an outage before it is reported.
const MIN_WATCHED_MS: u64 = 10 * 60_000;
/// Maximum time between two failures that counts as watched. In a longer pause, the host may have been off.
const MAX_STEP_MS: u64 = 5 * 60_000;
/// Failures that are closer together than this are not recorded, which limits the writes to disk.
const MIN_STEP_MS: u64 = 60_000;
/// The shortest gap. During a shorter time, the shipper was probably stopped for maintenance, and has shipped nothing.
const MIN_GAP_MS: u64 = 3_600_000;

/// A time in which a counter was not counted.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Outage {
    /// Names the counter in notices.
    pub(crate) subject: String,
    /// The slaves that lack the counter's usage.
    pub(crate) slaves: BTreeSet<String>,
    /// The time of the last successful scrape, or of the first failure if there was none.
    pub(crate) since_ms: u64,
    /// The time and the cause of the latest failure. There is none if only the agent was away.
    pub(crate) failure: Option<(u64, String)>,
    pub(crate) watched_ms: u64,
    /// The number of times that the agent has returned after a pause, and found the counter still failing.
    pub(crate) pauses: u32,
}

impl Outage {
    pub(crate) fn add_failure(&mut self, cause: &str, now_ms: u64) {
        if let Some((previous_ms, _)) = self.failure {
            let step_ms = now_ms.abs_diff(previous_ms);
            if step_ms < MIN_STEP_MS {
                return;
            }
            self.watched_ms = self.watched_ms.saturating_add(step_ms.min(MAX_STEP_MS));
            self.pauses = self.pauses.saturating_add((step_ms > MAX_STEP_MS).into());
        }
        self.failure = Some((now_ms, cause.to_owned()));
    }

    pub(crate) const fn is_reported(&self) -> bool {
        self.watched_ms >= MIN_WATCHED_MS
    }

    /// Returns the time whose usage is lost if counting resumes with the bytes from `resumed_ms` on.
    pub(crate) fn gap(&self, resumed_ms: u64, now_ms: u64, uptime_ms: Option<i64>) -> Option<RangeInclusive<u64>> {
        if resumed_ms.saturating_sub(self.since_ms) < MIN_GAP_MS {
            return None;
        }

        let host_stayed_up = uptime_ms >= Some(now_ms.saturating_sub(self.since_ms).cast_signed());
        // A shipper that has only just started was probably stopped together with the agent.
        let ran_without_agent = now_ms.saturating_sub(resumed_ms) >= MIN_GAP_MS;
        // One pause can lie between a shutdown and a boot. More mean that a timer has failed in run after run.
        let kept_failing = self.watched_ms >= MIN_GAP_MS || self.pauses > 1;
        let is_lost = kept_failing || (host_stayed_up && (self.is_reported() || ran_without_agent));
        is_lost.then_some(self.since_ms..=resumed_ms)
    }
}

#[cfg(test)]
mod tests {
    use quartermaster_types::duration::DAY_MS;

    use super::*;

    #[test]
    fn a_reboot_does_not_hide_what_a_daily_timer_has_lost() {
        let mut outage = Outage::default();
        for day in 1..=3 {
            outage.add_failure("connection refused", day * DAY_MS);
            assert_eq!(outage.gap(4 * DAY_MS, 4 * DAY_MS, Some(60_000)).is_some(), day == 3, "day {day}");
        }
    }

    #[test]
    fn a_restart_is_a_gap_only_with_evidence() {
        // Times are in minutes since the last successful scrape.
        for (case, failing, restart, now, uptime, is_gap) in [
            ("a reboot", 1, 3, 3, 1, false),
            ("an upgrade of the shipper", 30, 30, 30, 9_000, false),
            ("a host that was off", 20, 3_000, 3_001, 2, false),
            ("a timer that runs long after the boot", 0, 3_000, 3_600, 601, false),
            ("containers that were stopped together", 1, 3_000, 3_001, 9_000, false),
            ("a port that was closed since the restart", 3_000, 1, 3_000, 9_000, false),
            ("a port that was closed until the restart", 3_000, 3_000, 3_000, 9_000, true),
            ("a port that was closed until a reboot", 3_000, 3_002, 3_002, 1, true),
            ("a restart while the agent was stopped", 0, 1_000, 3_000, 9_000, true),
        ] {
            let mut outage = Outage::default();
            for second in (0..failing * 60).step_by(5) {
                outage.add_failure("connection refused", second * 1_000);
            }
            assert_eq!(outage.gap(restart * 60_000, now * 60_000, Some(uptime * 60_000)).is_some(), is_gap, "{case}");
        }
    }
}
