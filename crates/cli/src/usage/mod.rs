//! `usage`: reports usage and shows its history.

pub(super) mod batches;
mod headroom;
pub(super) mod history;
pub(super) mod report_file;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use clap::{ArgGroup, Args, Subcommand};
use headroom::HeadroomArgs;
use history::{Changes, History};
use quartermaster_client::types::UsageHours;
use quartermaster_client::{Acknowledged, Client, ClientError, Report, ReportResult, Request, Row};
use quartermaster_core::domain::license::in_force::feature_of;
use quartermaster_presentation::fields::pointer;
use quartermaster_types::quantity;
use serde::Serialize;
use serde_json::{Value, json};

use super::accounting::adjustment::Adjust;
use super::print::{self, Field, Kind, Output};
use super::{Context, Failure, Response, files};
use crate::warnings::{self, Object};

const EXAMPLES: &str = "\
Examples:
  quartermaster usage report --slave web-1 --sequence 17 --bytes 120MB --sourcetype syslog
  quartermaster usage report --slave redis-1 --sequence 18 --level ram_shards=23
  quartermaster usage report --file reports.ndjson
  quartermaster usage headroom
  quartermaster usage headroom web@host1 shop@host1
  quartermaster usage history --from 2026-11-01 --to 2026-11-22 --by sourcetype
  quartermaster usage history --top --pool web
  quartermaster usage history --top --pool web --by sourcetype
  quartermaster usage hours
  quartermaster usage changes --by sourcetype";

const CONFLICT_HINT: &str = "\
if the report was only sent again, it has been counted and needs nothing; if its numbering has restarted, send all reports since \
then with a new --epoch; to correct a figure, run: quartermaster usage adjust --slave SLAVE --day DATE --set SIZE --reason TEXT";

const DUPLICATE_HINT: &str = "\
A duplicate is not counted again. If the first report was wrong, correct it with:
  quartermaster usage adjust --slave SLAVE --day DATE --set SIZE --reason TEXT
";

/// The options that describe a report. The reports of a file have their own fields instead.
const REPORT_OPTIONS: [&str; 12] = [
    "slave",
    "sequence",
    "epoch",
    "report_id",
    "pool",
    "time",
    "bytes",
    "level",
    "sourcetype",
    "host",
    "source",
    "index",
];
/// The levels that a license can limit.
const LICENSED_LEVELS: [&str; 5] = ["shards", "ram_shards", "flash_shards", "nodes", "resource_units"];
/// Maximum number of results that are formatted at once. Each table row takes two kilobytes until it is printed.
const MAX_ROWS_AT_ONCE: usize = 20_000;

#[derive(Debug, Subcommand)]
#[command(after_help = EXAMPLES)]
pub(super) enum UsageCommand {
    /// Report usage; a report that is sent again with the same sequence number or ID counts only once
    Report(Box<ReportArgs>),
    /// Show how much quota is left in the pools that you report to; needs only the `report_usage` permission
    Headroom(HeadroomArgs),
    /// Show usage by license day, or the largest consumers with --top
    History(History),
    /// Show hourly usage for the last 48 hours
    Hours,
    /// Show the largest changes compared with the same day a week earlier
    Changes(Changes),
    /// Correct the usage of a slave or a pool, or bill a slave's past usage to another pool
    Adjust(Adjust),
}

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("amount").multiple(true))]
pub(super) struct ReportArgs {
    /// JSON file with a report, a list of reports or one report per line; - for standard input
    #[arg(long, value_name = "FILE", conflicts_with_all = REPORT_OPTIONS, required_unless_present = "slave")]
    file: Option<PathBuf>,
    /// GUID of the reporting slave
    #[arg(long, value_name = "GUID", requires = "amount")]
    slave: Option<String>,
    /// Sequence number of the report; must increase within an epoch
    #[arg(long, required_unless_present_any = ["report_id", "file"])]
    sequence: Option<u64>,
    /// Epoch of the sequence numbers; use a new epoch whenever the numbering restarts
    #[arg(long)]
    epoch: Option<String>,
    /// Unique ID of the report, as an alternative to --sequence
    #[arg(long)]
    report_id: Option<String>,
    /// Pool to request; ignored unless it accepts all slaves, and no pool lists this slave or a matching pattern
    #[arg(long)]
    pool: Option<String>,
    /// Time of the usage, in RFC 3339 format; required with --report-id [default: now]
    #[arg(long)]
    time: Option<String>,
    /// Amount of data, such as 120MB
    #[arg(long, group = "amount", value_parser = quantity::bytes)]
    bytes: Option<u64>,
    /// Current count, such as ram_shards=23 or nodes=9 (repeatable); replaces all earlier levels of the slave
    #[arg(long, group = "amount", value_name = "NAME=COUNT", value_delimiter = ',', value_parser = parse_level)]
    level: Vec<(String, u64)>,
    /// Sourcetype of the data
    #[arg(long)]
    sourcetype: Option<String>,
    /// Host that the data came from
    #[arg(long)]
    host: Option<String>,
    /// Source of the data, such as a file name
    #[arg(long)]
    source: Option<String>,
    /// Index that the data was written to
    #[arg(long)]
    index: Option<String>,
    /// Also count reports for days that are final, which changes the statements of those days
    #[arg(long)]
    late: bool,
}

const RESULT: [Field; 5] = [
    ("SEQUENCE", "/sequence", Kind::Plain),
    ("REPORT ID", "/report_id", Kind::Plain),
    ("STATUS", "/status", Kind::Plain),
    ("POOL", "/pool", Kind::Plain),
    ("REASON", "/reason", Kind::Plain),
];

const HOUR: [Field; 2] =
    [("START", pointer!(UsageHour.start), Kind::Time), ("USED", pointer!(UsageHour.bytes), Kind::Bytes)];

impl UsageCommand {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        match self {
            UsageCommand::Report(report) => report.send(context).await,
            UsageCommand::Headroom(headroom) => headroom.run(context).await,
            UsageCommand::History(history) => history.run(context).await,
            UsageCommand::Hours => {
                let hours = Response::<UsageHours>::to(Request::usage_hours(), &context.client.connect()?).await?;
                context
                    .out
                    .if_empty("no usage found")
                    .either(&hours.json, || context.out.table(hours.rows(pointer!(UsageHours.hours)), &HOUR))
            }
            UsageCommand::Adjust(adjust) => adjust.run(context).await,
            UsageCommand::Changes(changes) => changes.run(context).await,
        }
    }
}

impl ReportArgs {
    async fn send(self, context: &Context) -> Result<(), Failure> {
        let late = self.late;
        let pool = self.pool.clone();
        let reports = match &self.file {
            Some(path) => report_file::parse(&files::read_text(path, files::MAX_INPUT_BYTES)?)
                .map_err(|reason| Failure::usage(format!("{}: {reason}", path.display())))?,
            None => vec![self.report()?],
        };
        report_file::check_times(&reports, crate::now()).map_err(Failure::usage)?;
        let batches = batches::split(&reports, late).map_err(Failure::usage)?;

        let client = context.client.connect()?;
        warnings::unknown(&client, Object::Pool, pool.as_deref()).await;
        let bar = print::bar(batches.len() as u64, "reporting");
        let mut results = Vec::with_capacity(reports.len());
        let mut next_report_in_ms = 0;
        for batch in batches {
            let response = if late { report_late(&client, batch).await? } else { client.report(batch).await? };
            results.extend(response.results);
            next_report_in_ms = response.next_report_in_ms;
            bar.inc(1);
        }
        bar.finish_and_clear();

        let outcome = check_results(&results, late);
        // A file may have many reports, so free their memory before the results are formatted.
        drop(reports);
        show(context.out, &Results { next_report_in_ms, results })?;
        outcome
    }

    fn report(self) -> Result<Report, Failure> {
        let mut levels = BTreeMap::new();
        for (name, count) in self.level {
            if name == "accounts" {
                warnings::warn(
                    "no license limits the level `accounts`; an Immuta license limits the accounts of this cluster",
                );
            } else if !LICENSED_LEVELS.contains(&&*name) && feature_of(&name).is_none() {
                warnings::warn(&format!("no license limits `{name}`; expected one of {}", LICENSED_LEVELS.join(", ")));
            }
            if levels.insert(name.clone(), count).is_some() {
                return Err(Failure::usage(format!("level {name} is specified more than once")));
            }
        }

        let row = self.bytes.map(|bytes| Row {
            bytes,
            sourcetype: self.sourcetype,
            host: self.host,
            source: self.source,
            index: self.index,
        });
        Ok(Report {
            slave: self.slave.unwrap_or_default(),
            sequence: self.sequence,
            epoch: self.epoch,
            report_id: self.report_id,
            pool: self.pool,
            time: self.time,
            rows: Vec::from_iter(row),
            levels,
        })
    }
}

/// Sends reports that may belong to final days. Recent ones take the same route, because counting them first could close
/// the gaps in the sequence that the older ones must fill.
async fn report_late(client: &Client, reports: &[Report]) -> Result<Acknowledged, ClientError> {
    let backlog: Vec<_> = reports.iter().map(batches::as_late).collect();
    client.report_late(&backlog).await
}

/// Fails if any report was refused. The error repeats the reasons, because a cron job usually discards standard output.
fn check_results(results: &[ReportResult], late: bool) -> Result<(), Failure> {
    let refused: Vec<_> = results.iter().filter(|result| !result.is_counted()).collect();
    if refused.is_empty() {
        return Ok(());
    }

    let reasons: BTreeSet<&str> = refused.iter().filter_map(|result| result.reason.as_deref()).collect();
    let hint = reasons.iter().find_map(|reason| match *reason {
        "conflict" => Some(CONFLICT_HINT),
        "too_new" => {
            Some("the time is more than two days ahead of the cluster's; check the date and this host's clock")
        }
        "too_old" if late => Some("check the date; the cluster must have that day"),
        "too_old" => Some("the day is final; if the date is right, add --late to count the usage in its statement"),
        "time_required" => Some(
            "a report ID needs a --time within an hour of now; for older usage that was never counted, use --sequence",
        ),
        _ => None,
    });

    let reasons = Vec::from_iter(reasons).join(", ");
    let message = format!("{} of {} reports were refused: {reasons}", refused.len(), results.len());
    Err(Failure { hint: hint.map(str::to_owned), ..Failure::refused(message) })
}

fn parse_level(text: &str) -> Result<(String, u64), &'static str> {
    match text.rsplit_once('=').map(|(name, count)| (name.trim(), count.trim())) {
        Some((name, count)) if !name.is_empty() && count.bytes().all(|digit| digit.is_ascii_digit()) => {
            Ok((name.to_owned(), count.parse().map_err(|_invalid| "the count is missing or too large")?))
        }
        _ => Err("expected a name and a whole number without a sign, such as ram_shards=23"),
    }
}

/// The results of all requests.
#[derive(Serialize)]
struct Results {
    next_report_in_ms: u64,
    results: Vec<ReportResult>,
}

fn show(out: Output, output: &Results) -> Result<(), Failure> {
    if out.is_json() {
        let text = serde_json::to_string_pretty(output).map_err(|error| Failure::failed(error.to_string()))?;
        return out.text(&(text + "\n"));
    }

    // Only the first chunk keeps its header.
    for (index, results) in output.results.chunks(MAX_ROWS_AT_ONCE).enumerate() {
        let table = out.table(&results.iter().map(|result| json!(result)).collect::<Vec<Value>>(), &RESULT);
        let rows = table.split_once('\n').map_or("", |(_head, rows)| rows);
        out.text(if index == 0 { &table } else { rows })?;
    }

    // A nightly job repeats reports on purpose, and cron would mail anything on standard error.
    if out.is_table() && output.results.iter().any(|result| result.status == "duplicate") {
        out.text(DUPLICATE_HINT)?;
    }
    Ok(())
}
