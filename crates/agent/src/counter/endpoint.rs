//! Fetches a counter's metrics over HTTP.

use std::time::Duration;

use chrono::DateTime;
use reqwest::StatusCode;
use reqwest::header::DATE;
use tokio::time::timeout;

use super::scrape::Scrape;
use crate::config::counter::CounterConfig;
use crate::http::{self, Clients};
use crate::machine::{blocking, now_ms, simulated, uptime_ms};
use crate::send::login::Login;
use crate::spool::disk::Disk;

/// Timeout of a scrape. It leaves a stopping agent time to send its last reports.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum size of a response.
const MAX_RESPONSE_BYTES: usize = 64 << 20;

/// The server that exposes a counter.
#[derive(Debug)]
pub(crate) struct Endpoint {
    config: CounterConfig,
    http: http::Endpoint,
    /// `None` for a single scrape, which must not touch the state directory.
    login: Option<Login>,
}

/// A response, with the server's time and this machine's uptime when it arrived.
struct TimedBody {
    body: Vec<u8>,
    scraped_ms: i64,
    uptime_ms: Option<i64>,
}

impl Endpoint {
    pub(crate) fn new(config: CounterConfig, disk: Option<&Disk>) -> Result<Endpoint, String> {
        let endpoint = config.endpoint()?;
        // Changed settings allow a new login attempt.
        let key = http::hash(format!("{} {:?}", config.key, endpoint.credential).as_bytes());
        let files = endpoint.credential.iter().map(|(_, file)| file.clone()).collect();
        let login = disk.map(|disk| Login::of_source(disk.clone(), files, config.shown_url(), &key[..16]));
        Ok(Endpoint { config, http: Clients::default().endpoint(endpoint)?, login })
    }

    /// Scrapes the counter, unless its login is in backoff.
    pub(crate) async fn scrape(&mut self) -> Result<Scrape, String> {
        if let Some(login) = &mut self.login {
            if login.wait(now_ms()).is_some() {
                return Err(
                    "the login was rejected; modify or touch the credential file to retry immediately".to_owned()
                );
            }
            login.will_read();
        }

        let fetched = timeout(TIMEOUT, Box::pin(self.fetch())).await;
        let TimedBody { body, scraped_ms, uptime_ms } =
            fetched.map_err(|_cause| format!("timed out after {TIMEOUT:?}"))??;
        let settings = self.config.settings.clone();
        let parse = move || Scrape::parse(&String::from_utf8_lossy(&body), &settings, scraped_ms, uptime_ms);
        blocking(parse).await.map_err(|error| error.to_string())?
    }

    async fn fetch(&mut self) -> Result<TimedBody, String> {
        if let Some(metrics) = simulated(|machine| machine.metrics()) {
            return Ok(TimedBody {
                body: metrics.into_bytes(),
                scraped_ms: now_ms().cast_signed(),
                uptime_ms: uptime_ms(),
            });
        }

        let response = self.http.open(&self.config.url, "text/plain;version=0.0.4").await.map_err(|failure| {
            if failure.status == Some(StatusCode::UNAUTHORIZED)
                && let Some(login) = self.login.as_mut().filter(|login| login.has_files())
            {
                login.refuse(None, now_ms());
            }
            if failure.status.is_some() { format!("HTTP status {}", failure.reason) } else { failure.reason }
        })?;
        if let Some(login) = &mut self.login {
            login.accept();
        }

        let date = response.headers().get(DATE).and_then(|date| DateTime::parse_from_rfc2822(date.to_str().ok()?).ok());
        let scraped_ms = date.map_or_else(|| now_ms().cast_signed(), |date| date.timestamp_millis());
        let uptime_ms = uptime_ms();
        let body = http::body(response, MAX_RESPONSE_BYTES).await.map_err(|failure| failure.reason)?;
        Ok(TimedBody { body, scraped_ms, uptime_ms })
    }
}
