//! The table of a day's top consumers, compared with their typical usage.

use quartermaster_types::api::{Date, UsageTop, UsageTopRow, unadjusted_note};
use quartermaster_types::quantity::human;

use super::usage;
use super::week_earlier::WeekEarlier;
use crate::url::Url;
use crate::view::{Block, Cell, Control, Form, Input, Link, Section, Table};
use crate::visit::Visit;

const ROWS: usize = 10;
/// Maximum number of recent days with a warning that get a link.
const MAX_DAYS_OVER: usize = 10;

/// Lists the top consumers of the kind `by`, such as `slave` or `sourcetype`. An empty `pool` means all pools, and an
/// empty `day` means today.
pub(super) async fn section(visit: &Visit, by: &'static str, pool: &str, day: &str) -> Section {
    let (head, title) = usage::head_and_title(by);
    let url = Url::api("usage/top").with("by", by).with("pool", pool).with("day", day).with("limit", ROWS);
    let url = url.with("current", !pool.is_empty());
    let top: UsageTop = match visit.api.get(url).await {
        Ok(top) => top,
        Err(problem) => return Section::new(title).block(problem),
    };

    // The API compares with the whole day a week earlier. Today is incomplete, so it is compared with the same part of
    // that day instead.
    let is_today = top.day == visit.clock.days_ago(0);
    let can_compare = is_today && top.rows.iter().any(|row| row.before_bytes.is_some());
    let week_earlier = if can_compare { WeekEarlier::read(visit, by, pool).await } else { None };
    let bytes_before =
        |row: &UsageTopRow| if is_today { week_earlier.as_ref()?.bytes(&row.name) } else { row.before_bytes };

    let optional_bytes = |bytes: Option<u64>| bytes.map_or(Cell::figure(""), Cell::bytes);
    let row = |row: &UsageTopRow| {
        vec![
            usage::name(visit, by, &row.name, row.label.as_deref()),
            Cell::part(row.used_bytes, row.share_permille).reported(row.reported_bytes),
            optional_bytes(row.average_bytes),
            optional_bytes(row.peak_bytes),
            bytes_before(row).map_or(Cell::figure(""), |before| Cell::change(before, row.used_bytes)),
        ]
    };
    let heads = [head, "Used", "Average", "Highest", "Change"];
    let table = Table::sorted(&heads, top.rows.iter().map(row), &visit.sorting(by, "-Used"));

    let empty = if top.day < top.kept_from {
        "These details are not kept for this day."
    } else {
        "No usage was reported on this day."
    };
    let billed = top.billed_bytes.map(|bytes| format!("After adjustments, this day is billed {}.", human(bytes)));
    let mut section = Section::new(title).block(table.or(empty)).blocks(billed.map(Block::text));
    section.note = if is_today { "today so far".to_owned() } else { top.day.to_string() };
    section.blocks(unadjusted_note(&top.unadjusted_days).map(Block::text))
}

/// Returns the day picker, with shortcuts to the days on which the pool exceeded its quota.
pub(super) fn days(visit: &Visit, days_over: &[Date]) -> Section {
    let today = visit.clock.days_ago(0).to_string();
    let chosen = Some(visit.param("day")).filter(|day| !day.is_empty()).unwrap_or(&today);
    let form = Form::get(visit.here(), vec![Input::new("day", "Day", Control::Line("date")).value(chosen)], "Show");

    let link = |day: &Date| Link::new(day.to_string(), visit.here().with("day", day));
    let links: Vec<Link> = days_over.iter().rev().take(MAX_DAYS_OVER).map(link).collect();

    let mut section = Section::new("Top consumers");
    if !links.is_empty() {
        section.note = "The pool exceeded its quota on the days listed here.".to_owned();
    }
    section.links(links).block(Block::Form(form))
}
