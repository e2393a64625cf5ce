//! Counts the seat checkouts that this node has handled, in any API.

use ::metrics::counter;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_core::domain::seat::history::refused_type;
use quartermaster_replica::{Consistency, metrics};

use crate::Context;
use crate::error::ApiError;
use crate::request::Head;

pub(crate) fn count_grant(head: &Head, seat_type: &str) {
    count(head, seat_type, "granted", "ok");
}

/// Counts a failed checkout. Only existing seat types get their own series, because clients can send any name.
pub(crate) async fn count_failure(cx: &Context, head: &Head, requested: Option<&Name>, error: &ApiError) {
    let (result, reason) = match error {
        ApiError::Refused(
            Refusal::NoSeatLeft { .. } | Refusal::ConcurrentUsers { .. } | Refusal::ReadingStale { .. },
        ) => ("denied", "no_seats"),
        ApiError::Refused(Refusal::NoWorkersLeft { .. }) => ("denied", "no_workers"),
        ApiError::Refused(Refusal::SeatTypeExpired { .. }) => ("denied", "expired"),
        ApiError::Refused(Refusal::NoSuchSeatType { .. }) => ("denied", "unknown_product"),
        ApiError::Refused(_) => ("denied", "rules"),
        ApiError::Unavailable(_) | ApiError::TooLate { .. } => ("error", "no_quorum"),
        _other => ("error", "other"),
    };

    let Ok(view) = cx.replica.view(Consistency::Stale, head.deadline).await else { return };
    let types = &view.state.seats.types;
    let refused = if let ApiError::Refused(refusal) = error { refused_type(refusal) } else { None };
    let seat_type = match requested.or(refused) {
        Some(seat_type) => types.get(seat_type).map(|kind| &kind.name),
        // If neither the checkout nor its refusal names a type, it is counted under the first type by name.
        None => types.get_min().map(|(name, _)| name),
    };
    count(head, seat_type.map_or("unknown", |name| name), result, reason);
}

fn count(head: &Head, seat_type: &str, result: &'static str, reason: &'static str) {
    if !head.dry_run {
        counter!(metrics::SEAT_CHECKOUTS, "product" => metrics::label(seat_type), "result" => result, "reason" => reason)
            .increment(1);
    }
}
