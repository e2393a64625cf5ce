//! The tables of usage that is missing, or may have been counted twice.

use std::collections::BTreeSet;

use quartermaster_client::types::{MissingData, PossibleOverlap, Statement};
use quartermaster_types::quantity::human;

use crate::print::{Kind, format_cell, grid, plain};

/// Maximum number of commands below a statement.
const MAX_COMMANDS: usize = 20;

pub(super) fn table(entries: &[MissingData]) -> String {
    let row = |entry: &MissingData| {
        let holds_final = format_cell(entry.holds_final, Kind::Plain);
        vec![plain(&entry.slave), pool(entry.pool.as_deref()), entry.days(), holds_final, plain(&entry.cause())]
    };
    grid(&["SLAVE", "POOL", "MISSING DATA", "HOLDS FINAL", "CAUSE"], entries.iter().map(row).collect(), &[])
}

pub(super) fn overlaps(overlaps: &[PossibleOverlap]) -> String {
    let row = |overlap: &PossibleOverlap| {
        vec![overlap.day.to_string(), plain(&overlap.slave), pool(overlap.pool.as_deref()), human(overlap.bytes)]
    };
    grid(&["DAY", "SLAVE", "POOL", "POSSIBLY COUNTED TWICE"], overlaps.iter().map(row).collect(), &[3])
}

/// Lists the commands that settle a statement's entries. They are no column, because a narrow terminal would cut it.
pub(super) fn commands(statement: &Statement) -> String {
    let refused = statement.excluded_adjustments.iter().map(|one| &one.settle_with);
    let overlaps = statement.possible_overlaps.iter().map(|one| &one.settle_with);
    let all = refused.chain(overlaps).chain(statement.missing_data.iter().map(|one| &one.settle_with)).flatten();
    let mut seen = BTreeSet::new();
    let commands: Vec<&String> = all.filter(|command| seen.insert(*command)).collect();
    if commands.is_empty() {
        return String::new();
    }

    let mut lines = vec!["Correct a figure with `usage adjust --slave`, or accept it as it is:".to_owned()];
    lines.extend(commands.iter().take(MAX_COMMANDS).map(|command| format!("  {}", plain(command))));
    if commands.len() > MAX_COMMANDS {
        lines.push(format!("  and {} more, which -o json lists", commands.len() - MAX_COMMANDS));
    }
    lines.join("\n") + "\n"
}

fn pool(name: Option<&str>) -> String {
    plain(name.unwrap_or(Statement::NO_POOL))
}
