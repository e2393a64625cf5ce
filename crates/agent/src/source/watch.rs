//! Reads each source periodically and reports it to the cluster. Each reading replaces the previous one, so readings
//! are never stored or resent.

use std::time::Duration;

use futures_util::future::join_all;
use futures_util::{StreamExt as _, stream};
use quartermaster_client::{Client, ClientError, NextReading, Request};
use quartermaster_types::api::{Refusal, SourceProblem, SourceReading};
use tokio::sync::Mutex;
use tokio::time::{Instant, MissedTickBehavior, interval_at, timeout};

use super::schedule::Schedule;
use super::{CheckedSource, MAX_CONCURRENT_READS, Method, Reader};
use crate::error::AgentError;
use crate::http::{ReadError, hash};
use crate::machine::now_ms;
use crate::send::login::Login;
use crate::send::{Connection, send};
use crate::spool::disk::Disk;

/// The time between two readings of an HTTP API.
const INTERVAL: Duration = Duration::from_secs(60);
/// Delay between the reads of two sources, chosen so that the maximum number of sources fits into the interval.
const SPACING: Duration = Duration::from_millis(25);
/// Timeout for sending a reading to the cluster. After that, the next reading supersedes it. The cluster takes a
/// delayed reading for newer than it is, so this also bounds that error.
const REPORT_TIMEOUT: Duration = Duration::from_secs(25);

/// A reading that the cluster has accepted.
struct Round {
    read: CheckedSource,
    began: Instant,
    took: Duration,
    wish: NextReading,
}

/// Runs forever. Each source has its own pace, so that a slow one delays no other.
pub(crate) async fn run<C: Fn() -> Result<Client, ClientError>>(
    readers: &[Reader],
    disk: &Disk,
    cluster: &Mutex<Connection<C>>,
) {
    let watch = async |(reader, position): (&Reader, u32)| {
        let mut login = reader.login(disk);
        let mut last_logged = String::new();
        let mut previous_wish = NextReading::Usual;
        let mut rounds = interval_at(Instant::now() + SPACING * position, reader.schedule().interval);
        rounds.set_missed_tick_behavior(MissedTickBehavior::Skip);
        loop {
            rounds.tick().await;
            let reason = match round(reader, &mut login, cluster).await {
                Ok(Round { read, began, took, wish }) => {
                    if let Some(interval) = reader.schedule().early_interval(previous_wish, wish, took) {
                        rounds.reset_at(began + interval);
                    }
                    previous_wish = wish;
                    read.why
                }
                Err(error) => error.to_string(),
            };

            match reason.as_str() {
                same if same == last_logged => {}
                "" => tracing::info!(source = reader.config.name, "monitoring of the source has resumed"),
                reason => {
                    tracing::warn!(
                        source = reader.config.name,
                        why = reason,
                        "cannot fully read the source or send its reading"
                    )
                }
            }
            last_logged = reason;
        }
    };

    join_all(readers.iter().zip(0..).map(watch)).await;
    std::future::pending().await
}

/// Reads and reports each source once.
pub(crate) async fn once<C: Fn() -> Result<Client, ClientError>>(
    readers: &[Reader],
    disk: &Disk,
    cluster: &Mutex<Connection<C>>,
) -> Result<(), AgentError> {
    let rounds = stream::iter(readers).map(async |reader| round(reader, &mut reader.login(disk), cluster).await);
    let mut failed = 0;
    for round in rounds.buffer_unordered(MAX_CONCURRENT_READS).collect::<Vec<_>>().await {
        let read = round?.read;
        if read.report.problem.is_some() {
            tracing::warn!(source = read.name, why = read.why, "cannot fully read the source");
            failed += 1;
        }
    }

    if failed == 0 {
        Ok(())
    } else {
        Err(AgentError::new(format!("{failed} of {} sources could not be fully read", readers.len())))
    }
}

/// Reads and reports each mirrored source once. A failure only keeps its mirror from running.
pub(crate) async fn once_for_mirrors<C: Fn() -> Result<Client, ClientError>>(
    readers: &[Reader],
    disk: &Disk,
    cluster: &Mutex<Connection<C>>,
) {
    for reader in readers.iter().filter(|reader| reader.mirror.is_some()) {
        if let Err(error) = round(reader, &mut reader.login(disk), cluster).await {
            tracing::warn!(source = reader.config.name, %error, "cannot mirror the source");
        }
    }
}

/// Reads a source once, and sends the reading to the cluster.
async fn round<C: Fn() -> Result<Client, ClientError>>(
    reader: &Reader,
    login: &mut Login,
    cluster: &Mutex<Connection<C>>,
) -> Result<Round, AgentError> {
    let began = Instant::now();
    let mut read = reader.read_unless_refused(login).await;
    read.report.mirror = reader.mirror.as_ref().and_then(|mirror| mirror.mark());
    let took = began.elapsed();

    let sent = timeout(REPORT_TIMEOUT, Box::pin(report(cluster, &read)))
        .await
        .map_err(|_cause| AgentError::new("timed out waiting for the cluster"))?;
    match sent {
        Ok(wish) => {
            // The cluster now has the mark, and so can tell the mirror whether another one came first.
            reader.offer_to_mirror(&read.report);
            Ok(Round { read, began, took, wish })
        }
        Err(error) if matches!(error.refusal(), Some(Refusal::NotAllowed { .. })) => Err(AgentError::Config(format!(
            "this user may not report on the source {}: it needs the reporter role, and must be either unrestricted \
             or bound to that source with --source",
            read.name
        ))),
        Err(error) => Err(AgentError::Client(error)),
    }
}

/// Sends a reading. If the node rejects it, for example as too large, it is sent again without its survey.
async fn report<C: Fn() -> Result<Client, ClientError>>(
    cluster: &Mutex<Connection<C>>,
    read: &CheckedSource,
) -> Result<NextReading, ClientError> {
    let request = |reading: &SourceReading| Request::report_source(&read.name, reading);
    match send(cluster, request(&read.report)).await {
        Err(ClientError::Refused { status: 400 | 413, .. }) if read.report.survey.is_some() => {
            send(cluster, request(&read.report.clone().without_survey())).await
        }
        sent => sent,
    }
}

impl Reader {
    fn schedule(&self) -> Schedule {
        match &self.method {
            Method::Http(_) => Schedule { interval: INTERVAL, is_fixed: true },
            Method::Program(program) => {
                Schedule { interval: program.config.interval, is_fixed: program.config.has_fixed_interval }
            }
        }
    }

    fn login(&self, disk: &Disk) -> Login {
        let endpoint = match &self.method {
            Method::Http(api) => &api.config,
            Method::Program(_) => return Login::of_source(disk.clone(), Vec::new(), &self.config.name, "program"),
        };

        // The backoff is stored under a hash of the settings, so changing them allows a new login attempt at once.
        let urls: Vec<&str> = endpoint.urls.iter().map(|url| url.as_str()).collect();
        let settings = format!("{} {} {:?}", self.config.name, urls.join(" "), endpoint.credential);
        let files = endpoint.credential.iter().map(|(_, file)| file.clone()).collect();
        Login::of_source(disk.clone(), files, &self.config.name, &hash(settings.as_bytes())[..16])
    }

    /// Reads the source unless its login is in backoff. A wrong password every minute would lock the account.
    async fn read_unless_refused(&self, login: &mut Login) -> CheckedSource {
        if login.wait(now_ms()).is_some() {
            let reason = "the source rejected the login; modify or touch the credential file to retry immediately";
            return self.build_failure_report(ReadError::new(SourceProblem::Unauthorized, reason));
        }

        login.will_read();
        let read = self.read().await;
        match read.report.problem {
            Some(SourceProblem::Unauthorized) if login.has_files() => login.refuse(None, now_ms()),
            None => login.accept(),
            Some(_) => {}
        }
        read
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_configured_interval_is_fixed() {
        for (settings, is_fixed) in [
            ("kind = 'command'\nprogram = '/p'", false),
            ("kind = 'command'\nprogram = '/p'\ninterval_ms = 30000", true),
        ] {
            let source = toml::from_str(&format!("name = 's'\n{settings}")).unwrap();
            let readers = Reader::all(crate::config::source::decide(vec![source]).unwrap()).unwrap();
            assert_eq!(readers[0].schedule().is_fixed, is_fixed, "{settings}");
        }
    }
}
