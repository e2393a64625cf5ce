//! `GET /attention`: combines cluster health, messages and the forecast into one list of items, each with a next step.
//!
//! `status`, the console and the metrics show this list. In the builder of an item, `next` sets the advice and the
//! suggested command, `about` names the affected object, and `offer` sets the remedy.

mod describe;
mod messages;
mod outlook;
mod overages;
mod scope;
mod select;
mod silence;
mod unused_quota;
mod volume;

use quartermaster_core::domain::account::license::notices;
use quartermaster_core::domain::fair_use;
use quartermaster_core::domain::license::{Format, LicenseStatus};
use quartermaster_core::domain::state::State;
use quartermaster_core::projection::license::name::name_and_id;
use quartermaster_core::projection::status::forecast;
use quartermaster_presentation::health;
use quartermaster_presentation::health::{Advice, Fact, Finding, Schedule, kinds, option};
use quartermaster_replica::View;
use quartermaster_system::zone::Zone;

use self::describe::describe;
pub(in crate::native) use self::scope::Scope;
use self::select::select;
use super::account::{oidc, token_attention};
use super::accounting::{correction, missing_data};
use super::gate::agent;
use super::pool::misnamed;
use super::seat::{binding, sharing};
use super::usage::late;
use super::{Call, Result, cluster, source};
use crate::Context;
use crate::auth::Caller;
use crate::native::as_of;
use crate::native::schema::{Attention, AttentionItem, Remedy, Topic};
use crate::response::Response;

pub(in crate::native) fn get(call: &Call) -> Result {
    let scope = Scope::of(&call.head)?;
    let is_current = !as_of::is_requested(&call.head);
    Ok(Response::ok(&Attention { items: list(&call.cx, call.view(), Some(call.caller()), &scope, is_current) }))
}

/// Returns what `status --check` would get from this node for a viewer who has no tokens. It asks no other node.
#[must_use]
pub fn public_attention(cx: &Context, view: &View) -> Vec<AttentionItem> {
    let is_current = true;
    list(cx, view, None, &Scope::everything(), is_current)
}

/// Returns the items, most urgent first. Without a caller, it leaves out those that need more than the `view` permission.
fn list(cx: &Context, view: &View, caller: Option<&Caller>, scope: &Scope<'_>, is_current: bool) -> Vec<AttentionItem> {
    let state = &view.state;
    let usage = &view.usage;
    let mut items = Vec::new();
    let mut has_leader = true;

    // The journal does not record the health of nodes, so as-of queries omit it.
    if is_current {
        let cluster = cluster::cluster(cx, state);
        let zone = Zone::named(&state.settings.zone);
        has_leader = health::has_leader(&cluster);
        let time = move |time| zone.format(time, "%F %R");
        items = shown(health::findings(&cluster, backup_schedule(cx, state), time), state, scope);
        items.extend(shown(oidc::provider_findings(cx), state, scope));
        items.extend(shown(oidc::broad_rule_findings(state, caller), state, scope));
    }

    items.extend(shown(no_license(state), state, scope));
    items.extend(shown(untrusted_licenses(state), state, scope));
    items.extend(shown(unused_quota::unlisted_slaves(state), state, scope));
    items.extend(shown(limited_accounts(state), state, scope));
    items.extend(shown(misnamed::entry_findings(state), state, scope));
    items.extend(shown(misnamed::host_findings(state), state, scope));
    items.extend(shown(late::findings(state), state, scope));
    items.extend(shown(correction::finding(state), state, scope));

    let predictions = if has_leader { forecast::by_kind(state, usage) } else { Default::default() };
    let [stacks, pools, violations, seats, _licenses] = predictions.map(|kind| outlook::findings(state, kind));
    let is_superseded = outlook::superseded_by(&violations);
    let messages = messages::findings(state).filter(|finding| !is_superseded(&finding.fact));
    items.splice(0..0, shown(violations, state, scope));
    items.extend(shown(messages.chain(overages::findings(state)), state, scope));

    // Without a leader no reports arrive, so forecasts and silent slaves would be misleading.
    if has_leader {
        items.extend(shown(stacks.into_iter().chain(pools), state, scope));
        items.extend(shown(sharing::findings(state).chain(seats).chain(binding::findings(state)), state, scope));
        items.extend(shown(silence::stopped_metering(state), state, scope));
        items.extend(shown(silence::silent_slaves(state), state, scope));
        items.extend(shown(missing_data::findings(state), state, scope));
        items.extend(shown(agent::findings(state), state, scope));
    }

    items.extend(shown(source::attention::findings(state, has_leader), state, scope));
    items.extend(shown(token_attention::findings(state, caller), state, scope));
    items.extend(shown(license_notices(state), state, scope));

    // The producers that never summarize have not applied the filter yet.
    items.retain(|item| item.summarizes.is_some() || scope.includes_item(item));
    health::sort(&mut items, state.now.into());
    items
}

/// Selects and describes the findings of one producer.
fn shown<'a>(findings: impl IntoIterator<Item = Finding<'a>>, state: &State, scope: &Scope<'_>) -> Vec<AttentionItem> {
    select(findings, scope).into_iter().flat_map(|list| describe(list, state, scope.is_overview)).collect()
}

/// Returns the schedule of backups, if there is one. A node that is down is assumed to have a folder.
fn backup_schedule<'a>(cx: &Context, state: &'a State) -> Option<Schedule<'a>> {
    if state.backups.every_ms == 0 {
        return None;
    }

    let members = cx.replica.status().members;
    let has_folder = members.is_empty() || members.iter().any(|member| !member.report.lacks_backup_folder);
    Some(Schedule { backups: &state.backups, has_folder })
}

/// Returns a warning if the only valid licenses are built-in ones, and none of them belongs to the active license
/// group.
fn no_license(state: &State) -> Option<Finding<'_>> {
    let mut valid =
        state.licensing.licenses.values().filter(|license| license.status(state, state.now) == LicenseStatus::Valid);
    let is_active = |group: &str| group == &*state.licensing.active_group && !group.is_empty();
    let has_license =
        valid.any(|license| license.format != Format::Builtin || license.meters().any(|meter| is_active(&meter.group)));

    // A cluster that only monitors other license servers needs no license.
    if has_license || !state.sources.is_empty() {
        return None;
    }

    Some(Fact::new(kinds::NO_LICENSE, Topic::License).worded(|| {
        let step = "record a vendor's license with license issue --from FILE, or trust an issuer's key and install its license";
        let advice = Advice::new(step, "license add FILE").offer(Remedy::InstallLicense, "");
        ("no valid license is installed".to_owned(), advice)
    }))
}

/// Returns warnings for licenses whose key has been distrusted.
fn untrusted_licenses(state: &State) -> impl Iterator<Item = Finding<'_>> {
    let licenses = state.licensing.licenses.values();
    licenses.filter(|license| license.status(state, state.now) == LicenseStatus::Untrusted).map(|license| {
        let id = hex::encode(license.id);
        Fact::new(kinds::LICENSE_UNTRUSTED, Topic::License).about(&id).worded(move || {
            let text = format!("license {} grants nothing, because its key is no longer trusted", name_and_id(license));
            let step = "replace it with a license that is signed with a trusted key, or remove it";
            (text, Advice::new(step, &format!("license show {id:.12}")))
        })
    })
}

fn license_notices(state: &State) -> impl Iterator<Item = Finding<'_>> {
    notices(state).into_iter().map(|notice| {
        let note = Fact::new(kinds::LICENSE_NOTICE, Topic::License);
        note.worded(move || (notice.into(), Advice::new("contact the license's issuer", "")))
    })
}

/// Returns warnings for accounts that have reached a daily limit today.
fn limited_accounts(state: &State) -> impl Iterator<Item = Finding<'_>> {
    fair_use::limited(state).map(|(user, limit)| {
        Fact::new(kinds::ACCOUNT_LIMITED, Topic::Cluster).also_about(user).worded(move || {
            let text = format!("user {user} has reached the daily limit for {}", limit.what());
            let step = "review the user's requests; if the password was stolen, disable the account; otherwise \
                 fix the client and unlock the account";
            let command = format!("journal tail {}", option("--actor", user));
            (text, Advice::new(step, &command).offer(Remedy::UnlockUser, user))
        })
    })
}
