//! Keys, licenses, groups and stacks.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::Timestamp;
use crate::license_name::LicenseName;

/// An issuer's public key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Key {
    /// The key id.
    pub id: String,
    /// The signature algorithm: `ed25519` or `rsa2048`.
    pub algorithm: KeyAlgorithm,
    /// A label that identifies the key in lists.
    pub label: String,
    /// The public key in PEM format.
    pub public_key: String,
    /// The time at which the key was added to the trusted keys.
    pub trusted_since: Timestamp,
    /// The time at which the key was marked as untrusted; null while it is trusted.
    pub distrusted_since: Option<Timestamp>,
}

/// A license, without its document.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct License {
    /// The license id, which is the SHA-256 hash of the signed bytes.
    pub id: String,
    /// The format of the license document.
    pub format: String,
    /// The state of the license: `valid`, `expired`, `not_yet_valid`, `untrusted` or `superseded`.
    pub state: LicenseState,
    /// The id of the key that signed the license.
    pub key: Option<String>,
    /// The name that the issuer gave the license.
    pub label: String,
    /// The licensee.
    pub owner: String,
    /// The kind of license.
    pub kind: String,
    /// The issuer's own id for the license.
    pub issue: String,
    /// The time at which the license was issued.
    pub created: Timestamp,
    /// The time at which the license becomes valid.
    pub starts: Timestamp,
    /// The time at which the license expires; null for a perpetual license.
    pub expires: Option<Timestamp>,
    /// The time at which the license was installed; null in a dry run.
    pub installed: Option<Timestamp>,
    /// The entitlements and conditions of the license.
    pub terms: Vec<Term>,
    /// True for the built-in license that every cluster starts with, while it is superseded or no slave reports the level
    /// that it limits. Tables omit such a license. Absent if it is false.
    #[serde(default, skip_serializing_if = "super::request::is_default")]
    pub unused: bool,
    /// In the response to an installation, the licenses that it removes or supersedes. Absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub replaced: Vec<ReplacedLicense>,
    /// The acceptance of the license's expiry. Absent if there is none that holds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub acceptance: Option<Acceptance>,
    /// The id of the license that is in force instead, if this one is of Elasticsearch or Redis Enterprise and has begun.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub superseded_by: Option<String>,
}

impl License {
    /// Returns the license's name with its product, such as "Elasticsearch platinum".
    #[must_use]
    pub fn display_name(&self) -> String {
        let License { id, format, label, kind, issue, .. } = self;
        LicenseName { id, format, label, kind, issue }.to_string()
    }
}

/// The decision that a license may expire without a warning. It holds unless less would remain than was accepted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Acceptance {
    /// The user who has accepted the expiry.
    pub user: String,
    /// The time at which it was accepted.
    pub at: Timestamp,
    /// The expiry that was accepted.
    pub expires: Timestamp,
    /// The amounts that remain afterwards.
    pub remaining: Vec<Remainder>,
}

/// The amount of a limit that remains after an expiry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Remainder {
    /// The kind of limit: `quota_bytes`, `seats`, `workers`, `accounts`, `level` or `feature`.
    pub kind: String,
    /// The name of the stack, seat type, level or feature; empty for accounts.
    pub name: String,
    /// The amount; null if it is unlimited.
    pub amount: Option<u64>,
}

/// A license that gives way to a new one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct ReplacedLicense {
    /// The license id. It equals that of the new license if the same content was installed with a distrusted key.
    pub id: String,
    /// A description, such as "Elasticsearch platinum (4b035104)".
    pub text: String,
}

/// The effect of installing several licenses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct LicenseWarnings {
    /// The ids of the licenses that would be added. Those that are refused, replaced or superseded by a later one are left out.
    pub added: Vec<String>,
    /// The warnings that remain once all of them are added.
    pub warnings: Vec<String>,
    /// The licenses that would be refused.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub refused: Vec<RefusedLicense>,
    /// What the license in the parameter `renews` would still lose at its expiry. Absent without the `view` permission, or
    /// if that license would not be installed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub renewed: Option<super::ExpiringLicense>,
}

/// A planned license that cannot be installed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct RefusedLicense {
    /// The license's position in the request, starting at 0.
    pub index: usize,
    /// The code of the error, such as `license_revoked`.
    #[serde(default)]
    pub code: String,
    /// The reason for the refusal.
    pub message: String,
}

/// The use and the limit of something that is licensed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct LicensedUse {
    /// What is limited: `quota_bytes`, `level`, `accounts`, `seats`, `workers`, `users`, `legal_holds` or
    /// `audited_bytes`.
    pub kind: String,
    /// The name of the stack, the level or the seat type; empty for accounts.
    pub name: String,
    /// The vendor: `splunk`, `elastic`, `redis`, `immuta` or `nuix`; null if all of the licenses are native.
    pub vendor: Option<String>,
    /// The amount in use now, or today for bytes; null if nobody reports it.
    pub used: Option<u64>,
    /// The amount that the valid licenses allow together; null if it is unlimited.
    pub limit: Option<u64>,
    /// A description, such as "23 of 24 shards".
    pub text: String,
    /// The ids of the installed licenses that have a term for it, valid ones first. For Elasticsearch and Redis Enterprise,
    /// this is only the one in force.
    pub licenses: Vec<String>,
    /// The time at which the end of one of these licenses next lowers the limit; absent if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_expiry: Option<Timestamp>,
}

/// An entitlement or condition of a license.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(untagged)]
pub enum Term {
    /// A metered daily volume.
    Volume {
        /// The license group.
        group: String,
        /// The stack that the volume is added to.
        stack: String,
        /// The volume in bytes per day.
        quota_bytes: u64,
        /// Number of warnings within the window that constitutes a violation.
        max_violations: u32,
        /// Length of the rolling window for warnings, in days.
        window_days: u32,
        /// The licensed features.
        features: Vec<String>,
        /// The allowed sourcetypes; empty if all are allowed.
        sourcetypes: Vec<String>,
    },
    /// Floating seats.
    Seats {
        /// The seat type that the seats are added to.
        seats: String,
        /// A description of the seat type.
        description: String,
        /// The number of seats.
        count: u64,
        /// The number of workers that the seats share.
        workers: u64,
        /// True if a checkout can choose its number of workers.
        can_choose_workers: bool,
        /// True if use of the seats is audited.
        audited: bool,
        /// The size threshold for auditing, in bytes, if `audited` is true.
        audit_threshold_bytes: u64,
    },
    /// A limit on the number of user accounts.
    Accounts {
        /// The number of licensed accounts.
        accounts: u64,
        /// The number of additional accounts that are tolerated before the limit is enforced.
        soft_accounts: u64,
        /// True if users lose access when the license expires.
        hard_expiration: bool,
        /// True if the license cannot be installed again after it has been removed.
        hard_delete: bool,
        /// A notice that is shown to users at login.
        notice: String,
        /// A notice that is shown to users at login after the license has expired.
        notice_on_expire: String,
    },
    /// Additional limits of a seat type.
    Limits {
        /// The seat type.
        limits_of: String,
        /// Maximum number of users that hold or wait for a seat at the same time.
        users: Option<u64>,
        /// Maximum number of concurrent legal holds.
        legal_holds: Option<u64>,
    },
    /// A limit on a level that slaves report.
    Level {
        /// The name of the level.
        level: String,
        /// The limit on the level's total across all slaves, excluding silent ones; null for no limit.
        limit: Option<u64>,
    },
    /// Features that do not belong to a stack.
    Features {
        /// The names of the features.
        features: Vec<String>,
    },
    /// Restricts the license to one cluster.
    Cluster {
        /// The cluster name.
        cluster: String,
    },
    /// The position of the license in a series of revisions.
    Issue {
        /// The name of the series.
        series: String,
        /// The issue number. A license supersedes those in its series with lower numbers.
        number: u64,
    },
    /// Conditions under which the vendor's program may run.
    Program {
        /// The sites at which the license may be installed.
        sites: Vec<String>,
        /// The license covers versions released up to this time; null if it covers all versions.
        releases_until: Option<Timestamp>,
        /// How long the program may keep running after its lease has expired, in milliseconds.
        grace_ms: u64,
        /// Maximum duration for which a seat can be borrowed, in milliseconds; 0 disables borrowing.
        borrow_ms: u64,
    },
    /// A term that this version does not recognize.
    Other(BTreeMap<String, Value>),
}

/// A license group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Group {
    /// The group name.
    pub name: String,
    /// True if this is the active group.
    pub active: bool,
    /// The ids of the group's stacks.
    pub stacks: Vec<String>,
}

/// A stack, which combines the volume of licenses of the same kind.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Stack {
    /// The stack id.
    pub id: String,
    /// The license group that the stack belongs to.
    pub group: String,
    /// True if the stack belongs to the active group.
    pub active: bool,
    /// The label of the stack's first license.
    pub label: String,
    /// The kind of the stack's licenses.
    pub kind: String,
    /// The combined volume of the stack's licenses, in bytes per day.
    pub quota_bytes: u64,
    /// The part of the quota that no pool with a fixed size has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unallocated_bytes: Option<u64>,
    /// Bytes used on the current license day.
    pub used_bytes: u64,
    /// Number of warnings within the window that constitutes a violation.
    pub max_violations: u32,
    /// Length of the rolling window for warnings, in days.
    pub window_days: u32,
    /// The licensed features.
    pub features: Vec<String>,
    /// The allowed sourcetypes; null if all are allowed.
    pub sourcetypes: Option<Vec<String>>,
    /// The names of the stack's pools.
    pub pools: Vec<String>,
    /// The ids of the valid licenses in the stack.
    pub licenses: Vec<String>,
    /// The bytes that are billed for today; absent unless adjustments or corrections have changed `used_bytes`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub adjusted_bytes: Option<u64>,
}

string_enum! {
    /// The state of a license.
    pub enum LicenseState {
        /// The license is in effect.
        Valid = "valid",
        /// The license has expired.
        Expired = "expired",
        /// The license's start time is in the future.
        NotYetValid = "not_yet_valid",
        /// The key that signed the license is not trusted.
        Untrusted = "untrusted",
        /// The license has not expired, but another one of its product is in force.
        Superseded = "superseded",
    }
}

string_enum! {
    /// A signature algorithm.
    pub enum KeyAlgorithm {
        /// Ed25519.
        Ed25519 = "ed25519",
        /// RSA with a 2048-bit key.
        Rsa2048 = "rsa2048",
    }
}
