//! Counts this node's failed logins by user and address. The table is bounded, and entries expire after the lockout time.
//!
//! An administrator can unlock a user on any node, but this table is not replicated. Callers therefore pass `unlocked`,
//! a replicated number that grows with each unlock of the user (`None` if none is recorded). Failures that were counted
//! under a smaller number no longer apply.

use std::collections::HashMap;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// Maximum number of (user, address) pairs. The oldest are evicted first.
const MAX_PAIRS: usize = 10_000;

/// Recent failed logins.
#[derive(Default)]
pub struct Failures {
    pairs: Mutex<HashMap<(String, String), FailureCount>>,
}

struct FailureCount {
    /// The number of consecutive failures.
    times: u32,
    /// The time at which the count expires. Each failure postpones it.
    until: Instant,
    /// The value of the user's unlock counter when these failures were counted. A later unlock resets the count.
    unlocked: Option<u64>,
}

impl Failures {
    /// Records a failed login and returns the number of failures within `window`. `unlocked` increases each time the
    /// user is unlocked, which resets the count.
    pub fn count(&self, user: &str, address: &str, window: Duration, unlocked: Option<u64>) -> u32 {
        let now = Instant::now();
        let mut pairs = self.pairs.lock();
        if pairs.len() >= MAX_PAIRS {
            make_room(&mut pairs, now);
        }

        let pair = (user.chars().take(200).collect(), address.to_owned());
        let entry = pairs.entry(pair).or_insert(FailureCount { times: 0, until: now, unlocked });
        if entry.until <= now || entry.unlocked < unlocked {
            entry.times = 0;
            entry.unlocked = unlocked;
        }

        entry.times = entry.times.saturating_add(1);
        entry.until = now + window;
        entry.times
    }

    /// Returns the remaining lockout time in seconds, if this user has had at least `max_failures` failed logins from
    /// this address since the last unlock.
    #[must_use]
    pub fn locked(&self, user: &str, address: &str, max_failures: u32, unlocked: Option<u64>) -> Option<u64> {
        let now = Instant::now();
        let pairs = self.pairs.lock();
        let entry = pairs.get(&(user.to_owned(), address.to_owned()))?;
        let remaining = entry.until.checked_duration_since(now)?;
        (entry.times >= max_failures && entry.unlocked >= unlocked).then(|| remaining.as_secs().max(1))
    }

    /// Clears the failures for a user and address after a successful login.
    pub fn forget(&self, user: &str, address: &str) {
        let mut pairs = self.pairs.lock();
        if !pairs.is_empty() {
            pairs.remove(&(user.to_owned(), address.to_owned()));
        }
    }
}

/// Drops the pairs that have expired. If that is not enough, also drops the half of the entries that expire soonest.
fn make_room(pairs: &mut HashMap<(String, String), FailureCount>, now: Instant) {
    pairs.retain(|_, entry| entry.until > now);
    if pairs.len() < MAX_PAIRS {
        return;
    }

    let mut expiries: Vec<Instant> = pairs.values().map(|entry| entry.until).collect();
    let middle = expiries.len() / 2;
    let median = *expiries.select_nth_unstable(middle).1;

    // Many entries may expire exactly at the median, so the number of evictions needs its own limit.
    let mut evictions_left = MAX_PAIRS / 2;
    pairs.retain(|_, entry| {
        if entry.until > median || evictions_left == 0 {
            return true;
        }
        evictions_left -= 1;
        false
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);

    #[test]
    fn failures_add_up_until_a_success() {
        let failures = Failures::default();
        assert_eq!(failures.count("ann", "::1", HOUR, None), 1);
        assert_eq!(failures.count("ann", "::1", HOUR, None), 2);
        assert_eq!(failures.count("ann", "::2", HOUR, None), 1);
        assert_eq!(failures.locked("ann", "::1", 3, None), None);
        assert!(failures.locked("ann", "::1", 2, None).is_some_and(|seconds| seconds <= 3600));
        failures.forget("ann", "::1");
        assert_eq!(failures.count("ann", "::1", HOUR, None), 1);
    }

    #[test]
    fn failures_before_an_unlock_do_not_count() {
        let failures = Failures::default();
        let unlocked = Some(5);
        assert_eq!(failures.count("ann", "::1", HOUR, None), 1);
        assert!(failures.locked("ann", "::1", 1, None).is_some());
        assert_eq!(failures.locked("ann", "::1", 1, unlocked), None);
        assert_eq!(failures.count("ann", "::1", HOUR, unlocked), 1);
        assert_eq!(failures.count("ann", "::1", HOUR, None), 2, "an older state frees nobody");
    }

    #[test]
    fn the_memory_is_bounded() {
        let failures = Failures::default();
        for user in 0..2 * MAX_PAIRS {
            failures.count(&user.to_string(), "::1", HOUR, None);
        }
        assert!(failures.pairs.lock().len() <= MAX_PAIRS);
    }
}
