//! Today: is anything wrong, and what first?

use std::cmp::Reverse;

use serde_json::Value;

use super::{cluster, licenses, pools, seats, usage};
use crate::console::api::{Fields as _, Result, plain};
use crate::console::list::{Filter, List};
use crate::console::url::Url;
use crate::console::view::{Block, Cell, Link, Notice, Page, Section, Table, Tone, grouped, sentence, words};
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
    let few = |list, sort: &str| visit.api.get(Url::api(list).with("sort", sort).with("limit", FEW));
    let cluster = visit.api.get(Url::api("cluster")).await?;
    let stacks = pools::stacks(visit).await?;
    let slaves = few("slaves", "").await?.number("total");
    let mut seats = visit.api.get(Url::api("seats").with("limit", SEAT_TYPES)).await?.list("items").to_vec();
    seats.sort_by_key(|seats| (Reverse(seats.number("waiting")), seats.number("free")));
    seats.truncate(FEW);
    let first_steps = (slaves == 0 && seats.is_empty()).then(|| {
        Section::new("First steps")
            .links(visit.actions(&["trust-key", "install-license"], ""))
            .block(Block::Steps(FIRST_STEPS))
    });
    let active = stacks.list("items").iter().filter(|stack| stack["active"] == true);
    let tiles =
        active.take(FEW).map(|stack| ("Used today", pools::used(stack).note(format!("Stack {}", stack.text("id")))));
    let tiles = tiles.chain([
        ("Day ends", visit.clock.end(cluster.text("day_ends"))),
        ("Known slaves", Cell::number(slaves).link(visit.page("pools"))),
    ]);
    let fullest = few("pools", "fullest").await?;
    let fullest = fullest.list("items").iter().filter(|pool| pool["active"] == true);
    let fullest = fullest.map(|pool| vec![visit.named("pool", pool.text("name")), pools::used(pool)]);
    let held = Table::new(&seats::TYPE_HEADS[..3], seats.iter().map(|seats| seats::type_row(visit, seats)));
    Ok(Page::new("", "Today")
        .lead(&format!("License day {}", cluster.text("day")))
        .section(first_steps)
        .section(attention(visit, &cluster, &few("messages", "severity").await?, &seats))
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
fn attention(visit: &Visit, cluster: &Value, messages: &Value, seats: &[Value]) -> Section {
    let row = |tone, level, text: &str, link| vec![Cell::badge(tone, level), Cell::text(sentence(text)), link];
    let mut rows = Vec::new();
    for problem in cluster::problems(visit, cluster) {
        rows.push(row(Tone::Bad, "error", &problem, Cell::text("Cluster").link(visit.page("cluster"))));
    }
    rows.extend(messages.list("items").iter().map(|message| message_row(visit, message)));
    for seats in seats.iter().filter(|seats| seats.number("waiting") > 0) {
        let text = format!("{} in the queue for a seat", seats.number("waiting"));
        rows.push(row(Tone::Warning, "warning", &text, visit.named("seat-type", seats.text("type"))));
    }
    for notice in visit.identity.list("notices").iter().filter(|_| !visit.is_past()) {
        rows.push(row(Tone::Info, "notice", &plain(notice), Cell::text("Licenses").link(visit.page("licenses"))));
    }
    if rows.is_empty() {
        return Section::new("").block(Block::Notice(Notice::new(Tone::Good, "Nothing needs attention.")));
    }
    let mut section = Section::new("Needs attention").block(Block::Table(Table::new(&MESSAGE_HEADS, rows)));
    if messages.number("total") > FEW as u64 {
        section.note = format!("the worst of {} messages", grouped(messages.number("total")));
        section = section.links([Link::new("All messages", visit.page("messages"))]);
    }
    section
}

fn message_row(visit: &Visit, message: &Value) -> Vec<Cell> {
    let level = match message.text("severity") {
        "ERROR" => Cell::badge(Tone::Bad, "error"),
        "WARN" => Cell::badge(Tone::Warning, "warning"),
        _ => Cell::badge(Tone::Warning, "over quota"),
    };
    let about = match ["license", "slave", "pool"].into_iter().find(|kind| message[kind].is_string()) {
        Some("license") => licenses::link(visit, "License", message.text("license")),
        Some(kind) => visit.named(kind, message.text(kind)),
        None if message["stack"].is_null() => Cell::text("Licenses").link(visit.page("licenses")),
        None => Cell::text(message.text("stack")).link(visit.page("pools")),
    };
    // some messages are worded for a vendor's page, on which they stand beside their pool or stack
    let text = visit.clock.retell(message.text("text"));
    let text = match text.splitn(3, ' ').collect::<Vec<_>>()[..] {
        ["This", kind, rest] => {
            format!("{} {} {}", words(kind), message.text(kind), rest.replace("configured poolsize=", "quota of "))
        }
        _ => text,
    };
    vec![level, Cell::text(text), about]
}

async fn forecast(visit: &Visit) -> Result<Block> {
    if visit.age.is_some() && !visit.is_past() {
        return Ok(Block::Empty("There is no forecast while no reports come in."));
    }
    let forecast = visit.api.get(Url::api("forecast")).await?;
    let rows = forecast.list("items").iter().take(2 * FEW).map(|item| {
        let name = item.text("name");
        let about = match item.text("kind") {
            "license" => licenses::link(visit, name, item.text("license")),
            "seats" => visit.named("seat-type", name),
            "stack" => Cell::text(name).link(visit.page("pools")),
            _ => visit.named("pool", name),
        };
        vec![visit.clock.end(item.text("runs_out_at")), Cell::text(visit.clock.retell(item.text("text"))), about]
    });
    Ok(Table::new(&["Runs out", "What", "Look at"], rows).or("At the present pace, nothing runs out."))
}

pub(super) async fn messages(visit: &Visit) -> Result<Page> {
    let list = List {
        title: "Messages",
        name: "messages",
        filters: &[Filter::Choice("severity", "Level", &["ERROR", "WARN", "INFO"])],
        heads: &MESSAGE_HEADS,
        empty: "Nothing needs attention.",
        ..List::default()
    };
    let section = list.section(visit, |message| message_row(visit, message)).await;
    Ok(Page::new("", "All messages").lead("A message goes when its cause goes.").section(section))
}
