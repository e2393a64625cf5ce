//! Measures how long seats are held: by user, by user group, and by the number of seats that are held at once.
//!
//! A session's time is added to its user when it ends. The time of sessions that are still open is added when the day
//! is closed or read.
//!
//! For example, Ann holds a seat from 9:00 to 12:00, and Bob from 11:00 to 13:00. By user, that is 3 hours and 2 hours.
//! By *level*, one seat was held for 3 hours, and two seats for 1 hour.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{features, outside};
use crate::domain::license::entitlement::Entitlement;
use crate::domain::name::{Map, Name, Set};
use crate::domain::seat::Session;
use crate::domain::seat::event::SeatEvent;
use crate::domain::state::State;
use crate::domain::time::{Calendar, Moment};

/// Maximum number of pairs of a user and a seat type for which a day records ended sessions. Further sessions are
/// recorded under an empty user name.
pub const MAX_HOLDERS_PER_DAY: usize = 100_000;

/// What the time of a session is multiplied by.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unit {
    Seats,
    /// Measured since rules version 9.
    Workers,
}

impl Unit {
    const ALL: [Unit; 2] = [Unit::Seats, Unit::Workers];

    /// Returns how many units an existing session counts as.
    fn of(self, state: &State, session: &Session) -> u64 {
        match self {
            // This is 1, unless the session takes several seats from another license server.
            Unit::Seats => state.seats.evidence.weight_of(session.id).seats(),
            Unit::Workers => session.workers,
        }
    }

    /// Returns how many units a session will count as, before it is in the state.
    fn of_new(self, state: &State, session: &Session) -> u64 {
        match self {
            Unit::Seats => state.seats.evidence.weight_of_new(session).seats(),
            Unit::Workers => session.workers,
        }
    }
}

/// The seat time or worker time of one day.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeatTime {
    /// The length of the time that was measured.
    pub ms: u64,
    /// True if seats may have been held on this day before measuring began.
    pub is_partial: bool,
    /// The types that were licensed or held.
    pub types: BTreeMap<Name, TypeTime>,
}

/// The seat time of one type on one day. All times are in milliseconds.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TypeTime {
    /// The number of seats that were licensed for the day.
    pub licensed: u64,
    /// Pairs of a number of seats above 0 and the time for which exactly that many were held.
    pub levels: Vec<(u64, u64)>,
    pub users: Vec<(Name, u64)>,
    /// The time of all users who were in exactly these groups.
    pub groups: Vec<(Vec<Name>, u64)>,
}

impl SeatTime {
    fn rows(&self) -> usize {
        let rows = |time: &TypeTime| 1 + time.levels.len() + time.users.len() + group_rows(&time.groups);
        1 + self.types.values().map(rows).sum::<usize>()
    }
}

/// Returns how many rows of an archive the time of these combinations of groups takes.
pub(super) fn group_rows(groups: &[(Vec<Name>, u64)]) -> usize {
    groups.iter().map(|(names, _)| names.len().max(1)).sum()
}

/// The measurements of the current day.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::domain) struct OpenDay {
    since: Moment,
    pub(super) is_partial: bool,
    /// For each type, the number of held seats and the time at which that number last changed.
    held: Map<Name, (u64, Moment)>,
    /// Milliseconds by type and number of held seats, up to the last change.
    levels: Map<(Name, u64), u64>,
    /// Milliseconds of ended sessions, by type and user.
    users: Map<(Name, Name), u64>,
    /// The groups that deleted users were in.
    former_groups: Map<Name, Vec<Name>>,
    /// Sessions that expired before `since`, but were still in the state then.
    expired: Set<u64>,
}

impl OpenDay {
    pub(super) fn new(state: &State, unit: Unit, since: Moment) -> OpenDay {
        let mut open = OpenDay { since, ..OpenDay::default() };
        for session in state.seats.sessions.values() {
            open.change(&session.seat_type, since, signed(unit.of(state, session)));
        }
        for session in expired_by(state, since) {
            open.change(&session.seat_type, since, -signed(unit.of(state, session)));
            open.expired.insert(session.id);
        }
        open
    }

    /// Changes the number of held seats, and returns the time of the change. That is later than `at` if a later change
    /// was recorded first.
    fn change(&mut self, seat_type: &Name, at: Moment, by: i64) -> Moment {
        let (held, since) = self.held.entry(seat_type.clone()).or_insert((0, self.since));
        if *held > 0 && at > *since {
            add_time(self.levels.entry((seat_type.clone(), *held)).or_default(), *since, at, 1);
        }
        *held = held.saturating_add_signed(by);
        *since = at.max(*since);
        *since
    }

    /// Stops measuring a session at `at`, and adds its time to its user.
    fn stop(&mut self, state: &State, unit: Unit, session: &Session, at: Moment) {
        if self.expired.contains(&session.id) {
            return;
        }

        let weight = unit.of(state, session);
        let at = self.change(&session.seat_type, at, -signed(weight));

        let mut key = (session.seat_type.clone(), session.user.clone());
        if self.users.len() >= MAX_HOLDERS_PER_DAY && !self.users.contains_key(&key) {
            key.1 = Name::default();
        }
        add_time(self.users.entry(key).or_default(), session.since.max(self.since), at, weight);
    }

    /// Returns the day's seat time up to `end`.
    fn finish(mut self, state: &State, unit: Unit, end: Moment) -> SeatTime {
        // After an outage, the day is closed before the ends of its sessions are recorded.
        for session in expired_by(state, end) {
            self.stop(state, unit, session, session.ends);
            self.expired.insert(session.id);
        }

        // A change by 0 adds the time since the last change to the current level.
        for seat_type in self.held.clone().keys() {
            self.change(seat_type, end, 0);
        }

        let mut users: BTreeMap<(&Name, &Name), u64> =
            self.users.iter().map(|((seat_type, user), ms)| ((seat_type, user), *ms)).collect();
        for session in state.seats.sessions.values().filter(|session| !self.expired.contains(&session.id)) {
            let weight = unit.of(state, session);
            let sum = users.entry((&session.seat_type, &session.user)).or_default();
            add_time(sum, session.since.max(self.since), end, weight);
        }

        let types = self.by_type(state, users);
        SeatTime { ms: end.0.saturating_sub(self.since.0), is_partial: self.is_partial, types }
    }

    /// Arranges the measurements by seat type. `users` has the time of each pair of a type and a user.
    fn by_type(&self, state: &State, users: BTreeMap<(&Name, &Name), u64>) -> BTreeMap<Name, TypeTime> {
        let licensed = Entitlement::today(state).seats().into_iter().filter(|(_, seats)| *seats > 0);
        let mut types: BTreeMap<Name, TypeTime> =
            licensed.map(|(seat_type, licensed)| (seat_type, TypeTime { licensed, ..TypeTime::default() })).collect();
        for ((seat_type, held), ms) in &self.levels {
            types.entry(seat_type.clone()).or_default().levels.push((*held, *ms));
        }

        let mut groups: BTreeMap<(&Name, Vec<Name>), u64> = BTreeMap::new();
        for ((seat_type, user), ms) in users.into_iter().filter(|(_, ms)| *ms > 0) {
            types.entry(seat_type.clone()).or_default().users.push((user.clone(), ms));

            // A deleted user may have been created again, in which case the current groups count.
            let former = if state.accounts.users.contains_key(user) { None } else { self.former_groups.get(user) };
            let sum = groups.entry((seat_type, former.cloned().unwrap_or_else(|| groups_of(state, user)))).or_default();
            *sum = sum.saturating_add(ms);
        }
        for ((seat_type, names), ms) in groups {
            types.entry(seat_type.clone()).or_default().groups.push((names, ms));
        }
        types
    }
}

fn add_time(sum: &mut u64, from: Moment, to: Moment, weight: u64) {
    *sum = sum.saturating_add(to.0.saturating_sub(from.0).saturating_mul(weight));
}

fn signed(weight: u64) -> i64 {
    i64::try_from(weight).unwrap_or(i64::MAX)
}

fn groups_of(state: &State, user: &Name) -> Vec<Name> {
    state.accounts.user_groups.of_user(user).cloned().collect()
}

/// Returns the sessions that expired at or before `at` and will not be extended, in the order of their expiry.
fn expired_by(state: &State, at: Moment) -> impl Iterator<Item = &Arc<Session>> {
    let due = state.seats.deadlines.iter().take_while(move |(ends, _)| *ends <= at);
    due.filter_map(|(_, id)| state.seats.sessions.get(id)).filter(|session| !session.is_alive(state))
}

/// Returns the time of the current day so far, or `None` if the unit is not measured yet.
#[must_use]
pub fn today(state: &State, unit: Unit) -> Option<SeatTime> {
    let open = OpenDay::clone(state.accounting.open[unit as usize].as_ref()?);
    Some(open.finish(state, unit, state.now.min(state.calendar.ends)))
}

/// Measures the effect of an event. Must be called before the event is applied to the seats.
pub(in crate::domain) fn measure(state: &mut State, event: &SeatEvent) {
    for unit in Unit::ALL {
        let Some(mut open) = state.accounting.open[unit as usize].take() else { continue };

        if let SeatEvent::Taken { session, .. } = event {
            let weight = unit.of_new(state, session);
            if weight > 0 {
                Arc::make_mut(&mut open).change(&session.seat_type, state.now, signed(weight));
            }
        } else if let SeatEvent::Ended { ids, .. } = event {
            let sessions = ids.iter().filter_map(|id| state.seats.sessions.get(id));
            for session in sessions.filter(|session| unit.of(state, session) > 0) {
                let at = if session.is_alive(state) { state.now } else { session.ends };
                Arc::make_mut(&mut open).stop(state, unit, session, at);
            }
        }

        state.accounting.open[unit as usize] = Some(open);
    }
}

/// Remembers the groups of a user who is about to be deleted.
pub(in crate::domain) fn keep_groups(state: &mut State, user: &Name) {
    let groups = groups_of(state, user);
    for open in state.accounting.open.iter_mut().flatten() {
        Arc::make_mut(open).former_groups.insert(user.clone(), groups.clone());
    }
}

/// Returns the groups of the users who were deleted today, unless they have been created again.
pub(super) fn former_groups(state: &State) -> impl Iterator<Item = (&Name, &Vec<Name>)> {
    let deleted = state.accounting.open[Unit::Seats as usize].iter().flat_map(|open| &open.former_groups);
    deleted.filter(|(user, _)| !state.accounts.users.contains_key(*user))
}

/// Archives the current day and starts measuring the day of the `next` calendar. Days in between, on which the cluster
/// never ran, are not measured.
pub(in crate::domain) fn close_day(state: &mut State, next: &Calendar) {
    // When time is set back, the current day is closed early, and the next day's start is in the past.
    let since = if next.today > state.calendar.today { next.starts[0].min(state.now) } else { state.now };
    archive(state);
    restart(state, since);
}

/// Archives the seat time that has been measured today. Must be followed by [`restart`].
pub(in crate::domain) fn archive(state: &mut State) {
    if let Some(time) = today(state, Unit::Seats) {
        state.accounting.seats.push(state.calendar.today, time, SeatTime::rows);
    }
    if let Some(mut time) = today(state, Unit::Workers) {
        // Nothing reads the levels of workers, and there can be thousands.
        time.types.values_mut().for_each(|time| time.levels = Vec::new());
        state.accounting.workers.push(state.calendar.today, time, SeatTime::rows);
    }
    features::archive(state);
    outside::archive(state);
}

/// Discards the current measurements and starts new ones at `since`.
pub(in crate::domain) fn restart(state: &mut State, since: Moment) {
    for unit in Unit::ALL {
        if state.accounting.open[unit as usize].is_some() {
            state.accounting.open[unit as usize] = Some(Arc::new(OpenDay::new(state, unit, since)));
        }
    }
    features::restart(state, since);
    outside::restart(state, since);
}
