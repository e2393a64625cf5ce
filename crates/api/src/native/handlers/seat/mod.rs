//! Handlers for seat types: their licenses, rules, reservations, queues and history.

pub(crate) mod binding;
pub(super) mod idle;
pub(crate) mod proof;
pub(crate) mod session;
pub(crate) mod sharing;
pub(super) mod wait;

use std::collections::{BTreeMap, BTreeSet};

use quartermaster_core::domain::account::user::Right;
use quartermaster_core::domain::accounting::settlement::Days;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::name::{Map, Name, Set};
use quartermaster_core::domain::seat::history::SeatDay;
use quartermaster_core::domain::seat::rules::{ChangeSeatRules, Principal, SeatRules};
use quartermaster_core::domain::seat::{SeatCommand, proofs, queue};
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::Day;
use quartermaster_core::domain::version::VersionedObject;
use quartermaster_core::projection::accounting::day_state;
use quartermaster_core::projection::seat::{self, TypeView};
use quartermaster_presentation::convert::seat_rules as rules;
use quartermaster_presentation::health::{Fact, Kind};
use quartermaster_presentation::refusal_messages::truncate;

use super::account::list_after;
use super::accounting::period;
use super::list::{self, Rows};
use super::{Call, Result, bad_body, missing};
use crate::auth::AuthError;
use crate::condition::etag;
use crate::native::schema;
use crate::native::views::seat::{shown_limits, shown_order};
use crate::response::Response;

/// Maximum number of warnings about names that do not exist, so that the headers of a response stay small.
const MAX_UNKNOWN_NAMES: usize = 10;

/// The default number of days of history: one month.
const DEFAULT_DAYS: u32 = 31;

pub(in crate::native) fn list_types(call: &Call) -> Result {
    may_see(call)?;
    list::response(call, Some(call.view().state.seats.types.len()), |view, after, limit| {
        let names = view.state.seats.types.range::<_, str>(list_after(after)).map(|(name, _)| name);
        let types = names.map(|name| {
            (name.clone(), seat::of_type(&view.state, name).map(|type_view| to_schema(&view.state, &type_view)))
        });
        Rows::collect(types, limit)
    })
}

pub(in crate::native) fn get_type(call: &Call) -> Result {
    may_see(call)?;
    one(&call.view().state, call.path_param(0))
}

/// Checks that the caller may view the cluster or take seats, either of which allows seeing the seat types.
pub(super) fn may_see(call: &Call) -> Result<()> {
    let caller = call.caller();
    if caller.may(Right::View) || caller.may(Right::TakeSeats) {
        return Ok(());
    }
    Err(AuthError::Forbidden { needs: Right::TakeSeats }.into())
}

fn to_schema(state: &State, view: &TypeView<'_>) -> schema::SeatType {
    let seat_type = view.seat_type;
    let tally = view.tally;
    let closed = state.seats.rules_of(&seat_type.name).allow.as_ref().is_some_and(|allowed| allowed.is_empty());
    schema::SeatType {
        product: seat_type.name.to_string(),
        description: seat_type.description.to_string(),
        count: seat_type.count,
        used: view.used,
        free: view.free,
        available: Some(if closed { 0 } else { view.available }),
        closed,
        kept: tally.held_back,
        borrowed: tally.borrowed,
        proofs_without_seat: Some(proofs::without_seat(state, &seat_type.name)).filter(|proofs| *proofs > 0),
        waiting: tally.waiting,
        estimate_ms: view.estimate_ms,
        workers: seat_type.workers,
        used_workers: tally.workers,
        free_workers: view.free_workers,
        can_choose_workers: seat_type.can_choose_workers,
        fixed_workers: (!seat_type.can_choose_workers).then(|| seat_type.fixed_workers()),
        audited: seat_type.audited,
        audit_threshold_bytes: seat_type.audit_threshold_bytes,
        expires: seat_type.expires.unless_never(),
        binding: view.bound.map(|bound| binding::shown(state, &view.seat_type.name, bound)),
        rules: None,
        reservations: None,
        limits: None,
        etag: etag(state, VersionedObject::SeatType(&seat_type.name)),
    }
}

fn find_type<'a>(state: &'a State, name: &str) -> Result<TypeView<'a>> {
    seat::of_type(state, name).ok_or_else(|| missing("seat type", name))
}

/// Responds with one seat type, including the rules, limits and reservations that lists leave out.
pub(super) fn one(state: &State, name: &str) -> Result {
    let view = find_type(state, name)?;
    let mut converted = to_schema(state, &view);

    // The order and the limits are omitted until the cluster has been upgraded to support them.
    let has_order_and_limits = state.rules.has_shared_queues();
    let order = has_order_and_limits.then(|| shown_order(state.seats.sharing.order_of(name)));
    converted.rules = Some(schema::SeatRules { order, ..rules(&state.seats.rules_of(name)) });
    converted.limits = has_order_and_limits.then(|| shown_limits(state, &view.seat_type.name));

    let reservations = seat::reservations(state, &view.seat_type.name).map(|(principal, kept)| {
        schema::SeatReservation { principal: principal.to_string(), seats: kept.seats, used: kept.used }
    });
    converted.reservations = Some(reservations.collect());
    Ok(Response::ok(&converted).with_etag(converted.etag.as_ref()))
}

fn principal(text: &str) -> Result<Principal> {
    Principal::parse(text)
        .ok_or_else(|| bad_body(format!("expected user:NAME or group:NAME, not {:?}", truncate(text))))
}

fn principals(texts: &[String]) -> Result<Set<Principal>> {
    texts.iter().map(|text| principal(text)).collect()
}

pub(in crate::native) async fn set_rules(call: &mut Call) -> Result {
    let name = call.path_param(0).to_owned();
    let (request, body) = call.json::<schema::SeatRulesChanges>().await?;

    let priority = |(name, priority): (&String, &u8)| Ok((principal(name)?, *priority));
    // A missing field leaves the list unchanged, and null allows everybody.
    let allow = match &request.allow {
        None => None,
        Some(None) => Some(None),
        Some(Some(texts)) => Some(Some(principals(texts)?)),
    };
    let changes = ChangeSeatRules {
        allow,
        deny: request.deny.as_deref().map(principals).transpose()?,
        per_user: request.per_user,
        per_address: request.per_address,
        priorities: request
            .priorities
            .as_ref()
            .map(|priorities| priorities.iter().map(priority).collect::<Result<Map<_, _>>>())
            .transpose()?,
        lease_ms: request.lease_ms,
        place_ms: request.place_ms,
        borrow_seats: request.borrow_seats,
        borrow_ms: request.borrow_ms,
    };

    let before = call.view().state.seats.rules.get(name.as_str()).map_or_default(|rules| named(rules));
    let order = sharing::requested_order(request.order)?;
    let command = SeatCommand::SetRules { seat_type: name.as_str().into(), changes: Box::new(changes), order };
    let reply = call.submit(Command::Seat(command), &body).await?;
    let state = &reply.view.state;
    let after = state.seats.rules.get(name.as_str()).map_or_default(|rules| named(rules));
    Ok(warn_of_unknown(one(state, &name)?, state, after.difference(&before)))
}

/// Returns the users and groups that seat rules name.
fn named(rules: &SeatRules) -> BTreeSet<Principal> {
    rules.allow.iter().flatten().chain(&rules.deny).chain(rules.priorities.keys()).cloned().collect()
}

/// Warns of users and groups that do not exist. Rules may name them in advance, but a typo would shut people out.
fn warn_of_unknown<'a>(response: Response, state: &State, named: impl IntoIterator<Item = &'a Principal>) -> Response {
    let unknown = named.into_iter().filter_map(|principal| match principal {
        Principal::User(name) => (!state.accounts.users.contains_key(name)).then_some(("user", name)),
        Principal::Group(name) => state.accounts.user_groups.get(name).is_none().then_some(("user group", name)),
    });
    let warn = |response: Response, (noun, name)| response.with_warning(&format!("{noun} {name} does not exist"));
    unknown.take(MAX_UNKNOWN_NAMES).fold(response, warn)
}

pub(in crate::native) async fn reserve(call: &mut Call) -> Result {
    let (request, body) = call.json::<schema::NewReservation>().await?;
    let seat_type = call.path_param(0).into();
    let principal = principal(call.path_param(1))?;
    let command = SeatCommand::Reserve { seat_type, principal: principal.clone(), seats: request.seats };
    let reply = call.submit(Command::Seat(command), &body).await?;
    let state = &reply.view.state;

    // The rule of a deleted account can be removed without a warning, but a mistyped name removes nothing.
    let is_removed = request.seats == 0 && !reply.outcome.events().is_empty();
    Ok(warn_of_unknown(one(state, call.path_param(0))?, state, (!is_removed).then_some(&principal)))
}

/// Lists a type's queue in order. The cursor is the number of entries up to the last one that was returned.
pub(in crate::native) fn queue(call: &Call) -> Result {
    let name = call.path_param(0);
    may_see(call)?;
    let seat_type = find_type(&call.view().state, name)?.seat_type.name.clone();
    let sees_all = call.caller().may(Right::View);
    let user = call.caller().actor.user.clone();
    let total = call.view().state.seats.tally(name).waiting;

    list::response(call, usize::try_from(total).ok(), move |view, after, limit| {
        let after: u64 = after.and_then(|after| after.parse().ok()).unwrap_or(0);
        let state = &view.state;
        let later = (1_u64..).zip(queue::in_order(&state.seats, &seat_type)).filter(|(number, _)| *number > after);
        let rows = later.map(|(number, entry)| {
            let is_visible = sees_all || entry.user == user;
            (number, is_visible.then(|| session::seat(state, &seat::queue_entry(state, entry))))
        });
        Rows::collect(rows, limit)
    })
}

pub(in crate::native) fn days(call: &Call) -> Result {
    let name = call.path_param(0);
    may_see(call)?;
    let state = &call.view().state;
    let today = state.calendar.today;
    let (from, to) = period::bounds(call)?;
    let to = to.unwrap_or(today);
    let from = from.unwrap_or_else(|| to.back(DEFAULT_DAYS - 1));

    let items: Vec<schema::SeatDay> = seat::days(state, &name.into(), Days { from, to })
        .map(|(day, stats)| seat_day(state, day, &stats, state.seats.bindings.is_external(name)))
        .collect();
    // A type that no longer exists still has its history, so the name is only checked if there is none.
    if items.is_empty() {
        find_type(state, name)?;
    }
    Ok(list::whole(items))
}

fn seat_day(state: &State, day: Day, stats: &SeatDay, is_bound: bool) -> schema::SeatDay {
    let was_measured_all_day = true;
    schema::SeatDay {
        day: day.into(),
        state: Some(day_state::of_measured(state, day, was_measured_all_day)),
        count: stats.count,
        peak_used: stats.peak_held,
        peak_seats: is_bound.then_some(stats.peak_workers),
        peak_workers: stats.peak_workers,
        peak_waiting: stats.peak_waiting,
        granted: stats.granted,
        queued: stats.queued,
        served: stats.served,
        unserved: stats.unserved,
        denied: BTreeMap::from([
            ("no_seats".into(), stats.no_seats),
            ("no_workers".into(), stats.no_workers),
            ("expired".into(), stats.expired),
            ("by_rule".into(), stats.by_rule),
        ]),
        true_denials: stats.true_denials(),
        ended: BTreeMap::from([
            ("returned".into(), stats.returned),
            ("lease_ended".into(), stats.lease_ended),
            ("taken_away".into(), stats.taken_away),
        ]),
        borrowed: stats.borrowed,
        held_ms: stats.held_ms,
        waited_ms: stats.waited_ms,
    }
}

/// The seat type that a request names, if any.
pub(super) fn requested_type(name: Option<String>) -> Option<Name> {
    name.filter(|name| !name.is_empty()).map(Name::from)
}

/// Starts a finding about a seat type. The more jobs wait, the worse it is.
pub(in crate::native) fn fact(state: &State, kind: &'static Kind, name: &str) -> Fact {
    Fact::new(kind, schema::Topic::Seats).about(name).ranked(state.seats.tally(name).waiting)
}
