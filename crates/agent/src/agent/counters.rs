//! Scrapes each counter once per scan interval.
//!
//! Each scrape goes to the `Meter`, which stores the growth as usage in the spool. The outcome is also saved for
//! `agent status`.

use std::time::Instant;

use futures_util::future::try_join_all;
use quartermaster_client::{Client, ClientError};
use quartermaster_types::api::Timestamp;
use tokio::sync::Mutex;
use tokio::time::{MissedTickBehavior, interval};

use super::{Agent, with_lock};
use crate::config::counter::CounterConfig;
use crate::counter::endpoint::Endpoint;
use crate::counter::{CounterStatus, STATUS_FILE};
use crate::error::AgentError;
use crate::machine::{now_ms, uptime_ms};
use crate::spool::disk::Disk;

#[derive(Debug)]
pub(super) struct Counters {
    endpoints: Vec<(CounterConfig, Mutex<Endpoint>)>,
    /// The status of each counter, in the same order as `endpoints`.
    statuses: std::sync::Arc<parking_lot::Mutex<Vec<CounterStatus>>>,
}

impl Counters {
    pub(super) fn open(configs: Vec<CounterConfig>, disk: &Disk) -> Result<Counters, AgentError> {
        let mut endpoints = Vec::new();
        let mut statuses = Vec::new();
        for config in configs {
            let metric = config.settings.metric.clone();
            let url = config.shown_url().to_owned();
            let endpoint = Endpoint::new(config.clone(), Some(disk));
            let endpoint = endpoint.map_err(|reason| AgentError::config(format!("counter {metric}: {reason}")))?;
            endpoints.push((config, Mutex::new(endpoint)));
            statuses.push(CounterStatus { metric, url, ..CounterStatus::default() });
        }

        if let Err(error) = disk.remove(STATUS_FILE) {
            tracing::debug!(%error, "cannot remove the counters' previous status");
        }
        Ok(Counters { endpoints, statuses: std::sync::Arc::new(statuses.into()) })
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.endpoints.is_empty()
    }

    pub(super) async fn statuses(&self) -> Result<Vec<CounterStatus>, AgentError> {
        with_lock(&self.statuses, |statuses| statuses.clone()).await
    }
}

impl<C: Fn() -> Result<Client, ClientError>> Agent<C> {
    /// Runs until the spool fails. Each counter has its own pace, so that a slow one delays no other.
    pub(super) async fn scrape_loop(&self) -> Result<(), AgentError> {
        try_join_all((0..self.counters.endpoints.len()).map(|index| self.keep_scraping(index))).await?;
        std::future::pending().await
    }

    async fn keep_scraping(&self, index: usize) -> Result<(), AgentError> {
        let mut rounds = interval(self.scan_interval);
        rounds.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            rounds.tick().await;
            self.scrape(index).await?;
        }
    }

    /// Scrapes each counter once, and returns how many could not be scraped.
    pub(super) async fn scrape_all(&self) -> Result<usize, AgentError> {
        let scraped = try_join_all((0..self.counters.endpoints.len()).map(|index| self.scrape(index))).await?;
        Ok(scraped.into_iter().filter(|is_scraped| !is_scraped).count())
    }

    /// Returns false if the counter could not be scraped.
    async fn scrape(&self, index: usize) -> Result<bool, AgentError> {
        let (config, endpoint) = &self.counters.endpoints[index];
        let config = config.clone();
        let began = Instant::now();
        let scrape = endpoint.lock().await.scrape().await;
        let series_count = scrape.as_ref().ok().map(|scrape| scrape.series.len());

        let problem = self
            .with_meter(move |meter| match scrape {
                Ok(scrape) => meter.count_scrape(&config, &scrape, began, now_ms()),
                Err(reason) => {
                    meter.scrape_failed(&config, &reason, now_ms(), uptime_ms())?;
                    Ok(Some(format!("cannot scrape: {reason}")))
                }
            })
            .await?;

        let disk = self.disk.clone();
        with_lock(&self.counters.statuses, move |statuses| {
            update_status(&mut statuses[index], series_count, problem);
            if let Err(error) = disk.replace_unsynced(STATUS_FILE, &serde_json::to_vec(statuses).unwrap_or_default()) {
                tracing::debug!(%error, "cannot save the counters' status");
            }
        })
        .await?;
        Ok(series_count.is_some())
    }
}

/// Updates a counter's status after a scrape, and logs any change in its problem.
fn update_status(status: &mut CounterStatus, series_count: Option<usize>, problem: Option<String>) {
    let metric = &status.metric;
    let url = &status.url;
    match &problem {
        same if *same == status.problem => {}
        Some(reason) => tracing::warn!(metric, url, why = reason, "the counter has a problem"),
        None => tracing::info!(metric, url, "the counter is working again"),
    }

    status.problem = problem;
    if let Some(series_count) = series_count {
        status.series = series_count;
        status.scraped = Some(Timestamp::from_millis(now_ms()));
    }
}
