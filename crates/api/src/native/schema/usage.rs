//! Usage reports, and a form of their results that is cheap to serialize.

use std::borrow::Cow;
use std::collections::BTreeMap;

use quartermaster_types::whole_number;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A string that is borrowed from the body, unless it has escapes. A plain `Cow` in an `Option` would always be copied.
#[derive(Debug, Deserialize)]
#[serde(transparent)]
pub struct Text<'a>(#[serde(borrow)] pub Cow<'a, str>);

/// A batch of usage reports.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Reports<'a> {
    /// The reports, which are applied in this order.
    #[serde(borrow)]
    pub reports: Vec<Report<'a>>,
}

/// The body of `POST /usage/late`.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Backlog<'a> {
    /// The reports, which are applied in this order.
    #[serde(borrow)]
    pub reports: Vec<BacklogReport<'a>>,
}

/// A report that is counted even if its day is already final.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct BacklogReport<'a> {
    /// The report. For a final day, it must have a `sequence`.
    #[serde(borrow)]
    pub report: Report<'a>,
    /// A value of `late_usage.unsent_at` from `POST /headroom` that was received before the report was first sent.
    pub unsent_at: Option<super::Timestamp>,
}

/// The body of `POST /usage`: a single report, or a batch in the form `{"reports":[…]}`.
#[derive(Deserialize, ToSchema)]
#[serde(untagged)]
#[schema(example = json!({"slave": "8C1A…", "sequence": 17, "rows": [{"bytes": 123, "sourcetype": "syslog"}]}))]
pub enum UsageRequest<'a> {
    /// A single report.
    #[serde(borrow)]
    One(Report<'a>),
    /// A batch of reports.
    Many(Reports<'a>),
}

/// A usage report. It must have a `sequence` or a `report_id`, so that a retry is not counted twice.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Report<'a> {
    /// The GUID of the slave that the usage belongs to.
    #[schema(value_type = String)]
    #[serde(borrow)]
    pub slave: Text<'a>,
    /// The report's sequence number, which increases with each report of an epoch.
    #[serde(default, deserialize_with = "whole_number::optional")]
    pub sequence: Option<u64>,
    /// Identifies a series of sequence numbers. A slave starts a new epoch if it loses track of its last number.
    #[schema(value_type = Option<String>)]
    pub epoch: Option<Text<'a>>,
    /// A unique id that the slave has chosen for the report.
    #[schema(value_type = Option<String>)]
    pub report_id: Option<Text<'a>>,
    /// The pool that the slave asks to be counted in.
    #[schema(value_type = Option<String>)]
    pub pool: Option<Text<'a>>,
    /// The time of the usage, in RFC 3339 format. Defaults to the current time.
    #[schema(value_type = Option<String>)]
    pub time: Option<Text<'a>>,
    /// The volume used, broken down by sourcetype, host, source and index.
    #[serde(default)]
    pub rows: Vec<Row<'a>>,
    /// Current levels by name, such as `{"ram_shards": 3}`.
    #[serde(default, deserialize_with = "whole_number::by_name")]
    pub levels: Option<BTreeMap<String, u64>>,
}

/// The volume used for one combination of sourcetype, host, source and index.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Row<'a> {
    /// The number of bytes.
    #[serde(deserialize_with = "whole_number::required")]
    pub bytes: u64,
    /// The type of the data, such as `syslog`.
    #[schema(value_type = Option<String>)]
    #[serde(borrow)]
    pub sourcetype: Option<Text<'a>>,
    /// The host that produced the data.
    #[schema(value_type = Option<String>)]
    pub host: Option<Text<'a>>,
    /// The file or input that the data was read from.
    #[schema(value_type = Option<String>)]
    pub source: Option<Text<'a>>,
    /// The index that the data was written to.
    #[schema(value_type = Option<String>)]
    pub index: Option<Text<'a>>,
}

/// The response to a usage report or a batch of reports.
#[derive(Debug, Serialize, ToSchema)]
pub struct UsageAnswer<'a> {
    /// The result of each report, in the order of the request.
    pub results: Vec<ReportResult<'a>>,
    /// The time until the slave should report again, in milliseconds. It varies, so that slaves do not report at once.
    pub next_report_in_ms: u64,
}

/// The result of one usage report.
#[derive(Debug, Serialize, ToSchema)]
pub struct ReportResult<'a> {
    /// The `sequence` of the report.
    pub sequence: Option<u64>,
    /// The `report_id` of the report.
    pub report_id: Option<&'a str>,
    /// `accepted`, `duplicate`, `late` or `refused`.
    pub status: &'static str,
    /// The pool that the usage was counted in, or null if there is none.
    pub pool: Option<&'a str>,
    /// The reason, if the report was refused.
    pub reason: Option<&'static str>,
    /// The GUID of the slave.
    pub slave: &'a str,
    /// If the report is for an earlier day, the license day that it was counted on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub day: Option<super::Date>,
    /// The bytes of sourcetypes that no license in the slave's stack allows. They are still counted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disallowed_bytes: Option<u64>,
    /// The features that the slave must disable. Present only if the slave is in violation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub features: Option<BTreeMap<String, bool>>,
    /// In a stream, the number of the report's journal record. Other responses have a `Quartermaster-Record` header.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub record: Option<u64>,
}
