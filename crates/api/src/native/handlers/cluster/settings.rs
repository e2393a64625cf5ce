//! Handlers for the cluster's settings and policies.

use std::sync::Arc;

use quartermaster_core::domain::cluster::backup::ChangeSchedule;
use quartermaster_core::domain::cluster::policy::{self, Choice, Policy};
use quartermaster_core::domain::cluster::settings::ChangeSettings;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::version::VersionedObject;
use quartermaster_presentation::convert::domain_changes;
use quartermaster_system::zone::is_zone;
use quartermaster_types::quantity::counted;

use crate::condition::etag;
use crate::native::handlers::{Call, Result, bad_body, missing};
use crate::native::schema;
use crate::native::views::cluster::settings;
use crate::response::Response;

pub(in crate::native) fn get(call: &Call) -> Result {
    Ok(response(&all_settings(&call.view().state)))
}

pub(in crate::native) async fn set_policy(call: &mut Call) -> Result {
    let (request, body) = call.json::<schema::NewChoice>().await?;
    let policy = Policy::named(call.path_param(0)).ok_or_else(|| missing("policy", call.path_param(0)))?;
    let names = || policy.choices().iter().map(|choice| choice.name()).collect::<Vec<_>>().join(" or ");
    let choice = Choice::named(&request.choice).ok_or_else(|| bad_body(format!("choice is {}", names())))?;
    let reply = call.submit(Command::SetPolicy { policy, choice }, &body).await?;
    Ok(response(&all_settings(&reply.view.state)))
}

pub(in crate::native) async fn change(call: &mut Call) -> Result {
    let (request, body) = call.json::<schema::SettingsChanges>().await?;
    if let Some(zone) = request.zone.as_ref().filter(|zone| !is_zone(zone)) {
        return Err(bad_body(format!("unknown time zone {zone:?}; use an IANA name such as Europe/Berlin")));
    }

    let (settings, schedule) = domain_changes(&request);
    let schedule = if schedule == ChangeSchedule::default() { None } else { Some(schedule) };
    let loss = lost_days(call, &settings).await;
    let reply = call.submit(Command::ChangeSettings { settings, schedule }, &body).await?;

    let response = response(&schema::Settings { deletes_days: loss.is_some(), ..all_settings(&reply.view.state) });
    Ok(loss.iter().fold(response, |response, loss| response.with_warning(loss)))
}

/// Describes the stored days that a lower retention deletes, if there are any.
async fn lost_days(call: &Call, change: &ChangeSettings) -> Option<String> {
    let state = &call.view().state;
    let stored = state.usage.days.len() as u64;
    let deletes = |days: &str| format!("this retention permanently deletes the usage details of {days}");

    let days = change.retention_days.filter(|days| *days < state.settings.retention_days);
    if let Some(surplus @ 1..) = days.map(|days| stored.saturating_sub(days.into())) {
        return Some(deletes(&format!("{surplus} of the {}", counted(stored, "stored day"))));
    }

    // The current day is never deleted. If the journal's size is unknown, it may be above the limit.
    let limit = change.retention_bytes.filter(|bytes| *bytes < state.settings.retention_bytes && stored > 0)?;
    let cx = Arc::clone(&call.cx);
    let size = call.cx.offload.run(async move { cx.replica.stats()?.retained_bytes }).await;
    size.is_none_or(|size| size > limit).then(|| deletes("the oldest days, until the journal fits"))
}

fn response(settings: &schema::Settings) -> Response {
    Response::ok(settings).with_etag(settings.etag.as_ref())
}

/// Returns the settings of a new cluster.
pub fn default_settings() -> schema::Settings {
    all_settings(&State::default())
}

/// Returns all settings, with the current choice for each policy.
fn all_settings(state: &State) -> schema::Settings {
    let current = |policy: Policy| (policy.name().into(), policy::current_choice(state, policy).name().into());
    schema::Settings {
        policies: Policy::ALL.into_iter().map(current).collect(),
        day_ends: Some(state.calendar.ends.into()),
        backup_every_ms: Some(state.backups.every_ms),
        backup_keep: Some(state.backups.keep),
        etag: etag(state, VersionedObject::Settings),
        ..settings(&state.settings)
    }
}
