//! Handlers that accept the expiry of licenses, or withdraw that acceptance.

use quartermaster_core::domain::account::user::Right;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::license::License;
use quartermaster_core::domain::time::NEVER;
use quartermaster_core::projection::license::expiry::ends_in_lockout;
use quartermaster_core::projection::license::name::name_and_id;

use super::{Call, Result, bad_body, done, list, parse_ids};
use crate::native::handlers::accounting::renewal::licenses::with_recent_use;
use crate::native::schema::ExpiringLicense;

/// Accepts the expiries of the licenses in the path. The response shows what they lose, and how much of that was used.
pub(in crate::native) async fn accept(call: &mut Call) -> Result {
    call.no_body().await?;
    let ids = parse_ids(call.path_param(0).split(','))?;
    let installed = &call.view().state.licensing.licenses;
    if let Some(license) = ids.iter().filter_map(|id| installed.get(id)).find(|license| license.expires == NEVER) {
        return Err(bad_body(format!("license {} never expires", name_and_id(license))));
    }

    let reply = call.submit(Command::AcceptExpiry { licenses: ids.clone(), undo: false }, b"").await?;
    let state = &reply.view.state;
    let all = state.licensing.licenses.values().map(AsRef::as_ref);
    let licenses: Vec<&License> = all.filter(|license: &&License| ids.contains(&license.id)).collect();

    let mut warnings = Vec::new();
    if let Some(license) = licenses.iter().find(|license| ends_in_lockout(state, license)) {
        warnings.push(format!(
            "license {} still causes a warning, because its expiry locks accounts out",
            name_and_id(license)
        ));
    }
    let mut items = Vec::new();
    if call.caller().may(Right::View) {
        items = with_recent_use(state, &licenses);
        warnings.extend(shortage(&items));
    } else {
        warnings.push("the amounts that remain need the `view` permission".to_owned());
    }
    Ok(warnings.iter().fold(list::whole(items), |response, text| response.with_warning(text)))
}

pub(in crate::native) async fn withdraw(call: &mut Call) -> Result {
    call.no_body().await?;
    let licenses = parse_ids(call.path_param(0).split(','))?;
    call.submit(Command::AcceptExpiry { licenses, undo: true }, b"").await.map(|_| done())
}

/// Returns a warning about the first amount that would have been too small for the recent use.
fn shortage(licenses: &[ExpiringLicense]) -> Option<String> {
    licenses.iter().flat_map(|license| &license.losses).find_map(|loss| {
        let used = loss.peak.or(loss.current).filter(|used| *used > loss.after)?;
        Some(format!(
            "{}: only {} will remain, but {} was in use recently",
            loss.what,
            loss.amount(loss.after),
            loss.needed(used)
        ))
    })
}
