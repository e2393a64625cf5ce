//! Records the use of tokens at regular intervals, and once more when the node stops.

use std::sync::Arc;
use std::time::Duration;

use quartermaster_api::api::Context;
use tokio::time::Instant;

/// The interval. If no token was used for the first time in an hour, nothing is written.
const INTERVAL: Duration = Duration::from_secs(10);
/// How long a node that stops waits for its last record.
const LAST_WAIT: Duration = Duration::from_millis(500);

/// Runs until the task is aborted.
pub(super) async fn run(context: Arc<Context>) {
    loop {
        tokio::time::sleep(INTERVAL).await;
        record(&context, INTERVAL).await;
    }
}

/// Records the uses since the last interval.
pub(super) async fn finish(context: &Context) {
    record(context, LAST_WAIT).await;
}

async fn record(context: &Context, wait: Duration) {
    if let Err(error) = context.access.record_token_use(Instant::now() + wait).await {
        tracing::debug!(%error, "the use of tokens is not recorded yet");
    }
}
