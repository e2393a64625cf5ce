//! The sections about a statement's entries. An entry that holds `final` has the buttons that settle it.

use quartermaster_types::api::{
    AcceptedLoss, ClosingTask, Date, MissingData, MissingReason, OpenEstimate, PossibleOverlap, Statement,
    UsageAdjustment, range_text,
};

use super::period_form::MAX_ROWS;
use crate::forms::{ActionId, Target, can_forget};
use crate::view::{Block, Cell, Section, Table};
use crate::visit::Visit;

/// Lists the missing data of a period.
pub(super) fn section(visit: &Visit, entries: &[MissingData], period: (Date, Date)) -> Option<Section> {
    if entries.is_empty() {
        return None;
    }

    let forget = |slave| Target::new(slave, None, period).buttons(visit, &[ActionId::ForgetSlaves]);
    let rows = entries.iter().take(MAX_ROWS).map(|entry| {
        let target = Target::new(&entry.slave, entry.pool.as_deref(), (entry.from, entry.to));
        let mut buttons = Vec::new();
        if entry.holds_final {
            buttons.extend(can_forget(visit, entry).then(|| forget(&entry.slave)).into_iter().flatten());
            buttons.extend(
                target.buttons(visit, &[repair(visit, entry.from, ActionId::CorrectDay), ActionId::AcceptLoss]),
            );
        }

        let days = Cell::text(entry.days()).note(if entry.holds_final { "Not final until settled" } else { "" });
        let late =
            if entry.reason == MissingReason::Missed { "Its script can still report them with --late." } else { "" };
        let slave = slave(visit, &entry.slave, entry.label.as_deref());
        vec![slave, pool(entry.pool.as_deref()), days, Cell::text(entry.cause()).note(late), Cell::links(buttons)]
    });
    let table = Table::new(&["Slave", "Pool", "Days", "Cause", "Actions"], rows);

    let mut links = if entries.iter().any(|entry| can_forget(visit, entry)) { forget("") } else { Vec::new() };
    links.iter_mut().for_each(|link| "Forget retired slaves".clone_into(&mut link.label));
    Some(Section::new("Missing data").links(links).block(Block::Table(table)).blocks(truncation(entries.len())))
}

pub(super) fn overlaps(visit: &Visit, overlaps: &[PossibleOverlap]) -> Option<Section> {
    let rows = overlaps.iter().take(MAX_ROWS).map(|one| {
        let target = Target::new(&one.slave, one.pool.as_deref(), (one.day, one.day));
        let buttons = target.buttons(visit, &[repair(visit, one.day, ActionId::CorrectDay), ActionId::AcceptLoss]);
        let (day, slave) = (Cell::text(one.day.to_string()), slave(visit, &one.slave, one.label.as_deref()));
        vec![day, slave, pool(one.pool.as_deref()), Cell::bytes(one.bytes), Cell::links(buttons)]
    });
    let table = Block::Table(Table::new(&["Day", "Slave", "Pool", "Volume", "Actions"], rows));
    (!overlaps.is_empty())
        .then(|| Section::new("Possibly counted twice").block(table).blocks(truncation(overlaps.len())))
}

pub(super) fn estimates(visit: &Visit, estimates: &[OpenEstimate]) -> Option<Section> {
    let rows = estimates.iter().take(MAX_ROWS).map(|one| {
        let target = Target::new(&one.slave, one.pool.as_deref(), (one.from, one.to));
        let buttons = target.buttons(visit, &[ActionId::DropEstimate, ActionId::AcceptLoss]);
        let (slave, days) = (slave(visit, &one.slave, one.label.as_deref()), Cell::text(range_text(one.from, one.to)));
        vec![slave, pool(one.pool.as_deref()), days, Cell::bytes(one.bytes), Cell::links(buttons)]
    });
    let table = Block::Table(Table::new(&["Slave", "Pool", "Days", "Volume", "Actions"], rows));
    (!estimates.is_empty()).then(|| Section::new("Still estimated").block(table).blocks(truncation(estimates.len())))
}

pub(super) fn accepted(visit: &Visit, losses: &[AcceptedLoss]) -> Option<Section> {
    let rows = losses.iter().take(MAX_ROWS).map(|one| {
        let buttons = Target::new(&one.slave, None, (one.from, one.to)).buttons(visit, &[ActionId::ReopenLoss]);
        let (days, reason) = (Cell::text(range_text(one.from, one.to)), Cell::text(&one.reason).note(&one.cause));
        vec![
            slave(visit, &one.slave, one.label.as_deref()),
            pool(one.pool.as_deref()),
            days,
            reason,
            Cell::links(buttons),
        ]
    });
    let table = Block::Table(Table::new(&["Slave", "Pool", "Days", "Reason", "Actions"], rows));
    (!losses.is_empty()).then(|| Section::new("Accepted").block(table).blocks(truncation(losses.len())))
}

/// Returns the buttons that undo an adjustment or a correction, or settle refused usage.
pub(super) fn adjustment_buttons(visit: &Visit, one: &UsageAdjustment) -> Cell {
    let actions = match (one.late, one.settle_with.is_some(), &one.slave) {
        (false, _, Some(_)) => vec![ActionId::UndoCorrection],
        (false, _, None) => vec![ActionId::UndoAdjustment],
        (true, true, Some(_)) => vec![repair(visit, one.day, ActionId::AddRefusedUsage), ActionId::AcceptLoss],
        (true, true, None) => vec![ActionId::AcceptPoolLosses],
        // Late usage that was counted consists of reports.
        (true, false, _) => Vec::new(),
    };
    let target = Target::new(one.slave.as_deref().unwrap_or_default(), one.pool.as_deref(), (one.day, one.day));
    Cell::links(Target { index: one.index.as_deref(), ..target }.buttons(visit, &actions))
}

/// Returns the action that changes a slave's day, for as long as the cluster keeps it.
fn repair(visit: &Visit, day: Date, of_slave: ActionId) -> ActionId {
    if visit.keeps_slaves_on(day) { of_slave } else { ActionId::AdjustPool }
}

pub(super) fn tasks(tasks: &[ClosingTask]) -> Option<Section> {
    let blocks = tasks.iter().flat_map(|task| {
        let command = |command: Option<&str>| command.map_or_else(|| Cell::text(""), Cell::code);
        let rows = task.steps.iter().map(|step| vec![Cell::text(&step.text), command(step.command.as_deref())]);
        [Block::text(task.problem.clone()), Block::Table(Table::new(&["Step", "Command"], rows))]
    });
    (!tasks.is_empty())
        .then(|| Section::new("To make this statement final on the command line").blocks(blocks).collapsed())
}

/// Shows the id below a label, because commands use the id.
fn slave(visit: &Visit, id: &str, label: Option<&str>) -> Cell {
    visit.slave(id, label).note(if label.is_some() { id } else { "" })
}

fn pool(name: Option<&str>) -> Cell {
    Cell::text(name.unwrap_or(Statement::NO_POOL))
}

fn truncation(count: usize) -> Option<Block> {
    (count > MAX_ROWS).then(|| Block::text(format!("Only {MAX_ROWS} of {count} entries are shown.")))
}
