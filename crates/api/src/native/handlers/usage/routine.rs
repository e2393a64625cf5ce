//! Lets routine reports share log entries.
//!
//! Agents report at different moments, so nearly every report would have a log entry of its own. The entry, with a round
//! of messages and a disk sync on every node, costs more than the request itself. A report with the header
//! `Priority: u=7`, which RFC 9218 reserves for background tasks, therefore waits for this node's next *departure*. All
//! reports that have gathered by then are submitted together. Other writes neither wait for them, nor take them along.

use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use crate::Call;

/// Maximum time between two departures.
const MAX_PERIOD: Duration = Duration::from_millis(200);
/// Minimum number of departures in one report interval.
const DEPARTURES_PER_INTERVAL: u64 = 300;
/// A report spends at most this fraction of its request's timeout on waiting.
const TIMEOUT_DIVISOR: u32 = 10;

/// Waits for the next departure if the request is a routine report.
pub(super) async fn wait_for_departure(call: &mut Call) {
    // A gate depends on everybody's reports, so none is delayed if the cluster knows an agent that may have one.
    let state = &call.view().state;
    if call.head.header("priority") != Some("u=7") || !state.gates.agents.by_key().is_empty() {
        return;
    }

    let period = Duration::from_millis(state.settings.report_interval_ms / DEPARTURES_PER_INTERVAL).min(MAX_PERIOD);
    let now = Instant::now();
    let Some(since_last) = (now - call.cx.started).as_nanos().checked_rem(period.as_nanos()) else { return };
    let wait = period - Duration::from_nanos_u128(since_last);
    if wait > (call.head.deadline - now) / TIMEOUT_DIVISOR {
        return;
    }

    // While a view is held, other writes have to copy what they change.
    call.view = None;
    sleep_until(now + wait).await;
}
