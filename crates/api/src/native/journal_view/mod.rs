//! Converts journal records to their API form, without secrets: passwords and tokens are omitted, and a license's text
//! is replaced by its hash. All matches are exhaustive, so every new variant must be handled here.

#![deny(clippy::wildcard_enum_match_arm)]

mod correction;
mod event;
mod gate;
mod job;
mod notice;
mod oidc;
mod seat;
mod source;

use quartermaster_core::domain::command::Class;
use quartermaster_core::domain::engine::origin::{Origin, RefusedRequest};
use quartermaster_core::domain::engine::record::{Outcome, Record, StoredRecord};
use quartermaster_core::domain::state::State;
use quartermaster_core::projection::journal::about::subject_name;
use quartermaster_presentation::refusal_messages;
use quartermaster_presentation::refusal_messages::RefusalMessage;

use super::schema::{self, JournalRecord, RecordClass, RecordedRefusal};
use super::views::account::credential;

/// Converts a decoded record, taking the names of pools from `state`.
pub fn record(stored: &StoredRecord, record: &Record, state: &State) -> JournalRecord {
    let (events, refused, repeats) = match &record.outcome {
        Outcome::Done(_) | Outcome::Counted(_) => {
            let events = record.outcome.events();
            (events.iter().map(|event| event::event(event.clone(), state)).collect(), None, None)
        }
        Outcome::Refused(refusal) => {
            let RefusalMessage { message, numbers, .. } = refusal_messages::refusal(refusal);
            let refusal = RecordedRefusal { code: numbers.code().into(), message, numbers: numbers.numbers() };
            (Vec::new(), Some(refusal), None)
        }
        Outcome::Repeated { seq } => (Vec::new(), None, Some(*seq)),
    };

    let (credential, token_id) = credential(&record.actor.credential);
    JournalRecord {
        seq: record.seq,
        time: record.at.into(),
        actor: record.actor.user.to_string(),
        credential,
        token_id,
        command: record.kind.name().into(),
        outcome: outcome(&record.outcome),
        events,
        refusal: refused,
        repeats,
        class: match stored.class {
            Class::Audit => RecordClass::Audit,
            Class::Bulk => RecordClass::Bulk,
        },
        origin: record.details.as_ref().map(|details| origin(&details.origin)),
        asked: record.details.as_ref().and_then(|details| details.refused_request.as_ref()).map(refused_request),
        digest: hex::encode(stored.digest),
        explanation: None,
        about: subject_name(record, state),
        display_name: None,
    }
}

pub(super) const fn outcome(outcome: &Outcome) -> schema::Outcome {
    match outcome {
        Outcome::Done(_) | Outcome::Counted(_) => schema::Outcome::Done,
        Outcome::Refused(_) => schema::Outcome::Refused,
        Outcome::Repeated { .. } => schema::Outcome::Repeated,
    }
}

fn origin(origin: &Origin) -> schema::Origin {
    let Origin { request, address, client, reason } = origin;
    schema::Origin {
        request_id: request.to_string(),
        address: address.to_string(),
        client: client.to_string(),
        reason: reason.to_string(),
    }
}

fn refused_request(request: &RefusedRequest) -> schema::Asked {
    let numbers = request.numbers.iter().map(|(name, number)| (name.to_string(), *number)).collect();
    schema::Asked { object: request.object.to_string(), numbers }
}
