//! The tables of a statement's entries, and the commands that settle them.

use quartermaster_client::types::{
    AcceptedLoss, ClosingTask, MissingData, OpenEstimate, PossibleOverlap, Statement, range_text,
};
use quartermaster_types::quantity::human;

use crate::print::{Kind, format_cell, grid, plain};

pub(super) fn table(entries: &[MissingData]) -> String {
    let row = |entry: &MissingData| {
        let holds_final = format_cell(entry.holds_final, Kind::Plain);
        let slave = slave(&entry.slave, entry.label.as_deref());
        vec![slave, pool(entry.pool.as_deref()), entry.days(), holds_final, plain(&entry.cause())]
    };
    grid(&["SLAVE", "POOL", "MISSING DATA", "HOLDS FINAL", "CAUSE"], entries.iter().map(row).collect(), &[])
}

pub(super) fn overlaps(overlaps: &[PossibleOverlap]) -> String {
    let row = |overlap: &PossibleOverlap| {
        let slave = slave(&overlap.slave, overlap.label.as_deref());
        vec![overlap.day.to_string(), slave, pool(overlap.pool.as_deref()), human(overlap.bytes)]
    };
    grid(&["DAY", "SLAVE", "POOL", "POSSIBLY COUNTED TWICE"], overlaps.iter().map(row).collect(), &[3])
}

pub(super) fn estimates(estimates: &[OpenEstimate]) -> String {
    let row = |one: &OpenEstimate| {
        let slave = slave(&one.slave, one.label.as_deref());
        vec![slave, pool(one.pool.as_deref()), range_text(one.from, one.to), human(one.bytes)]
    };
    grid(&["SLAVE", "POOL", "DAYS", "STILL ESTIMATED"], estimates.iter().map(row).collect(), &[3])
}

pub(super) fn accepted(losses: &[AcceptedLoss]) -> String {
    let row = |one: &AcceptedLoss| {
        let slave = slave(&one.slave, one.label.as_deref());
        vec![slave, pool(one.pool.as_deref()), range_text(one.from, one.to), plain(&one.reason), plain(&one.cause)]
    };
    grid(&["SLAVE", "POOL", "ACCEPTED", "REASON", "CAUSE"], losses.iter().map(row).collect(), &[])
}

/// Lists the commands that make a statement final. They are no column, because a narrow terminal would cut it.
pub(super) fn task(task: &ClosingTask) -> String {
    let mut text = plain(&task.problem) + "\n";
    for step in &task.steps {
        text += &format!("  {}\n", plain(&step.text));
        text.extend(step.command.as_deref().map(|command| format!("    {}\n", plain(command))));
    }
    text
}

/// Shows the id beside a label, because commands use the id.
fn slave(id: &str, label: Option<&str>) -> String {
    plain(&label.map_or_else(|| id.to_owned(), |label| format!("{label} ({id})")))
}

fn pool(name: Option<&str>) -> String {
    plain(name.unwrap_or(Statement::NO_POOL))
}
