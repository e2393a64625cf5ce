//! The `[settings]` section of a configuration file, and the steps that apply it.
//!
//! The table `SETTINGS` describes each setting. Its *key* is its name in the file, and its *field* is its name in the
//! API. A value from the file is parsed and formatted again before it is compared, so that `60s` equals `1m`. A policy
//! is set by a request of its own.

use std::collections::BTreeMap;

use quartermaster_client::Request;
use quartermaster_client::types::{self, NewChoice, SettingsChanges};
use quartermaster_core::domain::cluster::backup;
use quartermaster_core::domain::state::State;
use quartermaster_presentation::convert::domain_changes;
use quartermaster_presentation::settings::{SETTINGS, Setting};
use quartermaster_system::zone::is_zone;
use serde::ser::SerializeMap as _;
use serde::{Deserialize, Serialize, Serializer};
use serde_json::{Map, Value, json};

use super::current::ClusterState;
use super::file::{Fault, fault};
use super::plan::refused;
use super::step::{Kind, Step};
use crate::cluster::settings::{choice, parse_value, to_changes};

#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
pub(super) struct Settings {
    /// The values as the file writes them, by key.
    #[serde(flatten)]
    values: Map<String, Value>,
    policies: Option<BTreeMap<String, String>>,
}

impl From<types::Settings> for Settings {
    fn from(settings: types::Settings) -> Settings {
        let api = json!(settings);
        let entry =
            |setting: &Setting| Some((setting.key().to_owned(), setting.unit.format(api.get(setting.field())?)));
        Settings { values: SETTINGS.iter().filter_map(entry).collect(), policies: Some(settings.policies) }
    }
}

/// Writes the keys in the order of the table.
impl Serialize for Settings {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        for (key, value) in SETTINGS.iter().filter_map(|setting| self.values.get_key_value(setting.key())) {
            map.serialize_entry(key, value)?;
        }
        map.serialize_entry("policies", &self.policies)?;
        map.end()
    }
}

/// Returns one step for the settings that differ, and one for each policy that differs.
pub(super) fn steps(wanted: &Settings, current: &ClusterState) -> Result<Vec<Step>, Fault> {
    let current_settings = &current.config.settings;
    let mut normalized = Map::new();
    let mut changes = Map::new();
    for (key, written) in &wanted.values {
        let (setting, value) = parse(key, written)?;
        let formatted = setting.unit.format(&value);
        if current_settings.values.get(key) != Some(&formatted) {
            check(key, &to_changes(Map::from_iter([(setting.field().to_owned(), value.clone())])))?;
            changes.insert(setting.field().to_owned(), value);
        }
        normalized.insert(key.clone(), formatted);
    }
    let request = || Request::change_settings(&to_changes(changes));
    let mut steps =
        Vec::from_iter(Step::towards(Kind::Settings, "", Some(&current_settings.values), &normalized, request));

    let current_policies = current_settings.policies.clone().unwrap_or_default();
    for (policy, word) in wanted.policies.iter().flatten() {
        choice(&format!("{policy}={word}")).map_err(|message| fault(&["settings", "policies", policy], message))?;
        let wanted_policy = BTreeMap::from([(policy.clone(), word.clone())]);
        steps.extend(Step::towards(Kind::Settings, "", Some(&current_policies), &wanted_policy, || {
            Request::set_policy(policy, &NewChoice::new(word))
        }));
    }
    Ok(steps)
}

/// Returns the file's retention as a request body. Invalid values are left to [`steps`].
pub(super) fn retention(wanted: &Settings) -> SettingsChanges {
    let values = wanted.values.iter().filter(|(key, _)| key.starts_with("retention_"));
    let parsed = values.filter_map(|(key, written)| parse(key, written).ok());
    to_changes(parsed.map(|(setting, value)| (setting.field().to_owned(), value)).collect())
}

fn parse(key: &str, written: &Value) -> Result<(&'static Setting, Value), Fault> {
    let at = ["settings", key];
    let Some(setting) = SETTINGS.iter().find(|setting| setting.key() == key) else {
        let known: Vec<&str> = SETTINGS.iter().map(Setting::key).collect();
        return Err(fault(&at, format!("unknown field `{key}`, expected one of {}, policies", known.join(", "))));
    };
    let text = written.as_str().map_or_else(|| written.to_string(), str::to_owned);
    parse_value(setting, &text).map(|value| (setting, value)).map_err(|problem| fault(&at, format!("{key}: {problem}")))
}

/// Checks a single setting against the cluster's rules, so that an error can name its line.
fn check(key: &str, change: &SettingsChanges) -> Result<(), Fault> {
    let at = ["settings", key];
    if let Some(zone) = change.zone.as_ref().filter(|zone| !is_zone(zone)) {
        return Err(fault(&at, format!("unknown time zone: {zone}; use an IANA name such as Europe/Berlin")));
    }
    let (settings, schedule) = domain_changes(change);
    // This is the cluster's own validation, for the general settings as well as for the backup schedule.
    backup::change(&State::default(), &settings, schedule).map_err(refused(&at))?;
    Ok(())
}
