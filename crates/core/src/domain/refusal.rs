//! Refusals, which say why a rule rejected an intent. They are recorded in the journal and are the same on every node.
//! Each API dialect turns them into its own messages.

use serde::{Deserialize, Serialize};

use super::account::oidc::OidcRefusal;
use super::account::user::Right;
use super::cluster::policy::{Choice, Policy};
use super::fair_use::Limit;
use super::license::LicenseId;
use super::name::Name;
use super::seat::rules::Principal;
use super::stored::words::Word;
use super::time::Moment;

/// Describes why an intent was refused, with the relevant values. New variants go at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Refusal {
    /// A rule panicked, which is a bug. The command changed nothing.
    RuleBroken {
        /// The panic's message.
        what: Word,
    },
    /// The cluster is not initialized yet, or is being initialized twice.
    ClusterState { initialized: bool },
    /// The credential is no longer valid: the password or token changed or expired, or the user is disabled.
    CredentialStale,
    /// The actor's roles do not allow the command.
    NotAllowed {
        /// The required right.
        needs: Right,
    },
    /// The same idempotency key was used for a different request.
    IdempotencyMismatch { key: Name },
    /// A name is empty or too long, or contains invalid characters.
    BadName {
        /// The kind of object that the name is for.
        what: Word,
        name: Name,
    },
    /// A number is out of range.
    OutOfRange {
        /// The name of the parameter.
        what: Word,
        /// The requested value.
        asked: u64,
        /// The minimum.
        least: u64,
        /// The maximum.
        most: u64,
    },
    /// The requested rules version is newer than the nodes support, or older than the current version.
    RulesUnknown {
        /// The requested rules version.
        asked: u32,
        /// The current rules version.
        current: u32,
        /// The newest rules version that the deciding node supports.
        newest: u32,
    },
    /// No trusted key has this id.
    NoSuchKey { key: Name },
    /// The key is already trusted.
    KeyExists { key: Name },
    /// The license's key was distrusted.
    KeyDistrusted { key: Name, since: Moment },
    /// No installed license has this id.
    NoSuchLicense { license: Name },
    /// The license is already installed.
    LicenseExists { license: LicenseId },
    /// The license has expired.
    LicenseExpired { expired: Moment },
    /// The last license of the active group cannot be removed.
    LastLicenseOfActiveGroup { group: Name },
    /// A license specifies a group that does not exist, or a stack that belongs to another group.
    BadStack {
        stack: Name,
        /// The group that the license specifies.
        group: Name,
    },
    /// This cluster has already used its trial.
    TrialUsed,
    /// The license group does not exist.
    NoSuchGroup { group: Name },
    /// The group cannot be activated, because it has no stack or because it is the trial group, which cannot be
    /// reactivated.
    GroupUnavailable { group: Name },
    /// The stack does not exist.
    NoSuchStack { stack: Name },
    /// The pool does not exist.
    NoSuchPool { pool: Name },
    /// The pool already exists.
    PoolExists { pool: Name },
    /// The pool belongs to a stack whose pools are fixed.
    PoolIsFixed { pool: Name, stack: Name },
    /// Pools can be created only in stacks of the Enterprise group.
    StackNotPoolable { stack: Name },
    /// The stack already has a `MAX` pool.
    MaxPoolExists {
        /// The existing `MAX` pool.
        pool: Name,
    },
    /// The requested quota exceeds the stack's unallocated volume.
    QuotaBeyondStack {
        asked_bytes: u64,
        /// The stack's unallocated volume.
        free_bytes: u64,
    },
    /// The stack already has a catch-all pool (`*`).
    CatchAllExists {
        /// The existing catch-all pool.
        pool: Name,
    },
    /// Another pool of the stack already lists the slave.
    SlaveInOtherPool {
        slave: Name,
        /// The pool that lists the slave.
        pool: Name,
    },
    /// A limit on the number of objects has been reached.
    TooMany {
        /// The kind of object.
        what: Word,
        limit: u64,
    },
    /// The slave does not exist.
    NoSuchSlave { slave: Name },
    /// The user does not exist.
    NoSuchUser { user: Name },
    /// The user already exists.
    UserExists { user: Name },
    /// The change would leave no enabled user with the right to manage users.
    LastAdministrator { user: Name },
    /// The role does not exist.
    NoSuchRole { role: Name },
    /// A built-in role cannot be changed or deleted.
    RoleIsBuiltin { role: Name },
    /// The role is assigned to a user.
    RoleInUse {
        role: Name,
        /// One of the users who have the role.
        user: Name,
    },
    /// The actor tried to grant a right that they do not have themselves.
    RightBeyondOwn { right: Right },
    /// The token does not exist.
    NoSuchToken { id: u64 },
    /// There is no ticket for the node, or the secret is wrong.
    NoSuchTicket { node: u64 },
    /// The ticket has expired.
    TicketExpired { node: u64, expired: Moment },
    /// The node does not exist.
    NoSuchNode { node: u64 },
    /// The node was removed permanently.
    NodeWasRemoved { node: u64 },
    /// The slave has usage on the current day, so it cannot be removed until that day is closed.
    SlaveReportedToday { slave: Name },
    /// No license grants this seat type.
    NoSuchSeatType {
        /// The requested seat type. Empty if the checkout did not specify one and no seat types exist.
        seat_type: Name,
    },
    /// Every license for the seat type has expired or is otherwise invalid.
    SeatTypeExpired {
        seat_type: Name,
        /// The latest expiry among those licenses.
        expired: Moment,
    },
    /// No seat is free, or all free seats are set aside for reservations or for clients in the queue.
    NoSeatLeft {
        seat_type: Name,
        /// Number of licensed seats.
        count: u64,
        /// Number of seats in use.
        held: u64,
        /// Free seats that are reserved for others.
        kept: u64,
        /// Number of clients in the queue.
        waiting: u64,
    },
    /// Too few workers are free.
    NoWorkersLeft {
        seat_type: Name,
        /// Number of requested workers.
        asked: u64,
        free: u64,
        /// Number of licensed workers.
        workers: u64,
    },
    /// The seat type's allow or deny list excludes the user.
    SeatNotAllowed { seat_type: Name, user: Name },
    /// The user has reached the per-user limit on seats and queue entries for this seat type.
    SeatsPerUser { seat_type: Name, user: Name, limit: u32 },
    /// The address has reached the per-address limit on seats and queue entries for this seat type.
    SeatsPerAddress { seat_type: Name, address: Name, limit: u32 },
    /// No session or queue entry has ever had this id.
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
    /// The seat is borrowed for offline use.
    SeatIsBorrowed { id: u64, user: Name, until: Moment },
    /// The seat type's limit on borrowed seats has been reached.
    BorrowBeyondLimit {
        seat_type: Name,
        /// Number of borrowed seats.
        borrowed: u64,
        limit: u64,
    },
    /// The reservations would exceed the number of licensed seats.
    ReservedBeyondCount {
        seat_type: Name,
        /// Number of requested seats.
        asked: u64,
        /// Number of seats that are not reserved for others.
        free: u64,
        /// Number of licensed seats.
        count: u64,
    },
    /// The user group does not exist.
    NoSuchUserGroup { group: Name },
    /// The role is assigned to a user group.
    RoleInGroup {
        role: Name,
        /// One of the groups that have the role.
        group: Name,
    },
    /// The licensed number of accounts has been reached.
    NoAccountSeat {
        /// Number of accounts that use a seat.
        taken: u64,
        /// Total number of seats in all valid licenses, including the extra accounts that they tolerate (soft seats).
        seats: u64,
    },
    /// The license was removed, and its terms forbid installing it again.
    LicenseRemovedForGood { license: LicenseId },
    /// The session is closing, and accepts no more jobs.
    SessionClosing { session: u64 },
    /// No job has this key, or the job's result has expired.
    NoSuchJob { key: Name },
    /// The licensed number of concurrent users of the seat type has been reached.
    ConcurrentUsers { seat_type: Name, users: u64, limit: u64 },
    /// The licensed number of concurrent legal holds has been reached.
    LegalHolds { seat_type: Name, holds: u64, limit: u64 },
    /// An audited job would exceed the limit on data read per license day.
    AuditThreshold {
        seat_type: Name,
        /// Bytes read on this day.
        read: u64,
        /// Bytes that the job would read.
        asked: u64,
        threshold: u64,
    },
    /// The choice is not valid for this policy.
    NoSuchChoice { policy: Policy, choice: Choice },
    /// The license was revoked.
    LicenseRevoked { license: LicenseId },
    /// A later revision of the license has already been installed.
    LicenseSuperseded {
        /// The `issue` number of this license.
        number: u64,
        /// The highest `issue` number that has been installed.
        newest: u64,
    },
    /// The license is not valid yet, and installing it would replace the active license immediately.
    NotYetValid {
        /// The start of the validity period.
        starts: Moment,
    },
    /// The license is for another cluster.
    OtherCluster {
        /// The cluster name in the license.
        license: Name,
        /// This cluster's name.
        cluster: Name,
    },
    /// Current usage exceeds one of the license's limits.
    LimitBelowUse {
        /// The name of the gauge.
        level: Name,
        used: u64,
        limit: u64,
    },
    /// The change would disable features, and the caller has not acknowledged that.
    NeedsAcknowledgement {
        /// The type of the active license, or empty if there is none.
        from: Name,
        /// The type of the license that would replace it.
        to: Name,
        /// True if the new license is older than the active one.
        older: bool,
    },
    /// The cluster's policy rejects signed basic licenses.
    SignedBasicRefused,
    /// A feature that is in use is not included in the license.
    FeatureInUse { feature: Name },
    /// This administrator reset request has already been used.
    AdminResetUsed,
    /// A seat token was used to manage a credential or to access another seat.
    SeatTokenOnly { id: u64 },
    /// The object has changed, so its version differs from the one that the request expects.
    ChangedMeanwhile {
        /// The kind of object.
        what: Word,
        name: Name,
    },
    /// The object already exists, and the request does not allow overwriting it.
    NameTaken {
        /// The kind of object.
        what: Word,
        name: Name,
    },
    /// The source does not exist.
    NoSuchSource { source: Name },
    /// The vendor's license does not allow a seat to be borrowed for this long.
    BorrowBeyondLicense { seat_type: Name, longest_ms: u64 },
    /// A restricted token was used to create a credential.
    RestrictedToken,
    /// The account has reached one of its daily limits.
    AccountLimit { limit: Limit, most: u64 },
    /// A refusal about OpenID Connect.
    Oidc(OidcRefusal),
    /// The seat type gets its seats from a feature of another license server, for which there is no recent successful
    /// poll.
    ReadingStale {
        seat_type: Name,
        source: Name,
        feature: Name,
        /// The time of the last good reading, if there was one.
        read: Option<Moment>,
    },
    /// The seat type gets its seats from another license server (a source). It therefore cannot have a license, and its
    /// seats cannot be borrowed or get signed proofs.
    SeatTypeBound { seat_type: Name, source: Name },
    /// A license provides the seat type, so it cannot be bound or unbound.
    SeatTypeLicensed { seat_type: Name },
    /// Another seat type is already bound to the feature.
    FeatureBound { feature: Name, seat_type: Name },
    /// The checkout would exceed the limit of the user, or of one of their groups. Here, tokens are the units in which
    /// use of the seat type is counted, and not credentials.
    TokenLimit {
        seat_type: Name,
        user: Name,
        /// The user or group that has the limit.
        principal: Principal,
        limit: u64,
        /// Number of tokens that count against the limit.
        held: u64,
        /// Number of requested tokens. If it exceeds the limit, waiting cannot help.
        asked: u64,
    },
    /// The seat is borrowed under a site-bound license, so it cannot be released, even with `even_borrowed`.
    SeatStaysBorrowed { id: u64, user: Name, until: Moment },
}
