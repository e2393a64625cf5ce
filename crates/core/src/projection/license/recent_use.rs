//! Finds acceptances whose reason no longer holds, because the use would not fit into what remains.
//!
//! For example, the end of an overlap from 200 GB to 100 GB is accepted in January, with a peak of 85 GB. By March, the site
//! uses 130 GB a day. The expiry then warns again in the license's last 30 days. An acceptance during those days holds
//! if it has recorded that the amount was already short. One without such a record is taken at its word.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use quartermaster_types::quantity::{at_least, counted, of_accounts, of_level};

use super::expiry::{Loss, notice_start};
use crate::domain::accounting::settlement::Days;
use crate::domain::license::License;
use crate::domain::license::acceptance::Acceptance;
use crate::domain::license::allowance::Allowance;
use crate::domain::name::Name;
use crate::domain::seat::history::SeatDay;
use crate::domain::state::State;
use crate::domain::time::Day;
use crate::domain::usage;
use crate::projection::accounting::demand::{self, StackDay};

/// The number of days before today whose use is recent. They include the end of a month.
pub const RECENT_DAYS: u32 = 35;

/// Use since an acceptance that would not fit after the expiry.
#[derive(Debug, Clone, Copy)]
pub struct Shortage<'a> {
    pub acceptance: &'a Acceptance,
    pub allowance: Allowance<'a>,
    pub used: u64,
}

impl Shortage<'_> {
    /// Describes the shortage for a message, after the losses.
    #[must_use]
    pub fn text(self, state: &State) -> String {
        let Shortage { acceptance, allowance, used } = self;
        let day = state.calendar.estimated_day_of(acceptance.at);
        let used = match allowance {
            Allowance::Quota(stack) => format!("{} a day in stack {stack}", at_least(used)),
            Allowance::Seats(name) => format!("{} of {name}", counted(used, "seat")),
            Allowance::Workers(name) => format!("{} of {name}", counted(used, "worker")),
            Allowance::Level(name) => of_level(used, name),
            Allowance::Accounts => of_accounts(used),
            _ => format!("{used} of {allowance}"),
        };
        format!("{} accepted that on {day}, but the use since then would not fit: {used}", acceptance.user)
    }
}

/// The use of each allowance, which is only gathered if an acceptance depends on it.
pub(super) struct RecentUse<'a> {
    state: &'a State,
    stacks: OnceCell<BTreeMap<Name, Vec<StackDay>>>,
    levels: OnceCell<BTreeMap<&'a str, u64>>,
}

impl<'a> RecentUse<'a> {
    pub(super) const fn new(state: &'a State) -> RecentUse<'a> {
        RecentUse { state, stacks: OnceCell::new(), levels: OnceCell::new() }
    }

    /// Returns the shortage that one of an ending license's losses would cause, unless the acceptance covers it.
    pub(super) fn shortage(
        &self,
        license: &License,
        acceptance: &'a Acceptance,
        loss: Loss<'a>,
    ) -> Option<Shortage<'a>> {
        let Loss { allowance, after, .. } = loss;
        let did_fit =
            acceptance.short.as_ref().is_some_and(|short| !short.contains(&allowance.labels().map(Name::from)));
        if !did_fit && acceptance.at >= notice_start(self.state, license) {
            return None;
        }

        // If the use did fit, then an excess on the acceptance's own day came afterwards.
        let accepted = self.state.calendar.estimated_day_of(acceptance.at);
        let since = if did_fit { accepted } else { Day(accepted.0 + 1) };
        let used = self.used_since(allowance, since).filter(|used| *used > after)?;
        Some(Shortage { acceptance, allowance, used })
    }

    /// Returns true if the recent use would not fit after a loss.
    pub(super) fn exceeds(&self, loss: Loss<'a>) -> bool {
        self.used_since(loss.allowance, Day(0)) > Some(loss.after)
    }

    /// Returns the highest recent use from a day on, if that is known.
    fn used_since(&self, allowance: Allowance<'a>, since: Day) -> Option<u64> {
        let today = self.state.calendar.today;
        if since > today {
            return None;
        }
        self.peak(allowance, since.max(today.back(RECENT_DAYS))..=today).or_else(|| self.current(allowance))
    }

    /// Returns the highest use on these days, or `None` if the allowance has no history.
    fn peak(&self, allowance: Allowance<'a>, days: RangeInclusive<Day>) -> Option<u64> {
        let seats = &self.state.seats;
        let of_seats = |name: &str, peak: fn(&SeatDay) -> u64| {
            let name = Name::from(name);
            let recorded = (days.start().0..=days.end().0).filter_map(|day| seats.days.get(&(Day(day), name.clone())));
            recorded.map(peak).max().unwrap_or(0)
        };

        match allowance {
            Allowance::Quota(stack) => {
                let recorded = self.stacks().get(stack).into_iter().flatten();
                Some(recorded.filter(|one| days.contains(&one.day)).map(|one| one.bytes).max().unwrap_or(0))
            }
            Allowance::Seats(name) => Some(of_seats(name, |day| day.peak_held)),
            // Unless clients choose their workers, each seat gets a share of whatever is licensed, which is no demand.
            Allowance::Workers(name) if seats.types.get(name).is_some_and(|one| one.can_choose_workers) => {
                Some(of_seats(name, |day| day.peak_workers))
            }
            _ => None,
        }
    }

    /// Returns the present use of an allowance without a history, if that is known.
    fn current(&self, allowance: Allowance<'a>) -> Option<u64> {
        match allowance {
            Allowance::Accounts => Some(self.state.accounts.seats_taken),
            Allowance::Level(name) => self.levels.get_or_init(|| usage::levels(self.state)).get(name).copied(),
            _ => None,
        }
    }

    fn stacks(&self) -> &BTreeMap<Name, Vec<StackDay>> {
        self.stacks.get_or_init(|| {
            let today = self.state.calendar.today;
            demand::stacks(self.state, Days { from: today.back(RECENT_DAYS), to: today })
        })
    }
}
