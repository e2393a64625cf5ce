//! A simulated agent, which sends the same requests as `agent`.
//!
//! A plain agent reports one host's usage, and asks for its remaining quota after each report. With `--gates`, it acts
//! like an agent with a gate. It then runs three loops: it reports for two teams, polls their quotas, and sends
//! check-ins.
//!
//! Reports are numbered, so that a repeated one counts only once.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use quartermaster_client::{Client, ClientError, Pace, Report, Request, Row, Secret, short_id};
use quartermaster_core::domain::slave::transient::EPOCH_PREFIX;
use quartermaster_types::api::{AgentCheckIn, Timestamp};
use tokio::time::{Instant, sleep_until};
use uuid::Uuid;

use super::Run;
use crate::{Failure, files};

/// How long an agent keeps resending its last report after the run, to learn whether it was counted.
const MAX_FLUSH_TIME: Duration = Duration::from_secs(120);
/// Maximum size of the file of `--hosts`.
const MAX_HOSTS_BYTES: usize = 64 << 20;
/// Maximum usage in one report. It varies, because equal reports would compress better than real ones.
const MAX_REPORT_BYTES: u32 = 1 << 20;
/// The default interval at which an agent with a gate asks for its quotas.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
const CHECK_IN_INTERVAL: Duration = Duration::from_mins(1);
/// The teams in `docs/guides/budgets.md`.
const TEAMS: [&str; 2] = ["web", "shop"];
const HOST_ROLES: [&str; 5] = ["web", "app", "db", "cache", "batch"];

pub(super) struct Host {
    name: String,
    pub(super) token: Secret,
}

pub(super) fn read_hosts(path: &Path, agents: u32) -> Result<Vec<Host>, Failure> {
    let invalid = |reason: String| Failure::usage(format!("invalid file {}: {reason}", path.display()));

    let mut hosts = Vec::new();
    for line in files::read_text(path, MAX_HOSTS_BYTES)?.lines() {
        let words: Vec<&str> = line.split_whitespace().collect();
        let [name, token] = words[..] else {
            return Err(invalid(format!("expected a host name and a token in line {}", hosts.len() + 1)));
        };
        hosts.push(Host { name: name.to_owned(), token: Secret::new(token) });
    }

    if hosts.len() < agents as usize {
        return Err(invalid(format!("expected {agents} hosts, found {}", hosts.len())));
    }
    Ok(hosts)
}

fn random_below(limit: u32) -> u32 {
    Uuid::new_v4().as_fields().0 % limit
}

pub(super) struct Agent<'a> {
    run: &'a Run,
    client: Client,
    host: String,
    slaves: Vec<String>,
}

impl Agent<'_> {
    /// Runs the agent with this number until the end of the run.
    pub(super) async fn simulate(run: &Run, number: u32) -> Result<(), Failure> {
        let options = &run.options;
        // The agents start evenly spread over the warm-up.
        sleep_until(run.start + options.warm_up * number / options.agents).await;

        let host = match run.hosts.get(number as usize) {
            Some(host) => host.name.clone(),
            None => {
                format!("{}-{number}.dc{}.example.com", HOST_ROLES[number as usize % HOST_ROLES.len()], options.run)
            }
        };
        let slaves =
            if options.gates { TEAMS.map(|team| format!("{team}@{host}")).to_vec() } else { vec![host.clone()] };
        let client = run.client(number)?.with_random_start();
        let agent = Agent { run, client, host, slaves };

        if options.gates {
            tokio::try_join!(agent.report_loop(), agent.gate_loop(), agent.check_in_loop())?;
        } else {
            agent.report_loop().await?;
        }

        // Dropping the client would close its connection earlier than a real agent does.
        sleep_until(run.end).await;
        Ok(())
    }

    /// Returns a report for each slave. Its source is a log pipeline's metric if the agent has a gate, and otherwise a
    /// log file.
    fn reports(&self, epoch: &str, sequence: u64) -> Vec<Report> {
        let has_gate = self.run.options.gates;
        let time = Timestamp::from(crate::now()).to_string();
        let source = if has_gate { "log_bytes_total" } else { "/var/log/syslog" };

        let report = |slave: &String| Report {
            slave: slave.clone(),
            epoch: Some(epoch.to_owned()),
            sequence: Some(sequence),
            time: Some(time.clone()),
            rows: vec![Row {
                bytes: u64::from(random_below(MAX_REPORT_BYTES) + 1),
                sourcetype: (!has_gate).then(|| "syslog".to_owned()),
                host: Some(self.host.clone()),
                source: Some(source.to_owned()),
                index: None,
            }],
            ..Report::default()
        };
        self.slaves.iter().map(report).collect()
    }

    async fn report_loop(&self) -> Result<(), Failure> {
        let has_gate = self.run.options.gates;
        // The prefix marks a team's slave as transient, which lets the cluster remove it once it stops reporting.
        let epoch = format!("{}{}", if has_gate { EPOCH_PREFIX } else { "" }, short_id::random());
        // As in the real agent, a team's sequence numbers start at the current time.
        let mut sequence = if has_gate { crate::now().0 } else { 1 };

        let mut is_routine = false;
        loop {
            let next = self.deliver(&self.reports(&epoch, sequence), is_routine).await?;
            is_routine = !has_gate;
            if !has_gate {
                self.check_quotas().await?;
            }
            if next >= self.run.end {
                return Ok(());
            }

            sequence += 1;
            sleep_until(next).await;
        }
    }

    /// Sends reports until they are counted, and returns the time at which the cluster wants the next ones.
    async fn deliver(&self, reports: &[Report], is_routine: bool) -> Result<Instant, Failure> {
        let mut pace = Pace::default();
        // A real agent skips clusters that a restore has superseded. A simulated one knows of none.
        let clusters_to_skip = Arc::default();
        loop {
            let request = Request::report(reports).key(short_id::random());
            let request = if is_routine { request.routine() } else { request };
            let delivery = Box::pin(self.client.deliver_usage(request, reports.len(), &clusters_to_skip)).await;
            let response = delivery.map(|delivery| delivery.response);
            let next = Instant::now() + pace.after(&response);

            match response {
                Ok(response) => {
                    if let Some(refused) = response.results.iter().find(|result| !result.is_counted()) {
                        let reason = refused.reason.as_deref().unwrap_or_default();
                        return Err(Failure::refused(format!("a report was not counted: {reason}")));
                    }

                    let mut outcome = self.run.outcome.borrow_mut();
                    outcome.reports += reports.len() as u64;
                    outcome.reported_bytes += reports.iter().map(|report| report.rows[0].bytes).sum::<u64>();
                    return Ok(next);
                }
                Err(error) if error.is_denied() || next > self.run.end + MAX_FLUSH_TIME => return Err(error.into()),
                Err(_) => self.run.outcome.borrow_mut().resent_reports += reports.len() as u64,
            }
            sleep_until(next).await;
        }
    }

    async fn gate_loop(&self) -> Result<(), Failure> {
        let mut next = Instant::now();
        while next < self.run.end {
            sleep_until(next).await;
            let began = Instant::now();
            next = began + CHECK_INTERVAL.max(self.check_quotas().await?);
        }
        Ok(())
    }

    async fn check_in_loop(&self) -> Result<(), Failure> {
        let check_in = AgentCheckIn { host: self.host.clone(), id: short_id::random(), ..AgentCheckIn::default() };
        // The first check-in comes after a random delay. A real agent's check-ins are not in step with its other
        // requests either, so they share a connection only by chance.
        let mut next = Instant::now() + CHECK_IN_INTERVAL * random_below(1_000) / 1_000;
        while next < self.run.end {
            sleep_until(next).await;
            let result = Box::pin(self.client.send(Request::check_in_agent(&check_in).key(short_id::random()))).await;
            self.count_check(result.err())?;
            next = Instant::now() + CHECK_IN_INTERVAL;
        }
        Ok(())
    }

    /// Asks for the remaining quotas. Returns the delay that an overloaded node has asked for, or zero.
    async fn check_quotas(&self) -> Result<Duration, Failure> {
        self.count_check(Box::pin(self.client.headroom(&self.slaves)).await.err())
    }

    /// Counts a request for quotas or a check-in, and returns the delay that an overloaded node has asked for.
    fn count_check(&self, error: Option<ClientError>) -> Result<Duration, Failure> {
        let mut outcome = self.run.outcome.borrow_mut();
        let Some(error) = error else {
            outcome.checks += 1;
            return Ok(Duration::ZERO);
        };

        outcome.failed_checks += 1;
        if error.is_denied() { Err(error.into()) } else { Ok(error.retry_after().unwrap_or_default()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_agent_needs_a_host_and_a_token_and_errors_show_no_token() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let read = |text: &str| {
            std::fs::write(file.path(), text).unwrap();
            read_hosts(file.path(), 2).map_err(|failure| failure.message)
        };

        let hosts = read("a first\nb second\n").unwrap();
        assert_eq!((hosts[1].name.as_str(), hosts[1].token.expose()), ("b", "second"));
        for (text, reason) in [("a secret\n", "expected 2 hosts, found 1"), ("a b\nsecret\n", "in line 2")] {
            assert!(
                read(text).is_err_and(|message| message.ends_with(reason) && !message.contains("secret")),
                "{text}"
            );
        }
    }
}
