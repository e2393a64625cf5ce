//! The table of cluster settings. It drives the flags of `settings set`, the output of `settings show`, the
//! `[settings]` section of a configuration file, and the console's form. The valid ranges are defined and checked in
//! `domain::cluster::settings`.

use quartermaster_types::{duration, quantity};
use serde_json::Value;

use crate::fields::pointer;

/// A setting of the whole cluster.
#[derive(Debug)]
pub struct Setting {
    /// The JSON pointer to the value in the API, such as `/lockout_ms`.
    pub pointer: &'static str,
    pub unit: Unit,
    /// A short name for tables and forms.
    pub label: &'static str,
    /// One sentence, without a final period.
    pub help: &'static str,
}

/// How the value of a setting is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unit {
    /// The name of an IANA time zone.
    Zone,
    Count,
    /// A size such as `64GB`; bytes in the API.
    Bytes,
    /// A duration such as `15m`; milliseconds in the API.
    Duration,
    /// A duration, or `0` for never.
    Interval,
}

/// All settings, in the order in which they are shown.
pub const SETTINGS: &[Setting] = &[
    Setting {
        pointer: pointer!(Settings.zone),
        unit: Unit::Zone,
        label: "Time zone",
        help: "Time zone in which the license day ends at midnight, such as Europe/Berlin",
    },
    Setting {
        pointer: pointer!(Settings.retention_days),
        unit: Unit::Count,
        label: "Retention in days",
        help: "Number of days for which usage records are kept; older ones are deleted permanently",
    },
    Setting {
        pointer: pointer!(Settings.retention_bytes),
        unit: Unit::Bytes,
        label: "Retention in bytes",
        help: "Maximum size of the usage records, such as 64GB; when it is exceeded, the oldest day's records are \
            deleted permanently",
    },
    Setting {
        pointer: pointer!(Settings.report_interval_ms),
        unit: Unit::Duration,
        label: "Report interval",
        help: "Interval at which slaves should report",
    },
    Setting {
        pointer: pointer!(Settings.silent_after_ms),
        unit: Unit::Duration,
        label: "Silent after",
        help: "Time without a report after which a slave is considered silent",
    },
    Setting {
        pointer: pointer!(Settings.squash_threshold),
        unit: Unit::Count,
        label: "Squash threshold",
        help: "If a usage report has more distinct rows than this, its host and source fields are dropped",
    },
    Setting {
        pointer: pointer!(Settings.lockout_failures),
        unit: Unit::Count,
        label: "Lockout after failures",
        help: "Number of failed logins that triggers a lockout",
    },
    Setting {
        pointer: pointer!(Settings.lockout_ms),
        unit: Unit::Duration,
        label: "Lockout",
        help: "Duration of a lockout",
    },
    Setting {
        pointer: pointer!(Settings.session_ms),
        unit: Unit::Duration,
        label: "Session",
        help: "Lifetime of a login token",
    },
    Setting {
        pointer: pointer!(Settings.backup_every_ms),
        unit: Unit::Interval,
        label: "Backup every",
        help: "Interval between backups on nodes that have a backup_folder, such as 6h; 0 disables them",
    },
    Setting {
        pointer: pointer!(Settings.backup_keep),
        unit: Unit::Count,
        label: "Backups kept",
        help: "Number of scheduled backups that each node keeps",
    },
];

impl Setting {
    /// Returns the name of the field in the API, such as `lockout_ms`.
    #[must_use]
    pub const fn field(&self) -> &'static str {
        self.pointer.split_at(1).1
    }

    /// Returns the key in a configuration file, such as `lockout`. The flag is the same with `-` for `_`.
    #[must_use]
    pub fn key(&self) -> &'static str {
        self.field().trim_end_matches("_ms")
    }
}

impl Unit {
    /// Converts a value as people write it to the API's form.
    ///
    /// # Errors
    /// Fails if the text is not a value of this unit.
    pub fn parse(self, text: &str) -> Result<Value, String> {
        match self {
            Unit::Zone => Ok(text.into()),
            Unit::Count => quantity::count::<u32>(text).map(Value::from).map_err(|error| error.to_string()),
            Unit::Bytes => quantity::typed_bytes(text).map(Value::from).map_err(|error| error.to_string()),
            Unit::Interval if text.trim() == "0" => Ok(0.into()),
            Unit::Duration | Unit::Interval => {
                duration::parse(text).map(|span| duration::millis(span).into()).map_err(|error| error.to_string())
            }
        }
    }

    /// Converts a value of the API to the form that a configuration file uses.
    #[must_use]
    pub fn format(self, value: &Value) -> Value {
        match (self, value.as_u64()) {
            (Unit::Bytes, Some(bytes)) => quantity::exact(bytes).into(),
            (Unit::Duration | Unit::Interval, Some(0)) => "0".into(),
            (Unit::Duration | Unit::Interval, Some(ms)) => duration::format(ms).into(),
            _ => value.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use quartermaster_types::api::SettingsChanges;
    use utoipa::PartialSchema as _;

    use super::*;

    #[test]
    fn the_table_has_every_setting_that_the_api_can_change() {
        let schema = serde_json::json!(SettingsChanges::schema());
        let mut fields: Vec<&str> = schema["properties"].as_object().unwrap().keys().map(String::as_str).collect();
        let mut table: Vec<&str> = SETTINGS.iter().map(Setting::field).collect();
        fields.sort_unstable();
        table.sort_unstable();
        assert_eq!(table, fields);
    }
}
