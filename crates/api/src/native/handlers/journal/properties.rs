//! Describes in words what a journal event changed, by comparing the values that it sets with the previous ones.

use std::collections::BTreeSet;

use quartermaster_core::domain::accounting::correction::UsageCorrected;
use quartermaster_core::domain::accounting::settlement::{Days, SettleUsage};
use quartermaster_core::domain::cluster::backup::BackupEvent;
use quartermaster_core::domain::cluster::settings::Settings;
use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::gate::GateEvent;
use quartermaster_core::domain::gate::policy::GatePolicy;
use quartermaster_core::domain::pool::Quota;
use quartermaster_core::domain::seat::event::SeatEvent;
use quartermaster_core::domain::slave::pattern;
use quartermaster_core::domain::state::State;
use quartermaster_core::projection::license::name::display_name;
use quartermaster_core::projection::slave::label;
use quartermaster_presentation::convert::seat_rules;
use quartermaster_presentation::refusal_messages::truncate;
use quartermaster_presentation::settings::SETTINGS;
use quartermaster_types::{duration, quantity};
use serde_json::json;

use crate::native::schema::Statement;
use crate::native::views;
use crate::native::views::seat::shown_order;

/// Maximum number of names that are spelled out in one list.
const MAX_NAMES: usize = 3;

/// The kind of an object. Values are compared only between objects of the same kind and name.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Pool,
    Gate,
    User,
    Role,
    UserGroup,
    Settings,
    /// Values that are shown without a comparison, because the previous ones may have expired or been removed since.
    Standalone,
}

/// The labeled values of one object, formatted for display.
#[derive(Clone)]
pub(super) struct Properties {
    pub(super) kind: Kind,
    name: String,
    values: Vec<(String, Value)>,
}

#[derive(Clone, PartialEq, Eq)]
enum Value {
    /// A single value, which is empty if it is not set.
    Text(String),
    Names(BTreeSet<String>),
}

impl Properties {
    fn new(kind: Kind, name: &str) -> Properties {
        Properties { kind, name: name.to_owned(), values: Vec::new() }
    }

    fn text(mut self, label: &str, text: impl ToString) -> Properties {
        self.values.push((label.to_owned(), Value::Text(text.to_string())));
        self
    }

    fn names(mut self, label: &str, names: impl IntoIterator<Item = impl ToString>) -> Properties {
        self.values.push((label.to_owned(), Value::Names(names.into_iter().map(|name| name.to_string()).collect())));
        self
    }

    /// Returns the values that an event sets, or `None` for an event that needs no description beyond its command and
    /// its object's name.
    pub(super) fn set_by(event: &Event, state: &State) -> Option<Properties> {
        Some(match event {
            Event::PoolCreated { name, quota, members, description, .. }
            | Event::PoolEdited { name, quota, members, description } => {
                let quota = if let Quota::Bytes(bytes) = quota { quantity::exact(*bytes) } else { "MAX".to_owned() };
                Properties::new(Kind::Pool, name)
                    .text("quota", quota)
                    .names("slaves", members.written())
                    .text("description", description)
            }
            Event::PoolOwnerSet { pool, owner } => {
                standalone(pool).text("owner", owner.as_deref().unwrap_or("removed"))
            }
            Event::Gate(event) => match &**event {
                GateEvent::Configured { pool, policy } => gate(pool, *policy),
                GateEvent::Opened { pool, until: Some(until) } => standalone(pool).text("gate open until", until),
                GateEvent::Opened { pool, until: None } => standalone(pool).text("opening", "ended"),
                GateEvent::Changed { pool, state, .. } => standalone(pool).text("gate", state.name()),
                _other => return None,
            },
            Event::LicenseInstalled { license } => standalone(&display_name(license))
                .names("quota", license.meters().map(|meter| quantity::exact(meter.quota_bytes)))
                .names("seats", license.seat_grants().map(|grant| format!("{} × {}", grant.count, grant.seat_type))),
            Event::UserPut { name, user } => Properties::new(Kind::User, name)
                .names("roles", &user.roles)
                .text("account", if user.disabled { "disabled" } else { "enabled" })
                .text("slave", user.slave.as_deref().map_or_default(pattern::written)),
            Event::UserBound { name, source } => {
                standalone(name).text("source", source.as_deref().unwrap_or("removed"))
            }
            Event::RolePut { name, rights, builtin: false } => Properties::new(Kind::Role, name)
                .names("permissions", rights.iter().map(|right| right.name().to_owned())),
            Event::UserGroupPut { name, roles } => Properties::new(Kind::UserGroup, name).names("roles", roles),
            Event::UserGroupMembers { name, joined, left } => {
                standalone(name).names("added members", joined).names("removed members", left)
            }
            Event::SettingsChanged { settings: all } => settings(all),
            Event::PolicySet { policy, choice } => standalone("policies").text(policy.name(), choice.name()),
            Event::Backup(BackupEvent::Scheduled { every_ms: 0, .. }) => standalone("backups").text("schedule", "off"),
            Event::Backup(BackupEvent::Scheduled { every_ms, keep }) => {
                standalone("backups").text("every", duration::format(*every_ms)).text("keep", keep)
            }
            Event::Seat(event) => seats(event)?,
            Event::UsageAdjusted(adjustment) => {
                let shown = views::accounting::usage_adjustment(adjustment);
                standalone(shown.pool.as_deref().unwrap_or(Statement::NO_POOL))
                    .text("adjustment", if shown.bytes == 0 { "removed".to_owned() } else { shown.change() })
                    .text("index", shown.index.as_deref().unwrap_or_default())
                    .text("on", shown.day)
            }
            Event::UsageSettled(SettleUsage { days, pool }) => {
                standalone(pool.as_deref().unwrap_or(Statement::NO_POOL)).text("settled", days_text(*days))
            }
            Event::UsageCorrected(event) => correction(event, "corrections", state),
            Event::EstimatesDropped(event) => correction(event, "estimates", state),
            Event::LossesAccepted(event) => {
                standalone(label(state, &event.slave)).text("accepted", days_text(event.days))
            }
            Event::LossesReopened(event) => {
                standalone(label(state, &event.slave)).text("reopened", days_text(event.days))
            }
            _other => return None,
        })
    }

    /// If an event creates or deletes an object, returns the default or empty values that the next change is compared
    /// with. This prevents a comparison with an earlier object of the same name.
    pub(super) fn reset_by(event: &Event) -> Option<Properties> {
        Some(match event {
            Event::ClusterInitialized { settings: all, .. } => settings(all),
            Event::PoolCreated { name, .. } => gate(name, GatePolicy::default()),
            Event::UserDeleted { name } => Properties::new(Kind::User, name),
            Event::RoleDeleted { name } => Properties::new(Kind::Role, name),
            Event::UserGroupDeleted { name } => Properties::new(Kind::UserGroup, name),
            _other => return None,
        })
    }

    pub(super) fn is_same_object(&self, other: &Properties) -> bool {
        self.kind == other.kind && self.name == other.name
    }

    /// Lists the values that differ from `before`, or all that are set if that is unknown. An example is
    /// `ann: added roles admin; account from disabled to enabled`.
    pub(super) fn describe(&self, before: Option<&Properties>) -> Option<String> {
        let mut parts: Vec<String> = Vec::new();
        for (label, value) in &self.values {
            let old = before.and_then(|before| before.values.iter().find(|(other, _)| other == label));
            match (old.map(|(_, old)| old), value) {
                (Some(old), new) if old == new => {}
                (Some(Value::Text(old)), Value::Text(new)) => {
                    parts.push(format!("{label} from {} to {}", shown(old), shown(new)));
                }
                (Some(Value::Names(old)), Value::Names(new)) => {
                    parts.extend(listed(&format!("added {label}"), new.difference(old)));
                    parts.extend(listed(&format!("removed {label}"), old.difference(new)));
                }
                (_, Value::Text(new)) if new.is_empty() => {}
                (_, Value::Text(new)) => parts.push(format!("{label} {}", shown(new))),
                (_, Value::Names(new)) => parts.extend(listed(label, new.iter())),
            }
        }
        (!parts.is_empty()).then(|| format!("{}: {}", self.name, parts.join("; ")))
    }
}

fn standalone(name: &str) -> Properties {
    Properties::new(Kind::Standalone, name)
}

fn days_text(Days { from, to }: Days) -> String {
    quartermaster_types::api::range_text(from.into(), to.into())
}

/// `removed` says what the event has removed if it neither sets nor moves usage.
fn correction(event: &UsageCorrected, removed: &'static str, state: &State) -> Properties {
    let slaves: BTreeSet<String> = event.usage.iter().map(|(one, _)| label(state, &one.slave).to_owned()).collect();
    let pool_name = |pool| views::accounting::name_of(state, pool).unwrap_or_else(|| Statement::NO_POOL.to_owned());
    let days = event.usage.iter().map(|(one, _)| one.day);
    let days = days.clone().min().zip(days.max()).map(|(from, to)| days_text(Days { from, to }));
    let reported = event.usage.iter().map(|(_, bytes)| *bytes).fold(0, u64::saturating_add);

    standalone(&listed("usage of", slaves.iter()).unwrap_or_else(|| "usage".to_owned()))
        .text(removed, if event.set.is_none() && event.move_to.is_none() { "removed" } else { "" })
        .text("set to", event.set.map_or_default(quantity::human))
        .text("moved to", event.move_to.map_or_default(|pool| pool_name(Some(pool))))
        .text("on", days.unwrap_or_default())
        .text("reported", quantity::human(reported))
        .names("in", event.usage.iter().map(|(one, _)| one.pool).collect::<BTreeSet<_>>().into_iter().map(pool_name))
}

fn gate(pool: &str, policy: GatePolicy) -> Properties {
    let values = views::pool::gate_settings(policy).into_iter();
    values.fold(Properties::new(Kind::Gate, pool), |all, (label, value)| all.text(label, value))
}

fn settings(settings: &Settings) -> Properties {
    let fields = json!(views::cluster::settings(settings));
    let mut all = Properties::new(Kind::Settings, "settings");
    for setting in SETTINGS {
        if let Some(value) = fields.pointer(setting.pointer) {
            let written = setting.unit.format(value).to_string();
            all = all.text(&setting.label.to_lowercase(), written.trim_matches('"'));
        }
    }
    all
}

fn seats(event: &SeatEvent) -> Option<Properties> {
    Some(match event {
        SeatEvent::Reserved { seat_type, principal, seats } => {
            standalone(seat_type).text("reserved", format!("{seats} for {principal}"))
        }
        SeatEvent::LimitSet { seat_type, principal, tokens } => {
            standalone(seat_type).text("limit", format!("{tokens} for {principal}"))
        }
        SeatEvent::OrderSet { seat_type, order } => standalone(seat_type).text("order", shown_order(*order).as_str()),
        SeatEvent::Bound { seat_type, binding } => standalone(seat_type)
            .text("source", binding.source.as_str())
            .text("feature", binding.feature.as_str())
            .text("spare seats", binding.spare),
        SeatEvent::RulesSet { seat_type, rules } => {
            let rules = seat_rules(rules);
            standalone(seat_type)
                .names("allowed", rules.allow.unwrap_or_default())
                .names("denied", rules.deny)
                .names("seats per user", rules.per_user)
                .names("seats per address", rules.per_address)
                .text("lease", duration::format(rules.lease_ms))
                .text("queue lease", duration::format(rules.place_ms))
                .text("borrowable seats", rules.borrow_seats)
        }
        _other => return None,
    })
}

fn shown(text: &str) -> String {
    if text.is_empty() { "none".to_owned() } else { truncate(text) }
}

/// Lists the first few names after a label, and counts the rest.
fn listed<'a>(label: &str, mut names: impl Iterator<Item = &'a String>) -> Option<String> {
    let first: Vec<&str> = names.by_ref().take(MAX_NAMES).map(String::as_str).collect();
    if first.is_empty() {
        return None;
    }

    Some(match names.count() {
        0 => format!("{label} {}", first.join(", ")),
        more => format!("{label} {} and {more} more", first.join(", ")),
    })
}
