//! Measures how long a node has been in a working majority.
//!
//! The time is only kept in memory, and on the monotonic clock. After a power failure of the whole site it therefore
//! starts again from zero, whatever the machines' clocks say.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// A shorter time without a majority, such as an election, is no break.
const MIN_BREAK: Duration = Duration::from_secs(30);

/// The time for which a majority has worked without a break.
#[derive(Default)]
pub(crate) struct MajorityTime(Mutex<Option<Span>>);

#[derive(Clone, Copy)]
struct Span {
    length: Duration,
    /// The time of the last confirmation.
    end: Instant,
}

impl MajorityTime {
    /// Records that a majority works now, and has done so for at least `known`.
    pub(crate) fn extend(&self, known: Duration) {
        let own = self.unbroken().map_or_default(|span| span.length.saturating_add(span.end.elapsed()));
        *self.0.lock() = Some(Span { length: own.max(known), end: Instant::now() });
    }

    /// Returns the time up to the last confirmation, or `None` during a break.
    pub(crate) fn get(&self) -> Option<Duration> {
        self.unbroken().map(|span| span.length)
    }

    fn unbroken(&self) -> Option<Span> {
        self.0.lock().filter(|span| span.end.elapsed() < MIN_BREAK)
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_gap_of_30_seconds_is_a_break() {
        let seconds = Duration::from_secs;
        let time = MajorityTime::default();
        assert_eq!(time.get(), None);

        time.extend(seconds(100));
        advance(seconds(29)).await;
        assert_eq!(time.get(), Some(seconds(100)));
        time.extend(seconds(5));
        assert_eq!(time.get(), Some(seconds(129)));

        advance(seconds(30)).await;
        assert_eq!(time.get(), None);
        time.extend(Duration::ZERO);
        assert_eq!(time.get(), Some(Duration::ZERO));
    }
}
