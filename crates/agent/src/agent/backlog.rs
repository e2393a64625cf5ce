//! Asks the cluster for what the agent must know to date and to send old usage.
//!
//! Dividing usage among license days needs the cluster's time zone. A report for a day that is already final can only
//! be sent as late usage, which not every cluster accepts. Both facts come with the `headroom` response. Its main
//! purpose is to return the quotas of some slaves, so it is requested here with an empty list.
//!
//! In the nested results, the outer error stops the agent, and the inner one is a failed request that can be retried.

use std::time::Duration;

use quartermaster_client::{Client, ClientError};
use tokio::time::timeout;

use super::{Agent, with_lock};
use crate::error::AgentError;
use crate::machine::now_ms;
use crate::meter::Meter;
use crate::meter::sending::Batch;

/// Maximum time for which the first measurement waits for the cluster's time zone.
const MAX_ZONE_WAIT: Duration = Duration::from_secs(2);

impl<C: Fn() -> Result<Client, ClientError>> Agent<C> {
    /// Tries to learn the cluster's time zone. Without it, old usage needs many more reports.
    pub(super) async fn ask_for_zone(&self) -> Result<(), AgentError> {
        if !with_lock(&self.meter, |meter| meter.needs_zone()).await? {
            return Ok(());
        }

        let response = timeout(MAX_ZONE_WAIT, self.connection.lock().await.headroom(&[])).await;
        let Ok(Ok(headroom)) = response else { return Ok(()) };
        with_lock(&self.meter, move |meter| meter.backlog.learn_zone(&headroom)).await
    }

    /// Returns the next request with pending reports.
    pub(super) async fn pending_batch(&self) -> Result<Result<Batch, ClientError>, AgentError> {
        if with_lock(&self.meter, |meter| meter.has_backlog(now_ms())).await?
            && let Err(error) = self.ask_about_late_usage().await?
        {
            return Ok(Err(error));
        }
        self.with_meter(Meter::begin_sending).await.map(Ok)
    }

    /// Returns the next request with reports that a restored cluster may have lost.
    pub(super) async fn resent_batch(&self) -> Result<Result<Batch, ClientError>, AgentError> {
        if with_lock(&self.meter, |meter| meter.resending.is_some() || meter.kept.to_resend().is_some()).await?
            && let Err(error) = self.ask_about_late_usage().await?
        {
            return Ok(Err(error));
        }
        with_lock(&self.meter, Meter::begin_resending).await.map(Ok)
    }

    async fn ask_about_late_usage(&self) -> Result<Result<(), ClientError>, AgentError> {
        let headroom = match self.connection.lock().await.headroom(&[]).await {
            Ok(headroom) => headroom,
            Err(error) => return Ok(Err(error)),
        };
        with_lock(&self.meter, move |meter| meter.backlog.set_answer(&headroom, now_ms())).await.map(Ok)
    }
}
