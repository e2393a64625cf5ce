//! Connects the readings of a source with its mirror, which the command line runs on another thread.
//!
//! The mirror fetches the server's responses only after a successful reading. It therefore never repeats a rejected
//! login, and never copies the licenses of a server that is not the license manager. In return, the next reading carries
//! the mirror's mark to the cluster.

use std::path::PathBuf;

use jiff::tz::TimeZone;
use parking_lot::Mutex;
use quartermaster_types::api::{SourceKind, SourceMirror, SourceProblem, Timestamp};
use reqwest::{StatusCode, Url};
use tokio::sync::Notify;
use tokio::time::timeout;

use super::fetch::Server;
use super::shape::Shape;
use super::{TIMEOUT, elastic, redis, splunk};
use crate::config::source::SourceConfig;
use crate::http::{Endpoint, ReadError};
use crate::machine::now_ms;

/// A source with a `mirror_key`.
#[derive(Debug)]
pub struct MirroredSource {
    /// The source's name.
    pub name: String,
    /// The product that the source runs.
    pub kind: SourceKind,
    /// The file with the key that signs the copies.
    pub key_file: PathBuf,
    zone: Option<TimeZone>,
    endpoint: Endpoint,
    /// The address of the latest successful reading, until the mirror takes it.
    read_at: Mutex<Option<Url>>,
    was_read: Notify,
    mark: Mutex<Option<SourceMirror>>,
}

/// The whole responses of a mirrored server. They can contain a vendor's key, and must not be logged.
pub struct Responses {
    /// The server's licenses.
    pub licenses: String,
    /// Splunk's lists of pools and of indexers; empty for other kinds.
    pub lists: Vec<String>,
    /// A time, and the number of seconds by which Splunk's clock was ahead of UTC then; `None` for other kinds.
    pub utc_offset: Option<(Timestamp, i32)>,
}

impl MirroredSource {
    /// Returns `None` if the source is only monitored.
    pub(super) fn new(config: &SourceConfig, endpoint: &Endpoint) -> Option<MirroredSource> {
        let key_file = config.mirror_key.clone()?;
        Some(MirroredSource {
            name: config.name.clone(),
            kind: config.kind,
            key_file,
            zone: config.zone.clone(),
            endpoint: endpoint.clone(),
            read_at: Mutex::new(None),
            was_read: Notify::new(),
            mark: Mutex::new(None),
        })
    }

    /// Sets the mark that further readings carry.
    pub fn set_mark(&self, mark: SourceMirror) {
        *self.mark.lock() = Some(mark);
    }

    pub(super) fn mark(&self) -> Option<SourceMirror> {
        self.mark.lock().clone()
    }

    /// Lets the mirror fetch the responses from this address once.
    pub(super) fn offer(&self, url: Url) {
        *self.read_at.lock() = Some(url);
        self.was_read.notify_one();
    }

    /// Returns after the next successful reading, or at once if there has been one since the last call.
    pub async fn wait_for_reading(&self) {
        self.was_read.notified().await;
    }

    /// Returns the server's responses, or `None` if there has been no successful reading since the last call.
    ///
    /// # Errors
    /// Describes the request that has failed, without the server's address.
    pub async fn fetch(&self) -> Result<Option<Responses>, String> {
        let Some(url) = self.read_at.lock().take() else { return Ok(None) };
        let server = Server { endpoint: &self.endpoint, url: &url };
        let Ok(fetched) = timeout(TIMEOUT, Box::pin(self.fetch_from(server))).await else {
            return Err(format!("timed out after {} s", TIMEOUT.as_secs()));
        };

        fetched.map(Some).map_err(|failure| {
            tracing::debug!(source = self.name, why = failure.reason, "cannot fetch the responses to mirror");
            // The result goes to the cluster, and a failed connection or a redirect is described with its address.
            let has_address =
                failure.status.map_or(failure.problem == SourceProblem::Unreachable, |status| status.is_redirection());
            if has_address { "the server is unreachable, or redirects the request".to_owned() } else { failure.reason }
        })
    }

    async fn fetch_from(&self, server: Server<'_>) -> Result<Responses, ReadError> {
        let licenses = match self.kind {
            SourceKind::Splunk => return self.fetch_from_splunk(server).await,
            SourceKind::Elastic => elastic::license(|path| server.get_text(path, elastic::PERMISSION)).await?,
            _ => server.get_text("v1/license", redis::PERMISSION).await?,
        };
        Ok(Responses { licenses, lists: Vec::new(), utc_offset: None })
    }

    async fn fetch_from_splunk(&self, server: Server<'_>) -> Result<Responses, ReadError> {
        let licenses = splunk_list(server, "licenses").await?;
        let pools = splunk_list(server, "pools").await?;
        // Version 9 renamed this list.
        let indexers = match splunk_list(server, "peers").await {
            Err(ReadError { status: Some(StatusCode::NOT_FOUND), .. }) => splunk_list(server, "slaves").await,
            other => other,
        }?;

        let utc_offset = stated_offset(&licenses).or_else(|| self.configured_offset());
        Ok(Responses { licenses, lists: vec![pools, indexers], utc_offset })
    }

    fn configured_offset(&self) -> Option<(Timestamp, i32)> {
        let now = now_ms();
        let instant = jiff::Timestamp::from_millisecond(now.try_into().ok()?).ok()?;
        Some((Timestamp::from_millis(now), self.zone.as_ref()?.to_offset(instant).seconds()))
    }
}

async fn splunk_list(server: Server<'_>, name: &str) -> Result<String, ReadError> {
    server.get_text(&format!("services/licenser/{name}?output_mode=json&count=0"), splunk::PERMISSION).await
}

/// Returns the time of one of Splunk's lists, and its offset from UTC.
fn stated_offset(list: &str) -> Option<(Timestamp, i32)> {
    let list = Shape::Object(&["updated"], &[]).parse(list.as_bytes()).ok()?;
    let updated = chrono::DateTime::parse_from_rfc3339(list["updated"].as_str()?).ok()?;
    Some((Timestamp::from_millis(updated.timestamp_millis().try_into().ok()?), updated.offset().local_minus_utc()))
}
