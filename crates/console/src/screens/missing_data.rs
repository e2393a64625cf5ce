//! The sections about a statement's entries, and the commands that settle them.

use quartermaster_types::api::{
    AcceptedLoss, ClosingTask, MissingData, OpenEstimate, PossibleOverlap, Statement, range_text,
};

use super::period_form::MAX_ROWS;
use crate::view::{Block, Cell, Section, Table};

pub(super) fn section(entries: &[MissingData]) -> Option<Section> {
    if entries.is_empty() {
        return None;
    }

    let rows = entries.iter().take(MAX_ROWS).map(|entry| {
        let days = Cell::text(entry.days()).note(if entry.holds_final { "Not final until settled" } else { "" });
        vec![slave(&entry.slave, entry.label.as_deref()), pool(entry.pool.as_deref()), days, Cell::text(entry.cause())]
    });
    let table = Table::new(&["Slave", "Pool", "Days", "Cause"], rows);
    Some(Section::new("Missing data").block(Block::Table(table)).blocks(truncation(entries.len())))
}

pub(super) fn overlaps(overlaps: &[PossibleOverlap]) -> Option<Section> {
    if overlaps.is_empty() {
        return None;
    }

    let rows = overlaps.iter().take(MAX_ROWS).map(|overlap| {
        let day = Cell::text(overlap.day.to_string());
        let slave = slave(&overlap.slave, overlap.label.as_deref());
        vec![day, slave, pool(overlap.pool.as_deref()), Cell::bytes(overlap.bytes)]
    });
    let table = Table::new(&["Day", "Slave", "Pool", "Volume"], rows);
    Some(Section::new("Possibly counted twice").block(Block::Table(table)).blocks(truncation(overlaps.len())))
}

pub(super) fn estimates(estimates: &[OpenEstimate]) -> Option<Section> {
    let rows = estimates.iter().take(MAX_ROWS).map(|one| {
        let days = Cell::text(range_text(one.from, one.to));
        vec![slave(&one.slave, one.label.as_deref()), pool(one.pool.as_deref()), days, Cell::bytes(one.bytes)]
    });
    let table = Block::Table(Table::new(&["Slave", "Pool", "Days", "Volume"], rows));
    (!estimates.is_empty()).then(|| Section::new("Still estimated").block(table).blocks(truncation(estimates.len())))
}

pub(super) fn accepted(losses: &[AcceptedLoss]) -> Option<Section> {
    let rows = losses.iter().take(MAX_ROWS).map(|one| {
        let (days, reason) = (Cell::text(range_text(one.from, one.to)), Cell::text(&one.reason).note(&one.cause));
        vec![slave(&one.slave, one.label.as_deref()), pool(one.pool.as_deref()), days, reason]
    });
    let table = Block::Table(Table::new(&["Slave", "Pool", "Days", "Reason"], rows));
    (!losses.is_empty()).then(|| Section::new("Accepted").block(table).blocks(truncation(losses.len())))
}

pub(super) fn tasks(tasks: &[ClosingTask]) -> Option<Section> {
    let blocks = tasks.iter().flat_map(|task| {
        let command = |command: Option<&str>| command.map_or_else(|| Cell::text(""), Cell::code);
        let rows = task.steps.iter().map(|step| vec![Cell::text(&step.text), command(step.command.as_deref())]);
        [Block::text(task.problem.clone()), Block::Table(Table::new(&["Step", "Command"], rows))]
    });
    (!tasks.is_empty()).then(|| Section::new("To make this statement final").blocks(blocks))
}

/// Shows the id below a label, because commands use the id.
fn slave(id: &str, label: Option<&str>) -> Cell {
    label.map_or_else(|| Cell::text(id), |label| Cell::text(label).note(id))
}

fn pool(name: Option<&str>) -> Cell {
    Cell::text(name.unwrap_or(Statement::NO_POOL))
}

fn truncation(count: usize) -> Option<Block> {
    (count > MAX_ROWS).then(|| Block::text(format!("Only {MAX_ROWS} of {count} entries are shown.")))
}
