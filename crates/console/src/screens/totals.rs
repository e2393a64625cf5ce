//! The table of a period's top consumers.

use quartermaster_types::api::{Date, UsageTotal, UsageTotals, unadjusted_note};

use super::usage;
use crate::url::Url;
use crate::view::{Block, Cell, Section, Table};
use crate::visit::Visit;

const ROWS: usize = 10;

/// Lists the top consumers of the kind `by`, such as `slave` or `host`, with their shares of the period. An empty
/// `pool` means all pools.
pub(super) async fn section(visit: &Visit, by: &'static str, pool: &str, (from, to): (Date, Date)) -> Section {
    let (head, title) = usage::head_and_title(by);
    let url = Url::api("usage/totals").with("by", by).with("pool", pool).with("from", from).with("to", to);
    let totals: UsageTotals = match visit.api.get(url.with("limit", ROWS)).await {
        Ok(totals) => totals,
        Err(problem) => return Section::new(title).block(problem),
    };

    let row = |row: &UsageTotal| {
        vec![usage::name(visit, by, &row.name, row.label.as_deref()), Cell::part(row.used_bytes, row.share_permille)]
    };
    let table = Table::sorted(&[head, "Total"], totals.rows.iter().map(row), &visit.sorting(by, "-Total"));

    let mut section = Section::new(title).block(table.or("No usage was reported in this period."));
    if totals.from <= totals.to {
        section.note = format!("{} to {}", totals.from, totals.to);
    }
    // The note names the days whose later corrections are missing from these totals.
    section.blocks(unadjusted_note(&totals.unadjusted_days).map(Block::text))
}
