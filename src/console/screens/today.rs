//! Today: is anything wrong, and what first?

use std::cmp::Reverse;

use quartermaster_types::api::{
    self as api, Cluster, Forecast, ForecastKind, Message, Pool, SeatType, Severity, Slave,
};

use super::{cluster, licenses, pools, seats, usage};
use crate::console::api::Result;
use crate::console::list::{Filter, List};
use crate::console::url::Url;
use crate::console::view::{Block, Cell, Link, Notice, Page, Section, Table, Tone, grouped, sentence};
use crate::console::visit::Visit;

/// Rows of each short list.
const FEW: usize = 5;
/// Most seat types among which the scarcest are sought.
const SEAT_TYPES: usize = 1_000;
const MESSAGE_HEADS: [&str; 3] = ["Level", "What", "Look at"];

const FIRST_STEPS: &[(&str, &str)] = &[
    ("Trust the key that signs your licenses.", "quartermaster key trust issuer.pem.pub"),
    ("Install a license.", "quartermaster license add acme.lic"),
    ("Send a first report.", "quartermaster usage report --slave web-1 --sequence 1 --bytes 120MB"),
];

pub(super) async fn screen(visit: &Visit) -> Result<Page> {
    let few = |list, sort: &str| Url::api(list).with("sort", sort).with("limit", FEW);
    let cluster: Cluster = visit.api.get(Url::api("cluster")).await?;
    let stacks = pools::stacks(visit).await?;
    let slaves = visit.api.get::<api::Page<Slave>>(few("slaves", "")).await?.total.unwrap_or(0) as u64;
    let mut seats = visit.api.get::<api::Page<SeatType>>(Url::api("seats").with("limit", SEAT_TYPES)).await?.items;
    seats.sort_by_key(|seats| (Reverse(seats.waiting), seats.free));
    seats.truncate(FEW);
    let first_steps = (slaves == 0 && seats.is_empty()).then(|| {
        Section::new("First steps")
            .links(visit.actions(&["trust-key", "install-license"], ""))
            .block(Block::Steps(FIRST_STEPS))
    });
    let active = stacks.iter().filter(|stack| stack.active);
    let tiles = active.take(FEW).map(|stack| {
        ("Used today", Cell::volume(stack.used_bytes, stack.quota_bytes).note(format!("Stack {}", stack.id)))
    });
    let tiles = tiles.chain([
        ("Day ends", visit.clock.end(Some(cluster.day_ends))),
        ("Known slaves", Cell::number(slaves).link(visit.page("pools"))),
    ]);
    let messages = visit.api.get(few("messages", "severity").with("plain", true)).await?;
    let fullest: api::Page<Pool> = visit.api.get(few("pools", "fullest")).await?;
    let fullest = fullest.items.iter().filter(|pool| pool.active);
    let fullest = fullest.map(|pool| vec![visit.named("pool", &pool.name), pools::used(pool)]);
    let held = Table::new(&seats::TYPE_HEADS[..3], seats.iter().map(|seats| seats::type_row(visit, seats)));
    Ok(Page::new("", "Today")
        .lead(&format!("License day {}", cluster.day))
        .section(first_steps)
        .section(attention(visit, &cluster, &messages, &seats))
        .section(Section::new("").block(Block::tiles(tiles)))
        .section(
            Section::new("Fullest pools")
                .half()
                .block(Table::new(&["Pool", "Used today"], fullest).or("No pools yet.")),
        )
        .section(Section::new("Seats").half().block(held.or(seats::NO_SEATS)))
        .section(Section::new("Forecast").block(forecast(visit).await))
        .section(Section::new("Last 48 hours").block(usage::hours(visit).await)))
}

/// The cluster's problems, then the worst messages, seats that are waited for, and what licenses have to say.
fn attention(visit: &Visit, cluster: &Cluster, messages: &api::Page<Message>, seats: &[SeatType]) -> Section {
    let row = |tone, level, text: &str, link| vec![Cell::badge(tone, level), Cell::text(sentence(text)), link];
    let mut rows = Vec::new();
    for problem in cluster::problems(visit, cluster) {
        rows.push(row(Tone::Bad, "error", &problem, Cell::text("Cluster").link(visit.page("cluster"))));
    }
    rows.extend(messages.items.iter().map(|message| message_row(visit, message)));
    for seats in seats.iter().filter(|seats| seats.waiting > 0) {
        let text = format!("{} in the queue for a seat", seats.waiting);
        rows.push(row(Tone::Warning, "warning", &text, visit.named("seat-type", &seats.product)));
    }
    for notice in visit.identity.notices.iter().filter(|_| !visit.is_past()) {
        rows.push(row(Tone::Info, "notice", notice, Cell::text("Licenses").link(visit.page("licenses"))));
    }
    if rows.is_empty() {
        return Section::new("").block(Block::Notice(Notice::new(Tone::Good, "Nothing needs attention.")));
    }
    let mut section = Section::new("Needs attention").block(Block::Table(Table::new(&MESSAGE_HEADS, rows)));
    if let Some(total) = messages.total.filter(|total| *total > FEW) {
        section.note = format!("the worst of {} messages", grouped(total as u64));
        section = section.links([Link::new("All messages", visit.page("messages"))]);
    }
    section
}

fn message_row(visit: &Visit, message: &Message) -> Vec<Cell> {
    let level = match message.severity {
        Severity::Error => Cell::badge(Tone::Bad, "error"),
        Severity::Warn => Cell::badge(Tone::Warning, "warning"),
        _ => Cell::badge(Tone::Warning, "over quota"),
    };
    let about = match message {
        Message { license: Some(id), .. } => licenses::link(visit, "License", id),
        Message { slave: Some(slave), .. } => visit.named("slave", slave),
        Message { pool: Some(pool), .. } => visit.named("pool", pool),
        Message { stack: Some(stack), .. } => Cell::text(stack).link(visit.page("pools")),
        Message { .. } => Cell::text("Licenses").link(visit.page("licenses")),
    };
    vec![level, Cell::text(sentence(&message.text)), about]
}

async fn forecast(visit: &Visit) -> Result<Block> {
    if visit.age.is_some() && !visit.is_past() {
        return Ok(Block::Empty("There is no forecast while no reports come in."));
    }
    let forecast: Forecast = visit.api.get(Url::api("forecast")).await?;
    let rows = forecast.items.iter().take(2 * FEW).map(|item| {
        let name = &item.name;
        let about = match item.kind {
            ForecastKind::License => licenses::link(visit, name, item.license.as_deref().unwrap_or_default()),
            ForecastKind::Seats => visit.named("seat-type", name),
            ForecastKind::Stack => Cell::text(name).link(visit.page("pools")),
            _ => visit.named("pool", name),
        };
        vec![visit.clock.end(Some(item.runs_out_at)), Cell::text(&item.text), about]
    });
    Ok(Table::new(&["Runs out", "What", "Look at"], rows).or("At the present pace, nothing runs out."))
}

pub(super) async fn messages(visit: &Visit) -> Result<Page> {
    let list = List {
        title: "Messages",
        name: "messages",
        only: &[("plain", "true")],
        filters: &[Filter::Choice("severity", "Level", &["ERROR", "WARN", "INFO"])],
        heads: &MESSAGE_HEADS,
        empty: "Nothing needs attention.",
    };
    let section = list.section(visit, |message| message_row(visit, message)).await;
    Ok(Page::new("", "All messages").lead("A message goes when its cause goes.").section(section))
}
