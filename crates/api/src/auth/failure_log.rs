//! Log lines for failed logins, at a bounded rate: whoever guesses passwords must not fill the disk.

use std::net::IpAddr;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// How many lines are written in one [`WINDOW`]: more than people mistype, and at most 60 MB a day.
const LINES: u32 = 100;
/// The window that they are counted in.
const WINDOW: Duration = Duration::from_secs(60);
/// How much of a user's name is logged, in characters: as much as a name may have.
const USER_CHARS: usize = quartermaster_core::domain::name::MAX_NAME_CHARS;

/// Logs failed logins.
#[derive(Default)]
pub(super) struct FailureLog(Mutex<Option<Window>>);

struct Window {
    begun: Instant,
    failures: u32,
}

/// What to log for one failure.
#[derive(Debug, PartialEq, Eq)]
struct Lines {
    /// Whether it gets a line of its own.
    own: bool,
    /// How many failures of the last window got none.
    left_out: u32,
}

impl FailureLog {
    /// Logs a failed login, unless there were too many within the last minute. Their number is logged later.
    pub(super) fn record(&self, user: &str, address: IpAddr) {
        let Lines { own, left_out } = self.count(Instant::now());
        if left_out > 0 {
            tracing::warn!(left_out, "more failed logins than are logged");
        }
        if own {
            let user: String = user.chars().take(USER_CHARS).collect();
            tracing::warn!(user, %address, "a login failed: no such user, a wrong password, or a disabled account");
        }
    }

    fn count(&self, now: Instant) -> Lines {
        let mut window = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let ended = window.take_if(|window| now.saturating_duration_since(window.begun) >= WINDOW);
        let window = window.get_or_insert(Window { begun: now, failures: 0 });
        window.failures = window.failures.saturating_add(1);
        let left_out = ended.map_or(0, |ended| ended.failures.saturating_sub(LINES));
        Lines { own: window.failures <= LINES, left_out }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hundred_failures_a_minute_are_logged_and_the_others_counted() {
        let (log, now) = (FailureLog::default(), Instant::now());
        for _ in 0..LINES {
            assert_eq!(log.count(now), Lines { own: true, left_out: 0 });
        }
        for _ in 0..7 {
            assert_eq!(log.count(now + WINDOW / 2), Lines { own: false, left_out: 0 });
        }
        assert_eq!(log.count(now + WINDOW), Lines { own: true, left_out: 7 });
        assert_eq!(log.count(now + WINDOW), Lines { own: true, left_out: 0 });
    }
}
