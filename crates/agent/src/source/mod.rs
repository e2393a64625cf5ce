//! Reads other license servers through their documented APIs, using only GET requests, or with their status programs.
//! It builds a vendor-neutral report for each server.
//!
//! Only known fields are copied. Response bodies are never logged, because some contain the license text.

mod elastic;
mod fetch;
mod fields;
mod found;
mod redis;
pub(crate) mod schedule;
mod shape;
mod splunk;
pub(crate) mod status;
pub(crate) mod watch;

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use quartermaster_core::domain::source::verdict::MAX_VERDICT_ITEMS;
use quartermaster_types::api::{
    Date, SourceKind, SourceLicense, SourceProblem, SourceReading, SourceReport, SourceState,
};
use reqwest::Url;
use tokio::time::{Instant, timeout};

use self::fetch::Server;
use self::found::Found;
use self::status::StatusProgram;
use crate::config::endpoint::EndpointConfig;
use crate::config::source::{Access, SourceConfig, SourceSettings, decide};
use crate::error::AgentError;
use crate::http::{Clients, Endpoint, Failed, origin};

/// Timeout for all requests to one source together.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for one of several URLs, if there is another one left to try.
const URL_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of sources that a single pass reads concurrently.
const MAX_CONCURRENT_READS: usize = 200;
/// Maximum number of licenses, and of meters, that are read from an API.
const MAX_PER_SOURCE: usize = 1_000;
/// The same for a status program. The cluster keeps fewer, but only it knows which features are bound.
const MAX_PER_PROGRAM: usize = 30_000;
/// A daily counter is not read this close to midnight, because the server's clock may be on the other side of it.
const MIDNIGHT: Duration = Duration::from_secs(120);

/// The result of reading a source.
#[derive(Debug)]
pub struct Checked {
    /// The source's name.
    pub name: String,
    /// The report to send to the cluster.
    pub report: SourceReading,
    /// A description of the failure; empty on success.
    pub why: String,
    /// The lines of a status program that were not understood. They are never sent, because they may name users.
    pub unclear: Vec<String>,
}

impl Checked {
    /// Returns the state that the source has according to this reading.
    #[must_use]
    pub fn state(&self) -> SourceState {
        match &self.report.verdict {
            _ if self.report.problem.is_some() => SourceState::Failing,
            Some(verdict) if verdict.unlicensed => SourceState::Unlicensed,
            Some(verdict) if verdict.violation => SourceState::Violation,
            _ => SourceState::Ok,
        }
    }
}

/// A source and the means to read it.
#[derive(Debug)]
pub(crate) struct Reader {
    config: SourceConfig,
    method: Method,
}

#[derive(Debug)]
enum Method {
    Http(Box<Api>),
    Program(Box<StatusProgram>),
}

/// The HTTP API of a source.
#[derive(Debug)]
struct Api {
    config: EndpointConfig,
    endpoint: Endpoint,
    /// The index of the URL to try first.
    preferred: AtomicUsize,
}

impl Reader {
    pub(crate) fn all(sources: Vec<SourceConfig>) -> Result<Vec<Reader>, AgentError> {
        let mut clients = Clients::default();
        let reader = |config: SourceConfig| {
            let method = match config.access.clone() {
                Access::Program(program) => Method::Program(Box::new(StatusProgram::new(config.kind, program))),
                Access::Http(http) => {
                    let invalid = |why| AgentError::config(format!("source {}: {why}", config.name));
                    let endpoint = clients.endpoint(EndpointConfig::clone(&http)).map_err(invalid)?;
                    Method::Http(Box::new(Api { config: *http, endpoint, preferred: AtomicUsize::new(0) }))
                }
            };
            Ok(Reader { config, method })
        };
        sources.into_iter().map(reader).collect()
    }

    async fn read(&self) -> Checked {
        let program = match &self.method {
            Method::Http(api) => return self.read_api(api).await,
            Method::Program(program) => program,
        };
        let zone = self.config.zone.clone().unwrap_or(TimeZone::UTC);
        let read = Box::pin(program.read(&zone)).await;
        match read.and_then(|found| {
            within_limits(found, MAX_PER_PROGRAM).map_err(|failed| failed.hint("set features to report fewer"))
        }) {
            Ok(found) => self.found(found, Timestamp::now()),
            Err(failed) => self.failed(failed),
        }
    }

    /// Tries the source's URLs in turn, starting with the one that worked last.
    async fn read_api(&self, api: &Api) -> Checked {
        let urls = &api.config.urls;
        let deadline = Instant::now() + TIMEOUT;
        let first = api.preferred.load(Ordering::Relaxed);
        let mut failures = Vec::new();
        for tried in 0..urls.len() {
            let at = (first + tried) % urls.len();
            // If the time runs out, the next reading continues here.
            api.preferred.store(at, Ordering::Relaxed);
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                break;
            }
            let limit = if tried + 1 < urls.len() { left.min(URL_TIMEOUT) } else { left };
            let began = Timestamp::now();
            let late = || Failed::new(SourceProblem::Timeout, format!("timed out after {:.0} s", limit.as_secs_f64()));
            let failed = match timeout(limit, self.read_at(api, &urls[at])).await.unwrap_or_else(|_elapsed| Err(late()))
            {
                Ok(found) => return self.found(found, began),
                Err(failed) if urls.len() == 1 => failed,
                Err(failed) => Failed { why: format!("{}: {}", origin(&urls[at]), failed.why), ..failed },
            };
            // The other nodes would count further failed logins toward a lockout.
            if failed.problem == SourceProblem::Unauthorized {
                return self.failed(failed);
            }
            failures.push(failed);
        }
        // While one of the URLs is down, it is not known that none of them is the license manager.
        let problem = failures.iter().map(|failed| failed.problem).find(|one| *one != SourceProblem::NotManager);
        let whys: Vec<String> = failures.into_iter().map(|failed| failed.why).collect();
        self.failed(Failed::new(problem.unwrap_or(SourceProblem::NotManager), whys.join("; ")))
    }

    async fn read_at(&self, api: &Api, url: &Url) -> Result<Found, Failed> {
        let server = Server { endpoint: &api.endpoint, url };
        let found = match self.config.kind {
            SourceKind::Splunk => Box::pin(splunk::read(server, self.config.zone.as_ref())).await,
            SourceKind::Elastic => Box::pin(elastic::read(server)).await,
            _ => Box::pin(redis::read(server, &self.config.name)).await,
        }?;
        within_limits(found, MAX_PER_SOURCE)
    }

    fn found(&self, found: Found, at: Timestamp) -> Checked {
        let Found { mut licenses, mut meters, mut verdict, is_verdict_partial, holders, survey, unclear, partial } =
            found;
        let date = |at: Timestamp| self.config.zone.as_ref().map(|zone| zone.to_datetime(at).date());
        if date(at - MIDNIGHT) != date(at + MIDNIGHT) {
            meters.iter_mut().filter(|meter| meter.daily).for_each(|meter| meter.used = None);
        }
        // A list that changes between two pages may repeat an entry.
        let [mut ids, mut names, mut warned] = [(); 3].map(|()| BTreeSet::new());
        licenses.retain(|license| ids.insert(license.id.clone()));
        meters.retain(|meter| names.insert(meter.name.clone()));
        verdict.warnings.retain(|one| warned.insert(one.meter.clone()));
        let now = u64::try_from(at.as_millisecond()).unwrap_or(0);
        let is_valid = |license: &SourceLicense| {
            license.starts.is_none_or(|time| time.millis() <= now)
                && license.expires.is_none_or(|time| now < time.millis())
                && names.contains(&license.meter)
        };
        verdict.unlicensed |= !licenses.iter().any(is_valid);
        verdict.warnings.sort_by_key(|one| std::cmp::Reverse(one.count));
        verdict.warnings.truncate(MAX_VERDICT_ITEMS);
        verdict.messages.sort_by_key(|one| !one.needs_attention);
        verdict.messages.truncate(MAX_VERDICT_ITEMS);
        // A complete reading clears the verdict without this field, which saves a second request to older nodes.
        let is_implied = partial.is_none() && verdict == Default::default();
        let verdict = (!is_verdict_partial && !is_implied).then_some(verdict);
        let day = date(at).and_then(|date| date.to_string().parse::<Date>().ok());
        let (problem, why) = partial.map(|failed| (failed.problem, failed.why)).unzip();
        let is_partial = survey.as_ref().is_some_and(|survey| survey.partial);
        let outage = unclear
            .first()
            .filter(|_| is_partial)
            .map(|line| format!("a part of the server is down: {}", fields::tidy(line)));
        let report =
            SourceReport { kind: self.config.kind, day, licenses: Some(licenses), meters: Some(meters), problem };
        let mut report = SourceReading::new(report, verdict);
        report.holders = holders;
        report.survey = survey;
        Checked { name: self.config.name.clone(), report, why: why.or(outage).unwrap_or_default(), unclear }
    }

    fn failed(&self, Failed { problem, why, .. }: Failed) -> Checked {
        // A license peer has no licenses in use. After any other failure, the cluster keeps what it knows.
        let is_peer = problem == SourceProblem::NotManager;
        let (licenses, meters) = (is_peer.then(Vec::new), is_peer.then(Vec::new));
        let report = SourceReport { kind: self.config.kind, day: None, licenses, meters, problem: Some(problem) };
        Checked {
            name: self.config.name.clone(),
            report: SourceReading::new(report, is_peer.then(Default::default)),
            why,
            unclear: Vec::new(),
        }
    }
}

fn within_limits(found: Found, max: usize) -> Result<Found, Failed> {
    if found.licenses.len().max(found.meters.len()) > max {
        let why = format!("the source has more than {max} licenses or meters");
        return Err(Failed::new(SourceProblem::TooLarge, why));
    }
    Ok(found)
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
