//! Tells the caller how many seats end with a change of an account.

use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::seat::event::SeatEvent;
use quartermaster_types::quantity::counted;

use crate::response::Response;

/// Adds a warning if the outcome ends seats or queue positions.
///
/// The numbers come from the record, so they also hold for a dry run and a repeated request. Before rules version 11,
/// a record names only the queue positions.
pub(super) fn warn(response: Response, outcome: &Outcome) -> Response {
    let Outcome::Done(events) = outcome else { return response };

    let mut parts = Vec::new();
    for (index, event) in events.iter().enumerate() {
        let Event::Seat(SeatEvent::Ended { ids, .. }) = event else { continue };
        // The same kind of event ends seats and queue positions. Only held seats have tokens, so the event is about
        // seats if the next one ends tokens.
        let has_tokens = matches!(events.get(index + 1), Some(Event::TokensEnded { .. }));
        parts.push(counted(ids.len() as u64, if has_tokens { "seat" } else { "queue position" }));
    }

    if parts.is_empty() {
        return response;
    }
    response.with_warning(&format!("this change ends {} of the user", parts.join(" and ")))
}
