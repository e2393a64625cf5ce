//! Counts this node's failed logins by user and address. The table is bounded, and entries expire after the lockout time.

use std::collections::HashMap;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// Maximum number of (user, address) pairs. The oldest are evicted first.
const MAX_PAIRS: usize = 10_000;

/// Recent failed logins.
#[derive(Default)]
pub struct Failures {
    pairs: Mutex<HashMap<(String, String), Failed>>,
}

struct Failed {
    times: u32,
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
        let failed = pairs.entry(pair).or_insert(Failed { times: 0, until: now, unlocked });
        if failed.until <= now || failed.unlocked < unlocked {
            failed.times = 0;
            failed.unlocked = unlocked;
        }
        failed.times = failed.times.saturating_add(1);
        failed.until = now + window;
        failed.times
    }

    /// Returns the remaining lockout time in seconds, if this user has had at least `most` failed logins from this
    /// address since the last unlock.
    #[must_use]
    pub fn locked(&self, user: &str, address: &str, most: u32, unlocked: Option<u64>) -> Option<u64> {
        let now = Instant::now();
        let pairs = self.pairs.lock();
        let failed = pairs.get(&(user.to_owned(), address.to_owned()))?;
        let left = failed.until.checked_duration_since(now)?;
        (failed.times >= most && failed.unlocked >= unlocked).then(|| left.as_secs().max(1))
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
fn make_room(pairs: &mut HashMap<(String, String), Failed>, now: Instant) {
    pairs.retain(|_, failed| failed.until > now);
    if pairs.len() >= MAX_PAIRS {
        let mut ends: Vec<Instant> = pairs.values().map(|failed| failed.until).collect();
        let middle = ends.len() / 2;
        let (_, cut, _) = ends.select_nth_unstable(middle);
        let cut = *cut;
        let mut spare = MAX_PAIRS / 2;
        pairs.retain(|_, failed| {
            let stays = failed.until > cut || spare == 0;
            spare -= usize::from(!stays);
            stays
        });
    }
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
        let (failures, unlocked) = (Failures::default(), Some(5));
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
