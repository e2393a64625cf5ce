//! The events in journal records. Events contain no secrets: a license document appears as its hash, and a token as its
//! id.
//!
//! An event is one change that a write has made. This file is a catalog of all of them.

#![expect(missing_docs, reason = "the fields mean what they mean in the responses about the same things")]

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{
    Backup, Date, GateState, GroupLink, KeyAlgorithm, OidcIdentity, Percent, QueueOrder, SeatRules, Settings,
    SourceLicense, SourceMeter, SourceMirror, SourceVerdict, Timestamp, TokenKind, TrustRule,
};

/// Defines `Event` from a list of variants, so that each of them gets the same attributes.
macro_rules! events {
    ($($(#[$doc:meta])* $name:ident { $($field:ident: $type:ty),* $(,)? })*) => {
        /// An event in the journal. The `event` field identifies its type.
        #[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
        #[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
        #[cfg_attr(not(feature = "server"), non_exhaustive)]
        #[serde(tag = "event", rename_all = "snake_case")]
        pub enum Event {
            $($(#[$doc])* #[cfg_attr(not(feature = "server"), non_exhaustive)] $name { $($field: $type),* },)*
            /// An event that this version does not recognize.
            #[serde(other)]
            Other,
        }
    };
}

events! {
    /// The cluster was created.
    ClusterInitialized { cluster_id: String, name: String, settings: Settings, day: Date, rules: u32 }
    /// The cluster was restored from record `seq` of the cluster `from`.
    ClusterRestored {
        from: String, seq: u64, cluster_id: String, node: u64, name: String, peer: String, api: String,
        tokens_ended: bool,
    }
    /// The settings were changed. The event contains their new values.
    SettingsChanged { settings: Settings }
    /// A policy was changed.
    PolicySet { policy: String, choice: String }
    /// A newer rules version was activated.
    RulesAdopted { rules: u32 }
    /// An administrator set cluster time.
    TimeSet { to: Timestamp, day: Date, ends: Timestamp }
    /// The end of the current license day was changed.
    CalendarChanged { day: Date, ends: Timestamp }
    /// A marker at which all nodes compare their state.
    StateMarked {}
    /// A join ticket was created for a new node.
    TicketCreated { node: u64, expires: Timestamp }
    /// Tickets expired or were revoked.
    TicketsEnded { nodes: Vec<u64> }
    /// A node joined, or its addresses changed.
    NodeJoined { node: u64, name: String, peer: String, api: String }
    /// A node was removed permanently.
    NodeRemoved { node: u64 }
    /// A user asked for a `promotion`, a `move` to new addresses, a `removal`, or a `transfer` of leadership to a node.
    NodeChangeRequested { node: u64, name: String, change: String, peer: Option<String>, api: Option<String> }
    /// A node was marked as a standby, or its mark was cleared.
    StandbySet { node: u64, standby: bool }
    /// The backup schedule was changed.
    BackupsScheduled { every_ms: u64, keep: u32 }
    /// A node started a scheduled backup.
    BackupBegan { node: u64 }
    /// A backup completed or failed.
    BackupEnded { backup: Backup }

    /// An issuer's key was added to the trusted keys.
    KeyTrusted { key: EventKey }
    /// An issuer's key was marked as untrusted.
    KeyDistrusted { key: String }
    /// A license was installed.
    LicenseInstalled { license: EventLicense }
    /// A license was removed.
    LicenseRemoved { license: String }
    /// A license became valid.
    LicenseStarted { license: String }
    /// A license expired.
    LicenseExpired { license: String }
    /// A license, or its whole series, was revoked and can never be installed again.
    LicenseRevoked { license: String, series: Option<Series> }
    /// The expiry of a license was accepted, or the license took over the acceptance of one that it replaces.
    ExpiryAccepted { license: String, acceptance: super::Acceptance }
    /// When a license's expiry was accepted, what remains of these amounts was too small for the recent use. Each is a kind
    /// and a name, such as `quota enterprise`.
    ShortagesRecorded { license: String, short: Vec<String> }
    /// The acceptance of a license's expiry was withdrawn.
    AcceptanceWithdrawn { license: String }
    /// A stack's warnings were reset, up to and including the day `through`.
    WarningsReset { stack: String, through: Date }
    /// A license group became the active one.
    GroupActivated { group: String }

    /// A pool was created.
    PoolCreated {
        pool: String, number: u32, stack: String, quota_bytes: Option<u64>, slaves: Vec<String>, description: String,
        fixed: bool,
    }
    /// A pool was changed. The event contains its new configuration.
    PoolEdited { pool: String, quota_bytes: Option<u64>, slaves: Vec<String>, description: String }
    /// The user group that owns a pool was set or removed.
    PoolOwnerSet { pool: String, owner: Option<String> }
    /// A pool was deleted.
    PoolDeleted { pool: String }
    /// A usage report was either counted or rejected.
    ReportJudged {
        slave: String, sequence: Option<u64>, epoch: String, report_id: String, status: String, reason: Option<String>,
        day: Option<Date>, pool: Option<String>, stack: String, bytes: u64, rows: Vec<EventRow>,
        levels: BTreeMap<String, u64>,
    }
    /// The reports in this range of sequence numbers never arrived, and are no longer accepted.
    GapClosed { slave: String, epoch: String, first: u64, last: u64 }
    /// Reports from this epoch are no longer accepted.
    EpochClosed { slave: String, epoch: String }
    /// A license day ended.
    DayClosed { day: Date, totals: DayTotals, bulk_head: String, next_day: Date }
    /// A day's totals were finalized, including the reports that arrived after its end.
    DaySettled { day: Date, totals: DayTotals }
    /// A slave's label was changed.
    SlaveEdited { slave: String, label: String }
    /// A slave was removed from the list of known slaves.
    SlaveForgotten { slave: String }
    /// The usage of a day was corrected.
    UsageAdjusted { adjustment: super::UsageAdjustment }
    /// The missing data and the overlaps of a pool were settled, without a change of its usage.
    UsageSettled { from: Date, to: Date, pool: Option<String> }
    /// The usage of slaves was set or moved. With neither `set_bytes` nor `move_to`, their corrections were removed.
    UsageCorrected {
        days: Vec<super::ReportedDay>, set_bytes: Option<u64>, index: Option<String>, move_to: Option<String>,
        reason: String, withdrawals: Vec<super::Withdrawal>,
    }
    /// What was left of these days' estimates was removed.
    EstimatesDropped { days: Vec<super::ReportedDay>, reason: String, withdrawals: Vec<super::Withdrawal> }
    /// The entries of one slave were accepted, without a change of its usage.
    LossesAccepted { slave: String, from: Date, to: Date, reason: String }
    /// What was accepted for one slave was taken back.
    LossesReopened { slave: String, from: Date, to: Date }
    /// A usage report for a final day was either counted or refused. `pool` and `bytes` are given in both cases.
    LateUsageReported {
        slave: String, sequence: Option<u64>, epoch: String, status: String, reason: Option<String>, day: Date,
        pool: Option<String>, bytes: u64, rows: Vec<EventRow>,
    }
    /// An agent reported something that is wrong with a slave's usage.
    NoticeStored {
        slave: String, notice: super::NoticeKind, subject: String, from: Date, to: Date, bytes: u64, detail: String,
    }
    /// An agent's notice no longer applies.
    NoticeWithdrawn { slave: String, subject: String }
    /// A source's licenses or limits changed.
    SourceDescribed { source: String, licenses: Vec<SourceLicense>, meters: Vec<SourceMeter> }
    /// An agent read a source, or failed to read it. For a status program, only the values that changed are listed.
    SourceRead { source: String, day: Option<Date>, values: BTreeMap<String, u64>, problem: Option<String> }
    /// A source's verdict changed.
    SourceAssessed { source: String, verdict: SourceVerdict }
    /// A source's mirrors changed. The event lists all of them.
    SourceMarked { source: String, mirrors: Vec<SourceMirror> }
    /// A source was removed from the list of monitored sources.
    SourceForgotten { source: String }

    /// The thresholds or the mode of a pool's gate were changed.
    GateConfigured { pool: String, near_at: Percent, close_at: Percent, warn_only: bool }
    /// An operator opened a pool's gate until a given time, or cancelled the opening.
    GateOpened { pool: String, until: Option<Timestamp> }
    /// The strictest state that agents enforce for a pool changed. Every gate reopens at `until` without another event.
    GateChanged { pool: String, state: GateState, until: Timestamp }
    /// An agent checked in.
    AgentSeen { host: String, counter_problem: Option<String>, gate_problem: Option<String> }
    /// The states that an agent enforces changed. Pools that are open are not listed.
    GatesEnforced { host: String, pools: BTreeMap<String, GateState> }
    /// An agent left, expired or was removed.
    AgentForgotten { host: String }
    /// Some slaves were checked for expiry, and these idle transient ones were removed.
    SlavesExpired { slaves: Vec<String> }

    /// A user was created or changed.
    UserPut { user: String, account: EventAccount }
    /// A user's command was refused `count` more times on the current day. These refusals have no audit records of
    /// their own.
    RefusalsCounted { user: String, command: String, code: String, message: String, count: u64 }
    /// A user was restricted to a source, or the restriction was removed.
    UserBound { user: String, source: Option<String> }
    /// A user's trust rules were replaced.
    TrustSet { user: String, rules: Vec<TrustRule> }
    /// A user group's links were replaced.
    LinksSet { group: String, links: Vec<GroupLink> }
    /// An account was assigned to a person at a provider, or became an ordinary account.
    PersonSet { user: String, identity: Option<OidcIdentity> }
    /// The holder of an ID token signed in.
    SignedIn { user: String, identity: OidcIdentity }
    /// These trust rules of a user were marked as broad on purpose.
    TrustMarked { user: String, rules: Vec<TrustRule> }
    /// A provider has listed this many groups for a person.
    Vouched { user: String, groups: usize }
    /// A disabled person has lost their account, and gets no new one.
    Banned { user: String, identity: OidcIdentity }
    /// All people of the issuer `from` were moved to another one.
    PeopleMoved { from: String, provider: String, issuer: String }
    /// A job has signed in, and announced the seat types that it needs.
    JobAdmitted { user: String, token: u64, seat_types: Vec<String> }
    /// A job's login has expired, and is now good only for the seats that it asked for.
    LoginLapsed { user: String, token: u64, until: Timestamp }
    /// A user was deleted.
    UserDeleted { user: String }
    /// A group of users was created or changed.
    UserGroupPut { group: String, roles: Vec<String> }
    /// Users joined or left a group.
    UserGroupMembers { group: String, joined: Vec<String>, left: Vec<String> }
    /// A group of users was deleted.
    UserGroupDeleted { group: String }
    /// A role was created or changed.
    RolePut { role: String, builtin: bool, rights: Vec<String> }
    /// A role was deleted.
    RoleDeleted { role: String }
    /// A token was created or replaced.
    TokenPut { token: EventToken }
    /// Tokens expired or were revoked.
    TokensEnded { ids: Vec<u64> }
    /// Tokens were used. Each token's use is recorded at most once an hour.
    TokensUsed { ids: Vec<u64> }
    /// A user was temporarily locked out from an address.
    LockedOut { user: String, address: String, until: Timestamp }
    /// Lockouts expired.
    LocksEnded { locks: Vec<Lock> }
    /// An administrator lifted a user's lockouts.
    UserUnlocked { user: String }
    /// The operator reset an administrator account.
    AdminReset { request: String }

    /// A client took a seat.
    SeatTaken {
        seat: u64, r#type: String, user: String, address: String, client: String, workers: u64,
        reservation: Option<String>, waited_ms: u64, token_id: Option<u64>, until: Timestamp,
    }
    /// A client joined the queue.
    SeatQueued {
        seat: u64, r#type: String, user: String, address: String, client: String, workers: u64, priority: u8,
        until: Timestamp,
    }
    /// A heartbeat renewed a lease.
    SeatKept { seat: u64, until: Timestamp }
    /// A new token was issued for a seat.
    SeatClaimed { seat: u64, token_id: u64, token_version: u32, until: Timestamp }
    /// A seat was borrowed.
    SeatBorrowed { seat: u64, until: Option<Timestamp> }
    /// The cluster recovered from an outage. `began` is the time of the last record before the outage.
    OutageEnded { began: Timestamp, ended: Timestamp }
    /// Leases of seats or queue entries were extended after an outage.
    SeatsExtended { seats: Vec<u64> }
    /// Sessions or queue entries ended.
    SeatsEnded { seats: Vec<u64>, cause: String }
    /// Seats were reserved for a user or a group.
    SeatsReserved { r#type: String, r#for: String, seats: u64 }
    /// A seat type's rules were changed. The event contains the new rules.
    SeatRulesSet { r#type: String, rules: SeatRules }
    /// The order of a seat type's queue was set.
    SeatOrderSet { r#type: String, order: QueueOrder }
    /// The seat limit of a user or a group was set; 0 removes it.
    SeatLimitSet { r#type: String, r#for: String, tokens: u64 }
    /// A fair queue keeps its free seats for this entry until it fits.
    SeatChosen { seat: u64 }
    /// The queue entries of these users were cancelled or denied. They end with the next `grant_seats` records.
    SeatsDismissed { r#type: String, users: Vec<String>, entries: u64, cause: String }
    /// A seat type was bound to a feature of a source, or its binding was changed.
    SeatTypeBound { r#type: String, source: String, feature: String, spare: u64 }
    /// The jobs of a bound type can use these reservations of its server.
    SeatReservationsNamed { r#type: String, reservations: Vec<String> }
    /// The job of a bound seat has succeeded, or else was refused by the server and will queue again.
    SeatJobFinished { seat: u64, succeeded: bool }
    /// A job that has not started will ask again. If it has returned a seat, it keeps its place in the queue.
    SeatReturnedUnused { seat: u64 }
    /// The client of a bound seat has asked for short leases.
    SeatLeaseShortened { seat: u64 }
    /// These licenses and meters of a source were added, changed or removed.
    SourceAmended { source: String, licenses: Vec<SourceLicense>, meters: Vec<SourceMeter>, removed_licenses: Vec<String>, removed_meters: Vec<String> }
    /// A seat type's binding was removed.
    SeatTypeUnbound { r#type: String }
    /// The feature of a bound seat type was read.
    SeatsCounted { r#type: String, issued: u64, outside: u64, unmatched: u64, until: Timestamp }
    /// The last reading of a bound seat type became stale, so no seats are granted until the next one.
    SeatCountExpired { r#type: String }
    /// A job was submitted in a seat's session.
    WorkAsked {
        work: u64, key: String, seat: u64, user: String, r#type: String, kind: String, label: String, bytes: u64,
        run_ms: u64, ends: Option<Timestamp>,
    }
    /// A job was assigned a worker.
    WorkBegun { work: u64, ends: Timestamp }
    /// A job ended.
    WorkEnded { work: u64, cancelled: bool }
    /// The results of jobs were discarded.
    WorkForgotten { works: Vec<u64> }
    /// A session will end once its jobs have finished.
    SessionClosing { seat: u64, ignore_done: bool }
}

/// An issuer's key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct EventKey {
    pub id: String,
    pub algorithm: KeyAlgorithm,
    pub label: String,
}

/// A license at the time it was installed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct EventLicense {
    pub id: String,
    pub format: String,
    pub key: Option<String>,
    pub label: String,
    pub owner: String,
    pub kind: String,
    pub issue: String,
    pub created: Timestamp,
    pub starts: Timestamp,
    pub expires: Option<Timestamp>,
    pub terms: Vec<EventTerm>,
}

/// A summary of a license term.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(untagged)]
pub enum EventTerm {
    Volume { group: String, stack: String, quota_bytes: u64, max_violations: u32, window_days: u32 },
    Seats { seats: String, count: u64, workers: u64, can_choose_workers: bool },
    Accounts { accounts: u64, soft_accounts: u64, hard_expiration: bool, hard_delete: bool },
    Limits { limits_of: String, users: Option<u64>, legal_holds: Option<u64> },
    Level { level: String, limit: Option<u64> },
    Features { features: Vec<String> },
    Cluster { cluster: String },
    Issue { series: String, number: u64 },
    Program { sites: Vec<String> },
    Other(BTreeMap<String, serde_json::Value>),
}

/// A license series, which comprises all revisions of one license.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Series {
    pub format: String,
    pub issue: String,
}

/// A row of a usage report.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct EventRow {
    pub bytes: u64,
    pub sourcetype: String,
    pub host: String,
    pub source: String,
    pub index: String,
}

/// The total usage of a license day.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct DayTotals {
    pub bytes: u64,
    pub unpooled_bytes: u64,
    pub reports: u64,
    pub pools: BTreeMap<String, DayUse>,
    pub stacks: BTreeMap<String, DayUse>,
}

/// The usage and the quota of a pool or stack on one day.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct DayUse {
    pub used_bytes: u64,
    pub quota_bytes: u64,
}

/// A user account.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct EventAccount {
    pub roles: Vec<String>,
    pub disabled: bool,
    pub slave: Option<String>,
    pub password_version: u64,
}

/// A token's metadata.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct EventToken {
    pub id: u64,
    pub version: u32,
    pub user: String,
    pub kind: TokenKind,
    pub label: String,
    pub expires: Option<Timestamp>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub restricted: bool,
    /// The time for which a renewing token lasts after each use, in milliseconds; absent if its expiry is fixed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub renews_for_ms: Option<u64>,
}

/// The user and the address of a lockout.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Lock {
    pub user: String,
    pub address: String,
}
