//! Compares the settings file with the one that a running node has started with. Nothing here applies a setting.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use quartermaster_system::logging;

use super::{ConfigError, NodeConfig, Settings, not_toml, read_bounded};

/// A node's settings file as it was at the start, and the flags and variables that override it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SettingsFile {
    path: PathBuf,
    text: String,
    overrides: Settings,
}

impl SettingsFile {
    /// Reads a TOML file, and returns it together with the merged settings.
    ///
    /// # Errors
    /// Fails if the file cannot be read, or has an unknown setting.
    pub fn read(path: &Path, overrides: Settings) -> Result<(SettingsFile, Settings), ConfigError> {
        let file = SettingsFile { path: path.to_owned(), text: read_bounded(path)?, overrides };
        let settings = file.overrides.clone().over(Settings::parse(path, &file.text)?);
        Ok((file, settings))
    }

    /// Returns the configuration of the next start, and the names of the settings that it would change.
    ///
    /// # Errors
    /// Fails if the next start would refuse the file.
    pub(crate) fn next_start(&self, data_dir: &Path) -> Result<(NodeConfig, Vec<String>), ConfigError> {
        let (next, settings) = SettingsFile::read(&self.path, self.overrides.clone())?;
        let config = settings.decide(data_dir.to_owned())?;
        logging::check_filter(&config.log).map_err(|error| ConfigError::Invalid(error.to_string()))?;

        // A key only counts if its old value would give another result. That excludes a key that a flag overrides, and
        // a default that is now spelled out.
        let old = self.table()?;
        let new = next.table()?;
        let has_effect = |key: &&String| {
            let mut reverted = new.clone();
            match old.get(*key) {
                Some(value) => reverted.insert((*key).clone(), value.clone()),
                None => reverted.remove(*key),
            };
            let Ok(reverted) = reverted.try_into() else { return true };
            self.overrides.clone().over(reverted).decide(data_dir.to_owned()).as_ref() != Ok(&config)
        };
        let keys: BTreeSet<&String> = old.keys().chain(new.keys()).collect();
        let changed = keys.into_iter().filter(has_effect).cloned().collect();
        Ok((config, changed))
    }

    /// Returns true if the file is something that can only be read once, such as a pipe.
    pub(crate) fn is_stream(&self) -> bool {
        self.path.metadata().is_ok_and(|metadata| !metadata.is_file() && !metadata.is_dir())
    }

    fn table(&self) -> Result<toml::Table, ConfigError> {
        toml::from_str(&self.text).map_err(|error| not_toml(&self.path, &self.text, &error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const AT_START: &str = "machine = 'a'\nconnections = 9\nheartbeat_ms = 60\n";

    /// Starts with [`AT_START`] and the flag `--connections 7`, and then replaces the file.
    fn changes(text: &str) -> Result<String, String> {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("node.toml");
        std::fs::write(&path, AT_START).unwrap();
        let (file, _) = SettingsFile::read(&path, Settings { connections: Some(7), ..Settings::default() }).unwrap();

        std::fs::write(&path, text).unwrap();
        file.next_start(dir.path()).map(|(_, names)| names.join(" ")).map_err(|error| error.to_string())
    }

    #[test]
    fn added_changed_and_removed_settings_are_named() {
        let text = "machine = 'b'\ntrusted_proxy = ['10.0.0.1']\ntls_cert = '/c'\ntls_key = '/k'\n";
        assert_eq!(changes(text).unwrap(), "heartbeat_ms machine tls_cert tls_key trusted_proxy");
    }

    #[test]
    fn edits_that_a_restart_would_not_notice_are_not_named() {
        assert_eq!(changes(AT_START).unwrap(), "");
        let text = "# A comment.\nheartbeat_ms = 60\nmachine = \"a\"\nconnections = 0\nelection_max_ms = 300\n";
        assert_eq!(changes(text).unwrap(), "");
    }

    #[test]
    fn a_file_that_the_next_start_would_refuse_is_an_error() {
        for (text, expected) in [
            ("machin = 'a'", "unknown setting `machin`"),
            ("machine = '", "line 1"),
            ("heartbeat_ms = 1", "invalid timers"),
            ("log = 'a[=info'", "invalid --log filter"),
        ] {
            let error = changes(text).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
