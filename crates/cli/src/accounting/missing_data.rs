//! The tables of usage that is missing, or may have been counted twice.

use quartermaster_client::types::{MissingData, PossibleOverlap, Statement};
use quartermaster_types::quantity::human;

use crate::print::{grid, plain};

pub(super) fn table(entries: &[MissingData]) -> String {
    let row = |entry: &MissingData| {
        vec![plain(&entry.slave), pool(entry.pool.as_deref()), entry.days(), plain(&entry.cause())]
    };
    grid(&["SLAVE", "POOL", "MISSING DATA", "CAUSE"], entries.iter().map(row).collect(), &[])
}

pub(super) fn overlaps(overlaps: &[PossibleOverlap]) -> String {
    let row = |overlap: &PossibleOverlap| {
        vec![overlap.day.to_string(), plain(&overlap.slave), pool(overlap.pool.as_deref()), human(overlap.bytes)]
    };
    grid(&["DAY", "SLAVE", "POOL", "POSSIBLY COUNTED TWICE"], overlaps.iter().map(row).collect(), &[3])
}

fn pool(name: Option<&str>) -> String {
    plain(name.unwrap_or(Statement::NO_POOL))
}
