//! Converts job events to their API form.

use quartermaster_core::domain::job::{JobEvent, Kind};
use quartermaster_core::domain::time::Moment;

use crate::native::schema::Event;

pub(super) fn event(event: JobEvent) -> Event {
    match event {
        JobEvent::Asked { job } => Event::WorkAsked {
            work: job.id,
            key: job.key.to_string(),
            seat: job.session,
            user: job.user.to_string(),
            r#type: job.seat_type.to_string(),
            kind: kind(job.kind).into(),
            label: job.label.to_string(),
            bytes: job.bytes,
            run_ms: job.run_ms,
            ends: job.ends.and_then(Moment::unless_never),
        },
        JobEvent::Begun { id, ends } => Event::WorkBegun { work: id, ends: ends.into() },
        JobEvent::Ended { id, cancelled } => Event::WorkEnded { work: id, cancelled },
        JobEvent::Forgotten { ids } => Event::WorkForgotten { works: ids },
        JobEvent::Closing { session, ignore_done } => Event::SessionClosing { seat: session, ignore_done },
    }
}

const fn kind(kind: Kind) -> &'static str {
    match kind {
        Kind::Processing => "processing",
        Kind::LegalHold => "legal_hold",
    }
}
