//! Reads a license server by running a status program. The names of users are left out unless a setting asks for them.
//!
//! Each feature becomes a meter, and a license for each of its expiry dates. The holders are sent to the cluster as the
//! survey.

mod daemons;
pub mod flexnet;
mod json;
pub mod output;
pub mod rlm;

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;

use jiff::civil::Date;
use jiff::tz::TimeZone;
use quartermaster_core::domain::name::MAX_NAME_CHARS;
use quartermaster_core::domain::seat::binding::UNIT;
use quartermaster_types::api::{
    FeatureHolder, Holding, Severity, SourceHolders, SourceKind, SourceLicense, SourceMessage, SourceProblem,
    SourceSurvey, Timestamp,
};
use quartermaster_types::duration::millis;
use tokio::sync::Mutex;
use tokio::time::Instant;

use self::output::{ByDaemon, Expiries, Feature, Status, StatusError};
use super::fields::{meter, tidy};
use super::found::Findings;
use crate::config::status_program::ProgramConfig;
use crate::http::ReadError;
use crate::program::{self, RunError};

/// Maximum size of a program's output. `lmstat` prints about 100 bytes for each holder.
const MAX_OUTPUT_BYTES: usize = 16 << 20;
/// Maximum number of checkouts in a survey. The cluster keeps fewer, and prefers the features that it queues jobs for.
const MAX_CHECKOUTS: usize = 50_000;
/// Time for which expiry dates are reused while the numbers of seats stay the same.
const EXPIRY_INTERVAL: Duration = Duration::from_secs(3_600);
/// Like [`EXPIRY_INTERVAL`], after the dates could not be read.
const EXPIRY_RETRY: Duration = Duration::from_secs(300);

/// A status program, and the expiry dates that it printed last.
#[derive(Debug)]
pub(super) struct StatusProgram {
    kind: SourceKind,
    pub(super) config: ProgramConfig,
    dates: Mutex<ExpiryCache>,
    /// The features that several vendor daemons have served at some time.
    ambiguous: Mutex<BTreeSet<String>>,
}

#[derive(Debug, Default)]
struct ExpiryCache {
    by_feature: BTreeMap<String, Expiries>,
    /// The features' numbers of seats when the dates were read. A change means that a license was installed.
    issued: Vec<Option<u64>>,
    next_read: Option<Instant>,
}

impl StatusProgram {
    pub(super) fn new(kind: SourceKind, config: ProgramConfig) -> StatusProgram {
        StatusProgram { kind, config, dates: Mutex::default(), ambiguous: Mutex::default() }
    }

    /// Runs the program. A license expires at the end of its last day in `zone`.
    pub(super) async fn read(&self, zone: &TimeZone) -> Result<Findings, ReadError> {
        let mut findings = Findings::default();
        let began = Instant::now();
        let Status { mut features, outage, unclear, summed, by_daemon, lacks_redundancy } = self.usage().await?;

        let patterns = &self.config.features;
        features
            .retain(|name, _| patterns.is_empty() || patterns.iter().any(|(_, glob)| glob.matches(name.as_bytes())));
        let unmatched = patterns.iter().find(|(_, glob)| !features.keys().any(|name| glob.matches(name.as_bytes())));

        // Only the vendors' programs say whether a daemon is down.
        let is_complete = self.kind != SourceKind::Command && outage.is_none();

        // An outage does not matter if all the features that were asked for have been read.
        let has_all_features = !patterns.is_empty() && unmatched.is_none();
        let outage = if has_all_features { None } else { outage };
        if let Some(line) = &outage {
            if features.is_empty() {
                return Err(ReadError::new(
                    SourceProblem::Error,
                    format!("a part of the server is down: {}", tidy(line)),
                ));
            }
            let text = "a part of the server is down, so some features are not read".to_owned();
            findings.verdict.messages.push(SourceMessage { severity: Severity::Warn, text, needs_attention: true });
        }
        if lacks_redundancy {
            let text = "one of three redundant servers is down; another failure will stop all checkouts".to_owned();
            findings.verdict.messages.push(SourceMessage { severity: Severity::Warn, text, needs_attention: true });
        }

        if let Some((pattern, _)) = unmatched {
            let reason = format!("no feature matches `{pattern}`");
            if features.is_empty() {
                return Err(ReadError::new(SourceProblem::Unreadable, reason));
            }
            findings.note(&reason);
        }
        if !unclear.is_empty() {
            findings.note("some lines are unclear; `source check` on the agent's machine shows them");
        }
        if let Some(name) = summed.iter().find(|name| features.contains_key(*name)) {
            findings.note(&format!(
                "some features are added up across servers, such as {name}; jobs may not reach them all"
            ));
        }

        let has_dates = self.add_dates(&mut features).await;
        add_meters_and_licenses(&mut findings, &features, zone);
        self.add_daemons(&mut findings, &mut features, by_daemon).await;
        findings.holders = Some(SourceHolders { interval_ms: millis(self.config.interval), hosts: BTreeMap::new() });
        findings.survey = Some(SourceSurvey {
            partial: outage.is_some(),
            complete: is_complete,
            lacks_dates: !has_dates,
            holders: holders(features, self.config.sends_user_names),
            age_ms: millis(began.elapsed()),
        });
        findings.unclear = outage.into_iter().chain(unclear).collect();
        Ok(findings)
    }

    /// Adds a feature `NAME@DAEMON` for each daemon of an ambiguous name. It gets no license, which would count twice.
    ///
    /// A name stays ambiguous, so that the failure of one daemon does not take the other's feature away from its binding.
    async fn add_daemons(&self, findings: &mut Findings, features: &mut BTreeMap<String, Feature>, all: ByDaemon) {
        let mut ambiguous = self.ambiguous.lock().await;
        for (name, daemons) in all {
            if daemons.len() > 1 {
                ambiguous.insert(name.clone());
            }
            if !ambiguous.contains(&name) || !features.contains_key(&name) {
                continue;
            }

            for (daemon, feature) in daemons {
                let name = format!("{name}@{daemon}");
                findings.meters.push(meter(&name, UNIT, feature.issued, feature.checked_out()));
                features.insert(name, feature);
            }
        }
    }

    async fn usage(&self) -> Result<Status, ReadError> {
        let (exit, text) = self.run(&self.config.usage_args).await?;
        let path = self.config.path.display();
        // The vendors' exit codes are unreliable in both directions, but a program that was killed did not finish.
        let parsed = match self.kind {
            SourceKind::Flexnet if exit.code().is_some() => flexnet::parse(&text),
            SourceKind::Rlm if exit.code().is_some() => rlm::parse(&text),
            _ if exit.success() => json::parse(&text),
            _ => return Err(ReadError::new(SourceProblem::Error, format!("{path} failed ({exit})"))),
        };

        parsed.map_err(|StatusError { problem, reason }| {
            let exit = if exit.success() { String::new() } else { format!(" ({exit})") };
            ReadError::new(problem, format!("{path}{exit}: {}", tidy(&reason)))
        })
    }

    async fn run(&self, args: &[String]) -> Result<(ExitStatus, String), ReadError> {
        let mut command = Command::new(&self.config.path);
        command.args(args).stdin(Stdio::null()).env("LANG", "C").env("LC_ALL", "C");
        let result = program::run(&mut command, self.config.timeout, Some(MAX_OUTPUT_BYTES)).await;

        let (exit, output) = result.map_err(|error| match &error {
            RunError::Timeout(..) => ReadError::new(SourceProblem::Timeout, error.to_string()),
            RunError::TooLarge(..) => ReadError::new(SourceProblem::TooLarge, error.to_string()),
            RunError::Start(_, cause) if cause.kind() == ErrorKind::NotFound && self.config.path.exists() => {
                ReadError::new(SourceProblem::Error, error.to_string()).hint(
                    "the file exists, so its interpreter is missing; lmutil often needs /lib64/ld-lsb-x86-64.so.3",
                )
            }
            RunError::Start(..) | RunError::Wait(..) => ReadError::new(SourceProblem::Error, error.to_string()),
        })?;
        Ok((exit, String::from_utf8_lossy_owned(output)))
    }

    /// Adds the expiry dates if they take a separate run. If that fails, the previous dates are used. Returns false if there
    /// are none.
    async fn add_dates(&self, features: &mut BTreeMap<String, Feature>) -> bool {
        let Some(args) = &self.config.expiry_args else { return true };
        let issued: Vec<Option<u64>> = features.values().map(|feature| feature.issued).collect();

        let mut dates = self.dates.lock().await;
        if dates.issued != issued || dates.next_read.is_none_or(|next| next <= Instant::now()) {
            let output = self.run(args).await.map_err(|failure| failure.reason);
            let pause = match output.and_then(|(_, text)| flexnet::parse_expiries(&text)) {
                Ok(by_feature) => {
                    dates.by_feature = by_feature;
                    EXPIRY_INTERVAL
                }
                Err(reason) => {
                    tracing::warn!(why = reason, command = args.join(" "), "cannot read the expiry dates");
                    EXPIRY_RETRY
                }
            };
            dates.issued = issued;
            dates.next_read = Some(Instant::now() + pause);
        }

        for (name, feature) in features {
            if let Some(expiries) = dates.by_feature.get(name) {
                feature.expiries.clone_from(expiries);
            } else {
                // Only the dates in the usage output are known, which do not say how many seats expire. Keep the
                // earliest one, so that the expiry warning is not late.
                let earliest = feature.expiries.keys().copied().min_by_key(|day| day.unwrap_or(Date::MAX));
                feature.expiries.retain(|day, _| Some(*day) == earliest);
            }
            feature.reconcile_expiries();
        }
        !dates.by_feature.is_empty()
    }
}

/// Adds a meter for each feature, and a license for each of its expiry dates.
fn add_meters_and_licenses(findings: &mut Findings, features: &BTreeMap<String, Feature>, zone: &TimeZone) {
    for (name, feature) in features.iter().filter(|(name, _)| !tidy(name).is_empty()) {
        findings.meters.push(meter(name, UNIT, feature.issued, feature.checked_out()));

        let license = |id: String, kind: &str, expires, amount| SourceLicense {
            id: tidy(&id),
            label: tidy(name),
            kind: kind.to_owned(),
            starts: None,
            expires,
            meter: tidy(name),
            amount,
            unit: UNIT.to_owned(),
        };
        findings.licenses.extend(feature.expiries.iter().map(|(last_day, seats)| match last_day {
            Some(day) => license(format!("{name} {day}"), "term", end_of(*day, zone), *seats),
            None => license(format!("{name} permanent"), "permanent", None, *seats),
        }));
        // Without a license, the source would appear to be unlicensed.
        if feature.expiries.is_empty() && feature.used.is_some() {
            findings.licenses.push(license(name.clone(), SourceLicense::UNKNOWN_EXPIRY, None, feature.issued));
        }
    }

    if let Some((name, _)) = features.iter().find(|(_, feature)| feature.used.is_none()) {
        findings.note(&format!("the usage of some features is unknown, such as {name}"));
    }
}

fn end_of(day: Date, zone: &TimeZone) -> Option<Timestamp> {
    let end = zone.to_timestamp(day.tomorrow().ok()?.at(0, 0, 0, 0)).ok()?;
    Some(Timestamp::from_millis(u64::try_from(end.as_millisecond()).unwrap_or(0)))
}

/// Returns the holders in the form in which they may leave this machine.
fn holders(features: BTreeMap<String, Feature>, with_users: bool) -> BTreeMap<String, Vec<FeatureHolder>> {
    let mut all: BTreeMap<String, Vec<FeatureHolder>> = BTreeMap::new();
    let mut checkouts = 0;
    for (name, feature) in features {
        for mut holder in feature.holders {
            checkouts += usize::from(holder.state == Holding::CheckedOut);
            if holder.state == Holding::CheckedOut && checkouts > MAX_CHECKOUTS {
                continue;
            }

            if !with_users {
                holder.user.clear();
                // A reservation can be for a single user.
                if holder.name.starts_with("USER ") {
                    "USER".clone_into(&mut holder.name);
                }
            }
            for text in [&mut holder.name, &mut holder.user, &mut holder.since] {
                *text = tidy(text).chars().take(MAX_NAME_CHARS).collect();
            }
            all.entry(tidy(&name)).or_default().push(holder);
        }
    }
    all
}
