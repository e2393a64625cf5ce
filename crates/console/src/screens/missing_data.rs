//! The sections about a statement's entries. An entry that holds `final` has the buttons that settle it.

use std::collections::BTreeMap;

use quartermaster_types::api::{
    AcceptedLoss, ClosingTask, Date, LossKind, MissingData, MissingReason, OpenEntry, Statement, UsageAdjustment,
    range_text,
};

use super::period_form::MAX_ROWS;
use crate::forms::{ActionId, Target, can_forget, remedy_buttons};
use crate::view::{Block, Cell, Section, Table};
use crate::visit::Visit;

/// Finds the buttons for the rows of a statement's lists.
pub(super) struct Buttons<'a> {
    visit: &'a Visit,
    statement: &'a Statement,
    by_slave: BTreeMap<(&'a str, Date), Vec<&'a OpenEntry>>,
}

impl<'a> Buttons<'a> {
    pub(super) fn new(visit: &'a Visit, statement: &'a Statement) -> Buttons<'a> {
        let mut by_slave: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for entry in &statement.entries {
            by_slave.entry((entry.slave.as_str(), entry.from)).or_default().push(entry);
        }
        Buttons { visit, statement, by_slave }
    }

    fn of(&self, slave: &str, from: Date, is_row: impl Fn(&OpenEntry) -> bool) -> Cell {
        let entry = self.by_slave.get(&(slave, from)).and_then(|entries| entries.iter().find(|entry| is_row(entry)));
        let period = (self.statement.from, self.statement.to);
        Cell::links(entry.map_or_default(|entry| remedy_buttons(self.visit, entry, period)))
    }

    /// Returns the buttons that settle refused usage, or that undo an adjustment or a correction.
    pub(super) fn of_adjustment(&self, one: &UsageAdjustment) -> Cell {
        match &one.slave {
            Some(slave) if one.late => {
                self.of(slave, one.day, |entry| entry.kind == LossKind::Refused && entry.pool == one.pool)
            }
            _ => adjustment_buttons(self.visit, one),
        }
    }
}

/// Lists the missing data of a period.
pub(super) fn section(buttons: &Buttons<'_>, entries: &[MissingData]) -> Option<Section> {
    let Buttons { visit, statement, .. } = *buttons;
    if entries.is_empty() {
        return None;
    }

    let rows = entries.iter().take(MAX_ROWS).map(|one| {
        let cause = one.cause();
        let buttons = buttons.of(&one.slave, one.from, |entry| one.holds_final && entry.cause == cause);
        let days = Cell::text(one.days()).note(if one.holds_final { "Not final until settled" } else { "" });
        let late =
            if one.reason == MissingReason::Missed { "Its script can still report them with --late." } else { "" };
        let slave = slave(visit, &one.slave, one.label.as_deref());
        vec![slave, pool(one.pool.as_deref()), days, Cell::text(&cause).note(late), buttons]
    });
    let table = Table::new(&["Slave", "Pool", "Days", "Cause", "Actions"], rows);

    let forget: &[_] = if statement.entries.iter().any(can_forget) { &[ActionId::ForgetSlaves] } else { &[] };
    let mut links = Target::new("", None, (statement.from, statement.to)).buttons(visit, forget);
    links.iter_mut().for_each(|link| "Forget retired slaves".clone_into(&mut link.label));
    Some(Section::new("Missing data").links(links).block(Block::Table(table)).blocks(truncation(entries.len())))
}

pub(super) fn overlaps(buttons: &Buttons<'_>) -> Option<Section> {
    let overlaps = &buttons.statement.possible_overlaps;
    let rows = overlaps.iter().take(MAX_ROWS).map(|one| {
        let (day, slave) = (Cell::text(one.day.to_string()), slave(buttons.visit, &one.slave, one.label.as_deref()));
        let buttons = buttons.of(&one.slave, one.day, |entry| entry.kind == LossKind::Overlap);
        vec![day, slave, pool(one.pool.as_deref()), Cell::bytes(one.bytes), buttons]
    });
    let table = Block::Table(Table::new(&["Day", "Slave", "Pool", "Volume", "Actions"], rows));
    (!overlaps.is_empty())
        .then(|| Section::new("Possibly counted twice").block(table).blocks(truncation(overlaps.len())))
}

pub(super) fn estimates(buttons: &Buttons<'_>) -> Option<Section> {
    let estimates = &buttons.statement.open_estimates;
    let rows = estimates.iter().take(MAX_ROWS).map(|one| {
        let slave = slave(buttons.visit, &one.slave, one.label.as_deref());
        let buttons =
            buttons.of(&one.slave, one.from, |entry| entry.kind == LossKind::Estimate && entry.pool == one.pool);
        vec![
            slave,
            pool(one.pool.as_deref()),
            Cell::text(range_text(one.from, one.to)),
            Cell::bytes(one.bytes),
            buttons,
        ]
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

/// Returns the buttons of an adjustment, a correction, or late usage whose slave is not known.
pub(super) fn adjustment_buttons(visit: &Visit, one: &UsageAdjustment) -> Cell {
    let actions: &[_] = match (one.late, &one.slave) {
        // Usage cannot be moved to no pool.
        (false, Some(_)) if one.moved && one.pool.is_some() => &[ActionId::UndoMove],
        (false, Some(_)) => &[ActionId::UndoCorrection],
        (false, None) => &[ActionId::UndoAdjustment],
        (true, _) if one.settle_with.is_some() => &[ActionId::AcceptPoolLosses],
        // Late usage that was counted consists of reports.
        (true, _) => &[],
    };
    let target = Target::new(one.slave.as_deref().unwrap_or_default(), one.pool.as_deref(), (one.day, one.day));
    let target = Target { index: one.index.as_deref(), bytes: one.moved.then_some(one.bytes), ..target };
    Cell::links(target.buttons(visit, actions))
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
