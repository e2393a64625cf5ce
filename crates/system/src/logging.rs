//! Logging to standard error: readable text on a terminal, otherwise one JSON object per line.
//!
//! The `--log` filter is a list of *directives* such as `info,openraft=warn`, each with a level and optionally a
//! *target*, which is a module path.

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
        normalized.push(directive);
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_level_is_meant_as_people_write_it() {
        for (filter, meant) in [
            ("info,openraft=error", "info,openraft=error"),
            ("WARN", "warn"),
            ("warning", "warn"),
            (" Warning , quartermaster = Err", "warn,quartermaster=error"),
            ("quartermaster", "quartermaster"),
            ("quartermaster_server::http=debug,2", "quartermaster_server::http=debug,2"),
            ("error,quartermaster_agent::send::login", "error,quartermaster_agent::send::login"),
            ("quartermaster_replica", "quartermaster_replica"),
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
