//! The Today screen: an overview of usage and of everything that needs attention.

use std::cmp::Reverse;

use quartermaster_presentation::health::{self, Digest, Row};
use quartermaster_types::api::{
    self as api, Cluster, Forecast, ForecastKind, LicensedUse, Message, Pool, SeatType, Severity, Slave, Stack,
};

use super::{attention, first_steps, license_use, licenses, pools, seats, sources, usage};
use crate::api::Result;
use crate::list::List;
use crate::url::Url;
use crate::view::{Block, Cell, Page, Section, Table, Width, sentence};
use crate::visit::Visit;

/// Number of rows in each short list.
const SHORT_LIST_ROWS: usize = 5;
/// Maximum number of stacks whose tiles fit beside the chart.
const MAX_STACKS_BESIDE_CHART: usize = 2;
/// Maximum number of seat types that are searched for the scarcest ones.
const MAX_SEAT_TYPES: usize = 1_000;

pub(super) async fn screen(visit: &Visit) -> Result<Page> {
    let short_list = |list, sort: &str| Url::api(list).with("sort", sort).with("limit", SHORT_LIST_ROWS);
    let cluster: Cluster = visit.api.get(Url::api("cluster")).await?;
    let mut stacks = pools::stacks(visit).await?;
    let mut uses = license_use::all(visit).await?;
    let slave_count = visit.api.get::<api::Page<Slave>>(short_list("slaves", "")).await?.total.unwrap_or(0) as u64;

    // The scarcest seat types have the longest queues, and then the fewest available seats.
    let mut seats = visit.api.get::<api::Page<SeatType>>(Url::api("seats").with("limit", MAX_SEAT_TYPES)).await?.items;
    seats.sort_by_key(|seats| (Reverse(seats.waiting), seats.available));
    seats.truncate(SHORT_LIST_ROWS);

    let fullest: api::Page<Pool> = visit.api.get(short_list("pools", "fullest")).await?;
    let has_pools = fullest.items.iter().any(|pool| pool.active);
    let fullest = fullest.items.iter().filter(|pool| pool.active);
    let fullest = fullest.map(|pool| vec![visit.named("pool", &pool.name), pools::used(visit, pool)]);
    // A table only shows the cells that have a heading, so this keeps the first four columns of the Seats screen.
    let held = Table::new(&seats::TYPE_HEADS[..4], seats.iter().map(|seats| seats::type_row(visit, seats)));

    let sources = sources::fullest(visit, SHORT_LIST_ROWS).await?;
    let first_steps =
        if slave_count == 0 && sources.is_none() { first_steps::section(visit, &seats).await? } else { None };
    let page = Page::new("", "Today").lead(&format!("License day {}", cluster.day));
    let pools =
        Section::new("Fullest pools").half().block(Table::new(&["Pool", "Used today"], fullest).or("No pools yet."));
    let held = Section::new("Seats").half().block(held.or(seats::NO_SEATS));

    // Nothing has been used yet, so only the sections that a license fills have anything to show.
    if first_steps.is_some() {
        return Ok(page
            .section(first_steps)
            .section(needs_attention(visit))
            .section(license_use::by_vendor(visit, uses))
            .section(has_pools.then_some(pools))
            .section((!seats.is_empty()).then_some(held))
            .section(forecast(visit).await));
    }

    stacks.retain(|stack| stack.active);
    stacks.truncate(SHORT_LIST_ROWS);
    let tiles = stack_tiles(visit, &stacks, &mut uses).into_iter().chain([
        ("Day ends", visit.clock.end(Some(cluster.day_ends))),
        ("Known slaves", Cell::number(slave_count).link(visit.page("pools"))),
    ]);
    let chart = chart(visit, slave_count).await;
    let is_beside_chart = chart.is_some() && stacks.len() <= MAX_STACKS_BESIDE_CHART;
    let width = if is_beside_chart { Width::Narrow } else { Width::Full };

    Ok(page
        .section(Section::new("").width(width).block(Block::tiles(tiles)))
        .section(chart)
        .section(needs_attention(visit))
        .section(license_use::by_vendor(visit, uses))
        .section(pools)
        .section(held)
        .section(sources)
        .section(forecast(visit).await))
}

/// Returns a tile for each stack, and removes these stacks from `uses`, so that no volume is shown twice.
fn stack_tiles(visit: &Visit, stacks: &[Stack], uses: &mut Vec<LicensedUse>) -> Vec<(&'static str, Cell)> {
    let tile = |stack: &Stack| {
        let note = license_use::take_stack(visit, uses, &stack.id);
        ("Used today", Cell::volume(stack.adjusted_bytes.unwrap_or(stack.used_bytes), stack.quota_bytes).note(note))
    };
    stacks.iter().map(tile).collect()
}

/// Charts the last hours, unless the site meters no volume.
async fn chart(visit: &Visit, slave_count: u64) -> Option<Section> {
    let chart = usage::hours(visit).await;
    if slave_count == 0 && matches!(chart, Ok(Block::Empty(_))) {
        return None;
    }

    let mut section = Section::new("Last 48 hours").width(Width::Wide).block(chart);
    "Reported per hour".clone_into(&mut section.note);
    Some(section)
}

fn needs_attention(visit: &Visit) -> Option<Section> {
    let items = visit.attention.as_ref()?;
    if items.is_empty() {
        return Some(Section::new("").block(Block::Empty("Nothing needs attention.")));
    }

    let digest = Digest::new(items, visit.clock.now);
    let section = Section::new(attention::title(items)).block(Block::Table(attention::table(visit, &digest.rows)));
    Some(section.blocks(attention::link_to_omitted(visit, &digest).map(|link| Block::Links(vec![link]))))
}

fn message_row(visit: &Visit, message: &Message) -> Vec<Cell> {
    let level = match message.severity {
        // The API rates an exceeded quota as informational until midnight. The "Needs attention" list that links here
        // shows it as a warning, so this list does too.
        Severity::Info => attention::level(Severity::Warn),
        other => attention::level(other),
    };
    let object_link = match message {
        Message { license: Some(id), .. } => licenses::link(visit, "License", id),
        Message { slave: Some(slave), .. } => visit.slave(slave, Some("Slave")),
        Message { pool: Some(pool), .. } => visit.named("pool", pool),
        Message { stack: Some(stack), .. } => Cell::text(stack).link(visit.page("pools")),
        Message { .. } => Cell::text("Licenses").link(visit.page("licenses")),
    };
    vec![level, Cell::text(sentence(&message.text)), object_link]
}

/// Lists what will run out soon but does not need attention yet. The section is omitted if there is nothing to list.
async fn forecast(visit: &Visit) -> Option<Section> {
    let section = Section::new("Forecast");
    if visit.is_stale() && !visit.is_historical() {
        return Some(
            section.block(Block::Empty("The forecast is unavailable while the cluster cannot accept reports.")),
        );
    }

    let forecast: Forecast = match visit.api.get(Url::api("forecast")).await {
        Ok(forecast) => forecast,
        Err(problem) => return Some(section.block(problem)),
    };

    let upcoming = health::upcoming(&forecast.items, visit.attention.as_deref().unwrap_or_default(), visit.clock.now);
    let rows = upcoming.take(2 * SHORT_LIST_ROWS).map(|item| {
        let name = &item.name;
        let object_link = match item.kind {
            ForecastKind::License => licenses::link(visit, "License", item.license.as_deref().unwrap_or_default()),
            ForecastKind::Seats => visit.named("seat-type", name),
            ForecastKind::Stack => Cell::text(name).link(visit.page("pools")),
            _ => visit.named("pool", name),
        };
        vec![visit.clock.end(Some(item.runs_out_at)), Cell::text(&item.text), object_link]
    });
    let rows: Vec<Vec<Cell>> = rows.collect();
    (!rows.is_empty()).then(|| section.block(Block::Table(Table::new(&["Runs out", "Forecast", "Details"], rows))))
}

/// Shows every item that needs attention or, with `category`, all the problems that one item of that list summarizes.
pub(super) async fn messages(visit: &Visit) -> Result<Page> {
    let page = Page::new("", "Needs attention").lead("An item disappears when its cause is resolved.");
    let category = visit.param("category");
    if category.is_empty() {
        let all: api::Attention = visit.api.get(Url::api("attention")).await?;
        let rows: Vec<Row<'_>> = all.items.iter().map(Row::from).collect();
        return Ok(page.section(Section::new("").block(attention::table(visit, &rows).or("Nothing needs attention."))));
    }

    let list = List {
        title: "All items of this kind",
        name: "messages",
        fixed_params: &[("plain", "true"), ("category", category)],
        heads: &["Level", "Issue", "Details"],
        empty: "There are none.",
        sorted_by: "Level",
        default_order: "severity",
        ..List::default()
    };
    Ok(page.section(list.section(visit, |message| message_row(visit, message)).await))
}
