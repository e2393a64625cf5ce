//! Usage: who grew? Also the charts of volume on other pages.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use jiff::ToSpan as _;
use jiff::civil::Date;
use serde_json::Value;

use super::pools;
use crate::console::api::{Fields as _, Result};
use crate::console::url::Url;
use crate::console::view::{
    Bar, Block, Cell, Chart, Control, Form, Input, Link, Notice, Page, Section, Table, Tone, Unit,
};
use crate::console::visit::Visit;
use crate::signing::quantity;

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
    let history = match visit.api.get(url.clone()).await {
        Ok(history) => history,
        Err(problem) => return Ok(page.problem(problem).section(days)),
    };
    let chart = split(&history, &visit.api.get(url.with("by", "stack")).await?, &pools::stacks(visit).await?);
    let open =
        Notice::new(Tone::Warning, "Today is not complete.").more("Slaves keep their reports until there is a leader.");
    let csv = Link::new("CSV", query(visit.page("export/usage.csv")));
    let last = history.list("days").last().unwrap_or(&Value::Null);
    let largest = last.list("rows").iter().take(LARGEST);
    let largest = largest.map(|row| vec![name(visit, by, row), Cell::bytes(row.number("used_bytes"))]);
    let mut largest = Section::new("Most used").half().block(Table::new(&["Name", "Used"], largest).or(NO_USAGE));
    last.text("day").clone_into(&mut largest.note);
    Ok(page
        .notice(visit.age.map(|_| open))
        .section(days.links([csv]).block(chart).blocks(forgotten(&history)))
        .section(changes(visit, by, history.text("to")).await.half())
        .section(largest)
        .section(Section::new("Last 48 hours").block(hours(visit).await)))
}

/// Says from when there are numbers: no bar looks the same as a bar of nothing.
fn forgotten(history: &Value) -> Option<Block> {
    let kept = history.text("kept_from");
    (kept > history.text("from")).then(|| Block::text(format!("Numbers by {} begin on {kept}.", history.text("by"))))
}

/// Each day by the largest names of the period, against the quota of the stacks that are active or were used.
fn split(history: &Value, by_stack: &Value, stacks: &Value) -> Block {
    let mut sums: BTreeMap<&str, u128> = BTreeMap::new();
    for row in history.list("days").iter().flat_map(|day| day.list("rows")).filter(|row| row.number("used_bytes") > 0) {
        *sums.entry(row.text("name")).or_default() += u128::from(row.number("used_bytes"));
    }
    let mut names: Vec<&str> = sums.keys().copied().collect();
    names.sort_by_key(|name| Reverse(sums[name]));
    names.truncate(SERIES);
    let counts = |row: &&Value| {
        row.number("used_bytes") > 0
            || stacks.list("items").iter().any(|stack| stack["id"] == row["name"] && stack["active"] == true)
    };
    let mut bars = daily_bars(history, history.list("days"), |day| {
        let used = |name: &&str| sum(day.list("rows").iter().filter(|row| row["name"] == *name), "used_bytes");
        let mut parts: Vec<u64> = names.iter().map(used).collect();
        parts.push(parts.iter().copied().fold(day.number("bytes"), u64::saturating_sub));
        // of a day without usage, no quota is kept
        let same =
            by_stack.list("days").iter().find(|other| other["day"] == day["day"] && !other.list("rows").is_empty());
        (parts, same.map(|same| sum(same.list("rows").iter().filter(counts), "quota_bytes")))
    });
    if bars.iter().any(|bar| bar.parts.last() > Some(&0)) {
        names.push("All others");
    }
    bars.iter_mut().for_each(|bar| bar.parts.truncate(names.len()));
    volume_chart("Volume by day", &names, &bars)
}

fn sum<'a>(rows: impl Iterator<Item = &'a Value>, field: &str) -> u64 {
    rows.map(|row| row.number(field)).fold(0, u64::saturating_add)
}

/// The last month of one pool or slave.
pub(super) async fn of_one(visit: &Visit, by: &str, name: &str) -> Result<Block> {
    let url = Url::api("usage/days").with("by", by).with("name", name).with("from", visit.clock.days_ago(MONTH));
    let history = visit.api.get(url).await?;
    let bars = daily_bars(&history, history.list("days"), |day| match day.list("rows") {
        [] => (Vec::new(), None),
        rows => (vec![sum(rows.iter(), "used_bytes")], rows[0]["quota_bytes"].as_u64()),
    });
    Ok(volume_chart("Volume by day", &["Used"], &bars))
}

/// A bar for each day of a period with `from` and `to`. `values` gives parts and limit of a day that the API knows.
pub(super) fn daily_bars(
    period: &Value,
    days: &[Value],
    values: impl Fn(&Value) -> (Vec<u64>, Option<u64>),
) -> Vec<Bar> {
    let [Ok(from), Ok(to)] = ["from", "to"].map(|end| period.text(end).parse::<Date>()) else { return Vec::new() };
    let bar = |date: Date| {
        let name = date.to_string();
        let (parts, limit) = days.iter().find(|day| day["day"] == name).map(&values).unwrap_or_default();
        Bar { names: (name, date.strftime("%b %-d").to_string()), parts, limit }
    };
    from.series(1.day()).take_while(|date| *date <= to).map(bar).collect()
}

pub(super) async fn hours(visit: &Visit) -> Result<Block> {
    let answer = visit.api.get(Url::api("usage/hours")).await?;
    let bars = answer.list("hours").iter().map(|hour| {
        let name = |format| visit.clock.format(hour.text("start").parse().unwrap_or_default(), format);
        Bar { names: (name("%Y-%m-%d %H:%M"), name("%H:%M")), parts: vec![hour.number("bytes")], limit: None }
    });
    Ok(volume_chart("Volume by hour", &["Reported in the hour"], &bars.collect::<Vec<_>>()))
}

fn volume_chart(title: &'static str, series: &[&str], bars: &[Bar]) -> Block {
    let is_empty = bars.iter().flat_map(|bar| &bar.parts).all(|bytes| *bytes == 0);
    if is_empty { Block::Empty(NO_USAGE) } else { Block::Chart(Chart::new(title, Unit::Bytes, series, bars)) }
}

/// The last closed day of the period, against the same weekday before it.
async fn changes(visit: &Visit, by: &'static str, to: &str) -> Section {
    let day = visit.clock.days_ago(1).to_string().min(to.to_owned());
    let mut section = Section::new("Largest changes");
    let changes =
        match visit.api.get(Url::api("usage/changes").with("by", by).with("day", day).with("limit", LARGEST)).await {
            Ok(changes) => changes,
            Err(problem) => return section.block(Block::text(visit.clock.retell(&problem.message))),
        };
    section.note = format!("{} against {}", changes.text("day"), changes.text("against"));
    let rows = changes.list("rows").iter().map(|row| {
        let (before, used) = (row.number("before_bytes"), row.number("used_bytes"));
        let change = format!("{}{}", if used < before { '−' } else { '+' }, quantity::human(used.abs_diff(before)));
        vec![name(visit, by, row), Cell::bytes(before), Cell::bytes(used), Cell::figure(change)]
    });
    section.block(Table::new(&["Name", "A week before", "Used", "Change"], rows).or("There is nothing to compare yet."))
}

fn name(visit: &Visit, by: &'static str, row: &Value) -> Cell {
    if matches!(by, "pool" | "slave") { visit.named(by, row.text("name")) } else { Cell::text(row.text("name")) }
}
