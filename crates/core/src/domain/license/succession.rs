//! Computes which license of Elasticsearch or Redis Enterprise is in force at any time (since rules version 18).
//!
//! A license *takes effect* at its start or its installation, whichever is later. The valid one that took effect last is
//! in force, and *supersedes* the others that have begun. Nothing is removed as time passes, so a wrong clock does no
//! lasting harm. For example, A is valid for all of 2027, and B only in March:
//!
//! | time | in force |
//! |---|---|
//! | before 2027 | basic, or none for Redis Enterprise |
//! | January and February | A |
//! | March | B |
//! | from April | A, which stays in force as an expired license after 2027 |

use std::collections::BTreeMap;

use super::allowance::Allowance;
use super::grants::granted;
use super::in_force::{PRODUCTS, is_fallback, of_product, product_of};
use super::validity::end_of;
use super::{Format, License, LicenseId, LicenseStatus, revocation, takeover};
use crate::domain::state::State;
use crate::domain::time::{Moment, NEVER};

/// A time during which a license is in force without a break.
#[derive(Debug, Clone, Copy)]
pub struct Period<'a> {
    pub license: &'a License,
    pub starts: Moment,
    /// The license's expiry, or the start of the one that takes over before that.
    pub expires: Moment,
    /// The license that is in force next, possibly after a gap.
    pub next: Option<&'a License>,
}

impl<'a> Period<'a> {
    /// Returns the next license if it follows without a gap.
    #[must_use]
    pub fn renewal(&self) -> Option<&'a License> {
        self.next.filter(|next| next.starts <= end_of(self.expires))
    }

    /// Returns true if the renewal no longer limits a level. It may limit resource units instead of nodes, for example,
    /// which takes no nodes away.
    #[must_use]
    pub fn lifts(&self, state: &State, allowance: Allowance<'a>) -> bool {
        matches!(allowance, Allowance::Level(_))
            && self.renewal().is_some_and(|renewal| !granted(state, renewal).contains_key(&allowance))
    }

    fn ends_in_drop(&self, state: &State) -> bool {
        let after = self.renewal().map_or_default(|renewal| granted(state, renewal));
        let mut before = granted(state, self.license).into_iter();
        before.any(|(allowance, amount)| after.get(&allowance) < Some(&amount) && !self.lifts(state, allowance))
    }
}

/// Orders licenses by the time at which they take effect.
fn rank(license: &License) -> (Moment, Moment, LicenseId) {
    (license.starts.max(license.installed), license.installed, license.id)
}

/// Returns the license in force. If none is valid, that is the one that ends last.
pub(super) fn in_force_at(state: &State, product: Format, at: Moment) -> Option<&License> {
    of_product(state, product).filter(|license| license.starts <= at).max_by_key(|license| {
        let is_valid = license.own_status(state, at) == LicenseStatus::Valid;
        (!is_fallback(license), is_valid, if is_valid { NEVER } else { license.expires }, rank(license))
    })
}

/// Returns the license that is in force instead of an installed one that has begun.
#[must_use]
pub fn superseded_by<'a>(state: &'a State, license: &License, at: Moment) -> Option<&'a License> {
    let product = product_of(license).filter(|_| state.rules.keeps_superseded_licenses())?;
    let installed = state.licensing.licenses.get(&license.id).filter(|installed| installed.starts <= at)?;
    let current = in_force_at(state, product, at).filter(|current| current.id != license.id)?;

    // A license that would be in force but for its key needs attention, so it does not count as superseded.
    let lacks_only_trust =
        installed.own_status(state, at) == LicenseStatus::Untrusted && rank(installed) > rank(current);
    (!lacks_only_trust).then_some(current)
}

/// Returns the periods of a product's trusted licenses, from that of the license in force on.
pub(super) fn periods(state: &State, product: Format) -> Vec<Period<'_>> {
    let is_usable = |license: &&License| license.is_trusted(state) && license.ends(state) > state.now;
    let mut pending: Vec<&License> =
        of_product(state, product).filter(is_usable).filter(|license| !is_fallback(license)).collect();
    pending.sort_by_key(|license| std::cmp::Reverse(rank(license)));

    // Basic, or an expired license, is in force until the first of those starts.
    let mut periods = Vec::new();
    let current = in_force_at(state, product, state.now);
    if let Some(license) = current.filter(|license| is_fallback(license) || license.ends(state) <= state.now) {
        let expires = pending.last().map_or(NEVER, |first| first.starts).min(license.expires);
        periods.push(Period { license, starts: license.starts, expires, next: None });
    }

    // Each license that begins goes on top of a stack. When the top one ends, the next one below resumes.
    let mut begun: Vec<&License> = Vec::new();
    let mut at = state.now;
    while at != NEVER {
        begun.extend(std::iter::from_fn(|| pending.pop_if(|license| license.starts <= at)));
        while begun.pop_if(|license| license.ends(state) <= at).is_some() {}

        let next_start = pending.last().map_or(NEVER, |license| license.starts);
        let Some(&license) = begun.last() else {
            at = next_start;
            continue;
        };
        if let Some(previous) = periods.last_mut() {
            previous.next = Some(license);
        }
        let starts = if at == state.now { license.starts } else { at };
        periods.push(Period { license, starts, expires: license.expires.min(next_start), next: None });
        at = license.ends(state).min(next_start);
    }
    periods
}

/// Returns the period whose end counts as a license's expiry. That is the first one after which less is licensed, or else
/// the last one. Returns `None` if the license has been superseded for good.
#[must_use]
pub fn ending<'a>(state: &'a State, license: &'a License) -> Option<Period<'a>> {
    let whole = Period { license, starts: license.starts, expires: license.expires, next: None };
    let Some(product) = product_of(license) else { return Some(whole) };
    if !state.rules.keeps_superseded_licenses() {
        let next = takeover::renewal_of(state, license);
        return Some(Period { expires: next.map_or(NEVER, |next| next.starts).min(license.expires), next, ..whole });
    }
    if license.status(state, state.now) == LicenseStatus::Untrusted {
        return Some(whole);
    }

    let mut own = periods(state, product);
    own.retain(|period| period.license.id == license.id);
    own.iter().find(|period| period.ends_in_drop(state)).or(own.last()).copied()
}

/// Returns the time of a new installation. It is later than all of the product's earlier ones, so that their order is known
/// even within a millisecond.
pub(super) fn installation_time(state: &State, product: Format) -> Moment {
    let earlier = of_product(state, product).filter(|license| !is_fallback(license));
    earlier.map(|license| license.installed.plus_ms(1)).fold(state.now, Moment::max)
}

/// Returns new installation times for the licenses that were installed after the time to which the clock is set back. They
/// keep their order.
pub(in crate::domain) fn redated(state: &State, to: Moment) -> BTreeMap<LicenseId, Moment> {
    let mut times = BTreeMap::new();
    for product in PRODUCTS.into_iter().filter(|_| state.rules.keeps_superseded_licenses()) {
        let mut later: Vec<&License> = of_product(state, product).filter(|license| license.installed > to).collect();
        later.sort_by_key(|license| license.installed);
        times.extend(later.iter().zip(1..).map(|(license, ms)| (license.id, to.plus_ms(ms))));
    }
    times
}

/// Returns true if installing `new` removes `old`, because that one waits, and lies within the new one's term. A free
/// license is no reason to give up a paid one.
#[must_use]
pub fn covers(new: &License, old: &License, now: Moment) -> bool {
    new.key.is_some() && old.starts > now && new.starts <= old.starts && old.expires <= new.expires
}

/// Returns true if installing `new` removes `old`, because that one is a lower revision. All licenses of Redis Enterprise
/// form one series, so the years of a contract look like revisions. Only those that have begun count.
#[must_use]
pub fn revises(new: &License, old: &License, now: Moment) -> bool {
    new.starts.max(old.starts) <= now && revocation::is_lower_revision(old, new)
}
