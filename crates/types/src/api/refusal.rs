//! The reasons why a rule refuses a command. Each corresponds to the `code` and `numbers` of an error.

#![expect(missing_docs, reason = "the code is the name, and the error's message says what its numbers mean")]

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::Timestamp;

/// Defines `Refusal` and its codes from a table with the variant, the code and the fields of each refusal.
macro_rules! refusals {
    ($($name:ident = $code:literal { $($(#[$attribute:meta])* $field:ident: $type:ty),* })*) => {
        /// The error code and associated values for a command that a rule refused.
        #[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
        #[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
        #[cfg_attr(not(feature = "server"), non_exhaustive)]
        #[serde(tag = "code", content = "numbers")]
        pub enum Refusal {
            $(#[serde(rename = $code)] #[cfg_attr(not(feature = "server"), non_exhaustive)] $name { $($(#[$attribute])* $field: $type),* },)*
        }

        impl Refusal {
            /// Returns the error code, such as `no_seat_left`.
            #[must_use]
            pub const fn code(&self) -> &'static str {
                match self {
                    $(Refusal::$name { .. } => $code,)*
                }
            }
        }
    };
}

refusals! {
    RuleBroken = "rule_broken" {}
    ClusterState = "cluster_state" { initialized: bool }
    CredentialStale = "credential_stale" {}
    NotAllowed = "not_allowed" { needs: String }
    IdempotencyMismatch = "idempotency_mismatch" { key: String }
    BadName = "bad_name" { what: String, name: String }
    OutOfRange = "out_of_range" { what: String, asked: u64, least: u64, most: u64 }
    RulesUnknown = "rules_unknown" { asked: u32, current: u32, newest: u32 }
    TooMany = "too_many" { what: String, limit: u64 }
    AccountLimit = "account_limit" { what: String, limit_bytes: u64 }
    NoSuchKey = "no_such_key" { name: String }
    KeyExists = "key_exists" { key: String }
    KeyDistrusted = "key_distrusted" { key: String, since: Timestamp }
    NoSuchLicense = "no_such_license" { name: String }
    LicenseExists = "license_exists" { license: String }
    LicenseExpired = "license_expired" { expired: Option<Timestamp> }
    LastLicenseOfActiveGroup = "last_license_of_active_group" { group: String }
    BadStack = "bad_stack" { stack: String, group: String }
    TrialUsed = "trial_used" {}
    NoSuchGroup = "no_such_group" { name: String }
    GroupUnavailable = "group_unavailable" { group: String }
    NoSuchStack = "no_such_stack" { name: String }
    NoSuchPool = "no_such_pool" { name: String }
    PoolExists = "pool_exists" { pool: String }
    PoolIsFixed = "pool_is_fixed" { pool: String, stack: String }
    StackNotPoolable = "stack_not_poolable" { stack: String }
    MaxPoolExists = "max_pool_exists" { pool: String }
    QuotaBeyondStack = "quota_beyond_stack" { asked_bytes: u64, free_bytes: u64 }
    CatchAllExists = "catch_all_exists" { pool: String }
    SlaveInOtherPool = "slave_in_other_pool" { slave: String, pool: String }
    NoSuchSource = "no_such_source" { name: String }
    NoSuchSlave = "no_such_slave" { name: String }
    SlaveReportedToday = "slave_reported_today" { slave: String }
    NoSuchUser = "no_such_user" { name: String }
    UserExists = "user_exists" { user: String }
    LastAdministrator = "last_administrator" { user: String }
    NoSuchRole = "no_such_role" { name: String }
    RoleIsBuiltin = "role_is_builtin" { role: String }
    RoleInUse = "role_in_use" { role: String, user: String }
    RightBeyondOwn = "right_beyond_own" { right: String }
    NoSuchToken = "no_such_token" { name: String }
    NoSuchTicket = "no_such_ticket" { name: String }
    TicketExpired = "ticket_expired" { node: u64, expired: Timestamp }
    NoSuchNode = "no_such_node" { name: String }
    NodeWasRemoved = "node_was_removed" { node: u64 }
    NoSuchSeatType = "no_such_seat_type" { name: String }
    SeatTypeExpired = "seat_type_expired" { r#type: String, last_expires: Option<Timestamp> }
    SeatTypeBound = "seat_type_bound" { r#type: String, source: String }
    SeatTypeLicensed = "seat_type_licensed" { r#type: String }
    FeatureBound = "feature_bound" { feature: String, r#type: String }
    ReadingStale = "reading_stale" { r#type: String, source: String, feature: String, read_at: Option<Timestamp> }
    NoSeatLeft = "no_seat_left" { r#type: String, count: u64, held: u64, kept: u64, waiting: u64 }
    NoWorkersLeft = "no_workers_left" {
        r#type: String, asked: u64, free: u64, workers: u64,
        #[serde(default, skip_serializing_if = "Option::is_none")] limit_of: Option<String>
    }
    SeatNotAllowed = "seat_not_allowed" { r#type: String, user: String }
    SeatsPerUser = "seats_per_user" {
        r#type: String, user: String, limit: u32,
        #[serde(default, skip_serializing_if = "Option::is_none")] limit_of: Option<String>
    }
    SeatsPerAddress = "seats_per_address" { r#type: String, address: String, limit: u32 }
    NoSuchSeat = "no_such_seat" { name: String }
    SeatEnded = "seat_ended" { seat: u64 }
    NotYourSeat = "not_your_seat" { seat: u64 }
    SeatTokenOnly = "seat_token_only" { seat: u64 }
    RestrictedToken = "restricted_token" {}
    RuleWithoutClaims = "rule_without_claims" {}
    NotTrusted = "not_trusted" { user: String }
    NoLinkedGroup = "no_linked_group" {}
    NameInUse = "name_in_use" { user: String }
    PersonalAccount = "personal_account" { user: String }
    LastPassword = "last_password" { user: String }
    LastFullAdministrator = "last_full_administrator" { user: String }
    Banned = "banned" {}
    IdentityInUse = "identity_in_use" { user: String }
    SeatNotGranted = "seat_not_granted" { seat: u64 }
    SeatIsBorrowed = "seat_is_borrowed" {
        seat: u64, user: String, until: Timestamp,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")] site_bound: bool
    }
    BorrowBeyondLimit = "borrow_beyond_limit" { r#type: String, borrowed: u64, limit: u64 }
    BorrowBeyondLicense = "borrow_beyond_license" { r#type: String, longest_ms: u64 }
    ReservedBeyondCount = "reserved_beyond_count" { r#type: String, asked: u64, free: u64, count: u64 }
    NoSuchUserGroup = "no_such_user_group" { name: String }
    RoleInGroup = "role_in_group" { role: String, group: String }
    NoAccountSeat = "no_account_seat" { taken: u64, seats: u64 }
    SessionClosing = "session_closing" { seat: u64 }
    NoSuchWork = "no_such_work" { name: String }
    ConcurrentUsers = "concurrent_users" { r#type: String, users: u64, limit: u64 }
    LegalHolds = "legal_holds" { r#type: String, holds: u64, limit: u64 }
    AuditThreshold = "audit_threshold" { r#type: String, read: u64, asked: u64, threshold: u64 }
    LicenseRemovedForGood = "license_removed_for_good" { license: String }
    LicenseRevoked = "license_revoked" { license: String }
    LicenseSuperseded = "license_superseded" { number: u64, newest: u64 }
    LicenseNotYetValid = "license_not_yet_valid" { starts: Timestamp }
    OtherCluster = "other_cluster" { license: String, cluster: String }
    LimitBelowUse = "limit_below_use" { level: String, used: u64, limit: u64 }
    FeatureInUse = "feature_in_use" { feature: String }
    NeedsAcknowledgement = "needs_acknowledgement" { from: String, to: String, older: bool }
    SignedBasicRefused = "signed_basic_refused" {}
    AdminResetUsed = "admin_reset_used" {}
    ChangedMeanwhile = "changed_meanwhile" { what: String, name: String }
    NameTaken = "name_taken" { what: String, name: String }
    NoSuchChoice = "no_such_choice" { policy: String, choices: Vec<String> }
}

impl Refusal {
    /// Builds a refusal from an error's code and numbers. Returns `None` if this version does not know the code, or if
    /// the numbers do not match it.
    #[must_use]
    pub fn from_parts(code: &str, numbers: &Value) -> Option<Refusal> {
        serde_json::from_value(json!({"code": code, "numbers": numbers})).ok()
    }

    /// Returns the refusal's numbers as a JSON object.
    #[must_use]
    pub fn numbers(&self) -> Value {
        json!(self)["numbers"].take()
    }
}
