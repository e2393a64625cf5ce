//! The warnings that only a dry run has, because they need a comparison of the states before and after a write.

use std::collections::BTreeMap;

use quartermaster_core::domain::state::State;
use quartermaster_core::domain::usage::placement::pool_of;
use quartermaster_core::projection::slave::label;
use quartermaster_types::quantity::counted;

use crate::submit::Preview;

/// Maximum number of slaves that a warning names, and of pools that get a warning.
const MAX_NAMED: usize = 5;

/// Returns the warnings about an operation that `user` would apply to the object with this name.
pub(super) fn all(Preview { before, after, .. }: &Preview, operation: &str, name: &str, user: &str) -> Vec<String> {
    let (before, after) = (&*before.state, &*after.state);
    // These handlers also say for a real change which seats it ends.
    let has_seats = !["editUser", "setPassword"].contains(&operation);

    let mut warnings = Vec::from_iter(endings(before, after, has_seats));
    match operation {
        "editUser" => warnings.extend(disabling(before, after, name, user)),
        "editPool" => warnings.extend(departures(before, after, name)),
        _ => {}
    }
    warnings
}

/// Counts the API tokens, and optionally the seats and waiting jobs, that a write would end.
fn endings(before: &State, after: &State, has_seats: bool) -> Option<String> {
    let has_ended = |id: &&u64| has_seats && after.seats.holder_of(**id).is_none();
    let tokens = before.accounts.tokens.by_id().values().filter(|token| token.kind.is_api());
    let counts = [
        (before.seats.sessions.keys().filter(has_ended).count(), "seat"),
        (before.seats.queue_entries.keys().filter(has_ended).count(), "waiting job"),
        (tokens.filter(|token| after.accounts.tokens.get(token.id).is_none()).count(), "API token"),
    ];

    let parts: Vec<String> =
        counts.iter().filter(|(count, _)| *count > 0).map(|(count, noun)| counted(*count as u64, noun)).collect();
    (!parts.is_empty()).then(|| format!("this change ends {}", parts.join(" and ")))
}

/// Says who is locked out if a write disables an account.
fn disabling(before: &State, after: &State, name: &str, caller: &str) -> Vec<String> {
    let is_disabled = |state: &State| state.accounts.users.get(name).is_some_and(|user| user.disabled);
    if is_disabled(before) || !is_disabled(after) {
        return Vec::new();
    }

    let own =
        (name == caller).then(|| "this is your own account, and only another user can enable it again".to_owned());
    let tokens = after.accounts.tokens.of_user(&name.into()).filter(|token| token.kind.is_api()).count();
    let tokens =
        (tokens > 0).then(|| format!("this change blocks {} of the user", counted(tokens as u64, "API token")));
    // A seat without a token does not end at once, but its next heartbeat fails.
    let seats = after.seats.sessions.values().filter(|session| session.user == name).count();
    let seats = (seats > 0).then(|| format!("this change stops the heartbeats for {}", counted(seats as u64, "seat")));
    own.into_iter().chain(tokens).chain(seats).collect()
}

/// Says which slaves would leave a pool, and where they would go.
fn departures(before: &State, after: &State, pool: &str) -> Vec<String> {
    // Most edits keep the members, and need not visit all slaves.
    let members = |state: &State| state.pools.by_name.get(pool).map(|pool| pool.members.clone());
    if members(before) == members(after) {
        return Vec::new();
    }

    let mut by_target: BTreeMap<Option<&str>, Vec<&str>> = BTreeMap::new();
    for slave in before.slaves.values() {
        let [old, new] = [before, after]
            .map(|state| pool_of(state, &slave.id, &slave.requested_pool).map(|pool| pool.name.as_str()));
        if old == Some(pool) && new != old {
            by_target.entry(new).or_default().push(label(before, &slave.id));
        }
    }

    let warning = |(target, slaves): (Option<&str>, Vec<&str>)| {
        let place = target.map_or_else(|| "out of all pools".to_owned(), |name| format!("to pool {name}"));
        let more = if slaves.len() > MAX_NAMED { " and others" } else { "" };
        let names = slaves[..slaves.len().min(MAX_NAMED)].join(", ");
        format!("this change moves {} {place}: {names}{more}", counted(slaves.len() as u64, "slave"))
    };
    by_target.into_iter().take(MAX_NAMED).map(warning).collect()
}
