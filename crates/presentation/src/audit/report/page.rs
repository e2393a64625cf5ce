//! Renders a true-up report as a printable, self-contained HTML page.

use askama::Template;
use quartermaster_core::domain::event::DayUse;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::Day;
use quartermaster_types::quantity::{exact, human};

use super::days::Period;
use super::table::Table;
use super::{Scope, summary};
use crate::audit::Position;

/// Maximum number of stacks that get a chart.
const MAX_CHARTS: usize = 8;
/// The height of a chart in SVG units. A day is one unit wide.
const HEIGHT: u128 = 1_000;
/// Number of digits of a license id that are printed.
const ID_DIGITS: usize = 12;

#[derive(Template)]
#[template(path = "report.html")]
struct Page<'a> {
    name: &'a str,
    zone: &'a str,
    scope: &'a Scope,
    position: &'a Position,
    digest: String,
    notes: &'a [String],
    charts: Vec<Chart<'a>>,
    sections: Vec<Section<'a>>,
}

struct Section<'a> {
    table: &'a Table,
    heads: Vec<Cell>,
    definitions: Vec<(String, &'static str)>,
    rows: Vec<Vec<Cell>>,
}

struct Cell {
    text: String,
    class: &'static str,
}

/// A stack's daily usage as SVG paths.
#[derive(Default)]
struct Chart<'a> {
    stack: &'a str,
    /// The label at the top of the vertical axis.
    top: String,
    /// The SVG `viewBox`.
    view: String,
    /// The bars of the days within the quota.
    within: String,
    /// The bars of the days over the quota.
    over: String,
    /// The line that shows the quota.
    quota: String,
}

pub(super) fn render(
    state: &State,
    scope: &Scope,
    position: &Position,
    period: &Period,
    tables: &[Table],
    notes: &[String],
) -> askama::Result<String> {
    let used = summary::by_stack(period).into_iter().filter(|(_, days)| days.iter().any(|(_, day)| day.used_bytes > 0));
    let charts = used.take(MAX_CHARTS).map(|(stack, days)| chart(scope, stack, &days)).collect();
    let sections = tables.iter().filter(|table| !table.printed.is_empty()).map(section).collect();

    let name = &state.cluster_name;
    let zone = &state.settings.zone;
    let digest = hex::encode(position.digest);
    Page { name, zone, scope, position, digest, notes, charts, sections }.render()
}

fn chart<'a>(scope: &Scope, stack: &'a str, days: &[(Day, DayUse)]) -> Chart<'a> {
    let top = days.iter().map(|(_, day)| day.used_bytes.max(day.quota_bytes)).fold(1, u64::max);
    let y = |bytes: u64| HEIGHT - u128::from(bytes) * HEIGHT / u128::from(top);
    let view = format!("0 0 {} {HEIGHT}", scope.to.0 - scope.from.0 + 1);

    let mut chart = Chart { stack, top: human(top), view, ..Chart::default() };
    for (day, used) in days {
        let x = day.0 - scope.from.0;
        let bars = if used.is_over() { &mut chart.over } else { &mut chart.within };
        // A bar is 0.8 units wide and centered in its day. The quota's line spans the whole day.
        *bars += &format!("M{x}.1 {}h.8V{HEIGHT}h-.8z", y(used.used_bytes));
        chart.quota += &format!("M{x} {}h1", y(used.quota_bytes));
    }
    chart
}

fn section(table: &Table) -> Section<'_> {
    let columns = table.layout.columns;
    let title = |name: &str| name.trim_end_matches("_bytes").replace('_', " ");
    let heads: Vec<Cell> = columns
        .iter()
        .enumerate()
        .map(|(index, (name, _))| Cell { text: title(name), class: column_class(table, index) })
        .collect();

    let mut rows: Vec<Vec<Cell>> = Vec::new();
    for row in &table.printed {
        rows.push((0..row.len()).map(|index| cell(table, row, index, heads[index].class)).collect());
    }

    let definitions = columns.iter().map(|(name, definition)| (title(name), *definition)).collect();
    Section { table, heads, definitions, rows }
}

/// Returns the CSS class of a column.
fn column_class(table: &Table, index: usize) -> &'static str {
    let (name, _) = table.layout.columns[index];
    match name {
        "label" | "owner" | "message" | "user" | "object" | "of" | "stack" | "type" | "key" => "words",
        "record" | "ended" | "until" => "",
        _ if table.printed.iter().all(|row| row[index].bytes().all(|byte| byte.is_ascii_digit())) => "number",
        _ => "",
    }
}

/// Formats one value of a CSV row for print: bytes get a unit, ids and times are shortened, and overuse is highlighted.
fn cell(table: &Table, row: &[String], index: usize, class: &'static str) -> Cell {
    let (name, _) = table.layout.columns[index];
    let text = &row[index];
    let is_bad = matches!(name, "over_bytes" | "days_over" | "true_denials") && text != "0";
    let is_bytes = match name {
        // In the table of licenses, the unit follows the amount.
        "amount" => row[index + 1].starts_with("bytes"),
        // In the table of corrections, the unit is in the third column.
        "used" | "recorded" | "licensed" | "over" => row[2] == "bytes",
        _ => name.ends_with("_bytes"),
    };

    let text = match (name, text.parse()) {
        ("amount" | "licensed" | "quota_bytes", Ok(bytes)) if is_bytes => exact(bytes),
        (_, Ok(bytes)) if is_bytes => human(bytes),
        ("license", _) => text.chars().take(ID_DIGITS).collect(),
        ("unit", _) => text.trim_start_matches("bytes ").to_owned(),
        ("time" | "from" | "until", _) => text.split('.').next().unwrap_or_default().replace('T', "\n"),
        _ => text.clone(),
    };
    Cell { text, class: if is_bad { "number bad" } else { class } }
}
