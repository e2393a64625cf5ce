//! Events: what happened, as records hold it. They carry everything that `evolve` needs, so that the journal alone is
//! enough to rebuild the state.

use serde::{Deserialize, Serialize};

use super::account::user::{Right, Token, User};
use super::cluster::backup::BackupEvent;
use super::cluster::node::{NodeAddress, Ticket};
use super::cluster::policy::{Choice, Policy};
use super::cluster::restore::RestoreCluster;
use super::cluster::settings::Settings;
use super::fair_use::repeats::RefusalCount;
use super::job::JobEvent;
use super::license::issuer_key::TrustedKey;
use super::license::{Format, License, LicenseId};
use super::name::{Hash, Map, Name, Set, SlaveId};
use super::pool::{Members, PoolUid, Quota};
use super::seat::event::SeatEvent;
use super::slave::{Level, Range, ReportStatus, Rows};
use super::source::SourceEvent;
use super::time::{Calendar, Day, Moment, WrongDays};

/// One event. New variants go at the end: each has golden bytes in `tests/golden`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    /// The cluster was initialized.
    ClusterInitialized {
        /// Its id.
        cluster_id: Name,
        name: Name,
        settings: Settings,
        /// The license days at that time.
        calendar: Calendar,
        /// The rules it began with.
        rules: u32,
    },
    /// Settings changed.
    SettingsChanged {
        /// All settings, as they are now.
        settings: Settings,
    },
    /// Newer rules were adopted.
    RulesAdopted {
        /// Their number.
        rules: u32,
    },
    /// A key is trusted.
    KeyTrusted { key: TrustedKey },
    /// A key is no longer trusted.
    KeyDistrusted {
        /// Its id.
        key: Name,
    },
    /// A license was installed.
    LicenseInstalled { license: Box<License> },
    /// A license was removed.
    LicenseRemoved {
        /// Its id.
        license: LicenseId,
    },
    /// A license began to count: its start was in the future when it was installed.
    LicenseStarted {
        /// Its id.
        license: LicenseId,
    },
    /// A license expired.
    LicenseExpired {
        /// Its id.
        license: LicenseId,
    },
    /// Warnings of a stack up to a day no longer count.
    WarningsReset {
        stack: Name,
        /// The last day that is forgiven.
        through: Day,
    },
    /// A group was activated.
    GroupActivated {
        /// Its name.
        group: Name,
    },
    /// A pool was created.
    PoolCreated {
        /// Its number.
        uid: PoolUid,
        name: Name,
        stack: Name,
        /// Its daily quota.
        quota: Quota,
        members: Members,
        /// Free text.
        description: Name,
        /// Whether it can never be edited or deleted.
        fixed: bool,
    },
    /// A pool was edited. The fields hold its new values.
    PoolEdited {
        name: Name,
        /// Its daily quota.
        quota: Quota,
        members: Members,
        /// Free text.
        description: Name,
    },
    /// A pool was deleted.
    PoolDeleted { name: Name },
    /// A usage report was processed: its status, and what was counted.
    ReportCounted(ReportCounted),
    /// A license day ended and the next one began.
    DayClosed(Box<DayClosed>),
    /// A slave was edited.
    SlaveEdited {
        /// Its GUID.
        slave: SlaveId,
        /// What people call it.
        label: Name,
    },
    /// A slave was forgotten.
    SlaveForgotten {
        /// Its GUID.
        slave: SlaveId,
    },
    /// A user was created or changed.
    UserPut {
        name: Name,
        /// The account.
        user: User,
    },
    /// A user and its tokens were deleted.
    UserDeleted { name: Name },
    /// A role was created or changed.
    RolePut {
        name: Name,
        /// What it allows.
        #[serde(deserialize_with = "crate::codec::collections::set")]
        rights: Set<Right>,
        /// Whether it came with the cluster.
        builtin: bool,
    },
    /// A role was deleted.
    RoleDeleted { name: Name },
    /// A token was created, or its hash changed.
    TokenPut { token: Token },
    /// Tokens were revoked, or expired.
    TokensEnded {
        /// [`Token::id`] of each.
        ids: Vec<u64>,
    },
    /// A user is locked out from an address.
    LockedOut {
        /// The name that was tried.
        user: Name,
        /// The address that tried.
        address: Name,
        /// Until when.
        until: Moment,
    },
    /// Lock-outs ended.
    LocksEnded {
        /// User and address of each.
        locks: Vec<(Name, Name)>,
    },
    /// A ticket was created; its node id will not be used again.
    TicketCreated { ticket: Ticket },
    /// Tickets ended unused.
    TicketsEnded {
        /// The node ids that they named.
        nodes: Vec<u64>,
    },
    /// A node joined, or its addresses changed.
    NodeJoined {
        /// Its id.
        node: u64,
        /// Its name and addresses.
        address: NodeAddress,
    },
    /// A node was removed permanently.
    NodeRemoved {
        /// Its id.
        node: u64,
    },
    /// Every node computes the digest of its state as it was before this record.
    StateMarked,
    /// One epoch of a slave had too many gaps. The oldest gap was closed: reports that fall into it will be refused.
    GapClosed {
        slave: SlaveId,
        epoch: Name,
        /// The sequences that were missing.
        range: Range,
    },
    /// A slave had too many epochs. The one that was silent for longest was closed.
    EpochClosed { slave: SlaveId, epoch: Name },
    /// The bounds of the open day changed, because the cluster's time zone changed.
    CalendarChanged {
        /// The license days as they are now.
        calendar: Calendar,
    },
    /// An event about seats.
    Seat(SeatEvent),
    /// A user group was created, or its roles changed.
    UserGroupPut {
        name: Name,
        /// Roles that its members have besides their own.
        #[serde(deserialize_with = "crate::codec::collections::set")]
        roles: Set<Name>,
    },
    /// Users joined and left a user group. Holds only the changes, because a group may have thousands of members.
    UserGroupMembers {
        name: Name,
        /// New members.
        joined: Vec<Name>,
        /// Former members.
        left: Vec<Name>,
    },
    /// A user group was deleted.
    UserGroupDeleted { name: Name },
    /// An event about jobs on a seat.
    Job(JobEvent),
    /// A policy was set.
    PolicySet {
        /// Which.
        policy: Policy,
        /// The chosen value.
        choice: Choice,
    },
    /// A license was revoked forever.
    LicenseRevoked {
        /// Its id.
        license: LicenseId,
        /// If every issue of it was revoked too: the format, and the issuer's own id.
        series: Option<(Format, Name)>,
    },
    /// All lock-outs of a user ended, and the failed logins before this count no more.
    UserUnlocked { name: Name },
    /// The operator's request to reset an administrator was carried out, and counts no more.
    AdminReset {
        /// Its id.
        request: Hash,
    },
    /// An administrator set cluster time. The record still has the time from before.
    TimeSet {
        /// The right time.
        to: Moment,
        /// The license days from here on.
        calendar: Calendar,
        /// The days that get other dates, if the open day had a wrong one. That was closed right before.
        wrong: Option<WrongDays>,
    },
    /// An event about backups.
    Backup(BackupEvent),
    /// The cluster goes on from a backup or a surviving disk, under a new id.
    ClusterRestored(Box<RestoreCluster>),
    /// A closed day takes no more late reports. Its final totals are recorded, because the reports are dropped by age.
    DaySettled {
        day: Day,
        /// Its totals, late reports included.
        totals: Box<DayTotals>,
    },
    /// An event about a source.
    Source(SourceEvent),
    /// Tokens were used shortly before this record.
    TokensUsed {
        /// [`Token::id`] of each.
        ids: Vec<u64>,
    },
    /// An account got refusals on the open day that have no audit records of their own.
    RefusalsCounted(Box<RefusalCount>),
    /// A user was bound to a source, or is no longer.
    UserBound { name: Name, source: Option<Name> },
}

/// A usage report and its result.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportCounted {
    /// Who reported.
    pub slave: SlaveId,
    /// The report's sequence.
    pub sequence: Option<u64>,
    pub epoch: Name,
    /// Its own id.
    pub report_id: Name,
    pub status: ReportStatus,
    /// The pool that it was counted in; `None` if it was in no pool, or was not counted.
    pub pool: Option<PoolUid>,
    /// The stack of that pool.
    pub stack: Name,
    /// The pool that the slave asked for.
    pub requested_pool: Name,
    /// Bytes counted; the sum of `rows`.
    pub bytes: u64,
    /// Of these, bytes of sourcetypes that the stack does not allow.
    pub disallowed: u64,
    /// The rows that were counted, squashed if they had too many distinct tuples. Empty if the report was not counted.
    #[serde(deserialize_with = "super::slave::rows")]
    pub rows: Rows,
    /// Gauges.
    pub levels: Vec<Level>,
}

/// A closed license day and its usage.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DayClosed {
    /// The day that ended.
    pub day: Day,
    pub totals: DayTotals,
    /// Head of the day's bulk chain. It proves the day's bulk records, and is kept longer than they are.
    pub bulk_head: Hash,
    /// The license days when it was closed.
    pub calendar: Calendar,
}

/// The usage of one day. It is kept apart from pools and stacks, so that nothing is lost when these are moved or
/// deleted.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DayTotals {
    /// All bytes.
    pub bytes: u64,
    /// Bytes of slaves that were in no pool.
    pub unpooled_bytes: u64,
    /// Reports counted.
    pub reports: u64,
    /// Usage by pool number, without pools that used nothing. On the open day it holds deleted pools only, because
    /// existing pools have their own counters.
    #[serde(deserialize_with = "crate::codec::collections::map")]
    pub pools: Map<PoolUid, DayUse>,
    /// Usage by stack. On the open day it holds removed stacks only.
    #[serde(deserialize_with = "crate::codec::collections::map")]
    pub stacks: Map<Name, DayUse>,
}

/// Usage and quota of one day.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DayUse {
    /// Bytes used.
    pub used_bytes: u64,
    /// The day's quota, in bytes.
    pub quota_bytes: u64,
}

impl DayTotals {
    /// Adds what was counted on the same day.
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

    /// Whether more was used than allowed.
    #[must_use]
    pub const fn is_over(self) -> bool {
        self.used_bytes > self.quota_bytes
    }
}
