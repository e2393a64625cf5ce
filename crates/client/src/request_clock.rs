//! Keeps the time of a request across its attempts.

use std::time::Duration;

use tokio::time::Instant;

use super::Request;
use super::classify::Response;
use super::environment::Failure;

/// No attempt is started with less time left than this. It would probably time out, and leave the outcome of a write
/// unknown.
const MIN_TIME_LEFT: Duration = Duration::from_millis(50);

/// The time of one request.
pub(crate) struct RequestClock {
    pub(crate) begin: Instant,
    pub(crate) deadline: Instant,
    /// The last part of the time, in which no round starts.
    reserved: Duration,
    /// What [`RequestClock::refund_wait`] can still give back. Without a limit, hanging nodes would keep a request forever.
    refundable: Duration,
}

impl RequestClock {
    pub(crate) fn start(timeout: Duration, request: &Request) -> RequestClock {
        let begin = Instant::now();
        // A node may take a long time to prepare a download, but that extra time is not spent on retries.
        let reserved = if request.is_download { request.long_poll } else { Duration::ZERO };
        let refundable = request.long_poll.saturating_sub(reserved);
        RequestClock { begin, deadline: begin + timeout + request.long_poll, reserved, refundable }
    }

    /// Returns true if there is time for another attempt.
    pub(crate) fn has_time(&self) -> bool {
        Instant::now() + MIN_TIME_LEFT < self.deadline
    }

    /// Returns true if there is time for another round after a pause.
    pub(crate) fn has_time_for_round(&self, pause: Duration) -> bool {
        Instant::now() + pause + MIN_TIME_LEFT + self.reserved < self.deadline
    }

    pub(crate) fn refund(&mut self, time: Duration) {
        self.begin += time;
        self.deadline += time;
    }

    /// Gives back the time of a long poll that was cut off, or that a proxy has answered. The next node starts the wait
    /// over, and the request would otherwise time out before that node responds.
    pub(crate) fn refund_wait(&mut self, started: Instant, result: &Result<Response, Failure>) {
        let is_cut_off = match result {
            Ok(response) => !response.has_node_header(),
            Err(failure) => matches!(failure, Failure::Interrupted(_)),
        };
        if is_cut_off {
            let waited = started.elapsed().min(self.refundable);
            self.refundable -= waited;
            self.refund(waited);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(15);
    const WAIT: Duration = Duration::from_secs(20);

    /// Returns the seconds that remain after attempts that each take this long, and fail in this way.
    async fn remaining(request: Request, attempts: &[u64], failure: fn(String) -> Failure) -> u64 {
        let mut clock = RequestClock::start(TIMEOUT, &request);
        for &seconds in attempts {
            let started = Instant::now();
            tokio::time::advance(Duration::from_secs(seconds)).await;
            clock.refund_wait(started, &Err(failure(String::new())));
        }
        (clock.deadline - Instant::now()).as_secs()
    }

    #[tokio::test(start_paused = true)]
    async fn a_wait_that_is_cut_off_leaves_time_for_a_whole_one() {
        let poll = || Request::journal().waiting(WAIT);
        assert_eq!(remaining(poll(), &[19], Failure::Interrupted).await, 35);
        assert_eq!(remaining(poll(), &[19, 19], Failure::Interrupted).await, 17);
        assert_eq!(remaining(poll(), &[2], Failure::ConnectTimedOut).await, 33);
        assert_eq!(remaining(Request::journal(), &[5], Failure::Interrupted).await, 10);
    }
}
