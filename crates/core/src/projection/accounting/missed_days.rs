//! Finds the days that a daily script has missed. They are the gaps of an epoch whose sequence numbers are day numbers.
//!
//! A script that rests on weekends has gaps too. A gap is therefore only listed if the script has just shown that it
//! runs every day.

use quartermaster_types::api::MissingReason;

use super::missing_data::{Shortfall, unsettled};
use crate::domain::accounting::MAX_DAYS;
use crate::domain::accounting::settlement::{Days, days_of, gaps};
use crate::domain::slave::{Epoch, Range, Slave};
use crate::domain::state::State;
use crate::domain::time::MAX_LATE_DAYS;

/// The number of consecutive counted days that show that a script runs every day.
const MIN_DAILY_RUN: u64 = 7;
/// The number of consecutive counted days that end an outage. A script that now runs only on weekdays still reaches it.
const MIN_RECOVERY_RUN: u64 = 5;
/// Maximum number of days between the beginning of an outage and that of its last gap. After that, the script is assumed
/// to have a new schedule.
const MAX_OUTAGE_DAYS: u64 = 31;

/// Returns a shortfall for each run of missed days in a period that are not settled, in the order of the slaves.
pub(super) fn in_period(state: &State, period: Days) -> Vec<Shortfall<'_>> {
    state.slaves.values().flat_map(|slave| of_slave_in(state, slave, period)).collect()
}

/// Returns the runs of a slave's missed days that are not settled, however old they are.
#[must_use]
pub fn of_slave<'a>(state: &State, slave: &'a Slave) -> Vec<Shortfall<'a>> {
    of_slave_in(state, slave, Days::kept(state))
}

fn of_slave_in<'a>(state: &State, slave: &'a Slave, period: Days) -> Vec<Shortfall<'a>> {
    // Under older rules, these days could not be settled.
    if !state.rules.has_settlements() {
        return Vec::new();
    }

    let gaps = slave.epochs.iter().filter(|epoch| is_numbered_by_day(state, slave, epoch)).flat_map(outages);
    let listed = gaps.filter_map(|gap| days_of(gap).overlap(period)?.overlap(Days::kept(state)));
    listed.flat_map(|days| unsettled(state, &slave.id, MissingReason::Missed, days)).collect()
}

fn is_numbered_by_day(state: &State, slave: &Slave, epoch: &Epoch) -> bool {
    let day_number = |time| u64::from(state.calendar.estimated_day_of(time).0);
    if epoch.highest.abs_diff(day_number(epoch.last)) > MAX_LATE_DAYS as u64 {
        return false;
    }

    // A plain counter also passes today's number at some point, but it has counted the numbers of long ago.
    let long_ago = day_number(slave.first_report).saturating_sub(u64::from(MAX_DAYS) + 1);
    epoch.closed_to >= Some(long_ago) || gaps(epoch).any(|gap| (gap.first..=gap.last).contains(&long_ago))
}

/// Returns the gaps that interrupt a daily run. An outage can have several, for example after some of its days have been
/// reported.
fn outages(epoch: &Epoch) -> Vec<Range> {
    let mut listed = Vec::new();
    let mut counted_from = epoch.closed_to.map_or(0, |closed| closed + 1);
    let mut outage_from = None;
    for gap in gaps(epoch) {
        let counted = gap.first.saturating_sub(counted_from);
        counted_from = gap.last + 1;

        if counted >= MIN_DAILY_RUN {
            outage_from = Some(gap.first);
        } else if counted >= MIN_RECOVERY_RUN {
            outage_from = None;
        }
        if outage_from.is_some_and(|from| gap.first <= from + MAX_OUTAGE_DAYS) {
            listed.push(*gap);
        }
    }
    listed
}
