//! How much of each [`Allowance`] licenses grant over time.
//!
//! The result decides whether an [acceptance](super::acceptance) holds, so a change needs new rules.

use std::collections::BTreeMap;

use super::allowance::{Allowance, stated_levels};
use super::in_force::{PRODUCTS, product_of};
use super::stack::POOLABLE_GROUP;
use super::succession::{self, Period};
use super::validity::{Grant, end_of, sum_at};
use super::{License, RESET_FEATURE, Term};
use crate::domain::state::State;
use crate::domain::time::Moment;

/// The grants of some licenses, by allowance.
pub struct Grants<'a> {
    state: &'a State,
    by_allowance: BTreeMap<Allowance<'a>, Vec<Grant>>,
}

impl<'a> Grants<'a> {
    /// Collects the grants of the installed licenses, none of which counts before its installation.
    #[must_use]
    pub fn installed(state: &'a State) -> Grants<'a> {
        let mut grants = Grants::new(state, state.licensing.licenses.values().map(AsRef::as_ref), License::grant);
        let products = PRODUCTS.into_iter().filter(|_| state.rules.keeps_superseded_licenses());
        for Period { license, starts, expires, .. } in products.flat_map(|product| succession::periods(state, product))
        {
            grants.add(license, |amount| Grant { starts, expires, amount });
        }
        grants
    }

    /// Collects the grants of these licenses, each from its signed start.
    pub fn as_signed(state: &'a State, licenses: impl Iterator<Item = &'a License>) -> Grants<'a> {
        Grants::new(state, licenses, |license, amount| Grant { starts: license.starts, ..license.grant(amount) })
    }

    /// Leaves out the licenses whose periods are computed, because those depend on each other.
    fn new(
        state: &'a State,
        licenses: impl Iterator<Item = &'a License>,
        grant: fn(&License, u64) -> Grant,
    ) -> Grants<'a> {
        let mut grants = Grants { state, by_allowance: BTreeMap::new() };
        for license in licenses.filter(|one| product_of(one).is_none() || !state.rules.keeps_superseded_licenses()) {
            let expires = effective_expiry(state, license);
            grants.add(license, |amount| Grant { expires, ..grant(license, amount) });
        }
        grants
    }

    fn add(&mut self, license: &'a License, grant: impl Fn(u64) -> Grant) {
        for (allowance, amount) in granted(self.state, license) {
            self.by_allowance.entry(allowance).or_default().push(grant(amount));
        }
    }

    /// Returns the grants of one allowance.
    #[must_use]
    pub fn of(&self, allowance: Allowance<'a>) -> &[Grant] {
        self.by_allowance.get(&allowance).map_or(&[], Vec::as_slice)
    }

    /// Returns the licensed amount at a time.
    #[must_use]
    pub fn amount_at(&self, allowance: Allowance<'a>, at: Moment) -> u64 {
        total(self.state, allowance, self.of(allowance), at)
    }

    /// Returns the amount that is licensed right after a license has ended.
    #[must_use]
    pub fn after(&self, license: &License, allowance: Allowance<'a>) -> u64 {
        self.amount_at(allowance, end_of(effective_expiry(self.state, license)))
    }
}

/// Returns a license's expiry, or the start of the one that takes over before that.
pub(super) fn effective_expiry(state: &State, license: &License) -> Moment {
    succession::ending(state, license).map_or(license.expires, |period| period.expires)
}

/// Combines the grants that are valid at a time. A feature is either 0 or 1. Quotas add up only if the license group in
/// use is [`POOLABLE_GROUP`]; in any other group, the largest license counts.
#[must_use]
pub fn total(state: &State, allowance: Allowance<'_>, grants: &[Grant], at: Moment) -> u64 {
    // Summing a single grant yields its amount if it is valid at that time, and 0 otherwise.
    let mut amounts = grants.iter().map(|grant| sum_at(&[*grant], at));
    if matches!(allowance, Allowance::Feature(_)) {
        amounts.any(|amount| amount > 0).into()
    } else if matches!(allowance, Allowance::Quota(_)) && state.licensing.active_group != POOLABLE_GROUP {
        amounts.max().unwrap_or(0)
    } else {
        sum_at(grants, at)
    }
}

/// Returns the grants of a license while it is valid. A distrusted key grants nothing, and volume counts only in the
/// active group.
#[must_use]
pub fn granted<'a>(state: &State, license: &'a License) -> BTreeMap<Allowance<'a>, u64> {
    if !license.is_trusted(state) {
        return BTreeMap::new();
    }
    amounts(license, |group| group == state.licensing.active_group.as_str())
}

/// Returns the amounts in a license's terms, whatever the trust in its key or the active group. A feature is no amount.
#[must_use]
pub fn stated(license: &License) -> BTreeMap<Allowance<'_>, u64> {
    let mut stated = amounts(license, |_| true);
    stated.retain(|allowance, _| !matches!(allowance, Allowance::Feature(_)));
    stated
}

fn amounts(license: &License, counts_group: impl Fn(&str) -> bool) -> BTreeMap<Allowance<'_>, u64> {
    let mut amounts = BTreeMap::new();
    let mut add = |allowance, amount: u64| {
        // `RESET_FEATURE` only marks a license that clears warnings, so nothing is lost when it ends.
        if amount > 0 && allowance != Allowance::Feature(RESET_FEATURE) {
            amounts.entry(allowance).and_modify(|sum: &mut u64| *sum = sum.saturating_add(amount)).or_insert(amount);
        }
    };

    for term in &license.terms {
        match term {
            Term::Meter(meter) if counts_group(&meter.group) => {
                add(Allowance::Quota(&meter.stack), meter.quota_bytes);
                meter.features.iter().for_each(|name| add(Allowance::Feature(name), 1));
            }
            Term::Seats(seats) => {
                add(Allowance::Seats(&seats.seat_type), seats.count);
                add(Allowance::Workers(&seats.seat_type), seats.workers);
            }
            Term::Accounts(accounts) => {
                add(Allowance::Accounts, accounts.seats);
                let switches = accounts.features.iter().chain(&accounts.handlers);
                switches.for_each(|(name, on)| add(Allowance::Feature(name), (*on).into()));
            }
            Term::Features(features) => features.iter().for_each(|name| add(Allowance::Feature(name), 1)),
            Term::Meter(_)
            | Term::Level(_)
            | Term::SeatLimits(_)
            | Term::Cluster(_)
            | Term::Issue(_)
            | Term::Program(_) => {}
        }
    }
    for term in stated_levels(license) {
        // `u64::MAX` stands for "unlimited".
        add(Allowance::Level(&term.level), term.limit.unwrap_or(u64::MAX));
    }
    amounts
}
