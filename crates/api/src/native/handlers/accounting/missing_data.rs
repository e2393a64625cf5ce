//! Shows the slaves with missing data in statements, the renewal view and `status`.
//!
//! A bill is too low if a slave has stopped reporting, or its agent could not read a log. A `Shortfall` is a run of
//! days on which one slave lacks data for one such reason. Unless the slave is silent, it comes from a *notice*, in
//! which the agent has reported the problem.

use std::collections::{BTreeMap, BTreeSet};

use quartermaster_core::domain::pool::PoolUid;
use quartermaster_core::domain::state::State;
use quartermaster_core::projection::missing_data::{self, Shortfall, slaves_text};
use quartermaster_core::projection::sources::one_line;
use quartermaster_presentation::health::{Advice as _, item, with_name};

use super::sheet::{Cell, text};
use crate::native::schema::{AttentionItem, MissingData, MissingReason, Severity, Topic};
use crate::native::views::pool::pool_name;

/// Maximum number of entries in a response.
const MAX_LISTED: usize = 10_000;
/// Maximum number of slaves in a cell of a CSV file.
const MAX_SLAVES_PER_CELL: usize = 100;

/// Returns the entries for a response, and adds a note about them.
pub(super) fn list(state: &State, shortfalls: &[Shortfall<'_>], notes: &mut Vec<String>) -> Vec<MissingData> {
    if let Some(slaves) = slaves_text(shortfalls.iter().map(|shortfall| shortfall.slave.as_str())) {
        notes.push(format!("Data of {slaves} is missing, so the volume may be too low."));
    }
    if shortfalls.len() > MAX_LISTED {
        notes.push(format!("Only {MAX_LISTED} of {} entries about missing data are listed.", shortfalls.len()));
    }
    shortfalls.iter().take(MAX_LISTED).map(|shortfall| entry(state, shortfall)).collect()
}

fn entry(state: &State, shortfall: &Shortfall<'_>) -> MissingData {
    MissingData {
        slave: shortfall.slave.to_string(),
        pool: name_of(state, shortfall.pool(state)),
        reason: shortfall.reason,
        from: shortfall.days.from.into(),
        to: shortfall.days.to.into(),
        path: shortfall.notice.map(|notice| notice.key.subject.to_string()),
        detail: shortfall.notice.map(|notice| notice.detail.to_string()),
    }
}

pub(super) fn name_of(state: &State, pool: Option<PoolUid>) -> Option<String> {
    Some(pool_name(state, pool?)?.to_string())
}

/// Returns the CSV cell that lists these entries, as in `web-1 (gap), web-2 (silent)`.
pub(super) fn cell<'a>(entries: impl IntoIterator<Item = &'a MissingData>) -> Cell {
    let slaves: BTreeSet<String> =
        entries.into_iter().map(|entry| format!("{} ({})", entry.slave, entry.reason)).collect();
    let mut listed = slaves.iter().take(MAX_SLAVES_PER_CELL).map(String::as_str).collect::<Vec<_>>().join(", ");
    if slaves.len() > MAX_SLAVES_PER_CELL {
        listed += &format!(" and {} more", slaves.len() - MAX_SLAVES_PER_CELL);
    }
    text("missing_data", &listed)
}

/// Returns a warning for each of the `limit` slaves with the longest shortfalls, and one for the rest.
pub(in crate::native) fn attention(state: &State, limit: usize) -> Vec<AttentionItem> {
    let period = missing_data::recent_period(state);
    let length = |shortfall: &Shortfall<'_>| shortfall.days.length(state);

    let mut longest: BTreeMap<&str, Shortfall<'_>> = BTreeMap::new();
    for shortfall in missing_data::in_period(state, period) {
        let longest_so_far = longest.entry(shortfall.slave.as_str()).or_insert(shortfall);
        if length(&shortfall) > length(longest_so_far) {
            *longest_so_far = shortfall;
        }
    }
    let mut ranked: Vec<Shortfall<'_>> = longest.into_values().collect();
    ranked.sort_by_key(|shortfall| std::cmp::Reverse(length(shortfall)));

    let statement = format!("statement --from {} --to {}", period.from, period.to);
    let mut items: Vec<_> =
        ranked.iter().take(limit).map(|shortfall| advice(&entry(state, shortfall), &statement)).collect();
    if ranked.len() > limit {
        let rest = ranked.len() - limit;
        items.push(
            warning(format!("more slaves with missing data: {rest}"))
                .next("see all of them", &statement)
                .summarizes(rest),
        );
    }
    items
}

fn advice(entry: &MissingData, statement: &str) -> AttentionItem {
    let item = warning(format!("slave {} lacks data for {}: {}", entry.slave, entry.days(), one_line(&entry.cause())));
    let item = match entry.reason {
        MissingReason::Silent => item.next(
            "start its agent, or forget the slave if it is retired",
            &with_name("slave forget", &entry.slave, ""),
        ),
        MissingReason::Unreadable => item.next("let the agent read the path; its content is then billed", statement),
        MissingReason::Gap | MissingReason::Other => {
            item.next("settle each of these days with `usage adjust`, which can add an estimate", statement)
        }
    };
    item.about(&entry.slave)
}

fn warning(text: String) -> AttentionItem {
    item(Severity::Warn, Topic::Slave, "missing_data", text)
}
