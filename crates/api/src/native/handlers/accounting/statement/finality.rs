//! Says why a statement is not final.

use std::collections::BTreeMap;

use quartermaster_core::domain::state::State;
use quartermaster_core::projection::accounting::entries::{Entry, EntryKind};
use quartermaster_core::projection::accounting::missing_data::slaves_text;
use quartermaster_core::projection::slave::label;

use crate::native::schema::{DayState, MissingReason, Statement};

/// Returns the reasons that lie in the states of the days.
pub(super) fn of_days(statement: &Statement) -> Vec<String> {
    let mut reasons = Vec::new();
    for (measure, coverage) in [("volume", &statement.volume_coverage), ("seat time", &statement.seat_coverage)] {
        let Some(coverage) = coverage else { continue };
        for (state, predicate) in
            [(DayState::Unknown, "is unknown or incomplete"), (DayState::Provisional, "can still grow")]
        {
            let days = state.days_in(&coverage.states);
            reasons.extend((!days.is_empty()).then(|| format!("The {measure} of {days} {predicate}.")));
        }
    }
    reasons
}

/// Returns the reasons that an operator can settle. `others` are the entries of the pools that the caller may not see.
pub(super) fn of_entries(statement: &Statement, state: &State, own: &[Entry<'_>], others: &[Entry<'_>]) -> Vec<String> {
    let mut slaves: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for entry in own.iter().filter(|entry| entry.holds_final) {
        let problem = match entry.kind {
            EntryKind::Missing(shortfall) if shortfall.reason == MissingReason::Silent => "Reports have stopped",
            EntryKind::Missing(_) => "Data is missing",
            EntryKind::Overlap { .. } => "Usage may be counted twice",
            EntryKind::Refusal(_) => "Late usage was refused",
            EntryKind::Estimate { .. } => "An estimate is higher than the reports that have since arrived",
        };
        slaves.entry(problem).or_default().push(label(state, entry.slave));
    }

    let sentence =
        |(problem, slaves): (&str, Vec<&str>)| Some(format!("{problem}: {}.", slaves_text(slaves.into_iter())?));
    let mut reasons: Vec<String> = slaves.into_iter().filter_map(sentence).collect();
    if others.iter().any(|entry| entry.holds_final) {
        reasons.push("Another pool has an open entry.".to_owned());
    }

    // An undo would give up the refused usage that a slave's figure has added.
    let lacks_index =
        |of_slave| statement.excluded_adjustments.iter().any(|one| !one.late && one.slave.is_some() == of_slave);
    if lacks_index(true) {
        reasons.push(
            "Corrections without an index are not included. Repeat them with --index, and do not undo them.".to_owned(),
        );
    }
    if lacks_index(false) {
        reasons
            .push("Adjustments without an index are not included. Undo them, and repeat them with --index.".to_owned());
    }
    reasons
}
