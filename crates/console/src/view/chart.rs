//! Stacked bar charts in SVG. Positions are percentages, so a chart fits any width while its text keeps its size. Colors
//! come from the style sheet, and the data is repeated as a table.

use askama::Template;
use quartermaster_types::quantity;

use super::cell::readable;
use super::{Cell, Table, grouped};

/// Approximate number of labeled bars.
const LABELS: usize = 5;
/// Maximum number of steps on the vertical axis.
const MAX_STEPS: u64 = 4;
/// A quota above this multiple of the highest bar is not drawn, because it would flatten the bars. Licensed seats are
/// always drawn, so that unused seats do not look like missing data.
const FAR: u64 = 4;
/// A chart with this many bars shows a trend, for which the distance to the quota is the point.
const TREND_BARS: usize = 90;
/// The fraction of its slot that a bar fills.
const FILL: f64 = 0.72;

#[derive(Clone, Copy)]
pub(crate) enum Unit {
    Bytes,
    Seats,
}

pub(crate) struct Bar {
    /// The full name, and a short one for the axis. If only some bars have a short name, exactly those are labeled.
    pub(crate) names: (String, String),
    /// A value for each series.
    pub(crate) parts: Vec<u64>,
    pub(crate) limit: Option<u64>,
}

#[derive(Template)]
#[template(path = "chart.html")]
pub(crate) struct Chart {
    title: &'static str,
    series: Vec<String>,
    /// The label of the limit line, or empty if there is none.
    limit: &'static str,
    rectangles: Vec<Rectangle>,
    /// The area around each bar that shows its values on hover: left, width and text.
    tooltips: Vec<(f64, f64, String)>,
    /// The segments of the limit line: left, right and height.
    lines: Vec<(f64, f64, f64)>,
    x_labels: Vec<(f64, String)>,
    y_labels: Vec<(f64, String)>,
    table: Table,
}

struct Rectangle {
    x: f64,
    y: f64,
    width: f64,
    height: f64,
    series: usize,
}

impl Unit {
    fn text(self, value: u64) -> String {
        match self {
            Unit::Bytes => quantity::human(value),
            Unit::Seats => grouped(value),
        }
    }

    fn cell(self, value: u64) -> Cell {
        match self {
            Unit::Bytes => Cell::bytes(value),
            Unit::Seats => Cell::number(value),
        }
    }

    fn limit_cell(self, limit: u64) -> Cell {
        match self {
            Unit::Bytes => Cell::quota(limit),
            Unit::Seats => Cell::number(limit),
        }
    }

    /// Returns the label of the limit line and the factor between successive units.
    const fn limit_and_base(self) -> (&'static str, u64) {
        match self {
            Unit::Bytes => ("Quota", 1_024),
            Unit::Seats => ("Licensed", 1_000),
        }
    }
}

impl Chart {
    pub(crate) fn new(title: &'static str, unit: Unit, series: &[&str], bars: &[Bar]) -> Chart {
        let (limit, base) = unit.limit_and_base();
        let highest = bars.iter().map(|bar| bar.parts.iter().copied().fold(0, u64::saturating_add)).max().unwrap_or(0);
        let near = |bar: &Bar| {
            bar.limit.filter(|limit| matches!(unit, Unit::Seats) || bars.len() >= TREND_BARS || limit / FAR <= highest)
        };
        let highest = bars.iter().filter_map(near).fold(highest.max(1), u64::max);
        let step = round_step(highest, base);
        let steps = highest.div_ceil(step);
        let percent = |value: u64| 100.0 * value as f64 / (step as f64 * steps as f64);
        let marks = (0..=steps).map(|nth| step.saturating_mul(nth));
        let series: Vec<String> = series.iter().map(|name| readable(name)).collect();
        let mut chart = Chart {
            title,
            limit: if bars.iter().any(|bar| near(bar).is_some()) { limit } else { "" },
            rectangles: Vec::new(),
            tooltips: Vec::new(),
            lines: Vec::new(),
            x_labels: Vec::new(),
            y_labels: marks.map(|value| (100.0 - percent(value), unit.text(value))).collect(),
            table: numbers(unit, &series, bars),
            series,
        };
        let label_every = if bars.iter().any(|bar| bar.names.1.is_empty()) { 1 } else { bars.len().div_ceil(LABELS) };
        let place = 100.0 / bars.len() as f64;
        for (nth, bar) in bars.iter().enumerate() {
            let (left, mut y) = (place * nth as f64, 100.0);
            for (series, value) in bar.parts.iter().copied().enumerate().filter(|(_, value)| *value > 0) {
                let (x, width, height) = (left + place * (1.0 - FILL) / 2.0, place * FILL, percent(value));
                y -= height;
                chart.rectangles.push(Rectangle { x, y, width, height, series });
            }
            if !bar.parts.is_empty() {
                chart.tooltips.push((left, place, tooltip(unit, &chart.series, bar)));
            }
            let continues = nth > 0 && bars[nth - 1].limit == bar.limit;
            match (near(bar), chart.lines.last_mut()) {
                (Some(_), Some((_, right, _))) if continues => *right = left + place,
                (Some(limit), _) => chart.lines.push((left, left + place, 100.0 - percent(limit))),
                (None, _) => {}
            }
            if !bar.names.1.is_empty() && (bars.len() - 1 - nth).is_multiple_of(label_every) {
                chart.x_labels.push((left + place / 2.0, bar.names.1.clone()));
            }
        }
        chart
    }
}

/// Lists all values of a bar, one on each line.
fn tooltip(unit: Unit, series: &[String], bar: &Bar) -> String {
    let mut lines = vec![bar.names.0.clone()];
    for (name, value) in series.iter().zip(&bar.parts) {
        lines.push(format!("{name}: {}", unit.text(*value)));
    }
    if series.len() > 1 {
        lines.push(format!("Total: {}", unit.text(bar.parts.iter().copied().fold(0, u64::saturating_add))));
    }
    if let Some(limit) = bar.limit {
        let exact = match unit {
            Unit::Bytes => quantity::exact(limit),
            Unit::Seats => grouped(limit),
        };
        lines.push(format!("{}: {exact}", unit.limit_and_base().0));
    }
    lines.join("\n")
}

/// The smallest round number of which [`MAX_STEPS`] reach `highest`.
fn round_step(highest: u64, base: u64) -> u64 {
    let units = std::iter::successors(Some(1_u64), |unit| unit.checked_mul(base));
    let mut round =
        units.flat_map(|unit| [1, 2, 5, 10, 20, 50, 100, 200, base / 2].map(|times| unit.saturating_mul(times)));
    round.find(|step| step.saturating_mul(MAX_STEPS) >= highest).unwrap_or(highest)
}

fn numbers(unit: Unit, series: &[String], bars: &[Bar]) -> Table {
    let limit = bars.iter().any(|bar| bar.limit.is_some()).then_some(unit.limit_and_base().0);
    let heads: Vec<&str> = ["When"].into_iter().chain(series.iter().map(String::as_str)).chain(limit).collect();
    let row = |bar: &Bar| {
        let limit = bar.limit.map_or_else(|| Cell::figure(""), |limit| unit.limit_cell(limit));
        let values = bar.parts.iter().map(|value| unit.cell(*value));
        [Cell::text(&bar.names.0)].into_iter().chain(values).chain([limit]).collect()
    };
    Table::new(&heads, bars.iter().rev().filter(|bar| !bar.parts.is_empty()).map(row))
}
