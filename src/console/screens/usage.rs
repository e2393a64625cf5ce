//! Usage: who grew? Also the charts of volume on other pages.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use quartermaster_types::api::{Date, Stack, UsageChanges, UsageHistory, UsageHours, UsageRow};

use super::pools;
use crate::console::api::Result;
use crate::console::url::Url;
use crate::console::view::{
    Bar, Block, Cell, Chart, Control, Form, Input, Link, Notice, Page, Section, Table, Tone, Unit, sentence,
};
use crate::console::visit::Visit;
use crate::quantity;

const DIMENSIONS: [&str; 7] = ["pool", "stack", "slave", "sourcetype", "host", "source", "index"];
/// How many days before today a chart begins.
pub(super) const MONTH: u16 = 29;
/// Names with a color of their own.
const SERIES: usize = 5;
/// Names that are read of each day. A smaller one counts among the others on that day.
const NAMES: usize = 50;
/// Rows of the tables.
const LARGEST: usize = 10;
const NO_USAGE: &str = "Nothing was reported in this time.";

pub(super) async fn screen(visit: &Visit) -> Result<Page> {
    let by = DIMENSIONS.into_iter().find(|by| *by == visit.param("by")).unwrap_or(DIMENSIONS[0]);
    let day = |name, ago| match visit.param(name) {
        "" => visit.clock.days_ago(ago).to_string(),
        day => day.to_owned(),
    };
    let (from, to) = (day("from", MONTH), day("to", 0));
    let query = |url: Url| url.with("by", by).with("from", &from).with("to", &to);
    let inputs = vec![
        Input::new("by", "Split by", Control::select(DIMENSIONS)).value(by),
        Input::new("from", "From", Control::Line("date")).value(&from),
        Input::new("to", "To", Control::Line("date")).value(&to),
    ];
    let days = Section::new("By day").block(Form::get(visit.here(), inputs, "Show"));
    let page = Page::new("usage", "Usage").links(visit.actions(&["true-up"], ""));
    let url = query(Url::api("usage/days")).with("limit", NAMES);
    let history: UsageHistory = match visit.api.get(url.clone()).await {
        Ok(history) => history,
        Err(problem) => return Ok(page.problem(problem).section(days)),
    };
    let chart = split(&history, &visit.api.get(url.with("by", "stack")).await?, &pools::stacks(visit).await?);
    let open =
        Notice::new(Tone::Warning, "Today is not complete.").more("Slaves keep their reports until there is a leader.");
    let csv = Link::new("CSV", query(visit.page("export/usage.csv")));
    let last = history.days.last();
    let largest = last.iter().flat_map(|day| &day.rows).take(LARGEST);
    let largest = largest.map(|row| vec![name(visit, by, &row.name), Cell::bytes(row.used_bytes)]);
    let mut largest = Section::new("Most used").half().block(Table::new(&["Name", "Used"], largest).or(NO_USAGE));
    largest.note = last.map(|day| day.day.to_string()).unwrap_or_default();
    Ok(page
        .notice(visit.age.map(|_| open))
        .section(days.links([csv]).block(chart).blocks(forgotten(&history)))
        .section(changes(visit, by, history.to).await.half())
        .section(largest)
        .section(Section::new("Last 48 hours").block(hours(visit).await)))
}

/// Says from when there are numbers: no bar looks the same as a bar of nothing.
fn forgotten(history: &UsageHistory) -> Option<Block> {
    let kept = history.kept_from.filter(|kept| *kept > history.from)?;
    Some(Block::text(format!("Numbers by {} begin on {kept}.", history.by)))
}

/// Each day by the largest names of the period, against the quota of the stacks that are active or were used.
fn split(history: &UsageHistory, by_stack: &UsageHistory, stacks: &[Stack]) -> Block {
    let mut sums: BTreeMap<&str, u128> = BTreeMap::new();
    for row in history.days.iter().flat_map(|day| &day.rows).filter(|row| row.used_bytes > 0) {
        *sums.entry(&row.name).or_default() += u128::from(row.used_bytes);
    }
    let mut names: Vec<&str> = sums.keys().copied().collect();
    names.sort_by_key(|name| Reverse(sums[name]));
    names.truncate(SERIES);
    let counts =
        |row: &&UsageRow| row.used_bytes > 0 || stacks.iter().any(|stack| stack.id == row.name && stack.active);
    let mut bars = daily_bars(history.from, history.to, |date| {
        let day = history.days.iter().find(|day| day.day == date)?;
        let used = |name: &&str| sum(day.rows.iter().filter(|row| row.name == *name).map(|row| row.used_bytes));
        let mut parts: Vec<u64> = names.iter().map(used).collect();
        parts.push(parts.iter().copied().fold(day.bytes, u64::saturating_sub));
        // of a day without usage, no quota is kept
        let same = by_stack.days.iter().find(|other| other.day == date && !other.rows.is_empty());
        Some((parts, same.map(|same| sum(same.rows.iter().filter(counts).filter_map(|row| row.quota_bytes)))))
    });
    if bars.iter().any(|bar| bar.parts.last() > Some(&0)) {
        names.push("All others");
    }
    bars.iter_mut().for_each(|bar| bar.parts.truncate(names.len()));
    volume_chart("Volume by day", &names, &bars)
}

fn sum(bytes: impl Iterator<Item = u64>) -> u64 {
    bytes.fold(0, u64::saturating_add)
}

/// The last month of one pool or slave.
pub(super) async fn of_one(visit: &Visit, by: &str, name: &str) -> Result<Block> {
    let url = Url::api("usage/days").with("by", by).with("name", name).with("from", visit.clock.days_ago(MONTH));
    let history: UsageHistory = visit.api.get(url).await?;
    let bars = daily_bars(history.from, history.to, |date| {
        let rows = &history.days.iter().find(|day| day.day == date)?.rows;
        Some((vec![sum(rows.iter().map(|row| row.used_bytes))], rows.first()?.quota_bytes))
    });
    Ok(volume_chart("Volume by day", &["Used"], &bars))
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
    let answer: UsageHours = visit.api.get(Url::api("usage/hours")).await?;
    let bars = answer.hours.iter().map(|hour| {
        let name = |format| visit.clock.zone.format(hour.start, format);
        Bar { names: (name("%Y-%m-%d %H:%M"), name("%H:%M")), parts: vec![hour.bytes], limit: None }
    });
    Ok(volume_chart("Volume by hour", &["Reported in the hour"], &bars.collect::<Vec<_>>()))
}

fn volume_chart(title: &'static str, series: &[&str], bars: &[Bar]) -> Block {
    let is_empty = bars.iter().flat_map(|bar| &bar.parts).all(|bytes| *bytes == 0);
    if is_empty { Block::Empty(NO_USAGE) } else { Block::Chart(Chart::new(title, Unit::Bytes, series, bars)) }
}

/// The last closed day of the period, against the same weekday before it.
async fn changes(visit: &Visit, by: &'static str, to: Date) -> Section {
    let day = visit.clock.days_ago(1).min(to);
    let mut section = Section::new("Largest changes");
    let changes: UsageChanges =
        match visit.api.get(Url::api("usage/changes").with("by", by).with("day", day).with("limit", LARGEST)).await {
            Ok(changes) => changes,
            Err(problem) => return section.block(Block::text(sentence(&problem.message))),
        };
    section.note = format!("{} against {}", changes.day, &changes.against);
    let rows = changes.rows.iter().map(|row| {
        let (before, used) = (row.before_bytes, row.used_bytes);
        let change = format!("{}{}", if used < before { '−' } else { '+' }, quantity::human(used.abs_diff(before)));
        vec![name(visit, by, &row.name), Cell::bytes(before), Cell::bytes(used), Cell::figure(change)]
    });
    section.block(Table::new(&["Name", "A week before", "Used", "Change"], rows).or("There is nothing to compare yet."))
}

fn name(visit: &Visit, by: &'static str, name: &str) -> Cell {
    if matches!(by, "pool" | "slave") { visit.named(by, name) } else { Cell::text(name) }
}
