//! The steps from what a cluster has to what a file wants, in an order in which the cluster accepts each. They depend on
//! nothing else, so after a stop at any step the next plan finishes the work.

use std::collections::BTreeMap;

use quartermaster_api::api::refusal_messages;
use quartermaster_client::Request;
use quartermaster_client::types::{NewChoice, SettingsChanges};
use quartermaster_core::domain::cluster::backup::{self, ChangeSchedule};
use quartermaster_core::domain::cluster::settings::ChangeSettings;
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_core::domain::state::State;
use quartermaster_server::node::is_zone;
use serde_json::json;

use super::accounts::{self, Passwords};
use super::file::{Config, Fault, Settings, fault};
use super::found::Found;
use super::step::{Kind, Step, fields};
use super::{pools, seats};
use crate::settings::choice;

/// What a plan is made from.
#[derive(Clone, Copy)]
pub(super) struct Goal<'a> {
    pub(super) wanted: &'a Config,
    pub(super) found: &'a Found,
    /// The kinds whose objects go unless the file names them.
    pub(super) prune: &'a [Kind],
}

/// The steps that come after settings, keys and licenses.
pub(super) fn objects(goal: Goal<'_>, passwords: &Passwords) -> Result<Vec<Step>, Fault> {
    let (first, last) = accounts::steps(goal, passwords)?;
    Ok([first, pools::steps(goal)?, seats::steps(goal)?, last].into_iter().flatten().collect())
}

pub(super) fn settings(wanted: &Settings, found: &Settings) -> Result<Vec<Step>, Fault> {
    check_settings(wanted)?;
    let plain = Settings { policies: None, ..wanted.clone() };
    let mut steps = Vec::from_iter(Step::towards((Kind::Settings, ""), (Some(found), &plain), || {
        let ms = |span: Option<super::values::Span>| span.map(|span| span.0);
        Request::change_settings(&SettingsChanges {
            zone: plain.zone.clone(),
            retention_days: plain.retention_days,
            retention_bytes: plain.retention_bytes.map(|bytes| bytes.0),
            report_interval_ms: ms(plain.report_interval),
            silent_after_ms: ms(plain.silent_after),
            squash_threshold: plain.squash_threshold,
            lockout_failures: plain.lockout_failures,
            lockout_ms: ms(plain.lockout),
            session_ms: ms(plain.session),
            // These fields require rules 6, even if their values do not change.
            backup_every_ms: ms(plain.backup_every.filter(|_| plain.backup_every != found.backup_every)),
            backup_keep: plain.backup_keep.filter(|_| plain.backup_keep != found.backup_keep),
        })
    }));
    let chosen = found.policies.clone().unwrap_or_default();
    for (policy, word) in wanted.policies.iter().flatten() {
        choice(&format!("{policy}={word}")).map_err(|what| fault(&["settings", "policies", policy], what))?;
        let one = BTreeMap::from([(policy.clone(), word.clone())]);
        steps.extend(Step::towards((Kind::Settings, ""), (Some(&chosen), &one), || {
            Request::set_policy(policy, &NewChoice::new(word))
        }));
    }
    Ok(steps)
}

/// Asks the cluster's own rule about each setting alone, so that a fault has its line.
fn check_settings(wanted: &Settings) -> Result<(), Fault> {
    if let Some(zone) = wanted.zone.as_ref().filter(|zone| !is_zone(zone)) {
        return Err(fault(&["settings", "zone"], format!("no such zone: {zone}; write one such as Europe/Berlin")));
    }
    let state = State::default();
    for (name, value) in fields(wanted) {
        let one: Settings = serde_json::from_value(json!({ &name: value })).unwrap_or_default();
        let change = ChangeSettings {
            zone: None,
            retention_days: one.retention_days,
            retention_bytes: one.retention_bytes.map(|bytes| bytes.0),
            report_interval_ms: one.report_interval.map(|span| span.0),
            silent_after_ms: one.silent_after.map(|span| span.0),
            squash_threshold: one.squash_threshold,
            lockout_failures: one.lockout_failures,
            lockout_ms: one.lockout.map(|span| span.0),
            session_ms: one.session.map(|span| span.0),
        };
        let schedule = ChangeSchedule { every_ms: one.backup_every.map(|span| span.0), keep: one.backup_keep };
        backup::change(&state, &change, schedule).map_err(refused(&["settings", &name]))?;
    }
    Ok(())
}

/// Turns the refusal of one of the cluster's rules into a fault at a place.
pub(super) fn refused<'a>(at: &'a [&str]) -> impl Fn(Refusal) -> Fault + 'a {
    move |refusal| fault(at, refusal_messages::refusal(&refusal).message)
}
