//! Views of seat types, sessions and queues. All data in one response comes from one state.

use crate::domain::accounting::settlement::Days;
use crate::domain::license::entitlement::Entitlement;
use crate::domain::name::Name;
use crate::domain::seat::binding::BoundType;
use crate::domain::seat::history::SeatDay;
use crate::domain::seat::queue::WaitReason;
use crate::domain::seat::rules::Principal;
use crate::domain::seat::state::{Reservation, Tally};
use crate::domain::seat::types::SeatType;
use crate::domain::seat::{QueueEntry, Session, available, queue};
use crate::domain::state::State;
use crate::domain::time::Day;

/// A seat type and how much of it is in use.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TypeView<'a> {
    /// The type, with the seats and workers that all of its licenses grant together.
    pub seat_type: &'a SeatType,
    /// The current use.
    pub tally: Tally,
    /// The type's binding and last reading, if it is bound.
    pub bound: Option<&'a BoundType>,
    /// Seats that sessions hold. A session of a bound type holds one for each of its workers.
    pub used: u64,
    /// Seats that nobody holds. This is the licensed count minus the held seats, but at least 0. For a
    /// bound type, these are the seats that can be granted now.
    pub free: u64,
    /// Seats that a new job could get now; see [`available`].
    pub available: u64,
    /// Workers that nobody holds.
    pub free_workers: u64,
    /// The estimated wait of the next client to join the queue, if known.
    pub estimate_ms: Option<u64>,
}

/// The free seats of a type that has none available to a new job, and what they are kept for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct IdleSeats<'a> {
    /// See [`TypeView::free`]. It is at least 1.
    pub free: u64,
    /// How many of those are reserved.
    pub reserved: u64,
    /// The owner of the reserved seats, if there is only one.
    pub owner: Option<&'a Principal>,
    /// The request that the other free seats are kept for. Without one, they lack workers.
    pub kept_for: Option<&'a QueueEntry>,
    pub obstacle: Obstacle,
}

/// What has to change before a job can use the [`IdleSeats`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Obstacle {
    /// Too many of them are reserved.
    Reservations,
    /// A waiting job would start if the request with this id were removed.
    Request(u64),
    /// Too few seats or workers are free, as is normal for a busy type whose jobs need several.
    Shortage,
}

/// A session or a queue entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SeatView<'a> {
    /// A held seat.
    Session(&'a Session),
    /// A queue entry, and its expected wait.
    QueueEntry {
        entry: &'a QueueEntry,
        /// The position in the queue, starting at 1.
        position: u64,
        /// The estimated wait, if known.
        estimate_ms: Option<u64>,
        reason: WaitReason,
    },
}

/// Returns all types, sorted by name. A checkout that names no type tries them in the same order.
pub fn types(state: &State) -> impl Iterator<Item = TypeView<'_>> {
    state.seats.types.values().map(move |seat_type| view(state, seat_type))
}

/// Returns the seat type with this name.
#[must_use]
pub fn of_type<'a>(state: &'a State, seat_type: &str) -> Option<TypeView<'a>> {
    state.seats.types.get(seat_type).map(|seat_type| view(state, seat_type))
}

fn view<'a>(state: &'a State, seat_type: &'a SeatType) -> TypeView<'a> {
    let tally = state.seats.tally(&seat_type.name);
    let view = TypeView {
        seat_type,
        tally,
        bound: state.seats.bindings.types.get(&seat_type.name),
        used: tally.held,
        free: seat_type.count.saturating_sub(tally.held),
        available: available(&state.seats, seat_type, state.now),
        free_workers: seat_type.workers.saturating_sub(tally.workers),
        estimate_ms: queue::estimate_ms(
            &state.seats,
            &seat_type.name,
            queue::next_position(&state.seats, &seat_type.name),
        ),
    };
    if view.bound.is_none() {
        return view;
    }

    // For a bound type, show the other server's seats, which are counted as workers.
    let free = state.seats.free_bound_workers(&seat_type.name, state.now);
    TypeView { used: tally.workers, free, free_workers: free, ..view }
}

/// Explains why a type has no seat available. Returns `None` if it is simply full.
#[must_use]
pub fn idle_seats<'a>(state: &'a State, seat_type: &'a SeatType) -> Option<IdleSeats<'a>> {
    let TypeView { free, free_workers, tally, .. } = view(state, seat_type);
    if free == 0 {
        return None;
    }

    let mut unused = reservations(state, &seat_type.name).filter(|(_, reservation)| reservation.left() > 0);
    let owner = match (unused.next(), unused.next()) {
        (Some((owner, _)), None) => Some(owner),
        _ => None,
    };

    // If the workers suffice for no job at all, removing the first request would not help the others.
    let lacks_workers = free_workers < seat_type.min_workers();
    let kept_for = if lacks_workers { None } else { queue::head(&state.seats, &seat_type.name, state.now) };

    let reserved = tally.held_back.min(free);
    let needs_reserved = |entry| queue::wait_reason(&state.seats, entry, state.now) == WaitReason::Reservation;
    let obstacle = match kept_for {
        _ if reserved == free => Obstacle::Reservations,
        Some(entry) if queue::blocks_next_job(state, entry) => Obstacle::Request(entry.id),
        Some(entry) if needs_reserved(entry) => Obstacle::Reservations,
        Some(_) | None => Obstacle::Shortage,
    };
    Some(IdleSeats { free, reserved, owner, kept_for, obstacle })
}

/// Returns a session or queue entry by its id.
#[must_use]
pub fn seat(state: &State, id: u64) -> Option<SeatView<'_>> {
    let session = state.seats.sessions.get(&id).map(|session| SeatView::Session(session));
    session.or_else(|| state.seats.queue_entries.get(&id).map(|found| queue_entry(state, found)))
}

/// Returns a queue entry with its position, and the reason for its wait.
#[must_use]
pub fn queue_entry<'a>(state: &'a State, entry: &'a QueueEntry) -> SeatView<'a> {
    let position = queue::position(&state.seats, entry);
    let reason = queue::wait_reason(&state.seats, entry, state.now);

    // Other jobs overtake this one, so the rate at which seats are returned does not predict its wait.
    let is_overtaken = matches!(reason, WaitReason::NotAllowed | WaitReason::Limit(_) | WaitReason::TooLarge);
    let estimate_ms = if is_overtaken { None } else { queue::estimate_ms(&state.seats, &entry.seat_type, position) };
    SeatView::QueueEntry { entry, position, estimate_ms, reason }
}

/// Returns a type's reservations.
pub fn reservations<'a>(state: &'a State, seat_type: &Name) -> impl Iterator<Item = (&'a Principal, Reservation)> + 'a {
    state.seats.reservations_of(seat_type)
}

/// Returns a type's statistics for the days of a period, oldest first. Since rules version 8, this includes the days on
/// which the type was licensed but not used.
pub fn days<'a>(state: &'a State, seat_type: &'a Name, period: Days) -> impl Iterator<Item = (Day, SeatDay)> + 'a {
    period.recent_days(state).filter_map(move |day| {
        // Statistics are only stored for days with activity. An idle day gets an entry with only its licensed count.
        let active = state.seats.days.get(&(day, seat_type.clone())).copied();
        let idle = |count| (count > 0).then_some(SeatDay { count, ..SeatDay::default() });

        let statistics = if state.seats.bindings.is_external(seat_type) {
            // The seats of a bound type belong to another license server, so it has no licensed count.
            active
        } else if day == state.calendar.today && state.rules.covers_last_day() {
            // Today's count is not stored until midnight, so it comes from the licenses. Since rules version 7
            // (`covers_last_day`), that includes those that expired earlier today.
            let count = Entitlement::today(state).seats().remove(seat_type).unwrap_or(0);
            match active {
                Some(statistics) => Some(SeatDay { count, ..statistics }),
                None if state.rules.keeps_accounting() => idle(count),
                None => None,
            }
        } else {
            active.or_else(|| {
                let archived = state.accounting.seats.on(day).last()?;
                idle(archived.types.get(seat_type)?.licensed)
            })
        };

        Some((day, statistics?))
    })
}

/// Returns the seat type and the kind of each rule, limit or reservation that names a user or group.
#[must_use]
pub fn mentions<'a>(state: &'a State, principal: &Principal) -> Vec<(&'a Name, &'static str)> {
    let mut mentions = Vec::new();
    for (seat_type, rules) in &state.seats.rules {
        let lists = [
            ("allow", rules.allow.as_ref().is_some_and(|allow| allow.contains(principal))),
            ("deny", rules.deny.contains(principal)),
            ("priority", rules.priorities.contains_key(principal)),
        ];
        mentions.extend(lists.into_iter().filter(|(_, is_named)| *is_named).map(|(kind, _)| (seat_type, kind)));
    }

    for seat_type in state.seats.types.keys() {
        if state.seats.sharing.limit_of(seat_type, principal).is_some() {
            mentions.push((seat_type, "limit"));
        }
    }

    for ((seat_type, holder), reservation) in &state.seats.reservations {
        if holder == principal && reservation.seats > 0 {
            mentions.push((seat_type, "reservation"));
        }
    }
    mentions
}
