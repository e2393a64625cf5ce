//! The effect of a license's expiry, taking all other installed licenses into account.
//!
//! For each [`Allowance`] that a license grants, the amount of all licenses just before its end is compared with the
//! amount at its end. For example, licenses A and B grant 10 and 5 seats, so the expiry of A is a loss from 15 to 5. If
//! a renewal of 10 seats starts when A ends, there is no loss. If it starts a week later, the loss is shown until then.
//! The `overlap` module describes a renewal that starts early.

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeMap;

use quartermaster_types::duration::DAY_MS;

use super::allowance::{Allowance, stated_levels};
use super::overlap::{before_overlap, peak_use};
use crate::domain::account::license::locks_out;
use crate::domain::license::stack::POOLABLE_GROUP;
use crate::domain::license::validity::{Grant, end_of, sum_at};
use crate::domain::license::{License, RESET_FEATURE, Term};
use crate::domain::state::State;
use crate::domain::time::{Moment, NEVER};

/// Maximum number of features that are listed per license.
const MAX_FEATURES: usize = 5;

/// Describes the effect of a hard expiry.
pub(in crate::projection) const LOCKOUT: &str = "all accounts except administrators and those bound to a slave are locked out of every \
                                  API, which stops their jobs and reports";

/// Returns true if accounts will be locked out when this license expires, or are now if it has expired.
pub(in crate::projection) fn ends_in_lockout(state: &State, license: &License) -> bool {
    license.account_grant().is_some() && locks_out(state, license.ends(state).max(state.now))
}

/// An allowance that decreases when a license expires or is changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Loss<'a> {
    pub allowance: Allowance<'a>,
    /// The licensed amount before, or `u64::MAX` if it was unlimited.
    pub before: u64,
    /// The licensed amount afterwards.
    pub after: u64,
}

impl Loss<'_> {
    /// Describes the loss for a message.
    pub(in crate::projection) fn text(self, is_past: bool) -> String {
        let verb = match (self.allowance, is_past) {
            (Allowance::Feature(_), _) => {
                return format!("{} {}", self.allowance, if is_past { "ended" } else { "ends" });
            }
            (_, true) => "dropped",
            (Allowance::Quota(_) | Allowance::Audited(_), false) => "drops",
            (_, false) => "drop",
        };
        format!(
            "{} {verb} from {} to {}",
            self.allowance,
            self.allowance.amount(self.before),
            self.allowance.amount(self.after)
        )
    }
}

/// The grants of the installed licenses over time.
pub struct Coverage<'a> {
    state: &'a State,
    timelines: BTreeMap<Allowance<'a>, Timeline>,
}

/// The grants of one allowance.
#[derive(Default)]
struct Timeline {
    grants: Vec<Grant>,
    /// The same grants with their signed start times, because a late import does not turn a purchase into a renewal.
    signed: Vec<Grant>,
    /// The results of [`peak_use`], which visits every pool or account.
    peaks: RefCell<BTreeMap<Moment, Option<u64>>>,
    /// Each grant's start time that is not in the future, with the sum of all grants at that time. The sum can only
    /// increase at these times.
    starts: OnceCell<Vec<(Moment, u64)>>,
}

impl<'a> Coverage<'a> {
    /// Collects the grants of all installed licenses.
    #[must_use]
    pub fn new(state: &'a State) -> Coverage<'a> {
        let mut timelines: BTreeMap<_, Timeline> = BTreeMap::new();
        for license in state.licensing.licenses.values() {
            for (allowance, amount) in granted(state, license) {
                let timeline = timelines.entry(allowance).or_default();
                timeline.grants.push(license.grant(amount));
                timeline.signed.push(Grant { starts: license.starts, ..license.grant(amount) });
            }
        }
        Coverage { state, timelines }
    }

    /// Returns what is lost when a license expires. After the expiry, returns the losses that have not been made up
    /// since.
    #[must_use]
    pub fn losses(&self, license: &'a License) -> Vec<Loss<'a>> {
        if license.expires == NEVER {
            return Vec::new();
        }

        let ends = end_of(license.expires);
        let losses = granted(self.state, license).into_keys().filter_map(|allowance| {
            let before = self.amount_at(allowance, ends.minus_ms(1));
            let after = self.amount_at(allowance, ends);
            // A drop is no longer a loss once a later license has restored the earlier amount.
            let remaining = if after < before { after.max(self.highest_since(allowance, ends)) } else { after };
            let is_lost = remaining < before && !self.is_renewed_early(license, allowance, remaining);
            is_lost.then_some(Loss { allowance, before, after })
        });

        let (features, mut losses): (Vec<_>, Vec<_>) =
            losses.partition(|loss| matches!(loss.allowance, Allowance::Feature(_)));
        // If a stack has no quota left, listing its lost features adds nothing.
        if !losses.iter().any(|loss| matches!(loss.allowance, Allowance::Quota(_)) && loss.after == 0) {
            losses.extend(features.into_iter().take(MAX_FEATURES));
        }
        losses
    }

    /// Returns the amount that is licensed right after a license has expired.
    #[must_use]
    pub fn after(&self, license: &License, allowance: Allowance<'a>) -> u64 {
        self.amount_at(allowance, end_of(license.expires))
    }

    /// Returns true if what remains after an expiry is as much as before any overlap, and enough for the recent use.
    fn is_renewed_early(&self, license: &License, allowance: Allowance<'a>, remaining: u64) -> bool {
        let Some(timeline) = self.timelines.get(&allowance) else { return false };

        // Licenses that start within a day were bought together, even if one of them has a short term.
        let first_day_ends = license.starts.plus_ms(DAY_MS).min(license.expires.minus_ms(1));
        if remaining < self.total(allowance, &timeline.signed, before_overlap(first_day_ends, license.expires)) {
            return false;
        }

        // Unknown use causes no warning, because a site that only serves copies of licenses never reports any.
        let until = self.state.now.min(license.expires.minus_ms(1));
        let mut peaks = timeline.peaks.borrow_mut();
        peaks
            .entry(until)
            .or_insert_with(|| peak_use(self.state, allowance, until))
            .is_none_or(|peak| peak <= remaining)
    }

    /// Returns the largest licensed amount at any start date between `since` and now.
    fn highest_since(&self, allowance: Allowance<'a>, since: Moment) -> u64 {
        if since > self.state.now {
            return 0;
        }
        let Some(timeline) = self.timelines.get(&allowance) else { return 0 };

        let starts = timeline.starts.get_or_init(|| {
            let begun = timeline.grants.iter().filter(|grant| grant.starts <= self.state.now);
            begun.map(|grant| (grant.starts, self.amount_at(allowance, grant.starts))).collect()
        });
        starts.iter().filter(|(at, _)| *at >= since).map(|(_, sum)| *sum).max().unwrap_or(0)
    }

    /// Returns the licensed amount at a time.
    fn amount_at(&self, allowance: Allowance<'a>, at: Moment) -> u64 {
        self.timelines.get(&allowance).map_or(0, |timeline| self.total(allowance, &timeline.grants, at))
    }

    /// Combines the grants that are valid at a time. A feature is either 0 or 1. Quotas add up only if the license group
    /// in use is `POOLABLE_GROUP`; in any other group, the largest license counts.
    fn total(&self, allowance: Allowance<'a>, grants: &[Grant], at: Moment) -> u64 {
        // Summing a single grant yields its amount if it is valid at that time, and 0 otherwise.
        let mut amounts = grants.iter().map(|grant| sum_at(&[*grant], at));
        match allowance {
            Allowance::Feature(_) => amounts.any(|amount| amount > 0).into(),
            Allowance::Quota(_) if self.state.licensing.active_group != POOLABLE_GROUP => amounts.max().unwrap_or(0),
            _adds_up => sum_at(grants, at),
        }
    }
}

/// Returns the grants of a license while it is valid. A distrusted key grants nothing, and volume counts only in the
/// active group.
fn granted<'a>(state: &State, license: &'a License) -> BTreeMap<Allowance<'a>, u64> {
    if !license.is_trusted(state) {
        return BTreeMap::new();
    }

    let mut amounts = BTreeMap::new();
    let mut add = |allowance, amount: u64| {
        // `RESET_FEATURE` only marks a license that clears warnings, so nothing is lost when it ends.
        if amount > 0 && allowance != Allowance::Feature(RESET_FEATURE) {
            amounts.entry(allowance).and_modify(|sum: &mut u64| *sum = sum.saturating_add(amount)).or_insert(amount);
        }
    };

    for term in &license.terms {
        match term {
            Term::Meter(meter) if meter.group == state.licensing.active_group => {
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
