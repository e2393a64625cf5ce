//! Plans the changes to seat types: their rules, limits, reservations and bindings.

use std::collections::BTreeMap;

use quartermaster_client::Request;
use quartermaster_client::types::{NewReservation, NewSeatLimit, QueueOrder, SeatRulesChanges};
use quartermaster_core::domain::seat::MAX_SEATS_PER_TERM;
use quartermaster_core::domain::seat::rules::{self, MAX_RESERVATIONS, Principal, SeatRules};
use quartermaster_core::domain::seat::sharing::{MAX_GROUP_LIMITS, MAX_USER_LIMITS};
use serde_json::json;

use super::bindings;
use super::current::new_seat_type;
use super::file::{Fault, SeatType, all, fault, get};
use super::plan::{Goal, refused};
use super::step::{Kind, Step, fields};

pub(super) fn steps(goal: Goal<'_>) -> Result<Vec<Step>, Fault> {
    let found = &goal.found.config.seats;
    let defaults = new_seat_type();
    // Types that are not in the file come first, because unbinding one may free its feature for another.
    let mut steps = Vec::new();
    for (name, before) in all(found).filter(|(name, _)| get(&goal.wanted.seats, name).is_none()) {
        if !goal.prune.contains(&Kind::Seats) {
            check_references(goal, name, before, &SeatType::default())?;
            continue;
        }
        // A licensed type exists as long as its licenses do, so pruning only resets its rules.
        steps.extend(rule_steps(name, before, &defaults, 0));
        steps.extend(before.source.as_ref().map(|_| bindings::removal(name)));
    }
    steps.extend(bindings::steps(goal)?);
    for (name, wanted) in all(&goal.wanted.seats) {
        let missing = || fault(&["seats", name], format!("no license provides seats of type {name}"));
        let before = get(found, name).or(wanted.source.as_ref().map(|_| &defaults)).ok_or_else(missing)?;
        check(goal, name, (before, wanted))?;
        check_sharing(name, wanted)?;
        check_references(goal, name, before, wanted)?;

        // The size of a bound type can change at any time, so the plan does not rely on it.
        let is_bound = before.source.is_some() || wanted.source.is_some();
        let licensed = goal.found.seats.get(name).copied().filter(|_| !is_bound).unwrap_or(0);
        steps.extend(rule_steps(name, before, wanted, licensed));
    }
    Ok(steps)
}

fn rule_steps(name: &str, before: &SeatType, wanted: &SeatType, licensed: u64) -> Vec<Step> {
    let rules = SeatType {
        reserve: None,
        limits: None,
        // A cluster that reports no order serves by arrival, and cannot be asked to.
        order: wanted.order.filter(|order| before.order.is_some() || *order != QueueOrder::Arrival),
        source: None,
        feature: None,
        spare: None,
        server_reservations: None,
        ..wanted.clone()
    };
    let mut steps =
        Vec::from_iter(Step::towards((Kind::Seats, name), (Some(before), &rules), || request(name, &rules)));
    if let (Some(before), Some(wanted)) = (&before.reserve, &wanted.reserve) {
        steps.extend(reservations(name, before, wanted, licensed));
    }
    if let Some(wanted) = &wanted.limits {
        steps.extend(limits(name, &before.limits.clone().unwrap_or_default(), wanted));
    }
    steps
}

/// Returns the steps for limits in tokens. Those that tighten come first, because a job that starts between two steps is
/// not stopped by the second.
fn limits(name: &str, before: &BTreeMap<String, u64>, wanted: &BTreeMap<String, u64>) -> Vec<Step> {
    let tokens = |all: &BTreeMap<String, u64>, whom: &str| all.get(whom).copied().unwrap_or_default();
    let allowance =
        |all: &BTreeMap<String, u64>, whom: &str| Some(tokens(all, whom)).filter(|n| *n > 0).unwrap_or(u64::MAX);
    let mut whose: Vec<&String> =
        before.keys().chain(wanted.keys().filter(|whom| !before.contains_key(*whom))).collect();
    whose.sort_by_key(|whom| allowance(wanted, whom) > allowance(before, whom));

    let step = |whom: &String| {
        let [old, new] = [before, wanted].map(|all| json!({ format!("limit {whom}"): tokens(all, whom) }));
        Step::towards((Kind::Seats, name), (Some(&old), &new), || {
            Request::limit_seats(name, whom, &NewSeatLimit::new(tokens(wanted, whom)))
        })
    };
    whose.into_iter().filter_map(step).collect()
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
        order: rules.order,
    };
    Request::set_seat_rules(name, &changes)
}

/// Returns the steps for reservations. If the `licensed` seats allow it, those that grow come first, because the queue
/// would otherwise take the seats that are moved from one reservation to another.
fn reservations(
    name: &str,
    before: &BTreeMap<String, u64>,
    wanted: &BTreeMap<String, u64>,
    licensed: u64,
) -> Vec<Step> {
    let seats = |all: &BTreeMap<String, u64>, whom: &str| all.get(whom).copied().unwrap_or_default();
    let mut whose: Vec<&String> =
        before.keys().chain(wanted.keys().filter(|whom| !before.contains_key(*whom))).collect();

    let peak = whose.iter().map(|whom| seats(before, whom).max(seats(wanted, whom))).fold(0, u64::saturating_add);
    let grows_first = peak <= licensed && whose.len() <= MAX_RESERVATIONS;
    whose.sort_by_key(|whom| (seats(wanted, whom) > seats(before, whom)) != grows_first);

    let step = |whom: &String| {
        let [old, new] = [before, wanted].map(|all| json!({ format!("reserve {whom}"): seats(all, whom) }));
        Step::towards((Kind::Seats, name), (Some(&old), &new), || {
            Request::reserve_seats(name, whom, &NewReservation::new(seats(wanted, whom)))
        })
    };
    whose.into_iter().filter_map(step).collect()
}

/// Returns the users and groups that a seat type names, each with the key under which it appears.
fn principals(of: &SeatType) -> impl Iterator<Item = (&'static str, &String)> {
    let allowed = of.allow.iter().flat_map(|allowed| allowed.0.iter().flatten()).map(|whom| ("allow", whom));
    let denied = of.deny.iter().flatten().map(|whom| ("deny", whom));
    let priorities = of.priorities.iter().flatten().map(|(whom, _)| ("priorities", whom));
    let reserved = of.reserve.iter().flatten().map(|(whom, _)| ("reserve", whom));
    let limited = of.limits.iter().flatten().map(|(whom, _)| ("limits", whom));
    allowed.chain(denied).chain(priorities).chain(reserved).chain(limited)
}

/// Rejects rules that would name a user or group that does not exist at the end. The cluster accepts any name, so a ban
/// on a misspelled or deleted group would silently have no effect.
fn check_references(goal: Goal<'_>, name: &str, before: &SeatType, wanted: &SeatType) -> Result<(), Fault> {
    let found = &goal.found.config;
    if found.users.is_none() {
        return Ok(());
    }
    let written = fields(wanted);
    let kept = principals(before).filter(|(key, _)| !written.contains_key(*key));
    for (key, whom) in principals(wanted).chain(kept) {
        let (existed, exists) = match Principal::parse(whom) {
            Some(Principal::User(user)) => (get(&found.users, &user).is_some(), goal.keeps_user(&user)),
            Some(Principal::Group(group)) => (get(&found.user_groups, &group).is_some(), goal.keeps_group(&group)),
            None => continue,
        };
        let at = ["seats", name, key, whom];
        if existed && !exists {
            let what = format!("{whom} would be deleted, but `{key}` of seat type {name} still refers to it");
            return Err(fault(&at, what));
        }
        // A reference that was dangling before stays allowed, so that an exported file can be applied.
        if !exists && principals(before).all(|known| known != (key, whom)) {
            return Err(fault(&at, format!("{whom} would not exist after applying the file")));
        }
    }
    Ok(())
}

fn check(goal: Goal<'_>, name: &str, (before, wanted): (&SeatType, &SeatType)) -> Result<(), Fault> {
    let mut listed = SeatRules::default();
    for (key, whom) in principals(wanted) {
        let invalid = || fault(&["seats", name, key, whom], format!("expected user:NAME or group:NAME, found {whom}"));
        let principal = Principal::parse(whom).ok_or_else(invalid)?;
        listed.deny.extend((key != "reserve" && key != "limits").then_some(principal));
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
    let sum = kept().map(|(_, seats)| *seats).fold(0, u64::saturating_add);
    // The size of a bound type is only known once its feature has been read.
    let is_unread = wanted.feature.is_some() && wanted.feature != before.feature;
    let count =
        goal.found.seats.get(name).copied().filter(|count| !is_unread && (*count > 0 || before.source.is_none()));
    let count = count.unwrap_or(u64::MAX);
    if sum > count && kept().any(|(whom, seats)| *seats > had(whom)) {
        return Err(fault(
            &["seats", name, "reserve"],
            format!("{sum} seats would be reserved, but only {count} are licensed"),
        ));
    }
    if kept().count() > MAX_RESERVATIONS {
        return Err(fault(
            &["seats", name, "reserve"],
            format!("a seat type can have at most {MAX_RESERVATIONS} reservations"),
        ));
    }
    Ok(())
}

fn check_sharing(name: &str, wanted: &SeatType) -> Result<(), Fault> {
    if wanted.order == Some(QueueOrder::Other) {
        return Err(fault(&["seats", name, "order"], "expected \"arrival\" or \"fair\""));
    }

    let limits = || wanted.limits.iter().flatten().filter(|(_, tokens)| **tokens > 0);
    if let Some((whom, _)) = limits().find(|(_, tokens)| **tokens > MAX_SEATS_PER_TERM) {
        return Err(fault(&["seats", name, "limits", whom], format!("a limit can be at most {MAX_SEATS_PER_TERM}")));
    }
    for (kind, max_limits) in [("user", MAX_USER_LIMITS), ("group", MAX_GROUP_LIMITS)] {
        if limits().filter(|(whom, _)| whom.starts_with(kind)).count() > max_limits {
            let what = format!("a seat type can have at most {max_limits} limits for {kind}s");
            return Err(fault(&["seats", name, "limits"], what));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn moved_seats_stay_reserved_if_both_reservations_fit() {
        let before = BTreeMap::from([("user:ann".to_owned(), 2)]);
        let wanted = BTreeMap::from([("user:bob".to_owned(), 2)]);

        assert_eq!(reservations("sim", &before, &wanted, 4)[0].changes[0].field, "reserve user:bob");
        assert_eq!(reservations("sim", &before, &wanted, 3)[0].changes[0].field, "reserve user:ann");
    }
}
