//! Keeps the "last used" time of authentication tokens up to date. Requests only note a use in memory. This task writes
//! those notes to the cluster at regular intervals, and once more when the node stops.

use std::sync::Arc;
use std::time::Duration;

use quartermaster_api::Context;
use tokio::time::Instant;

/// How often token use is recorded. Each token is recorded at most once an hour, so most intervals write nothing.
const INTERVAL: Duration = Duration::from_secs(10);
/// Timeout for recording token use one last time when the node stops.
const FINAL_TIMEOUT: Duration = Duration::from_millis(500);

/// Runs until the task is aborted.
pub(super) async fn run(context: Arc<Context>) {
    loop {
        tokio::time::sleep(INTERVAL).await;
        record(&context, INTERVAL).await;
    }
}

/// Records the uses since the last interval.
pub(super) async fn finish(context: &Context) {
    record(context, FINAL_TIMEOUT).await;
}

async fn record(context: &Context, wait: Duration) {
    if let Err(error) = context.access.record_token_use(Instant::now() + wait).await {
        tracing::debug!(%error, "cannot record token use yet");
    }
}
