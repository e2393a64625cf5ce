//! `statement`: who used how much in a period, and what each of them pays.
//!
//! The cluster computes the statement, and this module formats it. Volume is split by pool or by index. Seats are split
//! by how long they were held, optionally weighted by their workers.

use std::path::PathBuf;

use clap::Args;
use quartermaster_client::types::{
    Cents, ClosingTask, PeriodPreset, Statement, StatementHolder, UsageAdjustment, hours_text, percent_text,
};
use quartermaster_client::{Period, Request, StatementScope};
use quartermaster_types::quantity::human;

use super::adjustment::with_reported;
use super::period::{self, FeatureOptions, PeriodOptions};
use super::{changes, missing_data};
use crate::print::{Kind, format_cell, grid, plain};
use crate::{Context, Failure};

const EXAMPLES: &str = "\
Examples:
  quartermaster statement
  quartermaster statement --period last-quarter --cost 36000
  quartermaster statement --type review --cost 1200.50
  quartermaster statement --type review --by workers --group aero --group hull --cost 1600
  quartermaster statement --source eda --feature solver --cost 9000
  quartermaster statement --cost 12000 --shared platform
  quartermaster statement --by index --cost 12000
  quartermaster statement --from 2026-11-01 --to 2026-11-15 -o csv
  quartermaster statement --changed-since november.json

The default period is last-month.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct StatementCommand {
    #[command(flatten)]
    period: PeriodOptions,
    /// Total cost to split among the pools by volume, or with --type or --feature among the users and groups by seat time
    #[arg(long, value_name = "AMOUNT")]
    cost: Option<Cents>,
    /// Only show the pools of this stack
    #[arg(long, conflicts_with = "feature")]
    stack: Option<String>,
    /// Only show this seat type
    #[arg(long = "type", value_name = "TYPE", conflicts_with_all = ["stack", "feature"])]
    seat_type: Option<String>,
    #[command(flatten)]
    feature: FeatureOptions,
    /// Split volume by index instead of by pool, or with --type by worker time instead of seat time
    #[arg(long, value_parser = ["index", "workers"], conflicts_with = "feature")]
    by: Option<String>,
    /// User group that pays for its members' seats; can be repeated [default: all groups, unless a user is in several]
    #[arg(long, value_name = "GROUP")]
    group: Vec<String>,
    /// Pool whose part of the cost the other pools pay, by their volume; can be repeated
    #[arg(long, value_name = "POOL", conflicts_with_all = ["seat_type", "feature", "by"])]
    shared: Vec<String>,
    /// Show what has changed since this statement was saved with -o json; the file gives the days, the cost and the options
    #[arg(long, value_name = "FILE", conflicts_with = "period")]
    changed_since: Option<PathBuf>,
}

impl StatementCommand {
    pub(crate) async fn run(mut self, context: &Context) -> Result<(), Failure> {
        let Some(path) = self.changed_since.take() else {
            let request = self.request(self.period.or(PeriodPreset::LastMonth)?);
            return period::show(context, request, |statement: &Statement| &statement.notes, tables).await;
        };

        let saved = changes::read(&path)?;
        self.take_options(&saved)?;
        changes::show(context, self.request(Period::Between(saved.from, saved.to)), &saved, &path).await
    }

    fn request(&self, period: Period) -> Request {
        let request = self.feature.add_to(Request::statement(period, &StatementScope::All, self.cost));
        let request = request.maybe("stack", self.stack.as_ref()).maybe("type", self.seat_type.as_ref());
        let lists =
            self.group.iter().map(|group| ("group", group)).chain(self.shared.iter().map(|pool| ("shared", pool)));
        lists.fold(request.maybe("by", self.by.as_ref()), |request, (name, value)| request.query(name, value))
    }

    /// Replaces the options with those of a saved statement. An option can be repeated, but not changed.
    fn take_options(&mut self, saved: &Statement) -> Result<(), Failure> {
        fn check<T: PartialEq>(option: &str, given: Option<&T>, saved: Option<&T>) -> Result<(), Failure> {
            if given.is_none() || given == saved {
                return Ok(());
            }
            Err(Failure::usage(format!("the saved statement was not made with this {option}"))
                .hint(format!("leave out {option}")))
        }

        let cost = saved.cost_cents.map(Cents);
        check("--from", self.period.from.as_ref(), Some(&saved.from))?;
        check("--to", self.period.to.as_ref(), Some(&saved.to))?;
        check("--cost", self.cost.as_ref(), cost.as_ref())?;
        check("--by", self.by.as_ref(), saved.by.as_ref())?;
        check("--source", self.feature.source.as_ref(), saved.source.as_ref())?;
        check("--feature", self.feature.feature.as_ref(), saved.feature.as_ref())?;
        for (option, given, saved) in
            [("--group", &self.group, &saved.paying_groups), ("--shared", &self.shared, &saved.shared_pools)]
        {
            given.iter().try_for_each(|name| check(option, Some(name), saved.iter().find(|other| *other == name)))?;
        }
        (self.cost, self.by) = (cost, saved.by.clone());
        self.feature = FeatureOptions { source: saved.source.clone(), feature: saved.feature.clone() };
        (self.group, self.shared) = (saved.paying_groups.clone(), saved.shared_pools.clone());

        // A file of version 0.13 lacks these two options, along with the cluster's id.
        if saved.cluster_id.is_some() {
            check("--stack", self.stack.as_ref(), saved.stack.as_ref())?;
            check("--type", self.seat_type.as_ref(), saved.seat_type.as_ref())?;
            (self.stack, self.seat_type) = (saved.stack.clone(), saved.seat_type.clone());
        }
        Ok(())
    }
}

/// Returns the first lines of the output, which say whether a statement is final, and why not.
pub(super) fn title(subject: &str, statement: &Statement) -> String {
    let mut title = format!("{subject} for {} to {}: {}\n", statement.from, statement.to, statement.finality());
    title.extend(statement.not_final_because.iter().map(|reason| format!("  {}\n", plain(reason))));
    title
}

/// Returns the heading of a seat type, or of the statement's feature.
pub(super) fn seats_heading(statement: &Statement, name: &str) -> String {
    match &statement.source {
        Some(source) => plain(&format!("Feature {name} on {source}")),
        None => plain(&format!("Seat type {name}")),
    }
}

/// Returns the sections of the output. Empty ones are not printed.
fn tables(statement: &Statement) -> Vec<String> {
    let mut sections = vec![title("Statement", statement)];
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
        let title = format!("{}: {}\n", seats_heading(statement, &seats.product), seats.summary());
        sections.push(title + &holders("GROUP", Statement::NO_GROUP, &seats.groups));
        sections.push(holders("USER", Statement::OTHER_USERS, &seats.users));
    }

    sections.extend(statement.tasks.iter().map(missing_data::task));
    if statement.tasks.len() >= ClosingTask::MAX_LISTED {
        sections.push("There may be more tasks. Run this command again when these are done.\n".to_owned());
    }
    sections
}

fn pools(statement: &Statement) -> String {
    let rows = statement.pools.iter().map(|pool| {
        let name = plain(pool.name.as_deref().unwrap_or(Statement::NO_POOL));
        let cells = vec![
            name + if pool.deleted { " (deleted)" } else { "" } + if pool.shared { " (shared)" } else { "" },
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
