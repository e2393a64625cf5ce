//! Finds the name that a list of journal records shows next to each record, such as `shop` for the creation of pool
//! `shop`.
//!
//! A record holds the outcome of one write: its events, a batch of usage reports, a refusal, or a reference to the
//! earlier write that it repeats. Licenses and slaves are recorded by id, and are shown by their label.

use hex::FromHex as _;

use crate::domain::command::CommandKind;
use crate::domain::engine::record::{Outcome, Record};
use crate::domain::event::Event;
use crate::domain::license::LicenseId;
use crate::domain::objects::{Object, Relation};
use crate::domain::state::State;
use crate::projection::slave::label;

/// Returns the name of the pool, user or other thing that a record is mainly about. Labels are those of `state`.
#[must_use]
pub fn subject_name(record: &Record, state: &State) -> Option<String> {
    match &record.outcome {
        // Moving slaves can edit several pools. The last event is about the destination, which is the one to show.
        Outcome::Done(events) if record.kind == CommandKind::MoveSlaves => event_subject(events.last()?, state),
        Outcome::Done(events) => events.iter().find_map(|event| event_subject(event, state)),
        Outcome::Counted(batch) => batch.reports().first().map(|counted| label(state, counted.report.slave).to_owned()),
        Outcome::Refused(_) => {
            // A refusal has no events, so the name comes from the request. It may be the id of a license or a slave.
            let object = &record.details.as_ref()?.refused_request.as_ref()?.object;
            let name = match LicenseId::from_hex(object.as_str()) {
                Ok(id) => license_name(state, &id),
                Err(_) => label(state, object).to_owned(),
            };
            (!name.is_empty()).then_some(name)
        }
        Outcome::Repeated { .. } => None,
    }
}

/// Returns the licenses that a record's events are about. A replacement begins with the new one, but a removal begins
/// with the removed one, even if a built-in license takes its place.
#[must_use]
pub fn license_ids(record: &Record) -> Vec<LicenseId> {
    let Outcome::Done(events) = &record.outcome else { return Vec::new() };
    let is_removal = matches!(record.kind, CommandKind::RemoveLicense | CommandKind::RevokeLicense);

    let mut ids = Vec::new();
    for event in events {
        match event {
            Event::LicenseInstalled { license } => ids.insert(if is_removal { ids.len() } else { 0 }, license.id),
            Event::LicenseRemoved { license }
            | Event::LicenseStarted { license }
            | Event::LicenseExpired { license }
            | Event::AcceptanceWithdrawn { license }
            | Event::LicenseRevoked { license, .. } => ids.push(*license),
            Event::ExpiryAccepted { license, .. } if !ids.contains(license) => ids.push(*license),
            _other => {}
        }
    }
    ids
}

/// Returns a license's label if it is installed, or a prefix of its id otherwise.
fn license_name(state: &State, id: &LicenseId) -> String {
    state.licensing.licenses.get(id).map_or_else(|| hex::encode(&id[..6]), |license| license.label.to_string())
}

/// Returns the name of an event's main object. An event lists the objects that it concerns, and its main object, if it
/// has one, comes first.
fn event_subject(event: &Event, state: &State) -> Option<String> {
    let (relation, object) = *event.objects().first()?;
    if relation != Relation::Main {
        return None;
    }

    match object {
        Object::Cluster(name)
        | Object::Label(name)
        | Object::Key(name)
        | Object::LicenseGroup(name)
        | Object::Stack(name)
        | Object::Pool(name)
        | Object::Host(name)
        | Object::Source(name)
        | Object::User(name)
        | Object::Role(name)
        | Object::UserGroup(name)
        | Object::Provider(name)
        | Object::SeatType(name)
        | Object::Jobs(name)
        | Object::NewSeat(_, name) => Some(name.as_str().to_owned()),
        Object::Slave(id) => Some(label(state, id).to_owned()),
        Object::License(id) => Some(license_name(state, id)),
        Object::Policy(policy) => Some(policy.name().to_owned()),
        Object::Day(day) => Some(day.to_string()),
        Object::Seat(id) => Some(format!("seat {id}")),
        Object::Node(_)
        | Object::PoolUid(_)
        | Object::PoolMembers(_)
        | Object::OverQuota(_)
        | Object::Users(_)
        | Object::AllNodes
        | Object::AllStacks
        | Object::AllSeatTypes
        | Object::LicensedAccounts => None,
    }
}
