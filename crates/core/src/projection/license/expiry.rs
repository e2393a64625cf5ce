//! The effect of a license's expiry, taking all other installed licenses into account.
//!
//! For each [`Allowance`] that a license grants, the amount of all licenses just before its end is compared with the
//! amount at its end. For example, licenses A and B grant 10 and 5 seats, so the expiry of A is a loss from 15 to 5. If
//! a renewal of 10 seats starts when A ends, or up to a day earlier, nothing is lost. If it starts a week later, the loss
//! is shown until then.
//!
//! A renewal that starts a month early looks exactly like a further purchase, so the end of that overlap is a loss too.
//! Every loss *warns* until somebody [accepts](acceptance) it, and again if the [use](super::recent_use) outgrows what
//! remains.
//!
//! Licenses of Elasticsearch and Redis Enterprise never overlap. If one gives way to another before it expires, that time
//! counts as its expiry.

use std::cell::RefCell;
use std::collections::BTreeMap;

use quartermaster_types::duration::DAY_MS;
use quartermaster_types::quantity::counted;

use super::recent_use::{RecentUse, Shortage};
use crate::domain::account::license::{self as accounts, locks_out};
use crate::domain::license::License;
use crate::domain::license::acceptance::{self, Acceptance, Short};
use crate::domain::license::allowance::Allowance;
use crate::domain::license::grants::{Grants, granted, total};
use crate::domain::license::in_force::{is_fallback, product_of};
use crate::domain::license::predecessor::MAX_OVERLAP_MS;
use crate::domain::license::succession::{self, Period};
use crate::domain::license::validity::end_of;
use crate::domain::state::State;
use crate::domain::time::{Moment, NEVER};

/// Number of days before a license's expiry at which a message appears. The first alert fires at the same time.
pub const EXPIRY_DAYS: u64 = 30;
/// A loss stops warning this long after the expiry, if some of its allowance is licensed.
const RECENT_MS: u64 = 30 * DAY_MS;
/// Maximum number of lost features that a text or a table names.
pub const MAX_NAMED_FEATURES: usize = 5;

/// Describes the effect of a hard expiry.
pub(in crate::projection) const LOCKOUT: &str = "all accounts except administrators and those bound to a slave are locked out of every \
                                  API, which stops their jobs and reports";

/// Returns the period whose end is a license's expiry, or `None` if nothing ends with it. Basic's limits are no purchase,
/// so they are not lost when a license follows it.
#[must_use]
pub fn ending<'a>(state: &'a State, license: &'a License) -> Option<Period<'a>> {
    succession::ending(state, license).filter(|period| period.expires != NEVER && !is_fallback(license))
}

/// Returns the time at which a license expires or gives way to another, or [`NEVER`] if nothing ends with it.
#[must_use]
pub fn expiry(state: &State, license: &License) -> Moment {
    ending(state, license).map_or(NEVER, |period| period.expires)
}

/// Returns true if a license's [expiry] has passed.
#[must_use]
pub fn has_ended(state: &State, license: &License) -> bool {
    end_of(expiry(state, license)) <= state.now
}

/// Returns the time from which a license's expiry causes a message.
#[must_use]
pub fn notice_start(state: &State, license: &License) -> Moment {
    expiry(state, license).minus_ms(EXPIRY_DAYS * DAY_MS)
}

/// Returns true during a license's last [`EXPIRY_DAYS`] days.
#[must_use]
pub fn is_ending(state: &State, license: &License) -> bool {
    notice_start(state, license) <= state.now && !has_ended(state, license)
}

/// Returns true if a license's expiry is no longer recent.
#[must_use]
pub fn is_long_past(state: &State, license: &License) -> bool {
    license.expires.plus_ms(RECENT_MS) < state.now
}

/// Returns true if accounts will be locked out when this license expires, or are now if it has expired.
#[must_use]
pub fn ends_in_lockout(state: &State, license: &License) -> bool {
    license.account_grant().is_some() && locks_out(state, license.ends(state).max(state.now))
}

/// Returns the oldest license for accounts if all of them have expired. Removing them then ends the limit on accounts.
#[must_use]
pub fn lapsed_account_license(state: &State) -> Option<&License> {
    let licenses = || accounts::installed(state).map(|(_, license, _)| license);
    let have_expired = licenses().all(|license| license.ends(state) <= state.now);
    licenses().min_by_key(|license| license.expires).filter(|_| have_expired)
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
    #[must_use]
    pub fn text(self, is_past: bool) -> String {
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

/// Returns the items to name, and a phrase that counts the others. Features must come last, as in [`Coverage::losses`].
pub fn shortened<T>(losses: &[T], is_feature: impl Fn(&T) -> bool) -> (&[T], Option<String>) {
    let more = losses.iter().filter(|loss| is_feature(loss)).count().saturating_sub(MAX_NAMED_FEATURES);
    (&losses[..losses.len() - more], (more > 0).then(|| format!("and {}", counted(more as u64, "more feature"))))
}

/// The grants of the installed licenses over time.
pub struct Coverage<'a> {
    state: &'a State,
    grants: Grants<'a>,
    /// The same grants with their signed start times, because a late import does not turn a purchase into a renewal.
    signed: Grants<'a>,
    /// The grants of expired licenses that have been removed.
    predecessors: Grants<'a>,
    /// For each allowance, the start times that are not in the future, with the licensed amount at each. The amount can
    /// only increase at these times.
    starts: RefCell<BTreeMap<Allowance<'a>, Vec<(Moment, u64)>>>,
    recent_use: RecentUse<'a>,
}

impl<'a> Coverage<'a> {
    /// Collects the grants of all installed licenses.
    #[must_use]
    pub fn new(state: &'a State) -> Coverage<'a> {
        Coverage {
            state,
            grants: Grants::installed(state),
            signed: Grants::as_signed(state, state.licensing.licenses.values().map(AsRef::as_ref)),
            predecessors: Grants::as_signed(state, state.licensing.predecessors.iter().map(AsRef::as_ref)),
            starts: RefCell::default(),
            recent_use: RecentUse::new(state),
        }
    }

    /// Returns what is lost when a license expires, whether or not that was accepted. After the expiry, returns the
    /// losses that have not been made up since.
    #[must_use]
    pub fn losses(&self, license: &'a License) -> Vec<Loss<'a>> {
        let Some(period) = ending(self.state, license) else { return Vec::new() };
        let ends = end_of(period.expires);

        let allowances = granted(self.state, license).into_keys();
        let allowances = allowances.filter(|allowance| !period.lifts(self.state, *allowance));
        let losses = allowances.filter_map(|allowance| {
            let before = self.grants.amount_at(allowance, ends.minus_ms(1));
            let after = self.grants.amount_at(allowance, ends);
            // A drop is no longer a loss once a later license has restored the earlier amount.
            let remaining = if after < before { after.max(self.highest_since(allowance, ends)) } else { after };
            let ends_overlap = || product_of(license).is_none() && remaining >= self.before_overlap(license, allowance);
            (remaining < before && !ends_overlap()).then_some(Loss { allowance, before, after })
        });

        let (features, mut losses): (Vec<_>, Vec<_>) =
            losses.partition(|loss| matches!(loss.allowance, Allowance::Feature(_)));
        // If a stack has no quota left, listing its lost features adds nothing.
        if !losses.iter().any(|loss| matches!(loss.allowance, Allowance::Quota(_)) && loss.after == 0) {
            losses.extend(features);
        }
        losses
    }

    /// Returns a license's [losses](Coverage::losses) if they warn. They do not if they were accepted, or are long past
    /// and something else was licensed since. A lockout always warns.
    #[must_use]
    pub fn warned_losses(&self, license: &'a License) -> Vec<Loss<'a>> {
        let losses = self.losses(license);
        // If the renewal has lapsed in turn, its own expiry explains why nothing is licensed now.
        let times = [license.expires.plus_ms(RECENT_MS), self.state.now];
        let is_old = |loss: &Loss<'a>| {
            is_long_past(self.state, license) && times.iter().any(|at| self.grants.amount_at(loss.allowance, *at) > 0)
        };

        let is_settled = losses.iter().all(is_old) || self.acceptance(license).is_some();
        if is_settled && !ends_in_lockout(self.state, license) { Vec::new() } else { losses }
    }

    /// Returns the acceptance of a license's expiry, if it holds and no [shortage](Coverage::shortage) suspends it.
    #[must_use]
    pub fn acceptance(&self, license: &'a License) -> Option<&'a Acceptance> {
        acceptance::of(self.state, &self.grants, license).filter(|_| self.shortage(license).is_none())
    }

    /// Returns the use that suspends a license's acceptance. That only happens in its last days, because the use may still
    /// fall before them, and an excess has its own warning after them.
    #[must_use]
    pub fn shortage(&self, license: &'a License) -> Option<Shortage<'a>> {
        if !is_ending(self.state, license) {
            return None;
        }

        let acceptance = acceptance::of(self.state, &self.grants, license)?;
        self.losses(license).into_iter().find_map(|loss| self.recent_use.shortage(license, acceptance, loss))
    }

    /// Returns the allowances of which too little would remain for the recent use when a license expires.
    #[must_use]
    pub fn short(&self, license: &'a License) -> Short {
        let short = self.losses(license).into_iter().filter(|loss| self.recent_use.exceeds(*loss));
        short.map(|loss| loss.allowance.labels().map(Into::into)).collect()
    }

    /// Returns the amount that is licensed right after a license has expired.
    #[must_use]
    pub fn after(&self, license: &License, allowance: Allowance<'a>) -> u64 {
        self.grants.after(license, allowance)
    }

    /// Returns the amount that was bought for the last time at which a license's renewal cannot have begun.
    fn before_overlap(&self, license: &License, allowance: Allowance<'a>) -> u64 {
        let ends = end_of(license.expires);
        // A removed license that outlasted this one is missing from what remains, so it must not count here either.
        let earlier = self.predecessors.of(allowance).iter().filter(|grant| end_of(grant.expires) <= ends);
        let grants: Vec<_> = self.signed.of(allowance).iter().chain(earlier).copied().collect();
        total(self.state, allowance, &grants, ends.minus_ms(MAX_OVERLAP_MS + 1).max(license.starts))
    }

    /// Returns the largest licensed amount at any start date between `since` and now.
    fn highest_since(&self, allowance: Allowance<'a>, since: Moment) -> u64 {
        if since > self.state.now {
            return 0;
        }

        let mut cache = self.starts.borrow_mut();
        let starts = cache.entry(allowance).or_insert_with(|| {
            let begun = self.grants.of(allowance).iter().filter(|grant| grant.starts <= self.state.now);
            begun.map(|grant| (grant.starts, self.grants.amount_at(allowance, grant.starts))).collect()
        });
        starts.iter().filter(|(at, _)| *at >= since).map(|(_, sum)| *sum).max().unwrap_or(0)
    }
}
