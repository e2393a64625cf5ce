//! Tells an early renewal from a purchase.
//!
//! While a license overlaps with its renewal, both count, so the total drops when the old one expires. That is no loss
//! if as much remains as before the overlap, and recent use fits into it. For example, 100 seats expire on 30 June, and
//! 100 more start on 1 June. The drop from 200 to 100 only matters if more than 100 seats were in use.

use quartermaster_types::duration::DAY_MS;

use super::allowance::Allowance;
use crate::domain::account::license::takes_seat;
use crate::domain::accounting::{adjustment, volume};
use crate::domain::state::State;
use crate::domain::time::{Day, Moment};

/// A license that starts within this time before another one expires is taken to be its renewal.
const EARLY_RENEWAL_MS: u64 = 90 * DAY_MS;
/// Number of days whose usage must fit into an early renewal.
pub(in crate::projection) const PEAK_DAYS: u32 = 7;

/// Returns the last time of a license's period at which its renewal cannot have begun.
pub(in crate::projection) fn before_overlap(starts: Moment, expires: Moment) -> Moment {
    expires.minus_ms(EARLY_RENEWAL_MS).max(starts)
}

/// Returns the highest known use on the day of `until` and the [`PEAK_DAYS`] before it.
pub(super) fn peak_use(state: &State, allowance: Allowance<'_>, until: Moment) -> Option<u64> {
    let last = state.calendar.estimated_day_of(until);
    let days = (0..=PEAK_DAYS).map(|back| last.back(back));
    let seats = |name: &str, day: Day| state.seats.days.get(&(day, name.into()));

    match allowance {
        Allowance::Quota(stack) => days.filter_map(|day| stack_bytes(state, stack, day)).max(),
        Allowance::Seats(name) => days.filter_map(|day| Some(seats(name, day)?.peak_held)).max(),
        // Unless clients choose their workers, each seat gets a share of however many there are.
        Allowance::Workers(name) if state.seats.types.get(name)?.can_choose_workers => {
            days.filter_map(|day| Some(seats(name, day)?.peak_workers)).max()
        }
        // Accounts have no history, so this counts those that are left from that time.
        Allowance::Accounts => {
            let users = state.accounts.users.iter();
            Some(users.filter(|(name, user)| user.created <= until && takes_seat(state, name, user)).count() as u64)
        }
        _ => None,
    }
}

fn stack_bytes(state: &State, stack: &str, day: Day) -> Option<u64> {
    let mut volume = volume::on(state, day).unwrap_or_default();
    adjustment::apply(state, day, &mut volume);
    volume.stacks.iter().find(|(id, _)| id.as_str() == stack).map(|(_, used)| used.used_bytes)
}
