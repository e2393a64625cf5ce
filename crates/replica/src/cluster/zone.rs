//! Keeps the cluster's time zone in memory, so that stamping a batch reads no file.

use std::sync::Arc;
use std::time::Duration;

use jiff::tz::TimeZone;
use parking_lot::Mutex;
use quartermaster_system::zone::zone_or_utc;
use tokio::time::sleep;

use crate::host;
use crate::node::shared::Shared;

/// Interval at which the zone is read again, because the system's data can be updated while the node runs.
const REFRESH_INTERVAL: Duration = Duration::from_secs(60);

/// The zone that was read last, with its name.
#[derive(Default)]
pub(crate) struct ZoneCache(Mutex<Option<(String, TimeZone)>>);

impl ZoneCache {
    /// Returns a zone, or `None` if the node is stopping. This waits for the disk only if the name has changed.
    pub(crate) async fn get(&self, name: &str) -> Option<TimeZone> {
        let cached = self.0.lock().as_ref().filter(|(known, _)| known == name).map(|(_, zone)| zone.clone());
        match cached {
            Some(zone) => Some(zone),
            None => self.read(name).await,
        }
    }

    async fn read(&self, name: &str) -> Option<TimeZone> {
        let wanted = name.to_owned();
        let zone = host::spawn_blocking(move || zone_or_utc(&wanted)).await.map_err(host::resume_panic).ok()?;
        *self.0.lock() = Some((name.to_owned(), zone.clone()));
        Some(zone)
    }
}

/// Keeps [`Shared::zone_cache`] up to date until the task is aborted.
pub(crate) async fn refresh(shared: Arc<Shared>) {
    loop {
        if let Some(name) = shared.zone() {
            shared.zone_cache.read(&name).await;
        }
        sleep(REFRESH_INTERVAL).await;
    }
}
