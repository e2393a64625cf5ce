//! `usage`: reports usage, and shows its history.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};
use serde::Deserialize as _;
use serde_json::{Value, json};

use super::print::{self, Field, Kind, shown};
use super::{Answer, Context, Failure, csv, files};
use crate::client::types::{Date, UsageChanges, UsageDay, UsageHistory, UsageHours};
use crate::client::{Report, Request, Row};
use crate::fields::name;
use crate::fields::pointer;
use crate::quantity;

const EXAMPLES: &str = "\
Examples:
  quartermaster usage report --slave 4F2C… --sequence 17 --bytes 120MB --sourcetype syslog
  quartermaster usage report --file reports.ndjson
  quartermaster usage history --from 2026-11-01 --to 2026-11-22 --by sourcetype

A file holds one report, {\"reports\":[…]}, a list of reports, or one report a line. Each report is counted once,
however often it is sent: the slave's sequence, or the report_id, identifies it.";

/// Most reports that are sent in one request.
const REPORTS_PER_REQUEST: usize = 1_000;

#[derive(Debug, Subcommand)]
#[command(before_help = EXAMPLES)]
pub(super) enum UsageCommand {
    /// Report usage
    Report(Box<ReportArgs>),
    /// Show usage by license day
    History {
        /// The first day, such as 2026-11-01
        #[arg(long, value_name = "DAY")]
        from: Option<String>,
        /// The last day
        #[arg(long, value_name = "DAY")]
        to: Option<String>,
        /// What to group the usage by
        #[arg(long, default_value = "pool")]
        by: Dimension,
    },
    /// Show usage of the last 48 hours
    Hours,
    /// Show the largest changes against the same weekday a week before
    Changes {
        /// The day, such as 2026-11-22 [default: yesterday]
        #[arg(long)]
        day: Option<String>,
        /// What to group the usage by
        #[arg(long, default_value = "pool")]
        by: Dimension,
        /// How many
        #[arg(long, default_value_t = 10)]
        limit: u64,
    },
}

#[derive(Debug, Clone, Copy, ValueEnum)]
pub(super) enum Dimension {
    /// Pools
    Pool,
    /// Stacks
    Stack,
    /// Slaves
    Slave,
    /// Sourcetypes
    Sourcetype,
    /// Hosts
    Host,
    /// Sources
    Source,
    /// Indexes
    Index,
}

#[derive(Debug, Args)]
pub(super) struct ReportArgs {
    /// File with reports in JSON, - for standard input
    #[arg(long, value_name = "FILE", conflicts_with_all = ["slave", "bytes"], required_unless_present = "slave")]
    file: Option<PathBuf>,
    /// The slave's GUID
    #[arg(long, value_name = "GUID", requires = "bytes")]
    slave: Option<String>,
    /// The report's sequence number, which counts up within the epoch
    #[arg(long, required_unless_present_any = ["report_id", "file"])]
    sequence: Option<u64>,
    /// The slave's epoch
    #[arg(long)]
    epoch: Option<String>,
    /// The slave's own id for the report
    #[arg(long)]
    report_id: Option<String>,
    /// The requested pool
    #[arg(long)]
    pool: Option<String>,
    /// When the bytes were indexed, in RFC 3339 [default: now]
    #[arg(long)]
    time: Option<String>,
    /// How many bytes, such as 120MB
    #[arg(long, value_parser = quantity::bytes)]
    bytes: Option<u64>,
    /// Of which sourcetype
    #[arg(long)]
    sourcetype: Option<String>,
    /// From which host
    #[arg(long)]
    host: Option<String>,
    /// From which source
    #[arg(long)]
    source: Option<String>,
    /// Into which index
    #[arg(long)]
    index: Option<String>,
}

const RESULT: [Field; 5] = [
    ("SEQUENCE", "/sequence", Kind::Plain),
    ("REPORT ID", "/report_id", Kind::Plain),
    ("STATUS", "/status", Kind::Plain),
    ("POOL", "/pool", Kind::Plain),
    ("REASON", "/reason", Kind::Plain),
];

const HOUR: [Field; 2] =
    [("START", pointer!(UsageHour.start), Kind::Plain), ("USED", pointer!(UsageHour.bytes), Kind::Bytes)];

const CHANGE: [Field; 3] = [
    ("NAME", pointer!(UsageChange.name), Kind::Plain),
    ("A WEEK BEFORE", pointer!(UsageChange.before_bytes), Kind::Bytes),
    ("USED", pointer!(UsageChange.used_bytes), Kind::Bytes),
];

impl UsageCommand {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        match self {
            UsageCommand::Report(report) => report.send(context).await,
            UsageCommand::History { from, to, by } => {
                let request =
                    Request::get(["usage", "days"]).maybe("from", from.as_ref()).maybe("to", to).maybe("by", by.name());
                let history = Answer::<UsageHistory>::to(request, &context.client.connect()?).await?;
                say_if_not_kept(history.from, history.kept_from.filter(|_| from.is_some()));
                context.out.either(&history.json, || {
                    if context.out.is_csv() {
                        csv::csv(&day_rows(&history.days), &DAY)
                    } else {
                        history_table(&history)
                    }
                })
            }
            UsageCommand::Hours => {
                let hours =
                    Answer::<UsageHours>::to(Request::get(["usage", "hours"]), &context.client.connect()?).await?;
                context.out.either(&hours.json, || context.out.table(hours.rows(pointer!(UsageHours.hours)), &HOUR))
            }
            UsageCommand::Changes { day, by, limit } => {
                let request = Request::get(["usage", "changes"]).maybe("day", day).maybe("by", by.name());
                let changes =
                    Answer::<UsageChanges>::to(request.query("limit", limit), &context.client.connect()?).await?;
                context.out.say(&format!("{} against {}", changes.day, changes.against));
                say_if_not_kept(changes.against, Some(changes.kept_from));
                let rows = changes.rows(pointer!(UsageChanges.rows));
                context.out.either(&changes.json, || context.out.table(rows, &CHANGE))
            }
        }
    }
}

impl Dimension {
    fn name(self) -> Option<String> {
        self.to_possible_value().map(|value| value.get_name().to_owned())
    }
}

/// Says so if a day is earlier than what the cluster keeps.
fn say_if_not_kept(day: Date, kept_from: Option<Date>) {
    if let Some(first) = kept_from.filter(|first| day < *first) {
        print::say(&format!("this usage is known from {first} on"));
    }
}

impl ReportArgs {
    async fn send(self, context: &Context) -> Result<(), Failure> {
        let reports = match &self.file {
            Some(path) => parse(&files::read_text(path, files::FILE_BYTES)?)
                .map_err(|why| Failure::usage(format!("{}: {why}", path.display())))?,
            None => vec![self.report()],
        };
        let client = context.client.connect()?;
        let bar = print::bar(reports.len().div_ceil(REPORTS_PER_REQUEST) as u64, "reporting");
        let (mut results, mut next) = (Vec::with_capacity(reports.len()), 0);
        for reports in reports.chunks(REPORTS_PER_REQUEST) {
            let response = client.report(reports).await?;
            results.extend(response.results);
            next = response.next_report_in_ms;
            bar.inc(1);
        }
        bar.finish_and_clear();
        let refused = results.iter().filter(|result| !result.is_counted()).count();
        let count = results.len();
        let output = json!({ "results": results, "next_report_in_ms": next });
        let rows: Vec<Value> = results.iter().map(|result| json!(result)).collect();
        context.out.either(&output, || context.out.table(&rows, &RESULT))?;
        if refused > 0 {
            return Err(Failure::refused(format!("{refused} of {count} reports were refused")));
        }
        Ok(())
    }

    fn report(self) -> Report {
        let row = Row {
            bytes: self.bytes.unwrap_or_default(),
            sourcetype: self.sourcetype,
            host: self.host,
            source: self.source,
            index: self.index,
        };
        Report {
            slave: self.slave.unwrap_or_default(),
            sequence: self.sequence,
            epoch: self.epoch,
            report_id: self.report_id,
            pool: self.pool,
            time: self.time,
            rows: vec![row],
            ..Report::default()
        }
    }
}

/// Parses reports in any of the forms that a file may have.
fn parse(text: &str) -> Result<Vec<Report>, String> {
    let values = serde_json::Deserializer::from_str(text).into_iter::<Value>();
    let mut reports = Vec::new();
    for value in values {
        let mut value = value.map_err(|error| error.to_string())?;
        if let Some(list) = value.get_mut("reports") {
            value = list.take();
        }
        let list = if value.is_array() { value } else { Value::Array(vec![value]) };
        for report in list.as_array().into_iter().flatten() {
            let wrong = |error: serde_json::Error| {
                let what = error.to_string().replace("expected u64", "and a whole number is needed");
                format!("report {}: {what}", reports.len() + 1)
            };
            reports.push(Report::deserialize(report).map_err(wrong)?);
        }
    }
    if reports.is_empty() { Err("no reports".to_owned()) } else { Ok(reports) }
}

const DAY: [Field; 6] = [
    ("DAY", pointer!(UsageDay.day), Kind::Plain),
    ("NAME", pointer!(UsageRow.name), Kind::Plain),
    ("USED", pointer!(UsageRow.used_bytes), Kind::Bytes),
    ("QUOTA", pointer!(UsageRow.quota_bytes), Kind::Bytes),
    ("OVER", pointer!(UsageRow.over), Kind::Plain),
    ("CLOSED", pointer!(UsageDay.closed), Kind::Plain),
];

/// The rows of all days, each with its day. Totals are left out, so that a spreadsheet does not count bytes twice.
fn day_rows(days: &[UsageDay]) -> Vec<Value> {
    let rows = days.iter().flat_map(|day| {
        day.rows.iter().map(|row| {
            let mut row = json!(row);
            row[name!(UsageDay.day)] = json!(day.day);
            row[name!(UsageDay.closed)] = json!(day.closed);
            row
        })
    });
    rows.collect()
}

/// A table with a line for each day and name.
fn history_table(history: &UsageHistory) -> String {
    let mut rows = Vec::new();
    for day in &history.days {
        let (total, closed) = (shown(day.bytes, Kind::Bytes), shown(day.closed, Kind::Plain));
        rows.push(vec![day.day.to_string(), "(all)".to_owned(), total, String::new(), closed]);
        rows.extend(day.rows.iter().map(|row| {
            vec![
                day.day.to_string(),
                shown(&row.name, Kind::Plain),
                shown(row.used_bytes, Kind::Bytes),
                shown(row.quota_bytes, Kind::Bytes),
                shown(row.over, Kind::Plain),
            ]
        }));
    }
    print::grid(&["DAY", &history.by.to_uppercase(), "USED", "QUOTA", "CLOSED/OVER"], rows, &[2, 3])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_are_read_alone_in_lists_and_one_a_line() {
        let one = r#"{"slave":"a","sequence":1,"rows":[{"bytes":5}]}"#;
        for (text, count) in [
            (one.to_owned(), 1),
            (format!("[{one},{one}]"), 2),
            (format!("{{\"reports\":[{one}]}}"), 1),
            (format!("{one}\n{one}\n\n{one}\n"), 3),
        ] {
            assert_eq!(parse(&text).map(|reports| reports.len()), Ok(count), "{text}");
        }
        assert!(parse("").is_err() && parse("{").is_err() && parse(r#"{"rows":[]}"#).is_err());
    }
}
