//! Pools and slaves: who is over, and who belongs where?

use serde_json::Value;

use super::usage;
use crate::console::api::{Fields as _, Result, plain};
use crate::console::list::{Filter, List, SEARCH};
use crate::console::url::Url;
use crate::console::view::{Block, Cell, Page, Section, Table, Tone};
use crate::console::visit::Visit;

/// Most stacks on a page.
const STACKS: usize = 1_000;
/// Most days of a window that get a box.
const BOXES: u16 = 60;

pub(super) async fn screen(visit: &Visit) -> Result<Page> {
    let stacks = stacks(visit).await?;
    let rows = stacks.list("items").iter().filter(|stack| stack["active"] == true).map(|stack| {
        let pools = visit.page("pools").with("pools.stack", stack.text("id"));
        vec![
            Cell::text(stack.text("id")).note(stack.text("group")),
            used(stack),
            Cell::text(format!("{} warnings in {} days", stack.number("max_violations"), stack.number("window_days"))),
            Cell::number(stack.list("pools").len() as u64).link(pools),
        ]
    });
    let table =
        Table::new(&["Stack", "Used today", "Violation at", "Pools"], rows).or("The active group has no license.");
    let pools = List {
        title: "Pools",
        name: "pools",
        filters: &[SEARCH, Filter::Typed("stack", "Stack", "text"), Filter::Choice("sort", "Show", &["fullest"])],
        heads: &["Pool", "State", "Used today", "Days over", "Slaves"],
        empty: "The first license brings one pool that takes everybody.",
        ..List::default()
    };
    let pools = pools.section(visit, |pool| {
        let name = pool.text("name");
        let slaves = Cell::number(pool.number("slave_count")).link(visit.page("pool").with("name", name));
        vec![
            visit.named("pool", name).note(pool.text("stack")),
            state(pool),
            used(pool),
            window(visit, &stacks, pool),
            slaves,
        ]
    });
    Ok(Page::new("pools", "Pools and slaves")
        .links(visit.actions(&["create-pool"], ""))
        .section(Section::new("Active stacks").block(table))
        .section(pools.await)
        .section(slaves(visit, "").await))
}

pub(super) async fn pool(visit: &Visit) -> Result<Page> {
    let pool = visit.api.get(Url::api("pools").join(visit.name()?)).await?;
    let name = pool.text("name");
    let tiles = [
        ("State", state(&pool).note(format!("Stack {}", pool.text("stack")))),
        ("Used today", used(&pool)),
        ("Days over", window(visit, &stacks(visit).await?, &pool)),
        (
            "Slaves",
            Cell::number(pool.number("slave_count")).note(format!("{} in violation", pool.number("violating_slaves"))),
        ),
    ];
    Ok(Page::new("pools", name)
        .lead(pool.text("description"))
        .links(visit.history(name))
        .links(visit.actions(if pool["fixed"] == true { &[] } else { &["edit-pool", "delete-pool"] }, name))
        .section(Section::new("").block(Block::tiles(tiles)))
        .section(Section::new("Last 30 days").block(usage::of_one(visit, "pool", name).await))
        .section(slaves(visit, name).await))
}

pub(super) async fn slave(visit: &Visit) -> Result<Page> {
    let slave = visit.api.get(Url::api("slaves").join(visit.name()?)).await?;
    let id = slave.text("slave");
    let features = slave["features"].as_object().into_iter().flatten();
    let off: Vec<&str> = features.filter(|(_, is_on)| **is_on == false).map(|(name, _)| name.as_str()).collect();
    let facts = [
        ("GUID", Cell::code(id)),
        ("State", slave_state(&slave)),
        ("Pool", visit.named("pool", slave.text("pool"))),
        ("Used today", Cell::bytes(slave.number("used_bytes"))),
        ("Not allowed today", Cell::bytes(slave.number("disallowed_bytes"))),
        ("Warnings", Cell::number(slave.number("warning_count")).note(plain(&slave["warning_days"]))),
        ("First report", visit.clock.time(slave.text("first_report"))),
        ("Last report", visit.clock.relative(slave.text("last_report"))),
        ("Features that are off", Cell::text(off.join(", "))),
    ];
    Ok(Page::new("pools", slave.text("label"))
        .links(visit.history(id))
        .links(visit.actions(&["move-slave", "label-slave", "forget-slave"], id))
        .section(Section::new("Slave").half().block(Block::facts(facts)))
        .section(Section::new("Last 30 days").half().block(usage::of_one(visit, "slave", id).await)))
}

/// The slaves of a pool, or all.
async fn slaves(visit: &Visit, pool: &str) -> Section {
    let list = List {
        title: "Slaves",
        name: "slaves",
        only: &[("pool", pool)],
        filters: &[SEARCH, Filter::Choice("state", "State", &["active", "silent", "orphan", "violating"])],
        heads: &["Slave", "State", "Pool", "Used today", "Warnings", "Last report"],
        empty: "Slaves appear with their first report.",
    };
    let row = |slave: &Value| {
        let (id, label) = (slave.text("slave"), slave.text("label"));
        vec![
            Cell::text(label).link(visit.page("slave").with("name", id)).note(id),
            slave_state(slave),
            visit.named("pool", slave.text("pool")),
            Cell::bytes(slave.number("used_bytes")),
            Cell::number(slave.number("warning_count")),
            visit.clock.relative(slave.text("last_report")),
        ]
    };
    list.section(visit, row).await
}

pub(super) async fn stacks(visit: &Visit) -> Result<Value> {
    visit.api.get(Url::api("stacks").with("limit", STACKS)).await
}

/// What a pool or a stack has used of its quota.
pub(super) fn used(of: &Value) -> Cell {
    Cell::volume(of.number("used_bytes"), of["effective_quota_bytes"].as_u64().unwrap_or(of.number("quota_bytes")))
}

fn state(pool: &Value) -> Cell {
    if pool["active"] == false {
        Cell::badge(Tone::Info, "not active")
    } else if pool["in_violation"] == true {
        Cell::badge(Tone::Bad, "in violation")
    } else if pool.number("used_bytes") > pool.number("effective_quota_bytes") {
        Cell::badge(Tone::Warning, "over quota")
    } else {
        Cell::badge(Tone::Good, "within quota")
    }
}

fn slave_state(slave: &Value) -> Cell {
    match slave.text("state") {
        "active" => Cell::badge(Tone::Good, "active"),
        "violating" => Cell::badge(Tone::Bad, "violating"),
        "orphan" => Cell::badge(Tone::Warning, "orphan").note("In no pool"),
        other => Cell::badge(Tone::Warning, other),
    }
}

/// A box for each day of the window in which a pool's warnings count.
fn window(visit: &Visit, stacks: &Value, pool: &Value) -> Cell {
    let stack = stacks.list("items").iter().find(|stack| stack["id"] == pool["stack"]).unwrap_or(&Value::Null);
    let days = stack.number("window_days");
    let boxes = (1..=u16::try_from(days).unwrap_or(BOXES).min(BOXES)).rev().map(|ago| {
        let day = visit.clock.days_ago(ago).to_string();
        let is_over = pool.list("warning_days").iter().any(|over| *over == day);
        (day, is_over)
    });
    Cell::days(&format!("{} in {days} days", pool.number("warning_count")), boxes.collect())
}
