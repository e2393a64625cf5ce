//! The quotas, seats and accounts that licenses grant for one license day, since rules version 7.
//!
//! A license that is removed, or whose key is distrusted, before it expires does not count toward the current day. If
//! that happens after the license has expired, the day is unaffected.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::stack::POOLABLE_GROUP;
use super::validity::{Grant, day_sum, end_of};
use super::{License, MAX_LICENSES, Meter};
use crate::domain::account::license::{AccountGrant, AccountSeats};
use crate::domain::name::Name;
use crate::domain::state::State;
use crate::domain::time::Moment;

/// The licenses that count for a day.
pub struct Entitlement<'a> {
    licenses: Vec<&'a License>,
    /// The first moment of the day.
    first: Moment,
    /// The last moment of the day, or the current time if that is earlier.
    last: Moment,
}

impl<'a> Entitlement<'a> {
    /// Collects the licenses for the day from `starts` to `ends`, or to now if that is earlier. `removed` lists the
    /// licenses that were removed after their expiry.
    #[must_use]
    pub fn new(state: &'a State, removed: &'a [Arc<License>], starts: Moment, ends: Moment) -> Entitlement<'a> {
        let was_trusted = |license: &&License| {
            let key = license.key.as_ref().and_then(|key| state.licensing.keys.get(key));
            key.and_then(|key| key.distrusted).is_none_or(|since| since >= license.expires)
        };
        let all = state.licensing.licenses.values().chain(removed).map(AsRef::as_ref);
        Entitlement {
            licenses: all.filter(was_trusted).collect(),
            first: starts,
            last: state.now.min(ends.minus_ms(1)),
        }
    }

    /// Collects the licenses for the current day so far.
    #[must_use]
    pub fn today(state: &'a State) -> Entitlement<'a> {
        Entitlement::new(state, &state.licensing.removed_today, state.calendar.starts[0], state.calendar.ends)
    }

    /// Returns the quota of one stack, in bytes.
    #[must_use]
    pub fn quota(&self, stack: &Name) -> u64 {
        self.quotas_of(|meter| meter.stack == *stack).remove(stack).unwrap_or(0)
    }

    /// Returns the quotas of all stacks, in bytes.
    #[must_use]
    pub fn quotas(&self) -> BTreeMap<Name, u64> {
        self.quotas_of(|_| true)
    }

    /// Returns the quotas of the selected stacks. Licenses add up in the poolable group. In any other group, the
    /// largest one counts.
    fn quotas_of(&self, is_wanted: impl Fn(&Meter) -> bool) -> BTreeMap<Name, u64> {
        let mut stacks: BTreeMap<(&Name, bool), Vec<Grant>> = BTreeMap::new();
        for license in &self.licenses {
            for meter in license.meters().filter(|meter| is_wanted(meter)) {
                let adds_up = *meter.group == *POOLABLE_GROUP;
                stacks.entry((&meter.stack, adds_up)).or_default().push(license.grant(meter.quota_bytes));
            }
        }

        let largest = |grants: &[Grant]| grants.iter().map(|grant| self.sum(&[*grant])).fold(0, u64::max);
        let quota = |adds_up, grants: &[Grant]| if adds_up { self.sum(grants) } else { largest(grants) };
        stacks.into_iter().map(|((stack, adds_up), grants)| (stack.clone(), quota(adds_up, &grants))).collect()
    }

    /// Returns the seats of all types.
    #[must_use]
    pub fn seats(&self) -> BTreeMap<Name, u64> {
        let mut types: BTreeMap<&Name, Vec<Grant>> = BTreeMap::new();
        for license in &self.licenses {
            for seats in license.seat_grants() {
                types.entry(&seats.seat_type).or_default().push(license.grant(seats.count));
            }
        }
        types.into_iter().map(|(seat_type, grants)| (seat_type.clone(), self.sum(&grants))).collect()
    }

    /// Returns how many people may have an account, or `None` without an account license.
    #[must_use]
    pub fn accounts(&self) -> Option<AccountSeats> {
        let sum = |amount: fn(&AccountGrant) -> u64| {
            let grants =
                self.licenses.iter().filter_map(|license| Some(license.grant(amount(license.account_grant()?))));
            let grants: Vec<Grant> = grants.collect();
            (!grants.is_empty()).then(|| self.sum(&grants))
        };
        Some(AccountSeats { hard: sum(|grant| grant.seats)?, total: sum(|grant| grant.seats + grant.soft_seats)? })
    }

    fn sum(&self, grants: &[Grant]) -> u64 {
        day_sum(grants, self.first, self.last)
    }
}

/// Returns the copy of a removed license that is kept for the rest of the day, or `None` unless it expired today.
#[must_use]
pub fn kept_after_removal(state: &State, license: &License, kept: &[Arc<License>]) -> Option<Arc<License>> {
    let expired_today = license.expires <= state.now && end_of(license.expires) > state.calendar.starts[0];
    (expired_today && kept.len() < MAX_LICENSES).then(|| Arc::new(License { text: "".into(), ..license.clone() }))
}
