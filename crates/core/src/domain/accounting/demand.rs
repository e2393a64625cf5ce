//! Records daily signs that more was needed than was used, for the advice on license renewals (since rules version 9).
//!
//! Usage alone can understate the need. Seats may have been reserved but idle, and users may have been denied a seat. A
//! gate may have closed and stopped a pool's data. And the peak of a source may have fallen between two of its
//! readings.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::seats::MAX_HOLDERS_PER_DAY;
use crate::domain::name::{Map, Name, Set};
use crate::domain::pool::{self, PoolUid, Quota};
use crate::domain::refusal::Refusal;
use crate::domain::seat::event::SeatEvent;
use crate::domain::seat::history;
use crate::domain::state::State;
use crate::domain::time::Moment;

/// A source counts as `watched` all day if its readings are at most this far apart. That is long enough for an agent
/// that runs once an hour.
pub const MAX_READING_GAP_MS: u64 = 2 * 3_600_000;

/// The demand of one day.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DayDemand {
    pub types: Map<Name, TypeDemand>,
    /// For each `MAX` pool, the part of its stack that the pools of a fixed size took. Nothing reads this, but
    /// checkpoints and state digests contain it.
    pub set_aside: Map<PoolUid, u64>,
    /// The sources that were read throughout the day.
    pub watched: Set<Name>,
    /// The stacks in which a closed gate held usage back.
    pub gated: Set<Name>,
}

/// The demand for one seat type on one day.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TypeDemand {
    /// True if the type was measured all day. It is false if a request was refused because the type did not exist at
    /// the time, since such demand is not counted.
    pub is_whole: bool,
    /// The most seats that were held or reserved at once.
    pub seats: u64,
    /// True if no seat or no worker was left at some time. A request may then have got another type, or fewer workers.
    pub was_full: bool,
    /// The number of different users who got no seat, for a reason other than an access list or a limit of the seat
    /// rules.
    pub denied_users: u64,
}

/// The measurements of the current day.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::domain) struct OpenDemand {
    day: DayDemand,
    /// The pairs of seat type and user that `denied_users` has counted.
    denied: Set<(Name, Name)>,
}

fn update(state: &mut State, change: impl FnOnce(&mut OpenDemand)) {
    if let Some(open) = &mut state.accounting.open_demand {
        change(Arc::make_mut(open));
    }
}

/// Returns the entries of [`DayDemand::set_aside`] for the current pools.
fn set_aside(state: &State) -> Map<PoolUid, u64> {
    let sized = pool::sized_sums(state);
    let pools = state.pools.by_name.values().filter(|pool| pool.quota == Quota::Max);
    pools.filter_map(|pool| Some((pool.uid, *sized.get(&pool.stack)?))).collect()
}

fn is_watched(state: &State, source: &Name, at: Moment) -> bool {
    let read = state.sources.get(source).and_then(|source| source.read);
    read.is_some_and(|read| read.plus_ms(MAX_READING_GAP_MS) >= at)
}

/// Returns the demand of the current day so far, or `None` before rules version 9.
#[must_use]
pub fn today(state: &State) -> Option<DayDemand> {
    let mut day = state.accounting.open_demand.as_ref()?.day.clone();
    let end = state.now.min(state.calendar.ends);
    day.watched = day.watched.into_iter().filter(|source| is_watched(state, source, end)).collect();
    day.set_aside.extend(set_aside(state));
    Some(day)
}

/// Archives the current day, and starts the next.
pub(in crate::domain) fn close_day(state: &mut State) {
    let Some(day) = today(state) else { return };
    let rows = |day: &DayDemand| 1 + day.types.len() + day.set_aside.len() + day.watched.len();
    state.accounting.demand.push(state.calendar.today, day, rows);

    let types = state.seats.types.clone();
    let mut open = OpenDemand::default();
    // Every source starts the day as watched, and `check_source` removes it at its first gap.
    open.day.watched = state.sources.keys().cloned().collect();
    let whole = TypeDemand { is_whole: true, ..TypeDemand::default() };
    open.day.types = types.keys().map(|name| (name.clone(), whole)).collect();
    state.accounting.open_demand = Some(Arc::new(open));

    for seat_type in types.keys() {
        measure(state, seat_type);
    }
}

/// Measures the effect of an event that has been applied.
pub(in crate::domain) fn seats_changed(state: &mut State, event: &SeatEvent) {
    if let SeatEvent::Taken { session, .. } = event {
        measure(state, &session.seat_type);
    } else if let SeatEvent::Reserved { seat_type, .. } = event {
        measure(state, seat_type);
    }
}

/// Raises a type's peak to the seats that are held or reserved now.
fn measure(state: &mut State, seat_type: &Name) {
    let Some(open) = &state.accounting.open_demand else { return };
    let Some(licensed) = state.seats.types.get(seat_type) else { return };

    let tally = state.seats.tally(seat_type);
    let seats = tally.held + tally.held_back;
    let is_full = seats >= licensed.count.max(1) || tally.workers >= licensed.workers.max(1);

    let old = open.day.types.get(seat_type).copied().unwrap_or_default();
    let new = TypeDemand { seats: old.seats.max(seats), was_full: old.was_full || is_full, ..old };
    // Most checkouts set no new peak, and should not copy the shared state.
    if new != old {
        update(state, |open| _ = open.day.types.insert(seat_type.clone(), new));
    }
}

/// Counts a refused checkout.
pub(in crate::domain) fn refused(state: &mut State, user: &Name, refusal: &Refusal) {
    if let Some(seat_type) = history::denied_type(refusal) {
        denied(state, seat_type, user);
    } else if let Refusal::NoSuchSeatType { seat_type } = refusal {
        update(state, |open| {
            if let Some(demand) = open.day.types.get_mut(seat_type) {
                demand.is_whole = false;
            }
        });
    }
}

/// Counts a denial for each of these queue entries, which are about to end.
pub(in crate::domain) fn entries_denied<'a>(state: &mut State, ids: impl Iterator<Item = &'a u64>) {
    for id in ids {
        if let Some(entry) = state.seats.queue_entries.get(id).cloned() {
            denied(state, &entry.seat_type, &entry.user);
        }
    }
}

fn denied(state: &mut State, seat_type: &Name, user: &Name) {
    update(state, |open| {
        if open.denied.len() < MAX_HOLDERS_PER_DAY && open.denied.insert((seat_type.clone(), user.clone())).is_none() {
            open.day.types.entry(seat_type.clone()).or_default().denied_users += 1;
        }
    });
}

/// Keeps the `set_aside` entry of a pool that is about to be deleted, because its usage still counts for the day.
pub(in crate::domain) fn pool_ending(state: &mut State, name: &Name) {
    let Some(pool) = state.pools.by_name.get(name).filter(|pool| pool.quota == Quota::Max) else { return };
    let uid = pool.uid;
    if let Some(bytes) = set_aside(state).remove(&uid) {
        update(state, |open| _ = open.day.set_aside.insert(uid, bytes));
    }
}

/// Records that a pool's gate has closed.
pub(in crate::domain) fn gate_closed(state: &mut State, pool: &Name) {
    let Some(stack) = state.pools.by_name.get(pool).map(|pool| pool.stack.clone()) else { return };
    update(state, |open| _ = open.day.gated.insert(stack));
}

/// Detects a gap in a source's readings. Must be called before a new reading is applied.
pub(in crate::domain) fn check_source(state: &mut State, source: &Name) {
    if !is_watched(state, source, state.now) {
        update(state, |open| _ = open.day.watched.remove(source));
    }
}
