//! `renewals`: the licenses that expire soon, and how many seats and how much volume were needed.

use clap::Args;
use quartermaster_client::Request;
use quartermaster_client::types::{
    ExpiringContract, ExpiringLicense, PeriodPreset, Renewals, SeatDemand, Verdict, VolumeDemand, hours_text,
    percent_text,
};
use quartermaster_types::quantity::{at_least, exact};

use super::period::{self, PeriodOptions};
use crate::print::{Kind, format_cell, grid, plain};
use crate::{Context, Failure};

const EXAMPLES: &str = "\
Examples:
  quartermaster renewals
  quartermaster renewals --within 365 --period last-90-days
  quartermaster renewals --period observed
  quartermaster renewals -o csv

Usage is shown for the period last-365-days by default.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct RenewalsCommand {
    /// List the licenses that expire within this many days
    #[arg(long, value_name = "DAYS", default_value = "90", value_parser = parse_days)]
    within: u32,
    #[command(flatten)]
    period: PeriodOptions,
}

fn parse_days(text: &str) -> Result<u32, &'static str> {
    text.strip_suffix('d').unwrap_or(text).parse().map_err(|_not_a_number| "expected a number of days, such as 90")
}

impl RenewalsCommand {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let request = Request::renewals(self.period.or(PeriodPreset::Last365Days)?, self.within);
        period::show(context, request, |_| true, |renewals: &Renewals| &renewals.notes, tables).await
    }
}

fn tables(renewals: &Renewals) -> Vec<String> {
    let Renewals { within_days, from, to, .. } = renewals;
    let heads = ["LICENSE", "EXPIRES", "LOSES", "CHANGE", "PEAK USE", "DAYS ABOVE", "WITHOUT RENEWAL"];
    let licenses = grid(&heads, renewals.separate_licenses().iter().flat_map(license_rows).collect(), &[4, 5]);
    let none = if renewals.licenses.is_empty() { ": none" } else { "" };
    let heads = ["STACK", "QUOTA", "MEDIAN", "P90", "P95", "P99", "PEAK", "IDLE DAYS", "DAYS OVER"];
    let mut all = vec![
        format!("Licenses that expire within {within_days} days{none}\n{licenses}{}", contracts(&renewals.contracts)),
        reasons(renewals),
        format!("Usage from {from} to {to}\n"),
        grid(&heads, renewals.stacks.iter().map(stack_row).collect(), &[1, 2, 3, 4, 5, 6, 7, 8]),
        renewals
            .stacks
            .iter()
            .map(|it| verdict(&format!("Today's quota of {}", it.stack), it.verdict.as_ref()))
            .collect(),
    ];
    all.push(super::missing_data::table(&renewals.missing_data));
    all.extend(renewals.seat_types.iter().map(seats));
    all
}

fn verdict(subject: &str, verdict: Option<&Verdict>) -> String {
    verdict.map(|it| format!("{}: {}. {}\n", plain(subject), it.result, plain(&it.explanation()))).unwrap_or_default()
}

/// Explains the verdict on each license and contract.
fn reasons(renewals: &Renewals) -> String {
    let licenses = renewals.separate_licenses().into_iter().map(|it| (it.label, it.verdict));
    let contracts = renewals
        .contracts
        .iter()
        .map(|it| (format!("{} ({})", it.source, format_cell(it.expires, Kind::Time)), it.verdict.clone()));
    licenses.chain(contracts).map(|(name, its)| verdict(&format!("Without {name}"), its.as_ref())).collect()
}

fn contracts(all: &[ExpiringContract]) -> String {
    let row = |one: &ExpiringContract| {
        vec![
            plain(&one.source),
            format_cell(one.expires, Kind::Time),
            one.features.to_string(),
            one.reduced.to_string(),
            format_cell(one.waited_ms, Kind::Wait),
            plain(&one.shortfalls()),
        ]
    };
    grid(
        &["SOURCE", "EXPIRES", "FEATURES", "REDUCED FEATURES", "JOBS WAITED", "SHORT WITHOUT RENEWAL"],
        all.iter().map(row).collect(),
        &[2, 3],
    )
}

fn license_rows(license: &ExpiringLicense) -> Vec<Vec<String>> {
    let head = [plain(&license.label), format_cell(license.expires, Kind::Time)];
    if license.losses.is_empty() {
        return vec![[&head[..], &["nothing", "-", "-", "-", "-"].map(str::to_owned)].concat()];
    }
    let rows = license.losses.iter().map(|loss| {
        let used = loss.peak.map(|peak| loss.needed(peak)).or(loss.current.map(|now| loss.amount(now) + " now"));
        let days = format_cell(loss.days_above, Kind::Plain);
        let result = format_cell(loss.verdict.as_ref().map(|verdict| verdict.result), Kind::Plain);
        [&head[..], &[plain(&loss.what), plain(&loss.change()), format_cell(used, Kind::Plain), days, result]].concat()
    });
    rows.collect()
}

fn stack_row(stack: &VolumeDemand) -> Vec<String> {
    let daily = stack.percentiles.as_ref().map(|it| [it.p50, it.p90, it.p95, it.p99, stack.peak_bytes].map(at_least));
    let mut row = vec![plain(&stack.stack), exact(stack.quota_bytes)];
    row.extend(daily.unwrap_or_else(|| ["-"; 5].map(str::to_owned)));
    row.extend([stack.idle_days, stack.days_over].map(|days| days.to_string()));
    row
}

fn seats(seats: &SeatDemand) -> String {
    let SeatDemand { text, true_denials, served, .. } = seats;
    let levels = seats.levels.iter();
    let rows = levels.map(|level| vec![level.seats.to_string(), hours_text(level.ms), percent_text(level.covered_ppm)]);

    let mut lines = verdict(&format!("Seat type {}", seats.product), seats.verdict.as_ref());
    match &seats.verdict {
        Some(verdict) if verdict.reason == *text => {}
        Some(_) => lines += &format!("{}\n", plain(text)),
        None => lines += &format!("Seat type {}: {}\n", plain(&seats.product), plain(text)),
    }

    let users = seats.denied_users.map(|users| format!(" ({users} counting each user once a day)")).unwrap_or_default();
    format!(
        "{lines}True denials: {true_denials}{users}. Served from the queue: {served}, after waiting {} hours in total.\n{}",
        hours_text(seats.waited_ms),
        grid(&["SEATS HELD", "HOURS", "COVERS"], rows.collect(), &[0, 1, 2]),
    )
}
