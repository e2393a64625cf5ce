//! Stacked bar charts in SVG. Positions are percentages, so a chart fits any width while its text keeps its size. Colors
//! come from the style sheet, and the data is repeated as a table.
//!
//! As usual in SVG, `y` is 0 at the top and 100 at the bottom. Each bar is centered in a *slot* of equal width.

use askama::Template;
use quartermaster_types::api::Date;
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
/// From this many bars on, [`FAR_IN_TREND`] applies instead, because such a chart should show how usage approaches
/// the quota.
const TREND_BARS: usize = 90;
const FAR_IN_TREND: u64 = 20;
/// The fraction of its slot that a bar fills.
const FILL: f64 = 0.72;

#[derive(Clone, Copy)]
pub(crate) enum Unit {
    Bytes,
    Seats,
}

pub(crate) struct Bar {
    /// The name in the tooltip and the table.
    pub(crate) name: String,
    /// A short name for the axis. If only some bars have one, exactly those are labeled.
    pub(crate) axis_label: String,
    /// A value for each series.
    pub(crate) parts: Vec<u64>,
    pub(crate) limit: Option<u64>,
    /// True if only the sum is known, so that the other parts are unknown rather than 0.
    pub(crate) is_undivided: bool,
}

#[derive(Template)]
#[template(path = "chart.html")]
pub(crate) struct Chart {
    title: &'static str,
    series: Vec<String>,
    /// The label of the limit line, or empty if there is none.
    limit: &'static str,
    rectangles: Vec<Rectangle>,
    tooltips: Vec<Tooltip>,
    limit_segments: Vec<LimitSegment>,
    x_labels: Vec<AxisLabel>,
    y_labels: Vec<AxisLabel>,
    table: Table,
}

struct Rectangle {
    x: f64,
    y: f64,
    width: f64,
    height: f64,
    series: usize,
}

/// The area around a bar that shows its values on hover.
struct Tooltip {
    left: f64,
    width: f64,
    text: String,
}

/// A horizontal part of the limit line. It spans neighboring bars that have the same limit.
struct LimitSegment {
    left: f64,
    right: f64,
    y: f64,
}

struct AxisLabel {
    position: f64,
    text: String,
}

/// The vertical axis, which goes from 0 to `step * steps`.
struct Scale {
    step: u64,
    steps: u64,
}

impl Bar {
    pub(crate) fn for_day(day: Date, parts: Vec<u64>, limit: Option<u64>) -> Bar {
        Bar { name: day.to_string(), axis_label: day.0.format("%b %-d").to_string(), parts, limit, is_undivided: false }
    }

    fn total(&self) -> u64 {
        self.parts.iter().copied().fold(0, u64::saturating_add)
    }
}

impl Scale {
    /// Chooses the smallest round step that reaches `highest` within [`MAX_STEPS`]. For example, 130 seats get three
    /// steps of 50, because the maximum of four steps would only reach 80 with the next smaller step, 20.
    fn new(highest: u64, unit: Unit) -> Scale {
        let base = unit.base();
        let powers = std::iter::successors(Some(1_u64), |power| power.checked_mul(base));
        let factors = [1, 2, 5, 10, 20, 50, 100, 200, base / 2];
        let mut round_numbers = powers.flat_map(|power| factors.map(|factor| power.saturating_mul(factor)));

        let step = round_numbers.find(|step| step.saturating_mul(MAX_STEPS) >= highest).unwrap_or(highest);
        Scale { step, steps: highest.div_ceil(step) }
    }

    /// Converts a value to a percentage of the chart's height.
    fn height(&self, value: u64) -> f64 {
        100.0 * value as f64 / (self.step as f64 * self.steps as f64)
    }

    fn labels(&self, unit: Unit) -> Vec<AxisLabel> {
        let values = (0..=self.steps).map(|index| self.step.saturating_mul(index));
        values.map(|value| AxisLabel { position: 100.0 - self.height(value), text: unit.text(value) }).collect()
    }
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

    const fn limit_label(self) -> &'static str {
        match self {
            Unit::Bytes => "Quota",
            Unit::Seats => "Licensed",
        }
    }

    /// Returns the factor between successive units, such as MB and GB.
    const fn base(self) -> u64 {
        match self {
            Unit::Bytes => 1_024,
            Unit::Seats => 1_000,
        }
    }
}

impl Chart {
    pub(crate) fn new(title: &'static str, unit: Unit, series: &[&str], bars: &[Bar]) -> Chart {
        // The axis must reach the highest bar and every limit that is drawn.
        let highest_bar = bars.iter().map(Bar::total).max().unwrap_or(0);
        let far = if bars.len() >= TREND_BARS { FAR_IN_TREND } else { FAR };
        let drawn_limit =
            |bar: &Bar| bar.limit.filter(|limit| matches!(unit, Unit::Seats) || limit / far <= highest_bar);
        let highest = bars.iter().filter_map(drawn_limit).fold(highest_bar.max(1), u64::max);
        let scale = Scale::new(highest, unit);

        let series: Vec<String> = series.iter().map(|name| readable(name)).collect();
        let mut chart = Chart {
            title,
            limit: if bars.iter().any(|bar| drawn_limit(bar).is_some()) { unit.limit_label() } else { "" },
            rectangles: Vec::new(),
            tooltips: Vec::new(),
            limit_segments: Vec::new(),
            x_labels: Vec::new(),
            y_labels: scale.labels(unit),
            table: data_table(unit, &series, bars),
            series,
        };

        let label_every =
            if bars.iter().any(|bar| bar.axis_label.is_empty()) { 1 } else { bars.len().div_ceil(LABELS) };
        let slot_width = 100.0 / bars.len() as f64;
        for (index, bar) in bars.iter().enumerate() {
            let left = slot_width * index as f64;
            chart.add_rectangles(bar, left, slot_width, &scale);
            if !bar.parts.is_empty() {
                chart.tooltips.push(Tooltip { left, width: slot_width, text: tooltip(unit, &chart.series, bar) });
            }

            if let Some(limit) = drawn_limit(bar) {
                let right = left + slot_width;
                let is_unchanged = index > 0 && bars[index - 1].limit == bar.limit;
                match chart.limit_segments.last_mut() {
                    Some(segment) if is_unchanged => segment.right = right,
                    _ => chart.limit_segments.push(LimitSegment { left, right, y: 100.0 - scale.height(limit) }),
                }
            }

            // Count from the end, so that the latest bar is labeled.
            if !bar.axis_label.is_empty() && (bars.len() - 1 - index).is_multiple_of(label_every) {
                chart.x_labels.push(AxisLabel { position: left + slot_width / 2.0, text: bar.axis_label.clone() });
            }
        }
        chart
    }

    /// Stacks the parts of a bar from the bottom up, in the slot that starts at `left`.
    fn add_rectangles(&mut self, bar: &Bar, left: f64, slot_width: f64, scale: &Scale) {
        let x = left + slot_width * (1.0 - FILL) / 2.0;
        let width = slot_width * FILL;
        let mut y = 100.0;
        for (series, value) in bar.parts.iter().copied().enumerate().filter(|(_, value)| *value > 0) {
            let height = scale.height(value);
            y -= height;
            self.rectangles.push(Rectangle { x, y, width, height, series });
        }
    }
}

/// Lists all values of a bar, one on each line.
fn tooltip(unit: Unit, series: &[String], bar: &Bar) -> String {
    let mut lines = vec![bar.name.clone()];
    for (name, value) in series.iter().zip(&bar.parts) {
        lines.push(format!("{name}: {}", unit.text(*value)));
    }
    if series.len() > 1 {
        lines.push(format!("Total: {}", unit.text(bar.total())));
    }
    if let Some(limit) = bar.limit {
        let exact = match unit {
            Unit::Bytes => quantity::exact(limit),
            Unit::Seats => grouped(limit),
        };
        lines.push(format!("{}: {exact}", unit.limit_label()));
    }
    lines.join("\n")
}

/// Returns the chart's data as a table, with the latest bar first.
fn data_table(unit: Unit, series: &[String], bars: &[Bar]) -> Table {
    let limit = bars.iter().any(|bar| bar.limit.is_some()).then_some(unit.limit_label());
    let heads: Vec<&str> = ["When"].into_iter().chain(series.iter().map(String::as_str)).chain(limit).collect();
    let row = |bar: &Bar| {
        let limit = bar.limit.map_or_else(|| Cell::figure(""), |limit| unit.limit_cell(limit));
        let is_unknown = |value: u64| bar.is_undivided && value == 0;
        let values =
            bar.parts.iter().map(|value| if is_unknown(*value) { Cell::figure("unknown") } else { unit.cell(*value) });
        [Cell::text(&bar.name)].into_iter().chain(values).chain([limit]).collect()
    };
    Table::new(&heads, bars.iter().rev().filter(|bar| !bar.parts.is_empty()).map(row))
}
