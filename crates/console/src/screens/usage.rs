//! The Usage screen, and the volume charts that other pages embed.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use quartermaster_core::domain::rules::Rules;
use quartermaster_core::projection::pool_usage::MAX_CLOSED_DAYS;
use quartermaster_types::api::{
    Date, DayState, PeriodPreset, Timestamp, UsageChanges, UsageHistory, UsageHours, UsageRow, unadjusted_note,
};

use super::{period, pools, totals};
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
        Input::new("pool", "Pool", forms::pool_control(visit, true).await).value(pool),
        Input::new("by", "Split by", Control::select(offered)).value(by),
    ];
    inputs.extend(period::inputs(visit, shown));
    let days =
        Section::new("By day").presets(period::presets(visit, shown)).block(Form::get(visit.here(), inputs, "Show"));
    let page = Page::new("usage", "Usage").links(visit.actions(&["true-up"], ""));

    let history = match history {
        Ok(history) => history,
        Err(problem) => return Ok(page.problem(problem).section(days)),
    };
    let chart = split(&history, &quotas(visit, &history, pool).await?);
    let open = Notice::new(Tone::Warning, "Today's usage is incomplete.")
        .more("Slaves hold their reports until the cluster has a leader.");
    let csv = Link::new("CSV", query(visit.page("export/usage.csv")).with("from", history.from).with("to", history.to));
    Ok(page
        .notice(visit.age.map(|_| open))
        .section(days.links([csv]).block(chart).blocks(remarks(&history)))
        .section(totals::section(visit, by, pool, (history.from, history.to)).await.half())
        .section(changes(visit, by, pool, history.to).await.half()))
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

/// Returns the daily quota of a pool, or of all stacks that are active or were used. Days without usage have no recorded
/// quota.
async fn quotas(visit: &Visit, history: &UsageHistory, pool: &str) -> Result<BTreeMap<Date, u64>> {
    let url = Url::api("usage/days").with("from", history.from).with("to", history.to);
    let url = if pool.is_empty() { url.with("by", "stack") } else { url.with("name", pool) };
    let (wholes, stacks): (UsageHistory, _) = (visit.api.get(url).await?, pools::stacks(visit).await?);
    let counts =
        |row: &&UsageRow| row.used_bytes > 0 || stacks.iter().any(|stack| stack.id == row.name && stack.active);
    let days = wholes.days.iter().filter(|day| !day.rows.is_empty());
    Ok(days.map(|day| (day.day, sum(day.rows.iter().filter(counts).filter_map(|row| row.quota_bytes)))).collect())
}

/// Says which days are unknown or adjusted, because a missing bar looks the same as a day without usage.
fn remarks(history: &UsageHistory) -> Vec<Block> {
    let mut remarks = Vec::new();
    if let Some(kept) = history.kept_from.filter(|kept| *kept > history.from) {
        remarks.push(format!("Usage by {} is available only from {kept} onward.", history.by));
    }

    let kept: Vec<_> = history.states.iter().filter(|days| Some(days.to) >= history.kept_from).cloned().collect();
    let unknown = DayState::Unknown.days_in(&kept);
    if !unknown.is_empty() {
        remarks.push(format!("Usage is incomplete or missing for {unknown}."));
    }

    if history.days.iter().any(|day| day.reported_bytes.is_some()) {
        remarks.push("Some days were adjusted. The statement also shows what was reported.".to_owned());
    }
    remarks.extend(unadjusted_note(&history.unadjusted_days));
    remarks.into_iter().map(Block::text).collect()
}

/// Charts daily usage against the quota, split by the largest names of the period.
fn split(history: &UsageHistory, quotas: &BTreeMap<Date, u64>) -> Block {
    let mut sums: BTreeMap<&str, (u128, &str)> = BTreeMap::new();
    for row in history.days.iter().flat_map(|day| &day.rows).filter(|row| row.used_bytes > 0 && row.name != OTHER) {
        let shown = row.label.as_deref().unwrap_or(if row.name.is_empty() { NO_NAME } else { &row.name });
        sums.entry(&row.name).or_insert((0, shown)).0 += u128::from(row.used_bytes);
    }
    let mut names: Vec<&str> = sums.keys().copied().collect();
    names.sort_by_key(|name| Reverse(sums[name].0));
    names.truncate(MAX_SERIES);
    let mut bars = daily_bars(history.from, history.to, |date| {
        let day = history.days.iter().find(|day| day.day == date)?;
        let used = |name: &&str| sum(day.rows.iter().filter(|row| row.name == *name).map(|row| row.used_bytes));
        let mut parts: Vec<u64> = names.iter().map(used).collect();
        parts.push(parts.iter().copied().fold(day.bytes, u64::saturating_sub));
        Some((parts, quotas.get(&date).copied()))
    });
    let mut series: Vec<&str> = names.iter().map(|name| sums[name].1).collect();
    if bars.iter().any(|bar| bar.parts.last() > Some(&0)) {
        series.push("All others");
    }
    bars.iter_mut().for_each(|bar| bar.parts.truncate(series.len()));
    volume_chart("Volume by day", &series, &bars)
}

fn sum(bytes: impl Iterator<Item = u64>) -> u64 {
    bytes.fold(0, u64::saturating_add)
}

/// Charts a pool's usage, split by sourcetype if the cluster keeps that for the selected period.
pub(super) async fn of_pool(visit: &Visit, name: &str) -> Section {
    let period = period::days(visit);
    let age = (visit.clock.days_ago(0).0 - period.0.0).num_days();
    let is_split = visit.rules.counts_usage_by_pool() && usize::try_from(age).is_ok_and(|age| age <= MAX_CLOSED_DAYS);
    let chart = async {
        if !is_split {
            return Ok((of_one(&days(visit, period, "pool", ("name", name)).await?), None));
        }
        let history = days(visit, period, "sourcetype", ("pool", name)).await?;
        let chart = split(&history, &quotas(visit, &history, name).await?);
        Ok::<_, Problem>((chart, unadjusted_note(&history.unadjusted_days)))
    };
    let section = Section::new("By day").presets(period::presets(visit, Some(period)));
    match chart.await {
        Ok((chart, note)) => section.block(chart).blocks(note.map(Block::text)),
        Err(problem) => section.block(problem),
    }
}

/// Charts a slave's usage.
pub(super) async fn of_slave(visit: &Visit, id: &str) -> Section {
    let period = period::days(visit);
    let section = Section::new("By day").presets(period::presets(visit, Some(period)));
    match days(visit, period, "slave", ("name", id)).await {
        Ok(history) => section.block(of_one(&history)).blocks(remarks(&history)),
        Err(problem) => section.block(problem),
    }
}

/// Charts a stack's usage against its quota.
pub(super) async fn of_stack(visit: &Visit, period: (Date, Date), stack: &str) -> Result<Block> {
    Ok(of_one(&days(visit, period, "stack", ("name", stack)).await?))
}

/// Fetches daily usage. `only` is the parameter that selects a name or a pool, with its value.
async fn days(visit: &Visit, (from, to): (Date, Date), by: &str, only: (&str, &str)) -> Result<UsageHistory> {
    let url = Url::api("usage/days").with("by", by).with(only.0, only.1).with("limit", MAX_NAMES);
    visit.api.get(url.with("from", from).with("to", to)).await
}

fn of_one(history: &UsageHistory) -> Block {
    let bars = daily_bars(history.from, history.to, |date| {
        let rows = &history.days.iter().find(|day| day.day == date)?.rows;
        Some((vec![sum(rows.iter().map(|row| row.used_bytes))], rows.first()?.quota_bytes))
    });
    volume_chart("Volume by day", &["Used"], &bars)
}

/// A bar for each day of a period. `values` gives parts and limit of a day that the API knows.
pub(super) fn daily_bars(from: Date, to: Date, values: impl Fn(Date) -> Option<(Vec<u64>, Option<u64>)>) -> Vec<Bar> {
    let bar = |date: Date| {
        let (parts, limit) = values(date).unwrap_or_default();
        Bar { names: (date.to_string(), date.0.format("%b %-d").to_string()), parts, limit }
    };
    from.0.iter_days().map(Date).take_while(|date| *date <= to).map(bar).collect()
}

pub(super) async fn hours(visit: &Visit) -> Result<Block> {
    let response: UsageHours = visit.api.get(Url::api("usage/hours")).await?;
    let last = response.hours.last().map_or(visit.clock.now, |hour| hour.start);
    let bars = (0..HOURS).rev().map(|ago| {
        let start = Timestamp::from_millis(last.millis().saturating_sub(ago * 3_600_000));
        let parts = response.hours.iter().filter(|hour| hour.start == start).map(|hour| hour.bytes).collect();
        let name = |format| visit.clock.zone.format(start, format);
        let tick = if matches!(name("%H").as_str(), "00" | "12") { name("%a %H:%M") } else { String::new() };
        Bar { names: (name("%Y-%m-%d %H:%M"), tick), parts, limit: None }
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
    section.note = format!("{} compared with {}", changes.day, &changes.against);
    let rows = changes.rows.iter().map(|row| {
        let (before, used) = (row.before_bytes, row.used_bytes);
        let name = name(visit, by, &row.name, row.label.as_deref());
        vec![name, Cell::bytes(before), Cell::bytes(used), Cell::change(before, used)]
    });
    let heads = [head_and_title(by).0, "A week earlier", "That day", "Change"];
    section
        .block(Table::sorted(&heads, rows, &visit.sorting("changes", "")).or("There is nothing to compare yet."))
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
