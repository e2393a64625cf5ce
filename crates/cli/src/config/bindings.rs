//! Plans the changes to the bindings of seat types.

use std::collections::BTreeMap;

use quartermaster_client::Request;
use quartermaster_client::types::NewSeatBinding;
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_core::domain::seat::binding::{self, Binding};

use super::file::{Config, Fault, SeatType, all, fault, get};
use super::plan::{Goal, refused};
use super::step::{Action, Kind, Step};

/// Returns the steps that bind the seat types in the file.
pub(super) fn steps(goal: Goal<'_>) -> Result<Vec<Step>, Fault> {
    let current = &goal.current.config.seats;
    let is_kept = |name: &str| !goal.prune.contains(&Kind::Seats) || get(&goal.wanted.seats, name).is_some();

    // A feature can be bound to only one seat type. This maps each source and feature to that type.
    let mut bound_types: BTreeMap<(String, String), &String> = all(current)
        .filter(|(name, _)| is_kept(name))
        .filter_map(|(name, seat_type)| Some((seat_type.source.clone().zip(seat_type.feature.clone())?, name)))
        .collect();

    let mut steps = Vec::new();
    for (name, wanted) in all(&goal.wanted.seats) {
        let before = get(current, name);
        let Some(new) = merged(name, before, wanted)? else { continue };
        check(goal, name, wanted, &new)?;

        // The type gives up its previous feature before it claims the new one.
        bound_types.retain(|_, other| *other != name);
        if let Some(other) = bound_types.insert((new.source.clone(), new.feature.clone()), name) {
            let refusal = Refusal::FeatureBound { feature: new.feature.into(), seat_type: other.as_str().into() };
            return Err(refused(&["seats", name, "feature"])(refusal));
        }

        // An empty list in the file is no change if the cluster has no list.
        let SeatType { source, feature, spare, mut server_reservations, .. } = wanted.clone();
        server_reservations
            .take_if(|names| names.is_empty() && before.is_none_or(|before| before.server_reservations.is_none()));
        let binding_fields = SeatType { source, feature, spare, server_reservations, ..SeatType::default() };
        steps.extend(Step::towards(Kind::Seats, name, before, &binding_fields, || Request::bind_seats(name, &new)));
    }
    Ok(steps)
}

pub(super) fn removal(name: &str) -> Step {
    Step::new(Action::Delete, Kind::Seats, name, Request::unbind_seats(name))
}

/// Returns the bindings that a file names in full.
pub(super) fn in_file(config: &Config) -> impl Iterator<Item = (&String, NewSeatBinding)> {
    all(&config.seats).filter_map(|(name, wanted)| Some((name, merged(name, None, wanted).ok()??)))
}

/// Returns the binding that a type has after the file is applied, if any.
fn merged(name: &str, before: Option<&SeatType>, wanted: &SeatType) -> Result<Option<NewSeatBinding>, Fault> {
    let source = wanted.source.clone().or_else(|| before?.source.clone());
    let feature = wanted.feature.clone().or_else(|| before?.feature.clone());
    match (source, feature, wanted.spare.or_else(|| before?.spare)) {
        (Some(source), Some(feature), spare) => Ok(Some(NewSeatBinding {
            source,
            feature,
            spare: spare.unwrap_or(0),
            reservations: wanted.server_reservations.clone(),
        })),
        (None, None, None) if wanted.server_reservations.is_none() => Ok(None),
        _ => Err(fault(&["seats", name], "a binding needs both source and feature")),
    }
}

fn check(goal: Goal<'_>, name: &str, wanted: &SeatType, new: &NewSeatBinding) -> Result<(), Fault> {
    let at = ["seats", name, "source"];
    let stored = Binding { source: new.source.as_str().into(), feature: new.feature.as_str().into(), spare: new.spare };
    binding::check(goal.current.rules, name, &stored).map_err(refused(&at))?;

    let before = get(&goal.current.config.seats, name);
    // A type that already gets seats from a license cannot be bound as well.
    if before.is_some_and(|before| before.source.is_none()) && goal.current.seats.get(name) > Some(&0) {
        return Err(refused(&at)(Refusal::SeatTypeLicensed { seat_type: name.into() }));
    }
    // The seats of a bound type cannot be borrowed for offline use, so that limit must not be raised.
    if wanted.borrow_seats.unwrap_or(0) > before.and_then(|before| before.borrow_seats).unwrap_or(0) {
        let refusal = Refusal::SeatTypeBound { seat_type: name.into(), source: stored.source };
        return Err(refused(&["seats", name, "borrow_seats"])(refusal));
    }
    Ok(())
}
