//! The part of a statement that says how long each user and group held seats, and splits a cost accordingly.
//!
//! For example, a seat with 4 workers that is held for 2 hours gives 2 seat hours and 8 worker hours.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use quartermaster_core::domain::accounting::seats::Unit;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::state::State;
use quartermaster_core::projection::accounting::features::{FeatureDays, OutsideDays};
use quartermaster_core::projection::accounting::statement::SeatDays;
use quartermaster_types::quantity::counted;

use super::{CoverageNotes, Query, Result, bad, renewal, shares};
use crate::native::handlers::missing;
use crate::native::schema::{Date, Statement, StatementHolder, StatementSeatType, days_text};

/// The milliseconds of each user or group. `None` stands for all other users, or for those without a group.
type HolderTimes = Vec<(Option<Name>, u64)>;

/// The seat time and the worker time of one user or group.
#[derive(Default)]
struct HeldTime {
    seat_ms: u64,
    worker_ms: u64,
    is_outside: bool,
}

pub(super) fn add(
    statement: &mut Statement,
    state: &State,
    query: &Query<'_>,
    gaps: &mut CoverageNotes<'_>,
) -> Result<()> {
    let seat_time = SeatDays::new(state, query.period, Unit::Seats);
    check_groups(state, query, &seat_time)?;

    let mut types = seat_time.types(state);
    types.retain(|name| query.seat_type.is_none_or(|wanted| name == wanted));
    if types.is_empty() {
        return query.seat_type.map_or(Ok(()), |name| Err(missing("seat type", name)));
    }

    // Unless a seat type is selected, the cost is split by volume instead.
    let cost = query.seat_type.and(query.cost);
    let unit = if query.by == Some("workers") { Unit::Workers } else { Unit::Seats };
    let worker_time = (unit == Unit::Workers).then(|| SeatDays::new(state, query.period, unit));

    let outside_days = OutsideDays::new(state, query.period);
    let mut unknown_days = BTreeSet::new();
    for name in &types {
        let outside = outside_days.of(state, &seat_time, name);
        if outside.is_some() && cost.is_some() && unit == Unit::Workers {
            let problem = "the cost of a bound type cannot be split by workers, because use outside the queue has none";
            return Err(bad("by", problem));
        }

        let outside = outside.filter(|_| unit == Unit::Seats).unwrap_or_default();
        let unknown: Vec<Date> = outside.unknown_days.into_iter().map(Date::from).collect();
        if !unknown.is_empty() {
            let days = days_text(&unknown);
            statement.notes.push(format!("The use of {name} outside the queue is unknown or incomplete for {days}."));
        }
        unknown_days.extend(unknown);

        let times = Times { seats: &seat_time, workers: worker_time.as_ref(), outside_ms: outside.ms };
        let part = times.divide(name, cost, query, &mut statement.notes);
        let expired_sessions = seat_time.expired_bound_sessions(state, name);
        statement.seat_types.push(StatementSeatType { expired_sessions, ..part });
    }

    let measured = worker_time.as_ref().unwrap_or(&seat_time);
    statement.seat_coverage = Some(gaps.of_seats(measured, unit, &Vec::from_iter(unknown_days)));

    let expired: u64 = statement.seat_types.iter().filter_map(|seats| seats.expired_sessions).sum();
    if expired > 0 {
        statement.notes.push(format!(
            "{} of a bound type expired. A job that was suspended or cut off keeps running without its session, and its \
             later hours are missing.",
            counted(expired, "session")
        ));
    }
    Ok(())
}

/// Adds a feature of a source in the place of a seat type.
pub(super) fn add_feature(
    statement: &mut Statement,
    state: &State,
    query: &Query<'_>,
    (source, feature): (&str, &str),
    gaps: &mut CoverageNotes<'_>,
) -> Result<()> {
    // Seat time outlasts its feature and its source, so they only have to exist if there is none.
    let days = FeatureDays::new(state, query.period, Some(source));
    let history = days.of(source, feature);
    if history.days().is_empty() {
        renewal::feature::find(state, source, feature)?;
    }

    let name = Name::from(feature);
    let seat_time = history.as_seats(&name);
    check_groups(state, query, &seat_time)?;
    statement.seat_coverage = Some(gaps.of_feature(&history));

    let times = Times { seats: &seat_time, workers: None, outside_ms: None };
    let mut part = times.divide(&name, query.cost, query, &mut statement.notes);
    if let Some(day) = history.last_day_without_names() {
        part.lacks_names = true;
        part.users.iter_mut().for_each(|user| user.cost_cents = None);
        statement.notes.push(format!(
            "The names of users up to {day} are no longer kept, so a cost can only be split among the groups."
        ));
    } else if matches!(&part.users[..], [only] if only.name.is_none()) {
        statement.notes.push("No user is known. The agent sends names only with `user_names = true`.".to_owned());
    }
    statement.seat_types.push(part);
    Ok(())
}

/// The times by which a cost can be split.
struct Times<'a> {
    seats: &'a SeatDays,
    /// If this is given, it decides the shares instead of the seat time.
    workers: Option<&'a SeatDays>,
    /// The seat time of a bound type's feature that no job has held.
    outside_ms: Option<u64>,
}

impl Times<'_> {
    /// Returns the users and groups of one type, with their parts of the cost.
    fn divide(&self, name: &Name, cost: Option<u64>, query: &Query<'_>, notes: &mut Vec<String>) -> StatementSeatType {
        let seats = self.seats.holders(name, &query.paying_groups);
        let workers = self.workers.map(|time| time.holders(name, &query.paying_groups));
        let (users, groups) = workers.map(|workers| (workers.users, workers.groups)).unzip();

        // A group that only grants a role looks like a team, so only the request can say which of a user's groups pay.
        let is_ambiguous = cost.is_some() && query.paying_groups.is_empty() && self.seats.has_shared_holders(name);
        if is_ambiguous {
            let note =
                "The cost was not split among the groups, because a user is in several. Name the groups that pay.";
            notes.push(note.to_owned());
        }

        let users = rows(seats.users, users, self.outside_ms, cost);
        if cost.is_some() && users.iter().all(|user| user.cost_cents.is_none()) {
            let reason = match (query.feature, self.workers) {
                (Some(_), _) => "no checkout of this feature was measured",
                (None, Some(_)) => "no worker of this type was held",
                (None, None) => "no seat of this type was held",
            };
            notes.push(format!("The cost was not split, because {reason}."));
        }

        StatementSeatType {
            product: name.to_string(),
            held_ms: users.iter().map(|user| user.held_ms).fold(0, u64::saturating_add),
            users,
            groups: rows(seats.groups, groups, self.outside_ms, cost.filter(|_| !is_ambiguous)),
            expired_sessions: None,
            lacks_names: false,
        }
    }
}

/// Rejects a misspelled group, whose share would otherwise go to `(no group)`.
fn check_groups(state: &State, query: &Query<'_>, seat_time: &SeatDays) -> Result<()> {
    if query.paying_groups.is_empty() {
        return Ok(());
    }

    let former = seat_time.groups();
    match query
        .paying_groups
        .iter()
        .find(|name| !former.contains(name) && state.accounts.user_groups.get(name).is_none())
    {
        Some(name) => Err(missing("user group", name)),
        None => Ok(()),
    }
}

/// Splits the cost by worker time if that is given, and by seat time otherwise.
fn rows(
    seats: HolderTimes,
    workers: Option<HolderTimes>,
    outside_ms: Option<u64>,
    cost: Option<u64>,
) -> Vec<StatementHolder> {
    let is_by_workers = workers.is_some();
    let mut times: BTreeMap<Option<Name>, HeldTime> = BTreeMap::new();
    for (name, ms) in seats {
        times.entry(name).or_default().seat_ms = ms;
    }
    for (name, ms) in workers.into_iter().flatten() {
        times.entry(name).or_default().worker_ms = ms;
    }

    let weight = |(_, time): &(Option<Name>, HeldTime)| if is_by_workers { time.worker_ms } else { time.seat_ms };
    let mut times: Vec<_> = times.into_iter().collect();
    times.extend(
        outside_ms
            .map(|seat_ms| (Some(Statement::OUTSIDE.into()), HeldTime { seat_ms, worker_ms: 0, is_outside: true })),
    );
    times.sort_by_key(|row| Reverse(weight(row)));

    let shares = shares(&times.iter().map(weight).collect::<Vec<_>>(), cost);
    let rows = times.into_iter().zip(shares).map(|((name, time), (share_ppm, cost_cents))| StatementHolder {
        name: name.map(Into::into),
        held_ms: time.seat_ms,
        share_ppm,
        cost_cents,
        worker_ms: is_by_workers.then_some(time.worker_ms),
        outside: time.is_outside,
    });
    rows.collect()
}
