//! `usage history` and `usage changes`: daily usage, top consumers and week-over-week changes.
//!
//! A day's usage can change afterwards, through an adjustment, a correction or late usage. Only the figures by pool or
//! stack include all of those changes. The others list the days whose changes they lack as unadjusted.

use clap::builder::ArgPredicate;
use clap::{Args, ValueEnum};
use quartermaster_client::types::{
    Date, DayState, UsageChange, UsageChanges, UsageDay, UsageHistory, UsageTop, UsageTopRow, days_text,
    unadjusted_note,
};
use quartermaster_client::{Client, Request};
use quartermaster_presentation::columns;
use quartermaster_presentation::fields::{name, pointer};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::accounting::adjustment::with_reported;
use crate::accounting::period::PeriodOptions;
use crate::print::{Field, Kind, Output, format_cell};
use crate::{Context, Failure, Response, print};

#[derive(Debug, Args)]
#[command(mut_arg("to", |arg| {
    arg.visible_alias("day").help("Last day, or the day to show when used with --top [default: today]")
}))]
pub(crate) struct History {
    #[command(flatten)]
    period: PeriodOptions,
    #[command(flatten)]
    grouping: Grouping,
    /// Show the N largest consumers of one day, with their share, average and peak [default: 10]
    #[arg(long, value_name = "N", num_args = 0..=1, default_missing_value = "10", conflicts_with_all = ["from", "period"])]
    top: Option<u64>,
}

#[derive(Debug, Args)]
pub(crate) struct Changes {
    /// Day to compare, such as 2026-11-22 [default: yesterday]
    #[arg(long)]
    day: Option<String>,
    #[command(flatten)]
    grouping: Grouping,
    /// Maximum number of changes to show
    #[arg(long, default_value_t = 10)]
    limit: u64,
}

#[derive(Debug, Args)]
struct Grouping {
    /// Dimension to group the usage by
    #[arg(long, default_value = "pool", default_value_if("pool", ArgPredicate::IsPresent, "slave"))]
    by: Dimension,
    /// Only show this pool's usage, grouped by slave (default) or by sourcetype
    #[arg(long)]
    pool: Option<String>,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Dimension {
    Pool,
    Stack,
    Slave,
    Sourcetype,
    Host,
    Source,
    Index,
}

const CHANGE: [Field; 4] = [
    ("NAME", pointer!(UsageChange.name), Kind::Plain),
    ("A WEEK BEFORE", pointer!(UsageChange.before_bytes), Kind::Bytes),
    ("USED", pointer!(UsageChange.used_bytes), Kind::Bytes),
    ("LABEL", pointer!(UsageChange.label), Kind::Plain),
];

const TOP: [Field; 8] = [
    ("NAME", pointer!(UsageTopRow.name), Kind::Plain),
    ("LABEL", pointer!(UsageTopRow.label), Kind::Plain),
    ("USED", pointer!(UsageTopRow.used_bytes), Kind::Bytes),
    ("SHARE", pointer!(UsageTopRow.share_permille), Kind::Plain),
    ("AVERAGE", pointer!(UsageTopRow.average_bytes), Kind::Bytes),
    ("PEAK", pointer!(UsageTopRow.peak_bytes), Kind::Bytes),
    ("PEAK DAY", pointer!(UsageTopRow.peak_day), Kind::Plain),
    ("A WEEK BEFORE", pointer!(UsageTopRow.before_bytes), Kind::Bytes),
];

impl Grouping {
    fn add_to(self, request: Request) -> Request {
        let by = self.by.to_possible_value();
        request.maybe("by", by.as_ref().map(|by| by.get_name())).maybe("pool", self.pool)
    }
}

impl History {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let client = context.client.connect()?;
        let out = context.out.if_empty("no usage found");
        match self.top {
            Some(limit) => self.show_top(&client, out, limit).await,
            None => self.show_days(&client, out).await,
        }
    }

    /// Shows the largest consumers of one day.
    async fn show_top(self, client: &Client, out: Output, limit: u64) -> Result<(), Failure> {
        let request = self.grouping.add_to(Request::usage_top());
        let top: Response<UsageTop> = largest(request.maybe("day", self.period.to), limit, "--top", client).await?;

        let mut summary =
            format!("{}: {} total", top.day, billed_total(top.bytes, top.reported_bytes, top.billed_bytes));
        if top.over == Some(true)
            && let Some(quota) = top.quota_bytes
        {
            summary += &format!(", over the pool's quota of {}", format_cell(quota, Kind::ExactBytes));
        }
        out.say(&summary);
        say_if_not_kept(top.day, Some(top.kept_from));
        say_if_unadjusted(&top.unadjusted_days);

        let rows = top.rows(pointer!(UsageTop.rows));
        out.either(&top.json, || {
            if out.is_csv() { usage_csv(out, rows, &TOP, &top.unadjusted_days) } else { top_table(&top) }
        })
    }

    /// Shows the usage of each day in the period.
    async fn show_days(self, client: &Client, out: Output) -> Result<(), Failure> {
        let request = self.grouping.add_to(Request::usage_days());
        let request = self.period.add_to(request);
        let history = Response::<UsageHistory>::to(request, client).await?;

        if self.period.has_start() {
            say_if_not_kept(history.from, history.kept_from);
        }
        let is_retained = |day: Date| history.kept_from.is_none_or(|first| day >= first);
        if history.states.iter().any(|range| range.state == DayState::Unknown && is_retained(range.to)) {
            print::say(&format!(
                "note: usage is incomplete or missing for {}",
                DayState::Unknown.days_in(&history.states)
            ));
        }
        say_if_unadjusted(&history.unadjusted_days);
        if history.days.iter().any(|day| day.rows.len() >= UsageDay::MAX_ROWS) {
            print::say(&format!(
                "note: at most {} rows of each day are listed; narrow them with --pool",
                UsageDay::MAX_ROWS
            ));
        }

        out.either(&history.json, || {
            if out.is_csv() {
                usage_csv(out.of(columns::USAGE), &day_rows(&history), &DAY, &history.unadjusted_days)
            } else {
                history_table(&history)
            }
        })
    }
}

impl Changes {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let client = context.client.connect()?;
        let out = context.out.if_empty("no usage found");
        let request = self.grouping.add_to(Request::usage_changes()).maybe("day", self.day);
        let changes: Response<UsageChanges> = largest(request, self.limit, "--limit", &client).await?;

        out.say(&format!("{} compared with {}", changes.day, changes.against));
        say_if_not_kept(changes.against, Some(changes.kept_from));
        say_if_unadjusted(&changes.unadjusted_days);

        let row = |row: &UsageChange| {
            let name = format_cell(row.label.as_ref().unwrap_or(&row.name), Kind::Plain);
            vec![name, format_cell(row.before_bytes, Kind::Bytes), format_cell(row.used_bytes, Kind::Bytes)]
        };
        out.either(&changes.json, || {
            if out.is_csv() {
                return usage_csv(out, changes.rows(pointer!(UsageChanges.rows)), &CHANGE, &changes.unadjusted_days);
            }
            print::grid(&["NAME", "A WEEK BEFORE", "USED"], changes.rows.iter().map(row).collect(), &[1, 2])
        })
    }
}

/// Requests the `limit` largest rows, and prints a note if there are more. A limit of 0 requests all.
async fn largest<T: DeserializeOwned>(
    request: Request,
    limit: u64,
    option: &str,
    client: &Client,
) -> Result<Response<T>, Failure> {
    let mut json = client.send(request.query("limit", limit.saturating_add(limit.min(1)))).await?.json()?;
    if let Some(rows) = json.pointer_mut(pointer!(UsageTop.rows)).and_then(Value::as_array_mut)
        && limit > 0
        && rows.len() as u64 > limit
    {
        rows.pop();
        print::say(&format!("note: only the largest {limit} are listed; for all, use {option} 0"));
    }
    Response::from_json(json)
}

/// Prints a note if `day` is before the first day that the cluster has data for.
fn say_if_not_kept(day: Date, kept_from: Option<Date>) {
    if let Some(first) = kept_from.filter(|first| day < *first) {
        print::say(&format!("note: no usage data is available before {first}"));
    }
}

fn say_if_unadjusted(days: &[Date]) {
    if let Some(note) = unadjusted_note(days) {
        print::say(&format!("note: {note}"));
    }
}

/// Formats rows as CSV, with a last column that lists all unadjusted days. A flag on each row would not do, because a
/// day that has only late usage has no row.
fn usage_csv(out: Output, rows: &[Value], columns: &[Field], unadjusted_days: &[Date]) -> String {
    let days = days_text(unadjusted_days);
    let mut rows = rows.to_vec();
    for row in &mut rows {
        row[name!(UsageHistory.unadjusted_days)] = json!(days);
    }

    let mut columns = columns.to_vec();
    columns.push(("UNADJUSTED DAYS", pointer!(UsageHistory.unadjusted_days), Kind::Plain));
    out.table(&rows, &columns)
}

/// Formats a day's total as it is billed, even if the grouping leaves out an adjustment.
fn billed_total(bytes: u64, reported: Option<u64>, billed: Option<u64>) -> String {
    let billed = billed.unwrap_or(bytes);
    with_reported(billed, Some(reported.unwrap_or(bytes)).filter(|reported| *reported != billed))
}

fn top_table(top: &UsageTop) -> String {
    let row = |row: &UsageTopRow| {
        let change = row.before_bytes.map_or("-".to_owned(), |before| {
            let sign = if row.used_bytes < before { '-' } else { '+' };
            format!("{sign}{}", format_cell(row.used_bytes.abs_diff(before), Kind::Bytes))
        });
        vec![
            format_cell(row.label.as_ref().unwrap_or(&row.name), Kind::Plain),
            with_reported(row.used_bytes, row.reported_bytes),
            format!("{}.{} %", row.share_permille / 10, row.share_permille % 10),
            change,
            format_cell(row.average_bytes, Kind::Bytes),
            format_cell(row.peak_bytes, Kind::Bytes),
            format_cell(row.peak_day, Kind::Plain),
        ]
    };
    let heads = [&top.by.to_uppercase(), "USED", "SHARE", "VS. A WEEK AGO", "AVERAGE", "PEAK", "PEAK DAY"];
    print::grid(&heads, top.rows.iter().map(row).collect(), &[1, 2, 3, 4, 5])
}

const DAY: [Field; 10] = [
    ("DAY", pointer!(UsageDay.day), Kind::Plain),
    ("NAME", pointer!(UsageRow.name), Kind::Plain),
    ("USED", pointer!(UsageRow.used_bytes), Kind::Bytes),
    ("QUOTA", pointer!(UsageRow.quota_bytes), Kind::Bytes),
    ("OVER", pointer!(UsageRow.over), Kind::Plain),
    ("CLOSED", pointer!(UsageDay.closed), Kind::Plain),
    ("LABEL", pointer!(UsageRow.label), Kind::Plain),
    ("STATE", pointer!(UsageDay.state), Kind::Plain),
    ("REPORTED", pointer!(UsageRow.reported_bytes), Kind::Bytes),
    ("UNKNOWN DAYS", "/unknown_days", Kind::Plain),
];

/// Flattens the rows of all days. Totals are omitted, so that a spreadsheet does not count bytes twice.
fn day_rows(history: &UsageHistory) -> Vec<Value> {
    // A day without rows may have had no usage, or may be unknown. To tell them apart, every row lists the unknown
    // days.
    let unknown = DayState::Unknown.days_in(&history.states);

    let mut rows = Vec::new();
    for day in &history.days {
        for row in &day.rows {
            let mut row = json!(row);
            row[name!(UsageDay.day)] = json!(day.day);
            row[name!(UsageDay.closed)] = json!(day.closed);
            row[name!(UsageDay.state)] = json!(day.state);
            row["unknown_days"] = json!(unknown);
            row["day_billed_bytes"] = json!(day.billed_bytes.unwrap_or(day.bytes));
            // With `--pool`, the rows have no quotas of their own, so each repeats the pool's quota for that day.
            if day.quota_bytes.is_some() {
                row[name!(UsageRow.quota_bytes)] = json!(day.quota_bytes);
                row[name!(UsageRow.over)] = json!(day.over);
            }
            rows.push(row);
        }
    }
    rows
}

/// Formats a table with one row per day and name.
fn history_table(history: &UsageHistory) -> String {
    let mut rows = Vec::new();
    for day in &history.days {
        let total = billed_total(day.bytes, day.reported_bytes, day.billed_bytes);
        let closed = format_cell(day.closed, Kind::Plain);
        let quota = day.quota_bytes.map_or_default(|quota| format_cell(quota, Kind::ExactBytes));
        let over = day.over.map_or_default(|over| format_cell(over, Kind::Plain));
        rows.push(vec![day.day.to_string(), "(all)".to_owned(), total, quota, over, closed]);
        rows.extend(day.rows.iter().map(|row| {
            vec![
                day.day.to_string(),
                format_cell(row.label.as_ref().unwrap_or(&row.name), Kind::Plain),
                with_reported(row.used_bytes, row.reported_bytes),
                format_cell(row.quota_bytes, Kind::ExactBytes),
                format_cell(row.over, Kind::Plain),
                String::new(),
            ]
        }));
    }
    print::grid(&["DAY", &history.by.to_uppercase(), "USED", "QUOTA", "OVER", "DAY CLOSED"], rows, &[2, 3])
}
