//! `POST /usage`: accepts usage reports, singly or in batches. This is the hot path of the API.
//!
//! All reports of a request become one intent. The response has a result for each report, and says when to report next.
//! If a slave is in violation, its result also lists the features that it must disable. A single report that is refused
//! gets the status 422, so that a script which only checks the status notices it.

pub(crate) mod forecast;
pub(crate) mod headroom;
pub(crate) mod history;
pub(crate) mod late;
mod routine;
pub(super) mod stream;

use std::collections::BTreeMap;
use std::mem::discriminant;

use hyper::StatusCode;
use quartermaster_core::codec::dictionary::CodedText;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::license::warning::{self, FeatureStatus, Features};
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::slave::{MAX_REPORTS_PER_INTENT, MAX_ROWS_PER_REPORT, ReportStatus};
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::usage::batch::ReportBatch;
use quartermaster_core::domain::usage::report::{CountedReport, ReportRef, RowRef};
use quartermaster_replica::Consistency;

use super::{Call, Result, bad_body};
use crate::discovery::{CLUSTER, NODES, node_urls};
use crate::native::schema;
use crate::native::schema::moment;
use crate::native::views::pool::pool_name;
use crate::native::views::usage::report_status;
use crate::request_metrics::RequestMetrics;
use crate::response::Response;
use crate::shedding;

/// The response header with the ids of the clusters that this one was restored from, newest first.
const RESTORED_FROM: &str = "quartermaster-restored-from";
/// The response header with the number of the last journal record that every retained backup contains.
const BACKUP: &str = "quartermaster-backup";
/// The value of the request header [`NODES`] that identifies an agent. Commands ask for the nodes with another one.
const FROM_AGENT: &str = "?";

/// Handles a JSON body as one batch, and `application/x-ndjson` as a stream.
pub(in crate::native) async fn report(call: &mut Call) -> Result {
    if call.head.header("content-type").is_some_and(is_ndjson) {
        return stream::start(call);
    }

    let body = call.body.read(&call.head, call.cx.limits.body_bytes).await?;
    let mut reports = parse(&body)?;
    let asked = call.head.header(NODES);
    let asks_for_nodes = asked.is_some();
    reports.is_from_agent = asked == Some(FROM_AGENT);

    // An agent sends an empty request to check whether the cluster was restored, and stale state might not show that.
    let consistency = if reports.is_empty() { Consistency::Linearizable } else { Consistency::Stale };
    // Read the setting now, because waiting and submitting release the call's view.
    let interval_ms = call.view().state.settings.report_interval_ms;
    routine::wait_for_departure(call).await;
    let response = submit(call, reports, &body, |results, next| {
        let is_refused = matches!(&*results, [result] if result.reason.is_some()) && !is_batch(&body);
        let status = if is_refused { StatusCode::UNPROCESSABLE_ENTITY } else { StatusCode::OK };
        let answer = schema::UsageAnswer { results, next_report_in_ms: next.unwrap_or(interval_ms) };
        Response::json(status, &answer)
    })
    .await?;

    if !asks_for_nodes {
        return Ok(response);
    }
    with_agent_headers(call, response, consistency).await
}

/// Adds the headers that an agent needs to survive a restore. It keeps its reports until a backup contains them, and
/// resends them to a cluster that was restored without them.
async fn with_agent_headers(call: &mut Call, response: Response, consistency: Consistency) -> Result {
    let response = response.with(NODES, &node_urls(&call.cx.replica.status().members));
    let view = match call.cx.replica.view(consistency, call.head.deadline).await {
        Ok(view) => view,
        // The reports have been counted, so missing headers must not turn the response into an error.
        Err(_) if consistency == Consistency::Stale => return Ok(response),
        Err(error) => return Err(error.into()),
    };

    let state = &view.state;
    let mut response = response.with(CLUSTER, &state.cluster_id);
    if !state.ancestors.is_empty() {
        let ancestors: Vec<&str> = state.ancestors.iter().map(|ancestor| ancestor.cluster_id.as_str()).collect();
        response = response.with(RESTORED_FROM, &ancestors.join(" "));
    }
    if let Some(seq) = state.backups.covered() {
        response = response.with(BACKUP, &seq.to_string());
    }
    Ok(response)
}

/// Returns true if this content type has one JSON value per line.
fn is_ndjson(content_type: &str) -> bool {
    let contains =
        |text: &[u8]| content_type.as_bytes().windows(text.len()).any(|part| part.eq_ignore_ascii_case(text));
    contains(b"ndjson") || contains(b"jsonl")
}

/// The prefix of a batch, ignoring whitespace. `reports` is the only field of a batch, so it always comes first.
const BATCH_PREFIX: &[u8] = b"{\"reports\"";

fn is_batch(body: &[u8]) -> bool {
    let mut bare = body.iter().filter(|byte| !byte.is_ascii_whitespace());
    BATCH_PREFIX.iter().all(|expected| bare.next() == Some(expected))
}

/// Parses a single report or a batch.
fn parse(body: &[u8]) -> Result<ReportBatch> {
    if is_batch(body) {
        encode(&schema::read_bounded::<schema::Reports<'_>>(body)?.reports)
    } else {
        encode(&[schema::read_bounded(body)?])
    }
}

fn encode(reports: &[schema::Report<'_>]) -> Result<ReportBatch> {
    if reports.len() > MAX_REPORTS_PER_INTENT {
        return Err(bad_body(format!(
            "a request can have at most {MAX_REPORTS_PER_INTENT} reports; stream larger batches as application/x-ndjson"
        )));
    }

    let mut batch = ReportBatch::default();
    let mut writer = batch.write(reports.len());
    for report in reports {
        writer.put(&translate(report)?);
    }
    Ok(batch)
}

fn translate<'a>(report: &'a schema::Report<'_>) -> Result<ReportRef<'a>> {
    if report.rows.len() > MAX_ROWS_PER_REPORT {
        return Err(bad_body(format!("a report can have at most {MAX_ROWS_PER_REPORT} rows")));
    }

    let time = report.time.as_ref().map(|time| moment(&time.0)).transpose();
    let text = |text: &'a Option<schema::Text<'_>>| CodedText::from(text.as_ref().map_or("", |text| &text.0));
    let row = |row: &'a schema::Row<'_>| RowRef {
        bytes: row.bytes,
        sourcetype: text(&row.sourcetype),
        host: text(&row.host),
        source: text(&row.source),
        index: text(&row.index),
    };
    Ok(ReportRef {
        slave: &report.slave.0,
        sequence: report.sequence,
        epoch: text(&report.epoch),
        report_id: text(&report.report_id),
        pool: text(&report.pool),
        time: time.map_err(|error| bad_body(format!("invalid time: {error}")))?,
        rows: report.rows.iter().map(row).collect(),
        levels: report.levels.iter().flatten().map(|(name, value)| (name.as_str().into(), *value)).collect(),
    })
}

/// Submits the reports of a request, or of one chunk of a stream, as a single intent. `render` receives the result of
/// each report and the delay until the next one is due.
pub(super) async fn submit<T>(
    call: &mut Call,
    reports: ReportBatch,
    body: &[u8],
    render: impl FnOnce(Vec<schema::ReportResult<'_>>, Option<u64>) -> T,
) -> Result<T> {
    if reports.is_empty() {
        return Ok(render(Vec::new(), None));
    }

    let reply = call.submit(Command::ReportUsage { reports }, body).await?;
    let state = &reply.view.state;
    let counted = reply.outcome.reports();
    if state.pools.has_warnings {
        state.slaves.prefetch_reporters(&counted);
    }

    let mut results = Vec::with_capacity(counted.len());
    // Consecutive reports usually have the same status and pool, so look these up once per group.
    for group in
        counted.chunk_by(|one, next| discriminant(&one.status) == discriminant(&next.status) && one.pool == next.pool)
    {
        let pool = group[0].pool.and_then(|uid| pool_name(state, uid));
        if !call.head.dry_run {
            record_metrics(group, pool, &call.cx.request_metrics);
        }

        let mut compliant_placement = None;
        results.extend(group.iter().map(|counted| result(counted, pool, &mut compliant_placement, state)));
    }

    let next = next_report(counted.iter().map(|counted| counted.report.slave), state);
    let delay_ms = shedding::extra_report_delay_ms(call, &state.settings);
    Ok(render(results, next.map(|ms| ms + delay_ms)))
}

/// Builds the result of one report.
///
/// Slaves that have been in the same pools at the same times share a `placement` number, and have the same warnings.
/// `compliant_placement` remembers the last number that cannot be in violation, so that the next slaves with that
/// number skip the check.
#[inline]
fn result<'a>(
    counted: &'a CountedReport<'_>,
    pool: Option<&'a Name>,
    compliant_placement: &mut Option<u64>,
    state: &'a State,
) -> schema::ReportResult<'a> {
    let (status, reason, day) = report_status(&counted.status);
    let report = &counted.report;
    let slave = || state.slaves.reporter(counted);
    let pool = match counted.status {
        ReportStatus::Accepted | ReportStatus::Late(_) => pool,
        ReportStatus::Duplicate => slave().and_then(|slave| slave.pool).and_then(|uid| pool_name(state, uid)),
        ReportStatus::Refused(_) => None,
    };

    // Skip the slave lookup unless some pool has warnings.
    let mut features = None;
    if state.pools.has_warnings
        && let Some(slave) = slave()
        && *compliant_placement != Some(slave.placement)
    {
        let warnings = warning::of_slave(state, slave).len();
        if warning::cannot_violate(state, warnings) {
            *compliant_placement = Some(slave.placement);
        }
        if warning::is_violating(state, slave, warnings) {
            features = Some(disabled_features(state));
        }
    }

    schema::ReportResult {
        sequence: report.sequence,
        report_id: Some(report.report_id.text()).filter(|id| !id.is_empty()),
        status,
        pool: pool.map(Name::as_str),
        reason,
        slave: report.slave,
        day: day.map(Into::into),
        disallowed_bytes: (counted.disallowed > 0).then_some(counted.disallowed),
        features,
        record: None,
    }
}

/// Returns the features that a violation disables. Every response lists them until the violation ends.
fn disabled_features(state: &State) -> BTreeMap<String, bool> {
    let is_violating = true;
    let features = Features::when(state, is_violating);
    let disabled = features.iter().filter(|(_, status)| *status == FeatureStatus::DisabledDueToViolation);
    disabled.map(|(name, _)| (name.to_string(), false)).collect()
}

/// Updates the metrics for consecutive reports with the same status and pool.
fn record_metrics(group: &[CountedReport<'_>], pool: Option<&Name>, metrics: &RequestMetrics) {
    let (status, _, _) = report_status(&group[0].status);
    metrics.record_reports(status, group.len());

    let bytes = group.iter().map(|counted| counted.bytes).sum();
    if bytes > 0 {
        metrics.record_bytes(group[0].pool, bytes, || {
            (group[0].stack.to_string(), pool.map_or_default(ToString::to_string))
        });
    }
}

/// Returns the delay until the next report, which is at least half an interval. Each slave has a fixed offset within
/// the interval, so that they do not all report at once after a restart. For several slaves, the earliest time is used.
///
/// For example, with an interval of 60 s, the soonest time after second 10 is second 40. A slave with the offset 50
/// then waits 40 s, and one with the offset 20 waits 70 s.
fn next_report<'a>(slaves: impl Iterator<Item = &'a str>, state: &State) -> Option<u64> {
    let interval = state.settings.report_interval_ms.max(1);
    let soonest = (state.now.0 + interval / 2) % interval;
    let after_soonest = |slave: &str| {
        let offset = u64::from(crc32fast::hash(slave.as_bytes())) % interval;
        if offset < soonest { offset + interval - soonest } else { offset - soonest }
    };
    slaves.map(after_soonest).min().map(|after| interval / 2 + after)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_whitespace_and_nulls_do_not_change_a_report() {
        let plain = r#"{"slave":"Sé","sequence":7,"rows":[{"bytes":5,"source":"/var/log"}]}"#;
        let other =
            r#"{ "rows": [{"source": "\/var\/log", "bytes": 5.0, "host": null}], "slave": "S\u00e9", "sequence": 7 }"#;

        for body in [plain.to_owned(), other.to_owned(), format!("{{ \"reports\": [{other}] }}\n")] {
            let batch = parse(body.as_bytes()).unwrap();
            let rows = [RowRef { bytes: 5, source: "/var/log".into(), ..RowRef::default() }].into_iter().collect();
            assert_eq!(
                batch.reports()[0].report,
                ReportRef { slave: "Sé", sequence: Some(7), rows, ..ReportRef::default() }
            );
        }
    }

    #[test]
    fn deep_nesting_is_rejected_in_every_place() {
        let deep = "[".repeat(1_000_000);
        for start in ["{\"reports\":", "{\"rows\":", "{\"levels\":{\"a\":", "{\"slave\":", "{\"unknown\":"] {
            assert!(parse(format!("{start}{deep}").as_bytes()).is_err(), "{start}");
        }
    }
}
