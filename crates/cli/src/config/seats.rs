//! The steps for the rules and reservations of seat types.

use std::collections::BTreeMap;

use quartermaster_client::Request;
use quartermaster_client::types::{NewReservation, SeatRulesChanges};
use quartermaster_core::domain::seat::rules::{self, MAX_RESERVATIONS, Principal, SeatRules};
use serde_json::json;

use super::file::{Fault, SeatType, all, fault, get};
use super::found::new_seat_type;
use super::plan::{Goal, refused};
use super::step::{Kind, Step};

pub(super) fn steps(goal: Goal<'_>) -> Result<Vec<Step>, Fault> {
    let found = &goal.found.config.seats;
    for (name, wanted) in all(&goal.wanted.seats) {
        let missing = || fault(&["seats", name], format!("no license gives seats of type {name}"));
        check(goal, name, (get(found, name).ok_or_else(missing)?, wanted))?;
    }
    // a type lives as long as its licenses, so pruning only resets it
    let reset = goal.prune.contains(&Kind::Seats).then(new_seat_type);
    let mut steps = Vec::new();
    for (name, before) in all(found) {
        let Some(wanted) = get(&goal.wanted.seats, name).or(reset.as_ref()) else { continue };
        let rules = SeatType { reserve: None, ..wanted.clone() };
        steps.extend(Step::towards((Kind::Seats, name), (Some(before), &rules), || request(name, &rules)));
        if let (Some(before), Some(wanted)) = (&before.reserve, &wanted.reserve) {
            steps.extend(reservations(name, before, wanted));
        }
    }
    Ok(steps)
}

fn request(name: &str, rules: &SeatType) -> Request {
    // In the file, 0 means no limit. In the API, null does.
    let limit = |limit: u32| (limit > 0).then_some(limit);
    let changes = SeatRulesChanges {
        allow: rules.allow.clone().map(|allowed| allowed.0.map(Vec::from_iter)),
        deny: rules.deny.clone().map(Vec::from_iter),
        per_user: rules.per_user.map(limit),
        per_address: rules.per_address.map(limit),
        priorities: rules.priorities.clone(),
        lease_ms: rules.lease.map(|span| span.0),
        place_ms: rules.place.map(|span| span.0),
        borrow_seats: rules.borrow_seats,
        borrow_ms: rules.borrow_for.map(|span| span.0),
    };
    Request::set_seat_rules(name, &changes)
}

/// Those that shrink come first.
fn reservations(name: &str, before: &BTreeMap<String, u64>, wanted: &BTreeMap<String, u64>) -> Vec<Step> {
    let seats = |all: &BTreeMap<String, u64>, whom: &str| all.get(whom).copied().unwrap_or_default();
    let mut whose: Vec<&String> =
        before.keys().chain(wanted.keys().filter(|whom| !before.contains_key(*whom))).collect();
    whose.sort_by_key(|whom| seats(wanted, whom) > seats(before, whom));
    let step = |whom: &String| {
        let [old, new] = [before, wanted].map(|all| json!({ format!("reserve {whom}"): seats(all, whom) }));
        Step::towards((Kind::Seats, name), (Some(&old), &new), || {
            Request::reserve_seats(name, whom, &NewReservation::new(seats(wanted, whom)))
        })
    };
    whose.into_iter().filter_map(step).collect()
}

/// The users and groups that a type names, each with the key that it stands under.
fn principals(of: &SeatType) -> impl Iterator<Item = (&'static str, &String)> {
    let allowed = of.allow.iter().flat_map(|allowed| allowed.0.iter().flatten()).map(|whom| ("allow", whom));
    let denied = of.deny.iter().flatten().map(|whom| ("deny", whom));
    let priorities = of.priorities.iter().flatten().map(|(whom, _)| ("priorities", whom));
    allowed.chain(denied).chain(priorities).chain(of.reserve.iter().flatten().map(|(whom, _)| ("reserve", whom)))
}

fn check(goal: Goal<'_>, name: &str, (before, wanted): (&SeatType, &SeatType)) -> Result<(), Fault> {
    let knows_accounts = goal.found.config.users.is_some();
    let mut listed = SeatRules::default();
    for (key, whom) in principals(wanted) {
        let at = ["seats", name, key, whom];
        let principal =
            Principal::parse(whom).ok_or_else(|| fault(&at, format!("{whom} is neither user:NAME nor group:NAME")))?;
        let exists = match &principal {
            Principal::User(user) => goal.keeps_user(user),
            Principal::Group(group) => goal.keeps_group(group),
        };
        // The cluster takes any name, so that a misspelt one would go unnoticed.
        if knows_accounts && !exists && principals(before).all(|known| known != (key, whom)) {
            return Err(fault(&at, format!("there would be no {whom}")));
        }
        listed.deny.extend((key != "reserve").then_some(principal));
    }
    rules::check(&listed).map_err(refused(&["seats", name]))?;
    let usual = SeatRules::default;
    for (key, one) in [
        ("lease", wanted.lease.map(|span| SeatRules { lease_ms: span.0, ..usual() })),
        ("place", wanted.place.map(|span| SeatRules { place_ms: span.0, ..usual() })),
        ("borrow_for", wanted.borrow_for.map(|span| SeatRules { borrow_ms: span.0, ..usual() })),
    ] {
        one.iter().try_for_each(rules::check).map_err(refused(&["seats", name, key]))?;
    }
    let kept = || wanted.reserve.iter().flatten().filter(|(_, seats)| **seats > 0);
    let had = |whom: &str| before.reserve.as_ref().and_then(|all| all.get(whom)).copied().unwrap_or_default();
    let (sum, count) = (kept().map(|(_, seats)| *seats).fold(0, u64::saturating_add), goal.found.seats[name]);
    if sum > count && kept().any(|(whom, seats)| *seats > had(whom)) {
        return Err(fault(
            &["seats", name, "reserve"],
            format!("{sum} seats would be reserved, but there are {count}"),
        ));
    }
    if kept().count() > MAX_RESERVATIONS {
        return Err(fault(&["seats", name, "reserve"], format!("a type has at most {MAX_RESERVATIONS} reservations")));
    }
    Ok(())
}
