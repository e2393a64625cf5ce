//! Tells the cluster that the agent is alive, what is wrong with it, and which gates it enforces.
//!
//! This check-in is sent every minute, and whenever its content changes.

use std::time::Duration;

use quartermaster_client::{Client, ClientError};
use quartermaster_core::domain::gate::agent::MAX_PROBLEM_CHARS;
use quartermaster_core::domain::name::check_new_name;
use quartermaster_core::domain::state::NEWEST_RULES;
use quartermaster_core::domain::stored::words::Word;
use quartermaster_core::projection::source::one_line;
use quartermaster_types::api::AgentCheckIn;
use tokio::time::{Instant, sleep};

use super::{Agent, with_lock};
use crate::config::AgentConfig;
use crate::counter::CounterStatus;
use crate::error::AgentError;

/// Interval between check-ins while nothing changes.
const INTERVAL: Duration = Duration::from_mins(1);
/// Interval at which the agent looks for changes to report.
const TICK: Duration = Duration::from_secs(1);
/// The delay after a failed check-in.
const RETRY_DELAY: Duration = Duration::from_secs(10);

/// Returns the fields of a check-in that never change.
pub(super) fn identity(config: &AgentConfig, id: &str) -> AgentCheckIn {
    if config.host.contains('$') {
        tracing::warn!(host = config.host, "variables in host are not expanded; pass the name with --host");
    }
    // The `host` setting can be any text, but a check-in needs a valid name. The agent's id stands in for an invalid
    // one.
    let host = if check_new_name(NEWEST_RULES, Word::HOST, &config.host).is_ok() { &config.host } else { id };
    AgentCheckIn { host: host.to_owned(), id: id.to_owned(), ephemeral: config.ephemeral, ..AgentCheckIn::default() }
}

impl<C: Fn() -> Result<Client, ClientError>> Agent<C> {
    /// Returns true if this agent checks in. One that only watches files is a slave, whose reports show that it is alive.
    pub(super) const fn checks_in(&self) -> bool {
        self.gate.is_some() || !self.counters.is_empty()
    }

    /// Runs until a blocking task panics.
    pub(super) async fn check_in_loop(&self) -> Result<(), AgentError> {
        let mut last_sent = None;
        let mut due_at = Instant::now();
        let mut is_failing = false;
        loop {
            sleep(TICK).await;
            let check_in = self.condition().await?;
            let is_up_to_date = last_sent.as_ref() == Some(&check_in) && Instant::now() < due_at;
            if is_up_to_date {
                continue;
            }

            let result = self.connection.lock().await.check_in(&check_in).await;
            let was_failing = std::mem::replace(&mut is_failing, result.is_err());
            last_sent = result.is_ok().then_some(check_in);
            due_at = Instant::now() + INTERVAL;
            if let Err(error) = result {
                if !was_failing {
                    tracing::warn!(%error, "cannot check in with the cluster; will retry");
                }
                sleep(error.retry_after().unwrap_or_default().clamp(RETRY_DELAY, INTERVAL)).await;
            }
        }
    }

    /// Checks in before the agent exits. An ephemeral agent asks to be forgotten.
    pub(super) async fn last_check_in(&self) -> Result<(), AgentError> {
        if !self.checks_in() {
            return Ok(());
        }

        let check_in = AgentCheckIn { leaving: self.identity.ephemeral, ..self.condition().await? };
        if let Err(error) = self.connection.lock().await.check_in(&check_in).await {
            tracing::warn!(%error, "cannot check in with the cluster");
        }
        Ok(())
    }

    /// Returns the agent's current problems and gates.
    async fn condition(&self) -> Result<AgentCheckIn, AgentError> {
        let mut counter_problem = self.counters.statuses().await?.iter().find_map(CounterStatus::failure);
        let (mut gate_problem, gates) =
            with_lock(&self.budget, |budget| (budget.problem().cloned(), budget.enforced())).await?;
        // An agent without a gate still asks for quotas. If that fails, the cause is the cluster or the account, which
        // also affects counting, so it is reported as a problem of the counters.
        if self.gate.is_none() {
            counter_problem = counter_problem.or(gate_problem.take());
        }

        let shorten = |problem: String| one_line(&problem).chars().take(MAX_PROBLEM_CHARS).collect::<String>();
        Ok(AgentCheckIn {
            counter_problem: counter_problem.map(shorten),
            gate_problem: gate_problem.map(shorten),
            gates,
            ..self.identity.clone()
        })
    }
}
