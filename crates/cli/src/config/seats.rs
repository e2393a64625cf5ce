//! Plans the changes to seat types: their rules, limits, reservations and bindings.
//!
//! Types that the file omits are reset only if seats are pruned.
//!
//! A principal is written as `user:NAME` or `group:NAME`.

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
    let current = &goal.current.config.seats;
    let defaults = new_seat_type();

    // Types that are not in the file come first, because unbinding one may free its feature for another.
    let mut steps = Vec::new();
    for (name, before) in all(current).filter(|(name, _)| get(&goal.wanted.seats, name).is_none()) {
        if !goal.prune.contains(&Kind::Seats) {
            check_references(goal, name, before, &SeatType::default())?;
            continue;
        }
        // A licensed type exists as long as its licenses do, so pruning only resets its rules.
        steps.extend(rule_steps(name, before, &defaults, 0));
        if before.source.is_some() {
            steps.push(bindings::removal(name));
        }
    }

    steps.extend(bindings::steps(goal)?);
    for (name, wanted) in all(&goal.wanted.seats) {
        let before = match get(current, name) {
            Some(before) => before,
            // A binding creates its seat type.
            None if wanted.source.is_some() => &defaults,
            None => return Err(fault(&["seats", name], format!("no license provides seats of type {name}"))),
        };
        check_rules(name, wanted)?;
        check_reservations(goal, name, before, wanted)?;
        check_order_and_limits(name, wanted)?;
        check_references(goal, name, before, wanted)?;

        // The size of a bound type can change at any time, so the plan does not rely on it.
        let is_bound = before.source.is_some() || wanted.source.is_some();
        let licensed = if is_bound { 0 } else { goal.current.seats.get(name).copied().unwrap_or(0) };
        steps.extend(rule_steps(name, before, wanted, licensed));
    }
    Ok(steps)
}

/// Returns the steps for a type's rules, reservations and limits. `licensed` is the number of seats that the type is
/// sure to have. It only affects the order of the reservations, and 0 is always safe.
fn rule_steps(name: &str, before: &SeatType, wanted: &SeatType, licensed: u64) -> Vec<Step> {
    let rules = SeatType {
        reserve: None,
        limits: None,
        source: None,
        feature: None,
        spare: None,
        server_reservations: None,
        ..wanted.clone()
    };

    let mut steps = Vec::from_iter(Step::towards(Kind::Seats, name, Some(before), &rules, || request(name, &rules)));
    if let (Some(before), Some(wanted)) = (&before.reserve, &wanted.reserve) {
        steps.extend(reservations(name, before, wanted, licensed));
    }
    if let Some(wanted) = &wanted.limits {
        steps.extend(limits(name, &before.limits.clone().unwrap_or_default(), wanted));
    }
    steps
}

/// Returns the steps for limits. Limits are lowered before others are raised. Otherwise a job could start between the
/// two steps, and would keep its seats although the new limits forbid it.
fn limits(name: &str, before: &BTreeMap<String, u64>, wanted: &BTreeMap<String, u64>) -> Vec<Step> {
    let tokens = |amounts: &BTreeMap<String, u64>, principal: &str| amounts.get(principal).copied().unwrap_or_default();
    // A limit of 0 means no limit.
    let allowance = |amounts: &BTreeMap<String, u64>, principal: &str| {
        Some(tokens(amounts, principal)).filter(|n| *n > 0).unwrap_or(u64::MAX)
    };
    let mut principals: Vec<&String> =
        before.keys().chain(wanted.keys().filter(|principal| !before.contains_key(*principal))).collect();
    principals.sort_by_key(|principal| allowance(wanted, principal) > allowance(before, principal));

    let step = |principal: &String| {
        let [old, new] =
            [before, wanted].map(|amounts| json!({ format!("limit {principal}"): tokens(amounts, principal) }));
        Step::towards(Kind::Seats, name, Some(&old), &new, || {
            Request::limit_seats(name, principal, &NewSeatLimit::new(tokens(wanted, principal)))
        })
    };
    principals.into_iter().filter_map(step).collect()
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
///
/// For example, 2 reserved seats move from ann to bob. With 4 licensed seats, bob's reservation is made before ann's is
/// removed. With 3, both do not fit at once, so ann's is removed first.
fn reservations(
    name: &str,
    before: &BTreeMap<String, u64>,
    wanted: &BTreeMap<String, u64>,
    licensed: u64,
) -> Vec<Step> {
    let seats = |amounts: &BTreeMap<String, u64>, principal: &str| amounts.get(principal).copied().unwrap_or_default();
    let mut principals: Vec<&String> =
        before.keys().chain(wanted.keys().filter(|principal| !before.contains_key(*principal))).collect();

    let peak = principals
        .iter()
        .map(|principal| seats(before, principal).max(seats(wanted, principal)))
        .fold(0, u64::saturating_add);
    let grows_first = peak <= licensed && principals.len() <= MAX_RESERVATIONS;
    // `false` sorts first.
    principals.sort_by_key(|principal| {
        let grows = seats(wanted, principal) > seats(before, principal);
        if grows_first { !grows } else { grows }
    });

    let step = |principal: &String| {
        let [old, new] =
            [before, wanted].map(|amounts| json!({ format!("reserve {principal}"): seats(amounts, principal) }));
        Step::towards(Kind::Seats, name, Some(&old), &new, || {
            Request::reserve_seats(name, principal, &NewReservation::new(seats(wanted, principal)))
        })
    };
    principals.into_iter().filter_map(step).collect()
}

/// Returns the users and groups that a seat type names, each with the key under which it appears.
fn principals(seat_type: &SeatType) -> impl Iterator<Item = (&'static str, &String)> {
    let allowed =
        seat_type.allow.iter().flat_map(|allowed| allowed.0.iter().flatten()).map(|principal| ("allow", principal));
    let denied = seat_type.deny.iter().flatten().map(|principal| ("deny", principal));
    let priorities = seat_type.priorities.iter().flatten().map(|(principal, _)| ("priorities", principal));
    let reserved = seat_type.reserve.iter().flatten().map(|(principal, _)| ("reserve", principal));
    let limited = seat_type.limits.iter().flatten().map(|(principal, _)| ("limits", principal));
    allowed.chain(denied).chain(priorities).chain(reserved).chain(limited)
}

/// Rejects rules that would name a user or group that does not exist at the end. The cluster accepts any name, so a ban
/// on a misspelled or deleted group would silently have no effect.
fn check_references(goal: Goal<'_>, name: &str, before: &SeatType, wanted: &SeatType) -> Result<(), Fault> {
    let current = &goal.current.config;

    // A caller who may not read the accounts cannot check this.
    if current.users.is_none() {
        return Ok(());
    }

    let keys_in_file = fields(wanted);
    let unchanged = principals(before).filter(|(key, _)| !keys_in_file.contains_key(*key));
    for (key, principal) in principals(wanted).chain(unchanged) {
        let (existed, will_exist) = match Principal::parse(principal) {
            Some(Principal::User(user)) => (get(&current.users, &user).is_some(), goal.keeps_user(&user)),
            Some(Principal::Group(group)) => (get(&current.user_groups, &group).is_some(), goal.keeps_group(&group)),
            None => continue,
        };

        let at = ["seats", name, key, principal];
        if existed && !will_exist {
            let message = format!("{principal} would be deleted, but `{key}` of seat type {name} still refers to it");
            return Err(fault(&at, message));
        }
        // A reference that was dangling before stays allowed, so that an exported file can be applied.
        if !will_exist && principals(before).all(|known| known != (key, principal)) {
            return Err(fault(&at, format!("{principal} would not exist after applying the file")));
        }
    }
    Ok(())
}

/// Checks the rules as the cluster would.
fn check_rules(name: &str, wanted: &SeatType) -> Result<(), Fault> {
    // The principals of `allow`, `deny` and `priorities` are put into the deny list of otherwise default rules, only so
    // that one call checks them all.
    let mut listed = SeatRules::default();
    for (key, principal) in principals(wanted) {
        let invalid =
            || fault(&["seats", name, key, principal], format!("expected user:NAME or group:NAME, found {principal}"));
        let parsed = Principal::parse(principal).ok_or_else(invalid)?;
        if key != "reserve" && key != "limits" {
            listed.deny.insert(parsed);
        }
    }
    rules::check(&listed).map_err(refused(&["seats", name]))?;

    // Each duration is checked on its own, so that an error can name its line.
    let defaults = SeatRules::default;
    for (key, candidate) in [
        ("lease", wanted.lease.map(|span| SeatRules { lease_ms: span.0, ..defaults() })),
        ("place", wanted.place.map(|span| SeatRules { place_ms: span.0, ..defaults() })),
        ("borrow_for", wanted.borrow_for.map(|span| SeatRules { borrow_ms: span.0, ..defaults() })),
    ] {
        candidate.iter().try_for_each(rules::check).map_err(refused(&["seats", name, key]))?;
    }
    Ok(())
}

/// Checks the number and the total of the reservations. They may exceed the licensed seats only if none of them grows.
fn check_reservations(goal: Goal<'_>, name: &str, before: &SeatType, wanted: &SeatType) -> Result<(), Fault> {
    let reserved = || wanted.reserve.iter().flatten().filter(|(_, seats)| **seats > 0);
    let reserved_before =
        |principal: &str| before.reserve.as_ref().and_then(|all| all.get(principal)).copied().unwrap_or_default();
    let sum = reserved().map(|(_, seats)| *seats).fold(0, u64::saturating_add);

    // The size of a bound type is only known once an agent has read its feature from the other server. Until then,
    // `u64::MAX` lets any total pass.
    let binds_new_feature = wanted.feature.is_some() && wanted.feature != before.feature;
    let count = match goal.current.seats.get(name) {
        Some(0) if before.source.is_some() => u64::MAX,
        Some(&count) if !binds_new_feature => count,
        _ => u64::MAX,
    };

    if sum > count && reserved().any(|(principal, seats)| *seats > reserved_before(principal)) {
        return Err(fault(
            &["seats", name, "reserve"],
            format!("{sum} seats would be reserved, but only {count} are licensed"),
        ));
    }
    if reserved().count() > MAX_RESERVATIONS {
        return Err(fault(
            &["seats", name, "reserve"],
            format!("a seat type can have at most {MAX_RESERVATIONS} reservations"),
        ));
    }
    Ok(())
}

fn check_order_and_limits(name: &str, wanted: &SeatType) -> Result<(), Fault> {
    if wanted.order == Some(QueueOrder::Other) {
        return Err(fault(&["seats", name, "order"], "expected \"arrival\" or \"fair\""));
    }

    let limits = || wanted.limits.iter().flatten().filter(|(_, tokens)| **tokens > 0);
    if let Some((principal, _)) = limits().find(|(_, tokens)| **tokens > MAX_SEATS_PER_TERM) {
        return Err(fault(
            &["seats", name, "limits", principal],
            format!("a limit can be at most {MAX_SEATS_PER_TERM}"),
        ));
    }
    for (kind, max_limits) in [("user", MAX_USER_LIMITS), ("group", MAX_GROUP_LIMITS)] {
        if limits().filter(|(principal, _)| principal.starts_with(kind)).count() > max_limits {
            let message = format!("a seat type can have at most {max_limits} limits for {kind}s");
            return Err(fault(&["seats", name, "limits"], message));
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
