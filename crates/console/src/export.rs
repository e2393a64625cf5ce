//! Exports lists as files. An export runs the page's query for all rows and columns, and streams it page by page.

use bytes::Bytes;
use futures_util::stream;
use quartermaster_api::response::Response;
use quartermaster_core::domain::name::MAX_NAME_CHARS;
use quartermaster_presentation::csv;
use quartermaster_presentation::fields::{name, names};
use quartermaster_types::api::{DayState, JournalPage, License, Page, Term, UsageHistory, UsageRow, days_text};
use serde_json::{Value, json};
use tokio::sync::mpsc;

use super::api::{Api, Problem, Result, plain};
use super::screens::{period_form, renewals, statement};
use super::url::Url;
use super::visit::Visit;

/// Number of rows that are fetched at a time.
const CHUNK: usize = 1_000;
/// The parameters that choose rows.
const FILTERS: [&str; 16] = [
    "search", "state", "stack", "pool", "type", "user", "severity", "actor", "kind", "outcome", "object", "audit",
    "from", "to", "source", "feature",
];

/// The last two are the sums of its terms.
const LICENSE_COLUMNS: &[&str] = &[
    name!(License.id),
    name!(License.label),
    name!(License.owner),
    name!(License.format),
    name!(License.kind),
    name!(License.state),
    name!(License.issue),
    name!(License.key),
    name!(License.created),
    name!(License.starts),
    name!(License.expires),
    name!(License.installed),
    name!(License.terms),
    "quota_bytes",
    "seats",
    name!(License.unused),
];

const WATCHED_COLUMNS: &[&str] = &[
    name!(SourceLicense.id),
    name!(SourceLicense.label),
    name!(SourceLicense.kind),
    name!(WatchedLicense.sources),
    name!(SourceLicense.starts),
    name!(SourceLicense.expires),
    name!(SourceLicense.amount),
    name!(SourceLicense.unit),
    name!(WatchedLicense.used),
    name!(WatchedLicense.limit),
    name!(WatchedLicense.estimated),
];

const HOLDER_COLUMNS: &[&str] = &[
    name!(SourceHolder.source),
    name!(SourceHolder.feature),
    name!(FeatureHolder.name),
    name!(FeatureHolder.user),
    name!(FeatureHolder.seats),
    name!(FeatureHolder.state),
    name!(FeatureHolder.since),
    name!(SourceHolder.read_at),
];

/// The lists by their path in the API, and their columns.
const LISTS: [(&str, &[&str]); 17] = [
    ("licenses", LICENSE_COLUMNS),
    ("keys", names!(Key: id label algorithm trusted_since distrusted_since public_key)),
    (
        "pools",
        names!(Pool:
            name stack active used_bytes quota_bytes effective_quota_bytes warning_count warning_days in_violation
            slave_count violating_slaves fixed created description slaves state owner literal_slaves gate
            adjusted_bytes
        ),
    ),
    (
        "slaves",
        names!(Slave:
            slave label state pool pools used_bytes used_bytes_by_pool disallowed_bytes warning_count warning_days
            in_violation silent first_report last_report features levels
        ),
    ),
    ("sources", names!(Source: name kind state problem tried_at read_at next_expiry)),
    ("source-licenses", WATCHED_COLUMNS),
    ("source-features", names!(SourceFeature: source feature issued used reserved queued read_at)),
    ("source-holders", HOLDER_COLUMNS),
    ("messages", names!(Message: id severity category created text stack pool slave license)),
    (
        "seats",
        names!(SeatType:
            product description count used free kept borrowed waiting estimate_ms workers used_workers free_workers
            can_choose_workers fixed_workers audited audit_threshold_bytes expires available
        ),
    ),
    (
        "sessions",
        names!(Seat:
            seat product state user address client workers reservation since waited_ms last_beat ends next_beat_in_ms
            position estimate_ms held_ms reason limit_of
        ),
    ),
    ("users", names!(User: name roles groups disabled slave created lock_outs)),
    ("user-groups", names!(UserGroup: name roles member_count)),
    ("roles", names!(Role: name builtin rights)),
    ("tokens", names!(Token: id user kind label created expires restricted last_used)),
    (
        "journal",
        names!(JournalRecord:
            seq time actor credential token_id command outcome class origin asked refusal repeats events digest about
        ),
    ),
    (
        "usage",
        &[
            name!(UsageDay.day),
            name!(UsageRow.name),
            name!(UsageRow.used_bytes),
            name!(UsageRow.quota_bytes),
            name!(UsageRow.over),
            name!(UsageRow.label),
            name!(UsageDay.state),
            name!(UsageRow.reported_bytes),
            "unknown_days",
            name!(UsageHistory.unadjusted_days),
        ],
    ),
];

/// Reads a list in chunks.
struct Reader {
    api: Api,
    list: &'static str,
    /// The request for the next chunk.
    next: Option<Url>,
    /// The journal's last record when the export began: it may grow faster than it is read.
    last_record: u64,
    /// The days whose usage is unknown. They may have no rows, so every row lists them.
    unknown_days: String,
    /// Likewise, the days whose adjustments or late usage the rows leave out.
    unadjusted_days: String,
}

pub(super) async fn serve(visit: &Visit, file: &str) -> Result<Response> {
    match file {
        "statement.csv" => return period_form::export(visit, statement::load(visit).await?.0).await,
        "renewals.csv" => return period_form::export(visit, renewals::request(visit)).await,
        _list => {}
    }
    let (name, ending) = file.split_once('.').ok_or_else(Problem::no_page)?;
    let (list, columns) = LISTS.into_iter().find(|(list, _)| *list == name).ok_or_else(Problem::no_page)?;
    let (kind, mut text, line): (_, _, fn(&Value, &[&str]) -> String) = match ending {
        "csv" => ("text/csv; charset=utf-8", csv::BOM.to_owned() + &csv::line(columns), |row, columns| {
            csv::line(columns.iter().map(|column| plain(&row[column])))
        }),
        "jsonl" => ("application/x-ndjson", String::new(), |row, _| format!("{row}\n")),
        _ => return Err(Problem::no_page()),
    };
    let mut stem = format!("{list}-{}", visit.clock.days_ago(0));
    let mut unknown_days = String::new();
    let mut unadjusted_days = String::new();
    let first = if list == "usage" {
        let days = Url::api("usage/days").with("from", visit.param("from")).with("to", visit.param("to"));
        let days = days.with("by", visit.param("by")).with("pool", visit.param("pool"));
        let period: UsageHistory = visit.api.get(days.clone().with("limit", 1)).await?;
        unknown_days = DayState::Unknown.days_in(&period.states);
        unadjusted_days = days_text(&period.unadjusted_days);
        let by: String = visit.param("by").chars().filter(char::is_ascii_lowercase).take(MAX_NAME_CHARS).collect();
        stem = format!("usage-by-{}-{}-to-{}", if by.is_empty() { "pool" } else { &by }, period.from, period.to);
        days.with("from", period.from).with("to", period.to)
    } else {
        FILTERS.iter().fold(Url::api(list), |url, name| url.with(name, visit.param(name))).with("limit", CHUNK)
    };
    let last_record = visit.api.cx.replica.status().applied_seq;
    let mut reader =
        Reader { api: visit.api.clone(), list, next: Some(first), last_record, unknown_days, unadjusted_days };
    // Fetch the first chunk before the response starts, so that an error can still become an error page.
    text.extend(reader.chunk().await?.iter().map(|row| line(row, columns)));
    let (sender, mut receiver) = mpsc::channel(1);
    tokio::spawn(async move {
        let mut chunk = Ok(text);
        while sender.send(chunk.map(Bytes::from)).await.is_ok() && reader.next.is_some() {
            let rows = reader.chunk().await.map_err(|problem| std::io::Error::other(problem.message));
            chunk = rows.map(|rows| rows.iter().map(|row| line(row, columns)).collect());
        }
    });
    Ok(attachment(
        Response::stream(kind, Box::pin(stream::poll_fn(move |cx| receiver.poll_recv(cx)))),
        &format!("{stem}.{ending}"),
    ))
}

/// Makes the browser save a response under this name, which must not contain user input.
pub(super) fn attachment(mut response: Response, name: &str) -> Response {
    response.headers.retain(|(name, _)| name != "content-disposition");
    response.with("content-disposition", &format!("attachment; filename=\"{name}\""))
}

fn license(license: &License) -> Value {
    let (mut quota_bytes, mut seats) = (0_u64, 0_u64);
    for term in &license.terms {
        match term {
            Term::Volume { quota_bytes: bytes, .. } => quota_bytes = quota_bytes.saturating_add(*bytes),
            Term::Seats { count, .. } => seats = seats.saturating_add(*count),
            _ => {}
        }
    }
    let mut row = json!(license);
    (row["quota_bytes"], row["seats"]) = (quota_bytes.into(), seats.into());
    row
}

impl Reader {
    async fn chunk(&mut self) -> Result<Vec<Value>> {
        let Some(url) = self.next.take() else { return Ok(Vec::new()) };
        let (mut rows, next): (Vec<Value>, _) = match self.list {
            "usage" => return self.day(url).await,
            "journal" => {
                let page: JournalPage = self.api.get(url.clone()).await?;
                let next = (page.next < self.last_record).then(|| page.next.to_string());
                (page.records.iter().map(|record| json!(record)).collect(), next)
            }
            "licenses" => {
                let page: Page<License> = self.api.get(url.clone()).await?;
                (page.items.iter().map(license).collect(), page.next)
            }
            _ => self.api.get(url.clone()).await.map(|page: Page<Value>| (page.items, page.next))?,
        };
        rows.iter_mut().filter_map(Value::as_object_mut).for_each(|row| drop(row.remove(name!(Pool.etag))));
        self.next = next.filter(|next| next != url.param("after")).map(|next| url.with("after", next));
        Ok(rows)
    }

    /// Returns the rows of the period's first day. Unattributed usage gets an extra row, so that the rows add up.
    async fn day(&mut self, period: Url) -> Result<Vec<Value>> {
        let date = period.param("from");
        let mut history: UsageHistory = self.api.get(period.clone().with("to", date)).await?;
        let next = history.from.0.succ_opt().filter(|_| date < period.param("to"));
        self.next = next.map(|next| period.clone().with("from", next));
        let Some(mut day) = history.days.pop() else { return Ok(Vec::new()) };
        let rest = day.rows.iter().fold(day.bytes, |rest, row| rest.saturating_sub(row.used_bytes));
        day.rows.extend((rest > 0).then(|| UsageRow {
            name: "(rest)".into(),
            used_bytes: rest,
            quota_bytes: None,
            over: None,
            label: None,
            reported_bytes: None,
        }));
        let mut rows: Vec<Value> = day.rows.iter().map(|row| json!(row)).collect();
        for row in &mut rows {
            row[name!(UsageDay.day)] = date.into();
            row[name!(UsageDay.state)] = json!(day.state);
            row["unknown_days"] = json!(self.unknown_days);
            row[name!(UsageHistory.unadjusted_days)] = json!(self.unadjusted_days);
        }
        Ok(rows)
    }
}
