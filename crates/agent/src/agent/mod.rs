//! The agent's main loops, for measuring, reporting and checking quotas. Each can also be run for a single iteration.
//!
//! The loops share the `Meter`, which measures log files and counters, and stores the usage in the spool. The report
//! loop seals that usage into numbered reports, and sends them until the cluster acknowledges them. Other loops update
//! the gate, send check-ins and notices, and read sources.

mod backlog;
mod check_in;
mod counters;
mod identity;
mod notices;
mod probes;
mod quotas;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quartermaster_client::{Acknowledged, Client, ClientError, Pace, Reports};
use quartermaster_types::api::AgentCheckIn;
use quartermaster_types::quantity::counted;
use tokio::sync::Notify;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout};

use crate::agent::counters::Counters;
use crate::budget::Budget;
use crate::config::AgentConfig;
use crate::config::gate::GateConfig;
use crate::error::AgentError;
use crate::machine::{blocking, now_ms, random};
use crate::meter::sending::{Batch, ResponseOutcome};
use crate::meter::{MeasureResult, Meter};
use crate::send::{Connection, login};
use crate::source::mirror::MirroredSource;
use crate::source::{Reader, watch};
use crate::spool::disk::Disk;

/// Time that a stopping agent spends delivering its last reports. Undelivered reports stay in the spool.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);
/// The part of that time in which it may unpack archives. The others stay in their queue.
const STOP_UNPACKING_TIMEOUT: Duration = Duration::from_secs(5);
/// Interval between checks for a new credential while the cluster rejects the current one.
const CREDENTIAL_CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// Maximum number of immediate retries with `once`. A refused report may need one for each remedy: submitting it for a
/// day that is already closed, counting it toward today instead, and giving it a new sequence number.
const MAX_ONCE_RETRIES: u32 = 3;

/// An agent with its state directory open.
#[derive(Debug)]
pub struct Agent<C> {
    meter: Arc<Mutex<Meter>>,
    scan_interval: Duration,
    /// False if the agent only reads sources, in which case it does not act as a slave.
    measures: bool,
    counters: Counters,
    budget: Arc<Mutex<Budget>>,
    gate: Option<GateConfig>,
    /// The `host` setting; `None` if the agent uses the machine's current name.
    configured_host: Option<String>,
    /// The fields that all check-ins share.
    identity: AgentCheckIn,
    metrics_listen: Option<SocketAddr>,
    /// Signals that the cluster has responded to a report.
    reported: Notify,
    /// Ends the wait for the next report.
    report_now: Notify,
    sources: Vec<Reader>,
    disk: Disk,
    connection: tokio::sync::Mutex<Connection<C>>,
}

impl<C: Fn() -> Result<Client, ClientError>> Agent<C> {
    /// Opens the state directory, or creates it. `connect` makes a client; it is called again when the credential is
    /// rejected and its file has changed.
    ///
    /// # Errors
    /// Fails if the directory cannot be used, or is in use by another agent.
    pub fn open(config: AgentConfig, connect: C) -> Result<Agent<C>, AgentError> {
        let directory = config.state_dir.display();
        std::fs::create_dir_all(&config.state_dir)
            .map_err(|error| AgentError::new(format!("cannot create {directory}: {error}")))?;
        let (mut meter, id) = identity::open_meter(&config)?;
        let state = meter.state();
        tracing::info!(
            slave = state.slave,
            epoch = state.epoch,
            files = state.files.len(),
            pending_reports = state.sealed.len(),
            state_dir = %directory,
            "agent started"
        );

        let identity = check_in::identity(&config, &id);
        let disk = meter.spool.disk().clone();
        let measures = !config.watches.is_empty() || !config.counters.is_empty();
        let sources = Reader::all(config.sources)?;
        let team_host = config.counters.iter().find(|counter| counter.has_teams()).map(|counter| &*counter.label.host);
        let budget = Budget::open(disk.clone(), config.gate.clone(), team_host, now_ms())?;
        let counters = Counters::open(config.counters.clone(), &disk)?;
        meter.configure_counters(&config.counters)?;

        Ok(Agent {
            meter: Arc::new(Mutex::new(meter)),
            scan_interval: config.scan_interval,
            measures,
            counters,
            budget: Arc::new(Mutex::new(budget)),
            gate: config.gate,
            configured_host: (!config.is_default_host).then_some(config.host),
            identity,
            metrics_listen: config.metrics_listen,
            reported: Notify::new(),
            report_now: Notify::new(),
            sources,
            connection: tokio::sync::Mutex::new(Connection::new(connect, disk.clone(), config.credential_files)),
            disk,
        })
    }

    #[cfg(test)]
    pub(crate) fn limit_unpacking(&self, limits: crate::scan::archives::Limits) {
        self.meter.lock().limit_unpacking(limits);
    }

    /// Returns the sources that have a `mirror_key`. The caller runs their mirrors.
    pub fn mirrored_sources(&self) -> impl Iterator<Item = Arc<MirroredSource>> {
        self.sources.iter().filter_map(|reader| reader.mirror.clone())
    }

    /// Reads those sources, so that their mirrors can run before [`Agent::once`] reports the results.
    pub async fn read_mirrored_sources(&self) {
        watch::once_for_mirrors(&self.sources, &self.disk, &self.connection).await;
    }

    /// Measures and reports until `stop` completes, then does both once more.
    ///
    /// # Errors
    /// Fails if the spool's state on disk is unknown after a failed sync. The next start reads it from disk.
    /// Also fails if the port for probes cannot be opened.
    pub async fn run(&self, stop: impl Future<Output = ()>) -> Result<(), AgentError> {
        let listener = probes::listen(self.metrics_listen).await?;
        self.prepare().await?;

        let work = async {
            self.measure().await?;
            tokio::select! {
                biased;
                result = self.measure_loop() => result,
                result = self.report_loop() => result,
            }
        };

        // A fixed order of polling lets a simulation be replayed.
        tokio::select! {
            biased;
            () = stop => {}
            result = work, if self.measures => return result,
            result = self.scrape_loop() => return result,
            result = Box::pin(self.quota_loop()), if self.measures => return result,
            result = Box::pin(self.check_in_loop()), if self.checks_in() => return result,
            result = Box::pin(self.notice_loop()), if self.measures => return result,
            () = Box::pin(self.serve_probes(listener)) => {}
            () = watch::run(&self.sources, &self.disk, &self.connection) => {}
        }

        let last_round = async {
            let unpack_until = Instant::now() + STOP_UNPACKING_TIMEOUT;
            self.scrape_all().await?;
            let delivered = self.count_all(Some(unpack_until)).await;
            if self.identity.ephemeral {
                self.last_check_in().await?;
            }
            if delivered.is_ok() {
                Box::pin(self.send_notices()).await?;
            }
            if self.identity.ephemeral && delivered == Ok(MeasureResult::All) {
                Box::pin(self.retire_slave()).await?;
            }
            delivered
        };
        match timeout(STOP_TIMEOUT, last_round).await {
            Ok(Ok(MeasureResult::All)) => tracing::info!("agent stopped; all reports were counted"),
            Ok(Ok(_)) => tracing::warn!("agent stopped; the remaining archives are counted after the next start"),
            Ok(Err(error)) => tracing::warn!(%error, "agent stopped; uncounted reports remain in the spool"),
            Err(_) => tracing::warn!("agent stopped; uncounted reports remain in the spool"),
        }
        Ok(())
    }

    /// Measures and reads the sources once, and returns when the cluster has everything.
    ///
    /// # Errors
    /// Fails if the cluster did not count every report, a counter or a source was not read, the gate was not
    /// updated, or the spool failed.
    pub async fn once(&self) -> Result<(), AgentError> {
        self.prepare().await?;
        let scraped = match self.scrape_all().await? {
            0 => Ok(()),
            failed => Err(AgentError::new(format!("cannot scrape {}", counted(failed as u64, "counter")))),
        };

        // Every step runs even if an earlier one has failed, and the first error is returned.
        let delivered = Box::pin(self.count_once()).await;
        let quotas_checked = Box::pin(self.check_quotas_once()).await;
        self.last_check_in().await?;
        let sources_read = watch::once(&self.sources, &self.disk, &self.connection).await;
        delivered.and(scraped).and(quotas_checked).and(sources_read)
    }

    /// Measures and reports all usage. If that made no report, tells the cluster that the slave is still alive. Then
    /// sends the notices about missing data.
    async fn count_once(&self) -> Result<(), AgentError> {
        let first_sequence = with_lock(&self.meter, |meter| meter.state().next).await?;
        let delivered = self.count_all(None).await.map(drop);

        let is_idle =
            with_lock(&self.meter, move |meter| meter.is_slave && meter.state().next == first_sequence).await?;
        if delivered.is_ok() && is_idle {
            self.show_sign_of_life().await?;
        }
        self.send_notices_once().await?;

        // This follows the notices, or the new epoch would look like an earlier agent's report of the same content.
        if delivered.is_ok() && self.measures {
            let has_measured = true;
            self.renew_epochs(has_measured).await?;
            Box::pin(self.send_empty_reports()).await?;
        }
        delivered
    }

    /// Measures everything, and sends reports until the cluster has counted them all. Returns `Unpacking` if archives
    /// were left at `unpack_until`, and otherwise `All`.
    async fn count_all(&self, unpack_until: Option<Instant>) -> Result<MeasureResult, AgentError> {
        if !self.measures && self.with_meter(|meter| Ok(meter.state().pending_bytes() == 0)).await? {
            return Ok(MeasureResult::All);
        }

        // A full spool pauses measuring, so measure again once its reports have been counted.
        let mut measured = MeasureResult::Full;
        while measured == MeasureResult::Full {
            measured = self.measure().await?;
            if measured == MeasureResult::Unpacking {
                // The live logs are reported first. The archives are measured even if that fails, because rotation may
                // delete them before the cluster is back.
                let sent = self.send_all().await;
                measured = self.measure_with_archives(unpack_until).await?;
                sent?;
            }
            self.send_all().await?;
        }

        // If there was nothing to send, an empty request shows whether the cluster was restored and has lost reports.
        if self.with_meter(|meter| Ok(!meter.has_answer && meter.has_reason_to_ask())).await? {
            let batch = self.with_meter(Meter::begin_sending).await?;
            match self.send(batch).await? {
                Ok(_) => self.send_all().await?,
                Err(error) => {
                    let must_resend = self.with_meter(|meter| Ok(meter.kept.to_resend().is_some())).await?;
                    if must_resend {
                        return Err(AgentError::Client(error));
                    }
                    tracing::debug!(%error, "cannot check whether the cluster was restored");
                }
            }
        }
        Ok(measured)
    }

    /// Sends all pending reports and waits until the cluster has counted them.
    async fn send_all(&self) -> Result<(), AgentError> {
        let flush_all = true;
        self.with_meter(move |meter| meter.seal(now_ms(), flush_all)).await?;
        let mut retries = 0;
        loop {
            let mut batch = self.pending_batch().await?.map_err(AgentError::Client)?;
            if batch.reports.is_empty() {
                batch = self.resent_batch().await?.map_err(AgentError::Client)?;
            }
            if batch.reports.is_empty() {
                let has_no_pending = self.with_meter(|meter| Ok(meter.state().is_settled())).await?;
                return if has_no_pending { Ok(()) } else { Err(AgentError::new("cannot write to the spool")) };
            }

            let (_, outcome) = self.send(batch).await?.map_err(AgentError::Client)?;
            retries = if outcome == ResponseOutcome::All { 0 } else { retries + 1 };
            if retries > MAX_ONCE_RETRIES {
                return Err(AgentError::new("the cluster did not count every report"));
            }
        }
    }

    async fn measure_loop(&self) -> Result<(), AgentError> {
        let mut rounds = interval(self.scan_interval);
        rounds.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            rounds.tick().await;
            self.measure_with_archives(None).await?;
        }
    }

    /// Measures until no archive is left to unpack, or until the deadline.
    async fn measure_with_archives(&self, deadline: Option<Instant>) -> Result<MeasureResult, AgentError> {
        while deadline.is_none_or(|deadline| Instant::now() < deadline) {
            let measured = self.measure().await?;
            if measured != MeasureResult::Unpacking {
                return Ok(measured);
            }
        }
        Ok(MeasureResult::Unpacking)
    }

    /// Measures all plain files, and as much of the archives as those scans may unpack.
    async fn measure(&self) -> Result<MeasureResult, AgentError> {
        loop {
            let measured = self.with_meter(|meter| meter.measure(now_ms())).await?;
            if measured != MeasureResult::More {
                return Ok(measured);
            }
        }
    }

    /// Seals and sends reports at the interval that the cluster asks for. Any time between them is used for resending.
    async fn report_loop(&self) -> Result<(), AgentError> {
        let mut pace = Pace::with_random(|| random().as_bytes()[0]);
        let mut last_error = String::new();
        let mut next_heartbeat = Instant::now();
        // True while the agent has no gate, and has caught up with its reports.
        let mut is_routine = false;
        let mut next_host_check = Instant::now() + identity::HOST_CHECK_INTERVAL;
        self.connection.lock().await.client().map_err(AgentError::Client)?;

        loop {
            let login_backoff = self.connection.lock().await.wait();
            if let Some(wait) = login_backoff {
                sleep(wait.min(CREDENTIAL_CHECK_INTERVAL)).await;
                continue;
            }

            if Instant::now() >= next_host_check {
                Box::pin(self.check_host_name()).await?;
                next_host_check = Instant::now() + identity::HOST_CHECK_INTERVAL;
            }
            let has_measured = true;
            self.renew_epochs(has_measured).await?;

            // In a heartbeat round, the slaves of idle teams may get empty reports as a sign of life. Such rounds are
            // at least half a report interval apart, so that rounds in quick succession do not repeat those reports.
            let heartbeat = Instant::now() >= next_heartbeat;
            if heartbeat {
                Box::pin(self.ask_for_forgotten_indexers()).await?;
            }
            self.with_meter(move |meter| {
                let flush_all = false;
                meter.seal(now_ms(), flush_all).and_then(|()| meter.seal_teams(now_ms(), heartbeat))
            })
            .await?;

            let sent = match self.pending_batch().await? {
                Ok(batch) => {
                    let is_worth_sending =
                        !batch.reports.is_empty() || self.with_meter(|meter| Ok(meter.has_reason_to_ask())).await?;
                    if !is_worth_sending {
                        // Nothing has failed, but the backoff for failures also paces these idle rounds.
                        self.pause(pace.failed(None)).await;
                        continue;
                    }
                    self.send_as(batch, is_routine).await?
                }
                Err(error) => Err(error),
            };

            let wait = match sent {
                Ok((response, outcome)) => {
                    log_recovery(&mut last_error);
                    let has_pending = self.with_meter(|meter| Ok(!meter.state().is_settled())).await?;
                    is_routine = self.gate.is_none() && !has_pending;
                    let report_interval = pace.after(&Ok(response));
                    if heartbeat {
                        next_heartbeat = Instant::now() + report_interval / 2;
                    }
                    self.reported.notify_one();
                    let wait = match outcome {
                        ResponseOutcome::All if has_pending => Duration::ZERO,
                        ResponseOutcome::All => report_interval,
                        ResponseOutcome::Retry => pace.failed(None),
                    };
                    self.resend_for(wait).await?
                }
                Err(error) => {
                    log_failure(&mut last_error, &error);
                    // A rejected login has its own backoff.
                    if login::is_refused(&error) {
                        continue;
                    }
                    begin_backoff(&mut pace, &error).await
                }
            };
            self.pause(wait).await;
        }
    }

    /// Sleeps, unless a gate needs an early report.
    async fn pause(&self, wait: Duration) {
        tokio::select! {
            biased;
            () = sleep(wait) => {}
            () = self.report_now.notified() => {}
        }
    }

    /// Resends reports that a restored cluster may have lost, for at most `wait`. Returns the remaining time.
    async fn resend_for(&self, wait: Duration) -> Result<Duration, AgentError> {
        let deadline = Instant::now() + wait;
        loop {
            let is_last = match self.resent_batch().await? {
                Ok(batch) => {
                    batch.reports.is_empty() || !matches!(self.send(batch).await?, Ok((_, ResponseOutcome::All)))
                }
                Err(_) => true,
            };
            let remaining = deadline.saturating_duration_since(Instant::now());
            if is_last || remaining.is_zero() {
                return Ok(remaining);
            }
        }
    }

    /// Sends reports, and processes the response. The inner error is a failed request, which does not stop the agent.
    async fn send(&self, batch: Batch) -> Result<Result<(Acknowledged, ResponseOutcome), ClientError>, AgentError> {
        let is_routine = false;
        self.send_as(batch, is_routine).await
    }

    /// Like [`Agent::send`], but a node may delay routine reports briefly.
    async fn send_as(
        &self,
        batch: Batch,
        is_routine: bool,
    ) -> Result<Result<(Acknowledged, ResponseOutcome), ClientError>, AgentError> {
        let reports = match &batch.backlog[..] {
            [] if is_routine => Reports::Routine(&batch.reports),
            [] => Reports::Ordinary(&batch.reports),
            backlog => Reports::Backlog(backlog),
        };
        let sent = self.connection.lock().await.report(reports, &batch.left).await;
        match sent {
            Ok(delivery) => {
                let handle =
                    move |meter: &mut Meter| Ok((meter.handle_response(&batch, &delivery, now_ms())?, delivery));
                let (outcome, delivery) = self.with_meter(handle).await?;
                Ok(Ok((delivery.response, outcome)))
            }
            Err(error) => {
                let failed = error.clone();
                self.with_meter(move |meter| meter.sending_failed(&batch, &failed)).await?;
                Ok(Err(error))
            }
        }
    }

    /// Runs `work` with the meter on a thread that may block on disk I/O.
    async fn with_meter<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Meter) -> Result<T, AgentError> + Send + 'static,
    ) -> Result<T, AgentError> {
        with_lock(&self.meter, work).await?
    }
}

/// Runs `work` with a shared value on a thread that may block on disk I/O.
async fn with_lock<S: Send + 'static, T: Send + 'static>(
    shared: &Arc<Mutex<S>>,
    work: impl FnOnce(&mut S) -> T + Send + 'static,
) -> Result<T, AgentError> {
    let shared = Arc::clone(shared);
    // The meter's in-memory state is updated last, so it is still consistent after a panic.
    let work = move || work(&mut shared.lock());
    blocking(work).await.map_err(AgentError::new)
}

/// Waits for as long as the cluster has asked, and returns the rest of the backoff, which a gate may cut short.
async fn begin_backoff(pace: &mut Pace, error: &ClientError) -> Duration {
    let wait = pace.failed(error.retry_after());
    let required_wait = error.retry_after().unwrap_or_default().min(wait);
    sleep(required_wait).await;
    wait - required_wait
}

fn log_failure(last_error: &mut String, error: &ClientError) {
    let text = error.to_string();
    if *last_error != text {
        let tried: Vec<String> = error.tried().iter().map(|tried| format!("{}: {}", tried.node, tried.why)).collect();
        tracing::warn!(error = text, ?tried, "cannot send reports; they remain in the spool");
        *last_error = text;
    }
}

fn log_recovery(last_error: &mut String) {
    if !last_error.is_empty() {
        last_error.clear();
        tracing::info!("the cluster is accepting reports again");
    }
}
