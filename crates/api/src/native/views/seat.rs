//! Converts the order and the limits of a seat type's queue, and the reasons for waiting, to their API form.

use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::seat::binding;
use quartermaster_core::domain::seat::queue::{self, WaitReason};
use quartermaster_core::domain::seat::sharing::Order;
use quartermaster_core::domain::state::State;

use crate::native::schema::{self, QueueOrder};

pub(in crate::native) const fn shown_order(order: Order) -> QueueOrder {
    match order {
        Order::Arrival => QueueOrder::Arrival,
        Order::Fair => QueueOrder::Fair,
    }
}

pub(in crate::native) fn shown_limits(state: &State, seat_type: &Name) -> Vec<schema::SeatLimit> {
    let limits = state.seats.sharing.limits_of(seat_type).map(|(principal, tokens)| schema::SeatLimit {
        principal: principal.to_string(),
        tokens,
        used: queue::held_tokens(&state.seats, seat_type, principal),
    });
    limits.collect()
}

pub(in crate::native) fn shown_reason(state: &State, seat_type: &Name, reason: &WaitReason) -> schema::WaitReason {
    match reason {
        WaitReason::NotAllowed => schema::WaitReason::NotAllowed,
        WaitReason::Limit(_) => schema::WaitReason::Limit,
        WaitReason::NoLicense => schema::WaitReason::NoLicense,
        WaitReason::NoReading if is_unlisted(state, seat_type) => schema::WaitReason::NotListed,
        WaitReason::NoReading => schema::WaitReason::NoReading,
        WaitReason::TooLarge => schema::WaitReason::TooLarge,
        WaitReason::OthersAhead => schema::WaitReason::OthersAhead,
        WaitReason::NextReading => schema::WaitReason::NextReading,
        WaitReason::Reservation => schema::WaitReason::Reservation,
        WaitReason::InUse => schema::WaitReason::InUse,
    }
}

/// Returns true if the source of a bound type is being read, but its last reading lacks the type's feature.
fn is_unlisted(state: &State, seat_type: &Name) -> bool {
    let Some(bound) = state.seats.bindings.types.get(seat_type) else { return false };
    let Some(source) = state.sources.get(&bound.binding.source) else { return false };
    let Some(read) = source.read.filter(|read| state.now < read.plus_ms(binding::MAX_INTERVAL_MS)) else {
        return false;
    };
    // `read` is the time of the source's last reading, and `series.at` that of the last one that included the feature.
    source.problem.is_empty() && source.series.get(&bound.binding.feature).is_none_or(|series| series.at < read)
}
