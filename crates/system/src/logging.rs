//! Logging to standard error: readable text on a terminal, otherwise one JSON object per line.
//!
//! The `--log` filter is a list of *directives* such as `info,openraft=warn`, each with a level and optionally a
//! *target*, which is a module path. Operators keep filters in their configuration, while modules move between
//! releases. Most of this file therefore rewrites old paths to current ones before the filter is parsed.

use std::io::{self, IsTerminal as _};

use quartermaster_types::LogFormat;
use tracing::level_filters::LevelFilter;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::ParseError;

/// Common alternative names for the levels `off`, `error`, `warn`, `info`, `debug` and `trace`.
const SYNONYMS: [(&str, &str); 10] = [
    ("warning", "warn"),
    ("warnings", "warn"),
    ("err", "error"),
    ("errors", "error"),
    ("critical", "error"),
    ("fatal", "error"),
    ("information", "info"),
    ("notice", "info"),
    ("verbose", "debug"),
    ("none", "off"),
];

/// The crates that a filter can select by name alone. A name selects every target that starts with it, so
/// `quartermaster` selects all of ours.
const CRATES: [&str; 17] = [
    "quartermaster",
    "quartermaster_agent",
    "quartermaster_api",
    "quartermaster_cli",
    "quartermaster_client",
    "quartermaster_console",
    "quartermaster_dns",
    "quartermaster_replica",
    "quartermaster_server",
    "quartermaster_system",
    "openraft",
    "h2",
    "hyper",
    "hyper_util",
    "reqwest",
    "rustls",
    "warp",
];

/// Maps the module paths of earlier releases to the current log targets. The first matching prefix is used.
const ALIASES: &[(&str, &str)] = &[
    ("quartermaster::agent::connection", "quartermaster_agent::send"),
    ("quartermaster::agent::contents", "quartermaster_agent::scan::contents"),
    ("quartermaster::agent::kept", "quartermaster_agent::spool::kept"),
    ("quartermaster::agent::known_cluster", "quartermaster_agent::spool::known_cluster"),
    ("quartermaster::agent::login", "quartermaster_agent::send::login"),
    ("quartermaster::agent::resending", "quartermaster_agent::meter::resending"),
    ("quartermaster::agent::scan_result", "quartermaster_agent::scan::result"),
    ("quartermaster::agent::sending", "quartermaster_agent::meter::sending"),
    ("quartermaster::agent::tailer", "quartermaster_agent::scan::notices"),
    ("quartermaster::agent::usage_log", "quartermaster_agent::scan::usage_log"),
    ("quartermaster::agent", "quartermaster_agent"),
    ("quartermaster::api", "quartermaster_api::api"),
    ("quartermaster::audit", "quartermaster_presentation::audit"),
    ("quartermaster::auth", "quartermaster_api::auth"),
    ("quartermaster::backup", "quartermaster_api::backup"),
    ("quartermaster::client", "quartermaster_client"),
    ("quartermaster::cli::cluster::bootstrap", "quartermaster_server::setup::bootstrap"),
    ("quartermaster::cli::cluster::form", "quartermaster_server::setup::form"),
    ("quartermaster::cli", "quartermaster_cli"),
    ("quartermaster::config", "quartermaster_server::config"),
    ("quartermaster::console", "quartermaster_console"),
    ("quartermaster::http", "quartermaster_server::http"),
    ("quartermaster::node", "quartermaster_server::node"),
    ("quartermaster::identity", "quartermaster_replica::identity"),
    ("quartermaster::replica", "quartermaster_replica"),
    ("quartermaster::store", "quartermaster_replica::store"),
];

/// Maps the former paths of modules inside the replica crate to their current paths. This is applied after [`ALIASES`],
/// so it covers both `quartermaster::replica::…` and `quartermaster_replica::…`.
const REPLICA_ALIASES: &[(&str, &str)] = &[
    ("apply::upkeep", "apply::maintenance"),
    ("background", "node::background"),
    ("cluster::settle", "cluster::clock_sync"),
    ("election", "cluster::election"),
    ("founding", "cluster::bootstrap"),
    ("handle", "node::handle"),
    ("health", "node::health"),
    ("joint", "cluster::joint"),
    ("obstacles", "node::obstacles"),
    ("past", "read::as_of"),
    ("peer_requests", "node::peer_requests"),
    ("shared", "node::shared"),
    ("start", "node::start"),
    // The names in 0.1.
    ("behind", "apply::flusher"),
    ("clock", "cluster::clock"),
    ("folded", "apply::state"),
    ("log::shared", "log::state"),
    ("log::sync", "log::writer"),
    ("marks", "apply::state_digests"),
    ("peers::receive", "peers::snapshot_receive"),
    ("proposals", "write::batcher"),
    ("retention", "apply::retention"),
    ("snapshot", "apply::snapshot"),
    ("upkeep", "node::background"),
];

/// Maps the former paths of this crate's modules to their current paths. This is applied last.
const SYSTEM_ALIASES: &[(&str, &str)] = &[
    ("quartermaster_replica::cluster::zone", "quartermaster_system::zone"),
    ("quartermaster_replica::durable", "quartermaster_system::durable"),
    ("quartermaster_replica::identity", "quartermaster_system::identity"),
    ("quartermaster_server::node::logging", "quartermaster_system::logging"),
    ("quartermaster_server::node::open_files", "quartermaster_system::open_files"),
    ("quartermaster_server::node::systemd", "quartermaster_system::systemd"),
];

/// The module that contained the HTTP APIs in 0.5. Its submodules are now at the crate's root. A filter for it maps to
/// `API_MODULES` rather than to the whole crate, or turning it off would also hide failed logins.
const FORMER_API_MODULE: &str = "quartermaster_api::api";
/// The former submodules of `FORMER_API_MODULE` that log.
const API_MODULES: [&str; 4] = ["error", "native", "nuix", "splunk"];

/// Maps former paths below [`FORMER_API_MODULE`] to their current paths.
const API_ALIASES: &[(&str, &str)] = &[
    ("::native::handlers::audit", "::native::handlers::journal::audit"),
    ("::native::handlers::backup", "::native::handlers::cluster::backup"),
    ("::native::handlers::usage_stream", "::native::handlers::usage::stream"),
];

/// An error that prevents logging from starting.
#[derive(Debug, thiserror::Error)]
pub enum LoggingError {
    #[error("invalid --log filter `{filter}`: {source}; try `--log info`")]
    Filter { filter: String, source: ParseError },
    /// The global logger cannot be installed.
    #[error(transparent)]
    Install(Box<dyn std::error::Error + Send + Sync>),
}

/// Starts logging with this filter and format.
///
/// # Errors
/// Fails if the filter is invalid, or logging has already been started.
pub fn start(filter: &str, format: LogFormat) -> Result<(), LoggingError> {
    let (filter, unknown) = parse_filter(filter)?;
    super::stderr::start_queue().map_err(|error| LoggingError::Install(error.into()))?;

    let lines = tracing_subscriber::fmt().with_env_filter(filter).with_writer(super::systemd::Stderr::new());
    // Internal errors would bypass the queue, and cause a panic if the file is on a full disk.
    let lines = lines.log_internal_errors(false);
    let lines = if io::stderr().is_terminal() { lines } else { lines.with_ansi(false) };

    let text = match format {
        LogFormat::Text => true,
        LogFormat::Json => false,
        LogFormat::Auto => io::stderr().is_terminal(),
    };
    let started = if text { lines.try_init() } else { lines.json().flatten_event(true).try_init() };
    started.map_err(LoggingError::Install)?;

    tracing::info!(version = env!("CARGO_PKG_VERSION"), "starting Quartermaster");
    for word in unknown {
        tracing::warn!(word, "unknown level in the log filter; using info instead");
    }
    Ok(())
}

/// Checks a filter without using it.
///
/// # Errors
/// Fails if [`start`] would refuse the filter.
pub fn check_filter(filter: &str) -> Result<(), LoggingError> {
    parse_filter(filter).map(drop)
}

/// Returns the filter and any unknown levels in it.
fn parse_filter(text: &str) -> Result<(EnvFilter, Vec<String>), LoggingError> {
    let (directives, unknown) = directives(text);
    let filter =
        EnvFilter::try_new(&directives).map_err(|source| LoggingError::Filter { filter: text.to_owned(), source })?;
    Ok((filter, unknown))
}

/// Returns the normalized filter and any unknown levels in it. `EnvFilter` would treat an unknown level as a crate
/// name and silence everything else.
fn directives(filter: &str) -> (String, Vec<String>) {
    let mut unknown = Vec::new();
    let mut normalized: Vec<String> = Vec::new();
    for part in filter.split(',').filter(|part| !part.trim().is_empty()) {
        let directive = match part.rsplit_once('=') {
            // This `=` is inside a span filter, as in `[request{id=7}]`.
            Some((_, rest)) if rest.ends_with(']') => part.trim().to_owned(),
            Some((target, level)) => format!("{}={}", target.trim(), normalize_level(level, &mut unknown)),
            None if is_target(part) => part.trim().to_owned(),
            None => normalize_level(part, &mut unknown),
        };
        normalized.extend(resolve_aliases(directive));
    }

    let filter = if normalized.is_empty() { "info".to_owned() } else { normalized.join(",") };
    (filter, unknown)
}

/// Returns true if a directive without `=` names a crate, a module or a span rather than a level.
fn is_target(directive: &str) -> bool {
    CRATES.contains(&directive.trim()) || directive.contains("::") || directive.contains('[')
}

/// Returns the standard name of a level. An unknown level is added to `unknown`, and becomes `info`.
fn normalize_level(word: &str, unknown: &mut Vec<String>) -> String {
    let lower = word.trim().to_lowercase();
    if let Some((_, level)) = SYNONYMS.iter().find(|(name, _)| *name == lower) {
        return (*level).to_owned();
    }
    if lower.parse::<LevelFilter>().is_ok() {
        return lower;
    }

    unknown.push(word.trim().to_owned());
    "info".to_owned()
}

/// Rewrites a directive that uses an old module path. Returns several directives if submodules have moved elsewhere.
///
/// For example, `quartermaster::cli=off` becomes `quartermaster_cli=off`, and also turns off the two modules that have
/// moved from there to `quartermaster_server::setup`.
fn resolve_aliases(directive: String) -> Vec<String> {
    let (old, rest) = directive.split_at(directive.find(['=', '[']).unwrap_or(directive.len()));
    let new = current_path(old.to_owned());
    match new.strip_prefix(FORMER_API_MODULE) {
        Some("") => return API_MODULES.map(|module| format!("quartermaster_api::{module}{rest}")).into(),
        Some(path) => {
            let moved = replace_prefix(path, API_ALIASES);
            return vec![format!("quartermaster_api{}{rest}", moved.as_deref().unwrap_or(path))];
        }
        None => {}
    }

    let is_submodule = |alias: &str| alias.strip_prefix(old).is_some_and(|tail| tail.starts_with("::"));
    let moved = ALIASES.iter().filter(|(alias, target)| is_submodule(alias) && !target.starts_with(&new));
    moved.map(|(_, target)| *target).chain([new.as_str()]).map(|target| format!("{target}{rest}")).collect()
}

fn current_path(target: String) -> String {
    let target = replace_prefix(&target, ALIASES).unwrap_or(target);
    let moved = target.strip_prefix("quartermaster_replica::").and_then(|path| replace_prefix(path, REPLICA_ALIASES));
    let target = moved.map_or(target, |path| format!("quartermaster_replica::{path}"));
    replace_prefix(&target, SYSTEM_ALIASES).unwrap_or(target)
}

fn replace_prefix(path: &str, aliases: &[(&str, &str)]) -> Option<String> {
    aliases.iter().find_map(|(alias, target)| Some(format!("{target}{}", path.strip_prefix(alias)?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn filters_for_moved_replica_modules_select_their_new_paths() {
        for (old, new) in [
            ("election=debug", "cluster::election=debug"),
            ("past::archive", "read::as_of::archive"),
            ("apply::upkeep=off", "apply::maintenance=off"),
            ("behind=trace", "apply::flusher=trace"),
            ("cluster::clock=warn", "cluster::clock=warn"),
            ("node::start=warn", "node::start=warn"),
        ] {
            for root in ["quartermaster::replica", "quartermaster_replica"] {
                assert_eq!(directives(&format!("{root}::{old}")).0, format!("quartermaster_replica::{new}"));
            }
        }
    }

    #[test]
    fn replica_aliases_point_to_existing_modules() {
        let sources = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../replica/src");
        for (_, module) in REPLICA_ALIASES {
            let path = sources.join(module.replace("::", "/"));
            assert!(path.is_dir() || path.with_extension("rs").is_file(), "{module}");
        }
    }

    #[test]
    fn a_level_is_meant_as_people_write_it() {
        for (filter, meant) in [
            ("info,openraft=error", "info,openraft=error"),
            ("WARN", "warn"),
            ("warning", "warn"),
            (" Warning , quartermaster = Err", "warn,quartermaster=error"),
            ("quartermaster", "quartermaster"),
            ("quartermaster::http=debug,2", "quartermaster_server::http=debug,2"),
            ("quartermaster::api::native,quartermaster::client", "quartermaster_api::native,quartermaster_client"),
            ("quartermaster_api::api::native::handlers::audit", "quartermaster_api::native::handlers::journal::audit"),
            (
                "quartermaster_api::api=off",
                "quartermaster_api::error=off,quartermaster_api::native=off,quartermaster_api::nuix=off,\
                 quartermaster_api::splunk=off",
            ),
            ("quartermaster::replica::peers=debug", "quartermaster_replica::peers=debug"),
            ("error,quartermaster::agent::login", "error,quartermaster_agent::send::login"),
            ("quartermaster::cli::cluster::form=warn", "quartermaster_server::setup::form=warn"),
            (
                "quartermaster::cli=off",
                "quartermaster_server::setup::bootstrap=off,quartermaster_server::setup::form=off,quartermaster_cli=off",
            ),
            ("quartermaster_replica", "quartermaster_replica"),
            ("quartermaster::node::systemd=off", "quartermaster_system::systemd=off"),
            ("openraft[append]", "openraft[append]"),
            ("[request{id=7}]=trace", "[request{id=7}]=trace"),
            ("", "info"),
        ] {
            assert_eq!(directives(filter), (meant.to_owned(), Vec::new()), "{filter}");
            assert!(EnvFilter::try_new(meant).is_ok(), "{meant}");
        }
    }

    #[test]
    fn an_unknown_level_is_info_and_silences_nothing() {
        assert_eq!(directives("loud"), ("info".to_owned(), vec!["loud".to_owned()]));
        assert_eq!(directives("quartermaster=loud"), ("quartermaster=info".to_owned(), vec!["loud".to_owned()]));
    }
}
