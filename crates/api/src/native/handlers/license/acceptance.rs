//! Handlers that accept the expiry of licenses, or withdraw that acceptance.

use std::collections::BTreeSet;

use quartermaster_core::domain::account::user::Right;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::license::{License, LicenseId};
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::stored::words::Word;
use quartermaster_core::domain::time::NEVER;
use quartermaster_core::projection::license::expiry::{Coverage, ending, ends_in_lockout, expiry};
use quartermaster_core::projection::license::name::name_and_id;
use quartermaster_presentation::convert;
use quartermaster_presentation::losses::drop_digest;

use super::acceptance_notes::offer;
use super::{Call, Result, bad_body, done, list, parse_ids};
use crate::native::handlers::accounting::renewal::licenses::with_recent_use;
use crate::native::schema::{Acceptance, ExpiringLicense};

/// Maximum number of other licenses that a response names. Accepting those names the next ones.
const MAX_NEIGHBORS: usize = 4;

/// Accepts the expiries of the licenses in the path. The response shows what they lose, and how much of that was used.
pub(in crate::native) async fn accept(call: &mut Call) -> Result {
    call.no_body().await?;
    let ids = parse_ids(call.path_param(0).split(','))?;
    let command = command(call, ids.clone())?;

    let reply = call.submit(command, b"").await?;
    let state = &reply.view.state;
    let licenses = installed(state, &ids);

    let mut warnings = Vec::new();
    if let Some(license) = licenses.iter().find(|license| ends_in_lockout(state, license)) {
        warnings.push(format!(
            "license {} still causes a warning, because its expiry locks accounts out",
            name_and_id(license)
        ));
    }
    warnings.extend(unaccepted_neighbors(state, &licenses));
    let mut items = Vec::new();
    if call.caller().may(Right::View) {
        items = with_recent_use(&reply.view, &licenses);
        warnings.extend(shortage(&items));
    } else {
        warnings.push("the amounts that remain need the `view` permission".to_owned());
    }
    Ok(warnings.iter().fold(list::whole(items), |response, text| response.with_warning(text)))
}

/// Checks that the expiries are what the caller has seen, and returns the command that accepts them.
fn command(call: &Call, ids: Vec<LicenseId>) -> Result<Command> {
    let state = &call.view().state;
    let licenses = installed(state, &ids);
    if let Some(license) = licenses.iter().find(|license| ending(state, license).is_none()) {
        let reason = if license.expires == NEVER { "never expires" } else { "is superseded, so nothing ends with it" };
        return Err(bad_body(format!("license {} {reason}", name_and_id(license))));
    }
    if let Some((shown, license)) = call.head.param("shown").zip(licenses.first())
        && shown != drop_digest(&with_recent_use(call.view(), &licenses))
    {
        return Err(Refusal::ChangedMeanwhile { what: Word::LICENSE, name: name_and_id(license).into() }.into());
    }

    let coverage = Coverage::new(state);
    let short = licenses.iter().map(|license| (license.id, coverage.short(license))).collect();
    Ok(Command::AcceptExpiry { short: Some(short), licenses: ids, undo: false })
}

/// Returns a license's acceptance if it holds. It has the date of the drop, which rules before 18 did not store.
pub(in crate::native) fn shown<'a>(state: &State, coverage: &Coverage<'a>, license: &'a License) -> Option<Acceptance> {
    let acceptance = coverage.acceptance(license)?;
    Some(Acceptance {
        expires: expiry(state, license).min(acceptance.expires).into(),
        ..convert::acceptance(acceptance)
    })
}

fn installed<'a>(state: &'a State, ids: &[LicenseId]) -> Vec<&'a License> {
    state
        .licensing
        .licenses
        .values()
        .map(AsRef::as_ref)
        .filter(|license: &&License| ids.contains(&license.id))
        .collect()
}

pub(in crate::native) async fn withdraw(call: &mut Call) -> Result {
    call.no_body().await?;
    let licenses = parse_ids(call.path_param(0).split(','))?;
    call.submit(Command::AcceptExpiry { licenses, undo: true, short: None }, b"").await.map(|_| done())
}

/// Names the licenses that share a drop with the accepted ones, and keep it warning.
fn unaccepted_neighbors(state: &State, accepted: &[&License]) -> Vec<String> {
    let coverage = Coverage::new(state);
    let mut drops = BTreeSet::new();
    for license in accepted {
        drops.extend(coverage.losses(license).iter().map(|loss| (license.ends(state), loss.allowance)));
    }

    let all = state.licensing.licenses.values().map(AsRef::as_ref);
    let neighbors = all.filter(|other: &&License| {
        let ends = other.ends(state);
        drops.iter().any(|(at, _)| *at == ends)
            && coverage.warned_losses(other).iter().any(|loss| drops.contains(&(ends, loss.allowance)))
            && !ends_in_lockout(state, other)
    });
    let warning =
        |other| format!("license {} ends at the same time, and is not accepted; {}", name_and_id(other), offer(other));
    neighbors.take(MAX_NEIGHBORS).map(warning).collect()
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
