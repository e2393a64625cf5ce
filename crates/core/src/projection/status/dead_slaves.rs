//! Finds the hosts that have stopped for good, while their pools go on.
//!
//! A statement waits for such a host, but is only read a month later, when its oldest logs have been deleted. A host that
//! has been replaced looks the same, so a slave is only called dead if no other has joined its pool since. So does a laptop
//! during a vacation, or a monthly script, and these are told by the days on which they used to rest.

use std::collections::BTreeMap;

use quartermaster_types::duration::DAY_MS;

use crate::domain::accounting::settlement::{Days, open_days};
use crate::domain::accounting::silence::{self, is_established};
use crate::domain::pool::PoolUid;
use crate::domain::slave::Slave;
use crate::domain::state::State;
use crate::domain::time::{Day, Moment};
use crate::domain::usage::day::first_kept;
use crate::domain::usage::is_silent;
use crate::projection::accounting::remedies::can_forget;
use crate::projection::usage::UsageHistory;
use crate::projection::usage::slave_figures::SlaveFigures;

/// The silence after which a slave is dead. A weekly script reports sooner.
const DEAD_AFTER_MS: u64 = 8 * DAY_MS;

/// Returns the dead slaves with their pools, beginning with the newest silence.
#[must_use]
pub fn all<'a>(state: &'a State, usage: &UsageHistory) -> Vec<(&'a Slave, Option<PoolUid>)> {
    let day_of = |time| state.calendar.estimated_day_of(time);
    let long = silence::current(state).into_iter().filter(|(since, _)| since.plus_ms(DEAD_AFTER_MS) <= state.now);
    let mut silent: Vec<&Slave> = long.filter_map(|(_, id)| state.slaves.get(id).map(AsRef::as_ref)).collect();
    silent.retain(|slave| {
        let days = Days { from: day_of(slave.last_report), to: state.calendar.today };
        let holds_bill = is_established(state, &slave.id) && !open_days(state, &slave.id, days).is_empty();
        holds_bill && is_silent(state, slave) && can_forget(state, slave)
    });
    if silent.is_empty() {
        return Vec::new();
    }

    let joined = last_arrivals(state);
    let mut figures = BTreeMap::new();
    let mut dead = Vec::new();
    for slave in silent {
        let (_, pool) = arrival(state, slave);
        let last = day_of(slave.last_report);
        let is_replaced = joined.get(&pool).is_some_and(|(first, day)| *first > slave.last_report || *day > last);

        // A day whose figure is no longer known does not count as a rest.
        let has_rested = |day: &Day| {
            let figures = figures.entry(*day).or_insert_with(|| SlaveFigures::new(state, usage, *day));
            figures.of(&slave.id).is_ok_and(|by_pool| by_pool.is_empty())
        };
        let first = day_of(slave.first_report).max(first_kept(state));
        let week = Days { from: last.back(7).max(first), to: last.back(1) };
        if !is_replaced && week.iter().filter(has_rested).count() <= 1 {
            dead.push((slave, pool));
        }
    }
    dead
}

/// Returns for each pool the latest first report of its slaves, and the latest day on which one was placed in it.
fn last_arrivals(state: &State) -> BTreeMap<Option<PoolUid>, (Moment, Day)> {
    let mut latest = BTreeMap::new();
    for slave in state.slaves.values() {
        let (day, pool) = arrival(state, slave);
        let (first, placed) = latest.entry(pool).or_insert((slave.first_report, day));
        (*first, *placed) = (slave.first_report.max(*first), day.max(*placed));
    }
    latest
}

/// Returns a slave's pool, and its first day there.
fn arrival(state: &State, slave: &Slave) -> (Day, Option<PoolUid>) {
    let history = state.placements.histories.get(slave.placement);
    history.and_then(|history| history.steps.last().copied()).unwrap_or((Day(0), None))
}
