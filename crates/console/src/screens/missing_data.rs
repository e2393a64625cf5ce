//! The sections about usage that is missing, or may have been counted twice.

use quartermaster_types::api::{MissingData, PossibleOverlap, Statement};

use super::period_form::MAX_ROWS;
use crate::view::{Block, Cell, Section, Table};

pub(super) fn section(entries: &[MissingData]) -> Option<Section> {
    if entries.is_empty() {
        return None;
    }

    let rows = entries.iter().take(MAX_ROWS).map(|entry| {
        let days = Cell::text(entry.days()).note(if entry.holds_final { "Not final until settled" } else { "" });
        let cause = Cell::text(entry.cause()).note(remedy(entry.settle_with.as_deref()));
        vec![Cell::text(&entry.slave), pool(entry.pool.as_deref()), days, cause]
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
        let slave = Cell::text(&overlap.slave).note(remedy(overlap.settle_with.as_deref()));
        vec![day, slave, pool(overlap.pool.as_deref()), Cell::bytes(overlap.bytes)]
    });
    let table = Table::new(&["Day", "Slave", "Pool", "Volume"], rows);
    Some(Section::new("Possibly counted twice").block(Block::Table(table)).blocks(truncation(overlaps.len())))
}

/// Returns the note that names the command which settles an entry.
pub(super) fn remedy(command: Option<&str>) -> String {
    command.map(|command| format!("To accept this: {command}")).unwrap_or_default()
}

fn pool(name: Option<&str>) -> Cell {
    Cell::text(name.unwrap_or(Statement::NO_POOL))
}

fn truncation(count: usize) -> Option<Block> {
    (count > MAX_ROWS).then(|| Block::text(format!("Only {MAX_ROWS} of {count} entries are shown.")))
}
