//! Lists the objects that each event concerns. The names in record lists, journal searches and explanations are all
//! derived from this list. It is not stored, so it can change without a new rules version.

use std::collections::BTreeSet;

use smallvec::SmallVec;

use self::Relation::{Affected, Context, Main, Mentioned};
use super::account::oidc::OidcEvent;
use super::accounting::correction::UsageCorrected;
use super::accounting::notice::NoticeEvent;
use super::cluster::backup::BackupEvent;
use super::cluster::policy::Policy;
use super::event::{DayTotals, Event, ReportCounted};
use super::gate::GateEvent;
use super::job::JobEvent;
use super::license::{License, LicenseId};
use super::name::{Name, SlaveId};
use super::pool::{Members, PoolUid};
use super::seat::event::SeatEvent;
use super::seat::rules::Principal;
use super::source::SourceEvent;
use super::time::Day;

/// The objects of one event. Most events have so few that a search does not allocate.
pub type Objects<'a> = SmallVec<(Relation, Object<'a>), 3>;

/// Describes how an event concerns an object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Relation {
    /// The event is chiefly about this object. Record lists show its name, a search for it finds the event, and the
    /// event's explanation shows it.
    Main,
    /// A search for the object finds the event, and the event's explanation shows the object.
    Affected,
    /// A search for the object finds the event, but the explanation omits the object.
    Mentioned,
    /// The explanation shows the object, but a search for it does not find the event.
    Context,
}

/// An object or a collection, in the form in which an event refers to it.
#[derive(Debug, Clone, Copy)]
pub enum Object<'a> {
    Cluster(&'a Name),
    Node(u64),
    Policy(Policy),
    Day(Day),
    /// The display name that the event gives to another of its objects.
    Label(&'a Name),
    Key(&'a Name),
    License(&'a LicenseId),
    LicenseGroup(&'a Name),
    Stack(&'a Name),
    Pool(&'a Name),
    PoolUid(PoolUid),
    /// The slaves and patterns that a pool names.
    PoolMembers(&'a Members),
    /// The pools and stacks that exceeded their quota on a day.
    OverQuota(&'a DayTotals),
    Slave(&'a SlaveId),
    /// The host of an agent.
    Host(&'a Name),
    Source(&'a Name),
    User(&'a Name),
    Users(&'a [Name]),
    Role(&'a Name),
    UserGroup(&'a Name),
    /// An OpenID Connect provider.
    Provider(&'a Name),
    SeatType(&'a Name),
    /// A session or a queue entry.
    Seat(u64),
    /// A new session or queue entry, and its seat type.
    NewSeat(u64, &'a Name),
    /// The jobs on seats of a type.
    Jobs(&'a Name),
    AllNodes,
    AllStacks,
    AllSeatTypes,
    /// The accounts that take a licensed seat.
    LicensedAccounts,
}

impl Event {
    /// Returns the objects that the event concerns. If there is a main object, it comes first.
    #[must_use]
    #[expect(clippy::too_many_lines, reason = "one arm for each event, and no `_` arm")]
    pub fn objects(&self) -> Objects<'_> {
        match self {
            Event::ClusterInitialized { name, .. } => only(Object::Cluster(name)),
            Event::PolicySet { policy, .. } => only(Object::Policy(*policy)),
            Event::NodeJoined { node, address } => {
                Objects::from([(Main, Object::Label(&address.name)), (Context, Object::Node(*node))])
            }
            Event::NodeChangeRequested(request) => {
                Objects::from([(Main, Object::Label(&request.name)), (Context, Object::Node(request.node))])
            }
            Event::NodeRemoved { node } | Event::StandbySet { node, .. } => {
                Objects::from([(Affected, Object::Node(*node))])
            }
            Event::TicketCreated { .. } | Event::ClusterRestored(_) => Objects::from([(Context, Object::AllNodes)]),

            Event::KeyTrusted { key } => {
                Objects::from([(Main, Object::Label(&key.label)), (Affected, Object::Key(&key.id))])
            }
            Event::KeyDistrusted { key } => only(Object::Key(key)),
            Event::LicenseInstalled { license } => of_new_license(license),
            Event::LicenseRemoved { license }
            | Event::LicenseStarted { license }
            | Event::LicenseExpired { license }
            | Event::LicenseRevoked { license, .. } => {
                // The event does not say what the license grants.
                Objects::from([
                    (Main, Object::License(license)),
                    (Context, Object::AllStacks),
                    (Context, Object::AllSeatTypes),
                ])
            }
            Event::ExpiryAccepted { license, .. }
            | Event::AcceptanceWithdrawn { license }
            | Event::ShortagesRecorded { license, .. } => only(Object::License(license)),
            Event::WarningsReset { stack, .. } => Objects::from([(Affected, Object::Stack(stack))]),
            Event::GroupActivated { group } => only(Object::LicenseGroup(group)),

            Event::PoolCreated { name, stack, members, .. } => Objects::from([
                (Main, Object::Pool(name)),
                (Mentioned, Object::PoolMembers(members)),
                (Context, Object::Stack(stack)),
            ]),
            Event::PoolEdited { name, members, .. } => {
                Objects::from([(Main, Object::Pool(name)), (Mentioned, Object::PoolMembers(members))])
            }
            Event::PoolOwnerSet { pool, owner: Some(owner) } => {
                Objects::from([(Main, Object::Pool(pool)), (Mentioned, Object::UserGroup(owner))])
            }
            Event::PoolOwnerSet { pool: name, owner: None } | Event::PoolDeleted { name } => only(Object::Pool(name)),

            Event::ReportCounted(report) => of_report(report),
            Event::LateUsageReported(late) => of_report(&late.report),
            Event::UsageAdjusted(adjustment) => only(Object::Pool(&adjustment.pool_name)),
            Event::UsageSettled(settled) => settled.pool.iter().map(|pool| (Main, Object::Pool(pool))).collect(),
            Event::UsageCorrected(corrected) | Event::EstimatesDropped(corrected) => of_correction(corrected),
            Event::LossesAccepted(accepted) => {
                let pools: BTreeSet<PoolUid> = accepted.losses.iter().filter_map(|loss| loss.pool).collect();
                let pools = pools.into_iter().map(|pool| (Mentioned, Object::PoolUid(pool)));
                std::iter::once((Main, Object::Slave(&accepted.slave))).chain(pools).collect()
            }
            Event::LossesReopened(reopened) => only(Object::Slave(&reopened.slave)),
            Event::DayClosed(closed) => {
                Objects::from([(Main, Object::Day(closed.day)), (Mentioned, Object::OverQuota(&closed.totals))])
            }
            Event::SlaveEdited { slave, label } => {
                Objects::from([(Main, Object::Label(label)), (Affected, Object::Slave(slave))])
            }
            Event::SlaveForgotten { slave } => only(Object::Slave(slave)),
            Event::GapClosed { slave, .. } | Event::EpochClosed { slave, .. } => {
                Objects::from([(Mentioned, Object::Slave(slave))])
            }

            Event::UserPut { name, .. }
            | Event::UserBound { name, .. }
            | Event::UserDeleted { name }
            | Event::UserUnlocked { name }
            | Event::LockedOut { user: name, .. } => only(Object::User(name)),
            Event::TokenPut { token } => only(Object::User(&token.user)),
            Event::RefusalsCounted(counted) => Objects::from([(Affected, Object::User(&counted.user))]),
            Event::LocksEnded { locks } => locks.iter().map(|(user, _)| (Affected, Object::User(user))).collect(),
            Event::RolePut { name, .. } | Event::RoleDeleted { name } => only(Object::Role(name)),
            Event::UserGroupPut { name, .. } | Event::UserGroupDeleted { name } => only(Object::UserGroup(name)),
            Event::UserGroupMembers { name, joined, left } => Objects::from([
                (Main, Object::UserGroup(name)),
                (Mentioned, Object::Users(joined)),
                (Mentioned, Object::Users(left)),
            ]),

            Event::Seat(event) => of_seat(event),
            Event::Job(event) => of_job(event),
            Event::Source(event) => of_source(event),
            Event::Oidc(event) => of_oidc(event),
            Event::Gate(event) => of_gate(event),
            Event::Notice(event) => of_notice(event),

            Event::SettingsChanged { .. }
            | Event::RulesAdopted { .. }
            | Event::TokensEnded { .. }
            | Event::TokensUsed { .. }
            | Event::TicketsEnded { .. }
            | Event::StateMarked
            | Event::CalendarChanged { .. }
            | Event::AdminReset { .. }
            | Event::TimeSet { .. }
            | Event::DaySettled { .. }
            | Event::Backup(BackupEvent::Scheduled { .. } | BackupEvent::Began { .. } | BackupEvent::Ended(_)) => {
                Objects::new()
            }
        }
    }
}

/// Returns a list that has only a main object.
fn only(object: Object<'_>) -> Objects<'_> {
    Objects::from([(Main, object)])
}

fn of_new_license(license: &License) -> Objects<'_> {
    let mut objects = only(Object::Label(&license.label));
    objects.push((Affected, Object::License(&license.id)));
    objects.extend(license.meters().map(|meter| (Affected, Object::Stack(&meter.stack))));
    objects.extend(license.seat_grants().map(|grant| (Affected, Object::SeatType(&grant.seat_type))));
    if license.account_grant().is_some() {
        objects.push((Context, Object::LicensedAccounts));
    }
    objects
}

fn of_report(report: &ReportCounted) -> Objects<'_> {
    let slave = Object::Slave(&report.slave);
    let stack = Object::Stack(&report.stack);
    match report.pool {
        Some(pool) => Objects::from([(Main, slave), (Affected, stack), (Mentioned, Object::PoolUid(pool))]),
        None => Objects::from([(Main, slave), (Mentioned, stack)]),
    }
}

fn of_correction(event: &UsageCorrected) -> Objects<'_> {
    let slaves: BTreeSet<&SlaveId> = event.usage.iter().map(|(usage, _)| &usage.slave).collect();
    let receivers = event.move_to.into_iter().chain(event.earlier_receivers.iter().copied());
    let pools: BTreeSet<PoolUid> = event.usage.iter().filter_map(|(usage, _)| usage.pool).chain(receivers).collect();

    let relations = std::iter::once(Main).chain(std::iter::repeat(Mentioned));
    let slaves = relations.zip(slaves.into_iter().map(Object::Slave));
    slaves.chain(pools.into_iter().map(|pool| (Mentioned, Object::PoolUid(pool)))).collect()
}

fn of_seat(event: &SeatEvent) -> Objects<'_> {
    match event {
        SeatEvent::Taken { session, .. } => Objects::from([
            (Main, Object::NewSeat(session.id, &session.seat_type)),
            (Mentioned, Object::User(&session.user)),
        ]),
        SeatEvent::Queued { entry } => {
            Objects::from([(Main, Object::NewSeat(entry.id, &entry.seat_type)), (Mentioned, Object::User(&entry.user))])
        }
        SeatEvent::Kept { id, .. }
        | SeatEvent::Claimed { id, .. }
        | SeatEvent::Borrowed { id, .. }
        | SeatEvent::LeaseShortened { id }
        | SeatEvent::Chosen { id }
        | SeatEvent::Finished { id, .. } => Objects::from([(Affected, Object::Seat(*id))]),
        SeatEvent::Ended { ids, .. } => {
            let Some((first, others)) = ids.split_first() else { return Objects::new() };
            let mut objects = only(Object::Seat(*first));
            objects.extend(others.iter().map(|id| (Affected, Object::Seat(*id))));
            objects
        }
        SeatEvent::Extended { leases, .. } => leases.iter().map(|(id, _)| (Affected, Object::Seat(*id))).collect(),
        SeatEvent::Reserved { seat_type, principal, .. } | SeatEvent::LimitSet { seat_type, principal, .. } => {
            let owner = match principal {
                Principal::User(name) => Object::User(name),
                Principal::Group(name) => Object::UserGroup(name),
            };
            Objects::from([(Main, Object::SeatType(seat_type)), (Mentioned, owner)])
        }
        SeatEvent::Bound { seat_type, binding } => {
            Objects::from([(Main, Object::SeatType(seat_type)), (Mentioned, Object::Source(&binding.source))])
        }
        SeatEvent::Dismissed { seat_type, users, .. } => {
            let mut objects = only(Object::SeatType(seat_type));
            objects.extend(users.iter().map(|user| (Mentioned, Object::User(user))));
            objects
        }
        SeatEvent::RulesSet { seat_type, .. }
        | SeatEvent::OrderSet { seat_type, .. }
        | SeatEvent::Unbound { seat_type }
        | SeatEvent::ReservationsNamed { seat_type, .. }
        | SeatEvent::CountExpired { seat_type } => only(Object::SeatType(seat_type)),
        // In a search, thousands of readings a day would bury the history of a seat type.
        SeatEvent::Counted { seat_type, .. } | SeatEvent::Assessed { seat_type, .. } => {
            Objects::from([(Context, Object::SeatType(seat_type))])
        }
        SeatEvent::OutageEnded { .. } => Objects::new(),
    }
}

fn of_job(event: &JobEvent) -> Objects<'_> {
    match event {
        JobEvent::Asked { job } => Objects::from([
            (Main, Object::Jobs(&job.seat_type)),
            (Mentioned, Object::Seat(job.session)),
            (Mentioned, Object::User(&job.user)),
        ]),
        JobEvent::Closing { session, .. } => Objects::from([(Context, Object::Seat(*session))]),
        JobEvent::Begun { .. } | JobEvent::Ended { .. } | JobEvent::Forgotten { .. } => Objects::new(),
    }
}

fn of_source(event: &SourceEvent) -> Objects<'_> {
    match event {
        SourceEvent::Described { source, .. }
        | SourceEvent::Read { source, .. }
        | SourceEvent::Forgotten { source }
        | SourceEvent::Assessed { source, .. }
        | SourceEvent::Amended { source, .. }
        | SourceEvent::Marked { source, .. }
        | SourceEvent::Surveyed { source, .. } => only(Object::Source(source)),
    }
}

fn of_oidc(event: &OidcEvent) -> Objects<'_> {
    match event {
        OidcEvent::TrustSet { user, .. }
        | OidcEvent::PersonSet { user, .. }
        | OidcEvent::SignedIn { user, .. }
        | OidcEvent::TrustMarked { user, .. }
        | OidcEvent::Vouched { user, .. }
        | OidcEvent::Banned { user, .. }
        | OidcEvent::JobAdmitted { user, .. }
        | OidcEvent::LoginLapsed { user, .. } => only(Object::User(user)),
        OidcEvent::LinksSet { group, .. } => only(Object::UserGroup(group)),
        OidcEvent::PeopleMoved { provider, .. } => only(Object::Provider(provider)),
    }
}

fn of_gate(event: &GateEvent) -> Objects<'_> {
    match event {
        GateEvent::Configured { pool, .. } | GateEvent::Opened { pool, .. } | GateEvent::Changed { pool, .. } => {
            only(Object::Pool(pool))
        }
        GateEvent::AgentSeen { key, .. } | GateEvent::Enforced { key, .. } | GateEvent::AgentForgotten { key } => {
            only(Object::Host(&key.host))
        }
        // An expired slave is no longer in the state, so an explanation would have nothing to show.
        GateEvent::Swept { expired, .. } => expired.iter().map(|slave| (Mentioned, Object::Slave(slave))).collect(),
    }
}

fn of_notice(event: &NoticeEvent) -> Objects<'_> {
    match event {
        NoticeEvent::Stored { notice, .. } => only(Object::Slave(&notice.key.slave)),
        NoticeEvent::Withdrawn { key } => only(Object::Slave(&key.slave)),
    }
}
