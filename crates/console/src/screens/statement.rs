//! The Statement screen: who used how much in a period, and what each of them pays.

use quartermaster_types::api::{self, SeatType, Statement, StatementHolder, StatementPool, hours_text, percent_text};
use quartermaster_types::quantity::human;

use super::period_form::{self, MAX_ROWS, MAX_SEAT_TYPES};
use super::pools;
use crate::api::Result;
use crate::url::Url;
use crate::view::{Block, Cell, Choice, Control, Input, Page, Section, Table, Tone, grouped};
use crate::visit::Visit;

/// Maximum number of seat types to choose from.
const MAX_CHOICES: usize = 1_000;

/// Returns the API request for the page. Its `for` parameter is `stack:NAME`, `type:NAME` or empty.
pub(crate) fn request(visit: &Visit) -> Url {
    let url = period_form::with_period(visit, Url::api("statement")).with("cost", visit.param("cost").trim());
    match visit.param("for").split_once(':') {
        Some((kind @ ("stack" | "type"), name)) => url.with(kind, name),
        _ => url,
    }
}

pub(super) async fn screen(visit: &Visit) -> Result<Page> {
    let inputs = vec![
        Input::new("for", "For", scopes(visit).await?).value(visit.param("for")),
        Input::new("cost", "Total cost", Control::Line("text")).value(visit.param("cost")),
    ];
    let mut page = Page::new("statement", "Statement");
    page.is_live = false;
    let statement: Statement = match visit.api.get(request(visit)).await {
        Ok(statement) => statement,
        Err(problem) => return Ok(page.problem(problem).section(period_form::picker(visit, None, inputs))),
    };
    let Statement { from, to, .. } = statement;
    page = page
        .lead(&format!("Who used how much from {from} to {to}"))
        .links([period_form::csv_link(visit, "export/statement.csv")])
        .notice(period_form::notes(&statement.notes, [&statement.volume_coverage, &statement.seat_coverage]))
        .section(period_form::picker(visit, Some((from, to)), inputs))
        .section(statement.volume_coverage.as_ref().map(|_| volume(visit, &statement)));
    for seats in statement.seat_types.iter().take(MAX_SEAT_TYPES) {
        let name = &seats.product;
        if seats.held_ms == 0 {
            page = page
                .section(Section::new(&format!("Seats of {name}")).block(Block::Empty("No seat time was measured.")));
            continue;
        }
        let mut groups = holders(&format!("Seats of {name} by group"), ("Group", Statement::NO_GROUP), &seats.groups);
        groups.note = format!("{} seat-hours", hours_text(seats.held_ms));
        let users = holders(&format!("Seats of {name} by user"), ("User", Statement::OTHER_USERS), &seats.users);
        page = page.section(groups).section(users);
    }
    let more = period_form::truncation(statement.seat_types.len(), MAX_SEAT_TYPES, "seat types");
    Ok(page.section(more.map(|more| Section::new("").block(more))))
}

async fn scopes(visit: &Visit) -> Result<Control> {
    let types: api::Page<SeatType> = visit.api.get(Url::api("seats").with("limit", MAX_CHOICES)).await?;
    let choice = |kind, label, name: &str| Choice::new(&format!("{kind}:{name}"), &format!("{label} {name}"), "");
    let mut choices = vec![Choice::new("", "Everything", "")];
    choices.extend(pools::stacks(visit).await?.iter().map(|stack| choice("stack", "Stack", &stack.id)));
    choices.extend(types.items.iter().map(|seats| choice("type", "Seats of", &seats.product)));
    Ok(Control::Select(choices))
}

fn volume(visit: &Visit, statement: &Statement) -> Section {
    let row = |pool: &StatementPool| {
        let name = match &pool.name {
            Some(name) if pool.deleted => Cell::text(name).note("Deleted"),
            Some(name) => visit.named("pool", name),
            None => Cell::text(Statement::NO_POOL),
        };
        let peak = pool.peak_day.map_or(Cell::figure(""), |day| Cell::bytes(pool.peak_bytes).note(day.to_string()));
        let over = match pool.days_over {
            0 => Cell::text("0"),
            1 => Cell::badge(Tone::Warning, "1 day"),
            days => Cell::badge(Tone::Warning, &format!("{days} days")),
        };
        let mut cells = vec![name, Cell::text(&pool.stack), Cell::bytes(pool.used_bytes), share(pool.share_ppm)];
        cells.extend(pool.cost_cents.map(cost));
        cells.extend([peak, over]);
        cells
    };
    let has_cost = statement.pools.iter().any(|pool| pool.cost_cents.is_some());
    let mut heads = vec!["Pool", "Stack", "Volume", "Share", "Cost", "Peak day", "Over quota"];
    heads.retain(|head| has_cost || *head != "Cost");
    let table = Table::new(&heads, statement.pools.iter().take(MAX_ROWS).map(row));
    let mut section = Section::new("Volume by pool").block(table.or("There are no pools."));
    section.note = human(statement.used_bytes);
    section.blocks(period_form::truncation(statement.pools.len(), MAX_ROWS, "pools"))
}

fn holders(title: &str, (head, unnamed): (&str, &str), holders: &[StatementHolder]) -> Section {
    let row = |holder: &StatementHolder| {
        let name = Cell::text(holder.name.as_deref().unwrap_or(unnamed));
        let cells = [name, Cell::figure(hours_text(holder.held_ms)), share(holder.share_ppm)];
        cells.into_iter().chain(holder.cost_cents.map(cost)).collect()
    };
    let mut heads = vec![head, "Seat-hours", "Share"];
    heads.extend(holders.iter().any(|holder| holder.cost_cents.is_some()).then_some("Cost"));
    Section::new(title)
        .half()
        .block(Block::Table(Table::new(&heads, holders.iter().take(MAX_ROWS).map(row))))
        .blocks(period_form::truncation(holders.len(), MAX_ROWS, "rows"))
}

fn share(ppm: u64) -> Cell {
    Cell::bar(&percent_text(ppm), ppm)
}

fn cost(cents: u64) -> Cell {
    Cell::figure(format!("{}.{:02}", grouped(cents / 100), cents % 100))
}
