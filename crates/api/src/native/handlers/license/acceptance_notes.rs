//! Tells whoever installs licenses what that means for the acceptances of expiries.

use std::collections::BTreeMap;

use quartermaster_core::domain::license::License;
use quartermaster_core::domain::license::allowance::Allowance;
use quartermaster_core::domain::license::grants::{granted, stated};
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::NEVER;
use quartermaster_core::projection::license::changes::only_in;
use quartermaster_core::projection::license::expiry::{Coverage, ends_in_lockout, expiry, is_ending};
use quartermaster_core::projection::license::name::name_and_id;
use quartermaster_presentation::convert;
use quartermaster_presentation::health::ACCEPT_EXPIRY;
use quartermaster_presentation::issuing::short_id;
use quartermaster_presentation::license_grants::grants;
use quartermaster_system::zone::Zone;

use crate::native::schema::{LicenseState, Term};

/// Says for each license that replaces an accepted one whether it has kept the acceptance.
pub(super) fn inheritances(before: &State, after: &State) -> Vec<String> {
    let is_accepted = |old: &&License| before.licensing.acceptances.contains_key(&old.id);
    let accepted: Vec<&License> = only_in(before, after).filter(is_accepted).collect();
    if accepted.is_empty() {
        return Vec::new();
    }

    let coverage = Coverage::new(after);
    let mut notes = Vec::new();
    for new in only_in(after, before).filter(|new| new.expires != NEVER) {
        let amounts = stated(new);
        let related = accepted.iter().filter(|old| stated(old).keys().any(|allowance| amounts.contains_key(allowance)));
        let Some(old) = related.max_by_key(|old| old.expires == new.expires) else { continue };

        let result = match after.licensing.acceptances.get(&new.id) {
            Some(kept) if coverage.acceptance(new).is_some() => {
                format!("keeps the acceptance of the expiry by {}", kept.user)
            }
            Some(_) => {
                "keeps the acceptance of the expiry, but that does not hold, because too little would remain".to_owned()
            }
            None if before.licensing.acceptances[&old.id].expires == new.expires => {
                "does not keep the acceptance of the expiry, because it grants more than was accepted".to_owned()
            }
            None => "does not keep the acceptance of the old expiry, which was at another time".to_owned(),
        };
        notes.push(format!("license {} {result}", name_and_id(new)));
    }
    notes
}

/// Names the coming expiries that `status` lists, if they lower an amount that a new license adds to. Only a person knows
/// which of them has been renewed, so each comes with its own amount and its own command.
pub(super) fn open_expiries(before: &State, after: &State, shows_amounts: bool) -> Vec<String> {
    // A license that only takes the place of an equal one adds nothing.
    let replaced = sums(before, only_in(before, after));
    let mut added = sums(after, only_in(after, before));
    added.retain(|allowance, sum| replaced.get(allowance).is_none_or(|old| *sum > *old));
    if added.is_empty() {
        return Vec::new();
    }

    let coverage = Coverage::new(after);
    let mut open: Vec<&License> = after.licensing.licenses.values().map(AsRef::as_ref).collect();
    open.retain(|license| {
        before.licensing.licenses.contains_key(&license.id)
            && is_ending(after, license)
            // The warnings already date a drop that a new license brings forward.
            && expiry(after, license) == license.expires
            && coverage.warned_losses(license).iter().any(|loss| added.contains_key(&loss.allowance))
            && !ends_in_lockout(after, license)
    });
    open.sort_by_key(|license| license.expires);

    let zone = Zone::named(&after.settings.zone);
    let note = |license: &License| {
        let amounts = if shows_amounts { format!(", which grants {},", amounts(license)) } else { String::new() };
        let time = zone.format(license.expires.into(), "%F %R");
        format!("license {}{amounts} still expires at {time}; {}", name_and_id(license), offer(license))
    };
    open.into_iter().map(note).collect()
}

/// Adds up the amounts that some licenses grant, without their features.
fn sums<'a>(state: &State, licenses: impl Iterator<Item = &'a License>) -> BTreeMap<Allowance<'a>, u64> {
    let mut sums = BTreeMap::new();
    for (allowance, amount) in licenses.flat_map(|license| granted(state, license)) {
        let sum: &mut u64 = sums.entry(allowance).or_default();
        *sum = sum.saturating_add(amount);
    }
    sums.retain(|allowance, _| !matches!(allowance, Allowance::Feature(_)));
    sums
}

/// Returns the advice to accept a license's expiry, in the words of `status`.
pub(super) fn offer(license: &License) -> String {
    format!("if the drop is intended, run `{ACCEPT_EXPIRY} {}`", short_id(&hex::encode(license.id)))
}

fn amounts(license: &License) -> String {
    let mut shown = convert::license(license, LicenseState::Valid);
    shown.terms.retain(|term| {
        matches!(term, Term::Volume { .. } | Term::Seats { .. } | Term::Accounts { .. } | Term::Level { .. })
    });
    grants(&shown).join(" and ")
}
