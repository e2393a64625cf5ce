//! Usage reports, and a form of their results that is cheap to serialize.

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
    pub day: Option<super::Date>,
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
