//! Shows how recent days would have gone if a change had been in effect.

use std::cmp::Reverse;

use quartermaster_types::api::{self as api, Pool, QuotaState, Replay, ReplayedDay};
use quartermaster_types::quantity::counted;

use crate::url::Url;
use crate::view::{Block, Cell, Section, Table, Tone, joined, sentence, words};
use crate::visit::Visit;

/// Maximum number of rows that are shown at once as examples of an exceeded quota.
const MAX_EXAMPLES: usize = 3;
/// Maximum number of pools that are searched for days over quota, which is one page of the API.
const MAX_SEARCHED_POOLS: usize = 10_000;
/// Maximum number of unaffected pools that a preview names.
const MAX_NAMED_POOLS: usize = 5;

/// Shows the replay's notes, which have all its warnings, and then the days and seats on which they are based.
pub(super) fn section(visit: &Visit, replay: &Replay) -> Section {
    let mut blocks: Vec<Block> =
        replay.notes.iter().map(|note| Block::text(sentence(&visit.clock.localize(note)))).collect();

    // A month of several pools would bury the notes, so only the latest days over quota are shown at once.
    let over: Vec<&ReplayedDay> = replay.days.iter().filter(|day| day.over).collect();
    let examples = &over[over.len().saturating_sub(MAX_EXAMPLES)..];
    if !examples.is_empty() {
        blocks.push(Block::Table(days_table(examples.iter().copied())));
    }

    if replay.days.is_empty() {
        blocks.push(Block::Empty("No pool or stack that this change affects would have exceeded its quota."));
    } else if replay.days.len() > examples.len() {
        let summary = "All days that were or would be over quota".to_owned();
        blocks.push(Block::Collapsed(summary, days_table(replay.days.iter())));
    }

    if !replay.seats.is_empty() {
        blocks.push(Block::Table(Table::of_objects(&visit.clock, &replay.seats)));
    }
    Section::new(&format!("If this had been in effect since {}", replay.from)).blocks(blocks)
}

fn days_table<'a>(days: impl Iterator<Item = &'a ReplayedDay>) -> Table {
    let over =
        |is_over| if is_over { Cell::badge(Tone::Bad, "over quota") } else { Cell::badge(Tone::Good, "within quota") };
    let rows = days.map(|day| {
        vec![
            Cell::text(day.day.to_string()),
            Cell::text(&day.name).note(words(&day.kind)),
            Cell::volume(day.used_bytes, day.quota_bytes),
            over(day.was_over),
            over(day.over),
        ]
    });
    Table::new(&["Day", "Object", "Used", "Was", "Would be"], rows)
}

/// Names the pools that exceeded their quota but are not affected by the change. The replay omits them, so the user
/// might otherwise conclude that no pool would have been over.
pub(super) async fn unaffected_pools(visit: &Visit, replay: &Replay) -> Option<Block> {
    let pools: api::Page<Pool> = visit.api.get(Url::api("pools").with("limit", MAX_SEARCHED_POOLS)).await.ok()?;
    let is_affected = |pool: &Pool| {
        pool.name == visit.param("name") || replay.days.iter().any(|day| day.kind == "pool" && day.name == pool.name)
    };
    let days_over = |pool: &Pool| {
        let closed_days = pool.warning_days.iter().filter(|day| **day >= replay.from).count() as u64;
        closed_days + u64::from(pool.state == Some(QuotaState::Over))
    };

    let mut over: Vec<&Pool> = pools.items.iter().filter(|pool| days_over(pool) > 0 && !is_affected(pool)).collect();
    if over.is_empty() {
        return None;
    }

    over.sort_by_key(|pool| Reverse(days_over(pool)));
    let named = over.iter().take(MAX_NAMED_POOLS);
    let mut names = joined(named.map(|pool| format!("{} on {}", pool.name, counted(days_over(pool), "day"))));
    if over.len() > MAX_NAMED_POOLS {
        names += &format!(", and {} more", over.len() - MAX_NAMED_POOLS);
    }
    Some(Block::text(format!(
        "Other pools would still have been over their quota: {names}. This change does not affect them."
    )))
}
