//! The slave agent: measures what is appended to files and reports each byte exactly once, also after crashes.
//!
//! A scan (`tailer`) yields the new offset of every file and the report rows for the difference. Both are written to
//! the `spool` in one synced write. A report keeps its epoch and sequence until the cluster confirms that it is
//! counted, and is sent again after a crash, a timeout or an unclear response. The agent reads only as much of a file
//! as it needs to recognize it and to find its holes, and never sends a file's content. Only license usage logs
//! (`usage_log`) are read line by line.

mod config;
mod connection;
mod contents;
mod disk;
mod file;
mod frames;
mod glob;
mod holes;
mod kept;
mod known_cluster;
mod listings;
mod login;
mod meter;
mod names;
mod notices;
mod observations;
mod open_files;
mod pattern;
mod resending;
mod scan_result;
mod sending;
mod spool;
mod state;
mod tailer;
mod usage_log;
mod walk;
mod watched;

#[cfg(test)]
mod age_test;
#[cfg(test)]
mod crash_test;
#[cfg(test)]
mod files_test;
#[cfg(test)]
mod fixture_test;
#[cfg(test)]
mod people_test;
#[cfg(test)]
mod race_test;
#[cfg(test)]
mod restore_test;
#[cfg(test)]
mod run_test;
#[cfg(test)]
mod sending_test;
#[cfg(test)]
mod spool_test;
#[cfg(test)]
mod tailer_test;

use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout};

pub use config::{AgentConfig, AgentSettings, Existing, Watch, WatchSettings};
pub use usage_log::WatchFormat;

use crate::client::{Acknowledged, Client, ClientError, Pace};
use connection::Connection;
use disk::Disk;
use kept::Kept;
use meter::{MeasureResult, Meter};
use sending::{Batch, SettleResult, fresh_name};
use spool::Spool;

/// How long a stopping agent tries to deliver its last reports. What is not counted by then stays in the spool.
const STOP_PATIENCE: Duration = Duration::from_secs(10);
/// How often the agent looks for a new credential while the cluster refuses the one it has.
const CREDENTIAL_CHECK: Duration = Duration::from_secs(5);
/// How often reports are sent again at once with `once`: without their time if they are too old, and in a new epoch if
/// their sequences were taken.
const ONCE_RETRIES: u32 = 2;

/// Why an agent stops.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AgentError {
    /// It cannot start or continue.
    #[error("{0}")]
    Failed(String),
    /// Its configuration is missing, unreadable or wrong.
    #[error("{0}")]
    Config(String),
    /// The cluster did not count everything; only with `once`.
    #[error("{0}")]
    Client(ClientError),
}

impl AgentError {
    fn new(why: impl std::fmt::Display) -> AgentError {
        AgentError::Failed(why.to_string())
    }

    fn config(why: impl std::fmt::Display) -> AgentError {
        AgentError::Config(why.to_string())
    }
}

/// A summary of an agent's state directory.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct AgentStatus {
    /// The slave's GUID.
    pub slave: String,
    /// The slave's current epoch.
    pub epoch: String,
    /// The sequence of the next report.
    pub next_sequence: u64,
    /// How many files are tracked.
    pub files: usize,
    /// Reports that are not yet acknowledged.
    pub pending_reports: usize,
    /// Bytes that are measured but not yet acknowledged.
    pub pending_bytes: u64,
    /// Bytes that the cluster has counted since the spool was created.
    pub counted_bytes: u64,
    /// Bytes that the cluster will never count.
    pub set_aside_bytes: u64,
    /// Counted reports that are kept, because no backup of the cluster covers them yet.
    pub kept_reports: usize,
    /// The bytes in these reports.
    pub kept_bytes: u64,
}

/// Reads the summary of a state directory; works while an agent uses it.
///
/// # Errors
/// If there is no spool, or it is damaged.
pub fn status(state_dir: &Path) -> Result<AgentStatus, AgentError> {
    let disk = Disk::new(state_dir);
    let state = spool::peek(&disk)?
        .ok_or_else(|| AgentError::new(format!("there is no agent's spool in {}", state_dir.display())))?;
    let (kept_reports, kept_bytes) = Kept::open(disk, 0, 0).totals();
    Ok(AgentStatus {
        kept_reports,
        kept_bytes,
        next_sequence: state.next,
        files: state.files.values().filter(|tracked| tracked.gone_ms.is_none()).count(),
        pending_reports: state.slaves().map(|(_, slave)| slave.sealed.len() + usize::from(slave.open.is_some())).sum(),
        pending_bytes: state.pending_bytes(),
        counted_bytes: state.slaves().map(|(_, slave)| slave.counted_bytes).sum(),
        set_aside_bytes: state.slaves().map(|(_, slave)| slave.set_aside_bytes).sum(),
        slave: state.slave,
        epoch: state.epoch,
    })
}

/// An agent with its state directory open.
#[derive(Debug)]
pub struct Agent<C> {
    meter: Arc<Mutex<Meter>>,
    scan_interval: Duration,
    connection: tokio::sync::Mutex<Connection<C>>,
}

impl<C: Fn() -> Result<Client, ClientError>> Agent<C> {
    /// Opens the state directory, or creates it. `connect` makes a client; it is called again when the credential is
    /// rejected and its file has changed.
    ///
    /// # Errors
    /// If the directory cannot be used, is in use by another agent, or belongs to another slave.
    pub fn open(config: AgentConfig, connect: C) -> Result<Agent<C>, AgentError> {
        let directory = config.state_dir.display();
        std::fs::create_dir_all(&config.state_dir)
            .map_err(|error| AgentError::new(format!("cannot create {directory}: {error}")))?;
        let spool = Spool::open(Disk::new(&config.state_dir), config.slave.as_deref(), fresh_name)?;
        let state = spool.state();
        tracing::info!(
            slave = state.slave,
            epoch = state.epoch,
            files = state.files.len(),
            pending_reports = state.sealed.len(),
            state_dir = %directory,
            "the agent has started"
        );
        let disk = spool.disk().clone();
        let meter = Meter::new(spool, config.watches, config.pool, config.spool_bytes);
        Ok(Agent {
            meter: Arc::new(Mutex::new(meter)),
            scan_interval: config.scan_interval,
            connection: tokio::sync::Mutex::new(Connection::new(connect, disk, config.credential_files)),
        })
    }

    /// Measures and reports until `stop` completes, then does both once more.
    ///
    /// # Errors
    /// If the spool's state on disk is unknown after a failed sync. The next start reads it from disk.
    pub async fn run(&self, stop: impl Future<Output = ()>) -> Result<(), AgentError> {
        let work = async {
            self.measure().await?;
            tokio::select! {
                ended = self.measure_loop() => ended,
                ended = self.report_loop() => ended,
            }
        };
        tokio::select! {
            ended = work => return ended,
            () = stop => {}
        }
        match timeout(STOP_PATIENCE, self.once()).await {
            Ok(Ok(())) => tracing::info!("the agent has stopped; every report is counted"),
            Ok(Err(error)) => tracing::warn!(%error, "the agent has stopped; uncounted reports stay in the spool"),
            Err(_) => tracing::warn!("the agent has stopped; uncounted reports stay in the spool"),
        }
        Ok(())
    }

    /// Measures once, and returns when the cluster has counted everything.
    ///
    /// # Errors
    /// If the cluster did not count every report, or the spool failed.
    pub async fn once(&self) -> Result<(), AgentError> {
        // with a full spool there is more to measure when all of it is counted
        while self.measure().await? == MeasureResult::Full {
            self.send_all().await?;
        }
        self.send_all().await?;
        if self.with_meter(|meter| Ok(!meter.has_answer && meter.has_reason_to_ask())).await? {
            let batch = self.with_meter(Meter::begin_sending).await?;
            match self.send(batch).await? {
                Ok(_) => self.send_all().await?,
                Err(error) if self.with_meter(|meter| Ok(meter.kept.to_resend().is_some())).await? => {
                    return Err(AgentError::Client(error));
                }
                Err(error) => tracing::debug!(%error, "cannot ask whether the cluster was restored"),
            }
        }
        Ok(())
    }

    /// Sends what is measured, and returns when the cluster has counted it.
    async fn send_all(&self) -> Result<(), AgentError> {
        self.with_meter(|meter| meter.seal(now_ms(), true)).await?;
        let mut retries = 0;
        loop {
            let mut batch = self.with_meter(Meter::begin_sending).await?;
            if batch.reports.is_empty() {
                batch = self.with_meter(|meter| Ok(meter.begin_resending())).await?;
            }
            if batch.reports.is_empty() {
                let done = self.with_meter(|meter| Ok(meter.state().is_settled())).await?;
                return if done { Ok(()) } else { Err(AgentError::new("the spool cannot be written")) };
            }
            let (_, settled) = self.send(batch).await?.map_err(AgentError::Client)?;
            retries = if settled == SettleResult::All { 0 } else { retries + 1 };
            if retries > ONCE_RETRIES {
                return Err(AgentError::new("the cluster did not count every report"));
            }
        }
    }

    async fn measure_loop(&self) -> Result<(), AgentError> {
        let mut rounds = interval(self.scan_interval);
        rounds.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            rounds.tick().await;
            self.measure().await?;
        }
    }

    async fn measure(&self) -> Result<MeasureResult, AgentError> {
        loop {
            let measured = self.with_meter(|meter| meter.measure(now_ms())).await?;
            if measured != MeasureResult::More {
                return Ok(measured);
            }
        }
    }

    async fn report_loop(&self) -> Result<(), AgentError> {
        let mut pace = Pace::default();
        let mut last_error = String::new();
        self.connection.lock().await.client().map_err(AgentError::Client)?;
        loop {
            let refused = self.connection.lock().await.wait();
            if let Some(wait) = refused {
                sleep(wait.min(CREDENTIAL_CHECK)).await;
                continue;
            }
            self.with_meter(|meter| meter.seal(now_ms(), false)).await?;
            let batch = self.with_meter(Meter::begin_sending).await?;
            if batch.reports.is_empty() && !self.with_meter(|meter| Ok(meter.has_reason_to_ask())).await? {
                sleep(pace.failed(None)).await;
                continue;
            }
            let wait = match self.send(batch).await? {
                Ok((response, settled)) => {
                    log_recovery(&mut last_error);
                    let left = self.with_meter(|meter| Ok(!meter.state().is_settled())).await?;
                    let asked = pace.after(&Ok(response));
                    let wait = match settled {
                        SettleResult::All if left => Duration::ZERO,
                        SettleResult::All => asked,
                        SettleResult::Retry => pace.failed(None),
                    };
                    self.resend_for(wait).await?
                }
                Err(error) => {
                    log_failure(&mut last_error, &error);
                    // a refused login has its own time to wait
                    if login::is_refused(&error) { Duration::ZERO } else { pace.failed(error.retry_after()) }
                }
            };
            sleep(wait).await;
        }
    }

    /// Sends reports again that a restored cluster may have lost, at most until new ones are due after `wait`. Returns
    /// how much of that time is left.
    async fn resend_for(&self, wait: Duration) -> Result<Duration, AgentError> {
        let until = Instant::now() + wait;
        loop {
            let batch = self.with_meter(|meter| Ok(meter.begin_resending())).await?;
            let is_last = batch.reports.is_empty() || !matches!(self.send(batch).await?, Ok((_, SettleResult::All)));
            let left = until.saturating_duration_since(Instant::now());
            if is_last || left.is_zero() {
                return Ok(left);
            }
        }
    }

    /// Sends reports, and processes the response.
    async fn send(&self, batch: Batch) -> Result<Result<(Acknowledged, SettleResult), ClientError>, AgentError> {
        let sent = self.connection.lock().await.report(&batch.reports, &batch.left).await;
        match sent {
            Ok(delivery) => {
                let settle = move |meter: &mut Meter| Ok((meter.settle(&batch, &delivery, now_ms())?, delivery));
                let (settled, delivery) = self.with_meter(settle).await?;
                Ok(Ok((delivery.response, settled)))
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
        let meter = Arc::clone(&self.meter);
        // the state changes last, so a panic leaves it consistent
        let work = move || work(&mut meter.lock().unwrap_or_else(PoisonError::into_inner));
        tokio::task::spawn_blocking(work).await.map_err(AgentError::new)?
    }
}

fn log_failure(last_error: &mut String, error: &ClientError) {
    let text = error.to_string();
    if *last_error != text {
        let tried: Vec<String> = error.tried().iter().map(|tried| format!("{}: {}", tried.node, tried.why)).collect();
        tracing::warn!(error = text, ?tried, "cannot report; the reports stay in the spool");
        *last_error = text;
    }
}

fn log_recovery(last_error: &mut String) {
    if !last_error.is_empty() {
        last_error.clear();
        tracing::info!("the cluster accepts reports again");
    }
}

/// The wall clock: a report says when its bytes were measured, and the cluster assigns them to a license day.
#[expect(clippy::disallowed_methods, reason = "a report has its time of measurement; the cluster decides on its day")]
fn now_ms() -> u64 {
    let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}
