//! Settings for the gate.

use std::path::{Path, PathBuf};
use std::time::Duration;

use quartermaster_core::domain::gate::policy::MIN_CLOSE_AT;
use quartermaster_types::api::Percent;
use serde::{Deserialize, Deserializer, Serialize};

/// Default interval between requests for the pools' usage, in milliseconds.
const CHECK_INTERVAL_MS: u64 = 10_000;
/// Default time limit of the command, in milliseconds.
const COMMAND_TIMEOUT_MS: u64 = 30_000;
/// Allowed range of both, in milliseconds.
const TIME_RANGE: std::ops::RangeInclusive<u64> = 100..=3_600_000;

/// The `[gate]` table of the file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct GateSettings {
    /// The absolute path of the file that lists each team's state. The agent replaces it atomically, and only when its
    /// content changes.
    pub file: Option<PathBuf>,
    /// The format of that file: `csv`, or `rsyslog` for a lookup table with values such as `closed 1796169600`.
    /// [default: `csv`]
    pub format: Option<GateFormat>,
    /// The share of the quota at which this host gives a pool the state `near`, such as `"90%"`. Its logs still pass.
    /// [default: each pool's setting]
    #[serde(deserialize_with = "percentage")]
    pub near_at: Option<String>,
    /// The share of the quota at which this host gives a pool the state `closed`, such as `"98%"`. The pipeline then
    /// diverts its logs. [default: each pool's setting]
    #[serde(deserialize_with = "percentage")]
    pub close_at: Option<String>,
    /// Interval between requests for the pools' usage, in milliseconds. [default: 10000]
    pub check_interval_ms: Option<u64>,
    /// A program's absolute path and its arguments, to run when a state changes.
    pub command: Option<Vec<String>>,
    /// The time after which the command and its children are killed, in milliseconds. [default: 30000]
    pub command_timeout_ms: Option<u64>,
}

/// The format of the gate's file.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum GateFormat {
    /// The columns `name`, `state` and `until`, with a header.
    #[default]
    Csv,
    /// A lookup table for rsyslog.
    Rsyslog,
}

/// The shares of a quota at which the state changes, in basis points. `None` means the pool's own setting.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Thresholds {
    pub(crate) near_at: Option<u64>,
    pub(crate) close_at: Option<u64>,
}

/// A validated gate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GateConfig {
    pub(crate) file: Option<PathBuf>,
    pub(crate) format: GateFormat,
    pub(crate) thresholds: Thresholds,
    pub(crate) check_interval: Duration,
    /// The program and its arguments; empty if there is no command.
    pub(crate) command: Vec<String>,
    pub(crate) command_timeout: Duration,
}

impl GateSettings {
    pub(super) fn decide(self) -> Result<GateConfig, String> {
        match &self.file {
            None if self.command.is_none() => return Err("set file, command or both".to_owned()),
            None if self.format.is_some() => return Err("format requires file".to_owned()),
            Some(file) if !file.is_absolute() || file.file_name().is_none() || file.is_dir() => {
                return Err(format!("file must be the absolute path of a file, but is {}", file.display()));
            }
            Some(_) | None => {}
        }

        let has_program = |command: &Vec<String>| command.first().is_some_and(|path| Path::new(path).is_absolute());
        if !self.command.as_ref().is_none_or(has_program) {
            return Err("command must start with a program's absolute path, such as [\"/usr/bin/logger\"]".to_owned());
        }

        let close_at = share("close_at", self.close_at.as_deref())?;
        let near_at = share("near_at", self.near_at.as_deref())?;
        if close_at.is_some() && near_at >= close_at {
            return Err("near_at must be less than close_at".to_owned());
        }

        Ok(GateConfig {
            file: self.file,
            format: self.format.unwrap_or_default(),
            thresholds: Thresholds { near_at, close_at },
            check_interval: time("check_interval_ms", self.check_interval_ms.unwrap_or(CHECK_INTERVAL_MS))?,
            command: self.command.unwrap_or_default(),
            command_timeout: time("command_timeout_ms", self.command_timeout_ms.unwrap_or(COMMAND_TIMEOUT_MS))?,
        })
    }
}

/// Reads a string, and shows the expected form if the value is a number.
fn percentage<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<String>, D::Error> {
    let expected = |_not_a_string| serde::de::Error::custom("expected a percentage in quotes, such as '98%'");
    String::deserialize(deserializer).map(Some).map_err(expected)
}

/// Parses a percentage into basis points.
fn share(key: &str, text: Option<&str>) -> Result<Option<u64>, String> {
    let Some(text) = text else { return Ok(None) };
    match text.parse::<Percent>().ok().filter(|share| share.0 >= MIN_CLOSE_AT) {
        Some(share) => Ok(Some(share.0)),
        None => Err(format!("invalid {key} `{text}`: expected a percentage from 1% to 1000%")),
    }
}

fn time(key: &str, ms: u64) -> Result<Duration, String> {
    if TIME_RANGE.contains(&ms) {
        Ok(Duration::from_millis(ms))
    } else {
        Err(format!("{key} must be between {} and {}", TIME_RANGE.start(), TIME_RANGE.end()))
    }
}
