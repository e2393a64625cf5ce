//! Exports lists as files. An export has all rows that match the screen's filters, and is streamed in chunks.

use bytes::Bytes;
use futures_util::stream;
use quartermaster_api::response::Response;
use quartermaster_core::domain::name::MAX_NAME_CHARS;
use quartermaster_presentation::fields::name;
use quartermaster_presentation::{columns, csv, license_grants};
use quartermaster_types::api::{DayState, JournalPage, License, Page, UsageHistory, UsageRow, days_text};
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

/// The lists by their path in the API, and their columns.
const LISTS: [(&str, &[&str]); 17] = [
    ("licenses", columns::LICENSES),
    ("keys", columns::KEYS),
    ("pools", columns::POOLS),
    ("slaves", columns::SLAVES),
    ("sources", columns::SOURCES),
    ("source-licenses", columns::SOURCE_LICENSES),
    ("source-features", columns::SOURCE_FEATURES),
    ("source-holders", columns::SOURCE_HOLDERS),
    ("messages", columns::MESSAGES),
    ("seats", columns::SEAT_TYPES),
    ("sessions", columns::SESSIONS),
    ("users", columns::USERS),
    ("user-groups", columns::USER_GROUPS),
    ("roles", columns::ROLES),
    ("tokens", columns::TOKENS),
    ("journal", columns::JOURNAL),
    ("usage", columns::USAGE),
];

/// The file format of an export.
#[derive(Clone, Copy)]
enum Format {
    Csv,
    JsonLines,
}

impl Format {
    const fn content_type(self) -> &'static str {
        match self {
            Format::Csv => "text/csv; charset=utf-8",
            Format::JsonLines => "application/x-ndjson",
        }
    }

    /// Returns the text that precedes the first row.
    fn header(self, columns: &[&str]) -> String {
        match self {
            Format::Csv => csv::BOM.to_owned() + &csv::line(columns.iter().copied().map(columns::heading)),
            Format::JsonLines => String::new(),
        }
    }

    fn line(self, row: &Value, columns: &[&str]) -> String {
        match self {
            Format::Csv => csv::line(columns.iter().map(|column| row.pointer(column).map_or_default(plain))),
            Format::JsonLines => format!("{row}\n"),
        }
    }
}

/// Reads a list in chunks.
struct Reader {
    api: Api,
    list: &'static str,
    /// The name of the downloaded file, without its extension.
    file_stem: String,
    /// The request for the next chunk, or `None` after the last one.
    next: Option<Url>,
    /// The journal's last record when the export began. The export ends with the chunk that reaches it, because the
    /// journal may grow faster than it is read.
    last_record: u64,
    /// The days whose usage is unknown. Such a day may have no row, and CSV has no place for a note, so this list is
    /// repeated in a column of every row.
    unknown_days: String,
    /// The days whose rows lack later corrections or late usage. This list is also repeated in every row.
    unadjusted_days: String,
}

/// Responds with the export that `file` names, such as `pools.csv` or `journal.jsonl`.
pub(super) async fn serve(visit: &Visit, file: &str) -> Result<Response> {
    // The API produces these two files itself.
    match file {
        "statement.csv" => {
            let (request, _) = statement::load(visit).await?;
            return period_form::export(visit, request).await;
        }
        "renewals.csv" => return period_form::export(visit, renewals::request(visit)).await,
        _list => {}
    }

    let (name, extension) = file.split_once('.').ok_or_else(Problem::no_page)?;
    let (list, columns) = LISTS.into_iter().find(|(list, _)| *list == name).ok_or_else(Problem::no_page)?;
    let format = match extension {
        "csv" => Format::Csv,
        "jsonl" => Format::JsonLines,
        _ => return Err(Problem::no_page()),
    };

    let mut reader = if list == "usage" { Reader::for_usage(visit).await? } else { Reader::for_list(visit, list) };
    let file_name = format!("{}.{extension}", reader.file_stem);

    // Fetch the first chunk before the response starts, so that an error can still become an error page.
    let mut text = format.header(columns);
    text.extend(reader.chunk().await?.iter().map(|row| format.line(row, columns)));

    // The channel holds one chunk, so the rest is read only as fast as the browser downloads it.
    let (sender, mut receiver) = mpsc::channel(1);
    tokio::spawn(async move {
        let mut chunk = Ok(text);
        while sender.send(chunk.map(Bytes::from)).await.is_ok() && reader.next.is_some() {
            let rows = reader.chunk().await.map_err(|problem| std::io::Error::other(problem.message));
            chunk = rows.map(|rows| rows.iter().map(|row| format.line(row, columns)).collect());
        }
    });

    let chunks = stream::poll_fn(move |cx| receiver.poll_recv(cx));
    Ok(attachment(Response::stream(format.content_type(), Box::pin(chunks)), &file_name))
}

/// Makes the browser save a response under this name, which must not contain user input.
pub(super) fn attachment(mut response: Response, name: &str) -> Response {
    response.headers.retain(|(name, _)| name != "content-disposition");
    response.with("content-disposition", &format!("attachment; filename=\"{name}\""))
}

impl Reader {
    fn new(visit: &Visit, list: &'static str, file_stem: String, first_request: Url) -> Reader {
        Reader {
            api: visit.api.clone(),
            list,
            file_stem,
            next: Some(first_request),
            last_record: visit.api.cx.replica.status().applied_seq,
            unknown_days: String::new(),
            unadjusted_days: String::new(),
        }
    }

    /// Creates a reader that applies the page's filters to a list.
    fn for_list(visit: &Visit, list: &'static str) -> Reader {
        let file_stem = format!("{list}-{}", visit.clock.days_ago(0));
        let url = FILTERS.iter().fold(Url::api(list), |url, name| url.with(name, visit.param(name)));
        Reader::new(visit, list, file_stem, url.with("limit", CHUNK))
    }

    /// Creates a reader of daily usage, whose chunks are days.
    async fn for_usage(visit: &Visit) -> Result<Reader> {
        // The page may omit the dates, so a small request finds out which period the API chooses.
        let url = Url::api("usage/days")
            .with("from", visit.param("from"))
            .with("to", visit.param("to"))
            .with("by", visit.param("by"))
            .with("pool", visit.param("pool"));
        let period: UsageHistory = visit.api.get(url.clone().with("limit", 1)).await?;

        // The parameter becomes part of a header, so only its letters are kept.
        let by: String = visit.param("by").chars().filter(char::is_ascii_lowercase).take(MAX_NAME_CHARS).collect();
        let dimension = if by.is_empty() { "pool" } else { &by };
        let file_stem = format!("usage-by-{dimension}-{}-to-{}", period.from, period.to);

        Ok(Reader {
            unknown_days: DayState::Unknown.days_in(&period.states),
            unadjusted_days: days_text(&period.unadjusted_days),
            ..Reader::new(visit, "usage", file_stem, url.with("from", period.from).with("to", period.to))
        })
    }

    /// Returns the next rows, and prepares the request for those after them.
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
                (page.items.iter().map(license_grants::csv_row).collect(), page.next)
            }
            _ => self.api.get(url.clone()).await.map(|page: Page<Value>| (page.items, page.next))?,
        };

        // An `etag` only serves conditional writes, so it is removed from the rows of every list.
        for row in rows.iter_mut().filter_map(Value::as_object_mut) {
            row.remove(name!(Pool.etag));
        }

        // A cursor that does not advance would make the export endless.
        self.next = next.filter(|next| next != url.param("after")).map(|next| url.with("after", next));
        Ok(rows)
    }

    /// Returns the rows of the period's first day. Unattributed usage gets an extra row, so that the rows add up.
    async fn day(&mut self, period: Url) -> Result<Vec<Value>> {
        let date = period.param("from");
        let mut history: UsageHistory = self.api.get(period.clone().with("to", date)).await?;
        let next = if date < period.param("to") { history.from.0.succ_opt() } else { None };
        self.next = next.map(|next| period.clone().with("from", next));

        let Some(mut day) = history.days.pop() else { return Ok(Vec::new()) };
        let rest = day.rows.iter().fold(day.bytes, |rest, row| rest.saturating_sub(row.used_bytes));
        if rest > 0 || (day.rows.is_empty() && day.billed_bytes.is_some()) {
            day.rows.push(UsageRow {
                name: "(rest)".into(),
                used_bytes: rest,
                quota_bytes: None,
                over: None,
                label: None,
                reported_bytes: None,
            });
        }

        let mut rows: Vec<Value> = day.rows.iter().map(|row| json!(row)).collect();
        for row in &mut rows {
            row[name!(UsageDay.day)] = date.into();
            row[name!(UsageDay.closed)] = day.closed.into();
            row[name!(UsageDay.state)] = json!(day.state);
            row["unknown_days"] = json!(self.unknown_days);
            row["day_billed_bytes"] = json!(day.billed_bytes.unwrap_or(day.bytes));
            row[name!(UsageHistory.unadjusted_days)] = json!(self.unadjusted_days);
        }
        Ok(rows)
    }
}
