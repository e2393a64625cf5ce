//! A node's configuration. Flags override the environment, which overrides the file, which overrides the defaults.
//!
//! Each field of `Settings` defines one setting. Its doc comment is the help text of `quartermaster serve`, and its
//! name is the key in the file. The environment variable is that name in upper case, prefixed with `QUARTERMASTER_`.

mod folders;
mod network;
mod node_file;
mod reload;

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::Duration;

pub use network::Network;
pub use node_file::NodeFile;
use quartermaster_api::auth::oidc::{self, ProviderSettings};
use quartermaster_console::Manual;
use quartermaster_presentation::address::is_host_and_port;
use quartermaster_types::{LogFormat, text};
pub use reload::SettingsFile;
use serde::Deserialize;

/// Default log filter. openraft logs each failed attempt to reach a peer; Quartermaster logs an unreachable peer once.
const DEFAULT_LOG: &str = "info,openraft=error";
/// Maximum size of a configuration file, in bytes.
const MAX_CONFIG_BYTES: usize = 1 << 20;
/// Minimum heartbeat interval, in milliseconds: with a shorter one, a busy machine causes unnecessary elections.
const MIN_HEARTBEAT_MS: u64 = 10;
/// Maximum length of a machine's name, which is that of a host name.
const MAX_MACHINE_BYTES: usize = 253;
/// The values that a cluster accepts for its retention in bytes.
const RETENTION_BYTES: RangeInclusive<u64> = (64 << 20)..=(1 << 50);

/// An invalid configuration.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// A file cannot be read or written.
    #[error("{}: {why}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// The error from the system or the parser.
        why: String,
    },
    /// An unknown key in a file.
    #[error("{} line {line}: unknown setting `{key}`; did you mean `{nearest}`?", path.display())]
    UnknownKey {
        /// The file.
        path: PathBuf,
        /// The key's line number, starting at 1.
        line: usize,
        /// The key.
        key: String,
        /// The most similar setting.
        nearest: String,
    },
    /// A directory without `node.toml`.
    #[error("{} is not a data directory: it has no node.toml", .0.display())]
    NotDataDir(PathBuf),
    /// Settings that contradict each other or are not safe.
    #[error("{0}")]
    Invalid(String),
}

/// The settings from one source; absent ones are `None`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize, clap::Args)]
#[serde(default, deny_unknown_fields)]
#[command(next_help_heading = "Node settings")]
pub struct Settings {
    /// Address of the API; for IPv6, write this and the other listen addresses as `[::]:PORT` [default: 127.0.0.1:8089]
    #[arg(long, env = "QUARTERMASTER_LISTEN", value_name = "IP:PORT")]
    pub listen: Option<SocketAddr>,
    /// Additional address of the API, such as 127.0.0.1:9200; may be given several times
    #[arg(long, env = "QUARTERMASTER_EXTRA_LISTEN", value_name = "IP:PORT", value_delimiter = ',')]
    pub extra_listen: Option<Vec<SocketAddr>>,
    /// Address for connections from other nodes [default: 127.0.0.1:8090]
    #[arg(long, env = "QUARTERMASTER_PEER_LISTEN", value_name = "IP:PORT")]
    pub peer_listen: Option<SocketAddr>,
    /// Alternative address at which to reach a node, such as 2=10.0.0.12:8090; may be given several times
    #[arg(long, env = "QUARTERMASTER_PEER_ADDRESS", value_name = "ID=HOST:PORT", value_delimiter = ',')]
    pub peer_address: Option<Vec<String>>,
    /// Address for metrics and health checks, without TLS or authentication [default: 127.0.0.1:8091]
    #[arg(long, env = "QUARTERMASTER_METRICS_LISTEN", value_name = "IP:PORT")]
    pub metrics_listen: Option<SocketAddr>,
    /// Serve the API without TLS; on loopback addresses only [default: false]
    #[arg(long, env = "QUARTERMASTER_PLAIN_HTTP", num_args = 0..=1, default_missing_value = "true", require_equals = true,
          value_parser = clap::builder::BoolishValueParser::new(), value_name = "BOOL")]
    pub plain_http: Option<bool>,
    /// Connect to the other nodes without TLS; on loopback addresses only [default: false]
    #[arg(long, env = "QUARTERMASTER_PLAIN_PEERS", num_args = 0..=1, default_missing_value = "true", require_equals = true,
          value_parser = clap::builder::BoolishValueParser::new(), value_name = "BOOL")]
    pub plain_peers: Option<bool>,
    /// PEM file with the API's certificate chain, to use instead of the one in the data directory
    #[arg(long, env = "QUARTERMASTER_TLS_CERT", value_name = "FILE", requires = "tls_key")]
    pub tls_cert: Option<PathBuf>,
    /// PEM file with the private key for --tls-cert
    #[arg(long, env = "QUARTERMASTER_TLS_KEY", value_name = "FILE", requires = "tls_cert")]
    pub tls_key: Option<PathBuf>,
    /// This node's file from `cluster prepare`. An empty data directory is set up from it, and renewed certificates
    /// are loaded from it. Ignored if it does not exist [default: none]
    #[arg(long, env = "QUARTERMASTER_PREPARED", value_name = "FILE")]
    pub prepared: Option<PathBuf>,
    /// Absolute path of the only directory from which Splunk's API may install license files [default: none]
    #[arg(long, env = "QUARTERMASTER_LICENSE_FOLDER", value_name = "DIR")]
    pub license_folder: Option<PathBuf>,
    /// Absolute path of the directory for scheduled backups (see `settings set --backup-every`), outside the data
    /// directory; backups fail if it does not exist [default: no backups on this node]
    #[arg(long, env = "QUARTERMASTER_BACKUP_FOLDER", value_name = "DIR")]
    pub backup_folder: Option<PathBuf>,
    /// When the disk is nearly full, delete the oldest usage records before their retention period ends; otherwise a
    /// full disk stops the node [default: true]
    #[arg(long, env = "QUARTERMASTER_DROP_WHEN_FULL", num_args = 0..=1, default_missing_value = "true", require_equals = true,
          value_parser = clap::builder::BoolishValueParser::new(), value_name = "BOOL")]
    pub drop_when_full: Option<bool>,
    /// Keep an upgrade from finalizing itself after seven days, so that a rollback remains possible; one node with this
    /// setting holds the whole cluster [default: false]
    #[arg(long, env = "QUARTERMASTER_HOLD_UPGRADE", num_args = 0..=1, default_missing_value = "true", require_equals = true,
          value_parser = clap::builder::BoolishValueParser::new(), value_name = "BOOL")]
    pub hold_upgrade: Option<bool>,
    /// Name of the machine that hosts this node; `status` warns if the cluster depends on one machine [default: none]
    #[arg(long, env = "QUARTERMASTER_MACHINE", value_name = "NAME")]
    pub machine: Option<String>,
    /// Retention, in bytes, of a cluster that this node creates from its prepared file; an existing cluster keeps its
    /// own [default: 64GB]
    #[arg(long, env = "QUARTERMASTER_INITIAL_RETENTION_BYTES", value_name = "BYTES")]
    pub initial_retention_bytes: Option<u64>,
    /// Maximum number of API connections [default: 16384, or as many as the limit on open files allows]
    #[arg(long, env = "QUARTERMASTER_CONNECTIONS", value_name = "N")]
    pub connections: Option<usize>,
    /// Maximum number of API connections from one address [default: a quarter of all, but at least 1024]
    #[arg(long, env = "QUARTERMASTER_CONNECTIONS_PER_ADDRESS", value_name = "N")]
    pub connections_per_address: Option<usize>,
    /// Address or network (such as 10.0.0.0/8) of a proxy whose X-Forwarded-For header is trusted; may be given
    /// several times [default: none]
    #[arg(long, env = "QUARTERMASTER_TRUSTED_PROXY", value_name = "ADDRESS", value_delimiter = ',')]
    pub trusted_proxy: Option<Vec<Network>>,
    /// Number of threads for quick requests, such as reports, heartbeats and the vendors' small reads. As many again
    /// handle slow ones, such as lists, at a lower priority. With 0, quick requests run on the replica's thread, and one
    /// thread handles the rest [default: 0 on one or two cores, otherwise one less than the number of cores, at most 8]
    #[arg(long, env = "QUARTERMASTER_REQUEST_THREADS", value_name = "N")]
    pub request_threads: Option<usize>,
    /// How long a request may wait for the cluster, in milliseconds [default: 5000]
    #[arg(long, env = "QUARTERMASTER_REQUEST_TIMEOUT_MS", value_name = "MS")]
    pub request_timeout_ms: Option<u64>,
    /// Interval of the leader's heartbeats, in milliseconds [default: 50]
    #[arg(long, env = "QUARTERMASTER_HEARTBEAT_MS", value_name = "MS")]
    pub heartbeat_ms: Option<u64>,
    /// Minimum election timeout, in milliseconds; at least two heartbeat intervals [default: 150]
    #[arg(long, env = "QUARTERMASTER_ELECTION_MIN_MS", value_name = "MS")]
    pub election_min_ms: Option<u64>,
    /// Maximum election timeout, in milliseconds; must exceed the minimum. It is also the leader's lease, for which
    /// followers wait for a heartbeat before their election timeout starts [default: 300]
    #[arg(long, env = "QUARTERMASTER_ELECTION_MAX_MS", value_name = "MS")]
    pub election_max_ms: Option<u64>,
    /// How long a stopping node fails /readyz before it closes its listeners, so that load balancers have time to
    /// react, in milliseconds [default: 0]
    #[arg(long, env = "QUARTERMASTER_SHUTDOWN_DELAY_MS", value_name = "MS")]
    pub shutdown_delay_ms: Option<u64>,
    /// How long to wait for in-flight requests when the node stops, in milliseconds [default: 10000]
    #[arg(long, env = "QUARTERMASTER_DRAIN_TIMEOUT_MS", value_name = "MS")]
    pub drain_timeout_ms: Option<u64>,
    /// Log filter, such as info or quartermaster=debug [default: info,openraft=error]
    #[arg(long, env = "QUARTERMASTER_LOG", value_name = "FILTER")]
    pub log: Option<String>,
    /// Format of log lines [default: auto]
    #[arg(long, env = "QUARTERMASTER_LOG_FORMAT", value_name = "FORMAT")]
    pub log_format: Option<LogFormat>,
    /// The OpenID Connect providers. Only the file can set them.
    #[arg(skip)]
    pub oidc: Option<Vec<ProviderSettings>>,
}

/// The PEM files with a certificate chain and its private key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TlsFiles {
    pub certificate: PathBuf,
    pub key: PathBuf,
}

/// A node's complete configuration, with defaults filled in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeConfig {
    /// The node's data directory.
    pub data_dir: PathBuf,
    /// Address of the API.
    pub listen: SocketAddr,
    /// Additional addresses of the API.
    pub extra_listen: Vec<SocketAddr>,
    /// Address for connections from other nodes.
    pub peer_listen: SocketAddr,
    /// Alternative peer addresses, by node id.
    pub peer_address: BTreeMap<u64, String>,
    /// Address for metrics and health checks.
    pub metrics_listen: SocketAddr,
    /// Whether the API is served without TLS.
    pub plain_http: bool,
    /// Whether TLS is disabled for connections between nodes.
    pub plain_peers: bool,
    /// The API's certificate chain and key, instead of those in the data directory.
    pub tls: Option<TlsFiles>,
    /// This node's file from `cluster prepare`; it need not exist.
    pub prepared: Option<PathBuf>,
    /// The only directory from which license files can be installed by name.
    pub license_folder: Option<PathBuf>,
    /// Directory for scheduled backups; `None` if this node creates none.
    pub backup_folder: Option<PathBuf>,
    /// Whether the oldest usage records are dropped early when the disk is nearly full.
    pub drop_when_full: bool,
    /// Whether this node keeps an upgrade from finalizing itself.
    pub hold_upgrade: bool,
    /// The name of the machine that hosts this node.
    pub machine: Option<String>,
    /// The retention of a cluster that this node creates from its prepared file.
    pub initial_retention_bytes: Option<u64>,
    /// Maximum number of API connections.
    pub connections: usize,
    /// Maximum number of API connections from one address. If `None`, it is derived from `connections`.
    pub connections_per_address: Option<usize>,
    /// Proxies whose `X-Forwarded-For` header names the client.
    pub trusted_proxy: Vec<Network>,
    /// Number of request threads. With 0, the replica's thread is used; with `None`, the core count decides.
    pub request_threads: Option<usize>,
    /// How long a request may wait for the cluster.
    pub request_timeout: Duration,
    /// Interval of the leader's heartbeats.
    pub heartbeat: Duration,
    /// Minimum election timeout, which starts when the leader's lease has run out.
    pub election_min: Duration,
    /// Maximum election timeout, and also the length of the leader's lease.
    pub election_max: Duration,
    /// How long a stopping node reports that it is not ready before it closes its listeners.
    pub shutdown_delay: Duration,
    /// How long to wait for in-flight requests when the node stops.
    pub drain_timeout: Duration,
    /// Log filter.
    pub log: String,
    /// Format of log lines.
    pub log_format: LogFormat,
    /// The OpenID Connect providers.
    pub oidc: Vec<ProviderSettings>,
    /// The manual that the console serves. The binary provides it; it is not a setting.
    pub manual: Manual,
    /// The file from `--config`, which a reload checks.
    pub settings_file: Option<SettingsFile>,
}

impl Settings {
    fn parse(path: &Path, text: &str) -> Result<Settings, ConfigError> {
        let parse_error = |error| not_toml(path, text, &error);

        // Look for unknown keys first, because serde's own error would not suggest the nearest name.
        let known = Settings::names();
        let table = toml::de::DeTable::parse(text).map_err(parse_error)?;
        if let Some(key) = table.get_ref().keys().find(|key| !known.iter().any(|name| name == key.get_ref())) {
            let line = text[..key.span().start].matches('\n').count() + 1;
            let nearest =
                known.iter().min_by_key(|name| strsim::levenshtein(name, key.get_ref())).cloned().unwrap_or_default();
            return Err(ConfigError::UnknownKey {
                path: path.to_owned(),
                line,
                key: key.get_ref().to_string(),
                nearest,
            });
        }

        toml::from_str(text).map_err(parse_error)
    }

    /// Returns the names of all settings, as used in the file.
    #[must_use]
    pub fn names() -> Vec<String> {
        let command = <Settings as clap::Args>::augment_args(clap::Command::new("settings"));
        command.get_arguments().map(|argument| argument.get_id().to_string()).chain(["oidc".to_owned()]).collect()
    }

    /// Merges two sources: these settings take precedence over those in `fallback`.
    #[must_use]
    pub fn over(self, fallback: Settings) -> Settings {
        Settings {
            listen: self.listen.or(fallback.listen),
            extra_listen: self.extra_listen.or(fallback.extra_listen),
            peer_listen: self.peer_listen.or(fallback.peer_listen),
            peer_address: self.peer_address.or(fallback.peer_address),
            metrics_listen: self.metrics_listen.or(fallback.metrics_listen),
            plain_http: self.plain_http.or(fallback.plain_http),
            plain_peers: self.plain_peers.or(fallback.plain_peers),
            tls_cert: self.tls_cert.or(fallback.tls_cert),
            tls_key: self.tls_key.or(fallback.tls_key),
            prepared: self.prepared.or(fallback.prepared),
            license_folder: self.license_folder.or(fallback.license_folder),
            backup_folder: self.backup_folder.or(fallback.backup_folder),
            drop_when_full: self.drop_when_full.or(fallback.drop_when_full),
            hold_upgrade: self.hold_upgrade.or(fallback.hold_upgrade),
            machine: self.machine.or(fallback.machine),
            initial_retention_bytes: self.initial_retention_bytes.or(fallback.initial_retention_bytes),
            connections: self.connections.or(fallback.connections),
            connections_per_address: self.connections_per_address.or(fallback.connections_per_address),
            trusted_proxy: self.trusted_proxy.or(fallback.trusted_proxy),
            request_threads: self.request_threads.or(fallback.request_threads),
            request_timeout_ms: self.request_timeout_ms.or(fallback.request_timeout_ms),
            heartbeat_ms: self.heartbeat_ms.or(fallback.heartbeat_ms),
            election_min_ms: self.election_min_ms.or(fallback.election_min_ms),
            election_max_ms: self.election_max_ms.or(fallback.election_max_ms),
            shutdown_delay_ms: self.shutdown_delay_ms.or(fallback.shutdown_delay_ms),
            drain_timeout_ms: self.drain_timeout_ms.or(fallback.drain_timeout_ms),
            log: self.log.or(fallback.log),
            log_format: self.log_format.or(fallback.log_format),
            oidc: self.oidc.or(fallback.oidc),
        }
    }

    /// Fills in defaults and validates the settings, for the node in `data_dir`.
    ///
    /// # Errors
    /// Fails if settings contradict each other, or secrets would be sent without encryption.
    pub fn decide(self, data_dir: PathBuf) -> Result<NodeConfig, ConfigError> {
        let ms = |given: Option<u64>, default: u64| Duration::from_millis(given.unwrap_or(default));
        let config = NodeConfig {
            data_dir,
            listen: self.listen.unwrap_or(loopback(8089)),
            extra_listen: self.extra_listen.unwrap_or_default(),
            peer_listen: self.peer_listen.unwrap_or(loopback(8090)),
            peer_address: peer_addresses(&self.peer_address.unwrap_or_default())?,
            metrics_listen: self.metrics_listen.unwrap_or(loopback(8091)),
            plain_http: self.plain_http.unwrap_or(false),
            plain_peers: self.plain_peers.unwrap_or(false),
            tls: match (self.tls_cert, self.tls_key) {
                (Some(certificate), Some(key)) => Some(TlsFiles { certificate, key }),
                (None, None) => None,
                _ => return Err(invalid("tls_cert and tls_key must be set together")),
            },
            prepared: self.prepared,
            license_folder: self.license_folder,
            backup_folder: self.backup_folder,
            drop_when_full: self.drop_when_full.unwrap_or(true),
            hold_upgrade: self.hold_upgrade.unwrap_or(false),
            machine: self.machine.filter(|name| !name.is_empty()),
            initial_retention_bytes: self.initial_retention_bytes,
            connections: self.connections.unwrap_or(16_384),
            connections_per_address: self.connections_per_address,
            trusted_proxy: self.trusted_proxy.unwrap_or_default(),
            request_threads: self.request_threads,
            request_timeout: ms(self.request_timeout_ms, 5_000),
            heartbeat: ms(self.heartbeat_ms, 50),
            election_min: ms(self.election_min_ms, 150),
            election_max: ms(self.election_max_ms, 300),
            shutdown_delay: ms(self.shutdown_delay_ms, 0),
            drain_timeout: ms(self.drain_timeout_ms, 10_000),
            log: self.log.unwrap_or_else(|| DEFAULT_LOG.to_owned()),
            log_format: self.log_format.unwrap_or_default(),
            oidc: self.oidc.unwrap_or_default(),
            manual: Manual::default(),
            settings_file: None,
        };
        config.check()?;
        Ok(config)
    }
}

/// Parses `ID=HOST:PORT`.
fn peer_addresses(given: &[String]) -> Result<BTreeMap<u64, String>, ConfigError> {
    let mut addresses = BTreeMap::new();
    for text in given {
        if let Some((node, address)) = text.split_once('=')
            && let Ok(node) = node.parse::<u64>()
            && is_host_and_port(address)
        {
            addresses.insert(node, address.to_owned());
        } else {
            let message = format!("invalid peer_address {text}: expected ID=HOST:PORT, such as 2=10.0.0.12:8090");
            return Err(invalid(message));
        }
    }
    Ok(addresses)
}

impl NodeConfig {
    fn check(&self) -> Result<(), ConfigError> {
        let is_exposed = |address: &&SocketAddr| !address.ip().is_loopback();
        if self.plain_http
            && let Some(address) = std::iter::once(&self.listen).chain(&self.extra_listen).find(is_exposed)
        {
            return Err(invalid(format!(
                "cannot serve the API on {address} without TLS: plain_http is for loopback only; remove it, and give \
                 clients the cluster's ca.pem"
            )));
        }
        if self.plain_peers && !self.peer_listen.ip().is_loopback() {
            let address = self.peer_listen;
            return Err(invalid(format!(
                "cannot accept peer connections on {address} without TLS: plain_peers is for loopback only"
            )));
        }

        let min = self.election_min;
        let max = self.election_max;
        if self.heartbeat < Duration::from_millis(MIN_HEARTBEAT_MS) || self.heartbeat * 2 > min || min >= max {
            return Err(invalid(format!(
                "invalid timers: heartbeat_ms ({}) must be at least {MIN_HEARTBEAT_MS}, election_min_ms ({}) at least \
                 twice heartbeat_ms, and election_max_ms ({}) greater than election_min_ms",
                self.heartbeat.as_millis(),
                min.as_millis(),
                max.as_millis()
            )));
        }

        if self.initial_retention_bytes.is_some_and(|bytes| !RETENTION_BYTES.contains(&bytes)) {
            let (min, max) = RETENTION_BYTES.into_inner();
            return Err(invalid(format!("initial_retention_bytes must be between {min} and {max}")));
        }
        if self.machine.as_ref().is_some_and(|name| name.len() > MAX_MACHINE_BYTES || name.contains(char::is_control)) {
            return Err(invalid(format!("machine must be a single line of at most {MAX_MACHINE_BYTES} bytes")));
        }

        folders::check(self)?;
        oidc::check(&self.oidc).map_err(invalid)?;
        if self.connections == 0 || self.connections_per_address == Some(0) || self.request_timeout.is_zero() {
            return Err(invalid("connections, connections_per_address and request_timeout_ms must be at least 1"));
        }
        Ok(())
    }
}

fn read_bounded(path: &Path) -> Result<String, ConfigError> {
    text::read_at_most(path, MAX_CONFIG_BYTES)
        .map_err(|error| ConfigError::File { path: path.to_owned(), why: error.to_string() })
}

/// Describes a syntax error without the parser's own report, which quotes the line and could reveal a secret.
fn not_toml(path: &Path, text: &str, error: &toml::de::Error) -> ConfigError {
    let why = text::parse_error(text, error.span().map(|span| span.start), error.message());
    ConfigError::File { path: path.to_owned(), why }
}

const fn loopback(port: u16) -> SocketAddr {
    SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), port)
}

fn invalid(message: impl Into<String>) -> ConfigError {
    ConfigError::Invalid(message.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Settings, ConfigError> {
        Settings::parse(Path::new("node.conf"), text)
    }

    #[test]
    fn defaults_use_loopback_and_tls() {
        let config = Settings::default().decide("/d".into()).expect("the defaults go together");
        assert_eq!(config.listen.to_string(), "127.0.0.1:8089");
        assert_eq!(config.peer_listen.to_string(), "127.0.0.1:8090");
        assert_eq!(config.metrics_listen.to_string(), "127.0.0.1:8091");
        assert!(!config.plain_http && !config.plain_peers);
        assert_eq!(config.heartbeat, Duration::from_millis(50));
    }

    #[test]
    fn flags_win_over_the_file_and_the_file_over_defaults() {
        let file = parse("listen = '127.0.0.1:1'\nheartbeat_ms = 60\nlog_format = 'json'\n").expect("good");
        let flags = Settings { listen: Some(loopback(2)), ..Settings::default() };
        let config = flags.over(file).decide("/d".into()).expect("good");
        assert_eq!((config.listen, config.heartbeat.as_millis()), (loopback(2), 60));
        assert_eq!((config.log_format, config.metrics_listen), (LogFormat::Json, loopback(8091)));
    }

    #[test]
    fn unknown_key_is_reported_with_its_line_and_a_suggestion() {
        let error = parse("# a node\nlisten = '127.0.0.1:1'\nheartbeet_ms = 50\n").expect_err("no such key");
        assert_eq!(error.to_string(), "node.conf line 3: unknown setting `heartbeet_ms`; did you mean `heartbeat_ms`?");
        assert!(parse("listen = 5").expect_err("no address").to_string().contains("line 1"));
        assert!(parse("listen = '").is_err());
    }

    #[test]
    fn plain_text_is_allowed_only_on_loopback() {
        let open: SocketAddr = "10.0.0.1:8089".parse().expect("an address");
        let plain = |listen, peer_listen| {
            let settings = Settings {
                listen: Some(listen),
                peer_listen: Some(peer_listen),
                plain_http: Some(true),
                plain_peers: Some(true),
                ..Settings::default()
            };
            settings.decide("/d".into())
        };
        assert!(plain(loopback(1), loopback(2)).is_ok());
        assert!(plain(open, loopback(2)).expect_err("public").to_string().contains("plain_http is for loopback"));
        assert!(plain(loopback(1), open).expect_err("public").to_string().contains("plain_peers is for loopback"));
        let encrypted = Settings { listen: Some(open), peer_listen: Some(open), ..Settings::default() };
        assert!(encrypted.decide("/d".into()).is_ok());
        let extra = Settings { extra_listen: Some(vec![open]), plain_http: Some(true), ..Settings::default() };
        assert!(extra.decide("/d".into()).is_err());
    }

    #[test]
    fn inconsistent_election_timers_are_rejected() {
        for (heartbeat, min, max) in [(50, 60, 300), (50, 300, 300), (1, 150, 300)] {
            let settings = Settings {
                heartbeat_ms: Some(heartbeat),
                election_min_ms: Some(min),
                election_max_ms: Some(max),
                ..Settings::default()
            };
            assert!(settings.decide("/d".into()).is_err());
        }
    }

    #[test]
    fn an_initial_retention_that_the_cluster_would_refuse_is_rejected() {
        for (bytes, is_valid) in [(0, false), ((64 << 20) - 1, false), (64 << 20, true), ((1 << 50) + 1, false)] {
            let settings = Settings { initial_retention_bytes: Some(bytes), ..Settings::default() };
            assert_eq!(settings.decide("/d".into()).is_ok(), is_valid, "{bytes}");
        }
    }

    #[test]
    fn every_setting_has_a_name_help_and_a_variable() {
        let command = <Settings as clap::Args>::augment_args(clap::Command::new("settings"));
        for argument in command.get_arguments() {
            let id = argument.get_id().as_str();
            let variable = argument.get_env().map(|name| name.to_string_lossy().into_owned());
            assert_eq!(variable, Some(format!("QUARTERMASTER_{}", id.to_uppercase())));
            assert!(argument.get_help().is_some(), "{id}");
        }
    }
}
