//! Receives usage reports: one, or many at once.

use std::collections::BTreeMap;
use std::mem::discriminant;

use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::license::warning::{self, FeatureStatus, Features};
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::slave::{
    Level, MAX_REPORTS_PER_INTENT, MAX_ROWS_PER_REPORT, Report, ReportStatus, Row,
};
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::usage::batch::ReportBatch;
use quartermaster_core::domain::usage::report::CountedReport;
use quartermaster_replica::{Consistency, MemberStatus};

use super::{Call, Result, bad_body, usage_stream};
use crate::api::native::fast_json::{read, write};
use crate::api::native::journal_view::{pool_name, report_status};
use crate::api::native::schema::{self, moment};
use crate::api::request::Head;
use crate::api::request_metrics::RequestMetrics;
use crate::api::response::Response;

/// A request with this header wants to know the members' URLs. They are in the reply's header of this name. The headers
/// below come with it.
const NODES: &str = "quartermaster-nodes";
/// The cluster's id.
const CLUSTER: &str = "quartermaster-cluster";
/// The ids of the clusters that it was restored from, the newest first.
const RESTORED_FROM: &str = "quartermaster-restored-from";
/// The last record that all kept backups have.
const BACKUP: &str = "quartermaster-backup";

/// Names the cluster for a holder of a seat that asks, so that it notices a restore: ids of seats are then given anew.
pub(super) fn with_cluster(response: Response, head: &Head, state: &State) -> Response {
    if head.header(NODES).is_some() { response.with(CLUSTER, &state.cluster_id) } else { response }
}

/// Reports: JSON as one request, `application/x-ndjson` as a stream of lines.
pub(in crate::api::native) async fn report(call: &mut Call) -> Result {
    if call.head.header("content-type").is_some_and(is_lines) {
        return usage_stream::start(call);
    }
    let body = call.body.read(&call.head, call.cx.limits.body_bytes).await?;
    let reports = parse(&body)?;
    let interval_ms = call.view().state.settings.report_interval_ms;
    let nodes = call.head.header(NODES).map(|_| node_urls(&call.cx.replica.status().members));
    if let Some(nodes) = nodes {
        return report_of_agent(call, reports, &body, &nodes).await;
    }
    submit(call, reports, &body, |results, next| {
        write::usage_reply(&schema::UsageAnswer { results, next_report_in_ms: next.unwrap_or(interval_ms) })
    })
    .await
}

/// An agent keeps what it reported until a backup has it, and sends it again to a cluster that was restored without it.
async fn report_of_agent(call: &mut Call, reports: ReportBatch, body: &[u8], nodes: &str) -> Result {
    let interval_ms = call.view().state.settings.report_interval_ms;
    // without reports, the agent asks whether the cluster was restored: only a majority can tell
    let consistency = if reports.is_empty() { Consistency::Linearizable } else { Consistency::Stale };
    let response = submit(call, reports, body, |results, next| {
        write::usage_reply(&schema::UsageAnswer { results, next_report_in_ms: next.unwrap_or(interval_ms) })
    })
    .await?;
    let response = response.with(NODES, nodes);
    let view = match call.cx.replica.view(consistency, call.head.deadline).await {
        Ok(view) => view,
        // the reports are counted, whatever becomes of this node now
        Err(_) if consistency == Consistency::Stale => return Ok(response),
        Err(error) => return Err(error.into()),
    };
    let state = &view.state;
    let response = response.with(CLUSTER, &state.cluster_id);
    let ancestors: Vec<&str> = state.ancestors.iter().map(|ancestor| ancestor.cluster_id.as_str()).collect();
    let response = if ancestors.is_empty() { response } else { response.with(RESTORED_FROM, &ancestors.join(" ")) };
    Ok(match state.backups.covered() {
        Some(seq) => response.with(BACKUP, &seq.to_string()),
        None => response,
    })
}

/// The URLs of the cluster's members, separated by spaces.
fn node_urls(members: &[MemberStatus]) -> String {
    let urls: Vec<&str> =
        members.iter().map(|member| member.member.api.as_str()).filter(|url| url.is_ascii()).collect();
    urls.join(" ")
}

/// Whether a body of this content type has one JSON value on each line.
fn is_lines(kind: &str) -> bool {
    let contains = |text: &[u8]| kind.as_bytes().windows(text.len()).any(|part| part.eq_ignore_ascii_case(text));
    contains(b"ndjson") || contains(b"jsonl")
}

/// The start of every body with many reports, without whitespace.
const MANY: &[u8] = b"{\"reports\"";

/// Reads one report, or `{"reports":[…]}`. The field tells them apart: it is the only one of its body, so it comes
/// first.
fn parse(body: &[u8]) -> Result<ReportBatch> {
    read::reports(body).map_or_else(|| parse_any(body).map(ReportBatch::from), Ok)
}

fn parse_any(body: &[u8]) -> Result<Vec<Report>> {
    let mut bare = body.iter().filter(|byte| !byte.is_ascii_whitespace());
    let many = MANY.iter().all(|expected| bare.next() == Some(expected));
    let reports = if many { schema::read::<schema::Reports>(body)?.reports } else { vec![schema::read(body)?] };
    if reports.len() > MAX_REPORTS_PER_INTENT {
        return Err(bad_body(format!(
            "at most {MAX_REPORTS_PER_INTENT} reports at once; stream more as application/x-ndjson"
        )));
    }
    reports.into_iter().map(translate).collect()
}

pub(super) fn translate(report: schema::Report) -> Result<Report> {
    if report.rows.len() > MAX_ROWS_PER_REPORT {
        return Err(bad_body(format!("at most {MAX_ROWS_PER_REPORT} rows in a report")));
    }
    let time = report.time.as_deref().map(moment).transpose().map_err(|error| bad_body(format!("time: {error}")))?;
    let text = |text: Option<schema::InternedText>| text.unwrap_or_default().0;
    Ok(Report {
        slave: report.slave.0,
        sequence: report.sequence,
        epoch: text(report.epoch),
        report_id: text(report.report_id),
        pool: text(report.pool),
        time,
        rows: report
            .rows
            .into_iter()
            .map(|row| Row {
                bytes: row.bytes,
                sourcetype: text(row.sourcetype),
                host: text(row.host),
                source: text(row.source),
                index: text(row.index),
            })
            .collect(),
        levels: report
            .levels
            .unwrap_or_default()
            .into_iter()
            .map(|(name, value)| Level { name: name.into(), value })
            .collect(),
    })
}

/// Submits all reports of a request, or of a stream's piece, as one intent. `render` gets the result of each report,
/// and when to report again.
pub(super) async fn submit<T>(
    call: &mut Call,
    reports: ReportBatch,
    body: &[u8],
    render: impl FnOnce(Vec<schema::ReportResult<'_>>, Option<u64>) -> T,
) -> Result<T> {
    if reports.is_empty() {
        return Ok(render(Vec::new(), None));
    }
    let answer = call.submit(Command::ReportUsage { reports }, body).await?;
    let state = &answer.view.state;
    let counted = answer.outcome.reports();
    if state.pools.has_warnings {
        state.slaves.prefetch_reporters(&counted);
    }
    let mut results = Vec::with_capacity(counted.len());
    // Most reports of a request have the same status and pool.
    for uniform in
        counted.chunk_by(|one, next| discriminant(&one.status) == discriminant(&next.status) && one.pool == next.pool)
    {
        let pool = uniform[0].pool.and_then(|uid| pool_name(state, uid));
        if !call.head.dry_run {
            count(uniform, pool, &call.cx.request_metrics);
        }
        let mut clear = None;
        results.extend(uniform.iter().map(|counted| result(counted, pool, &mut clear, state)));
    }
    let next = next_report(counted.iter().map(|counted| counted.report.slave), state);
    Ok(render(results, next))
}

/// The result of a report. `clear` is a placement history that is known to have no violation, if there is one.
fn result<'a>(
    counted: &'a CountedReport<'_>,
    pool: Option<&'a Name>,
    clear: &mut Option<u64>,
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
    // Slaves are not looked up while none of them can have warnings.
    let suspect = if state.pools.has_warnings { slave().filter(|slave| *clear != Some(slave.placement)) } else { None };
    let violating = suspect.is_some_and(|slave| {
        let warnings = warning::of_slave(state, slave).len();
        if warning::cannot_violate(state, warnings) {
            *clear = Some(slave.placement);
        }
        warning::is_violating(state, slave, warnings)
    });
    schema::ReportResult {
        sequence: report.sequence,
        report_id: Some(report.report_id.text()).filter(|id| !id.is_empty()),
        status,
        pool: pool.map(Name::as_str),
        reason,
        slave: report.slave,
        day: day.map(Into::into),
        disallowed_bytes: (counted.disallowed > 0).then_some(counted.disallowed),
        features: violating.then(|| disabled_features(state)),
        record: None,
    }
}

/// The features that a violation disables. Every reply lists them until the violation is over.
fn disabled_features(state: &State) -> BTreeMap<String, bool> {
    let features = Features::when(state, true);
    let off = features.iter().filter(|(_, status)| *status == FeatureStatus::DisabledDueToViolation);
    off.map(|(name, _)| (name.to_string(), false)).collect()
}

/// Counts reports with the same status and pool in the metrics.
fn count(uniform: &[CountedReport<'_>], pool: Option<&Name>, metrics: &RequestMetrics) {
    let (status, _, _) = report_status(&uniform[0].status);
    metrics.record_reports(status, uniform.len());
    let bytes = uniform.iter().map(|counted| counted.bytes).sum();
    if bytes > 0 {
        metrics.record_bytes(uniform[0].pool, bytes, || {
            (uniform[0].stack.to_string(), pool.map(ToString::to_string).unwrap_or_default())
        });
    }
}

/// When to report again. Each slave has its own offset within the interval, so that they do not all report at once
/// after a restart. It is at least half an interval from now. For several slaves, it is the earliest of their times.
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
    use proptest::prelude::*;
    use proptest::sample::select;

    use super::*;

    /// Values of every kind, plain and not.
    const VALUES: [&str; 24] = [
        "\"web-001\"",
        "\"/var/log/nginx/access-01.log\"",
        "\"\"",
        "\"h\u{e9}\"",
        "\"a\\\"b\"",
        "\"\\u0041\"",
        "\"tab\there\"",
        "\"open",
        "0",
        "17",
        "007",
        "-1",
        "1.5",
        "1e3",
        "18446744073709551615",
        "18446744073709551616",
        "null",
        "true",
        "[]",
        "{}",
        "\"2026-11-22T06:00:00+01:00\"",
        "\"yesterday\"",
        "{\"ram_shards\": 3}",
        "\"123456\\\\\"",
    ];
    const FIELDS: [&str; 13] = [
        "slave",
        "sequence",
        "epoch",
        "report_id",
        "pool",
        "time",
        "rows",
        "levels",
        "bytes",
        "sourcetype",
        "host",
        "source",
        "index",
    ];

    fn object(most: usize, first: &'static str) -> impl Strategy<Value = String> {
        let field = (select(&FIELDS[..]), select(&VALUES[..])).prop_map(|(name, value)| format!("\"{name}\":{value}"));
        let blank = select(&["", " ", "\n\t", "\u{b}"][..]);
        (proptest::collection::vec(field, 0..most), blank).prop_map(move |(fields, blank)| {
            format!("{{{first}{}{blank}}}", fields.iter().map(|field| format!(",{blank}{field}")).collect::<String>())
        })
    }

    fn body() -> impl Strategy<Value = String> {
        let row = object(2, "\"bytes\": 5");
        let report = (object(3, "\"slave\":\"S1\""), proptest::collection::vec(row, 0..3))
            .prop_map(|(report, rows)| format!("{},\"rows\":[{}]}}", report.trim_end_matches('}'), rows.join(",")));
        (proptest::collection::vec(report, 1..4), any::<bool>(), select(&["", " ", "x", ",", "}"][..])).prop_map(
            |(reports, many, end)| {
                if many { format!("{{\"reports\": [{}]}}{end}", reports.join(" ,")) } else { reports[0].clone() + end }
            },
        )
    }

    /// A batch as text: equal batches may have different dictionaries.
    fn debug_text(batch: Option<ReportBatch>) -> String {
        format!("{batch:?}")
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 4_000, failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn what_is_read_at_once_is_what_serde_reads(body in body()) {
            if let Some(reports) = read::reports(body.as_bytes()) {
                let expected = parse_any(body.as_bytes()).map(ReportBatch::from).ok();
                prop_assert_eq!(debug_text(expected), debug_text(Some(reports)));
            }
        }
    }

    #[test]
    fn usual_reports_are_read_at_once_and_others_by_serde() {
        let one = concat!(
            r#"{"slave":"S1","sequence":7,"time":"2026-11-22T06:00:00Z","#,
            r#""rows":[{"bytes":5,"sourcetype":"syslog","host":"h"}]}"#
        );
        for usual in [
            one.to_owned(),
            format!("{{\"reports\":[{one},\n {one}]}}\n"),
            r#"{ "slave": "S1" , "report_id": "r" }"#.to_owned(),
        ] {
            let read = read::reports(usual.as_bytes());
            assert!(read.is_some(), "{usual}");
            assert_eq!(debug_text(read), debug_text(parse_any(usual.as_bytes()).map(ReportBatch::from).ok()));
        }
        for other in [
            one.replace("S1", "S\\n"),
            one.replace("h\"}", "h\"},{}"),
            one.replace(":7", ":null"),
            one.replace(":7", ":7,\"levels\":{}"),
        ] {
            assert!(read::reports(other.as_bytes()).is_none(), "{other}");
        }
    }
}
