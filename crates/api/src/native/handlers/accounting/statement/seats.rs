//! The part of a statement that says how long each user and group held seats, and splits a cost accordingly.
//!
//! For example, a seat with 4 workers that is held for 2 hours gives 2 seat hours and 8 worker hours.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use quartermaster_core::domain::accounting::seats::Unit;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::state::State;
use quartermaster_core::projection::accounting::statement::SeatDays;
use quartermaster_types::quantity::counted;

use super::{CoverageNotes, Query, Result, shares};
use crate::native::handlers::missing;
use crate::native::schema::{Statement, StatementHolder, StatementSeatType};

/// The milliseconds of each user or group. `None` stands for all other users, or for those without a group.
type HolderTimes = Vec<(Option<Name>, u64)>;

/// The seat time and the worker time of one user or group.
#[derive(Default)]
struct HeldTime {
    seat_ms: u64,
    worker_ms: u64,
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

    let unit = if query.by == Some("workers") { Unit::Workers } else { Unit::Seats };
    let worker_time = (unit == Unit::Workers).then(|| SeatDays::new(state, query.period, unit));
    statement.seat_coverage = Some(gaps.of_seats(worker_time.as_ref().unwrap_or(&seat_time), unit));

    // Unless a seat type is selected, the cost is split by volume instead.
    let cost = query.seat_type.and(query.cost);
    for name in &types {
        let seats = seat_time.holders(name, &query.paying_groups);
        let workers = worker_time.as_ref().map(|time| time.holders(name, &query.paying_groups));
        let (users, groups) = workers.map(|workers| (workers.users, workers.groups)).unzip();
        // A group that only grants a role looks like a team, so only the request can say which of a user's groups pay.
        let is_ambiguous = cost.is_some() && query.paying_groups.is_empty() && seat_time.has_shared_holders(name);
        if is_ambiguous {
            let note =
                "The cost was not split among the groups, because a user is in several. Name the groups that pay.";
            statement.notes.push(note.to_owned());
        }
        statement.seat_types.push(StatementSeatType {
            product: name.to_string(),
            held_ms: seats.users.iter().map(|(_, ms)| *ms).fold(0, u64::saturating_add),
            users: rows(seats.users, users, cost),
            groups: rows(seats.groups, groups, cost.filter(|_| !is_ambiguous)),
            expired_sessions: seat_time.expired_bound_sessions(state, name),
        });
    }

    if types.iter().any(|name| state.seats.bindings.is_external(name)) {
        let note = "Bound seat types show only the jobs of the queue, and not others who use the same license server.";
        statement.notes.push(note.to_owned());
    }
    let expired: u64 = statement.seat_types.iter().filter_map(|seats| seats.expired_sessions).sum();
    if expired > 0 {
        statement.notes.push(format!(
            "{} of a bound type expired. A job that was suspended or cut off keeps running without its session, and its \
             later hours are missing.",
            counted(expired, "session")
        ));
    }
    // There is a cost only if one seat type was selected, so the first type is the only one.
    if cost.is_some() && statement.seat_types[0].users.iter().all(|user| user.cost_cents.is_none()) {
        let noun = if unit == Unit::Workers { "worker" } else { "seat" };
        statement.notes.push(format!("The cost was not split, because no {noun} of this type was held."));
    }
    Ok(())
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
fn rows(seats: HolderTimes, workers: Option<HolderTimes>, cost: Option<u64>) -> Vec<StatementHolder> {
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
    times.sort_by_key(|row| Reverse(weight(row)));

    let shares = shares(&times.iter().map(weight).collect::<Vec<_>>(), cost);
    let rows = times.into_iter().zip(shares).map(|((name, time), (share_ppm, cost_cents))| StatementHolder {
        name: name.map(Into::into),
        held_ms: time.seat_ms,
        share_ppm,
        cost_cents,
        worker_ms: is_by_workers.then_some(time.worker_ms),
    });
    rows.collect()
}
