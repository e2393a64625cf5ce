//! Matches records against the name of an object, for searches of the journal.

use crate::domain::command::CommandKind;
use crate::domain::engine::record::{Outcome, Record};
use crate::domain::event::Event;
use crate::domain::job::JobEvent;
use crate::domain::license::LicenseId;
use crate::domain::name::{Name, from_hex};
use crate::domain::pool::PoolUid;
use crate::domain::seat::event::SeatEvent;
use crate::domain::slave::pattern;
use crate::domain::slave::spelling::known_as;
use crate::domain::state::State;

/// A name, and the other ways in which records refer to the object with that name.
#[derive(Debug, Clone)]
pub struct Subject {
    name: Name,
    /// The name in the spelling that the cluster uses for the slave.
    slave: Name,
    /// True for a pattern or a slave that has reported. Other objects must not match the patterns of pools.
    is_slave: bool,
    /// The name as the number of a session.
    session: Option<u64>,
    node: Option<u64>,
    licenses: Vec<LicenseId>,
    pools: Vec<PoolUid>,
}

impl Subject {
    /// Creates a subject for any object with this name. Licenses and slaves match by id or by label.
    #[must_use]
    pub fn new(state: &State, name: &str) -> Subject {
        let labelled = state.licensing.licenses.values().filter(|license| license.label == name);
        let node = state.nodes.by_id.iter().rev().find(|(_, node)| node.address.name == name).map(|(id, _)| *id);
        let (id, labelled_slave) = (known_as(state, name), || state.slaves.values().find(|slave| slave.label == name));
        let slave = state.slaves.get(&id).or_else(labelled_slave);
        Subject {
            name: name.into(),
            is_slave: slave.is_some() || id.ends_with('*'),
            slave: slave.map_or_else(|| id.clone(), |slave| slave.id.clone()),
            session: name.parse().ok(),
            node,
            licenses: labelled.map(|license| license.id).chain(from_hex(name)).collect(),
            pools: state.pools.histories.iter().filter(|(_, pool)| pool.name == name).map(|(uid, _)| *uid).collect(),
        }
    }

    /// Returns true if this text refers to the subject.
    #[must_use]
    pub fn is(&self, text: &str) -> bool {
        self.name == text || self.slave == text || from_hex(text).is_some_and(|id| self.licenses.contains(&id))
    }

    /// Returns true if a record's events or its refused request refer to the subject. A user also matches the records
    /// about their seats.
    #[must_use]
    pub fn is_in(&self, record: &Record) -> bool {
        use CommandKind::{BorrowSeat, ClaimSeat, KeepSeat, ReturnSeat, TakeSeat};
        if matches!(record.kind, TakeSeat | KeepSeat | ClaimSeat | BorrowSeat | ReturnSeat)
            && self.is(&record.actor.user)
        {
            return true;
        }
        match &record.outcome {
            Outcome::Done(events) => events.iter().any(|event| self.is_in_event(event)),
            Outcome::Counted(batch) => batch
                .reports()
                .iter()
                .any(|counted| self.is_in_report(counted.report.slave, counted.pool, &counted.stack)),
            Outcome::Refused(_) => record.details.iter().flat_map(|details| &details.refused_request).any(|asked| {
                self.is(&asked.object)
                    || asked.numbers.iter().any(|(what, id)| what == "session" && self.is_session(*id))
            }),
            Outcome::Repeated { .. } => false,
        }
    }

    fn is_session(&self, id: u64) -> bool {
        self.session == Some(id)
    }

    fn is_in_report(&self, slave: &str, pool: Option<PoolUid>, stack: &str) -> bool {
        self.is(slave) || self.is(stack) || pool.is_some_and(|uid| self.pools.contains(&uid))
    }

    fn is_in_event(&self, event: &Event) -> bool {
        match event {
            Event::KeyDistrusted { key: name }
            | Event::WarningsReset { stack: name, .. }
            | Event::GroupActivated { group: name }
            | Event::PoolDeleted { name }
            | Event::SlaveForgotten { slave: name }
            | Event::GapClosed { slave: name, .. }
            | Event::EpochClosed { slave: name, .. }
            | Event::UserPut { name, .. }
            | Event::UserBound { name, .. }
            | Event::UserDeleted { name }
            | Event::UserUnlocked { name }
            | Event::LockedOut { user: name, .. }
            | Event::RolePut { name, .. }
            | Event::RoleDeleted { name }
            | Event::UserGroupPut { name, .. }
            | Event::UserGroupDeleted { name } => self.is(name),
            Event::UsageAdjusted(adjustment) => self.is(&adjustment.pool_name),
            Event::Gate(event) => event.object().is_some_and(|name| self.is(name)),
            Event::Source(event) => self.is(event.source()),
            Event::KeyTrusted { key } => self.is(&key.id) || self.is(&key.label),
            Event::LicenseInstalled { license } => {
                self.licenses.contains(&license.id)
                    || self.is(&license.label)
                    || license.meters().any(|meter| self.is(&meter.stack))
                    || license.seat_grants().any(|grant| self.is(&grant.seat_type))
            }
            Event::LicenseRemoved { license }
            | Event::LicenseStarted { license }
            | Event::LicenseExpired { license }
            | Event::LicenseRevoked { license, .. } => self.licenses.contains(license),
            Event::PoolCreated { name, members, .. } | Event::PoolEdited { name, members, .. } => {
                self.is(name)
                    || members.named.contains(&self.slave)
                    || (self.is_slave && members.named.iter().any(|member| pattern::matches(member, &self.slave)))
            }
            Event::PoolOwnerSet { pool, owner } => self.is(pool) || owner.as_ref().is_some_and(|owner| self.is(owner)),
            Event::ReportCounted(report) => self.is_in_report(&report.slave, report.pool, &report.stack),
            Event::DayClosed(closed) => {
                let pools = self.pools.iter().filter_map(|uid| closed.totals.pools.get(uid));
                pools.chain(closed.totals.stacks.get(&self.name)).any(|used| used.is_over())
            }
            Event::SlaveEdited { slave, label } => self.is(slave) || self.is(label),
            Event::Oidc(event) => self.is(event.object()),
            Event::TokenPut { token } => self.is(&token.user),
            Event::RefusalsCounted(counted) => self.is(&counted.user),
            Event::LocksEnded { locks } => locks.iter().any(|(user, _)| self.is(user)),
            Event::UserGroupMembers { name, joined, left } => {
                self.is(name) || joined.contains(&self.name) || left.contains(&self.name)
            }
            Event::NodeJoined { address, .. } => self.is(&address.name),
            Event::NodeRemoved { node } => self.node == Some(*node),
            Event::PolicySet { policy, .. } => self.is(policy.name()),
            Event::Seat(event) => self.is_in_seat_event(event),
            Event::Job(JobEvent::Asked { job }) => {
                self.is_session(job.session) || self.is(&job.user) || self.is(&job.seat_type)
            }
            _without_names => false,
        }
    }

    fn is_in_seat_event(&self, event: &SeatEvent) -> bool {
        match event {
            SeatEvent::Taken { session, .. } => {
                self.is_session(session.id) || self.is(&session.seat_type) || self.is(&session.user)
            }
            SeatEvent::Queued { entry } => {
                self.is_session(entry.id) || self.is(&entry.seat_type) || self.is(&entry.user)
            }
            SeatEvent::Kept { id, .. }
            | SeatEvent::Finished { id, .. }
            | SeatEvent::Claimed { id, .. }
            | SeatEvent::Borrowed { id, .. } => self.is_session(*id),
            SeatEvent::Ended { ids, .. } => ids.iter().any(|id| self.is_session(*id)),
            SeatEvent::Reserved { seat_type, principal, .. } => self.is(seat_type) || self.is(principal.name()),
            SeatEvent::Bound { seat_type, binding } => self.is(seat_type) || self.is(&binding.source),
            SeatEvent::RulesSet { seat_type, .. }
            | SeatEvent::Unbound { seat_type }
            | SeatEvent::ReservationsNamed { seat_type, .. }
            | SeatEvent::CountExpired { seat_type } => self.is(seat_type),
            SeatEvent::Extended { leases, .. } => leases.iter().any(|(id, _)| self.is_session(*id)),
            // Thousands of readings a day would bury the history of a seat type.
            SeatEvent::Counted { .. } | SeatEvent::Assessed { .. } | SeatEvent::OutageEnded { .. } => false,
        }
    }
}
