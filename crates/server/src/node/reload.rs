//! Logs what a reload has not applied. It only loads certificates, but operators also expect it to read the settings.

use std::error::Error;

use crate::config::{NodeConfig, SettingsFile};
use crate::http::tls::Tls;

/// Checks the settings file on another thread, because a file system that hangs must not keep the node from stopping.
pub(super) fn check_settings(config: &NodeConfig) {
    let Some(file) = config.settings_file.clone() else { return };
    let running = config.clone();
    tokio::task::spawn_blocking(move || {
        if file.is_stream() {
            return;
        }
        match pending_settings(&file, &running) {
            Ok(names) if names.is_empty() => tracing::info!("the settings are unchanged"),
            Ok(names) => tracing::warn!(settings = names.join(", "), "restart the node to apply the changed settings"),
            Err(error) => tracing::error!(%error, "the next start would refuse the settings; the old ones stay in use"),
        }
    });
}

/// Returns the names of the settings that need a restart.
fn pending_settings(file: &SettingsFile, running: &NodeConfig) -> Result<Vec<String>, Box<dyn Error>> {
    let (next, names) = file.next_start(&running.data_dir)?;

    // The reload itself reports problems with the certificate that is in use.
    let is_in_use = next.tls == running.tls && !running.plain_http;
    if let Some(tls) = &next.tls
        && !next.plain_http
        && !is_in_use
    {
        Tls::load(&tls.certificate, &tls.key)?;
    }
    Ok(names)
}
