//! Selects a counter's series from a response in the Prometheus text format.
//!
//! A counter is configured as a metric with conditions on its labels. The start time of the exporting process is read
//! too, because it reveals a restart.

use std::collections::{BTreeMap, BTreeSet};

use quartermaster_core::codec::sha256::sha256;

use super::exposition::{self, Line, Sample};
use crate::config::counter::CounterSettings;
use crate::config::{MAX_LABEL_BYTES, MAX_NAME_CHARS};
use crate::spool::counters::{Process, SeriesId};

/// Maximum number of series per counter.
const MAX_SERIES: usize = 100_000;
/// The end of the name of the metric that holds a process's start time. Some programs add a prefix.
const START_TIME: &str = "process_start_time_seconds";
/// The latest plausible start time, in seconds. It keeps the arithmetic on times from overflowing.
const MAX_START_SECONDS: f64 = 1e12;

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Series {
    /// The metric with its labels, for messages.
    pub(crate) name: String,
    /// Empty if the series belongs to the agent's own slave.
    pub(crate) team: String,
    pub(crate) sourcetype: String,
    /// The highest of the samples. Adding them would be wrong for an exporter that repeats one counter.
    pub(crate) value: f64,
    pub(crate) samples: usize,
    /// True if the samples have different values.
    pub(crate) has_conflict: bool,
}

/// The selected series of one complete response.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Scrape {
    pub(crate) process: Option<Process>,
    pub(crate) series: BTreeMap<SeriesId, Series>,
    /// If the response does not mention the metric at all, the metrics that may have replaced it.
    pub(crate) similar_metrics: BTreeSet<String>,
}

/// A process's start time in a response.
struct StartTime {
    /// True if the metric has neither a prefix nor labels.
    is_standard: bool,
    seconds: f64,
}

impl Scrape {
    /// Parses a response. For the two times, see [`Process`].
    pub(crate) fn parse(
        text: &str,
        settings: &CounterSettings,
        scraped_ms: i64,
        uptime_ms: Option<i64>,
    ) -> Result<Scrape, String> {
        let mut series = BTreeMap::new();
        let mut starts = Vec::new();
        for line in exposition::parse(text) {
            match line.map_err(|reason| format!("the response is not in the Prometheus text format: {reason}"))? {
                Line::Type { name, kind: "gauge" } if name == settings.metric => {
                    return Err("the metric is a gauge, not a counter".to_owned());
                }
                Line::Sample(sample) if is_selected(&sample, settings) => {
                    series
                        .entry(id(&sample))
                        .and_modify(|series: &mut Series| series.add_duplicate(sample.value))
                        .or_insert_with(|| Series::new(&sample, settings));
                    if series.len() > MAX_SERIES {
                        return Err(format!("the metric has more than {MAX_SERIES} series: select fewer with `match`"));
                    }
                }
                Line::Sample(sample) if sample.name.ends_with(START_TIME) && sample.label("instance").is_empty() => {
                    let is_standard = sample.name == START_TIME && sample.labels.is_empty();
                    starts.push(StartTime { is_standard, seconds: sample.value });
                }
                Line::Sample(_) | Line::Type { .. } => {}
            }
        }

        // A program may also relay the start times of other processes, which say nothing about its own counters.
        let own = starts.iter().find(|start| start.is_standard || starts.len() == 1);
        let started = own.map(|start| start.seconds).filter(|seconds| (1.0..MAX_START_SECONDS).contains(seconds));
        let process = started.map(|seconds| Process { started_ms: (seconds * 1e3) as i64, scraped_ms, uptime_ms });

        // An exporter that drops idle series can also drop the whole metric.
        let may_be_renamed = series.is_empty() && !settings.resets_when_missing;
        let similar_metrics = if may_be_renamed { similar_metrics(text, settings) } else { BTreeSet::new() };
        Ok(Scrape { process, series, similar_metrics })
    }

    /// Returns the reason why the series cannot be counted correctly, if there is one.
    pub(crate) fn problem(&self, settings: &CounterSettings) -> Option<String> {
        if let Some(Series { name, .. }) = self.series.values().find(|series| series.has_conflict) {
            return Some(format!("a series is duplicated with different values, and only the highest counts: {name}"));
        }

        let has_no_teams = !self.series.is_empty() && self.series.values().all(|series| series.team.is_empty());
        (has_no_teams && settings.slave_label.is_some()).then(|| {
            "no series has the label named in slave_label; the usage is reported for the agent's own slave".to_owned()
        })
    }
}

impl Series {
    fn new(sample: &Sample<'_>, settings: &CounterSettings) -> Series {
        let label = |name: &Option<String>| name.as_deref().map_or("", |name| sample.label(name));
        let sourcetype = label(&settings.sourcetype_label);
        // An `@` would let one team's name match another team's pattern, and a slave's name cannot contain the others.
        let sanitize = |letter: char| if letter.is_control() || "/@*".contains(letter) { '_' } else { letter };
        let labels: Vec<String> = sample.labels.iter().map(|(name, value)| format!("{name}={value:?}")).collect();

        Series {
            name: format!("{}{{{}}}", sample.name, labels.join(",")),
            team: label(&settings.slave_label).trim().chars().take(MAX_NAME_CHARS).map(sanitize).collect(),
            sourcetype: sourcetype[..sourcetype.floor_char_boundary(MAX_LABEL_BYTES)].to_owned(),
            value: sample.value,
            samples: 1,
            has_conflict: false,
        }
    }

    fn add_duplicate(&mut self, value: f64) {
        self.samples += 1;
        self.has_conflict |= value.to_bits() != self.value.to_bits();
        self.value = self.value.max(value);
    }
}

fn is_selected(sample: &Sample<'_>, settings: &CounterSettings) -> bool {
    sample.name == settings.metric && has_matching_labels(sample, settings)
}

fn has_matching_labels(sample: &Sample<'_>, settings: &CounterSettings) -> bool {
    settings.matching.iter().all(|(label, values)| values.accepts(sample.label(label)))
}

/// Tells a renamed metric from an idle pipeline, which has no series either. Returns the metrics that have counted
/// something, and that either extend the metric's name or count bytes by team.
fn similar_metrics(text: &str, settings: &CounterSettings) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for line in exposition::parse(text).flatten() {
        match line {
            Line::Type { name, .. } if name == settings.metric => return BTreeSet::new(),
            Line::Sample(sample) if sample.name == settings.metric => return BTreeSet::new(),
            Line::Sample(sample) if sample.value > 0.0 && has_matching_labels(&sample, settings) => {
                let is_similar = match &settings.slave_label {
                    Some(label) => sample.name.ends_with("bytes_total") && !sample.label(label).is_empty(),
                    None => sample.name.ends_with(&settings.metric),
                };
                if is_similar || sample.name.trim_end_matches("_total") == settings.metric.trim_end_matches("_total") {
                    names.insert(sample.name.into_owned());
                }
            }
            Line::Sample(_) | Line::Type { .. } => {}
        }
    }
    names
}

fn id(sample: &Sample<'_>) -> SeriesId {
    // The separator is a byte that UTF-8 never uses.
    let parts = sample.labels.iter().flat_map(|(name, value)| [name.as_bytes(), b"\xff", value.as_bytes(), b"\xff"]);
    *sha256(&parts.collect::<Vec<_>>()).first_chunk().expect("a SHA-256 has 32 bytes")
}
