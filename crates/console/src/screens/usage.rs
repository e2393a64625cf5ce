//! The Usage screen, and the volume charts that other pages embed.
//!
//! `by` selects how usage is grouped, for example by pool or by host. For each day, the API returns a row for each
//! name, such as the host `web-1`. Not every grouping reflects adjustments, but every bar is as high as what is billed.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use quartermaster_core::projection::usage::pool_usage::MAX_CLOSED_DAYS;
use quartermaster_types::api::{
    Date, DayState, PeriodPreset, Timestamp, Topic, UsageChanges, UsageDay, UsageHistory, UsageHours, UsageRow,
    unadjusted_note,
};
use quartermaster_types::quantity::human;

use super::{own_items, period, pools, statement, totals};
use crate::api::{Problem, Result};
use crate::forms;
use crate::url::Url;
use crate::view::{
    Bar, Block, Cell, Chart, Control, Form, Input, Link, Notice, Page, Section, Table, Tone, Unit, sentence,
};
use crate::visit::Visit;

const DIMENSIONS: [&str; 7] = ["pool", "stack", "slave", "sourcetype", "host", "source", "index"];
/// The dimensions that are recorded per pool.
const IN_POOLS: [&str; 2] = ["sourcetype", "slave"];
/// The API's name for usage that is not tracked individually.
pub(super) const OTHER: &str = "(other)";
/// The label for an empty name.
const NO_NAME: &str = "(none given)";
/// Number of hours in a chart.
const HOURS: u64 = 48;
/// Maximum number of names with their own color.
const MAX_SERIES: usize = 5;
/// Maximum number of names that are fetched per day. Smaller ones are counted under "All others" for that day.
const MAX_NAMES: usize = 50;
/// Number of rows in the tables.
const LARGEST: usize = 10;
const NO_USAGE: &str = "No usage was reported in this period.";

pub(super) async fn screen(visit: &Visit) -> Result<Page> {
    let pool = visit.param("pool").trim();
    let offered = if pool.is_empty() { &DIMENSIONS[..] } else { &IN_POOLS[..] };
    let by = offered.iter().copied().find(|by| *by == visit.param("by")).unwrap_or(offered[0]);
    let query = |url: Url| url.with("by", by).with("pool", pool);
    let url = period::add_to(query(Url::api("usage/days")), visit, PeriodPreset::Recent);
    let history = visit.api.get::<UsageHistory>(url.with("limit", MAX_NAMES)).await;

    let shown = history.as_ref().ok().map(|history| (history.from, history.to));
    let mut inputs = vec![
        Input::new("pool", "Pool", forms::pool_filter_control(visit).await).value(pool),
        Input::new("by", "Split by", Control::select(offered)).value(by),
    ];
    inputs.extend(period::inputs(visit, shown));
    let days =
        Section::new("By day").presets(period::presets(visit, shown)).block(Form::get(visit.here(), inputs, "Show"));
    let stack_items = if pool.is_empty() { stack_items(visit).await } else { None };
    let page = Page::new("usage", "Usage").section(stack_items);

    let history = match history {
        Ok(history) => history,
        Err(problem) => return Ok(page.problem(problem).section(days)),
    };
    let chart = stacked_chart(&history, &day_totals(visit, &history, pool, false).await?);
    let is_adjusted = history.days.iter().any(|day| day.reported_bytes.is_some());
    let incomplete = Notice::new(Tone::Warning, "Today's usage is incomplete.")
        .more("Slaves hold their reports until the cluster has a leader.");
    let csv = Link::new("CSV", query(visit.page("export/usage.csv")).with("from", history.from).with("to", history.to));
    Ok(page
        .notice(visit.is_stale().then_some(incomplete))
        .section(days.links([csv]).block(chart).blocks(remarks(&history, is_adjusted)))
        .section(totals::section(visit, by, pool, (history.from, history.to)).await.half())
        .section(changes(visit, by, pool, history.to).await.half()))
}

/// Shows the attention items of all stacks. They link to this screen, because a stack has no page of its own.
async fn stack_items(visit: &Visit) -> Option<Section> {
    visit.attention.as_ref()?.iter().find(|item| item.topic == Topic::Stack)?;
    let stacks = pools::stacks(visit).await.ok()?;
    let names: Vec<&str> = stacks.iter().map(|stack| stack.id.as_str()).collect();
    own_items::of(visit, Topic::Stack, &names).await
}

/// Returns the column heading and the table title for a dimension.
pub(super) fn head_and_title(by: &str) -> (&'static str, &'static str) {
    match by {
        "pool" => ("Pool", "Largest pools"),
        "stack" => ("Stack", "Largest stacks"),
        "slave" => ("Slave", "Largest slaves"),
        "sourcetype" => ("Source type", "Largest source types"),
        "host" => ("Host", "Largest hosts"),
        "source" => ("Source", "Largest sources"),
        _ => ("Index", "Largest indexes"),
    }
}

/// The figures of a whole day.
struct DayTotal {
    billed: u64,
    reported: u64,
    /// Days without usage have no recorded quota.
    quota: Option<u64>,
}

/// Returns the figures of a pool, or of the whole cluster with the quota of all stacks that are active or were used.
/// `is_current` leaves out earlier pools of the same name.
async fn day_totals(
    visit: &Visit,
    history: &UsageHistory,
    pool: &str,
    is_current: bool,
) -> Result<BTreeMap<Date, DayTotal>> {
    let url = Url::api("usage/days").with("from", history.from).with("to", history.to).with("current", is_current);
    let url = if pool.is_empty() { url.with("by", "stack") } else { url.with("name", pool) };
    let totals: UsageHistory = visit.api.get(url).await?;
    let stacks = pools::stacks(visit).await?;

    let is_active = |row: &UsageRow| stacks.iter().any(|stack| stack.id == row.name && stack.active);
    let total = |day: &UsageDay| {
        let relevant =
            day.rows.iter().filter(|row| row.used_bytes > 0 || row.reported_bytes.is_some() || is_active(row));
        let quota = relevant.filter_map(|row| row.quota_bytes).reduce(u64::saturating_add);
        if pool.is_empty() {
            return DayTotal { billed: day.bytes, reported: day.reported_bytes.unwrap_or(day.bytes), quota };
        }
        DayTotal { quota, ..total_of_rows(day) }
    };
    Ok(totals.days.iter().map(|day| (day.day, total(day))).collect())
}

fn total_of_rows(day: &UsageDay) -> DayTotal {
    DayTotal {
        billed: sum(day.rows.iter().map(|row| row.used_bytes)),
        reported: sum(day.rows.iter().map(|row| row.reported_bytes.unwrap_or(row.used_bytes))),
        quota: day.rows.first().and_then(|row| row.quota_bytes),
    }
}

/// Adds the reported bytes to the names of the bars that show another figure.
fn name_adjusted_bars(bars: &mut [Bar], from: Date, totals: &BTreeMap<Date, DayTotal>) {
    for (bar, date) in bars.iter_mut().zip(from.0.iter_days()) {
        if let Some(total) = totals.get(&Date(date)).filter(|total| total.reported != total.billed) {
            bar.name = format!("{} (reported: {})", bar.name, human(total.reported));
        }
    }
}

/// Says which days are unknown or adjusted, because a missing bar looks the same as a day without usage.
fn remarks(history: &UsageHistory, is_adjusted: bool) -> Vec<Block> {
    let mut remarks = Vec::new();
    if let Some(kept) = history.kept_from.filter(|kept| *kept > history.from) {
        remarks.push(format!("Usage by {} is available only from {kept} onward.", history.by));
    }

    // Skip the ranges of days that the remark above already explains. If `kept_from` is `None`, all ranges pass.
    let retained_ranges: Vec<_> =
        history.states.iter().filter(|days| Some(days.to) >= history.kept_from).cloned().collect();
    let unknown = DayState::Unknown.days_in(&retained_ranges);
    if !unknown.is_empty() {
        remarks.push(format!("Usage is incomplete or missing for {unknown}."));
    }

    if is_adjusted {
        remarks.push("Some days were adjusted. The chart's table also shows what was reported.".to_owned());
    }
    remarks.into_iter().map(Block::text).collect()
}

/// A name that has its own color in a chart.
struct Series<'a> {
    name: &'a str,
    label: &'a str,
    total_bytes: u128,
}

/// Returns the names with the most usage in the period, largest first.
fn largest_series(history: &UsageHistory) -> Vec<Series<'_>> {
    let mut by_name = BTreeMap::new();
    for row in history.days.iter().flat_map(|day| &day.rows).filter(|row| row.used_bytes > 0 && row.name != OTHER) {
        let name = row.name.as_str();
        let label = row.label.as_deref().unwrap_or(if name.is_empty() { NO_NAME } else { name });
        let series = by_name.entry(name).or_insert(Series { name, label, total_bytes: 0 });
        series.total_bytes += u128::from(row.used_bytes);
    }

    let mut largest: Vec<Series<'_>> = by_name.into_values().collect();
    largest.sort_by_key(|series| Reverse(series.total_bytes));
    largest.truncate(MAX_SERIES);
    largest
}

/// Charts daily usage against the quota. Each bar has a part for each of the largest names, one for the rest, and one for
/// adjustments that the grouping leaves out.
fn stacked_chart(history: &UsageHistory, totals: &BTreeMap<Date, DayTotal>) -> Block {
    let largest = largest_series(history);
    let mut bars = daily_bars(history.from, history.to, |date| {
        let total = totals.get(&date).filter(|_| Some(date) >= history.kept_from);
        let day = history.days.iter().find(|day| day.day == date);
        let billed = total.map(|total| total.billed).or(day.map(|day| day.bytes))?;

        // It is not known from which names an adjustment has subtracted, so such a day has only one part.
        let day = day.filter(|day| day.bytes <= billed);
        let rows = || day.into_iter().flat_map(|day| &day.rows);
        let used_by = |name: &str| sum(rows().filter(|row| row.name == name).map(|row| row.used_bytes));
        let mut parts: Vec<u64> = largest.iter().map(|series| used_by(series.name)).collect();
        let listed = day.map_or(0, |day| day.bytes);
        parts.extend([listed.saturating_sub(sum(parts.iter().copied())), billed - listed]);
        Some(BarValues { parts, limit: total.and_then(|total| total.quota) })
    });
    name_adjusted_bars(&mut bars, history.from, totals);
    for (bar, date) in bars.iter_mut().zip(history.from.0.iter_days()) {
        let listed = history.days.iter().find(|day| day.day == Date(date)).map_or(0, |day| day.bytes);
        bar.is_undivided = totals.get(&Date(date)).is_some_and(|total| (1..listed).contains(&total.billed));
    }

    // A part is dropped if it is empty on every day.
    let mut series: Vec<&str> = largest.iter().map(|series| series.label).chain(["All others", "Adjusted"]).collect();
    for index in (0..series.len()).rev() {
        if bars.iter().filter_map(|bar| bar.parts.get(index)).all(|bytes| *bytes == 0) {
            series.remove(index);
            bars.iter_mut().filter(|bar| !bar.parts.is_empty()).for_each(|bar| _ = bar.parts.remove(index));
        }
    }
    volume_chart("Volume by day", &series, &bars)
}

fn sum(bytes: impl Iterator<Item = u64>) -> u64 {
    bytes.fold(0, u64::saturating_add)
}

/// Charts a pool's usage, split by sourcetype if the cluster keeps that for the selected period. Also returns the
/// period's corrections, if it has any.
pub(super) async fn of_pool(visit: &Visit, name: &str) -> (Section, Option<Section>) {
    let period = period::days(visit);
    let (first_day, _) = period;
    let age = (visit.clock.days_ago(0).0 - first_day.0).num_days();
    let is_split = usize::try_from(age).is_ok_and(|age| age <= MAX_CLOSED_DAYS);

    let chart = async {
        if !is_split {
            let history = days(visit, period, "pool", Selection::Name(name)).await?;
            return Ok((single_series_chart(&history), history));
        }
        let history = days(visit, period, "sourcetype", Selection::Pool(name)).await?;
        let chart = stacked_chart(&history, &day_totals(visit, &history, name, true).await?);
        Ok::<_, Problem>((chart, history))
    };

    let section = Section::new("By day").presets(period::presets(visit, Some(period)));
    match chart.await {
        Ok((chart, history)) => (section.block(chart).blocks(remarks(&history, false)), corrections(visit, history)),
        Err(problem) => (section.block(problem), None),
    }
}

/// Like [`of_pool`], for a slave.
pub(super) async fn of_slave(visit: &Visit, id: &str) -> (Section, Option<Section>) {
    let period = period::days(visit);
    let section = Section::new("By day").presets(period::presets(visit, Some(period)));
    match days(visit, period, "slave", Selection::Name(id)).await {
        Ok(history) => {
            let is_adjusted = history.days.iter().flat_map(|day| &day.rows).any(|row| row.reported_bytes.is_some());
            let section = section.block(single_series_chart(&history)).blocks(remarks(&history, is_adjusted));
            (section.blocks(unadjusted_note(&history.unadjusted_days).map(Block::text)), corrections(visit, history))
        }
        Err(problem) => (section.block(problem), None),
    }
}

fn corrections(visit: &Visit, history: UsageHistory) -> Option<Section> {
    let mut all = [history.adjustments, history.corrections].concat();
    all.sort_by_key(|one| one.day);
    statement::adjustments(visit, "Corrections", &all, |one| super::missing_data::adjustment_buttons(visit, one))
}

/// Charts a stack's usage against its quota.
pub(super) async fn of_stack(visit: &Visit, period: (Date, Date), stack: &str) -> Result<Block> {
    Ok(single_series_chart(&days(visit, period, "stack", Selection::Name(stack)).await?))
}

/// The rows of daily usage that a chart needs.
enum Selection<'a> {
    /// The rows with this name.
    Name(&'a str),
    /// All rows within this pool, without earlier pools of its name.
    Pool(&'a str),
}

/// Fetches daily usage in the dimension `by`.
async fn days(visit: &Visit, (from, to): (Date, Date), by: &str, selection: Selection<'_>) -> Result<UsageHistory> {
    let url = Url::api("usage/days").with("by", by);
    let url = match selection {
        Selection::Name(name) => url.with("name", name).with("current", by == "pool"),
        Selection::Pool(pool) => url.with("pool", pool).with("current", true),
    };
    visit.api.get(url.with("limit", MAX_NAMES).with("from", from).with("to", to)).await
}

fn single_series_chart(history: &UsageHistory) -> Block {
    let used = history.days.iter().filter(|day| !day.rows.is_empty());
    let totals: BTreeMap<Date, DayTotal> = used.map(|day| (day.day, total_of_rows(day))).collect();
    let mut bars = daily_bars(history.from, history.to, |date| {
        totals.get(&date).map(|total| BarValues { parts: vec![total.billed], limit: total.quota })
    });
    name_adjusted_bars(&mut bars, history.from, &totals);
    volume_chart("Volume by day", &["Used"], &bars)
}

/// The figures of one day in a chart.
#[derive(Default)]
pub(super) struct BarValues {
    /// A value for each series.
    pub(super) parts: Vec<u64>,
    pub(super) limit: Option<u64>,
}

/// Returns a bar for each day of a period. A day for which `values` returns `None` gets an empty bar.
pub(super) fn daily_bars(from: Date, to: Date, values: impl Fn(Date) -> Option<BarValues>) -> Vec<Bar> {
    let bar = |date: Date| {
        let BarValues { parts, limit } = values(date).unwrap_or_default();
        Bar::for_day(date, parts, limit)
    };
    from.0.iter_days().map(Date).take_while(|date| *date <= to).map(bar).collect()
}

/// Charts the volume of recent hours. The axis is labeled at midnight and at noon.
pub(super) async fn hours(visit: &Visit) -> Result<Block> {
    let response: UsageHours = visit.api.get(Url::api("usage/hours")).await?;
    let last = response.hours.last().map_or(visit.clock.now, |hour| hour.start);

    let bars = (0..HOURS).rev().map(|ago| {
        let start = Timestamp::from_millis(last.millis().saturating_sub(ago * 3_600_000));
        let parts = response.hours.iter().filter(|hour| hour.start == start).map(|hour| hour.bytes).collect();
        let format_start = |format| visit.clock.zone.format(start, format);
        let tick =
            if matches!(format_start("%H").as_str(), "00" | "12") { format_start("%a %H:%M") } else { String::new() };
        Bar { name: format_start("%Y-%m-%d %H:%M"), axis_label: tick, parts, limit: None, is_undivided: false }
    });
    Ok(volume_chart("Volume by hour", &["Reported in that hour"], &bars.collect::<Vec<_>>()))
}

fn volume_chart(title: &'static str, series: &[&str], bars: &[Bar]) -> Block {
    let is_empty = bars.iter().flat_map(|bar| &bar.parts).all(|bytes| *bytes == 0);
    if is_empty { Block::Empty(NO_USAGE) } else { Block::Chart(Chart::new(title, Unit::Bytes, series, bars)) }
}

/// Compares the last closed day of the period with the same weekday a week earlier.
async fn changes(visit: &Visit, by: &'static str, pool: &str, to: Date) -> Section {
    let url = Url::api("usage/changes").with("by", by).with("pool", pool).with("limit", LARGEST);
    let mut section = Section::new("Largest changes");
    let changes: UsageChanges = match visit.api.get(url.with("day", visit.clock.days_ago(1).min(to))).await {
        Ok(changes) => changes,
        Err(problem) => return section.block(Block::text(sentence(&problem.message))),
    };

    section.note = format!("{} compared with {}", changes.day, changes.against);
    let rows = changes.rows.iter().map(|row| {
        let before = row.before_bytes;
        let used = row.used_bytes;
        let name = name(visit, by, &row.name, row.label.as_deref());
        vec![name, Cell::bytes(before), Cell::bytes(used), Cell::change(before, used)]
    });

    let heads = [head_and_title(by).0, "A week earlier", "That day", "Change"];
    section
        .block(
            Table::sorted(&heads, rows, &visit.sorting("changes", ""))
                .or("These days do not differ, or one of them has no data."),
        )
        .blocks(unadjusted_note(&changes.unadjusted_days).map(Block::text))
}

/// Shows a name of a dimension, linked to its page if it has one.
pub(super) fn name(visit: &Visit, by: &'static str, name: &str, label: Option<&str>) -> Cell {
    match (by, name) {
        (_, "") => Cell::text(NO_NAME),
        (_, OTHER) => Cell::text("All others"),
        ("slave", _) => visit.slave(name, label),
        ("pool", _) => visit.named(by, name),
        _ => Cell::text(name),
    }
}
