//! The Statement screen: who used how much in a period, and what each of them pays.
//!
//! The API computes all figures, with shares in parts per million (`ppm`). Volume is split by pool or by index. Seats
//! are split by the time for which they, or their workers, were held.

use std::collections::BTreeSet;

use quartermaster_core::domain::account::user::Right;
use quartermaster_types::api::{
    self, Cents, PeriodPreset, SeatType, SourceFeature, Statement, StatementHolder, StatementPool, StatementSeatType,
    UsageAdjustment, percent_text,
};
use quartermaster_types::quantity::human;

use super::missing_data::Buttons;
use super::period_form::{self, MAX_ROWS, MAX_SEAT_TYPES};
use super::{missing_data, period, pools};
use crate::api::{Problem, Result};
use crate::url::Url;
use crate::view::{Block, Cell, Choice, Control, Input, Notice, Page, Section, Table, Tone, grouped, hours};
use crate::visit::Visit;

/// Maximum number of seat types, and of features, to choose from.
const MAX_CHOICES: usize = 1_000;

/// Returns the API request for the page, and its response. The default period is last month, or this month if there
/// is no data for last month.
pub(crate) async fn load(visit: &Visit) -> Result<(Url, Statement)> {
    let cost = visit.param("cost").trim();
    if !cost.is_empty() {
        cost.parse::<Cents>().map_err(|error| Problem::bad_input(format!("Total cost: {error}")))?;
    }

    let url = request(visit, PeriodPreset::LastMonth);
    let statement: Statement = visit.api.get(url.clone()).await?;

    let is_chosen = ["period", "from", "to"].into_iter().any(|name| !visit.param(name).is_empty());
    let has_data = statement.volume_coverage.iter().chain(&statement.seat_coverage).any(|coverage| coverage.days > 0);
    if is_chosen || has_data {
        return Ok((url, statement));
    }

    let url = request(visit, PeriodPreset::ThisMonth);
    let statement: Statement = visit.api.get(url.clone()).await?;
    Ok((url, statement))
}

/// Returns an API request. The page's `for` parameter is `stack:NAME`, `type:NAME`, `workers:NAME`,
/// `feature:SOURCE/NAME`, `by:index` or empty.
fn request(visit: &Visit, default: PeriodPreset) -> Url {
    let mut url = period::add_to(Url::api("statement"), visit, default).with("cost", visit.param("cost").trim());
    for (list, parameter) in [("groups", "group"), ("shared", "shared")] {
        let names = visit.param(list).split(',').map(str::trim).filter(|name| !name.is_empty());
        url.pairs.extend(names.map(|name| (parameter.to_owned(), name.to_owned())));
    }

    match visit.param("for").split_once(':') {
        Some((kind @ ("stack" | "type" | "by"), name)) => url.with(kind, name),
        Some(("workers", name)) => url.with("type", name).with("by", "workers"),
        // The name of a source cannot contain a slash.
        Some(("feature", names)) => {
            let (source, feature) = names.split_once('/').unwrap_or((names, ""));
            url.with("source", source).with("feature", feature)
        }
        _ => url,
    }
}

pub(super) async fn screen(visit: &Visit) -> Result<Page> {
    let line = |name, label| Input::new(name, label, Control::Line("text")).value(visit.param(name));
    let mut inputs = vec![line("cost", "Total cost")];
    if visit.may(Right::View) {
        inputs.push(Input::new("for", "For", scopes(visit).await?).value(visit.param("for")));
        inputs.push(line("groups", "Paying groups (a, b)"));
        inputs.push(line("shared", "Shared pools (a, b)"));
    }

    let mut page = Page::new("statement", "Statement");
    page.is_live = false;
    let statement = match load(visit).await {
        Ok((_, statement)) => statement,
        Err(mut problem) => {
            problem.message = problem.message.replace("query parameter shared", "Shared pools");
            return Ok(page.problem(problem).section(period_form::correction(visit, inputs)));
        }
    };

    let Statement { from, to, .. } = statement;
    page.menus = vec![
        period_form::period_menu(visit, (from, to), period::presets(visit, Some((from, to)))),
        period_form::options_menu(visit, "Cost and payers", inputs),
    ];
    let notes = period_form::notes(&statement.notes, [&statement.volume_coverage, &statement.seat_coverage]);
    let not_final = Notice::new(Tone::Info, "This statement is not final.");
    let reasons = &statement.not_final_because;
    let reasons = (!reasons.is_empty()).then(|| reasons.iter().fold(not_final, Notice::more));
    let may_differ = (statement.owned_only && statement.cost_cents.is_some()).then(|| {
        Notice::new(
            Tone::Info,
            "Your bill may differ, because its sender can share the cost of some pools among the others.",
        )
    });
    let notices = reasons.into_iter().chain(notes).chain(may_differ).map(Block::Notice);
    let buttons = Buttons::new(visit, &statement);
    page = page
        .lead(&format!("Who used how much from {from} to {to}: {}", statement.finality()))
        .links([period_form::csv_link(visit, "export/statement.csv")])
        .section(Section::new("").block(totals(&statement)).blocks(notices))
        .section(statement.volume_coverage.as_ref().map(|_| volume(visit, &statement)))
        .section(missing_data::section(&buttons, &statement.missing_data))
        .section(missing_data::overlaps(&buttons))
        .section(missing_data::estimates(&buttons))
        .section(adjustments(visit, "Not included", &statement.excluded_adjustments, |one| buttons.of_adjustment(one)))
        .section(missing_data::tasks(&statement.tasks))
        .section(missing_data::accepted(visit, &statement.accepted_losses))
        .section(adjustments(visit, "Adjustments", &statement.adjustments, |one| buttons.of_adjustment(one)));

    for seats in statement.seat_types.iter().take(MAX_SEAT_TYPES) {
        page = seat_sections(seats).into_iter().fold(page, Page::section);
    }

    let more = period_form::truncation(statement.seat_types.len(), MAX_SEAT_TYPES, "seat types");
    Ok(page.section(more.map(|more| Section::new("").block(more))))
}

/// Shows the seat time of a type or a feature, by group and by user.
pub(super) fn seat_sections(seats: &StatementSeatType) -> Vec<Section> {
    let name = &seats.product;
    if seats.held_ms == 0 {
        return vec![Section::new(&format!("Seats of {name}")).block(Block::Empty("No seat time was measured."))];
    }

    let mut groups = holders(&format!("Seats of {name} by group"), "Group", Statement::NO_GROUP, &seats.groups);
    groups.note = seats.summary();
    let mut users = holders(&format!("Seats of {name} by user"), "User", Statement::OTHER_USERS, &seats.users);
    if seats.lacks_names {
        "The names of the earlier days are no longer kept".clone_into(&mut users.note);
    }
    vec![groups, users]
}

/// Shows the total cost, volume and seat time. A total is unknown if no day of the period has data.
fn totals(statement: &Statement) -> Block {
    let held_ms = statement.seat_types.iter().map(|seats| seats.held_ms).fold(0, u64::saturating_add);
    let mut tiles = Vec::from_iter(total_cost(statement).map(|total| ("Total cost", total)));
    for (label, coverage, total) in [
        ("Total volume", &statement.volume_coverage, Cell::bytes(statement.used_bytes)),
        ("Seat-hours", &statement.seat_coverage, Cell::figure(hours(held_ms))),
    ] {
        if let Some(coverage) = coverage {
            tiles.push((label, if coverage.days > 0 { total } else { Cell::text("No data") }));
        }
    }
    Block::tiles(tiles)
}

/// Adds up the costs of the rows. The owner of a pool sees only some rows, and owes only their sum.
fn total_cost(statement: &Statement) -> Option<Cell> {
    let whole = statement.cost_cents?;
    let pools = statement.pools.iter().map(|pool| pool.cost_cents);
    let indexes = statement.indexes.iter().map(|index| index.cost_cents);
    let holders =
        statement.seat_types.iter().flat_map(|seats| if seats.lacks_names { &seats.groups } else { &seats.users });
    let holders = holders.map(|holder| holder.cost_cents);

    Some(match pools.chain(indexes).chain(holders).flatten().reduce(u64::saturating_add) {
        None => cost(whole).note("Not split"),
        Some(sum) if sum < whole => cost(sum).note(format!("Your pools' share of {}", cost_text(whole))),
        Some(sum) => cost(sum),
    })
}

/// Returns the drop-down list for the `for` parameter, which chooses what the statement covers.
async fn scopes(visit: &Visit) -> Result<Control> {
    let types: api::Page<SeatType> = visit.api.get(Url::api("seats").with("limit", MAX_CHOICES)).await?;
    let choice = |kind, label, name: &str| Choice::new(&format!("{kind}:{name}"), &format!("{label} {name}"), "");

    let mut choices = vec![Choice::new("", "Everything", ""), Choice::new("by:index", "Indexes", "")];
    choices.extend(pools::stacks(visit).await?.iter().map(|stack| choice("stack", "Stack", &stack.id)));
    choices.extend(types.items.iter().map(|seats| choice("type", "Seats of", &seats.product)));
    let with_workers = types.items.iter().filter(|seats| seats.workers > 0 && seats.binding.is_none());
    choices.extend(with_workers.map(|seats| choice("workers", "Workers of", &seats.product)));

    // The list is limited, but the page of any feature links here.
    let features: api::Page<SourceFeature> =
        visit.api.get(Url::api("source-features").with("limit", MAX_CHOICES)).await?;
    let chosen = visit.param("for").strip_prefix("feature:").and_then(|names| names.split_once('/'));
    let features: BTreeSet<_> =
        features.items.iter().map(|item| (&*item.source, &*item.feature)).chain(chosen).collect();
    for (source, feature) in features {
        choices.push(Choice::new(
            &format!("feature:{source}/{feature}"),
            &format!("Feature {feature} on {source}"),
            "",
        ));
    }
    Ok(Control::Select(choices))
}

fn volume(visit: &Visit, statement: &Statement) -> Section {
    let is_split_by_index = statement.by.is_some();
    if is_split_by_index {
        return indexes(statement);
    }

    let row = |pool: &StatementPool| {
        let name = match &pool.name {
            Some(name) if pool.deleted => Cell::text(name).note("Deleted"),
            Some(name) => {
                visit.named("pool", name).note(pool.owner.as_ref().map_or_default(|owner| format!("Owner: {owner}")))
            }
            None => Cell::text(Statement::NO_POOL),
        };
        let peak = pool.peak_day.map_or(Cell::figure(""), |day| Cell::bytes(pool.peak_bytes).note(day.to_string()));
        let over = match pool.days_over {
            0 => Cell::text("0"),
            1 => Cell::badge(Tone::Warning, "1 day over"),
            days => Cell::badge(Tone::Warning, &format!("{days} days over")),
        };

        let mut cells = vec![
            name,
            Cell::text(&pool.stack),
            Cell::bytes(pool.used_bytes).reported(pool.reported_bytes),
            share(pool.share_ppm),
        ];
        cells.extend(
            pool.cost_cents.map(|cents| cost(cents).note(if pool.shared { "Shared by the others" } else { "" })),
        );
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

fn indexes(statement: &Statement) -> Section {
    let rows = statement.indexes.iter().take(MAX_ROWS).map(|index| {
        let cells = [
            Cell::text(index.label()),
            Cell::bytes(index.used_bytes).reported(index.reported_bytes),
            share(index.share_ppm),
        ];
        cells.into_iter().chain(index.cost_cents.map(cost)).collect()
    });
    let mut heads = vec!["Index", "Volume", "Share"];
    if statement.indexes.iter().any(|index| index.cost_cents.is_some()) {
        heads.push("Cost");
    }

    let mut section = Section::new("Volume by index").block(Table::new(&heads, rows).or("No usage was reported."));
    section.note = human(statement.used_bytes);
    section.blocks(period_form::truncation(statement.indexes.len(), MAX_ROWS, "indexes"))
}

pub(super) fn adjustments(
    visit: &Visit,
    title: &str,
    entries: &[UsageAdjustment],
    buttons: impl Fn(&UsageAdjustment) -> Cell,
) -> Option<Section> {
    if entries.is_empty() {
        return None;
    }

    let rows = entries.iter().take(MAX_ROWS).map(|adjustment| {
        let pool = Cell::text(adjustment.pool.as_deref().unwrap_or(Statement::NO_POOL));
        let index = adjustment.index.as_ref().filter(|index| !index.is_empty());
        let pool = pool.note(index.map_or_default(|index| format!("Index {index}")));
        let kind = match (adjustment.late, adjustment.moved) {
            (true, _) => "Refused",
            (_, true) => "Moved",
            _ => "Corrected",
        };
        let slave = adjustment.slave.as_ref().map(|id| visit.slave(id, adjustment.label.as_deref()).note(kind));
        vec![
            Cell::text(adjustment.day.to_string()),
            pool,
            slave.unwrap_or_else(|| Cell::text("")),
            Cell::figure(adjustment.change()),
            Cell::text(&adjustment.reason),
            buttons(adjustment),
        ]
    });
    let count = entries.len();
    let more = (count > MAX_ROWS).then(|| {
        format!("Only {MAX_ROWS} of {count} adjustments are shown. The statement's CSV file has all of them.")
    });
    let section = Section::new(title)
        .block(Block::Table(Table::new(&["Day", "Pool", "Slave", "Adjustment", "Reason", "Actions"], rows)))
        .blocks(more.map(Block::text));
    Some(section)
}

/// Lists the seat time of users or groups. `head` is the heading of the first column, and `unnamed` labels the row
/// without a name.
fn holders(title: &str, head: &str, unnamed: &str, holders: &[StatementHolder]) -> Section {
    let row = |holder: &StatementHolder| {
        let name = Cell::text(holder.name.as_deref().unwrap_or(unnamed));
        let cells = [name, Cell::figure(hours(holder.worker_ms.unwrap_or(holder.held_ms))), share(holder.share_ppm)];
        cells.into_iter().chain(holder.cost_cents.map(cost)).collect()
    };

    let unit = if holders.iter().any(|holder| holder.worker_ms.is_some()) { "Worker-hours" } else { "Seat-hours" };
    let mut heads = vec![head, unit, "Share"];
    if holders.iter().any(|holder| holder.cost_cents.is_some()) {
        heads.push("Cost");
    }

    Section::new(title)
        .half()
        .block(Block::Table(Table::new(&heads, holders.iter().take(MAX_ROWS).map(row))))
        .blocks(period_form::truncation(holders.len(), MAX_ROWS, "rows"))
}

fn share(ppm: u64) -> Cell {
    Cell::bar(&percent_text(ppm), ppm)
}

fn cost(cents: u64) -> Cell {
    Cell::figure(cost_text(cents))
}

fn cost_text(cents: u64) -> String {
    format!("{}.{:02}", grouped(cents / 100), cents % 100)
}
