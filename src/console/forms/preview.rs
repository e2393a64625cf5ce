//! What an action would change: the API's dry run, and what the last days would have been like.

use quartermaster_types::api::{DryRunChanges, DryRunReplay, Replay};

use super::action::Action;
use crate::console::api::{Call, Result, body};
use crate::console::screens::licenses;
use crate::console::view::{Block, Cell, Section, Table, Tone, sentence, words};
use crate::console::visit::Visit;

/// How far back a change is tried.
const REPLAY: &str = "30d";

pub(super) async fn sections(visit: &Visit, action: &Action, call: &Call) -> Result<Vec<Section>> {
    let replay = if action.replays { REPLAY } else { "" };
    let url = call.url.clone().with("dry_run", true).with("changes", true).with("replay", replay);
    let reply = visit.api.write(&Call { url, ..call.clone() }).await?;
    // The reply has the fields of each of these that applies.
    let license = body(&reply).ok().map(|license| Section::new("The license").block(licenses::facts(visit, &license)));
    let all = body::<DryRunChanges>(&reply).ok().filter(|all| action.replays || !all.changes.is_empty());
    let changes = all.map(|all| changes(visit, &all));
    let replay = body(&reply).ok().map(|DryRunReplay { replay }| replayed(visit, &replay));
    Ok([license, changes, replay].into_iter().flatten().collect())
}

fn changes(visit: &Visit, answer: &DryRunChanges) -> Section {
    let rows = answer.changes.iter().map(|change| {
        let value = |value| Cell::field(&visit.clock, &change.field, value);
        let what = Cell::text(&change.name).note(words(&change.kind));
        let from = change.from.map(|from| format!("From {}.", visit.clock.minute(from)));
        vec![
            what,
            Cell::text(words(&change.field)).note(from.unwrap_or_default()),
            value(&change.before),
            value(&change.after),
        ]
    });
    let more = answer.more_changes;
    Section::new("What changes")
        .block(Table::new(&["Of", "What", "Before", "After"], rows).or("No quota, seat, feature or state changes."))
        .blocks((more > 0).then(|| Block::text(format!("And {more} more."))))
}

fn replayed(visit: &Visit, replay: &Replay) -> Section {
    let over = |is_over| if is_over { Cell::badge(Tone::Bad, "over") } else { Cell::badge(Tone::Good, "within") };
    let rows = replay.days.iter().map(|day| {
        vec![
            Cell::text(day.day.to_string()),
            Cell::text(&day.name).note(words(&day.kind)),
            Cell::volume(day.used_bytes, day.quota_bytes),
            over(day.was_over),
            over(day.over),
        ]
    });
    let seats = &replay.seats;
    Section::new(&format!("Had it held since {}", replay.from))
        .block(Table::new(&["Day", "Of", "Used", "Was", "Would be"], rows).or("It would have put no day over a quota."))
        .blocks((!seats.is_empty()).then(|| Block::Table(Table::of_objects(&visit.clock, seats))))
        .blocks(replay.notes.iter().map(|note| Block::text(sentence(note))))
}
