//! Defines the configuration file format and maps errors to line numbers. Settings that the file omits are left
//! unchanged.
//!
//! This is the file of `config export` and `config apply`. Its keys are named like the flags of the commands that
//! change the same objects, such as `pool edit` and `seat rules`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use quartermaster_types::api::{GroupLink, Percent, QueueOrder, TrustRule};
use quartermaster_types::text::without_values;
use serde::{Deserialize, Serialize};
use toml::de::{DeTable, DeValue};

use super::settings::Settings;
use super::values::{Allowed, Names, Quota, Span};

/// The objects of one kind by name, or `None` if the file has no such section.
pub(super) type Objects<T> = Option<BTreeMap<String, T>>;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Config {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) keys: Vec<Key>,
    /// Paths of license files.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) licenses: Vec<String>,
    pub(super) settings: Settings,
    pub(super) roles: Objects<Role>,
    pub(super) users: Objects<User>,
    pub(super) user_groups: Objects<UserGroup>,
    pub(super) pools: Objects<Pool>,
    pub(super) seats: Objects<SeatType>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged, deny_unknown_fields, expecting = "expected a file name, or a table with label and public_key")]
pub(super) enum Key {
    File(String),
    Inline { label: String, public_key: String },
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Role {
    pub(super) rights: Names,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct User {
    pub(super) roles: Option<Names>,
    pub(super) disabled: Option<bool>,
    /// The slave or slave pattern that the user may report for; empty for any slave.
    pub(super) slave: Option<String>,
    /// The only monitored license server that the user may report about; empty for no such restriction.
    pub(super) source: Option<String>,
    /// The claims with which an OpenID Connect ID token signs in as this user.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) trust: Option<BTreeSet<TrustRule>>,
    /// The trust rules that may admit strangers on purpose, and so cause no warning.
    pub(super) intended_trust: Option<BTreeSet<TrustRule>>,
    /// Only read when the user is created.
    #[serde(skip_serializing)]
    pub(super) password_file: Option<PathBuf>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct UserGroup {
    pub(super) roles: Option<Names>,
    pub(super) members: Option<Names>,
    /// The groups of OpenID Connect providers whose people become members.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) links: Option<BTreeSet<GroupLink>>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Pool {
    pub(super) stack: Option<String>,
    pub(super) quota: Option<Quota>,
    pub(super) slaves: Option<Names>,
    pub(super) description: Option<String>,
    /// The user group that owns the pool; empty for none.
    pub(super) owner: Option<String>,
    /// The share of the quota at which agents warn that it is nearly used up.
    pub(super) near_at: Option<Percent>,
    /// The share of the quota at which agents tell log pipelines to stop, unless `warn_only` is set.
    pub(super) close_at: Option<Percent>,
    pub(super) warn_only: Option<bool>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct SeatType {
    /// The other license server whose `feature` provides the seats, if no license does. The type is then bound.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) source: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) feature: Option<String>,
    /// The number of that server's seats to leave free for its other users.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) spare: Option<u64>,
    /// The reservations of the bound feature's server that jobs can use.
    pub(super) server_reservations: Option<Vec<String>>,
    pub(super) allow: Option<Allowed>,
    pub(super) deny: Option<Names>,
    /// 0 for no limit.
    pub(super) per_user: Option<u32>,
    /// 0 for no limit.
    pub(super) per_address: Option<u32>,
    pub(super) lease: Option<Span>,
    /// How long a place in the queue lasts without a heartbeat.
    pub(super) place: Option<Span>,
    pub(super) borrow_seats: Option<u64>,
    pub(super) borrow_for: Option<Span>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) order: Option<QueueOrder>,
    pub(super) priorities: Option<BTreeMap<String, u8>>,
    pub(super) reserve: Option<BTreeMap<String, u64>>,
    /// The maximum number of seats that each user or group may hold.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) limits: Option<BTreeMap<String, u64>>,
}

/// An error in a file. `at` is the path of keys that leads to it, optionally followed by a list item.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Fault {
    pub(super) at: Vec<String>,
    pub(super) message: String,
}

pub(super) fn fault(at: &[&str], message: impl ToString) -> Fault {
    Fault { at: at.iter().map(|key| (*key).to_owned()).collect(), message: message.to_string() }
}

/// An error in the syntax or the types of a file.
#[derive(Debug)]
pub(super) struct ParseError {
    pub(super) line: usize,
    pub(super) message: String,
}

pub(super) fn parse(text: &str) -> Result<Config, ParseError> {
    toml::from_str(text).map_err(|error| ParseError {
        line: line(text, error.span().unwrap_or_default().start),
        message: without_values(error.message()),
    })
}

impl Fault {
    /// Returns the line number of the longest prefix of the path that exists in the file.
    pub(super) fn line_in(&self, text: &str) -> usize {
        let Ok(root) = DeTable::parse(text).map(|root| DeValue::Table(root.into_inner())) else { return 1 };

        let mut value = &root;
        let mut start = 0;
        for step in &self.at {
            let child = match value {
                DeValue::Table(table) => {
                    table.iter().find(|(key, _)| key.get_ref() == step).map(|(key, next)| (key.span(), next))
                }
                DeValue::Array(items) => {
                    // A list item is identified by its text, or else by its index.
                    let named = items.iter().find(|item| item.get_ref().as_str() == Some(step));
                    named.or_else(|| items.get(step.parse::<usize>().ok()?)).map(|item| (item.span(), item))
                }
                _other => None,
            };
            let Some((span, next)) = child else { break };
            value = next.get_ref();
            start = span.start;
        }
        line(text, start)
    }
}

fn line(text: &str, byte: usize) -> usize {
    text.bytes().take(byte).filter(|byte| *byte == b'\n').count() + 1
}

/// Iterates over the objects of a section, which may be absent.
pub(super) fn all<T>(objects: &Objects<T>) -> impl DoubleEndedIterator<Item = (&String, &T)> {
    objects.iter().flatten()
}

pub(super) fn get<'a, T>(objects: &'a Objects<T>, name: &str) -> Option<&'a T> {
    objects.as_ref()?.get(name)
}
