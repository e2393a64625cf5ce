//! The agent's configuration: a TOML file, overridden by flags.

pub(crate) mod counter;
pub(crate) mod endpoint;
pub(crate) mod gate;
pub(crate) mod glob;
mod paths;
pub(crate) mod pattern;
pub(crate) mod source;
pub(crate) mod status_program;

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::net::SocketAddr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quartermaster_types::{LogFormat, text};
use serde::Deserialize;

use crate::config::counter::{CounterConfig, CounterSettings};
use crate::config::gate::{GateConfig, GateSettings};
use crate::config::glob::Glob;
use crate::config::pattern::Pattern;
use crate::config::source::{SourceConfig, SourceSettings};
use crate::error::AgentError;
use crate::scan::names::usual_logs;
use crate::spool::state::Label;

/// Maximum size of a configuration file, in bytes.
const MAX_FILE_BYTES: usize = 1 << 20;
/// Maximum number of watches; each file is compared with all of them.
const MAX_WATCHES: usize = 256;
/// Default interval between scans, in milliseconds.
const SCAN_INTERVAL_MS: u64 = 5_000;
/// Default limit for unacknowledged reports, in bytes: enough for an outage of days with thousands of busy files.
const SPOOL_BYTES: u64 = 64 << 20;
/// Allowed range of that limit, in bytes: the spool is also held in memory, and one report must fit.
const SPOOL_RANGE: std::ops::RangeInclusive<u64> = 1 << 20..=512 << 20;
/// Names of compressed files and archives. They are not measured by default, which saves opening them.
pub(crate) const COMPRESSED_NAMES: [&str; 11] =
    ["*.gz", "*.bz2", "*.xz", "*.zst", "*.zip", "*.lz4", "*.lzma", "*.Z", "*.7z", "*.tgz", "*.tar"];
/// Names of editors' temporary files, which are always excluded.
const EDITOR_NAMES: [&str; 2] = [".*.sw[a-p]", "#*#"];
/// Maximum length of a sourcetype, source, host or index in the cluster, in bytes.
pub(crate) const MAX_LABEL_BYTES: usize = 4_096;
/// Maximum length of a slave's or pool's name in the cluster, in characters.
pub(crate) const MAX_NAME_CHARS: usize = 100;
/// Default log filter.
const LOG: &str = "info";

/// The agent's settings from one source, a file or flags; absent ones are `None`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize, clap::Args)]
#[serde(default, deny_unknown_fields)]
#[command(next_help_heading = "Agent settings")]
pub struct AgentSettings {
    /// Slave id; changing it keeps the offsets [default: the id in the state directory, or else the host name]
    #[arg(long, value_name = "ID")]
    pub slave: Option<String>,
    /// Directory for the agent's state, including usage that has not been reported yet; each agent needs its own.
    /// Required.
    #[arg(long, env = "QUARTERMASTER_AGENT_STATE_DIR", value_name = "DIR")]
    pub state_dir: Option<PathBuf>,
    /// Host name to include in reports [default: this machine's name]
    #[arg(long, value_name = "NAME")]
    pub host: Option<String>,
    /// Index name to include in reports
    #[arg(long, value_name = "NAME")]
    pub index: Option<String>,
    /// Pool to request for this slave
    #[arg(long, value_name = "NAME")]
    pub pool: Option<String>,
    /// Interval between scans of the files and counters, in milliseconds [default: 5000]
    #[arg(long, value_name = "MS")]
    pub scan_interval_ms: Option<u64>,
    /// Maximum size of unacknowledged reports, in bytes; measuring pauses at this limit [default: 67108864]
    #[arg(long, value_name = "BYTES")]
    pub spool_bytes: Option<u64>,
    /// How to treat content that files already have when their watch starts; `recent` is only for Splunk's usage log
    /// [default: count it on its own days, unless they are final]
    #[arg(long, value_name = "COUNT|SKIP|RECENT", value_enum, hide_possible_values = true)]
    pub existing: Option<Existing>,
    /// Address for /livez, /readyz and /metrics, without TLS or credentials [default: none]
    #[arg(long, value_name = "IP:PORT")]
    pub metrics_listen: Option<SocketAddr>,
    /// Retire the agent and its slave when stopped. Use this only if the logs vanish with the host, as in a pod [default: false]
    #[arg(long)]
    pub ephemeral: bool,
    /// Log filter, such as info or quartermaster=debug [default: info]
    #[arg(long, env = "QUARTERMASTER_LOG", value_name = "FILTER")]
    pub log: Option<String>,
    /// Format of log lines [default: auto]
    #[arg(long, env = "QUARTERMASTER_LOG_FORMAT", value_name = "FORMAT")]
    pub log_format: Option<LogFormat>,
    /// The nodes' addresses. [default: as for `--addr`]
    #[arg(skip)]
    pub addr: Vec<String>,
    /// CA certificates that are trusted for the nodes. [default: the system's CAs]
    #[arg(skip)]
    pub ca: Option<PathBuf>,
    /// The HTTP proxy through which the nodes are reached.
    #[arg(skip)]
    pub proxy: Option<String>,
    /// The user to report as.
    #[arg(skip)]
    pub user: Option<String>,
    /// File with the user's password.
    #[arg(skip)]
    pub password_file: Option<PathBuf>,
    /// File with a token.
    #[arg(skip)]
    pub token_file: Option<PathBuf>,
    /// File with an OpenID Connect ID token.
    #[arg(skip)]
    pub id_token_file: Option<PathBuf>,
    /// The files to measure.
    #[arg(skip)]
    pub watch: Vec<WatchSettings>,
    /// The Prometheus counters to measure.
    #[arg(skip)]
    pub counter: Vec<CounterSettings>,
    /// The gate for a log pipeline.
    #[arg(skip)]
    pub gate: Option<GateSettings>,
    /// The license servers to read.
    #[arg(skip)]
    pub source: Vec<SourceSettings>,
    /// The file's `state_dir` as it is written, if that is relative.
    #[arg(skip)]
    #[serde(skip)]
    pub relative_state_dir: Option<PathBuf>,
}

/// One `[[watch]]` table of the file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct WatchSettings {
    /// A file, a directory (watched recursively), or a pattern. A relative path is resolved against the directory of
    /// the configuration file, or against the current directory for `--watch`. Required.
    pub path: String,
    /// The sourcetype to report.
    pub sourcetype: Option<String>,
    /// Sourcetypes by file name pattern; the longest pattern that matches overrides `sourcetype`.
    pub sourcetypes: BTreeMap<String, String>,
    /// The host name to report. [default: the top-level setting]
    pub host: Option<String>,
    /// The index name to report. [default: the top-level setting]
    pub index: Option<String>,
    /// Patterns for files to ignore, matched against the file name, or against the full path if they contain `/`.
    /// Vim's swap files and Emacs's auto-save files are always ignored. [default: archives and compressed files]
    pub exclude: Option<Vec<String>>,
    /// Whether to count compressed files and archives, using their size on disk. [default: false, unless `exclude` is
    /// set and `path` ends in an extension such as `.gz`]
    pub count_compressed: Option<bool>,
    /// How to treat content that files already have when the watch starts: `count`, `skip` or, only for Splunk's usage
    /// log, `recent`. This key also overrides `--existing`. [default: the top-level setting]
    pub existing: Option<Existing>,
    /// `splunk_license_usage` to parse Splunk's usage log. Without a format, the bytes in the files are counted.
    pub format: Option<WatchFormat>,
}

/// The format of watched files whose content describes usage.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
pub enum WatchFormat {
    /// `license_usage.log` of a Splunk license master: each indexer counts as a slave.
    #[serde(rename = "splunk_license_usage")]
    LicenseUsage,
}

/// How to treat bytes that were in a file before its watch started.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum Existing {
    /// Count all existing content, toward the current day if necessary.
    Count,
    /// Skip the existing content.
    Skip,
    /// In a license usage log, count only the lines that can still be assigned to their own day.
    Recent,
}

/// A validated watch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Watch {
    /// The configured path, which identifies the watch in the agent's state.
    pub(crate) name: String,
    pub(crate) pattern: Pattern,
    /// The pattern without the suffixes that a license usage log gets when it is rotated or copied.
    pub(crate) unrotated: Pattern,
    label: Label,
    /// File name patterns with their sourcetypes. The first match wins.
    sourcetypes: Vec<(Glob, String)>,
    exclude: Vec<Exclusion>,
    /// The `exclude` setting as it is written.
    pub(crate) exclusions: Vec<String>,
    has_default_exclude: bool,
    pub(crate) count_compressed: bool,
    /// True if the path names only compressed files, all of which the default exclusions leave out.
    pub(crate) needs_count_compressed: bool,
    pub(crate) existing: Option<Existing>,
    /// True if `existing` comes from the watch's own table, and not from the flag or the top-level key.
    pub(crate) has_own_existing: bool,
    format: Option<WatchFormat>,
}

/// A pattern for excluded files.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Exclusion {
    pattern: Glob,
    /// True if the pattern is compared with the whole path instead of the file name.
    is_for_path: bool,
}

/// An agent's complete configuration, with defaults filled in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AgentConfig {
    /// The slave's id; `None` for the default.
    pub slave: Option<String>,
    /// Directory for the agent's state.
    pub state_dir: PathBuf,
    /// The host name.
    pub host: String,
    /// True if `host` is this machine's name, which can change while the agent runs.
    pub is_default_host: bool,
    /// The address for probes and metrics.
    pub metrics_listen: Option<SocketAddr>,
    /// True if the agent leaves the cluster's list of agents when it stops.
    pub ephemeral: bool,
    /// The requested pool.
    pub pool: Option<String>,
    /// Interval between scans.
    pub scan_interval: Duration,
    /// Limit for unacknowledged reports, in bytes.
    pub spool_bytes: u64,
    /// The files to measure.
    pub watches: Vec<Watch>,
    /// The Prometheus counters to measure.
    pub counters: Vec<CounterConfig>,
    /// The gate for a log pipeline.
    pub gate: Option<GateConfig>,
    /// The license servers to read.
    pub sources: Vec<SourceConfig>,
    /// Log filter.
    pub log: String,
    /// Format of log lines.
    pub log_format: LogFormat,
    /// The files that the credential is read from.
    pub credential_files: Vec<PathBuf>,
}

impl AgentSettings {
    /// Reads a TOML file. The paths in it are relative to its directory.
    ///
    /// # Errors
    /// Fails if the file cannot be read, or has an unknown setting.
    pub fn read(path: &Path) -> Result<AgentSettings, AgentError> {
        let failed = |reason: String| AgentError::config(format!("{}: {reason}", path.display()));
        let text = text::read_at_most(path, MAX_FILE_BYTES).map_err(|error| failed(error.to_string()))?;
        let mut settings: AgentSettings = toml::from_str(&text)
            .map_err(|error| failed(text::parse_error(&text, error.span().map(|span| span.start), error.message())))?;

        for watch in &mut settings.watch {
            paths::make_absolute(watch, path).map_err(|reason| failed(format!("watch {}: {reason}", watch.path)))?;
        }
        settings.relative_state_dir = settings.state_dir.clone().filter(|directory| directory.is_relative());
        paths::make_files_absolute(&mut settings, path).map_err(failed)?;
        Ok(settings)
    }

    /// Merges two sets of settings: these settings take precedence over those in `fallback`; the watches of both are
    /// kept.
    #[must_use]
    pub fn over(self, fallback: AgentSettings) -> AgentSettings {
        AgentSettings {
            slave: self.slave.or(fallback.slave),
            relative_state_dir: if self.state_dir.is_some() {
                self.relative_state_dir
            } else {
                fallback.relative_state_dir
            },
            state_dir: self.state_dir.or(fallback.state_dir),
            host: self.host.or(fallback.host),
            index: self.index.or(fallback.index),
            pool: self.pool.or(fallback.pool),
            scan_interval_ms: self.scan_interval_ms.or(fallback.scan_interval_ms),
            spool_bytes: self.spool_bytes.or(fallback.spool_bytes),
            existing: self.existing.or(fallback.existing),
            metrics_listen: self.metrics_listen.or(fallback.metrics_listen),
            ephemeral: self.ephemeral || fallback.ephemeral,
            log: self.log.or(fallback.log),
            log_format: self.log_format.or(fallback.log_format),
            addr: if self.addr.is_empty() { fallback.addr } else { self.addr },
            ca: self.ca.or(fallback.ca),
            proxy: self.proxy.or(fallback.proxy),
            user: self.user.or(fallback.user),
            password_file: self.password_file.or(fallback.password_file),
            token_file: self.token_file.or(fallback.token_file),
            id_token_file: self.id_token_file.or(fallback.id_token_file),
            watch: self.watch.into_iter().chain(fallback.watch).collect(),
            counter: self.counter.into_iter().chain(fallback.counter).collect(),
            gate: self.gate.or(fallback.gate),
            source: self.source.into_iter().chain(fallback.source).collect(),
        }
    }

    /// Fills in defaults and validates the settings.
    ///
    /// # Errors
    /// Fails if a required setting is missing, or the cluster would not accept a value.
    pub fn decide(self) -> Result<AgentConfig, AgentError> {
        let refused = |reason: String| Err(AgentError::config(reason));
        let Some(state_dir) = self.state_dir else {
            return refused("state_dir is required: set it in the configuration file or with --state-dir".to_owned());
        };
        if let Some(written) = &self.relative_state_dir {
            paths::check_no_other_state(written, &state_dir).map_err(AgentError::config)?;
        }
        for (setting, name) in [("slave", &self.slave), ("pool", &self.pool)] {
            if let Some(name) = name.as_ref().filter(|name| !is_name(name)) {
                return refused(format!(
                    "invalid {setting} name `{name}`: expected 1 to {MAX_NAME_CHARS} characters without `/`"
                ));
            }
        }

        let spool_bytes = self.spool_bytes.unwrap_or(SPOOL_BYTES);
        let scan_interval_ms = self.scan_interval_ms.unwrap_or(SCAN_INTERVAL_MS);
        if !SPOOL_RANGE.contains(&spool_bytes) || scan_interval_ms == 0 {
            let (min, max) = SPOOL_RANGE.into_inner();
            return refused(format!(
                "spool_bytes must be between {min} and {max}, and scan_interval_ms must be at least 1"
            ));
        }

        let measures = !self.watch.is_empty() || !self.counter.is_empty();
        if self.gate.is_some() && !measures {
            return refused("a gate requires a [[counter]] or a [[watch]]".to_owned());
        }
        if self.watch.len() > MAX_WATCHES || (!measures && self.source.is_empty()) {
            return refused(format!(
                "found {} watches, expected 1 to {MAX_WATCHES}: use [[watch]] or --watch PATH, or configure a \
                 [[counter]] or a [[source]]",
                self.watch.len()
            ));
        }

        let is_default_host = self.host.is_none();
        let host = self.host.unwrap_or_else(hostname);
        let label = Label { host, index: self.index.unwrap_or_default(), ..Label::default() };
        let existing = self.existing;
        let watches = self.watch.into_iter().map(|watch| Watch::decide(watch, &label, existing));
        let watches = watches.collect::<Result<_, _>>()?;
        let gate = self.gate.map(GateSettings::decide).transpose();

        Ok(AgentConfig {
            slave: self.slave,
            state_dir,
            host: label.host.clone(),
            is_default_host,
            metrics_listen: self.metrics_listen,
            ephemeral: self.ephemeral,
            pool: self.pool,
            scan_interval: Duration::from_millis(scan_interval_ms),
            spool_bytes,
            watches,
            counters: counter::decide(self.counter, &label)?,
            gate: gate.map_err(|reason| AgentError::config(format!("gate: {reason}")))?,
            sources: source::decide(self.source)?,
            log: self.log.unwrap_or_else(|| LOG.to_owned()),
            log_format: self.log_format.unwrap_or_default(),
            credential_files: Vec::new(),
        })
    }
}

impl Watch {
    /// Validates a watch. `defaults` and `existing` are the top-level settings, which it can override.
    fn decide(mut watch: WatchSettings, defaults: &Label, existing: Option<Existing>) -> Result<Watch, AgentError> {
        watch.path = paths::resolve_parents(&watch.path)
            .map_err(|reason| AgentError::config(format!("watch {}: {reason}", watch.path)))?;
        let refused = |reason: String| AgentError::config(format!("watch {}: {reason}", watch.path));

        let has_labels = watch.sourcetype.is_some() || watch.host.is_some() || watch.index.is_some();
        if watch.format.is_some() && (has_labels || !watch.sourcetypes.is_empty()) {
            return Err(refused(
                "sourcetype, host and index are read from the log itself; remove these settings".to_owned(),
            ));
        }
        if watch.format.is_none() && watch.existing.or(existing) == Some(Existing::Recent) {
            return Err(refused(
                "existing = \"recent\" is only supported for license usage logs: use count or skip".to_owned(),
            ));
        }

        // Splunk renames a full log to `license_usage.log.1`, and its unread lines must still be found.
        let path = if watch.format.is_some() { format!("{}*", watch.path) } else { watch.path.clone() };
        let pattern = Pattern::parse(&path).map_err(|error| refused(error.to_string()))?;

        let label = Label {
            sourcetype: watch.sourcetype.clone().unwrap_or_default(),
            source: String::new(),
            host: watch.host.clone().unwrap_or_else(|| defaults.host.clone()),
            index: watch.index.clone().unwrap_or_else(|| defaults.index.clone()),
        };
        let mut sourcetypes: Vec<(String, String)> = watch.sourcetypes.clone().into_iter().collect();
        // The longest pattern comes first, because it is the most specific.
        sourcetypes.sort_by_key(|(pattern, _)| std::cmp::Reverse(pattern.len()));
        let names = [&label.sourcetype, &label.host, &label.index];
        if names.into_iter().chain(sourcetypes.iter().map(|(_, name)| name)).any(|word| word.len() > MAX_LABEL_BYTES) {
            return Err(refused(format!("a sourcetype, host or index is longer than {MAX_LABEL_BYTES} bytes")));
        }

        let parse = |text: &str| Glob::parse(text).map_err(|error| refused(error.to_string()));
        let sourcetypes = sourcetypes.into_iter().map(|(pattern, name)| Ok((parse(&pattern)?, name)));
        let mut exclude = watch.exclude.clone().unwrap_or_else(|| default_exclusions(&watch));
        exclude.extend(EDITOR_NAMES.map(str::to_owned));
        let exclude =
            exclude.iter().map(|text| Ok(Exclusion { pattern: parse(text)?, is_for_path: text.contains('/') }));
        let has_compressed_name =
            COMPRESSED_NAMES.iter().any(|name| watch.path.ends_with(name.trim_start_matches('*')));

        Ok(Watch {
            pattern,
            unrotated: Pattern::parse(&watch.path).map_err(|error| refused(error.to_string()))?,
            label,
            sourcetypes: sourcetypes.collect::<Result<_, AgentError>>()?,
            exclude: exclude.collect::<Result<_, AgentError>>()?,
            exclusions: watch.exclude.clone().unwrap_or_default(),
            has_default_exclude: watch.exclude.is_none(),
            count_compressed: watch.count_compressed.unwrap_or(has_compressed_name),
            needs_count_compressed: has_compressed_name
                && watch.exclude.is_none()
                && watch.count_compressed != Some(true),
            existing: watch.existing.or(existing),
            has_own_existing: watch.existing.is_some(),
            format: watch.format,
            name: watch.path,
        })
    }

    /// Returns true if the watch reads Splunk license usage logs.
    pub(crate) fn is_usage_log(&self) -> bool {
        self.format == Some(WatchFormat::LicenseUsage)
    }

    /// Returns the key of the watch in the agent's state. A plain watch and one of usage logs can have the same path.
    pub(crate) fn key(&self) -> String {
        if self.is_usage_log() { format!("license usage in {}", self.name) } else { self.name.clone() }
    }

    /// Returns the key for the time up to which an earlier state directory has reported the watch.
    pub(crate) fn reported_key(&self) -> String {
        format!("last report of {}", self.key())
    }

    /// Returns true if a file is excluded. An exclusion covers the usual rotations of a log, as a watch does.
    pub(crate) fn excludes(&self, path: &Path) -> bool {
        self.excludes_name(path) || (!self.has_default_exclude && usual_logs(path).any(|log| self.excludes_name(&log)))
    }

    /// Returns true if an exclusion matches this very path. Only that excludes a directory, which is never rotated.
    pub(crate) fn excludes_name(&self, path: &Path) -> bool {
        let name = path.file_name().unwrap_or_default().as_bytes();
        self.exclude.iter().any(|exclusion| {
            let text = if exclusion.is_for_path { path.as_os_str().as_bytes() } else { name };
            exclusion.pattern.matches(text)
        })
    }

    /// Returns true if the `exclude` setting names a file. The default exclusions are ignored here, because they
    /// include `*.gz`, and compressed rotated logs must still be read.
    pub(crate) fn excludes_explicitly(&self, path: &Path) -> bool {
        !self.has_default_exclude && self.excludes(path)
    }

    /// Returns true if the watch selects this file.
    pub(crate) fn covers(&self, path: &Path) -> bool {
        self.pattern.covers(path) && !self.excludes(path)
    }

    /// Returns the label under which the file's bytes are reported.
    pub(crate) fn label(&self, path: &Path) -> Label {
        let name = path.file_name().unwrap_or(OsStr::new("")).as_bytes();
        let named = self.sourcetypes.iter().find(|(pattern, _)| pattern.matches(name));
        let sourcetype = named.map_or(&self.label.sourcetype, |(_, sourcetype)| sourcetype);
        let mut source = path.to_string_lossy().into_owned();
        while source.len() > MAX_LABEL_BYTES {
            source.pop();
        }
        Label { sourcetype: sourcetype.clone(), source, ..self.label.clone() }
    }
}

fn default_exclusions(watch: &WatchSettings) -> Vec<String> {
    let compressed = if watch.count_compressed == Some(true) { &[][..] } else { &COMPRESSED_NAMES[..] };
    compressed.iter().map(|name| (*name).to_owned()).collect()
}

fn is_name(name: &str) -> bool {
    let fits = (1..=MAX_NAME_CHARS).contains(&name.chars().count());
    fits && !name.trim().is_empty() && !name.chars().any(|letter| letter.is_control() || letter == '/')
}

/// Returns this machine's host name, which is empty if it is unknown.
pub(crate) fn hostname() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decided(text: &str) -> Result<AgentConfig, String> {
        let settings: AgentSettings = toml::from_str(text).map_err(|error| error.to_string())?;
        settings.decide().map_err(|error| error.to_string())
    }

    #[test]
    fn the_configuration_file_defines_watches_and_labels() {
        let config = decided(
            r#"
            slave = "A"
            state_dir = "/var/lib/agent"
            host = "web-1"
            existing = "skip"
            [[watch]]
            path = "/var/log/app"
            sourcetype = "app"
            sourcetypes = { "*.json" = "json", "access*.json" = "access" }
            [[watch]]
            path = "/srv/**/*.log"
            host = "other"
            exclude = ["debug*", "/srv/tmp/*"]
            existing = "count"
            "#,
        )
        .expect("a good file");
        let [app, srv] = &config.watches[..] else { panic!("{config:?}") };
        for (path, sourcetype) in [("a.log", "app"), ("a.json", "json"), ("access-1.json", "access")] {
            let label = app.label(&Path::new("/var/log/app").join(path));
            assert_eq!((label.sourcetype.as_str(), label.host.as_str()), (sourcetype, "web-1"), "{path}");
        }
        assert!(app.covers(Path::new("/var/log/app/x/a.log")) && !app.covers(Path::new("/var/log/app/a.log.gz")));
        assert!(srv.covers(Path::new("/srv/a.log")) && !srv.covers(Path::new("/srv/a/debug.log")));
        assert!(!srv.covers(Path::new("/srv/tmp/a.log")) && srv.existing == Some(Existing::Count));
        for name in ["/srv/.a.log.swp", "/srv/#a.log#"] {
            assert!(app.excludes(Path::new(name)) && srv.excludes(Path::new(name)), "{name}");
        }
        assert!(!srv.excludes(Path::new("/srv/a.swp")) && !srv.excludes(Path::new("/srv/#1.log")));
        assert_eq!(app.existing, Some(Existing::Skip));
        assert_eq!(srv.label(Path::new("/srv/a.log")).host, "other");
    }

    #[test]
    fn an_invalid_configuration_is_refused_before_the_agent_starts() {
        let watch = "[[watch]]\npath = '/a'";
        for (text, why) in [
            (format!("state_dir = 'd'\nslaves = 'x'\n{watch}"), "unknown field `slaves`"),
            ("[[source]]\nca_file = 'a'".to_owned(), "unknown field `ca_file`"),
            ("[[counter]]\napi_key_file = 'a'".to_owned(), "unknown field `api_key_file`"),
            (watch.to_owned(), "state_dir"),
            ("state_dir = 'd'".to_owned(), "0 watches"),
            ("state_dir = 'd'\n[[watch]]\npath = 'a'".to_owned(), "is not an absolute path"),
            (format!("state_dir = 'd'\nslave = 'a/b'\n{watch}"), "invalid slave name"),
            (format!("state_dir = 'd'\nspool_bytes = 5\n{watch}"), "spool_bytes"),
            (format!("state_dir = 'd'\n{watch}\nformat = 'csv'"), "unknown variant `csv`"),
            (format!("state_dir = 'd'\nscan_interval_ms = 0\n{watch}"), "scan_interval_ms"),
            ("state_dir = 'd'\n[[watch]]\npath = '/a{1..999}'".to_owned(), "more than 256 patterns"),
            (format!("state_dir = 'd'\n{watch}\nexclude = ['{{1..999}}']"), "more than 256 patterns"),
        ] {
            let error = decided(&text).expect_err(&text);
            assert!(error.contains(why), "{error}");
        }
    }
}
