//! Schedules usage reports. After a success, the next report is sent after the interval that the cluster specifies.
//! After a failure, exponential backoff is used.

use std::time::Duration;

use super::environment::{jittered, random};
use super::{Acknowledged, ClientError};

/// Delay after the first failure.
const MIN_BACKOFF: Duration = Duration::from_millis(500);
/// Maximum delay after failures, which limits how long it takes to notice that the cluster is back.
const MAX_BACKOFF: Duration = Duration::from_secs(30);
/// Bounds for the delay that the cluster requests, so that a wrong value can neither flood the cluster with requests
/// nor stop the reports.
const SERVER_WAIT: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(3_600));

/// Paces a slave's reports. See [`Client::report`](super::Client::report).
#[derive(Debug, Clone, Default)]
pub struct Pace {
    failures: u32,
    random: Option<fn() -> u8>,
}

impl Pace {
    /// Returns a pace that takes its jitter from `random`, which a simulation can control.
    #[doc(hidden)]
    #[must_use]
    pub const fn with_random(random: fn() -> u8) -> Pace {
        Pace { failures: 0, random: Some(random) }
    }

    /// Returns the delay before the next report. After a success, this is the delay that the cluster requested, which
    /// spreads slaves over the reporting interval. After an error, the delay doubles each time up to 30 seconds, with
    /// random jitter.
    pub fn after(&mut self, response: &Result<Acknowledged, ClientError>) -> Duration {
        match response {
            Ok(response) => {
                self.failures = 0;
                response.next_report_in().clamp(SERVER_WAIT.0, SERVER_WAIT.1)
            }
            Err(error) => self.failed(error.retry_after()),
        }
    }

    /// Returns the delay after any other kind of failure. The delay is at least `retry_after`.
    pub fn failed(&mut self, retry_after: Option<Duration>) -> Duration {
        let pause = MIN_BACKOFF * 2_u32.saturating_pow(self.failures.min(16));
        self.failures = self.failures.saturating_add(1);
        let random = self.random.unwrap_or(random);
        let backoff = jittered(pause.min(MAX_BACKOFF), random());
        backoff.max(retry_after.unwrap_or_default().min(SERVER_WAIT.1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_grows_with_failures_and_resets_on_success() {
        let mut pace = Pace::default();
        let unserved = |retry_after| Err(ClientError::NotServed { tried: Vec::new(), retry_after });
        for least in [250, 500, 1_000, 2_000, 4_000, 8_000, 15_000, 15_000, 15_000] {
            let wait = pace.after(&unserved(None)).as_millis();
            assert!((least..=least * 2).contains(&wait), "{wait} ms after {least}");
        }
        assert_eq!(pace.after(&unserved(Some(Duration::from_secs(90)))), Duration::from_secs(90));
        let asks = |ms| Ok(Acknowledged { results: Vec::new(), next_report_in_ms: ms });
        assert_eq!(pace.after(&asks(42_000)), Duration::from_secs(42));
        assert_eq!(pace.after(&asks(0)), SERVER_WAIT.0);
        assert_eq!(pace.after(&asks(u64::MAX)), SERVER_WAIT.1);
        assert!(pace.after(&unserved(None)) <= MIN_BACKOFF);
    }
}
