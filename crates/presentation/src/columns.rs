//! The CSV columns of each list, as JSON pointers into its rows. The console exports them in this order. The command
//! line begins with the columns that it has always had, and appends the others.
//!
//! Programs may read columns by position, so add a new one at the end.

use crate::fields::pointers;

/// Returns the heading of a column, which is the name of its field.
pub fn heading(column: &str) -> &str {
    column.rsplit('/').next().unwrap_or_default()
}

/// The rows come from [`csv_row`](crate::license_grants::csv_row), which adds the fields that a license lacks.
pub const LICENSES: &[&str] = pointers!(
    [License: id label owner format kind state issue key created starts expires installed terms; "quota_bytes" "seats"]
    [License: unused; "amount" "unit" "grants" "accepted_by" "terms/0/stack" "name"]
);
pub const KEYS: &[&str] = pointers!([Key: id label algorithm trusted_since distrusted_since public_key]);
pub const POOLS: &[&str] = pointers!([Pool:
    name stack active used_bytes quota_bytes effective_quota_bytes warning_count warning_days in_violation slave_count
    violating_slaves fixed created description slaves state owner literal_slaves gate adjusted_bytes
    counted_bytes
]);
pub const SLAVES: &[&str] = pointers!([Slave:
    slave label state pool pools used_bytes used_bytes_by_pool disallowed_bytes warning_count warning_days in_violation
    silent first_report last_report features levels adjusted_bytes
]);
pub const USAGE: &[&str] = pointers!(
    [UsageDay: day] [UsageRow: name used_bytes quota_bytes over label] [UsageDay: state]
    [UsageRow: reported_bytes; "unknown_days"] [UsageHistory: unadjusted_days] [UsageDay: closed; "day_billed_bytes"]
);
pub const MESSAGES: &[&str] = pointers!([Message: id severity category created text stack pool slave license]);

pub const SOURCES: &[&str] = pointers!([Source: name kind state problem tried_at read_at next_expiry]);
pub const SOURCE_LICENSES: &[&str] = pointers!(
    [SourceLicense: id label kind] [WatchedLicense: sources] [SourceLicense: starts expires amount unit]
    [WatchedLicense: used limit estimated]
);
pub const SOURCE_FEATURES: &[&str] =
    pointers!([SourceFeature: source feature issued used reserved queued read_at; "type"]);
pub const SOURCE_HOLDERS: &[&str] =
    pointers!([SourceHolder: source feature] [FeatureHolder: name user seats state since] [SourceHolder: read_at]);

pub const SEAT_TYPES: &[&str] = pointers!([SeatType:
    product description count used free kept borrowed waiting estimate_ms workers used_workers free_workers
    can_choose_workers fixed_workers audited audit_threshold_bytes expires available;
    "binding/outside" "binding/age_ms" "binding/stale"
]);
pub const SESSIONS: &[&str] = pointers!([Seat:
    seat product state user address client workers reservation since waited_ms last_beat ends next_beat_in_ms position
    estimate_ms held_ms reason limit_of
]);

pub const USERS: &[&str] = pointers!([User: name roles groups disabled slave created lock_outs source vouched]);
pub const USER_GROUPS: &[&str] = pointers!([UserGroup: name roles member_count]);
pub const ROLES: &[&str] = pointers!([Role: name builtin rights]);
pub const TOKENS: &[&str] = pointers!([Token: id user kind label created expires restricted last_used renews_for_ms]);
pub const JOURNAL: &[&str] = pointers!([JournalRecord:
    seq time actor credential token_id command outcome class origin asked refusal repeats events digest about
]);
