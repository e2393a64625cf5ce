//! `renewals`: the licenses that expire soon, and how many seats and how much volume were needed.
//!
//! The cluster computes all figures, and this module only formats them.
//!
//! A monitored license server such as FlexNet has licenses for many features. They are shown as one row for each
//! contract. All other licenses (`separate_licenses`) are listed one by one.

use clap::Args;
use quartermaster_client::Request;
use quartermaster_client::types::{
    Acceptance, ExpiringContract, ExpiringLicense, FeatureDemand, FeatureUse, PeriodPreset, Renewals, SeatDemand,
    SeatLevel, Verdict, VolumeDemand, hours_text, percent_text,
};
use quartermaster_types::quantity::{at_least, counted, exact};

use super::period::{self, FeatureOptions, PeriodOptions};
use crate::print::{Kind, format_cell, grid, plain};
use crate::{Context, Failure};

const EXAMPLES: &str = "\
Examples:
  quartermaster renewals
  quartermaster renewals --within 365 --period last-90-days
  quartermaster renewals --period observed
  quartermaster renewals --source eda --feature solver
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
    #[command(flatten)]
    feature: FeatureOptions,
}

fn parse_days(text: &str) -> Result<u32, &'static str> {
    text.trim_suffix('d').parse().map_err(|_not_a_number| "expected a number of days, such as 90")
}

impl RenewalsCommand {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let request = self.feature.add_to(Request::renewals(self.period.or(PeriodPreset::Last365Days)?, self.within));
        period::show(context, request, |renewals: &Renewals| &renewals.notes, tables).await
    }
}

/// Returns the sections of the output. Empty ones are not printed.
fn tables(renewals: &Renewals) -> Vec<String> {
    let Renewals { within_days, from, to, .. } = renewals;

    let heads = ["LICENSE", "EXPIRES", "LOSES", "CHANGE", "PEAK USE", "DAYS ABOVE", "WITHOUT RENEWAL"];
    let right_aligned = [4, 5];
    let licenses = grid(&heads, renewals.separate_licenses().iter().flat_map(license_rows).collect(), &right_aligned);
    let contracts = contracts_table(&renewals.contracts);
    let none = if renewals.licenses.is_empty() { ": none" } else { "" };

    let heads = ["STACK", "QUOTA", "MEDIAN", "P90", "P95", "P99", "PEAK", "IDLE DAYS", "DAYS OVER"];
    let stacks = grid(&heads, renewals.stacks.iter().map(stack_row).collect(), &[1, 2, 3, 4, 5, 6, 7, 8]);
    let mut stack_verdicts = String::new();
    for stack in &renewals.stacks {
        stack_verdicts += &verdict_line(&format!("Today's quota of {}", stack.stack), stack.verdict.as_ref());
    }

    let mut sections = vec![
        format!("Licenses that expire within {within_days} days{none}\n{licenses}{contracts}"),
        reasons(renewals),
        format!("Usage from {from} to {to}\n"),
        stacks,
        stack_verdicts,
        super::missing_data::table(&renewals.missing_data),
    ];
    sections.extend(renewals.seat_types.iter().map(seat_type_section));
    sections.extend(renewals.feature.iter().map(feature_section));
    sections
}

fn verdict_line(subject: &str, verdict: Option<&Verdict>) -> String {
    let Some(verdict) = verdict else { return String::new() };
    format!("{}: {}. {}\n", plain(subject), verdict.result, plain(&verdict.explanation()))
}

/// Explains the verdict on each license and contract, and says who has accepted an expiry.
fn reasons(renewals: &Renewals) -> String {
    let mut lines = String::new();
    for license in renewals.separate_licenses() {
        lines += &verdict_line(&format!("Without {}", license.name()), license.verdict.as_ref());
        if let Some(Acceptance { user, at, .. }) = &license.acceptance {
            let time = format_cell(at, Kind::Time);
            lines += &plain(&format!("The expiry of {} was accepted by {user} at {time}.", license.name()));
            lines.push('\n');
        }
    }
    for contract in &renewals.contracts {
        let subject = format!("Without {} ({})", contract.source, format_cell(contract.expires, Kind::Time));
        lines += &verdict_line(&subject, contract.verdict.as_ref());
    }
    lines
}

fn contracts_table(contracts: &[ExpiringContract]) -> String {
    let row = |contract: &ExpiringContract| {
        vec![
            plain(&contract.source),
            format_cell(contract.expires, Kind::Time),
            contract.features.to_string(),
            contract.reduced.to_string(),
            format_cell(contract.waited_ms, Kind::Wait),
            plain(&contract.shortfalls()),
        ]
    };
    grid(
        &["SOURCE", "EXPIRES", "FEATURES", "REDUCED FEATURES", "JOBS WAITED", "SHORT WITHOUT RENEWAL"],
        contracts.iter().map(row).collect(),
        &[2, 3],
    )
}

/// Returns one row for each thing that is lost when the license expires.
pub(crate) fn license_rows(license: &ExpiringLicense) -> Vec<Vec<String>> {
    // The licenses of one contract have the same name.
    let short = |id: &str| format_cell(id, Kind::Short);
    let ids = license.next.as_ref().map(|next| format!(" ({}, then {})", short(&license.id), short(&next.id)));
    let license_cells = [plain(license.name()) + &ids.unwrap_or_default(), format_cell(license.expires, Kind::Time)];
    if license.losses.is_empty() {
        return vec![[&license_cells[..], &["nothing", "-", "-", "-", "-"].map(str::to_owned)].concat()];
    }

    let (named, more) = quartermaster_presentation::losses::shortened(license);
    let rows = named.iter().map(|loss| {
        let peak_text = loss.peak.map(|peak| loss.needed(peak));
        let current_text = loss.current.map(|current| loss.amount(current) + " now");
        let used = peak_text.or(current_text);
        let days = format_cell(loss.days_above, Kind::Plain);
        let result = format_cell(loss.verdict.as_ref().map(|verdict| verdict.result), Kind::Plain);
        [&license_cells[..], &[plain(&loss.what), plain(&loss.change()), format_cell(used, Kind::Plain), days, result]]
            .concat()
    });
    let rest = more.map(|more| [&license_cells[..], &[more.as_str(), "-", "-", "-", "-"].map(str::to_owned)].concat());
    rows.chain(rest).collect()
}

fn stack_row(stack: &VolumeDemand) -> Vec<String> {
    let daily = stack
        .percentiles
        .as_ref()
        .map(|daily| [daily.p50, daily.p90, daily.p95, daily.p99, stack.peak_bytes].map(at_least));
    let mut row = vec![plain(&stack.stack), exact(stack.quota_bytes)];
    row.extend(daily.unwrap_or_else(|| ["-"; 5].map(str::to_owned)));
    row.extend([stack.idle_days, stack.days_over].map(|days| days.to_string()));
    row
}

/// Formats each number of seats with the time for which exactly that many were needed, and the share of the time that so
/// many seats would have covered.
fn levels_table(head: &str, levels: &[SeatLevel]) -> String {
    let row = |level: &SeatLevel| vec![level.seats.to_string(), hours_text(level.ms), percent_text(level.covered_ppm)];
    grid(&[head, "HOURS", "COVERS"], levels.iter().map(row).collect(), &[0, 1, 2])
}

fn feature_section(demand: &FeatureDemand) -> String {
    let seats = demand.issued.map_or_default(|issued| format!(", with {}", counted(issued, "seat")));
    let mut lines =
        verdict_line(&format!("Feature {} on {}{seats}", demand.feature, demand.source), Some(&demand.verdict));
    if let FeatureUse { p99: Some(p99), full_ms: Some(full_ms), .. } = demand.usage {
        let hours = hours_text(full_ms);
        lines +=
            &format!("For 99% of the time, the demand was at most {p99}. It was at the limit for {hours} hours.\n");
    }
    lines + &levels_table("DEMAND", &demand.levels)
}

/// Formats the demand for one seat type.
fn seat_type_section(seats: &SeatDemand) -> String {
    let SeatDemand { text, true_denials, served, .. } = seats;

    let mut lines = verdict_line(&format!("Seat type {}", seats.product), seats.verdict.as_ref());
    // Add the cluster's summary, unless the verdict has already said the same.
    match &seats.verdict {
        Some(verdict) if verdict.reason == *text => {}
        Some(_) => lines += &format!("{}\n", plain(text)),
        None => lines += &format!("Seat type {}: {}\n", plain(&seats.product), plain(text)),
    }

    let users =
        seats.denied_users.map_or_default(|users| format!(" (or {users}, if each user is counted only once a day)"));
    format!(
        "{lines}True denials: {true_denials}{users}. Served from the queue: {served}, after waiting {} hours in total.\n{}",
        hours_text(seats.waited_ms),
        levels_table("SEATS HELD", &seats.levels),
    )
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_license_that_gives_way_is_told_from_its_successor() {
        let time = "2027-01-20T00:00:00.000Z";
        let license = json!({
            "id": "a".repeat(64), "label": "Search", "sources": [], "expires": time, "losses": [],
            "next": {"id": "b".repeat(64), "from": time},
        });
        let rows = license_rows(&serde_json::from_value(license).unwrap());
        assert_eq!(rows[0][0], "Search (aaaaaaaaaaaa, then bbbbbbbbbbbb)");
    }
}
