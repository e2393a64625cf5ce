//! Finds the display name of a record's subject, for use in record lists and searches.

use super::slaves::label;
use crate::domain::command::CommandKind;
use crate::domain::engine::record::{Outcome, Record};
use crate::domain::event::Event;
use crate::domain::job::JobEvent;
use crate::domain::license::LicenseId;
use crate::domain::name::{from_hex, hex};
use crate::domain::seat::event::SeatEvent;
use crate::domain::state::State;

/// Returns the name of the pool, user or other thing that a record is mainly about. Labels are those of `state`.
#[must_use]
pub fn about(record: &Record, state: &State) -> Option<String> {
    match &record.outcome {
        // A move ends with the pool that the slaves go to.
        Outcome::Done(events) if record.kind == CommandKind::MoveSlaves => of_event(events.last()?, state),
        Outcome::Done(events) => events.iter().find_map(|event| of_event(event, state)),
        Outcome::Counted(batch) => batch.reports().first().map(|counted| label(state, counted.report.slave).to_owned()),
        Outcome::Refused(_) => {
            let asked = &record.details.as_ref()?.refused_request.as_ref()?.object;
            let name = from_hex(asked).map_or_else(|| label(state, asked).to_owned(), |id| license(state, &id));
            Some(name).filter(|name| !name.is_empty())
        }
        Outcome::Repeated { .. } => None,
    }
}

/// Returns a license's label if it is installed, or a prefix of its id otherwise.
fn license(state: &State, id: &LicenseId) -> String {
    state.licensing.licenses.get(id).map_or_else(|| hex(&id[..6]), |license| license.label.to_string())
}

fn of_event(event: &Event, state: &State) -> Option<String> {
    let name: &str = match event {
        Event::ClusterInitialized { name, .. }
        | Event::KeyDistrusted { key: name }
        | Event::GroupActivated { group: name }
        | Event::PoolCreated { name, .. }
        | Event::PoolEdited { name, .. }
        | Event::PoolOwnerSet { pool: name, .. }
        | Event::PoolDeleted { name }
        | Event::UserPut { name, .. }
        | Event::UserBound { name, .. }
        | Event::UserDeleted { name }
        | Event::UserUnlocked { name }
        | Event::LockedOut { user: name, .. }
        | Event::RolePut { name, .. }
        | Event::RoleDeleted { name }
        | Event::UserGroupPut { name, .. }
        | Event::UserGroupMembers { name, .. }
        | Event::UserGroupDeleted { name }
        | Event::SlaveEdited { label: name, .. }
        | Event::Seat(
            SeatEvent::Reserved { seat_type: name, .. }
            | SeatEvent::RulesSet { seat_type: name, .. }
            | SeatEvent::Bound { seat_type: name, .. }
            | SeatEvent::Unbound { seat_type: name }
            | SeatEvent::ReservationsNamed { seat_type: name, .. }
            | SeatEvent::CountExpired { seat_type: name },
        ) => name,
        Event::Oidc(event) => event.object(),
        Event::UsageAdjusted(adjustment) => &adjustment.pool_name,
        Event::Gate(event) => event.object()?,
        Event::Source(event) => event.source(),
        Event::KeyTrusted { key } => &key.label,
        Event::LicenseInstalled { license } => &license.label,
        Event::TokenPut { token } => &token.user,
        Event::NodeJoined { address, .. } => &address.name,
        Event::PolicySet { policy, .. } => policy.name(),
        Event::Seat(SeatEvent::Taken { session, .. }) => &session.seat_type,
        Event::Seat(SeatEvent::Queued { entry }) => &entry.seat_type,
        Event::Job(JobEvent::Asked { job }) => &job.seat_type,
        Event::ReportCounted(report) => label(state, &report.slave),
        Event::SlaveForgotten { slave } => label(state, slave),
        Event::LicenseRemoved { license: id }
        | Event::LicenseStarted { license: id }
        | Event::LicenseExpired { license: id }
        | Event::LicenseRevoked { license: id, .. } => return Some(license(state, id)),
        Event::Seat(SeatEvent::Ended { ids, .. }) => return ids.first().map(|id| format!("seat {id}")),
        Event::DayClosed(closed) => return Some(closed.day.to_string()),
        _without_name => return None,
    };
    Some(name.to_owned())
}
