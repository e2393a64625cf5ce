//! Reads other license servers through their documented APIs, using only GET requests, or with their status programs.
//! It builds a vendor-neutral report for each server.
//!
//! [`quartermaster_core::domain::source`] defines sources and the parts of a reading.
//!
//! Only known fields are copied. Response bodies are never logged, because some contain the license text.

mod elastic;
mod fetch;
mod fields;
mod found;
pub(crate) mod mirror;
mod redis;
pub(crate) mod schedule;
mod shape;
mod splunk;
pub(crate) mod status;
pub(crate) mod watch;

use std::collections::BTreeSet;
use std::sync::Arc;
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
use self::found::Findings;
use self::mirror::MirroredSource;
use self::status::StatusProgram;
use crate::config::endpoint::EndpointConfig;
use crate::config::source::{Access, SourceConfig, SourceSettings, decide};
use crate::error::AgentError;
use crate::http::{Clients, Endpoint, ReadError, origin};

/// Timeout for all requests to one source together.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for one of several URLs, if there is another one left to try.
const URL_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of sources that a single pass reads concurrently.
const MAX_CONCURRENT_READS: usize = 200;
/// Maximum number of licenses, and of meters, that are read from an API.
const MAX_PER_SOURCE: usize = 1_000;
/// The same for a status program. The cluster keeps fewer, but must choose them itself, because only it knows which
/// features it queues jobs for.
const MAX_PER_PROGRAM: usize = 30_000;
/// A daily counter is not read this close to midnight, because the server's clock may be on the other side of it.
const MIDNIGHT: Duration = Duration::from_secs(120);

/// The result of reading a source.
#[derive(Debug)]
pub struct CheckedSource {
    /// The source's name.
    pub name: String,
    /// The report to send to the cluster.
    pub report: SourceReading,
    /// A description of the failure; empty on success.
    pub why: String,
    /// The lines of a status program that were not understood. They are never sent, because they may name users.
    pub unclear: Vec<String>,
    /// Present if the source has a `mirror_key`.
    pub mirror: Option<Arc<MirroredSource>>,
}

impl CheckedSource {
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
    pub(crate) mirror: Option<Arc<MirroredSource>>,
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
            let mut mirror = None;
            let method = match config.access.clone() {
                Access::Program(program) => Method::Program(Box::new(StatusProgram::new(config.kind, program))),
                Access::Http(http) => {
                    let invalid = |reason| AgentError::config(format!("source {}: {reason}", config.name));
                    let endpoint = clients.endpoint(EndpointConfig::clone(&http)).map_err(invalid)?;
                    mirror = MirroredSource::new(&config, &endpoint).map(Arc::new);
                    Method::Http(Box::new(Api { config: *http, endpoint, preferred: AtomicUsize::new(0) }))
                }
            };
            Ok(Reader { config, method, mirror })
        };
        sources.into_iter().map(reader).collect()
    }

    async fn read(&self) -> CheckedSource {
        let program = match &self.method {
            Method::Http(api) => return self.read_api(api).await,
            Method::Program(program) => program,
        };

        let zone = self.config.zone.clone().unwrap_or(TimeZone::UTC);
        let result = Box::pin(program.read(&zone)).await.and_then(|findings| {
            within_limits(findings, MAX_PER_PROGRAM).map_err(|failure| failure.hint("set features to report fewer"))
        });
        match result {
            Ok(findings) => self.build_report(findings, Timestamp::now()),
            Err(failure) => self.build_failure_report(failure),
        }
    }

    /// Wakes the source's mirror, if this reading shows that the server's licenses can be fetched.
    fn offer_to_mirror(&self, reading: &SourceReading) {
        let is_refused = matches!(reading.problem, Some(SourceProblem::NotManager | SourceProblem::Unauthorized));
        if let (Some(mirror), Method::Http(api)) = (&self.mirror, &self.method)
            && reading.licenses.is_some()
            && !is_refused
        {
            mirror.offer(api.config.urls[api.preferred.load(Ordering::Relaxed)].clone());
        }
    }

    /// Tries the source's URLs in turn, starting with the one that worked last.
    async fn read_api(&self, api: &Api) -> CheckedSource {
        let urls = &api.config.urls;
        let deadline = Instant::now() + TIMEOUT;
        let first = api.preferred.load(Ordering::Relaxed);
        let mut failures = Vec::new();
        for tried in 0..urls.len() {
            let index = (first + tried) % urls.len();
            // If the time runs out, the next reading continues here.
            api.preferred.store(index, Ordering::Relaxed);
            let remaining = deadline.saturating_duration_since(Instant::now());
            if remaining.is_zero() {
                break;
            }

            let limit = if tried + 1 < urls.len() { remaining.min(URL_TIMEOUT) } else { remaining };
            let began = Timestamp::now();
            let result = timeout(limit, self.read_at(api, &urls[index])).await.unwrap_or_else(|_elapsed| {
                Err(ReadError::new(SourceProblem::Timeout, format!("timed out after {:.0} s", limit.as_secs_f64())))
            });
            let failure = match result {
                Ok(findings) => return self.build_report(findings, began),
                Err(failure) if urls.len() == 1 => failure,
                Err(failure) => {
                    ReadError { reason: format!("{}: {}", origin(&urls[index]), failure.reason), ..failure }
                }
            };

            // The other nodes would count further failed logins toward a lockout.
            if failure.problem == SourceProblem::Unauthorized {
                return self.build_failure_report(failure);
            }
            failures.push(failure);
        }

        // Report `NotManager` only if every URL said so. One that failed for another reason may be the license manager.
        let problem = failures.iter().map(|failure| failure.problem).find(|one| *one != SourceProblem::NotManager);
        let reasons: Vec<String> = failures.into_iter().map(|failure| failure.reason).collect();
        self.build_failure_report(ReadError::new(problem.unwrap_or(SourceProblem::NotManager), reasons.join("; ")))
    }

    async fn read_at(&self, api: &Api, url: &Url) -> Result<Findings, ReadError> {
        let server = Server { endpoint: &api.endpoint, url };
        let findings = match self.config.kind {
            SourceKind::Splunk => Box::pin(splunk::read(server, self.config.zone.as_ref())).await,
            SourceKind::Elastic => Box::pin(elastic::read(server)).await,
            _ => Box::pin(redis::read(server, &self.config.name)).await,
        }?;
        within_limits(findings, MAX_PER_SOURCE)
    }

    /// Builds the report for a source that was read at the time `at`.
    fn build_report(&self, mut findings: Findings, at: Timestamp) -> CheckedSource {
        normalize(&mut findings, at);
        let Findings { licenses, mut meters, verdict, is_verdict_partial, holders, survey, unclear, partial } =
            findings;

        let date = |at: Timestamp| self.config.zone.as_ref().map(|zone| zone.to_datetime(at).date());
        let day = date(at).and_then(|date| date.to_string().parse::<Date>().ok());
        let is_near_midnight = date(at - MIDNIGHT) != date(at + MIDNIGHT);
        if is_near_midnight {
            for meter in meters.iter_mut().filter(|meter| meter.daily) {
                meter.used = None;
            }
        }

        // The cluster takes a complete reading without a verdict to have an empty one, so an empty verdict is left out.
        let is_implied = partial.is_none() && verdict == Default::default();
        let verdict = (!is_verdict_partial && !is_implied).then_some(verdict);

        let problem = partial.as_ref().map(|failure| failure.problem);
        let has_outage = survey.as_ref().is_some_and(|survey| survey.partial);
        let reason = match (partial, unclear.first()) {
            (Some(failure), _) => failure.reason,
            (None, Some(line)) if has_outage => format!("a part of the server is down: {}", fields::tidy(line)),
            (None, _) => String::new(),
        };

        let report =
            SourceReport { kind: self.config.kind, day, licenses: Some(licenses), meters: Some(meters), problem };
        let mut report = SourceReading::new(report, verdict);
        report.holders = holders;
        report.survey = survey;
        CheckedSource { name: self.config.name.clone(), report, why: reason, unclear, mirror: self.mirror.clone() }
    }

    /// Builds the report for a source that could not be read.
    fn build_failure_report(&self, ReadError { problem, reason, .. }: ReadError) -> CheckedSource {
        // A license peer uses another server's licenses, so empty lists clear what the cluster has stored for it. After
        // any other failure, `None` makes the cluster keep its data.
        let is_peer = problem == SourceProblem::NotManager;
        let licenses = is_peer.then(Vec::new);
        let meters = is_peer.then(Vec::new);
        let report = SourceReport { kind: self.config.kind, day: None, licenses, meters, problem: Some(problem) };
        CheckedSource {
            name: self.config.name.clone(),
            report: SourceReading::new(report, is_peer.then(Default::default)),
            why: reason,
            unclear: Vec::new(),
            mirror: self.mirror.clone(),
        }
    }
}

/// Removes duplicates, checks that some license is valid at the time `at`, and fits the verdict into the cluster's
/// limits.
fn normalize(findings: &mut Findings, at: Timestamp) {
    let Findings { licenses, meters, verdict, .. } = findings;

    // A list that changes between two pages may repeat an entry.
    let mut license_ids = BTreeSet::new();
    licenses.retain(|license| license_ids.insert(license.id.clone()));
    let mut meter_names = BTreeSet::new();
    meters.retain(|meter| meter_names.insert(meter.name.clone()));
    let mut warned_meters = BTreeSet::new();
    verdict.warnings.retain(|warnings| warned_meters.insert(warnings.meter.clone()));

    let now_ms = u64::try_from(at.as_millisecond()).unwrap_or(0);
    let is_valid = |license: &SourceLicense| {
        license.starts.is_none_or(|time| time.millis() <= now_ms)
            && license.expires.is_none_or(|time| now_ms < time.millis())
            && meter_names.contains(&license.meter)
    };
    verdict.unlicensed |= !licenses.iter().any(is_valid);

    // Keep the highest counts, and the messages that need attention.
    verdict.warnings.sort_by_key(|warnings| std::cmp::Reverse(warnings.count));
    verdict.warnings.truncate(MAX_VERDICT_ITEMS);
    verdict.messages.sort_by_key(|message| !message.needs_attention);
    verdict.messages.truncate(MAX_VERDICT_ITEMS);
}

fn within_limits(findings: Findings, max: usize) -> Result<Findings, ReadError> {
    if findings.licenses.len().max(findings.meters.len()) > max {
        let reason = format!("the source has more than {max} licenses or meters");
        return Err(ReadError::new(SourceProblem::TooLarge, reason));
    }
    Ok(findings)
}

/// Reads each source once.
///
/// # Errors
/// Fails if their settings are wrong.
pub async fn check_sources(sources: Vec<SourceSettings>) -> Result<Vec<CheckedSource>, AgentError> {
    let readers = Reader::all(decide(sources)?)?;
    let read = async |reader: &Reader| {
        let read = reader.read().await;
        reader.offer_to_mirror(&read.report);
        read
    };
    let mut checked: Vec<CheckedSource> =
        stream::iter(&readers).map(read).buffer_unordered(MAX_CONCURRENT_READS).collect().await;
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
            let findings =
                Findings { meters: vec![fields::meter("pool a", "bytes", None, Some(7))], ..Findings::default() };
            let report = reader.build_report(findings, at.parse().unwrap()).report;
            assert_eq!((report.day.unwrap().to_string(), report.meters.unwrap()[0].used), (day.to_owned(), used));
        }
    }
}
