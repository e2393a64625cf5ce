//! The query parameters of the route table, with their types and descriptions.

use quartermaster_core::domain::command::CommandKind;
use quartermaster_core::projection::slave::SlaveStatus;
use quartermaster_core::projection::status::messages::Category;

use super::handlers::slave::ORDERS;
use super::schema::{LicenseState, Outcome, PeriodPreset, PoolFilter, SeatState, Severity};
use crate::router::ParameterType::{Boolean, Date, Integer, OneOf, Repeated, SortBy, Text};
use crate::router::{Parameter, ParameterType};

const fn parameter(name: &'static str, kind: ParameterType, description: &'static str) -> Parameter {
    Parameter { name, kind, description }
}

/// Returns a parameter that selects items by the text in one of their fields.
pub(super) const fn filter(name: &'static str) -> Parameter {
    parameter(name, Text, "Return only items that match this value.")
}

/// Returns a parameter that selects items by a field with a fixed set of values.
pub(super) const fn enum_filter(name: &'static str, values: fn() -> Vec<&'static str>) -> Parameter {
    let description = "Return only items that match this value, ignoring case. An unknown value matches nothing, and \
                       adds a Quartermaster-Warning header.";
    parameter(name, ParameterType::Filter(values), description)
}

pub(super) const AFTER: Parameter = parameter("after", Text, "Pagination cursor. Pass the previous page's `next`.");
pub(super) const AFTER_NUMBER: Parameter =
    parameter("after", Integer, "Pagination cursor. Pass the previous page's `next`.");
pub(super) const ALL: Parameter = parameter("all", Boolean, "Stream all items.");
pub(super) const ANONYMOUS: Parameter = parameter("anonymous", Boolean, "Count refusals without naming any users.");
pub(super) const AT: Parameter = parameter(
    "at",
    Text,
    "Read the state as of this record number, time or date. See the Quartermaster-At-Record and \
     Quartermaster-At-Time response headers.",
);
pub(super) const AUDIT: Parameter = parameter("audit", Boolean, "Omit usage reports and other bulk records.");
pub(super) const BEFORE: Parameter = parameter("before", Integer, "Return only records before this sequence number.");
pub(super) const BRIEF: Parameter =
    parameter("brief", Boolean, "Omit the events and `about` of records over 1 KB that have no `origin`.");
pub(super) const DESCRIBE: Parameter =
    parameter("describe", Boolean, "With `before`, say in words what the records changed.");
pub(super) const BY: Parameter = parameter(
    "by",
    OneOf(&["pool", "stack", "slave", "sourcetype", "host", "source", "index"]),
    "The dimension to group by: pool, stack, slave, sourcetype, host, source or index.",
);
pub(super) const CONSISTENCY: Parameter = parameter(
    "consistency",
    OneOf(&["linearizable", "stale"]),
    "Either `linearizable` (the default) or `stale`. A stale read returns this node's local state and reports \
     its age in the Quartermaster-Age-Ms header.",
);
pub(super) const COST: Parameter = parameter(
    "cost",
    Text,
    "A total cost such as 1200.50, to split among the pools or, with `type` or `feature`, among the users and groups.",
);
pub(super) const DAY_OR_TODAY: Parameter = parameter("day", Date, "The license day. Defaults to today.");
pub(super) const DAY_OR_YESTERDAY: Parameter = parameter("day", Date, "The license day. Defaults to yesterday.");
pub(super) const EXPLAIN: Parameter = parameter(
    "explain",
    Boolean,
    "Include an explanation: the rule that applied, the values it used, the state at the time, and \
     what would have allowed the request to succeed.",
);
pub(super) const FORMAT: Parameter =
    parameter("format", OneOf(&["json", "csv"]), "The format of the response. Defaults to `json`.");
pub(super) const FROM: Parameter = parameter("from", Date, "The first license day to include, such as 2026-11-22.");
pub(super) const FROM_TIME: Parameter = parameter(
    "from",
    Text,
    "The earliest date or time, such as 2026-11-30T23:59. The time zone defaults to the cluster's.",
);
pub(super) const FULLEST_METER: Parameter = parameter(
    "fullest_meter",
    Boolean,
    "Return no licenses, and only each source's fullest meter. Its `used` is null unless it has been read recently.",
);
pub(super) const HOST_NAME: Parameter = parameter("host", Text, "The name of the host that the slave runs on.");
pub(super) const WATCH_HASH: Parameter =
    parameter("watches", Text, "The hash of an agent's watches, with which the names of its epochs begin.");
pub(super) const INSTEAD_OF: Parameter =
    parameter("instead_of", Text, "In a replay, exclude the installed license with this id.");
pub(super) const LICENSE_STATE: Parameter = enum_filter("state", || LicenseState::WORDS.to_vec());
pub(super) const LIMIT: Parameter =
    parameter("limit", Integer, "The maximum number of items. Use 0 to stream all items.");
pub(super) const MESSAGE_CATEGORY: Parameter = enum_filter("category", || Category::ALL.map(Category::name).to_vec());
pub(super) const MESSAGE_SEVERITY: Parameter = enum_filter("severity", || Severity::WORDS.to_vec());
pub(super) const MESSAGE_SORT: Parameter = parameter(
    "sort",
    OneOf(&["severity"]),
    "Return the most severe messages, up to `limit`, along with the total count.",
);
pub(super) const NONCE: Parameter = parameter(
    "nonce",
    Text,
    "A hexadecimal string to include in the proof. Use a random value to ensure that the proof is fresh.",
);
pub(super) const OBJECT: Parameter = parameter(
    "object",
    Text,
    "Return only records about the pool, license, slave, user or seat type with this name. This includes refused \
     requests, and the ends of days on which a pool or stack was over quota. A license can always be found by its \
     id, but by its label only while it is installed. The record that ends a session names neither its seat type \
     nor its holder.",
);
pub(super) const OBJECT_NAMES: Parameter =
    parameter("name", Repeated, "Return only items with this `name` or `target`. May be repeated.");
pub(super) const PAYING_GROUP: Parameter =
    parameter("group", Repeated, "A user group that pays for seats. Can be repeated. Defaults to all groups.");
pub(super) const PERIOD: Parameter =
    parameter("period", OneOf(PeriodPreset::WORDS), "A period relative to today, instead of `from` and `to`.");
pub(super) const PERSON: Parameter = parameter("person", Repeated, "List only this user's refusals. Can be repeated.");
pub(super) const PER_KIND: Parameter =
    parameter("per_kind", Integer, "The number of items to list of each kind, from 1 to 1,000. The default is 3.");
pub(super) const PLAIN: Parameter =
    parameter("plain", Boolean, "Use human-readable text, with object names, rounded volumes and local times.");
pub(super) const POOL_SORT: Parameter = parameter(
    "sort",
    OneOf(&["fullest"]),
    "Return the pools that have used the largest share of their quota, up to `limit`.",
);
pub(super) const RECORD_KIND: Parameter =
    enum_filter("kind", || CommandKind::ALL.iter().map(|kind| kind.name()).collect());
pub(super) const RECORD_OUTCOME: Parameter = enum_filter("outcome", || Outcome::WORDS.to_vec());
pub(super) const POOL_STATE: Parameter = enum_filter("state", || PoolFilter::WORDS.to_vec());
pub(super) const RECORD_SEARCH: Parameter =
    parameter("search", Text, "Words that must all occur in the `actor`, `command` or `about` fields, ignoring case.");
pub(super) const REPLAY: Parameter = parameter(
    "replay",
    Text,
    "In a dry run, evaluate the change against this many days of past usage, such as 30d. The result is \
     returned in the `replay` field (see DryRunReplay).",
);
pub(super) const SEARCH: Parameter = parameter(
    "search",
    Text,
    "Return only items whose name or label contains this text, ignoring case. It also matches a slave's GUID; a \
     license's owner, kind and id; a session's user, type, address and client; and a token's user.",
);
pub(super) const SEQ: Parameter = parameter("seq", Integer, "The sequence number of the record.");
pub(super) const RENEWS: Parameter = parameter(
    "renews",
    Text,
    "The id of an installed license. The response shows what it would still lose at its expiry.",
);
pub(super) const SHOWN: Parameter =
    parameter("shown", Text, "The console's digest of the drop that it has shown. Another drop is refused with 412.");
pub(super) const SERIES: Parameter =
    parameter("series", OneOf(&["true", "false"]), "Revoke all revisions of the license.");
pub(super) const SESSION_STATE: Parameter = enum_filter("state", || SeatState::WORDS.to_vec());
pub(super) const SHOWS_REPLACED: Parameter = parameter(
    "shows_replaced",
    OneOf(&["true", "false"]),
    "The client shows the field `replaced`, so omit the warning that a license of the same owner is removed.",
);
pub(super) const SHORT_EXCERPT: Parameter = parameter(
    "short_excerpt",
    Boolean,
    "End the journal excerpt at the point where the period's last day became final.",
);
pub(super) const SLAVES_AFTER: Parameter = parameter(
    "slaves_after",
    Text,
    "Pagination cursor for `slaves_used_bytes`. Pass the previous response's `slaves_next`.",
);
pub(super) const SLAVE_NAMES: Parameter =
    parameter("name", Repeated, "Return only slaves with this GUID or label. Can be repeated.");
pub(super) const SLAVE_SORT: Parameter = parameter(
    "sort",
    SortBy(|| ORDERS.map(|(name, _)| name).to_vec()),
    "Sort by this field and return up to `limit` slaves, along with the total count. Prefix the field \
     with `-` to reverse the order.",
);
pub(super) const SILENT_FOR_MS: Parameter =
    parameter("silent_for_ms", Integer, "Return only slaves whose last report is older than this many milliseconds.");
pub(super) const SLAVE_STATE: Parameter = enum_filter("state", || SlaveStatus::ALL.map(SlaveStatus::name).to_vec());
pub(super) const SHARED_POOL: Parameter =
    parameter("shared", Repeated, "A pool whose part of the cost the others pay, by their volume. Can be repeated.");
pub(super) const SPLIT_BY: Parameter =
    parameter("by", OneOf(&["index", "workers"]), "Split volume by index or, with `type`, seats by worker time.");
pub(super) const CURRENT_POOLS: Parameter =
    parameter("current", Boolean, "Leave out deleted pools, even if a later pool has the same name.");
pub(super) const TO: Parameter = parameter("to", Date, "The last license day to include.");
pub(super) const TO_TIME: Parameter = parameter("to", Text, "The latest date or time, inclusive.");
pub(super) const USAGE_POOL: Parameter = parameter(
    "pool",
    Text,
    "Return only this pool's usage, which can be grouped by slave or sourcetype. Past days have fewer rows if \
     there are more than 200 pools, and no rows by slave if there are more than 250,000 slaves.",
);
pub(super) const WAIT_MS: Parameter =
    parameter("wait_ms", Integer, "How long to wait for the next record, in milliseconds (at most 30000).");
pub(super) const WITHIN: Parameter =
    parameter("within", Integer, "List the licenses that expire within this many days. Defaults to 90.");
