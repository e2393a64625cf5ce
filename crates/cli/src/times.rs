//! Formats times for tables and messages: `2026-11-30 09:00 CET`, in the cluster's time zone.
//!
//! The zone is fetched lazily, when a timestamp is first printed. Most commands therefore send no extra request, and a
//! wrong password does not count twice toward a lockout. UTC is used by offline commands and when the request fails,
//! for example because the account lacks the `view` permission.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use quartermaster_client::types::Timestamp;
use quartermaster_client::{Client, ClientConfig, Credential, Discovery, IdToken, Proxy, Request};
use quartermaster_presentation::fields::name;
use quartermaster_presentation::times::replace_times;
use quartermaster_system::zone::Zone;

/// Maximum time to wait for the cluster's time zone.
const MAX_LOOKUP_TIME: Duration = Duration::from_secs(5);

/// The settings for a client that requests the time zone.
struct Connection {
    config: ClientConfig,
    proxy: Option<Proxy>,
    server_name: Option<String>,
    id_token: Option<IdToken>,
    discovery: Option<Discovery>,
}

static IS_ENABLED: AtomicBool = AtomicBool::new(false);
static CLUSTER: Mutex<Option<Connection>> = Mutex::new(None);
/// The zone that times are shown in, with its IANA name.
static ZONE: OnceLock<(String, Zone)> = OnceLock::new();

/// Switches from RFC 3339, which JSON and CSV output keep, to short times.
pub(super) fn enable() {
    IS_ENABLED.store(true, Ordering::Relaxed);
}

/// Sets the cluster to request the time zone from.
pub(super) fn set_cluster(
    config: &ClientConfig,
    proxy: Option<&Proxy>,
    server_name: Option<&str>,
    id_token: Option<&IdToken>,
    discovery: Option<&Discovery>,
) {
    *CLUSTER.lock() = Some(Connection {
        config: config.clone(),
        proxy: proxy.cloned(),
        server_name: server_name.map(str::to_owned),
        id_token: id_token.cloned(),
        discovery: discovery.cloned(),
    });
}

/// Uses UTC from now on, unless the cluster's time zone is already known.
pub(super) fn skip_lookup() {
    set_zone(None);
}

/// Uses this zone instead of requesting one, unless the cluster's time zone is already known.
pub(super) fn set_zone(name: Option<String>) {
    ZONE.get_or_init(|| known_or_utc(name));
}

/// Returns the IANA name of the zone that times are shown in, or `None` if they are shown in RFC 3339.
pub(super) fn zone_name() -> Option<&'static str> {
    zone().map(|(name, _)| name.as_str())
}

/// Formats a time to the minute.
pub(super) fn minutes(time: Timestamp) -> String {
    zone().map_or_else(|| time.to_string(), |(_, zone)| format(zone, time, "%F %R"))
}

/// Formats a time to the second.
pub(super) fn seconds(time: Timestamp) -> String {
    zone().map_or_else(|| time.to_string(), |(_, zone)| format(zone, time, "%F %T"))
}

/// Reformats the times in a message, which nodes write in RFC 3339.
pub(super) fn in_text(text: &str) -> String {
    replace_times(text, seconds)
}

fn format(zone: &Zone, time: Timestamp, pattern: &str) -> String {
    let abbreviation = zone.abbreviation(time);
    // Many zones have only an offset, such as `+04`, as their abbreviation.
    let prefix = if abbreviation.starts_with(['+', '-']) { "UTC" } else { "" };
    format!("{} {prefix}{abbreviation}", zone.format(time, pattern))
}

fn zone() -> Option<&'static (String, Zone)> {
    IS_ENABLED.load(Ordering::Relaxed).then(|| ZONE.get_or_init(|| known_or_utc(look_up())))
}

fn known_or_utc(name: Option<String>) -> (String, Zone) {
    let name = name.filter(|name| quartermaster_system::zone::is_zone(name)).unwrap_or_else(|| "UTC".to_owned());
    let zone = Zone::named(&name);
    (name, zone)
}

/// Requests the cluster's time zone. The caller blocks the command's runtime, so this needs its own thread and client.
fn look_up() -> Option<String> {
    let Connection { mut config, proxy, server_name, id_token, discovery } = CLUSTER.lock().take()?;
    if let Some(id_token) = id_token {
        config.credential = Credential::Bearer(id_token.current_login()?);
    }
    config.timeout = Some(config.timeout.map_or(MAX_LOOKUP_TIME, |timeout| timeout.min(MAX_LOOKUP_TIME)));

    let request = async move {
        // A stale read also works without a quorum, when `status` is needed most.
        let request = Request::settings().query("consistency", "stale");
        let client = Client::with_server_name(config, proxy, server_name.as_deref()).ok()?;
        let client = match discovery {
            Some(discovery) => client.with_discovery(discovery),
            None => client,
        };
        let settings = client.send(request).await.ok()?.json().ok()?;
        settings[name!(Settings.zone)].as_str().map(str::to_owned)
    };

    let thread = std::thread::Builder::new().spawn(|| {
        let runtime = super::runtime().ok()?;
        let name = runtime.block_on(request);
        runtime.shutdown_background();
        name
    });
    thread.ok()?.join().ok()?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_name_their_zone() {
        for (zone, time, expected) in [
            ("Europe/Berlin", "2027-01-14T23:59:59Z", "2027-01-15 00:59 CET"),
            ("Europe/Berlin", "2026-10-25T00:30:00Z", "2026-10-25 02:30 CEST"),
            ("Europe/Berlin", "2026-10-25T01:30:00Z", "2026-10-25 02:30 CET"),
            ("Asia/Dubai", "2026-10-25T01:30:00Z", "2026-10-25 05:30 UTC+04"),
            ("Mars/Olympus", "2026-10-25T01:30:00Z", "2026-10-25 01:30 UTC"),
        ] {
            let (_, zone) = known_or_utc(Some(zone.to_owned()));
            assert_eq!(format(&zone, time.parse().unwrap(), "%F %R"), expected);
        }
    }
}
