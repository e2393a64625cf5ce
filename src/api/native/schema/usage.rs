//! Usage reports and usage history.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::InternedText;

/// One report, or many.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Reports {
    /// In order.
    pub reports: Vec<Report>,
}

/// What `POST /usage` takes: one report, or `{"reports":[…]}`.
#[derive(Deserialize, ToSchema)]
#[serde(untagged)]
#[schema(example = json!({"slave": "8C1A…", "sequence": 17, "rows": [{"bytes": 123, "sourcetype": "syslog"}]}))]
pub enum UsageRequest {
    /// One.
    One(Report),
    /// Many.
    Many(Reports),
}

/// One usage report. A sequence or a report id is required.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Report {
    /// Who reports.
    #[schema(value_type = String)]
    pub slave: InternedText,
    /// Counts up within the epoch.
    pub sequence: Option<u64>,
    /// The slave's epoch: a new one when it lost its spool.
    #[schema(value_type = Option<String>)]
    pub epoch: Option<InternedText>,
    /// The slave's own name for the report.
    #[schema(value_type = Option<String>)]
    pub report_id: Option<InternedText>,
    /// The pool that it would like to be in.
    #[schema(value_type = Option<String>)]
    pub pool: Option<InternedText>,
    /// When the bytes were indexed, RFC 3339; absent means now.
    pub time: Option<String>,
    /// What was indexed.
    #[serde(default)]
    pub rows: Vec<Row>,
    /// Gauges.
    pub levels: Option<BTreeMap<String, u64>>,
}

/// Some bytes.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Row {
    /// How many.
    pub bytes: u64,
    /// Of which sourcetype.
    #[schema(value_type = Option<String>)]
    pub sourcetype: Option<InternedText>,
    /// From which host.
    #[schema(value_type = Option<String>)]
    pub host: Option<InternedText>,
    /// From which source.
    #[schema(value_type = Option<String>)]
    pub source: Option<InternedText>,
    /// Into which index.
    #[schema(value_type = Option<String>)]
    pub index: Option<InternedText>,
}

/// What became of a request with reports.
#[derive(Debug, Serialize, ToSchema)]
pub struct UsageAnswer<'a> {
    /// One for each report, in order.
    pub results: Vec<ReportResult<'a>>,
    /// When the slave should report again: spread, so that not all come at once.
    pub next_report_in_ms: u64,
}

/// What became of one report.
#[derive(Debug, Serialize, ToSchema)]
pub struct ReportResult<'a> {
    /// As reported.
    pub sequence: Option<u64>,
    /// As reported.
    pub report_id: Option<&'a str>,
    /// `accepted`, `duplicate`, `late` or `refused`.
    pub status: &'static str,
    /// The pool that it was counted in; null for none.
    pub pool: Option<&'a str>,
    /// Why it was refused.
    pub reason: Option<&'static str>,
    /// Who reported.
    pub slave: &'a str,
    /// For a late report, the license day that it was counted on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub day: Option<String>,
    /// Bytes of sourcetypes that no license of the slave's stack allows; they are counted all the same.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disallowed_bytes: Option<u64>,
    /// Only when the slave is in violation: the features that it has to switch off.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub features: Option<BTreeMap<String, bool>>,
    /// In a stream, the record that says so; elsewhere the header `Quartermaster-Record` names it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub record: Option<u64>,
}

/// Usage by license day.
#[derive(Debug, Serialize, ToSchema)]
pub struct UsageHistory {
    /// The first day.
    pub from: String,
    /// The last day.
    pub to: String,
    /// The dimension.
    pub by: &'static str,
    /// From this day on, all days are kept by this dimension. Before it, a missing day or row does not mean 0.
    pub kept_from: String,
    /// Day by day.
    pub days: Vec<UsageDay>,
}

/// One license day.
#[derive(Debug, Serialize, ToSchema)]
pub struct UsageDay {
    /// The day.
    pub day: String,
    /// Whether it has ended.
    pub closed: bool,
    /// All bytes.
    pub bytes: u64,
    /// Bytes of slaves that were in no pool.
    pub unpooled_bytes: u64,
    /// Reports counted.
    pub reports: u64,
    /// By the dimension, the largest first.
    pub rows: Vec<UsageRow>,
}

/// One value of the dimension.
#[derive(Debug, Serialize, ToSchema)]
pub struct UsageRow {
    /// The pool, stack, slave, sourcetype, host, source or index; the empty name for what had none.
    pub name: String,
    /// Bytes.
    pub used_bytes: u64,
    /// What was allowed; for pools and stacks.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub quota_bytes: Option<u64>,
    /// Whether more was used than allowed; for pools and stacks.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub over: Option<bool>,
}

/// Usage of the last 48 hours, by when it was reported.
#[derive(Debug, Serialize, ToSchema)]
pub struct UsageHours {
    /// The open hour comes last. Hours before the cluster adopted rules 6 are left out.
    pub hours: Vec<UsageHour>,
}

/// One hour.
#[derive(Debug, Serialize, ToSchema)]
pub struct UsageHour {
    /// When it began.
    pub start: String,
    /// All bytes, also those of slaves in no pool.
    pub bytes: u64,
    /// Bytes by stack, for those that have any.
    pub stacks: BTreeMap<String, u64>,
}

/// How a day's usage differs from that of a week before.
#[derive(Debug, Serialize, ToSchema)]
pub struct UsageChanges {
    /// The day.
    pub day: String,
    /// The same weekday a week before.
    pub against: String,
    /// From this day on, all days are kept by this dimension. If `against` is earlier, there are no rows.
    pub kept_from: String,
    /// The largest difference first, up or down.
    pub rows: Vec<UsageChange>,
}

/// One value of the dimension on both days.
#[derive(Debug, Serialize, ToSchema)]
pub struct UsageChange {
    /// The pool, stack, slave, sourcetype, host, source or index.
    pub name: String,
    /// Bytes on the day.
    pub used_bytes: u64,
    /// Bytes a week before.
    pub before_bytes: u64,
}
