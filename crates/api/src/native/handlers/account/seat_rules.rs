//! Tells the caller what the deletion of a user or group does to the seat rules that name it.

use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::seat::event::SeatEvent;
use quartermaster_core::domain::seat::rules::Principal;
use quartermaster_core::projection::seat::mentions;
use quartermaster_replica::Reply;

use crate::response::Response;

/// Adds a warning for each seat type that nobody may use any more, and one for the rules that stay.
pub(super) fn warn(mut response: Response, reply: &Reply, deleted: &Principal) -> Response {
    for event in reply.outcome.events().iter() {
        if let Event::Seat(SeatEvent::RulesSet { seat_type, rules }) = event
            && rules.allow.as_ref().is_some_and(|allow| allow.is_empty())
        {
            let text = format!("this change empties the allow list of {seat_type}, so nobody may take its seats");
            response = response.with_warning(&text);
        }
    }

    let staying =
        mentions(&reply.view.state, deleted).into_iter().map(|(seat_type, kind)| format!("{seat_type}: {kind}"));
    let staying: Vec<String> = staying.collect();
    if staying.is_empty() {
        return response;
    }
    response
        .with_warning(&format!("these seat rules stay, and will apply to any new {deleted}: {}", staying.join(", ")))
}
