//! Asks the cluster for the pools' usage, and keeps the gate up to date.
//!
//! The gate's file and its command each have their own loop, so that neither an unresponsive cluster nor a hanging
//! command delays the reopening at the end of the day.
//!
//! `Budget` derives the teams' states from the headroom that the cluster returns; this module only decides when things
//! run.

use std::time::Duration;

use quartermaster_client::{Client, ClientError};
use quartermaster_types::api::Headroom;
use tokio::time::{Instant, sleep, sleep_until};

use super::{Agent, with_lock};
use crate::budget::command;
use crate::budget::record::Entries;
use crate::config::gate::GateConfig;
use crate::error::AgentError;
use crate::machine::now_ms;
use crate::meter::Meter;

/// Minimum interval between checks for an agent without a gate.
const MIN_CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// Maximum time for which `Retry-After` delays a check.
const MAX_RETRY_DELAY: Duration = Duration::from_mins(10);
/// Interval at which the file and the command catch up with the states. The wall clock is polled because it may jump.
const TICK: Duration = Duration::from_millis(500);
/// The delay before a failed command is retried doubles from the first value to the second.
const COMMAND_BACKOFF: (Duration, Duration) = (Duration::from_secs(1), Duration::from_mins(1));

impl<C: Fn() -> Result<Client, ClientError>> Agent<C> {
    /// Runs until a blocking task panics.
    pub(super) async fn quota_loop(&self) -> Result<(), AgentError> {
        let Some(gate) = &self.gate else { return self.check_loop_without_gate().await };
        tokio::select! {
            biased;
            result = self.check_loop(gate) => result,
            result = self.file_loop() => result,
            result = self.command_loop(gate), if !gate.command.is_empty() => result,
        }
    }

    /// Checks the quotas after each report, or periodically if the agent has counters.
    async fn check_loop_without_gate(&self) -> Result<(), AgentError> {
        loop {
            // An agent with Prometheus counters does not wait for a report. It may have no usage to report, but its
            // check-in should still say if the account cannot report for its slaves.
            if self.counters.is_empty() {
                self.reported.notified().await;
            }
            self.check_quotas().await?;
            sleep(MIN_CHECK_INTERVAL).await;
        }
    }

    /// Checks the quotas and updates the gate once. Fails if there is a gate and it is not working.
    pub(super) async fn check_quotas_once(&self) -> Result<(), AgentError> {
        if self.checks_in() || self.with_meter(|meter| Ok(meter.has_answer)).await? {
            self.check_quotas().await?;
        }

        let Some(gate) = &self.gate else { return Ok(()) };
        let changes = with_lock(&self.budget, |budget| {
            budget.refresh(now_ms());
            budget.changes()
        });
        let changes = changes.await?;
        if !changes.is_empty() && !gate.command.is_empty() {
            self.announce(gate, changes).await?;
        }

        let problem = with_lock(&self.budget, |budget| budget.problem().cloned()).await?;
        problem.map_or(Ok(()), |reason| Err(AgentError::new(format!("cannot update the gate: {reason}"))))
    }

    async fn check_loop(&self, gate: &GateConfig) -> Result<(), AgentError> {
        loop {
            let began = Instant::now();
            let retry_after = self.check_quotas().await?.and_then(|error| error.retry_after()).unwrap_or_default();
            sleep_until(began + gate.check_interval.max(retry_after.min(MAX_RETRY_DELAY))).await;
        }
    }

    /// Asks the cluster for the pools' usage. Returns the error if that fails.
    async fn check_quotas(&self) -> Result<Option<ClientError>, AgentError> {
        let pending = self.with_meter(|meter| Ok(meter.pending_by_slave())).await?;
        let mut response = self.headroom(pending.clone(), Vec::new()).await?;
        if let Ok(headroom) = response.clone() {
            let learn = move |meter: &mut Meter| {
                meter.backlog.learn_zone(&headroom);
                headroom
            };
            let headroom = with_lock(&self.meter, learn).await?;

            // A pattern such as `shop@*` may point to a full pool, while `shop@HOST` is assigned to another. Ask for
            // that slave's pool before closing the team's gate.
            let unconfirmed = with_lock(&self.budget, move |budget| budget.unconfirmed(&headroom)).await?;
            if !unconfirmed.is_empty() {
                response = self.headroom(pending.clone(), unconfirmed).await?;
            }
        }

        let error = response.as_ref().err().cloned();
        let is_urgent = with_lock(&self.budget, move |budget| match response {
            Ok(headroom) => budget.update(headroom, &pending.into_iter().collect(), now_ms()),
            Err(error) => {
                budget.check_failed(&error);
                false
            }
        });
        if is_urgent.await? {
            self.report_now.notify_one();
        }
        Ok(error)
    }

    async fn headroom(
        &self,
        pending_by_slave: Vec<(String, u64)>,
        unconfirmed: Vec<String>,
    ) -> Result<Result<Headroom, ClientError>, AgentError> {
        let slaves =
            with_lock(&self.budget, move |budget| budget.slaves_to_check(&pending_by_slave, &unconfirmed)).await?;
        Ok(self.connection.lock().await.headroom(&slaves).await)
    }

    async fn file_loop(&self) -> Result<(), AgentError> {
        loop {
            sleep(TICK).await;
            with_lock(&self.budget, |budget| budget.refresh(now_ms())).await?;
        }
    }

    async fn command_loop(&self, gate: &GateConfig) -> Result<(), AgentError> {
        let mut failed_changes = Entries::new();
        let (min_backoff, max_backoff) = COMMAND_BACKOFF;
        let mut backoff = min_backoff;
        let mut retry_at = Instant::now();
        loop {
            let changes = with_lock(&self.budget, |budget| budget.changes()).await?;
            // A new change does not wait for the backoff.
            if !changes.is_empty() && (changes != failed_changes || Instant::now() >= retry_at) {
                if self.announce(gate, changes.clone()).await? {
                    failed_changes = Entries::new();
                    backoff = min_backoff;
                } else {
                    failed_changes = changes;
                    retry_at = Instant::now() + backoff;
                    backoff = (backoff * 2).min(max_backoff);
                }
            }
            sleep(TICK).await;
        }
    }

    /// Runs the command for these changes, and returns true if it succeeded.
    async fn announce(&self, gate: &GateConfig, changes: Entries) -> Result<bool, AgentError> {
        let (input, changes) = with_lock(&self.budget, |budget| (budget.begin_command(&changes), changes)).await?;
        let result = match input {
            Ok(input) => command::run(gate, input).await,
            Err(reason) => Err(reason),
        };

        let has_succeeded = result.is_ok();
        with_lock(&self.budget, |budget| budget.end_command(changes, result)).await?;
        Ok(has_succeeded)
    }
}
