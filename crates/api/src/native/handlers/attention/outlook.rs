//! Attention items for the quotas and seats that have run out, or are forecast to.

use std::collections::BTreeMap;

use quartermaster_core::domain::state::State;
use quartermaster_core::projection::status::forecast::{Basis, Item, by_kind};
use quartermaster_core::projection::status::messages::URGENT_DAYS;
use quartermaster_core::projection::usage::UsageHistory;
use quartermaster_presentation::health::{Advice, Fact, Finding, ItemBuilder as _, item, kinds, option};
use quartermaster_types::duration::DAY_MS;

use super::{Scope, shortlist};
use crate::native::handlers::seat::{self, binding, idle, sharing};
use crate::native::handlers::usage::forecast;
use crate::native::schema::{AttentionItem, Remedy, Severity, Topic};

/// Adds the items of the forecast and of bound seat types. Expiring licenses already have messages.
pub(super) fn add(items: &mut Vec<AttentionItem>, state: &State, usage: &UsageHistory, scope: &Scope<'_>) {
    let [mut stacks, mut pools, mut violations, seats, _licenses] = by_kind(state, usage).map(|mut predictions| {
        predictions.retain(|prediction| scope.includes(prediction.name));
        predictions
    });
    let to_item = |prediction: &Item<'_>| of_forecast(state, prediction);

    for predictions in [&mut stacks, &mut pools, &mut violations] {
        predictions.sort_by_key(|prediction| !is_near(state, prediction));
    }
    let violations = shortlist::of_one_kind(&violations, scope.per_kind, to_item);

    // The item about a pool's coming violation includes its warning count, so the separate item with that count is
    // removed. It stays if it is more severe, because slaves have brought warnings from another pool.
    let named: BTreeMap<&str, Severity> =
        violations.iter().filter_map(|violation| Some((violation.name.as_deref()?, violation.severity))).collect();
    let is_superseded = |item: &AttentionItem| {
        let Some(severity) = item.name.as_deref().and_then(|name| named.get(name)) else { return false };
        kinds::POOL_WARNING_COUNT.includes(item) && (*severity == Severity::Warn || item.severity == Severity::Info)
    };
    items.retain(|item| !is_superseded(item));

    // The caller's sort keeps equally urgent items in order. Violations go to the front, because they are worse than a
    // day over quota.
    items.splice(0..0, violations);
    items.extend(shortlist::of_one_kind(&stacks, scope.per_kind, to_item));
    items.extend(shortlist::of_one_kind(&pools, scope.per_kind, to_item));

    let seats = seats.into_iter().map(|prediction| of_seats(state, prediction));
    items.extend(super::shown(sharing::findings(state).chain(seats).chain(binding::findings(state)), state, scope));
}

/// Returns true if little is left of a quota, or if a coming violation is urgent or only one warning away.
fn is_near(state: &State, prediction: &Item<'_>) -> bool {
    match prediction.basis {
        Basis::Stack(quota) | Basis::Pool(quota) => quota.is_near(),
        Basis::Warnings { count, limit, .. } => {
            prediction.at <= state.now.plus_ms(URGENT_DAYS * DAY_MS) || count + 1 >= limit as usize
        }
        Basis::NoSeats { .. } | Basis::Seats { .. } | Basis::License(_) => false,
    }
}

fn of_seats<'a>(state: &'a State, prediction: Item<'a>) -> Finding<'a> {
    let name = prediction.name;
    let fact = match prediction.basis {
        Basis::NoSeats { waiting, .. } => seat::fact(state, kinds::NO_SEAT_FREE, name).note_if(waiting == 0),
        _ => Fact::new(kinds::SEATS_RUN_OUT, Topic::Seats).about(name).due(prediction.at),
    };
    fact.worded(move || {
        let sessions = format!("seat sessions {}", option("--type", name));
        let advice = match prediction.basis {
            Basis::NoSeats { idle: Some(seats), .. } => idle::advice(name, seats),
            Basis::NoSeats { idle: None, .. } => {
                Advice::new("release an unused seat, or buy more seats", &sessions).offer(Remedy::ReleaseSeat, name)
            }
            _ => Advice::new("buy more seats soon", &sessions).offer(Remedy::InstallLicense, ""),
        };
        (forecast::item(prediction, state.now).text.trim_end_matches('.').to_owned(), advice)
    })
}

fn of_forecast(state: &State, prediction: &Item<'_>) -> AttentionItem {
    const CHECK_POOL: &str = "check top consumers or raise the quota";
    let name = prediction.name;
    let text = forecast::item(prediction.clone(), state.now).text;
    let new_item = |severity, topic, kind| item(severity, topic, kind, text.trim_end_matches('.')).about(name);
    let top_consumers = format!("usage history --top {}", option("--pool", name));
    let level = if is_near(state, prediction) { Severity::Warn } else { Severity::Info };

    match prediction.basis {
        Basis::Stack(_) => new_item(level, Topic::Stack, kinds::STACK_RUNS_OUT)
            .next("see which pool uses the most", "usage history --top")
            .offer(Remedy::InstallLicense, ""),
        Basis::Pool(_) => new_item(level, Topic::Pool, kinds::POOL_RUNS_OUT)
            .next(CHECK_POOL, &top_consumers)
            .offer(Remedy::RaiseQuota, name),
        Basis::Warnings { .. } => new_item(level, Topic::Pool, kinds::VIOLATION_AHEAD)
            .next(CHECK_POOL, &top_consumers)
            .offer(Remedy::RaiseQuota, name)
            .due(prediction.at.into()),
        _ => new_item(Severity::Warn, Topic::License, kinds::LICENSE_EXPIRING),
    }
}
