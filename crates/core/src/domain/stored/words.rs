//! The English words that refusals store in the journal.
//!
//! They look like parts of messages, but records are hashed. If a word changed, old and new nodes would disagree as soon
//! as its refusal occurred during an upgrade. To reword a message, change its display in `presentation` instead.

use std::any::Any;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::domain::name::Name;

/// Maximum length of a recorded panic message. This is long enough to identify the rule that panicked.
const MAX_PANIC_CHARS: usize = 200;

/// A word or phrase in a refusal's record. It is stored as a string, so one that is not in the table still decodes.
///
/// There is deliberately no conversion from a string. Add a constant to the table instead.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Word(Name);

impl Word {
    /// Returns the message of a rule's panic, which is the only stored text that is not in the table.
    pub(in crate::domain) fn of_panic(panic: &(dyn Any + Send)) -> Word {
        let text = match (panic.downcast_ref::<&str>(), panic.downcast_ref::<String>()) {
            (Some(text), _) => text,
            (None, Some(text)) => text.as_str(),
            (None, None) => return Word::UNKNOWN_PANIC,
        };
        Word(text.chars().take(MAX_PANIC_CHARS).collect())
    }

    /// Returns the text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Word {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self.as_str(), f)
    }
}

impl fmt::Debug for Word {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self.as_str(), f)
    }
}

/// Defines the constants of [`Word`], and the list of all of them.
macro_rules! words {
    ($($name:ident = $text:literal,)*) => {
        impl Word {
            $(
                #[doc = concat!("`", $text, "`")]
                pub const $name: Word = Word(Name::new_static($text));
            )*

            /// The name and text of each constant.
            pub const TABLE: &[(&str, &str)] = &[$((stringify!($name), $text),)*];
        }
    };
}

// A released text must never change or be removed. `tests/golden/words` has a copy of this table.
words! {
    ACCEPTED_LOSSES = "accepted losses",
    ACCOUNT_LICENSES = "licenses for accounts, removed ones too",
    ADDRESS = "address",
    ADJUSTMENTS = "adjustments",
    AGENT = "agent",
    AGENTS_OF_USER = "agents of this user",
    BACKUP_EVERY_MS = "backup_every_ms",
    BACKUP_KEEP = "backup_keep",
    BANNED_PEOPLE = "deleted accounts of disabled people",
    BINDINGS_NEED_RULES_8 = "seat bindings require rules version 8",
    BORROW_MS = "borrow_ms",
    BORROW_SEATS = "borrow_seats",
    BYTES = "bytes",
    BYTES_OF_AUDITED_WORK = "bytes of audited work",
    CHANGED_MEMBERS = "changed members",
    CLAIM = "claim",
    CLAIMS = "claims",
    CLAIM_VALUE = "claim value",
    CLIENT = "client",
    CLOSE_AT = "close_at, in hundredths of a percent,",
    CLUSTER = "cluster",
    CLUSTER_ID = "cluster id",
    CONCURRENT_USERS = "concurrent users",
    DAYS_APART = "days between the source's date and the cluster's",
    DAY_NUMBER = "the day's number",
    DESCRIPTION = "description",
    DETAIL = "detail",
    ESTIMATED_METERS_OF_SOURCE = "estimated meters of a source",
    FEATURE = "feature",
    FEATURES = "features",
    FEATURES_OR_HANDLERS = "features or handlers",
    FEATURE_OR_HANDLER = "feature or handler",
    FEATURE_OR_SOURCETYPE = "feature or sourcetype",
    FOR_MS = "for_ms",
    GATES = "gates",
    GROUPS_OF_USER = "groups of a user",
    GROUP_LINKS = "group links",
    HOLDERS_IN_READING = "holders in a reading",
    HOST = "host",
    HOSTS_IN_READING = "hosts in a reading",
    INDEX = "index",
    INTERVAL_MS = "interval_ms",
    ISSUE = "issue",
    ISSUER = "issuer",
    JOBS_OF_USER = "jobs of one user",
    KEY = "key",
    KEYS = "keys",
    KIND = "kind",
    LABEL = "label",
    LEASE_MS = "lease_ms",
    LEGAL_HOLDS = "legal holds",
    LENGTH_OF_CLAIM = "the length of a claim",
    LENGTH_OF_CLAIM_VALUE = "the length of a claim value",
    LENGTH_OF_ISSUER = "the length of a issuer",
    LENGTH_OF_PROVIDER_GROUP = "the length of a provider group",
    LENGTH_OF_SUBJECT = "the length of a subject",
    LEVEL = "level",
    LICENSE = "license",
    LICENSES = "licenses",
    LICENSE_BYTES = "license bytes",
    LICENSE_SERIES = "license series",
    LIMITS_FOR_GROUPS_OF_TYPE = "limits for groups of one type",
    LIMITS_FOR_USERS_OF_TYPE = "limits for users of one type",
    LOCKOUTS = "lock-outs",
    LOCKOUT_FAILURES = "lockout_failures",
    LOCKOUT_MS = "lockout_ms",
    MEMBERS = "members",
    MESSAGE = "message",
    MESSAGES_OF_SOURCE = "messages of a source",
    METER = "meter",
    METERS = "meters",
    METERS_AND_LICENSES_OF_SOURCES = "meters and licenses of sources",
    NAMES_IN_LISTS = "names in the lists",
    NEAR_AT = "near_at, in hundredths of a percent and below close_at,",
    NEEDS_RULES_10 = "this command requires rules version 10",
    NEEDS_RULES_11 = "this command requires rules version 11",
    NEEDS_RULES_15 = "this command requires rules version 15",
    NEEDS_RULES_16 = "this command requires rules version 16",
    NEEDS_RULES_9 = "this command requires rules version 9",
    NODE = "node",
    NOTICE = "notice",
    NOTICES = "notices",
    NOTICES_OF_USER = "notices of this user",
    NO_CONDITION = "this command takes no condition",
    OPENING_HOURS = "the hours from now to the end of the opening",
    OWNER = "owner",
    PASSWORD_HASH = "password hash",
    PER_ADDRESS = "per_address",
    PER_USER = "per_user",
    PLACE_MS = "place_ms",
    POOL = "pool",
    POOLS = "pools",
    PROBLEM = "problem",
    PROVIDER = "provider",
    PROVIDER_GROUP = "provider group",
    QUOTA_BYTES = "quota_bytes",
    REASON = "reason",
    RECORD = "record",
    REMAINING_SLAVES = "slaves that stay in the pools they leave",
    REPLACED_LICENSES = "replaced licenses",
    REPLACING_NEEDS_RULES_9 = "replacing licenses requires rules version 9",
    REPORTS = "reports",
    REPORT_INTERVAL_MS = "report_interval_ms",
    RESERVATION = "reservation",
    RESERVATIONS_OF_BINDING = "reservations of a binding",
    RESERVATIONS_OF_TYPE = "reservations of one type",
    RESETS_OF_ADMINISTRATORS = "resets of administrators",
    RETENTION_BYTES = "retention_bytes",
    RETENTION_DAYS = "retention_days",
    REVOKED_LICENSES = "revoked licenses",
    ROLE = "role",
    ROLES = "roles",
    RULES = "rules",
    RUN_MS = "run_ms",
    SEATS = "seats",
    SEATS_AND_PLACES_OF_USER = "seats and places of one user",
    SEATS_OF_USER_OR_ADDRESS = "seats of one user or address",
    SEAT_TYPE = "seat type",
    SEAT_TYPES = "seat types",
    SERIES = "series",
    SESSION = "session",
    SESSIONS = "sessions",
    SESSION_MS = "session_ms",
    SETTINGS = "settings",
    SEVERITY = "severity",
    SHORT_LEASES_NEED_RULES_10 = "short leases require rules version 10",
    SILENT_AFTER_MS = "silent_after_ms",
    SITES = "sites",
    SLAVE = "slave",
    SLAVES = "slaves",
    SLAVES_NAMED_BY_POOL = "slaves named by a pool",
    SLAVE_PATTERNS = "slave patterns",
    SOFT_SEATS = "soft seats",
    SOURCE = "source",
    SOURCES = "sources",
    SOURCETYPES = "sourcetypes",
    SPARE = "spare",
    SQUASH_THRESHOLD = "squash_threshold",
    STACK = "stack",
    SUBJECT = "subject",
    SUBTRACTED_BYTES = "the bytes that all adjustments subtract from this pool and day",
    TERMS = "terms",
    TEXT_OF_SOURCE = "text of a source",
    TICKETS = "tickets",
    TIME = "time",
    TOKEN = "token",
    TOKENS = "tokens",
    TOKENS_OF_USER = "tokens of one user",
    TOKEN_HASH = "token hash",
    TO_MS = "to_ms",
    TRIAL_TYPE = "trial's type",
    TRUST_RULES = "trust rules",
    TTL_MS = "ttl_ms",
    UNKNOWN_PANIC = "a panic without words",
    UNUSED_SEAT_NEEDS_RULES_11 = "returning an unused seat requires rules version 11",
    USER = "user",
    USERS = "users",
    USER_GROUP = "user group",
    USER_GROUPS = "user groups",
    USER_OR_GROUP = "user or group",
    WAITING_CLIENTS = "clients in line for one type",
    WARNING_COUNTS_OF_SOURCE = "warning counts of a source",
    WINDOW_DAYS = "window_days",
    WORK = "work",
    WORKERS = "workers",
    WORK_OF_SESSION = "running and waiting work of one session",
    ZONE = "zone",
}
