//! The Pools screen and the pages of a single pool or slave.
//!
//! A `fixed` pool cannot be edited or deleted.

use quartermaster_core::domain::account::user::Right;
use quartermaster_types::api::{self as api, GateState, Pool, PoolFilter, QuotaState, Slave, SlaveState, Stack, Topic};
use quartermaster_types::quantity;

use super::{own_items, top, usage};
use crate::api::Result;
use crate::forms::{ActionId, Target};
use crate::list::{Filter, List, SEARCH, first_pages};
use crate::url::Url;
use crate::view::{Block, Cell, Control, Form, Input, Link, Notice, Page, Section, Table, Tone, joined};
use crate::visit::Visit;

/// Maximum number of stacks on a page.
const MAX_STACKS: usize = 1_000;
/// Maximum number of days that are drawn as boxes.
const MAX_BOXES: u16 = 60;
/// Maximum number of slaves and patterns that a pool's page shows.
const MAX_ENTRIES: usize = 20;
const NO_REPORTS: &str =
    "No slave has reported to this pool yet. A pool matches the exact id of a slave, not its label.";

pub(super) async fn screen(visit: &Visit) -> Result<Page> {
    let stacks = stacks(visit).await?;
    let pools = pool_list(visit, &stacks).await;
    let slaves = slaves(visit, "").await;
    let stack_items = match visit.param("pools.stack") {
        "" => None,
        stack => own_items::of(visit, Topic::Stack, &[stack]).await,
    };

    Ok(Page::new("pools", "Pools and slaves")
        .actions(visit.actions(&[ActionId::CreatePool], ""))
        .section(stack_items)
        .section(visit.may(Right::View).then(|| active_stacks(visit, &stacks)))
        // One search box serves both lists. It appears whenever either list shows its own filter form.
        .section((pools.has_form() || slaves.has_form()).then(|| search(visit)))
        .section(pools)
        .section(slaves))
}

fn active_stacks(visit: &Visit, stacks: &[Stack]) -> Section {
    let rows = stacks.iter().filter(|stack| stack.active).map(|stack| {
        let pools = visit.page("pools").with("pools.stack", &stack.id);
        vec![
            Cell::text(&stack.id).note(&stack.group),
            Cell::volume(stack.adjusted_bytes.unwrap_or(stack.used_bytes), stack.quota_bytes)
                .reported(stack.adjusted_bytes.map(|_| stack.used_bytes)),
            unallocated(stack),
            Cell::text(format!("{} warnings in {} days", stack.max_violations, stack.window_days)),
            Cell::number(stack.pools.len() as u64).link(pools),
        ]
    });
    let table = Table::new(&["Stack", "Used today", "Unallocated", "Violation after", "Pools"], rows)
        .or("No active license grants volume.");
    Section::new("Active stacks").block(table)
}

async fn pool_list(visit: &Visit, stacks: &[Stack]) -> Section {
    let list = List {
        title: "Pools",
        name: "pools",
        filters: &[
            Filter::PageSearch,
            Filter::Choice("state", "State", PoolFilter::WORDS),
            Filter::Typed("stack", "Stack", "text"),
        ],
        heads: &["Pool", "State", "Used today", "Days over", "Slaves", "Owner"],
        empty: "No pools yet. Installing the first license creates a pool for all slaves.",
        sorted_by: "-Used today",
        default_order: "fullest",
        ..List::default()
    };

    let row = |pool: &Pool| {
        vec![
            visit.named("pool", &pool.name).note(&pool.stack),
            state(pool),
            used(visit, pool),
            warning_window(visit, stacks, pool),
            Cell::number(pool.slave_count).link(visit.page("slaves").with("name", &pool.name)),
            Cell::text(pool.owner.as_deref().unwrap_or_default()),
        ]
    };
    list.section(visit, row).await
}

fn search(visit: &Visit) -> Section {
    let input = Input::new("search", "Search pools and slaves", Control::Line("search")).value(visit.param("search"));
    Section::new("").block(Form::get(first_pages(visit.here()), vec![input], "Search"))
}

fn unallocated(stack: &Stack) -> Cell {
    stack.unallocated_bytes.map_or_else(|| Cell::figure("unknown"), Cell::quota)
}

pub(super) async fn pool(visit: &Visit) -> Result<Page> {
    let pool: Pool = visit.api.get(Url::api("pools").join(visit.name()?)).await?;
    let name = &pool.name;
    let owner = pool.owner.as_ref().map_or_default(|owner| format!(", owned by {owner}"));
    let literals_notice = (!pool.literal_slaves.is_empty()).then(|| {
        Notice::new(Tone::Warning, format!("These names are not patterns: {}.", joined(&pool.literal_slaves)))
            .more("They were entered before the cluster supported patterns. Enter them again to make them patterns.")
    });

    let stacks = stacks(visit).await?;
    let stack = stacks.iter().find(|stack| stack.id == pool.stack);
    let unallocated_tile =
        stack.map(|stack| ("Unallocated", unallocated(stack).note(format!("In stack {}", stack.id))));
    let tiles = [
        ("State", state(&pool).note(format!("Stack {}{owner}", pool.stack))),
        ("Used today", used(visit, &pool)),
        ("Days over", warning_window(visit, &stacks, &pool)),
        ("Slaves", Cell::number(pool.slave_count).note(format!("{} in violation", pool.violating_slaves))),
    ];

    let usage_link = visit
        .may(Right::View)
        .then(|| Link::new("Other periods and CSV", visit.page("usage").with("pool", name).with("by", "sourcetype")));
    let largest = async |by| top::section(visit, by, name, visit.param("day")).await.half();
    let top_slaves = largest("slave").await;
    let top_sourcetypes = largest("sourcetype").await;
    let (chart, corrections) = usage::of_pool(visit, name).await;

    Ok(Page::new("pools", name)
        .lead(&pool.description)
        .notice(literals_notice)
        .links(visit.history(name))
        .actions(visit.actions(if pool.fixed { &[] } else { &[ActionId::EditPool] }, name))
        .actions(visit.actions(gate_actions(&pool), name))
        .actions(visit.actions(if pool.fixed { &[] } else { &[ActionId::DeletePool] }, name))
        .section(own_items::of(visit, Topic::Pool, &[name]).await)
        .section(Section::new("").block(Block::tiles(tiles.into_iter().chain(unallocated_tile))))
        .section(chart.links(usage_link))
        .section(corrections)
        .section(top::days(visit, &pool.warning_days))
        .section(top_slaves)
        .section(top_sourcetypes)
        .section(entries(visit, &pool)))
}

pub(super) async fn slaves_of_pool(visit: &Visit) -> Result<Page> {
    let pool: Pool = visit.api.get(Url::api("pools").join(visit.name()?)).await?;
    let list = slaves(visit, &pool.name).await;
    Ok(Page::new("pools", &format!("Slaves of {}", pool.name))
        .links([Link::new("Back to the pool", visit.page("pool").with("name", &pool.name))])
        .actions(move_slaves(visit, &pool))
        .section(list))
}

fn move_slaves(visit: &Visit, pool: &Pool) -> Vec<Link> {
    visit.actions(if pool.fixed { &[] } else { &[ActionId::MoveSlaves] }, &pool.name)
}

/// Shows the slaves and patterns that a pool lists, which need not match any slave yet.
fn entries(visit: &Visit, pool: &Pool) -> Section {
    let section = Section::new("Slaves and patterns")
        .links([Link::new("All slaves", visit.page("slaves").with("name", &pool.name))])
        .links(move_slaves(visit, pool));
    if pool.slaves.is_empty() {
        return section.block(Block::Empty("This pool lists no slaves."));
    }

    let mut names: Vec<&String> = pool.slaves.iter().map(|id| pool.slave_labels.get(id).unwrap_or(id)).collect();
    names.sort_unstable();
    let mut text = joined(names.into_iter().take(MAX_ENTRIES));
    if pool.slaves.len() > MAX_ENTRIES {
        text += &format!(" and {} more", pool.slaves.len() - MAX_ENTRIES);
    }
    section.block(Block::text(text)).blocks((pool.slave_count == 0).then_some(Block::Empty(NO_REPORTS)))
}

pub(super) async fn slave(visit: &Visit) -> Result<Page> {
    let slave: Slave = visit.api.get(Url::api("slaves").join(visit.name()?)).await?;
    let id = &slave.slave;

    let disabled_features = slave.features.iter().filter(|(_, is_on)| !**is_on).map(|(name, _)| name);
    let facts = [
        ("Id", Cell::code(id)),
        ("State", slave_state(&slave)),
        ("Pool", visit.named("pool", slave.pool.as_deref().unwrap_or_default())),
        ("Used today", slave_used(&slave)),
        ("Disallowed today", Cell::bytes(slave.disallowed_bytes)),
        ("Warnings", Cell::number(slave.warning_count).note(joined(&slave.warning_days))),
        ("First report", visit.clock.time(slave.first_report)),
        ("Last report", visit.clock.relative(slave.last_report)),
        ("Disabled features", Cell::names(disabled_features)),
    ];

    let (chart, corrections) = usage::of_slave(visit, id).await;
    let yesterday = visit.clock.days_ago(1);
    let mut repairs = Target::new(id, None, (yesterday, yesterday)).buttons(visit, &[ActionId::CorrectDay]);
    repairs.iter_mut().for_each(|link| "Correct a day".clone_into(&mut link.label));
    repairs.extend(Target::new(id, None, (yesterday, yesterday)).buttons(visit, &[ActionId::MoveUsage]));
    Ok(Page::new("pools", &slave.label)
        .links(visit.history(id))
        .actions(visit.actions(&[ActionId::MoveSlave, ActionId::LabelSlave, ActionId::ForgetSlave], id))
        .section(own_items::of_slave(visit, &slave).await)
        .section(Section::new("Slave").half().block(Block::facts(facts)).links(repairs))
        .section(chart.half())
        .section(corrections))
}

/// Lists the slaves of one pool, or all slaves if `pool` is empty.
async fn slaves(visit: &Visit, pool: &str) -> Section {
    let list = List {
        title: "Slaves",
        name: "slaves",
        fixed_params: &[("pool", pool)],
        filters: &[
            if pool.is_empty() { Filter::PageSearch } else { SEARCH },
            Filter::Choice("state", "State", SlaveState::WORDS),
        ],
        heads: &["Slave", "State", "Pool", "Used today", "Warnings", "Last report"],
        empty: if pool.is_empty() { "No slaves yet. A slave appears after its first report." } else { NO_REPORTS },
        orders: &[("Slave", "label"), ("Used today", "used"), ("Warnings", "warnings"), ("Last report", "last_report")],
        sorted_by: "-Used today",
        ..List::default()
    };

    let row = |slave: &Slave| {
        vec![
            visit.slave(&slave.slave, Some(&slave.label)),
            slave_state(slave),
            visit.named("pool", slave.pool.as_deref().unwrap_or_default()),
            slave_used(slave),
            Cell::number(slave.warning_count),
            visit.clock.relative(slave.last_report),
        ]
    };
    list.section(visit, row).await
}

/// Returns the stacks, or none for a user who sees only the pools that they own.
pub(super) async fn stacks(visit: &Visit) -> Result<Vec<Stack>> {
    if !visit.may(Right::View) && !visit.identity.pools.is_empty() {
        return Ok(Vec::new());
    }
    Ok(visit.api.get::<api::Page<Stack>>(Url::api("stacks").with("limit", MAX_STACKS)).await?.items)
}

/// Shows a pool's billed usage against its quota, and what that means for its gate.
pub(super) fn used(visit: &Visit, pool: &Pool) -> Cell {
    let used = Cell::volume(pool.adjusted_bytes.unwrap_or(pool.used_bytes), pool.effective_quota_bytes);
    let reported = pool.adjusted_bytes.map(|_| format!("Reported: {}", quantity::human(pool.used_bytes)));
    let gate = pool.gate.and_then(|gate| gate.summary(|time| visit.clock.minute(time)));
    let notes: Vec<String> = reported.into_iter().chain(gate.map(|summary| format!("Gate: {summary}"))).collect();
    if notes.is_empty() { used } else { used.note(notes.join(". ")) }
}

fn slave_used(slave: &Slave) -> Cell {
    Cell::bytes(slave.adjusted_bytes.unwrap_or(slave.used_bytes))
        .reported(slave.adjusted_bytes.and(Some(slave.used_bytes)))
}

/// Returns the actions for a pool's gate. Only a pool with a budget has any.
fn gate_actions(pool: &Pool) -> &'static [ActionId] {
    match pool.gate.filter(|gate| gate.budget_bytes.is_some()) {
        Some(gate) if gate.open_until.is_some() => &[ActionId::EditGate, ActionId::OpenGate, ActionId::CancelOpening],
        Some(_) => &[ActionId::EditGate, ActionId::OpenGate],
        None => &[],
    }
}

fn state(pool: &Pool) -> Cell {
    if pool.gate.is_some_and(|gate| gate.state == Some(GateState::Closed)) {
        return Cell::badge(Tone::Bad, if pool.in_violation { "in violation, closed" } else { "closed" });
    }

    let counted = pool.counted_bytes.map(|bytes| QuotaState::of(bytes, pool.effective_quota_bytes));
    match (pool.active, pool.in_violation, counted.or(pool.state)) {
        (false, _, Some(QuotaState::Over)) => Cell::badge(Tone::Warning, "inactive, over quota"),
        (false, ..) => Cell::badge(Tone::Info, "inactive"),
        (_, true, Some(QuotaState::Over)) => Cell::badge(Tone::Bad, "in violation, over quota"),
        (_, true, _) => Cell::badge(Tone::Bad, "in violation"),
        (.., Some(QuotaState::Over)) => Cell::badge(Tone::Warning, "over quota"),
        (.., Some(QuotaState::Near)) => Cell::badge(Tone::Warning, "near quota"),
        _ => Cell::badge(Tone::Good, "within quota"),
    }
}

fn slave_state(slave: &Slave) -> Cell {
    match slave.state {
        SlaveState::Active => Cell::badge(Tone::Good, "active"),
        SlaveState::Violating => Cell::badge(Tone::Bad, "violating"),
        SlaveState::Orphan => Cell::badge(Tone::Warning, "orphan").note("Not in any pool"),
        other => Cell::badge(Tone::Warning, other.as_str()),
    }
}

/// Shows a box for each day of the window in which a pool's warnings count, oldest first.
fn warning_window(visit: &Visit, stacks: &[Stack], pool: &Pool) -> Cell {
    let Some(days) = stacks.iter().find(|stack| stack.id == pool.stack).map(|stack| stack.window_days) else {
        return Cell::number(pool.warning_count);
    };

    let box_count = u16::try_from(days).unwrap_or(MAX_BOXES).min(MAX_BOXES);
    let boxes = (1..=box_count).rev().map(|ago| {
        let day = visit.clock.days_ago(ago);
        (day.to_string(), pool.warning_days.contains(&day))
    });
    Cell::days(&format!("{} in {days} days", pool.warning_count), boxes.collect())
}
