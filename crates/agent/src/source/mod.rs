//! Reads other license servers through their documented APIs, using only GET requests, and builds a vendor-neutral
//! report for each server.
//!
//! Only known fields are copied. Responses are never logged or quoted, because some contain the license text.

mod elastic;
pub(crate) mod fetch;
mod fields;
mod redis;
mod shape;
mod splunk;
pub(crate) mod tls;
pub(crate) mod watch;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use jiff::Timestamp;
use quartermaster_types::api::{Date, SourceKind, SourceLicense, SourceMeter, SourceProblem, SourceReport};

use crate::config::source::{SourceConfig, SourceSettings, decide};
use crate::error::AgentError;

/// Timeout for all requests to one source together.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum number of sources that a single pass reads concurrently.
const MAX_CONCURRENT_READS: usize = 200;
/// Maximum number of licenses, and of meters, per source. This is the cluster's limit.
const MAX_PER_SOURCE: usize = 1_000;
/// A daily counter is not read this close to midnight, because the server's clock may be on the other side of it.
const MIDNIGHT: Duration = Duration::from_secs(120);

/// The reason why a source could not be read.
#[derive(Debug)]
struct Failed {
    problem: SourceProblem,
    /// A human-readable description.
    why: String,
}

impl Failed {
    fn new(problem: SourceProblem, why: impl Into<String>) -> Failed {
        Failed { problem, why: why.into() }
    }

    fn missing(what: &str) -> Failed {
        Failed::new(SourceProblem::Unreadable, format!("the response has no {what}: check the kind and url settings"))
    }
}

/// The data read from a source.
#[derive(Debug, Default)]
struct Found {
    licenses: Vec<SourceLicense>,
    meters: Vec<SourceMeter>,
    /// Why some meters have no value.
    partial: Option<Failed>,
}

/// The result of reading a source.
#[derive(Debug)]
pub struct Checked {
    /// The source's name.
    pub name: String,
    /// The report to send to the cluster.
    pub report: SourceReport,
    /// A description of the failure; empty on success.
    pub why: String,
}

/// A source and the client that reads it.
#[derive(Debug)]
pub(crate) struct Reader {
    config: SourceConfig,
    http: reqwest::Client,
}

impl Reader {
    /// Sources that trust the same certificates and use the same proxy share a client.
    pub(crate) fn all(sources: Vec<SourceConfig>) -> Result<Vec<Reader>, AgentError> {
        let mut clients = BTreeMap::new();
        let mut readers = Vec::new();
        for config in sources {
            let key = (config.trust.clone(), config.proxy.clone());
            if !clients.contains_key(&key) {
                let made = tls::client(&config.trust, config.proxy.as_ref());
                let made = made.map_err(|why| AgentError::config(format!("source {}: {why}", config.name)))?;
                clients.insert(key.clone(), made);
            }
            readers.push(Reader { http: clients[&key].clone(), config });
        }
        Ok(readers)
    }

    async fn read(&self) -> Checked {
        let reading = async {
            match self.config.kind {
                SourceKind::Splunk => splunk::read(self).await,
                SourceKind::Elastic => elastic::read(self).await,
                _ => redis::read(self).await,
            }
        };
        let began = Timestamp::now();
        let late = format!("timed out after {} s", TIMEOUT.as_secs());
        let found =
            tokio::time::timeout(TIMEOUT, reading).await.unwrap_or(Err(Failed::new(SourceProblem::Timeout, late)));
        match found {
            Ok(found) if found.licenses.len().max(found.meters.len()) > MAX_PER_SOURCE => self.failed(Failed::new(
                SourceProblem::TooLarge,
                format!("the source has more than {MAX_PER_SOURCE} licenses or meters"),
            )),
            Ok(found) => self.found(found, began),
            Err(failed) => self.failed(failed),
        }
    }

    fn found(&self, Found { mut licenses, mut meters, partial }: Found, at: Timestamp) -> Checked {
        let date = |at: Timestamp| self.config.zone.as_ref().map(|zone| zone.to_datetime(at).date());
        if date(at - MIDNIGHT) != date(at + MIDNIGHT) {
            meters.iter_mut().filter(|meter| meter.daily).for_each(|meter| meter.used = None);
        }
        // A list that changes between two pages may repeat an entry.
        let mut ids = BTreeSet::new();
        let mut names = BTreeSet::new();
        licenses.retain(|license| ids.insert(license.id.clone()));
        meters.retain(|meter| names.insert(meter.name.clone()));
        let day = date(at).and_then(|date| date.to_string().parse::<Date>().ok());
        let (problem, why) = partial.map(|failed| (failed.problem, failed.why)).unzip();
        let report =
            SourceReport { kind: self.config.kind, day, licenses: Some(licenses), meters: Some(meters), problem };
        Checked { name: self.config.name.clone(), report, why: why.unwrap_or_default() }
    }

    fn failed(&self, Failed { problem, why }: Failed) -> Checked {
        let report =
            SourceReport { kind: self.config.kind, day: None, licenses: None, meters: None, problem: Some(problem) };
        Checked { name: self.config.name.clone(), report, why }
    }
}

/// Reads each source once.
///
/// # Errors
/// Fails if their settings are wrong.
pub async fn check_sources(sources: Vec<SourceSettings>) -> Result<Vec<Checked>, AgentError> {
    let readers = Reader::all(decide(sources)?)?;
    let mut checked: Vec<Checked> =
        stream::iter(&readers).map(Reader::read).buffer_unordered(MAX_CONCURRENT_READS).collect().await;
    checked.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(checked)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_daily_counter_has_its_own_day_and_is_left_out_around_midnight() {
        let settings = "name = 's'\nkind = 'splunk'\nurl = 'http://localhost'\nzone = 'Asia/Tokyo'";
        let reader = Reader::all(decide(vec![toml::from_str(settings).unwrap()]).unwrap()).unwrap().remove(0);
        for (at, day, used) in [
            ("2026-11-22T14:57:59Z", "2026-11-22", Some(7)),
            ("2026-11-22T14:58:01Z", "2026-11-22", None),
            ("2026-11-22T15:01:59Z", "2026-11-23", None),
            ("2026-11-22T15:02:01Z", "2026-11-23", Some(7)),
        ] {
            let found = Found { meters: vec![fields::meter("pool a", "bytes", None, Some(7))], ..Found::default() };
            let report = reader.found(found, at.parse().unwrap()).report;
            assert_eq!((report.day.unwrap().to_string(), report.meters.unwrap()[0].used), (day.to_owned(), used));
        }
    }
}
