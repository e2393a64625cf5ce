//! The names of events in the golden files.

use quartermaster_core::domain::account::oidc::OidcEvent;
use quartermaster_core::domain::cluster::backup::BackupEvent;
use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::gate::GateEvent;
use quartermaster_core::domain::job::JobEvent;
use quartermaster_core::domain::seat::event::SeatEvent;
use quartermaster_core::domain::source::SourceEvent;

/// How many variants [`variant_name`] names.
pub(crate) const EVENTS: usize = 99;

pub(crate) fn variant_name(event: &Event) -> &'static str {
    match event {
        Event::ClusterInitialized { .. } => "ClusterInitialized",
        Event::SettingsChanged { .. } => "SettingsChanged",
        Event::RulesAdopted { .. } => "RulesAdopted",
        Event::KeyTrusted { .. } => "KeyTrusted",
        Event::KeyDistrusted { .. } => "KeyDistrusted",
        Event::LicenseInstalled { .. } => "LicenseInstalled",
        Event::LicenseRemoved { .. } => "LicenseRemoved",
        Event::LicenseStarted { .. } => "LicenseStarted",
        Event::LicenseExpired { .. } => "LicenseExpired",
        Event::WarningsReset { .. } => "WarningsReset",
        Event::GroupActivated { .. } => "GroupActivated",
        Event::PoolCreated { .. } => "PoolCreated",
        Event::PoolEdited { .. } => "PoolEdited",
        Event::PoolOwnerSet { .. } => "PoolOwnerSet",
        Event::PoolDeleted { .. } => "PoolDeleted",
        Event::ReportCounted(_) => "ReportJudged",
        Event::DayClosed(_) => "DayClosed",
        Event::SlaveEdited { .. } => "SlaveEdited",
        Event::SlaveForgotten { .. } => "SlaveForgotten",
        Event::UserPut { .. } => "UserPut",
        Event::UserDeleted { .. } => "UserDeleted",
        Event::RolePut { .. } => "RolePut",
        Event::RoleDeleted { .. } => "RoleDeleted",
        Event::TokenPut { .. } => "TokenPut",
        Event::TokensEnded { .. } => "TokensEnded",
        Event::TokensUsed { .. } => "TokensUsed",
        Event::LockedOut { .. } => "LockedOut",
        Event::LocksEnded { .. } => "LocksEnded",
        Event::TicketCreated { .. } => "TicketCreated",
        Event::TicketsEnded { .. } => "TicketsEnded",
        Event::NodeJoined { .. } => "NodeJoined",
        Event::NodeRemoved { .. } => "NodeRemoved",
        Event::StateMarked => "StateMarked",
        Event::GapClosed { .. } => "GapClosed",
        Event::EpochClosed { .. } => "EpochClosed",
        Event::CalendarChanged { .. } => "CalendarChanged",
        Event::Seat(event) => seat_name(event),
        Event::UserGroupPut { .. } => "UserGroupPut",
        Event::UserGroupMembers { .. } => "UserGroupMembers",
        Event::UserGroupDeleted { .. } => "UserGroupDeleted",
        Event::Job(JobEvent::Asked { .. }) => "WorkAsked",
        Event::Job(JobEvent::Begun { .. }) => "WorkBegun",
        Event::Job(JobEvent::Ended { .. }) => "WorkEnded",
        Event::Job(JobEvent::Forgotten { .. }) => "WorkForgotten",
        Event::Job(JobEvent::Closing { .. }) => "SessionClosing",
        Event::PolicySet { .. } => "PolicySet",
        Event::LicenseRevoked { .. } => "LicenseRevoked",
        Event::UserUnlocked { .. } => "UserUnlocked",
        Event::AdminReset { .. } => "AdminReset",
        Event::TimeSet { .. } => "TimeSet",
        Event::Backup(BackupEvent::Scheduled { .. }) => "BackupsScheduled",
        Event::Backup(BackupEvent::Began { .. }) => "BackupBegan",
        Event::Backup(BackupEvent::Ended(_)) => "BackupEnded",
        Event::ClusterRestored(_) => "ClusterRestored",
        Event::DaySettled { .. } => "DaySettled",
        Event::UserBound { .. } => "UserBound",
        Event::RefusalsCounted(_) => "RefusalsCounted",
        Event::Oidc(event) => oidc_name(event),
        Event::Source(event) => source_name(event),
        Event::LateUsageReported(_) => "LateUsageReported",
        Event::UsageAdjusted(_) => "UsageAdjusted",
        Event::Gate(event) => gate_name(event),
    }
}

const fn gate_name(event: &GateEvent) -> &'static str {
    match event {
        GateEvent::Configured { .. } => "GateConfigured",
        GateEvent::Opened { .. } => "GateOpened",
        GateEvent::Changed { .. } => "GateChanged",
        GateEvent::AgentSeen { .. } => "AgentSeen",
        GateEvent::Enforced { .. } => "GatesEnforced",
        GateEvent::AgentForgotten { .. } => "AgentForgotten",
        GateEvent::Swept { .. } => "SlavesSwept",
    }
}

const fn oidc_name(event: &OidcEvent) -> &'static str {
    match event {
        OidcEvent::TrustSet { .. } => "TrustSet",
        OidcEvent::LinksSet { .. } => "LinksSet",
        OidcEvent::PersonSet { .. } => "PersonSet",
        OidcEvent::SignedIn { .. } => "SignedIn",
        OidcEvent::TrustMarked { .. } => "TrustMarked",
        OidcEvent::Vouched { .. } => "Vouched",
        OidcEvent::Banned { .. } => "Banned",
        OidcEvent::PeopleMoved { .. } => "PeopleMoved",
        OidcEvent::JobAdmitted { .. } => "JobAdmitted",
        OidcEvent::LoginLapsed { .. } => "LoginLapsed",
    }
}

const fn source_name(event: &SourceEvent) -> &'static str {
    match event {
        SourceEvent::Described { .. } => "SourceDescribed",
        SourceEvent::Read { .. } => "SourceRead",
        SourceEvent::Assessed { .. } => "SourceAssessed",
        SourceEvent::Amended { .. } => "SourceAmended",
        SourceEvent::Surveyed { .. } => "SourceSurveyed",
        SourceEvent::Forgotten { .. } => "SourceForgotten",
    }
}

const fn seat_name(event: &SeatEvent) -> &'static str {
    match event {
        SeatEvent::Taken { .. } => "SeatTaken",
        SeatEvent::Queued { .. } => "SeatQueued",
        SeatEvent::Kept { .. } => "SeatKept",
        SeatEvent::Claimed { .. } => "SeatClaimed",
        SeatEvent::Ended { .. } => "SeatsEnded",
        SeatEvent::Borrowed { .. } => "SeatBorrowed",
        SeatEvent::Reserved { .. } => "SeatsReserved",
        SeatEvent::RulesSet { .. } => "SeatRulesSet",
        SeatEvent::Bound { .. } => "SeatTypeBound",
        SeatEvent::Unbound { .. } => "SeatTypeUnbound",
        SeatEvent::Counted { .. } => "SeatsCounted",
        SeatEvent::CountExpired { .. } => "SeatCountExpired",
        SeatEvent::Assessed { .. } => "SeatAssessed",
        SeatEvent::LeaseShortened { .. } => "SeatLeaseShortened",
        SeatEvent::Finished { .. } => "SeatFinished",
        SeatEvent::ReservationsNamed { .. } => "SeatReservationsNamed",
        SeatEvent::OutageEnded { .. } => "OutageEnded",
        SeatEvent::Extended { .. } => "SeatsExtended",
    }
}
