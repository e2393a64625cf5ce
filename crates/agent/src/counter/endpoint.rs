//! Fetches a counter's metrics over HTTP. This is the only place where counters use the connection code of sources.

use std::time::Duration;

use chrono::DateTime;
use quartermaster_client::Proxy;
use quartermaster_types::api::SourceKind;
use reqwest::header::{ACCEPT, DATE};
use reqwest::{RequestBuilder, StatusCode};

use super::scrape::Scrape;
use crate::clock::{now_ms, uptime_ms};
use crate::config::counter::CounterConfig;
use crate::config::source::{Scheme, SourceSettings};
use crate::send::login::Login;
use crate::source::fetch::cause;
use crate::source::tls;
use crate::spool::disk::Disk;

/// Timeout of a scrape. It leaves a stopping agent time to send its last reports.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum size of a response.
const MAX_RESPONSE_BYTES: usize = 64 << 20;

/// The server that exposes a counter.
#[derive(Debug)]
pub(crate) struct Endpoint {
    config: CounterConfig,
    http: reqwest::Client,
    credential: Option<(Scheme, std::path::PathBuf)>,
    login: Login,
}

impl Endpoint {
    pub(crate) fn new(config: CounterConfig, disk: &Disk) -> Result<Endpoint, String> {
        let given = config.settings.clone();
        let source = SourceSettings {
            name: given.metric,
            kind: SourceKind::Other,
            url: given.url,
            ca: given.ca,
            certificate_sha256: given.certificate_sha256,
            proxy: given.proxy,
            user: given.user,
            password_file: given.password_file,
            token_file: given.token_file,
            api_key_file: None,
            zone: None,
        };
        let proxy = source.proxy.as_deref().filter(|url| !url.is_empty()).map(Proxy::new).transpose();
        let http = tls::client(&source.trust(&config.url)?, proxy.map_err(|error| error.to_string())?.as_ref())?;
        let credential = source.credential().map_err(|_cause| "set either user and password_file, or token_file")?;
        // Changed settings allow a new login attempt.
        let key = tls::hash(format!("{} {credential:?}", config.key).as_bytes());
        let files = credential.iter().map(|(_, file)| file.clone()).collect();
        let login = Login::of_source(disk.clone(), files, config.shown_url(), &key[..16]);
        Ok(Endpoint { config, http, credential, login })
    }

    /// Scrapes the counter, unless its login is in backoff.
    pub(crate) async fn scrape(&mut self) -> Result<Scrape, String> {
        if self.login.wait(now_ms()).is_some() {
            return Err("the login was rejected; modify or touch the credential file to retry immediately".to_owned());
        }
        self.login.will_read();
        let mut response = self.request()?.send().await.map_err(|error| cause(&error))?;
        match response.status() {
            StatusCode::OK => self.login.accept(),
            status => {
                if status == StatusCode::UNAUTHORIZED && self.login.has_files() {
                    self.login.refuse(None, now_ms());
                }
                return Err(format!("HTTP status {status}"));
            }
        }
        let date = response.headers().get(DATE).and_then(|date| DateTime::parse_from_rfc2822(date.to_str().ok()?).ok());
        let scraped_ms = date.map_or_else(|| now_ms().cast_signed(), |date| date.timestamp_millis());
        let uptime_ms = uptime_ms();
        let mut body = Vec::new();
        let truncated = |error| format!("the response is truncated: {}", cause(&error));
        while let Some(chunk) = response.chunk().await.map_err(truncated)? {
            if body.len() + chunk.len() > MAX_RESPONSE_BYTES {
                return Err(format!("the response exceeds {MAX_RESPONSE_BYTES} bytes"));
            }
            body.extend_from_slice(&chunk);
        }
        let settings = self.config.settings.clone();
        let parse = move || Scrape::parse(&String::from_utf8_lossy(&body), &settings, scraped_ms, uptime_ms);
        tokio::task::spawn_blocking(parse).await.map_err(|error| error.to_string())?
    }

    /// The credential is read each time, so that it can be replaced while the agent runs.
    fn request(&self) -> Result<RequestBuilder, String> {
        let request =
            self.http.get(self.config.url.clone()).header(ACCEPT, "text/plain;version=0.0.4").timeout(TIMEOUT);
        let Some((scheme, file)) = &self.credential else { return Ok(request) };
        let secret = quartermaster_types::text::read(file).map_err(|error| format!("{}: {error}", file.display()))?;
        Ok(match scheme {
            Scheme::Basic { user } => request.basic_auth(user, secret.lines().next()),
            _ => request.bearer_auth(secret.trim()),
        })
    }
}
