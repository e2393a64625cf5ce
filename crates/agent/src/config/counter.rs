//! Settings for counters.

use std::collections::BTreeMap;
use std::path::PathBuf;

use reqwest::Url;
use serde::{Deserialize, Serialize};

use super::endpoint::{ConnectionKeys, EndpointConfig, OneOrMany, with_connection_keys};
use super::{MAX_LABEL_BYTES, MAX_NAME_CHARS, is_name};
use crate::error::AgentError;
use crate::spool::state::Label;

/// Maximum number of counters per agent.
const MAX_COUNTERS: usize = 256;
/// Maximum length of the host in `TEAM@HOST`, in characters. The rest of a slave's name is left for the team.
const MAX_HOST_CHARS: usize = MAX_NAME_CHARS - 30;

with_connection_keys! {
    /// One `[[counter]]` table of the file.
    #[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub struct CounterSettings {
        /// The URL of one process's metrics, in the Prometheus text format. Plain HTTP is only allowed on loopback.
        /// Required.
        pub url: String,
        /// The name of a counter of bytes, including any `_total` suffix. Required.
        pub metric: String,
        /// The label values that a series must have, such as `{ sink = "store" }`, `{ sink = ["eu", "us"] }` or
        /// `{ sink = { not = ["archive"] } }`. [default: all series]
        #[serde(default, rename = "match")]
        pub matching: BTreeMap<String, LabelMatch>,
        /// True if the exporter restarts a series from zero after it has left it out of a response. [default: false]
        #[serde(default)]
        pub resets_when_missing: bool,
        /// The label that names the team. Each team is reported as the slave `TEAM@HOST`, where `HOST` is the agent's
        /// `host` setting. Without it, usage is reported for the agent's own slave.
        pub slave_label: Option<String>,
        /// The label that names the sourcetype.
        pub sourcetype_label: Option<String>,
        /// The sourcetype of series without that label.
        pub sourcetype: Option<String>,
    }
}

/// The condition on one label in `match`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged, deny_unknown_fields, expecting = "expected a string, a list of strings, or { not = … }")]
pub enum LabelMatch {
    /// The label has one of these values.
    Is(OneOrMany),
    /// The label has any other value.
    IsNot {
        /// The excluded values.
        not: OneOrMany,
    },
}

impl LabelMatch {
    pub(crate) fn accepts(&self, value: &str) -> bool {
        match self {
            LabelMatch::Is(values) => values.as_slice().iter().any(|one| one == value),
            LabelMatch::IsNot { not } => not.as_slice().iter().all(|one| one != value),
        }
    }

    /// Returns true if no value meets both conditions.
    fn is_disjoint(&self, other: &LabelMatch) -> bool {
        match (self, other) {
            (LabelMatch::Is(values), other) | (other, LabelMatch::Is(values)) => {
                !values.as_slice().iter().any(|value| other.accepts(value))
            }
            (LabelMatch::IsNot { .. }, LabelMatch::IsNot { .. }) => false,
        }
    }
}

/// A validated counter.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CounterConfig {
    /// Identifies the counter in the agent's state. It includes every setting that selects series, so that a changed
    /// selection starts afresh. Otherwise, a newly selected series would look new, and its whole value would count as
    /// usage.
    pub(crate) key: String,
    pub(crate) url: Url,
    /// The sourcetype, source, host and index under which usage is reported; this is not a Prometheus label. A series
    /// can override the sourcetype.
    pub(crate) label: Label,
    pub(crate) settings: CounterSettings,
}

/// Validates the counters. `defaults` has the agent's host and index.
pub(super) fn decide(all: Vec<CounterSettings>, defaults: &Label) -> Result<Vec<CounterConfig>, AgentError> {
    if all.len() > MAX_COUNTERS {
        return Err(AgentError::config(format!("found {} counters, but the limit is {MAX_COUNTERS}", all.len())));
    }

    let mut counters: Vec<CounterConfig> = Vec::new();
    for settings in all {
        let metric = settings.metric.clone();
        let invalid = |reason: String| AgentError::config(format!("counter {metric}: {reason}"));
        let counter = CounterConfig::decide(settings, defaults).map_err(invalid)?;
        if counters.iter().any(|other| other.overlaps(&counter)) {
            return Err(invalid(
                "another counter can select the same series, which would count twice: give them different values \
                 for a label in `match`"
                    .to_owned(),
            ));
        }
        counters.push(counter);
    }
    Ok(counters)
}

impl CounterConfig {
    fn decide(settings: CounterSettings, defaults: &Label) -> Result<CounterConfig, String> {
        let url = Url::parse(settings.url.trim()).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
        let url = url.ok_or("invalid url: expected a URL such as http://127.0.0.1:3903/metrics")?;
        if !url.username().is_empty() || url.password().is_some() {
            return Err("url must not contain credentials: use user and password_file".to_owned());
        }

        let names = settings.matching.keys().chain(&settings.slave_label).chain(&settings.sourcetype_label);
        let is_invalid = |name: &&String| name.is_empty() || name.contains(['{', '}', '=', '"', '*', ' ']);
        if let Some(name) = names.chain([&settings.metric]).find(is_invalid) {
            return Err(format!("invalid metric or label name `{name}`: to select series by label, use `match`"));
        }
        if settings.slave_label.is_some()
            && !(is_name(&defaults.host) && defaults.host.chars().count() <= MAX_HOST_CHARS)
        {
            return Err(format!("slave_label needs a host of 1 to {MAX_HOST_CHARS} characters without `/`"));
        }

        let sourcetype = settings.sourcetype.clone().unwrap_or_default();
        let label = Label { sourcetype, source: settings.metric.clone(), ..defaults.clone() };
        if [&label.sourcetype, &label.source, &label.host, &label.index].iter().any(|text| text.len() > MAX_LABEL_BYTES)
        {
            return Err(format!("a metric, sourcetype, host or index is longer than {MAX_LABEL_BYTES} bytes"));
        }

        let key = serde_json::json!([url.as_str(), settings.metric, settings.matching]).to_string();
        Ok(CounterConfig { key, url, label, settings })
    }

    /// Returns true if both counters can select the same series.
    fn overlaps(&self, other: &CounterConfig) -> bool {
        let is_same_metric = self.url == other.url && self.settings.metric == other.settings.metric;
        let has_disjoint_label = self.settings.matching.iter().any(|(label, condition)| {
            other.settings.matching.get(label).is_some_and(|other_condition| other_condition.is_disjoint(condition))
        });
        is_same_metric && !has_disjoint_label
    }

    /// Returns the validated connection settings. They omit the URL's query, which only counters can have.
    pub(crate) fn endpoint(&self) -> Result<EndpointConfig, String> {
        let keys = ConnectionKeys::from(&self.settings);
        let has_user = keys.user.is_some();
        if has_user != keys.password_file.is_some() || (has_user && keys.token_file.is_some()) {
            return Err("set either user and password_file, or token_file".to_owned());
        }
        keys.decide(&[self.shown_url().to_owned()], None)
    }

    /// Returns true if the counter's series are reported as one slave per team.
    pub(crate) const fn has_teams(&self) -> bool {
        self.settings.slave_label.is_some()
    }

    /// Returns the name of a team's slave, or `None` if `team` is empty.
    pub(crate) fn slave_of(&self, team: &str) -> Option<String> {
        let host = &self.label.host;
        let team: String = team.chars().take(MAX_NAME_CHARS.saturating_sub(host.chars().count() + 1)).collect();
        (!team.is_empty()).then(|| format!("{team}@{host}"))
    }

    /// Returns the URL for messages. The query is omitted, because it may contain a secret.
    pub(crate) fn shown_url(&self) -> &str {
        self.url.as_str().split('?').next().unwrap_or_default()
    }
}
