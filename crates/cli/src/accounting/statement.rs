//! `statement`: who used how much in a period, and what each of them pays.
//!
//! The cluster computes the statement, and this module formats it. Volume is split by pool or by index. Seats are split
//! by how long they were held, optionally weighted by their workers.

use clap::Args;
use quartermaster_client::types::{
    Cents, PeriodPreset, Statement, StatementHolder, UsageAdjustment, hours_text, percent_text,
};
use quartermaster_client::{Request, StatementScope};
use quartermaster_types::quantity::human;

use super::adjustment::with_reported;
use super::missing_data;
use super::period::{self, PeriodOptions};
use crate::print::{Kind, format_cell, grid, plain};
use crate::{Context, Failure};

const EXAMPLES: &str = "\
Examples:
  quartermaster statement
  quartermaster statement --period last-quarter --cost 36000
  quartermaster statement --type review --cost 1200.50
  quartermaster statement --type review --by workers --group aero --group hull --cost 1600
  quartermaster statement --by index --cost 12000
  quartermaster statement --from 2026-11-01 --to 2026-11-15 -o csv

The default period is last-month.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct StatementCommand {
    #[command(flatten)]
    period: PeriodOptions,
    /// Total cost to split among the pools by volume, or with --type among the users and groups by seat time
    #[arg(long, value_name = "AMOUNT")]
    cost: Option<Cents>,
    /// Only show the pools of this stack
    #[arg(long)]
    stack: Option<String>,
    /// Only show this seat type
    #[arg(long = "type", value_name = "TYPE", conflicts_with = "stack")]
    seat_type: Option<String>,
    /// Split volume by index instead of by pool, or with --type by worker time instead of seat time
    #[arg(long, value_parser = ["index", "workers"])]
    by: Option<String>,
    /// User group that pays for its members' seats; can be repeated [default: all groups, unless a user is in several]
    #[arg(long, value_name = "GROUP")]
    group: Vec<String>,
}

impl StatementCommand {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let scope = self.stack.map(StatementScope::Stack).or(self.seat_type.map(StatementScope::SeatType));
        let period = self.period.or(PeriodPreset::LastMonth)?;
        let mut request =
            Request::statement(period, &scope.unwrap_or(StatementScope::All), self.cost).maybe("by", self.by.as_ref());
        for group in &self.group {
            request = request.query("group", group);
        }

        period::show(context, request, |statement: &Statement| &statement.notes, tables).await
    }
}

/// Returns the sections of the output. Empty ones are not printed.
fn tables(statement: &Statement) -> Vec<String> {
    let mut title = format!("Statement for {} to {}: {}\n", statement.from, statement.to, statement.finality());
    title.extend(statement.not_final_because.iter().map(|reason| format!("  {}\n", plain(reason))));

    let mut sections = vec![title];
    if !statement.pools.is_empty() {
        sections.push(format!("Volume: {}\n{}", human(statement.used_bytes), pools(statement)));
    }
    if !statement.indexes.is_empty() {
        sections.push(format!("Volume: {}\n{}", human(statement.used_bytes), indexes(statement)));
    }

    sections.push(adjustments("ADJUSTMENT", &statement.adjustments));
    sections.push(adjustments("NOT INCLUDED", &statement.excluded_adjustments));
    sections.push(missing_data::table(&statement.missing_data));
    sections.push(missing_data::overlaps(&statement.possible_overlaps));
    sections.push(missing_data::estimates(&statement.open_estimates));
    sections.push(missing_data::accepted(&statement.accepted_losses));

    for seats in &statement.seat_types {
        let title = format!("Seat type {}: {}\n", plain(&seats.product), seats.summary());
        sections.push(title + &holders("GROUP", Statement::NO_GROUP, &seats.groups));
        sections.push(holders("USER", Statement::OTHER_USERS, &seats.users));
    }

    sections.extend(statement.tasks.iter().map(missing_data::task));
    sections
}

fn pools(statement: &Statement) -> String {
    let rows = statement.pools.iter().map(|pool| {
        let name = plain(pool.name.as_deref().unwrap_or(Statement::NO_POOL));
        let cells = vec![
            if pool.deleted { name + " (deleted)" } else { name },
            format_cell(&pool.stack, Kind::Plain),
            format_cell(&pool.owner, Kind::Plain),
            with_reported(pool.used_bytes, pool.reported_bytes),
            percent_text(pool.share_ppm),
            human(pool.peak_bytes),
            format_cell(pool.peak_day, Kind::Plain),
            pool.days_over.to_string(),
        ];
        CostRow { cells, cost_cents: pool.cost_cents }
    });
    with_cost(
        &["POOL", "STACK", "OWNER", "USED", "SHARE", "PEAK", "PEAK DAY", "DAYS OVER"],
        rows.collect(),
        &[3, 4, 5, 7],
    )
}

fn indexes(statement: &Statement) -> String {
    let rows = statement.indexes.iter().map(|index| {
        let used = with_reported(index.used_bytes, index.reported_bytes);
        CostRow { cells: vec![plain(index.label()), used, percent_text(index.share_ppm)], cost_cents: index.cost_cents }
    });
    with_cost(&["INDEX", "USED", "SHARE"], rows.collect(), &[1, 2])
}

fn adjustments(head: &str, adjustments: &[UsageAdjustment]) -> String {
    let rows = adjustments.iter().map(|adjustment| {
        let pool = plain(adjustment.pool.as_deref().unwrap_or(Statement::NO_POOL));
        vec![
            adjustment.day.to_string(),
            pool,
            format_cell(&adjustment.index, Kind::Plain),
            adjustment.change(),
            plain(&adjustment.explanation()),
        ]
    });
    grid(&["DAY", "POOL", "INDEX", head, "REASON"], rows.collect(), &[3])
}

fn holders(head: &str, unnamed: &str, holders: &[StatementHolder]) -> String {
    let rows = holders.iter().map(|holder| {
        let name = plain(holder.name.as_deref().unwrap_or(unnamed));
        let hours = hours_text(holder.worker_ms.unwrap_or(holder.held_ms));
        CostRow { cells: vec![name, hours, percent_text(holder.share_ppm)], cost_cents: holder.cost_cents }
    });
    let hours = if holders.iter().any(|holder| holder.worker_ms.is_some()) { "WORKER-HOURS" } else { "SEAT-HOURS" };
    with_cost(&[head, hours, "SHARE"], rows.collect(), &[1, 2])
}

/// A table row, and its share of the cost.
struct CostRow {
    cells: Vec<String>,
    cost_cents: Option<u64>,
}

/// Formats a table, with a last column for the cost if it was split among these rows.
fn with_cost(heads: &[&str], rows: Vec<CostRow>, right_aligned: &[usize]) -> String {
    let mut heads = heads.to_vec();
    let mut right_aligned = right_aligned.to_vec();
    if rows.iter().any(|row| row.cost_cents.is_some()) {
        right_aligned.push(heads.len());
        heads.push("COST");
    }

    let rows = rows.into_iter().map(|CostRow { mut cells, cost_cents }| {
        cells.extend(cost_cents.map(|cost| Cents(cost).to_string()));
        cells
    });
    grid(&heads, rows.collect(), &right_aligned)
}
