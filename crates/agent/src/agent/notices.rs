//! Sends the agent's notices. A notice that no longer applies is sent again as withdrawn.
//!
//! A failure never stops the agent.

use std::time::Duration;

use quartermaster_client::{Client, ClientError};
use quartermaster_core::domain::accounting::notice::MAX_NOTICES_PER_REQUEST;
use quartermaster_types::api::{NoticeReport, SlaveNotice};
use tokio::time::{sleep, timeout};

use super::{Agent, with_lock};
use crate::error::AgentError;
use crate::machine::now_ms;

/// The interval at which the agent looks for new notices.
const INTERVAL: Duration = Duration::from_secs(5);
/// The delay after a request that got no response from a node.
const RETRY_DELAY: Duration = Duration::from_secs(30);
/// The delay after the cluster has refused a request.
const REFUSED_DELAY: Duration = Duration::from_mins(10);
/// Maximum time that `--once` spends on notices. Any that remain are sent by the next run.
const ONCE_TIMEOUT: Duration = Duration::from_secs(10);

impl<C: Fn() -> Result<Client, ClientError>> Agent<C> {
    /// Runs until a blocking task panics.
    pub(super) async fn notice_loop(&self) -> Result<(), AgentError> {
        loop {
            sleep(INTERVAL).await;
            if let Some(error) = self.send_notices().await? {
                let is_refusal = error.node_status().is_some_and(|status| status < 500);
                sleep(if is_refusal { REFUSED_DELAY } else { RETRY_DELAY }).await;
            }
        }
    }

    /// Logs each path with missing data, and tries to send the notices.
    pub(super) async fn send_notices_once(&self) -> Result<(), AgentError> {
        for data in with_lock(&self.meter, |meter| meter.missing_data()).await? {
            tracing::warn!("usage is missing: {data}");
        }
        timeout(ONCE_TIMEOUT, self.send_notices()).await.map_or(Ok(()), |result| result.map(drop))
    }

    /// Sends the notices that the cluster does not have yet. Returns the error if that fails.
    pub(super) async fn send_notices(&self) -> Result<Option<ClientError>, AgentError> {
        let mut unsent = with_lock(&self.meter, |meter| meter.unsent_notices(now_ms())).await?;
        // The cluster limits the number of notices, so withdrawals are sent first to make room.
        unsent.sort_by_key(|notice| !notice.withdrawn);

        let groups = unsent.chunk_by(|left, right| left.withdrawn == right.withdrawn);
        let requests: Vec<_> = groups.flat_map(|group| group.chunks(MAX_NOTICES_PER_REQUEST)).collect();
        for notices in requests {
            let notices = notices.to_vec();
            if let Err(error) = self.report_notices(notices.clone()).await {
                log_failure(&error);
                return Ok(Some(error));
            }
            with_lock(&self.meter, move |meter| meter.notices.mark_sent(&notices, now_ms())).await?;
        }
        Ok(None)
    }

    /// Sends one request.
    async fn report_notices(&self, notices: Vec<SlaveNotice>) -> Result<(), ClientError> {
        let receipt = self.connection.lock().await.report_notices(&NoticeReport { notices }).await?;
        if !receipt.denied.is_empty() {
            tracing::warn!(slaves = ?receipt.denied, "this user may not send notices for these slaves");
        }
        Ok(())
    }
}

/// Warns only if the account has reached its limit. An outage is logged by the reports.
fn log_failure(error: &ClientError) {
    if matches!(error, ClientError::Refused { error, .. } if error.code == "too_many") {
        tracing::warn!(%error, "the cluster has refused notices about missing data; will retry");
    } else {
        tracing::debug!(%error, "cannot send notices; will retry");
    }
}
