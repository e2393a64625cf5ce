//! Events, which describe the changes that a record makes. They carry everything that `evolve` needs, so the state can
//! be rebuilt from the journal alone.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::account::oidc::OidcEvent;
use super::account::user::{Right, Token, User};
use super::accounting::acceptance::{LossesAccepted, ReopenLosses};
use super::accounting::adjustment::Adjustment;
use super::accounting::correction::UsageCorrected;
use super::accounting::notice::NoticeEvent;
use super::accounting::settlement::SettleUsage;
use super::cluster::backup::BackupEvent;
use super::cluster::node::{NodeAddress, NodeRequest, Ticket};
use super::cluster::policy::{Choice, Policy};
use super::cluster::restore::RestoreCluster;
use super::cluster::settings::Settings;
use super::fair_use::repeats::RefusalCount;
use super::gate::GateEvent;
use super::job::JobEvent;
use super::license::acceptance::{Acceptance, Short};
use super::license::issuer_key::TrustedKey;
use super::license::{Format, License, LicenseId};
use super::name::{Map, Name, Set, SlaveId};
use super::pool::{Members, PoolUid, Quota};
use super::rules::Rules;
use super::seat::event::SeatEvent;
use super::slave::{Level, Range, ReportStatus, Rows};
use super::source::SourceEvent;
use super::time::{Calendar, Day, Moment, WrongDays};
use super::usage::backlog::LateUsageReported;
use crate::codec::sha256::Hash;

/// A change to the state. New variants go at the end, and each needs golden bytes in `tests/golden`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    /// The cluster was initialized.
    ClusterInitialized {
        cluster_id: Name,
        name: Name,
        settings: Settings,
        /// The license calendar at that time.
        calendar: Calendar,
        /// The cluster's initial rules version.
        rules: Rules,
    },
    /// Settings changed.
    SettingsChanged {
        /// The complete new settings.
        settings: Settings,
    },
    /// A newer rules version was adopted.
    RulesAdopted { rules: Rules },
    /// An issuer key became trusted.
    KeyTrusted { key: TrustedKey },
    /// A key is no longer trusted.
    KeyDistrusted { key: Name },
    /// A license was installed.
    LicenseInstalled { license: Box<License> },
    /// A license was removed.
    LicenseRemoved { license: LicenseId },
    /// A license that was installed before its start date became valid.
    LicenseStarted { license: LicenseId },
    /// A license expired.
    LicenseExpired { license: LicenseId },
    /// A stack's warnings were cleared, up to and including a day.
    WarningsReset { stack: Name, through: Day },
    /// A group was activated.
    GroupActivated { group: Name },
    /// A pool was created.
    PoolCreated {
        uid: PoolUid,
        name: Name,
        stack: Name,
        quota: Quota,
        members: Members,
        description: Name,
        /// True if the pool can never be edited or deleted.
        fixed: bool,
    },
    /// A pool was edited. The fields hold its new values.
    PoolEdited { name: Name, quota: Quota, members: Members, description: Name },
    /// A pool was deleted.
    PoolDeleted { name: Name },
    /// A usage report was processed.
    ReportCounted(ReportCounted),
    /// A license day ended and the next one began.
    DayClosed(Box<DayClosed>),
    /// A slave was edited.
    SlaveEdited {
        slave: SlaveId,
        /// The display name.
        label: Name,
    },
    /// A slave was removed.
    SlaveForgotten { slave: SlaveId },
    /// A user was created or changed.
    UserPut { name: Name, user: User },
    /// A user was deleted.
    UserDeleted { name: Name },
    /// A role was created or changed.
    RolePut {
        name: Name,
        #[serde(deserialize_with = "crate::codec::collections::set")]
        rights: Set<Right>,
        /// True if the role is built in.
        builtin: bool,
    },
    /// A role was deleted.
    RoleDeleted { name: Name },
    /// A token was created, or its hash changed.
    TokenPut { token: Token },
    /// Tokens were revoked, or expired.
    TokensEnded {
        /// The [`Token::id`] of each token.
        ids: Vec<u64>,
    },
    /// A user was locked out of logging in from one address.
    LockedOut {
        /// The user name that the failed logins used.
        user: Name,
        /// The address that the failed logins came from.
        address: Name,
        until: Moment,
    },
    /// Lockouts ended.
    LocksEnded {
        /// The user and address of each lockout.
        locks: Vec<(Name, Name)>,
    },
    /// A ticket was created; its node id will not be used again.
    TicketCreated { ticket: Ticket },
    /// Tickets expired or were revoked.
    TicketsEnded {
        /// The node ids that the tickets had reserved.
        nodes: Vec<u64>,
    },
    /// A node joined, or its addresses changed.
    NodeJoined { node: u64, address: NodeAddress },
    /// A node was removed permanently.
    NodeRemoved { node: u64 },
    /// Marks a position at which every node computes the digest of its state, excluding this record.
    StateMarked,
    /// An epoch (one run of a slave's report sequence numbers) had too many gaps, so the cluster stopped waiting for
    /// the oldest gap. Reports with those numbers will be refused.
    GapClosed {
        slave: SlaveId,
        epoch: Name,
        /// The sequence numbers that were missing.
        range: Range,
    },
    /// A slave had too many epochs, so the least recently used one was closed.
    EpochClosed { slave: SlaveId, epoch: Name },
    /// The start or end of the current day changed, because the cluster's time zone changed.
    CalendarChanged {
        /// The updated license calendar.
        calendar: Calendar,
    },
    /// A seat event.
    Seat(SeatEvent),
    /// A user group was created, or its roles changed.
    UserGroupPut {
        name: Name,
        /// The roles that members have in addition to their own.
        #[serde(deserialize_with = "crate::codec::collections::set")]
        roles: Set<Name>,
    },
    /// Users joined or left a user group. Only the changes are stored, because a group may have thousands of members.
    UserGroupMembers {
        name: Name,
        /// New members.
        joined: Vec<Name>,
        /// Former members.
        left: Vec<Name>,
    },
    /// A user group was deleted.
    UserGroupDeleted { name: Name },
    /// A job event.
    Job(JobEvent),
    /// A policy was set.
    PolicySet {
        policy: Policy,
        /// The chosen value.
        choice: Choice,
    },
    /// A license was revoked permanently.
    LicenseRevoked {
        license: LicenseId,
        /// The format and the issuer-assigned id, if all licenses with that id were revoked too.
        series: Option<(Format, Name)>,
    },
    /// All of a user's lockouts ended, and earlier failed logins no longer count.
    UserUnlocked { name: Name },
    /// An administrator account was reset. The same reset request cannot be used again.
    AdminReset { request: Hash },
    /// An administrator set cluster time. The record itself still carries the old time.
    TimeSet {
        /// The correct time.
        to: Moment,
        /// The license calendar after the correction.
        calendar: Calendar,
        /// The days whose dates must be corrected, if the current day had the wrong date. In that case, the preceding
        /// event closed the current day.
        wrong: Option<WrongDays>,
    },
    /// A backup event.
    Backup(BackupEvent),
    /// The cluster was restored from a backup or a surviving disk, under a new id.
    ClusterRestored(Box<RestoreCluster>),
    /// A closed day stopped accepting late reports. Its final totals are recorded here, because the individual reports
    /// are eventually deleted from the journal.
    DaySettled {
        day: Day,
        /// The day's totals, including late reports.
        totals: Box<DayTotals>,
    },
    /// A source event.
    Source(SourceEvent),
    /// Tokens were used since their use was last recorded.
    TokensUsed {
        /// The [`Token::id`] of each token.
        ids: Vec<u64>,
    },
    /// The number of an account's requests that were refused today but not audited individually.
    RefusalsCounted(Box<RefusalCount>),
    /// A user was restricted to reporting on one source (another license server), or that restriction was removed.
    UserBound { name: Name, source: Option<Name> },
    /// The user group that owns a pool was set or removed.
    PoolOwnerSet { pool: Name, owner: Option<Name> },
    /// An event about OpenID Connect.
    Oidc(Box<OidcEvent>),
    /// An event about gates or their agents.
    Gate(Box<GateEvent>),
    /// An adjustment of a pool's usage was stored. One of zero bytes removes the earlier one.
    UsageAdjusted(Arc<Adjustment>),
    /// A usage report for a day that is too old for ordinary reports was counted or refused.
    LateUsageReported(Box<LateUsageReported>),
    /// An agent's notice was stored or withdrawn.
    Notice(Box<NoticeEvent>),
    /// The expiry of a license was accepted, or the license took over the acceptance of one that it replaces.
    ExpiryAccepted { license: LicenseId, acceptance: Arc<Acceptance> },
    /// The acceptance of a license's expiry was withdrawn.
    AcceptanceWithdrawn { license: LicenseId },
    /// The usage of slaves was set or moved, or such corrections were removed.
    UsageCorrected(Box<UsageCorrected>),
    /// The missing data and the overlaps of a pool were settled for a range of days.
    UsageSettled(SettleUsage),
    /// When a license's expiry was accepted, what remains of these allowances was too small for the recent use.
    ShortagesRecorded { license: LicenseId, short: Short },
    /// Some entries of one slave were accepted.
    LossesAccepted(Box<LossesAccepted>),
    /// What was accepted for some days of one slave was taken back.
    LossesReopened(ReopenLosses),
    /// What was left of some estimates was removed.
    EstimatesDropped(Box<UsageCorrected>),
    /// A node was marked as a standby, or its mark was cleared.
    StandbySet { node: u64, is_standby: bool },
    /// A user asked for a change of a member.
    NodeChangeRequested(Box<NodeRequest>),
}

/// A usage report and its result.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportCounted {
    pub slave: SlaveId,
    pub sequence: Option<u64>,
    pub epoch: Name,
    /// The id that the slave gave the report.
    pub report_id: Name,
    pub status: ReportStatus,
    /// The pool that the report was counted in; `None` if it was in no pool, or was not counted.
    pub pool: Option<PoolUid>,
    /// The stack of that pool.
    pub stack: Name,
    /// The pool that the slave requested.
    pub requested_pool: Name,
    /// The number of bytes counted, which is the sum of `rows`.
    pub bytes: u64,
    /// The part of `bytes` whose sourcetypes the stack does not allow.
    pub disallowed: u64,
    /// The rows that were counted, or an empty list if the report was not counted. If there were too many distinct
    /// rows, they are squashed (merged by dropping the host and source).
    #[serde(deserialize_with = "super::slave::rows")]
    pub rows: Rows,
    /// The reported gauges.
    pub levels: Vec<Level>,
}

/// A closed license day and its usage.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DayClosed {
    /// The day that ended.
    pub day: Day,
    pub totals: DayTotals,
    /// The head of the day's bulk chain. This hash authenticates the day's bulk records, and is kept after they are
    /// dropped.
    pub bulk_head: Hash,
    /// The calendar that applies after the day is closed.
    pub calendar: Calendar,
}

/// The usage of one day. It is stored separately from pools and stacks, so that it survives their deletion.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DayTotals {
    pub bytes: u64,
    /// Bytes reported by slaves that were not in any pool.
    pub unpooled_bytes: u64,
    /// The number of reports counted.
    pub reports: u64,
    /// Usage by pool number, omitting unused pools. For the current day, this contains only deleted pools, because
    /// existing pools have their own counters.
    #[serde(deserialize_with = "crate::codec::collections::map")]
    pub pools: Map<PoolUid, DayUse>,
    /// Usage by stack. For the current day, this contains only removed stacks.
    #[serde(deserialize_with = "crate::codec::collections::map")]
    pub stacks: Map<Name, DayUse>,
}

/// The usage and quota for one day.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DayUse {
    /// Bytes used.
    pub used_bytes: u64,
    /// The day's quota, in bytes.
    pub quota_bytes: u64,
}

impl DayTotals {
    /// Adds another set of totals for the same day.
    pub fn add(&mut self, other: &DayTotals) {
        self.bytes = self.bytes.saturating_add(other.bytes);
        self.unpooled_bytes = self.unpooled_bytes.saturating_add(other.unpooled_bytes);
        self.reports = self.reports.saturating_add(other.reports);
        for (pool, used) in &other.pools {
            self.pools.entry(*pool).or_insert(DayUse { used_bytes: 0, ..*used }).add(*used);
        }
        for (stack, used) in &other.stacks {
            self.stacks.entry(stack.clone()).or_insert(DayUse { used_bytes: 0, ..*used }).add(*used);
        }
    }
}

impl DayUse {
    fn add(&mut self, other: DayUse) {
        self.used_bytes = self.used_bytes.saturating_add(other.used_bytes);
    }

    /// Returns true if the usage exceeds the quota.
    #[must_use]
    pub const fn is_over(self) -> bool {
        self.used_bytes > self.quota_bytes
    }
}
