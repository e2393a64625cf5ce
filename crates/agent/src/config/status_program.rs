//! Settings for a source that is read by running a status program, such as `lmstat`.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use quartermaster_core::domain::seat::binding::{DEFAULT_INTERVAL_MS, MAX_INTERVAL_MS, MIN_INTERVAL_MS};
use quartermaster_types::api::SourceKind;

use super::glob::Glob;
use super::source::SourceSettings;

/// Default time limit of a status program, in milliseconds.
const DEFAULT_TIMEOUT_MS: u64 = 25_000;
/// Maximum number of patterns in `features`.
const MAX_PATTERNS: usize = 1_000;

/// A validated status program.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ProgramConfig {
    pub(crate) path: PathBuf,
    /// The arguments that make the program print the current usage.
    pub(crate) usage_args: Vec<String>,
    /// The arguments that make it print expiry dates, if that takes a separate run.
    pub(crate) expiry_args: Option<Vec<String>>,
    /// The patterns of the features to report, each with its text. If there are none, all features are reported.
    pub(crate) features: Vec<(String, Glob)>,
    pub(crate) sends_user_names: bool,
    pub(crate) interval: Duration,
    /// True if the settings name the interval, which then always applies.
    pub(crate) has_fixed_interval: bool,
    pub(crate) timeout: Duration,
}

impl ProgramConfig {
    pub(super) fn decide(settings: &SourceSettings) -> Result<ProgramConfig, String> {
        let path = settings.program.clone().filter(|path| path.is_absolute());
        let path =
            path.ok_or("program must be the absolute path of the status program, such as /opt/flexnet/lmutil")?;

        let (usage_args, expiry_args) = match settings.kind {
            SourceKind::Flexnet => (arguments(settings, "lmstat", "-a")?, Some(arguments(settings, "lmstat", "-i")?)),
            SourceKind::Rlm => (arguments(settings, "rlmstat", "-a")?, None),
            _ if settings.server.is_some() => return Err("server does not apply to kind command; use args".to_owned()),
            _ => (settings.args.clone().unwrap_or_default(), None),
        };

        if settings.kind == SourceKind::Flexnet {
            check_server_list(settings.server.as_deref().unwrap_or_default())?;
        }

        if settings.features.as_ref().is_some_and(|all| !(1..=MAX_PATTERNS).contains(&all.len())) {
            return Err(format!("features must have 1 to {MAX_PATTERNS} names or patterns"));
        }
        let pattern =
            |text: &String| Ok((text.clone(), Glob::parse(text).map_err(|reason| format!("features: {reason}"))?));
        Ok(ProgramConfig {
            path,
            usage_args,
            expiry_args,
            features: settings.features.iter().flatten().map(pattern).collect::<Result<_, String>>()?,
            sends_user_names: settings.user_names.unwrap_or(false),
            interval: time("interval_ms", settings.interval_ms.unwrap_or(DEFAULT_INTERVAL_MS))?,
            has_fixed_interval: settings.interval_ms.is_some(),
            timeout: time("timeout_ms", settings.timeout_ms.unwrap_or(DEFAULT_TIMEOUT_MS))?,
        })
    }
}

/// Returns the arguments for a vendor's tool, which is either a subcommand of `lmutil` or `rlmutil`, or a link to that
/// program with the tool's name.
fn arguments(settings: &SourceSettings, tool: &str, option: &str) -> Result<Vec<String>, String> {
    if settings.args.is_some() {
        return Err("args only applies to kind command".to_owned());
    }

    let is_valid = |server: &&str| !server.trim().is_empty() && !server.starts_with('-') && !server.contains('\0');
    let server = settings.server.as_deref().filter(is_valid);
    let server = server.ok_or("server must be PORT@HOST or the path of a license file, such as 27000@licenses")?;

    let is_link = settings.program.as_ref().is_some_and(|path| path.ends_with(tool));
    let subcommand = if is_link { None } else { Some(tool) };
    Ok(subcommand.into_iter().chain([option, "-c", server]).map(str::to_owned).collect())
}

/// Refuses a list of which `lmstat` would read only a part. Colons separate independent servers. Commas only join the three
/// hosts of a redundant server, of which it reads the first that answers.
fn check_server_list(list: &str) -> Result<(), String> {
    for entry in list.split(':').filter(|entry| !entry.contains('/') && entry.matches('@').count() > 1) {
        let servers: Vec<&str> = entry.split([',', ';', ' ']).filter(|server| !server.is_empty()).collect();
        let hosts: BTreeSet<&str> = servers.iter().filter_map(|server| Some(server.split_once('@')?.1)).collect();
        if servers.len() != 3 || hosts.len() != 3 || entry.split(',').count() != 3 {
            let separated = list.replace(entry, &servers.join(":"));
            return Err(format!(
                "lmstat would read only a part of server; write \"{separated}\" for independent servers, and use commas \
                 only between the three hosts of a redundant one"
            ));
        }
    }
    Ok(())
}

fn time(key: &str, ms: u64) -> Result<Duration, String> {
    if (MIN_INTERVAL_MS..=MAX_INTERVAL_MS).contains(&ms) {
        Ok(Duration::from_millis(ms))
    } else {
        Err(format!("{key} must be between {MIN_INTERVAL_MS} and {MAX_INTERVAL_MS}"))
    }
}
