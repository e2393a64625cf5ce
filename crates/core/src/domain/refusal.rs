//! Refusals: why a rule refused an intent. They are recorded, and the same on every node; each dialect words them
//! itself.

use serde::{Deserialize, Serialize};

use super::account::user::Right;
use super::cluster::policy::{Choice, Policy};
use super::fair_use::Limit;
use super::license::LicenseId;
use super::name::Name;
use super::time::Moment;

/// A refusal, with the numbers that explain it. New variants go at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Refusal {
    /// A rule panicked, which is a bug. The command changed nothing.
    RuleBroken {
        /// The panic's message.
        what: Name,
    },
    /// The log has no cluster yet, or has one already.
    ClusterState {
        /// Whether it was initialized already.
        initialized: bool,
    },
    /// The credential is no longer valid: the password or token changed or expired, or the user is disabled.
    CredentialStale,
    /// The actor's roles do not allow it.
    NotAllowed {
        /// The right that is needed.
        needs: Right,
    },
    /// The same idempotency key was used for a different request.
    IdempotencyMismatch { key: Name },
    /// A name is empty, too long, or has characters that names may not have.
    BadName {
        /// What is named.
        what: Name,
        name: Name,
    },
    /// A number is outside what is allowed.
    OutOfRange {
        /// Which number.
        what: Name,
        /// What was asked.
        asked: u64,
        /// The least allowed.
        least: u64,
        /// The most allowed.
        most: u64,
    },
    /// The rules are newer than this cluster's nodes know, or older than those in force.
    RulesUnknown {
        /// What was asked.
        asked: u32,
        /// The rules in force.
        current: u32,
        /// The newest that this node knows.
        newest: u32,
    },
    /// No key of that id is trusted.
    NoSuchKey {
        /// The id.
        key: Name,
    },
    /// The key is trusted already.
    KeyExists {
        /// The id.
        key: Name,
    },
    /// The license's key was distrusted.
    KeyDistrusted {
        /// The id.
        key: Name,
        /// Since when.
        since: Moment,
    },
    /// No license of that id is installed.
    NoSuchLicense {
        /// The id that was asked for.
        license: Name,
    },
    /// The license is installed already.
    LicenseExists {
        /// Its id.
        license: LicenseId,
    },
    /// The license has expired.
    LicenseExpired {
        /// When it ended.
        expired: Moment,
    },
    /// The last license of the active group cannot be removed.
    LastLicenseOfActiveGroup { group: Name },
    /// A license names a group that does not exist, or a stack that is in another group.
    BadStack {
        stack: Name,
        /// The group that the license names.
        group: Name,
    },
    /// The trial was already granted once in this cluster.
    TrialUsed,
    /// No group of that name.
    NoSuchGroup {
        /// The name.
        group: Name,
    },
    /// A group without a stack cannot be activated, and the trial cannot be returned to.
    GroupUnavailable {
        /// The name.
        group: Name,
    },
    /// No stack of that name.
    NoSuchStack {
        /// The name.
        stack: Name,
    },
    /// No pool of that name.
    NoSuchPool {
        /// The name.
        pool: Name,
    },
    /// A pool of that name exists.
    PoolExists {
        /// The name.
        pool: Name,
    },
    /// The pool belongs to a stack whose pools are fixed.
    PoolIsFixed { pool: Name, stack: Name },
    /// Pools are made only in stacks of group Enterprise.
    StackNotPoolable { stack: Name },
    /// The stack has a `MAX` pool already, or nothing left for one.
    MaxPoolExists {
        /// The pool that has it.
        pool: Name,
    },
    /// More than the stack has left.
    QuotaBeyondStack {
        /// Bytes asked for.
        asked_bytes: u64,
        /// Bytes that the other pools leave.
        free_bytes: u64,
    },
    /// The stack has a pool for all slaves (`*`) already.
    CatchAllExists {
        /// The pool that has it.
        pool: Name,
    },
    /// A slave is named by another pool of the stack.
    SlaveInOtherPool {
        slave: Name,
        /// The pool that names it.
        pool: Name,
    },
    /// There are more than the limit allows.
    TooMany {
        /// Of what.
        what: Name,
        limit: u64,
    },
    /// No slave of that GUID.
    NoSuchSlave {
        /// The GUID.
        slave: Name,
    },
    /// No user of that name.
    NoSuchUser {
        /// The name.
        user: Name,
    },
    /// A user of that name exists.
    UserExists {
        /// The name.
        user: Name,
    },
    /// The last enabled user that may manage users cannot lose that right.
    LastAdministrator { user: Name },
    /// No role of that name.
    NoSuchRole {
        /// The name.
        role: Name,
    },
    /// The role came with the cluster.
    RoleIsBuiltin {
        /// The name.
        role: Name,
    },
    /// Somebody has the role.
    RoleInUse {
        role: Name,
        /// One who has it.
        user: Name,
    },
    /// Nobody can give a right that they do not have.
    RightBeyondOwn { right: Right },
    /// No token of that id.
    NoSuchToken { id: u64 },
    /// No ticket for that node, or a wrong secret.
    NoSuchTicket {
        /// The node id.
        node: u64,
    },
    /// The ticket has expired.
    TicketExpired {
        /// The node id.
        node: u64,
        /// When it ended.
        expired: Moment,
    },
    /// No node of that id.
    NoSuchNode {
        /// The id.
        node: u64,
    },
    /// The node was removed permanently.
    NodeWasRemoved {
        /// The id.
        node: u64,
    },
    /// The slave has used something on the open day; it can be forgotten when that day is closed.
    SlaveReportedToday {
        /// Its GUID.
        slave: Name,
    },
    /// No license names that seat type.
    NoSuchSeatType {
        /// The type; empty when the first one was asked for and there is none.
        seat_type: Name,
    },
    /// Every license of the seat type has expired, or no longer counts.
    SeatTypeExpired {
        /// The type.
        seat_type: Name,
        /// When the last of them expired, or would have.
        expired: Moment,
    },
    /// No seat is free, or the free seats are reserved for others or for clients in the queue.
    NoSeatLeft {
        /// The type.
        seat_type: Name,
        /// Seats that licenses give.
        count: u64,
        /// Seats held.
        held: u64,
        /// Free seats that are reserved for others.
        kept: u64,
        /// Clients in the queue.
        waiting: u64,
    },
    /// Too few workers are free.
    NoWorkersLeft {
        /// The type.
        seat_type: Name,
        /// Workers asked for.
        asked: u64,
        /// Workers free.
        free: u64,
        /// Workers that licenses give.
        workers: u64,
    },
    /// The type's lists do not let this user have seats.
    SeatNotAllowed {
        /// The type.
        seat_type: Name,
        user: Name,
    },
    /// The user has as many seats and queue entries of the type as its rules allow.
    SeatsPerUser {
        /// The type.
        seat_type: Name,
        user: Name,
        limit: u32,
    },
    /// The address has as many seats and queue entries of the type as its rules allow.
    SeatsPerAddress {
        /// The type.
        seat_type: Name,
        address: Name,
        limit: u32,
    },
    /// No session or queue entry ever had that id.
    NoSuchSeat { id: u64 },
    /// The session or queue entry has ended.
    SeatEnded { id: u64 },
    /// The session or queue entry belongs to another user.
    NotYourSeat { id: u64 },
    /// The client is still waiting in the queue.
    SeatNotGranted {
        /// The queue entry's id.
        id: u64,
    },
    /// The seat is borrowed: its holder works offline.
    SeatIsBorrowed {
        id: u64,
        /// Who has it.
        user: Name,
        /// Until when.
        until: Moment,
    },
    /// As many seats of the type are borrowed as its rules allow.
    BorrowBeyondLimit {
        /// The type.
        seat_type: Name,
        /// Seats borrowed.
        borrowed: u64,
        limit: u64,
    },
    /// More seats would be reserved than there are.
    ReservedBeyondCount {
        /// The type.
        seat_type: Name,
        /// Seats asked for.
        asked: u64,
        /// Seats that other reservations leave.
        free: u64,
        /// Seats that licenses give.
        count: u64,
    },
    /// No user group of that name.
    NoSuchUserGroup {
        /// The name.
        group: Name,
    },
    /// A user group gives the role.
    RoleInGroup {
        role: Name,
        /// One that gives it.
        group: Name,
    },
    /// As many people have an account as licenses allow.
    NoAccountSeat {
        /// Accounts that take a seat.
        taken: u64,
        /// Seats of the licenses that count, soft ones too.
        seats: u64,
    },
    /// The license was removed, and says that it can never be added again.
    LicenseRemovedForGood {
        /// Its id.
        license: LicenseId,
    },
    /// The session is closing, and accepts no more jobs.
    SessionClosing {
        /// Its id.
        session: u64,
    },
    /// No job has that key, or its result is no longer remembered.
    NoSuchJob { key: Name },
    /// As many users have seats of the type, or wait for one, as licenses allow at once.
    ConcurrentUsers {
        /// The type.
        seat_type: Name,
        /// Users.
        users: u64,
        limit: u64,
    },
    /// As many legal holds run or wait as licenses allow at once.
    LegalHolds {
        /// The type.
        seat_type: Name,
        /// Legal holds.
        holds: u64,
        limit: u64,
    },
    /// An audited job would read more on this license day than the threshold allows.
    AuditThreshold {
        /// The type.
        seat_type: Name,
        /// Bytes read on this day.
        read: u64,
        /// Bytes that it would read.
        asked: u64,
        threshold: u64,
    },
    /// The policy does not have this choice.
    NoSuchChoice { policy: Policy, choice: Choice },
    /// The license was revoked.
    LicenseRevoked {
        /// Its id.
        license: LicenseId,
    },
    /// A higher issue of the license was installed before.
    LicenseSuperseded {
        /// The number of this issue.
        number: u64,
        /// The highest that was installed.
        newest: u64,
    },
    /// The license is not valid yet, and installing it would put it in force at once.
    NotYetValid {
        /// When it becomes valid.
        starts: Moment,
    },
    /// The license is for another cluster.
    OtherCluster {
        /// The name that it is for.
        license: Name,
        /// This cluster's name.
        cluster: Name,
    },
    /// More of something is in use than the license allows.
    LimitBelowUse {
        /// Of which gauge.
        level: Name,
        /// What is in use.
        used: u64,
        /// What the license allows.
        limit: u64,
    },
    /// The change ends something, and the caller has not acknowledged that.
    NeedsAcknowledgement {
        /// The type of the license in force; empty if there is none.
        from: Name,
        /// The type of the license that would replace it.
        to: Name,
        /// Whether the one in force was issued later.
        older: bool,
    },
    /// The policy does not take signed licenses of type basic.
    SignedBasicRefused,
    /// A feature is in use that the license lacks.
    FeatureInUse { feature: Name },
    /// The operator's request to reset an administrator was carried out before.
    AdminResetUsed,
    /// The token of this seat was used for a credential or for another seat.
    SeatTokenOnly { id: u64 },
    /// The object no longer has the version that the request expects.
    ChangedMeanwhile {
        /// Its kind.
        what: Name,
        name: Name,
    },
    /// The request expects that no such object exists.
    NameTaken {
        /// Its kind.
        what: Name,
        name: Name,
    },
    /// No source of that name.
    NoSuchSource { source: Name },
    /// The vendor's license allows no borrow of this length.
    BorrowBeyondLicense { seat_type: Name, longest_ms: u64 },
    /// A restricted token was used to create a credential.
    RestrictedToken,
    /// The account has written as many bytes of records as it may in a day.
    AccountLimit { limit: Limit, most: u64 },
}
