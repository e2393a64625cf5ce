//! Matches records against the name of an object, for searches of the journal.
//!
//! The user gives only a name, as in `journal tail --object shop`, and not what kind of object it is. Records often
//! refer to objects by an id or a number instead. [`Subject::new`] therefore looks up everything that the name could
//! stand for, and a record matches if it refers to any of that.

use hex::FromHex as _;

use crate::domain::command::CommandKind;
use crate::domain::engine::record::{Outcome, Record};
use crate::domain::event::Event;
use crate::domain::license::LicenseId;
use crate::domain::name::Name;
use crate::domain::objects::{Object, Relation};
use crate::domain::pool::PoolUid;
use crate::domain::slave::pattern;
use crate::domain::slave::spelling::known_as;
use crate::domain::state::State;
use crate::domain::stored::words::Word;
use crate::projection::license::name::display_name;

/// Minimum number of digits that identify a license, which is how many a warning shows.
const MIN_ID_DIGITS: usize = 8;

/// A name, and the other ways in which records refer to the object with that name.
#[derive(Debug, Clone)]
pub struct Subject {
    name: Name,
    /// The name in the spelling that the cluster uses for the slave.
    slave: Name,
    /// True if the name is a known slave, or a pattern such as `web-*`. Only then is it compared with the patterns that
    /// pools list, so that a search for the user `web-admin` does not find the pool of `web-*`.
    is_slave: bool,
    /// The name as the number of a session.
    session: Option<u64>,
    node: Option<u64>,
    licenses: Vec<LicenseId>,
    pools: Vec<PoolUid>,
    /// The patterns of the pool with this name.
    patterns: Vec<Name>,
}

impl Subject {
    /// Creates a subject for any object with this name. Licenses and slaves match by id or by label.
    #[must_use]
    pub fn new(state: &State, name: &str) -> Subject {
        let labelled =
            state.licensing.licenses.values().filter(|license| license.label == name || display_name(license) == name);
        let node = state.nodes.by_id.iter().rev().find(|(_, node)| node.address.name == name).map(|(id, _)| *id);
        let id = known_as(state, name);
        let slave = state.slaves.get(&id).or_else(|| state.slaves.values().find(|slave| slave.label == name));
        let members = state.pools.by_name.get(name).into_iter().flat_map(|pool| &pool.members.named);

        Subject {
            patterns: members.filter(|member| pattern::prefix(member).is_some()).cloned().collect(),
            name: name.into(),
            is_slave: slave.is_some() || id.ends_with('*'),
            slave: slave.map_or_else(|| id.clone(), |slave| slave.id.clone()),
            session: name.parse().ok(),
            node,
            licenses: labelled.map(|license| license.id).chain(LicenseId::from_hex(name).ok()).collect(),
            pools: state.pools.histories.iter().filter(|(_, pool)| pool.name == name).map(|(uid, _)| *uid).collect(),
        }
    }

    /// Returns true if this text refers to the subject.
    #[must_use]
    pub fn is(&self, text: &str) -> bool {
        self.name == text || self.slave == text || LicenseId::from_hex(text).is_ok_and(|id| self.licenses.contains(&id))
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
            Outcome::Done(events) if record.kind == CommandKind::MoveSlaves && self.may_lose_slaves(events) => true,
            Outcome::Done(events) => events.iter().any(|event| self.is_in_event(event)),
            Outcome::Counted(batch) => batch
                .reports()
                .iter()
                .any(|counted| self.is_in_report(counted.report.slave, counted.pool, &counted.stack)),
            Outcome::Refused(_) => record.details.iter().flat_map(|details| &details.refused_request).any(|request| {
                self.is(&request.object)
                    || request.numbers.iter().any(|(field, id)| *field == Word::SESSION && self.is_session(*id))
            }),
            Outcome::Repeated { .. } => false,
        }
    }

    /// Returns true if a move may have taken a slave from one of the subject's patterns. That does not edit the subject, and
    /// the record has only the destination's whole list.
    fn may_lose_slaves(&self, events: &[Event]) -> bool {
        let Some(Event::PoolEdited { members, .. }) = events.last() else { return false };
        self.patterns.iter().any(|own| members.named.iter().any(|member| pattern::matches(own, member)))
    }

    fn is_session(&self, id: u64) -> bool {
        self.session == Some(id)
    }

    /// Returns true if the subject is a usage report's slave, pool or stack. This avoids building the list of
    /// `Event::objects`, because reports make up most of the journal.
    fn is_in_report(&self, slave: &str, pool: Option<PoolUid>, stack: &str) -> bool {
        self.is(slave) || self.is(stack) || pool.is_some_and(|uid| self.pools.contains(&uid))
    }

    fn is_in_event(&self, event: &Event) -> bool {
        if let Event::ReportCounted(report) = event {
            return self.is_in_report(&report.slave, report.pool, &report.stack);
        }

        // A `Context` object is only background for the event's explanation, so it does not count as a match.
        event.objects().iter().any(|(relation, object)| *relation != Relation::Context && self.is_object(*object))
    }

    fn is_object(&self, object: Object<'_>) -> bool {
        match object {
            Object::Label(name)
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
            | Object::Slave(name) => self.is(name),
            Object::Node(id) => self.node == Some(id),
            Object::Policy(policy) => self.is(policy.name()),
            Object::License(id) => {
                self.licenses.contains(id)
                    || (self.name.len() >= MIN_ID_DIGITS && hex::encode(id).starts_with(&*self.name))
            }
            Object::PoolUid(uid) => self.pools.contains(&uid),
            Object::PoolMembers(members) => {
                members.named.contains(&self.slave)
                    || (self.is_slave && members.named.iter().any(|member| pattern::matches(member, &self.slave)))
            }
            Object::OverQuota(totals) => {
                let pools = self.pools.iter().filter_map(|uid| totals.pools.get(uid));
                pools.chain(totals.stacks.get(&self.name)).any(|used| used.is_over())
            }
            Object::Users(names) => names.contains(&self.name),
            Object::Seat(id) => self.is_session(id),
            Object::NewSeat(id, seat_type) => self.is_session(id) || self.is(seat_type),
            Object::Cluster(_)
            | Object::Day(_)
            | Object::AllNodes
            | Object::AllStacks
            | Object::AllSeatTypes
            | Object::LicensedAccounts => false,
        }
    }
}
