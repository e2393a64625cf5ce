//! Converts seat events to their API form. Tokens appear only as ids. All matches are exhaustive, so every new event
//! must be handled here.

#![deny(clippy::wildcard_enum_match_arm)]

use quartermaster_core::domain::seat::event::SeatEvent;
use quartermaster_core::domain::seat::evidence::Ending;
use quartermaster_core::domain::seat::{QueueEntry, Session};

use crate::native::schema::Event;
use crate::native::views::seat::shown_order;

pub(super) fn event(event: SeatEvent) -> Event {
    match event {
        SeatEvent::Taken { session, .. } => taken(&session),
        SeatEvent::Queued { entry } => queued(&entry),
        SeatEvent::Kept { id, until } => Event::SeatKept { seat: id, until: until.into() },
        SeatEvent::Claimed { id, token, version, until, .. } => {
            Event::SeatClaimed { seat: id, token_id: token, token_version: version, until: until.into() }
        }
        SeatEvent::Ended { ids, cause } => Event::SeatsEnded { seats: ids, cause: cause.name().into() },
        SeatEvent::OutageEnded { began, ended } => Event::OutageEnded { began: began.into(), ended: ended.into() },
        SeatEvent::Extended { leases, .. } => {
            Event::SeatsExtended { seats: leases.iter().map(|(id, _)| *id).collect() }
        }
        SeatEvent::Borrowed { id, until } => Event::SeatBorrowed { seat: id, until: until.unless_never() },
        SeatEvent::Reserved { seat_type, principal, seats } => {
            Event::SeatsReserved { r#type: seat_type.into(), r#for: principal.to_string(), seats }
        }
        SeatEvent::RulesSet { seat_type, rules } => Event::SeatRulesSet {
            r#type: seat_type.into(),
            rules: quartermaster_presentation::convert::seat_rules(&rules),
        },
        SeatEvent::Bound { seat_type, binding } => Event::SeatTypeBound {
            r#type: seat_type.into(),
            source: binding.source.into(),
            feature: binding.feature.into(),
            spare: binding.spare,
        },
        SeatEvent::Unbound { seat_type } => Event::SeatTypeUnbound { r#type: seat_type.into() },
        SeatEvent::Counted { seat_type, count } | SeatEvent::Assessed { seat_type, count, .. } => Event::SeatsCounted {
            r#type: seat_type.into(),
            issued: count.issued,
            outside: count.outside,
            unmatched: count.unmatched,
            until: count.until.into(),
        },
        SeatEvent::OrderSet { seat_type, order } => {
            Event::SeatOrderSet { r#type: seat_type.into(), order: shown_order(order) }
        }
        SeatEvent::LimitSet { seat_type, principal, tokens } => {
            Event::SeatLimitSet { r#type: seat_type.into(), r#for: principal.to_string(), tokens }
        }
        SeatEvent::Chosen { id } => Event::SeatChosen { seat: id },
        SeatEvent::Dismissed { seat_type, users, entries, cause } => Event::SeatsDismissed {
            r#type: seat_type.into(),
            users: users.into_iter().map(String::from).collect(),
            entries,
            cause: cause.name().into(),
        },
        SeatEvent::LeaseShortened { id } => Event::SeatLeaseShortened { seat: id },
        SeatEvent::Finished { id, ending: Ending::Unused } => Event::SeatReturnedUnused { seat: id },
        SeatEvent::Finished { id, ending } => {
            Event::SeatJobFinished { seat: id, succeeded: ending == Ending::Succeeded }
        }
        SeatEvent::ReservationsNamed { seat_type, reservations } => Event::SeatReservationsNamed {
            r#type: seat_type.into(),
            reservations: reservations.into_iter().map(String::from).collect(),
        },
        SeatEvent::CountExpired { seat_type } => Event::SeatCountExpired { r#type: seat_type.into() },
    }
}

fn taken(session: &Session) -> Event {
    Event::SeatTaken {
        seat: session.id,
        r#type: session.seat_type.to_string(),
        user: session.user.to_string(),
        address: session.address.to_string(),
        client: session.client.to_string(),
        workers: session.workers,
        reservation: session.reservation.as_ref().map(ToString::to_string),
        waited_ms: session.waited_ms,
        token_id: session.token,
        until: session.ends.into(),
    }
}

fn queued(entry: &QueueEntry) -> Event {
    Event::SeatQueued {
        seat: entry.id,
        r#type: entry.seat_type.to_string(),
        user: entry.user.to_string(),
        address: entry.address.to_string(),
        client: entry.client.to_string(),
        workers: entry.need.most,
        // The queue sorts by rank, which is the inverted priority.
        priority: u8::MAX - entry.rank,
        until: entry.ends.into(),
    }
}
