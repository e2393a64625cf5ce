//! `GET /attention`: the problems that `status`, the console and the metrics show, each with a next step.
//!
//! The list is made in three steps:
//!
//! 1. [`find`] asks each *producer* for its [`Finding`]s. A producer knows nothing about the request's parameters.
//! 2. [`select()`] is the only code that filters, cuts and counts them.
//! 3. [`describe()`] puts the selected ones into words, and summarizes the others.
//!
//! Nothing edits an item afterwards, because such a pass would miss what a summary stands for.

mod describe;
mod messages;
mod outlook;
mod overages;
mod select;
mod silence;
mod unused_quota;
mod volume;

use quartermaster_core::domain::account::license::notices;
use quartermaster_core::domain::fair_use;
use quartermaster_core::domain::license::{Format, License, LicenseStatus};
use quartermaster_core::domain::state::State;
use quartermaster_core::projection::license::name::name_and_id;
use quartermaster_core::projection::status::forecast;
use quartermaster_presentation::health;
use quartermaster_presentation::health::{Advice, Fact, Finding, Schedule, kinds, option};
use quartermaster_replica::View;
use quartermaster_system::zone::Zone;

use self::describe::describe;
use self::select::{Scope, select};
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
use crate::native::schema::{Attention, AttentionItem, Cluster, Remedy, Topic};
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
    // The journal does not record the health of nodes, so as-of queries omit it.
    let cluster = is_current.then(|| cluster::cluster(cx, state));

    let findings = find(cx, view, cluster.as_ref(), caller);
    let selected = select(findings, scope);
    let mut items: Vec<_> = selected.into_iter().flat_map(|list| describe(list, state, scope.is_overview)).collect();
    health::sort(&mut items, state.now.into());
    items
}

/// Returns all findings. Equally urgent kinds are listed in this order.
fn find<'a>(
    cx: &'a Context,
    view: &'a View,
    cluster: Option<&'a Cluster>,
    caller: Option<&'a Caller>,
) -> impl Iterator<Item = Finding<'a>> {
    let state = &*view.state;
    let of_nodes = cluster.into_iter().flat_map(move |cluster| {
        let zone = Zone::named(&state.settings.zone);
        health::findings(cluster, backup_schedule(cx, state), move |time| zone.format(time, "%F %R"))
            .into_iter()
            .chain(oidc::provider_findings(cx, state))
            .chain(oidc::broad_rule_findings(state, caller))
    });

    // Without a leader no reports arrive, so forecasts and silent slaves would be misleading.
    let has_leader = cluster.is_none_or(health::has_leader);
    let of_reports = has_leader.then(|| {
        sharing::findings(state)
            .chain(binding::findings(state))
            .chain(silence::stopped_metering(state, &view.usage))
            .chain(silence::silent_slaves(state))
            .chain(missing_data::findings(state))
            .chain(agent::findings(state))
    });
    let predictions = if has_leader { forecast::by_kind(state, &view.usage) } else { Default::default() };
    let [stacks, pools, violations, seats, _licenses] = predictions.map(|kind| outlook::findings(state, kind));
    let is_superseded = outlook::superseded_by(&violations);

    // Coming violations go first, because they are worse than a day over quota.
    violations
        .into_iter()
        .chain(of_nodes)
        .chain(no_license(state))
        .chain(untrusted_licenses(state))
        .chain(unused_quota::unlisted_slaves(state))
        .chain(limited_accounts(state))
        .chain(misnamed::entry_findings(state))
        .chain(misnamed::host_findings(state))
        .chain(late::findings(state))
        .chain(correction::finding(state))
        .chain(messages::findings(state).filter(move |finding| !is_superseded(&finding.fact)))
        .chain(overages::findings(state))
        .chain([stacks, pools, seats].into_iter().flatten())
        .chain(of_reports.into_iter().flatten())
        .chain(source::attention::findings(state, has_leader))
        .chain(token_attention::findings(state, caller))
        .chain(license_notices(state))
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
    // A trial may supersede a paid license.
    let is_valid = |license: &License| {
        matches!(license.status(state, state.now), LicenseStatus::Valid | LicenseStatus::Superseded)
    };
    let mut valid = state.licensing.licenses.values().filter(|license| is_valid(license));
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
