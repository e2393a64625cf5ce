//! Scrapes the counters once for `agent check`, without counting or storing anything.

use serde::Serialize;

use super::NO_SERIES;
use super::endpoint::Endpoint;
use crate::config::AgentSettings;
use crate::error::AgentError;
use crate::spool;
use crate::spool::disk::Disk;

/// The result of checking all counters.
#[derive(Debug, Clone, Default)]
pub struct CheckedCounters {
    /// The selected series, ordered by name.
    pub series: Vec<CheckedSeries>,
    /// Everything that the operator should fix.
    pub problems: Vec<String>,
}

/// A series that the agent would count.
#[derive(Debug, Clone, Serialize)]
pub struct CheckedSeries {
    /// The counter's URL, without its query.
    pub url: String,
    /// The metric with its labels.
    pub series: String,
    /// The team; `None` if the series belongs to the agent's own slave.
    pub team: Option<String>,
    /// The slave; `None` if it is the agent's own and has no GUID yet.
    pub slave: Option<String>,
    /// The current value; `None` if it is not a number of bytes.
    pub value_bytes: Option<u64>,
    /// The number of samples of this series in the response.
    pub samples: usize,
}

/// Scrapes each counter once.
///
/// # Errors
/// Fails if the settings are invalid or have no counters.
pub async fn check_counters(settings: AgentSettings) -> Result<CheckedCounters, AgentError> {
    let stored_slave = || {
        let disk = Disk::new(settings.state_dir.as_ref()?);
        spool::peek(&disk).ok().flatten().map(|state| state.slave)
    };
    let own_slave = settings.slave.clone().or_else(stored_slave);

    // A check needs no state directory, but the settings are only valid with one.
    let config =
        AgentSettings { state_dir: Some(Default::default()), relative_state_dir: None, ..settings }.decide()?;
    if config.counters.is_empty() {
        return Err(AgentError::config("the configuration has no [[counter]]"));
    }

    let mut checked = CheckedCounters::default();
    for counter in config.counters {
        let describe =
            |reason: &str| format!("counter {} at {}: {reason}", counter.settings.metric, counter.shown_url());
        let mut endpoint =
            Endpoint::new(counter.clone(), None).map_err(|reason| AgentError::config(describe(&reason)))?;
        let scrape = match endpoint.scrape().await {
            Ok(scrape) => scrape,
            Err(reason) => {
                checked.problems.push(describe(&format!("cannot scrape: {reason}")));
                continue;
            }
        };

        if let Some(problem) = scrape.problem(&counter.settings) {
            checked.problems.push(describe(&problem));
        }
        if scrape.series.is_empty() {
            checked.problems.push(describe(NO_SERIES));
        }
        checked.series.extend(scrape.series.into_values().map(|series| CheckedSeries {
            url: counter.shown_url().to_owned(),
            series: series.name,
            slave: counter.slave_of(&series.team).or_else(|| own_slave.clone()),
            team: Some(series.team).filter(|team| !team.is_empty()),
            value_bytes: (0.0..f64::INFINITY).contains(&series.value).then_some(series.value as u64),
            samples: series.samples,
        }));
    }

    checked.series.sort_by(|one, other| one.series.cmp(&other.series));
    Ok(checked)
}
