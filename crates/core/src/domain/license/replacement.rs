//! Installs a license and removes others in one record, so that no seat is granted while all of them count.

use std::collections::BTreeSet;

use super::{License, LicenseId, LicenseStatus, in_force};
use crate::domain::event::Event;
use crate::domain::evolve;
use crate::domain::name::check_range;
use crate::domain::refusal::Refusal;
use crate::domain::state::State;
use crate::domain::stored::words::Word;

/// Maximum number of licenses that one command replaces. Each removal visits all licenses and pools.
const MAX_REPLACED: u64 = 50;

/// The events decided so far, and the state after them.
struct Draft {
    state: State,
    events: Vec<Event>,
}

impl Draft {
    fn apply(&mut self, events: impl IntoIterator<Item = Event>) {
        for event in events {
            evolve(&mut self.state, &event);
            self.events.push(event);
        }
    }
}

/// Returns true if the same content is installed with a key that is no longer trusted. The two have the same id, so the
/// new one can only be installed as a replacement.
pub(super) fn is_signed_again(state: &State, license: &License) -> bool {
    state.rules.replaces_inactive_licenses()
        && state.licensing.licenses.get(&license.id).is_some_and(|installed| !installed.is_trusted(state))
}

/// Returns true if `new` is `old` with the signature of another key.
pub(super) fn has_other_key(state: &State, old: &License, new: &License) -> bool {
    state.rules.changes_license_keys() && old.id == new.id && old.key != new.key
}

/// Gives an installed license another signature. It is not a new license, so it keeps its place among its product's
/// others, and activates or resets nothing.
fn change_key(state: &State, old: &License, new: &License) -> Result<Vec<Event>, Refusal> {
    let license = License { installed: old.installed, expired: old.expired, ..super::checked(state, new)? };
    Ok(vec![Event::LicenseRemoved { license: old.id }, Event::LicenseInstalled { license: Box::new(license) }])
}

/// Installs `license` instead of the `replaced` ones. They stop counting immediately, so if one of them is valid now,
/// the new license must be too.
pub(in crate::domain) fn decide(
    state: &State,
    license: &License,
    replaced: &[LicenseId],
) -> Result<Vec<Event>, Refusal> {
    if !state.rules.replaces_licenses() {
        return Err(Refusal::RuleBroken { what: Word::REPLACING_NEEDS_RULES_9 });
    }
    let mut replaced = find_all(state, replaced)?;
    if let Some(installed) = state.licensing.licenses.get(&license.id) {
        if !is_signed_again(state, license) {
            return match replaced[..] {
                [old] if has_other_key(state, old, license) => change_key(state, old, license),
                _ => Err(Refusal::LicenseExists { license: license.id }),
            };
        }
        replaced.retain(|old| old.id != license.id);
        replaced.push(installed);
    }

    let is_valid = |old: &&License| old.status(state, state.now) == LicenseStatus::Valid;
    if !state.rules.replaces_inactive_licenses() || replaced.iter().any(is_valid) {
        in_force::check_time(state, license)?;
    }

    // The removals come first, because an installation assigns sessions to the licenses that exist at that point.
    let mut draft = Draft { state: state.clone(), events: Vec::new() };
    draft.apply(replaced.iter().map(|old| Event::LicenseRemoved { license: old.id }));
    if is_signed_again(state, license) {
        // A new signature does not count as a deletion, which can be final for an account license.
        draft.state.accounts.licenses = state.accounts.licenses.clone();
    }
    let installation = super::install(&draft.state, license)?;
    draft.apply(installation);

    // The other effects of a removal depend on what the new license provides.
    for old in replaced.into_iter().filter(|old| old.id != license.id) {
        super::check_not_last(&draft.state, old)?;
        let deletions = super::pool_deletions(&draft.state, old);
        draft.apply(deletions);

        if in_force::product_of(old).is_some_and(|product| in_force::in_force(&draft.state, product).is_none()) {
            draft.apply(in_force::fall_back(state, old));
        }
    }
    Ok(draft.events)
}

/// Returns the installed licenses with these ids, without duplicates.
fn find_all<'a>(state: &'a State, ids: &[LicenseId]) -> Result<Vec<&'a License>, Refusal> {
    check_range(Word::REPLACED_LICENSES, ids.len() as u64, 1, MAX_REPLACED)?;

    let mut licenses: Vec<&License> = Vec::new();
    for id in ids.iter().collect::<BTreeSet<&LicenseId>>() {
        let Some(license) = state.licensing.licenses.get(id) else {
            return Err(Refusal::NoSuchLicense { license: hex::encode(id).into() });
        };
        licenses.push(license);
    }
    Ok(licenses)
}
