//! Determines which licenses are valid, and what they grant in total at a given instant or over a license day (since
//! rules version 7).
//!
//! An expiry at 23:59:59 means the end of that day, so the license stays valid through that second: the *bridged
//! second*. This closes the gap before a renewal that starts at 00:00:00. If the renewal starts during that second, the
//! two licenses are not added together.

use super::License;
use crate::domain::state::State;
use crate::domain::time::Moment;

/// In every time zone, midnight falls on a quarter hour in UTC.
const QUARTER_HOUR_MS: u64 = 15 * 60_000;

/// Returns the start of the second that holds this moment, if that second is 23:59:59 at some offset from UTC.
fn bridged_second(at: Moment) -> Option<Moment> {
    (at.0 % QUARTER_HOUR_MS >= QUARTER_HOUR_MS - 1_000).then(|| at.minus_ms(at.0 % 1_000))
}

/// Returns the first moment at which a license with this expiry is no longer valid.
#[must_use]
pub fn end_of(expires: Moment) -> Moment {
    bridged_second(expires).map_or(expires, |second| second.plus_ms(1_000))
}

impl License {
    /// Returns the first moment at which the license is no longer valid, under the current rules.
    #[must_use]
    pub fn ends(&self, state: &State) -> Moment {
        if state.rules.covers_last_day() { end_of(self.expires) } else { self.expires }
    }

    /// Returns a grant of `amount` that begins at the license's start or installation, whichever is later.
    #[must_use]
    pub fn grant(&self, amount: u64) -> Grant {
        Grant { starts: self.starts.max(self.installed), expires: self.expires, amount }
    }
}

/// An amount that a license grants for a time: bytes a day, seats or workers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Grant {
    /// The time from which the grant counts.
    pub starts: Moment,
    /// The license's expiry, as signed.
    pub expires: Moment,
    /// The granted amount.
    pub amount: u64,
}

/// Returns the sum of the grants at an instant. Within a bridged second, either the expiring or the starting grants
/// count, whichever sum is larger.
#[must_use]
pub fn sum_at(grants: &[Grant], at: Moment) -> u64 {
    let valid = grants.iter().filter(|grant| grant.starts <= at && at < end_of(grant.expires));
    let add = |sum: u64, grant: &Grant| sum.saturating_add(grant.amount);
    let Some(second) = bridged_second(at) else { return valid.fold(0, add) };
    let old = valid.clone().filter(|grant| grant.starts < second).fold(0, add);
    let new = valid.filter(|grant| grant.expires >= second.plus_ms(1_000)).fold(0, add);
    old.max(new)
}

/// Returns the amount granted for the day from `first` to `last`, inclusive. This is the largest of the sums at `last`
/// and just before each expiry within the day. For the current day, `last` is now.
///
/// For example, a grant of 10 expires at noon, and its renewal of 6 starts then. The day gets 10. If the renewal had
/// started at 11:00, the day would get 16.
#[must_use]
pub fn day_sum(grants: &[Grant], first: Moment, last: Moment) -> u64 {
    let before_expiry = grants.iter().map(|grant| end_of(grant.expires).minus_ms(1));
    let mut moments: Vec<Moment> = before_expiry.filter(|at| (first..last).contains(at)).collect();
    moments.sort_unstable();
    moments.dedup();
    moments.into_iter().map(|at| sum_at(grants, at)).fold(sum_at(grants, last), u64::max)
}

/// Returns the current sum of the valid licenses' grants, under the rules in force.
pub(in crate::domain) fn sum_now(state: &State, valid: impl Iterator<Item = Grant>) -> u64 {
    if state.rules.covers_last_day() {
        sum_at(&valid.collect::<Vec<_>>(), state.now)
    } else {
        valid.map(|grant| grant.amount).sum()
    }
}
