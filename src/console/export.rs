//! Lists as files: the same query as on the page, with all rows and all columns. They are streamed page by page.

use bytes::Bytes;
use futures_util::stream;
use jiff::civil::Date;
use serde_json::{Value, json};
use tokio::sync::mpsc;

use super::api::{Api, Fields as _, Problem, Result, plain};
use super::url::Url;
use super::visit::Visit;
use crate::api::reply::Reply;
use crate::csv;

/// Rows that are asked for at a time.
const PIECE: usize = 1_000;
/// The parameters that choose rows.
const FILTERS: [&str; 14] = [
    "search", "state", "stack", "pool", "type", "user", "severity", "actor", "kind", "outcome", "object", "audit",
    "from", "to",
];

/// The lists by their path in the API, and their columns.
const LISTS: [(&str, &str); 13] = [
    ("licenses", "id label owner format kind state issue key created starts expires installed terms"),
    ("keys", "id label algorithm trusted_since distrusted_since public_key"),
    (
        "pools",
        "name stack active used_bytes quota_bytes effective_quota_bytes warning_count warning_days in_violation \
         slave_count violating_slaves fixed created description slaves",
    ),
    (
        "slaves",
        "slave label state pool pools used_bytes used_bytes_by_pool disallowed_bytes warning_count warning_days \
         in_violation silent first_report last_report features levels",
    ),
    ("messages", "id severity category created text stack pool slave license"),
    (
        "seats",
        "type description count used free kept borrowed waiting estimate_ms workers used_workers free_workers \
         can_choose_workers fixed_workers audited audit_threshold_bytes expires",
    ),
    (
        "sessions",
        "seat type state user address client workers reservation since waited_ms last_beat ends next_beat_in_ms \
         position estimate_ms",
    ),
    ("users", "name roles groups disabled slave created lock_outs"),
    ("user-groups", "name roles member_count"),
    ("roles", "name builtin rights"),
    ("tokens", "id user kind label created expires"),
    ("journal", "seq time actor credential token_id command outcome class origin asked refusal repeats events digest"),
    ("usage", "day name used_bytes quota_bytes over"),
];

/// Reads a list piece by piece.
struct Reader {
    api: Api,
    list: &'static str,
    /// The request for the next piece.
    next: Option<Url>,
    /// The journal's last record when the export began: it may grow faster than it is read.
    last_record: u64,
}

pub(super) async fn serve(visit: &Visit, file: &str) -> Result<Reply> {
    let (name, ending) = file.split_once('.').ok_or_else(Problem::no_page)?;
    let (list, columns) = LISTS.into_iter().find(|(list, _)| *list == name).ok_or_else(Problem::no_page)?;
    let (kind, mut text, line): (_, _, fn(&Value, &str) -> String) = match ending {
        "csv" => ("text/csv; charset=utf-8", csv::BOM.to_owned() + &csv::line(columns.split(' ')), |row, columns| {
            csv::line(columns.split(' ').map(|column| plain(&row[column])))
        }),
        "jsonl" => ("application/x-ndjson", String::new(), |row, _| format!("{row}\n")),
        _ => return Err(Problem::no_page()),
    };
    let first = if list == "usage" {
        let days = Url::api("usage/days").with("from", visit.param("from")).with("to", visit.param("to"));
        let period = visit.api.get(days.clone().with("by", "stack").with("limit", 1)).await?;
        days.with("by", visit.param("by")).with("from", period.text("from")).with("to", period.text("to"))
    } else {
        FILTERS.iter().fold(Url::api(list), |url, name| url.with(name, visit.param(name))).with("limit", PIECE)
    };
    let last_record = visit.api.cx.replica.status().applied_seq;
    let mut reader = Reader { api: visit.api.clone(), list, next: Some(first), last_record };
    // the first piece before the reply begins, so that a refusal becomes a page
    text.extend(reader.piece().await?.iter().map(|row| line(row, columns)));
    let (sender, mut receiver) = mpsc::channel(1);
    tokio::spawn(async move {
        let mut piece = Ok(text);
        while sender.send(piece.map(Bytes::from)).await.is_ok() && reader.next.is_some() {
            let rows = reader.piece().await.map_err(|problem| problem.message);
            piece = rows.map(|rows| rows.iter().map(|row| line(row, columns)).collect());
        }
    });
    Ok(attachment(Reply::pieces(kind, Box::pin(stream::poll_fn(move |cx| receiver.poll_recv(cx)))), file))
}

/// Has the browser save a reply under this name, which must not be a user's text.
pub(super) fn attachment(mut reply: Reply, name: &str) -> Reply {
    reply.headers.retain(|(name, _)| name != "content-disposition");
    reply.with("content-disposition", &format!("attachment; filename=\"{name}\""))
}

impl Reader {
    async fn piece(&mut self) -> Result<Vec<Value>> {
        let Some(url) = self.next.take() else { return Ok(Vec::new()) };
        if self.list == "usage" {
            return self.day(url).await;
        }
        let page = self.api.get(url.clone()).await?;
        let next = plain(&page["next"]);
        let is_journal = self.list == "journal";
        let is_last =
            next.is_empty() || next == url.param("after") || (is_journal && page.number("next") >= self.last_record);
        self.next = (!is_last).then(|| url.with("after", next));
        Ok(page.list(if is_journal { "records" } else { "items" }).to_vec())
    }

    /// The rows of the period's first day. What the API gives no name is one more row, so that they add up.
    async fn day(&mut self, period: Url) -> Result<Vec<Value>> {
        let date = period.param("from");
        let history = self.api.get(period.clone().with("to", date)).await?;
        let next = date.parse().and_then(Date::tomorrow).ok().filter(|_| date < period.param("to"));
        self.next = next.map(|next| period.clone().with("from", next));
        let day = &history["days"][0];
        let mut rows = day.list("rows").to_vec();
        let rest = rows.iter().fold(day.number("bytes"), |rest, row| rest.saturating_sub(row.number("used_bytes")));
        rows.extend((rest > 0).then(|| json!({"name": "(rest)", "used_bytes": rest})));
        rows.iter_mut().for_each(|row| row["day"] = date.into());
        Ok(rows)
    }
}
