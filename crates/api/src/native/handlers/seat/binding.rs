//! Handlers for seat types that are bound to a feature of another license server.
//!
//! The cluster only queues jobs until enough of that server's seats are free. An agent regularly sends a reading of how
//! many seats the server has issued, and which hosts hold them. With 10 issued, 3 outside and 1 spare, jobs can hold 6.
//!
//! `seats.evidence` tracks what is known between readings, such as which jobs are confirmed. The second half of this
//! file builds the warnings that `status` shows about bound types.

use std::collections::BTreeMap;

use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::seat::binding::{Binding, BoundType, Count};
use quartermaster_core::domain::seat::types::SeatType;
use quartermaster_core::domain::seat::{SeatCommand, available, bound_queue, queue};
use quartermaster_core::domain::state::State;
use quartermaster_core::projection::seat::{Obstacle, idle_seats};
use quartermaster_presentation::daemons;
use quartermaster_presentation::health::{Advice, Finding, kinds, with_name};
use quartermaster_types::duration::rough;
use quartermaster_types::quantity::counted;

use super::{fact, idle};
use crate::native::handlers::{Call, Result, done, seat};
use crate::native::schema;
use crate::native::schema::Remedy;

/// A job that the server has not listed for this long is probably listed under another host name.
const MAX_UNMATCHED_MS: u64 = 15 * 60_000;
/// A request that blocks its queue is reported only after it has waited this long, because outside use may be brief.
const MIN_BLOCKED_WAIT_MS: u64 = 5 * 60_000;

pub(in crate::native) async fn bind(call: &mut Call) -> Result {
    let (request, body) = call.json::<schema::NewSeatBinding>().await?;
    let binding = Binding { source: request.source.into(), feature: request.feature.into(), spare: request.spare };
    let seat_type = call.path_param(0).into();
    let reservations = request.reservations.map(|names| names.iter().map(|name| name.trim().into()).collect());
    let warnings = warnings(&call.view().state, call.path_param(0), &binding, &body);

    let command = SeatCommand::Bind { seat_type, binding, reservations };
    let reply = call.submit(Command::Seat(command), &body).await?;
    let response = seat::one(&reply.view.state, call.path_param(0))?;
    Ok(warnings.iter().fold(response, |response, warning| response.with_warning(warning)))
}

/// Returns what the caller may have overlooked in a binding. `body` is the request.
fn warnings(state: &State, seat_type: &str, binding: &Binding, body: &[u8]) -> Vec<String> {
    let Binding { source, feature, .. } = binding;
    let previous = state.seats.bindings.types.get(seat_type).map(|bound| &bound.binding);
    let mut warnings = Vec::new();

    // The default is 0, so a request that only changes something else removes the spare seats.
    let names_spare = serde_json::from_slice::<serde_json::Value>(body).is_ok_and(|body| body.get("spare").is_some());
    if let Some(previous) = previous.filter(|previous| previous.spare > 0 && !names_spare) {
        let removed = counted(previous.spare, "spare seat");
        warnings.push(format!("this change removes {removed}; to keep spare seats, give their number"));
    }

    let meters = state.sources.get(source).into_iter().flat_map(|source| &source.description.meters);
    if previous.is_none_or(|previous| (&previous.source, &previous.feature) != (source, feature))
        && let Some(choices) = daemons::choices(meters.map(|meter| meter.name.as_str()), feature)
    {
        let choices = choices.join(" or ");
        warnings.push(format!("{feature} adds up several vendor daemons; if the jobs use only one, bind {choices}"));
    }
    warnings
}

pub(in crate::native) async fn unbind(call: &mut Call) -> Result {
    call.no_body().await?;
    let seat_type = Name::from(call.path_param(0));
    let command = SeatCommand::Unbind { seat_type: seat_type.clone() };
    let reply = call.submit(Command::Seat(command), b"").await?;

    let waiting = reply.view.state.seats.tally(&seat_type).waiting;
    if waiting == 0 {
        return Ok(done());
    }
    let jobs = counted(waiting, "waiting job");
    Ok(done().with_warning(&format!("{jobs} cannot start unless the type is bound again")))
}

/// Converts a binding to its API form.
pub(in crate::native) fn shown(state: &State, seat_type: &Name, bound: &BoundType) -> schema::SeatBinding {
    let now = state.now;
    let evidence = state.seats.evidence.types.get(seat_type).cloned().unwrap_or_default();
    schema::SeatBinding {
        source: bound.binding.source.to_string(),
        feature: bound.binding.feature.to_string(),
        spare: bound.binding.spare,
        outside: bound.count.map(|count| count.outside),
        unmatched: bound.count.map(|count| count.unmatched),
        read_at: bound.count.map(|count| count.at.into()),
        age_ms: bound.count.map(|count| now.0.saturating_sub(count.at.0)),
        stale: bound.current(now).is_none(),
        reservations: evidence.usable.iter().map(ToString::to_string).collect(),
        reserved: evidence.reserved,
        queued: evidence.queued,
        withheld: evidence.withheld,
    }
}

/// Returns all problems of bound types.
pub(in crate::native) fn findings(state: &State) -> impl Iterator<Item = Finding<'_>> {
    paused(state).chain(exhausted(state)).chain(unmatched(state)).chain(oversized(state)).chain(blocked(state))
}

/// Returns a warning for each type that grants no seats, because it has no current reading or all seats are spare.
fn paused(state: &State) -> impl Iterator<Item = Finding<'_>> {
    state.seats.bindings.types.iter().filter_map(move |(name, bound)| {
        let Binding { source, feature, spare } = &bound.binding;
        let current = bound.current(state.now);
        if current.is_some_and(|count| count.issued > *spare) {
            return None;
        }

        Some(fact(state, kinds::SEATS_PAUSED, name).worded(move || {
            let (problem, step) = match (bound.count, current) {
                (None, _) => ("has not been read yet".to_owned(), "check the feature's name and the source's agent"),
                (Some(count), None) => {
                    let age = rough(state.now.seconds().saturating_sub(count.at.seconds()));
                    (format!("has not been read for {age}"), "run `source check` on the agent's machine")
                }
                (_, Some(count)) => {
                    (format!("has {} issued and {spare} spare", count.issued), "bind the type with fewer spare seats")
                }
            };
            let text = format!("seat type {name} grants no seats: feature {feature} of source {source} {problem}");
            (text, Advice::new(step, &with_name("source show", source, "")))
        }))
    })
}

/// Returns a warning for each type whose jobs wait because no seat is available.
fn exhausted(state: &State) -> impl Iterator<Item = Finding<'_>> {
    let seats = &state.seats;
    seats.bindings.types.iter().filter_map(move |(name, bound)| {
        let count = bound.current(state.now)?;
        let waiting = seats.tally(name).waiting;
        // If the server may have refused a job, the free seats are withheld until a new reading shows that they are
        // really free. That wait is brief, so it needs no warning.
        let is_withheld = seats.evidence.types.get(name).is_some_and(|evidence| evidence.withheld > 0);
        if waiting == 0 || is_withheld {
            return None;
        }
        let seat_type = seats.types.get(name)?;
        if available(seats, seat_type, state.now) > 0 {
            return None;
        }

        Some(fact(state, kinds::NO_SEAT_FREE, name).worded(move || exhausted_words(state, seat_type, count, waiting)))
    })
}

fn exhausted_words(state: &State, seat_type: &SeatType, count: Count, waiting: u64) -> (String, Advice) {
    let name = &seat_type.name;
    let free = match idle_seats(state, seat_type) {
        None => String::new(),
        Some(idle) if idle.obstacle == Obstacle::Shortage => {
            format!(", {} free ({})", idle.free, idle::purposes(idle, "seat"))
        }
        Some(idle) => return (idle::text(name, count.issued, waiting, idle, "seat"), idle::advice(name, idle)),
    };

    let others = seats_of_others(state, name, count);
    let text = format!("no seat of {name} is available: {} issued, {others}{free}, {waiting} waiting", count.issued);
    (text, with_holders("ask the holders to return unused seats, or buy more seats", name))
}

/// Returns a step with the command that lists the holders of a bound type.
fn with_holders(step: &str, name: &str) -> Advice {
    Advice::new(step, &with_name("source holders", name, ""))
}

/// Accounts for the seats of a full type that no job holds. Some are idle at the server, but are not meant for jobs.
fn seats_of_others(state: &State, name: &Name, count: Count) -> String {
    let reserved = state.seats.evidence.types.get(name).map_or(0, |evidence| evidence.reserved);
    let free = state.seats.free_bound_workers(name, state.now);
    let spare = count.issued.saturating_sub(count.outside + state.seats.tally(name).workers + free);

    let mut parts = vec![format!("{} in use outside the queue", count.outside.saturating_sub(reserved))];
    if reserved > 0 {
        parts.push(format!("{reserved} reserved by the server"));
    }
    if spare > 0 {
        parts.push(format!("{spare} kept spare"));
    }
    parts.join(", ")
}

/// Returns a warning for each type with jobs that the server has never listed.
fn unmatched(state: &State) -> impl Iterator<Item = Finding<'_>> {
    let seats = &state.seats;
    let mut by_type: BTreeMap<&Name, (u64, &Name)> = BTreeMap::new();
    for (id, evidence) in seats.evidence.sessions.iter().filter(|(_, evidence)| !evidence.is_confirmed) {
        let session = &seats.sessions[id];
        let count = seats.bindings.types.get(&session.seat_type).and_then(|bound| bound.current(state.now));
        if count.is_some_and(|count| session.since.plus_ms(MAX_UNMATCHED_MS) <= count.at) {
            // The first client of each type serves as the example in the warning.
            let (unmatched_seats, _) = by_type.entry(&session.seat_type).or_insert((0, &session.client));
            *unmatched_seats += evidence.weight.seats();
        }
    }

    by_type.into_iter().map(|(name, (count, client))| {
        fact(state, kinds::SEATS_UNMATCHED, name).worded(move || {
            let count = schema::amount_text(count, "seats");
            let text = format!(
                "seat type {name} may count {count} twice: the server does not list the hosts of jobs such as {client:?}"
            );
            (text, with_holders("compare the server's hosts with the jobs' client names", name))
        })
    })
}

/// Returns a warning for each type with a request that would not fit even on an idle server.
fn oversized(state: &State) -> impl Iterator<Item = Finding<'_>> {
    let seats = &state.seats;
    seats.evidence.types.keys().filter_map(move |name| {
        // Skip a type without a current reading, because its capacity is unknown.
        seats.bindings.types.get(name)?.current(state.now)?;

        // Reservations make the capacity depend on the job's user and user groups (its principals).
        let capacity_for = bound_queue::capacity(seats, name);
        let mut requests = bound_queue::first_of_each_size(seats, name);
        let entry = requests.find(|entry| entry.need.least > capacity_for(&seats.principals_of(entry)))?;

        Some(fact(state, kinds::SEAT_REQUEST_TOO_LARGE, name).worded(move || {
            let text = format!(
                "a job waits for {} of seat type {name}, but only {} are neither spare nor reserved for others; \
                 smaller jobs pass it",
                entry.need.least,
                capacity_for(&seats.principals_of(entry)),
            );
            let step = "check the reservations, and name those that jobs can use with `seat bind --reservation`";
            (text, with_holders(step, name).offer(Remedy::EditBinding, name))
        }))
    })
}

/// Returns a warning for each type whose free seats stay idle until holders outside the queue return theirs.
fn blocked(state: &State) -> impl Iterator<Item = Finding<'_>> {
    state.seats.evidence.types.keys().filter_map(move |name| {
        let (entry, free) = bound_queue::blocked_by_outside(&state.seats, name, state.now)?;
        if state.now < entry.since.plus_ms(MIN_BLOCKED_WAIT_MS) {
            return None;
        }

        Some(fact(state, kinds::SEAT_QUEUE_BLOCKED, name).worded(move || {
            let text = format!(
                "the queue of seat type {name} is blocked with {} free: a job needs {}, which it cannot get until \
                 holders outside the queue return seats, and smaller jobs wait behind it",
                schema::amount_text(free, "seats"),
                entry.need.least,
            );
            if !queue::blocks_next_job(state, entry) {
                return (text, with_holders("ask the holders to return seats", name));
            }

            let step = format!("remove the job with `seat release {}`, or ask the holders to return seats", entry.id);
            (text, with_holders(&step, name).offer(Remedy::ReleaseSeat, name))
        }))
    })
}
