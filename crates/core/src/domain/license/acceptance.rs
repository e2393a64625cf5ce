//! Accepted expiries (since rules version 15).
//!
//! A renewal and a further purchase can have identical files, so only a person knows whether the drop at an expiry is
//! intended. An *acceptance* records that decision, with the amounts that will remain.
//!
//! For example, 100 of 200 seats expire, and somebody accepts that 100 remain. If the other license is removed before the
//! expiry, the acceptance no longer *holds*. One that holds at the expiry is final, so that removing other licenses later
//! does not raise the question again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::allowance::Allowance;
use super::grants::{Grants, effective_expiry, granted, stated};
use super::in_force::product_of;
use super::replacement::has_other_key;
use super::{License, LicenseId, succession};
use crate::domain::event::Event;
use crate::domain::name::{Name, check_range};
use crate::domain::refusal::Refusal;
use crate::domain::state::State;
use crate::domain::stored::words::Word;
use crate::domain::time::Moment;

/// Maximum number of licenses in one command.
pub const MAX_ACCEPTED: u64 = 50;

/// A person's decision that a license may expire.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Acceptance {
    /// The license's expiry. Since rules version 18, this is the start of a license that takes over before that.
    pub expires: Moment,
    /// What remains of each allowance that the license grants. Features that end are left out.
    pub remaining: Vec<Remainder>,
    /// The user who has accepted it.
    pub user: Name,
    pub at: Moment,
    /// The allowances whose remainder was too small for the recent use, or `None` if that was not recorded. This is stored
    /// by an event and a chunk of its own.
    #[serde(skip)]
    pub short: Option<Short>,
}

/// A set of allowances, each as its [`Allowance::labels`].
pub type Short = BTreeSet<[Name; 2]>;

/// The amount of an allowance after an expiry. `kind` and `name` are its [`Allowance::labels`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Remainder {
    pub kind: Name,
    pub name: Name,
    pub amount: u64,
}

/// Accepts the expiries of these licenses, or withdraws their acceptances. `short` is what the accepting node has found for
/// each license, because finding it here would visit all slaves.
pub(in crate::domain) fn decide(
    state: &State,
    user: &Name,
    ids: &[LicenseId],
    undo: bool,
    short: Option<&BTreeMap<LicenseId, Short>>,
) -> Result<Vec<Event>, Refusal> {
    check_range(Word::LICENSES, ids.len() as u64, 1, MAX_ACCEPTED)?;

    let grants = Grants::installed(state);
    let mut events = Vec::new();
    for id in ids.iter().collect::<BTreeSet<_>>() {
        let Some(license) = state.licensing.licenses.get(id) else {
            return Err(Refusal::NoSuchLicense { license: hex::encode(id).into() });
        };
        if undo {
            events.push(Event::AcceptanceWithdrawn { license: *id });
            continue;
        }

        let remaining = remainders(state, &grants, license);
        let short = short.filter(|_| state.rules.records_shortages()).and_then(|short| short.get(id)).cloned();
        let expires =
            if state.rules.keeps_superseded_licenses() { effective_expiry(state, license) } else { license.expires };
        let acceptance = Acceptance { expires, remaining, user: user.clone(), at: state.now, short };
        events.extend(events_of(*id, acceptance));
    }
    Ok(events)
}

fn events_of(license: LicenseId, mut acceptance: Acceptance) -> impl Iterator<Item = Event> {
    let recorded = acceptance.short.take().map(|short| Event::ShortagesRecorded { license, short });
    std::iter::once(Event::ExpiryAccepted { license, acceptance: Arc::new(acceptance) }).chain(recorded)
}

pub(in crate::domain) fn shortages_recorded(state: &mut State, id: &LicenseId, short: Short) {
    if let Some(acceptance) = state.licensing.acceptances.get_mut(id) {
        Arc::make_mut(acceptance).short = Some(short);
    }
}

fn remainders<'a>(state: &State, grants: &Grants<'a>, license: &'a License) -> Vec<Remainder> {
    let mut remainders = Vec::new();
    for allowance in granted(state, license).into_keys() {
        let amount = grants.after(license, allowance);
        if amount > 0 || !matches!(allowance, Allowance::Feature(_)) {
            let [kind, name] = allowance.labels().map(Name::from);
            remainders.push(Remainder { kind, name, amount });
        }
    }
    remainders
}

/// Extends the events of an installation, so that a license inherits the acceptances of those that it replaces, if they
/// expire at the same time, or differ only in their key.
pub(in crate::domain) fn carry_over(state: &State, mut events: Vec<Event>) -> Vec<Event> {
    let mut new = None;
    let mut accepted = Vec::new();
    for event in &events {
        if let Event::LicenseInstalled { license } = event {
            new.get_or_insert(license);
        } else if let Event::LicenseRemoved { license } = event {
            let old = state.licensing.licenses.get(license).map(Arc::as_ref);
            accepted.extend(old.zip(state.licensing.acceptances.get(license)));
        }
    }
    let Some(new) = new else { return events };
    accepted.retain(|(old, acceptance)| acceptance.expires == new.expires || has_other_key(state, old, new));

    let inherited = if !state.rules.limits_inherited_acceptances() {
        accepted.first().map(|&(_, acceptance)| Acceptance::clone(acceptance))
    } else if grants_no_more(new, accepted.iter().map(|&(old, _)| old)) {
        merged(accepted.iter().map(|&(_, acceptance)| acceptance.as_ref()))
    } else {
        None
    };

    let license = new.id;
    events.extend(inherited.into_iter().flat_map(|acceptance| events_of(license, acceptance)));
    events
}

/// Returns true if a license states no more of any amount than the others do together.
fn grants_no_more<'a>(new: &'a License, others: impl Iterator<Item = &'a License>) -> bool {
    let mut sums: BTreeMap<Allowance<'a>, u64> = BTreeMap::new();
    for (allowance, amount) in others.flat_map(stated) {
        let sum = sums.entry(allowance).or_default();
        *sum = sum.saturating_add(amount);
    }
    stated(new).iter().all(|(allowance, amount)| sums.get(allowance).is_some_and(|sum| amount <= sum))
}

/// Combines acceptances into one that holds only where all of them do. It has the earliest time, the largest remainder
/// of each allowance, and the shortages that all have recorded.
fn merged<'a>(acceptances: impl Iterator<Item = &'a Acceptance> + Clone) -> Option<Acceptance> {
    let earliest = acceptances.clone().min_by_key(|acceptance| acceptance.at)?;

    let recorded = acceptances.clone().filter_map(|acceptance| acceptance.short.clone());
    let short = recorded.reduce(|one, other| &one & &other);

    let mut largest: BTreeMap<[&Name; 2], &Remainder> = BTreeMap::new();
    for remainder in acceptances.flat_map(|acceptance| &acceptance.remaining) {
        let entry = largest.entry([&remainder.kind, &remainder.name]).or_insert(remainder);
        if remainder.amount > entry.amount {
            *entry = remainder;
        }
    }
    Some(Acceptance { remaining: largest.into_values().cloned().collect(), short, ..earliest.clone() })
}

/// Returns a license's acceptance if it holds. `grants` are those of the installed licenses.
#[must_use]
pub fn of<'a>(state: &'a State, grants: &Grants<'a>, license: &'a License) -> Option<&'a Acceptance> {
    let acceptance = state.licensing.acceptances.get(&license.id).filter(|one| is_of_same_drop(state, license, one))?;
    let accepted: BTreeMap<[&str; 2], u64> =
        acceptance.remaining.iter().map(|one| ([one.kind.as_str(), one.name.as_str()], one.amount)).collect();

    // An amount that the license did not grant at the time, as in a group that was not active, has not been accepted.
    let is_kept = |allowance: Allowance<'a>| match accepted.get(&allowance.labels()) {
        Some(amount) => grants.after(license, allowance) >= *amount,
        None => matches!(allowance, Allowance::Feature(_)),
    };
    (license.expired || granted(state, license).into_keys().all(is_kept)).then_some(acceptance.as_ref())
}

/// Returns false if the drop has moved since it was accepted, because another license has come or gone.
fn is_of_same_drop(state: &State, license: &License, acceptance: &Acceptance) -> bool {
    let can_move = state.rules.keeps_superseded_licenses() && product_of(license).is_some();
    let Some(period) = succession::ending(state, license).filter(|_| can_move) else { return true };

    // Earlier rules stored the license's own expiry, even if a renewal was to take over before it.
    let knew_renewal = period.next.is_some_and(|next| next.installed <= acceptance.at);
    acceptance.expires == period.expires || (acceptance.expires == license.expires && knew_renewal)
}

/// Drops the acceptance of a license that is about to be marked as expired, unless it holds.
pub(super) fn settle(state: &mut State, id: &LicenseId) {
    if state.licensing.acceptances.contains_key(id)
        && let Some(license) = state.licensing.licenses.get(id)
        && of(state, &Grants::installed(state), license).is_none()
    {
        state.licensing.acceptances.remove(id);
    }
}
