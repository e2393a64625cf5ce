//! Handlers for issuer keys, licenses, groups and stacks.

pub(in crate::native) mod acceptance;
mod acceptance_notes;
pub(in crate::native) mod warnings;

use std::cell::OnceCell;
use std::collections::BTreeMap;

use hex::FromHex as _;
use hyper::StatusCode;
use quartermaster_core::domain::accounting::figure;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::license::allowance::Allowance;
use quartermaster_core::domain::license::in_force::{is_fallback, is_out_of_force};
use quartermaster_core::domain::license::issuer_key::TrustedKey;
use quartermaster_core::domain::license::succession::superseded_by;
use quartermaster_core::domain::license::{BuiltinGrant, License, LicenseId, LicenseStatus};
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::Moment;
use quartermaster_core::domain::usage::levels;
use quartermaster_core::projection::license::changes::only_in;
use quartermaster_core::projection::license::expiry::{Coverage, expiry, has_ended};
use quartermaster_core::projection::license::licensed_use::{self, Grantors};
use quartermaster_core::projection::license::name::{display_name, name_and_id};
use quartermaster_core::projection::stack::groups::{self, GroupView};
use quartermaster_core::projection::stack::{self, StackView};
use quartermaster_presentation::convert::{self, name_list};
use quartermaster_replica::Reply;
use quartermaster_signing::keys::PublicKey;
use quartermaster_system::zone::Zone;
use quartermaster_types::text;

use super::account::list_after;
use super::list::{self, Rows};
use super::{Call, Result, bad_body, done, missing};
use crate::error::ApiError;
use crate::native::schema;
use crate::native::views::license::{algorithm, standing};
use crate::request::NOT_TEXT;
use crate::response::Response;
use crate::submit::Preview;

pub(in crate::native) fn list_keys(call: &Call) -> Result {
    list::response(call, Some(call.view().state.licensing.keys.len()), |view, after, limit| {
        let keys = view.state.licensing.keys.range::<_, str>(list_after(after));
        Rows::collect(keys.map(|(id, key)| (id, Some(self::key(key)))), limit)
    })
}

pub(in crate::native) fn get_key(call: &Call) -> Result {
    one_key(&call.view().state, call.path_param(0), StatusCode::OK)
}

pub(in crate::native) async fn distrust_key(call: &mut Call) -> Result {
    call.no_body().await?;
    call.submit(Command::DistrustKey { key: call.path_param(0).into() }, b"").await.map(|_| done())
}

pub(in crate::native) fn get(call: &Call) -> Result {
    let state = &call.view().state;
    let stored = find(state, call.path_param(0))?;
    Ok(Response::ok(&with_acceptance(stored, state, &OnceCell::new())))
}

/// Converts an installed license, with its acceptance. Whether that holds depends on all other licenses, so a list shares
/// one `coverage`.
fn with_acceptance<'a>(stored: &'a License, state: &'a State, coverage: &OnceCell<Coverage<'a>>) -> schema::License {
    let mut shown = license(stored, state);
    if state.licensing.acceptances.contains_key(&stored.id) {
        shown.acceptance = acceptance::shown(state, coverage.get_or_init(|| Coverage::new(state)), stored);
    }
    shown
}

pub(in crate::native) async fn remove(call: &mut Call) -> Result {
    call.no_body().await?;
    let license = id_in_path(call)?;
    call.submit(Command::RemoveLicense { license }, b"").await.map(|_| done())
}

pub(in crate::native) fn text(call: &Call) -> Result {
    let text = find(&call.view().state, call.path_param(0))?.text.to_string();
    Ok(Response::of(StatusCode::OK, "text/plain; charset=utf-8", text).with("cache-control", "no-store"))
}

pub(in crate::native) fn list_groups(call: &Call) -> Result {
    Ok(list::whole(groups::groups(&call.view().state).into_iter().map(group).collect()))
}

pub(in crate::native) fn get_group(call: &Call) -> Result {
    one_group(&call.view().state, call.path_param(0))
}

pub(in crate::native) async fn activate_group(call: &mut Call) -> Result {
    call.no_body().await?;
    let reply = call.submit(Command::ActivateGroup { group: call.path_param(0).into() }, b"").await?;
    one_group(&reply.view.state, call.path_param(0))
}

pub(in crate::native) fn list_stacks(call: &Call) -> Result {
    list::response(call, Some(call.view().state.licensing.stacks.len()), |view, after, limit| {
        let stacks = stack::stacks(&view.state, after);
        Rows::collect(stacks.map(|one| (&one.stack.id, Some(stack(&view.state, one)))), limit)
    })
}

pub(in crate::native) fn get_stack(call: &Call) -> Result {
    let state = &call.view().state;
    let id = call.path_param(0);
    let view = stack::stack(state, &id.to_lowercase()).ok_or_else(|| missing("stack", id))?;
    Ok(Response::ok(&stack(state, view)))
}

fn key(key: &TrustedKey) -> schema::Key {
    schema::Key {
        id: key.id.to_string(),
        algorithm: algorithm(key.algorithm),
        label: key.label.to_string(),
        public_key: PublicKey::from_trusted(key).to_pem(),
        trusted_since: key.since.into(),
        distrusted_since: key.distrusted.and_then(Moment::unless_never),
    }
}

fn one_key(state: &State, id: &str, status: StatusCode) -> Result {
    let key = state.licensing.keys.get(id).ok_or_else(|| missing("key", id))?;
    Ok(Response::json(status, &self::key(key)))
}

pub(in crate::native) async fn trust_key(call: &mut Call) -> Result {
    let (request, body) = call.json::<schema::NewKey>().await?;
    let public = parse_key(&request.public_key)?;
    let id = public.id();
    let reply = call.submit(Command::TrustKey(public.trusted(request.label.into())), &body).await?;
    one_key(&reply.view.state, &id, StatusCode::CREATED)
}

fn parse_key(text: &str) -> Result<PublicKey> {
    PublicKey::parse(text).map_err(|error| bad_body(format!("invalid public key: {error}")))
}

fn id_in_path(call: &Call) -> Result<LicenseId> {
    LicenseId::from_hex(call.path_param(0)).map_err(|_not_hex| missing("license", call.path_param(0)))
}

fn parse_ids<'a>(ids: impl Iterator<Item = &'a str>) -> Result<Vec<LicenseId>> {
    ids.map(|id| LicenseId::from_hex(id).map_err(|_not_hex| missing("license", id))).collect()
}

fn find<'a>(state: &'a State, id: &str) -> Result<&'a License> {
    let stored = LicenseId::from_hex(id).ok().and_then(|id| state.licensing.licenses.get(&id));
    stored.map(AsRef::as_ref).ok_or_else(|| missing("license", id))
}

/// Converts a license to its API form.
fn license(license: &License, state: &State) -> schema::License {
    schema::License {
        key: license.key.as_ref().map(ToString::to_string),
        installed: Some(license.installed.into()),
        unused: is_unused(license, state),
        superseded_by: superseded_by(state, license, state.now).map(|current| hex::encode(current.id)),
        ..convert::license(license, standing(license.status(state, state.now)))
    }
}

/// Returns true for the built-in Elastic license if it is superseded, or no slave reports a level that it limits. No other
/// license counts as unused, because only this one is installed without anybody asking for it.
fn is_unused(license: &License, state: &State) -> bool {
    if !is_fallback(license) {
        return false;
    }

    let reported = levels(state);
    license.status(state, state.now) == LicenseStatus::Superseded
        || license.levels().all(|limit| !reported.contains_key(limit.level.as_str()))
}

pub(in crate::native) fn list_licenses(call: &Call) -> Result {
    let stack = call.head.param("stack").map(str::to_lowercase);
    let expected_state = call.head.param("state").map(str::to_owned);
    let search = list::search(call);
    let is_unfiltered = stack.is_none() && expected_state.is_none() && search.is_empty();
    let total = is_unfiltered.then(|| call.view().state.licensing.licenses.len());

    list::response(call, total, move |view, after, limit| {
        let coverage = OnceCell::new();
        let after = after.and_then(|text| LicenseId::from_hex(text).ok());
        let begin = after.map_or(std::ops::Bound::Unbounded, std::ops::Bound::Excluded);
        let rows = view.state.licensing.licenses.range((begin, std::ops::Bound::Unbounded)).map(|(id, stored)| {
            let id = hex::encode(id);
            let state = standing(stored.status(&view.state, view.state.now));
            let in_stack = stack.as_deref().is_none_or(|stack| stored.meters().any(|meter| *meter.stack == *stack));
            let matches_search = [&*stored.label, &display_name(stored), &stored.owner, &stored.kind, &id]
                .iter()
                .any(|text| search.is_in(text));
            let matches = in_stack
                && matches_search
                && expected_state.as_deref().is_none_or(|expected_state| expected_state == state.as_str());
            (id, matches.then(|| with_acceptance(stored, &view.state, &coverage)))
        });
        Rows::collect(rows, limit)
    })
}

/// Lists the use and the limit of everything that is licensed, or with `?license=`, of what one license adds to.
pub(in crate::native) fn list_use(call: &Call) -> Result {
    let state = &call.view().state;
    let wanted = call.head.param("license").map(str::to_ascii_lowercase);
    let is_wanted = |id: &String| wanted.as_ref().is_some_and(|prefix| !prefix.is_empty() && id.starts_with(prefix));
    let expiries = next_expiries(state);
    let grantors = Grantors::new(state);

    let mut items = Vec::new();
    for row in licensed_use::all(state) {
        let licenses: Vec<String> = grantors.of(row.allowance).iter().map(|license| hex::encode(license.id)).collect();
        if wanted.is_some() && !licenses.iter().any(is_wanted) {
            continue;
        }

        let [kind, name] = row.allowance.labels().map(str::to_owned);
        items.push(schema::LicensedUse {
            kind,
            name,
            vendor: grantors.vendor(row.allowance).map(str::to_owned),
            used: row.used,
            limit: row.limit,
            text: row.text(),
            licenses,
            next_expiry: expiries.get(&row.allowance).copied().map(Into::into),
        });
    }
    Ok(list::whole(items))
}

/// Returns the next expiry that lowers each allowance. A license that has been renewed in full lowers none.
fn next_expiries(state: &State) -> BTreeMap<Allowance<'_>, Moment> {
    let coverage = Coverage::new(state);
    let mut expiries = BTreeMap::new();
    for license in
        state.licensing.licenses.values().filter(|one| !has_ended(state, one) && !is_out_of_force(state, one))
    {
        let expires = expiry(state, license);
        for loss in coverage.losses(license) {
            let earliest = expiries.entry(loss.allowance).or_insert(expires);
            *earliest = expires.min(*earliest);
        }
    }
    expiries
}

/// Installs a license. A preview also succeeds for a license that is already installed.
pub(in crate::native) async fn install(call: &mut Call) -> Result {
    let body = call.body.read(&call.head, call.cx.limits.license_bytes).await?;
    let text = &text::decode_padded(&body).map_err(|_not_text| bad_body(NOT_TEXT))?;
    if call.head.dry_run {
        return preview_install(call, text).await;
    }

    let (reply, id) = call.install_license("native", text, &body).await?;
    installed_license(call, &reply, &id)
}

async fn preview_install(call: &mut Call, text: &str) -> Result {
    let verified = call.read_license(text)?;
    let command = Command::InstallLicense { license: Box::new(verified.clone()), replaced: None };
    match call.submit(command, b"").await {
        Ok(_) | Err(ApiError::Refused(Refusal::LicenseExists { .. })) => {}
        Err(error) => return Err(error),
    }

    // A successful dry run has stored the states before and after it in `head.preview`. An installed license is refused
    // and stores nothing, so it gets two equal states here.
    let view = call.view();
    let starts = Some(verified.starts).filter(|starts| *starts > view.state.now);
    let unchanged = || Preview { before: view.clone(), after: view.clone(), starts, changes_licenses: false };
    call.head.preview.get_or_init(|| Box::new(unchanged()));
    Ok(Response::ok(&schema::License { installed: None, replaced: replaced(call), ..license(&verified, &view.state) }))
}

/// Installs a license instead of those in the path. This is a route of its own, because an older node would ignore a
/// query parameter and install the license in addition.
pub(in crate::native) async fn replace(call: &mut Call) -> Result {
    let body = call.body.read(&call.head, call.cx.limits.license_bytes).await?;

    let text = &text::decode_padded(&body).map_err(|_not_text| bad_body(NOT_TEXT))?;
    let replaced = parse_ids(call.path_param(0).split(','))?;

    let command = move |license: Box<License>| Command::InstallLicense { license, replaced: Some(replaced) };
    let (reply, id) = call.submit_license("native", text, &body, command).await?;
    installed_license(call, &reply, &id)
}

/// Returns the licenses that the request's installation removes or supersedes, except the free one that nobody has asked for.
fn replaced(call: &Call) -> Vec<schema::ReplacedLicense> {
    let Some(preview) = call.head.preview.get() else { return Vec::new() };
    let (before, after) = (&*preview.before.state, &*preview.after.state);

    let removed = only_in(before, after).map(|old| {
        let text = if after.licensing.licenses.contains_key(&old.id) {
            let which = if old.is_trusted(before) { "other key's" } else { "distrusted" };
            format!("the {which} copy of {}", name_and_id(old))
        } else if old.starts > before.now {
            let day = Zone::named(&before.settings.zone).format(old.starts.into(), "%F");
            format!("{}, which was to start on {day}", name_and_id(old))
        } else {
            name_and_id(old)
        };
        (old, text)
    });
    let superseded = before.licensing.licenses.values().map(AsRef::as_ref).filter(|old: &&License| {
        old.status(before, before.now) == LicenseStatus::Valid
            && old.status(after, after.now) == LicenseStatus::Superseded
    });
    let superseded = superseded.map(|old| (old, format!("{}, which stays installed", name_and_id(old))));

    let all = removed.chain(superseded).filter(|(old, _)| !is_fallback(old));
    all.map(|(old, text)| schema::ReplacedLicense { id: hex::encode(old.id), text }).collect()
}

fn installed_license(call: &Call, reply: &Reply, id: &LicenseId) -> Result {
    let state = &reply.view.state;
    let stored = state.licensing.licenses.get(id).ok_or_else(|| missing("license", &hex::encode(id)))?;
    Ok(Response::json(StatusCode::CREATED, &schema::License { replaced: replaced(call), ..license(stored, state) }))
}

/// Revokes a license, whether or not it is installed. With `?series=true`, revokes all revisions of the license,
/// which must then be installed.
pub(in crate::native) async fn revoke(call: &mut Call) -> Result {
    let series = call.head.flag("series")?;
    call.no_body().await?;
    let license = id_in_path(call)?;
    call.submit(Command::RevokeLicense { license, series }, b"").await.map(|_| done())
}

pub(in crate::native) async fn grant(call: &mut Call) -> Result {
    let (request, body) = call.json::<schema::GrantRequest>().await?;
    let known = BuiltinGrant::ALL.into_iter().find(|grant| grant.name() == request.grant);
    let names = || BuiltinGrant::ALL.map(BuiltinGrant::name).join(", ");
    let grant = known.ok_or_else(|| bad_body(format!("grant must be one of {}", names())))?;
    let reply = call.submit(Command::GrantBuiltin { grant }, &body).await?;
    installed_license(call, &reply, &grant.id())
}

fn group(view: GroupView) -> schema::Group {
    let stacks = view.stacks.iter().map(ToString::to_string).collect();
    schema::Group { name: view.name.to_owned(), active: view.is_active, stacks }
}

fn one_group(state: &State, name: &str) -> Result {
    let stored = groups::group(state, name).ok_or_else(|| missing("group", name))?;
    Ok(Response::ok(&group(stored)))
}

fn stack(state: &State, view: StackView<'_>) -> schema::Stack {
    let stack = view.stack;
    let billed = figure::billed_to_stack(state, state.calendar.today, &stack.id, view.used_bytes);
    schema::Stack {
        id: stack.id.to_string(),
        group: stack.group.to_string(),
        active: view.is_active,
        label: stack.label.to_string(),
        kind: stack.kind.to_string(),
        quota_bytes: stack.quota_bytes,
        unallocated_bytes: Some(view.unallocated_bytes()),
        used_bytes: view.used_bytes,
        max_violations: stack.max_violations,
        window_days: stack.window_days,
        features: name_list(&stack.features),
        sourcetypes: stack.sourcetypes.as_ref().map(name_list),
        pools: view.pools().map(|pool| pool.name.to_string()).collect(),
        licenses: view.licenses().map(|license| hex::encode(license.id)).collect(),
        adjusted_bytes: (billed != view.used_bytes).then_some(billed),
    }
}
