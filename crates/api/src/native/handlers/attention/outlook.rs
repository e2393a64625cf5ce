//! Findings about the quotas and seats that have run out, or are forecast to.

use std::collections::BTreeMap;

use quartermaster_core::domain::state::State;
use quartermaster_core::projection::status::forecast::{Basis, Item};
use quartermaster_core::projection::status::messages::URGENT_DAYS;
use quartermaster_presentation::health::{Advice, Fact, Finding, kinds, option};
use quartermaster_types::duration::DAY_MS;

use super::volume::{Need, more_volume};
use crate::native::handlers::seat::{self, idle};
use crate::native::handlers::usage::forecast;
use crate::native::schema::{Remedy, Severity, Topic};

/// Returns the findings for predictions that come most urgent first.
pub(super) fn findings<'a>(state: &'a State, predictions: Vec<Item<'a>>) -> Vec<Finding<'a>> {
    let finding = |prediction: Item<'a>| {
        Some(fact(state, &prediction)?.worded(move || {
            let advice = advice(state, &prediction);
            (forecast::item(prediction, state.now).text.trim_end_matches('.').to_owned(), advice)
        }))
    };
    predictions.into_iter().filter_map(finding).collect()
}

/// Returns a predicate for the warning counts that one of these coming violations includes. A count stays if it is more
/// severe than the violation, because slaves have brought warnings from another pool.
pub(super) fn superseded_by(violations: &[Finding<'_>]) -> impl Fn(&Fact) -> bool + use<> {
    let severities: BTreeMap<_, _> = violations.iter().map(|one| (one.fact.name.clone(), one.fact.severity)).collect();
    move |fact| {
        let covers = |violation: &Severity| *violation == Severity::Warn || fact.severity == Severity::Info;
        fact.kind == kinds::POOL_WARNING_COUNT && severities.get(&fact.name).is_some_and(covers)
    }
}

fn fact(state: &State, prediction: &Item<'_>) -> Option<Fact> {
    let Item { at, name, .. } = *prediction;
    Some(match prediction.basis {
        Basis::Stack(quota) => Fact::new(kinds::STACK_RUNS_OUT, Topic::Stack).about(name).note_if(!quota.is_near()),
        Basis::Pool(quota) => Fact::new(kinds::POOL_RUNS_OUT, Topic::Pool).about(name).note_if(!quota.is_near()),
        Basis::Warnings { count, limit, .. } => {
            let is_near = at <= state.now.plus_ms(URGENT_DAYS * DAY_MS) || count + 1 >= limit as usize;
            Fact::new(kinds::VIOLATION_AHEAD, Topic::Pool).about(name).note_if(!is_near).due(at)
        }
        Basis::NoSeats { waiting, .. } => seat::fact(state, kinds::NO_SEAT_FREE, name).note_if(waiting == 0),
        Basis::Seats { .. } => Fact::new(kinds::SEATS_RUN_OUT, Topic::Seats).about(name).due(at),
        // An expiring license already has a message.
        Basis::License(_) => return None,
    })
}

fn advice(state: &State, prediction: &Item<'_>) -> Advice {
    let name = prediction.name;
    let sessions = format!("seat sessions {}", option("--type", name));
    match prediction.basis {
        Basis::Stack(_) | Basis::License(_) => more_volume(state, Topic::Stack, name, Need::RunsOut),
        Basis::Pool(_) | Basis::Warnings { .. } => more_volume(state, Topic::Pool, name, Need::RunsOut),
        Basis::NoSeats { idle: Some(seats), .. } => idle::advice(name, seats),
        Basis::NoSeats { idle: None, .. } => {
            Advice::new("release an unused seat, or buy more seats", &sessions).offer(Remedy::ReleaseSeat, name)
        }
        Basis::Seats { .. } => Advice::new("buy more seats soon", &sessions).offer(Remedy::InstallLicense, ""),
    }
}
