//! What an action would change: the API's dry run, and what the last days would have been like.

use serde_json::Value;

use super::action::Action;
use crate::console::api::{Call, Fields as _, Result, json};
use crate::console::screens::licenses;
use crate::console::view::{Block, Cell, Section, Table, Tone, sentence, words};
use crate::console::visit::Visit;

/// How far back a change is tried.
const REPLAY: &str = "30d";

pub(super) async fn sections(visit: &Visit, action: &Action, call: &Call) -> Result<Vec<Section>> {
    let replay = if action.replays { REPLAY } else { "" };
    let url = call.url.clone().with("dry_run", true).with("changes", true).with("replay", replay);
    let answer = json(&visit.api.write(&Call { url, ..call.clone() }).await?);
    let license =
        answer["terms"].is_array().then(|| Section::new("The license").block(licenses::facts(visit, &answer)));
    let changes = (action.replays || !answer.list("changes").is_empty()).then(|| changes(visit, &answer));
    let replay = answer["replay"].is_object().then(|| replayed(visit, &answer["replay"]));
    Ok([license, changes, replay].into_iter().flatten().collect())
}

fn changes(visit: &Visit, answer: &Value) -> Section {
    let rows = answer.list("changes").iter().map(|change| {
        let value = |when| Cell::field(&visit.clock, change.text("field"), &change[when]);
        let what = Cell::text(change.text("name")).note(words(change.text("kind")));
        let from = change["from"].as_str().map(|from| visit.clock.retell(&format!("from {from}")));
        vec![
            what,
            Cell::text(words(change.text("field"))).note(from.unwrap_or_default()),
            value("before"),
            value("after"),
        ]
    });
    let more = answer.number("more_changes");
    Section::new("What changes")
        .block(Table::new(&["Of", "What", "Before", "After"], rows).or("No quota, seat, feature or state changes."))
        .blocks((more > 0).then(|| Block::text(format!("And {more} more."))))
}

fn replayed(visit: &Visit, replay: &Value) -> Section {
    let over =
        |is: &Value| if *is == true { Cell::badge(Tone::Bad, "over") } else { Cell::badge(Tone::Good, "within") };
    let rows = replay.list("days").iter().map(|day| {
        vec![
            Cell::text(day.text("day")),
            Cell::text(day.text("name")).note(words(day.text("kind"))),
            Cell::volume(day.number("used_bytes"), day.number("quota_bytes")),
            over(&day["was_over"]),
            over(&day["over"]),
        ]
    });
    let seats = replay.list("seats");
    Section::new(&format!("Had it held since {}", replay.text("from")))
        .block(Table::new(&["Day", "Of", "Used", "Was", "Would be"], rows).or("It would have put no day over a quota."))
        .blocks((!seats.is_empty()).then(|| Block::Table(Table::of_objects(&visit.clock, seats))))
        .blocks(replay.list("notes").iter().filter_map(Value::as_str).map(|note| Block::text(sentence(note))))
}
