//! Rate-limited logging of failures that clients cause, so that password guessing or a script cannot fill the disk.

use std::net::IpAddr;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// Maximum number of lines per [`WINDOW`]. This is far more than mistyped passwords normally produce, yet limits the
/// output for failed logins to 60 MB a day.
const MAX_LINES: u32 = 100;
const WINDOW: Duration = Duration::from_secs(60);
/// Maximum length of a logged user name.
const MAX_USER_CHARS: usize = quartermaster_core::domain::name::MAX_NAME_CHARS;

/// Limits the lines that are logged for one kind of failure.
pub(crate) struct FailureLog {
    /// The kind of failure, in the plural.
    kind: &'static str,
    window: Mutex<Option<Window>>,
}

struct Window {
    start: Instant,
    failures: u32,
}

/// Describes what to log for one failure.
#[derive(Debug, PartialEq, Eq)]
struct LogDecision {
    /// True if this failure gets its own line.
    is_logged: bool,
    /// The number of failures that were suppressed in the previous window.
    left_out: u32,
}

impl FailureLog {
    pub(crate) const fn new(kind: &'static str) -> FailureLog {
        FailureLog { kind, window: Mutex::new(None) }
    }

    /// Logs a failed login unless the limit has been reached. The number of suppressed lines is logged later.
    pub(super) fn record(&self, user: &str, address: IpAddr) {
        if self.admits() {
            let user: String = user.chars().take(MAX_USER_CHARS).collect();
            tracing::warn!(user, %address, "login failed: unknown user, wrong password or disabled account");
        }
    }

    /// Counts a failure, and returns true if it may be logged.
    pub(crate) fn admits(&self) -> bool {
        let LogDecision { is_logged, left_out } = self.count(Instant::now());
        if left_out > 0 {
            tracing::warn!(left_out, "some {} were not logged", self.kind);
        }
        is_logged
    }

    fn count(&self, now: Instant) -> LogDecision {
        let mut window = self.window.lock();
        let ended = window.take_if(|window| now.saturating_duration_since(window.start) >= WINDOW);
        let window = window.get_or_insert(Window { start: now, failures: 0 });
        window.failures = window.failures.saturating_add(1);

        let left_out = ended.map_or(0, |ended| ended.failures.saturating_sub(MAX_LINES));
        LogDecision { is_logged: window.failures <= MAX_LINES, left_out }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hundred_failures_a_minute_are_logged_and_the_others_counted() {
        let log = FailureLog::new("failures");
        let now = Instant::now();
        for _ in 0..MAX_LINES {
            assert_eq!(log.count(now), LogDecision { is_logged: true, left_out: 0 });
        }
        for _ in 0..7 {
            assert_eq!(log.count(now + WINDOW / 2), LogDecision { is_logged: false, left_out: 0 });
        }
        assert_eq!(log.count(now + WINDOW), LogDecision { is_logged: true, left_out: 7 });
        assert_eq!(log.count(now + WINDOW), LogDecision { is_logged: true, left_out: 0 });
    }
}
